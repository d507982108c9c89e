/**
 * Finds the jobs of a partition by ID, and the delayed ones by time. Its typed arrays
 * hold neither the IDs nor the contents, so each job takes the same small amount of memory.
 *
 * Invariant: slots are in offset order. A removed or ended slot stays in the table and the heap
 * until the arrays are rebuilt.
 */
import { hash } from 'node:crypto'
import { assert } from '../../../../base/assert.ts'
import { countWhile } from '../../../../base/sorted.ts'

export interface IndexedJob {
  readonly offset: number
  readonly token: number
  readonly keyId: number
  readonly isDelayed: boolean
  /** When a delayed job is due, when a job has ended, or else until when it is remembered. */
  readonly timeMs: number
  /** How long its outcome is kept, or 0 if it gets none. */
  readonly keepMs: number
  /** The offset of the step that has ended the job, or -1. */
  readonly endOffset: number
}

const REMOVED = 0
const DELAYED = 1
const QUEUED = 2
const ENDED = 3
/** Three words of the ID's digest, and the token. */
const WORDS = 4
const CAPACITY_MIN = 16
const GROWTH = 1.5

export class JobIndex {
  #states = new Uint8Array(0)
  #words = new Int32Array(0)
  #offsets = new Float64Array(0)
  #times = new Float64Array(0)
  #keyIds = new Float64Array(0)
  #keeps = new Uint32Array(0)
  /** The offset and the time of each end. It is empty until a job ends. */
  #ends = new Float64Array(0)
  /** An open-addressing hash table of slots plus one. */
  #table = new Uint32Array(1)
  /** A binary heap of the delayed slots, by time and then by offset. */
  #heap = new Uint32Array(0)
  #heapSize = 0
  #used = 0
  #size = 0
  #delayed = 0

  get size(): number {
    return this.#size
  }

  get delayedCount(): number {
    return this.#delayed
  }

  /** Infinity if no job is delayed. */
  get nextDueMs(): number {
    while (this.#heapSize > 0 && this.#states[this.#heap[0]!] !== DELAYED) this.#pop()
    return this.#heapSize === 0 ? Number.POSITIVE_INFINITY : this.#times[this.#heap[0]!]!
  }

  get(id: string): IndexedJob | undefined {
    const slot = this.#table[this.#cellOf(digestOf(id), 0)]! - 1
    return slot < 0 || this.#states[slot] === REMOVED ? undefined : this.#jobAt(slot)
  }

  at(offset: number): IndexedJob | undefined {
    const slot = this.#slotAt(offset)
    return slot < 0 ? undefined : this.#jobAt(slot)
  }

  /** Replaces the job with this ID, or with undefined only removes it. */
  set(id: string, job: Omit<IndexedJob, 'endOffset'> | undefined): void {
    if (job !== undefined && this.#used === this.#states.length) this.#rebuild()
    const digest = digestOf(id)
    const cell = this.#cellOf(digest, 0)
    if (this.#table[cell] !== 0) this.#remove(this.#table[cell]! - 1)
    if (job === undefined) return
    const slot = this.#used++
    assert(slot === 0 || job.offset > this.#offsets[slot - 1]!, 'jobs are added in offset order')
    for (let i = 0; i < digest.length; i++) this.#words[slot * WORDS + i] = digest[i]!
    this.#words[slot * WORDS + 3] = job.token
    this.#offsets[slot] = job.offset
    this.#times[slot] = job.timeMs
    this.#keyIds[slot] = job.keyId
    this.#keeps[slot] = job.keepMs
    this.#states[slot] = job.isDelayed ? DELAYED : QUEUED
    this.#table[cell] = slot + 1
    this.#size++
    if (!job.isDelayed) return
    this.#delayed++
    this.#push(slot)
  }

  /** Ends the job at this offset, unless it has ended. */
  end(offset: number, endOffset: number, timeMs: number): void {
    const slot = this.#slotAt(offset)
    if (slot >= 0) this.#end(slot, endOffset, timeMs)
  }

  /** Ends the jobs of a key below an offset. */
  endKey(keyId: number, belowOffset: number, endOffset: number, timeMs: number): void {
    for (const slot of this.#slotsOf(keyId, belowOffset)) this.#end(slot, endOffset, timeMs)
  }

  #end(slot: number, endOffset: number, timeMs: number): void {
    const state = this.#states[slot]
    if (state !== DELAYED && state !== QUEUED) return
    if (state === DELAYED) this.#delayed--
    this.#states[slot] = ENDED
    this.#setEnd(slot, endOffset, timeMs)
  }

  #setEnd(slot: number, endOffset: number, timeMs: number): void {
    if (this.#ends.length === 0) this.#ends = new Float64Array(2 * this.#states.length)
    this.#ends[2 * slot] = endOffset
    this.#ends[2 * slot + 1] = timeMs
  }

  *#slotsOf(keyId: number, belowOffset: number): Generator<number> {
    const keyIds = this.#keyIds.subarray(0, this.#slotFrom(belowOffset))
    for (let slot = keyIds.indexOf(keyId); slot >= 0; slot = keyIds.indexOf(keyId, slot + 1)) {
      yield slot
    }
  }

  /** Shortens the time for which a queued job with this token is remembered. */
  limitTime(id: string, token: number, timeMs: number): void {
    const slot = this.#table[this.#cellOf(digestOf(id), 0)]! - 1
    if (this.#states[slot] !== QUEUED || this.#words[slot * WORDS + 3] !== token) return
    this.#times[slot] = Math.min(this.#times[slot]!, timeMs)
  }

  /** Returns the offsets of up to `countMax` jobs that are due, earliest first. */
  dueOffsets(nowMs: number, countMax: number): number[] {
    const slots: number[] = []
    while (slots.length < countMax && this.nextDueMs <= nowMs) slots.push(this.#pop())
    for (const slot of slots) this.#push(slot)
    return slots.map((slot) => this.#offsets[slot]!)
  }

  /** Returns the lowest offsets from `fromOffset` on, of the jobs of one kind or of all. */
  offsets(fromOffset: number, countMax: number, which: 'delayed' | 'outcomes' | 'all'): number[] {
    const found: number[] = []
    if (which === 'outcomes' && this.#ends.length === 0) return found
    for (let slot = this.#slotFrom(fromOffset); slot < this.#used; slot++) {
      const state = this.#states[slot]
      if (state === REMOVED || (which === 'delayed' && state !== DELAYED)) continue
      if (which === 'outcomes' && (state !== ENDED || this.#keeps[slot] === 0)) continue
      if (found.push(this.#offsets[slot]!) === countMax) break
    }
    return found
  }

  countDelayed(keyId: number, belowOffset = Number.POSITIVE_INFINITY): number {
    let count = 0
    for (const slot of this.#slotsOf(keyId, belowOffset)) {
      if (this.#states[slot] === DELAYED) count++
    }
    return count
  }

  /** Changes when the delayed jobs at these offsets are due. */
  postpone(offsets: readonly number[], dueMs: number): void {
    for (const offset of offsets) {
      const slot = this.#slotAt(offset)
      if (this.#states[slot] === DELAYED) this.#times[slot] = dueMs
    }
    this.#rebuild()
  }

  /** Removes the jobs for which `test` is true, and frees memory. `test` must not keep a job. */
  removeIf(test: (job: IndexedJob) => boolean): void {
    const job = blankJob()
    for (let slot = 0; slot < this.#used; slot++) {
      if (this.#states[slot] !== REMOVED && test(this.#jobAt(slot, job))) this.#remove(slot)
    }
    if (this.#states.length > CAPACITY_MIN + 4 * this.#size) this.#rebuild()
  }

  #jobAt(slot: number, job = blankJob()): IndexedJob {
    const hasEnded = this.#states[slot] === ENDED
    job.offset = this.#offsets[slot]!
    job.keyId = this.#keyIds[slot]!
    job.token = this.#words[slot * WORDS + 3]!
    job.isDelayed = this.#states[slot] === DELAYED
    job.timeMs = hasEnded ? this.#ends[2 * slot + 1]! : this.#times[slot]!
    job.keepMs = this.#keeps[slot]!
    job.endOffset = hasEnded ? this.#ends[2 * slot]! : -1
    return job
  }

  #remove(slot: number): void {
    if (this.#states[slot] === REMOVED) return
    if (this.#states[slot] === DELAYED) this.#delayed--
    this.#states[slot] = REMOVED
    this.#size--
  }

  /** Returns -1 if no job has this offset. */
  #slotAt(offset: number): number {
    const slot = this.#slotFrom(offset)
    return this.#offsets[slot] === offset && this.#states[slot] !== REMOVED ? slot : -1
  }

  #slotFrom(offset: number): number {
    return countWhile(this.#used, (slot) => this.#offsets[slot]! < offset)
  }

  /** Returns the cell of the table that has the digest at `source[at]`, or else a free one. */
  #cellOf(source: ArrayLike<number>, at: number): number {
    const words = this.#words
    const mask = this.#table.length - 1
    for (let cell = source[at]! & mask; ; cell = (cell + 1) & mask) {
      const own = (this.#table[cell]! - 1) * WORDS
      if (own < 0) return cell
      if (words[own] !== source[at] || words[own + 1] !== source[at + 1]) continue
      if (words[own + 2] === source[at + 2]) return cell
    }
  }

  #rebuild(): void {
    const [states, words, offsets, times] = [this.#states, this.#words, this.#offsets, this.#times]
    const [used, keyIds, keeps, ends] = [this.#used, this.#keyIds, this.#keeps, this.#ends]
    const capacity = Math.max(CAPACITY_MIN, Math.ceil(this.#size * GROWTH))
    this.#states = new Uint8Array(capacity)
    this.#words = new Int32Array(capacity * WORDS)
    this.#offsets = new Float64Array(capacity)
    this.#times = new Float64Array(capacity)
    this.#keyIds = new Float64Array(capacity)
    this.#keeps = new Uint32Array(capacity)
    this.#ends = new Float64Array(0)
    this.#table = new Uint32Array(2 ** Math.ceil(Math.log2(capacity * GROWTH)))
    this.#heap = new Uint32Array(capacity)
    this.#heapSize = 0
    this.#used = 0
    for (let old = 0; old < used; old++) {
      if (states[old] === REMOVED) continue
      const slot = this.#used++
      this.#table[this.#cellOf(words, old * WORDS)] = slot + 1
      for (let i = 0; i < WORDS; i++) this.#words[slot * WORDS + i] = words[old * WORDS + i]!
      this.#states[slot] = states[old]!
      this.#offsets[slot] = offsets[old]!
      this.#times[slot] = times[old]!
      this.#keyIds[slot] = keyIds[old]!
      this.#keeps[slot] = keeps[old]!
      if (states[old] === DELAYED) this.#push(slot)
      if (states[old] === ENDED) this.#setEnd(slot, ends[2 * old]!, ends[2 * old + 1]!)
    }
  }

  #isBefore(one: number, other: number): boolean {
    const difference = this.#times[one]! - this.#times[other]!
    return difference < 0 || (difference === 0 && one < other)
  }

  #push(slot: number): void {
    const heap = this.#heap
    let at = this.#heapSize++
    for (; at > 0 && this.#isBefore(slot, heap[(at - 1) >> 1]!); at = (at - 1) >> 1) {
      heap[at] = heap[(at - 1) >> 1]!
    }
    heap[at] = slot
  }

  #pop(): number {
    const heap = this.#heap
    const first = heap[0]!
    const last = heap[--this.#heapSize]!
    let at = 0
    for (let child = 1; child < this.#heapSize; child = 2 * at + 1) {
      if (child + 1 < this.#heapSize && this.#isBefore(heap[child + 1]!, heap[child]!)) child++
      if (!this.#isBefore(heap[child]!, last)) break
      heap[at] = heap[child]!
      at = child
    }
    heap[at] = last
    return first
  }
}

function blankJob() {
  return { offset: 0, keyId: 0, token: 0, isDelayed: false, timeMs: 0, keepMs: 0, endOffset: 0 }
}

function digestOf(id: string): number[] {
  const digest = hash('sha256', id, 'binary')
  const wordAt = (at: number) =>
    digest.charCodeAt(at) |
    (digest.charCodeAt(at + 1) << 8) |
    (digest.charCodeAt(at + 2) << 16) |
    (digest.charCodeAt(at + 3) << 24)
  return [wordAt(0), wordAt(4), wordAt(8)]
}
