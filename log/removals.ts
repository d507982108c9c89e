/**
 * Logs that are taken out of their directories: the name changes at once, so that a log of the same
 * name can be made; the files go in the background, or stay under a name that ends in `-stray`.
 *
 * Invariants: what is done under one name follows each other, and a directory is renamed only when
 * nothing is under way in it. While checkpoints on disk may name a log that was taken out,
 * something shows that it was: else a start would miss it (found-logs.ts).
 */
import type { Clock } from '../base/clock.ts'
import { parentOf } from '../base/directories.ts'
import type { Disk } from '../base/disk.ts'
import { isShortage, StorageError } from '../base/errors.ts'
import type { Logger } from '../base/logger.ts'
import type { Random } from '../base/random.ts'
import type { Slots } from './background.ts'
import { LOG_STARTS, renderOffsets, writeChecked } from './checkpoints.ts'
import { foreignEvidenceIn, isForeignEntry } from './foreign-files.ts'
import type { LogDirectory } from './log-directory.ts'
import type { PartitionLog } from './partition-log.ts'
import { ShortageRetries } from './shortage.ts'

export const REMOVED = /\.[0-9a-f]{32}-delete$/
/** A folder's name may have 255 bytes, whatever the file system, and a topic's nearly as many. */
const STEM_LENGTH_MAX = 255 - '.'.length - 32 - '-delete'.length

export interface RemovalParts {
  readonly disk: Disk
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly directories: readonly LogDirectory[]
  /** As LogShared. */
  readonly unlinks: Slots
  /** Resolves when nothing is under way in it: it would go on, by name, in the next log's files. */
  leave(name: string, log: PartitionLog | undefined): Promise<void>
}

export class Removals {
  readonly #parts: RemovalParts
  /** Changes of names under way, by `keyOf` the name. */
  readonly #renames = new Map<string, Promise<void>>()
  /** By path. */
  readonly #removals = new Map<string, Promise<void>>()
  readonly #retries: ShortageRetries
  /** Renamed directories whose new names a shortage has kept from being synced. */
  readonly #unsynced = new Set<string>()

  constructor(parts: RemovalParts) {
    this.#retries = new ShortageRetries(parts)
    this.#parts = parts
  }

  /** Resolves when the name is free. */
  async settled(name: string): Promise<void> {
    await this.#renames.get(keyOf(name))
  }

  /**
   * `log`: undefined when it is not open; then it lies in `parent`, or wherever it is found.
   * Rejects with StorageError.
   */
  takeOut(
    name: string,
    log: PartitionLog | undefined,
    how: { readonly keeps: boolean; readonly parent?: LogDirectory },
  ): Promise<void> {
    const key = keyOf(name)
    const before = this.#renames.get(key) ?? Promise.resolve()
    const renaming = before
      .then(async () => {
        await this.#parts.leave(name, log)
        const parent = how.parent ?? this.#parentOf(name, log)
        if (parent === undefined) return
        if (log !== undefined) parent.logCount--
        const startOffset = log?.logStartOffset ?? parent.logStarts.get(name) ?? 0
        parent.forget(name)
        // Its new name stays, and would count for the next log of this name too.
        if (how.keeps) await this.#saveForgotten(parent)
        const away = await this.#rename(parent, name, how.keeps ? 'stray' : 'delete')
        if (!how.keeps) this.removeLater(parent, away)
        else if (startOffset > 0) await this.#saveLogStart(away, name, startOffset)
      })
      .finally(() => {
        if (this.#renames.get(key) === renaming) this.#renames.delete(key)
      })
    this.#renames.set(key, renaming)
    return renaming
  }

  #parentOf(name: string, log: PartitionLog | undefined): LogDirectory | undefined {
    const { disk, directories } = this.#parts
    // Not by asking for it: a disk that ignores letter case would show the log of another topic.
    const isIn = (path: string) => disk.list(path).some((entry) => entry.name === name)
    return directories.find((parent) => {
      if (log !== undefined) return parentOf(log.directory) === parent.path
      return isIn(parent.path) && foreignEvidenceIn(disk, parent, name) === undefined
    })
  }

  /** Lets `odradek topic restore` skip the deleted records of a quarantined log. */
  async #saveLogStart(path: string, name: string, offset: number): Promise<void> {
    const { disk, logger } = this.#parts
    try {
      await writeChecked(disk, `${path}/${LOG_STARTS}`, renderOffsets(new Map([[name, offset]])))
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      logger.warn('Failed to save the log start offset of a quarantined log', {
        event: 'log.stray_start_not_saved',
        path,
        offset,
        error: error.message,
      })
    }
  }

  /** Returns the new path. */
  async #rename(parent: LogDirectory, name: string, suffix: 'delete' | 'stray'): Promise<string> {
    const { disk, random } = this.#parts
    const id = random.bytes(16).toString('hex')
    const away = `${parent.path}/${awayStem(name)}.${id}-${suffix}`
    await parent.withRoom(async () => disk.rename(`${parent.path}/${name}`, away))
    try {
      await parent.syncNames()
    } catch (error) {
      if (!isShortage(error) || suffix !== 'delete') throw error
      this.#unsynced.add(away)
    }
    return away
  }

  /** A full disk may need the room of what is removed: it goes all the same. */
  async #saveForgotten(parent: LogDirectory): Promise<void> {
    try {
      await parent.saveForgotten()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#parts.logger.warn('Checkpoints of logs can not be written yet.', {
        path: parent.path,
        error: error.message,
      })
    }
  }

  removeLater(parent: LogDirectory, path: string): void {
    if (this.#removals.has(path)) return
    const { unlinks, logger } = this.#parts
    const removal = this.#saveForgotten(parent)
      .then(() =>
        this.#retries.run(async () => {
          if (this.#unsynced.has(path)) await parent.syncNames()
          this.#unsynced.delete(path)
          await unlinks.run(() => this.#removeDirectory(path))
        }),
      )
      .catch((error: unknown) => {
        const fields = { path, error: String(error) }
        logger.warn('A deleted log can not be removed yet.', fields)
      })
      .finally(() => this.#removals.delete(path))
    this.#removals.set(path, removal)
  }

  /**
   * Removes the files one by one, because removing a whole directory at once stalls other I/O.
   * Entries that are not part of a log are kept, in a directory whose name ends in `-stray`.
   */
  async #removeDirectory(path: string): Promise<void> {
    const { disk, logger } = this.#parts
    if (!disk.exists(path)) return
    const entries = disk.list(path)
    try {
      for (const entry of entries) {
        if (!isForeignEntry(entry)) await disk.remove(`${path}/${entry.name}`, { isGradual: true })
      }
    } catch (error) {
      if (!(error instanceof StorageError)) throw error // what is left goes with the directory
    }
    const evidence = entries.find(isForeignEntry)?.name
    if (evidence === undefined) return disk.removeDirectory(path)
    const kept = path.replace(/-delete$/, '-stray')
    disk.rename(path, kept)
    logger.warn('Keeping files that were stored in a deleted log but are not part of it', {
      event: 'log.foreign_files_kept',
      path: kept,
      evidence,
    })
  }

  /** Resolves when nothing is under way. */
  async close(): Promise<void> {
    this.#retries.stop()
    await Promise.allSettled(this.#renames.values())
    await Promise.all(this.#removals.values())
  }
}

/** The next log may differ in letter case only, which some disks ignore. */
const keyOf = (name: string): string => name.toLowerCase()

/** What is left of a log's name when it is taken out: a long topic loses its end. */
export function awayStem(name: string): string {
  const dash = name.lastIndexOf('-')
  const partition = name.slice(dash)
  return name.slice(0, Math.min(dash, STEM_LENGTH_MAX - partition.length)) + partition
}
