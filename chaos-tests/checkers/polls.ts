/** Checks that a consumer session sees each record once, in order and without gaps. */
import type { History, Violation } from './history.ts'
import { indexPartitions, type PartitionIndex } from './log-index.ts'
import { trimmedTo, trimsOf } from './trims.ts'

/** Within one poll, offsets must increase and lie between the old and the new position. */
export function internalPolls(history: History): Violation[] {
  const violations: Violation[] = []
  for (const index of indexPartitions(history).values()) {
    for (const { session, records, fromOffset, toOffset, endMs } of index.polls) {
      let next = fromOffset
      for (const [offset, value] of records) {
        if (offset >= next && offset < toOffset) next = offset + 1
        else {
          const message =
            `${index.name}: ${session} polled from offset ${fromOffset} and received ${value} ` +
            `at ${offset} after offset ${next - 1} (at ${endMs} ms)`
          violations.push({ checker: 'int-nonmonotonic-poll', message })
          break
        }
      }
    }
  }
  return violations
}

/** Each poll must start where the previous poll of the session ended. */
export function externalPolls(history: History): Violation[] {
  const violations: Violation[] = []
  for (const index of indexPartitions(history).values()) {
    const positions = new Map<string, number>()
    for (const { session, fromOffset, toOffset, endMs } of index.polls) {
      const expected = positions.get(session)
      if (expected !== undefined && expected !== fromOffset) {
        const message =
          `${index.name}: ${session} stopped at offset ${expected} but resumed at ` +
          `${fromOffset} (at ${endMs} ms)`
        const checker = fromOffset < expected ? 'nonmonotonic-poll' : 'poll-skip'
        violations.push({ checker, message })
      }
      if (toOffset < fromOffset) {
        const message =
          `${index.name}: ${session} was rewound from offset ${fromOffset} to ${toOffset} (at ` +
          `${endMs} ms)`
        violations.push({ checker: 'nonmonotonic-poll', message })
      }
      positions.set(session, toOffset)
    }
  }
  return violations
}

/** Finds polls that skip a record that is known to exist and was not deleted. */
export function skippedRecords(history: History): Violation[] {
  const violations: Violation[] = []
  const trims = trimsOf(history)
  for (const index of indexPartitions(history).values()) {
    for (const poll of index.polls) {
      const start = trimmedTo(trims.get(index.name) ?? [], poll.endMs!)
      const skipped = firstSkipped(index, poll, start)
      if (skipped === undefined) continue
      const message =
        `${index.name}: ${poll.session} read offsets ${poll.fromOffset} to ${poll.toOffset} ` +
        `but skipped ${skipped.value} at ${skipped.offset} (at ${poll.endMs} ms)`
      violations.push({ checker: 'int-poll-skip', message })
    }
  }
  return violations
}

function firstSkipped(index: PartitionIndex, poll: PartitionIndex['polls'][number], start: number) {
  const { records, fromOffset, toOffset } = poll
  const got = new Set(records.map(([offset]) => offset))
  if (got.size >= toOffset - fromOffset) return undefined
  for (let offset = Math.max(fromOffset, start); offset < toOffset; offset++) {
    const known = index.seenAt.get(offset)
    if (known !== undefined && !got.has(offset)) return known
  }
  return undefined
}
