/** Counters for a node's replicas. They are plain fields that the metrics endpoint reads. */

export class ReplicationProbe {
  /** The number of replicas on this node that went offline after a storage failure. */
  failedReplicas = 0
  producesExpired = 0
  /** ISR changes proposed by this node's leaders. */
  isrShrinks = 0
  isrExpansions = 0
  /** As leader: the bytes sent to each follower. */
  readonly sentBytes = new Map<number, number>()
  sentMessages = 0
  /** Record bytes that were sent from memory. */
  sentTailBytes = 0
  /** As follower: bytes received, by leader. */
  readonly receivedBytes = new Map<number, number>()
  receivedMessages = 0
  acknowledgements = 0
  truncations = 0
  /** Leaders that were reported to the controller since they lack committed records. */
  objections = 0
  /** Quarantine copies made before committed records were truncated. */
  quarantineCopies = 0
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
