/**
 * Persists a voter's term and vote, and the log end offset that it may have acknowledged. A log
 * shorter than that has lost records.
 *
 * The file has two checksummed slots with the same content, written in turn with an fsync after
 * each, so one torn write or corrupt slot loses nothing. A vote takes effect after the first fsync,
 * and the second slot is written before the next vote. If neither slot is readable, the node must
 * not vote.
 */

import { assert } from '../../../base/assert.ts'
import { crc32c } from '../../../base/crc32c.ts'
import type { Disk, DiskFile } from '../../../base/disk.ts'
import { CorruptionError } from '../../../base/errors.ts'
import { readAround } from '../../../storage/log/files/unreadable.ts'
import type { ShortageRetries } from '../../../storage/log/shortage.ts'

export interface Vote {
  readonly term: number
  /** -1 if the node has not voted in this term. */
  readonly votedId: number
  /** Directory ID (22 characters) of the candidate that received the vote. */
  readonly votedDirectoryId: string
}

export const QUORUM_STATE = 'quorum-state'
export const NO_VOTE: Vote = { term: 0, votedId: -1, votedDirectoryId: 'AAAAAAAAAAAAAAAAAAAAAA' }

/** Each slot has its own sector, so that a torn write cannot affect the other. */
const SLOT_BYTES = 4096
const MAGIC = 0x6f647173
const FORMAT = 2
// crc32c, magic, format, sequence (8), term (8), votedId, votedDirectoryId (16), logEnd (8)
const CONTENT_BYTES = 4 + 4 + 4 + 8 + 8 + 4 + 16 + 8
/** Format 1 has no `logEnd`. */
const CONTENT_BYTES_1 = CONTENT_BYTES - 8

interface Slot extends Vote {
  readonly sequence: number
  readonly logEnd: number
}

function encode(slot: Slot): Buffer {
  const buffer = Buffer.alloc(SLOT_BYTES)
  buffer.writeUInt32BE(MAGIC, 4)
  buffer.writeUInt32BE(FORMAT, 8)
  buffer.writeBigUInt64BE(BigInt(slot.sequence), 12)
  buffer.writeBigUInt64BE(BigInt(slot.term), 20)
  buffer.writeInt32BE(slot.votedId, 28)
  assert(Buffer.from(slot.votedDirectoryId, 'base64url').copy(buffer, 32) === 16)
  buffer.writeBigUInt64BE(BigInt(slot.logEnd), 48)
  buffer.writeUInt32BE(crc32c(buffer, 4, CONTENT_BYTES), 0)
  return buffer
}

function decode(buffer: Buffer): Slot | undefined {
  if (buffer.length < CONTENT_BYTES) return undefined
  const format = buffer.readUInt32BE(8)
  if (buffer.readUInt32BE(4) !== MAGIC || (format !== FORMAT && format !== 1)) return undefined
  const end = format === 1 ? CONTENT_BYTES_1 : CONTENT_BYTES
  if (buffer.readUInt32BE(0) !== crc32c(buffer, 4, end)) return undefined
  return {
    sequence: Number(buffer.readBigUInt64BE(12)),
    term: Number(buffer.readBigUInt64BE(20)),
    votedId: buffer.readInt32BE(28),
    votedDirectoryId: buffer.subarray(32, 48).toString('base64url'),
    logEnd: format === 1 ? 0 : Number(buffer.readBigUInt64BE(48)),
  }
}

/** Returns the newer of the readable slots in the file's contents, if there is one. */
export function parseQuorumState(bytes: Buffer): Slot | undefined {
  return [0, SLOT_BYTES]
    .flatMap((at) => decode(bytes.subarray(at, at + SLOT_BYTES)) ?? [])
    .sort((one, other) => other.sequence - one.sequence)[0]
}

export class QuorumState {
  #file: DiskFile
  readonly #retries: ShortageRetries | undefined
  #slot: Slot
  /** Serializes writes. Each starts only after the previous one has reached both slots. */
  #writing: Promise<void> = Promise.resolve()
  /** The error from a failed write of the second slot. */
  #failure: unknown

  private constructor(file: DiskFile, slot: Slot, retries: ShortageRetries | undefined) {
    this.#file = file
    this.#retries = retries
    this.#slot = slot
  }

  /** Throws CorruptionError if the file exists but neither slot is readable. */
  static async open(
    disk: Disk,
    directory: string,
    retries?: ShortageRetries,
  ): Promise<QuorumState> {
    const path = `${directory}/${QUORUM_STATE}`
    const isNew = !disk.exists(path)
    const file = disk.open(path, 'write')
    if (isNew || file.size() === 0) {
      const state = new QuorumState(file, { ...NO_VOTE, sequence: 0, logEnd: 0 }, retries)
      await state.#write({ ...NO_VOTE, sequence: 1, logEnd: 0 })
      await state.#put(state.#slot, SLOT_BYTES)
      await disk.syncDirectory(directory)
      return state
    }
    const bytes = Buffer.alloc(2 * SLOT_BYTES)
    const newest = parseQuorumState(bytes.subarray(0, readAround(file, bytes, 0)))
    if (newest === undefined) {
      file.close()
      throw new CorruptionError(path, 'both copies of the vote are corrupt')
    }
    // If the previous process's fsync failed, the page cache may hold a vote that is not on disk
    // and that no later fsync would flush. Writing it again makes it durable.
    const state = new QuorumState(file, newest, retries)
    await state.#write({ ...newest, sequence: newest.sequence + 1 })
    await state.#put(state.#slot, SLOT_BYTES)
    return state
  }

  get vote(): Vote {
    return this.#slot
  }

  /** The log was durable up to at least this offset when the state was saved. */
  get logEnd(): number {
    return this.#slot.logEnd
  }

  /** Resolves once the vote is durable. Terms never decrease, and there is one vote per term. */
  save(vote: Vote, logEnd = this.#slot.logEnd): Promise<void> {
    return this.#next(async () => {
      const { term, votedId, votedDirectoryId } = vote
      const before = this.#slot
      assert(term >= before.term, 'terms never decrease')
      const isFree = term > before.term || before.votedId === -1
      assert(isFree || before.votedId === votedId, 'one vote per term')
      await this.#write({
        term,
        votedId,
        votedDirectoryId,
        sequence: before.sequence + 1,
        logEnd: Math.max(logEnd, before.logEnd),
      })
    })
  }

  /**
   * Records that the log is durable up to `logEnd`, and has no entry after `term`. Resolves once
   * that is persisted. A follower can append entries of a term before it has saved that term.
   */
  raiseLogEnd(logEnd: number, term = 0): Promise<void> {
    return this.#next(async () => {
      const before = this.#slot
      if (logEnd <= before.logEnd) return
      const vote = term > before.term ? { ...NO_VOTE, term } : before
      await this.#write({ ...vote, sequence: before.sequence + 1, logEnd })
    })
  }

  /** Lowers the bound before a deliberate truncation. Resolves once that is persisted. */
  lowerLogEnd(logEnd: number): Promise<void> {
    return this.#next(async () => {
      if (logEnd >= this.#slot.logEnd) return
      await this.#write({ ...this.#slot, sequence: this.#slot.sequence + 1, logEnd })
    })
  }

  /** Writes the file again if it was removed or replaced. Resolves to true if it did. */
  async restore(disk: Disk): Promise<boolean> {
    if (this.#file.isAtPath(2 * SLOT_BYTES)) return false
    await this.#next(async () => {
      const slot = encode(this.#slot)
      await disk.replaceFile(this.#file.path, Buffer.concat([slot, slot]))
      const file = disk.open(this.#file.path, 'write')
      this.#file.close()
      this.#file = file
    })
    return true
  }

  /** Resolves once both slots are identical. No other call may follow. */
  async close(): Promise<void> {
    await this.#writing
    this.#file.close()
  }

  /** Closes the file without waiting for pending writes. */
  abandon(): void {
    this.#file.close()
  }

  #next(run: () => Promise<void>): Promise<void> {
    const running = this.#writing.then(() => {
      if (this.#failure !== undefined) throw this.#failure
      return run()
    })
    this.#writing = running.then(
      () => this.#copy(),
      () => undefined,
    )
    return running
  }

  async #write(slot: Slot): Promise<void> {
    await this.#put(slot, 0)
    this.#slot = slot
  }

  async #copy(): Promise<void> {
    try {
      await this.#put(this.#slot, SLOT_BYTES)
    } catch (error) {
      this.#failure = error
    }
  }

  async #put(slot: Slot, position: number): Promise<void> {
    const buffer = encode(slot)
    // On a copy-on-write file system even an overwrite needs free space.
    const write = () => this.#file.write(buffer, 0, SLOT_BYTES, position)
    if (this.#retries === undefined) write()
    else await this.#retries.run(write)
    await this.#file.sync()
    const check = Buffer.alloc(SLOT_BYTES)
    this.#file.read(check, 0, SLOT_BYTES, position)
    if (!check.equals(buffer)) {
      throw new CorruptionError(this.#file.path, 'the vote read back differs from the one written')
    }
  }
}
