/**
 * Implements `share.ordering=key`: a record is blocked while an earlier record with the same key is
 * unfinished. Records without a key are never blocked.
 */
import { crc32c } from '../../../base/crc32c.ts'

/** A longer key is replaced by its checksum. A collision only orders two keys needlessly. */
const KEY_BYTES_MAX = 64

export class KeyOrder {
  readonly #keys = new Map<number, string>()
  /** The unfinished offsets of each key, in ascending order. */
  readonly #offsets = new Map<string, Set<number>>()
  readonly #blocked = new Set<number>()

  get blockedCount(): number {
    return this.#blocked.size
  }

  isBlocked(offset: number): boolean {
    return this.#blocked.has(offset)
  }

  /** Must be called in offset order. */
  add(offset: number, bytes: Buffer | null): void {
    if (bytes === null) return
    const key =
      bytes.length <= KEY_BYTES_MAX
        ? bytes.toString('latin1')
        : `${bytes.length} ${crc32c(bytes, 0, bytes.length)}`
    this.#keys.set(offset, key)
    const offsets = this.#offsets.get(key)
    if (offsets === undefined) this.#offsets.set(key, new Set([offset]))
    else {
      offsets.add(offset)
      this.#blocked.add(offset)
    }
  }

  finish(firstOffset: number, lastOffset: number): void {
    for (let offset = firstOffset; offset <= lastOffset && this.#keys.size > 0; offset++) {
      const key = this.#keys.get(offset)
      if (key === undefined) continue
      this.#keys.delete(offset)
      this.#blocked.delete(offset)
      const offsets = this.#offsets.get(key)!
      offsets.delete(offset)
      const [next] = offsets
      if (next === undefined) this.#offsets.delete(key)
      else this.#blocked.delete(next)
    }
  }
}
