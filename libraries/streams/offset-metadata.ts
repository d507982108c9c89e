/**
 * The metadata of a committed offset: the transactional ID of the instance, by which a successor
 * can fence it, and then the numbers of a `Position`. Fields are separated by spaces. An unknown
 * number is -1, and those at the end are left out.
 *
 *     ID timeMs reachedMs processed.toOffset processed.last.ms processed.last.offset delayMs notes
 *
 * `notes` is JSON in one of the forms of metadata-json.ts.
 */
import { jsonIn, wordOf } from '../client/group/metadata-json.ts'
import { migrationNotesOf } from './migrations/notes.ts'
import { processedWithoutTie } from './migrations/old-records.ts'
import type { Notes, Position, TopicPartition } from './partition.ts'

type Progress = Omit<Position, keyof TopicPartition | 'offset'>
type EncodedNotes = Notes & { readonly tie?: string }

/** Matches the ID with the numbers, and then any notes that are not a number. */
const METADATA = /^(\S*(?: -?\d+)+)(?: ([{z].*))?$/s

export function metadataOf(transactionalId: string, progress: Progress): string {
  const { timeMs = -1, reachedMs = -1, processed, delayMs = -1, keys, isFirstBacklog } = progress
  const { toOffset = -1, last, hasNoTie } = processed ?? {}
  const { loggedAs, gap, followers, samples, reports, ahead, isPinned, keyDefaults } = progress
  const tie = hasNoTie ? undefined : last?.tie
  const { hasOldTimestamps } = progress
  const ofStores = { loggedAs, isPinned, keyDefaults, isFirstBacklog, hasOldTimestamps }
  const others = { gap, followers, samples, reports, ahead, tie, keys }
  const json = JSON.stringify({ ...ofStores, ...migrationNotesOf(progress), ...others })
  const notes = json === '{}' ? -1 : wordOf(json)
  const sorted = [toOffset, last?.ms ?? -1, last?.offset ?? -1]
  const fields = [timeMs, reachedMs, ...sorted, delayMs, notes]
  while (fields.at(-1) === -1) fields.pop()
  return [transactionalId, ...fields].join(' ')
}

export function transactionalIdIn(metadata: string): string {
  return metadata.split(' ')[0]!
}

/** Nothing is known if another program wrote the metadata, as when a tool has reset the offset. */
export function progressIn(metadata = ''): Progress {
  const [, numbers, text] = METADATA.exec(metadata) ?? []
  if (numbers === undefined) return {}
  const fields = numbers.split(' ')
  const [, timeMs = -1, reachedMs = -1, toOffset, ms, offset = -1, delayMs = -1] =
    fields.map(Number)
  const { tie, ...notes } = (jsonIn(text ?? fields[7]) ?? {}) as EncodedNotes
  const last = { ms: ms!, offset }
  return {
    timeMs,
    reachedMs,
    ...(offset !== -1 && {
      processed:
        tie === undefined
          ? processedWithoutTie(toOffset!, last)
          : { toOffset: toOffset!, last: { ...last, tie } },
    }),
    ...(delayMs !== -1 && { delayMs }),
    ...notes,
  }
}
