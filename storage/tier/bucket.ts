/**
 * A node's access to the object store. It adds the key prefix, retries, rate limits and checksums,
 * caches documents, and remembers whether the store is failing.
 *
 * Every method rejects with ObjectStoreError after a bounded number of attempts.
 */
import { Backoff } from '../../base/backoff.ts'
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import {
  type ByteRange,
  isMissing,
  isObjectError,
  type ObjectPage,
  type ObjectStore,
  ObjectStoreError,
} from '../../base/object-store.ts'
import { Pauses } from '../../base/pauses.ts'
import type { Random } from '../../base/random.ts'
import { Slices } from '../../base/slices.ts'
import { decodeDocument, encodeDocument } from './format.ts'
import { type StoreOperation, TierProbe } from './probe.ts'
import { ProducerPriority } from './producer-priority.ts'
import { SpareBuffers } from './spare-buffers.ts'

const ATTEMPTS = 4
const BACKOFF_MS = 100
/** A throttled request is repeated for this long. After that, the whole store counts as failing. */
const THROTTLED_MS = 60_000
const THROTTLED_BACKOFF_MS_MAX = 5000
/** An error concerns one object if the store serves another key this often between its failures. */
const CONTROLS = 2
/** A changed rate limit applies to waiting transfers within this time. */
const PACE_MS_MAX = 1000
/** The limit on the JSON of cached documents. Parsed, they take about twice as much. */
const DOCUMENT_BYTES_MAX = 8 * 1024 * 1024

export interface BucketDeps {
  readonly store: ObjectStore
  /** Empty, or ends with a slash. */
  readonly prefix: string
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  /** The current limit in bytes per second. */
  rateOf(direction: 'copy' | 'fetch'): number
  /** The total size of the batches that the node's replicas have appended. */
  appendedBytes(): number
}

export interface StoreFailure {
  /** In monotonic time. */
  readonly sinceMs: number
  readonly message: string
}

/** `identity` fails if the store is not the cluster's, and `test` if it returns nothing intact. */
type Check = StoreOperation | 'identity' | 'test'

interface CachedDocument {
  readonly value: Promise<unknown>
  sizeBytes: number
}

export class Bucket {
  readonly name: string
  readonly probe = new TierProbe()
  readonly random: Random
  readonly buffers: SpareBuffers
  readonly #deps: BucketDeps
  /** A store may allow reads and reject writes, so each operation has its own entry. */
  readonly #failures = new Map<Check, StoreFailure>()
  /** Least recently used first. */
  readonly #documents = new Map<string, CachedDocument>()
  #documentBytes = 0
  /** Clusters that share a directory must not delete each other's test objects. */
  readonly #testName: string
  readonly #pauses = new Pauses()
  /** The bytes that callers have asked for, and those that the rate limit has paid for. */
  readonly #paces = {
    copy: { askedBytes: 0, paidBytes: 0, atMs: 0 },
    fetch: { askedBytes: 0, paidBytes: 0, atMs: 0 },
  }
  readonly #priorities: Readonly<Record<'copy' | 'fetch', ProducerPriority>>
  #isClosed = false

  constructor(deps: BucketDeps) {
    this.#deps = deps
    this.name = deps.store.name
    this.random = deps.random
    this.#testName = `test-${deps.random.bytes(4).toString('hex')}`
    this.buffers = new SpareBuffers(deps.clock)
    const priority = () => new ProducerPriority({ ...deps, sleep: (ms) => this.sleep(ms) })
    this.#priorities = { copy: priority(), fetch: priority() }
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** The oldest failure that no success of the same operation has followed. */
  get failure(): StoreFailure | undefined {
    const [first] = this.#failures.values()
    return first
  }

  /** The key as it appears in the store. */
  fullKey(key: string): string {
    return this.#deps.prefix + key
  }

  async put(key: string, bytes: Buffer): Promise<void> {
    await this.#retried('put', () => this.#deps.store.put(this.fullKey(key), bytes))
    this.probe.writtenBytes += bytes.length
  }

  /** `decode` returns undefined for corrupt bytes, which are then read again. */
  get<T>(key: string, decode: (bytes: Buffer) => T | undefined, range?: ByteRange): Promise<T> {
    const { store } = this.#deps
    const read = async () => {
      const bytes = await store.get(this.fullKey(key), range)
      this.probe.readBytes += bytes.length
      const value = decode(bytes)
      if (value !== undefined) return value
      const message = `Object ${this.fullKey(key)} in ${this.name} does not match its checksum`
      throw new ObjectStoreError('corrupt', message)
    }
    return this.#retried('get', read, () => store.get(this.#absentKey(key)))
  }

  /** Yields the keys below `directory`. */
  async *list(directory: string): AsyncGenerator<string> {
    for await (const { keys } of this.#pages(directory, false)) {
      const slices = new Slices(this.#deps.clock)
      for (const key of keys) {
        yield key.slice(this.#deps.prefix.length)
        if (slices.isOver()) await slices.rest()
      }
    }
  }

  /** Returns the names of the objects in `directory`, with their `ObjectPage.sizes`. */
  async sizes(directory: string): Promise<Map<string, number | undefined>> {
    const found = new Map<string, number | undefined>()
    const { length } = this.fullKey(directory)
    for await (const { keys, sizes } of this.#pages(directory, true)) {
      const slices = new Slices(this.#deps.clock)
      await slices.each(keys, (key) => found.set(key.slice(length), sizes?.get(key)))
    }
    return found
  }

  async *#pages(directory: string, withSizes: boolean): AsyncGenerator<ObjectPage> {
    const { store } = this.#deps
    let token: string | undefined
    do {
      const page = await this.#retried('list', () =>
        store.list(this.fullKey(directory), token, withSizes),
      )
      yield page
      token = page.next
    } while (token !== undefined)
  }

  delete(key: string): Promise<void> {
    const { store } = this.#deps
    const control = () => store.delete(this.#absentKey(key))
    return this.#retried('delete', () => store.delete(this.fullKey(key)), control)
  }

  /** A key that is never written, in the same top directory. No lifecycle rule can affect it. */
  #absentKey(key: string): string {
    return this.fullKey(`${key.split('/')[0]}/absent`)
  }

  /** Writes a document, and reads it back. */
  async putDocument(key: string, value: unknown): Promise<void> {
    const bytes = encodeDocument(key, value)
    await this.put(key, bytes)
    await this.get(key, (stored) => stored.equals(bytes) || undefined)
  }

  /** Reads a document from the store. */
  getDocument<T>(key: string): Promise<T> {
    return this.get(key, (bytes) => decodeDocument<T>(key, bytes))
  }

  /** Reads a document that never changes, through the cache. */
  cachedDocument<T>(key: string): Promise<T> {
    const documents = this.#documents
    const cached = documents.get(key) ?? this.#loadDocument(key)
    documents.delete(key)
    documents.set(key, cached)
    return cached.value as Promise<T>
  }

  #loadDocument(key: string): CachedDocument {
    const value = this.get(key, (bytes) => {
      const decoded = decodeDocument(key, bytes)
      if (decoded === undefined || this.#documents.get(key) !== cached) return decoded
      cached.sizeBytes = bytes.length
      this.#documentBytes += bytes.length
      for (const oldest of this.#documents.keys()) {
        if (this.#documentBytes <= DOCUMENT_BYTES_MAX) break
        this.#forgetDocument(oldest)
      }
      return decoded
    })
    const cached: CachedDocument = { value, sizeBytes: 0 }
    value.catch(() => this.#forgetDocument(key)) // The callers get the error.
    return cached
  }

  #forgetDocument(key: string): void {
    this.#documentBytes -= this.#documents.get(key)?.sizeBytes ?? 0
    this.#documents.delete(key)
  }

  /** Makes the store count as failing until `onRightStore`, and returns the error to throw. */
  onWrongStore(message: string): ObjectStoreError {
    return this.#fail('identity', new ObjectStoreError('rejected', message))
  }

  onRightStore(): void {
    this.#succeed('identity')
  }

  /** Writes, reads, lists and deletes a small object in `directory`. */
  async test(directory: string): Promise<void> {
    const key = directory + this.#testName
    let isListed = false
    try {
      // Some services create a missing bucket on a put, which would hide a wrong name.
      await this.list(directory).next()
      await this.putDocument(key, {})
      for await (const listed of this.list(directory)) isListed ||= listed === key
      await this.delete(key)
    } catch (error) {
      throw isObjectError(error) ? this.#fail('test', error) : error
    }
    if (isListed) return this.#succeed('test')
    const message = `The ${this.name} does not list the object ${this.fullKey(key)}`
    throw this.#fail('test', new ObjectStoreError('rejected', message))
  }

  /** Waits until the rate limit and the node's producers allow the transfer of more records. */
  async pace(direction: 'copy' | 'fetch', sizeBytes: number): Promise<void> {
    const pace = this.#paces[direction]
    const msUntilPaid = (bytes: number) => {
      const nowMs = this.#deps.clock.monotonicMs()
      const bytesPerMs = this.#deps.rateOf(direction) / 1000
      pace.paidBytes = Math.min(pace.askedBytes, pace.paidBytes + bytesPerMs * (nowMs - pace.atMs))
      pace.atMs = nowMs
      return (bytes - pace.paidBytes) / bytesPerMs
    }
    const aheadBytes = pace.askedBytes
    let waitMs = msUntilPaid(aheadBytes)
    pace.askedBytes += sizeBytes
    for (; waitMs >= 1 && !this.#isClosed; waitMs = msUntilPaid(aheadBytes)) {
      await this.sleep(Math.min(waitMs, PACE_MS_MAX))
    }
    await this.#priorities[direction].admit(sizeBytes)
  }

  /** Resolves after `delayMs`, or earlier if the bucket is closed. */
  sleep(delayMs: number): Promise<void> {
    return this.#isClosed ? Promise.resolve() : this.#pauses.sleep(this.#deps.clock, delayMs)
  }

  close(): void {
    this.#isClosed = true
    this.#deps.store.close()
    this.buffers.clear()
    this.#pauses.wakeAll()
  }

  /** `control` makes the same request for another key, to tell whether the whole store fails. */
  async #retried<T>(
    operation: StoreOperation,
    attempt: () => Promise<T>,
    control?: () => Promise<unknown>,
  ): Promise<T> {
    for (let count = 1, controls = 0; ; count++) {
      if (this.#isClosed) throw new ObjectStoreError('unavailable', 'The node is stopping')
      this.probe.requests[operation]++
      try {
        const result = await this.#unthrottled(operation, attempt)
        this.#succeed(operation)
        return result
      } catch (error) {
        if (!(error instanceof ObjectStoreError)) throw error
        const { code } = error
        if (code === 'missing' || code === 'corrupt') this.#succeed(operation)
        if (code === 'missing') throw error
        this.probe.errors[operation]++
        if (code === 'throttled') throw this.#fail(operation, error)
        if (code === 'corrupt' && count >= ATTEMPTS) throw error
        if (code === 'rejected' || count >= ATTEMPTS) {
          const isWorking =
            control !== undefined &&
            !this.#isClosed &&
            (await this.#unthrottled(operation, control).then(() => true, isMissing))
          if (!isWorking) throw this.#fail(operation, error)
          if (++controls === CONTROLS) throw new ObjectStoreError('unreadable', error.message)
        }
      }
      await this.sleep(BACKOFF_MS * 2 ** count * this.random.unit())
    }
  }

  /** Repeats a request while it is throttled, which says nothing about its object. */
  async #unthrottled<T>(operation: StoreOperation, request: () => Promise<T>): Promise<T> {
    const { clock } = this.#deps
    const untilMs = clock.monotonicMs() + THROTTLED_MS
    const backoff = new Backoff(BACKOFF_MS, THROTTLED_BACKOFF_MS_MAX)
    for (;;) {
      try {
        return await request()
      } catch (error) {
        const isThrottled = error instanceof ObjectStoreError && error.code === 'throttled'
        if (!isThrottled || clock.monotonicMs() >= untilMs) throw error
        await this.sleep((backoff.next() * (1 + this.random.unit())) / 2)
        if (this.#isClosed) throw error
        this.probe.errors[operation]++
        this.probe.requests[operation]++
      }
    }
  }

  #fail(operation: Check, error: ObjectStoreError): ObjectStoreError {
    const { clock, logger } = this.#deps
    if (this.#failures.size === 0 && !this.#isClosed) {
      logger.error('The object store is failing; records stay on local disks meanwhile', {
        event: 'tier.store_failed',
        error: error.message,
      })
    }
    const sinceMs = this.failure?.sinceMs ?? clock.monotonicMs()
    this.#failures.set(operation, { sinceMs, message: error.message })
    return error
  }

  #succeed(operation: Check): void {
    if (!this.#failures.delete(operation) || this.#failures.size > 0) return
    this.#deps.logger.info('The object store works again', { event: 'tier.store_recovered' })
  }
}
