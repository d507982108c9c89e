/**
 * Checks liveness: after the faults end, every partition that has a producer accepts writes again
 * within a time limit, and can be read to its end. The runner marks the end of the faults with a
 * fault entry named 'healed', whose `forMs` is that limit, and the end of the load with one named
 * 'load ends'.
 */
import { entriesOf, type History, type Violation } from './history.ts'
import { indexPartitions } from './log-index.ts'

export function unavailability(history: History): Violation[] {
  const faults = entriesOf(history, 'fault')
  const healed = faults.find(({ name }) => name === 'healed')
  const loadEnd = faults.find(({ name }) => name === 'load ends')
  if (healed === undefined || loadEnd === undefined) return []
  const violations: Violation[] = []
  const deadlineMs = healed.atMs + healed.forMs
  for (const { name, sends, final } of indexPartitions(history).values()) {
    const late = sends.filter(
      ({ startMs, acks }) => acks === -1 && startMs > deadlineMs && startMs < loadEnd.atMs,
    )
    const failed = late.find(({ outcome, endMs }) => {
      return outcome !== 'ok' && endMs !== undefined
    })
    if (failed !== undefined) {
      const message =
        `${name}: ${failed.values[0]} was sent at ${failed.startMs} ms and failed ` +
        `(${failed.error}), although the faults ended at ${healed.atMs} ms`
      violations.push({ checker: 'unavailable', message })
    }
    if (sends.length > 0 && final === undefined) {
      const message = `${name}: the partition could not be read to its end after the run`
      violations.push({ checker: 'unavailable', message })
    }
  }
  return violations
}
