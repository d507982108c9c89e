/**
 * Decides which partition of a replication stream sends next, without any I/O or clock. Partitions
 * take turns round-robin within a lane, and the lanes are served in this order:
 *
 * - `light`: like `live`, but with so few bytes that it passes the partitions that wait there.
 * - `live`: the follower is in the ISR, so producers may be waiting.
 * - `behind`: the backlog is small, or not known yet.
 * - `cold`: the backlog is small, but had to wait for the stream's one disk read.
 * - `far`: the backlog takes more than one turn.
 */
import { BoundedQueue } from '../../base/queue.ts'

export const CATCH_UP_LANES = ['behind', 'cold', 'far'] as const
export type Lane = 'light' | 'live' | (typeof CATCH_UP_LANES)[number]

export const isLiveLane = (lane: Lane): boolean => lane === 'live' || lane === 'light'

/** The length of a turn in `far`. Long turns save seeks here and fsyncs on the follower. */
const FAR_SHARE_BYTES = 8 * 1024 * 1024

export interface Scheduled {
  /** The lane in which the partition waits. An entry in any other lane is stale. */
  lane: Lane | undefined
  /** The bytes that remained to be sent after the last lookup or disk read. */
  backlogBytes: number
  readonly isLive: boolean
  readonly isOver: boolean
}

export class SendScheduler<T extends Scheduled> {
  readonly #lanes: Readonly<Record<Lane, BoundedQueue<T>>>
  readonly #farFromBytes: number
  #isReading = false
  /** The bytes read from the disk since the turn last passed to the next partition. */
  #turnBytes = 0

  constructor(sizeDivisor: number) {
    // A partition is queued only once, so the lanes need no limit of their own.
    const queue = () => new BoundedQueue<T>(Number.MAX_SAFE_INTEGER)
    this.#lanes = { light: queue(), live: queue(), behind: queue(), cold: queue(), far: queue() }
    this.#farFromBytes = FAR_SHARE_BYTES / sizeDivisor
  }

  length(lane: Lane): number {
    return this.#lanes[lane].length
  }

  get catchUpCount(): number {
    return this.#lanes.behind.length + this.#lanes.cold.length + this.#lanes.far.length
  }

  /** Queues a partition, or promotes it to `live`. Returns undefined if it keeps its place. */
  add(one: T, isLight = false): Lane | undefined {
    if (one.lane !== undefined && (isLiveLane(one.lane) || !one.isLive)) return undefined
    this.put(one, isLight ? 'light' : this.#laneFor(one))
    return one.lane
  }

  put(one: T, lane: Lane): void {
    one.lane = lane
    this.#lanes[lane].push(one)
  }

  /** Removes the first entry of a lane. Returns undefined if it is stale or has ended. */
  take(lane: Lane): T | undefined {
    const one = this.#lanes[lane].shift()
    if (one?.lane !== lane) return undefined
    one.lane = undefined
    return one.isOver ? undefined : one
  }

  /** Requeues a partition, and returns true, if its backlog has turned out to be large. */
  demoteIfFar(one: T, from: Lane): boolean {
    const isFar = from === 'behind' && this.#laneFor(one) === 'far'
    if (isFar) this.put(one, 'far')
    return isFar
  }

  waitsForDisk(lane: Lane): boolean {
    return this.#isReading && (lane === 'cold' || lane === 'far')
  }

  /** Grants the disk read. If one is in flight, requeues the partition and returns false. */
  beginRead(one: T, from: Lane): boolean {
    const isFree = !this.#isReading
    if (!isFree) this.put(one, from === 'behind' ? 'cold' : from)
    this.#isReading = true
    return isFree
  }

  endRead(): void {
    this.#isReading = false
  }

  /** Counts a disk read. Returns true if the partition is now first in `far`, to read on. */
  keepsTurn(one: T, readBytes: number): boolean {
    this.#turnBytes += readBytes
    one.backlogBytes -= readBytes
    if (readBytes === 0 || this.#laneFor(one) !== 'far' || this.#turnBytes >= FAR_SHARE_BYTES) {
      this.#turnBytes = 0
      return false
    }
    one.lane = 'far'
    return this.#lanes.far.unshift(one)
  }

  #laneFor({ isLive, backlogBytes }: T): Lane {
    if (isLive) return 'live'
    return backlogBytes > this.#farFromBytes ? 'far' : 'behind'
  }
}
