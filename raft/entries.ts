/**
 * The core's view of the Raft log. The tail is cached in memory and older entries are read from the
 * storage. Term boundaries and voter sets are kept in memory for the whole log.
 *
 * Invariants: start <= applied <= commit <= end, and durable <= written <= end. Nothing below
 * `commit` is ever truncated. Terms never decrease along the log. Only entries that are both
 * durable and applied are evicted from memory.
 */
import { assert } from '../base/assert.ts'
import { type Entry, endOf, type Membership } from './messages.ts'
import type { MembershipAt, RaftStorage, Snapshot, StoredState, TermStart } from './storage.ts'

/** A small entry takes several times its size in memory, so the cache limits their number too. */
const CACHED_ENTRIES_MAX = 1024

export interface EntryLogOptions {
  readonly storage: Pick<RaftStorage, 'read'>
  readonly state: StoredState
  /** The voter set that applies until the log contains a membership entry. */
  readonly bootstrap: Membership
  readonly decodeMembership: (data: Buffer) => Membership
  /** Size limit of the entry cache. Evicted entries are read from the storage. */
  readonly cacheBytes: number
}

export class EntryLog {
  startOffset: number
  endOffset: number
  /** End of the entries that the storage has written, but not necessarily fsynced. */
  writtenEnd: number
  /** End of the entries that have been fsynced. */
  durableEnd: number
  commit: number
  applied: number
  /** A pending truncation, which the storage must complete before any further append. */
  truncation: number | undefined = undefined
  #startTerm: number
  readonly #options: EntryLogOptions
  readonly #terms: TermStart[]
  readonly #memberships: MembershipAt[]
  /** The cached entries, contiguous up to the log end. */
  #tail: Entry[] = []
  #tailBytes = 0

  constructor(options: EntryLogOptions) {
    const { state } = options
    this.#options = options
    this.startOffset = state.startOffset
    this.#startTerm = state.startTerm
    this.endOffset = this.writtenEnd = this.durableEnd = state.endOffset
    this.commit = this.applied = state.commit
    this.#terms = [...state.terms]
    this.#memberships = [...state.memberships]
    assert(
      state.startOffset <= state.commit && state.commit <= state.endOffset,
      'the stored log is consistent',
    )
  }

  get membership(): Membership {
    return this.#memberships.at(-1)?.membership ?? this.#options.bootstrap
  }

  /** End offset of the latest membership entry, or 0 if the configured voters apply. */
  get membershipEnd(): number {
    return this.#memberships.at(-1)?.endOffset ?? 0
  }

  /** Returns the voter set that was in effect at `position`. */
  membershipAt(position: number): Membership {
    const found = this.#memberships.findLast(({ endOffset }) => endOffset <= position)
    return found?.membership ?? this.#options.bootstrap
  }

  get lastTerm(): number {
    return this.#terms.at(-1)?.term ?? this.#startTerm
  }

  /** Returns the term of the entry that ends at or spans `position`, or undefined if unknown. */
  termAt(position: number): number | undefined {
    if (position > this.endOffset || position < this.startOffset) return undefined
    if (position === this.startOffset) return this.#startTerm
    for (let i = this.#terms.length - 1; i >= 0; i--) {
      const { term, startOffset } = this.#terms[i]!
      if (startOffset < position) return term
    }
    return this.#startTerm
  }

  /**
   * Whether this log already has every entry of a snapshot. Such a snapshot must not be installed,
   * because that discards the later entries, which may have been acknowledged (Raft section 7).
   */
  covers({ endOffset, term }: Pick<Snapshot, 'endOffset' | 'term'>): boolean {
    return endOffset <= this.commit || this.termAt(endOffset) === term
  }

  /**
   * Returns the last position at or below `position` whose term is at most `term`. That is the last
   * point where this log can match one that has `term` at `position`. The result is never below the
   * log start offset.
   */
  lastAtOrBelow(position: number, term: number): number {
    let at = Math.min(position, this.endOffset)
    for (let i = this.#terms.length - 1; i >= 0 && at > this.startOffset; i--) {
      const run = this.#terms[i]!
      if (run.startOffset >= at) continue
      if (run.term <= term) return at
      at = run.startOffset
    }
    return Math.max(at, this.startOffset)
  }

  /** The boundary between entries at or below `position`. */
  boundaryAt(position: number): number {
    assert(
      position >= this.startOffset && position <= this.endOffset,
      'the position is within the log',
    )
    if (position === this.endOffset || position === this.startOffset) return position
    if (position >= this.#tailStart) return this.#tail[this.#indexOf(position)]!.baseOffset
    return this.#options.storage.read(position, this.#tailStart, 1)[0]!.baseOffset
  }

  /**
   * Returns whole entries from the boundary `from` up to `upTo`, limited to about `limitBytes`. At
   * least one entry is returned.
   */
  slice(from: number, upTo: number, limitBytes: number): Entry[] {
    assert(
      from >= this.startOffset && from < upTo && upTo <= this.endOffset,
      'the range is within the log',
    )
    const { storage } = this.#options
    if (from < this.#tailStart) {
      const entries = storage.read(from, Math.min(upTo, this.#tailStart), limitBytes)
      assert(entries[0]?.baseOffset === from, 'a read starts at an entry boundary')
      return entries
    }
    const found: Entry[] = []
    let bytes = 0
    for (let i = this.#indexOf(from); i < this.#tail.length; i++) {
      const entry = this.#tail[i]!
      bytes += entry.data.length
      if (endOf(entry) > upTo || (found.length > 0 && bytes > limitBytes)) break
      found.push(entry)
    }
    assert(found[0]?.baseOffset === from, 'a slice starts at an entry boundary')
    return found
  }

  append(entry: Entry): void {
    assert(entry.baseOffset === this.endOffset && entry.count >= 1, 'entries are contiguous')
    assert(entry.term >= this.lastTerm, 'terms never decrease')
    if (entry.term > this.lastTerm || this.endOffset === this.startOffset) {
      this.#terms.push({ term: entry.term, startOffset: entry.baseOffset })
    }
    this.#tail.push(entry)
    this.#tailBytes += entry.data.length
    this.endOffset = endOf(entry)
    if (entry.kind !== 'membership') return
    const membership = this.#options.decodeMembership(entry.data)
    this.#memberships.push({ endOffset: this.endOffset, membership })
  }

  /**
   * Appends entries from the leader that follow a matching position. Entries that are already
   * present are skipped. A conflicting entry is truncated, along with everything after it.
   */
  accept(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const end = endOf(entry)
      // Mutation test: keep-conflicting-entries
      if (end <= this.endOffset && this.termAt(end) === entry.term) continue
      if (entry.baseOffset < this.endOffset) this.truncate(entry.baseOffset)
      this.append(entry)
    }
  }

  /** Truncates the log to `position`, which must be an entry boundary. */
  truncate(position: number): void {
    assert(position >= this.commit, 'committed entries are never truncated')
    assert(position < this.endOffset, 'the truncation offset is below the log end')
    if (position < this.writtenEnd)
      this.truncation = Math.min(this.truncation ?? position, position)
    this.#cut(position)
  }

  /**
   * Drops the entries that could not be written because the disk is full. They were never sent to
   * another member.
   */
  refuse(writtenEnd: number): void {
    assert(
      writtenEnd >= this.writtenEnd && writtenEnd < this.endOffset,
      'written entries are not dropped',
    )
    assert(writtenEnd >= this.commit, 'committed entries are never truncated')
    this.writtenEnd = writtenEnd
    this.#cut(writtenEnd)
  }

  #cut(position: number): void {
    while (this.#tail.length > 0 && endOf(this.#tail.at(-1)!) > position) {
      this.#tailBytes -= this.#tail.pop()!.data.length
    }
    const last = this.#tail.at(-1)
    assert(last === undefined || endOf(last) === position, 'a truncation is at an entry boundary')
    while ((this.#terms.at(-1)?.startOffset ?? -1) >= position) this.#terms.pop()
    while ((this.#memberships.at(-1)?.endOffset ?? -1) > position) this.#memberships.pop()
    this.endOffset = position
    this.writtenEnd = Math.min(this.writtenEnd, position)
    this.durableEnd = Math.min(this.durableEnd, position)
  }

  /** Replaces the whole log with a snapshot. */
  reset(snapshot: Snapshot): void {
    assert(snapshot.endOffset > this.commit, 'the snapshot is ahead of the log')
    this.#tail = []
    this.#tailBytes = 0
    this.#terms.length = 0
    this.#memberships.length = 0
    const { endOffset, membership } = snapshot
    this.#memberships.push({ endOffset, membership })
    this.#startTerm = snapshot.term
    this.startOffset = this.endOffset = this.writtenEnd = this.durableEnd = endOffset
    this.commit = this.applied = endOffset
    this.truncation = undefined
  }

  /** Advances the log start offset to `position`. A snapshot must cover everything below it. */
  dropBefore(position: number): void {
    if (position <= this.startOffset) return
    assert(
      position <= this.applied && position <= this.durableEnd,
      'a snapshot covers only applied entries',
    )
    const term = this.termAt(position)
    assert(term !== undefined, 'the term at the new start is known')
    this.#startTerm = term
    this.startOffset = position
    while (this.#terms.length > 1 && this.#terms[1]!.startOffset <= position) this.#terms.shift()
    while (this.#memberships.length > 1 && this.#memberships[1]!.endOffset <= position) {
      this.#memberships.shift()
    }
    this.evict()
  }

  /** Returns the entries that the storage has not written yet. */
  unwritten(): Entry[] {
    if (this.writtenEnd === this.endOffset) return []
    return this.#tail.slice(this.#indexOf(this.writtenEnd))
  }

  commitTo(position: number): void {
    assert(
      position >= this.commit && position <= this.endOffset,
      'the commit position never decreases',
    )
    this.commit = position
  }

  /** Returns the next entries to apply: those that are both committed and written locally. */
  toApply(limitBytes: number): Entry[] {
    return this.hasToApply ? this.slice(this.applied, this.#applicableEnd, limitBytes) : []
  }

  get hasToApply(): boolean {
    return this.applied < this.#applicableEnd
  }

  get #applicableEnd(): number {
    return Math.min(this.commit, this.writtenEnd)
  }

  appliedTo(position: number): void {
    assert(
      position > this.applied && position <= this.commit,
      'entries are applied after they commit',
    )
    this.applied = position
    this.evict()
  }

  durableTo(position: number): void {
    this.durableEnd = Math.max(this.durableEnd, Math.min(position, this.writtenEnd))
    this.evict()
  }

  /** Bytes of entries in memory. */
  get cachedBytes(): number {
    return this.#tailBytes
  }

  evict(): void {
    const upTo = Math.min(this.applied, this.durableEnd)
    let count = 0
    for (const entry of this.#tail) {
      const isOver =
        this.#tailBytes > this.#options.cacheBytes || this.#tail.length - count > CACHED_ENTRIES_MAX
      if (endOf(entry) > upTo || (!isOver && entry.baseOffset >= this.startOffset)) break
      this.#tailBytes -= entry.data.length
      count++
    }
    this.#tail.splice(0, count)
  }

  get #tailStart(): number {
    return this.#tail[0]?.baseOffset ?? this.endOffset
  }

  /** Returns the index in `#tail` of the entry that contains `offset`. */
  #indexOf(offset: number): number {
    let low = 0
    let high = this.#tail.length - 1
    while (low < high) {
      const middle = (low + high + 1) >> 1
      if (this.#tail[middle]!.baseOffset <= offset) low = middle
      else high = middle - 1
    }
    return low
  }
}
