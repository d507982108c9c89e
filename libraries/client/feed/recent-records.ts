/**
 * The records that a feed keeps, and the places of its followers among them.
 *
 * Invariant: a partition's records are dropped in the order of their offsets. So if a record is
 * kept, all the later ones of its partition that have arrived are kept too.
 */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { Heap } from '../../../base/heap.ts'
import { BoundedQueue } from '../../../base/queue.ts'
import type { ConsumedRecord } from '../fetched-batches.ts'

/** The heap that a record takes beyond its bytes, if no other record has its key. */
const RECORD_BYTES = 360
const HEADER_BYTES = 120
const NO_HEADERS: Kept['headers'] = []

/** Bytes are held as text, with one character per byte. */
export interface Kept {
  readonly chain: Chain
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly value: string | null
  readonly headers: readonly (readonly [string, string | null])[]
  readonly sizeBytes: number
  /** The monotonic time from which the record's age is counted. */
  readonly sinceMs: number
  /** Counts the arrivals, to order records of equal age. */
  readonly sequence: number
  /** The neighbors among the records of the key, in the order of their arrival. */
  previous: Kept | undefined
  next: Kept | undefined
}

export interface Follower {
  /** The record to yield next, or 'lost' if it has been dropped. */
  next: Kept | 'lost' | undefined
  wake(): void
}

/** The records of one key. It exists while it has a record or a follower. */
interface Chain {
  /** The key's encoding. */
  readonly id: string
  first: Kept | undefined
  last: Kept | undefined
  /** How many of its records are in another partition than the previous one. */
  moves: number
  followers: Set<Follower> | undefined
}

type Partition = BoundedQueue<Kept>

export class RecentRecords {
  readonly #bytesMax: number
  readonly #chains = new Map<string, Chain>()
  readonly #partitions: Partition[] = []
  /** The partitions that have records, by the age of their first one. */
  readonly #byAge = new Heap<Partition>((a, b) => isOlder(a.peek()!, b.peek()!))
  #sequence = 0
  #sizeBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Drops as many old records as the new one needs space, and returns its size. */
  add(id: string, record: ConsumedRecord, sinceMs: number): number {
    const { partition, offset, timestampMs } = record
    const value = record.value && textOf(record.value)
    const headers =
      record.headers.length === 0
        ? NO_HEADERS
        : record.headers.map((one) => [one.key, one.value && textOf(one.value)] as const)
    let sizeBytes = RECORD_BYTES + id.length + (value?.length ?? 0)
    for (const [name, text] of headers)
      sizeBytes += HEADER_BYTES + name.length + (text?.length ?? 0)
    const chain = this.#chainOf(id)
    const kept: Kept = {
      chain,
      partition,
      offset,
      timestampMs,
      value,
      headers,
      sizeBytes,
      sinceMs,
      sequence: this.#sequence++,
      previous: chain.last,
      next: undefined,
    }
    this.#partitions[partition] ??= new BoundedQueue(Number.MAX_SAFE_INTEGER)
    const queue = this.#partitions[partition]
    queue.push(kept)
    if (queue.length === 1) this.#byAge.push(queue)
    chain.moves += movesOf(chain.last, kept)
    if (chain.last === undefined) chain.first = kept
    else chain.last.next = kept
    chain.last = kept
    for (const follower of chain.followers ?? []) {
      follower.next ??= kept
      follower.wake()
    }
    this.#sizeBytes += sizeBytes
    while (this.#sizeBytes > Math.max(this.#bytesMax, sizeBytes)) this.#dropOldest()
    return sizeBytes
  }

  dropBefore(sinceMs: number): void {
    while ((this.#byAge.peek()?.peek()?.sinceMs ?? Infinity) < sinceMs) this.#dropOldest()
  }

  of(id: string): Readonly<Chain> | undefined {
    return this.#chains.get(id)
  }

  /** Keeps the follower's `next` up to date, until the returned function is called. */
  join(id: string, follower: Follower): () => void {
    const chain = this.#chainOf(id)
    chain.followers ??= new Set()
    chain.followers.add(follower)
    return () => {
      chain.followers!.delete(follower)
      if (chain.followers!.size === 0) chain.followers = undefined
      this.#forgetIfUnused(chain)
    }
  }

  /** Drops all records and ends all followers, because no more records will be added. */
  abandon(): void {
    this.dropBefore(Infinity)
    for (const { followers } of this.#chains.values()) {
      for (const follower of followers ?? []) {
        follower.next = 'lost'
        follower.wake()
      }
    }
  }

  #chainOf(id: string): Chain {
    return this.#chains.getOrInsertComputed(id, newChain)
  }

  #dropOldest(): void {
    const queue = this.#byAge.pop()!
    const kept = queue.shift()!
    if (queue.length > 0) this.#byAge.push(queue)
    const { chain, previous, next } = kept
    this.#sizeBytes -= kept.sizeBytes
    // Only a key that was loaded from two partitions has a previous record, and no follower.
    if (previous === undefined) chain.first = next
    else previous.next = next
    if (next === undefined) chain.last = previous
    else next.previous = previous
    chain.moves += movesOf(previous, next) - movesOf(previous, kept) - movesOf(kept, next)
    // A follower that is stuck at this record must not hold the others in memory.
    kept.previous = kept.next = undefined
    for (const follower of chain.followers ?? []) if (follower.next === kept) follower.next = 'lost'
    this.#forgetIfUnused(chain)
  }

  #forgetIfUnused({ id, first, followers }: Chain): void {
    if (first === undefined && followers === undefined) this.#chains.delete(id)
  }
}

function newChain(id: string): Chain {
  return { id, first: undefined, last: undefined, moves: 0, followers: undefined }
}

function isOlder(a: Kept, b: Kept): boolean {
  return (a.sinceMs - b.sinceMs || a.sequence - b.sequence) < 0
}

function movesOf(from: Kept | undefined, to: Kept | undefined): number {
  return from && to && from.partition !== to.partition ? 1 : 0
}

/** Returns the record as it was fetched, but without its key. */
export function fetchedOf(topic: string, kept: Kept): ConsumedRecord {
  const { partition, offset, timestampMs } = kept
  const bytes = (text: string | null) => (text === null ? null : bytesOf(text))
  const headers = kept.headers.map(([key, text]) => ({ key, value: bytes(text) }))
  return { topic, partition, offset, timestampMs, key: null, value: bytes(kept.value), headers }
}
