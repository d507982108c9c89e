/**
 * The partitions of a fetch, in the order in which they may fill the response. Each is a row in
 * typed arrays rather than an object, because a small frame can list thousands of partitions and
 * must not use more than a few times its size on the heap.
 */
import { assert } from '../../../base/assert.ts'
import type { ReadPlan } from '../../../storage/log/partition-log.ts'
import type { PartitionPort, TopicPort } from '../../broker.ts'

/** A reusable view of one partition while its part of a response is built. */
export class FetchEntry {
  /** The topic name, or the topic ID if the request uses IDs. */
  topicKey = ''
  index = 0
  fetchOffset = 0
  maxBytes = 0
  /** -1 if not provided. */
  leaderEpoch = -1
  /** -1 if not provided (KIP-320). */
  lastFetchedEpoch = -1

  // The values last sent to the client in a fetch session.
  toldHighWatermark = -1
  toldLogStartOffset = -1
  /** The name of a topic that was requested by ID, once resolved. */
  topicName = ''

  // The remaining fields apply only to the response being built.
  topic: TopicPort | undefined = undefined
  partition: PartitionPort | undefined = undefined
  error = 0
  /** Bytes available to read, covering at least the first batch. */
  readableBytes = 0
  /** Record bytes to include in the response. */
  wantedBytes = 0
  limitOffset = 0
  divergingEpoch = -1
  divergingEndOffset = -1
  /** The preferred read replica (KIP-392), or -1 to keep fetching from this node. */
  preferredReplica = -1
  /** Created the first time there is something to read. */
  plan: ReadPlan | undefined = undefined

  /** Drops the references that belong to the current response. */
  forget(): void {
    this.topic = undefined
    this.partition = undefined
    if (this.plan !== undefined) this.plan.segment = undefined
  }
}

export const NO_ROW = -1

// The columns of a row. The fetch offset takes two.
const INDEX = 0
const LEADER_EPOCH = 1
const LAST_FETCHED_EPOCH = 2
const MAX_BYTES = 3
const OFFSET = 4
const PREVIOUS = 6
const NEXT = 7
const COLUMNS = 8
const TWO_32 = 2 ** 32
/** The rank of a removed row. */
const REMOVED = Number.MAX_SAFE_INTEGER

export class FetchEntries {
  size = 0
  first = NO_ROW
  /** The expected number of rows, so that the arrays grow only once. */
  expected = 0
  #last = NO_ROW
  /** Number of allocated rows. `makeRoom` reclaims those of removed partitions. */
  #used = 0
  #numbers = new Int32Array(COLUMNS)
  #keys: string[] = ['']
  /** Pairs of the high watermark and log start offset last sent in a session. */
  #lastSent: Float64Array | undefined
  /** In a session, a number for each row that increases along the list. */
  #ranks: Float64Array | undefined
  #nextRank = 0
  /** Topic names by row, for sessions that use topic IDs. */
  #names: string[] | undefined

  get capacity(): number {
    return this.#keys.length
  }

  get isFull(): boolean {
    return this.#used === this.capacity
  }

  /** Appends a partition. Returns its row, which is valid until the next `makeRoom`. */
  add(topicKey: string, index: number): number {
    if (this.isFull) this.makeRoom(this.size + Math.max(this.expected, this.size >> 2, 1))
    const row = this.#used++
    this.#keys[row] = topicKey
    this.#numbers[row * COLUMNS + INDEX] = index
    this.#lastSent?.fill(-1, 2 * row, 2 * row + 2)
    if (this.#names !== undefined) this.#names[row] = ''
    this.#append(row)
    return row
  }

  /** Stores the fetch parameters of a partition. */
  ask(
    row: number,
    leaderEpoch: number,
    fetchOffset: number,
    lastFetchedEpoch: number,
    maxBytes: number,
  ): void {
    const at = row * COLUMNS
    const numbers = this.#numbers
    numbers[at + LEADER_EPOCH] = leaderEpoch
    numbers[at + LAST_FETCHED_EPOCH] = lastFetchedEpoch
    numbers[at + MAX_BYTES] = maxBytes
    const isSmall = fetchOffset >= 0 && fetchOffset < TWO_32
    numbers[at + OFFSET] = isSmall ? 0 : Math.floor(fetchOffset / TWO_32)
    numbers[at + OFFSET + 1] = fetchOffset
  }

  keyOf(row: number): string {
    return this.#keys[row]!
  }

  indexOf(row: number): number {
    return this.#numbers[row * COLUMNS + INDEX]!
  }

  /** Orders the rows of a session. Removed rows come last. */
  rankOf(row: number): number {
    return this.#ranks![row]!
  }

  has(row: number): boolean {
    return this.rankOf(row) !== REMOVED
  }

  /** Returns the next row, or NO_ROW after the last. */
  after(row: number): number {
    return this.#numbers[row * COLUMNS + NEXT]!
  }

  load(row: number, entry: FetchEntry): void {
    const at = row * COLUMNS
    const numbers = this.#numbers
    entry.topicKey = this.#keys[row]!
    entry.index = numbers[at + INDEX]!
    entry.leaderEpoch = numbers[at + LEADER_EPOCH]!
    entry.lastFetchedEpoch = numbers[at + LAST_FETCHED_EPOCH]!
    entry.maxBytes = numbers[at + MAX_BYTES]!
    const high = numbers[at + OFFSET]!
    const low = numbers[at + OFFSET + 1]!
    // Keep small offsets as small integers, which V8 never allocates on the heap.
    entry.fetchOffset = high === 0 && low >= 0 ? low : high * TWO_32 + (low >>> 0)
    entry.toldHighWatermark = this.#lastSent?.[2 * row] ?? -1
    entry.toldLogStartOffset = this.#lastSent?.[2 * row + 1] ?? -1
    entry.topicName = this.#names?.[row] ?? ''
  }

  /** Starts tracking what was sent for each partition, as a fetch session requires. */
  beginSession(usesTopicIds: boolean): void {
    this.#lastSent = new Float64Array(2 * this.capacity).fill(-1)
    this.#ranks = new Float64Array(this.capacity).map(() => this.#nextRank++)
    if (usesTopicIds) this.#names = new Array<string>(this.capacity).fill('')
  }

  /** Records the values sent for a partition. Does nothing outside a session. */
  remember(row: number, entry: FetchEntry): void {
    if (this.#lastSent === undefined) return
    this.#lastSent[2 * row] = entry.toldHighWatermark
    this.#lastSent[2 * row + 1] = entry.toldLogStartOffset
    if (this.#names !== undefined) this.#names[row] = entry.topicName
  }

  remove(row: number): void {
    const numbers = this.#numbers
    const previous = numbers[row * COLUMNS + PREVIOUS]!
    const next = numbers[row * COLUMNS + NEXT]!
    if (previous === NO_ROW) this.first = next
    else numbers[previous * COLUMNS + NEXT] = next
    if (next === NO_ROW) this.#last = previous
    else numbers[next * COLUMNS + PREVIOUS] = previous
    if (this.#ranks !== undefined) this.#ranks[row] = REMOVED
    this.size--
    assert(this.size >= 0)
  }

  /** Moves a partition that returned records to the end, so that the others go first next time. */
  moveToEnd(row: number): void {
    if (row === this.#last) return
    this.remove(row)
    this.#append(row)
  }

  #append(row: number): void {
    const numbers = this.#numbers
    numbers[row * COLUMNS + PREVIOUS] = this.#last
    numbers[row * COLUMNS + NEXT] = NO_ROW
    if (this.#last === NO_ROW) this.first = row
    else numbers[this.#last * COLUMNS + NEXT] = row
    this.#last = row
    if (this.#ranks !== undefined) this.#ranks[row] = this.#nextRank++
    this.size++
  }

  /** Resizes to `capacity` partitions and renumbers the rows in list order. */
  makeRoom(capacity: number): void {
    assert(capacity >= this.size)
    const [before, keys, lastSent, names] = [this.#numbers, this.#keys, this.#lastSent, this.#names]
    this.#numbers = new Int32Array(capacity * COLUMNS)
    this.#keys = new Array<string>(capacity).fill('')
    if (lastSent !== undefined) this.#lastSent = new Float64Array(2 * capacity)
    if (lastSent !== undefined) this.#ranks = new Float64Array(capacity)
    if (names !== undefined) this.#names = new Array<string>(capacity).fill('')
    let row = this.first
    this.#empty()
    while (row !== NO_ROW) {
      const to = this.#used++
      for (let i = 0; i < PREVIOUS; i++) {
        this.#numbers[to * COLUMNS + i] = before[row * COLUMNS + i]!
      }
      this.#keys[to] = keys[row]!
      if (lastSent !== undefined) {
        this.#lastSent![2 * to] = lastSent[2 * row]!
        this.#lastSent![2 * to + 1] = lastSent[2 * row + 1]!
      }
      if (names !== undefined) this.#names![to] = names[row]!
      this.#append(to)
      row = before[row * COLUMNS + NEXT]!
    }
  }

  clear(): void {
    this.#keys.fill('', 0, this.#used)
    this.#empty()
  }

  #empty(): void {
    this.size = 0
    this.first = NO_ROW
    this.#last = NO_ROW
    this.#used = 0
  }
}

const FEW = 8
const NO_ENTRIES = new FetchEntries()

/** The partitions to include in a Fetch response, in order. */
export class IncludedEntries {
  entries = NO_ENTRIES
  count = 0
  /** Number of runs of the same topic. Partition order takes priority over grouping by topic. */
  topicCount = 0
  /** Row numbers. The first row of each topic run is stored bitwise inverted. */
  #rows = new Int32Array(FEW)
  #wantedBytes = new Int32Array(FEW)
  #lastKey = ''

  /** Resets the list, with capacity for all of `entries`. */
  begin(entries: FetchEntries): void {
    this.entries = entries
    this.count = 0
    this.topicCount = 0
    if (this.#rows.length >= entries.size) return
    this.#rows = new Int32Array(entries.size)
    this.#wantedBytes = new Int32Array(entries.size)
  }

  /** Includes a partition with `wantedBytes` of its records. */
  add(row: number, topicKey: string, wantedBytes: number): void {
    const isFirst = this.count === 0 || topicKey !== this.#lastKey
    if (isFirst) {
      this.#lastKey = topicKey
      this.topicCount++
    }
    this.#rows[this.count] = isFirst ? ~row : row
    this.#wantedBytes[this.count++] = wantedBytes
  }

  rowAt(i: number): number {
    const row = this.#rows[i]!
    return row < 0 ? ~row : row
  }

  wantedBytesAt(i: number): number {
    return this.#wantedBytes[i]!
  }

  /** Returns true if a new topic run starts at `i`, or if `i` is past the end. */
  startsTopic(i: number): boolean {
    return i >= this.count || this.#rows[i]! < 0
  }

  /** Returns a copy for a response that outlives this event loop iteration. */
  copy(): IncludedEntries {
    const copy = new IncludedEntries()
    copy.entries = this.entries
    copy.count = this.count
    copy.topicCount = this.topicCount
    copy.#rows = this.#rows.slice(0, this.count)
    copy.#wantedBytes = this.#wantedBytes.slice(0, this.count)
    return copy
  }
}
