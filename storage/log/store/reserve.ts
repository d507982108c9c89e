/**
 * Reserves disk space for small writes that must succeed on a full disk, such as the record of a
 * topic deletion or the checkpoint that allows segments to be deleted. The reserve is a set of
 * small files ("pieces"). One piece is released for each write that finds the disk full, and is
 * recreated when there is space.
 *
 * Invariants: a piece is released synchronously, so nothing else takes the space before the write
 * is retried. Releasing needs no disk space: an empty file is renamed over the piece, and that file
 * is later renamed over the next piece. Only btrfs may reject that; the piece is then deleted in
 * the background, for a later attempt of the write. Storage errors never cause a call to reject.
 */
import { assert } from '../../../base/assert.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import { parentOf } from '../../../base/directories.ts'
import type { Disk } from '../../../base/disk.ts'
import { isShortage, StorageError } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'

export interface ReserveOptions {
  readonly disk: Disk
  readonly clock: Clock
  readonly logger: Logger
  readonly directory: string
  /** File name prefix, for a reserve that shares its directory with other files. */
  readonly prefix?: string
  /** Number of pieces. Defaults to `RESERVE_PIECES`. */
  readonly pieces?: number
}

export const RESERVE_PIECES = 8
/** Large enough to span a few blocks on any file system. */
export const RESERVE_PIECE_BYTES = 32_768
const EMPTY = 'empty'
const FIRST_FILL_MS = 1000
const FILL_MS = 10_000
/** The reserve is refilled only with this much free space, so it never takes the last bytes. */
const SPARE_BYTES = 4 * RESERVE_PIECES * RESERVE_PIECE_BYTES

export class Reserve {
  readonly #options: ReserveOptions
  readonly #prefix: string
  readonly #most: number
  readonly #pieces: string[] = []
  /** Path of the empty file that is renamed over the next piece to release it. */
  #empty: string | undefined
  #timer: Timer | undefined
  #filling: Promise<void> = Promise.resolve()
  #isClosed = false

  /** Adopts the pieces that a previous process left. */
  constructor(options: ReserveOptions) {
    this.#options = options
    this.#prefix = options.prefix ?? ''
    this.#most = options.pieces ?? RESERVE_PIECES
    const { disk, directory } = options
    this.#attempt('scan', () => {
      if (!disk.exists(directory)) return
      for (const { name, isDirectory } of disk.list(directory)) {
        if (isDirectory || !name.startsWith(this.#prefix)) continue
        const path = `${directory}/${name}`
        const size = disk.sizeOf(path)
        if (size === 0) this.#empty = path
        else if (size === RESERVE_PIECE_BYTES && name !== this.#prefix + EMPTY)
          this.#pieces.push(path)
      }
    })
    this.#fillLater(FIRST_FILL_MS)
  }

  get pieceCount(): number {
    return this.#pieces.length
  }

  /** Releases one piece, unless only the fraction `kept` is left. Returns true if it did. */
  giveUp(kept = 0): boolean {
    if (this.#pieces.length <= kept * this.#most) return false
    const empty = this.#empty
    const piece = this.#pieces.at(-1)
    if (empty === undefined || piece === undefined) return false
    return this.#attempt('release', () => {
      this.#replaceLastPiece(piece, empty)
      this.#pieces.pop()
      this.#empty = piece
      const left = this.#pieces.length
      this.#options.logger.warn('Disk is full; releasing reserved space', {
        event: 'storage.reserve_released',
        directory: this.#options.directory,
        left,
      })
    })
  }

  #replaceLastPiece(piece: string, empty: string): void {
    const { disk } = this.#options
    try {
      disk.rename(empty, piece)
    } catch (error) {
      if (isShortage(error)) {
        this.#pieces.pop()
        disk.remove(piece).catch((cause: unknown) => this.#logFailure('release', cause))
      }
      throw error
    }
  }

  #fillLater(delayMs: number): void {
    if (this.#isClosed) return
    this.#timer = this.#options.clock.after(delayMs, () => {
      this.#filling = this.#fill().finally(() => this.#fillLater(FILL_MS))
    })
  }

  async #fill(): Promise<void> {
    if (this.#pieces.length >= this.#most && this.#empty !== undefined) return
    const { disk, directory } = this.#options
    try {
      const { freeBytes } = await disk.space(parentOf(directory))
      if (freeBytes < SPARE_BYTES || this.#isClosed) return
      disk.makeDirectory(directory)
      const start = `${directory}/${this.#prefix}`
      for (let i = 0; i < this.#most; i++) await this.#make(`${start}piece-${i}`)
      if (this.#isClosed || this.#empty !== undefined) return
      await this.#makeEmpty(start + EMPTY)
    } catch (error) {
      this.#logFailure('refill', error)
    }
  }

  async #make(path: string): Promise<void> {
    if (this.#isClosed || this.#pieces.includes(path)) return
    const file = this.#options.disk.open(path, 'write')
    if (this.#empty === path) this.#empty = undefined
    try {
      // The fsync forces the file system to allocate the blocks.
      file.write(noise(RESERVE_PIECE_BYTES), 0, RESERVE_PIECE_BYTES, 0)
      await file.sync()
      if (file.size() === RESERVE_PIECE_BYTES) this.#pieces.push(path)
      assert(this.#pieces.length <= this.#most, 'each reserve file is created once')
    } catch (error) {
      await file.truncate(0)
      throw error
    } finally {
      file.close()
    }
  }

  /** Creates the empty file. It may exist with content if a power loss undid a rename. */
  async #makeEmpty(path: string): Promise<void> {
    using file = this.#options.disk.open(path, 'write')
    if (file.size() > 0) await file.truncate(0)
    this.#empty = path
  }

  #attempt(action: string, run: () => void): boolean {
    try {
      run()
      return true
    } catch (error) {
      this.#logFailure(action, error)
      return false
    }
  }

  #logFailure(action: string, error: unknown): void {
    if (!(error instanceof StorageError)) throw error
    const { logger, directory } = this.#options
    logger.warn('Failed to maintain the reserved disk space', {
      event: 'storage.reserve_failed',
      action,
      directory,
      error: error.message,
    })
  }

  /** Stops refilling. The pieces stay on disk. */
  async close(): Promise<void> {
    this.#isClosed = true
    this.#timer?.cancel()
    await this.#filling
  }
}

/** Generates incompressible bytes, which take up space even on a compressing file system. */
function noise(bytes: number): Buffer {
  const buffer = Buffer.alloc(bytes)
  for (let i = 0, state = 1; i < bytes; i++) {
    state = (Math.imul(state, 1_664_525) + 1_013_904_223) >>> 0
    buffer[i] = state >>> 24
  }
  return buffer
}
