/**
 * Serves the tiered records of one partition. Lookups and copies are synchronous and use only
 * cached blocks. A lookup that misses starts to load its block, and finds nothing meanwhile.
 *
 * Invariants: only verified blocks are served. An offset that cannot be read is an error, and is
 * never skipped.
 */
import { assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import { StorageError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { ObjectStoreError } from '../../base/object-store.ts'
import { batchSizeAt, lastOffsetAt } from '../../base/wire/batch/batch-layout.ts'
import { KAFKA_STORAGE_ERROR } from '../../base/wire/errors.ts'
import type { ReadPlan } from '../log/partition-log.ts'
import type { Block, BlockCache } from './block-cache.ts'
import type { Bucket } from './bucket.ts'
import { type Aborted, type TierPointer, tierDirectory } from './format.ts'
import { Scrubber } from './scrubber.ts'
import type { StoredBlock, StoredLog } from './stored-log.ts'

const READ_AHEAD_BLOCKS = 8
/** After a failed load, lookups of that offset fail for this long before it is tried again. */
const FAILED_MS = 1000
/** Limits the loads of one partition, since every fetch can name another offset. */
const LOADS_MAX = 256

/** The parts of a node that all of its tiered partitions share. */
export interface TierAccess {
  /** The cluster's directory in the store. It can change until the store is reliable. */
  readonly namespace: string
  /** Whether the store works, and all brokers have proved that they see the same one. */
  readonly isReliable: boolean
  readonly bucket: Bucket
  readonly cache: BlockCache
  readonly clock: Clock
  readonly logger: Logger
}

export interface TieredPartition {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  pointer(): TierPointer | undefined
  /** A load has ended, so delayed fetches should look again. */
  onLoaded(): void
}

export class TierReader extends Scrubber {
  readonly access: TierAccess
  readonly #partition: TieredPartition
  readonly #blocks = new Set<Block>()
  /** The loads that lookups have started, by the offset that was asked for. */
  readonly #loads = new Map<number, Promise<void>>()
  /** The requests in flight, by the start offset of the block. */
  readonly #gets = new Map<number, Promise<void>>()
  /** The monotonic time at which the load of an offset failed. */
  readonly #failedAtMs = new Map<number, number>()
  #isClosed = false

  constructor(access: TierAccess, partition: TieredPartition) {
    const directory = () => tierDirectory(access.namespace, partition.topicId, partition.index)
    super(access, { ...partition, directory })
    this.access = access
    this.#partition = partition
  }

  /** Fills in a plan that has been reset. `offset` is within the pointer's range. */
  locate(offset: number, plan: ReadPlan): void {
    plan.isInTier = true
    const found = this.#find(offset)
    if (found === undefined) {
      this.#startLoad(offset, plan)
      return
    }
    const { block, position } = found
    plan.firstBatchBytes = batchSizeAt(block.bytes, position)
    plan.availableBytes = -position
    for (let one: Block | undefined = block; one; one = this.#blockAt(one.endOffset)) {
      plan.availableBytes += one.bytes.length
    }
  }

  /** Copies whole batches from the plan's offset on, and returns their size. */
  copy(plan: ReadPlan, upTo: number, target: Buffer, at: number, limitBytes: number): number {
    let copied = 0
    for (let found = this.#find(plan.nextOffset); found; found = this.#find(plan.nextOffset)) {
      const { block, position } = found
      const { bytes } = block
      let end = position
      while (end < bytes.length && lastOffsetAt(bytes, end) < upTo) {
        const next = end + batchSizeAt(bytes, end)
        if (copied + next - position > limitBytes) break
        plan.nextOffset = lastOffsetAt(bytes, end) + 1
        end = next
      }
      copied += bytes.copy(target, at + copied, position, end)
      if (end > position) this.access.cache.touch(block)
      if (end < bytes.length) break
      this.#onFinished(block)
    }
    return copied
  }

  /** Must follow the copy of the range in the same turn. Throws StorageError otherwise. */
  abortedTransactions(fromOffset: number, toOffset: number): Aborted[] {
    const found = new Map<number, Aborted>()
    for (let offset = fromOffset; offset < toOffset;) {
      const block = this.#blockAt(offset)
      if (block === undefined) {
        const { topic, index } = this.#partition
        const reason = `offset ${offset} has moved to the tier`
        throw new StorageError('UNKNOWN', `${topic}-${index}`, { text: 'fetch from' }, { reason })
      }
      for (const one of block.aborted) {
        const overlaps = one.lastOffset >= fromOffset && one.firstOffset < toOffset
        if (overlaps && !found.has(one.lastOffset)) found.set(one.lastOffset, one)
      }
      offset = block.endOffset
    }
    return [...found.values()]
  }

  close(): void {
    this.#isClosed = true
    this.access.cache.clear(this.#blocks)
  }

  #blockAt(offset: number): Block | undefined {
    for (const block of this.#blocks) {
      if (block.startOffset <= offset && offset < block.endOffset) return block
    }
    return undefined
  }

  /** Finds the batch that contains `offset`, or the next one. A block ends with a batch. */
  #find(offset: number): { block: Block; position: number } | undefined {
    const block = this.#blockAt(offset)
    if (block === undefined) return undefined
    let position = 0
    while (lastOffsetAt(block.bytes, position) < offset) {
      position += batchSizeAt(block.bytes, position)
      assert(position < block.bytes.length, 'a block has its last offset')
    }
    return { block, position }
  }

  #startLoad(offset: number, plan: ReadPlan): void {
    const nowMs = this.access.clock.monotonicMs()
    for (const [failed, atMs] of this.#failedAtMs) {
      if (nowMs - atMs >= FAILED_MS) this.#failedAtMs.delete(failed)
    }
    if (this.#failedAtMs.has(offset)) {
      plan.error = KAFKA_STORAGE_ERROR
      return
    }
    if (!this.#loads.has(offset) && this.#loads.size < LOADS_MAX) {
      this.#loads.set(offset, this.#load(offset))
    }
    const [oldest] = this.#loads.values()
    plan.loading = this.#loads.get(offset) ?? oldest
  }

  async #load(offset: number): Promise<void> {
    const log = this.storedLog()
    const isRead = await this.observed(offset, log, (stored) => this.#get(log, stored, 'wait'))
    this.#loads.delete(offset)
    if (!isRead) this.#failedAtMs.set(offset, this.access.clock.monotonicMs())
    this.#partition.onLoaded()
  }

  /** Loads a block unless it is cached. Returns undefined if read-ahead has no memory. */
  #get(log: StoredLog, stored: StoredBlock, memory: 'wait'): Promise<void>
  #get(log: StoredLog, stored: StoredBlock, memory: 'spare'): Promise<void> | undefined
  #get(log: StoredLog, stored: StoredBlock, memory: 'wait' | 'spare'): Promise<void> | undefined {
    const { startOffset, sizeBytes } = stored.entry
    if (this.#blockAt(startOffset) !== undefined) return Promise.resolve()
    let get = this.#gets.get(startOffset)
    if (get !== undefined) return get
    const { cache } = this.access
    if (memory === 'spare' && !cache.tryReserve(sizeBytes)) return undefined
    const reserved = memory === 'wait' ? cache.reserve(sizeBytes) : Promise.resolve()
    get = reserved.then(() => this.#fill(log, stored)).finally(() => this.#gets.delete(startOffset))
    this.#gets.set(startOffset, get)
    return get
  }

  async #fill(log: StoredLog, { object, index, entry }: StoredBlock): Promise<void> {
    const { bucket, cache } = this.access
    const { startOffset, endOffset, sizeBytes } = entry
    let bytes: Buffer | undefined
    try {
      bytes = await cache.gets.run(async () => {
        if (this.#isClosed) return undefined
        await bucket.pace('fetch', sizeBytes)
        return log.read(object, entry)
      })
    } finally {
      if (bytes === undefined || this.#isClosed) cache.release(sizeBytes)
    }
    if (bytes === undefined || this.#isClosed) return
    const { aborted } = index
    const siblings = this.#blocks
    cache.add({ startOffset, endOffset, bytes, aborted, siblings, usedAtMs: 0, streak: 0 })
  }

  #onFinished(block: Block): void {
    block.streak = (this.#blockAt(block.startOffset - 1)?.streak ?? 0) + 1
    this.access.cache.onFinished()
    void this.#readAhead(block.endOffset, Math.min(READ_AHEAD_BLOCKS, 2 * block.streak))
  }

  /** A reader that needs one of these blocks finds any error itself. */
  async #readAhead(offset: number, count: number): Promise<void> {
    const ignore = (error: unknown) => {
      if (!(error instanceof ObjectStoreError)) throw error
    }
    const log = this.storedLog()
    let left = count
    try {
      for await (const stored of log.blocks(({ endOffset }) => endOffset > offset)) {
        const get = this.#isClosed ? undefined : this.#get(log, stored, 'spare')?.catch(ignore)
        if (get === undefined || --left === 0) return
      }
    } catch (error) {
      ignore(error)
    }
  }
}
