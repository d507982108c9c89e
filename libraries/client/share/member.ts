/** Membership of a share group (KIP-932): joins, sends heartbeats and reports the assignment. */

import type { Timer } from '../../../base/clock.ts'
import { FENCED_MEMBER_EPOCH, UNKNOWN_MEMBER_ID } from '../../../base/wire/errors.ts'
import { shareGroupHeartbeat } from '../../../base/wire/messages/76-share-group-heartbeat.ts'
import type { Cluster } from '../cluster.ts'
import { CoordinatorLink } from '../coordinator.ts'
import { KafkaError } from '../errors.ts'
import { isCoordinatorElsewhere } from '../group/offsets.ts'
import { delayMs, isTransient, persist } from '../retry.ts'

export type ShareAssignment = readonly {
  readonly topicId: string
  readonly partitions: readonly number[]
}[]

export interface ShareMemberOptions {
  readonly group: string
  /** A random UUID, which the client chooses. */
  readonly memberId: string
  readonly topic: string
  readonly onAssignment: (assignment: ShareAssignment) => void
  /** Called for each failed heartbeat. The member keeps trying until it leaves. */
  readonly onError: (error: unknown) => void
}

const JOINING = 0
const LEAVING = -1
const JOIN_TIMEOUT_MS = 60_000
const LEAVE_TIMEOUT_MS = 2000
/** A member without partitions asks more often than the coordinator requires, to start sooner. */
const UNASSIGNED_MS_MIN = 5
const UNASSIGNED_MS_MAX = 1000

export class ShareMember {
  readonly #cluster: Cluster
  readonly #options: ShareMemberOptions
  readonly #coordinator: CoordinatorLink
  #epoch = JOINING
  #intervalMs = UNASSIGNED_MS_MAX
  /** The delay before the next heartbeat while the member has no partitions. */
  #unassignedMs: number | undefined = UNASSIGNED_MS_MIN
  /** False if a response, and with it a new assignment, may have been lost. */
  #isInSync = false
  #failures = 0
  #timer: Timer | undefined
  #hasLeft = false

  constructor(cluster: Cluster, options: ShareMemberOptions) {
    this.#cluster = cluster
    this.#options = options
    this.#coordinator = new CoordinatorLink(cluster, options.group)
  }

  /** Resolves when the member is in the group. Throws KafkaError or ClientError. */
  async join(): Promise<void> {
    const deadlineMs = this.#cluster.clock.monotonicMs() + JOIN_TIMEOUT_MS
    await persist(this.#cluster, deadlineMs, () => this.#heartbeat())
    this.#schedule(this.#nextDelayMs())
  }

  /** Never rejects, because the coordinator also removes a member whose session times out. */
  async leave(): Promise<void> {
    this.#hasLeft = true
    this.#timer?.cancel()
    const { group: groupId, memberId } = this.#options
    const body = { groupId, memberId, memberEpoch: LEAVING }
    const connection = this.#coordinator.openConnection
    await connection?.request(shareGroupHeartbeat, body, LEAVE_TIMEOUT_MS).catch(() => {})
  }

  #schedule(afterMs: number): void {
    if (this.#hasLeft) return
    this.#timer = this.#cluster.clock.after(afterMs, () => {
      this.#heartbeat().then(
        () => this.#schedule(this.#nextDelayMs()),
        (error: unknown) => {
          if (!this.#hasLeft) this.#options.onError(error)
          this.#schedule(isTransient(error) ? delayMs(++this.#failures) : this.#intervalMs)
        },
      )
    })
  }

  #nextDelayMs(): number {
    if (this.#unassignedMs === undefined) return this.#intervalMs
    const afterMs = Math.min(this.#unassignedMs, this.#intervalMs)
    this.#unassignedMs = Math.min(this.#unassignedMs * 1.5, UNASSIGNED_MS_MAX)
    return afterMs
  }

  async #heartbeat(): Promise<void> {
    const { group: groupId, memberId, topic } = this.#options
    // The coordinator repeats the assignment in response to a request that has all the fields.
    const subscribedTopicNames = this.#isInSync ? null : [topic]
    const body = { groupId, memberId, memberEpoch: this.#epoch, subscribedTopicNames }
    this.#isInSync = false
    const { timeoutMs } = this.#cluster.options
    const response = await this.#coordinator.ask(shareGroupHeartbeat, () => body, { timeoutMs })
    const { errorCode, errorMessage, assignment } = response
    if (this.#hasLeft) return
    const isEvicted = errorCode === UNKNOWN_MEMBER_ID || errorCode === FENCED_MEMBER_EPOCH
    if (isEvicted && this.#epoch !== JOINING) {
      this.#epoch = JOINING
      return this.#heartbeat()
    }
    if (errorCode !== 0) {
      if (isCoordinatorElsewhere(errorCode)) this.#coordinator.forget()
      throw new KafkaError(errorCode, errorMessage || `share group ${groupId}`)
    }
    this.#epoch = response.memberEpoch
    this.#intervalMs = response.heartbeatIntervalMs
    this.#isInSync = true
    this.#failures = 0
    if (assignment === null) return
    const isEmpty = assignment.topicPartitions.every(({ partitions }) => partitions.length === 0)
    this.#unassignedMs = isEmpty ? (this.#unassignedMs ?? UNASSIGNED_MS_MIN) : undefined
    this.#options.onAssignment(assignment.topicPartitions)
  }
}
