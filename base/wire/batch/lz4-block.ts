/**
 * Decodes an LZ4 block within the caller's buffer. The native codec allocates and zeroes a buffer
 * of the frame's block size, which takes longer than decoding a small block here (decision 48).
 *
 * Each `| 0` saves V8 a check for overflow. A block of 4 MB cannot encode a length of 2^31.
 */

/** Copies advance in whole words, so the output and the block each need this much space after. */
export const SLACK_BYTES = 16
export const CORRUPT = -1
export const NO_SPACE = -2
/** A length nibble of this value is continued in the following bytes. */
const LONG_LENGTH = 15
const MATCH_BYTES_MIN = 4
/** Longer runs are copied by a library call. */
const LOOP_BYTES_MAX = 128

/**
 * Writes the content of `block` to space[start, limit), and returns its end, CORRUPT or NO_SPACE.
 * Matches may refer to space[0, start). The block is first copied to the space after `limit`.
 */
export function decodeLz4Block(block: Buffer, space: Buffer, start: number, limit: number): number {
  const view = new DataView(space.buffer, space.byteOffset, space.length)
  let at = (limit + SLACK_BYTES) | 0
  let to = start | 0
  const end = (at + block.length) | 0
  space.set(block, at)
  while (at < end) {
    const token = view.getUint8(at)
    at = (at + 1) | 0
    let length = token >> 4
    for (let more = length === LONG_LENGTH ? 255 : 0; more === 255; at = (at + 1) | 0) {
      if (at === end) return CORRUPT
      more = view.getUint8(at)
      length = (length + more) | 0
    }
    const distanceAt = (at + length) | 0
    let next = (to + length) | 0
    if (distanceAt > end) return CORRUPT
    if (next > limit) return NO_SPACE
    if (length > LOOP_BYTES_MAX) space.copyWithin(to, at, distanceAt)
    else {
      do {
        copyWord(view, at, to)
        at = (at + 8) | 0
        to = (to + 8) | 0
      } while (to < next)
    }
    to = next
    at = (distanceAt + 2) | 0
    // The last sequence has no match.
    if (at > end) return distanceAt === end ? to : CORRUPT

    length = token & LONG_LENGTH
    for (let more = length === LONG_LENGTH ? 255 : 0; more === 255; at = (at + 1) | 0) {
      if (at === end) return CORRUPT
      more = view.getUint8(at)
      length = (length + more) | 0
    }
    const distance = view.getUint16(distanceAt, true)
    let from = (to - distance) | 0
    next = (to + length + MATCH_BYTES_MIN) | 0
    if (from < 0 || distance === 0) return CORRUPT
    if (next > limit) return NO_SPACE
    if (distance < 8 || length > LOOP_BYTES_MAX) repeat(space, from, to, next)
    else {
      do {
        copyWord(view, from, to)
        copyWord(view, (from + 8) | 0, (to + 8) | 0)
        from = (from + 16) | 0
        to = (to + 16) | 0
      } while (to < next)
    }
    to = next
  }
  return CORRUPT
}

/** Copies eight bytes. A float keeps its bits unless it is NaN, and is faster than a bigint. */
const copyWord = (view: DataView, from: number, to: number): void => {
  const word = view.getFloat64(from, true)
  if (Number.isNaN(word)) {
    view.setInt32(to, view.getInt32(from, true), true)
    view.setInt32(to + 4, view.getInt32(from + 4, true), true)
  } else view.setFloat64(to, word, true)
}

/** Repeats space[from, to) up to `end`. */
function repeat(space: Buffer, from: number, to: number, end: number): void {
  if (end - to <= LOOP_BYTES_MAX) {
    for (let at = to; at < end; at++) space[at] = space[from + at - to]!
    return
  }
  for (let at = to; at < end; at += at - from) {
    space.copyWithin(at, from, Math.min(at, from + end - at))
  }
}
