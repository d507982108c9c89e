/**
 * Removes the logs that were never synced, and remembers how many bytes each of them had. A log
 * whose topic ID file was destroyed before a checkpoint listed it looks the same, so its
 * replacement is reported to the controller as possibly incomplete.
 *
 * Invariant: the sizes are durable before a log is removed, and stay on disk until that report has
 * been accepted. Otherwise a second crash would hide the loss.
 */

import type { Disk } from '../../../base/disk.ts'
import { isShortage, StorageError } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'
import { type Offsets, parseOffsets, renderOffsets } from '../files/checkpoints.ts'
import { readOrGarbage } from '../files/unreadable.ts'
import { ignoreStorageError } from '../shortage.ts'
import { bytesOfRecords } from './found-logs.ts'
import type { LogDirectory } from './log-directory.ts'
import type { ListedLog } from './log-opener.ts'
import { nameOf } from './log-paths.ts'
import type { Removals } from './removals.ts'

const DROPPED_LOGS = 'dropped-logs'

export interface DroppedLogsDeps {
  readonly disk: Disk
  readonly logger: Logger
  readonly directories: readonly LogDirectory[]
  readonly removals: Removals
}

export class DroppedLogs {
  readonly #deps: DroppedLogsDeps
  readonly #bytes: Offsets = new Map()
  /** A stored list was corrupt, so any log may have been on it. */
  #isListLost = false

  constructor(deps: DroppedLogsDeps) {
    this.#deps = deps
  }

  /** The number of bytes that a removed log of this name had. */
  bytesOf(name: string): number {
    return this.#bytes.get(name) ?? (this.#isListLost ? 1 : 0)
  }

  /** Reads the stored sizes, adds those of `logs`, and removes these logs. */
  async drop(logs: readonly ListedLog[]): Promise<void> {
    const { disk, logger, directories } = this.#deps
    for (const parent of directories) {
      const text = readOrGarbage(disk, pathIn(parent))?.toString('utf8')
      const stored = text === undefined ? [] : parseOffsets(text)
      if (stored === undefined) this.#isListLost = true
      for (const [name, bytes] of stored ?? []) this.#bytes.set(name, bytes)
      const own = logs.filter((log) => log.parent === parent.path)
      if (this.#measure(own) && stored !== undefined) await this.#save(parent)
      await Promise.all(own.map((log) => this.#remove(parent, nameOf(log))))
    }
    if (logs.length === 0) return
    const message = 'Recreating new logs that had no durable records before a power loss'
    logger.info(message, { event: 'log.unsynced_recreated', partitions: logs.length })
  }

  /** Returns true if any of the logs has records. */
  #measure(logs: readonly ListedLog[]): boolean {
    let hasRecords = false
    for (const log of logs) {
      const bytes = sizeOrDoubt(this.#deps.disk, `${log.parent}/${nameOf(log)}`)
      if (bytes === 0) continue
      this.#bytes.set(nameOf(log), bytes)
      hasRecords = true
    }
    return hasRecords
  }

  async #save(parent: LogDirectory): Promise<void> {
    const text = Buffer.from(renderOffsets(this.#bytes))
    try {
      await parent.withFreedSpace(() => this.#deps.disk.replaceFile(pathIn(parent), text))
    } catch (error) {
      // A full disk must not prevent a start. This run still reports the logs.
      if (!isShortage(error)) throw error
    }
  }

  async #remove(parent: LogDirectory, name: string): Promise<void> {
    try {
      await this.#deps.removals.removeLog(name, undefined, { keeps: false, parent })
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#deps.logger.error('Failed to remove a log that has no topic ID', {
        event: 'log.unsynced_removal_failed',
        name,
        error: error.message,
      })
    }
  }

  /**
   * Removes the stored lists, once the controller has accepted the report. If that fails, the next
   * startup reports the logs again.
   */
  async forget(): Promise<void> {
    const { disk, directories } = this.#deps
    this.#bytes.clear()
    this.#isListLost = false
    for (const path of directories.map(pathIn)) {
      if (disk.exists(path)) await disk.remove(path).catch(ignoreStorageError)
    }
  }
}

const pathIn = (parent: LogDirectory): string => `${parent.path}/${DROPPED_LOGS}`

/** The size of a log's segments, or 1 if they cannot be read and so may have had records. */
function sizeOrDoubt(disk: Disk, directory: string): number {
  try {
    return bytesOfRecords(disk, directory)
  } catch (error) {
    if (!(error instanceof StorageError)) throw error
    return 1
  }
}
