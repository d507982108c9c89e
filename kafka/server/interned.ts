/**
 * Interns strings that recur on the wire, looking them up by their bytes so that a known topic name
 * needs no allocation. The tables have a fixed size, and a collision replaces the older string.
 */
import { WireError } from '../../base/wire/reader.ts'

const ROWS = 1024
const FNV_START = 0x811c9dc5
const FNV_PRIME = 0x01000193
/** Strings that are too long to be topic names are not cached. */
const TEXT_BYTES_MAX = 255
const UUID_BYTES = 16

/** Interns topic names and racks. The input must be valid UTF-8. */
export class TextTable {
  readonly #rows: (string | undefined)[] = new Array(ROWS).fill(undefined)

  /** Returns the string for source[start, end). */
  get(source: Buffer, start: number, end: number): string {
    const row = rowOf(source, start, end)
    const known = this.#rows[row]
    if (known !== undefined && isText(known, source, start, end)) return known
    const text = source.toString('utf8', start, end)
    if (end - start <= TEXT_BYTES_MAX) this.#rows[row] = text
    return text
  }
}

/** Interns topic IDs as 22 characters of base64url. */
export class IdTable {
  readonly #rows: string[] = new Array<string>(ROWS).fill('')
  readonly #bytes = Buffer.alloc(ROWS * UUID_BYTES)

  get(source: Buffer, start: number, end: number): string {
    if (end - start !== UUID_BYTES) throw new WireError('a topic ID must have 16 bytes')
    const row = rowOf(source, start, end)
    const at = row * UUID_BYTES
    const known = this.#rows[row]!
    let i = 0
    while (i < UUID_BYTES && this.#bytes[at + i] === source[start + i]) i++
    if (i === UUID_BYTES && known !== '') return known
    const id = source.toString('base64url', start, end)
    source.copy(this.#bytes, at, start, end)
    this.#rows[row] = id
    return id
  }
}

function rowOf(source: Buffer, start: number, end: number): number {
  let hash = FNV_START
  for (let i = start; i < end; i++) hash = Math.imul(hash ^ source[i]!, FNV_PRIME)
  return (hash ^ (hash >>> 16)) & (ROWS - 1)
}

/** Matches only ASCII, where each character is one byte. */
function isText(text: string, source: Buffer, start: number, end: number): boolean {
  if (text.length !== end - start) return false
  for (let i = 0; i < text.length; i++) {
    const byte = source[start + i]!
    if (byte >= 0x80 || byte !== text.charCodeAt(i)) return false
  }
  return true
}
