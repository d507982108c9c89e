/**
 * Finds the operations related to a violation. These are the operations that wrote or read a value
 * named in the violation's message. If there are none, they are the operations on the partition and
 * offsets named in the message.
 */
import type { Entry, History, Violation } from '../checkers/history.ts'

const SHOWN_MAX = 40
/** Number of records to show on each side of a matching record. */
const RECORDS_AROUND = 2

/**
 * Returns the first few related operations in history order. Each poll is trimmed to the matching
 * records and their neighbours.
 */
export function relatedOperations(history: History, { message }: Violation): Entry[] {
  const words = new Set(message.split(/[\s,;()[\]{}"]+/).map((word) => word.replace(/[.:]+$/, '')))
  const numbers = new Set([...words].filter((word) => /^\d+$/.test(word)).map(Number))
  const byValue: Entry[] = []
  const byPartition: Entry[] = []
  for (const entry of history) {
    if (byValue.length >= SHOWN_MAX) break
    if (entry.op === 'send') {
      if (entry.values.some((value) => words.has(value))) byValue.push(entry)
      else if (isAt(entry, words, numbers)) byPartition.push(entry)
    } else if (entry.op === 'poll') {
      const isMeant = ([, value]: readonly [number, string]) => words.has(value)
      if (entry.records.some(isMeant))
        byValue.push({ ...entry, records: around(entry.records, isMeant) })
      else if (isAt({ ...entry, offset: entry.fromOffset }, words, numbers)) {
        byPartition.push({ ...entry, records: entry.records.slice(0, RECORDS_AROUND) })
      }
    } else if (entry.op === 'latest' && isAt(entry, words, numbers)) byPartition.push(entry)
  }
  return (byValue.length > 0 ? byValue : byPartition).slice(0, SHOWN_MAX)
}

interface Placed {
  readonly topic: string
  readonly partition: number
  readonly offset?: number
}

/** Matches an operation at a named offset, or anywhere in the partition if none is named. */
function isAt(
  { topic, partition, offset }: Placed,
  words: ReadonlySet<string>,
  numbers: ReadonlySet<number>,
): boolean {
  if (!words.has(`${topic}-${partition}`)) return false
  return numbers.size === 0 || (offset !== undefined && numbers.has(offset))
}

function around<T>(records: readonly T[], isMeant: (record: T) => boolean): T[] {
  return records.filter((_, at) => {
    return records.slice(Math.max(0, at - RECORDS_AROUND), at + RECORDS_AROUND + 1).some(isMeant)
  })
}
