/**
 * Deletes the objects that neither a pointer nor a backup refers to
 * (docs/internals/tier-format.md#deletion). It runs on the controller, but is safe with any
 * outdated image, because an object is garbage only if its name shows that no later pointer can
 * refer to it. It runs only while the cluster is the only writer in its directory.
 */
import { isObjectError, ObjectStoreError } from '../../base/object-store.ts'
import { isTiered, type MetadataImage, topicById } from '../../kafka/metadata/image/image.ts'
import { historyOf, parseName, type Writer } from '../../storage/tier/format.ts'
import type { TierAccess } from '../../storage/tier/reader.ts'
import { StoredLog } from '../../storage/tier/stored-log.ts'
import { Superseded } from '../../storage/tier/upload.ts'
import { knowsTopic } from './claim-objects.ts'

const INTERVAL_MS_MAX = 86_400_000
/** A cluster whose nodes restart every day still sweeps. */
const FIRST_MS_MAX = 600_000
/** Says since when each object in its directory has been garbage. */
const MARKS = 'garbage'
const PAUSED = 'the cluster may not be the only writer'

type Named = NonNullable<ReturnType<typeof parseName>>

export interface BackupReferences {
  /**
   * Every backup that began before this time is included or has failed. A later one uses no object
   * that was already garbage then.
   */
  readonly completeUntilMs: number
  /** The names of manifests, by directory. */
  readonly manifests: ReadonlyMap<string, ReadonlySet<string>>
  readonly catalogs: { readonly directory: string; readonly names: ReadonlySet<string> }
}

export interface SweeperDeps extends Pick<TierAccess, 'bucket' | 'clock' | 'logger'> {
  namespace(): string
  mayDelete(): boolean
  /** Reports an upload that does not fit the history of its tier. Rejects with Superseded. */
  onForeignUpload(key: string, version: number): Promise<void>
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
      this.#isComplete = true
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
    const { bucket, namespace } = this.#deps
    const backups = await this.#deps.references()
    let directory = ''
    let names: string[] = []
    for await (const key of bucket.list(`${namespace()}/`)) {
      const nameAt = key.lastIndexOf('/') + 1
      if (key.slice(0, nameAt) !== directory) {
        await this.#sweepDirectory(directory, names, backups)
        directory = key.slice(0, nameAt)
        names = []
      }
      names.push(key.slice(nameAt))
    }
    await this.#sweepDirectory(directory, names, backups)
  }

  async #sweepDirectory(
    directory: string,
    names: readonly string[],
    backups: BackupReferences,
  ): Promise<void> {
    const { bucket, expiryTimeMs, delayMs } = this.#deps
    const garbage = await this.#garbage(directory, names, backups).catch(ifDamaged(undefined))
    const nowMs = expiryTimeMs()
    if (garbage === undefined || nowMs === undefined) return
    const hasMarks = names.includes(MARKS)
    const known = hasMarks
      ? await bucket.getDocument<[string, number][]>(directory + MARKS).catch(ifDamaged([]))
      : []
    const sinceMs = new Map(known)
    const marks: [string, number][] = []
    for (const name of garbage) {
      const markedMs = sinceMs.get(name) ?? nowMs
      const isDue = nowMs - markedMs >= delayMs() && markedMs < backups.completeUntilMs
      if (!isDue || !(await this.#delete(directory + name))) marks.push([name, markedMs])
    }
    if (!this.#deps.mayDelete()) throw new Superseded(PAUSED)
    if (marks.length > 0) await bucket.putDocument(directory + MARKS, marks)
    else if (hasMarks) await this.#delete(directory + MARKS)
  }

  /** Returns false if the store does not let this object be deleted. */
  async #delete(key: string): Promise<boolean> {
    const { bucket, logger, mayDelete } = this.#deps
    if (!mayDelete()) throw new Superseded(PAUSED)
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
      return names.filter((name) => name !== MARKS && !catalogs.names.has(name))
    }
    const [, copiedId] = /^[^/]+\/copies\/([\w-]+)\//.exec(directory) ?? []
    if (copiedId !== undefined && !knowsTopic(this.#deps.image(), copiedId)) return undefined
    const unused = copiedId ? names.filter(parseName) : await this.#untiered(directory, names)
    if (unused === undefined) return undefined
    const garbage = new Set(unused)
    // Mutation test: sweep-backup-object
    const manifests = [...(backups.manifests.get(directory) ?? [])]
    for (const manifest of manifests) garbage.delete(`${manifest}.manifest`)
    for (const manifest of manifests) {
      if (garbage.size === 0) break
      const stored = new StoredLog(this.#deps.bucket, directory, manifest)
      for (const name of await stored.names()) garbage.delete(name)
    }
    return [...garbage]
  }

  /** Returns the objects in a partition's directory that its tier can no longer use. */
  async #untiered(directory: string, names: readonly string[]): Promise<string[] | undefined> {
    const [, topicId, index] = /^[^/]+\/([\w-]{22})\/(\d+)\/$/.exec(directory) ?? []
    if (topicId === undefined) return undefined
    const image = this.#deps.image()
    const written = (isOver: (writer: Named, name: string) => boolean) =>
      names.filter((name) => {
        const writer = parseName(name)
        return writer !== undefined && isOver(writer, name)
      })
    const topic = topicById(image, topicId)
    if (topic === undefined) {
      return image.deletedTopicIds.includes(topicId) ? written(() => true) : undefined
    }
    const partition = topic.partitions[Number(index)]
    if (partition === undefined) return undefined
    const { tier } = partition
    const { recoveryId = '' } = image
    if (tier === undefined) {
      if (isTiered(image, topic.name)) return undefined
      // Tiering was turned off, unless a forced recovery has only forgotten that it is on.
      return written((one) => one.history === historyOf(recoveryId) && one.version <= image.offset)
    }
    if (tier.recoveryId !== recoveryId) return undefined
    const { endOffset } = tier.range
    const isComparable = ({ history }: Writer) => history === historyOf(recoveryId)
    const namesOf = (manifest: string) =>
      new StoredLog(this.#deps.bucket, directory, manifest).names()
    // A copy of the cluster that runs release 0.2.0 makes no claim, and shows only in its uploads.
    const report = async (isForeign: (one: Named, name: string) => boolean) => {
      const name = written((one, it) => isComparable(one) && isForeign(one, it)).at(-1)
      if (name) await this.#deps.onForeignUpload(directory + name, parseName(name)!.version)
    }
    await report(({ version }) => version > tier.version)
    const own = await namesOf(tier.range.manifest)
    // Own uploads begin at the tier's end. Older ones are from before tiering was last turned off.
    const oldest = parseName(own.find((name) => name.endsWith('.log')) ?? '')?.version ?? Infinity
    await report(
      ({ offset, version }, name) =>
        name.endsWith('.log') && offset > endOffset && version > oldest && version < tier.version,
    )
    const referenced = new Set(own)
    for (const name of written((one, it) => it.endsWith('.manifest') && one.offset > endOffset)) {
      for (const other of await namesOf(name.split('.')[0]!)) referenced.add(other)
    }
    return written((one, name) => {
      // Mutation test: sweep-referenced-object
      if (referenced.has(name)) return false
      const isPassed = one.offset < endOffset || name.includes('.manifest')
      return isPassed && (one.version < tier.version || !isComparable(one))
    })
  }
}

function ifDamaged<T>(fallback: T): (error: unknown) => T {
  return (error) => {
    if (!isObjectError(error)) throw error
    return fallback
  }
}
