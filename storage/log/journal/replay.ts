/**
 * Reads the journal that a crash has left, and writes its entries back into the segment files.
 * Ordinary log recovery runs afterwards and does not know about the journal.
 *
 * A log whose entries may be lost gets the marker of a truncated log (truncated-end.ts). It is then
 * reported to the controller, which prefers another replica as the leader.
 */

import type { Disk, DiskFile } from '../../../base/disk.ts'
import { isShortage, StorageError } from '../../../base/errors.ts'
import { FAILED_SYNC_MARKER, TRUNCATION_MARKER } from '../files/names.ts'
import { type RewriteDeps, rewrite } from '../files/rewrite.ts'
import { BLOCK_BYTES, blocksOf, readAround, readOrGarbage } from '../files/unreadable.ts'
import { LOG_SUFFIX, segmentName } from '../segment/segment.ts'
import { Contents, type Entry } from './frames.ts'
import { JOURNAL_FILES, journalPath } from './generation.ts'
import { type Manifest, readManifest } from './manifest.ts'

/** Adjacent entries are written together, up to this size. */
const WRITE_BYTES_MAX = 1_048_576
const ANY_GENERATIONS = JOURNAL_FILES.map((_, number) => ({ number, salt: undefined }))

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
  /** The size of the part of each journal file that holds entries, by path. */
  readonly usedBytes: ReadonlyMap<string, number>
}

/** Reads the journal of a log directory that contains the named logs. Throws StorageError. */
export function readJournal(
  disk: Disk,
  directory: string,
  logs: readonly string[],
  lastRun: LastRun,
): FoundJournal {
  const contents = new Contents()
  let unreadable: string | undefined
  const read = (path: string) => {
    let badBytes = 0
    const bytes = readOrGarbage(disk, path, (from, to) => {
      badBytes += to - from
    })
    if (badBytes > 0 && badBytes === bytes?.length) unreadable = path
    return bytes
  }
  const manifest = readManifest(read, directory)
  const isUsable = manifest !== undefined && !isOutdated(manifest, lastRun)
  let problem: string | undefined
  if (manifest === undefined) {
    const hasFiles = JOURNAL_FILES.some((name) => disk.exists(`${directory}/${name}`))
    if (hasFiles) problem = 'the manifest is missing or corrupt'
  } else if (!isUsable) problem = 'the manifest is outdated'
  const usedBytes = new Map<string, number>()
  // Without a usable manifest, each file shows its own salt, and its entries become orphans.
  for (const { number, salt } of isUsable ? manifest.generations : ANY_GENERATIONS) {
    const path = journalPath(directory, number)
    const file = read(path)
    if (file !== undefined) usedBytes.set(path, contents.read(file, salt))
    else if (isUsable) problem ??= 'a journal file is missing'
  }
  // If no block of a file can be read, the device has failed, and the entries may be intact.
  if (unreadable !== undefined && (problem !== undefined || contents.isIncomplete)) {
    throw new StorageError('EIO', unreadable, 'read')
  }
  // The files have nothing that the manifest lists, so it may be an outdated one.
  if (isUsable && contents.isIncomplete && contents.entries.length === 0)
    return readJournal(disk, directory, logs, { ...lastRun, wasClean: true })
  if (problem !== undefined) contents.isIncomplete = true
  const released = new Set(isUsable ? manifest.released : [])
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
  return { manifest: isUsable ? manifest : undefined, replays, orphans, problem, usedBytes }
}

/**
 * Frees the preallocated space of the journal files, for records that the full disk rejected.
 * Rejects with StorageError.
 */
export async function trimJournal(
  disk: Disk,
  directory: string,
  { usedBytes }: Pick<FoundJournal, 'usedBytes'>,
): Promise<void> {
  for (const path of JOURNAL_FILES.map((name) => `${directory}/${name}`)) {
    if (!disk.exists(path)) continue
    using file = disk.open(path, 'write')
    await file.truncate(Math.min(file.size(), usedBytes.get(path) ?? 0))
    await file.sync()
  }
}

/**
 * Whether a later run of the node used the directory without updating the manifest. That run may
 * have changed the logs, so the journal's entries must not be replayed.
 */
function isOutdated({ generations, runs }: Manifest, { id, wasClean }: LastRun): boolean {
  return generations.length > 0 && (wasClean || (id !== undefined && !runs.includes(id)))
}

/**
 * Writes a log's entries into its segments and makes them durable. Returns the entries that are
 * incomplete there, because they share an unreadable block with other bytes. Rejects with
 * StorageError.
 */
export async function replayLog(
  deps: RewriteDeps,
  directory: string,
  replay: Replay,
): Promise<Entry[]> {
  const { disk } = deps
  const unwritten = new Set<Entry>()
  // Write the marker first, so that the possible loss stays on record once the journal is gone.
  if (replay.mayHaveLost) await markPossibleLoss(disk, directory)
  for (const baseOffset of new Set(replay.entries.map((entry) => entry.baseOffset))) {
    const path = `${directory}/${segmentName(baseOffset)}${LOG_SUFFIX}`
    const isMissing = !disk.exists(path)
    if (isMissing && wasExpired(disk, directory, baseOffset)) continue
    const file = disk.open(path, 'write')
    try {
      for (const { bytes, position } of joined(replay.entries, baseOffset)) {
        for (const [from, to] of await rewriteAround(deps, file, bytes, position)) {
          for (const entry of replay.entries) {
            const isInBlock = entry.position < to && entry.position + entry.bytes.length > from
            if (entry.baseOffset === baseOffset && isInBlock) unwritten.add(entry)
          }
        }
      }
      // Mutation test: skip-replay-fsync
      await file.sync()
    } catch (error) {
      // The failed fsync also covered bytes outside the journal. Make log recovery rewrite them.
      if (!isShortage(error)) disk.open(`${directory}/${FAILED_SYNC_MARKER}`, 'write').close()
      throw error
    } finally {
      file.close()
    }
    if (isMissing) await disk.syncDirectory(directory)
  }
  if (unwritten.size > 0) await markPossibleLoss(disk, directory)
  return [...unwritten]
}

/**
 * Splits a replay at the end of the log's last segment file. The entries in `inPlace` need no new
 * space. Returns undefined unless the others continue that file without a gap. Throws StorageError.
 */
export function splitAtEnd(disk: Disk, directory: string, replay: Replay) {
  const last = disk.list(directory).findLast(({ name }) => name.endsWith(LOG_SUFFIX))
  if (last === undefined) return undefined
  const baseOffset = Number.parseInt(last.name, 10)
  const position = disk.sizeOf(`${directory}/${last.name}`)
  const entries: Entry[] = []
  const parts: Buffer[] = []
  let end = position
  for (const entry of replay.entries) {
    if (entry.baseOffset > baseOffset) return undefined
    const isLast = entry.baseOffset === baseOffset
    if (isLast && entry.position > end) return undefined
    const stored = isLast
      ? entry.bytes.subarray(0, Math.max(0, position - entry.position))
      : entry.bytes
    if (stored.length > 0) entries.push({ ...entry, bytes: stored })
    if (!isLast) continue
    parts.push(entry.bytes.subarray(end - entry.position))
    end += parts.at(-1)!.length
  }
  if (end === position) return undefined
  return { inPlace: { ...replay, entries }, baseOffset, position, bytes: Buffer.concat(parts) }
}

async function markPossibleLoss(disk: Disk, directory: string): Promise<void> {
  disk.open(`${directory}/${TRUNCATION_MARKER}`, 'write').close()
  await disk.syncDirectory(directory)
}

/**
 * A file system has to read a block before it overwrites a part of it. The blocks for which that
 * fails are left to log recovery and repair. Returns the ranges of positions that were not written.
 */
async function rewriteAround(
  deps: RewriteDeps,
  file: DiskFile,
  bytes: Buffer,
  position: number,
): Promise<[number, number][]> {
  const isDeviceError = (error: unknown) => error instanceof StorageError && error.code === 'EIO'
  try {
    await rewrite(deps, file, bytes, position)
    return []
  } catch (error) {
    if (!isDeviceError(error)) throw error
  }
  const skipped: [number, number][] = []
  for (const [at, length] of blocksOf(bytes.length, position)) {
    const from = position + at
    const write = () => rewrite(deps, file, bytes.subarray(at, at + length), from)
    try {
      await write()
    } catch (error) {
      if (!isDeviceError(error) || isBlockReadable(file, from)) throw error
      // The file's last block can be replaced if the journal has all its bytes.
      if (from % BLOCK_BYTES === 0 && from < file.size() && file.size() <= from + length) {
        await file.truncate(from)
        await write()
      } else skipped.push([from, from + length])
    }
  }
  return skipped
}

function isBlockReadable(file: DiskFile, position: number): boolean {
  let isReadable = true
  readAround(file, Buffer.alloc(BLOCK_BYTES), position - (position % BLOCK_BYTES), () => {
    isReadable = false
  })
  return isReadable
}

/**
 * Retention deletes only the oldest segments. Any other missing segment was lost, and is recreated
 * from the entries; log recovery then finds whatever they do not cover.
 */
function wasExpired(disk: Disk, directory: string, baseOffset: number): boolean {
  const oldest = disk.list(directory).find(({ name }) => name.endsWith(LOG_SUFFIX))
  return oldest !== undefined && oldest.name > segmentName(baseOffset) + LOG_SUFFIX
}

/** Yields the bytes of one segment's entries, with adjacent entries joined. */
function* joined(
  entries: readonly Entry[],
  segment: number,
): Generator<{ bytes: Buffer; position: number }> {
  const own = entries.filter(({ baseOffset }) => baseOffset === segment)
  for (let i = 0; i < own.length;) {
    const { position } = own[i]!
    const parts: Uint8Array[] = []
    for (let size = 0; size < WRITE_BYTES_MAX && own[i]?.position === position + size; i++) {
      parts.push(own[i]!.bytes)
      size += own[i]!.bytes.length
    }
    yield { bytes: Buffer.concat(parts), position }
  }
}
