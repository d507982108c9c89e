/**
 * Offsets written by open transactions, which take effect when those transactions commit.
 *
 * Invariant: for each group and partition, the committed offset is the one whose record is latest
 * in the log, regardless of the order in which the transactions commit. Compaction keeps that same
 * record, so it does not change the result.
 */
import type { OpenTransaction } from '../decision.ts'
import type { OffsetCommitRecord } from './records.ts'

interface Pending {
  readonly record: OffsetCommitRecord
  readonly order: number
}

/** The offsets written by one transaction. */
interface Written {
  readonly producerEpoch: number
  readonly offsets: Map<string, Pending>
}

type OffsetKey = Pick<OffsetCommitRecord, 'group' | 'topic' | 'partition'>

/** Builds a map key. It is unambiguous because topic names cannot contain a slash. */
const keyOf = ({ group, topic, partition }: OffsetKey) => `${partition}/${topic}/${group}`

/** The heap size of a pending offset with its record and key. */
const PENDING_BYTES = 500

export class PendingOffsets {
  readonly #byProducer = new Map<number, Written>()
  /** Number of producers with a pending offset, by key. */
  readonly #counts = new Map<string, number>()
  #order = 0
  #size = 0

  get sizeBytes(): number {
    return this.#size * PENDING_BYTES
  }

  /** Returns true if the transaction has written offsets here and has not ended. */
  isOpen({ producerId, producerEpoch }: OpenTransaction): boolean {
    return this.#byProducer.get(producerId)?.producerEpoch === producerEpoch
  }

  /** Returns a string that differs whenever the producer's pending offsets differ. */
  summaryOf(producerId: number): string {
    const offsets = this.#byProducer.get(producerId)?.offsets ?? []
    return Array.from(offsets, ([key, { record }]) => `${key}=${record.value?.offset}`).join()
  }

  has(place: OffsetKey): boolean {
    return this.#counts.size > 0 && this.#counts.has(keyOf(place))
  }

  *all(): Generator<OffsetCommitRecord> {
    for (const { offsets } of this.#byProducer.values()) {
      for (const { record } of offsets.values()) yield record
    }
  }

  /** Yields a group's pending offsets. */
  *of(group: string): Generator<OffsetCommitRecord> {
    for (const record of this.all()) if (record.group === group) yield record
  }

  hasAny(group: string): boolean {
    return !(this.of(group).next().done ?? false)
  }

  replay({ producerId, producerEpoch }: OpenTransaction, record: OffsetCommitRecord): void {
    const written = this.#byProducer.getOrInsertComputed(producerId, () => ({
      producerEpoch,
      offsets: new Map(),
    }))
    const { offsets } = written
    const key = keyOf(record)
    if (!offsets.has(key)) this.#counts.set(key, (this.#counts.get(key) ?? 0) + 1)
    this.#size += offsets.has(key) ? 0 : 1
    offsets.set(key, { record, order: this.#order++ })
  }

  /** Drops pending offsets that a newer committed record supersedes. */
  outdate(place: OffsetKey, before: number = Number.POSITIVE_INFINITY): void {
    if (!this.has(place)) return
    const key = keyOf(place)
    for (const { offsets } of this.#byProducer.values()) {
      const found = offsets.get(key)
      if (found !== undefined && found.order < before) this.#remove(offsets, key)
    }
  }

  /** Ends a transaction and returns the offsets that now take effect. */
  end(producerId: number, isCommit: boolean): OffsetCommitRecord[] {
    const offsets = this.#byProducer.get(producerId)?.offsets
    if (offsets === undefined) return []
    this.#byProducer.delete(producerId)
    const committed: OffsetCommitRecord[] = []
    for (const [key, { record, order }] of offsets) {
      this.#remove(offsets, key)
      if (!isCommit) continue
      this.outdate(record, order)
      committed.push(record)
    }
    return committed
  }

  #remove(offsets: Map<string, Pending>, key: string): void {
    offsets.delete(key)
    this.#size--
    const count = this.#counts.get(key)! - 1
    if (count === 0) this.#counts.delete(key)
    else this.#counts.set(key, count)
  }
}
