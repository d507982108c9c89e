/**
 * Restores state stores: opens the local state and replays newer changes from the changelog.
 *
 * Invariant: local state is used only while it passes every check. Otherwise, and whenever the disk
 * fails, the store is rebuilt from the changelog.
 */

import type { Clock } from '../../../base/clock.ts'
import { CorruptionError, messageOf, StorageError } from '../../../base/errors.ts'
import type { Kv, KvStores } from '../../../base/kv.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { Log } from '../../client/observe/log.ts'
import { logOnce } from '../log-once.ts'
import { StateError } from '../state-error.ts'
import type { Changelog } from './changelog.ts'
import { type CommittedStore, type StoreSource, UNCOMMITTED } from './committed-store.ts'
import { type DiskPosition, DiskStore, readPosition } from './disk-store.ts'
import { MemoryStore } from './memory-store.ts'
import type { StateDirectories, StateDirectory } from './state-directories.ts'

export interface StoreOpenerDeps {
  readonly clock: Clock
  readonly kv: KvStores
  readonly places: StateDirectories
  readonly changelog: (source: StoreSource, partition: number) => Promise<Changelog>
  /** Logs a message for the user. */
  readonly log: Log
  /** Called when the disk fails. Uncommitted results based on its contents must be discarded. */
  readonly onLost: () => void
}

/** The memory budget for the read caches. The write buffers may use the same amount again. */
const MEMORY_BYTES = 32 * 1024 * 1024
/** A store that has been lost this many times is kept in memory instead. */
const LOSSES_MAX = 2
const IN_MEMORY = 'State is restored from the changelog and kept in memory until the next start'

interface Opening {
  /** The name of the store and its partition number. */
  readonly name: string
  readonly source: StoreSource
  readonly changelog: Changelog
  /** The changelog's current log start offset and end offset. */
  readonly start: number
  readonly logEnd: number
  readonly end: number
  /** Whether the store is to have the whole changelog. */
  readonly isWhole: boolean
}

interface Found {
  readonly kv: Kv
  readonly position: DiskPosition
}

export class StoreOpener {
  readonly #deps: StoreOpenerDeps
  readonly #losses = new Map<string, number>()
  /** Logs a message once per process rather than once per partition. */
  readonly #log: Log
  /** The open stores, by name. */
  readonly #open = new Map<string, DiskStore>()
  #isClosed = false

  constructor(deps: StoreOpenerDeps) {
    this.#deps = deps
    this.#log = logOnce(deps.log)
  }

  /**
   * Restores a store up to the changelog offset `end`, or to the end of the changelog. Cluster
   * errors are thrown. A disk failure is not: it only costs time and memory.
   */
  async open(source: StoreSource, partition: number, end?: number): Promise<CommittedStore> {
    const changelog = await this.#deps.changelog(source, partition)
    const name = `${source.name}-${partition}`
    const [start, logEnd] = await Promise.all([changelog.start(), changelog.end()])
    const isWhole = end === undefined
    const opening = { name, source, changelog, start, end: end ?? logEnd, logEnd, isWhole }
    // Wait for the store to close if this instance released the partition a moment ago.
    await this.#open.get(name)?.close()
    const store = (await this.#onDisk(opening)) ?? (await this.#inMemory(opening))
    if (this.#isClosed) await store.close()
    return store
  }

  /** Backpressure: resolves when the write backlog is small enough. Await it between commits. */
  async whenWritable(): Promise<void> {
    for (const store of this.#open.values()) await store.whenWritable()
  }

  /** Resolves when all stores are closed. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([...this.#open.values()].map((store) => store.close()))
  }

  async #inMemory({ changelog, start, end }: Opening): Promise<MemoryStore> {
    const store = new MemoryStore()
    for await (const { changes } of changelog.read(start, end)) store.write(changes)
    return store
  }

  /** Opens the store on disk, or returns undefined if no usable disk is available. */
  async #onDisk(opening: Opening): Promise<DiskStore | undefined> {
    const lack = this.#deps.kv.missing()
    if (lack !== undefined) {
      this.#log(`${lack}. ${IN_MEMORY}`, { event: 'streams.state_in_memory' })
      return undefined
    }
    while (this.#lossesOf(opening) < LOSSES_MAX) {
      const place = await this.#take(opening)
      if (place === undefined) return undefined
      const store = await this.#openIn(place, opening)
      if (store !== undefined) return store
    }
    return undefined
  }

  async #take({ name }: Opening): Promise<StateDirectory | undefined> {
    try {
      return await this.#deps.places.take(name)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#log(`${this.#reasonOf(error)}. ${IN_MEMORY}`, {
        event: 'streams.state_in_memory',
        code: error.code,
      })
      return undefined
    }
  }

  /** Opens and restores the store in a directory. Returns undefined if it was lost meanwhile. */
  async #openIn(place: StateDirectory, opening: Opening): Promise<DiskStore | undefined> {
    const { changelog, end } = opening
    let store: DiskStore | undefined
    let isOpen = false
    try {
      const { kv, position } =
        (await this.#find(place, opening)) ?? (await this.#make(place, opening))
      store = new DiskStore(
        {
          kv,
          clock: this.#deps.clock,
          memoryBytes: () => MEMORY_BYTES / Math.max(1, this.#open.size),
          onLost: (error) => {
            this.#lose(opening, error)
            if (isOpen) this.#deps.onLost()
          },
          onClosed: () => {
            this.#open.delete(opening.name)
            place.release()
          },
        },
        position,
      )
      this.#open.set(opening.name, store)
      for await (const { changes, offset } of changelog.read(position.offset, end)) {
        store.write(changes, offset, true)
        await store.whenWritable()
        if (store.isLost) break
      }
    } catch (error) {
      if (store === undefined) place.release()
      else await store.close()
      if (!(error instanceof StorageError || error instanceof CorruptionError)) throw error
      this.#lose(opening, error)
      return undefined
    }
    isOpen = !store.isLost
    if (isOpen) return store
    await store.close()
    return undefined
  }

  /** Opens existing local state. Returns undefined if there is none or it cannot be trusted. */
  async #find(place: StateDirectory, opening: Opening): Promise<Found | undefined> {
    if (place.found === undefined || this.#lossesOf(opening) > 0) return undefined
    if (opening.source.isRebuilt === true) return undefined
    const ageMsMax = await opening.changelog.copyAgeMsMax()
    let kv: Kv | undefined
    let why: string | undefined
    try {
      kv = await this.#deps.kv.open(place.found, { isChecked: true })
      const position = await readPosition(kv)
      if (position !== undefined && position.offset !== UNCOMMITTED) {
        why = this.#whyNot(position, opening, ageMsMax)
        if (why === undefined) return { kv, position }
      }
    } catch (error) {
      if (!(error instanceof CorruptionError)) {
        await kv?.close()
        throw error
      }
      why = `is corrupt (${error.message})`
    }
    await kv?.close()
    const { source, changelog } = opening
    if (why !== undefined) {
      this.#log(`the local state of ${source.name} ${why}; restoring it from ${changelog.name}`, {
        event: 'streams.state_discarded',
        store: source.name,
        reason: why,
      })
    }
    return undefined
  }

  #whyNot(
    { changelog: id, offset, atMs }: DiskPosition,
    { name, changelog, start, end, logEnd, isWhole }: Opening,
    ageMsMax: number,
  ): string | undefined {
    if (id !== changelog.id) return 'belongs to an earlier changelog topic or store format'
    // Without topic IDs, a changelog that was deleted and written again looks the same.
    if (id.includes(`/${ZERO_UUID}`)) return 'cannot be verified, as the brokers have no topic IDs'
    if (offset > end && isWhole) {
      throw new StateError(
        `${changelog.name} has lost records, because the local state ${name} is ahead of it. ` +
          'If the whole cluster was reverted, so that its offsets match its changelogs, delete ' +
          `the local state in ${this.#deps.places.root}`,
      )
    }
    if (offset > end) return 'is ahead of the committed offset'
    if (offset < start) return 'is older than the start of its changelog'
    if (offset === logEnd || this.#deps.clock.nowMs() - atMs < ageMsMax) return undefined
    return "is about as old as its changelog's delete.retention.ms, so tombstones may be missing"
  }

  async #make(place: StateDirectory, { changelog, start: offset }: Opening): Promise<Found> {
    const kv = await this.#deps.kv.open(await place.renew(), { isChecked: true })
    const atMs = this.#deps.clock.nowMs()
    return { kv, position: { changelog: changelog.id, offset, atMs } }
  }

  #lossesOf({ name }: Opening): number {
    return this.#losses.get(name) ?? 0
  }

  #lose(opening: Opening, error: unknown): void {
    const losses = this.#lossesOf(opening) + 1
    this.#losses.set(opening.name, losses)
    const rest = losses < LOSSES_MAX ? 'Restoring it from its changelog' : IN_MEMORY
    const { name } = opening.source
    this.#log(`the local state of ${name} was lost: ${this.#reasonOf(error)}. ${rest}`, {
      event: 'streams.state_lost',
      store: name,
      isInMemory: losses >= LOSSES_MAX,
    })
  }

  #reasonOf(error: unknown): string {
    const { root } = this.#deps.places
    const code = error instanceof StorageError ? error.code : undefined
    const orElse = "or choose another directory ({ state: 'DIRECTORY' })"
    if (code === 'ENOSPC') return `the disk that holds ${root} is full; free disk space, ${orElse}`
    if (code === 'EACCES' || code === 'EROFS') {
      return `${root} is not writable; fix its permissions, ${orElse}`
    }
    if (code === 'ENOTDIR' || code === 'EEXIST')
      return `${root} is not a directory; ${orElse.slice(3)}`
    if (code === 'ENOENT') return `files in ${root} were deleted`
    return messageOf(error)
  }
}
