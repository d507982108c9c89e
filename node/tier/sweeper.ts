/**
 * Deletes the objects that neither a pointer nor a backup refers to
 * (docs/internals/tier-format.md#deletion). It runs on the controller, but is safe with any
 * outdated image, because an object is garbage only if its name shows that no later pointer can
 * refer to it. It runs only while the cluster is the only writer in its directory.
 */
import { isObjectError, ObjectStoreError } from '../../base/object-store.ts'
import { Slices } from '../../base/slices.ts'
import { isTiered, type MetadataImage, topicById } from '../../kafka/metadata/image/image.ts'
import {
  historyOf,
  nameIdOf,
  parseName,
  type TierPointer,
  type Writer,
} from '../../storage/tier/format.ts'
import type { TierAccess } from '../../storage/tier/reader.ts'
import { StoredLog } from '../../storage/tier/stored-log.ts'
import { Superseded } from '../../storage/tier/upload.ts'
import { knowsTopic } from './claim-objects.ts'

const INTERVAL_MS_MAX = 86_400_000
/** A cluster whose nodes restart every day still sweeps. */
const FIRST_MS_MAX = 600_000
/** The documents that say since when each object in their directory has been garbage. */
const MARKS = 'garbage'
/** A document is encoded and parsed in one turn of the event loop. */
const MARKS_PER_DOCUMENT = 10_000
const TIER_DIRECTORY = /^[^/]+\/([\w-]{22})\/(\d+)\/$/

type Mark = [name: string, sinceMs: number]
type Named = NonNullable<ReturnType<typeof parseName>>

export interface BackupReferences {
  /**
   * Every backup that began before this time is included or has failed. A later one uses no object
   * that was already garbage then.
   */
  readonly completeUntilMs: number
  /** The `nameIdOf` of each manifest, by directory. There is one per backup and partition. */
  readonly manifests: ReadonlyMap<string, readonly number[]>
  readonly catalogs: { readonly directory: string; readonly names: ReadonlySet<string> }
}

export interface SweeperDeps extends Pick<TierAccess, 'bucket' | 'clock' | 'logger'> {
  namespace(): string
  mayDelete(): boolean
  image(): MetadataImage
  expiryTimeMs(): number | undefined
  delayMs(): number
  /** Rejects with ObjectStoreError. */
  references(): Promise<BackupReferences>
}

export class Sweeper {
  readonly #deps: SweeperDeps
  /** The monotonic time of the last attempt, or of the start. */
  #sinceMs: number
  #isComplete = false
  #isRunning = false

  constructor(deps: SweeperDeps) {
    this.#deps = deps
    this.#sinceMs = deps.clock.monotonicMs()
  }

  /** Sweeps if that is due. */
  async check(): Promise<void> {
    const { clock, logger, delayMs, mayDelete } = this.#deps
    const intervalMs = Math.min(delayMs(), this.#isComplete ? INTERVAL_MS_MAX : FIRST_MS_MAX)
    const isDue = clock.monotonicMs() - this.#sinceMs >= intervalMs
    if (!isDue || this.#isRunning || !mayDelete()) return
    this.#isRunning = true
    this.#isComplete = false
    try {
      await this.#sweep()
      this.#isComplete = mayDelete()
    } catch (error) {
      if (!(error instanceof ObjectStoreError || error instanceof Superseded)) throw error
      // Nothing can be deleted while the catalog of a backup is unreadable.
      logger[isObjectError(error) ? 'warn' : 'debug'](
        'A sweep of the object store was interrupted',
        {
          event: 'tier.sweep_failed',
          error: error.message,
        },
      )
    } finally {
      this.#isRunning = false
      this.#sinceMs = clock.monotonicMs()
    }
  }

  async #sweep(): Promise<void> {
    const backups = await this.#deps.references()
    for await (const [directory, names] of this.#directories()) {
      await this.#sweepDirectory(directory, names, backups)
    }
  }

  async *#directories(): AsyncGenerator<[directory: string, names: string[]]> {
    const { bucket, namespace } = this.#deps
    let directory = ''
    let names: string[] = []
    for await (const key of bucket.list(`${namespace()}/`)) {
      const nameAt = key.lastIndexOf('/') + 1
      if (key.slice(0, nameAt) !== directory) {
        yield [directory, names]
        directory = key.slice(0, nameAt)
        names = []
      }
      names.push(key.slice(nameAt))
    }
    yield [directory, names]
  }

  async #select(names: readonly string[], isWanted: (one: Named, name: string) => boolean) {
    const selected = new Set<string>()
    await new Slices(this.#deps.clock).each(names, (name) => {
      const one = parseName(name)
      if (one !== undefined && isWanted(one, name)) selected.add(name)
    })
    return selected
  }

  async #sweepDirectory(
    directory: string,
    names: readonly string[],
    backups: BackupReferences,
  ): Promise<void> {
    const { bucket, clock, expiryTimeMs, delayMs } = this.#deps
    const garbage = await this.#garbage(directory, names, backups).catch(ifDamaged(undefined))
    const nowMs = expiryTimeMs()
    if (garbage === undefined || nowMs === undefined || !this.#deps.mayDelete()) return
    const documents = new Set(names.filter(isMarks))
    const sinceMs = new Map<string, number>()
    for (const document of documents) {
      const known = await bucket.getDocument<Mark[]>(directory + document).catch(ifDamaged([]))
      // An interrupted sweep can leave a name in two documents.
      for (const [name, atMs] of known) sinceMs.set(name, Math.max(atMs, sinceMs.get(name) ?? 0))
    }
    const marks: Mark[] = []
    const slices = new Slices(clock)
    for (const name of garbage) {
      const markedMs = sinceMs.get(name) ?? nowMs
      const isDue = nowMs - markedMs >= delayMs() && markedMs < backups.completeUntilMs
      if (!isDue || !(await this.#delete(directory + name))) marks.push([name, markedMs])
      if (slices.isOver()) await slices.rest()
    }
    for (let count = 0; marks.length > 0; count++) {
      const document = count === 0 ? MARKS : `${MARKS}-${count}`
      await bucket.putDocument(directory + document, marks.splice(0, MARKS_PER_DOCUMENT))
      documents.delete(document)
    }
    for (const document of documents) await this.#delete(directory + document)
  }

  /** Returns false if deletion has stopped, or the store protects this object. */
  async #delete(key: string): Promise<boolean> {
    const { bucket, logger, mayDelete } = this.#deps
    if (!mayDelete()) return false
    try {
      await bucket.delete(key)
      return true
    } catch (error) {
      if (!isObjectError(error)) throw error
      logger.warn('Cannot delete an object', { event: 'tier.delete_failed', error: error.message })
      return false
    }
  }

  /** Returns undefined if the metadata cannot tell what is still needed. */
  async #garbage(directory: string, names: readonly string[], backups: BackupReferences) {
    const { catalogs } = backups
    if (directory === catalogs.directory) {
      return names.filter((name) => !isMarks(name) && !catalogs.names.has(name))
    }
    const [, copiedId] = /^[^/]+\/copies\/([\w-]+)\//.exec(directory) ?? []
    if (copiedId !== undefined && !knowsTopic(this.#deps.image(), copiedId)) return undefined
    const seenPages = new Set<string>()
    const garbage = await (copiedId
      ? this.#select(names, () => true)
      : this.#untiered(directory, names, seenPages))
    if (garbage === undefined) return undefined
    // Mutation test: sweep-backup-object
    const saved = backups.manifests.get(directory)
    const ids = new Set(saved)
    const listed = names.filter(isManifest)
    const manifests = listed.filter((name) => ids.has(nameIdOf(name)))
    if (new Set(manifests.map(nameIdOf)).size < ids.size) return undefined
    for (const manifest of manifests) garbage.delete(manifest)
    // No manifest refers to another, so the search is over when only manifests are left.
    const manifestCount = listed.filter((name) => garbage.has(name)).length
    for (const manifest of manifests.sort().reverse()) {
      if (garbage.size === manifestCount) break
      await this.#storedLog(directory, manifest).eachName((name) => garbage.delete(name), seenPages)
    }
    return garbage
  }

  /** The sweep bypasses the cache, from which it would evict the documents of consumers. */
  #storedLog(directory: string, manifest: string): StoredLog {
    return new StoredLog(this.#deps.bucket, directory, manifest.split('.')[0]!, 'uncached')
  }

  /** Returns the objects in a partition's directory that its tier can no longer use. */
  async #untiered(
    directory: string,
    names: readonly string[],
    seenPages: Set<string>,
  ): Promise<Set<string> | undefined> {
    const [, topicId, index] = TIER_DIRECTORY.exec(directory) ?? []
    if (topicId === undefined) return undefined
    const image = this.#deps.image()
    const topic = topicById(image, topicId)
    const tier = topic?.partitions[Number(index)]?.tier
    const { recoveryId = '' } = image
    const history = historyOf(recoveryId)
    const isComparable = (one: Writer) => one.history === history
    if (topic === undefined) {
      return image.deletedTopicIds.includes(topicId) ? this.#select(names, () => true) : undefined
    }
    if (tier === undefined) {
      if (Number(index) >= topic.partitions.length || isTiered(image, topic.name)) return undefined
      // Tiering was turned off, unless a forced recovery has only forgotten that it is on.
      return this.#select(names, (one) => isComparable(one) && one.version <= image.offset)
    }
    if (tier.recoveryId !== recoveryId) return undefined
    const { endOffset } = tier.range
    const unused = await this.#select(names, (one, name) => {
      const isPassed = one.offset < endOffset || name.includes('.manifest')
      return isPassed && (one.version < tier.version || !isComparable(one))
    })
    const ahead = await this.#select(names, (one, name) => isAheadOf(tier, one, name))
    // Mutation test: sweep-referenced-object
    const manifests = [tier.range.manifest, ...ahead]
    for (const manifest of manifests) {
      await this.#storedLog(directory, manifest).eachName((name) => unused.delete(name), seenPages)
    }
    return unused
  }
}

const isMarks = (name: string): boolean => /^garbage(-\d+)?$/.test(name)
const isManifest = (name: string): boolean => name.endsWith('.manifest')

const isAheadOf = ({ range }: TierPointer, { offset }: Named, name: string): boolean =>
  isManifest(name) && offset > range.endOffset

function ifDamaged<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if (!isObjectError(error)) throw error
    return fallback
  }
}
