/**
 * Simulated key-value stores that behave like LevelDB. Batches are applied in order, and a power
 * failure may lose the latest unsynced ones. Corruption is either detected by a value's checksum or
 * silent (`lose`). The stores are kept separately from the simulated disk.
 */
import { textOf } from '../byte-text.ts'
import { CorruptionError, type StorageCode, StorageError } from '../errors.ts'
import type { Kv, KvOptions, KvRange, KvStores, KvWrite } from '../kv.ts'
import type { SimRandom } from './random.ts'
import type { Scheduler } from './scheduler.ts'

const ENTRIES_AT_ONCE = 256
/** Beyond this many unsynced batches, the oldest become durable, as in a memtable flush. */
const UNSYNCED_MAX = 1000

interface Entry {
  readonly key: Buffer
  readonly value: Buffer
  isCorrupt: boolean
}

type Batch = readonly KvWrite[]

export type KvOperation = 'open' | 'read' | 'write'

class SimStore {
  /** The entries, keyed by the latin1 form of their keys. */
  entries = new Map<string, Entry>()
  durable = new Map<string, Entry>()
  unsynced: Batch[] = []
  isOpen = false
  /** True once a fault has corrupted a value or removed a key. */
  isHurt = false
  #sorted: Entry[] | undefined

  write(writes: Batch): void {
    applyBatch(this.entries, writes)
    this.#sorted = undefined
    this.unsynced.push(writes)
    if (this.unsynced.length > UNSYNCED_MAX) this.#settle(UNSYNCED_MAX / 2)
  }

  powerLoss(random: SimRandom): void {
    this.#settle(random.below(this.unsynced.length + 1))
    this.unsynced = []
    this.entries = new Map(this.durable)
    this.#sorted = undefined
    this.isOpen = false
  }

  lose(random: SimRandom, fraction: number): void {
    for (const name of [...this.entries.keys()]) if (random.chance(fraction)) this.remove(name)
  }

  remove(name: string): void {
    this.isHurt = true
    this.entries.delete(name)
    this.durable.delete(name)
    this.#sorted = undefined
  }

  sorted(): readonly Entry[] {
    this.#sorted ??= [...this.entries.values()].sort((a, b) => Buffer.compare(a.key, b.key))
    return this.#sorted
  }

  clone(): SimStore {
    const copy = new SimStore()
    for (const [name, entry] of this.entries) copy.entries.set(name, { ...entry })
    copy.durable = new Map(copy.entries)
    copy.isHurt = this.isHurt
    return copy
  }

  #settle(count: number): void {
    for (const batch of this.unsynced.splice(0, count)) applyBatch(this.durable, batch)
  }
}

/** Copies of stores, keyed by their paths relative to the copied directory. */
export type SimKvCopy = ReadonlyMap<string, SimStore>

const isIn = (directory: string, path: string) => `${directory}/`.startsWith(`${path}/`)

export class SimKvStores implements KvStores {
  readonly #stores = new Map<string, SimStore>()
  readonly #random: SimRandom
  readonly #scheduler: Scheduler | undefined
  /** Called before each operation, which fails if a code is returned. */
  fault: (operation: KvOperation) => StorageCode | undefined = () => undefined
  /** See `SimDisk.tell`. */
  tell: (settle: () => void) => void = (settle) => settle()
  /** The reason that `missing` reports, to simulate a platform without LevelDB. */
  lack: string | undefined
  #generation = 0

  constructor(random: SimRandom, scheduler?: Scheduler) {
    this.#random = random
    this.#scheduler = scheduler
  }

  missing(): string | undefined {
    return this.lack
  }

  open(directory: string, { isChecked = false }: KvOptions = {}): Promise<Kv> {
    return this.later('kv open', () => {
      this.check('open', directory)
      const store = this.#stores.get(directory) ?? new SimStore()
      if (isChecked && store.isHurt) throw new CorruptionError(directory, 'keys were lost')
      if (store.isOpen) throw new StorageError('EIO', directory, { text: 'open a second time' })
      store.isOpen = true
      this.#stores.set(directory, store)
      return new SimKv(this, store, directory)
    })
  }

  destroy(directory: string): Promise<void> {
    return this.later('kv destroy', () => {
      this.#stores.delete(directory)
    })
  }

  /** Returns the directories of the open stores. Used by checkers. */
  openDirectories(): string[] {
    return [...this.#stores].filter(([, { isOpen }]) => isOpen).map(([directory]) => directory)
  }

  /** Throws the injected fault for an operation, if there is one. */
  check(operation: KvOperation, directory: string): void {
    const code = this.fault(operation)
    if (code !== undefined)
      throw new StorageError(code, directory, { text: `${operation} the store in` })
  }

  killProcess(): void {
    this.#generation++
    for (const store of this.#stores.values()) store.isOpen = false
  }

  powerLoss(random: SimRandom = this.#random): void {
    this.#generation++
    for (const store of this.#stores.values()) store.powerLoss(random)
  }

  wipe(): void {
    this.killProcess()
    this.#stores.clear()
  }

  /** Returns copies of the stores under a directory, for `replace`. */
  copy(path: string): SimKvCopy {
    const stores = [...this.#stores].filter(([directory]) => isIn(directory, path))
    return new Map(
      stores.map(([directory, store]) => [directory.slice(path.length), store.clone()]),
    )
  }

  /** Replaces the stores under a directory with copies. */
  replace(path: string, copy: SimKvCopy): void {
    for (const directory of [...this.#stores.keys()]) {
      if (isIn(directory, path)) this.#stores.delete(directory)
    }
    for (const [rest, store] of copy) this.#stores.set(`${path}${rest}`, store.clone())
  }

  /** Returns the keys of a store in order, so that a fault can choose one. */
  keys(directory: string): Buffer[] {
    return (this.#stores.get(directory)?.sorted() ?? []).map(({ key }) => key)
  }

  /** Makes a value fail its checksum. */
  damage(directory: string, key: Uint8Array): void {
    const name = textOf(key)
    const store = this.#stores.get(directory)
    if (store !== undefined) store.isHurt = true
    for (const entries of [store?.entries, store?.durable]) {
      const entry = entries?.get(name)
      if (entry !== undefined) entry.isCorrupt = true
    }
  }

  /** Silently removes one key. */
  remove(directory: string, key: Uint8Array): void {
    this.#stores.get(directory)?.remove(textOf(key))
  }

  /** Silently removes a fraction of the keys, as a flipped bit in LevelDB's log does. */
  lose(directory: string, fraction: number): void {
    this.#stores.get(directory)?.lose(this.#random, fraction)
  }

  /** Simulates an asynchronous call. It never settles if the process dies first. */
  later<T>(label: string, run: () => T): Promise<T> {
    const generation = this.#generation
    return new Promise((resolve, reject) => {
      const finish = () => {
        if (generation !== this.#generation) return
        try {
          const result = run()
          this.tell(() => resolve(result))
        } catch (error) {
          this.tell(() => reject(error))
        }
      }
      if (this.#scheduler === undefined) queueMicrotask(finish)
      else this.#scheduler.after(20 + this.#random.below(200), label, finish)
    })
  }
}

class SimKv implements Kv {
  readonly #stores: SimKvStores
  readonly #store: SimStore
  readonly #directory: string

  constructor(stores: SimKvStores, store: SimStore, directory: string) {
    this.#stores = stores
    this.#store = store
    this.#directory = directory
  }

  async get(key: Uint8Array): Promise<Buffer | undefined> {
    const [value] = await this.getMany([key])
    return value
  }

  getSync(key: Uint8Array): Buffer | undefined {
    this.#expect('read', 'kv get')
    return this.#read(textOf(key))
  }

  getMany(keys: readonly Uint8Array[]): Promise<(Buffer | undefined)[]> {
    const names = keys.map(textOf)
    return this.#later('read', 'kv get', () => names.map((name) => this.#read(name)))
  }

  batch(writes: Iterable<KvWrite>): Promise<void> {
    const copy = Array.from(writes, (write): KvWrite => {
      const key = Buffer.from(write.key)
      return write.type === 'put'
        ? { type: 'put', key, value: Buffer.from(write.value) }
        : { type: 'delete', key }
    })
    return this.#later('write', 'kv batch', () => this.#store.write(copy))
  }

  async *entries(range: KvRange = {}): AsyncGenerator<readonly [Buffer, Buffer]> {
    const { limit = Number.POSITIVE_INFINITY, isReversed = false } = range
    const view = await this.#later('read', 'kv entries', () => {
      const sorted = this.#store.sorted()
      return isReversed ? sorted.toReversed() : sorted
    })
    let count = 0
    for (const entry of view) {
      if (!isWithin(entry.key, range)) continue
      if (count === limit) return
      // Like level, fetch entries in batches, with one asynchronous call each.
      if (++count % ENTRIES_AT_ONCE === 0) await this.#later('read', 'kv entries', () => {})
      yield [Buffer.from(entry.key), this.#checked(entry)]
    }
  }

  /** Deletes in batches, so that a crash can leave some of the keys. */
  async clear(range: Pick<KvRange, 'from' | 'to'>): Promise<void> {
    for (;;) {
      const isDone = await this.#later('write', 'kv clear', () => {
        const found = this.#store.sorted().filter(({ key }) => isWithin(key, range))
        const some = found.slice(0, ENTRIES_AT_ONCE)
        if (some.length > 0) this.#store.write(some.map(({ key }) => ({ type: 'delete', key })))
        return some.length === found.length
      })
      if (isDone) return
    }
  }

  close(): Promise<void> {
    return this.#stores.later('kv close', () => {
      this.#store.isOpen = false
    })
  }

  #later<T>(operation: KvOperation, label: string, run: () => T): Promise<T> {
    return this.#stores.later(label, () => {
      this.#expect(operation, label)
      return run()
    })
  }

  #expect(operation: KvOperation, label: string): void {
    if (!this.#store.isOpen) {
      throw new StorageError('EIO', this.#directory, { text: `${label} after close of` })
    }
    this.#stores.check(operation, this.#directory)
  }

  #read(name: string): Buffer | undefined {
    const entry = this.#store.entries.get(name)
    return entry === undefined ? undefined : this.#checked(entry)
  }

  #checked(entry: Entry): Buffer {
    if (!entry.isCorrupt) return Buffer.from(entry.value)
    throw new CorruptionError(this.#directory, 'a value fails its checksum')
  }
}

function isWithin(key: Buffer, { from, to }: KvRange): boolean {
  const isBefore = from !== undefined && Buffer.compare(key, from) < 0
  return !isBefore && (to === undefined || Buffer.compare(key, to) < 0)
}

function applyBatch(entries: Map<string, Entry>, writes: Batch): void {
  for (const write of writes) {
    const name = textOf(write.key)
    if (write.type === 'delete') entries.delete(name)
    else {
      const [key, value] = [Buffer.from(write.key), Buffer.from(write.value)]
      entries.set(name, { key, value, isCorrupt: false })
    }
  }
}
