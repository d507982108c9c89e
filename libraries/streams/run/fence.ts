/**
 * Fencing of crashed instances. Ending the transactions that they left open means that their
 * successors need not wait for the transaction timeout.
 */
import type { Cluster } from '../../client/cluster.ts'
import { KafkaError } from '../../client/errors.ts'
import type { GroupMember } from '../../client/group-member.ts'
import { TransactionalProducer } from '../../client/transactional-producer.ts'
import { transactionalIdIn } from '../offset-metadata.ts'
import { processIdOf } from './task-assignor.ts'

/** If the group's members are unknown, wait this long: a live instance ends its own sooner. */
const AFTER_MS = 1000

export class Fence {
  readonly #cluster: Cluster
  readonly #member: GroupMember
  readonly #prefix: string
  readonly #ending = new Map<string, Promise<void>>()
  #sinceMs = Number.NEGATIVE_INFINITY
  #lastMs = Number.NEGATIVE_INFINITY

  /** The application's transactional IDs consist of `prefix` followed by a process ID. */
  constructor(cluster: Cluster, member: GroupMember, prefix: string) {
    this.#cluster = cluster
    this.#member = member
    this.#prefix = prefix
  }

  /** Call this repeatedly while progress is blocked by whoever committed this metadata. */
  async onHeldUp(metadata: readonly string[]): Promise<void> {
    const isOver = this.#isOver()
    const own = metadata.map(transactionalIdIn).filter((id) => id.startsWith(this.#prefix))
    if (own.length === 0) return
    const living = await this.#living()
    if (living === undefined && !isOver) return
    await Promise.all(own.filter((id) => !living?.has(id)).map((id) => this.#end(id)))
  }

  #isOver(): boolean {
    const nowMs = this.#cluster.clock.monotonicMs()
    if (nowMs - this.#lastMs > AFTER_MS) this.#sinceMs = nowMs
    this.#lastMs = nowMs
    return nowMs - this.#sinceMs >= AFTER_MS
  }

  /**
   * Returns the transactional IDs of live members, or undefined during a rebalance or if a member
   * has no process ID.
   */
  async #living(): Promise<ReadonlySet<string> | undefined> {
    try {
      const members = await this.#member.members()
      const ids = members.map(({ metadata }) => processIdOf(metadata))
      if (ids.length === 0 || ids.includes(undefined)) return undefined
      return new Set(ids.map((id) => `${this.#prefix}${id}`))
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error
      return undefined
    }
  }

  /** Fences a producer. Calls are shared, since all its partitions are taken over together. */
  #end(transactionalId: string): Promise<void> {
    let ending = this.#ending.get(transactionalId)
    if (ending === undefined) {
      const producer = new TransactionalProducer(this.#cluster, { transactionalId })
      ending = producer.open().finally(() => this.#ending.delete(transactionalId))
      this.#ending.set(transactionalId, ending)
    }
    return ending
  }
}
