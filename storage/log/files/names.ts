/** The names of the files in a log's directory, and of a directory that is removed. */
import type { DiskEntry } from '../../../base/disk.ts'

/** Created when an fsync fails. See state/failed-sync.ts. */
export const FAILED_SYNC_MARKER = 'sync-failed'
/**
 * Made durable before recovery truncates a log, and holds the number of bytes. It keeps the doubts
 * `truncated`, `uncertain-end` and `unverified-end` across a crash.
 */
export const TRUNCATION_MARKER = 'end-cut'

/**
 * See state/append-times.ts. The name matches SYSTEM_FILE, so that a release that does not know the
 * file still moves and deletes it with its log.
 */
export const APPEND_TIMES = '._append-times'

/** The files of a log. Add every new kind of file here. */
const LOG_FILES = [
  /^\d{20}\.(log|index|timeindex|txnindex|snapshot|sums|stale)$/,
  /^(leader-epoch|log-start-offset)-checkpoint$/,
  /^(partition\.metadata|tombstones-from|sync-failed|end-cut|salvage)$/,
]
/** Suffixes that checksum files and temporary files add to the names in LOG_FILES. */
const SUFFIXES = /(\.(sum|tmp|cleaned|swap|deleted))+$/
/** Files that macOS, Windows and NFS clients leave in any directory. */
const SYSTEM_FILE = /^(\.DS_Store$|\._|\.nfs[0-9a-f]+$|Thumbs\.db$)/

/** True for a file that is being deleted or is incomplete, so that the log does not need it. */
export function isLeftover(name: string): boolean {
  return /\.(cleaned|deleted|tmp)$/.test(name)
}

/** True for a subdirectory, and for a file that no log contains. */
export function isForeignEntry({ name, isDirectory }: DiskEntry): boolean {
  if (isDirectory) return true
  const stem = name.replace(SUFFIXES, '')
  return !SYSTEM_FILE.test(name) && !LOG_FILES.some((pattern) => pattern.test(stem))
}

/** A directory name is limited to 255 bytes, and a topic name can be almost that long. */
const STEM_LENGTH_MAX = 255 - '.'.length - 32 - '-delete'.length

/** The part of a log's name that a removed directory keeps. Long topic names are shortened. */
export function removedStem(name: string): string {
  const dash = name.lastIndexOf('-')
  const partition = name.slice(dash)
  return name.slice(0, Math.min(dash, STEM_LENGTH_MAX - partition.length)) + partition
}
