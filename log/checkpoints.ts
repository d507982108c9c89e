/**
 * Small text files in Kafka's formats, and how they are kept safe. Kafka's formats have no
 * checksum, so beside each file lies `NAME.sum` with the CRC-32C of the contents that are allowed:
 * the new one and, since two files can't change at once, the one before. `CheckpointTable` keeps
 * one table of offsets in memory and on disk.
 *
 * Invariant: a file whose bytes are not those that were written is never used.
 */
import { assert } from '../base/assert.ts'
import { crc32c } from '../base/crc32c.ts'
import { parentOf } from '../base/directories.ts'
import type { Disk } from '../base/disk.ts'
import { StorageError } from '../base/errors.ts'
import { allOf, SharedWork } from './background.ts'

export const RECOVERY_POINTS = 'recovery-point-offset-checkpoint'
export const LOG_STARTS = 'log-start-offset-checkpoint'
export const WATERMARKS = 'replication-offset-checkpoint'
export const CLEANED = 'cleaner-offset-checkpoint'
export const LEADER_EPOCHS = 'leader-epoch-checkpoint'
export const PARTITION_METADATA = 'partition.metadata'
export const EXPIRY_TIME = 'expiry-time'
export const CLEAN_SHUTDOWN = '.kafka_cleanshutdown'
/**
 * In which runs a directory took part. Its owner writes it, after the recovery points were made.
 */
export const LAST_RUN = 'last-run'
const SUM_SUFFIX = '.sum'
const TABLE_VERSION = '0'

/** Version, number of rows, rows. */
export function renderTable(rows: readonly string[]): string {
  return [TABLE_VERSION, String(rows.length), ...rows, ''].join('\n')
}

/** The rows; undefined when the text is no such table. */
export function parseTable(text: string): string[] | undefined {
  const lines = text.split('\n')
  if (lines[0] !== TABLE_VERSION || lines.at(-1) !== '') return undefined
  const rows = lines.slice(2, -1)
  return lines[1] === String(rows.length) ? rows : undefined
}

/** By `topic-partition`, as in the directory names. */
export type Offsets = Map<string, number>

export function renderOffsets(offsets: Offsets): string {
  const rows: string[] = []
  for (const [name, offset] of offsets) {
    const dash = name.lastIndexOf('-')
    rows.push(`${name.slice(0, dash)} ${name.slice(dash + 1)} ${offset}`)
  }
  return renderTable(rows)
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
 * `topicId`: 22 characters, base64url. Kafka reads two lines; the third, which vouches, is ours.
 */
export function renderTopicId(topicId: string): string {
  const lines = `version: 0\ntopic_id: ${topicId}\n`
  return `${lines}crc32c: ${hexSum(Buffer.from(lines))}\n`
}

/** Undefined when the text is not what was written. */
export function parseTopicId(text: string): string | undefined {
  const topicId = /^version: 0\ntopic_id: ([A-Za-z0-9_-]{22})\n/.exec(text)?.[1]
  return topicId !== undefined && text === renderTopicId(topicId) ? topicId : undefined
}

function hexSum(bytes: Uint8Array): string {
  return crc32c(bytes).toString(16).padStart(8, '0')
}

/** Replaces the file and its sum, each atomically and durably. Calls for one path never overlap. */
export async function writeChecked(disk: Disk, path: string, text: string): Promise<void> {
  const content = Buffer.from(text, 'utf8')
  const before = readIfThere(disk, path)
  const sums = before === undefined ? [hexSum(content)] : [hexSum(content), hexSum(before)]
  const lines = sums.map((sum) => `${sum}\n`)
  await disk.replaceFile(path + SUM_SUFFIX, Buffer.from(lines.join(''), 'latin1'))
  await disk.replaceFile(path, content)
}

/**
 * As `writeChecked`, for a file that is as good damaged as missing. The first one is made in place:
 * its syncs run side by side, where two replacements take four in a row.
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

/** The file is there when this returns, and its content durable when it resolves. */
async function makeSynced(disk: Disk, path: string, content: Buffer): Promise<void> {
  const file = disk.open(path, 'new')
  try {
    file.write(content, 0, content.length, 0)
    await file.sync()
  } finally {
    file.close()
  }
}

export interface CheckedText {
  readonly text: string
  /** The bytes are those of a finished write. */
  readonly isIntact: boolean
}

/** Undefined when there is no such file. */
export function readChecked(disk: Disk, path: string): CheckedText | undefined {
  const content = readIfThere(disk, path)
  if (content === undefined) return undefined
  const sums = readIfThere(disk, path + SUM_SUFFIX)?.toString('latin1') ?? ''
  const sum = hexSum(content)
  const isIntact = /^([0-9a-f]{8}\n){1,2}$/.test(sums) && sums.split('\n').includes(sum)
  return { text: content.toString('utf8'), isIntact }
}

export function readIfThere(disk: Disk, path: string): Buffer | undefined {
  try {
    return disk.readFile(path)
  } catch (error) {
    if (error instanceof StorageError && error.code === 'ENOENT') return undefined
    throw error
  }
}

/**
 * One offset checkpoint of a log directory (`recovery-point-offset-checkpoint` and its likes).
 *
 * Invariant: when `save` resolves, the file has durably what was set before the call. One write
 * serves all calls that come at once.
 */
export class CheckpointTable {
  readonly path: string
  /** False when the file was damaged or gone: then the table is empty. */
  readonly wasIntact: boolean
  readonly #disk: Disk
  readonly #offsets: Offsets
  #isChanged = false
  /** Names for which the file may hold a higher offset than the table, with a change number. */
  readonly #lowered = new Map<string, number>()
  #lowerings = 0
  readonly #writing = new SharedWork(() => this.#write())

  /**
   * Reads the file. `isExpected`: it has been made, so a missing one is damage. Throws
   * StorageError.
   */
  constructor(disk: Disk, path: string, isExpected = false) {
    this.#disk = disk
    this.path = path
    const stored = readChecked(disk, path)
    const offsets = stored?.isIntact === true ? parseOffsets(stored.text) : undefined
    this.wasIntact = stored === undefined ? !isExpected : offsets !== undefined
    this.#offsets = offsets ?? new Map()
    this.#isChanged = !this.wasIntact
  }

  /** Resolves when there is a file, with rows or without. Rejects with StorageError. */
  async make(): Promise<void> {
    if (this.#disk.exists(this.path)) return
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

  /** Rejects with StorageError: the next `save` writes again. */
  save(): Promise<void> {
    if (!this.#isChanged) return this.#writing.current ?? Promise.resolve()
    return this.#writing.request()
  }

  async #write(): Promise<void> {
    this.#isChanged = false
    const lowerings = this.#lowerings
    try {
      await writeChecked(this.#disk, this.path, renderOffsets(this.#offsets))
      for (const [name, change] of this.#lowered) {
        if (change <= lowerings) this.#lowered.delete(name)
      }
    } catch (error) {
      this.#isChanged = true
      throw error
    }
  }
}
