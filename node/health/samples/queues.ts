/** Samples the failed and the deleted jobs of the partitions that this node leads. */

import { type Steps, walk } from '../../../base/slices.ts'
import type { NodeView } from '../../node-view.ts'
import { takesDeadLetters } from '../../share/dead-letter-topics.ts'
import type { Place } from './recent-counts.ts'
import { type RecentCount, RecentCounts } from './recent-counts.ts'

export interface QueueFacts {
  /** The share-partitions that cannot write their dead letters. */
  readonly blocked: readonly Required<Place>[]
  /** The share-partitions in which a limit keeps some keys from taking turns. */
  readonly limited: readonly (Required<Place> & { readonly isStalled: boolean })[]
  /** For each partition, the share of its retention hold that unfinished jobs use. */
  readonly holds: readonly { readonly topic: string; readonly share: number }[]
  /** The same for the failed jobs in the partitions of dead-letter topics. */
  readonly letterHolds: QueueFacts['holds']
  readonly failed: readonly RecentCount[]
  readonly deleted: readonly RecentCount[]
}

export class QueueSamples {
  readonly #node: Pick<NodeView, 'partitions' | 'coordinators'>
  readonly #failed = new RecentCounts()
  readonly #deleted = new RecentCounts()
  /** The last values of the counters of each replica, and of each share-partition. */
  readonly #written = new WeakMap<object, number>()
  readonly #losses = new WeakMap<object, { discarded: number; deleted: number }>()
  #deadLetters = 0

  constructor(node: Pick<NodeView, 'partitions' | 'coordinators'>) {
    this.#node = node
  }

  /**
   * Returns the total so far. Workers write their own dead letters and then accept the job, so only
   * the leader of the dead-letter topic sees all failures.
   */
  *countDeadLetters(atMs: number): Steps<number> {
    const { partitions } = this.#node
    yield* walk(partitions.all(), ({ topic, traffic }) => {
      const written = traffic.recordsIn - traffic.controlRecordsIn
      const count = written - (this.#written.get(traffic) ?? 0)
      if (count === 0) return
      this.#written.set(traffic, written)
      if (!takesDeadLetters(partitions.image, topic)) return
      this.#deadLetters += count
      this.#failed.add({ topic }, count, atMs)
    })
    return this.#deadLetters
  }

  *sample(atMs: number): Steps<QueueFacts> {
    const { fetches, queues } = this.#node.coordinators.shares
    const blocked: Required<Place>[] = []
    const limited: QueueFacts['limited'][number][] = []
    yield* this.countDeadLetters(atMs)
    yield* walk(fetches.partitions.all(), (led) => {
      const losses = led.state?.losses
      const place = { group: led.key.groupId, topic: led.replica.topic }
      if (led.deadLetterFailure !== undefined) blocked.push(place)
      if (led.state?.isKeyed && led.state.isWaitingFull)
        limited.push({ ...place, isStalled: led.state.isStalled })
      if (losses === undefined) return
      const { discarded = 0, deleted = 0 } = this.#losses.get(losses) ?? {}
      this.#losses.set(losses, { ...losses })
      if (losses.discarded > discarded) this.#failed.add(place, losses.discarded - discarded, atMs)
      if (losses.deleted > deleted) this.#deleted.add(place, losses.deleted - deleted, atMs)
    })
    const sharesOf = (all: readonly { replica: { topic: string }; holdRatio: number }[]) =>
      all.map(({ replica, holdRatio }) => ({ topic: replica.topic, share: holdRatio }))
    return {
      blocked,
      limited,
      holds: sharesOf(queues.all()),
      letterHolds: sharesOf(queues.deadLetterHolds()),
      failed: this.#failed.list(atMs),
      deleted: this.#deleted.list(atMs),
    }
  }
}
