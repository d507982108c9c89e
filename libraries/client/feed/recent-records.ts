/**
 * The records that a feed keeps, and the places of its followers among them.
 *
 * Invariant: records are dropped in the order of their arrival. So if a record is kept, all the
 * later ones of its partition that have arrived are kept too.
 */
import { bytesOf, textOf } from '../../../base/byte-text.ts'
import { BoundedQueue } from '../../../base/queue.ts'
import type { ConsumedRecord } from '../fetched-batches.ts'

/** The heap that a record takes beyond its bytes, if no other record has its key. */
const RECORD_BYTES = 320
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
  readonly arrivedMs: number
  /** The key's next record. */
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
  followers: Set<Follower> | undefined
}

export class RecentRecords {
  readonly #bytesMax: number
  readonly #chains = new Map<string, Chain>()
  readonly #all = new BoundedQueue<Kept>(Number.MAX_SAFE_INTEGER)
  #sizeBytes = 0

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax
  }

  /** Drops as many old records as the new one needs space, and returns its size. */
  add(id: string, record: ConsumedRecord, arrivedMs: number): number {
    const { partition, offset, timestampMs } = record
    const value = record.value && textOf(record.value)
    const headers =
      record.headers.length === 0
        ? NO_HEADERS
        : record.headers.map((one) => [one.key, one.value && textOf(one.value)] as const)
    let sizeBytes = RECORD_BYTES + id.length + (value?.length ?? 0)
    for (const [name, text] of headers)
      sizeBytes += HEADER_BYTES + name.length + (text?.length ?? 0)
    this.#sizeBytes += sizeBytes
    while (this.#sizeBytes > this.#bytesMax && this.#all.length > 0) this.#dropOldest()
    const chain = this.#chainOf(id)
    const next = undefined
    const kept = {
      chain,
      partition,
      offset,
      timestampMs,
      value,
      headers,
      sizeBytes,
      arrivedMs,
      next,
    }
    this.#all.push(kept)
    if (chain.last === undefined) chain.first = kept
    else chain.last.next = kept
    chain.last = kept
    for (const follower of chain.followers ?? []) {
      follower.next ??= kept
      follower.wake()
    }
    return sizeBytes
  }

  dropBefore(arrivedMs: number): void {
    while ((this.#all.peek()?.arrivedMs ?? Infinity) < arrivedMs) this.#dropOldest()
  }

  /** Yields the records of a key in the order of their arrival. */
  *of(id: string): Generator<Kept, void> {
    for (let kept = this.#chains.get(id)?.first; kept !== undefined; kept = kept.next) yield kept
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
    const kept = this.#all.shift()!
    const { chain } = kept
    this.#sizeBytes -= kept.sizeBytes
    chain.first = kept.next
    if (kept.next === undefined) chain.last = undefined
    // A follower that is stuck at this record must not hold the later ones in memory.
    kept.next = undefined
    for (const follower of chain.followers ?? []) if (follower.next === kept) follower.next = 'lost'
    this.#forgetIfUnused(chain)
  }

  #forgetIfUnused({ id, first, followers }: Chain): void {
    if (first === undefined && followers === undefined) this.#chains.delete(id)
  }
}

function newChain(id: string): Chain {
  return { id, first: undefined, last: undefined, followers: undefined }
}

/** Returns the record as it was fetched, but without its key. */
export function fetchedOf(topic: string, kept: Kept): ConsumedRecord {
  const { partition, offset, timestampMs } = kept
  const bytes = (text: string | null) => (text === null ? null : bytesOf(text))
  const headers = kept.headers.map(([key, text]) => ({ key, value: bytes(text) }))
  return { topic, partition, offset, timestampMs, key: null, value: bytes(kept.value), headers }
}
