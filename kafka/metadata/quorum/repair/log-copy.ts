/**
 * Finds the intact entries and snapshots in the files of a metadata log, without changing them.
 *
 * The CRC of a batch covers neither its offset nor its epoch, so both are checked against the
 * neighbouring batches: offsets are consecutive, and the epoch changes exactly at a leader entry.
 */
import { crc32c } from '../../../../base/crc32c.ts'
import { CorruptionError } from '../../../../base/errors.ts'
import {
  ATTRIBUTES_AT,
  baseOffsetAt,
  batchSizeAt,
  crcAt,
  lastOffsetDeltaAt,
  leaderEpochAt,
  MAGIC,
  MAGIC_AT,
  PRODUCER_ID_AT,
  RECORDS_AT,
} from '../../../../base/wire/batch/batch-layout.ts'
import { decodeBatches, verifyBatch } from '../../../../base/wire/batch/records.ts'
import { type Entry, endOf } from '../../../../raft/messages.ts'
import { decodeRecord } from '../../image/records.ts'
import { parseQuorumState, QUORUM_STATE } from '../quorum-state.ts'
import { entryOf, METADATA_LOG } from '../raft-log.ts'
import { isIntactCheckpoint } from '../snapshot-files.ts'
import type { LogFiles } from './log-files.ts'

const SECTOR_BYTES = 512
const ZEROS = Buffer.alloc(SECTOR_BYTES)

/** Identifies an entry, and with it all entries before it (Raft's log matching property). */
export interface Position {
  readonly term: number
  readonly endOffset: number
}

export interface SnapshotCopy extends Position {
  /**
   * Undefined if the file is corrupt. The file's name still proves that the log was committed up to
   * this position.
   */
  readonly bytes: Buffer | undefined
  /** The file, if it is corrupt. */
  readonly corruptBytes?: Buffer
}

/** Bytes of a segment that hold no intact entry. */
export interface BadBytes {
  /** The end offset of the last intact entry before these bytes. */
  readonly fromOffset: number
  readonly bytes: Buffer
}

export interface LogCopy {
  /** The intact entries in offset order. There may be gaps between them. */
  readonly entries: readonly Entry[]
  readonly snapshots: readonly SnapshotCopy[]
  readonly bad: readonly BadBytes[]
  /** The base offset of the first segment. */
  readonly startOffset: number
  /** The log is known to have been durable up to this offset. */
  readonly recordedEnd: number
  /**
   * The term of the stored vote, or undefined if the vote is lost. The node has acknowledged no
   * entry of a later term.
   */
  readonly voteTerm: number | undefined
}

/** The logs in one metadata directory. */
export interface NodeCopies {
  readonly current: LogCopy
  readonly quarantined: readonly LogCopy[]
}

export function scanLogFiles(files: LogFiles): NodeCopies {
  const stateBytes = files.get(QUORUM_STATE)
  // The vote is durable before the log is created, so only a node without a log has none.
  const hasLog = [...files].some(([name, { length }]) => {
    return name.startsWith(`${METADATA_LOG}/`) && length > 0
  })
  const isNew = !stateBytes?.length && !hasLog
  const state = isNew ? { term: 0, logEnd: 0 } : stateBytes && parseQuorumState(stateBytes)
  const folders = new Set([...files.keys()].map((name) => name.split('/')[0]!))
  folders.delete(QUORUM_STATE)
  folders.delete(METADATA_LOG)
  return {
    current: scanLog(files, METADATA_LOG, state),
    quarantined: [...folders].map((folder) => scanLog(files, folder, undefined)),
  }
}

/**
 * Scans the segments and snapshots of one log. Without `state`, the log's durable end offset is
 * unknown, so all bad bytes are treated as corruption and none as a torn write.
 */
export function scanLog(
  files: LogFiles,
  folder: string,
  state: { readonly term: number; readonly logEnd: number } | undefined,
): LogCopy {
  const segments: SegmentFile[] = []
  const snapshots: SnapshotCopy[] = []
  for (const path of [...files.keys()].filter((name) => name.startsWith(`${folder}/`)).sort()) {
    const bytes = files.get(path)!
    const [offset = 0, term] = path.slice(folder.length).match(/\d+/g)!.map(Number)
    if (term === undefined) segments.push({ baseOffset: offset, bytes })
    else {
      const file = isIntactCheckpoint(bytes) ? { bytes } : { bytes: undefined, corruptBytes: bytes }
      snapshots.push({ endOffset: offset, term, ...file })
    }
  }
  const startOffset = segments[0]?.baseOffset ?? 0
  const recordedEnd = Math.max(state?.logEnd ?? 0, startOffset)
  const batches = withTrustedTerms(findBatches(segments), state)
  const tornFrom = state === undefined ? Number.POSITIVE_INFINITY : recordedEnd
  const found = collect(segments, batches, tornFrom)
  return { ...found, snapshots, startOffset, recordedEnd, voteTerm: state?.term }
}

/** Returns true if the log can be opened as it is, which at most truncates a torn write. */
export function isIntact(copy: LogCopy): boolean {
  const { entries, snapshots, bad, startOffset, recordedEnd, voteTerm } = copy
  if (voteTerm === undefined || bad.length > 0) return false
  let endOffset = startOffset
  for (const entry of entries) {
    if (entry.baseOffset !== endOffset) return false
    endOffset = endOf(entry)
  }
  const covered = snapshots.findLast(({ bytes }) => bytes !== undefined)?.endOffset ?? 0
  const committed = snapshots.at(-1)?.endOffset ?? 0
  return (
    startOffset <= covered && endOffset >= recordedEnd && Math.max(endOffset, covered) >= committed
  )
}

interface SegmentFile {
  readonly baseOffset: number
  readonly bytes: Buffer
}

interface Batch {
  readonly entry: Entry
  readonly segment: SegmentFile
  readonly position: number
}

/** Returns the batches with a valid CRC whose offset is consistent with a neighbouring batch. */
function findBatches(segments: readonly SegmentFile[]): Batch[] {
  const batches: Batch[] = []
  for (const segment of segments) {
    const { bytes } = segment
    // The position after the last batch found, and the offset that belongs there.
    let nextPosition = 0
    let nextOffset = segment.baseOffset
    for (let position = 0; position + RECORDS_AT <= bytes.length; position++) {
      const isAdjacent = position === nextPosition
      const entry = entryAt(bytes, position, isAdjacent)
      if (entry === undefined) continue
      const end = position + entry.data.length
      const isConfirmed = isAdjacent
        ? entry.baseOffset === nextOffset
        : entry.baseOffset > nextOffset &&
          (end + RECORDS_AT > bytes.length ||
            baseOffsetAt(bytes, end) === endOf(entry) ||
            nextOffset + lastOffsetDeltaAt(bytes, nextPosition) + 1 === entry.baseOffset)
      const previous = batches.at(-1)?.entry
      if (isConfirmed && (previous === undefined || endOf(previous) <= entry.baseOffset)) {
        batches.push({ entry, segment, position })
        nextPosition = end
        nextOffset = endOf(entry)
      }
      position = end - 1
    }
  }
  return batches
}

function entryAt(bytes: Buffer, position: number, isAdjacent: boolean): Entry | undefined {
  if (bytes[position + MAGIC_AT] !== MAGIC) return undefined
  const end = position + batchSizeAt(bytes, position)
  if (end < position + RECORDS_AT || end > bytes.length) return undefined
  // Metadata batches have no producer ID. Check that first, because the CRC is too expensive to
  // compute at every candidate position.
  if (bytes.readInt32BE(position + PRODUCER_ID_AT) !== -1) return undefined
  try {
    verifyBatch(bytes, position, end)
    const entry = entryOf(bytes.subarray(position, end))
    // Check that the batch holds metadata records, because a misdirected disk write can leave valid
    // batches of another topic in this file.
    if (!isAdjacent && entry.kind === 'normal') {
      for (const { value } of decodeBatches(entry.data)) decodeRecord(value ?? Buffer.alloc(0))
    }
    return entry
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error
    return undefined
  }
}

/**
 * Drops batches whose leader epoch may be corrupt. If the epochs of two adjacent batches conflict
 * and other evidence confirms just one of them, the other is dropped. Otherwise both are.
 */
function withTrustedTerms(
  batches: readonly Batch[],
  state: { readonly term: number; readonly logEnd: number } | undefined,
): Batch[] {
  const isConfirmed = (index: number): boolean => {
    const { entry, segment, position } = batches[index]!
    const next = position + entry.data.length
    const hasNext = next + RECORDS_AT <= segment.bytes.length
    if (hasNext && leaderEpochAt(segment.bytes, next) === entry.term) return true
    if (entry.kind !== 'leader' && batches[index - 1]?.entry.term === entry.term) return true
    return entry.term === state?.term
  }
  const dropped = new Set<number>()
  for (let index = 1; index < batches.length; index++) {
    if (mayFollow(batches[index - 1]!.entry, batches[index]!.entry)) continue
    const pair = [index - 1, index]
    const doubtful = pair.filter((one) => !isConfirmed(one))
    for (const one of doubtful.length > 0 ? doubtful : pair) dropped.add(one)
  }
  return batches.filter(({ entry }, index) => {
    // The log end is recorded together with the term of its last entry, so an entry below the
    // recorded end cannot have a higher term than the vote.
    const isAhead = state !== undefined && entry.term > state.term && endOf(entry) <= state.logEnd
    return !dropped.has(index) && entry.term >= 0 && !(isAhead && !isConfirmed(index))
  })
}

function mayFollow(previous: Entry, entry: Entry): boolean {
  if (entry.kind === 'leader') return entry.term > previous.term
  const isAdjacent = endOf(previous) === entry.baseOffset
  return isAdjacent ? entry.term === previous.term : entry.term >= previous.term
}

/** Splits the segments into entries and bad bytes, and stops at the first torn write. */
function collect(segments: readonly SegmentFile[], batches: readonly Batch[], tornFrom: number) {
  const entries: Entry[] = []
  const bad: BadBytes[] = []
  let offset = segments[0]?.baseOffset ?? 0
  let index = 0
  for (const segment of segments) {
    const isExplained = bad.at(-1)?.fromOffset === offset
    if (segment.baseOffset > offset && offset >= tornFrom && !isExplained) break
    for (let position = 0; position < segment.bytes.length;) {
      const batch = batches[index]?.segment === segment ? batches[index] : undefined
      const bytes = segment.bytes.subarray(position, batch?.position)
      if (bytes.length > 0) {
        if (offset >= tornFrom && isTornWrite(bytes, position, batch !== undefined)) {
          return { entries, bad }
        }
        bad.push({ fromOffset: offset, bytes })
      }
      if (batch === undefined) break
      entries.push(batch.entry)
      offset = endOf(batch.entry)
      position = batch.position + batch.entry.data.length
      index++
    }
  }
  return { entries, bad }
}

/**
 * Returns true if the bad bytes look like an interrupted write, which ends early or leaves a sector
 * of zeros. Any other bad bytes were once written completely, so they may have been acknowledged
 * even if they lie past the recorded log end.
 */
function isTornWrite(bytes: Buffer, position: number, isFollowed: boolean): boolean {
  if (bytes.length < RECORDS_AT) return true
  for (let from = 0; from < bytes.length;) {
    const to = Math.min(bytes.length, from + SECTOR_BYTES - ((position + from) % SECTOR_BYTES))
    if (bytes.subarray(from, to).equals(ZEROS.subarray(0, to - from))) return true
    from = to
  }
  if (isFollowed || crc32c(bytes, ATTRIBUTES_AT, bytes.length) === crcAt(bytes, 0)) return false
  const sizeBytes = batchSizeAt(bytes, 0)
  return sizeBytes < RECORDS_AT || sizeBytes > bytes.length
}
