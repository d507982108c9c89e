/** Adds the leader epochs that begin in a stored gap, where no batch shows them. */

import { RECORDS_AT } from '../../../base/wire/batch/batch-layout.ts'
import { LogReader, ReadPlan } from '../read/reader.ts'
import type { EpochStart } from '../state/leader-epochs.ts'
import type { LogState } from '../state/log-state.ts'

/** Locates the first batch from `offset` on. Undefined if there is none, or it cannot be read. */
export function nextBatch(state: LogState, offset: number): ReadPlan | undefined {
  const plan = new ReadPlan()
  new LogReader(state).locate(offset, state.offsets.end, plan)
  return plan.segment === undefined ? undefined : plan
}

/**
 * Adopts an entry from the leader or from the checkpoint file. The batches take precedence, so that
 * a wrong entry cannot make them look corrupt. Returns false if a stored record contradicts it.
 */
export function adoptEpoch(state: LogState, { epoch, startOffset }: EpochStart): boolean {
  const { epochs, offsets } = state
  const offset = Math.max(startOffset, offsets.start)
  const batch = epochs.at(offset) < epoch ? nextBatch(state, offset) : undefined
  if (batch === undefined) return true
  if (epochs.at(batch.nextOffset) < epoch) return batch.firstBatchBytes === RECORDS_AT
  epochs.insert(epoch, offset)
  return true
}
