/**
 * CRC-32C (Castagnoli), the checksum of record batches and of all our on-disk formats. Long inputs
 * are folded first (`crc32c-fold.ts`). Slice-by-8 in JavaScript handles the shortest inputs, and
 * replaces `zlib.crc32c` on Bun and Deno, which lack it.
 */

import zlib from 'node:zlib'
import { assert } from './assert.ts'
import { Folder } from './crc32c-fold.ts'

/** A native call costs about as much as this many bytes in JavaScript. */
const NATIVE_FROM_BYTES = 64
/** Below this length, folding is no faster than `zlib.crc32c`. */
const FOLDED_FROM_BYTES = 10_000
/** The value of `previous` that corresponds to a zero CRC register. */
const ZERO_REGISTER = 0xffffffff
const POLYNOMIAL = 0x82f63b78
const SLICES = 8
const RESTART_WORD = restartWord()

type NativeCrc32c = (input: Uint8Array, initial: number) => number

const native = (zlib as { crc32c?: NativeCrc32c }).crc32c
const tables = makeTables()
const [table0, table1, table2, table3, table4, table5, table6, table7] = tables
/** Created for the first long input. Null if WebAssembly is unavailable. */
let folder: Folder | null | undefined

/**
 * Returns the unsigned CRC-32C of buffer[start, end). To checksum data in pieces, pass the result
 * for the preceding bytes as `previous`.
 */
export function crc32c(
  buffer: Uint8Array,
  start = 0,
  end: number = buffer.length,
  previous = 0,
): number {
  assert(start >= 0 && start <= end && end <= buffer.length, 'the range is within the buffer')
  if (end - start < FOLDED_FROM_BYTES) return sum(buffer, start, end, previous)
  if (folder === undefined) folder = makeFolder()
  if (folder === null) return sum(buffer, start, end, previous)
  const rest = folder.fold(buffer, start, end, previous)
  return sum(rest, 0, rest.length, ZERO_REGISTER)
}

/**
 * Returns the little-endian word which, after bytes whose CRC is `crc`, makes the checksum continue
 * as if it had just started.
 */
export function wordThatRestarts(crc: number): number {
  return ~crc ^ RESTART_WORD
}

/** Runs the register backwards by 32 bits from its starting value. */
function restartWord(): number {
  let register = -1
  for (let bit = 0; bit < 32; bit++) {
    register = register < 0 ? ((register ^ POLYNOMIAL) << 1) | 1 : register << 1
  }
  return register
}

function sum(buffer: Uint8Array, start: number, end: number, previous: number): number {
  if (end - start < NATIVE_FROM_BYTES || native === undefined) {
    return crc32cPortable(buffer, start, end, previous)
  }
  const isWhole = start === 0 && end === buffer.length
  return native(isWhole ? buffer : buffer.subarray(start, end), previous)
}

/** The pure JavaScript implementation of `crc32c`. */
export function crc32cPortable(
  buffer: Uint8Array,
  start: number,
  end: number,
  previous: number,
): number {
  let crc = ~previous
  let at = start
  for (const last = end - SLICES; at <= last; at += SLICES) {
    crc ^= buffer[at]! | (buffer[at + 1]! << 8) | (buffer[at + 2]! << 16) | (buffer[at + 3]! << 24)
    crc =
      table7[crc & 0xff]! ^
      table6[(crc >>> 8) & 0xff]! ^
      table5[(crc >>> 16) & 0xff]! ^
      table4[crc >>> 24]! ^
      table3[buffer[at + 4]!]! ^
      table2[buffer[at + 5]!]! ^
      table1[buffer[at + 6]!]! ^
      table0[buffer[at + 7]!]!
  }
  for (; at < end; at++) crc = table0[(crc ^ buffer[at]!) & 0xff]! ^ (crc >>> 8)
  return ~crc >>> 0
}

type Table = Int32Array
type Tables = readonly [Table, Table, Table, Table, Table, Table, Table, Table]

function makeTables(): Tables {
  const made = Array.from({ length: SLICES }, () => new Int32Array(256))
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1
    made[0]![byte] = crc
  }
  for (let slice = 1; slice < SLICES; slice++) {
    for (let byte = 0; byte < 256; byte++) {
      const crc = made[slice - 1]![byte]!
      made[slice]![byte] = made[0]![crc & 0xff]! ^ (crc >>> 8)
    }
  }
  return made as unknown as Tables
}

/** Returns null without WebAssembly (`--jitless`) or if the address space is limited. */
function makeFolder(): Folder | null {
  try {
    return new Folder()
  } catch {
    return null
  }
}
