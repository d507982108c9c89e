/**
 * Reads the records of a partition directory without changing it. It yields the records that a
 * read_committed consumer would receive, including those that a crash has left only in the journal.
 */

import { existsSync, readdirSync, realpathSync } from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { CorruptionError, UserError } from '../../base/errors.ts'
import { RealDisk } from '../../base/real/disk.ts'
import {
  batchSizeAt,
  LOG_OVERHEAD_BYTES,
  lastOffsetAt,
  RECORDS_AT,
} from '../../base/wire/batch/batch-layout.ts'
import {
  decodeBatch,
  type LogRecord,
  readBatchHeader,
  verifyBatch,
} from '../../base/wire/batch/records.ts'
import { META_PROPERTIES } from '../../kafka/metadata/identity/meta-properties.ts'
import { readRunMark } from '../../kafka/metadata/identity/run-marks.ts'
import {
  CLEAN_SHUTDOWN,
  LOG_STARTS,
  parseOffsets,
  readChecked,
} from '../../storage/log/files/checkpoints.ts'
import type { Entry } from '../../storage/log/journal/frames.ts'
import { readJournal } from '../../storage/log/journal/replay.ts'
import { resync } from '../../storage/log/segment/resync.ts'
import { EXIT } from '../client/session.ts'
import { JournaledSegment } from './journaled-segment.ts'
import { type StoredBatch, withOutcomes } from './stored-transactions.ts'

/** Matches a partition directory such as `orders-0`, with an optional stray or delete suffix. */
const FOLDER = /^([a-zA-Z0-9._-]{1,249}?)-(\d{1,10})(\.[0-9a-f]{32}-(stray|delete))?$/
const SEGMENT = /^\d{20}\.log$/
/** Retention and compaction begin with the oldest segments, so this many of them stay open. */
const OPEN_SEGMENTS_MAX = 512

export interface Target {
  readonly topic: string
  readonly partition: number
}

export interface OffsetRange {
  readonly first: number
  readonly last: number
}

export interface Selection {
  /** The ascending offsets of records that the target already has. */
  readonly present?: readonly OffsetRange[]
  /** Also send the records of transactions whose outcome is not in the log. */
  readonly includeUndecided?: boolean
}

/** Returns the partition that a directory is named after. */
export function partitionOf(name: string): Target | undefined {
  const found = FOLDER.exec(name)
  return found === null ? undefined : { topic: found[1]!, partition: Number(found[2]) }
}

export class StoredLog {
  readonly #disk = new RealDisk()
  readonly #folder: string
  readonly #selection: Selection
  /** Every pass reads these views, so that all agree although a running node changes the files. */
  readonly #segments: JournaledSegment[] = []
  readonly #startOffset: number
  /** Corruption found so far. Each pass over the records finds the same again. */
  readonly #problems = new Set<string>()
  /** Numbers of records that the last pass left out, by reason. */
  #skipped = { deleted: 0, aborted: 0, undecided: 0, present: 0 }

  /** Throws UserError if the folder is not a readable partition directory. */
  constructor(folder: string, selection: Selection = {}) {
    namesIn(folder) // Rejects an unreadable folder.
    this.#folder = realpathSync(folder)
    this.#selection = selection
    // Reading the journal takes a while, so the segments are listed and opened after it.
    const entries = this.#readJournal()
    const names = namesIn(folder)
    const onDisk = names.filter((one) => SEGMENT.test(one)).map((one) => Number.parseInt(one, 10))
    for (const name of names.filter((one) => one.endsWith('.log.swap'))) {
      this.#problems.add(`Compaction has not installed ${name} yet; records may be missing`)
    }
    // As in a replay, entries below the oldest segment belong to segments that have expired.
    const journaled = entries.filter(({ baseOffset }) => baseOffset >= (onDisk[0] ?? 0))
    const all = new Set([...onDisk, ...journaled.map(({ baseOffset }) => baseOffset)])
    if (all.size === 0) {
      throw new UserError(`${folder} is not a partition directory: it has no segment files (*.log)`)
    }
    this.#startOffset = this.#readLogStartOffset()
    for (const baseOffset of [...all].sort((a, b) => a - b)) {
      const segment = new JournaledSegment(this.#disk, this.#folder, baseOffset, journaled)
      if (this.#segments.push(segment) > OPEN_SEGMENTS_MAX) segment.close()
    }
  }

  close(): void {
    for (const segment of this.#segments) segment.close()
  }

  /** Yields the records in log order. Corrupt data is skipped, and listed in `notes`. */
  *records(): Generator<LogRecord> {
    const skipped = { deleted: 0, aborted: 0, undecided: 0, present: 0 }
    this.#skipped = skipped
    const { present = [] } = this.#selection
    let next = 0
    for (const { bytes: batch, outcome } of withOutcomes(() => this.#batches())) {
      const { recordCount, baseOffset, lastOffset } = readBatchHeader(batch, 0)
      if (lastOffset < this.#startOffset) {
        skipped.deleted += recordCount
        continue
      }
      if (outcome === 'aborted' || (outcome === 'undecided' && !this.#selection.includeUndecided)) {
        skipped[outcome] += recordCount
        continue
      }
      try {
        for (const record of decodeBatch(batch)) {
          while (next < present.length && present[next]!.last < record.offset) next++
          if (record.offset < this.#startOffset) skipped.deleted++
          else if (next < present.length && present[next]!.first <= record.offset) skipped.present++
          else yield record
        }
      } catch (error) {
        if (!(error instanceof CorruptionError)) throw error
        this.#problems.add(`Skipped the corrupt batch at offset ${baseOffset}`)
      }
    }
  }

  /** Yields the intact batches that are not deleted, including control batches. */
  *batches(): Generator<Buffer> {
    for (const { bytes } of this.#batches()) {
      if (lastOffsetAt(bytes, 0) >= this.#startOffset) yield bytes
    }
  }

  /** Describes what the last complete pass over the records has left out. */
  notes(): string[] {
    const { deleted, aborted, undecided, present } = this.#skipped
    const notes: string[] = []
    if (present > 0) notes.push(`Skipped ${present} records that the partition already has`)
    if (deleted > 0) notes.push(`Skipped ${deleted} deleted records below the log start offset`)
    if (aborted > 0) notes.push(`Skipped ${aborted} records of aborted transactions`)
    if (undecided > 0) {
      notes.push(
        `Skipped ${undecided} records of transactions that are open or whose marker may be ` +
          'lost; --include-undecided sends them too',
      )
    }
    return [...notes, ...this.#problems]
  }

  /** Entries carry the name of their log, so a quarantined folder has none. */
  #readJournal(): readonly Entry[] {
    const parent = dirname(this.#folder)
    const name = basename(this.#folder)
    if (/\.[0-9a-f]{32}-[a-z]+$/.test(name)) return []
    if (!/-\d+$/.test(name) || !this.#disk.exists(join(parent, META_PROPERTIES))) {
      this.#problems.add(
        `${this.#folder} is not in its log directory under its own name, so there is no journal; ` +
          'if the node had crashed before this copy was made, the newest records may be missing',
      )
    }
    const lastRun = {
      id: readRunMark(this.#disk, parent)?.incarnationIds[0],
      wasClean: this.#disk.exists(join(parent, CLEAN_SHUTDOWN)),
    }
    const replay = readJournal(this.#disk, parent, [name], lastRun).replays.get(name)
    if (replay?.mayHaveLost === true) {
      this.#problems.add(
        `The journal in ${parent} is incomplete; the newest records may be missing`,
      )
    }
    return replay?.entries ?? []
  }

  /**
   * DeleteRecords leaves records in their segment and only advances the log start offset, which is
   * stored in a checkpoint next to the folder. A quarantined folder contains its own checkpoint,
   * because the one next to it describes the log that has taken its name.
   */
  #readLogStartOffset(): number {
    const isInside = existsSync(join(this.#folder, LOG_STARTS))
    const name = basename(this.#folder)
    if (!isInside && !/-\d+$/.test(name)) return 0
    const path = join(isInside ? this.#folder : dirname(this.#folder), LOG_STARTS)
    const stored = readChecked(this.#disk, path)
    if (stored === undefined) return 0
    // Kafka writes no checksum file.
    const isTrusted = stored.isIntact || !existsSync(`${path}.sum`)
    const offsets = isTrusted ? parseOffsets(stored.text.replaceAll('\r\n', '\n')) : undefined
    if (offsets !== undefined) return (isInside ? [...offsets.values()][0] : offsets.get(name)) ?? 0
    if (stored.text !== '') {
      this.#problems.add(`${path} is corrupt, so records that were deleted may be included`)
    }
    return 0
  }

  /** Yields each intact batch in its own buffer, and notes the corrupt ranges between them. */
  *#batches(): Generator<StoredBatch> {
    let followsCorruption = false
    for (const [index, file] of this.#segments.entries()) {
      file.open()
      try {
        if (file.isTruncated) {
          this.#problems.add(`${file.name} was truncated meanwhile; records may be missing`)
        }
        const bounds = { acceptedBytes: file.size(), nextOffset: Number.POSITIVE_INFINITY }
        let offset = 0
        let segmentOffset: number | undefined = file.baseOffset
        for (let at = 0; at < bounds.acceptedBytes;) {
          const batch = batchAt(file, at)
          if (batch !== undefined) {
            yield { bytes: batch, segmentOffset, followsCorruption }
            segmentOffset = undefined
            followsCorruption = false
            offset = lastOffsetAt(batch, 0) + 1
            at += batch.length
            continue
          }
          const end = resync({ ...bounds, file }, at + 1, offset)?.position ?? bounds.acceptedBytes
          followsCorruption = true
          this.#problems.add(`Skipped ${end - at} corrupt bytes at position ${at} of ${file.name}`)
          at = end
        }
      } finally {
        if (index >= OPEN_SEGMENTS_MAX) file.close()
      }
    }
  }
}

function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder).sort()
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    throw new UserError(`cannot read ${folder} (${code})`, EXIT.notFound, { cause: error })
  }
}

/** Reads the batch at a file position. Returns undefined if it is corrupt or incomplete. */
function batchAt(file: JournaledSegment, at: number): Buffer | undefined {
  const head = Buffer.alloc(LOG_OVERHEAD_BYTES)
  if (file.read(head, 0, head.length, at) < head.length) return undefined
  const sizeBytes = batchSizeAt(head, 0)
  if (sizeBytes < RECORDS_AT || at + sizeBytes > file.size()) return undefined
  const batch = Buffer.alloc(sizeBytes)
  file.read(batch, 0, sizeBytes, at)
  try {
    return verifyBatch(batch, 0, sizeBytes) === 0 ? undefined : batch
  } catch (error) {
    if (error instanceof CorruptionError) return undefined
    throw error
  }
}
