/**
 * Obtains a range of offsets from the other replicas of a partition, and accepts it only if it
 * belongs to the same history as this log.
 */
import {
  baseOffsetAt,
  batchSizeAt,
  isCrcValid,
  lastOffsetAt,
  leaderEpochAt,
  MAGIC,
  MAGIC_AT,
  RECORDS_AT,
} from '../../../base/wire/batch/batch-layout.ts'
import type { Stretch } from '../segment/corrupt-ranges.ts'
import type { Segment } from '../segment/segment.ts'
import type { LogState } from '../state/log-state.ts'
import { completePrefix, exactCopy } from './exact-copy.ts'
import type { Donation, RangeCopy } from './range-messages.ts'

/** Another node that may have a copy of the partition. */
export interface Donor {
  readonly nodeId: number
  /** False for a broker that is not a replica, but may have kept a copy after a reassignment. */
  readonly isReplica: boolean
  readonly isLeader?: boolean
  /** Reads a range from the donor. Never rejects; failures are reported in `RangeCopy.state`. */
  read(fromOffset: number, toOffset: number): Promise<RangeCopy>
}

/**
 * The result if no donor has the requested offset. `retryOffset` is the next offset that a donor
 * may have.
 */
export interface Miss {
  readonly records: undefined
  readonly retryOffset: number
  /** Every other replica has deleted the offset through retention or DeleteRecords. */
  readonly isDeleted: boolean
  /** True if every other replica has responded that it lacks the offset. */
  readonly isCertain: boolean
  /** True if a donor reports corruption at the offset, which proves that records existed there. */
  readonly isKnownLoss: boolean
}

export interface WantedRange {
  readonly fromOffset: number
  readonly toOffset: number
  /** No batch may begin before this offset. */
  readonly leastOffset: number
}

/** The corrupt range that contains the start of the requested range, and its segment. */
export interface WantedHole {
  readonly segment: Segment
  readonly hole: Stretch
  /**
   * True if the operator has allowed these records to be dropped with `skip-corrupt`. A copy is
   * then accepted even if the donor was compacted differently, because it is better than nothing.
   */
  readonly isLossAccepted?: boolean
}

/** The donors during one repair attempt. */
export class Donors {
  /** A donor may have the records, but they cannot be combined with this log. */
  isIncompatible = false
  readonly usedIds = new Set<number>()
  readonly #state: LogState
  readonly #all: readonly Donor[]
  /**
   * Donors that did not respond. They are not asked again in this attempt, because each request
   * could wait for a timeout.
   */
  readonly #silent = new Set<Donor>()

  constructor(state: LogState, donors: readonly Donor[]) {
    this.#state = state
    this.#all = donors
  }

  get replicaCount(): number {
    return this.#all.filter(({ isReplica }) => isReplica).length
  }

  /**
   * Fetches the first batches of the range from the first donor that has a usable copy. If this log
   * was never compacted, a donor's claim that the offsets hold no records is accepted only for a
   * hole, and only if no other donor has records there.
   */
  async fetch(range: WantedRange, wanted: WantedHole | undefined): Promise<Donation | Miss> {
    const { fromOffset, toOffset } = range
    let retryOffset = toOffset
    let deletions = 0
    let gap: Donation | undefined
    let hasUnusableCopy = false
    let isKnownLoss = false
    let awaitsLeader = false
    for (const donor of this.#all) {
      if (this.#silent.has(donor)) continue
      const copy = await donor.read(fromOffset, toOffset)
      if (copy.state === 'UNSUPPORTED' && donor.isReplica) this.isIncompatible = true
      if (copy.state === 'UNSUPPORTED' || copy.state === 'UNAVAILABLE') this.#silent.add(donor)
      if (copy.state === 'DELETED' && donor.isReplica) deletions++
      isKnownLoss ||= copy.state === 'CORRUPT'
      // A replica without the segment knows nothing about its transactions and producers, so it
      // lets the leader skip the range first and then copies the result.
      awaitsLeader ||=
        copy.state === 'CORRUPT' && donor.isLeader === true && wanted?.segment.state === 'missing'
      if (copy.state !== 'INTACT') {
        if (copy.nextOffset > fromOffset) retryOffset = Math.min(retryOffset, copy.nextOffset)
        continue
      }
      const donation = this.#usablePart(copy, range, wanted)
      if (donation === undefined) {
        hasUnusableCopy ||= donor.isReplica
        this.isIncompatible ||= wanted !== undefined && donor.isReplica
      } else if (donation.records.length === 0 && !this.#state.mayHaveGaps) {
        if (gap === undefined || donation.nextOffset < gap.nextOffset) gap = donation
      } else {
        this.usedIds.add(donor.nodeId)
        return donation
      }
    }
    const isAnySilent = [...this.#silent].some(({ isReplica }) => isReplica)
    const isCertain = !hasUnusableCopy && !isAnySilent && !awaitsLeader
    if (gap !== undefined && wanted !== undefined && isCertain) return gap
    const isDeleted = deletions === this.replicaCount
    return { records: undefined, retryOffset, isDeleted, isCertain, isKnownLoss }
  }

  #usablePart(
    copy: RangeCopy,
    range: WantedRange,
    wanted: WantedHole | undefined,
  ): Donation | undefined {
    if (!this.#isSameHistory(copy, range)) return undefined
    const { fromOffset } = range
    if (this.#isCompactedAlike(copy, fromOffset)) {
      return this.#state.mayHaveGaps ? copy : untilFirstGap(copy, fromOffset)
    }
    if (wanted === undefined) return undefined
    const state = this.#state
    // The logs were compacted differently, but two kinds of copy are still safe: the exact batches
    // that the hole held, and a copy with a record for every offset, which cannot lack a tombstone.
    // The latter could bring back a deleted record if this log has dropped more tombstones than the
    // donor, so it requires `isDonorAhead`.
    const isDonorAhead = copy.tombstonesFrom >= state.tombstones.from
    const safe =
      exactCopy(wanted.segment, wanted.hole, copy, fromOffset) ??
      (isDonorAhead ? completePrefix(copy, fromOffset) : undefined)
    if (safe !== undefined || wanted.isLossAccepted !== true) return safe
    return this.#state.mayHaveGaps ? copy : untilFirstGap(copy, fromOffset)
  }

  /**
   * Whether the copy can be combined with this log. Replicas compact independently, so one may have
   * dropped a tombstone or a transaction marker while the other still has the records that it
   * deleted. Combining the two would bring those records back.
   */
  #isCompactedAlike({ tombstonesFrom, nextOffset }: RangeCopy, fromOffset: number): boolean {
    const own = this.#state.tombstones.from
    const donorLacks = Math.min(tombstonesFrom, nextOffset)
    if (donorLacks > fromOffset && own < donorLacks) return false
    return own <= fromOffset || tombstonesFrom >= own
  }

  #isSameHistory(copy: RangeCopy, { fromOffset, toOffset, leastOffset }: WantedRange): boolean {
    const { epochs } = this.#state
    const { records, nextOffset } = copy
    if (nextOffset <= fromOffset || nextOffset > toOffset) return false
    // Mutation test: fill-hidden-epoch
    if (epochs.isHidden({ fromOffset, toOffset: nextOffset })) return false
    if (copy.epoch !== epochs.at(nextOffset - 1)) return false
    let expected = leastOffset
    for (let at = 0; at < records.length; at += batchSizeAt(records, at)) {
      if (!isIntact(records, at)) return false
      const lastOffset = lastOffsetAt(records, at)
      if (baseOffsetAt(records, at) < expected || lastOffset >= nextOffset) return false
      if (lastOffset < fromOffset || leaderEpochAt(records, at) !== epochs.at(lastOffset)) {
        return false
      }
      expected = lastOffset + 1
    }
    return true
  }
}

/** Splits `records` into batches, up to the first one that is incomplete or fails its CRC. */
export function intactBatches(records: Buffer): Buffer[] {
  const batches: Buffer[] = []
  for (let at = 0; isIntact(records, at); at += batchSizeAt(records, at)) {
    batches.push(records.subarray(at, at + batchSizeAt(records, at)))
  }
  return batches
}

function isIntact(records: Buffer, at: number): boolean {
  if (at + RECORDS_AT > records.length || records[at + MAGIC_AT] !== MAGIC) return false
  const end = at + batchSizeAt(records, at)
  if (end < at + RECORDS_AT || end > records.length) return false
  return isCrcValid(records, at, end - at)
}

/**
 * Returns the copy's batches up to its first offset gap. If the copy starts with a gap, returns no
 * records and the offset at which the gap ends.
 */
function untilFirstGap({ records, nextOffset }: RangeCopy, fromOffset: number): Donation {
  let expected = fromOffset
  for (let at = 0; at < records.length; at += batchSizeAt(records, at)) {
    const baseOffset = baseOffsetAt(records, at)
    if (baseOffset > expected) {
      return { records: records.subarray(0, at), nextOffset: at === 0 ? baseOffset : expected }
    }
    expected = lastOffsetAt(records, at) + 1
  }
  return { records, nextOffset: records.length === 0 ? nextOffset : expected }
}
