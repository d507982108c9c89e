/**
 * Maintains the tables of all coordinator logs on this node in one key-value store, which is opened
 * when a log first becomes large enough to need it. The store is only a cache: any problem with it
 * just makes a coordinator read its whole log.
 *
 * A snapshot file would have to be rewritten in full each time, and smaller segments, which could
 * be compacted sooner, would multiply the number of files.
 *
 * Invariants: changes to the store are serialized, and a store failure never stops the node.
 */
import { Backoff } from '../../../base/backoff.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import { CorruptionError, StorageError } from '../../../base/errors.ts'
import type { Kv, KvStores } from '../../../base/kv.ts'
import type { Logger } from '../../../base/logger.ts'
import type { LoadedRows, LogTable, TableLoad } from '../log.ts'
import { storeSeconds, TimedKv } from '../timed-kv.ts'
import { loadRows, type Mismatch, type TableLog, TableUpdate } from './log-table.ts'
import { headerKey, nameOfKey, tableRange } from './row-layout.ts'

const POLL_MS = 1000
/** A load gives up on a store that makes no progress for this long. Opening one can be slow. */
const STALL_TIMEOUT_MS = 10_000
/** The pause after a table update, as a multiple of the time that the update took. */
const REST_FACTOR = 10
/** Exponential backoff after a store failure. */
const PAUSE_FIRST_MS = 60_000
const PAUSE_MAX_MS = 3_600_000

export interface TablesDeps {
  /** A directory used only by the store. */
  readonly directory: string
  readonly stores: KvStores
  readonly clock: Clock
  readonly logger: Logger
  /**
   * A table is used or updated only if that covers at least this many bytes of the log. -1 disables
   * tables.
   */
  readonly minBytes: number
  /** Returns the coordinator logs currently on this node. */
  logs(): Iterable<TableLog>
}

interface Known {
  /** The log's stable offset at the last check. */
  readonly stableOffset: number
  /** The table's end offset. */
  readonly endOffset: number
  /** The earliest time of the next update. */
  readonly restsUntilMs: number
}

const UNKNOWN: Known = { stableOffset: -1, endOffset: -1, restsUntilMs: 0 }

export class TablesProbe {
  readonly storeSeconds = storeSeconds()
  /** Number of loads that started from a table. */
  loads = 0
  /** Number of discarded tables, by reason. */
  readonly dropped = new Map<Mismatch, number>()
}

export class Tables {
  readonly probe = new TablesProbe()
  readonly #deps: TablesDeps
  #opening: Promise<Kv> | undefined
  /** Serializes changes to the store. */
  #work: Promise<void> = Promise.resolve()
  /** Keyed by log name. */
  readonly #known = new Map<string, Known>()
  #timer: Timer | undefined
  readonly #backoff = new Backoff(PAUSE_FIRST_MS, PAUSE_MAX_MS)
  #pausedUntilMs = 0
  /** True if the tables of all removed logs have been deleted. */
  #isSwept = false
  #isClosed = false

  constructor(deps: TablesDeps) {
    this.#deps = deps
  }

  start(): void {
    const { minBytes, logger, stores } = this.#deps
    if (minBytes < 0) return
    const reason = stores.missing()
    if (reason === undefined) this.#schedule()
    else
      logger.info('Coordinator snapshots are unavailable, so each load reads the whole log', {
        event: 'coordinator.snapshots_unavailable',
        reason,
      })
  }

  /** Returns the table from which a load of this log starts. */
  of(log: TableLog): LogTable {
    return {
      load: (options) => this.#load(log, options),
      drop: () => this.#onMismatch(log.name, 'compacted'),
    }
  }

  /** Resolves when the store is closed. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await this.#work
    await this.#closeStore()
  }

  async #closeStore(): Promise<void> {
    const opening = this.#opening
    this.#opening = undefined
    await attempt(async () => (await opening)?.close())
  }

  #schedule(): void {
    this.#timer = this.#deps.clock.after(POLL_MS, () => {
      void this.#change(() => this.#poll()).then(() => {
        if (!this.#isClosed) this.#schedule()
      })
    })
  }

  /** Queues a change to the store, and handles any storage or corruption error from it. */
  #change(run: () => Promise<void>): Promise<void> {
    this.#work = this.#work.then(async () => {
      if (!this.#isUsable) return
      const { error } = await attempt(run)
      if (error !== undefined) await this.#giveUp(error)
    })
    return this.#work
  }

  get #isUsable(): boolean {
    const { clock, minBytes, stores } = this.#deps
    if (stores.missing() !== undefined) return false
    return !this.#isClosed && minBytes >= 0 && clock.monotonicMs() >= this.#pausedUntilMs
  }

  async #poll(): Promise<void> {
    const names = new Set<string>()
    for (const log of [...this.#deps.logs()]) {
      names.add(log.name)
      await this.#consider(log)
      if (this.#isClosed) return
    }
    for (const name of this.#known.keys()) {
      if (names.has(name)) continue
      this.#known.delete(name)
      this.#isSwept = false
    }
    if (this.#opening !== undefined && !this.#isSwept) await this.#sweep(names)
  }

  /** Updates a log's table if enough new records have accumulated. Cheap otherwise. */
  async #consider(log: TableLog): Promise<void> {
    const { name, stableOffset } = log
    const known = this.#known.get(name) ?? UNKNOWN
    const startedMs = this.#deps.clock.monotonicMs()
    if (known.stableOffset === stableOffset || startedMs < known.restsUntilMs) return
    this.#known.set(name, { ...known, stableOffset })
    if (!this.#isLarge(log, known.endOffset)) return
    const result = await this.#update(log)
    if (typeof result === 'string') {
      await this.#discard(name, result)
      return
    }
    const nowMs = this.#deps.clock.monotonicMs()
    const restsUntilMs = nowMs + REST_FACTOR * (nowMs - startedMs)
    this.#known.set(name, { stableOffset, endOffset: result, restsUntilMs })
    this.#backoff.reset()
  }

  #isLarge(log: TableLog, fromOffset: number): boolean {
    const { logStartOffset, logEndOffset } = log
    // The offset may be out of range if the log was replaced by a new one with the same name.
    const isWithin = fromOffset >= logStartOffset && fromOffset <= logEndOffset
    const bytes = log.bytesFrom(isWithin ? fromOffset : logStartOffset)
    return bytes > 0 && bytes >= this.#deps.minBytes
  }

  async #update(log: TableLog): Promise<number | Mismatch> {
    const { clock } = this.#deps
    const kv = await this.#open()
    const { error, value } = await attempt(() => {
      return TableUpdate.run({ kv, clock }, log, () => this.#isClosed)
    })
    if (error instanceof StorageError) throw error
    return value ?? 'damaged'
  }

  /** Deletes the tables of logs that are no longer on this node. */
  async #sweep(names: ReadonlySet<string>): Promise<void> {
    const kv = await this.#open()
    let from: Buffer = Buffer.alloc(0)
    while (!this.#isSwept) {
      this.#isSwept = true
      for await (const [key] of kv.entries({ from, limit: 1 })) {
        const name = nameOfKey(key)
        if (!names.has(name)) await this.#remove(name)
        from = tableRange(name).to
        this.#isSwept = false
      }
    }
  }

  /** Deletes the header first, because rows without a header are ignored. */
  async #remove(name: string): Promise<void> {
    const kv = await this.#open()
    await kv.batch([{ type: 'delete', key: headerKey(name) }])
    await kv.clear(tableRange(name))
  }

  #onMismatch(name: string, mismatch: Mismatch): void {
    void this.#change(() => this.#discard(name, mismatch))
  }

  async #discard(name: string, reason: Mismatch): Promise<void> {
    this.#known.delete(name)
    this.#count(reason)
    this.#deps.logger.info('Discarding an invalid coordinator snapshot; it will be rebuilt', {
      event: 'coordinator.snapshot_discarded',
      log: name,
      reason,
    })
    await this.#remove(name)
  }

  #count(reason: Mismatch): void {
    const { dropped } = this.probe
    dropped.set(reason, (dropped.get(reason) ?? 0) + 1)
  }

  async #load(log: TableLog, { isWanted, replay }: TableLoad): Promise<LoadedRows | undefined> {
    if (!this.#isUsable || !this.#isLarge(log, log.logStartOffset)) return undefined
    const { error, value } = await attempt(() => {
      return this.#withStallTimeout(async (isAwaited) => {
        const kv = await this.#open()
        return loadRows(kv, log, { isWanted: () => isAwaited() && isWanted(), replay })
      })
    })
    if (!isWanted() || this.#isClosed) return undefined
    if (error instanceof StorageError) void this.#change(() => Promise.reject(error))
    const mismatch = error instanceof CorruptionError ? 'damaged' : value
    if (typeof mismatch === 'string') this.#onMismatch(log.name, mismatch)
    if (value === undefined || typeof value === 'string') return undefined
    this.probe.loads++
    const { records } = value
    this.#deps.logger.debug('Loaded coordinator state from a snapshot', {
      event: 'coordinator.snapshot_loaded',
      log: log.name,
      records,
    })
    return value
  }

  /**
   * Resolves to undefined if `run` makes no progress for STALL_TIMEOUT_MS. `run` reports progress
   * by calling `isAwaited`, which returns false after the timeout.
   */
  async #withStallTimeout<T>(
    run: (isAwaited: () => boolean) => Promise<T>,
  ): Promise<T | undefined> {
    const { clock, logger } = this.#deps
    let heardMs = clock.monotonicMs()
    let isOver = false
    let timer: Timer | undefined
    const silence = new Promise<undefined>((resolve) => {
      const look = () => {
        if (clock.monotonicMs() - heardMs < STALL_TIMEOUT_MS) {
          timer = clock.after(STALL_TIMEOUT_MS, look)
          return
        }
        logger.warn('Coordinator snapshot store is not responding; reading the log instead', {
          event: 'coordinator.snapshot_store_stalled',
        })
        this.#count('storage')
        resolve(undefined)
      }
      timer = clock.after(STALL_TIMEOUT_MS, look)
    })
    const isAwaited = () => {
      heardMs = clock.monotonicMs()
      return !isOver
    }
    try {
      return await Promise.race([run(isAwaited), silence])
    } finally {
      isOver = true
      timer?.cancel()
    }
  }

  /**
   * Deletes the store, which also frees space on a full disk. It is rebuilt immediately after
   * corruption, and with backoff after a storage error.
   */
  async #giveUp(error: StorageError | CorruptionError): Promise<void> {
    const { clock, logger, stores, directory } = this.#deps
    const isFailed = error instanceof StorageError
    const pauseMs = isFailed ? this.#backoff.next() : 0
    this.#pausedUntilMs = clock.monotonicMs() + pauseMs
    this.#known.clear()
    this.#count(isFailed ? 'storage' : 'damaged')
    logger.warn('Deleting the coordinator snapshots because their store failed or is corrupt', {
      event: 'coordinator.snapshot_store_failed',
      directory,
      pauseMs,
      error: error.message,
    })
    await this.#closeStore()
    await attempt(() => stores.destroy(directory))
  }

  /** Opens or creates the store. One that is too corrupt to open is recreated empty. */
  #open(): Promise<Kv> {
    this.#opening ??= this.#openStore()
    return this.#opening
  }

  async #openStore(): Promise<Kv> {
    const { directory, stores, clock, logger } = this.#deps
    this.#isSwept = false
    const { error, value } = await attempt(() => stores.open(directory))
    if (error instanceof StorageError) throw error
    if (error !== undefined) {
      this.#count('damaged')
      logger.warn('Coordinator snapshot store is corrupt; recreating it', {
        event: 'coordinator.snapshot_store_corrupt',
        directory,
        error: error.message,
      })
      await stores.destroy(directory)
    }
    return new TimedKv(value ?? (await stores.open(directory)), clock, this.probe.storeSeconds)
  }
}

/** Returns storage and corruption errors as values, and rethrows all others. */
async function attempt<T>(
  run: () => Promise<T>,
): Promise<{ readonly value?: T; readonly error?: StorageError | CorruptionError }> {
  try {
    return { value: await run() }
  } catch (error) {
    if (error instanceof StorageError || error instanceof CorruptionError) return { error }
    throw error
  }
}
