/**
 * Takes the leader epochs that a hole hides from other replicas. No copy of those offsets is
 * accepted before that, because a diverged replica's records could pass for the right ones.
 *
 * Two logs that both have a record of an epoch are identical up to the earlier of those records. So
 * a donor is proven right if it shares an epoch that follows the hole.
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

/** The epoch of a run without records, which stays in the epoch before it. */
const GAP = -1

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
    // No record follows a hole at the log's end, so it is continued like a truncated log.
    const isAtEnd = range.toOffset >= state.logEndOffset && runs.length > 0
    if (isAtEnd) adopt(state, runs, range)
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
    const following = epochs.following(range, state.logEndOffset)
    for (const run of runsOf(copy, offset, epochs.at(offset) < 0)) {
      const isBefore = run.fromOffset < range.fromOffset && run.epoch !== GAP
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

/** With `isFirst`, no earlier epoch is known, so a leading gap joins the epoch after it. */
function runsOf(copy: RangeCopy, fromOffset: number, isFirst: boolean): Run[] {
  if (copy.state !== 'INTACT') return []
  const starts = intactBatches(copy.records).map((batch) => {
    return { epoch: leaderEpochAt(batch, 0), offset: baseOffsetAt(batch, 0) }
  })
  starts.push({ epoch: copy.epoch, offset: copy.nextOffset - 1 })
  const { epoch, offset } = starts[0]!
  if (offset > fromOffset) starts.unshift({ epoch: isFirst ? epoch : GAP, offset: fromOffset })
  const changes = starts.filter((one, i) => one.epoch !== starts[i - 1]?.epoch)
  return changes.map((one, i) => ({
    epoch: one.epoch,
    fromOffset: one.offset,
    toOffset: changes[i + 1]?.offset ?? copy.nextOffset,
  }))
}
