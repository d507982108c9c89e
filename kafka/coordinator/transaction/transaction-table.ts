/**
 * The transactional IDs of one shard. Most have no transaction in progress, but must be kept for a
 * week to fence zombies and to confirm repeated commits. Their state is packed into a short string.
 */
import { PackedIntegers } from '../../../base/packed-integers.ts'
import { type Partitions, STATES, type Transaction, type TransactionState } from './records.ts'

export const NO_PARTITIONS: Partitions = new Map()

/** The heap size of an idle transactional ID, apart from its characters. */
export const IDLE_ID_BYTES = 110
const UNFINISHED_BYTES = 1000
const TOPIC_BYTES = 250
const PARTITION_BYTES = 30
const UNKNOWN_EPOCH = -2

export const isIdle = (state: TransactionState): boolean =>
  state === 'Empty' || state === 'CompleteCommit' || state === 'CompleteAbort'

const scratch = Buffer.alloc(128)

function pack(transaction: Transaction): string {
  const packed = new PackedIntegers(scratch)
  packed.write(STATES.indexOf(transaction.state))
  packed.write(transaction.producerId)
  packed.write(transaction.previousProducerId)
  packed.write(transaction.nextProducerId)
  packed.write(transaction.epoch)
  packed.write(transaction.lastEpoch ?? UNKNOWN_EPOCH)
  packed.write(Number(transaction.isForcedAbort === true))
  packed.write(transaction.timeoutMs)
  packed.write(transaction.updatedMs)
  packed.write(transaction.startedMs)
  packed.write(transaction.version)
  return scratch.toString('latin1', 0, packed.position)
}

const knownEpoch = (epoch: number) => (epoch === UNKNOWN_EPOCH ? undefined : epoch)

function unpack(stored: Transaction | string): Transaction {
  if (typeof stored !== 'string') return stored
  for (let i = 0; i < stored.length; i++) scratch[i] = stored.charCodeAt(i)
  const packed = new PackedIntegers(scratch)
  return {
    state: STATES[packed.read()]!,
    producerId: packed.read(),
    previousProducerId: packed.read(),
    nextProducerId: packed.read(),
    epoch: packed.read(),
    lastEpoch: knownEpoch(packed.read()),
    isForcedAbort: packed.read() === 1,
    timeoutMs: packed.read(),
    updatedMs: packed.read(),
    startedMs: packed.read(),
    version: packed.read(),
    partitions: NO_PARTITIONS,
  }
}

export class TransactionTable {
  readonly #all = new Map<string, Transaction | string>()
  readonly #unfinished = new Map<string, Transaction>()
  readonly #counts = new Map<TransactionState, number>()
  #sizeBytes = 0

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  /** The IDs that are not idle. */
  get unfinished(): ReadonlyMap<string, Transaction> {
    return this.#unfinished
  }

  /** The number of IDs in each state. */
  get counts(): ReadonlyMap<TransactionState, number> {
    return this.#counts
  }

  /** Returns the object that was stored, or an equal one if the ID is idle. */
  get(transactionalId: string): Transaction | undefined {
    const stored = this.#all.get(transactionalId)
    return stored === undefined ? undefined : unpack(stored)
  }

  *entries(): Generator<[string, Transaction]> {
    for (const [transactionalId, stored] of this.#all) yield [transactionalId, unpack(stored)]
  }

  /** Null deletes the ID. */
  set(transactionalId: string, value: Transaction | null): void {
    const old = this.get(transactionalId)
    if (old !== undefined) this.#count(transactionalId, old, -1)
    if (value === null || isIdle(value.state)) this.#unfinished.delete(transactionalId)
    else this.#unfinished.set(transactionalId, value)
    if (value === null) this.#all.delete(transactionalId)
    else {
      this.#all.set(transactionalId, isIdle(value.state) ? pack(value) : value)
      this.#count(transactionalId, value, 1)
    }
  }

  #count(transactionalId: string, { state, partitions }: Transaction, by: 1 | -1): void {
    this.#counts.set(state, (this.#counts.get(state) ?? 0) + by)
    this.#sizeBytes += by * (IDLE_ID_BYTES + transactionalId.length)
    if (isIdle(state)) return
    this.#sizeBytes += by * (UNFINISHED_BYTES + partitions.size * TOPIC_BYTES)
    for (const { size } of partitions.values()) this.#sizeBytes += by * size * PARTITION_BYTES
  }
}
