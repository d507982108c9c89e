/**
 * Takes the leader epochs that a hole hides from other replicas. No copy of those offsets is
 * accepted before that, because a diverged replica's records could pass for the right ones.
 *
 * Two logs that both have a record of an epoch are identical up to the earlier of those records. So
 * a donor is proven right if it shares an epoch that follows the hole.
 */

import { baseOffsetAt, lastOffsetAt, leaderEpochAt } from '../../../base/wire/batch/batch-layout.ts'
import type { CorruptRange } from '../segment/corrupt-ranges.ts'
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
  readonly runs: readonly Run[]
  readonly verdict: 'proven' | 'unproven' | 'silent'
}

/** `skippable` are the ranges that the operator has given up. Never rejects. */
export async function restoreEpochs(
  state: LogState,
  donors: readonly Donor[],
  skippable: readonly CorruptRange[],
): Promise<void> {
  for (const range of state.epochs.hidden) {
    const histories = new Map<Donor, History>()
    for (const donor of donors) {
      if (!state.epochs.isHidden(range)) break
      const history = await historyOf(donor, state, range)
      if (history.verdict === 'proven') adopt(state, history.runs, range)
      histories.set(donor, history)
    }
    // The leader's history is the partition's. Without it, the latest epochs win.
    const leader = donors.find(({ isLeader }) => isLeader === true)
    const deciding = leader ? [leader] : donors.filter(({ isReplica }) => isReplica)
    if (deciding.some((donor) => histories.get(donor)?.verdict === 'silent')) continue
    const runs = deciding.flatMap((donor) => histories.get(donor)?.runs ?? [])
    // No record follows a hole at the log's end, so copying it is like fetching from the leader.
    if (leader && range.toOffset >= state.logEndOffset) adopt(state, runs, range)
    for (const givenUp of skippable.map((one) => clipped(one, range))) {
      adopt(state, runs, givenUp)
      state.epochs.reveal(givenUp)
    }
  }
}

function adopt(
  { epochs, logEndOffset }: LogState,
  runs: readonly Run[],
  within: CorruptRange,
): void {
  const parts = runs.map((run) => clipped(run, within))
  for (const part of parts) epochs.learn(part.epoch, part, logEndOffset)
  for (const part of parts) epochs.reveal(part)
}

function clipped<Range extends CorruptRange>(range: Range, within: CorruptRange): Range {
  const fromOffset = Math.max(range.fromOffset, within.fromOffset)
  return { ...range, fromOffset, toOffset: Math.min(range.toOffset, within.toOffset) }
}

/** Reads the donor's log from just before the range until it is proven right, or cannot be. */
async function historyOf(donor: Donor, state: LogState, range: CorruptRange): Promise<History> {
  const { epochs } = state
  const runs: Run[] = []
  for (let offset = Math.max(range.fromOffset - 1, state.logStartOffset); ; ) {
    const copy = await donor.read(offset, Number.MAX_SAFE_INTEGER)
    const isSilent = copy.state === 'UNAVAILABLE' || copy.state === 'UNSUPPORTED'
    if (copy.nextOffset <= offset) return { runs, verdict: isSilent ? 'silent' : 'unproven' }
    const copied = copy.state === 'INTACT' ? await runsOf(donor, copy, offset) : []
    if (copied === undefined) return { runs, verdict: 'silent' }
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
    if (copy.state === 'INTACT' && copy.nextOffset > range.toOffset) {
      return { runs, verdict: 'unproven' }
    }
    offset = copy.nextOffset
  }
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
