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

import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { asBuffer } from '../../../base/bytes.ts'
import { UserError } from '../../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../../base/option-names.ts'
import { realClock } from '../../../base/real/clock.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import type { ConsumedRecord, FetchedBatches } from '../../client/fetched-batches.ts'
import type { Log, LogFields } from '../../client/observe/log.ts'
import { type Duration, durationMs } from '../../client/options/duration.ts'
import type { PartitionerName } from '../../client/partitioner.ts'
import type { ProducerRecord } from '../../client/producer-record.ts'
import type { Topic } from '../../client/topics/topic.ts'
import type { App } from '../app.ts'
import { spentBy, stopFor } from '../doubts.ts'
import {
  changelogOf,
  type Definition,
  inputsOf,
  needsChangelog,
  startAtOf,
} from '../graph/definition.ts'
import { declaredIn, partitionBy, placedTopicsOf } from '../graph/partitioners.ts'
import { ROW_BYTES_MIN, rowTopicsOf } from '../graph/topics.ts'
import { checkRounded } from '../migrations/rounded-state.ts'
import type { Position } from '../partition.ts'
import { PartitionMap } from '../partition-map.ts'
import { outlineOf } from '../release/outline.ts'
import { loadStores } from '../release/task-stores.ts'
import { stateTopicsOf, type Topology, topologyTopicOf } from '../release/topology.ts'
import { storesToScan, verdictOf } from '../release/verdict.ts'
import type { StartOptions } from '../running.ts'
import type { StoreSource } from '../state/committed-store.ts'
import { MemoryStore } from '../state/memory-store.ts'
import type { Store } from '../stores/store.ts'
import type { StoresOf } from '../tasks/queries.ts'
import { Tasks } from '../tasks/task-manager.ts'
import { VirtualClock } from './virtual-clock.ts'

export interface DriverOptions {
  /** Emit every update of a row. By default, only the last update before each commit is emitted. */
  readonly everyUpdate?: boolean | undefined
  /** The number of partitions in each topic. Default: 3. */
  readonly partitions?: number | undefined
  /** The initial virtual time, in milliseconds since the epoch. Default: 0. */
  readonly startMs?: number | undefined
}

export interface KeyValue<K, V> {
  readonly key: K
  readonly value: V
}

export interface WrittenRecord<K, V> extends KeyValue<K, V> {
  readonly timestampMs: number
  readonly partition: number
  /** Absent if the record has no headers. */
  readonly headers?: ConsumedRecord['headers']
}

const DRIVER_OPTIONS: OptionNames<DriverOptions> = {
  everyUpdate: true,
  partitions: true,
  startMs: true,
}
const PARTITIONS = 3
/** Microtasks to wait for a handler before falling back to a slower turn of the event loop. */
const MICROTASKS_MAX = 8
/** Kafka's default limit on the size of a record, less the overhead of its batch. */
const MAX_BYTES = 1_048_488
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
  readonly #options: DriverOptions
  readonly #partitions: number
  readonly #clock: VirtualClock
  /** The records of each topic, in the order in which they were written. */
  readonly #topics = new Map<string, ConsumedRecord[]>()
  /** The end offset of each partition. */
  readonly #ends = new PartitionMap<number>()
  readonly #read = new Map<string, number>()
  readonly #committed = new PartitionMap<Position>()
  #tasks: Tasks
  /** Resolves when all partitions are open. */
  #ready: Promise<void>
  #failure: Error | undefined
  #mustReopen = false
  /** Until a test advances the clock, its timestamps need not have anything to do with it. */
  #hasAdvanced = false
  /** The records that the global tables have yet to receive. */
  readonly #globalRows: ConsumedRecord[] = []
  #topology: Topology = {}
  readonly #partitioners = new Map<string, PartitionerName>()
  /** The internal topics that the releases so far would have created. */
  #created: ReadonlySet<string> = new Set()

  /** Call `driver()` instead of this constructor. */
  constructor(app: App<R>, options: DriverOptions) {
    checkOptionNames('driver()', options, DRIVER_OPTIONS)
    this.#app = app
    this.#options = { ...options }
    this.#partitions = options.partitions ?? PARTITIONS
    this.#clock = new VirtualClock(options.startMs ?? 0)
    this.#adopt(app, this.#compare(app))
    this.#tasks = this.#makeTasks()
    this.#ready = this.#open()
  }

  /** Interactive queries on the tables that the `build` function returned. */
  get stores(): StoresOf<R> {
    return this.#tasks.queries.storesOf(this.#app.made)
  }

  /**
   * Writes a record and resolves when no handler is running, although some may be waiting for a
   * retry. Rejects if the application fails. `timestampMs` defaults to the current virtual time.
   */
  async send<K, V>(
    topic: Topic<K, V>,
    key: K,
    value: V | null,
    options: Pick<ProducerRecord, 'timestampMs' | 'partition' | 'headers'> = {},
  ): Promise<void> {
    checkOptionNames('send()', options, { timestampMs: true, partition: true, headers: true })
    await this.#ready
    this.#append(topic.name, {
      key: topic.key === undefined ? null : topic.key.encode(key),
      value: value === null ? null : topic.value.encode(value),
      timestampMs: options.timestampMs ?? this.#clock.nowMs(),
      ...(options.partition !== undefined && { partition: options.partition }),
      ...(options.headers !== undefined && { headers: options.headers }),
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
    return fresh.map(({ key, value, timestampMs, partition, headers }) => ({
      key: keyCodec === undefined || key === null ? (null as K) : keyCodec.decode(key),
      value: value === null ? (null as V) : valueCodec.decode(value),
      timestampMs,
      partition,
      ...(headers.length > 0 && { headers }),
    }))
  }

  /** Advances virtual time and runs the timers that become due. */
  async advance(duration: Duration): Promise<void> {
    await this.#ready
    this.#hasAdvanced = true
    const untilMs = this.#clock.monotonicMs() + durationMs(duration)
    do await this.#settle()
    while (this.#clock.step(untilMs))
    await this.#settle()
  }

  /** Returns the current state of an `each` handler, by key. */
  store<S = unknown, K = string>(name: string): ReadonlyMap<K, S> {
    const stores = this.#app.flow.stores.filter(({ name, handler }) => name === handler)
    const store = stores.find((one) => one.name === name)
    if (store === undefined) {
      const names = stores.map((one) => one.name).join(', ')
      throw new UserError(`unknown store '${name}'; available: ${names || 'none'}`)
    }
    const found = new Map<K, S>()
    for (let partition = 0; partition < this.#partitions; partition++) {
      for (const [key, { value }] of this.#rowsOf(store, partition).rows) {
        found.set(store.key.decode(bytesOf(key)) as K, store.value.decode(bytesOf(value)) as S)
      }
    }
    return found
  }

  /** Shuts the application down cleanly and restarts it from its committed offsets and state. */
  async restart(): Promise<void> {
    await this.#ready
    await this.#settle()
    await this.crash()
  }

  /** Starts a new version on the same offsets and state, also if this one has failed. */
  async upgrade<N>(
    release: App<N>,
    options: Pick<StartOptions, 'accept'> = {},
  ): Promise<Driver<N>> {
    checkOptionNames('upgrade()', options, { accept: true })
    const consent = { spent: spentBy(this.#app), used: new Set<string>() }
    const app = { ...release, accepted: options.accept, consent }
    await this.#ready
    if (this.#failure === undefined) await this.#settle()
    const upgraded = this as unknown as Driver<N>
    const next = this.#compare(app)
    const previous = [this.#app, this.#topology, this.#created] as const
    this.#adopt(app, next)
    upgraded.#app = app
    this.#failure = undefined
    try {
      await this.#reopen()
    } catch (error) {
      // The state has rejected the new version, so the previous one continues.
      ;[this.#app, this.#topology, this.#created] = previous
      await this.#reopen()
      throw error
    }
    await this.#settle()
    return upgraded
  }

  /** Simulates `kill -9` and a restart. Unfinished records are processed again. */
  async crash(): Promise<void> {
    await this.#ready
    this.#failure = undefined
    await this.#reopen()
    await this.#settle()
  }

  #partitionerOf(topic: string): PartitionerName {
    return this.#partitioners.get(topic) ?? 'java'
  }

  /** Returns the description of a version. Throws UserError if that version may not start. */
  #compare(app: Definition): Topology {
    const outline = outlineOf(app)
    const partitions = Array.from({ length: this.#partitions }, (_, at) => at)
    const positions = inputsOf(app)
      .flatMap((topic) => partitions.flatMap((at) => this.#committed.get(topic, at) ?? []))
      .map((position) => ({ ...position, metadata: '' }))
    const known = { outline, stored: this.#topology, positions, hasCheckpoints: true }
    const hasRun = this.#created.size > 0
    const behind = hasRun
      ? this.#tasks.partitions.filter((one) => one.isOwn && !one.isCaughtUp)
      : []
    const facts = {
      ...known,
      hasRun,
      topicIds: new Map(Array.from(this.#created, (topic) => [topic, ''])),
      withRecords: behind.flatMap(({ topic }) => (outline.inputs.has(topic) ? [] : topic)),
      withEntries: storesToScan(known).filter((name) => {
        const source = { name, changelog: changelogOf(app.name, name) }
        return partitions.some((at) => this.#rowsOf(source, at).rows.size > 0)
      }),
    }
    const { topology, reasons } = verdictOf(facts, app)
    stopFor(app, reasons)
    return topology
  }

  #adopt(app: Definition, topology: Topology): void {
    this.#topology = topology
    for (const part of app.parts) {
      const declared = declaredIn(part)
      if (declared === undefined || declared === 'any') continue
      for (const topic of placedTopicsOf(part)) this.#partitioners.set(topic, declared)
    }
    this.#created = new Set([...this.#created, ...inputsOf(app), ...stateTopicsOf(app)])
  }

  readonly #log: Log = (line, fields) => {
    this.log.push(line)
    this.logFields.push(fields)
  }

  #startOf(topic: string, partition: number): number {
    const at = startAtOf(this.#app, topic)
    const records = at === 'earliest' ? [] : this.#written(topic, partition)
    return records.find(({ timestampMs }) => timestampMs >= Number(at))?.offset ?? records.length
  }

  #reopen(): Promise<void> {
    this.#tasks.close()
    this.#mustReopen = false
    this.#tasks = this.#makeTasks()
    this.#ready = this.#open()
    return this.#ready
  }

  #makeTasks(): Tasks {
    const rowTopics = rowTopicsOf(this.#app)
    const followsClock = this.#app.flow.sources.some(
      (one) => (one.idleMs ?? one.quietMs) !== undefined,
    )
    const tasks = new Tasks(this.#app, {
      clock: this.#clock,
      timeoutClock: realClock,
      wallClock: this.#clock.wallClock,
      topics: {
        partitionCount: () => this.#partitions,
        maxBytes: (topic) => (rowTopics.includes(topic) ? ROW_BYTES_MIN : MAX_BYTES),
        partitionerOf: (topic) => this.#partitionerOf(topic),
        backupOf: (store) => this.#backupOf(store),
      },
      isEager: this.#options.everyUpdate ?? false,
      quietMs: 0,
      looksAhead: false,
      isClockStopped: () => !this.#hasAdvanced,
      commitEveryMs: 0,
      log: this.#log,
      onFinished: () => {},
      onFailure: (error) => {
        this.#failure ??= error
      },
      onReset: () => {
        this.#mustReopen = true
      },
    })
    if (followsClock) tasks.startTicking()
    return tasks
  }

  #backupOf(store: Store): string | undefined {
    return needsChangelog(this.#app, store) ? changelogOf(this.#app.name, store.name) : undefined
  }

  async #open(): Promise<void> {
    const tasks = this.#tasks
    const access = {
      open: async (source: StoreSource, partition: number, end?: number) => {
        const { changelog, rewrite } = source
        const written = this.#written(changelog, partition).slice(0, end)
        return rowsIn(source, rewrite ? await Promise.all(written.map(rewrite)) : written)
      },
      backupOf: (store: Store) => this.#backupOf(store),
      isCompacted: () => true,
      isEmpty: async () => false,
      topology: this.#topology,
      log: this.#log,
      waiter: tasks.waiter,
      topologyKeys: async () => {
        const records = this.#topics.get(topologyTopicOf(this.#app.name)) ?? []
        return new Set(records.map(({ key }) => String(key)))
      },
    }
    for (const topic of tasks.globals.topics) {
      await tasks.globals.apply(this.#topics.get(topic) ?? [])
    }
    tasks.globals.onCaughtUp()
    const opened = inputsOf(this.#app).flatMap((topic) => {
      return Array.from({ length: this.#partitions }, async (_, partition) => {
        const position = this.#committed.get(topic, partition) ?? {
          topic,
          partition,
          offset: this.#startOf(topic, partition),
        }
        const stores = await loadStores(access, this.#app, position)
        return checkRounded(access, this.#app, position, stores)
      })
    })
    const all = await Promise.all(opened)
    for (const { position } of all) {
      this.#committed.set(position.topic, position.partition, position)
    }
    for (const { position, stores } of all) {
      tasks.open(position, stores)
      for (const record of this.#written(position.topic, position.partition)) {
        if (record.offset >= position.offset) tasks.add(batchOf(record))
      }
      // Every record is added as soon as it is written, so an input without any is caught up.
      tasks.partition(position)!.onFetched(position.offset, 0, Number.POSITIVE_INFINITY)
    }
  }

  #rowsOf(source: StoreSource, partition: number): MemoryStore {
    return rowsIn(source, this.#written(source.changelog, partition))
  }

  #written(topic: string, partition: number): ConsumedRecord[] {
    return (this.#topics.get(topic) ?? []).filter((record) => record.partition === partition)
  }

  #append(topic: string, given: ProducerRecord): void {
    const { key, value, headers } = given
    const records = this.#topics.getOrInsert(topic, [])
    const partitioner = this.#partitionerOf(topic)
    const chosen =
      given.partition ??
      (key == null ? records.length : partitionBy(partitioner, key, this.#partitions))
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
    if (this.#tasks.globals.topics.includes(topic)) this.#globalRows.push(record)
    const input = this.#tasks.partition(record)
    input?.add(batchOf(record))
    if (input?.isUndecided === true) input.refresh()
  }

  /** Processes everything, and then lets the partitions without records follow the others. */
  async #settle(): Promise<void> {
    await this.#drain()
    // Each round carries the time through one more repartition topic.
    for (let round = 0; round < this.#tasks.hopsOfTime; round++) {
      this.#tasks.tick()
      await this.#drain()
    }
    if (this.#failure !== undefined) throw this.#failure
  }

  /** Processes and commits until nothing is running and no written record remains unread. */
  async #drain(): Promise<void> {
    for (;;) {
      if (this.#mustReopen) await this.#reopen()
      const tasks = this.#tasks
      if (this.#globalRows.length > 0) await tasks.globals.apply(this.#globalRows.splice(0))
      if (tasks.loading !== undefined) await tasks.loading
      const { progressCount } = tasks
      tasks.processAll()
      for (let i = 0; i < MICROTASKS_MAX && tasks.calls.isBusy; i++) await undefined
      if (tasks.calls.isBusy) await tasks.calls.idle()
      if (tasks !== this.#tasks) return
      const hadCalls = tasks.calls.isBusy
      const batch = tasks.take()
      if (batch === undefined) {
        const hasChanged = tasks.progressCount !== progressCount || tasks.calls.isBusy !== hadCalls
        if (hasChanged || this.#mustReopen || tasks.loading !== undefined) continue
        return
      }
      for (const position of batch.positions) {
        this.#committed.set(position.topic, position.partition, position)
      }
      for (const { topic, record } of batch.outputs) this.#append(topic, record)
      batch.committed(({ topic, partition }) => this.#ends.get(topic, partition))
    }
  }
}

function rowsIn(source: StoreSource, records: readonly ConsumedRecord[]): MemoryStore {
  const { storeKey = (key: string) => key, accepts } = source
  const rows = new MemoryStore()
  for (const { key, value, timestampMs, headers } of records) {
    if (key === null || accepts?.(key, value) === false) continue
    const kept = value === null ? null : { value: textOf(value), timestampMs }
    rows.write(new Map([[storeKey(textOf(key), headers), kept]]))
  }
  return rows
}

const bufferOf = (bytes: Uint8Array | null) => bytes && asBuffer(bytes)

/** Wraps a record in a batch, as a fetch response would deliver it. */
function batchOf(record: ConsumedRecord): FetchedBatches {
  const { topic, partition, offset } = record
  const source = encodeBatch([record], { baseOffset: offset })
  return { topic, partition, source, start: 0, end: source.length, fromOffset: offset }
}
