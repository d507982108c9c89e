/**
 * The encoding of windowed keys. Changelogs use the Kafka Streams layout, with the record key
 * first. Local stores put the time first, so that one range deletion removes expired windows. All
 * keys are strings with one character per byte.
 */
import { bytesOf } from '../partition.ts'
import type { StoreKind } from './store.ts'

const TIME_BYTES = 8
/** The sequence number after the timestamp in a changelog key. It is always 0 for aggregates. */
const SEQUENCE = '\0\0\0\0'

export function timeText(ms: number): string {
  const bytes = Buffer.allocUnsafe(TIME_BYTES)
  bytes.writeBigInt64BE(BigInt(ms))
  return bytes.toString('latin1')
}

export function timeAt(text: string, at: number): number {
  return Number(bytesOf(text.slice(at, at + TIME_BYTES)).readBigInt64BE())
}

/**
 * The key under which a store records how far stream time advanced while idle. It sorts after all
 * other keys. In the changelog it looks like a long-expired window, which Kafka Streams discards.
 */
export const CLOCK_KEY = '\xff'
const CLOCK_IN_CHANGELOG = `${timeText(0)}\0\0\0\x01`

/** The length of the prefix that identifies the window in a store key. */
export const PREFIX: Readonly<Record<StoreKind, number>> = {
  table: 0,
  window: TIME_BYTES,
  session: 2 * TIME_BYTES,
}

/** Converts a store key to a changelog key. A session is encoded as its end, then its start. */
export function changelogKey(kind: StoreKind, storeKey: string): string {
  if (storeKey === CLOCK_KEY) return CLOCK_IN_CHANGELOG
  const window = storeKey.slice(0, PREFIX[kind])
  const key = storeKey.slice(PREFIX[kind])
  return kind === 'window' ? key + window + SEQUENCE : key + window
}

/**
 * Converts a changelog key to a store key. Returns undefined if it is not in the expected layout.
 */
export function storeKey(kind: StoreKind, inChangelog: string): string | undefined {
  if (kind === 'table') return inChangelog
  if (inChangelog === CLOCK_IN_CHANGELOG) return CLOCK_KEY
  const tail = kind === 'window' ? SEQUENCE : ''
  const at = inChangelog.length - PREFIX[kind] - tail.length
  if (at < 0 || !inChangelog.endsWith(tail)) return undefined
  // The most significant byte of a valid timestamp is zero.
  if (inChangelog[at] !== '\0') return undefined
  return inChangelog.slice(at, at + PREFIX[kind]) + inChangelog.slice(0, at)
}
