/**
 * Tracks the outcome of each numbered record. A record should be acknowledged once and be stored
 * once. Lost and duplicated records are faults of the cluster. A record is read again when its
 * consumer is interrupted between consuming and committing.
 *
 * A record is lost if a reader has passed its acknowledged offset without seeing it.
 */
import type { RecordPosition } from '../../libraries/client/types.ts'

/** The result of reading a partition from its start. */
export interface Audit {
  readonly found: number
  readonly lost: number
  /** True if the log ends before an acknowledged offset. Only later records can prove that loss. */
  readonly isShort: boolean
}

export class Tally {
  acked = 0
  /** The number of distinct records that the group has consumed. */
  consumed = 0
  /** The number of times that the group consumed the same position again. */
  readAgain = 0
  /** The latest audit of each partition. */
  readonly audits = new Map<number, Audit>()
  /** The acknowledged records of each partition. */
  readonly #acks = new Map<number, { numbers: number[]; offsets: number[] }>()
  /** The position at which each record was first seen, and whether the group has consumed it. */
  readonly #seen: (Sighting | undefined)[] = []
  /** The records that were acknowledged, and that the group has not consumed yet. */
  readonly #missing = new Map<number, RecordPosition>()
  /** For each partition, the offset before which the group has consumed everything. */
  readonly #readTo = new Map<number, number>()
  readonly #lostInAudits = new Map<number, readonly number[]>()
  /** The positions at which a record was seen although it has another one. */
  readonly #duplicates = new Set<string>()

  get lag(): number {
    return this.#missing.size
  }

  get duplicated(): number {
    return this.#duplicates.size
  }

  /** The number of acknowledged records that the group or the latest audits have passed. */
  get lost(): number {
    const lost = new Set([...this.#lostInAudits.values()].flat())
    for (const [number, { partition, offset }] of this.#missing) {
      if (offset < (this.#readTo.get(partition) ?? 0)) lost.add(number)
    }
    return lost.size
  }

  ackedIn(partition: number): number {
    return this.#acks.get(partition)?.numbers.length ?? 0
  }

  ack(number: number, place: RecordPosition): void {
    this.acked++
    if (!this.#acks.has(place.partition))
      this.#acks.set(place.partition, { numbers: [], offsets: [] })
    const { numbers, offsets } = this.#acks.get(place.partition)!
    numbers.push(number)
    offsets.push(place.offset)
    if (this.#seen[number]?.isConsumed !== true) this.#missing.set(number, place)
  }

  /** Counts a record that the group has consumed. Records of other programs have no number. */
  read(number: number | undefined, { partition, offset }: RecordPosition): void {
    this.#readTo.set(partition, Math.max(this.#readTo.get(partition) ?? 0, offset + 1))
    if (number === undefined) return
    const first = this.#see(number, partition, offset)
    if (!first.isConsumed) this.consumed++
    else if (first.partition === partition && first.offset === offset) this.readAgain++
    first.isConsumed = true
    this.#missing.delete(number)
  }

  /** Compares all records of a partition with those that were acknowledged before the call. */
  async audit(
    partition: number,
    records: AsyncIterable<readonly [number: number | undefined, offset: number]>,
  ): Promise<void> {
    const count = this.ackedIn(partition)
    const present = new Set<number>()
    let readTo = 0
    for await (const [number, offset] of records) {
      readTo = offset + 1
      if (number === undefined) continue
      present.add(number)
      this.#see(number, partition, offset)
    }
    const { numbers = [], offsets = [] } = this.#acks.get(partition) ?? {}
    const lost: number[] = []
    let found = 0
    for (let at = 0; at < count; at++) {
      if (present.has(numbers[at]!)) found++
      else if (offsets[at]! < readTo) lost.push(numbers[at]!)
    }
    this.#lostInAudits.set(partition, lost)
    this.audits.set(partition, { found, lost: lost.length, isShort: found + lost.length < count })
  }

  #see(number: number, partition: number, offset: number): Sighting {
    const first = this.#seen[number] ?? { partition, offset, isConsumed: false }
    this.#seen[number] = first
    if (first.partition !== partition || first.offset !== offset) {
      this.#duplicates.add(`${partition}/${offset}`)
    }
    return first
  }
}

interface Sighting extends RecordPosition {
  isConsumed: boolean
}
