/**
 * Verifies the files of a LevelDB store. LevelDB trusts its files, so the only symptom of a corrupt
 * byte may be missing keys. This module verifies every checksum, and checks that the sequence
 * numbers of the writes have no gap.
 *
 * See LevelDB's doc/log_format.md, doc/table_format.md and db/version_edit.cc for the formats. Only
 * uncompressed stores can be verified, because the index of each table must be read.
 */

import { readdir, readFile, stat } from 'node:fs/promises'
import { join } from 'node:path'
import { forEachConcurrently } from '../concurrency.ts'
import { crc32c } from '../crc32c.ts'
import { isError } from '../errors.ts'

const LOG_BLOCK_BYTES = 32_768
const LOG_HEADER_BYTES = 7
/** The record types of an unfragmented record and of a final fragment. */
const FULL = 1
const LAST = 4
/** The header of a write batch: the first sequence number and the number of writes. */
const WRITES_HEADER_BYTES = 12
const TABLE_FOOTER_BYTES = 48
const BLOCK_TRAILER_BYTES = 5
const TABLE_MAGIC = 0xdb4775248b80fb57n
const CRC_MASK = 0xa282ead8
const TABLES_AT_ONCE = 4

class Corruption extends Error {}

/** Describes the corruption in a store. Returns undefined if the store is intact or absent. */
export async function corruptionIn(directory: string): Promise<string | undefined> {
  const names = await readdir(directory)
  if (!names.includes('CURRENT')) {
    // LevelDB would create a new store and replay any logs that it finds into it.
    return names.some((name) => /\.(ldb|sst|log)$/.test(name)) ? 'CURRENT is missing' : undefined
  }
  try {
    const current = await readFile(join(directory, 'CURRENT'), 'latin1')
    if (!/^MANIFEST-\d+\n$/.test(current)) throw new Corruption('CURRENT does not name a manifest')
    const manifest = await readFile(join(directory, current.trimEnd()))
    const { logNumber, tables } = readVersions(manifest)
    await checkLogs(directory, names, logNumber)
    await forEachConcurrently([...tables].reverse(), TABLES_AT_ONCE, async (table) => {
      await checkTable(directory, names, ...table)
    })
    return undefined
  } catch (error) {
    // A corrupt length can point anywhere, so a RangeError also means corruption.
    if (error instanceof Corruption || (isError(error) && error.name === 'RangeError'))
      return error.message
    if (isError(error) && 'code' in error && error.code === 'ENOENT') return error.message
    throw error
  }
}

/** Reads LevelDB's varints and length-prefixed strings. */
class Reader {
  readonly #bytes: Buffer
  readonly #end: number
  at: number

  constructor(bytes: Buffer, at = 0, end: number = bytes.length) {
    this.#bytes = bytes
    this.at = at
    this.#end = end
  }

  get isAtEnd(): boolean {
    return this.at >= this.#end
  }

  varint(): number {
    let value = 0
    for (let factor = 1; ; factor *= 128) {
      const byte = this.#bytes.readUInt8(this.at++)
      value += (byte & 127) * factor
      if (byte < 128) return value
    }
  }

  /** Skips a length-prefixed string. */
  skip(): void {
    const length = this.varint()
    this.at += length
  }
}

/** Yields the records of a log, up to its end or a torn final record. Throws `Corruption`. */
function* logRecords(log: Buffer): Generator<Buffer> {
  let pieces: Buffer[] = []
  for (let at = 0; at + LOG_HEADER_BYTES <= log.length;) {
    const left = LOG_BLOCK_BYTES - (at % LOG_BLOCK_BYTES)
    if (left < LOG_HEADER_BYTES) {
      at += left
      continue
    }
    const type = log.readUInt8(at + 6)
    const end = at + LOG_HEADER_BYTES + log.readUInt16LE(at + 4)
    if (end > log.length && end - at <= left) return
    if (type < FULL || type > LAST || end - at > left)
      throw new Corruption('a write-ahead log has an invalid record header')
    if (log.readUInt32LE(at) !== masked(crc32c(log, at + 6, end))) {
      throw new Corruption('a write-ahead log record fails its checksum')
    }
    pieces.push(log.subarray(at + LOG_HEADER_BYTES, end))
    at = end
    if (type !== FULL && type !== LAST) continue
    yield pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces)
    pieces = []
  }
}

/**
 * Returns the live tables with their sizes, and the first log that has not been flushed to a table.
 */
function readVersions(manifest: Buffer) {
  const tables = new Map<number, number>()
  let logNumber = 0
  for (const record of logRecords(manifest)) {
    const edit = new Reader(record)
    while (!edit.isAtEnd) {
      const tag = edit.varint()
      if (tag === 1)
        edit.skip() // the comparator name
      else if (tag === 2) logNumber = edit.varint()
      else if (tag === 3 || tag === 4 || tag === 9) edit.varint()
      else if (tag === 5) {
        edit.varint()
        edit.skip()
      } else if (tag === 6) {
        edit.varint()
        tables.delete(edit.varint())
      } else if (tag === 7) {
        edit.varint()
        tables.set(edit.varint(), edit.varint())
        edit.skip()
        edit.skip()
      } else throw new Corruption(`the manifest has an unknown tag ${tag}`)
    }
  }
  return { logNumber, tables }
}

/** Checks that the sequence numbers have no gap. Only the latest writes may be missing. */
async function checkLogs(directory: string, names: readonly string[], first: number) {
  const logs = names
    .filter((name) => name.endsWith('.log') && Number.parseInt(name, 10) >= first)
    .sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10))
  let next: number | undefined
  for (const name of logs) {
    const isFirst = Number.parseInt(name, 10) === first
    for (const record of logRecords(await readFile(join(directory, name)))) {
      if (record.length < WRITES_HEADER_BYTES)
        throw new Corruption('a write batch has no sequence number')
      const number = Number(record.readBigUInt64LE(0))
      if (next === undefined ? !isFirst : number !== next)
        throw new Corruption('the sequence numbers have a gap')
      next = number + record.readUInt32LE(8)
    }
  }
}

async function checkTable(
  directory: string,
  names: readonly string[],
  number: number,
  size: number,
): Promise<void> {
  const digits = String(number).padStart(6, '0')
  const name = names.find((one) => one === `${digits}.ldb` || one === `${digits}.sst`)
  if (name === undefined) throw new Corruption(`the table ${digits} is missing`)
  const path = join(directory, name)
  // Check the size first, to avoid reading an oversized file.
  if ((await stat(path)).size !== size)
    throw new Corruption(`the size of ${name} differs from the manifest`)
  const table = await readFile(path)
  const footer = table.length - TABLE_FOOTER_BYTES
  if (footer < 0 || table.readBigUInt64LE(table.length - 8) !== TABLE_MAGIC) {
    throw new Corruption(`${name} is not a table file`)
  }
  const reader = new Reader(table, footer)
  for (const what of ['filter', 'index']) {
    const block = { start: reader.varint(), size: reader.varint() }
    checkBlock(table, block, name)
    if (table[block.start + block.size] !== 0)
      throw new Corruption(`${name} has a compressed ${what} block`)
    for (const one of handlesIn(table, block)) checkBlock(table, one, name)
  }
}

interface Block {
  readonly start: number
  readonly size: number
}

function checkBlock(table: Buffer, { start, size }: Block, name: string): void {
  const end = start + size
  if (end + BLOCK_TRAILER_BYTES > table.length)
    throw new Corruption(`a block of ${name} is out of bounds`)
  // The checksum also covers the compression type byte that follows the block.
  if (table.readUInt32LE(end + 1) === masked(crc32c(table, start, end + 1))) return
  throw new Corruption(`a block of ${name} fails its checksum`)
}

/** Yields the blocks that an index block points to. */
function* handlesIn(table: Buffer, { start, size }: Block): Generator<Block> {
  const restarts = table.readUInt32LE(start + size - 4)
  const entries = new Reader(table, start, start + size - 4 * (restarts + 1))
  while (!entries.isAtEnd) {
    entries.varint() // bytes shared with the previous key
    const keyBytes = entries.varint()
    const valueBytes = entries.varint()
    const value = new Reader(table, entries.at + keyBytes)
    entries.at += keyBytes + valueBytes
    yield { start: value.varint(), size: value.varint() }
  }
}

function masked(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + CRC_MASK) >>> 0
}
