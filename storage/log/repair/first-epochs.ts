/**
 * Restores the first entries of the leader epoch cache. A cache that was rebuilt from a log whose
 * first records are corrupt lacks their epochs, and no copy of them would be accepted.
 *
 * Two logs that both have a record of an epoch are identical up to the earlier of those records. So
 * the epochs can be taken from any log that reaches the first epoch that this one knows.
 */

import { baseOffsetAt, leaderEpochAt } from '../../../base/wire/batch/batch-layout.ts'
import { scanIntact } from '../segment/scan.ts'
import { type EpochStart, LeaderEpochs } from '../state/leader-epochs.ts'
import type { LogState } from '../state/log-state.ts'
import { saveEpochs } from '../state/segment-files.ts'
import type { LogWork } from '../write/log-work.ts'
import { type Donor, intactBatches } from './donors.ts'

/** Does nothing if the cache is complete. Rejects with StorageError. */
export async function restoreFirstEpochs(
  state: LogState,
  work: LogWork,
  donors: readonly Donor[],
): Promise<void> {
  for (const donor of [undefined, ...donors]) {
    const [first] = state.epochs.entries
    if (first === undefined || first.startOffset <= state.logStartOffset || work.isClosed) return
    const { cuts } = state
    const found = await (donor ? epochsOf(donor, state, first) : ownEpochs(state, first))
    const last = found.at(-1)
    if (last?.epoch !== first.epoch || last.startOffset > first.startOffset) continue
    if (found[0]!.startOffset === first.startOffset) continue
    await work.changeEnd(async () => () => {
      if (state.cuts === cuts && state.epochs.entries[0] === first) state.epochs.prepend(found)
      state.epochs.truncateFromStart(state.logStartOffset)
      return state.retries.run(() => saveEpochs(state))
    })
  }
}

/** Reads the epochs from this log, in case its first records have become readable again. */
async function ownEpochs(state: LogState, first: EpochStart): Promise<readonly EpochStart[]> {
  const hole = state.integrity.holes[0]
  if (hole !== undefined && hole.fromOffset < first.startOffset) return []
  const epochs = new LeaderEpochs()
  for (const segment of state.segmentsFrom(state.logStartOffset)) {
    if (segment.baseOffset >= first.startOffset) break
    await scanIntact(segment, 0, (buffer, at, _end, _position, baseOffset) => {
      if (baseOffset < first.startOffset) epochs.assign(leaderEpochAt(buffer, at), baseOffset)
    })
  }
  epochs.assign(first.epoch, first.startOffset)
  return epochs.entries
}

/** Returns the donor's epochs up to `first`, from its last corrupt range on. */
async function epochsOf(
  donor: Donor,
  { logStartOffset }: LogState,
  first: EpochStart,
): Promise<readonly EpochStart[]> {
  const epochs = new LeaderEpochs()
  for (let offset = logStartOffset; offset <= first.startOffset; ) {
    const { state, records, nextOffset } = await donor.read(offset, Number.MAX_SAFE_INTEGER)
    if (nextOffset <= offset) break
    if (state !== 'INTACT') epochs.clear()
    for (const batch of intactBatches(records)) {
      epochs.assign(leaderEpochAt(batch, 0), epochs.latest < 0 ? offset : baseOffsetAt(batch, 0))
      if (epochs.latest >= first.epoch) return epochs.entries
    }
    offset = nextOffset
  }
  return []
}
