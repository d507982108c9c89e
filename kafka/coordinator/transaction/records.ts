/**
 * The records of `__transaction_state`, in Kafka's format. Each holds the full state of one
 * transactional ID. Both versions are read; the newer one is written.
 */
import { defineRecord } from '../../../base/wire/record.ts'
import {
  array,
  type Infer,
  int8,
  int16,
  int32,
  int64,
  string,
  struct,
  type Written,
} from '../../../base/wire/schema.ts'
import type { InternalTopic } from '../coordinator.ts'
import type { RecordCodec } from '../shard.ts'

const TRANSACTION_TYPE = 0
const PREFIX_BYTES = 2

export const transactionKey = struct({ transactionalId: string() })

export const transactionValue = struct({
  producerId: int64(),
  previousProducerId: int64({ since: 1, tag: 0, default: -1, ignorable: true }),
  nextProducerId: int64({ since: 1, tag: 1, default: -1, ignorable: true }),
  producerEpoch: int16(),
  nextProducerEpoch: int16({ since: 1, tag: 3, default: -1, ignorable: true }),
  transactionTimeoutMs: int32(),
  transactionStatus: int8(),
  transactionPartitions: array(
    { topic: string(), partitionIds: array(int32()) },
    { nullable: true },
  ),
  transactionLastUpdateTimestampMs: int64({ saturates: true }),
  transactionStartTimestampMs: int64({ saturates: true }),
  clientTransactionVersion: int16({ since: 1, tag: 2, ignorable: true }),
})

/** Indexed by the status code in the record. */
export const STATES = [
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
  'Dead',
  'PrepareEpochFence',
] as const
export type TransactionState = (typeof STATES)[number]

/** The state of a transactional ID. Immutable: each change creates a new object. */
export interface Transaction {
  readonly producerId: number
  /** The producer ID that was replaced when its epochs were exhausted, or -1. */
  readonly previousProducerId: number
  /** The producer ID that takes over when this transaction completes, or -1 to keep the ID. */
  readonly nextProducerId: number
  /** The producer epoch, or -1 if none has been assigned yet. */
  readonly epoch: number
  /**
   * The producer's epoch before the last bump, kept in case the producer missed the response with
   * the new epoch and retries. It is -1 if no such retry is allowed, and undefined after a load
   * because it is not persisted.
   */
  readonly lastEpoch: number | undefined
  /** True if the coordinator started the last abort without an EndTxn request. Not persisted. */
  readonly isForcedAbort?: boolean
  readonly timeoutMs: number
  readonly state: TransactionState
  readonly partitions: Partitions
  readonly updatedMs: number
  /** -1 if no transaction has started. */
  readonly startedMs: number
  /** The transaction version (KIP-890). In version 2, every commit or abort bumps the epoch. */
  readonly version: number
}

/** Partition indexes by topic. */
export type Partitions = ReadonlyMap<string, ReadonlySet<number>>

export interface TransactionRecord {
  readonly transactionalId: string
  /** Null for a tombstone. */
  readonly value: Transaction | null
}

const keys = defineRecord({
  name: 'TransactionLogKey',
  id: TRANSACTION_TYPE,
  prefix: 'type',
  versions: [0, 0],
  schema: transactionKey,
})
const values = defineRecord({
  name: 'TransactionLogValue',
  prefix: 'version',
  versions: [0, 1],
  flexibleSince: 1,
  schema: transactionValue,
})

/** Decoding throws WireError if the bytes do not match their type and version. */
export const transactionRecords: RecordCodec<TransactionRecord> = {
  encode({ transactionalId, value }) {
    const key = keys.encode({ transactionalId })
    if (value === null) return { key, value: null }
    return { key, value: values.encode(written(value)) }
  },
  decode(key, value) {
    if (key.length < PREFIX_BYTES || key.readInt16BE(0) !== TRANSACTION_TYPE) return undefined
    const { transactionalId } = keys.decode(key)
    if (value === null) return { transactionalId, value: null }
    const decoded = values.decodeKnown(value)
    const state = decoded && STATES[decoded.transactionStatus]
    if (decoded === undefined || state === undefined) return undefined
    return { transactionalId, value: read(decoded, state) }
  },
}

function written(one: Transaction): Written<typeof transactionValue> {
  const isBegun = one.state !== 'Empty'
  return {
    producerId: one.producerId,
    previousProducerId: one.previousProducerId,
    nextProducerId: one.nextProducerId,
    producerEpoch: one.epoch,
    transactionTimeoutMs: one.timeoutMs,
    transactionStatus: STATES.indexOf(one.state),
    transactionPartitions: isBegun
      ? Array.from(one.partitions, ([topic, ids]) => ({ topic, partitionIds: [...ids] }))
      : null,
    transactionLastUpdateTimestampMs: one.updatedMs,
    transactionStartTimestampMs: one.startedMs,
    clientTransactionVersion: one.version,
  }
}

function read(value: Infer<typeof transactionValue>, state: TransactionState): Transaction {
  const partitions = value.transactionPartitions ?? []
  return {
    producerId: value.producerId,
    previousProducerId: value.previousProducerId,
    nextProducerId: value.nextProducerId,
    epoch: value.producerEpoch,
    lastEpoch: undefined,
    timeoutMs: value.transactionTimeoutMs,
    state,
    partitions: new Map(
      partitions.map(({ topic, partitionIds }) => [topic, new Set(partitionIds)]),
    ),
    updatedMs: value.transactionLastUpdateTimestampMs,
    startedMs: value.transactionStartTimestampMs,
    version: value.clientTransactionVersion,
  }
}

export const TRANSACTIONS_TOPIC: InternalTopic = {
  name: '__transaction_state',
  settings: {
    partitions: 'transaction.state.log.num.partitions',
    replicas: 'transaction.state.log.replication.factor',
    segmentBytes: 'transaction.state.log.segment.bytes',
    minInsyncReplicas: 'transaction.state.log.min.isr',
  },
  maxMessageBytes: 16 * 1024 * 1024,
  keyOf: (key) => key,
}
