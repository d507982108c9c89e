/**
 * Verifies a whole segment and divides it into intact stretches and holes (corrupt or missing
 * ranges). Readers stop at a hole, and a repair fills it.
 */

import { leaderEpochAt } from '../../../base/wire/batch/batch-layout.ts'
import type { Stretch, Verification } from '../segment/corrupt-ranges.ts'
import { resync } from '../segment/resync.ts'
import { scanSegment } from '../segment/scan.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from './log-state.ts'
import { replayTransactions } from './rebuild-producers.ts'

/** Intact data is split into stretches of about this size, which a repair replaces one by one. */
const STRETCH_BYTES = 16_384
/** Bytes that are read between two calls of `rest`. */
const READ_BYTES = 262_144

/** Called after each read with its size. Resolves with false to abandon the verification. */
export type Rest = (bytes: number) => Promise<boolean>

/**
 * Checks the format, CRC, offset and leader epoch of every batch, and that no offsets are missing
 * unless compaction removed them. Returns undefined if the segment was removed or truncated
 * meanwhile. With `isFromDevice`, everything after the first fault counts as one hole. Rejects with
 * StorageError.
 */
export async function verifySegment(
  state: LogState,
  segment: Segment,
  rest?: Rest,
  isFromDevice = false,
): Promise<Verification | undefined> {
  segment.load()
  const { file, acceptedBytes, cuts, hasGaps: allowsGaps } = segment
  const isSealed = segment.state !== 'active'
  const endOffset = isSealed ? segment.nextOffset : state.offsets.accepted
  // A truncation changes the log's segments and offsets first, and the files afterwards.
  const isCurrent = () =>
    segment.state !== 'gone' &&
    segment.cuts === cuts &&
    state.segmentAt(segment.baseOffset) === segment &&
    segment.nextOffset <= state.offsets.end &&
    state.offsets.accepted >= endOffset
  if (!isCurrent()) return undefined
  const map = new StretchMap(segment.baseOffset)
  let seenBytes = acceptedBytes
  while (map.position < acceptedBytes) {
    // A direct read blocks writes to its file, so a busy segment gets one only after it is closed.
    const isBusy = segment.acceptedBytes - seenBytes > READ_BYTES
    seenBytes = segment.acceptedBytes
    const start = map.position
    let isMisplaced = false
    const from = { position: start, offset: map.offset, epoch: -1, allowsGaps }
    const end = await scanSegment(
      segment,
      { ...from, pieceBytes: READ_BYTES, isFromDevice: isFromDevice && !isBusy },
      (buffer, at, next, position, baseOffset, lastOffset) => {
        // Batches that were appended during the scan are not part of this result.
        if (position >= acceptedBytes || !isCurrent()) return true
        isMisplaced =
          segment.contradictsIndex(position, lastOffset) ||
          !acceptsEpoch(state, leaderEpochAt(buffer, at), baseOffset, lastOffset)
        if (!isMisplaced) map.addBatch(position + next - at, lastOffset + 1)
        return isMisplaced
      },
    )
    if (!isCurrent()) return undefined
    if ((isMisplaced || end.isCorrupt) && map.position < acceptedBytes) {
      const bounds = { file, acceptedBytes, nextOffset: endOffset }
      const next = isFromDevice ? undefined : resync(bounds, map.position + 1, map.offset)
      map.addHole(next?.position ?? acceptedBytes, next?.baseOffset ?? endOffset)
    }
    if (rest !== undefined && !((await rest(map.position - start)) && isCurrent())) return undefined
  }
  if (state.rewrites.swappedOut.includes(segment)) return undefined // Its files were renamed.
  if (map.offset < endOffset && !mayEndEarly(state, segment)) map.addHole(acceptedBytes, endOffset)
  const stretches = map.finish(endOffset)
  for (const stretch of stretches) if (!stretch.isHole) state.epochs.reveal(stretch)
  return {
    stretches,
    holes: stretches.filter(({ isHole }) => isHole),
    batchCount: map.batchCount,
    cuts,
    isSealed,
    undecided: [],
  }
}

/** A batch that recovery could not read may begin an epoch, which the cache then learns. */
function acceptsEpoch(state: LogState, epoch: number, base: number, last: number): boolean {
  const { epochs, offsets } = state
  if (epochs.hidden.length > 0) {
    epochs.learn(epoch, { fromOffset: base, toOffset: last + 1 }, offsets.end)
  }
  return epochs.allows(epoch, base)
}

/**
 * Verifies the segment and records the result in the log's `Integrity`. Returns undefined if the
 * segment changed meanwhile. Rejects with StorageError.
 */
export async function examine(
  state: LogState,
  segment: Segment,
): Promise<Verification | undefined> {
  let verification = await verifySegment(state, segment)
  if (verification === undefined) return undefined
  const { holes, cuts } = verification
  if (holes.length > 0) {
    const { aborted, undecided } = await replayTransactions(state, segment, holes)
    if (segment.state === 'gone' || segment.cuts !== cuts) return undefined
    verification = { ...verification, undecided }
    const { indexes } = segment
    const isLost = !indexes.aborted.verify()
    indexes.mayLackAborts ||= segment.state === 'missing' || isLost
    if (isLost) indexes.aborted.replace(aborted)
  }
  const known = segment.holes
  for (const { fromOffset, toOffset } of holes) {
    if (known.some((one) => one.fromOffset === fromOffset && one.toOffset === toOffset)) continue
    state.deps.logger.error('Records are corrupt or missing, and are not served', {
      event: 'log.corrupt_range',
      ...state.fields(),
      fromOffset,
      toOffset,
    })
  }
  state.integrity.onVerified(segment, verification)
  return verification
}

/**
 * Whether compaction can explain missing offsets at the end of the segment. It cannot if the file
 * is shorter than its `.sums` file records.
 */
function mayEndEarly(state: LogState, segment: Segment): boolean {
  if (!segment.hasGaps || segment.state === 'missing') return false
  if (isEndUnproven(state, segment)) return false
  return (segment.indexes.storedSums()?.logBytes ?? 0) <= segment.acceptedBytes
}

/**
 * Whether offsets missing at the end of the segment could be either a compaction gap or a loss.
 * Without the `.sums` file, only other replicas can tell.
 */
function isEndUnproven(state: LogState, segment: Segment): boolean {
  const isReplica = state.shared.checkpoints !== undefined
  if (!isReplica || !state.mayHaveGaps || segment.state === 'active' || segment.state === 'missing')
    return false
  return segment.indexes.storedSums() === undefined
}

/** True if the offset is in a hole at the segment's end that may just be a compaction gap. */
export function isPossibleGap(state: LogState, segment: Segment, offset: number): boolean {
  const last = segment.holes.at(-1)
  const isAtEnd = last?.fromPosition === segment.acceptedBytes && offset >= last.fromOffset
  return isAtEnd && isEndUnproven(state, segment)
}

class StretchMap {
  /** The file position up to which the segment has been mapped. */
  position = 0
  offset: number
  batchCount = 0
  #fromPosition = 0
  #fromOffset: number
  readonly #stretches: Stretch[] = []

  constructor(baseOffset: number) {
    this.offset = this.#fromOffset = baseOffset
  }

  addBatch(toPosition: number, toOffset: number): void {
    this.position = toPosition
    this.offset = toOffset
    this.batchCount++
    if (toPosition - this.#fromPosition >= STRETCH_BYTES) this.#close(false)
  }

  addHole(toPosition: number, toOffset: number): void {
    if (this.position > this.#fromPosition) this.#close(false)
    // Merge adjacent holes.
    const before = this.#stretches.at(-1)
    if (before?.isHole === true) {
      this.#stretches.pop()
      this.#fromPosition = before.fromPosition
      this.#fromOffset = before.fromOffset
    }
    this.position = toPosition
    this.offset = Math.max(this.offset, toOffset)
    this.#close(true)
  }

  finish(endOffset: number): Stretch[] {
    this.offset = Math.max(this.offset, endOffset)
    if (this.position > this.#fromPosition || this.offset > this.#fromOffset) this.#close(false)
    return this.#stretches
  }

  #close(isHole: boolean): void {
    this.#stretches.push({
      fromPosition: this.#fromPosition,
      toPosition: this.position,
      fromOffset: this.#fromOffset,
      toOffset: this.offset,
      isHole,
    })
    this.#fromPosition = this.position
    this.#fromOffset = this.offset
  }
}
