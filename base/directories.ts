/** Helpers for directory paths, and for creating directories that survive a power failure. */
import type { Disk } from './disk.ts'

export function parentOf(path: string): string {
  const slash = path.lastIndexOf('/')
  if (slash === 0) return '/'
  return slash < 0 ? '.' : path.slice(0, slash)
}

/**
 * Creates a directory and its parents, and fsyncs their entries. The parent is fsynced even if the
 * directory exists, because its entry may not be durable yet.
 */
export async function makeDurably(disk: Disk, directory: string): Promise<void> {
  let parent = parentOf(directory)
  const changed = [parent]
  // Stop at the root, because not every `Disk` reports that it exists.
  while (parent !== '/' && parent !== '.' && !disk.exists(parent)) {
    parent = parentOf(parent)
    changed.push(parent)
  }
  disk.makeDirectory(directory)
  for (const path of changed) await disk.syncDirectory(path)
}
