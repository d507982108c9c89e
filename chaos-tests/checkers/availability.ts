/**
 * Checks liveness: after the faults end, every partition that has a producer accepts writes again
 * within a time limit, and can be read to its end. The runner marks the end of the faults with a
 * fault entry named 'healed', whose `forMs` is that limit, and the end of the load with one named
 * 'load ends'. If a node stays slow, an entry named 'slow by' gives its delay, and most writes must
 * then be much quicker than that.
 */
import { entriesOf, type History, type Send, type Violation } from './history.ts'
import { indexPartitions } from './log-index.ts'

/** A write that takes this share of a slow node's delay has waited for that node. */
const SLOWED_SHARE = 0.45
/** A write may be slow for other reasons, such as a stale leader in the client. */
const SLOWED_WRITES_MAX = 3

/** Returns the writes that must succeed. */
export function writesAfterHealing(history: History): Send[] {
  const faults = entriesOf(history, 'fault')
  const healed = faults.find(({ name }) => name === 'healed')
  const loadEnd = faults.find(({ name }) => name === 'load ends')
  if (healed === undefined || loadEnd === undefined) return []
  const deadlineMs = healed.atMs + healed.forMs
  return entriesOf(history, 'send').filter(
    ({ startMs, acks }) => acks === -1 && startMs > deadlineMs && startMs < loadEnd.atMs,
  )
}

export function unavailability(history: History): Violation[] {
  const faults = entriesOf(history, 'fault')
  const healed = faults.find(({ name }) => name === 'healed')
  const loadEnd = faults.find(({ name }) => name === 'load ends')
  if (healed === undefined || loadEnd === undefined) return []
  const slow = faults.find(({ name }) => name === 'slow by')
  const violations: Violation[] = []
  const due = new Set(writesAfterHealing(history))
  for (const { name, sends, final } of indexPartitions(history).values()) {
    const late = sends.filter((send) => due.has(send))
    const failed = late.find(({ outcome, endMs }) => {
      return outcome !== 'ok' && endMs !== undefined
    })
    if (failed !== undefined) {
      const message =
        `${name}: ${failed.values[0]} was sent at ${failed.startMs} ms and failed ` +
        `(${failed.error}), although the faults ended at ${healed.atMs} ms`
      violations.push({ checker: 'unavailable', message })
    }
    const slowed = late.filter(({ startMs, endMs = startMs }) => {
      return slow !== undefined && endMs - startMs >= slow.forMs * SLOWED_SHARE
    })
    if (slowed.length > Math.max(SLOWED_WRITES_MAX, late.length / 2)) {
      const share = `${slowed.length} of ${late.length} writes`
      const message = `${name}: ${share} still wait for ${slow!.target}`
      violations.push({ checker: 'slow-writes', message })
    }
    if (sends.length > 0 && final === undefined) {
      const message = `${name}: the partition could not be read to its end after the run`
      violations.push({ checker: 'unavailable', message })
    }
  }
  return violations
}
