/**
 * Reads around bad sectors and the checksum errors of a file system. A failed read is repeated
 * block by block, and each block that fails again yields garbage. The reader's own checksums then
 * treat that block like any other corruption, and the blocks around it stay usable.
 */
import type { Disk, DiskFile } from '../../../base/disk.ts'
import { isUnreadable, StorageError } from '../../../base/errors.ts'

/** Stands in for unreadable bytes. Zeros would look like a sector that was never written. */
export const GARBAGE = 0xff
export const BLOCK_BYTES = 4096

/** The end of a log, which recovery has to drop if the log is to open. */
export interface UnreadablePart {
  /** The offset after the last batch that recovery would keep. */
  readonly fromOffset: number
  readonly bytes: number
  /** The leader epoch of that batch, or -1 if it is unknown. */
  readonly epoch: number
}

/** Stands for a read error that does not affect where the log ends. */
export const NO_RECORDS: UnreadablePart = {
  fromOffset: Number.MAX_SAFE_INTEGER - 1,
  bytes: 0,
  epoch: -1,
}

export class UnreadableLogError extends StorageError {
  readonly part: UnreadablePart

  constructor(path: string, part: UnreadablePart) {
    super('EIO', path, 'read')
    this.part = part
  }
}

export type OnUnreadable = (position: number, endPosition: number) => void

/** Fills `target` from `position` on, and returns the number of bytes. Throws StorageError. */
export function readAround(
  file: DiskFile,
  target: Uint8Array,
  position: number,
  onUnreadable?: OnUnreadable,
): number {
  try {
    return file.read(target, 0, target.length, position)
  } catch (error) {
    if (!isUnreadable(error)) throw error
  }
  for (const [at, bytes] of blocksOf(target.length, position)) {
    try {
      const count = file.read(target, at, bytes, position + at)
      if (count < bytes) return at + count
    } catch (error) {
      skip(error, target.subarray(at, at + bytes), position + at, onUnreadable)
    }
  }
  return target.length
}

/** Like `readAround`, but returns the start and end positions of the ranges that it has read. */
export function readableRanges(
  file: DiskFile,
  target: Uint8Array,
  position: number,
): [number, number][] {
  const ranges: [number, number][] = []
  let start = position
  const length = readAround(file, target, position, (from, to) => {
    ranges.push([start, from])
    start = to
  })
  ranges.push([start, position + length])
  return ranges.filter(([from, to]) => from < to)
}

/** Repeats, on the thread pool, a read that has failed. */
export async function readBlocks(
  file: DiskFile,
  target: Uint8Array,
  position: number,
  onUnreadable?: OnUnreadable,
): Promise<number> {
  for (const [at, bytes] of blocksOf(target.length, position)) {
    try {
      const count = await file.readAsync(target, at, bytes, position + at)
      if (count < bytes) return at + count
    } catch (error) {
      skip(error, target.subarray(at, at + bytes), position + at, onUnreadable)
    }
  }
  return target.length
}

/** Reads a whole file, or returns undefined if it does not exist. Throws StorageError. */
export function readOrGarbage(
  disk: Disk,
  path: string,
  onUnreadable?: OnUnreadable,
): Buffer | undefined {
  try {
    return disk.readFile(path)
  } catch (error) {
    if (error instanceof StorageError && error.code === 'ENOENT') return undefined
    if (!isUnreadable(error)) throw error
  }
  using file = disk.open(path, 'read')
  const bytes = Buffer.alloc(file.size())
  return bytes.subarray(0, readAround(file, bytes, 0, onUnreadable))
}

/**
 * Writes into a small file, without an fsync. A file system has to read a block before it
 * overwrites a part of it. If that fails, the file is replaced by a copy that has garbage in that
 * block.
 */
export function writeAround(disk: Disk, path: string, bytes: Buffer, position: number): void {
  try {
    writeAt(disk, path, bytes, position)
  } catch (error) {
    if (!(error instanceof StorageError) || error.code !== 'EIO') throw error
    let isReadable = true
    const before = readOrGarbage(disk, path, () => {
      isReadable = false
    })
    if (before === undefined || isReadable) throw error
    writeAt(disk, `${path}.tmp`, before, 0)
    writeAt(disk, `${path}.tmp`, bytes, position)
    disk.rename(`${path}.tmp`, path)
  }
}

function writeAt(disk: Disk, path: string, bytes: Buffer, position: number): void {
  using file = disk.open(path, 'write')
  if (bytes.length > 0) file.write(bytes, 0, bytes.length, position)
}

function skip(error: unknown, block: Uint8Array, position: number, report?: OnUnreadable): void {
  if (!isUnreadable(error)) throw error
  block.fill(GARBAGE)
  report?.(position, position + block.length)
}

/** Splits a read at block boundaries, and yields the relative start and the length of each part. */
export function* blocksOf(length: number, position: number): Generator<[number, number]> {
  for (let at = 0; at < length;) {
    const bytes = Math.min(length - at, BLOCK_BYTES - ((position + at) % BLOCK_BYTES))
    yield [at, bytes]
    at += bytes
  }
}
