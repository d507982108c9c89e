/**
 * The life cycle that a table and a feed share: load a topic on connections of its own, follow it
 * through outages and added partitions, and load it again if the log has jumped.
 */
import { messageOf, UserError } from '../../../base/errors.ts'
import { RepeatedLine } from '../../../base/repeated-line.ts'
import type { Cluster } from '../cluster.ts'
import type { ConsumerDeps } from '../consume/group-consumer.ts'
import { Fetcher } from '../fetcher.ts'
import { between } from '../options/values.ts'
import { persist } from '../retry.ts'
import { whenReady } from '../topics/codec.ts'
import { TableReader, type TableReaderOptions } from './table-reader.ts'

const SIMULATED_HEAP_BYTES = 2 ** 31
const PARTITIONS_EVERY_MS = 5000
/** A loop over many records lets the process serve requests after this many. */
export const RECORDS_PER_TURN = 500

/** One pass over the topic, which then follows the changes. */
export interface Load {
  readonly reader: TableReader
  /** Whether the log may have lost records that were read, or that had yet to be read. */
  isBroken(): boolean
}

/** A call of `reachEnd`. */
interface Waiter {
  /** The high watermarks by partition, from a lookup that began after the call. */
  ends: readonly number[] | undefined
  readonly isEnough: () => boolean
  readonly resolve: () => void
}

export function bytesMaxOf(deps: ConsumerDeps, maxBytes: number | undefined): number {
  const quarter = Math.floor((deps.heapLimitBytes?.() ?? SIMULATED_HEAP_BYTES) / 4)
  return between('maxBytes', maxBytes ?? quarter, 1, Number.MAX_SAFE_INTEGER)
}

export abstract class LiveRead<L extends Load> {
  readonly done: Promise<void>
  protected readonly cluster: Cluster
  /** Finds high watermarks, which include the acknowledged records behind an open transaction. */
  protected readonly wholeLog: Fetcher
  protected load: L | undefined
  readonly #deps: ConsumerDeps
  readonly #kind: 'table' | 'feed'
  readonly #name: string
  readonly #waiters = new Set<Waiter>()
  readonly #outageLine = new RepeatedLine()
  readonly #ended = Promise.withResolvers<void>()
  readonly #leaveClient: () => void
  /** The offsets below which all records have been applied, by partition. */
  #offsets: readonly number[] = []
  #isLookingUp = false
  #closing: Promise<void> | undefined
  #failure: { readonly error: unknown } | undefined

  constructor(deps: ConsumerDeps, kind: 'table' | 'feed', name: string) {
    this.#leaveClient = deps.adopt({ drain: async () => {}, close: () => this.close() })
    this.#deps = deps
    this.#kind = kind
    this.#name = name
    this.cluster = deps.cluster.sibling()
    this.wholeLog = new Fetcher(this.cluster, { startAt: 'earliest' })
    this.done = this.#ended.promise
    // Every later call throws the same error.
    this.done.catch(() => {})
  }

  protected abstract loadAll(): Promise<L>
  /** Called when `load` has taken the place of a broken one. */
  protected abstract onReplaced(before: L): void
  /** Ends the waits of the loops over this table or feed. */
  protected abstract onClosing(): void
  /** Drops what has become too old. It is called every second, also during an outage. */
  protected abstract expire(): void

  async start(): Promise<this> {
    const { cluster } = this
    try {
      const deadlineMs = cluster.clock.monotonicMs() + cluster.options.timeoutMs
      cluster.pin(await persist(cluster, deadlineMs, () => cluster.refresh(this.#name)))
      this.load = await this.loadAll()
    } catch (error) {
      await this.#fail(error)
    }
    this.current()
    this.#onApplied()
    const loops = [this.#follow(), this.#expireRegularly(), this.#refreshRegularly()]
    Promise.all(loops).catch((error) => this.#fail(error))
    return this
  }

  close(): Promise<void> {
    this.#closing ??= this.cluster.close().then(() => {
      this.#leaveClient()
      if (this.#failure === undefined) this.#ended.resolve()
      else this.#ended.reject(this.#failure.error)
    })
    for (const { resolve } of this.#waiters) resolve()
    this.onClosing()
    return this.#closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  protected get isOpen(): boolean {
    return this.#closing === undefined
  }

  /** A table or feed that is no longer updated must not answer. */
  protected current(): L {
    if (this.#failure !== undefined) throw this.#failure.error
    if (this.isOpen) return this.load!
    throw new UserError(`the ${this.#kind} ${this.#name} is closed`, 1, { code: 'closed' })
  }

  protected hasApplied(partition: number, offset: number): boolean {
    return offset < (this.#offsets[partition] ?? 0)
  }

  protected newReader(options: Omit<TableReaderOptions, 'topics' | 'what'>): TableReader {
    const { rack } = this.#deps
    return new TableReader(this.cluster, {
      ...options,
      topics: [this.#name],
      what: `${this.#kind}()`,
      ...(rack !== undefined && { rack }),
      onStalled: (error) => this.#onOutage(error),
    })
  }

  /** Ends the poll if a call waits, because a transaction's marker advances it without a record. */
  protected hurry(): void {
    if (this.#waiters.size > 0) this.load!.reader.fetcher.wake()
  }

  /**
   * Waits until the records that were acknowledged before the call have been applied, `isEnough`
   * returns true, or the read closes. Concurrent calls share their lookups.
   */
  protected async reachEnd(signal: AbortSignal | undefined, isEnough = () => false): Promise<void> {
    signal?.throwIfAborted()
    const { promise, resolve } = Promise.withResolvers<void>()
    const waiter: Waiter = { ends: undefined, isEnough, resolve: () => resolve() }
    this.#waiters.add(waiter)
    signal?.addEventListener('abort', waiter.resolve)
    this.#lookUpEnds().catch((error) => this.#fail(error))
    await promise
    this.#waiters.delete(waiter)
    signal?.removeEventListener('abort', waiter.resolve)
    signal?.throwIfAborted()
  }

  /** Waits for the schemas that `decode` needs. Resolves with undefined if it is not wanted. */
  protected whenReady<T>(
    decode: () => T,
    signal?: AbortSignal,
  ): Promise<{ readonly value: T } | undefined> {
    const report = (reason: string) =>
      this.#deps.host.log(reason, { event: 'client.codec_waiting', topic: this.#name })
    return whenReady(decode, () => this.isOpen && !signal?.aborted, report)
  }

  protected retried<T>(attempt: () => Promise<T>): Promise<T> {
    return persist(this.cluster, Infinity, attempt, (error) => this.#onOutage(error))
  }

  #fail(error: unknown): Promise<void> {
    // Closing the connections fails the requests in flight, which is not an error.
    if (this.isOpen) this.#failure = { error }
    return this.close()
  }

  async #follow(): Promise<void> {
    const step = async () => {
      if (this.load!.isBroken()) return this.#replace(await this.loadAll())
      await this.load!.reader.poll()
      this.#onApplied()
    }
    while (this.isOpen) await this.retried(step)
  }

  /** Finds added partitions. The node that is asked may be slow, so no poll waits for this. */
  async #refreshRegularly(): Promise<void> {
    while (this.isOpen) {
      await this.cluster.pause(PARTITIONS_EVERY_MS)
      await this.retried(() => this.cluster.refresh(this.#name))
    }
  }

  async #expireRegularly(): Promise<void> {
    for (; this.isOpen; await this.cluster.pause(1000)) this.expire()
  }

  #replace(load: L): void {
    const before = this.load!
    this.load = load
    this.onReplaced(before)
    // A truncated log may never reach the ends that it had.
    for (const waiter of this.#waiters) waiter.ends = undefined
    this.#onApplied()
    this.#lookUpEnds().catch((error) => this.#fail(error))
  }

  #onApplied(): void {
    const { reader, isBroken } = this.load!
    this.#offsets = isBroken() ? [] : reader.fetcher.positions().map(({ offset }) => offset)
    this.#release()
  }

  #release(): void {
    const isReached = (end: number, partition: number) => this.hasApplied(partition, end - 1)
    for (const waiter of this.#waiters) {
      if (!waiter.isEnough() && !waiter.ends?.every(isReached)) continue
      this.#waiters.delete(waiter)
      waiter.resolve()
    }
  }

  async #lookUpEnds(): Promise<void> {
    while (!this.#isLookingUp && this.isOpen) {
      const asking = [...this.#waiters].filter(({ ends }) => ends === undefined)
      if (asking.length === 0) return
      this.#isLookingUp = true
      const ends = await this.retried(() => this.#ends())
      this.#isLookingUp = false
      for (const waiter of asking) waiter.ends = ends
      this.#release()
      this.hurry()
    }
  }

  /** Takes one round trip, unless the metadata that is fetched meanwhile has more partitions. */
  async #ends(): Promise<number[]> {
    const known = [...(await this.cluster.topic(this.#name)).partitions.keys()]
    const [ends, { partitions }] = await Promise.all([
      this.wholeLog.offsets(this.#name, known, 'latest'),
      this.cluster.refresh(this.#name),
    ])
    return partitions.length > known.length ? this.#ends() : ends
  }

  #onOutage(error: unknown): void {
    if (!this.isOpen) return
    this.#outageLine.write(this.cluster.clock, () => {
      const text = `the ${this.#kind} ${this.#name} is waiting for the brokers`
      const fields = { event: 'client.brokers_unavailable', error }
      this.#deps.host.log(`${text} (${messageOf(error)})`, fields)
    })
  }
}
