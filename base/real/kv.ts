/**
 * The `Kv` implementation on LevelDB, and the only module that imports `level`. LevelDB does not
 * reliably detect corruption (one flipped bit in its log has lost keys), so each value is prefixed
 * with a CRC-32C of the key and the value.
 */

import { mkdir, rm } from 'node:fs/promises'
import { dirname } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import type { Level } from 'level'
import { asBuffer } from '../bytes.ts'
import { crc32c } from '../crc32c.ts'
import {
  CorruptionError,
  isError,
  type StorageCode,
  StorageError,
  type StorageOperation,
} from '../errors.ts'
import type { Kv, KvRange, KvStores, KvWrite } from '../kv.ts'
import { corruptionIn } from './level-files.ts'
import { ownRequire, requireFrom } from './modules.ts'
import { DIRECTORY_MODE } from './private-directory.ts'

const CRC_BYTES = 4
/** The number of keys processed per event loop turn. */
const KEYS_AT_ONCE = 256
/** The number of entries that an iterator fetches at a time. */
const ENTRIES_AT_ONCE = 256

/** The size limit of one such fetch. */
const ITERATOR_BYTES = 64 * 1024
/** The data is small and read sequentially, so a larger cache would only waste memory. */
const CACHE_BYTES = 1024 * 1024

/** The error codes of a store that is closed, or was closed during the call. */
const CLOSED = /LEVEL_(DATABASE|ITERATOR|BATCH)_NOT_OPEN/
const UNREADABLE = /invalid argument|corruption|no such file/i

type Store = Level<Buffer, Buffer>

class RealKv implements Kv {
  readonly #store: Store
  readonly #directory: string

  constructor(store: Store, directory: string) {
    this.#store = store
    this.#directory = directory
  }

  async get(key: Uint8Array): Promise<Buffer | undefined> {
    const stored = await this.#attempt('read', () => this.#store.get(asBuffer(key)))
    return stored === undefined ? undefined : this.#unpack(key, stored)
  }

  getSync(key: Uint8Array): Buffer | undefined {
    let stored: Buffer | undefined
    try {
      stored = this.#store.getSync(asBuffer(key))
    } catch (error) {
      throw translated(error, this.#directory, 'read')
    }
    return stored === undefined ? undefined : this.#unpack(key, stored)
  }

  async getMany(keys: readonly Uint8Array[]): Promise<(Buffer | undefined)[]> {
    const values: (Buffer | undefined)[] = []
    while (values.length < keys.length) {
      const some = keys.slice(values.length, values.length + KEYS_AT_ONCE)
      const stored = await this.#attempt('read', () => this.#store.getMany(some.map(asBuffer)))
      stored.forEach((value, i) => {
        values.push(value && this.#unpack(some[i]!, value))
      })
    }
    return values
  }

  async batch(writes: Iterable<KvWrite>): Promise<void> {
    await this.#attempt('write', async () => {
      const batch = this.#store.batch()
      try {
        for (const write of writes) {
          // Yield regularly, because each write takes a few microseconds of event loop time.
          if (batch.length % KEYS_AT_ONCE === KEYS_AT_ONCE - 1) await nextTurn()
          if (write.type === 'delete') batch.del(asBuffer(write.key))
          else batch.put(asBuffer(write.key), pack(write.key, write.value))
        }
      } catch (error) {
        await batch.close()
        throw error
      }
      await batch.write()
    })
  }

  async *entries(range: KvRange = {}): AsyncGenerator<readonly [Buffer, Buffer]> {
    const { limit = -1, isReversed: reverse = false } = range
    const options = { ...bounds(range), limit, reverse, highWaterMarkBytes: ITERATOR_BYTES }
    await using iterator = await this.#attempt('read', async () => this.#store.iterator(options))
    for (;;) {
      const entries = await this.#attempt('read', () => iterator.nextv(ENTRIES_AT_ONCE))
      if (entries.length === 0) return
      for (const [key, stored] of entries) yield [key, this.#unpack(key, stored)]
    }
  }

  async clear(range: Pick<KvRange, 'from' | 'to'>): Promise<void> {
    await this.#attempt('write', () => this.#store.clear(bounds(range)))
  }

  async close(): Promise<void> {
    await this.#attempt('close', () => this.#store.close())
  }

  #unpack(key: Uint8Array, stored: Buffer): Buffer {
    if (stored.length < CRC_BYTES || stored.readUInt32BE(0) !== sum(key, stored)) {
      throw new CorruptionError(this.#directory, 'a value fails its checksum')
    }
    return stored.subarray(CRC_BYTES)
  }

  async #attempt<T>(action: StorageOperation, run: () => Promise<T>): Promise<T> {
    try {
      return await run()
    } catch (error) {
      throw translated(error, this.#directory, action)
    }
  }
}

/** The reason why `level` cannot be used: undefined if it can, and null if not checked yet. */
let lack: string | undefined | null = null

/**
 * Locates level's native addon the way its loader does, without loading it. The addon is prebuilt
 * for common platforms, and may have been compiled locally on others.
 */
function whyMissing(): string | undefined {
  try {
    const level = requireFrom(ownRequire().resolve('level'))
    const native = level.resolve('classic-level')
    const loader = requireFrom(native)('node-gyp-build') as { path(folder: string): string }
    loader.path(dirname(native))
    return undefined
  } catch (error) {
    return whyNot(error)
  }
}

function whyNot(error: unknown): string {
  const arch = process.env['npm_config_arch'] ?? process.arch
  const [reason] = String(error).split('\n')
  return `LevelDB has no native module for ${process.platform} on ${arch} (${reason})`
}

/** Loads level on demand, because it takes time and 7 MB, and most nodes never need it. */
function loadLevel(directory: string): typeof import('level') {
  try {
    return ownRequire()('level')
  } catch (error) {
    lack = whyNot(error)
    throw new StorageError('UNKNOWN', directory, 'open', { cause: error, reason: lack })
  }
}

export const realKvStores: KvStores = {
  missing() {
    if (lack === null) lack = whyMissing()
    return lack
  },
  async open(directory, { isChecked = false } = {}) {
    const { Level } = loadLevel(directory)
    try {
      await mkdir(directory, { recursive: true, mode: DIRECTORY_MODE })
      const damage = isChecked ? await corruptionIn(directory) : undefined
      if (damage !== undefined) throw new CorruptionError(directory, damage)
      // Construct the store only after the check, because the constructor starts opening it.
      const store: Store = new Level(directory, {
        keyEncoding: 'buffer',
        valueEncoding: 'buffer',
        cacheSize: CACHE_BYTES,
        compression: !isChecked,
      })
      await store.open()
      return new RealKv(store, directory)
    } catch (error) {
      throw translated(error, directory, 'open')
    }
  },
  async destroy(directory) {
    await rm(directory, { recursive: true, force: true })
  },
}

function pack(key: Uint8Array, value: Uint8Array): Buffer {
  const stored = Buffer.allocUnsafe(CRC_BYTES + value.length)
  stored.set(value, CRC_BYTES)
  stored.writeUInt32BE(sum(key, stored), 0)
  return stored
}

/** The checksum covers the key, so that a value stored under the wrong key is detected too. */
function sum(key: Uint8Array, stored: Uint8Array): number {
  return crc32c(stored, CRC_BYTES, stored.length, crc32c(key))
}

function bounds({ from, to }: KvRange) {
  return {
    ...(from === undefined ? {} : { gte: asBuffer(from) }),
    ...(to === undefined ? {} : { lt: asBuffer(to) }),
  }
}

/** Converts an error from level, based on its code or that of its cause. */
function translated(error: unknown, directory: string, action: StorageOperation): unknown {
  if (!isError(error)) return error
  const { cause } = error
  const found = `${codeOf(error)} ${codeOf(cause)}`
  if (found.includes('LEVEL_CORRUPTION')) {
    return new CorruptionError(directory, `${action}: LevelDB reported corruption`, {
      cause: error,
    })
  }
  // These messages mean that the store's files refer to other files that do not exist.
  const isUnreadable = isError(cause) && UNREADABLE.test(cause.message)
  if (action === 'open' && isUnreadable) {
    return new CorruptionError(directory, 'LevelDB cannot read the store', { cause: error })
  }
  const isOver = CLOSED.test(found)
  if (isOver || found.includes('LEVEL_IO_ERROR') || found.includes('LEVEL_LOCKED')) {
    return new StorageError(
      isOver ? 'EIO' : storageCode(`${error.message} ${String(cause)}`),
      directory,
      action,
      {
        cause: error,
      },
    )
  }
  return error
}

/** Level reports the system's error message but not its code. */
const WORDS: readonly (readonly [words: string, code: StorageCode])[] = [
  ['No space left', 'ENOSPC'],
  ['quota exceeded', 'ENOSPC'],
  ['Too many open files', 'EMFILE'],
  ['Read-only file system', 'EROFS'],
  ['Permission denied', 'EACCES'],
  ['No such file', 'ENOENT'],
]

function storageCode(text: string): StorageCode {
  return WORDS.find(([words]) => text.includes(words))?.[1] ?? 'EIO'
}

function codeOf(error: unknown): string {
  return isError(error) && 'code' in error ? String(error.code) : ''
}
