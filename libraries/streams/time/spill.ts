/**
 * Holds the records of all sort buffers of a process: in memory up to a limit, and beyond that in
 * temporary files. Nothing here has to survive a crash, because the records are still in their
 * repartition topic. A file is unlinked when it is created, so a crash leaves none behind.
 */
import { assert } from '../../../base/assert.ts'
import type { Disk, DiskFile } from '../../../base/disk.ts'
import { StorageError } from '../../../base/errors.ts'
import type { Random } from '../../../base/random.ts'
import type { Log } from '../../client/observe/log.ts'
import { logOnce } from '../log-once.ts'

export interface SpillDeps {
  readonly disk: Disk
  readonly random: Random
  readonly directory: string
  readonly log: Log
  /** Replaces the default limit on the entries in memory. */
  readonly sortBytes?: number | undefined
}

interface SpillFile {
  readonly file: DiskFile
  sizeBytes: number
  /** The number of entries that have not been released. */
  entryCount: number
}

/** The byte range of an entry in a file. */
interface OnDisk {
  readonly within: SpillFile
  readonly position: number
  readonly length: number
}

export type Spilled = Buffer | OnDisk

const MEMORY_BYTES = 32 * 1024 * 1024
/** A file's space is freed only when all its entries are released. */
const FILE_BYTES = 64 * 1024 * 1024
const ID_BYTES = 6

export class Spill {
  readonly #deps: SpillDeps | undefined
  readonly #limitBytes: number
  /** The size of the entries in memory. It exceeds the limit only if the disk cannot be written. */
  #memoryBytes = 0
  /** The file that receives new entries. Every open file has an entry that is not released. */
  #writing: SpillFile | undefined
  readonly #log: Log | undefined

  /** Without `deps`, everything stays in memory. */
  constructor(deps?: SpillDeps) {
    this.#deps = deps
    this.#log = deps && logOnce(deps.log)
    this.#limitBytes = deps === undefined ? Infinity : (deps.sortBytes ?? MEMORY_BYTES)
  }

  put(bytes: Buffer): Spilled {
    const isFull = this.#memoryBytes + bytes.length > this.#limitBytes
    const written = isFull ? this.#tryToWrite(bytes) : undefined
    if (written !== undefined) return written
    this.#memoryBytes += bytes.length
    return bytes
  }

  /** Returns an entry's bytes and releases it. Throws StorageError. */
  take(entry: Spilled): Buffer {
    try {
      if (Buffer.isBuffer(entry)) return entry
      const { within, position, length } = entry
      const bytes = Buffer.allocUnsafeSlow(length)
      if (within.file.read(bytes, 0, length, position) === length) return bytes
      throw new Error(`the temporary file ${within.file.path} was truncated`)
    } finally {
      this.release(entry)
    }
  }

  release(entry: Spilled): void {
    if (Buffer.isBuffer(entry)) this.#memoryBytes -= entry.length
    else if (--entry.within.entryCount === 0) this.#close(entry.within)
    assert(this.#memoryBytes >= 0, 'an entry is released only once')
  }

  #tryToWrite(bytes: Buffer): OnDisk | undefined {
    try {
      if ((this.#writing?.sizeBytes ?? Infinity) >= FILE_BYTES) this.#writing = this.#create()
      const within = this.#writing!
      const position = within.sizeBytes
      within.file.write(bytes, 0, bytes.length, position)
      within.sizeBytes += bytes.length
      within.entryCount++
      return { within, position, length: bytes.length }
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      if (this.#writing?.entryCount === 0) this.#close(this.#writing)
      const text = `cannot write to ${this.#deps!.directory} (${error.code})`
      const fields = { event: 'streams.state_in_memory', code: error.code }
      this.#log!(`${text}, so records that wait to be sorted stay in memory`, fields)
      return undefined
    }
  }

  #create(): SpillFile {
    const { disk, random, directory } = this.#deps!
    const path = `${directory}/sorting-${random.bytes(ID_BYTES).toString('hex')}.tmp`
    disk.makeDirectory(directory)
    const file = disk.open(path, 'new')
    // The user may delete the state directory at any time.
    disk.remove(path).catch(() => {})
    return { file, sizeBytes: 0, entryCount: 0 }
  }

  #close(within: SpillFile): void {
    if (this.#writing === within) this.#writing = undefined
    within.file.close()
  }
}
