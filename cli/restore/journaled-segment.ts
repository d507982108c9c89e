/**
 * A read-only view of a segment file as it will be once the journal has been replayed into it. The
 * view ignores later appends. While the file is open, it also survives retention and compaction.
 */
import type { Disk, DiskFile } from '../../base/disk.ts'
import { UserError } from '../../base/errors.ts'
import { countUpTo } from '../../base/sorted.ts'
import type { Entry } from '../../storage/log/journal/frames.ts'
import { LOG_SUFFIX, segmentName } from '../../storage/log/segment/segment.ts'

export class JournaledSegment {
  readonly name: string
  readonly baseOffset: number
  readonly #disk: Disk
  readonly #path: string
  #file: DiskFile | undefined
  readonly #storedBytes: number
  /** A log only appends while it uses the journal, so these are ordered by position. */
  readonly #entries: readonly Entry[]
  readonly #sizeBytes: number

  /** `journaled` are the entries of all segments of the log, in the order of their writes. */
  constructor(disk: Disk, folder: string, baseOffset: number, journaled: readonly Entry[]) {
    this.name = segmentName(baseOffset) + LOG_SUFFIX
    this.baseOffset = baseOffset
    this.#disk = disk
    this.#path = `${folder}/${this.name}`
    this.#entries = journaled.filter((entry) => entry.baseOffset === baseOffset)
    this.open()
    this.#storedBytes = this.#file?.size() ?? 0
    const last = this.#entries.at(-1)
    this.#sizeBytes = Math.max(this.#storedBytes, last ? endOf(last) : 0)
  }

  /** Opens the file unless it is open. Throws UserError if it has been deleted. */
  open(): void {
    if (this.#file !== undefined) return
    if (this.#disk.exists(this.#path)) this.#file = this.#disk.open(this.#path, 'read')
    else if (this.#entries.length === 0) {
      throw new UserError(`${this.#path} was deleted while it was being read; stop its node first`)
    }
  }

  get isTruncated(): boolean {
    const last = this.#storedBytes - 1
    return last >= 0 && this.#file?.read(new Uint8Array(1), 0, 1, last) !== 1
  }

  size(): number {
    return this.#sizeBytes
  }

  /** See `DiskFile.read`. Bytes that neither the file nor the journal has are zero. */
  read(target: Uint8Array, targetStart: number, length: number, position: number): number {
    const count = Math.max(0, Math.min(length, this.#sizeBytes - position))
    const stored = this.#file?.read(target, targetStart, count, position) ?? 0
    target.fill(0, targetStart + stored, targetStart + count)
    for (let at = countUpTo(this.#entries, position, endOf); at < this.#entries.length; at++) {
      const { position: from, bytes } = this.#entries[at]!
      if (from >= position + count) break
      const part = bytes.subarray(Math.max(0, position - from), position + count - from)
      target.set(part, targetStart + Math.max(0, from - position))
    }
    return count
  }

  close(): void {
    this.#file?.close()
    this.#file = undefined
  }
}

const endOf = ({ position, bytes }: Entry): number => position + bytes.length
