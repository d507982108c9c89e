/** Copies of a directory on a simulated disk, for tests that put an older one back. */
import type { SimDisk } from '../../base/sim/disk.ts'

/** File contents, keyed by their path relative to the directory. */
export type DirectoryCopy = ReadonlyMap<string, Buffer>

export function copyOf(disk: SimDisk, directory: string): DirectoryCopy {
  const copy = new Map<string, Buffer>()
  const walk = (path: string) => {
    for (const { name, isDirectory } of disk.list(path)) {
      const inner = `${path}/${name}`
      if (isDirectory) walk(inner)
      else copy.set(inner.slice(directory.length + 1), disk.readFile(inner))
    }
  }
  walk(directory)
  return copy
}

/**
 * Restores a copy while no process is running, and resolves when it is durable. The old directory
 * is renamed instead of removed, because removal needs a running process.
 */
export async function putBack(
  disk: SimDisk,
  directory: string,
  copy: DirectoryCopy,
): Promise<void> {
  takeOut(disk, directory)
  disk.makeDirectory(directory)
  const { tell } = disk
  disk.tell = (settle) => settle()
  try {
    for (const [path, content] of copy) {
      const full = `${directory}/${path}`
      disk.makeDirectory(full.slice(0, full.lastIndexOf('/')))
      await disk.replaceFile(full, content)
    }
    await disk.syncDirectory(directory)
    await disk.syncDirectory(directory.slice(0, Math.max(0, directory.lastIndexOf('/'))))
  } finally {
    disk.tell = tell
  }
}

/** Like `putBack`, but leaves nothing in the directory's place. */
export function takeOut(disk: SimDisk, directory: string): void {
  let count = 1
  while (disk.exists(`${directory}.taken-out-${count}`)) count++
  disk.rename(directory, `${directory}.taken-out-${count}`)
}
