/**
 * Takes the leader epochs that a hole hides from other replicas. No copy of those offsets is
 * accepted before that, because a diverged replica's records could pass for the right ones.
 *
 * Two logs that both have a record of an epoch are identical up to the earlier of those records. So
 * a donor is proven right if it shares an epoch that follows the hole, and it continues this log if
 * it shares the record before the hole. Epochs are taken from one such donor at a time, so that the
 * log never combines two histories.
 */

import { baseOffsetAt, leaderEpochAt } from '../../../base/wire/batch/batch-layout.ts'
import type { CorruptRange } from '../segment/corrupt-ranges.ts'
import type { LogState } from '../state/log-state.ts'
import { type Donor, intactBatches } from './donors.ts'
import type { RangeCopy } from './range-messages.ts'

/** Consecutive offsets of one epoch, for which a donor has intact records or a compaction gap. */
interface Run extends CorruptRange {
  readonly epoch: number
}

interface History {
  /** Empty unless the donor is proven right or continues this log. */
  readonly runs: readonly Run[]
  readonly verdict: 'proven' | 'unproven' | 'silent'
}

const SILENT: History = { runs: [], verdict: 'silent' }

/** `skippable` are the ranges that the operator has given up. Never rejects. */
export async function restoreEpochs(
  state: LogState,
  donors: readonly Donor[],
  skippable: readonly CorruptRange[],
): Promise<void> {
  for (let i = 0; i < state.epochs.hidden.length; ) {
    // What remains of a range has new neighbours, against which the donors are compared again.
    if (!(await narrow(state, state.epochs.hidden[i]!, donors, skippable))) i++
  }
}

/** Returns true if some of the range is no longer hidden. */
async function narrow(
  state: LogState,
  range: CorruptRange,
  donors: readonly Donor[],
  skippable: readonly CorruptRange[],
): Promise<boolean> {
  const leader = donors.find(({ isLeader }) => isLeader === true)
  let latest: readonly Run[] = []
  let isWaiting = false
  for (const donor of donors) {
    const { runs, verdict } = await historyOf(donor, state, range)
    if (verdict === 'proven' && adopt(state, runs, range)) return true
    // The leader's history is the partition's. Without it, the one with the latest epoch wins.
    if (leader ? donor !== leader : !donor.isReplica) continue
    isWaiting ||= verdict === 'silent' && donor.isGivenUp !== true
    const within = runs.filter((run) => !isEmpty(clipped(run, range)))
    if ((within.at(-1)?.epoch ?? -1) > (latest.at(-1)?.epoch ?? -1)) latest = within
  }
  if (isWaiting) return false
  // No record follows a hole at the log's end, so copying it is like fetching from the leader.
  if (leader && range.toOffset >= state.logEndOffset) return adopt(state, latest, range)
  return skippable.some((one) => {
    const givenUp = clipped(one, range)
    if (adopt(state, latest, givenUp)) return true
    // Nobody has these records. A leader decides that they continue the previous epoch.
    return !leader && adopt(state, [{ ...givenUp, epoch: -1 }], givenUp)
  })
}

function adopt(
  { epochs, logEndOffset }: LogState,
  runs: readonly Run[],
  within: CorruptRange,
): boolean {
  const parts = runs.map((run) => clipped(run, within)).filter((part) => epochs.isHidden(part))
  for (const part of parts) epochs.learn(part.epoch, part, logEndOffset)
  for (const part of parts) epochs.reveal(part)
  return parts.length > 0
}

function isEmpty({ fromOffset, toOffset }: CorruptRange): boolean {
  return fromOffset >= toOffset
}

function clipped<Range extends CorruptRange>(range: Range, within: CorruptRange): Range {
  const fromOffset = Math.max(range.fromOffset, within.fromOffset)
  return { ...range, fromOffset, toOffset: Math.min(range.toOffset, within.toOffset) }
}

/** Reads the donor's log from just before the range until it is proven right, or cannot be. */
async function historyOf(donor: Donor, state: LogState, range: CorruptRange): Promise<History> {
  const { epochs } = state
  const runs: Run[] = []
  const unproven = (): History => {
    const isFirst = range.fromOffset <= state.logStartOffset
    const continues = isFirst || runs.some(({ fromOffset }) => fromOffset < range.fromOffset)
    return { runs: continues ? runs : [], verdict: 'unproven' }
  }
  for (let offset = Math.max(range.fromOffset - 1, state.logStartOffset); ; ) {
    const copy = await donor.read(offset, Number.MAX_SAFE_INTEGER)
    const isSilent = copy.state === 'UNAVAILABLE' || copy.state === 'UNSUPPORTED'
    if (copy.nextOffset <= offset) return isSilent ? SILENT : unproven()
    const copied = copy.state === 'INTACT' ? await runsOf(donor, copy, offset) : []
    if (copied === undefined) return SILENT
    const following = epochs.following(range, state.logEndOffset)
    for (const run of copied) {
      const isBefore = run.fromOffset < range.fromOffset && run.epoch >= 0
      if (isBefore && !epochs.allows(run.epoch, run.fromOffset)) {
        return { runs: [], verdict: 'unproven' }
      }
      if (run.epoch >= following) {
        if (!epochs.entries.some(({ epoch }) => epoch === run.epoch)) continue
        const rest = run.epoch === following ? [{ ...run, toOffset: range.toOffset }] : []
        return { runs: [...runs, ...rest], verdict: 'proven' }
      }
      runs.push(run)
    }
    if (copy.state === 'INTACT' && copy.nextOffset > range.toOffset) return unproven()
    offset = copy.nextOffset
  }
}

/** Divides an intact copy by epoch. Returns undefined if the donor stops responding. */
async function runsOf(donor: Donor, copy: RangeCopy, offset: number): Promise<Run[] | undefined> {
  const starts = intactBatches(copy.records).map((batch) => {
    return { epoch: leaderEpochAt(batch, 0), fromOffset: baseOffsetAt(batch, 0) }
  })
  // Compaction keeps the first batch of each epoch, so a gap has one epoch throughout.
  if ((starts[0]?.fromOffset ?? copy.nextOffset) > offset) {
    const { state, epoch } = await donor.read(offset, offset + 1)
    if (state !== 'INTACT') return undefined
    starts.unshift({ epoch, fromOffset: offset })
  }
  return starts
    .filter(({ epoch }, i) => epoch !== starts[i - 1]?.epoch)
    .map((start, i, all) => ({ ...start, toOffset: all[i + 1]?.fromOffset ?? copy.nextOffset }))
}
