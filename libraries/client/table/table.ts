/** Implements `client.table`. */
import { messageOf, UserError } from '../../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../../base/option-names.ts'
import { RepeatedLine } from '../../../base/repeated-line.ts'
import { nextTurn } from '../../../base/slices.ts'
import { topicSetting } from '../admin/topic-setting.ts'
import type { Cluster } from '../cluster.ts'
import type { ConsumerDeps } from '../consume/group-consumer.ts'
import { expectOutsideTransaction } from '../consume/reading.ts'
import { type ConsumedRecord, Fetcher } from '../fetcher.ts'
import { between } from '../options/values.ts'
import { persist } from '../retry.ts'
import { whenReady } from '../topics/codec.ts'
import { expectKeyed, mayWaitFor, type Topic } from '../topics/topic.ts'
import type { Table, TableLag, TableOptions, TableRow } from '../types.ts'
import { Lag } from './lag.ts'
import { Rows, type StoredRow } from './rows.ts'
import { TableReader } from './table-reader.ts'
import { Watcher } from './watcher.ts'

const TABLE_OPTIONS: OptionNames<TableOptions> = { maxBytes: true }
const SIMULATED_HEAP_BYTES = 2 ** 31
/** A `watch` of a large table lets the process serve requests after this many rows. */
const ROWS_PER_TURN = 500
const PARTITIONS_EVERY_MS = 5000
/** Kafka's default of `delete.retention.ms`, for a client that may not read the setting. */
const TOMBSTONE_MS = 86_400_000
/** A shorter `delete.retention.ms` would make a table load itself again after every failover. */
const TOMBSTONE_MS_MIN = 60_000

/** One pass over the topic from its beginning, which then follows the changes. */
interface Load<K, V> {
  readonly rows: Rows<K, V>
  readonly reader: TableReader
  readonly lag: Lag
  /** Whether the log may have lost tombstones that were not read, or records that were. */
  isBroken(): boolean
}

export async function openTable<K, V>(
  deps: ConsumerDeps,
  topic: Topic<K, V>,
  options: TableOptions,
): Promise<Table<K, V>> {
  expectKeyed('table()', topic)
  checkOptionNames('table()', options, TABLE_OPTIONS)
  expectOutsideTransaction('table()', topic.name)
  const { maxBytes = Math.floor((deps.heapLimitBytes?.() ?? SIMULATED_HEAP_BYTES) / 4) } = options
  const bytesMax = between('maxBytes', maxBytes, 1, Number.MAX_SAFE_INTEGER)
  return new LiveTable(deps, topic, bytesMax).start()
}

class LiveTable<K, V> implements Table<K, V> {
  readonly done: Promise<void>
  readonly #deps: ConsumerDeps
  readonly #cluster: Cluster
  readonly #topic: Topic<K, V>
  readonly #bytesMax: number
  readonly #watchers = new Set<Watcher>()
  readonly #outageLine = new RepeatedLine()
  readonly #ended = Promise.withResolvers<void>()
  readonly #leaveClient: () => void
  #load: Load<K, V> | undefined
  #closing: Promise<void> | undefined
  #failure: { readonly error: unknown } | undefined

  constructor(deps: ConsumerDeps, topic: Topic<K, V>, bytesMax: number) {
    this.#leaveClient = deps.adopt({ drain: async () => {}, close: () => this.close() })
    this.#deps = deps
    this.#cluster = deps.cluster.sibling()
    this.#topic = topic
    this.#bytesMax = bytesMax
    this.done = this.#ended.promise
    // Every later call throws the same error.
    this.done.catch(() => {})
  }

  async start(): Promise<this> {
    const cluster = this.#cluster
    try {
      const deadlineMs = cluster.clock.monotonicMs() + cluster.options.timeoutMs
      cluster.pin(await persist(cluster, deadlineMs, () => cluster.refresh(this.#topic.name)))
      this.#load = await this.#loadAll()
    } catch (error) {
      await this.#fail(error)
    }
    this.#current()
    this.#follow().catch((error) => this.#fail(error))
    return this
  }

  get size(): number {
    return this.#current().rows.byId.size
  }

  get(key: K): V | undefined {
    const { rows } = this.#current()
    const id = rows.idOf(key)
    const row = rows.byId.get(id)
    return row && (rows.decode(id, row).value as V)
  }

  *entries(): Generator<[K, V], void> {
    const { rows } = this.#current()
    for (const [id, row] of rows.byId) {
      const { key, value } = rows.decode(id, row)
      yield [key, value as V]
    }
  }

  lag(): TableLag {
    const { lag } = this.#current()
    const ms = Math.round(this.#cluster.clock.monotonicMs() - lag.currentMs)
    return { offsets: lag.offsets, ms }
  }

  async *watch(options: { signal?: AbortSignal | undefined } = {}): AsyncGenerator<TableRow<K, V>> {
    checkOptionNames('watch()', options, { signal: true })
    const { signal } = options
    this.#current()
    const watcher = new Watcher(() => this.#load!.rows.byId)
    this.#watchers.add(watcher)
    signal?.addEventListener('abort', watcher.wake)
    try {
      for (let count = 1; this.#closing === undefined; count++) {
        signal?.throwIfAborted()
        const change = watcher.take()
        if (change === undefined) await watcher.changed()
        else yield this.#load!.rows.decode(change.id, change.row, change.isDeleted)
        if (count % ROWS_PER_TURN === 0) await nextTurn(this.#cluster.clock)
      }
      await this.done
    } finally {
      signal?.removeEventListener('abort', watcher.wake)
      this.#watchers.delete(watcher)
    }
  }

  close(): Promise<void> {
    this.#closing ??= this.#cluster.close().then(() => {
      this.#leaveClient()
      if (this.#failure === undefined) this.#ended.resolve()
      else this.#ended.reject(this.#failure.error)
    })
    for (const watcher of this.#watchers) watcher.wake()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** A table that is no longer updated must not answer. */
  #current(): Load<K, V> {
    if (this.#failure !== undefined) throw this.#failure.error
    if (this.#closing === undefined) return this.#load!
    throw new UserError(`the table ${this.#topic.name} is closed`, 1, { code: 'closed' })
  }

  #fail(error: unknown): Promise<void> {
    // Closing the connections fails the requests in flight, which is not an error.
    if (this.#closing === undefined) this.#failure = { error }
    return this.close()
  }

  async #loadAll(): Promise<Load<K, V>> {
    const cluster = this.#cluster
    const { clock } = cluster
    const { name } = this.#topic
    const { rack } = this.#deps
    const rows = new Rows(this.#topic, this.#bytesMax)
    const lag = new Lag(clock.monotonicMs())
    let hasJumped = false
    const onJump = () => {
      hasJumped = true
    }
    const reader: TableReader = new TableReader(cluster, {
      topics: [name],
      what: 'table()',
      ...(rack !== undefined && { rack }),
      onEndOffset: (_, partition, end) => lag.onEnd(partition, end),
      onTruncation: onJump,
      onReset: onJump,
      onStalled: (error) => this.#onOutage(error),
      apply: async (records) => {
        await this.#apply(rows, records)
        if (!isBroken()) lag.onApplied(reader.fetcher.positions())
      },
    })
    let [loadedMs, tombstoneMs] = [Infinity, TOMBSTONE_MS]
    const isBroken = () =>
      hasJumped || clock.monotonicMs() - Math.max(loadedMs, lag.currentMs) > tombstoneMs
    // The whole log includes the acknowledged records behind an open transaction.
    const wholeLog = new Fetcher(cluster, { startAt: 'earliest' })
    await this.#retried(async () => {
      await reader.catchUp(wholeLog)
      const setting = await topicSetting(cluster, name, 'delete.retention.ms')
      tombstoneMs = Math.max(Number(setting ?? TOMBSTONE_MS), TOMBSTONE_MS_MIN)
    })
    rows.onCaughtUp()
    loadedMs = clock.monotonicMs()
    return { rows, reader, lag, isBroken }
  }

  async #apply(rows: Rows<K, V>, records: readonly ConsumedRecord[]): Promise<void> {
    const { name } = this.#topic
    const mayWait = mayWaitFor(this.#topic)
    const isOpen = () => this.#closing === undefined
    const report = (reason: string) =>
      this.#deps.host.log(reason, { event: 'client.codec_waiting', topic: name })
    const onChange = (id: string, before?: StoredRow) => {
      if (rows === this.#load?.rows) for (const one of this.#watchers) one.onChange(id, before)
    }
    for (const record of records) {
      if (mayWait) await whenReady(() => rows.write(record, onChange), isOpen, report)
      else rows.write(record, onChange)
    }
  }

  async #follow(): Promise<void> {
    const { clock } = this.#cluster
    let refreshedMs = clock.monotonicMs()
    const step = async () => {
      if (this.#load!.isBroken()) return this.#replace(await this.#loadAll())
      await this.#load!.reader.poll()
      if (clock.monotonicMs() - refreshedMs < PARTITIONS_EVERY_MS) return
      await this.#cluster.refresh(this.#topic.name)
      refreshedMs = clock.monotonicMs()
    }
    while (this.#closing === undefined) await this.#retried(step)
  }

  #replace(load: Load<K, V>): void {
    const [before, after] = [this.#load!.rows.byId, load.rows.byId]
    this.#load = load
    for (const watcher of this.#watchers) {
      for (const [id, row] of before)
        if (after.get(id)?.text !== row.text) watcher.onChange(id, row)
      for (const id of after.keys()) if (!before.has(id)) watcher.onChange(id, undefined)
    }
  }

  #retried(attempt: () => Promise<void>): Promise<void> {
    return persist(this.#cluster, Infinity, attempt, (error) => this.#onOutage(error))
  }

  #onOutage(error: unknown): void {
    if (this.#closing !== undefined) return
    this.#outageLine.write(this.#cluster.clock, () => {
      const text = `the table ${this.#topic.name} is waiting for the brokers (${messageOf(error)})`
      this.#deps.host.log(text, { event: 'client.brokers_unavailable', error })
    })
  }
}
