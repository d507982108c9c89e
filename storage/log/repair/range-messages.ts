/**
 * The request and response with which a replica copies a range of offsets from another replica (the
 * donor) to repair its log.
 */

/**
 * - INTACT: `records` holds every batch from the requested offset up to `nextOffset`.
 * - CORRUPT, DELETED: the replica has no usable records before `nextOffset`.
 * - UNPROVEN: the replica has no records before `nextOffset`, and cannot tell if it ever had.
 * - ABSENT: the replica's log ends before the requested offset.
 * - UNAVAILABLE: the replica did not respond, or cannot read its log at the moment.
 * - UNSUPPORTED: the response would be too large for a call between nodes.
 */
export type RangeState =
  'INTACT' | 'CORRUPT' | 'UNPROVEN' | 'DELETED' | 'ABSENT' | 'UNAVAILABLE' | 'UNSUPPORTED'

export interface RangeCopy {
  readonly state: RangeState
  readonly records: Buffer
  readonly nextOffset: number
  /**
   * The leader epoch at `nextOffset - 1`. If two logs have the same epoch at that offset, they have
   * the same history up to it.
   */
  readonly epoch: number
  /** The donor's `Tombstones.from`. */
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
  /** If set, the donor reads and validates the range, but does not send the records. */
  readonly isVerifyOnly: boolean
}
