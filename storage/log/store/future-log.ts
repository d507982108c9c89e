/**
 * The copy of a log that is being moved to another log directory (Kafka's future replica). Segments
 * are copied while the log is in use, and the remaining files once it is closed.
 *
 * Invariant: every byte that counts as copied has been fsynced, read back from the device and
 * compared.
 */

import type { Clock } from '../../../base/clock.ts'
import type { Disk, DiskFile } from '../../../base/disk.ts'
import { isUnreadable, StorageError } from '../../../base/errors.ts'
import { Slices } from '../../../base/slices.ts'
import { isForeignEntry, isLeftover } from '../files/names.ts'
import { readAround } from '../files/unreadable.ts'
import type { PartitionLog } from '../partition-log.ts'

export const FUTURE = /\.[0-9a-f]{32}-future$/

const CHUNK_BYTES = 1_048_576
/** A move fails before it takes the last free space from the logs in the target directory. */
const FREE_BYTES_MIN = 16 * CHUNK_BYTES
const SEGMENT_FILE = /^\d{20}\.(index|timeindex|txnindex|sums|snapshot)$/

/** Called after each chunk. It may delay the copy, and ends it by returning false. */
export type CopyPace = (bytes: number) => Promise<boolean>

interface SourceFile {
  readonly name: string
  readonly sizeBytes: number
  /** While this is unchanged, the bytes that were copied earlier are still valid. */
  readonly version: string
}

export class FutureLog {
  readonly directory: string
  readonly #disk: Disk
  readonly #clock: Clock
  readonly #log: PartitionLog
  readonly #copied = new Map<string, { sizeBytes: number; readonly version: string }>()
  readonly #segmentIds = new WeakMap<object, number>()
  #nextSegmentId = 0

  constructor({ disk, clock }: { disk: Disk; clock: Clock }, log: PartitionLog, directory: string) {
    this.#disk = disk
    this.#clock = clock
    this.#log = log
    this.directory = directory
  }

  /** The bytes of records that have been copied. */
  get sizeBytes(): number {
    return this.#segments().reduce((sum, file) => sum + this.#validBytes(file), 0)
  }

  get remainingBytes(): number {
    return this.#segments().reduce((sum, file) => sum + file.sizeBytes, 0) - this.sizeBytes
  }

  /** Copies what the open log has written so far. Rejects with StorageError. */
  async catchUp(pace: CopyPace): Promise<void> {
    this.#disk.makeDirectory(this.directory)
    await this.#checkSpace(this.remainingBytes)
    if (this.#log.isEndChanging) return
    try {
      const segments = this.#segments()
      const active = stemOf(segments.at(-1)?.name ?? '')
      const sideFiles = await this.#files((name) => SEGMENT_FILE.test(name) && name < active)
      const files = [...segments, ...sideFiles]
      await this.#removeAllBut(files)
      for (const file of files) if (!(await this.#copy(file, pace))) return
    } catch (error) {
      if (isUnreadable(error) && error.path.startsWith(`${this.#log.directory}/`)) {
        const fromOffset = Number(stemOf(error.path.slice(this.#log.directory.length + 1)))
        this.#log.integrity.suspectRange({ fromOffset, toOffset: fromOffset + 1 })
      }
      // Retention may delete a file at any time. The next pass no longer lists it.
      const isDeleted = error instanceof StorageError && error.code === 'ENOENT'
      if (!isDeleted || !error.path.startsWith(`${this.#log.directory}/`)) throw error
    }
  }

  /**
   * Makes the copy identical to the closed log, and durable. Files that retention has renamed are
   * left out, because their deletion may still be in flight. Rejects with StorageError.
   */
  async complete(): Promise<void> {
    const files = await this.#files((name) => !isLeftover(name))
    await this.#removeAllBut(files)
    for (const file of files) {
      if (await this.#copy(file, async () => true)) continue
      const reason = 'the file changed after the log was closed'
      throw new StorageError(
        'UNKNOWN',
        `${this.#log.directory}/${file.name}`,
        { text: 'copy' },
        { reason },
      )
    }
    await this.#disk.syncDirectory(this.directory)
  }

  /** A segment only grows, unless the log is truncated or the segment is replaced. */
  #segments(): SourceFile[] {
    return this.#log.reader.segmentFiles().map(({ name, sizeBytes, identity }) => {
      if (!this.#segmentIds.has(identity)) this.#segmentIds.set(identity, this.#nextSegmentId++)
      return { name, sizeBytes, version: `${this.#log.cuts}/${this.#segmentIds.get(identity)}` }
    })
  }

  /** Lists the log's files whose names pass `isWanted`, with their sizes on disk. */
  async #files(isWanted: (name: string) => boolean): Promise<SourceFile[]> {
    const versions = new Map(this.#segments().map(({ name, version }) => [stemOf(name), version]))
    const files: SourceFile[] = []
    const slices = new Slices(this.#clock)
    for (const entry of await this.#disk.listAsync(this.#log.directory)) {
      const { name } = entry
      if (isForeignEntry(entry) || !isWanted(name)) continue
      if (slices.isOver()) await slices.rest()
      const path = `${this.#log.directory}/${name}`
      const sizeBytes = this.#disk.sizeOf(path)
      const change = name.endsWith('.log') ? '' : `/${sizeBytes}/${this.#disk.modifiedMs(path)}`
      files.push({ name, sizeBytes, version: `${versions.get(stemOf(name))}${change}` })
    }
    return files
  }

  #validBytes({ name, sizeBytes, version }: SourceFile): number {
    const copied = this.#copied.get(name)
    return copied?.version === version && copied.sizeBytes <= sizeBytes ? copied.sizeBytes : 0
  }

  async #removeAllBut(files: readonly SourceFile[]): Promise<void> {
    const wanted = new Set(files.map(({ name }) => name))
    for (const { name } of await this.#disk.listAsync(this.directory)) {
      if (wanted.has(name)) continue
      this.#copied.delete(name)
      await this.#disk.remove(`${this.directory}/${name}`)
    }
  }

  /** Returns false if the copy was ended early, or the file has become shorter. */
  async #copy(file: SourceFile, pace: CopyPace): Promise<boolean> {
    const { name, sizeBytes, version } = file
    const progress = { sizeBytes: this.#validBytes(file), version }
    if (progress.sizeBytes === sizeBytes && this.#copied.get(name)?.sizeBytes === sizeBytes) {
      return true
    }
    const source = this.#disk.open(`${this.#log.directory}/${name}`, 'read')
    let target: DiskFile | undefined
    try {
      target = this.#disk.open(`${this.directory}/${name}`, 'write')
      if (target.size() > progress.sizeBytes) await target.truncate(progress.sizeBytes)
      this.#copied.set(name, progress)
      if (sizeBytes === 0) await target.sync()
      while (progress.sizeBytes < sizeBytes) {
        const at = progress.sizeBytes
        const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, sizeBytes - at))
        const count = await source.readAsync(chunk, 0, chunk.length, at).catch((error: unknown) => {
          // Every file but a segment has a checksum, and is rebuilt if that is wrong.
          if (name.endsWith('.log') || !isUnreadable(error)) throw error
          return readAround(source, chunk, at)
        })
        if (count < chunk.length) return false
        await this.#write(target, chunk, at)
        progress.sizeBytes += chunk.length
        if (!(await pace(chunk.length))) return false
      }
      return true
    } finally {
      source.close()
      target?.close()
    }
  }

  async #write(target: DiskFile, chunk: Buffer, at: number): Promise<void> {
    await this.#checkSpace(chunk.length)
    target.write(chunk, 0, chunk.length, at)
    await target.sync()
    const written = Buffer.alloc(chunk.length)
    const count = await this.#disk.readFromDevice(target.path, written, at)
    if (count === chunk.length && written.equals(chunk)) return
    const reason = 'the copy differs from the original'
    throw new StorageError('UNKNOWN', target.path, { text: 'verify' }, { reason })
  }

  async #checkSpace(bytes: number): Promise<void> {
    const { freeBytes } = await this.#disk.space(this.directory)
    if (freeBytes >= bytes + FREE_BYTES_MIN) return
    const reason = `${bytes + FREE_BYTES_MIN} bytes are needed, but only ${freeBytes} are free`
    throw new StorageError('ENOSPC', this.directory, { text: 'copy a log to' }, { reason })
  }
}

/** The base offset with which the names of a segment's files begin. */
const stemOf = (name: string): string => name.slice(0, 20)
