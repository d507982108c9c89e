/**
 * Handles shortages of disk space and file descriptors, which are temporary. Most operations fail
 * and leave the log unchanged. An operation that cannot be abandoned halfway, such as a truncation,
 * repeats the failed step until the shortage ends. A failed fsync is never repeated.
 */
import { Backoff } from '../../base/backoff.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { Disk } from '../../base/disk.ts'
import { isShortage, StorageError, shortageOf } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { Pauses } from '../../base/pauses.ts'

const RETRY_MS = 20
const RETRY_MAX_MS = 1000

interface RetryDeps {
  readonly clock: Clock
  readonly logger: Logger
  /** Releases reserved disk space. Returns true if the step can be repeated immediately. */
  freeSpace?(): boolean
}

export class ShortageRetries {
  readonly #deps: RetryDeps
  /** Created on first use, because a node may have thousands of idle logs. */
  #pauses: Pauses | undefined
  #isStopped = false

  constructor(deps: RetryDeps) {
    this.#deps = deps
  }

  /**
   * Runs an idempotent step until it succeeds. Rejects with any error other than a shortage, and
   * with the shortage itself after `stop`.
   */
  async run<T>(step: () => T | Promise<T>): Promise<T> {
    const { logger } = this.#deps
    let backoff: Backoff | undefined
    for (;;) {
      try {
        const result = await step()
        if (backoff !== undefined) {
          logger.info('Storage operation resumed', { event: 'storage.shortage_ended' })
        }
        return result
      } catch (error) {
        if (!isShortage(error) || this.#isStopped) throw error
        if (error.code === 'ENOSPC' && this.#deps.freeSpace?.() === true) continue
        if (backoff === undefined) {
          logger.warn(`Storage operation is waiting for ${shortageOf(error)}`, {
            event: 'storage.shortage_wait',
            error: error.message,
          })
        }
        backoff ??= new Backoff(RETRY_MS, RETRY_MAX_MS)
        this.#pauses ??= new Pauses()
        await this.#pauses.sleep(this.#deps.clock, backoff.next())
        if (this.#isStopped) throw error
      }
    }
  }

  /** Makes waiting steps reject, so that a shortage cannot block a shutdown or a deletion. */
  stop(): void {
    this.#isStopped = true
    this.#pauses?.wakeAll()
  }
}

const POLL_MS = 100
/**
 * The free space at which appends resume. It exceeds the combined reserves of the metadata log and
 * the checkpoints.
 */
const RESUME_BYTES = 1024 * 1024
/** On a very small disk, appends resume once this fraction of it is free. */
const RESUME_SHARE_MAX = 1 / 32

/** The fraction of the reserve that recovery leaves for the writes that delete records. */
const KEPT_FOR_DELETIONS = 1 / 2

interface ReservedSpace {
  giveUp(kept: number): boolean
}

/** Runs a step of recovery, with reserved space if it needs any. Rejects with StorageError. */
export function withRecoverySpace<T>(
  { gate }: { readonly gate?: FullDiskGate },
  run: () => Promise<T>,
): Promise<T> {
  return gate === undefined ? run() : gate.withFreedSpace(run, KEPT_FOR_DELETIONS)
}

/**
 * Blocks appends to the partitions of a log directory from the first ENOSPC until space is free
 * again. Otherwise producers would consume the reserved space as soon as it is released, and
 * nothing would be left for the metadata change or checkpoint that frees the disk.
 */
export class FullDiskGate {
  isFull = false
  readonly #disk: Disk
  readonly #clock: Clock
  readonly #path: string
  readonly #reserve: ReservedSpace
  #timer: Timer | undefined
  #keepers = 0
  #isClosed = false

  constructor(
    deps: { readonly disk: Disk; readonly clock: Clock },
    path: string,
    reserve: ReservedSpace,
  ) {
    this.#reserve = reserve
    this.#disk = deps.disk
    this.#clock = deps.clock
    this.#path = path
  }

  /**
   * Runs `run`, retrying with reserved space while the disk is full. Leaves the fraction `kept` of
   * the reserve untouched. Rejects with StorageError.
   */
  async withFreedSpace<T>(run: () => Promise<T>, kept = 0): Promise<T> {
    for (;;) {
      try {
        return await run()
      } catch (error) {
        if (!isShortage(error) || error.code !== 'ENOSPC') throw error
        this.onFull()
        if (!this.#reserve.giveUp(kept)) throw error
      }
    }
  }

  /** Blocks appends during `run`, so that they cannot take the space that it frees for itself. */
  async keepClosed(run: () => Promise<void>): Promise<void> {
    this.onFull()
    this.#keepers++
    try {
      await run()
    } finally {
      this.#keepers--
    }
  }

  onFull(): void {
    if (this.isFull || this.#isClosed) return
    this.isFull = true
    void this.#poll()
  }

  async #poll(): Promise<void> {
    if (this.#keepers === 0 && (await this.#hasSpace()) && this.#keepers === 0) this.isFull = false
    else if (!this.#isClosed) this.#timer = this.#clock.after(POLL_MS, () => void this.#poll())
  }

  async #hasSpace(): Promise<boolean> {
    try {
      const { sizeBytes, freeBytes, writableBytes = freeBytes } = await this.#disk.space(this.#path)
      return writableBytes >= Math.min(RESUME_BYTES, sizeBytes * RESUME_SHARE_MAX)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      return true // The next write will show whether there is space.
    }
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }
}

/** For a `catch` whose StorageError is reported elsewhere, or leads to a retry. */
export function ignoreStorageError(error: unknown): void {
  if (!(error instanceof StorageError)) throw error
}
