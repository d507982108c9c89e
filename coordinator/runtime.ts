/**
 * Holds the shards of one type of coordinator, one for each partition of its topic that this node
 * has led. A request for a group or transaction is routed to the shard for its key.
 */
import { assert } from '../base/assert.ts'
import type { CoordinatorLog } from './log.ts'
import { Shard, type ShardDeps, type StateMachine } from './shard.ts'

export class CoordinatorRuntime<S extends StateMachine<R>, R> {
  readonly #deps: ShardDeps<S, R>
  readonly #shards = new Map<number, Shard<S, R>>()

  constructor(deps: ShardDeps<S, R>) {
    this.#deps = deps
  }

  onLeadership(partition: number, log: CoordinatorLog): void {
    assert(
      partition >= 0 && log.leaderEpoch >= 0,
      'the partition and leader epoch must not be negative',
    )
    let shard = this.#shards.get(partition)
    if (shard === undefined) {
      shard = new Shard(partition, this.#deps)
      this.#shards.set(partition, shard)
    }
    assert(shard.partition === partition, 'the shard must belong to this partition')
    shard.lead(log)
  }

  onResignation(partition: number): void {
    this.#shards.get(partition)?.resign()
  }

  shard(partition: number): Shard<S, R> | undefined {
    return this.#shards.get(partition)
  }

  shards(): IterableIterator<Shard<S, R>> {
    return this.#shards.values()
  }

  /** Cancels all deadlines and fails all pending requests. */
  close(): void {
    for (const shard of this.#shards.values()) shard.resign()
  }
}

/** Maps a key to its partition with Java's String.hashCode, as Kafka's clients and tools expect. */
export function partitionOf(key: string, partitionCount: number): number {
  assert(partitionCount > 0, 'the partition count must be positive')
  let hash = 0
  for (let i = 0; i < key.length; i++) hash = (Math.imul(31, hash) + key.charCodeAt(i)) | 0
  // As in Kafka, the minimum int32 maps to 0 because it has no positive counterpart.
  return (hash === -2147483648 ? 0 : Math.abs(hash)) % partitionCount
}
