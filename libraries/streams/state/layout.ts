/**
 * The encoding of windowed keys. All keys are strings with one character per byte.
 *
 * | Store           | Changelog key        | Store key            | Index key              |
 * |-----------------|----------------------|----------------------|------------------------|
 * | window, sliding | key start 0(4)       | start key            | length key start       |
 * | session         | key end start        | end start key        | length key end start   |
 * | join            | time sequence(4)     | time sequence(4)     | length key time block  |
 *
 * The changelogs of aggregates use the layout of Kafka Streams. Local stores put the time first, so
 * that one range deletion removes expired windows. Indexes put the key first, to find the windows
 * of one key.
 */

export type StoreKind =
  'table' | 'window' | 'sliding' | 'session' | 'join' | 'subscriptions' | 'pending'

export const TIME_BYTES = 8
export const UINT32_BYTES = 4
/** The sequence number after the timestamp in a changelog key. It is always 0 for aggregates. */
const SEQUENCE = '\0\0\0\0'
const TWO_TO_32 = 2 ** 32

/** Encodes a time as 8 big-endian bytes. A bound before the epoch is encoded as 0. */
export function timeText(ms: number): string {
  const high = ms > 0 ? Math.floor(ms / TWO_TO_32) : 0
  const low = ms > 0 ? ms >>> 0 : 0
  return String.fromCharCode(
    high >>> 24,
    (high >>> 16) & 0xff,
    (high >>> 8) & 0xff,
    high & 0xff,
    low >>> 24,
    (low >>> 16) & 0xff,
    (low >>> 8) & 0xff,
    low & 0xff,
  )
}

/** Encodes the first whole millisecond at which a time has been reached. */
export function dueText(ms: number): string {
  return timeText(Math.min(Math.ceil(ms), Number.MAX_SAFE_INTEGER))
}

export function timeAt(text: string, at: number): number {
  return uint32At(text, at) * TWO_TO_32 + uint32At(text, at + UINT32_BYTES)
}

export function uint32Text(n: number): string {
  return String.fromCharCode(n >>> 24, (n >>> 16) & 0xff, (n >>> 8) & 0xff, n & 0xff)
}

export function uint32At(text: string, at: number): number {
  const high = (text.charCodeAt(at) << 24) | (text.charCodeAt(at + 1) << 16)
  return (high | (text.charCodeAt(at + 2) << 8) | text.charCodeAt(at + 3)) >>> 0
}

/** Prefixes an encoded key with its length, so that it is not a prefix of any other key. */
export function indexPrefix(keyText: string): string {
  return uint32Text(keyText.length) + keyText
}

/** Returns the first time in an index key: a window's start, a session's end or a record's time. */
export function indexedTimeMs(indexKey: string): number {
  return timeAt(indexKey, UINT32_BYTES + uint32At(indexKey, 0))
}

/**
 * The key under which a store records its stream time and which windows have closed. It sorts after
 * all other keys. In the changelog it looks like a long-expired window, which Kafka Streams
 * discards.
 */
export const CLOCK_KEY = '\xff'
export const CLOCK_IN_CHANGELOG = `${timeText(0)}\0\0\0\x01`
/** The sequence numbers of a join buffer start after the one in `CLOCK_IN_CHANGELOG`. */
export const FIRST_SEQUENCE = 2

/** The length of the prefix that identifies the window in a store key. */
export const PREFIX: Readonly<Record<StoreKind, number>> = {
  table: 0,
  subscriptions: 0,
  pending: 0,
  window: TIME_BYTES,
  sliding: TIME_BYTES,
  session: 2 * TIME_BYTES,
  join: TIME_BYTES,
}

/** Converts a store key to a changelog key. */
export function changelogKey(kind: StoreKind, storeKey: string): string {
  if (PREFIX[kind] === 0) return storeKey
  if (storeKey === CLOCK_KEY) return CLOCK_IN_CHANGELOG
  if (kind === 'join') return storeKey
  const window = storeKey.slice(0, PREFIX[kind])
  const key = storeKey.slice(PREFIX[kind])
  return kind === 'session' ? key + window : key + window + SEQUENCE
}

/**
 * Converts a changelog key to a store key. Returns undefined if it is not in the expected layout.
 */
export function storeKey(kind: StoreKind, inChangelog: string): string | undefined {
  if (PREFIX[kind] === 0) return inChangelog
  if (inChangelog === CLOCK_IN_CHANGELOG) return CLOCK_KEY
  const tail = kind === 'session' ? '' : inChangelog.slice(-UINT32_BYTES)
  const at = inChangelog.length - PREFIX[kind] - tail.length
  // The most significant byte of a valid timestamp is zero.
  if (at < 0 || inChangelog[at] !== '\0') return undefined
  const key = inChangelog.slice(at, at + PREFIX[kind]) + inChangelog.slice(0, at)
  if (kind === 'join') return key + tail
  return kind === 'session' || tail === SEQUENCE ? key : undefined
}

/** Converts a store key to an index key. */
export function indexKey(kind: StoreKind, storeKey: string): string {
  return indexPrefix(storeKey.slice(PREFIX[kind])) + storeKey.slice(0, PREFIX[kind])
}
