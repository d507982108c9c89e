/** What the replicas of a node count: plain fields, read by the metrics page. */

export class ReplicationProbe {
  /** Partitions of this node that were taken out of service after a storage failure. */
  failedReplicas = 0
  producesExpired = 0
  rejectedNotEnoughReplicas = 0
  /** Proposals of this node's leaders. */
  isrShrinks = 0
  isrExpansions = 0
  isrUpdatesFailed = 0
  /** As leader: bytes of records and messages sent, by follower. */
  readonly sentBytes = new Map<number, number>()
  sentMessages = 0
  /** Of records that were sent from memory. */
  sentTailBytes = 0
  /** As follower, by leader. */
  readonly receivedBytes = new Map<number, number>()
  receivedMessages = 0
  acknowledgements = 0
  truncations = 0
  /** Leaders that were reported to the controller since they lack committed records. */
  objections = 0
  /** Ends of logs with committed records that were copied beside them before they were cut. */
  copiesAside = 0
  /** Corrupt segments that were replaced, and logs that were truncated to be fetched again. */
  repairs = 0
  fetchErrors = 0

  sent(followerId: number, bytes: number): void {
    this.sentMessages++
    this.sentBytes.set(followerId, (this.sentBytes.get(followerId) ?? 0) + bytes)
  }

  received(leaderId: number, bytes: number): void {
    this.receivedMessages++
    this.receivedBytes.set(leaderId, (this.receivedBytes.get(leaderId) ?? 0) + bytes)
  }
}
