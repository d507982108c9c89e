/** Implements `client.table`. */
import { checkOptionNames, type OptionNames } from '../../../base/option-names.ts'
import { nextTurn } from '../../../base/slices.ts'
import { topicSetting } from '../admin/topic-setting.ts'
import type { ConsumerDeps } from '../consume/group-consumer.ts'
import { expectOutsideTransaction } from '../consume/reading.ts'
import type { ConsumedRecord } from '../fetcher.ts'
import { spanMs } from '../options/values.ts'
import { expectKeyed, mayWaitFor, type Topic } from '../topics/topic.ts'
import type { Table, TableLag, TableOptions, TableRow } from '../types.ts'
import { Lag } from './lag.ts'
import { bytesMaxOf, LiveRead, type Load, RECORDS_PER_TURN } from './live-read.ts'
import { type RowLimits, Rows, type StoredRow } from './rows.ts'
import { Watcher } from './watcher.ts'

const TABLE_OPTIONS: OptionNames<TableOptions> = { maxBytes: true, ttl: true }
/** Kafka's default of `delete.retention.ms`, for a client that may not read the setting. */
const TOMBSTONE_MS = 86_400_000
/** A shorter `delete.retention.ms` would make a table load itself again after every failover. */
const TOMBSTONE_MS_MIN = 60_000

interface TableLoad<K, V> extends Load {
  readonly rows: Rows<K, V>
  readonly lag: Lag
}

export async function openTable<K, V>(
  deps: ConsumerDeps,
  topic: Topic<K, V>,
  options: TableOptions,
): Promise<Table<K, V>> {
  expectKeyed('table()', topic)
  checkOptionNames('table()', options, TABLE_OPTIONS)
  expectOutsideTransaction('table()', topic.name)
  const ttlMs = options.ttl === undefined ? Infinity : spanMs('ttl', options.ttl, 1)
  return new LiveTable(deps, topic, { bytesMax: bytesMaxOf(deps, options.maxBytes), ttlMs }).start()
}

class LiveTable<K, V> extends LiveRead<TableLoad<K, V>> implements Table<K, V> {
  readonly #topic: Topic<K, V>
  readonly #limits: RowLimits
  readonly #watchers = new Set<Watcher>()

  constructor(deps: ConsumerDeps, topic: Topic<K, V>, limits: RowLimits) {
    super(deps, 'table', topic.name)
    this.#topic = topic
    this.#limits = limits
  }

  get size(): number {
    return this.#rows().byId.size
  }

  get(key: K): V | undefined {
    const rows = this.#rows()
    const id = rows.idOf(key)
    const row = rows.byId.get(id)
    return row && (rows.decode(id, row).value as V)
  }

  *entries(): Generator<[K, V], void> {
    const rows = this.#rows()
    for (const [id, row] of rows.byId) {
      const { key, value } = rows.decode(id, row)
      yield [key, value as V]
    }
  }

  lag(): TableLag {
    const { lag } = this.current()
    const ms = Math.round(this.cluster.clock.monotonicMs() - lag.currentMs)
    return { offsets: lag.offsets, ms }
  }

  async sync(options: { signal?: AbortSignal | undefined } = {}): Promise<void> {
    checkOptionNames('sync()', options, { signal: true })
    expectOutsideTransaction('sync()', this.#topic.name)
    this.current()
    await this.reachEnd(options.signal)
    this.current()
  }

  async *watch(options: { signal?: AbortSignal | undefined } = {}): AsyncGenerator<TableRow<K, V>> {
    checkOptionNames('watch()', options, { signal: true })
    const { signal } = options
    this.#rows()
    const watcher = new Watcher(() => this.load!.rows.byId)
    this.#watchers.add(watcher)
    signal?.addEventListener('abort', watcher.wake)
    try {
      for (let count = 1; this.isOpen; count++) {
        signal?.throwIfAborted()
        const change = watcher.take()
        if (change === undefined) await watcher.changed()
        else yield this.load!.rows.decode(change.id, change.row, change.isDeleted)
        if (count % RECORDS_PER_TURN === 0) await nextTurn(this.cluster.clock)
      }
      await this.done
    } finally {
      signal?.removeEventListener('abort', watcher.wake)
      this.#watchers.delete(watcher)
    }
  }

  /** Returns the rows without those that have expired. */
  #rows(): Rows<K, V> {
    const { rows } = this.current()
    rows.expire()
    return rows
  }

  protected expire(): void {
    this.load!.rows.expire()
  }

  protected onClosing(): void {
    for (const watcher of this.#watchers) watcher.wake()
  }

  protected async loadAll(): Promise<TableLoad<K, V>> {
    const { clock } = this.cluster
    const onChange = (id: string, before?: StoredRow) => {
      if (rows === this.load?.rows) for (const one of this.#watchers) one.onChange(id, before)
    }
    const rows: Rows<K, V> = new Rows(this.#topic, this.#limits, clock, onChange)
    const lag = new Lag(clock.monotonicMs())
    let hasJumped = false
    const onJump = () => {
      hasJumped = true
    }
    const reader = this.newReader({
      ttlMs: this.#limits.ttlMs,
      onEndOffset: (_, partition, end) => {
        lag.onEnd(partition, end)
        this.hurry()
      },
      onTruncation: onJump,
      onReset: onJump,
      apply: async (records) => {
        await this.#apply(rows, records)
        if (!isBroken()) lag.onApplied(reader.fetcher.positions())
      },
    })
    let [loadedMs, tombstoneMs] = [Infinity, TOMBSTONE_MS]
    // Tombstones that the table has not read may have been removed too.
    const isBroken = () =>
      hasJumped || clock.monotonicMs() - Math.max(loadedMs, lag.currentMs) > tombstoneMs
    await this.retried(async () => {
      await reader.catchUp(this.wholeLog)
      const setting = await topicSetting(this.cluster, this.#topic.name, 'delete.retention.ms')
      tombstoneMs = Math.max(Number(setting ?? TOMBSTONE_MS), TOMBSTONE_MS_MIN)
    })
    rows.onCaughtUp()
    loadedMs = clock.monotonicMs()
    return { rows, reader, lag, isBroken }
  }

  async #apply(rows: Rows<K, V>, records: readonly ConsumedRecord[]): Promise<void> {
    const mayWait = mayWaitFor(this.#topic)
    rows.expire()
    for (const record of records) {
      if (mayWait) await this.whenReady(() => rows.write(record))
      else rows.write(record)
    }
  }

  protected onReplaced({ rows }: TableLoad<K, V>): void {
    const [before, after] = [rows.byId, this.load!.rows.byId]
    for (const watcher of this.#watchers) {
      for (const [id, row] of before)
        if (after.get(id)?.text !== row.text) watcher.onChange(id, row)
      for (const id of after.keys()) if (!before.has(id)) watcher.onChange(id, undefined)
    }
  }
}
