/**
 * Writes bytes that a file may already contain. After a failed fsync, the kernel marks pages as
 * clean although they never reached the device, so the page cache cannot show that a write is
 * unnecessary. A copy-on-write file system needs free space even to overwrite, so on a full disk
 * the device is asked instead.
 */
import type { Disk, DiskFile } from '../../../base/disk.ts'
import { isShortage, isUnreadable } from '../../../base/errors.ts'
import type { FullDiskGate } from '../shortage.ts'

export interface RewriteDeps {
  readonly disk: Disk
  readonly gate?: FullDiskGate
}

/** After the next fsync of `file`, the device holds `bytes`. Rejects with StorageError. */
export async function rewrite(
  { disk, gate }: RewriteDeps,
  file: DiskFile,
  bytes: Uint8Array,
  position: number,
): Promise<void> {
  if (gate?.isFull !== true) {
    try {
      return file.write(bytes, 0, bytes.length, position)
    } catch (error) {
      if (!isShortage(error)) throw error
      gate?.onFull()
    }
  }
  const stored = await storedPrefix(disk, file.path, bytes, position)
  if (stored < bytes.length) file.write(bytes, stored, bytes.length, position + stored)
}

/** Returns how many of the first `bytes` the device holds. */
async function storedPrefix(
  disk: Disk,
  path: string,
  bytes: Uint8Array,
  position: number,
): Promise<number> {
  const stored = Buffer.allocUnsafe(bytes.length)
  try {
    const count = await disk.readFromDevice(path, stored, position)
    let at = 0
    while (at < count && stored[at] === bytes[at]) at++
    return at
  } catch (error) {
    if (!isUnreadable(error)) throw error
    return 0
  }
}
