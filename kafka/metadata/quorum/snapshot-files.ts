/**
 * Snapshot files in the metadata log directory, named by end offset and epoch as in Kafka.
 *
 * Invariant: a file with its final name is complete and durable. A snapshot that is being written
 * or received has a temporary name, and is deleted at the next start.
 */

import { assert } from '../../../base/assert.ts'
import { crc32c } from '../../../base/crc32c.ts'
import type { Disk, DiskFile } from '../../../base/disk.ts'
import { CorruptionError, isUnreadable, StorageError } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'
import {
  CONTROL_SNAPSHOT_FOOTER,
  CONTROL_SNAPSHOT_HEADER,
} from '../../../base/wire/batch/batch-layout.ts'
import { decodeBatch, readBatchHeader, verifyBatch } from '../../../base/wire/batch/records.ts'
import type { Membership, SnapshotId } from '../../../raft/messages.ts'
import type { Snapshot } from '../../../raft/storage.ts'
import { readAround, readOrGarbage } from '../../../storage/log/files/unreadable.ts'
import type { ShortageRetries } from '../../../storage/log/shortage.ts'
import { decodeRecord, type MetadataRecord } from '../image/records.ts'
import { readControlRecord } from './control-records.ts'

const NAME = /^(\d{20})-(\d{10})\.checkpoint$/
const PARTIAL = /\.checkpoint\.(part|new)$/
const READ_BYTES = 1024 * 1024

export function checkpointName(endOffset: number, term: number): string {
  return `${String(endOffset).padStart(20, '0')}-${String(term).padStart(10, '0')}.checkpoint`
}

export interface LoadedCheckpoint {
  readonly membership: Membership
  readonly records: readonly MetadataRecord[]
}

/** Parses a complete snapshot. Throws CorruptionError. */
export function readCheckpoint(path: string, bytes: Buffer): LoadedCheckpoint {
  const records: MetadataRecord[] = []
  let membership: Membership | undefined
  let isBegun = false
  let isEnded = false
  for (let at = 0; at < bytes.length;) {
    const sizeBytes = verifyBatch(bytes, at, bytes.length)
    if (sizeBytes === 0) throw new CorruptionError(path, 'the snapshot is truncated')
    const { isControl } = readBatchHeader(bytes, at)
    if (isEnded) throw new CorruptionError(path, 'the snapshot has data after its footer')
    for (const { key, value } of decodeBatch(bytes, at, at + sizeBytes)) {
      if (!isControl) {
        if (!isBegun || value === null)
          throw new CorruptionError(path, 'the snapshot has a misplaced record')
        records.push(decodeRecord(value))
        continue
      }
      const control = readControlRecord(key, value)
      if (control.type === CONTROL_SNAPSHOT_HEADER) isBegun = true
      if (control.type === CONTROL_SNAPSHOT_FOOTER) isEnded = true
      membership = control.membership ?? membership
    }
    at += sizeBytes
  }
  if (!isEnded || membership === undefined)
    throw new CorruptionError(path, 'the snapshot has no footer or no voter set')
  return { membership, records }
}

/** Checks the CRCs of a snapshot and that it ends with its footer, without decoding the records. */
export function isIntactCheckpoint(bytes: Buffer): boolean {
  try {
    for (let at = 0; at < bytes.length;) {
      const end = at + verifyBatch(bytes, at, bytes.length)
      if (end === at) return false
      if (end === bytes.length && readBatchHeader(bytes, at).isControl) {
        return [...decodeBatch(bytes, at, end)].some(
          ({ key, value }) => readControlRecord(key, value).type === CONTROL_SNAPSHOT_FOOTER,
        )
      }
      at = end
    }
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error
  }
  return false
}

interface Incoming {
  readonly id: SnapshotId
  readonly file: DiskFile
  bytes: number
  crc: number
}

export class Checkpoints {
  newest: Snapshot | undefined = undefined
  /** Called when the newest snapshot is corrupt and a new one must be written. */
  onCorrupt: () => void = () => {}
  #isCorrupt = false
  readonly #disk: Disk
  readonly #logger: Logger
  readonly #directory: string
  readonly #retries: ShortageRetries | undefined
  #reading: { readonly name: string; readonly file: DiskFile } | undefined
  #incoming: Incoming | undefined
  #adoption: Promise<void> = Promise.resolve()

  constructor(disk: Disk, directory: string, logger: Logger, retries?: ShortageRetries) {
    this.#retries = retries
    this.#disk = disk
    this.#logger = logger
    this.#directory = directory
  }

  /** Loads the newest valid snapshot, deleting incomplete and corrupt files on the way. */
  async open(): Promise<LoadedCheckpoint | undefined> {
    const names: string[] = []
    for (const { name } of this.#disk.list(this.#directory)) {
      if (PARTIAL.test(name)) await this.#disk.remove(this.#path(name))
      else if (NAME.test(name)) names.push(name)
    }
    for (const name of names.sort().reverse()) {
      try {
        return this.#load(name)
      } catch (error) {
        if (!(error instanceof CorruptionError)) throw error
        this.#logger.warn('Deleting a corrupt metadata snapshot', {
          event: 'metadata.snapshot_deleted',
          error: error.message,
        })
        await this.#disk.remove(this.#path(name))
      }
    }
    return undefined
  }

  #load(name: string): LoadedCheckpoint {
    const path = this.#path(name)
    const bytes = this.#disk.readFile(path)
    const loaded = readCheckpoint(path, bytes)
    const match = NAME.exec(name)
    assert(match !== null, 'the file name is that of a snapshot')
    this.newest = {
      endOffset: Number(match[1]),
      term: Number(match[2]),
      sizeBytes: bytes.length,
      checksum: crc32c(bytes, 0, bytes.length),
      membership: loaded.membership,
    }
    return loaded
  }

  /** Reads the newest snapshot. Throws CorruptionError. */
  read(): LoadedCheckpoint {
    assert(this.newest !== undefined, 'there is a snapshot')
    const path = this.#path(checkpointName(this.newest.endOffset, this.newest.term))
    return readCheckpoint(path, readOrGarbage(this.#disk, path) ?? Buffer.alloc(0))
  }

  /**
   * Reads part of a snapshot. If the file is missing or too short, returns an empty buffer and has
   * a new snapshot written.
   */
  readPart(id: SnapshotId, position: number, lengthBytes: number): Buffer {
    const name = checkpointName(id.endOffset, id.term)
    if (this.#reading?.name !== name) {
      this.#reading?.file.close()
      this.#reading = undefined
      try {
        this.#reading = { name, file: this.#disk.open(this.#path(name), 'read') }
      } catch (error) {
        if (!(error instanceof StorageError) || error.code !== 'ENOENT') throw error
        this.#reportCorrupt(name)
        return Buffer.alloc(0)
      }
    }
    if (position === 0) this.#check(name, id)
    const part = Buffer.alloc(lengthBytes)
    const length = readAround(this.#reading.file, part, position, () => this.#reportCorrupt(name))
    if (length === lengthBytes) return part
    this.#reportCorrupt(name)
    return Buffer.alloc(0)
  }

  /**
   * Verifies a snapshot before it is sent. The receiver would reject a corrupt one every time, so a
   * new one is written in that case.
   */
  #check(name: string, id: SnapshotId): void {
    const bytes = Buffer.alloc(id.sizeBytes)
    const length = readAround(this.#reading!.file, bytes, 0)
    if (length !== id.sizeBytes || crc32c(bytes) !== id.checksum) this.#reportCorrupt(name)
  }

  /** Reports a newest snapshot that is gone or, with `readsAll`, corrupt on the device. */
  async verify(readsAll: boolean): Promise<void> {
    const { newest } = this
    if (newest === undefined) return
    const name = checkpointName(newest.endOffset, newest.term)
    const path = this.#path(name)
    let isIntact = this.#disk.exists(path) && this.#disk.sizeOf(path) === newest.sizeBytes
    if (isIntact && readsAll) {
      const bytes = Buffer.alloc(newest.sizeBytes)
      await this.#disk.readFromDevice(path, bytes, 0).catch((error: unknown) => {
        if (!isUnreadable(error)) throw error
      })
      isIntact = crc32c(bytes) === newest.checksum
    }
    if (!isIntact && newest === this.newest) this.#reportCorrupt(name)
  }

  #reportCorrupt(name: string): void {
    if (!this.#isCorrupt) {
      this.#logger.error('A metadata snapshot is corrupt; writing a new one', {
        event: 'metadata.snapshot_corrupt',
        name,
      })
    }
    this.#isCorrupt = true
    this.onCorrupt()
  }

  /**
   * Writes a snapshot, pausing after each batch. Resolves to true once it is durable and has become
   * the newest, or to false if a newer snapshot arrived in the meantime.
   */
  async write(
    id: Pick<Snapshot, 'endOffset' | 'term' | 'membership'>,
    batches: Iterable<Buffer>,
    pause: () => Promise<void>,
  ): Promise<boolean> {
    const name = checkpointName(id.endOffset, id.term)
    const path = this.#path(`${name}.new`)
    if (this.#disk.exists(path)) await this.#disk.remove(path)
    const file = this.#disk.open(path, 'new')
    let sizeBytes = 0
    let checksum = 0
    try {
      for (const batch of batches) {
        file.write(batch, 0, batch.length, sizeBytes)
        sizeBytes += batch.length
        checksum = crc32c(batch, 0, batch.length, checksum)
        await pause()
      }
      await file.sync()
    } catch (error) {
      file.close()
      await this.#disk.remove(path)
      throw error
    }
    file.close()
    return this.#inTurn(async () => {
      const newestEnd = this.newest?.endOffset ?? -1
      if (newestEnd > id.endOffset || (newestEnd === id.endOffset && !this.#isCorrupt)) {
        await this.#disk.remove(path)
        return false
      }
      await this.#adopt(path, { ...id, sizeBytes, checksum })
      return true
    })
  }

  /**
   * Installs snapshots one at a time, since a local and a received one may complete concurrently.
   */
  #inTurn<T>(adopt: () => Promise<T>): Promise<T> {
    const adoption = this.#adoption.then(adopt)
    this.#adoption = adoption.then(
      () => {},
      () => {},
    )
    return adoption
  }

  async #adopt(path: string, snapshot: Snapshot): Promise<void> {
    const name = checkpointName(snapshot.endOffset, snapshot.term)
    if (this.#reading?.name === name) {
      this.#reading.file.close()
      this.#reading = undefined
    }
    await this.#retry(() => this.#disk.rename(path, this.#path(name)))
    await this.#retry(() => this.#disk.syncDirectory(this.#directory))
    this.newest = snapshot
    this.#isCorrupt = false
    for (const other of await this.#retry(() => this.#disk.list(this.#directory))) {
      if (!NAME.test(other.name) || other.name >= name) continue
      if (this.#reading?.name === other.name) {
        this.#reading.file.close()
        this.#reading = undefined
      }
      await this.#disk.remove(this.#path(other.name))
    }
  }

  async #retry<T>(step: () => T | Promise<T>): Promise<T> {
    return this.#retries === undefined ? step() : this.#retries.run(step)
  }

  receivedBytes(id: SnapshotId): number {
    const incoming = this.#incoming
    if (incoming === undefined) return 0
    const { endOffset, term, sizeBytes, checksum } = incoming.id
    const isSame =
      endOffset === id.endOffset &&
      term === id.term &&
      sizeBytes === id.sizeBytes &&
      checksum === id.checksum
    return isSame ? incoming.bytes : 0
  }

  receive(id: SnapshotId, position: number, data: Buffer): void {
    if (position === 0) this.#begin(id)
    const incoming = this.#incoming
    assert(incoming !== undefined && incoming.bytes === position, 'snapshot chunks are contiguous')
    incoming.file.write(data, 0, data.length, position)
    incoming.bytes += data.length
    incoming.crc = crc32c(data, 0, data.length, incoming.crc)
  }

  #begin(id: SnapshotId): void {
    this.#incoming?.file.close()
    this.#incoming = undefined
    const path = this.#path(`${checkpointName(id.endOffset, id.term)}.part`)
    this.#incoming = { id, file: this.#disk.open(path, 'write'), bytes: 0, crc: 0 }
  }

  /** Installs the received snapshot. If it is corrupt, deletes it and returns false. */
  async install(snapshot: Snapshot): Promise<boolean> {
    const incoming = this.#incoming
    assert(incoming !== undefined && incoming.bytes === snapshot.sizeBytes, 'all data was written')
    this.#incoming = undefined
    const { file, crc } = incoming
    const { path } = file
    if (file.size() > snapshot.sizeBytes) await file.truncate(snapshot.sizeBytes)
    await file.sync()
    const isWhole = crc === snapshot.checksum && isReadable(path, file)
    file.close()
    if (!isWhole) {
      await this.#disk.remove(path)
      return false
    }
    await this.#inTurn(() => this.#adopt(path, snapshot))
    return true
  }

  close(): void {
    this.#reading?.file.close()
    this.#incoming?.file.close()
    this.#reading = undefined
    this.#incoming = undefined
  }

  #path(name: string): string {
    return `${this.#directory}/${name}`
  }
}

/** Reads the file back from disk, because the checksum only covers the bytes as received. */
function isReadable(path: string, file: DiskFile): boolean {
  const bytes = Buffer.alloc(file.size())
  for (let at = 0; at < bytes.length; at += READ_BYTES) {
    file.read(bytes, at, Math.min(READ_BYTES, bytes.length - at), at)
  }
  try {
    readCheckpoint(path, bytes)
    return true
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error
    return false
  }
}
