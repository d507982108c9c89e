/**
 * Decides which record of a share-partition is delivered next, so that keys take turns (decision
 * 70). A record is *waiting* until its first turn, and costs only a slot in a typed array. It is
 * then *open* until its end is stored, and needs another turn for each retry.
 *
 * Invariants: the records of a key open in offset order. Under a limit of n, only the first n open
 * records of a key get a turn. A successor therefore waits until the end of its predecessor is
 * stored, and a failover can neither reorder the records of a key nor exceed its limit.
 *
 * A key is *resting* if it has no unfinished record, and deliveries that count towards its rate
 * limit. When room is needed, `retire` moves those to the past starts, which take far less of it.
 */
import type { Clock } from '../../../../base/clock.ts'
import { BoundedQueue } from '../../../../base/queue.ts'
import { countWhile } from '../../../../base/sorted.ts'
import { NO_KEY } from '../../../../base/wire/queue/key-id.ts'
import { type KeyState, NO_POSITION, type StoredKey } from '../key-positions.ts'
import { entryCountOf, PastStarts, packStarts, type StoredStarts } from '../past-starts.ts'
import { KeyRate, windowEndOf } from './key-rate.ts'
import { OffsetList, OffsetLists } from './offset-lists.ts'
import type { ScanUsage } from './scan-budget.ts'
import type { KeyLimits } from './settings.ts'

/**
 * Limits the open records, each of which has a range in memory and a stored batch. Beyond it, a key
 * can still have one, so that failing keys never stop the others. The keys have their own limit.
 */
const OPEN_MAX = 60_000
/** A key can have this multiple of the remaining room open, so that it never takes all of it. */
const OPEN_FACTOR = 5
/** Finding the first waiting offset visits one key for each opened record, and these per write. */
const VISITS_PER_WRITE = 100
/**
 * At most this many new keys ask for permits between two writes. The next leader counts a stored
 * permit as used, so a key that is far from its turn must have none.
 */
const ASKING_MAX = 1000
/** The limit on keys (keyed-backlog.ts) keeps every line far shorter. */
const LINE_MAX = 2 ** 30
const NO_RATE = { used: 0, usedUntilMs: 0, reserved: 0 }

/** The list has the waiting records. */
class Key extends OffsetList {
  readonly id: number
  /** The key's records from here on have not opened. Valid while it has any such record. */
  position = 0
  /** True while the log has waiting records of the key that its list lacks. */
  isBehind = false
  /** While the key is behind, its list has all of its waiting records below this offset. */
  foundTo = 0
  /** True if the coordinator has an entry for the key. */
  isStored = false
  /** True once the key has left the map, in which another object may have its ID. */
  isForgotten = false
  isChanged = false
  isInLine = false
  hasHadTurn = false
  /** The open records, and those of them that wait for a turn, both in offset order. */
  open: number[] | undefined
  due: number[] | undefined
  rate: KeyRate | undefined

  constructor(id: number) {
    super()
    this.id = id
  }

  get hasWaiting(): boolean {
    return this.length > 0 || this.isBehind
  }
}

/** The records that have been given a turn, each list in offset order. */
export interface Turns {
  readonly opened: Float64Array
  readonly retried: Float64Array
}

export interface KeyRecords {
  readonly id: number
  readonly waiting: number
  /** Infinity if no record is waiting. */
  readonly firstWaiting: number
  readonly open: readonly number[]
}

export type IsCancelled = (offset: number, keyId: number) => boolean

type StoredKeys = Pick<KeyState, 'keys' | 'pastStarts'>

export class KeyTurns {
  /** True if a key waits for the next write. */
  needsWrite = false
  /** The waiting records that were cancelled. They count as having opened and finished. */
  readonly dropped = { count: 0, endOffset: 0 }
  readonly #clock: Pick<Clock, 'nowMs'>
  readonly #isCancelled: IsCancelled
  /** The keys that may have cancelled records. */
  readonly #cancelled = new Set<Key>()
  #limits: KeyLimits
  readonly #keys = new Map<number, Key>()
  readonly #lists = new OffsetLists()
  readonly #byOpenOffset = new Map<number, Key>()
  /** The line of the keys that have had no turn, and that of the others. The two alternate. */
  readonly #newLine = new BoundedQueue<Key>(LINE_MAX)
  readonly #oldLine = new BoundedQueue<Key>(LINE_MAX)
  /** The head of the new line: the keys that have returned to it with a permit. */
  readonly #permitLine = new BoundedQueue<Key>(LINE_MAX)
  #wasNewLast = false
  #askingCount = 0
  /** The keys that wait for room among the open records, and those that wait until a time. */
  readonly #crowded = new Set<Key>()
  readonly #sleeping = new Map<Key, number>()
  #wakeMs = Number.POSITIVE_INFINITY
  readonly #resting = new Set<Key>()
  readonly #past = new PastStarts()
  readonly #unwrittenPast: StoredStarts[] = []
  /** The records that have taken a permit, and have not been delivered yet. */
  readonly #permitted = new Map<number, KeyRate>()
  /** The keys whose position must be stored once the frontier passes it, in order of position. */
  readonly #unplaced = new BoundedQueue<{ readonly key: Key; readonly position: number }>(LINE_MAX)
  readonly #changed: Key[] = []
  /** The finished open records whose end has yet to be written, and the write in flight. */
  #ended: number[] = []
  #writing = { ended: [] as number[], rated: [] as Key[] }
  readonly #behind = new Set<Key>()
  #firstWaiting = Number.POSITIVE_INFINITY
  #visits = 0
  #openMax = OPEN_MAX
  #openKeysMax = Number.POSITIVE_INFINITY
  #openKeyCount = 0

  constructor(
    clock: Pick<Clock, 'nowMs'>,
    limits: KeyLimits,
    stored: StoredKeys,
    isCancelled: IsCancelled,
  ) {
    this.#clock = clock
    this.#isCancelled = isCancelled
    this.#limits = limits
    this.#past.add(stored.pastStarts)
    this.needsWrite = this.#past.outlasts(this.#windowToMs)
    for (const one of stored.keys) {
      const key = this.#keyOf(one.keyId)
      key.isStored = true
      key.position = one.position
      key.isBehind = one.position !== NO_POSITION
      key.foundTo = one.position
      if (key.isBehind) this.#behind.add(key)
      if (one.used + one.reserved > 0 && limits.keyRateLimit > 0) {
        this.#rateOf(key).restore(one, clock.nowMs(), limits.keyRateIntervalMs)
        // Otherwise each leader would count the reserved permits again.
        if (one.reserved > 0) this.#change(key)
      }
      this.#review(key)
    }
    this.#findFirstWaiting()
  }

  get keyCount(): number {
    return this.#keys.size
  }

  get restingCount(): number {
    return this.#resting.size
  }

  get pastCount(): number {
    return this.#past.size
  }

  /** No delivery so far counts towards a rate limit after this time. */
  get #windowToMs(): number {
    const { keyRateLimit, keyRateIntervalMs } = this.#limits
    const nowMs = this.#clock.nowMs()
    return keyRateLimit > 0 ? windowEndOf(nowMs, keyRateIntervalMs) : nowMs
  }

  get waitingCount(): number {
    return this.#lists.size
  }

  get openCount(): number {
    return this.#byOpenOffset.size
  }

  get isAnyBehind(): boolean {
    return this.#behind.size > 0
  }

  get hasChangedKeys(): boolean {
    return this.#changed.length > 0
  }

  /** False only if no record can have a turn. */
  get mayHaveTurns(): boolean {
    return this.#permitLine.length + this.#newLine.length + this.#oldLine.length > 0
  }

  /** True if a key is held back because too many records wait for a retry. */
  get isCrowded(): boolean {
    return this.#crowded.size > 0
  }

  /** The wall-clock time at which a rate limit next allows a turn. */
  get wakeMs(): number {
    return this.#wakeMs
  }

  /** No waiting record is below this offset. It is exact after a write, unless keys are many. */
  get firstWaiting(): number {
    return this.#lists.size > 0 || this.isAnyBehind ? this.#firstWaiting : Number.POSITIVE_INFINITY
  }

  /** Returns the first waiting record that lacks nothing but its turn, or Infinity. */
  firstInLine(): number {
    let offset = Number.POSITIVE_INFINITY
    for (const key of this.#keys.values()) {
      if (key.isInLine) offset = Math.min(offset, this.#lists.first(key))
    }
    return offset
  }

  has(keyId: number): boolean {
    return this.#keys.has(keyId)
  }

  isWaiting(offset: number, keyId: number): boolean {
    const key = this.#keys.get(keyId)
    return key?.hasWaiting === true && offset >= key.position
  }

  /** Whether a record of the key below this offset has opened, and its end is not stored. */
  hasOpen(keyId: number, belowOffset: number): boolean {
    return (this.#keys.get(keyId)?.open?.[0] ?? belowOffset) < belowOffset
  }

  countWaiting(keyId: number, test: (offset: number) => boolean): number {
    return this.#lists.count(this.#keys.get(keyId)!, test)
  }

  onCancelled(keyId: number): void {
    const key = this.#keys.get(keyId)
    if (key !== undefined) this.#cancelled.add(key)
  }

  /** Drops the cancelled records that are first in their lists, and returns the open ones. */
  takeCancelled(): number[] {
    const open: number[] = []
    for (const key of this.#cancelled) {
      this.#dropCancelled(key)
      for (const offset of key.open ?? []) if (this.#isCancelled(offset, key.id)) open.push(offset)
      this.#review(key)
    }
    this.#cancelled.clear()
    return open
  }

  /** Only the first records of a list can go, because all that is stored of it is a position. */
  #dropCancelled(key: Key): void {
    const { length } = key
    while (key.length > 0 && this.#isCancelled(this.#lists.first(key), key.id)) {
      key.position = this.#lists.shift(key) + 1
    }
    if (key.length === length) return
    this.dropped.count += length - key.length
    this.dropped.endOffset = Math.max(this.dropped.endOffset, key.position)
    this.#visits += length - key.length
    this.#change(key)
    this.needsWrite = true
  }

  /** Forgets resting keys for as long as their deliveries fit among `pastMax` past starts. */
  retire(pastMax: number): void {
    this.#past.expire(this.#clock.nowMs())
    let room = pastMax - this.#past.size
    const retired: Key[] = []
    for (const key of this.#resting) {
      for (const step of key.rate!.steps) room -= entryCountOf(step)
      if (room < 0) break
      retired.push(key)
      this.#forget(key)
    }
    const starts = packStarts(retired.map(({ id, rate }) => [id, rate!.steps] as const))
    this.#past.add(starts)
    this.#unwrittenPast.push(...starts)
  }

  /** Yields all keys, or just one. */
  *records(keyId?: number): Generator<KeyRecords> {
    for (const key of keyId === undefined ? this.#keys.values() : [this.#keys.get(keyId)]) {
      if (key === undefined) return
      const { id, length: waiting, open = [] } = key
      yield { id, waiting, firstWaiting: this.#lists.first(key), open }
    }
  }

  configure(limits: KeyLimits): void {
    const before = this.#limits
    this.#limits = limits
    const names = ['keyConcurrency', 'keyRateLimit', 'keyRateIntervalMs'] as const
    if (names.every((name) => limits[name] === before[name])) return
    const untilMs = this.#clock.nowMs() + (limits.keyRateLimit > 0 ? limits.keyRateIntervalMs : 0)
    for (const key of this.#keys.values()) {
      key.rate?.limit(untilMs)
      this.#review(key)
    }
    this.needsWrite ||= this.#past.outlasts(this.#windowToMs)
  }

  /** Applies the node's limits on the open records, and on the keys that have any. */
  limitOpen({ open, keys }: Pick<ScanUsage, 'open' | 'keys'>): void {
    const openMax = Math.min(OPEN_MAX, open)
    const hasMoreRecords = openMax > Math.max(this.#openMax, this.openCount)
    const hasMoreKeys = this.#openKeysMax <= this.#openKeyCount && this.#openKeyCount < keys
    this.#openMax = openMax
    this.#openKeysMax = keys
    if (hasMoreRecords || hasMoreKeys) this.#reviewCrowded()
  }

  /** Adds a record that an earlier leader has opened. They precede all waiting records. */
  addOpen(offset: number, keyId: number): void {
    this.#open(this.#keyOf(keyId), offset)
    if (this.#isCancelled(offset, keyId)) this.onCancelled(keyId)
  }

  /** Adds a record from the frontier on. A key that is behind gets it from `addMissed`. */
  addWaiting(offset: number, keyId: number): void {
    const key = this.#keyOf(keyId)
    if (key.isBehind) return
    if (key.length === 0) {
      if (this.#lists.size === 0 && !this.isAnyBehind) this.#firstWaiting = offset
      key.position = offset
      this.#unplaced.push({ key, position: offset })
    }
    this.#push(key, offset)
  }

  /** Adds a record if its key lacks it, and lacks none below `scanStart`, where the scan began. */
  addMissed(offset: number, keyId: number, scanStart: number): void {
    const key = this.#keys.get(keyId)
    if (!key?.isBehind || key.foundTo < scanStart || offset < key.foundTo) return
    key.foundTo = offset + 1
    this.#push(key, offset)
  }

  /** Returns the next key, in turns, that is idle because it lacks records from `offset` on. */
  nextStarved(offset: number): { readonly id: number; readonly foundTo: number } | undefined {
    for (const key of this.#behind) {
      if (key.length > 0 || key.foundTo <= offset) continue
      this.#behind.delete(key)
      this.#behind.add(key)
      return key
    }
    return undefined
  }

  /** Called once `addMissed` has seen the records of a key below `offset`. */
  onFound(keyId: number, offset: number, isAll: boolean): void {
    const key = this.#keys.get(keyId)
    if (!key?.isBehind) return
    key.foundTo = Math.max(key.foundTo, offset)
    if (isAll) this.#catchUp(key)
  }

  /** Called once `addMissed` has seen every record that `addWaiting` has. */
  onCaughtUp(): void {
    for (const key of this.#behind) this.#catchUp(key)
    this.#findFirstWaiting()
  }

  #catchUp(key: Key): void {
    this.#behind.delete(key)
    key.isBehind = false
    if (key.length === 0) this.#change(key)
    this.#review(key)
  }

  /** Drops the waiting records below an offset, and returns their number. */
  dropBelow(offset: number): number {
    if (this.firstWaiting >= offset) return 0
    const before = this.#lists.size
    for (const key of this.#keys.values()) {
      if (!key.hasWaiting || key.position >= offset) continue
      while (this.#lists.first(key) < offset) this.#lists.shift(key)
      key.position = offset
      this.#change(key)
      this.#review(key)
    }
    this.#findFirstWaiting()
    return before - this.#lists.size
  }

  /** Called when an open record may be delivered again. */
  onDue(offset: number): void {
    const key = this.#byOpenOffset.get(offset)
    if (key === undefined) return
    key.due ??= []
    key.due.splice(indexIn(key.due, offset), 0, offset)
    this.#review(key)
  }

  /** Gives up to `count` records a turn. */
  take(count: number): Turns {
    const nowMs = this.#clock.nowMs()
    if (nowMs >= this.#wakeMs) this.#wake(nowMs)
    const opened: number[] = []
    const retried: number[] = []
    while (opened.length + retried.length < count) {
      const line = this.#nextLine()
      const key = line.shift()
      if (key === undefined) break
      key.isInLine = false
      this.#dropCancelled(key)
      if (!this.#mayHaveTurn(key)) {
        this.#review(key)
        continue
      }
      const offset = key.due?.[0] ?? this.#lists.first(key)
      if (!this.#takePermit(key, offset, nowMs)) continue
      if (offset === key.due?.[0]) retried.push(key.due.shift()!)
      else {
        opened.push(this.#lists.shift(key))
        key.position = offset + 1
        if (key.isStored || key.length > 0) this.#change(key)
        this.#open(key, offset)
      }
      this.#wasNewLast = line !== this.#oldLine
      key.hasHadTurn = true
      this.#review(key)
    }
    this.#visits += opened.length
    return { opened: new Float64Array(opened).sort(), retried: new Float64Array(retried).sort() }
  }

  /** Returns the line whose turn it is. It is empty only if no key can have a turn now. */
  #nextLine(): BoundedQueue<Key> {
    if (this.#wasNewLast && this.#oldLine.length > 0) return this.#oldLine
    if (this.#permitLine.length > 0) return this.#permitLine
    const isOpen = this.#newLine.length > 0 && this.#askingCount < ASKING_MAX
    return isOpen ? this.#newLine : this.#oldLine
  }

  /** Called when the turn of some records ends, with their delivery or without one. */
  onTurnEnded(firstOffset: number, lastOffset: number, isDelivered: boolean): void {
    for (let offset = firstOffset; offset <= lastOffset && this.#permitted.size > 0; offset++) {
      const rate = this.#permitted.get(offset)
      if (rate === undefined) continue
      const key = this.#byOpenOffset.get(offset)!
      this.#permitted.delete(offset)
      if (isDelivered) rate.use(this.#clock.nowMs(), this.#limits.keyRateIntervalMs)
      else rate.refund()
      this.#change(key)
      this.#review(key)
    }
  }

  onFinished(firstOffset: number, lastOffset: number): void {
    this.onTurnEnded(firstOffset, lastOffset, false)
    for (let offset = firstOffset; offset <= lastOffset; offset++) {
      const key = this.#byOpenOffset.get(offset)
      if (key === undefined) continue
      this.#ended.push(offset)
      // Retention, for example, finishes records that wait for a turn.
      if (key.due !== undefined) remove(key.due, offset)
    }
  }

  /** Gives up the reserved permits of all keys. Returns true if that needs a write. */
  unreserve(): boolean {
    for (const key of this.#keys.values()) {
      if (!key.rate?.unreserve()) continue
      this.#change(key)
      this.needsWrite = true
    }
    return this.needsWrite
  }

  /** Makes the next write contain the keys of all earlier writes, which have not stored them. */
  storeAll(): void {
    for (const key of this.#keys.values()) if (key.isStored) this.#change(key)
  }

  /** Returns the changed keys for a write that begins. No record from `frontier` on has opened. */
  onWriting(frontier: number): StoredKeys & Pick<KeyState, 'windowFromMs' | 'windowToMs'> {
    this.needsWrite = false
    this.#writing.ended = this.#writing.ended.concat(this.#ended)
    this.#ended = []
    this.#visits += VISITS_PER_WRITE
    if (this.#visits >= this.#keys.size) this.#findFirstWaiting()
    while (this.#unplaced.length > 0 && this.#unplaced.peek()!.position < frontier) {
      const { key } = this.#unplaced.shift()!
      if (key.hasWaiting) this.#change(key)
    }
    // A key that was forgotten and has returned is listed twice, with the same values.
    const keys: StoredKey[] = []
    for (const changed of this.#changed.splice(0)) {
      const { id: keyId, isStored: wasStored } = changed
      const key = changed.isForgotten ? this.#keys.get(keyId) : changed
      changed.isChanged = false
      const position = key?.hasWaiting ? key.position : NO_POSITION
      const { used, usedUntilMs, reserved } = key?.rate?.onWriting() ?? NO_RATE
      const isStored = position !== NO_POSITION || used + reserved > 0
      if (key !== undefined) key.isStored = isStored
      if (key?.rate !== undefined) this.#writing.rated.push(key)
      if (isStored || wasStored) keys.push({ keyId, position, used, usedUntilMs, reserved })
    }
    const pastStarts = this.#unwrittenPast.splice(0)
    if (this.#past.size === 0) return { keys, pastStarts, windowFromMs: 0, windowToMs: 0 }
    const [windowFromMs, windowToMs] = [this.#clock.nowMs(), this.#windowToMs]
    this.#past.expire(windowFromMs, windowToMs)
    return { keys, pastStarts, windowFromMs, windowToMs }
  }

  /** Called once the writes that have begun are stored. */
  onStored(): void {
    const { ended, rated } = this.#writing
    this.#writing = { ended: [], rated: [] }
    this.#askingCount = 0
    for (const key of rated) {
      key.rate!.onStored()
      this.#review(key)
    }
    for (const offset of ended) {
      const key = this.#byOpenOffset.get(offset)!
      this.#byOpenOffset.delete(offset)
      remove(key.open!, offset)
      if (key.open!.length === 0) this.#openKeyCount--
      this.#review(key)
    }
    if (ended.length > 0) this.#reviewCrowded()
  }

  #reviewCrowded(): void {
    if (this.#crowded.size === 0) return
    const crowded = [...this.#crowded]
    this.#crowded.clear()
    for (const key of crowded) this.#review(key)
  }

  #keyOf(keyId: number): Key {
    let key = this.#keys.get(keyId)
    if (key === undefined) {
      key = new Key(keyId)
      this.#keys.set(keyId, key)
    } else if (key.rate !== undefined) this.#resting.delete(key)
    return key
  }

  #rateOf(key: Key): KeyRate {
    if (key.rate === undefined) {
      key.rate = new KeyRate(this.#past.stepsOf(key.id))
      key.rate.limit(this.#windowToMs)
    }
    return key.rate
  }

  #change(key: Key): void {
    if (!key.isChanged) this.#changed.push(key)
    key.isChanged = true
  }

  #forget(key: Key): void {
    this.#keys.delete(key.id)
    key.isForgotten = true
    if (key.isStored) this.#change(key)
    if (key.rate === undefined) return
    this.#resting.delete(key)
    this.#sleeping.delete(key)
  }

  #push(key: Key, offset: number): void {
    this.#lists.push(key, offset)
    if (this.#isCancelled(offset, key.id)) this.#cancelled.add(key)
    if (key.length === 1) this.#review(key)
  }

  #open(key: Key, offset: number): void {
    if (key.open === undefined) key.open = [offset]
    else key.open.push(offset)
    if (key.open.length === 1) this.#openKeyCount++
    this.#byOpenOffset.set(offset, key)
  }

  /** Whether the limits on open records allow the key's first due record, or else a waiting one. */
  #mayHaveTurn(key: Key): boolean {
    const limit = (key.id !== NO_KEY && this.#limits.keyConcurrency) || Number.POSITIVE_INFINITY
    const openCount = key.open?.length ?? 0
    const due = key.due?.[0]
    if (due !== undefined) return openCount <= limit || due < key.open![limit]!
    if (key.length === 0 || openCount >= limit) return false
    if (openCount < OPEN_FACTOR * (this.#openMax - this.openCount)) return true
    if (openCount === 0 && this.#openKeyCount < this.#openKeysMax) return true
    this.#crowded.add(key)
    return false
  }

  /** A key that gets no permit is reviewed again after the write or the wait that it needs. */
  #takePermit(key: Key, offset: number, nowMs: number): boolean {
    const { keyRateLimit } = this.#limits
    if (keyRateLimit === 0 || key.id === NO_KEY) return true
    const rate = this.#rateOf(key)
    rate.expire(nowMs)
    const result = rate.take(keyRateLimit)
    if (result === 'taken') this.#permitted.set(offset, rate)
    else if (result === 'full') this.#sleep(key)
    else {
      this.#change(key)
      this.needsWrite = true
      if (!key.hasHadTurn) this.#askingCount++
    }
    return result === 'taken'
  }

  /** Puts a key in line if it can have a turn, and forgets it if nothing about it matters. */
  #review(key: Key): void {
    if (key.isInLine || key.isForgotten) return
    if (this.#mayHaveTurn(key)) {
      key.isInLine = true
      if (key.hasHadTurn) this.#oldLine.push(key)
      else if (key.rate?.hasPermit) this.#permitLine.push(key)
      else this.#newLine.push(key)
    } else if (!key.hasWaiting && !key.open?.length) {
      key.rate?.expire(this.#clock.nowMs())
      if (!key.rate?.steps.length) return void this.#forget(key)
      this.#resting.add(key)
      this.#sleep(key)
    }
  }

  /** Waits until a delivery leaves the key's window. */
  #sleep(key: Key): void {
    const untilMs = key.rate!.expiryMs
    this.#sleeping.set(key, untilMs)
    this.#wakeMs = Math.min(this.#wakeMs, untilMs)
  }

  #wake(nowMs: number): void {
    const woken: Key[] = []
    this.#wakeMs = Number.POSITIVE_INFINITY
    for (const [key, untilMs] of this.#sleeping) {
      if (untilMs <= nowMs) woken.push(key)
      else this.#wakeMs = Math.min(this.#wakeMs, untilMs)
    }
    for (const key of woken) {
      this.#sleeping.delete(key)
      this.#review(key)
    }
  }

  #findFirstWaiting(): void {
    this.#visits = 0
    let first = Number.POSITIVE_INFINITY
    for (const key of this.#keys.values()) {
      // The position is a lower bound that costs no read of the list.
      if (key.length > 0 && key.position < first) first = Math.min(first, this.#lists.first(key))
      else if (key.length === 0 && key.isBehind) first = Math.min(first, key.position)
    }
    this.#firstWaiting = first
  }
}

function indexIn(sorted: readonly number[], offset: number): number {
  return countWhile(sorted.length, (at) => sorted[at]! < offset)
}

function remove(sorted: number[], offset: number): void {
  if (sorted[0] === offset) sorted.shift()
  else {
    const at = indexIn(sorted, offset)
    if (sorted[at] === offset) sorted.splice(at, 1)
  }
}
