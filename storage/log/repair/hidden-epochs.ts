/**
 * Restores the entries of the leader epoch cache that corrupt records hide. Recovery reads unsaved
 * epochs from the records, so it misses those that begin in a hole, and no copy of the hole would
 * be accepted.
 *
 * Two logs that both have a record of an epoch are identical up to the earlier of those records. So
 * the epochs can be taken from any log that has a record of the epoch that follows the hole.
 */

import { baseOffsetAt, leaderEpochAt } from '../../../base/wire/batch/batch-layout.ts'
import type { CorruptRange } from '../segment/corrupt-ranges.ts'
import { scanIntact } from '../segment/scan.ts'
import { type EpochStart, LeaderEpochs } from '../state/leader-epochs.ts'
import type { LogState } from '../state/log-state.ts'
import { saveEpochs } from '../state/segment-files.ts'
import type { LogWork } from '../write/log-work.ts'
import { type Donor, intactBatches } from './donors.ts'

/** The epochs from `fromOffset` up to the known entry `next`. */
interface Wanted {
  readonly fromOffset: number
  readonly next: EpochStart
  /** The operator has given up the records, so a copy is used even if nothing proves it right. */
  readonly isLossAccepted?: boolean
}

/** Does nothing if the cache begins at the log start offset. Rejects with StorageError. */
export async function restoreFirstEpochs(
  state: LogState,
  work: LogWork,
  donors: readonly Donor[],
): Promise<void> {
  for (const donor of [undefined, ...donors]) {
    const [next] = state.epochs.entries
    if (next === undefined || next.startOffset <= state.logStartOffset || work.isClosed) return
    const hole = state.integrity.holes[0]
    if (donor === undefined && hole !== undefined && hole.fromOffset < next.startOffset) continue
    const wanted = { fromOffset: state.logStartOffset, next }
    const find = () => (donor ? epochsOf(donor, state, wanted) : ownEpochs(state, wanted))
    await restore(state, work, next, find)
  }
}

/**
 * Returns true if any epochs were missing in the log's holes. Without donors, they are read from
 * the log's own records. Rejects with StorageError.
 */
export async function restoreEpochsInHoles(
  state: LogState,
  work: LogWork,
  donors: readonly Donor[],
): Promise<boolean> {
  let hasChanged = false
  for (const hole of joinedHoles(state)) {
    for (const donor of donors.length === 0 ? [undefined] : donors) {
      const wanted = wantedIn(state, hole)
      if (wanted === undefined || work.isClosed) break
      const find = () => (donor ? epochsOf(donor, state, wanted) : ownEpochs(state, wanted))
      hasChanged = (await restore(state, work, wanted.next, find)) || hasChanged
    }
  }
  return hasChanged
}

/**
 * Takes unproven epochs for the holes that the operator has given up, if every replica responds and
 * all copies agree. Returns true if any were missing. Rejects with StorageError.
 */
export async function acceptEpochsInHoles(
  state: LogState,
  work: LogWork,
  donors: readonly Donor[],
  skippable: readonly CorruptRange[],
): Promise<boolean> {
  let hasChanged = false
  for (const hole of joinedHoles(state)) {
    const wanted = wantedIn(state, hole)
    const isGivenUp = skippable.some(({ fromOffset, toOffset }) => {
      return fromOffset <= hole.fromOffset && toOffset >= hole.toOffset
    })
    if (wanted === undefined || !isGivenUp || work.isClosed) continue
    const find = () => agreedEpochs(donors, state, { ...wanted, isLossAccepted: true })
    hasChanged = (await restore(state, work, wanted.next, find)) || hasChanged
  }
  return hasChanged
}

/** The log lists the holes of each segment separately. */
function joinedHoles({ integrity }: LogState): CorruptRange[] {
  const joined: CorruptRange[] = []
  for (const hole of integrity.holes) {
    const before = joined.at(-1)?.toOffset === hole.fromOffset ? joined.pop() : undefined
    joined.push({ ...hole, fromOffset: (before ?? hole).fromOffset })
  }
  return joined
}

/** Returns undefined if the epoch after the hole is the one before it, so that none is hidden. */
function wantedIn(state: LogState, { fromOffset, toOffset }: CorruptRange): Wanted | undefined {
  const next = state.epochs.entries.findLast(({ startOffset }) => startOffset <= toOffset)
  return next !== undefined && next.startOffset > fromOffset ? { fromOffset, next } : undefined
}

async function agreedEpochs(
  donors: readonly Donor[],
  state: LogState,
  wanted: Wanted,
): Promise<readonly EpochStart[]> {
  let isAnySilent = false
  const histories = new Map<string, readonly EpochStart[]>()
  for (const donor of donors.filter(({ isReplica }) => isReplica)) {
    const read: Donor['read'] = async (fromOffset, toOffset) => {
      const copy = await donor.read(fromOffset, toOffset)
      isAnySilent ||= copy.state === 'UNAVAILABLE' || copy.state === 'UNSUPPORTED'
      return copy
    }
    const found = await epochsOf({ ...donor, read }, state, wanted)
    const news = found.filter(({ epoch, startOffset }) => state.epochs.at(startOffset) !== epoch)
    if (news.length > 0) histories.set(JSON.stringify(news), news)
  }
  return isAnySilent || histories.size !== 1 ? [] : [...histories.values()][0]!
}

/** Adds the epochs that `find` returns, and returns true if the cache lacked any of them. */
async function restore(
  state: LogState,
  work: LogWork,
  next: EpochStart,
  find: () => Promise<readonly EpochStart[]>,
): Promise<boolean> {
  const { cuts, epochs } = state
  const found = await find()
  if (found.every(({ epoch, startOffset }) => epochs.at(startOffset) === epoch)) return false
  await work.changeEnd(async () => () => {
    if (state.cuts === cuts && epochs.entries.includes(next)) epochs.merge(found)
    epochs.truncateFromStart(state.logStartOffset)
    return state.retries.run(() => saveEpochs(state))
  })
  return true
}

/** Reads the epochs from this log, in case its records have become readable again. */
async function ownEpochs(
  state: LogState,
  { fromOffset, next }: Wanted,
): Promise<readonly EpochStart[]> {
  const epochs = new LeaderEpochs()
  for (const segment of state.segmentsFrom(fromOffset)) {
    if (segment.baseOffset >= next.startOffset) break
    await scanIntact(segment, 0, (buffer, at, _end, _position, base, last) => {
      if (last < fromOffset || base >= next.startOffset) return
      epochs.assign(leaderEpochAt(buffer, at), Math.max(base, fromOffset))
    })
  }
  const isBetween = (epochs.entries[0]?.epoch ?? -1) >= state.epochs.at(fromOffset)
  return isBetween && epochs.latest <= next.epoch ? epochs.entries : []
}

/** Returns the epochs of the donor's intact records, or none if it may have another history. */
async function epochsOf(
  donor: Donor,
  { epochs: known, logStartOffset }: LogState,
  { fromOffset, next, isLossAccepted }: Wanted,
): Promise<readonly EpochStart[]> {
  const epochs = new LeaderEpochs()
  const isUnknown = known.at(fromOffset) < 0
  for (let offset = Math.max(fromOffset - 1, logStartOffset); ; ) {
    const { records, nextOffset } = await donor.read(offset, Number.MAX_SAFE_INTEGER)
    if (nextOffset <= offset) return isLossAccepted === true ? epochs.entries : []
    for (const batch of intactBatches(records)) {
      const [epoch, baseOffset] = [leaderEpochAt(batch, 0), baseOffsetAt(batch, 0)]
      if (baseOffset < fromOffset && !known.allows(epoch, baseOffset)) return []
      if (epoch > next.epoch || (epoch < next.epoch && baseOffset >= next.startOffset)) return []
      // Compaction may have removed the first records, and a cache must begin at the log's start.
      epochs.assign(epoch, isUnknown && epochs.latest < 0 ? offset : baseOffset)
      if (epoch === next.epoch) return epochs.entries
    }
    offset = nextOffset
  }
}
