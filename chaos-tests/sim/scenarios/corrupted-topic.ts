/**
 * A partition whose replicas are corrupted on purpose, all at the same time. It tracks which
 * offsets each replica has lost, so that random faults can leave every record one intact copy.
 */

import assert from 'node:assert/strict'
import type { SimRandom } from '../../../base/sim/random.ts'
import {
  baseOffsetAt,
  batchSizeAt,
  isControlAt,
  LEADER_EPOCH_AT,
  lastOffsetAt,
  MAGIC_AT,
  RECORDS_AT,
} from '../../../base/wire/batch/batch-layout.ts'
import { incrementalAlterConfigs } from '../../../base/wire/messages/44-incremental-alter-configs.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import type { Partition } from '../../../replication/partition.ts'
import { STORED_WITHIN_MS } from '../observers/disk-contents.ts'
import { DATA_DIRECTORY } from '../runner/cluster.ts'
import type { Operated } from './operated-cluster.ts'

const TOPIC_RESOURCE = 2
const CHECKPOINT_MS = 6000
const SECTOR_BYTES = 512
const BLOCK_BYTES = 4096
const FAULT_KINDS = ['flip', 'header', 'other-flip', 'other-delete', 'delete', 'shorten', 'zero']

/** The faults that `damage.suite.ts` applies, also while the node runs. */
export const DAMAGE_KINDS = [
  'unreadable',
  'unreadable',
  'other-unreadable',
  'other-delete',
  'delete',
  'shorten',
]

/** A batch as it is stored on one node. */
interface StoredBatch {
  readonly path: string
  readonly position: number
  readonly sizeBytes: number
  readonly baseOffset: number
  readonly lastOffset: number
}

export class CorruptedTopic {
  readonly name: string
  /** The committed values, in order. Each begins with its key and a colon. */
  readonly values: string[] = []
  /** The faults applied so far, for the message of a failed assertion. */
  readonly faults: string[] = []
  /** The size of each value in bytes. A leader caches only batches of at least 8 KiB. */
  valueBytes = 100
  /** The character that the values consist of. */
  filler = 'x'
  readonly #all: Operated
  readonly #stored = new Map<number, StoredBatch[]>()
  /** Maps each offset to the nodes whose replicas have lost the record at that offset. */
  readonly #losers = new Map<number, Set<number>>()
  #written = 0

  constructor(all: Operated, name: string) {
    this.#all = all
    this.name = name
  }

  get replicas(): readonly number[] {
    return this.#all.partition(this.name)?.replicas ?? [...this.#stored.keys()]
  }

  replica(id: number): Partition | undefined {
    return this.#all.node(id).running?.partitions.find(this.name, 0)
  }

  async configure(settings: Readonly<Record<string, string>>): Promise<void> {
    const configs = Object.entries(settings).map(([name, value]) => {
      return { name, value, configOperation: 0 }
    })
    const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: this.name, configs }]
    const { responses } = await this.#all.withClient((client) => {
      return client.request(undefined, incrementalAlterConfigs, { resources, validateOnly: false })
    })
    assert.equal(responses[0]!.errorCode, 0, responses[0]!.errorMessage ?? '')
  }

  #record(keys: number) {
    const index = this.#written++
    const key = `k${index % keys}`
    const value = `${key}:${index}:${this.filler.repeat(this.valueBytes)}`
    return { key: Buffer.from(key), value: Buffer.from(value), partition: 0 }
  }

  /**
   * Writes `count` records with acks=all, each in its own batch. Pauses after every `perSegment`
   * records, so that the log rolls a new segment.
   */
  async write(count: number, perSegment = 20, keys = Number.POSITIVE_INFINITY): Promise<void> {
    const client = this.#all.connect()
    const producer = new Producer(client, { deliveryTimeoutMs: 30_000 })
    for (let i = 1; i <= count; i++) {
      const record = this.#record(keys)
      await this.#all.ask(producer.send(this.name, [record]))
      this.values.push(String(record.value))
      if (i % perSegment === 0 && i < count) await this.#roll()
    }
    await this.#all.ask(client.close())
  }

  /**
   * Runs two producers whose transactions overlap and span several segments. About a third of the
   * transactions are aborted.
   */
  async transact(steps: number, random: SimRandom, keys: number): Promise<void> {
    const all = this.#all
    const client = all.connect()
    const written: { value: string; isCommitted: boolean }[] = []
    const lanes = ['a', 'b'].map((transactionalId) => ({
      producer: new TransactionalProducer(client, { transactionalId }),
      open: [] as typeof written,
    }))
    const end = async (lane: (typeof lanes)[number]) => {
      const isCommitted = random.chance(0.65)
      await all.ask(isCommitted ? lane.producer.commit() : lane.producer.abort())
      for (const one of lane.open.splice(0)) one.isCommitted = isCommitted
    }
    for (const { producer } of lanes) await all.ask(producer.open())
    for (let i = 1; i <= steps; i++) {
      const lane = random.pick(lanes)
      if (lane.open.length === 0) lane.producer.begin()
      const record = this.#record(keys)
      await all.ask(lane.producer.send(this.name, [record]))
      written.push({ value: String(record.value), isCommitted: false })
      lane.open.push(written.at(-1)!)
      if (random.chance(0.25)) await end(lane)
      if (i % 10 === 0) await this.#roll()
    }
    for (const lane of lanes) if (lane.open.length > 0) await end(lane)
    await all.ask(client.close())
    await all.cluster.sim.runFor(100) // the last markers
    for (const { value, isCommitted } of written) if (isCommitted) this.values.push(value)
  }

  /**
   * Runs one transaction of `size` batches for each entry of `outcomes`, in sequence on a single
   * producer.
   */
  async transactInTurn(outcomes: readonly ('commit' | 'abort')[], size = 1): Promise<void> {
    const all = this.#all
    const client = all.connect()
    const producer = new TransactionalProducer(client, { transactionalId: 'single' })
    await all.ask(producer.open())
    for (const outcome of outcomes) {
      const records = Array.from({ length: size }, () => this.#record(Number.POSITIVE_INFINITY))
      producer.begin()
      for (const record of records) await all.ask(producer.send(this.name, [record]))
      await all.ask(producer[outcome]())
      if (outcome === 'commit') this.values.push(...records.map(({ value }) => String(value)))
    }
    await all.ask(client.close())
    await all.cluster.sim.runFor(100) // the last marker
  }

  /** Waits longer than the topic's `segment.ms` of 100, so that the next write rolls a segment. */
  #roll(): Promise<void> {
    return this.#all.cluster.sim.runFor(150)
  }

  /** Stops the nodes and notes what their logs hold. */
  async stop(ids: readonly number[], how: 'clean' | 'kill' | 'kill-late'): Promise<void> {
    const all = this.#all
    const { replicas } = this
    if (how === 'kill') await all.cluster.sim.runFor(STORED_WITHIN_MS)
    if (how === 'kill-late') await all.cluster.sim.runFor(CHECKPOINT_MS)
    if (how === 'clean') await all.ask(Promise.all(ids.map((id) => all.node(id).running!.stop())))
    all.kill(...ids)
    this.faults.push(how)
    for (const id of replicas) this.scan(id)
  }

  files(id: number): string[] {
    const directory = `${DATA_DIRECTORY}/${this.name}-0`
    const names = this.#all.node(id).host.disk.list(directory)
    return names.map(({ name }) => `${directory}/${name}`).sort()
  }

  /** Records the location of each batch in the node's log, up to a segment's first invalid size. */
  scan(id: number): void {
    const batches: StoredBatch[] = []
    for (const path of this.files(id).filter((one) => one.endsWith('.log'))) {
      const bytes = this.#all.node(id).host.disk.peek(path)
      for (
        let position = 0;
        position + RECORDS_AT <= bytes.length;
        position += batchSizeAt(bytes, position)
      ) {
        const baseOffset = baseOffsetAt(bytes, position)
        const sizeBytes = batchSizeAt(bytes, position)
        if (sizeBytes < RECORDS_AT) break
        batches.push({
          path,
          position,
          sizeBytes,
          baseOffset,
          lastOffset: lastOffsetAt(bytes, position),
        })
      }
    }
    this.#stored.set(id, batches)
  }

  #batch(id: number, offset: number): StoredBatch {
    return this.#stored.get(id)!.find(({ lastOffset }) => lastOffset >= offset)!
  }

  /** Flips one bit in the value of a record. */
  flip(id: number, offset: number): void {
    const { path, position, sizeBytes } = this.#batch(id, offset)
    this.#all.node(id).host.disk.flip(path, position + sizeBytes - 10)
  }

  /** Flips one bit in a batch's magic byte, so that its header cannot be parsed either. */
  flipHeader(id: number, offset: number): void {
    const { path, position } = this.#batch(id, offset)
    this.#all.node(id).host.disk.flip(path, position + MAGIC_AT)
  }

  /** Makes the block with the end of a record unreadable, and returns the path of its file. */
  breakBlock(id: number, offset: number, isCached = false): string {
    const { path, position, sizeBytes } = this.#batch(id, offset)
    this.#all.node(id).host.disk.breakSectors(path, position + sizeBytes - 10, 1, isCached)
    return path
  }

  /** Flips a bit in a batch's leader epoch, which its CRC does not cover. */
  flipEpoch(id: number, offset: number, bit = 3): void {
    const { path, position } = this.#batch(id, offset)
    this.#all.node(id).host.disk.flip(path, position + LEADER_EPOCH_AT + 3, bit)
  }

  /**
   * Flips a bit in the leader epoch checkpoint. Does nothing if the file has not been written yet.
   */
  flipEpochCheckpoint(id: number): void {
    const path = this.files(id).find((one) => one.endsWith('leader-epoch-checkpoint'))
    if (path !== undefined) this.#all.node(id).host.disk.flip(path, 2)
  }

  flipIndex(id: number, offset: number): void {
    this.#all.node(id).host.disk.flip(this.#batch(id, offset).path.replace('.log', '.index'), 6)
  }

  /** Zeroes a sector that begins after the start of a batch, which looks like a torn write. */
  zeroSector(id: number, offset: number): void {
    const { path, position } = this.#batch(id, offset)
    const from = position + SECTOR_BYTES - (position % SECTOR_BYTES)
    this.#all.node(id).host.disk.corrupt(path, from, Buffer.alloc(SECTOR_BYTES))
  }

  /** Truncates the segment at the start of a batch. */
  shorten(id: number, offset: number): void {
    const { path, position } = this.#batch(id, offset)
    this.#all.node(id).host.disk.shorten(path, position)
  }

  flipSums(id: number, offset: number): void {
    this.#all.node(id).host.disk.flip(this.#batch(id, offset).path.replace('.log', '.sums'), 20)
  }

  appendGarbage(id: number, offset: number): void {
    const { path } = this.#batch(id, offset)
    const { disk } = this.#all.node(id).host
    disk.wasDamaged = true
    const file = disk.open(path, 'write')
    file.write(Buffer.alloc(300, 0x5a), 0, 300, file.size())
    file.close()
  }

  /** The offsets of the transaction markers. */
  markers(id: number): number[] {
    const markers = this.#stored.get(id)!.filter(({ path, position }) => {
      return isControlAt(this.#all.node(id).host.disk.peek(path), position)
    })
    return markers.map(({ baseOffset }) => baseOffset)
  }

  async writeTombstone(key: string): Promise<void> {
    const record = { key: Buffer.from(key), value: null, partition: 0 }
    await this.#all.withClient((client) => new Producer(client).send(this.name, [record]))
    await this.#roll()
  }

  deleteSegment(id: number, offset: number): void {
    this.#all.node(id).host.disk.replace(this.#batch(id, offset).path, undefined)
  }

  /**
   * Injects one random fault into a file of the node's log. The fault is skipped if it would
   * destroy the last intact copy of a record.
   */
  corruptRandomly(id: number, random: SimRandom, kinds = FAULT_KINDS): void {
    const { disk } = this.#all.node(id).host
    const stored = this.#stored.get(id)!
    const batch = random.pick(stored)
    const kind = random.pick(kinds)
    if (kind.startsWith('other')) {
      const path = random.pick(this.files(id).filter((one) => !one.endsWith('.log')))
      if (kind === 'other-delete') disk.replace(path, undefined)
      else if (kind === 'other-unreadable') disk.breakSectors(path, 0, SECTOR_BYTES)
      else if (disk.sizeOf(path) > 0) disk.flip(path, random.below(disk.sizeOf(path)))
      this.faults.push(`${id}: ${kind} ${path}`)
      return
    }
    const { path } = batch
    if (!disk.exists(path) || disk.sizeOf(path) < batch.position + batch.sizeBytes) return
    let from = batch.position + random.between(0, (kind === 'header' ? 61 : batch.sizeBytes) - 1)
    let to = from + 1
    if (kind === 'delete') from = 0
    if (kind === 'shorten') from = random.pick([from, batch.position])
    if (kind === 'zero') from -= from % SECTOR_BYTES
    if (kind === 'zero') to = Math.min(from + SECTOR_BYTES, disk.sizeOf(path))
    if (kind === 'unreadable') from -= from % BLOCK_BYTES
    if (kind === 'unreadable') to = from + BLOCK_BYTES
    if (kind === 'delete' || kind === 'shorten') to = disk.sizeOf(path)
    const isHit = (one: StoredBatch) => {
      return one.path === path && one.position < to && one.position + one.sizeBytes > from
    }
    if (!this.#lose(id, stored.findIndex(isHit), stored.findLastIndex(isHit))) return
    if (kind === 'delete') disk.replace(path, undefined)
    else if (kind === 'shorten') disk.shorten(path, from)
    else if (kind === 'zero') disk.corrupt(path, from, Buffer.alloc(to - from))
    else if (kind === 'unreadable') disk.breakSectors(path, from, BLOCK_BYTES)
    else disk.flip(path, from)
    this.faults.push(`${id}: ${kind} ${path} bytes ${from}-${to}, offset ${batch.baseOffset}`)
  }

  /**
   * Records that the node has lost the batches with indexes `first` to `last`. Returns false and
   * records nothing if some offset would then be lost on every replica. The loss includes the gaps
   * that compaction left next to the batches, because the node can no longer prove them empty.
   */
  #lose(id: number, first: number, last: number): boolean {
    const stored = this.#stored.get(id)!
    const fromOffset = (stored[first - 1]?.lastOffset ?? -1) + 1
    const toOffset = stored[last + 1]?.baseOffset ?? stored[last]!.lastOffset + 1
    const offsets = Array.from({ length: toOffset - fromOffset }, (_, i) => fromOffset + i)
    const losers = offsets.map((offset) => new Set([...(this.#losers.get(offset) ?? []), id]))
    if (losers.some(({ size }) => size === this.#stored.size)) return false
    for (const [i, offset] of offsets.entries()) this.#losers.set(offset, losers[i]!)
    return true
  }

  /** The values in [fromOffset, toOffset) that a read_committed consumer gets. */
  read(fromOffset = 0, toOffset?: number): Promise<string[]> {
    return this.#all.withClient(async (client) => {
      const consumer = new Fetcher(client, { startAt: 'earliest', isolation: 'committed' })
      const { leader = -1 } = this.#all.partition(this.name) ?? {}
      const endOffset = toOffset ?? this.replica(leader)!.logEndOffset
      await consumer.assign([{ topic: this.name, partition: 0, offset: fromOffset }])
      const values: string[] = []
      while (consumer.positions()[0]!.offset < endOffset) {
        for (const { value } of await consumer.poll()) values.push(String(value))
      }
      return values
    })
  }

  /** Waits until the scrubber has read every replica, and all are repaired and in sync. */
  async repaired(): Promise<void> {
    const all = this.#all
    await all.cluster.sim.runFor(15_000)
    await all.until('all replicas are repaired', () => {
      const isInSync = all.partition(this.name)?.isr.length === this.replicas.length
      return (
        isInSync &&
        this.replicas.every((id) => this.replica(id)?.log.integrity.needsRepair === false)
      )
    })
  }

  /** Reassigns the partition to this node alone, so that a read shows what its replica holds. */
  async keepOnly(id: number): Promise<void> {
    await this.#all.moved(this.name, [id])
    await this.#all.until('it leads', () => this.replica(id)?.isLeader === true)
  }

  events(id: number, event: string) {
    const lines = this.#all.node(id).host.logLines
    return lines.filter(({ fields }) => fields['event'] === event).map(({ fields }) => fields)
  }
}
