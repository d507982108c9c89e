/**
 * Runs the tasks of an application on topics in memory, under a random schedule. Fetches, steps,
 * calls, commits, ticks and crashes of several instances interleave in any order. It has no
 * brokers, so it is fast enough for thousands of programs.
 */
import assert from 'node:assert/strict'
import { textOf } from '../../../base/byte-text.ts'
import type { SimRandom } from '../../../base/sim/random.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import type { ConsumedRecord } from '../../../libraries/client/fetched-batches.ts'
import { partitionForKey } from '../../../libraries/client/partitioner.ts'
import type { ProducerRecord } from '../../../libraries/client/producer-record.ts'
import {
  changelogOf,
  type Definition,
  needsChangelog,
} from '../../../libraries/streams/graph/definition.ts'
import { topicsOf } from '../../../libraries/streams/graph/graph.ts'
import { metadataOf, progressIn } from '../../../libraries/streams/offset-metadata.ts'
import type { Position, TopicPartition } from '../../../libraries/streams/partition.ts'
import { loadStores } from '../../../libraries/streams/release/task-stores.ts'
import type { StoreSource } from '../../../libraries/streams/state/committed-store.ts'
import { MemoryStore } from '../../../libraries/streams/state/memory-store.ts'
import type { Store } from '../../../libraries/streams/stores/store.ts'
import type { Input } from '../../../libraries/streams/tasks/input.ts'
import { type Batch, Tasks } from '../../../libraries/streams/tasks/task-manager.ts'
import { VirtualClock } from '../../../libraries/streams/testing/virtual-clock.ts'

/** Far after the timestamps of the records. */
export const START_MS = 10_000_000
/** Half of a broker's default limit, which leaves room for longer names and keys. */
const METADATA_BYTES_MAX = 2048

class ManualClock extends VirtualClock {
  override soon(): void {}
}

interface Instance {
  readonly tasks: Tasks
  /** The commit that is in progress. */
  batch: Batch | undefined
  mustReopen: boolean
}

export class Bench {
  readonly clock = new ManualClock(START_MS)
  readonly partitions: number
  /** Counts the records that have been written or processed, without watermarks. */
  activityCount = 0
  /** The last copy that was opened of each store, as `NAME-PARTITION`. */
  readonly stores = new Map<string, MemoryStore>()
  /** The calls that have started. Each ends when it is called. */
  readonly #calls: (() => void)[] = []
  readonly #random: SimRandom
  /** The records of each partition by offset. Compaction leaves holes. */
  readonly #logs = new Map<string, (ConsumedRecord | undefined)[]>()
  readonly #committed = new Map<string, Position>()
  readonly #instances: (Instance | undefined)[]
  build: () => Definition

  constructor(random: SimRandom, partitions: number, instances: number, build: () => Definition) {
    this.#random = random
    this.partitions = partitions
    this.#instances = Array.from({ length: instances }, () => undefined)
    this.build = build
  }

  /** Makes a call take until the schedule ends it. */
  readonly later = <T>(compute: () => T): T | Promise<T> => {
    if (this.#random.chance(0.3)) return compute()
    return new Promise<void>((resolve) => this.#calls.push(resolve)).then(compute)
  }

  append(
    topic: string,
    { key = null, value, timestampMs, headers = [], ...rest }: ProducerRecord,
  ): void {
    const partition = rest.partition ?? (key === null ? 0 : partitionForKey(key, this.partitions))
    const log = this.#logOf({ topic, partition })
    const record = { topic, partition, offset: log.length, key, value, timestampMs, headers }
    log.push(record as ConsumedRecord)
  }

  read(topic: string): ConsumedRecord[] {
    const logs = Array.from({ length: this.partitions }, (_, partition) =>
      this.#logOf({ topic, partition }),
    )
    return logs.flat().filter((record) => record !== undefined)
  }

  /** The partitions that have records which no task has processed. */
  get unprocessed(): string[] {
    const inputs = this.#instances.flatMap((instance) => instance?.tasks.partitions ?? [])
    const waiting = inputs.filter(({ moment, buffer }) => moment !== undefined || buffer?.size)
    return waiting.map(({ topic, partition }) => `${topic}-${partition}`)
  }

  /** Removes the records before the committed offsets that a later record has replaced. */
  compact(topic: string): void {
    for (let partition = 0; partition < this.partitions; partition++) {
      const log = this.#logOf({ topic, partition })
      const end = this.#committed.get(`${topic} ${partition}`)?.offset ?? 0
      for (const [offset, record] of log.slice(0, end).entries()) {
        if (log.slice(offset + 1).some((one) => one?.key && record?.key?.equals(one.key)))
          log[offset] = undefined
      }
    }
  }

  /** Ends an instance, or all of them. Its state is restored from the changelogs. */
  crash(at?: number): void {
    for (const [other, instance] of this.#instances.entries()) {
      if (at !== undefined && other !== at) continue
      instance?.tasks.close()
      this.#instances[other] = undefined
    }
  }

  /** Lets a random instance do one random thing. */
  async act(): Promise<void> {
    const random = this.#random
    const instance = await this.#open(random.below(this.#instances.length))
    const action = random.pick(['fetch', 'fetch', 'fetch', 'process', 'commit', 'call', 'other'])
    const { tasks } = instance
    if (action === 'fetch' && tasks.partitions.length > 0)
      this.#fetch(tasks, random.pick(tasks.partitions), random.between(1, 12))
    if (action === 'process') tasks.processAll()
    if (action === 'commit') this.#commit(instance)
    if (action === 'call') await this.#endCalls(3)
    if (action !== 'other') return
    this.advance(random.below(50))
    tasks.observe([...this.#committed.values()])
    tasks.tick()
  }

  /** Lets every instance do all that it can, perhaps without seeing the commits of other tasks. */
  async round(seesCommits = true): Promise<void> {
    for (let at = 0; at < this.#instances.length; at++) {
      const instance = await this.#open(at)
      const { tasks } = instance
      if (seesCommits) tasks.observe([...this.#committed.values()])
      for (const input of tasks.partitions) this.#fetch(tasks, input, Infinity)
      tasks.tick()
      do {
        await this.#endCalls(Infinity)
        tasks.processAll()
      } while (this.#calls.length > 0)
      for (let phase = instance.batch === undefined ? 0 : 1; phase < 2; phase++)
        this.#commit(instance)
    }
  }

  advance(durationMs: number): void {
    const untilMs = this.clock.monotonicMs() + durationMs
    while (this.clock.step(untilMs));
  }

  async #endCalls(count: number): Promise<void> {
    for (let left = Math.min(count, this.#calls.length); left > 0; left--) {
      this.activityCount++
      this.#calls.splice(this.#random.below(this.#calls.length), 1)[0]!()
    }
    await new Promise(setImmediate)
  }

  #logOf({ topic, partition }: TopicPartition): (ConsumedRecord | undefined)[] {
    const name = `${topic} ${partition}`
    return this.#logs.getOrInsert(name, [])
  }

  #fetch(tasks: Tasks, input: Input, count: number): void {
    const { topic, partition, readTo } = input
    const log = this.#logOf({ topic, partition })
    const sentMs = this.clock.wallClock.nowMs()
    const records = log.slice(readTo, readTo + count) as ConsumedRecord[]
    if (records.length > 0) {
      const source = encodeBatch(records, { baseOffset: readTo })
      tasks.add({ topic, partition, source, start: 0, end: source.length, fromOffset: readTo })
    }
    input.onFetched(readTo + records.length, log.length, sentMs)
  }

  /** Begins a commit, or completes the one that is in progress. */
  #commit(instance: Instance): void {
    const { batch, tasks } = instance
    instance.batch = batch === undefined ? tasks.take() : undefined
    if (batch === undefined) return
    for (const { topic, record, isWatermark } of batch.outputs) {
      this.append(topic, record)
      if (isWatermark !== true) this.activityCount++
    }
    for (const { topic, partition, offset, ...rest } of batch.positions) {
      const metadata = metadataOf('', rest)
      assert.ok(metadata.length <= METADATA_BYTES_MAX, `${topic} has too much offset metadata`)
      const position = { topic, partition, offset, ...progressIn(metadata) }
      this.#committed.set(`${topic} ${partition}`, position)
    }
    batch.committed((place) => this.#logOf(place).length)
  }

  async #open(at: number): Promise<Instance> {
    const known = this.#instances[at]
    if (known !== undefined && !known.mustReopen) return known
    known?.tasks.close()
    const app = known === undefined ? this.build() : this.#apps.get(known)!
    const backupOf = (store: Store) =>
      needsChangelog(app, store) ? changelogOf(app.name, store.name) : undefined
    const tasks = new Tasks(app, {
      clock: this.clock,
      wallClock: this.clock.wallClock,
      topics: {
        partitionCount: () => this.partitions,
        maxBytes: () => Infinity,
        partitionerOf: () => 'java',
        backupOf,
      },
      isEager: false,
      // All records of a program are within a second.
      looksAhead: false,
      commitEveryMs: 0,
      log: () => {},
      onFinished: () => {},
      onFailure: (error) => {
        this.failure ??= error
      },
      onReset: () => {
        instance.mustReopen = true
      },
    })
    const instance: Instance = { tasks, batch: undefined, mustReopen: false }
    this.#instances[at] = instance
    this.#apps.set(instance, app)
    const positions = app.parts.flatMap((part, number) => {
      const own = Array.from({ length: this.partitions }, (_, partition) => partition).filter(
        (partition) => {
          return (number + partition) % this.#instances.length === at
        },
      )
      return own.flatMap((partition) => {
        return topicsOf(part).map(
          (topic) =>
            this.#committed.get(`${topic} ${partition}`) ?? { topic, partition, offset: 0 },
        )
      })
    })
    const access = {
      open: this.#restore,
      backupOf,
      isCompacted: () => true,
      isEmpty: async () => false,
      topology: {},
      log: () => {},
      waiter: tasks.waiter,
      topologyKeys: async () => new Set<string>(),
    }
    for (const position of positions) tasks.open(position, await loadStores(access, app, position))
    return instance
  }

  failure: Error | undefined
  readonly #apps = new WeakMap<Instance, Definition>()

  readonly #restore = async (source: StoreSource, partition: number, end = Infinity) => {
    const rows = new MemoryStore()
    this.stores.set(`${source.name}-${partition}`, rows)
    for (const record of this.#logOf({ topic: source.changelog, partition }).slice(0, end)) {
      if (record === undefined) continue
      const { key, value, timestampMs, headers } = record
      const storeKey = source.storeKey?.(textOf(key!), headers) ?? textOf(key!)
      rows.write(
        new Map([[storeKey, value === null ? null : { value: textOf(value), timestampMs }]]),
      )
    }
    return rows
  }
}
