/** A transaction coordinator on virtual time, in which the test decides when markers complete. */
import { SILENT } from '../../../../base/logger.ts'
import { SimClock } from '../../../../base/sim/clock.ts'
import { Scheduler } from '../../../../base/sim/scheduler.ts'
import { Turn } from '../../../../base/turn.ts'
import type { RequestContext } from '../../../api/define.ts'
import { MemoryLog, MemoryPartition } from '../../testing/memory-log.ts'
import { DEFAULT_TRANSACTION_OPTIONS, type TransactionEnd } from '../options.ts'
import { TransactionCoordinator } from '../transaction-coordinator.ts'

export interface PendingMarkers extends TransactionEnd {
  /** Signals that all partitions have the marker. */
  done(): void
  isWanted(): boolean
}

export interface Producer {
  readonly producerId: number
  readonly producerEpoch: number
}

export class TransactionWorld {
  readonly scheduler = new Scheduler()
  readonly clock = new SimClock(this.scheduler)
  readonly partition = new MemoryPartition()
  readonly coordinator: TransactionCoordinator
  readonly ends: PendingMarkers[] = []
  /** If true, markers complete immediately. */
  completesImmediately = true
  log: MemoryLog | undefined
  #epoch = 0
  nextProducerId = 1000

  constructor(options: Partial<typeof DEFAULT_TRANSACTION_OPTIONS> = {}) {
    this.coordinator = new TransactionCoordinator({
      clock: this.clock,
      turn: new Turn(this.clock),
      logger: SILENT,
      options: { ...DEFAULT_TRANSACTION_OPTIONS, ...options },
      stateTopic: {
        partitionCount: () => 1,
        create: async () => {},
        leader: () => ({ nodeId: 1, host: 'localhost', port: 9092 }),
      },
      markers: {
        stalled: 0,
        failed: 0,
        write: (end, isWanted, done) => {
          this.ends.push({ ...end, isWanted, done })
          if (this.completesImmediately) done()
        },
      },
      admit: async () => 0,
      writeMarkers: async () => ({ markers: [] }),
      offsetsOf: async () => ({ topic: '__consumer_offsets', partition: 0 }),
      producerId: async () => this.nextProducerId++,
    })
  }

  /** Starts a new leader epoch, discarding records that were not replicated. */
  async lead(): Promise<void> {
    this.log?.depose()
    this.coordinator.onResignation(0)
    this.partition.truncateToCommitted()
    this.log = new MemoryLog(this.partition, ++this.#epoch, this.clock)
    this.coordinator.onLeadership(0, this.log)
    await this.scheduler.runFor(1000)
  }

  complete<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.complete(promise)
  }

  init(options: Partial<Producer> & { id?: string; timeoutMs?: number; version?: number } = {}) {
    const { id = 't', timeoutMs = 60_000, version = 5 } = options
    const { producerId = -1, producerEpoch = -1 } = options
    const request = { transactionalId: id, transactionTimeoutMs: timeoutMs }
    return this.complete(
      this.coordinator.initProducerId(context(version), { ...request, producerId, producerEpoch }),
    )
  }

  add(producer: Producer, options: { connectionId?: number; version?: number } = {}) {
    const { connectionId = 1, version = 3 } = options
    return this.complete(
      this.coordinator.addPartitions(context(version, connectionId), {
        ...producer,
        transactionalId: 't',
        verifyOnly: false,
        topics: [{ name: 'orders', partitions: [0, 1] }],
      }),
    )
  }

  verify(producer: Producer, partition = 0) {
    return this.complete(
      this.coordinator.addPartitions(context(5, -1), {
        ...producer,
        transactionalId: 't',
        verifyOnly: true,
        topics: [{ name: 'orders', partitions: [partition] }],
      }),
    )
  }

  end(
    producer: Producer,
    committed: boolean,
    options: { connectionId?: number; version?: number } = {},
  ) {
    const { connectionId = 1, version = 4 } = options
    const request = { ...producer, transactionalId: 't', committed }
    return this.complete(this.coordinator.endTxn(context(version, connectionId), request))
  }

  state(id = 't') {
    for (const [transactionalId, transaction] of this.coordinator.snapshot()) {
      if (transactionalId === id) return transaction
    }
    return undefined
  }
}

export function context(apiVersion: number, connectionId = 1): RequestContext {
  return {
    clientId: 'client',
    clientHost: '127.0.0.1',
    listener: 'PLAINTEXT',
    principal: 'User:ANONYMOUS',
    apiKey: 0,
    apiVersion,
    connectionId,
    nowMs: () => 0,
  }
}
