/**
 * Saves journal entries that cannot be replayed into their log, because its directory is gone, a
 * block is unreadable, or a release without the journal has changed it. They may be the only copy
 * of acknowledged records.
 */
import type { Disk } from '../../../base/disk.ts'
import type { Random } from '../../../base/random.ts'
import { removedStem } from '../files/names.ts'
import { readAround } from '../files/unreadable.ts'
import { LOG_SUFFIX, segmentName } from '../segment/segment.ts'
import type { Entry } from './frames.ts'
import { replayLog } from './replay.ts'

/**
 * Writes the entries that the log lacks to a quarantined directory, which `odradek topic append`
 * can read. Returns its path, or undefined if the log lacks none. Rejects with StorageError.
 */
export async function quarantineEntries(
  { disk, random }: { readonly disk: Disk; readonly random: Random },
  log: { readonly directory: string; readonly name: string },
  all: readonly Entry[],
): Promise<string | undefined> {
  const folder = `${log.directory}/${log.name}`
  // The entries that the log has may be only in the page cache.
  for (const path of new Set(all.map((entry) => pathOf(folder, entry)))) {
    if (!disk.exists(path)) continue
    const file = disk.open(path, 'write')
    await file.sync().finally(() => file.close())
  }
  const starts = new Map<number, number>()
  const entries = all
    .filter((entry) => !isStored(disk, pathOf(folder, entry), entry))
    .map((entry) => {
      // Leave out the part of the segment that precedes its first entry.
      return {
        ...entry,
        position: entry.position - starts.getOrInsert(entry.baseOffset, entry.position),
      }
    })
  if (entries.length === 0) return undefined
  const path = `${log.directory}/${removedStem(log.name)}.${random.bytes(16).toString('hex')}-stray`
  disk.makeDirectory(path)
  try {
    await replayLog({ disk }, path, { entries, mayHaveLost: false })
    await disk.syncDirectory(log.directory)
  } catch (error) {
    await disk.removeDirectory(path)
    throw error
  }
  return path
}

function pathOf(folder: string, { baseOffset }: Entry): string {
  return `${folder}/${segmentName(baseOffset)}${LOG_SUFFIX}`
}

function isStored(disk: Disk, path: string, { position, bytes }: Entry): boolean {
  if (!disk.exists(path)) return false
  using file = disk.open(path, 'read')
  const stored = Buffer.alloc(bytes.length)
  return readAround(file, stored, position) === stored.length && stored.equals(bytes)
}
