/**
 * One of a node's log directories: the lock on it, what its checkpoints hold, and syncs of its
 * names that many callers share.
 *
 * Invariant: while it is open no other process has it.
 */
import type { Clock } from '../base/clock.ts'
import { makeDurably, parentOf } from '../base/directories.ts'
import type { Disk, DiskLock } from '../base/disk.ts'
import { isShortage, UserError } from '../base/errors.ts'
import type { Logger } from '../base/logger.ts'
import { SharedWork } from './background.ts'
import {
  CheckpointTable,
  CLEAN_SHUTDOWN,
  CLEANED,
  EXPIRY_TIME,
  LAST_RUN,
  LOG_STARTS,
  RECOVERY_POINTS,
  readChecked,
  WATERMARKS,
  writeChecked,
} from './checkpoints.ts'
import { Reserve } from './reserve.ts'
import { FullDiskGate } from './shortage.ts'

const LOCK = '.lock'
/** A checkpoint and its sum are a few blocks each, and what they replace goes at once. */
const RESERVE = { prefix: '.reserve-', pieces: 4 }

/** Made with the first checkpoint of a build that saves starts first: older ones did not. */
const STARTS_KEPT = 'log-starts-kept'
const KEPT = Buffer.from('1\n')

interface DirectoryParts {
  readonly disk: Disk
  readonly clock: Clock
  readonly logger: Logger
}

export class LogDirectory {
  readonly path: string
  /** The last process that had it stopped in order. */
  readonly isClean: boolean
  /** A node has run with it. */
  readonly hasRun: boolean
  /** As it was saved last: by which records expire. */
  expiryTimeMs: number | undefined = undefined
  /** Its disk takes `Orders` and `orders` for one name, as a Mac's does. */
  readonly ignoresCase: boolean
  readonly recoveryPoints: CheckpointTable
  readonly logStarts: CheckpointTable
  readonly watermarks: CheckpointTable
  /** Below it, a log has been compacted. */
  readonly cleaned: CheckpointTable
  /** Out of the tables, perhaps still in the files. */
  readonly #forgotten = new Set<string>()
  /** Open logs in it. */
  logCount = 0
  readonly gate: FullDiskGate
  readonly #names: SharedWork
  readonly #startsKept: SharedWork
  readonly #disk: Disk
  readonly #lock: DiskLock
  readonly #reserve: Reserve

  /** No log here has lost a segment before its later start was durable. */
  areStartsKept: boolean

  private constructor(parts: DirectoryParts, path: string, lock: DiskLock, isClean: boolean) {
    const { disk } = parts
    this.#disk = disk
    this.#reserve = new Reserve({ ...parts, directory: path, ...RESERVE })
    this.gate = new FullDiskGate(parts, path)
    this.#lock = lock
    this.#names = new SharedWork(() => disk.syncDirectory(path))
    this.#startsKept = new SharedWork(async () => {
      await this.withRoom(() => disk.replaceFile(`${path}/${STARTS_KEPT}`, KEPT))
      this.areStartsKept = true
    })
    this.path = path
    this.isClean = isClean
    const time = readChecked(disk, `${path}/${EXPIRY_TIME}`)
    if (time?.isIntact) this.expiryTimeMs = Number(time.text)
    this.areStartsKept = disk.exists(`${path}/${STARTS_KEPT}`)
    // On a full disk the lock is a dangling symbolic link, which `exists` does not find.
    this.ignoresCase = [LOCK, RECOVERY_POINTS].some((name) =>
      disk.exists(`${path}/${name.toUpperCase()}`),
    )
    const hasRun = disk.exists(`${path}/${LAST_RUN}`)
    this.hasRun = hasRun
    this.recoveryPoints = new CheckpointTable(disk, `${path}/${RECOVERY_POINTS}`, hasRun)
    this.logStarts = new CheckpointTable(disk, `${path}/${LOG_STARTS}`)
    this.watermarks = new CheckpointTable(disk, `${path}/${WATERMARKS}`)
    this.cleaned = new CheckpointTable(disk, `${path}/${CLEANED}`)
  }

  /** Made when missing. UserError when another process has it, StorageError. */
  static async claim(path: string, parts: DirectoryParts): Promise<LogDirectory> {
    const { disk } = parts
    await makeDurably(disk, path)
    const lock = disk.lock(`${path}/${LOCK}`)
    if (lock === undefined) {
      throw new UserError(
        `${path} is in use by another node: stop that one, or set log.dirs to another directory`,
      )
    }
    try {
      const mark = `${path}/${CLEAN_SHUTDOWN}`
      const isClean = disk.exists(mark)
      if (isClean) await disk.remove(mark)
      // Also what a process before this one has made here, and could not make durable.
      await disk.syncDirectory(path)
      return new LogDirectory(parts, path, lock, isClean)
    } catch (error) {
      lock.release()
      throw error
    }
  }

  /** Once more, with room that was kept, while the device is full. Rejects with StorageError. */
  async withRoom<T>(run: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await run()
      } catch (error) {
        if (!isShortage(error) || error.code !== 'ENOSPC') throw error
        this.gate.onFull()
        if (!this.#reserve.giveUp()) throw error
      }
    }
  }

  holds(directory: string): boolean {
    return parentOf(directory) === this.path
  }

  /** Resolves when the names in the directory last, as they were at the call. */
  syncNames(): Promise<void> {
    return this.#names.request()
  }

  /** The checkpoints that were damaged or missing. */
  damagedTables(): CheckpointTable[] {
    return this.#tables.filter(({ wasIntact }) => !wasIntact)
  }

  /** What a start takes from the checkpoints for a log; -1: not known. */
  recoveryPointOf(name: string): number {
    return this.recoveryPoints.wasIntact ? (this.recoveryPoints.get(name) ?? 0) : -1
  }

  /** A sync has reached the log: it lasts, with the id of its topic. Undefined: not known. */
  wasSynced(name: string): boolean | undefined {
    const { recoveryPoints } = this
    return recoveryPoints.wasIntact ? recoveryPoints.get(name) !== undefined : undefined
  }

  /**
   * Logs that have had durable records here, as far as that is known. Undefined: no checkpoint that
   * would name them is intact.
   */
  get rememberedLogs(): string[] | undefined {
    const { recoveryPoints, watermarks } = this
    if (recoveryPoints.wasIntact) return [...recoveryPoints.names()]
    const named = [...watermarks.names()]
    if (!watermarks.wasIntact || named.length === 0) return undefined
    return named.filter((name) => watermarks.get(name)! > 0)
  }

  get #tables(): readonly CheckpointTable[] {
    return [this.cleaned, this.logStarts, this.watermarks, this.recoveryPoints]
  }

  /** All that is set becomes durable; the recovery points last. Rejects with StorageError. */
  async save(): Promise<void> {
    const forgotten = [...this.#forgotten]
    for (const table of this.#tables) await this.withRoom(() => table.save())
    for (const name of forgotten) this.#forgotten.delete(name)
    if (!this.areStartsKept) await this.#startsKept.request()
  }

  /** Resolves when no durable checkpoint of a log is above `offset`. */
  async lower(name: string, offset: number): Promise<void> {
    for (const table of this.#tables) await this.withRoom(() => table.lower(name, offset))
  }

  /** Resolves when it is durable that a log has no records, and begins at `offset`. */
  async restart(name: string, offset: number): Promise<void> {
    this.cleaned.delete(name)
    this.logStarts.set(name, offset)
    this.recoveryPoints.set(name, offset)
    for (const table of [this.cleaned, this.logStarts, this.recoveryPoints]) {
      await this.withRoom(() => table.save())
    }
  }

  /** Rejects with StorageError. */
  async saveExpiryTime(expiryTimeMs: number): Promise<void> {
    const path = `${this.path}/${EXPIRY_TIME}`
    await this.withRoom(() => writeChecked(this.#disk, path, String(expiryTimeMs)))
    this.expiryTimeMs = expiryTimeMs
  }

  /** Before a log is made: the checkpoints on disk have no row of an earlier one of this name. */
  async admit(name: string): Promise<void> {
    if (this.#forgotten.has(name)) await this.save()
  }

  /** Resolves when the checkpoints on disk name no log that was forgotten before the call. */
  async saveForgotten(): Promise<void> {
    if (this.#forgotten.size > 0) await this.save()
  }

  /** In a checkpoint. */
  names(): Set<string> {
    return new Set(this.#tables.flatMap((table) => [...table.names()]))
  }

  forget(name: string): void {
    for (const table of this.#tables) table.delete(name)
    this.#forgotten.add(name)
  }

  /** The next start need not look for unfinished writes. */
  async markClean(): Promise<void> {
    const mark = `${this.path}/${CLEAN_SHUTDOWN}`
    await this.#disk.replaceFile(mark, Buffer.from('{"version":0}\n'))
  }

  async release(): Promise<void> {
    this.gate.close()
    await this.#reserve.close()
    this.#lock.release()
  }
}
