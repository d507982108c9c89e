/**
 * Checkpoint files in Kafka's text formats. These formats have no checksum, so each file has a
 * companion `NAME.sum` with the CRC-32C of the new contents and, because two files cannot be
 * replaced atomically, of the previous contents.
 *
 * Invariant: a file that does not match its checksum is never used.
 */

import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import { crc32c } from '../../../base/crc32c.ts'
import { parentOf } from '../../../base/directories.ts'
import type { Disk } from '../../../base/disk.ts'
import { isDamage } from '../../../base/errors.ts'
import { inBackground, type Steps, walk } from '../../../base/slices.ts'
import { allOf, SharedWork } from '../concurrency.ts'
import { readOrGarbage } from './unreadable.ts'

export const RECOVERY_POINTS = 'recovery-point-offset-checkpoint'
export const LOG_STARTS = 'log-start-offset-checkpoint'
export const WATERMARKS = 'replication-offset-checkpoint'
export const CLEANED = 'cleaner-offset-checkpoint'
export const LEADER_EPOCHS = 'leader-epoch-checkpoint'
export const PARTITION_METADATA = 'partition.metadata'
export const EXPIRY_TIME = 'expiry-time'
export const JUMP_TIME = 'jump-time'
export const JUMP_SIZE = 'jump-size'
export const CLEAN_SHUTDOWN = '.kafka_cleanshutdown'
/**
 * The file that records which runs (process starts) of the node have used a log directory. It is
 * written only after the recovery point checkpoint exists.
 */
export const LAST_RUN = 'last-run'
const SUM_SUFFIX = '.sum'
const TABLE_VERSION = '0'

/** Kafka's checkpoint format: the version, the number of rows, then the rows. */
export function renderTable(rows: readonly string[]): string {
  return [TABLE_VERSION, String(rows.length), ...rows, ''].join('\n')
}

/** Returns the rows, or undefined if the text is not a valid checkpoint. */
export function parseTable(text: string): string[] | undefined {
  const lines = text.split('\n')
  if (lines[0] !== TABLE_VERSION || lines.at(-1) !== '') return undefined
  const rows = lines.slice(2, -1)
  return lines[1] === String(rows.length) ? rows : undefined
}

/** Offsets keyed by `topic-partition`, as in the directory names. */
export type Offsets = Map<string, number>

/** A row that is deleted and set again between two steps appears twice, and the later one holds. */
export function* renderOffsets(offsets: Offsets): Steps<string> {
  let [rows, count] = ['', 0]
  yield* walk(offsets, ([name, offset]) => {
    const dash = name.lastIndexOf('-')
    rows += `${name.slice(0, dash)} ${name.slice(dash + 1)} ${offset}\n`
    count++
  })
  return `${TABLE_VERSION}\n${count}\n${rows}`
}

export function parseOffsets(text: string): Offsets | undefined {
  const rows = parseTable(text)
  if (rows === undefined) return undefined
  const offsets: Offsets = new Map()
  for (const row of rows) {
    const match = /^([a-zA-Z0-9._-]+) (\d{1,10}) (\d{1,16})$/.exec(row)
    if (match === null) return undefined
    offsets.set(`${match[1]}-${match[2]}`, Number(match[3]))
  }
  return offsets
}

/**
 * Renders `partition.metadata`. `topicId` is 22 characters of base64url. Kafka reads the first two
 * lines; the third is an added checksum.
 */
export function renderTopicId(topicId: string): string {
  const lines = `version: 0\ntopic_id: ${topicId}\n`
  return `${lines}crc32c: ${hexSum(Buffer.from(lines))}\n`
}

/** Returns undefined if the text is malformed or fails its checksum. */
export function parseTopicId(text: string): string | undefined {
  const topicId = /^version: 0\ntopic_id: ([A-Za-z0-9_-]{22})\n/.exec(text)?.[1]
  return topicId !== undefined && text === renderTopicId(topicId) ? topicId : undefined
}

/** Stands in for a `partition.metadata` that cannot be opened. It is not a valid topic ID. */
export const UNREADABLE_TOPIC_ID = 'unreadable'

/**
 * Reads a log's `partition.metadata`, or returns undefined if it does not exist. Every log is
 * examined at startup, so a corrupt inode of one must not be an error. Throws StorageError.
 */
export function readTopicIdFile(disk: Disk, directory: string): string | undefined {
  try {
    return readOrGarbage(disk, `${directory}/${PARTITION_METADATA}`)?.toString('utf8')
  } catch (error) {
    if (!isDamage(error)) throw error
    return UNREADABLE_TOPIC_ID
  }
}

function hexSum(bytes: Uint8Array): string {
  return crc32c(bytes).toString(16).padStart(8, '0')
}

/**
 * Replaces a file and its checksum, each atomically and durably. Calls per path must not overlap.
 */
export async function writeChecked(disk: Disk, path: string, text: string): Promise<void> {
  const content = Buffer.from(text, 'utf8')
  const before = readOrGarbage(disk, path)
  const sums = before === undefined ? [hexSum(content)] : [hexSum(content), hexSum(before)]
  const lines = sums.map((sum) => `${sum}\n`)
  await disk.replaceFile(path + SUM_SUFFIX, Buffer.from(lines.join(''), 'latin1'))
  await disk.replaceFile(path, content)
}

/**
 * Like `writeChecked`, for a file that can be rebuilt if it is corrupt. If the file does not exist
 * yet, it is created in place with concurrent fsyncs. That is faster than `writeChecked`, whose two
 * atomic replacements need four fsyncs in sequence.
 */
export async function writeRebuildable(disk: Disk, path: string, text: string): Promise<void> {
  if (disk.exists(path) || disk.exists(path + SUM_SUFFIX)) return writeChecked(disk, path, text)
  const content = Buffer.from(text, 'utf8')
  const syncNames = async () => disk.syncDirectory(parentOf(path))
  await allOf([
    makeSynced(disk, path + SUM_SUFFIX, Buffer.from(`${hexSum(content)}\n`, 'latin1')),
    makeSynced(disk, path, content),
    syncNames(),
  ])
}

/** Creates the file synchronously and resolves once its content is durable. */
async function makeSynced(disk: Disk, path: string, content: Buffer): Promise<void> {
  using file = disk.open(path, 'new')
  file.write(content, 0, content.length, 0)
  await file.sync()
}

export interface CheckedText {
  readonly text: string
  /** The contents match the checksum. */
  readonly isIntact: boolean
}

/** Reads a file and verifies its checksum. Returns undefined if the file does not exist. */
export function readChecked(disk: Disk, path: string): CheckedText | undefined {
  const content = readOrGarbage(disk, path)
  if (content === undefined) return undefined
  const sums = readOrGarbage(disk, path + SUM_SUFFIX)?.toString('latin1') ?? ''
  const sum = hexSum(content)
  const isIntact = /^([0-9a-f]{8}\n){1,2}$/.test(sums) && sums.split('\n').includes(sum)
  return { text: content.toString('utf8'), isIntact }
}

/**
 * One offset checkpoint file of a log directory, such as `recovery-point-offset-checkpoint`.
 *
 * Invariant: when `save` resolves, everything set before the call is durable. Concurrent calls
 * share one write.
 */
export class CheckpointTable {
  readonly path: string
  /** False if the file was corrupt or unexpectedly missing. The table then starts empty. */
  readonly wasIntact: boolean
  /** The file was corrupt or has been removed, so the absence of a row proves nothing. */
  readonly wasLost: boolean
  readonly #disk: Disk
  readonly #clock: Clock
  readonly #offsets: Offsets
  #isChanged = false
  /**
   * The logs for which the file may hold a higher offset than this table, each with the sequence
   * number of the change that lowered it.
   */
  readonly #lowered = new Map<string, number>()
  #lowerings = 0
  readonly #writing = new SharedWork(() => this.#write())

  /**
   * Reads the file. With `isExpected`, a missing file counts as corruption. Throws StorageError.
   */
  constructor({ disk, clock }: { disk: Disk; clock: Clock }, path: string, isExpected = false) {
    this.#disk = disk
    this.#clock = clock
    this.path = path
    const stored = readChecked(disk, path)
    const offsets = stored?.isIntact === true ? parseOffsets(stored.text) : undefined
    this.wasIntact = stored === undefined ? !isExpected : offsets !== undefined
    this.wasLost = !this.wasIntact || (stored === undefined && disk.exists(path + SUM_SUFFIX))
    this.#offsets = offsets ?? new Map()
    this.#isChanged = !this.wasIntact
  }

  /**
   * Creates the file for the first time, even with no rows. A lost file stays lost, because an
   * empty one would claim that every offset is 0. Rejects with StorageError.
   */
  async make(): Promise<void> {
    if (!this.wasIntact || this.#disk.exists(this.path)) return
    this.#isChanged = true
    await this.save()
  }

  get(name: string): number | undefined {
    return this.#offsets.get(name)
  }

  names(): Iterable<string> {
    return this.#offsets.keys()
  }

  set(name: string, offset: number): void {
    assert(Number.isSafeInteger(offset) && offset >= 0, 'a checkpoint holds offsets')
    const before = this.#offsets.get(name)
    if (before === offset) return
    if (offset < (before ?? 0)) this.#lowered.set(name, ++this.#lowerings)
    this.#offsets.set(name, offset)
    this.#isChanged = true
  }

  delete(name: string): void {
    if (!this.#offsets.delete(name)) return
    this.#lowered.set(name, ++this.#lowerings)
    this.#isChanged = true
  }

  /**
   * Resolves when the file has no offset above `offset` for this name. It writes only if that is
   * necessary, so most truncations need no disk space. Rejects with StorageError.
   */
  async lower(name: string, offset: number): Promise<void> {
    if ((this.#offsets.get(name) ?? 0) > offset) this.set(name, offset)
    if (this.#lowered.has(name) || !this.wasIntact) await this.save()
  }

  /** Writes any changes. After a StorageError, the next `save` writes them again. */
  save(): Promise<void> {
    if (!this.#isChanged) return this.#writing.current ?? Promise.resolve()
    return this.#writing.request()
  }

  async #write(): Promise<void> {
    this.#isChanged = false
    const lowerings = this.#lowerings
    try {
      const text = await inBackground(this.#clock, renderOffsets(this.#offsets))
      await writeChecked(this.#disk, this.path, text)
      for (const [name, change] of this.#lowered) {
        if (change <= lowerings) this.#lowered.delete(name)
      }
    } catch (error) {
      this.#isChanged = true
      throw error
    }
  }
}
