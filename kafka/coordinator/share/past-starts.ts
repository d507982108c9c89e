/**
 * The starts that still count towards the rate limits of keys which have no unfinished records, and
 * for which the leader has no room (key-turns.ts). The leader and the coordinator each have a copy.
 *
 * An entry takes 8 bytes: a double with 45 bits of the key's ID, and a count of 8 bits. Keys that
 * agree in those bits are charged with each other's starts, which never exceeds a limit.
 */
import { countWhile } from '../../../base/sorted.ts'
import { array, bytes, type Infer, int64 } from '../../../base/wire/schema.ts'

const IDS = 2 ** 45
const COUNTS = 2 ** 8
const ENTRY_BYTES = 8
const GROWTH = 1.25

/** The sorted entries that leave the window at one time, as little-endian doubles. */
export const storedStarts = array({ untilMs: int64(), entries: bytes() }, { tag: 0 })

export type StoredStarts = Readonly<Infer<typeof storedStarts>[number]>

/** Some starts of one key, and the time at which they leave the window. */
export interface Step {
  untilMs: number
  count: number
}

export const entryCountOf = ({ count }: Step): number => Math.ceil(count / (COUNTS - 1))

export function packStarts(keys: Iterable<readonly [number, readonly Step[]]>): StoredStarts[] {
  const byTime = new Map<number, number[]>()
  for (const [keyId, steps] of keys) {
    for (const { untilMs, count } of steps) {
      if (!byTime.has(untilMs)) byTime.set(untilMs, [])
      for (let left = count; left > 0; left -= COUNTS - 1) {
        byTime.get(untilMs)!.push((keyId % IDS) * COUNTS + Math.min(left, COUNTS - 1))
      }
    }
  }
  return Array.from(byTime, ([untilMs, all]) => storedOf(untilMs, new Float64Array(all).sort()))
}

export class PastStarts {
  /** An array has spare capacity in its buffer. Each interval has few times (key-rate.ts). */
  readonly #byTime = new Map<number, Float64Array>()
  #size = 0

  /** The number of entries. */
  get size(): number {
    return this.#size
  }

  get stored(): StoredStarts[] {
    return Array.from(this.#byTime, ([untilMs, entries]) => storedOf(untilMs, entries.slice()))
  }

  add(all: readonly StoredStarts[]): void {
    for (const { untilMs, entries } of all) {
      const copy = new Float64Array(Math.floor(entries.length / ENTRY_BYTES))
      Buffer.from(copy.buffer).set(entries.subarray(0, copy.byteLength))
      this.#size += copy.length
      this.#merge(untilMs, copy)
    }
  }

  /** Returns the starts of a key, in order of time. */
  stepsOf(keyId: number): Step[] {
    const low = (keyId % IDS) * COUNTS
    const steps: Step[] = []
    for (const [untilMs, entries] of this.#byTime) {
      let count = 0
      let at = countWhile(entries.length, (index) => entries[index]! < low)
      for (; at < entries.length && entries[at]! < low + COUNTS; at++) count += entries[at]! - low
      if (count > 0) steps.push({ untilMs, count })
    }
    return steps.sort((a, b) => a.untilMs - b.untilMs)
  }

  /** True if a start would count for longer than one that happened now, until `latestMs`. */
  outlasts(latestMs: number): boolean {
    return this.#byTime.keys().some((untilMs) => untilMs > latestMs)
  }

  /** Drops the starts that have left the window, and lets none count beyond `latestMs`. */
  expire(nowMs: number, latestMs = Number.POSITIVE_INFINITY): void {
    for (const [untilMs, entries] of this.#byTime) {
      if (nowMs < untilMs && untilMs <= latestMs) continue
      this.#byTime.delete(untilMs)
      if (Math.min(untilMs, latestMs) <= nowMs) this.#size -= entries.length
      else this.#merge(latestMs, entries)
    }
  }

  #merge(untilMs: number, added: Float64Array): void {
    const old = this.#byTime.get(untilMs) ?? new Float64Array(0)
    const length = old.length + added.length
    const fits = length * ENTRY_BYTES <= old.buffer.byteLength
    const buffer = fits ? old.buffer : new ArrayBuffer(Math.ceil(length * GROWTH) * ENTRY_BYTES)
    const merged = new Float64Array(buffer, 0, length)
    if (!fits) merged.set(old)
    for (let i = old.length - 1, j = added.length - 1; j >= 0;) {
      const at = i + j + 1
      merged[at] = i >= 0 && merged[i]! > added[j]! ? merged[i--]! : added[j--]!
    }
    this.#byTime.set(untilMs, merged)
  }
}

function storedOf(untilMs: number, entries: Float64Array): StoredStarts {
  return { untilMs, entries: Buffer.from(entries.buffer) }
}
