/** Loads the state of a share-partition on its leader, and chooses its first start offset. */
import type { Clock } from '../../../../base/clock.ts'
import { NONE, OFFSET_NOT_AVAILABLE } from '../../../../base/wire/errors.ts'
import {
  emptyResult,
  NO_START_OFFSET,
  operation,
  READ,
  type ShareStateClient,
  type StateResult,
  SUMMARIZE,
  WRITE,
} from '../operations.ts'
import type { ShareKey } from '../records.ts'
import type { ShareReplica } from './log-reader.ts'
import type { DeliverySettings } from './settings.ts'

export interface LoadDeps {
  readonly clock: Clock
  readonly states: ShareStateClient
  readonly key: ShareKey
  readonly replica: ShareReplica
  settings(): Pick<DeliverySettings, 'offsetReset' | 'isolation'>
}

/** Any error in the result is temporary. A loaded state has a start offset, which is stored. */
export async function loadState(deps: LoadDeps): Promise<StateResult> {
  const { states, key, replica } = deps
  const { leaderEpoch } = replica
  // A former leader could deliver a record that has been accepted here.
  if (replica.watermarkDelay.isOn) return emptyResult(OFFSET_NOT_AVAILABLE)
  const summary = await states.perform(operation(SUMMARIZE, key))
  if (summary.errorCode !== NONE) return summary
  // The first leader of an empty partition need not wait for longer logs, if nobody has loaded it.
  const isNew = leaderEpoch === 0 && replica.logEndOffset === 0 && summary.leaderEpoch < 0
  if (replica.reads.checkReader(leaderEpoch) !== NONE || !(isNew || replica.reads.isSureOfEnd)) {
    return emptyResult(OFFSET_NOT_AVAILABLE)
  }
  const epochs = { stateEpoch: summary.stateEpoch, leaderEpoch }
  const previousLeaderEpoch = summary.leaderEpoch
  const endOffset = survivingEnd(replica, previousLeaderEpoch)
  const read = await states.perform(
    operation(READ, key, { ...epochs, previousLeaderEpoch, endOffset }),
  )
  if (read.errorCode !== NONE || read.startOffset !== NO_START_OFFSET) return read
  const startOffset =
    replica.reads.checkReader(leaderEpoch) === NONE ? await firstStartOffset(deps) : NO_START_OFFSET
  if (startOffset === NO_START_OFFSET) return emptyResult(OFFSET_NOT_AVAILABLE)
  const { errorCode } = await states.perform(operation(WRITE, key, { ...epochs, startOffset }))
  return { ...read, errorCode, startOffset }
}

/**
 * Returns the end of the records that the leader of `epoch` and this one have in common. After an
 * unclean election, the offsets from there on belong to new records, which must be delivered.
 */
function survivingEnd(replica: ShareReplica, epoch: number): number {
  const { endOffset } = replica.reads.endOffsetForEpoch(epoch)
  if (epoch < 0 || endOffset < 0) return replica.logEndOffset
  return Math.max(endOffset, replica.earliestOffset)
}

const LATEST = -1

async function firstStartOffset({ clock, replica, settings }: LoadDeps): Promise<number> {
  const { offsetReset, isolation } = settings()
  if (offsetReset === 'earliest') return replica.earliestOffset
  // Look up the end first, so that a record that arrives between the lookups is not skipped.
  const end = await replica.reads.listOffset(LATEST, isolation)
  if (end.error !== NONE) return NO_START_OFFSET
  if (offsetReset === 'latest') return end.offset
  const found = await replica.reads.listOffset(Math.max(0, clock.nowMs() - offsetReset), isolation)
  if (found.error !== NONE) return NO_START_OFFSET
  return found.offset >= 0 ? found.offset : end.offset
}
