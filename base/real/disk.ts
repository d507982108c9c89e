/**
 * The `Disk` implementation on the real file system. Page-cache reads and writes are synchronous,
 * and continue after short reads and writes. Calls that may block run on the thread pool, at most
 * `IN_FLIGHT_MAX` at a time, in FIFO order. Each handle caches its file's size, so two handles that
 * write to the same file do not see each other's appends.
 */
import fs from 'node:fs'
import { constants } from 'node:os'
import { dirname } from 'node:path'
import { assert } from '../assert.ts'
import type { Disk, DiskEntry, DiskFile, DiskLock, DiskSpace, RemovalOptions } from '../disk.ts'
import {
  isError,
  rethrowAsScratch,
  type StorageCode,
  StorageError,
  type StorageOperation,
} from '../errors.ts'
import { BoundedQueue } from '../queue.ts'
import { alignedBuffer, DIRECT_BLOCK_BYTES } from './direct-io.ts'
import { spaceOf } from './disk-space.ts'
import { lockFile } from './lock.ts'
import { directoryModeIn, FILE_MODE, makePrivate } from './private-directory.ts'

const IN_FLIGHT_MAX = 64
const ENTRIES_PER_TURN = 512
const WAITING_MAX = 1_000_000
/** Large files are freed in steps, because freeing 1 GB stalls other fsyncs for hundreds of ms. */
const REMOVAL_STEP_BYTES = 8 * 1024 * 1024

const STORAGE_CODES: ReadonlySet<string> = new Set<StorageCode>([
  'EIO',
  'ENOSPC',
  'EROFS',
  'EACCES',
  'ENOENT',
  'EEXIST',
  'EMFILE',
  'ENOTEMPTY',
  'ENOTDIR',
  'EISDIR',
  'ENAMETOOLONG',
])

const FLAGS = {
  read: fs.constants.O_RDONLY,
  write: fs.constants.O_RDWR | fs.constants.O_CREAT,
  new: fs.constants.O_RDWR | fs.constants.O_CREAT | fs.constants.O_EXCL,
}

type Done<T> = (error: NodeJS.ErrnoException | null, value?: T) => void

/** Limits the number of concurrent calls on the thread pool. */
class Pool {
  readonly #waiting = new BoundedQueue<() => void>(WAITING_MAX)
  #inFlight = 0

  /** Runs the call that `start` begins, and converts a failure to a `StorageError` for `path`. */
  run<T>(path: string, action: StorageOperation, start: (done: Done<T>) => void): Promise<T> {
    return new Promise((resolve, reject) => {
      const begin = () => {
        this.#inFlight++
        start((error, value) => {
          this.#inFlight--
          this.#waiting.shift()?.()
          if (error !== null && error !== undefined) reject(asStorageError(error, path, action))
          else resolve(value as T)
        })
      }
      if (this.#inFlight < IN_FLIGHT_MAX) begin()
      else if (!this.#waiting.push(begin)) {
        reject(new StorageError('UNKNOWN', path, { text: `${action} (I/O queue is full)` }))
      }
    })
  }
}

/** A write to the page cache takes this long only if the file system makes it wait. */
const BLOCKED_MS = 50
let blocked = { totalMs: 0, path: '' }

/** See `World.blockedWrites`. */
export const blockedWrites = () => blocked

class RealFile implements DiskFile {
  readonly path: string
  readonly #pool: Pool
  readonly #fd: number
  #size: number
  #inode: number | undefined = undefined
  #isClosed = false

  constructor(pool: Pool, path: string, fd: number, size: number) {
    this.#pool = pool
    this.path = path
    this.#fd = fd
    this.#size = size
  }

  size(): number {
    return this.#size
  }

  read(target: Uint8Array, targetStart: number, length: number, position: number): number {
    this.#checkOpen()
    let count = 0
    try {
      while (count < length) {
        const at = targetStart + count
        const got = fs.readSync(this.#fd, target, at, length - count, position + count)
        if (got === 0) break
        count += got
      }
    } catch (error) {
      throw asStorageError(error, this.path, 'read')
    }
    return count
  }

  async readAsync(
    target: Uint8Array,
    targetStart: number,
    length: number,
    position: number,
  ): Promise<number> {
    this.#checkOpen()
    let count = 0
    while (count < length) {
      const at = targetStart + count
      const got = await this.#pool.run<number>(this.path, 'read', (done) => {
        fs.read(this.#fd, target, at, length - count, position + count, done)
      })
      if (got === 0) break
      count += got
    }
    return count
  }

  write(source: Uint8Array, start: number, end: number, position: number): void {
    this.#checkOpen()
    assert(0 <= start && start <= end && end <= source.length, 'the range is within the source')
    let from = start
    const beganMs = performance.now()
    try {
      while (from < end) {
        const at = position + from - start
        const put = fs.writeSync(this.#fd, source, from, end - from, at)
        from += put
        if (at + put > this.#size) this.#size = at + put
      }
    } catch (error) {
      throw asStorageError(error, this.path, 'write')
    }
    const tookMs = performance.now() - beganMs
    if (tookMs >= BLOCKED_MS) blocked = { totalMs: blocked.totalMs + tookMs, path: this.path }
  }

  async sync(): Promise<void> {
    this.#checkOpen()
    return this.#pool.run(this.path, 'sync', (done) => fs.fdatasync(this.#fd, done))
  }

  async truncate(size: number): Promise<void> {
    this.#checkOpen()
    await this.#pool.run(this.path, 'truncate', (done) => fs.ftruncate(this.#fd, size, done))
    this.#size = size
  }

  isAtPath(sizeBytes: number): boolean {
    this.#checkOpen()
    return attempt(this.path, 'stat', () => {
      const named = fs.statSync(this.path, { throwIfNoEntry: false })
      this.#inode ??= fs.fstatSync(this.#fd).ino
      return named !== undefined && named.size >= sizeBytes && named.ino === this.#inode
    })
  }

  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    attempt(this.path, 'close', () => fs.closeSync(this.#fd))
  }

  [Symbol.dispose](): void {
    try {
      this.close()
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
    }
  }

  #checkOpen(): void {
    assert(!this.#isClosed, 'the file is open')
  }
}

export class RealDisk implements Disk {
  readonly #pool = new Pool()
  /** Allocated on first use. Direct reads share it, so they run one after another. */
  #aligned: Uint8Array | null | undefined
  #directReads: Promise<unknown> = Promise.resolve()

  open(path: string, mode: 'read' | 'write' | 'new'): DiskFile {
    return attempt(path, 'open', () => {
      const fd = fs.openSync(path, FLAGS[mode], FILE_MODE)
      if (mode === 'new') return new RealFile(this.#pool, path, fd, 0)
      const stat = fs.fstatSync(fd)
      if (stat.isFile()) return new RealFile(this.#pool, path, fd, stat.size)
      fs.closeSync(fd)
      throw new StorageError('EISDIR', path, 'open')
    })
  }

  exists(path: string): boolean {
    return fs.existsSync(path)
  }

  realPath(path: string): string {
    const real = attempt(path, 'resolve', () => fs.realpathSync.native(path))
    return isWindows ? real.replaceAll('\\', '/') : real
  }

  sizeOf(path: string): number {
    return attempt(path, 'stat', () => fs.statSync(path).size)
  }

  modifiedMs(path: string): number {
    return attempt(path, 'stat', () => Math.floor(fs.statSync(path).mtimeMs))
  }

  list(directory: string): DiskEntry[] {
    return attempt(directory, 'list', () => {
      const entries = fs.readdirSync(directory, { withFileTypes: true })
      return entries
        .map((entry) => ({ name: entry.name, isDirectory: entry.isDirectory() }))
        .sort((a, b) => (a.name < b.name ? -1 : 1))
    })
  }

  async listAsync(directory: string): Promise<DiskEntry[]> {
    const entries: DiskEntry[] = []
    try {
      for await (const entry of fs.opendirSync(directory, { bufferSize: ENTRIES_PER_TURN })) {
        entries.push({ name: entry.name, isDirectory: entry.isDirectory() })
      }
    } catch (error) {
      throw asStorageError(error, directory, 'list')
    }
    return entries
  }

  makeDirectory(path: string): void {
    attempt(path, 'makeDirectory', () => makePath(path))
  }

  rename(from: string, to: string): void {
    attempt(from, 'rename', () => withRetries(process.platform, () => fs.renameSync(from, to)))
  }

  async remove(path: string, options?: RemovalOptions): Promise<void> {
    const fd = options?.isGradual === true ? openIfLarge(path) : undefined
    try {
      await this.#pool.run(path, 'remove', (done) => fs.unlink(path, done))
      if (fd !== undefined) await this.#shrink(path, fd)
    } finally {
      if (fd !== undefined) await this.#pool.run(path, 'close', (done) => fs.close(fd, done))
    }
  }

  /** Truncates an unlinked file in steps, unless it has other hard links, such as a backup. */
  async #shrink(path: string, fd: number): Promise<void> {
    const { nlink, size } = attempt(path, 'stat', () => fs.fstatSync(fd))
    if (nlink > 0) return
    for (let left = size - REMOVAL_STEP_BYTES; left > 0; left -= REMOVAL_STEP_BYTES) {
      await this.#pool.run(path, 'remove', (done) => fs.ftruncate(fd, left, done))
    }
  }

  async removeDirectory(path: string): Promise<void> {
    // On Windows, let Node retry files that another program has open.
    const options = { recursive: true, force: true, maxRetries: isWindows ? PAUSES_MS.length : 0 }
    return this.#pool.run(path, 'removeDirectory', (done) => fs.rm(path, options, done))
  }

  async syncDirectory(path: string): Promise<void> {
    if (isWindows) return // Windows cannot fsync a directory
    return this.#pool.run(path, 'syncDirectory', (done: Done<void>) => {
      // Only fsync waits for the device. Opening and closing cost less than a trip to the pool.
      let fd: number
      try {
        fd = fs.openSync(path, 'r')
      } catch (error) {
        return done(error as NodeJS.ErrnoException)
      }
      fs.fsync(fd, (error) => {
        fs.closeSync(fd)
        done(error)
      })
    })
  }

  async space(path: string): Promise<DiskSpace> {
    const stat = await this.#pool.run<fs.StatsFs>(path, 'stat', (done) => fs.statfs(path, done))
    return spaceOf(stat)
  }

  lock(path: string, directory = dirname(path)): DiskLock | undefined {
    const lock = attempt(path, 'lock', () => lockFile(path))
    if (lock === undefined) return undefined
    // A process locks each directory in which it keeps data.
    void makePrivate(directory)
    return { release: () => attempt(path, 'unlock', () => lock.release()) }
  }

  readFile(path: string): Buffer {
    return attempt(path, 'read', () => fs.readFileSync(path))
  }

  async readFromDevice(path: string, target: Uint8Array, position: number): Promise<number> {
    if (this.#aligned === undefined) this.#aligned = alignedBuffer()
    const aligned = this.#aligned
    try {
      if (aligned !== null) {
        const read = this.#directReads.then(() => this.#readDirect(path, target, position, aligned))
        this.#directReads = read.catch(() => {}) // The caller gets the error.
        return await read
      }
    } catch (error) {
      const cause = error instanceof StorageError ? error.cause : undefined
      if (!isErrno(cause) || cause.code !== 'EINVAL') throw error
    }
    const file = this.open(path, 'read')
    return file.readAsync(target, 0, target.length, position).finally(() => file.close())
  }

  /** Rejects with EINVAL as the cause if the file system has no direct I/O. */
  async #readDirect(
    path: string,
    target: Uint8Array,
    position: number,
    aligned: Uint8Array,
  ): Promise<number> {
    const fd = attempt(path, 'open', () => fs.openSync(path, FLAGS.read | fs.constants.O_DIRECT))
    try {
      for (let count = 0; ;) {
        const skipped = (position + count) % DIRECT_BLOCK_BYTES
        const end = Math.min(aligned.length, skipped + target.length - count)
        const length = Math.ceil(end / DIRECT_BLOCK_BYTES) * DIRECT_BLOCK_BYTES
        const got = await this.#pool.run<number>(path, 'read', (done) => {
          fs.read(fd, aligned, 0, length, position + count - skipped, done)
        })
        const bytes = aligned.subarray(skipped, Math.min(got, end))
        target.set(bytes, count)
        count += bytes.length
        if (got < length || count === target.length) return count
      }
    } finally {
      attempt(path, 'close', () => fs.closeSync(fd))
    }
  }

  async replaceFile(path: string, content: Uint8Array): Promise<void> {
    const temporary = `${path}.tmp`
    const flags = fs.constants.O_RDWR | fs.constants.O_CREAT | fs.constants.O_TRUNC
    const fd = attempt(temporary, 'open', () => fs.openSync(temporary, flags, FILE_MODE))
    {
      using file = new RealFile(this.#pool, temporary, fd, 0)
      file.write(content, 0, content.length, 0)
      await file.sync().catch(rethrowAsScratch)
    }
    this.rename(temporary, path)
    await this.syncDirectory(dirname(path))
  }
}

/** Opens a large file for gradual removal. Returns undefined if it is small or cannot be opened. */
function openIfLarge(path: string): number | undefined {
  try {
    return fs.lstatSync(path).size > REMOVAL_STEP_BYTES ? fs.openSync(path, 'r+') : undefined
  } catch (error) {
    if (!isErrno(error)) throw error
    return undefined
  }
}

const isWindows = process.platform === 'win32'
/** The retry delays, which add up to less than a broker's session timeout. */
const PAUSES_MS = [1, 5, 10, 25, 50, 100, 200, 400]
const HELD = new Set(['EPERM', 'EACCES', 'EBUSY'])

/** Retries on Windows, where a rename fails while a virus scanner or the like has the file open. */
export function withRetries(platform: NodeJS.Platform, run: () => void): void {
  for (const pauseMs of platform === 'win32' ? PAUSES_MS : []) {
    try {
      run()
      return
    } catch (error) {
      if (!isErrno(error) || !HELD.has(error.code ?? '')) throw error
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, pauseMs)
    }
  }
  run()
}

/**
 * Creates the parents one at a time. Node's `recursive` option hangs if a parent exists but accepts
 * no entries (`/proc`), and reports a missing parent on a read-only file system.
 */
function makePath(path: string): void {
  try {
    fs.mkdirSync(path, directoryModeIn(dirname(path)))
  } catch (error) {
    const code = isErrno(error) ? error.code : undefined
    if (code === 'EEXIST') {
      if (fs.statSync(path).isDirectory()) return
      throw new StorageError('ENOTDIR', path, 'makeDirectory', { cause: error })
    }
    const parent = dirname(path)
    // Windows also reports ENOENT if the parent is a file.
    const hasParent = fs.existsSync(parent) && fs.statSync(parent).isDirectory()
    if (code !== 'ENOENT' || parent === path || hasParent) throw error
    makePath(parent)
    makePath(path)
  }
}

function attempt<T>(path: string, action: StorageOperation, run: () => T): T {
  try {
    return run()
  } catch (error) {
    throw asStorageError(error, path, action)
  }
}

export function asStorageError(error: unknown, path: string, action: StorageOperation): unknown {
  if (!isErrno(error)) return error
  const code = error.code ?? ''
  // Node has no name for EDQUOT, only its number.
  if (code === 'EDQUOT' || error.errno === -constants.errno.EDQUOT) {
    return new StorageError('ENOSPC', path, action, { cause: error, reason: 'EDQUOT' })
  }
  if (code === 'ENFILE') {
    return new StorageError('EMFILE', path, action, { cause: error, reason: 'ENFILE' })
  }
  if (STORAGE_CODES.has(code))
    return new StorageError(code as StorageCode, path, action, { cause: error })
  return new StorageError('UNKNOWN', path, action, { cause: error, reason: errorName(error) })
}

/** libuv has no name for some errors of a corrupt file system, such as EBADMSG and EUCLEAN. */
function errorName({ code = 'UNKNOWN', errno }: NodeJS.ErrnoException): string {
  if (!/^unknown/i.test(code) || errno === undefined) return code
  const named = Object.entries(constants.errno).find(([, number]) => number === -errno)
  return named?.[0] ?? `errno ${-errno}`
}

function isErrno(error: unknown): error is NodeJS.ErrnoException {
  return isError(error) && 'syscall' in error
}
