/**
 * Keys of windows: in changelogs as Kafka Streams writes them (the record's key first), in stores
 * by time, so that old windows go with one call. All as text, a character a byte.
 */
import { bytesOf } from '../partition.ts'
import type { StoreKind } from './graph.ts'

const TIME_BYTES = 8
/** Of a window's key in a changelog, after its time: always 0 for aggregates. */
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
 * The key under which a store keeps how far its time went on while no record came: after all
 * others. In a changelog it is a window that Kafka Streams finds long over, and forgets.
 */
export const CLOCK_KEY = '\xff'
const CLOCK_IN_CHANGELOG = `${timeText(0)}\0\0\0\x01`

/** How many characters of a key in the store tell the window. */
export const PREFIX: Readonly<Record<StoreKind, number>> = {
  table: 0,
  window: TIME_BYTES,
  session: 2 * TIME_BYTES,
}

/** Of a session by its end, then its start. */
export function changelogKey(kind: StoreKind, storeKey: string): string {
  if (storeKey === CLOCK_KEY) return CLOCK_IN_CHANGELOG
  const window = storeKey.slice(0, PREFIX[kind])
  const key = storeKey.slice(PREFIX[kind])
  return kind === 'window' ? key + window + SEQUENCE : key + window
}

/** Undefined: Kafka Streams wrote no such key. */
export function storeKey(kind: StoreKind, inChangelog: string): string | undefined {
  if (kind === 'table') return inChangelog
  if (inChangelog === CLOCK_IN_CHANGELOG) return CLOCK_KEY
  const tail = kind === 'window' ? SEQUENCE : ''
  const at = inChangelog.length - PREFIX[kind] - tail.length
  if (at < 0 || !inChangelog.endsWith(tail)) return undefined
  // The highest byte of a time.
  if (inChangelog[at] !== '\0') return undefined
  return inChangelog.slice(at, at + PREFIX[kind]) + inChangelog.slice(0, at)
}
