/**
 * An object store in a mounted directory. It does not use `Disk`, which opens and writes files
 * synchronously, so a hung mount stalls only this store and at most two threads of the pool.
 */

import { randomUUID } from 'node:crypto'
import { constants } from 'node:fs'
import { mkdir, open, readdir, rename, rm, stat } from 'node:fs/promises'
import { dirname, join, resolve } from 'node:path'
import { messageOf } from '../errors.ts'
import {
  type ByteRange,
  missingObject,
  type ObjectPage,
  type ObjectStore,
  ObjectStoreError,
} from '../object-store.ts'
import { alignedBuffer } from './direct-io.ts'
import { DIRECTORY_MODE, FILE_MODE, makePrivate } from './private-directory.ts'

const THREADS_MAX = 2
const TIMEOUT_MS = 30_000
const PAGE_KEYS = 1000
const CHUNK_BYTES = 1024 * 1024
const PERMANENT: ReadonlySet<string> = new Set(['EACCES', 'EPERM', 'EROFS', 'ENOSPC', 'ENOTDIR'])

/** Without O_NONBLOCK, opening a named pipe would wait for a writer. */
const READ = constants.O_RDONLY | (constants.O_NONBLOCK ?? 0)

interface Operation {
  readonly store: DirectoryStore
  readonly kind: keyof typeof PREPOSITIONS
  readonly key: string
}

const PREPOSITIONS = { read: 'from', write: 'to', list: 'in', delete: 'from' }

/** The operations of this process that were given up while they still occupied a thread. */
const hung = new Set<Operation>()

/** Whether `process.exit` could block, because it waits for the threads of the pool. */
export const hasHungOperations = (): boolean => hung.size > 0

const codeOf = (error: unknown): string => (error as NodeJS.ErrnoException).code ?? ''

export class DirectoryStore implements ObjectStore {
  readonly name: string
  readonly #root: string
  /** The functions that start the waiting operations, oldest first. */
  readonly #waiting = new Set<() => void>()
  /** The functions that fail the unfinished operations. */
  readonly #unfinished = new Set<(reason: string) => void>()
  /** Aligned buffers that no running operation uses. */
  readonly #buffers: Uint8Array[] = []
  #running = 0
  #isPrivate = false

  constructor(root: string) {
    this.#root = resolve(root)
    this.name = `directory ${this.#root}`
  }

  put(key: string, bytes: Buffer): Promise<void> {
    const path = join(this.#root, key)
    return this.#run('write', key, async (isAwaited) => {
      await this.#makeDirectory(dirname(path))
      // A temporary file that a crash leaves behind is listed, so that a sweep deletes it.
      const temporary = `${path}.${randomUUID()}.tmp`
      try {
        {
          await using file = await open(temporary, 'wx', FILE_MODE)
          await file.writeFile(bytes)
          await file.sync()
        }
        await this.#verify(temporary, bytes)
        // The caller may have reused `bytes` since, and another attempt may have stored the object.
        if (!isAwaited()) throw new Error('the write was abandoned')
        await rename(temporary, path)
      } catch (error) {
        await rm(temporary, { force: true })
        throw error
      }
      await syncDirectory(dirname(path))
    })
  }

  get(key: string, range?: ByteRange): Promise<Buffer> {
    return this.#run('read', key, async () => {
      const file = await open(join(this.#root, key), READ).catch(async (error: unknown) => {
        if (codeOf(error) !== 'ENOENT') throw error
        await this.#checkRoot()
        throw missingObject(this.name, key)
      })
      try {
        if (!(await file.stat()).isFile()) {
          throw new ObjectStoreError('rejected', `${key} in ${this.name} is not a regular file`)
        }
        if (range === undefined) return await file.readFile()
        const bytes = Buffer.allocUnsafeSlow(range.sizeBytes)
        let length = 0
        while (length < bytes.length) {
          const read = await file.read(
            bytes,
            length,
            bytes.length - length,
            range.position + length,
          )
          if (read.bytesRead === 0) break
          length += read.bytesRead
        }
        return bytes.subarray(0, length)
      } finally {
        await file.close()
      }
    })
  }

  /** A page consists of whole directories, and its token is the last of them. */
  async list(prefix: string, token = '', withSizes = false): Promise<ObjectPage> {
    const page = await this.#list(prefix, token)
    if (!withSizes) return page
    const sizes = new Map<string, number>()
    for (const key of page.keys) {
      // A file that cannot be examined counts as empty, so that the caller tries to read it.
      const sizeOf = () =>
        stat(join(this.#root, key)).then(
          ({ size }) => size,
          () => 0,
        )
      sizes.set(key, await this.#run('read', key, sizeOf).catch(() => 0))
    }
    return { ...page, sizes }
  }

  #list(prefix: string, token: string): Promise<ObjectPage> {
    return this.#run('list', prefix, async () => {
      await this.#checkRoot()
      const keys: string[] = []
      for await (const { directory, names } of this.#walk(prefix, token)) {
        for (const name of names) keys.push(directory + name)
        if (keys.length >= PAGE_KEYS) return { keys, next: directory }
      }
      return { keys, next: undefined }
    })
  }

  /** Yields the directories whose paths sort after `after`, in order, with their files. */
  async *#walk(
    directory: string,
    after: string,
  ): AsyncGenerator<{ directory: string; names: string[] }> {
    if (directory < after && !after.startsWith(directory)) return
    // `opendir` would deliver a large directory in parts, but it calls `lstatSync` if the file
    // system reports no types, so a hung mount could stall the event loop.
    const entries = await readdir(join(this.#root, directory), { withFileTypes: true }).catch(
      (error: unknown) => {
        if (codeOf(error) === 'ENOENT') return []
        throw error
      },
    )
    const names = entries.filter((one) => !one.isDirectory()).map(({ name }) => name)
    if (directory > after) yield { directory, names: names.sort() }
    const below = entries.filter((one) => one.isDirectory()).map(({ name }) => `${name}/`)
    for (const name of below.sort()) yield* this.#walk(directory + name, after)
  }

  delete(key: string): Promise<void> {
    return this.#run('delete', key, () => rm(join(this.#root, key), { force: true }))
  }

  close(): void {
    for (const fail of this.#unfinished) fail('the node is stopping')
  }

  /** The root is never created, because its absence usually means that a mount is missing. */
  async #checkRoot(): Promise<void> {
    await stat(this.#root).catch((error: unknown) => {
      if (codeOf(error) !== 'ENOENT') throw error
      const advice = 'create or mount it, or correct rsm.config.storage.root'
      throw new ObjectStoreError('rejected', `The ${this.name} does not exist; ${advice}`)
    })
  }

  /** Called after an operation has succeeded, and so has shown that the root is mounted. */
  async #closeRoot(): Promise<void> {
    if (this.#isPrivate) return
    this.#isPrivate = true
    await makePrivate(this.#root)
  }

  async #makeDirectory(path: string): Promise<void> {
    if (path === this.#root) return this.#checkRoot()
    try {
      await mkdir(path, DIRECTORY_MODE)
    } catch (error) {
      if (codeOf(error) === 'EEXIST') return
      if (codeOf(error) !== 'ENOENT') throw error
      await this.#makeDirectory(dirname(path))
      await this.#makeDirectory(path)
    }
    await syncDirectory(dirname(path))
  }

  /** Reads a file back, from the disk itself where the file system has direct I/O. */
  async #verify(path: string, bytes: Buffer): Promise<void> {
    const aligned = this.#buffers.pop() ?? alignedBuffer()
    if (aligned === null) return compare(path, 0, bytes, Buffer.allocUnsafe(CHUNK_BYTES))
    try {
      await compare(path, constants.O_DIRECT, bytes, aligned)
    } catch (error) {
      if (codeOf(error) !== 'EINVAL') throw error
      await compare(path, 0, bytes, aligned)
    } finally {
      this.#buffers.push(aligned)
    }
  }

  /**
   * An operation that times out keeps its thread until the file system responds. `isAwaited`
   * returns false once its caller has received an error.
   */
  #run<T>(
    kind: Operation['kind'],
    key: string,
    operation: (isAwaited: () => boolean) => Promise<T>,
  ): Promise<T> {
    return new Promise((done, reject) => {
      const end = () => {
        clearTimeout(timer)
        this.#waiting.delete(start)
        this.#unfinished.delete(fail)
      }
      const entry: Operation = { store: this, kind, key }
      let isRunning = false
      const fail = (reason: string, isPermanent = false) => {
        if (isRunning) hung.add(entry)
        end()
        const message = `Cannot ${kind} ${key} ${PREPOSITIONS[kind]} ${this.name}: ${reason}`
        reject(new ObjectStoreError(isPermanent ? 'rejected' : 'unavailable', message))
      }
      const onError = (error: unknown) => {
        if (error instanceof ObjectStoreError) reject(error)
        else fail(messageOf(error), PERMANENT.has(codeOf(error)))
      }
      const start = () => {
        this.#waiting.delete(start)
        this.#running++
        isRunning = true
        void operation(() => this.#unfinished.has(fail))
          .then((result) => this.#closeRoot().then(() => done(result)), onError)
          .finally(() => {
            end()
            hung.delete(entry)
            this.#running--
            const [next] = this.#waiting
            next?.()
          })
      }
      const timer = setTimeout(fail, TIMEOUT_MS, `no response within ${TIMEOUT_MS / 1000} s`)
      this.#unfinished.add(fail)
      // Retries of one hung file would occupy all threads, and so stop the whole store.
      const isRepeated = (one: Operation) =>
        one.store === this && one.kind === kind && one.key === key
      if (kind === 'read' && [...hung].some(isRepeated)) fail('an earlier read still hangs')
      else if (this.#running < THREADS_MAX) start()
      else this.#waiting.add(start)
    })
  }
}

async function syncDirectory(path: string): Promise<void> {
  if (process.platform === 'win32') return // Windows cannot open a directory.
  await using directory = await open(path, 'r')
  await directory.sync()
}

/** Throws unless the file contains exactly `bytes`. */
async function compare(path: string, flags: number, bytes: Buffer, chunk: Uint8Array) {
  await using file = await open(path, constants.O_RDONLY | flags)
  for (let position = 0; position <= bytes.length; position += chunk.length) {
    const { bytesRead } = await file.read(chunk, 0, chunk.length, position)
    const expected = bytes.subarray(position, position + chunk.length)
    if (!expected.equals(chunk.subarray(0, bytesRead))) {
      throw new Error('the file differs from what was written')
    }
  }
}
