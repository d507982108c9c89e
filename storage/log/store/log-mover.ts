/**
 * Replaces a log with its copy in another log directory. The steps, each durable before the next:
 *
 * 1. The log is closed and leaves the journal, so its segments are complete by themselves.
 * 2. The copy is completed, and the target's checkpoints get the log's offsets.
 * 3. The copy takes the log's name, and is opened and checked.
 * 4. The original is renamed for deletion.
 *
 * Kafka instead builds a second log that fetches from the first. Every truncation, repair and
 * recovery would then have to handle both logs.
 *
 * Invariant: no record is appended while both directories may have the log's name. After a crash,
 * startup therefore finds one complete log, or two equal ones (see `newestCopies`).
 */
import { StorageError } from '../../../base/errors.ts'
import { removedStem } from '../files/names.ts'
import type { PartitionLog } from '../partition-log.ts'
import { FutureLog } from './future-log.ts'
import { directoryOf, type LogDirectory } from './log-directory.ts'
import type { ListedLog, LogOpener, LogOpenerDeps } from './log-opener.ts'
import { nameOf, occupied } from './log-paths.ts'
import type { Removals } from './removals.ts'

export interface LogMoverDeps extends LogOpenerDeps {
  readonly removals: Removals
  readonly opener: LogOpener
  /** Takes the log out of the store, and waits for its compaction to end. */
  withdraw(log: PartitionLog): Promise<void>
}

export class LogMover {
  readonly #deps: LogMoverDeps
  readonly #futures = new Map<PartitionLog, FutureLog>()

  constructor(deps: LogMoverDeps) {
    this.#deps = deps
  }

  /** Compaction skips a log that is being copied, because the copy would have to start again. */
  isMoving(log: PartitionLog): boolean {
    return this.#futures.has(log)
  }

  /** Starts a move to the log directory `path`. Every move must be ended with `end`. */
  begin(log: PartitionLog, path: string): FutureLog {
    const future = new FutureLog(this.#deps, log, this.#unusedPath(path, log, 'future'))
    this.#futures.set(log, future)
    return future
  }

  /** Deletes the copy, unless it has replaced the log. */
  end(log: PartitionLog): void {
    const { directory } = this.#futures.get(log)!
    this.#futures.delete(log)
    this.#deps.removals.removeLater(this.#parentOf(directory), directory)
  }

  /**
   * Closes the log, which nothing may use any more, and puts its copy into the store. Rejects with
   * StorageError. The store then has the original, perhaps reopened, or, if that is not safe, a
   * failed log.
   */
  async switchOver(log: PartitionLog, highWatermark: number): Promise<void> {
    const { opener } = this.#deps
    const future = this.#futures.get(log)!
    const source = this.#parentOf(log.directory)
    const original = listedIn(source, log)
    // Records that are only in memory could not be read from a closed log, so it stays open.
    log.writer.storeDeferred()
    let canReopen = false
    try {
      await this.#close(log, source, 'move')
      this.#copyOffsets(log, source, source, highWatermark)
      canReopen = true
      await this.#prepare(log, future, highWatermark)
      canReopen = false
      const moved = await this.#commit(log, future, () => {
        canReopen = true
      })
      this.#deps.adopt(moved)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      if (canReopen) await opener.reopen(original)
      else opener.fail(original, error)
      throw error
    }
  }

  /** Closes a log, which nothing may use any more, and opens it again in its place. */
  async reopen(log: PartitionLog, highWatermark: number): Promise<void> {
    const source = this.#parentOf(log.directory)
    try {
      await this.#close(log, source)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return this.#deps.opener.fail(listedIn(source, log), error)
    }
    this.#copyOffsets(log, source, source, highWatermark)
    await this.#deps.opener.reopen(listedIn(source, log))
  }

  async #close(log: PartitionLog, source: LogDirectory, reason?: 'move'): Promise<void> {
    await this.#deps.withdraw(log)
    if (reason === 'move') log.appendTimes.requireSave()
    try {
      await log.close()
    } catch (error) {
      // A full disk is a common reason for a move. Recovery rebuilds what could not be saved.
      if (!(error instanceof StorageError) || log.isFailed) throw error
    }
    await source.journal.detach(nameOf(log))
    if (log.isFailed) throw log.work.failure
  }

  async #prepare(log: PartitionLog, future: FutureLog, highWatermark: number): Promise<void> {
    const { disk, removals } = this.#deps
    const name = nameOf(log)
    const target = this.#parentOf(future.directory)
    await future.complete()
    await removals.settled(name)
    if (disk.exists(`${target.path}/${name}`)) throw occupied(disk, `${target.path}/${name}`)
    await target.admit(name)
    this.#copyOffsets(log, this.#parentOf(log.directory), target, highWatermark)
    try {
      await target.save()
    } catch (error) {
      target.forget(name)
      throw error
    }
  }

  /** Runs steps 3 and 4. After a failure, calls `onUndone` if only the original has the name. */
  async #commit(log: PartitionLog, future: FutureLog, onUndone: () => void): Promise<PartitionLog> {
    const { disk, removals } = this.#deps
    const name = nameOf(log)
    const source = this.#parentOf(log.directory)
    const target = this.#parentOf(future.directory)
    const path = `${target.path}/${name}`
    const away = this.#unusedPath(source.path, log, 'delete')
    let moved: PartitionLog | undefined
    try {
      disk.rename(future.directory, path)
      await target.syncNames()
      moved = await this.#deps.open(listedIn(target, log), log.config, { isRetry: false })
      checkEqual(log, moved)
      await source.withFreedSpace(async () => disk.rename(log.directory, away))
    } catch (error) {
      moved?.abandon()
      await moved?.work.settled()
      if (disk.exists(path)) {
        await target.withFreedSpace(async () => disk.rename(path, future.directory))
        await target.withFreedSpace(() => target.syncNames())
      }
      target.forget(name)
      onUndone()
      throw error
    }
    try {
      await source.withFreedSpace(() => source.syncNames())
    } catch (error) {
      moved.abandon()
      throw error
    }
    source.forget(name)
    removals.removeLater(source, away)
    return moved
  }

  #copyOffsets(log: PartitionLog, from: LogDirectory, to: LogDirectory, watermark: number): void {
    const name = nameOf(log)
    if (log.upkeep.isDirectoryDurable || to !== from)
      to.recoveryPoints.set(name, log.upkeep.recoveryPoint)
    if (log.logStartOffset > 0) to.logStarts.set(name, log.logStartOffset)
    to.watermarks.set(name, Math.min(watermark, log.acceptedOffset))
    const cleanedTo = from.cleaned.get(name)
    if (cleanedTo !== undefined) to.cleaned.set(name, cleanedTo)
  }

  #unusedPath(parent: string, log: PartitionLog, suffix: 'future' | 'delete'): string {
    const id = this.#deps.random.bytes(16).toString('hex')
    return `${parent}/${removedStem(nameOf(log))}.${id}-${suffix}`
  }

  #parentOf(directory: string): LogDirectory {
    return directoryOf(this.#deps.directories, directory)
  }
}

function listedIn({ path }: LogDirectory, { topic, partition }: PartitionLog): ListedLog {
  return { topic, partition, parent: path, topicId: undefined }
}

function checkEqual(original: PartitionLog, copy: PartitionLog): void {
  const isEqual =
    copy.logStartOffset === original.logStartOffset && copy.logEndOffset === original.acceptedOffset
  if (isEqual && copy.integrity.doubts.length === 0) return
  const reason = 'the copy is corrupt or does not have the same offsets as the original'
  throw new StorageError('UNKNOWN', copy.directory, { text: 'verify' }, { reason })
}
