/**
 * `odradek/streams/testing`: runs an application without a cluster, in virtual time, like the
 * TopologyTestDriver of Kafka Streams. It works with any test runner.
 *
 *     const d = driver(shop)
 *     await d.send(orders, 'ann', { user: 'ann', amount: 1000 })
 *     assert.deepEqual(d.read(vips), [{ key: 'ann', value: { spent: 1000 } }])
 *
 * The driver runs the production engine on in-memory topics and commits results immediately.
 */

import { UserError } from '../../base/errors.ts'
import type { ConsumedRecord, FetchedBatches } from '../../kafka/client/fetched-batches.ts'
import { partitionForKey } from '../../kafka/client/partitioner.ts'
import type { ProducerRecord } from '../../kafka/client/producer.ts'
import { encodeBatch } from '../../log/format/records.ts'
import type { App } from '../app.ts'
import { type Duration, durationMs } from '../duration.ts'
import type { Part } from '../flow/graph.ts'
import { loadStore } from '../flow/load.ts'
import type { StoresOf } from '../flow/queries.ts'
import { type StoreForm, sourceOf, TABLE } from '../flow/store-form.ts'
import type { LogFields } from '../log.ts'
import { bytesOf, textOf } from '../partition.ts'
import { PartitionMap } from '../partition-map.ts'
import { MemoryStore } from '../state/memory-store.ts'
import { changelogOf, type Step } from '../step.ts'
import type { Topic } from '../topic.ts'
import { type Stores, Work } from '../work.ts'
import { VirtualClock } from './virtual-clock.ts'

export interface DriverOptions {
  /** Emit every update of a row. By default, only the last update before each commit is emitted. */
  readonly everyUpdate?: boolean
  /** The number of partitions in each topic. Default: 3. */
  readonly partitions?: number
  /** The initial virtual time, in milliseconds since the epoch. Default: 0. */
  readonly startMs?: number
}

export interface KeyValue<K, V> {
  readonly key: K
  readonly value: V
}

export interface WrittenRecord<K, V> extends KeyValue<K, V> {
  readonly timestampMs: number
  readonly partition: number
}

const PARTITIONS = 3
/** Microtasks to wait for a handler before falling back to a slower turn of the event loop. */
const MICROTASKS_MAX = 8
const NO_HEADERS: ConsumedRecord['headers'] = []

/** Creates a test driver that runs `app` on in-memory topics, in virtual time. */
export function driver<R>(app: App<R>, options: DriverOptions = {}): Driver<R> {
  return new Driver(app, options)
}

export class Driver<R = unknown> {
  /** The messages that the application has logged. */
  readonly log: string[] = []
  /** The fields of each message in `log`, including its `event`. */
  readonly logFields: LogFields[] = []
  #app: App<R>
  readonly #isEager: boolean
  readonly #partitions: number
  readonly #clock: VirtualClock
  /** The records of each topic, in the order in which they were written. */
  readonly #topics = new Map<string, ConsumedRecord[]>()
  /** The end offset of each partition. */
  readonly #ends = new PartitionMap<number>()
  readonly #read = new Map<string, number>()
  readonly #committed = new PartitionMap<number>()
  #work: Work
  /** Resolves when all partitions are open. */
  #ready: Promise<void>
  #failure: Error | undefined

  /** Call `driver()` instead of this constructor. */
  constructor(app: App<R>, options: DriverOptions) {
    this.#app = app
    this.#isEager = options.everyUpdate ?? false
    this.#partitions = options.partitions ?? PARTITIONS
    this.#clock = new VirtualClock(options.startMs ?? 0)
    this.#work = this.#makeWork()
    this.#ready = this.#open()
  }

  /** Interactive queries on the tables that the `build` function returned. */
  get stores(): StoresOf<R> {
    return this.#work.queries.storesOf(this.#app.made)
  }

  /**
   * Writes a record and resolves when no handler is running, although some may be waiting for a
   * retry. Rejects if the application fails. `timestampMs` defaults to the current virtual time.
   */
  async send<K, V>(
    topic: Topic<K, V>,
    key: K,
    value: V | null,
    options: { readonly timestampMs?: number; readonly partition?: number } = {},
  ): Promise<void> {
    await this.#ready
    this.#append(topic.name, {
      key: topic.key === undefined ? null : topic.key.encode(key),
      value: value === null ? null : topic.value.encode(value),
      timestampMs: options.timestampMs ?? this.#clock.nowMs(),
      ...(options.partition !== undefined && { partition: options.partition }),
    })
    await this.#settle()
  }

  /** Returns the records written to a topic since it was last read. */
  read<K, V>(topic: Topic<K, V>): KeyValue<K, V>[] {
    return this.readRecords(topic).map(({ key, value }) => ({ key, value }))
  }

  /** Like `read`, but includes timestamps and partitions. */
  readRecords<K, V>({
    name,
    key: keyCodec,
    value: valueCodec,
  }: Topic<K, V>): WrittenRecord<K, V>[] {
    const records = this.#topics.get(name) ?? []
    const fresh = records.slice(this.#read.get(name) ?? 0)
    this.#read.set(name, records.length)
    return fresh.map(({ key, value, timestampMs, partition }) => ({
      key: keyCodec === undefined ? (null as K) : keyCodec.decode(key!),
      value: value === null ? (null as V) : valueCodec.decode(value),
      timestampMs,
      partition,
    }))
  }

  /** Advances virtual time and runs the timers that become due. */
  async advance(duration: Duration): Promise<void> {
    await this.#ready
    const untilMs = this.#clock.monotonicMs() + durationMs(duration)
    do await this.#settle()
    while (this.#clock.step(untilMs))
  }

  /** Returns the current state of an `each` handler, by key. */
  store<S = unknown, K = string>(name: string): ReadonlyMap<K, S> {
    const step = this.#app.steps.find((one) => one.name === name)
    const { state } = step ?? {}
    if (step === undefined || state === undefined) {
      const names = this.#app.steps.filter((one) => one.state !== undefined).map((one) => one.name)
      throw new UserError(`unknown store '${name}'; available: ${names.join(', ') || 'none'}`)
    }
    const found = new Map<K, S>()
    for (const [key, value] of this.#work.stateOf(name)) {
      const decoded = step.from.key!.decode(bytesOf(key))
      found.set(decoded as K, state.decode(bytesOf(value)) as S)
    }
    return found
  }

  /** Shuts the application down cleanly and restarts it from its committed offsets and state. */
  async restart(): Promise<void> {
    await this.#ready
    await this.#settle()
    await this.crash()
  }

  /** Shuts the application down cleanly and starts a new version on the same offsets and state. */
  async upgrade<N>(app: App<N>): Promise<Driver<N>> {
    await this.#ready
    await this.#settle()
    const upgraded = this as unknown as Driver<N>
    upgraded.#app = app
    await upgraded.crash()
    return upgraded
  }

  /** Simulates `kill -9` and a restart. Unfinished records are processed again. */
  async crash(): Promise<void> {
    await this.#ready
    this.#work.close()
    this.#failure = undefined
    this.#work = this.#makeWork()
    this.#ready = this.#open()
    await this.#ready
    await this.#settle()
  }

  #makeWork(): Work {
    return new Work(this.#app, {
      clock: this.#clock,
      isEager: this.#isEager,
      log: (line, fields) => {
        this.log.push(line)
        this.logFields.push(fields)
      },
      onFinished: () => {},
      onFailure: (error) => {
        this.#failure ??= error
      },
      partitionCount: () => this.#partitions,
      onDrop: () => {},
    })
  }

  /** Opens handler partitions synchronously, so that their state can be queried immediately. */
  async #open(): Promise<void> {
    const { steps, parts } = this.#app
    for (const topic of new Set(steps.map(({ from }) => from.name))) {
      const own = steps.filter(({ from, state }) => from.name === topic && state !== undefined)
      this.#openAll(topic, (partition) => {
        return new Map(own.map((step) => [step.name, this.#restore(step, partition)] as const))
      })
    }
    for (const part of parts) {
      const loaded = await this.#load(part)
      for (const { source } of part.sources) {
        this.#openAll(source!.topic.name, (partition) => loaded[partition]!)
      }
    }
  }

  #openAll(topic: string, storesOf: (partition: number) => Stores): void {
    for (let partition = 0; partition < this.#partitions; partition++) {
      const offset = this.#committed.get(topic, partition) ?? 0
      this.#work.open({ topic, partition, offset }, storesOf(partition))
    }
    for (const record of this.#topics.get(topic) ?? []) {
      if (record.offset >= this.#work.partition(record)!.readTo) this.#add(record)
    }
  }

  #load({ stores }: Part): Promise<Stores[]> {
    return Promise.all(
      Array.from({ length: this.#partitions }, async (_, partition) => {
        const loaded = stores.map(async ({ store }) => {
          return [store!.name, await loadStore(store!, this.#rowsOf(store!, partition))] as const
        })
        return new Map(await Promise.all(loaded))
      }),
    )
  }

  #rowsOf(store: StoreForm, partition: number): MemoryStore {
    const { changelog, isCopy } = store
    const { storeKey } = sourceOf(store)
    const rows = new MemoryStore()
    const to = isCopy ? (this.#committed.get(changelog, partition) ?? 0) : undefined
    for (const { key, value, timestampMs, headers, offset } of this.#written(
      changelog,
      partition,
    )) {
      if (offset >= (to ?? offset + 1)) break
      const kept = value === null ? null : { value: textOf(value), timestampMs }
      rows.write(new Map([[storeKey(textOf(key!), headers), kept]]))
    }
    return rows
  }

  #restore(step: Step, partition: number): MemoryStore {
    const changelog = changelogOf(this.#app.name, step.name)
    return this.#rowsOf({ ...TABLE, name: step.name, changelog }, partition)
  }

  #written(topic: string, partition: number): ConsumedRecord[] {
    return (this.#topics.get(topic) ?? []).filter((record) => record.partition === partition)
  }

  #append(topic: string, given: ProducerRecord): void {
    const { key, value, headers } = given
    const records = this.#topics.get(topic) ?? []
    if (records.length === 0) this.#topics.set(topic, records)
    const chosen =
      given.partition ?? (key == null ? records.length : partitionForKey(key, this.#partitions))
    const partition = chosen % this.#partitions
    const offset = this.#ends.get(topic, partition) ?? 0
    this.#ends.set(topic, partition, offset + 1)
    const record = {
      topic,
      partition,
      offset,
      timestampMs: given.timestampMs ?? this.#clock.nowMs(),
      key: bufferOf(key ?? null),
      value: bufferOf(value),
      headers: headers?.map((one) => ({ key: one.key, value: bufferOf(one.value) })) ?? NO_HEADERS,
    }
    records.push(record)
    this.#add(record)
  }

  #add(record: ConsumedRecord): void {
    if (this.#work.isFlowing(record)) this.#work.addBatches(batchOf(record))
    else this.#work.addRecord(record)
  }

  /** Processes and commits until nothing is running and no written record remains unread. */
  async #settle(): Promise<void> {
    for (;;) {
      const work = this.#work
      work.finishOperators()
      for (let i = 0; i < MICROTASKS_MAX && work.hasCalls; i++) await undefined
      if (work.hasCalls) await work.idle()
      const batch = work === this.#work ? work.take() : undefined
      if (batch === undefined) break
      for (const { topic, partition, offset } of batch.positions) {
        this.#committed.set(topic, partition, offset)
      }
      for (const { topic, record } of batch.outputs) this.#append(topic, record)
      batch.committed(({ topic, partition }) => this.#ends.get(topic, partition))
    }
    if (this.#failure !== undefined) throw this.#failure
  }
}

function bufferOf(bytes: Uint8Array | null): Buffer | null {
  if (bytes === null || Buffer.isBuffer(bytes)) return bytes
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** Wraps a record in a batch, as a fetch response would deliver it. */
function batchOf(record: ConsumedRecord): FetchedBatches {
  const { topic, partition, offset } = record
  const source = encodeBatch([record], { baseOffset: offset })
  return { topic, partition, source, start: 0, end: source.length, fromOffset: offset }
}
