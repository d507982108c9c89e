/**
 * Incremental fetch sessions (KIP-227). The server remembers which partitions a client fetches, so
 * requests and responses need to contain only what has changed.
 *
 * Invariant: a session's partitions change only together with its epoch, so a response that was
 * started in one epoch is never sent in another.
 */

import { assert } from '../../../base/assert.ts'
import type { Random } from '../../../base/random.ts'
import { type FetchEntries, NO_ROW } from './fetch-entries.ts'
import { SessionWatch } from './session-watch.ts'

/** The epoch of a request that creates a session. */
export const INITIAL_EPOCH = 0
/** The epoch of a request that closes its session or uses none. */
export const FINAL_EPOCH = -1
export const NO_SESSION = 0

const EPOCH_MAX = 0x7fffffff

export function nextEpoch(epoch: number): number {
  return epoch === EPOCH_MAX ? 1 : epoch + 1
}

/** The session's in-flight request. */
export interface SessionUser {
  /** Called when a newer request arrives in the session, which makes this one obsolete. */
  onSuperseded(): void
  /** Ends the wait for data. */
  hurry(): void
}

export class FetchSession {
  readonly id: number
  readonly usesTopicIds: boolean
  /** The epoch that the next request must carry. */
  epoch = nextEpoch(INITIAL_EPOCH)
  readonly createdMs: number
  usedMs: number
  readonly entries: FetchEntries
  /** The request that is currently delayed or being responded to. */
  user: SessionUser | undefined
  /** Undefined once the session has left the cache. */
  watch: SessionWatch | undefined
  readonly #index: RowIndex

  /** Takes ownership of a full fetch's entries. For a repeated partition, the last one wins. */
  constructor(options: {
    id: number
    entries: FetchEntries
    usesTopicIds: boolean
    nowMs: number
    seed: number
  }) {
    this.id = options.id
    this.usesTopicIds = options.usesTopicIds
    this.createdMs = options.nowMs
    this.usedMs = options.nowMs
    this.entries = options.entries
    this.entries.beginSession(options.usesTopicIds)
    this.watch = new SessionWatch(options.entries)
    this.#index = new RowIndex(options.entries, options.seed)
    for (let row = this.entries.first; row !== NO_ROW; row = this.entries.after(row)) {
      const before = this.#index.find(this.entries.keyOf(row), this.entries.indexOf(row))
      if (before !== NO_ROW) this.#remove(before)
      this.#index.add(row)
    }
  }

  /** Returns a partition's row, appending one if it is new to the session. */
  open(topicKey: string, index: number): number {
    const known = this.#index.find(topicKey, index)
    if (known !== NO_ROW) {
      this.watch?.mark(known)
      return known
    }
    const isNumberedAnew = this.entries.isFull
    const row = this.entries.add(topicKey, index)
    if (isNumberedAnew) this.#onRenumbered()
    else this.#index.add(row)
    this.watch?.add(row)
    return row
  }

  forget(topicKey: string, index: number): void {
    const row = this.#index.find(topicKey, index)
    if (row !== NO_ROW) this.#remove(row)
  }

  #remove(row: number): void {
    this.#index.remove(row)
    this.watch?.remove(row)
    this.entries.remove(row)
  }

  /** Frees unused capacity after the session has shrunk. */
  trim(): void {
    const { entries } = this
    if (entries.capacity <= SMALL || entries.size * 4 > entries.capacity) return
    entries.makeRoom(entries.size)
    this.#onRenumbered()
  }

  #onRenumbered(): void {
    this.#index.rebuild()
    this.watch?.clear()
  }

  close(): void {
    if (this.watch?.waiter !== undefined) this.user?.hurry()
    this.watch?.clear()
    this.watch = undefined
  }
}

/** Sessions up to this capacity are never trimmed. */
const SMALL = 64

export class FetchSessionCache {
  /** Total number of partitions in all sessions. */
  partitionCount = 0
  readonly #sessionsMax: number
  readonly #partitionsMax: number
  readonly #idleMs: number
  readonly #random: Random
  readonly #seed: number
  readonly #sessions = new Map<number, FetchSession>()

  constructor(options: {
    sessionsMax: number
    partitionsMax: number
    idleMs: number
    random: Random
  }) {
    this.#sessionsMax = options.sessionsMax
    this.#partitionsMax = options.partitionsMax
    this.#idleMs = options.idleMs
    this.#random = options.random
    this.#seed = options.random.uint32()
  }

  get size(): number {
    return this.#sessions.size
  }

  get(id: number): FetchSession | undefined {
    return this.#sessions.get(id)
  }

  remove(id: number): void {
    const session = this.#sessions.get(id)
    if (session === undefined) return
    this.#sessions.delete(id)
    session.close()
    this.partitionCount -= session.entries.size
    assert(this.partitionCount >= 0)
  }

  /**
   * Called after a session's partitions change. `before` is the previous count. Evicts a session
   * that has outgrown the cache.
   */
  onResized(session: FetchSession, before: number): void {
    if (this.#sessions.get(session.id) !== session) return
    this.partitionCount += session.entries.size - before
    session.trim()
    if (this.partitionCount <= this.#partitionsMax) return
    this.remove(session.id)
  }

  /**
   * Creates a session that takes ownership of `entries`. Returns undefined if the cache is full.
   */
  create(entries: FetchEntries, usesTopicIds: boolean, nowMs: number): FetchSession | undefined {
    const { size } = entries
    if (size === 0 || size > this.#partitionsMax) return undefined
    while (this.size >= this.#sessionsMax || this.partitionCount + size > this.#partitionsMax) {
      if (!this.#evict(size, nowMs)) return undefined
    }
    const id = this.#freeId()
    const session = new FetchSession({ id, entries, usesTopicIds, nowMs, seed: this.#seed })
    this.#sessions.set(session.id, session)
    this.partitionCount += session.entries.size
    return session
  }

  /**
   * Evicts the least recently used session if it is idle, or else the smallest old session if it is
   * smaller than the new one. This keeps short-lived sessions from evicting long-lived ones.
   */
  #evict(size: number, nowMs: number): boolean {
    let stalest: FetchSession | undefined
    let smallest: FetchSession | undefined
    for (const session of this.#sessions.values()) {
      if (stalest === undefined || session.usedMs < stalest.usedMs) stalest = session
      if (nowMs - session.createdMs <= this.#idleMs) continue
      if (smallest === undefined || session.entries.size < smallest.entries.size) smallest = session
    }
    let victim: FetchSession | undefined
    if (stalest !== undefined && nowMs - stalest.usedMs > this.#idleMs) victim = stalest
    else if (smallest !== undefined && smallest.entries.size < size) victim = smallest
    if (victim === undefined) return false
    this.remove(victim.id)
    return true
  }

  #freeId(): number {
    for (;;) {
      const id = 1 + this.#random.below(EPOCH_MAX)
      if (!this.#sessions.has(id)) return id
    }
  }
}

const MIX = 0x85ebca6b

/**
 * A chained hash table in typed arrays that finds a session's rows by topic and partition. A Map
 * would use several times the partitions' wire size. Clients control the keys, so the hash is
 * seeded to prevent hash flooding.
 */
class RowIndex {
  readonly #entries: FetchEntries
  /** Always odd. */
  readonly #seed: number
  #shift = 0
  /** The first row of each chain. */
  #heads = new Int32Array(0)
  /** The next row in each row's chain. */
  #nexts = new Int32Array(0)

  /** Starts empty. The caller adds the rows of `entries`. */
  constructor(entries: FetchEntries, seed: number) {
    this.#entries = entries
    this.#seed = seed | 1
    this.#evict()
  }

  /** Rebuilds the index after the rows have been renumbered. */
  rebuild(): void {
    this.#evict()
    const entries = this.#entries
    for (let row = entries.first; row !== NO_ROW; row = entries.after(row)) this.add(row)
  }

  #evict(): void {
    const { capacity } = this.#entries
    const bits = 32 - Math.clz32(Math.max(1, capacity - 1))
    this.#shift = 32 - bits
    this.#heads = new Int32Array(2 ** bits).fill(NO_ROW)
    this.#nexts = new Int32Array(capacity)
  }

  find(topicKey: string, index: number): number {
    const entries = this.#entries
    let row = this.#heads[this.#chainOf(topicKey, index)]!
    while (row !== NO_ROW) {
      if (entries.indexOf(row) === index && entries.keyOf(row) === topicKey) return row
      row = this.#nexts[row]!
    }
    return NO_ROW
  }

  add(row: number): void {
    const chain = this.#chainOfRow(row)
    this.#nexts[row] = this.#heads[chain]!
    this.#heads[chain] = row
  }

  remove(row: number): void {
    const chain = this.#chainOfRow(row)
    const next = this.#nexts[row]!
    let before = this.#heads[chain]!
    if (before === row) {
      this.#heads[chain] = next
      return
    }
    while (this.#nexts[before] !== row) before = this.#nexts[before]!
    this.#nexts[before] = next
  }

  #chainOfRow(row: number): number {
    return this.#chainOf(this.#entries.keyOf(row), this.#entries.indexOf(row))
  }

  #chainOf(topicKey: string, index: number): number {
    let hash = this.#seed
    for (let i = 0; i < topicKey.length; i++) {
      hash = Math.imul(hash ^ topicKey.charCodeAt(i), MIX)
      hash ^= hash >>> 15
    }
    hash = Math.imul(hash ^ index, this.#seed)
    hash ^= hash >>> 13
    return Math.imul(hash, MIX) >>> this.#shift
  }
}
