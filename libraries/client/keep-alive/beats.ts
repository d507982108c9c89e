/** The requests with which the keep-alive thread renews a session or locks. */
import {
  FENCED_MEMBER_EPOCH,
  NONE,
  REBALANCE_IN_PROGRESS,
  UNKNOWN_MEMBER_ID,
} from '../../../base/wire/errors.ts'
import { heartbeat } from '../../../base/wire/messages/12-heartbeat.ts'
import { consumerGroupHeartbeat } from '../../../base/wire/messages/68-consumer-group-heartbeat.ts'
import { shareAcknowledge } from '../../../base/wire/messages/79-share-acknowledge.ts'
import type { Written } from '../../../base/wire/schema.ts'
import type { Cluster } from '../cluster.ts'
import { CoordinatorLink } from '../coordinator.ts'
import { type Access, clusterOf } from '../options/access.ts'
import type { Activity } from './activity.ts'

export type Beat =
  | { readonly kind: 'classic'; readonly body: Written<typeof heartbeat.request> }
  | { readonly kind: 'consumer'; readonly body: Written<typeof consumerGroupHeartbeat.request> }
  | {
      readonly kind: 'locks'
      readonly topic: string
      readonly body: { readonly groupId: string; readonly memberId: string }
    }

/** What a group member sees of the thread. The times are those at which a beat was sent. */
export interface Keeper {
  readonly acceptedMs: number
  readonly evictedMs: number
  readonly activity: Pick<Activity, 'epoch'>
  /** Sets the request that the thread sends while the event loop is blocked. */
  set(beat: Beat): void
}

/** Stands for the metadata request or the coordinator in `#busy`. */
const ANY_NODE = -1
const TIMEOUT_MS = 3000

/** Failures are ignored, because the next beat tries again and the member reports what it lost. */
export class Beats {
  readonly #cluster: Cluster
  readonly #activity: Activity
  /** The nodes that have yet to respond. */
  readonly #busy = new Set<number>()
  /** When the last extension that each leader accepted was sent. */
  readonly #extendedMs = new Map<number, number>()
  #coordinator: CoordinatorLink | undefined

  constructor(access: Access, activity: Activity) {
    this.#cluster = clusterOf(access)
    this.#activity = activity
  }

  /** `sentMs` is the present time by the clock of the main thread. */
  async send(beat: Beat, sentMs: number): Promise<void> {
    if (beat.kind !== 'locks') return this.#unlessBusy(ANY_NODE, () => this.#renew(beat, sentMs))
    const cluster = this.#cluster
    const refreshed = this.#unlessBusy(ANY_NODE, () => cluster.refresh(beat.topic))
    if (cluster.known(beat.topic) === undefined) await refreshed
    const body = { ...beat.body, shareSessionEpoch: 0, extendsLocks: true, topics: [] }
    const leaders = new Set(cluster.known(beat.topic)?.partitions.map(({ leaderId }) => leaderId))
    for (const leaderId of leaders) {
      void this.#unlessBusy(leaderId, async () => {
        if ((await cluster.request(leaderId, shareAcknowledge, body)).errorCode !== NONE) return
        this.#extendedMs.set(leaderId, sentMs)
        const times = [...leaders].map((one) => this.#extendedMs.get(one) ?? 0)
        this.#activity.acceptedMs = Math.max(this.#activity.acceptedMs, Math.min(...times))
      })
    }
  }

  close(): Promise<void> {
    return this.#cluster.close()
  }

  async #renew(beat: Exclude<Beat, { kind: 'locks' }>, sentMs: number): Promise<void> {
    this.#coordinator ??= new CoordinatorLink(this.#cluster, beat.body.groupId)
    const options = { timeoutMs: TIMEOUT_MS }
    const { errorCode } = await (beat.kind === 'classic'
      ? this.#coordinator.ask(heartbeat, () => beat.body, options)
      : this.#followEpoch(this.#coordinator, beat.body))
    if ([NONE, REBALANCE_IN_PROGRESS].includes(errorCode)) this.#activity.acceptedMs = sentMs
    else if ([UNKNOWN_MEMBER_ID, FENCED_MEMBER_EPOCH].includes(errorCode))
      this.#activity.evictedMs = sentMs
    else this.#coordinator.forget()
  }

  async #followEpoch(
    coordinator: CoordinatorLink,
    body: Written<typeof consumerGroupHeartbeat.request>,
  ) {
    const memberEpoch = this.#activity.epoch
    // Only the member itself may join.
    if (memberEpoch === 0) throw new Error('the member is not in its group')
    const response = await coordinator.ask(
      consumerGroupHeartbeat,
      () => ({ ...body, memberEpoch }),
      { timeoutMs: TIMEOUT_MS },
    )
    if (response.errorCode === NONE && this.#activity.epoch === memberEpoch)
      this.#activity.epoch = response.memberEpoch
    return response
  }

  async #unlessBusy(nodeId: number, request: () => Promise<unknown>): Promise<void> {
    if (this.#busy.has(nodeId)) return
    this.#busy.add(nodeId)
    await request().catch(() => {})
    this.#busy.delete(nodeId)
  }
}
