/**
 * The leader's side of replication on a node. Accepts the followers' streams, and parks
 * subscriptions that arrive before this node has the metadata that makes it the leader.
 */

import { assert } from '../../base/assert.ts'
import type { RpcStream, RpcStreamHandler } from '../../base/rpc.ts'
import type { Partition } from '../partition.ts'
import { RecentReads } from '../stream/message-buffers.ts'
import type { Subscribe } from '../stream/messages.ts'
import type { Parked, ReplicaServiceDeps, SessionHost } from './session.ts'
import { FollowerSession } from './session.ts'
import { BacklogPacer, type Pacer, Throttle } from './throttle.ts'

const NO_THROTTLES: readonly Throttle[] = []

export class ReplicaService implements SessionHost {
  readonly #deps: ReplicaServiceDeps
  /** Total bytes sent to in-sync followers, and the time of the last send. */
  readonly live = { bytes: 0, atMs: Number.NEGATIVE_INFINITY }
  /** Recent reads, shared by the streams to all followers. */
  readonly recent = new RecentReads()
  /** The leader-side throttle, shared by all followers. */
  readonly throttle: Throttle
  readonly #ofFollowers = new Map<number, Throttle>()
  /** The throttles of a rebalance: for this leader, by follower, and by partition and follower. */
  readonly #sending: Throttle
  readonly #receiving = new Map<number, Throttle>()
  readonly #pacers = new WeakMap<Partition, Map<number, Pacer>>()
  readonly #sessions = new Set<FollowerSession>()
  /** The latest session of each follower. */
  readonly #latest = new Map<number, FollowerSession>()
  /** Keyed by topic ID and partition index. */
  readonly #parked = new Map<string, Set<Parked>>()

  constructor(deps: ReplicaServiceDeps) {
    this.#deps = deps
    const rate = () => deps.throttleRate?.() ?? Number.MAX_SAFE_INTEGER
    this.throttle = new Throttle(deps.clock, rate)
    this.#sending = new Throttle(deps.clock, () => deps.rebalance?.sendRate() ?? 0)
  }

  /** The throttles that apply to a follower catching up on this partition, if any. */
  throttlesOf(partition: Partition, followerId: number): readonly Pacer[] {
    const configured = this.#configuredThrottles(partition, followerId)
    const { rebalance, clock } = this.#deps
    if (rebalance?.isMoving(partition.topicId, partition.index, followerId) !== true) {
      return configured
    }
    const pacers = entryOf(this.#pacers, partition, () => new Map<number, Pacer>())
    const pacer = entryOf(pacers, followerId, () => {
      const receiving = () => new Throttle(clock, () => rebalance.rateTo(followerId))
      return new BacklogPacer(partition.traffic, [
        this.#sending,
        entryOf(this.#receiving, followerId, receiving),
      ])
    })
    return [...configured, pacer]
  }

  /** The throttles that the settings of the topic and the brokers define (KIP-73). */
  #configuredThrottles(partition: Partition, followerId: number): readonly Throttle[] {
    const { isThrottled, followerThrottles, clock } = this.#deps
    const isOurs = isThrottled?.(partition) === true
    const { topic, index } = partition
    if (followerThrottles?.isThrottled(topic, index, followerId) !== true) {
      return isOurs ? [this.throttle] : NO_THROTTLES
    }
    const rate = () => followerThrottles.rateOf(followerId)
    const own = entryOf(this.#ofFollowers, followerId, () => new Throttle(clock, rate))
    return isOurs ? [this.throttle, own] : [own]
  }

  get deps(): ReplicaServiceDeps {
    return this.#deps
  }

  /**
   * Accepts a follower's stream. `provenId` is the node ID in its certificate, or undefined without
   * TLS.
   */
  accept(stream: RpcStream, provenId?: number): RpcStreamHandler {
    const session = new FollowerSession(this, stream, provenId)
    this.#sessions.add(session)
    return session
  }

  /** Retries a partition's parked subscriptions after its leadership or readiness changed. */
  reconsider(partition: Partition): void {
    if (this.#parked.size === 0) return
    const key = keyOf(partition.topicId, partition.index)
    const waiting = this.#parked.get(key)
    if (waiting === undefined) return
    this.#parked.delete(key)
    for (const { session, subscribe } of waiting) session.subscribe(subscribe)
  }

  park(session: FollowerSession, subscribe: Subscribe): Parked {
    const key = keyOf(subscribe.topicId, subscribe.index)
    const parked: Parked = { session, subscribe }
    const waiting = this.#parked.get(key)
    if (waiting === undefined) this.#parked.set(key, new Set([parked]))
    else waiting.add(parked)
    return parked
  }

  unpark(parked: Parked): void {
    const key = keyOf(parked.subscribe.topicId, parked.subscribe.index)
    const waiting = this.#parked.get(key)
    waiting?.delete(parked)
    if (waiting?.size === 0) this.#parked.delete(key)
  }

  /**
   * Registers a session once its follower is known, and closes that follower's older stream.
   * Separate connections are not ordered, so the older one could deliver stale messages.
   */
  introduce(session: FollowerSession): void {
    const { followerId } = session
    assert(followerId >= 0, 'the follower has identified itself')
    const known = this.#latest.get(followerId)
    if (known === session) return
    if (known !== undefined && session.isBefore(known)) {
      session.close()
      return
    }
    this.#latest.set(followerId, session)
    known?.close()
  }

  forget(session: FollowerSession): void {
    this.#sessions.delete(session)
  }

  close(): void {
    for (const session of [...this.#sessions]) session.close()
  }
}

function entryOf<K, V>(
  map: { get(key: K): V | undefined; set(key: K, value: V): unknown },
  key: K,
  create: () => V,
): V {
  let value = map.get(key)
  if (value === undefined) {
    value = create()
    map.set(key, value)
  }
  return value
}

function keyOf(topicId: string, index: number): string {
  return `${topicId}/${index}`
}
