/**
 * The share coordinator (KIP-932), which stores the delivery state of share-partitions. Clients
 * never talk to it. It routes each operation to its shard; the logic is in share-states.ts.
 */
import type { Logger } from '../../../base/logger.ts'
import type { Turn } from '../../../base/turn.ts'
import { partitionOf } from '../../../base/wire/coordinator-partition.ts'
import { NOT_COORDINATOR } from '../../../base/wire/errors.ts'
import type { Coordinator, CoordinatorTopic } from '../coordinator.ts'
import type { CoordinatorLog } from '../log.ts'
import { CoordinatorProbe } from '../probe.ts'
import { CoordinatorRuntime } from '../runtime.ts'
import type { HeapShortage, ShardSize } from '../shard.ts'
import { emptyResult, type StateOperation, type StateResult } from './operations.ts'
import { keyText, SHARE_STATE_TOPIC, type ShareStateRecord, shareStateRecords } from './records.ts'
import { ShareStates, type ShareStatesDeps, type StoredProgress } from './share-states.ts'

export interface ShareCoordinatorDeps extends ShareStatesDeps {
  readonly turn: Turn
  readonly logger: Logger
  readonly stateTopic: Pick<CoordinatorTopic, 'partitionCount'>
  readonly heapShortage?: HeapShortage
  /** Fault injection hook for simulations; see `World`. */
  readonly maybe?: (name: string) => boolean
}

export class ShareCoordinator implements Coordinator {
  readonly topic = SHARE_STATE_TOPIC
  readonly probe = new CoordinatorProbe()
  readonly #stateTopic: ShareCoordinatorDeps['stateTopic']
  readonly #runtime: CoordinatorRuntime<ShareStates, ShareStateRecord>

  constructor(deps: ShareCoordinatorDeps) {
    const { clock, turn, logger, options } = deps
    this.#stateTopic = deps.stateTopic
    this.#runtime = new CoordinatorRuntime<ShareStates, ShareStateRecord>({
      clock,
      turn,
      logger,
      probe: this.probe,
      codec: shareStateRecords,
      appendTimeoutMs: options.writeTimeoutMs,
      ...(deps.maybe && { maybe: deps.maybe }),
      heapShortage: deps.heapShortage,
      makeState: (port) => new ShareStates(deps, port),
      onActivated: (_partition, states, log) => states.attach(log),
    })
  }

  onLeadership(partition: number, log: CoordinatorLog): void {
    this.#runtime.onLeadership(partition, log)
  }

  onResignation(partition: number): void {
    this.#runtime.onResignation(partition)
  }

  phase(partition: number) {
    return this.#runtime.shard(partition)?.phase ?? 'unloaded'
  }

  onTopicsDeleted(): void {
    for (const shard of this.#runtime.shards()) shard.state?.deleteOrphans()
  }

  shards(): Iterable<ShardSize> {
    return this.#runtime.shards()
  }

  close(): void {
    this.#runtime.close()
  }

  /** Returns the replicated states in one partition of the state topic, or an error code. */
  async positions(partition: number): Promise<StoredProgress[] | number> {
    const shard = this.#runtime.shard(partition)
    if (shard === undefined) return NOT_COORDINATOR
    return shard.read<StoredProgress[] | number>((states) => states.positions(), Number)
  }

  /** Responds once the state that the result depends on is replicated. */
  perform(operation: StateOperation): Promise<StateResult> | StateResult {
    const count = this.#stateTopic.partitionCount()
    const shard = count > 0 && this.#runtime.shard(partitionOf(keyText(operation), count))
    if (!shard) return emptyResult(NOT_COORDINATOR)
    return shard.perform((states) => states.decide(operation), emptyResult)
  }
}
