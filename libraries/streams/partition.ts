/** Partitions, positions in them and output records. */
import type { ProducerRecord } from '../client/producer-record.ts'
import type { MigrationNotes } from './migrations/notes.ts'
import type { Highest } from './time/feed.ts'
import type { ProgressMs, Stamp } from './time/stamp.ts'

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

/** A record's place in the sorted order of a partition. The offset orders equal stamps. */
export interface Rank extends Stamp {
  readonly offset: number
}

/**
 * The records after the committed offset that have already been processed: those before `toOffset`
 * that do not rank after `last`.
 */
export interface Processed {
  readonly toOffset: number
  readonly last: Rank
  /** Set if the records of a millisecond were processed in the order of their offsets. */
  readonly hasNoTie?: true
}

/** The number of rows in a `RowSample`, and the checksums of these rows and of their results. */
export type SampleNote = readonly [count: number, rows: number, results: number]

/** The checksums of the property names of a JSON key: sorted, and in the key's own order. */
export type PropertyOrder = readonly [set: number, order: number]

/** The checksum of each default in the schema of a store's keys, by the path of its field. */
export type KeyDefaults = Readonly<Record<string, number>>

/** The fields of a `TableGap`. */
export type GapNote = readonly [
  firstEnd: number,
  fromMs: number,
  toMs: number,
  toOffset: number,
  writtenMs?: number,
]

/** The findings of the check of a topic's keys. */
export interface KeyNotes {
  /** The partitioner that the program declared at the time. */
  readonly declared?: string | undefined
  /** The partitioner that some key in the state does not follow. Only stored notes have it. */
  readonly misplacedBy?: string
  readonly orders?: readonly PropertyOrder[]
}

/** What an instance records with an offset, beyond the times and the processed records. */
export interface Notes extends MigrationNotes {
  /** The name of the table whose changelog has the topic's rows as of the offset. */
  readonly loggedAs?: string | undefined
  /** For a table that is looked up, the rows that compaction removed before they were read. */
  readonly gap?: GapNote | undefined
  /** The operators that releases have added to tables, and that the committer's program has. */
  readonly followers?: readonly string[] | undefined
  /** The samples of the tables that are restored with this partition, by operator name. */
  readonly samples?: Readonly<Record<string, SampleNote>> | undefined
  /** The task's encoded reports for the input topics that it writes to, one for each lane. */
  readonly reports?: string | undefined
  /** While the partition's next record waits, the time of a later record that it already has. */
  readonly ahead?: Highest | undefined
  readonly keys?: KeyNotes | undefined
  /** The defaults in the keys of the stores that are restored with this partition, by name. */
  readonly keyDefaults?: Readonly<Record<string, KeyDefaults>> | undefined
  /** Tells admin clients that the topic must not gain partitions. */
  readonly isPinned?: true | undefined
  /** Set until the lookups have passed the rows that a table had at the first start. */
  readonly isFirstBacklog?: true | undefined
  /** See `TimestampLag.isBehind`. */
  readonly hasOldTimestamps?: true | undefined
}

export interface Position extends TopicPartition, Notes {
  readonly offset: number
  /** The time that the partition has reached at the offset. */
  readonly timeMs?: number
  /** The highest timestamp among the records before the offset. */
  readonly reachedMs?: ProgressMs
  /** Set if a sort buffer has delivered records after the offset. */
  readonly processed?: Processed
  /**
   * For a table that takes its time from values, how long after its event time the last row was
   * written. A tombstone has no value, so it is assumed to have the same delay.
   */
  readonly delayMs?: number
}

/** Whether two positions of a partition have the same records behind them. */
export function isSamePosition(a: Position, b: Position): boolean {
  if (a.offset !== b.offset || a.processed?.toOffset !== b.processed?.toOffset) return false
  const one = a.processed?.last
  const other = b.processed?.last
  return one?.offset === other?.offset && one?.ms === other?.ms && one?.tie === other?.tie
}

export interface Output {
  readonly topic: string
  readonly record: ProducerRecord
  readonly isWatermark?: true
  /** Set if a commit must write the record in its given order, even if it is a tombstone. */
  readonly isOrdered?: true
}

export const keyOf = ({ topic, partition }: TopicPartition): string => `${topic}/${partition}`

/**
 * The result of a commit. Two outcomes occur during a rebalance: 'refused' means that the records
 * were written but the offsets were not, and 'postponed' means that neither was and both can be
 * retried. 'undone' means that the result is unknown and must be read from the group's offsets.
 */
export type Outcome = 'committed' | 'refused' | 'postponed' | 'undone'
