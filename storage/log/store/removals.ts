/**
 * Deletes and quarantines logs. The directory is renamed first, so that a log with the same name
 * can be created. Its files are then deleted in the background, or kept with the suffix `-stray`.
 *
 * Invariants: operations on one name are serialized, and a directory is renamed only when no I/O is
 * in flight in it. While the checkpoints may still list a removed log, evidence of the removal
 * stays on disk; otherwise startup would report it as missing (found-logs.ts).
 */

import { parentOf } from '../../../base/directories.ts'
import { isShortage, StorageError } from '../../../base/errors.ts'
import { finish } from '../../../base/slices.ts'
import { Slots } from '../concurrency.ts'
import { LOG_STARTS, renderOffsets, writeChecked } from '../files/checkpoints.ts'
import { isForeignEntry, removedStem } from '../files/names.ts'
import type { PartitionLog } from '../partition-log.ts'
import { ignoreStorageError, ShortageRetries } from '../shortage.ts'
import { foreignEvidenceIn } from './foreign-files.ts'
import type { LogDirectory, StoreContext } from './log-directory.ts'

export const REMOVED = /\.[0-9a-f]{32}-delete$/
export const QUARANTINED = /\.[0-9a-f]{32}-stray$/

/** Deleting an old log can take minutes. The next startup removes what a shutdown has left. */
export const CLOSE_WITHIN_MS = 2000

export interface RemovalDeps extends StoreContext {
  /** Waits for the log's I/O to end, since it could otherwise touch a new log at the same path. */
  leave(name: string, log: PartitionLog | undefined): Promise<void>
}

export class Removals {
  readonly #deps: RemovalDeps
  /** Renames in flight, keyed by `keyOf(name)`. */
  readonly #renames = new Map<string, Promise<void>>()
  /** Directory deletions in flight, keyed by path. */
  readonly #removals = new Map<string, Promise<void>>()
  /** Deletes one log at a time. That can take minutes, so open logs do not use this queue. */
  readonly #unlinks = new Slots(1)
  readonly #retries: ShortageRetries
  /** Renamed directories whose rename could not be fsynced for lack of space or descriptors. */
  readonly #unsynced = new Set<string>()
  /** The monotonic time from which no more files are removed. */
  #stopAtMs = Number.POSITIVE_INFINITY

  constructor(deps: RemovalDeps) {
    this.#retries = new ShortageRetries(deps)
    this.#deps = deps
  }

  /** Lists the directories with this suffix that an earlier process left. */
  leftovers(suffix: RegExp): { parent: LogDirectory; path: string; stem: string }[] {
    return this.#deps.directories.flatMap((parent) =>
      this.#deps.disk.list(parent.path).flatMap(({ name, isDirectory }) => {
        if (!isDirectory || !suffix.test(name)) return []
        return { parent, path: `${parent.path}/${name}`, stem: name.replace(suffix, '') }
      }),
    )
  }

  /** Resolves when the name is free. */
  async settled(name: string): Promise<void> {
    await this.#renames.get(keyOf(name))
  }

  /**
   * Deletes a log, or quarantines it if `how.keeps` is set. `log` is undefined if the log is not
   * open. The log is looked for in `how.parent` if that is given, and otherwise in all log
   * directories. Rejects with StorageError.
   */
  removeLog(
    name: string,
    log: PartitionLog | undefined,
    how: { readonly keeps: boolean; readonly parent?: LogDirectory },
  ): Promise<void> {
    const key = keyOf(name)
    const before = this.#renames.get(key) ?? Promise.resolve()
    const renaming = before
      .then(async () => {
        await this.#deps.leave(name, log)
        const parent = how.parent ?? this.#parentOf(name, log)
        if (parent === undefined) return
        await (how.keeps ? parent.journal.detach(name) : parent.journal.discard(name))
        if (log !== undefined) parent.logCount--
        const startOffset = log?.logStartOffset ?? parent.logStarts.get(name) ?? 0
        parent.forget(name)
        // Update the checkpoints before quarantining. A `-stray` directory is kept indefinitely, so
        // unlike a `-delete` directory it does not show that a listed log was just removed.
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
    const { disk, directories } = this.#deps
    // List the directory: on a case-insensitive disk, `exists` could match another topic's log.
    // Mutation test: case-insensitive-removal
    const isIn = (path: string) => disk.list(path).some((entry) => entry.name === name)
    return directories.find((parent) => {
      if (log !== undefined) return parentOf(log.directory) === parent.path
      return isIn(parent.path) && foreignEvidenceIn(disk, parent, name) === undefined
    })
  }

  /**
   * Saves the log start offset in a quarantined log's directory, so that `odradek topic append`
   * skips the deleted records.
   */
  async #saveLogStart(path: string, name: string, offset: number): Promise<void> {
    const { disk, logger } = this.#deps
    try {
      const text = finish(renderOffsets(new Map([[name, offset]])))
      await writeChecked(disk, `${path}/${LOG_STARTS}`, text)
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
    const { disk, random } = this.#deps
    const id = random.bytes(16).toString('hex')
    const away = `${parent.path}/${removedStem(name)}.${id}-${suffix}`
    await parent.withFreedSpace(async () => disk.rename(`${parent.path}/${name}`, away))
    try {
      await parent.syncNames()
    } catch (error) {
      if (!isShortage(error) || suffix !== 'delete') throw error
      this.#unsynced.add(away)
    }
    return away
  }

  /**
   * Saves the checkpoints without the removed logs. An error is only logged, because the deletion
   * has to proceed in order to free disk space.
   */
  async #saveForgotten(parent: LogDirectory): Promise<void> {
    try {
      await parent.saveForgotten()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#deps.logger.warn('Failed to remove a log from the checkpoints', {
        event: 'log.checkpoint_cleanup_failed',
        path: parent.path,
        error: error.message,
      })
    }
  }

  removeLater(parent: LogDirectory, path: string): void {
    if (this.#removals.has(path)) return
    const { logger } = this.#deps
    const removal = this.#saveForgotten(parent)
      .then(() =>
        this.#retries.run(async () => {
          if (this.#unsynced.has(path)) await parent.syncNames()
          this.#unsynced.delete(path)
          await this.#unlinks.run(() => this.#removeDirectory(path))
        }),
      )
      .catch((error: unknown) => {
        const fields = { path, error: String(error) }
        logger.warn('Failed to remove the files of a deleted log', {
          event: 'log.removal_failed',
          ...fields,
        })
      })
      .finally(() => this.#removals.delete(path))
    this.#removals.set(path, removal)
  }

  /**
   * Removes the files one by one, because removing a whole directory at once stalls other I/O.
   * Entries that are not part of a log are kept, in a directory whose name ends in `-stray`.
   */
  async #removeDirectory(path: string): Promise<void> {
    const { disk, logger, clock } = this.#deps
    const isStopped = () => clock.monotonicMs() >= this.#stopAtMs
    if (isStopped() || !disk.exists(path)) return
    const entries = await disk.listAsync(path)
    let evidence: string | undefined
    for (const entry of entries) {
      if (isStopped()) return
      if (isForeignEntry(entry)) evidence ??= entry.name
      // A file that remains is removed with the directory.
      else await disk.remove(`${path}/${entry.name}`, { isGradual: true }).catch(ignoreStorageError)
    }
    if (evidence === undefined) return disk.removeDirectory(path)
    const kept = path.replace(/-delete$/, '-stray')
    disk.rename(path, kept)
    logger.warn('Keeping files that were stored in a deleted log but are not part of it', {
      event: 'log.foreign_files_kept',
      path: kept,
      evidence,
    })
  }

  /** Resolves when no rename or deletion is in flight. */
  async close(): Promise<void> {
    this.#retries.stop()
    this.#stopAtMs = this.#deps.clock.monotonicMs() + CLOSE_WITHIN_MS
    await Promise.allSettled(this.#renames.values())
    await Promise.all(this.#removals.values())
  }
}

/** The key ignores case, because on a case-insensitive disk such names share a directory. */
const keyOf = (name: string): string => name.toLowerCase()
