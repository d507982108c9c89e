/**
 * The metadata of a committed offset: the transactional ID of the instance, by which a successor
 * can fence it, and then the numbers of a `Position`. Fields are separated by spaces. An unknown
 * number is -1, and those at the end are left out.
 *
 *     ID timeMs reachedMs processed.toOffset processed.last.ms processed.last.offset delayMs notes
 *
 * Version 0.1 accepts only numbers, so `notes` is JSON whose bytes are written as one integer.
 * Long JSON is compressed, and then begins with the byte 1, because metadata is limited to 4 KiB.
 */
import { deflateRawSync, inflateRawSync } from 'node:zlib'
import type { Notes, Position, TopicPartition } from './partition.ts'

type Progress = Omit<Position, keyof TopicPartition | 'offset'>
type EncodedNotes = Notes & { readonly tie?: string }

const COMPRESSED = 1
const PLAIN_BYTES_MAX = 512

export function metadataOf(transactionalId: string, progress: Progress): string {
  const { timeMs = -1, reachedMs = -1, processed, delayMs = -1, keys } = progress
  const { toOffset = -1, last, hasNoTie } = processed ?? {}
  const { loggedAs, hasWholeRows, withOwnKeys, loops, followers, samples, reports, ahead } =
    progress
  const tie = hasNoTie ? undefined : last?.tie
  const ofStores = { loggedAs, hasWholeRows, withOwnKeys }
  const notes = numberOf(
    JSON.stringify({ ...ofStores, loops, followers, samples, reports, ahead, tie, keys }),
  )
  const sorted = [toOffset, last?.ms ?? -1, last?.offset ?? -1]
  const numbers = [timeMs, reachedMs, ...sorted, delayMs, notes]
  while (numbers.at(-1) === -1) numbers.pop()
  return [transactionalId, ...numbers].join(' ')
}

export function transactionalIdIn(metadata: string): string {
  return metadata.split(' ')[0]!
}

/** Nothing is known if another program wrote the metadata, as when a tool has reset the offset. */
export function progressIn(metadata = ''): Progress {
  if (!/^\S*( -?\d+)+$/.test(metadata)) return {}
  const fields = metadata.split(' ')
  const [, timeMs = -1, reachedMs = -1, toOffset, ms, offset = -1, delayMs = -1] =
    fields.map(Number)
  const { tie, ...notes } = notesIn(fields[7])
  const last = { ms: ms!, tie: tie ?? '', offset }
  return {
    timeMs,
    reachedMs,
    ...(offset !== -1 && {
      processed: { toOffset: toOffset!, last, ...(tie === undefined && { hasNoTie: true }) },
    }),
    ...(delayMs !== -1 && { delayMs }),
    ...notes,
  }
}

function numberOf(json: string): bigint | -1 {
  if (json === '{}') return -1
  const plain = Buffer.from(json)
  const isLong = plain.length > PLAIN_BYTES_MAX
  const bytes = isLong ? Buffer.concat([Buffer.of(COMPRESSED), deflateRawSync(plain)]) : plain
  return BigInt(`0x${bytes.toString('hex')}`)
}

function notesIn(field: string | undefined): EncodedNotes {
  if (field === undefined) return {}
  try {
    const hex = BigInt(field).toString(16)
    const bytes = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex')
    const plain = bytes[0] === COMPRESSED ? inflateRawSync(bytes.subarray(1)) : bytes
    return JSON.parse(plain.toString()) as EncodedNotes
  } catch {
    // Another program wrote these numbers.
    return {}
  }
}
