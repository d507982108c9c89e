/** Counters of the share-partitions that this node leads. */

export class ShareProbe {
  delivered = 0
  redelivered = 0
  /** Records by the type of their acknowledgement. */
  readonly acknowledged = { gap: 0, accept: 0, release: 0, reject: 0, renew: 0 }
  /** Records whose lock expired or whose consumer disconnected. */
  abandoned = 0
  /** Records that reached the delivery limit. */
  exhausted = 0
  /** Unfinished records that retention or DeleteRecords removed. */
  deleted = 0
  stateWritesFailed = 0
}
