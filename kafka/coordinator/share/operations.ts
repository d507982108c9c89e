/**
 * The operations that group coordinators and partition leaders ask of the share coordinator. They
 * correspond to Kafka's APIs 83 to 87, and travel between nodes over gRPC.
 */

import { NONE } from '../../../base/wire/errors.ts'
import {
  array,
  bool,
  type Infer,
  int8,
  int16,
  int32,
  int64,
  string,
  struct,
  uuid,
} from '../../../base/wire/schema.ts'
import { keyStates } from './key-positions.ts'
import type { ShareKey } from './records.ts'
import { stateBatches } from './state-batches.ts'

/** Creates the state with `startOffset`, unless it exists. */
export const INITIALIZE = 0
/** Returns the state, and its batches and keys only if `wantsBatches` is set. */
export const SUMMARIZE = 1
/**
 * Returns the state to a leader and fences earlier leaders. The state from `endOffset` on is
 * dropped, because those records of `previousLeaderEpoch` are no longer in the log.
 */
export const READ = 2
/** Merges `startOffset`, `batches` and `keyStates` into the state. */
export const WRITE = 3
/** Replaces the progress with `startOffset` in a new state epoch. */
export const RESET = 4
export const DELETE = 5
/** Returns and borrows permits under the topic's rate limit. It needs no state and no epoch. */
export const BORROW = 6

/** The partition in the key of the state that concerns all partitions: the rate limit. */
export const WHOLE_TOPIC = -1

/** The start offset of a share-partition to which `share.auto.offset.reset` has yet to apply. */
export const NO_START_OFFSET = -1

/** All operations after SUMMARIZE fail with FENCED_STATE_EPOCH unless `stateEpoch` is current. */
export const stateOperation = struct({
  kind: int8(),
  groupId: string(),
  topicId: uuid(),
  partition: int32(),
  stateEpoch: int32(),
  leaderEpoch: int32(),
  previousLeaderEpoch: int32(),
  startOffset: int64(),
  endOffset: int64(),
  batches: stateBatches,
  wantsBatches: bool({ tag: 0, default: false }),
  /** BORROW has one request. */
  permitRequests: array(
    {
      partition: int32(),
      rateLimit: int32(),
      rateIntervalMs: int32(),
      wantedPermits: int32(),
      loanId: int64(),
      usedPermits: int32(),
    },
    { tag: 1 },
  ),
  keyStates: keyStates(2),
})

/** The error is GROUP_ID_NOT_FOUND if the share-partition has no state. */
export const stateResult = struct({
  errorCode: int16(),
  stateEpoch: int32(),
  leaderEpoch: int32(),
  startOffset: int64(),
  finishedCount: int64(),
  /** An offset after the last finished record, or -1 if none is above the start offset. */
  finishedEnd: int64({ tag: 0, default: -1 }),
  batches: stateBatches,
  /** The result of BORROW. */
  loanId: int64({ tag: 1, default: 0 }),
  permits: int32({ tag: 2, default: 0 }),
  waitMs: int32({ tag: 3, default: 0 }),
  keyStates: keyStates(4),
})

export type StateOperation = Infer<typeof stateOperation>
export type StateResult = Infer<typeof stateResult>

export function operation(
  kind: number,
  { groupId, topicId, partition }: ShareKey,
  fields: Partial<StateOperation> = {},
): StateOperation {
  const { stateEpoch = -1, leaderEpoch = -1, previousLeaderEpoch = -1, batches = [] } = fields
  const { startOffset = NO_START_OFFSET, endOffset = -1 } = fields
  const epochs = { stateEpoch, leaderEpoch, previousLeaderEpoch }
  const { wantsBatches = false, permitRequests = [], keyStates = [] } = fields
  const rest = { startOffset, endOffset, batches, wantsBatches, permitRequests, keyStates }
  return { kind, groupId, topicId, partition, ...epochs, ...rest }
}

const NO_LOAN = { loanId: 0, permits: 0, waitMs: 0 }

export function emptyResult(errorCode = NONE): StateResult {
  const finished = { finishedCount: 0, finishedEnd: -1, batches: [], keyStates: [], ...NO_LOAN }
  return { errorCode, stateEpoch: -1, leaderEpoch: -1, startOffset: NO_START_OFFSET, ...finished }
}

/** Reaches the share coordinator of a share-partition, on whichever node it runs. */
export interface ShareStateClient {
  /**
   * Retries through a coordinator failover. After a few seconds it resolves with
   * COORDINATOR_NOT_AVAILABLE, in which case the operation may still take effect. Never rejects.
   */
  perform(operation: StateOperation): Promise<StateResult>
}
