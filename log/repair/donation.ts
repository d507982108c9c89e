/** What one replica asks of another, and receives, to repair a range of its log. */

/**
 * - INTACT: `records` holds every batch from the requested offset up to `nextOffset`.
 * - CORRUPT, DELETED: the replica has no usable records before `nextOffset`.
 * - UNPROVEN: the replica has no records before `nextOffset`, and cannot tell if it ever had.
 * - ABSENT: the replica's log ends before the requested offset.
 * - UNAVAILABLE: the replica did not respond, or cannot read its log at the moment.
 * - UNSUPPORTED: the node runs a release without range repair.
 */
export type RangeState =
  | 'INTACT'
  | 'CORRUPT'
  | 'UNPROVEN'
  | 'DELETED'
  | 'ABSENT'
  | 'UNAVAILABLE'
  | 'UNSUPPORTED'

export interface RangeCopy {
  readonly state: RangeState
  readonly records: Buffer
  readonly nextOffset: number
  /** Leader epoch of the offset before `nextOffset`. Logs that agree on it agree up to there. */
  readonly epoch: number
  /** As `PartitionLog.tombstonesFrom`. */
  readonly tombstonesFrom: number
}

/** Verified batches that cover the requested offset up to `nextOffset`. */
export interface Donation {
  readonly records: Buffer
  readonly nextOffset: number
}

export interface RangeRequest {
  readonly topicId: string
  readonly partition: number
  readonly fromOffset: number
  readonly toOffset: number
  /** The range is read and checked, but the response has no records. */
  readonly isVerifyOnly: boolean
}
