/**
 * Holds the shards of one type of coordinator, one for each partition of its topic that this node
 * has led. A request for a group or transaction is routed to the shard for its key.
 */
import { assert } from '../../base/assert.ts'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  NONE,
} from '../../base/wire/errors.ts'
import type { CoordinatorLog } from './log.ts'
import { Shard, type ShardDeps, type ShardSlices, type StateMachine, shardSlices } from './shard.ts'

export class CoordinatorRuntime<S extends StateMachine<R>, R> {
  readonly #deps: ShardDeps<S, R>
  readonly #slices: ShardSlices
  readonly #shards = new Map<number, Shard<S, R>>()

  constructor(deps: ShardDeps<S, R>) {
    this.#deps = deps
    this.#slices = shardSlices(deps.clock)
  }

  onLeadership(partition: number, log: CoordinatorLog): void {
    assert(
      partition >= 0 && log.leaderEpoch >= 0,
      'the partition and leader epoch must not be negative',
    )
    const shard = this.#shards.getOrInsertComputed(
      partition,
      () => new Shard(partition, this.#deps, this.#slices),
    )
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

  /** A listing must fail with this error, or a client would take a partial list for the whole. */
  get listingError(): number {
    for (const { phase, unloadedBytes } of this.#shards.values()) {
      if (phase === 'loading') return COORDINATOR_LOAD_IN_PROGRESS
      if (unloadedBytes > 0) return COORDINATOR_NOT_AVAILABLE
    }
    return NONE
  }

  /** Cancels all deadlines and fails all pending requests. */
  close(): void {
    for (const shard of this.#shards.values()) shard.resign()
  }
}
