/**
 * Takes the leader epochs that a hole hides from other replicas. No copy of those offsets is
 * accepted before that, because a diverged replica's records could pass for the right ones.
 *
 * Two logs that both have a record of an epoch are identical up to the earlier of those records. So
 * a donor is proven right if it shares an epoch that follows the hole, and it continues this log if
 * it shares the record before the hole. Epochs are taken from one donor at a time, and the other
 * donors are then compared with the result.
 */

import { baseOffsetAt, lastOffsetAt, leaderEpochAt } from '../../../base/wire/batch/batch-layout.ts'
import { type CorruptRange, isCovered } from '../segment/corrupt-ranges.ts'
import type { LogState } from '../state/log-state.ts'
import { type Donor, intactBatches } from './donors.ts'
import type { RangeCopy } from './range-messages.ts'

/** Consecutive offsets of one epoch, for which a donor has intact records or a compaction gap. */
interface Run extends CorruptRange {
  readonly epoch: number
}

interface Point {
  readonly offset: number
  readonly epoch: number
}

interface History {
  /** Begins with the donor's last intact run before the hole, if it has one. */
  readonly runs: readonly Run[]
  /** `possible`: the donor agrees with this log, but lacks the record before the hole. */
  readonly verdict: 'proven' | 'continues' | 'possible' | 'diverged' | 'silent'
}

const SILENT: History = { runs: [], verdict: 'silent' }

/** `skippable` are the ranges that the operator has given up. Never rejects. */
export async function restoreEpochs(
  state: LogState,
  donors: readonly Donor[],
  skippable: readonly CorruptRange[],
): Promise<void> {
  for (let i = 0; i < state.epochs.hidden.length;) {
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
  const deciding: History[] = []
  for (const donor of donors) {
    const history = await historyOf(donor, state, range)
    if (history.verdict === 'proven' && adopt(state, history.runs, range)) return true
    // The leader's history is the partition's.
    if (leader && donor !== leader) continue
    if (history.verdict !== 'silent' || donor.isReplica) deciding.push(history)
  }
  if (deciding.some(({ verdict }) => verdict === 'silent')) return false
  // A follower can wait for its leader's repair, and would pass for a proven donor if it guessed.
  if (leader && deciding[0]?.verdict === 'possible') return false
  // No record follows a hole at the log's end, so copying it is like fetching from the leader.
  const isFetch = leader !== undefined && range.toOffset >= state.offsets.end
  if (!isFetch && !isCovered(range, skippable)) return false
  if (undiverged(deciding, range).some((runs) => adopt(state, runs, range))) return true
  // If nobody has these records, a leader decides that they continue the previous epoch.
  return !leader && adopt(state, [{ ...range, epoch: -1 }], range)
}

/**
 * Removes the hidden ranges that the operator has given up only in part. An epoch that is assumed
 * for one part would count as proof for the rest.
 */
export function applicableSkips(
  { epochs }: LogState,
  skippable: readonly CorruptRange[],
): readonly CorruptRange[] {
  let skips = skippable
  for (const range of epochs.hidden.filter((one) => !isCovered(one, skippable))) {
    const before = { fromOffset: 0, toOffset: range.fromOffset }
    const after = { fromOffset: range.toOffset, toOffset: Number.MAX_SAFE_INTEGER }
    skips = skips.flatMap((one) => [clipped(one, before), clipped(one, after)])
    skips = skips.filter((one) => !isEmpty(one))
  }
  return skips
}

/** The runs in the range of each donor that has not diverged, the latest epoch first. */
function undiverged(histories: readonly History[], range: CorruptRange): Run[][] {
  const diverged = histories.flatMap(({ runs, verdict }) => (verdict === 'diverged' ? runs : []))
  // A donor that shares an epoch with a diverged one has diverged too.
  const isForeign = ({ epoch }: Run) => diverged.some((run) => run.epoch === epoch)
  return histories
    .map(({ runs }) => runs.filter((run) => !isEmpty(clipped(run, range))))
    .filter((runs) => runs.length > 0 && !runs.some(isForeign))
    .sort((one, other) => other.at(-1)!.epoch - one.at(-1)!.epoch)
}

function adopt({ epochs, offsets }: LogState, runs: readonly Run[], within: CorruptRange): boolean {
  const parts = runs.map((run) => clipped(run, within)).filter((part) => epochs.isHidden(part))
  for (const part of parts) epochs.learn(part.epoch, part, offsets.end)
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

/** Reads the donor's log from before the range until it is proven right, or cannot be. */
async function historyOf(donor: Donor, state: LogState, range: CorruptRange): Promise<History> {
  const { epochs } = state
  const runs: Run[] = []
  for (let offset = await intactBefore(donor, state, range); ;) {
    const copy = await donor.read(offset, Number.MAX_SAFE_INTEGER)
    const isSilent = copy.state === 'UNAVAILABLE' || copy.state === 'UNSUPPORTED'
    if (copy.nextOffset <= offset) return isSilent ? SILENT : compare(state, range, runs)
    const copied = copy.state === 'INTACT' ? await runsOf(donor, copy, offset) : []
    if (copied === undefined) return SILENT
    const following = epochs.following(range, state.offsets.end)
    for (const run of copied) {
      if (run.epoch < following) runs.push(run)
      else if (epochs.entries.some(({ epoch }) => epoch === run.epoch)) {
        if (run.epoch === following) runs.push({ ...run, toOffset: range.toOffset })
        const history = compare(state, range, runs)
        return history.verdict === 'diverged' ? history : { ...history, verdict: 'proven' }
      }
    }
    const isPast = copy.state === 'INTACT' && copy.nextOffset > range.toOffset
    if (isPast) return compare(state, range, runs)
    offset = copy.nextOffset
  }
}

/** An offset shortly before the range that is not corrupt on the donor, or the log start offset. */
async function intactBefore(donor: Donor, state: LogState, range: CorruptRange): Promise<number> {
  for (let back = 1; range.fromOffset - back > state.offsets.start; back *= 2) {
    const offset = range.fromOffset - back
    if ((await donor.read(offset, offset + 1)).state !== 'CORRUPT') return offset
  }
  return state.offsets.start
}

/** Compares the donor's last intact record before the range with this log. */
function compare(state: LogState, range: CorruptRange, all: readonly Run[]): History {
  const { epochs, offsets } = state
  const index = all.findLastIndex(({ fromOffset }) => fromOffset < range.fromOffset)
  const runs = all.slice(Math.max(index, 0))
  if (range.fromOffset <= offsets.start) return { runs, verdict: 'continues' }
  if (index < 0) return { runs, verdict: 'possible' }
  const { epoch, toOffset } = clipped(runs[0]!, { fromOffset: 0, toOffset: range.fromOffset })
  const isKnown = epoch >= 0 && !epochs.isHidden({ fromOffset: toOffset - 1, toOffset })
  if (isKnown && !epochs.allows(epoch, toOffset - 1)) return { runs, verdict: 'diverged' }
  return { runs, verdict: toOffset === range.fromOffset ? 'continues' : 'possible' }
}

/**
 * Divides an intact copy by epoch. An epoch may begin in a compaction gap, which is then searched
 * with the donor's epoch cache. Returns undefined if the donor stops responding.
 */
async function runsOf(donor: Donor, copy: RangeCopy, offset: number): Promise<Run[] | undefined> {
  const points = intactBatches(copy.records).flatMap((batch): Point[] => {
    const epoch = leaderEpochAt(batch, 0)
    return [baseOffsetAt(batch, 0), lastOffsetAt(batch, 0)].map((offset) => ({ offset, epoch }))
  })
  points.push({ offset: copy.nextOffset - 1, epoch: copy.epoch })
  const first = points[0]!.offset <= offset ? points[0] : await pointAt(donor, offset)
  if (first === undefined) return undefined
  const starts = [first]
  let low = first
  for (const point of points) {
    for (let high = point; low.epoch < point.epoch; high = point) {
      while (high.offset - low.offset > 1) {
        const middle = await pointAt(donor, low.offset + Math.floor((high.offset - low.offset) / 2))
        if (middle === undefined) return undefined
        if (middle.epoch > low.epoch) high = middle
        else low = middle
      }
      starts.push(high)
      low = high
    }
    low = point
  }
  return starts.map(({ epoch, offset: fromOffset }, i) => {
    return { epoch, fromOffset, toOffset: starts[i + 1]?.offset ?? copy.nextOffset }
  })
}

async function pointAt(donor: Donor, offset: number): Promise<Point | undefined> {
  const { state, epoch } = await donor.read(offset, offset + 1)
  return state === 'INTACT' ? { offset, epoch } : undefined
}
