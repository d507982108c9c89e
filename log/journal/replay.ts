/**
 * Reads the journal that a crash has left, and writes its entries back into the segment files.
 * Ordinary log recovery runs afterwards and does not know about the journal.
 *
 * A log whose entries may be lost gets the marker of a truncated log (truncated-end.ts). It is then
 * reported to the controller, which prefers another replica as the leader.
 */

import type { Disk, DiskFile } from '../../base/disk.ts'
import { readIfThere } from '../files/checkpoints.ts'
import { FAILED_SYNC_MARKER, TRUNCATION_MARKER } from '../files/names.ts'
import { LOG_SUFFIX, segmentName } from '../segment/segment.ts'
import { Contents, type Entry } from './frames.ts'
import { JOURNAL_FILES, journalPath } from './generation.ts'
import { type Manifest, readManifest } from './manifest.ts'

/** The journal entries to replay into one log before it is opened. */
export interface Replay {
  readonly entries: readonly Entry[]
  readonly mayHaveLost: boolean
}

/** The last run of a node that used the log directory. */
export interface LastRun {
  readonly id: string | undefined
  /**
   * Whether that run shut down cleanly. A release with journal support removes the journal before a
   * clean shutdown.
   */
  readonly wasClean: boolean
}

export interface FoundJournal {
  /** Undefined if the manifest is missing, corrupt or outdated. */
  readonly manifest: Manifest | undefined
  /** Keyed by the name of the log's directory. */
  readonly replays: Map<string, Replay>
  /**
   * The entries that must not be replayed, by the name of their log. Either that log no longer
   * exists, or the journal is outdated.
   */
  readonly orphans: Map<string, Entry[]>
  /** The reason why entries may have been lost, if any. A torn last frame does not count. */
  readonly problem: string | undefined
}

/** Reads the journal of a log directory that contains the named logs. Throws StorageError. */
export function readJournal(
  disk: Disk,
  directory: string,
  logs: readonly string[],
  lastRun: LastRun,
): FoundJournal {
  const contents = new Contents()
  const manifest = readManifest(disk, directory)
  const isUsable = manifest !== undefined && !isOutdated(manifest, lastRun)
  let problem: string | undefined
  if (manifest === undefined) {
    const hasFiles = JOURNAL_FILES.some((name) => disk.exists(`${directory}/${name}`))
    if (hasFiles) problem = 'the manifest is missing or corrupt'
  } else if (!isUsable) problem = 'a release without the journal has used the directory since'
  for (const { number, salt } of manifest?.generations ?? []) {
    const file = readIfThere(disk, journalPath(directory, number))
    if (file === undefined) problem ??= 'a journal file is missing'
    else contents.read(file, Buffer.from(salt, 'hex'))
  }
  if (problem !== undefined) contents.isIncomplete = true
  const released = new Set(manifest?.released)
  const entries = new Map<string, Entry[]>(logs.map((name) => [name, []]))
  const orphans = new Map<string, Entry[]>()
  for (const entry of contents.entries) {
    // Mutation test: replay-released-entries
    if (released.has(entry.writerId)) continue
    const own = (isUsable ? entries.get(entry.name) : undefined) ?? orphans.get(entry.name)
    if (own === undefined) orphans.set(entry.name, [entry])
    else own.push(entry)
  }
  const replays = new Map<string, Replay>()
  for (const [name, own] of entries) {
    // Mutation test: hide-journal-loss
    const mayHaveLost = contents.mayHaveLost(name)
    if (own.length > 0 || mayHaveLost) replays.set(name, { entries: own, mayHaveLost })
  }
  const isCorrupt = contents.isIncomplete || contents.isCorrupt
  if (isCorrupt) problem ??= 'a frame is corrupt'
  return { manifest: isUsable ? manifest : undefined, replays, orphans, problem }
}

/**
 * Whether a later run of the node used the directory without updating the manifest. That run may
 * have changed the logs, so the journal's entries must not be replayed.
 */
function isOutdated({ generations, runs }: Manifest, { id, wasClean }: LastRun): boolean {
  return generations.length > 0 && (wasClean || (id !== undefined && !runs.includes(id)))
}

/** Writes a log's entries into its segments and makes them durable. Rejects with StorageError. */
export async function replayLog(disk: Disk, directory: string, replay: Replay): Promise<void> {
  // Write the marker first, so that the possible loss stays on record once the journal is gone.
  if (replay.mayHaveLost) {
    disk.open(`${directory}/${TRUNCATION_MARKER}`, 'write').close()
    await disk.syncDirectory(directory)
  }
  for (const baseOffset of new Set(replay.entries.map((entry) => entry.baseOffset))) {
    const path = `${directory}/${segmentName(baseOffset)}${LOG_SUFFIX}`
    const isMissing = !disk.exists(path)
    if (isMissing && wasExpired(disk, directory, baseOffset)) continue
    const file = disk.open(path, 'write')
    try {
      writeEntries(file, baseOffset, replay.entries)
      // Mutation test: skip-replay-fsync
      await file.sync()
    } catch (error) {
      // The failed fsync also covered bytes outside the journal. Make log recovery rewrite them.
      disk.open(`${directory}/${FAILED_SYNC_MARKER}`, 'write').close()
      throw error
    } finally {
      file.close()
    }
    if (isMissing) await disk.syncDirectory(directory)
  }
}

/**
 * Retention deletes only the oldest segments. Any other missing segment was lost, and is recreated
 * from the entries; log recovery then finds whatever they do not cover.
 */
function wasExpired(disk: Disk, directory: string, baseOffset: number): boolean {
  const oldest = disk.list(directory).find(({ name }) => name.endsWith(LOG_SUFFIX))
  return oldest !== undefined && oldest.name > segmentName(baseOffset) + LOG_SUFFIX
}

/**
 * Writes the entries of one segment, even if the file appears to contain them. After a failed
 * fsync, the kernel marks pages as clean although they never reached the disk.
 */
function writeEntries(file: DiskFile, segment: number, entries: readonly Entry[]): void {
  for (const { baseOffset, position, bytes } of entries) {
    if (baseOffset === segment) file.write(bytes, 0, bytes.length, position)
  }
}
