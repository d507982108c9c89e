/**
 * One generation of the journal: the file that frames are appended to between two checkpoints.
 *
 * Invariants:
 * - A frame only overwrites space that is already allocated and durable. Its fsync then needs no
 *   change to the file system's metadata, and a power loss cannot shorten the file.
 * - A frame leaves enough allocated space after it for the deferred records of all logs. On a
 *   full disk, giving that space up lets those records reach their segments, even after a crash.
 */
import type { Disk, DiskFile } from '../../../base/disk.ts'
import { isShortage } from '../../../base/errors.ts'
import { FILL, type FrameBuilder, SECTOR_BYTES, writeEndMarker } from './frames.ts'

/** Generations alternate between two files. */
export const JOURNAL_FILES = ['.journal-0', '.journal-1'] as const

/**
 * A checkpoint starts when a generation reaches this size. The file may keep growing until the
 * checkpoint has switched to the next generation.
 */
export const CHECKPOINT_BYTES = 33_554_432
const FILE_BYTES_MAX = 2 * CHECKPOINT_BYTES
const GROWTH_BYTES_MIN = 32_768
const GROWTH_BYTES_MAX = 1_048_576
/** The file keeps this multiple of the deferred bytes free. Logs stop deferring at twice. */
const SPARE_TIMES = 2.5
/**
 * The file is filled in small writes. Large writes would make the kernel cache it in large pages,
 * and every frame would then dirty a whole large page.
 */
const FILLER = Buffer.alloc(4096, FILL)

export function journalPath(directory: string, generation: number): string {
  return `${directory}/${JOURNAL_FILES[generation % JOURNAL_FILES.length]}`
}

/** Overwrites a range with unused space, in whole blocks. Throws StorageError. */
export function fill(file: DiskFile, from: number, to: number): void {
  for (let at = from; at < to; at += FILLER.length) file.write(FILLER, 0, FILLER.length, at)
}

export class Generation {
  readonly number: number
  readonly salt: Buffer
  readonly #file: DiskFile
  #allocatedBytes = 0
  #sequence = 0
  usedBytes = 0
  /** The size of the part that may hold entries, including those of a failed write. */
  writtenBytes = 0

  private constructor(number: number, salt: Buffer, file: DiskFile) {
    this.number = number
    this.salt = salt
    this.#file = file
  }

  /**
   * Makes an empty generation with space for `deferredBytes` durable, reusing any existing file.
   * Rejects with StorageError.
   */
  static async create(
    disk: Disk,
    directory: string,
    number: number,
    salt: Buffer,
    deferredBytes: number,
  ): Promise<Generation> {
    const file = disk.open(journalPath(directory, number), 'write')
    const generation = new Generation(number, salt, file)
    try {
      const leastBytes = GROWTH_BYTES_MIN + SPARE_TIMES * deferredBytes
      if (file.size() < leastBytes) fill(file, 0, leastBytes)
      const marker = Buffer.alloc(SECTOR_BYTES)
      writeEndMarker(marker, 0, salt, 0, 0)
      file.write(marker, 0, marker.length, 0)
      await file.sync()
      await disk.syncDirectory(directory)
      generation.#allocatedBytes = file.size()
      return generation
    } catch (error) {
      file.close()
      throw error
    }
  }

  /**
   * Makes a frame durable, or resolves with false if it does not fit. The frame is written
   * synchronously, so the caller may reuse its buffer immediately. After a StorageError the
   * generation must not be written again.
   */
  async commit(frame: FrameBuilder, deferredBytes: number, mayGrow: boolean): Promise<boolean> {
    const { frameBytes } = frame
    const fits = frameBytes + deferredBytes <= this.#spareBytes
    if (fits) {
      const length = frame.seal(this.#file, this.salt, this.usedBytes, this.#sequence++)
      this.writtenBytes = this.usedBytes + frameBytes
      this.#file.write(frame.buffer, 0, length, this.usedBytes)
      this.usedBytes += frameBytes
    }
    const allocatedBytes = mayGrow
      ? this.#grow(2 * frameBytes + SPARE_TIMES * deferredBytes)
      : this.#allocatedBytes
    // Mutation test: skip-journal-fsync
    if (fits || allocatedBytes > this.#allocatedBytes) await this.#file.sync()
    this.#allocatedBytes = allocatedBytes
    return fits
  }

  get #spareBytes(): number {
    return this.#allocatedBytes - this.usedBytes - SECTOR_BYTES
  }

  /** Whether logs may defer this many bytes, with space left for the next frames. */
  covers(deferredBytes: number): boolean {
    return 2 * deferredBytes <= this.#spareBytes
  }

  /** Extends the file if it has little more than `neededBytes` free, and returns its new size. */
  #grow(neededBytes: number): number {
    const size = this.#allocatedBytes
    const step = Math.min(size, GROWTH_BYTES_MAX)
    if (size >= FILE_BYTES_MAX || size - this.usedBytes >= step / 2 + neededBytes) return size
    try {
      fill(this.#file, size, size + step)
      return size + step
    } catch (error) {
      if (!isShortage(error)) throw error
      return size
    }
  }

  get isAtPath(): boolean {
    return this.#file.isAtPath(this.#allocatedBytes)
  }

  close(): void {
    this.#file.close()
  }
}
