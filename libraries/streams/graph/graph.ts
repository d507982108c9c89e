/**
 * The topology: the declared operators, their connections, and how each is opened in a task. A task
 * runs one partition of a sub-topology, which is a set of directly connected operators.
 */

import type { RecordHeader } from '../../../base/wire/batch/records.ts'
import type { ProducerRecord } from '../../client/producer-record.ts'
import type { Codec } from '../../client/topics/codec.ts'
import type { Topic } from '../../client/topics/topic.ts'
import type { Output } from '../partition.ts'
import type { CommittedStore, StoredValue } from '../state/committed-store.ts'
import type { SortedKeys } from '../state/sorted-keys.ts'
import type { KeyCodecCheck } from '../stores/key-codec-check.ts'
import type { Probe, RowSample } from '../stores/row-sample.ts'
import type { Spellings } from '../stores/spellings.ts'
import type { Store } from '../stores/store.ts'
import type { Change } from '../stores/store-cache.ts'
import type { UndoLog } from '../stores/undo.ts'
import type { EventMs, Moment, Stamp } from '../time/stamp.ts'
import type { CallContext, CallPolicy } from './call.ts'

/**
 * Passes a record to an operator synchronously. A result that time has caused has an `id`, which
 * orders it among the results that its operator has at the same time.
 */
export type Forward = (key: unknown, value: unknown, timestampMs: EventMs, id?: string) => void

/** An output of a node: 'results', 'final' or 'late' for windows, or a branch name for `split`. */
export interface Edge {
  readonly node: Node
  readonly port: string
  /** Streams of the same output receive its records in the order in which they were created. */
  readonly serial?: number
  /** Whether the output has the updates of a table. */
  readonly isUpdates?: boolean
  /** Whether the program has asked for only the last update of each commit. */
  readonly isPerCommit?: boolean
  /** The codecs of the records, where they are known. */
  readonly key?: Codec<unknown> | undefined
  readonly value?: Codec<unknown> | undefined
}

/** Returns the downstream receiver of an output, or undefined if the output is unused. */
export type Outputs = (port: string) => Forward | undefined

export interface Node {
  /** The operator's name in the DSL, such as 'filter'. */
  readonly kind: string
  /** The name of the node's store, or of the topic that it reads or writes. */
  readonly name?: string
  readonly inputs: readonly Edge[]
  /** The tables that the node joins against. */
  readonly reads?: readonly Node[]
  /** The table, which can be global, in which the records of a stream look up their rows. */
  readonly lookedUp?: Node
  /** For a table's `filter` or `map`, returns its row for one of its input, or undefined. */
  readonly derive?: (value: unknown, key: unknown) => unknown
  readonly source?: Source
  readonly store?: Store
  /** The topic that the node writes to. */
  readonly sink?: Sink
  /** The topics that a handler is declared to send to. */
  readonly sendsTo?: readonly string[]
  /** Set if the operator calls a user function asynchronously. */
  readonly calls?: CallPolicy
  /** Set if the operator has windows or timers. Its keeper then has `dueMs` and `pass`. */
  readonly timing?: Timing
  /** Whether a failure downstream is blamed on the operator's result, and not on its input. */
  readonly isIsolated?: boolean
  /**
   * Set if the operator needs every row of the tables that feed it, also those from before it was
   * added. The topic exists once the operator has been part of a release.
   */
  readonly follows?: { readonly name: string; readonly topic: string }
  /** The functions that the operator applies to the rows of the table that is its first input. */
  readonly probes?: readonly Probe[]
  /**
   * Returns how many windows an output adds to the keys, without moving them to other partitions.
   */
  readonly windowsInKeys?: (port: string) => number
  /**
   * Set if other state is wrong without the entries of the store, so a release must not drop them.
   */
  readonly holdsWork?: HeldWork
  /** Whether the operator only tells null from other values, unless its output 'late' is used. */
  readonly ignoresValues?: boolean
  /** Set if the node only owns a store for a later lane. */
  readonly pending?: Pending
  /** Instantiates the operator in a task and returns the function that receives its input. */
  open(task: TaskContext, out: Outputs): Forward
}

export interface HeldWork {
  /** Tells the user how to make the change that would drop the entries. */
  readonly remedy: string
  /** The name of the operator that follows a table, without which the entries do not matter. */
  readonly follower?: string
}

/** What a store of kind 'pending' holds for a later lane. */
export interface Pending {
  readonly lane: number
  /** The output whose records wait, or else the table whose earlier rows are kept. */
  readonly edge?: Edge
  readonly table?: Node
}

export interface Timing {
  /** The disorder that the operator is declared to accept, if it has windows. */
  readonly graceMs?: number
  /**
   * The outputs on which passing time causes results. Each has a function that takes the operator's
   * event time, and returns the lowest timestamp that the results still to come can have.
   */
  readonly outputs: Readonly<Record<string, (eventMs: EventMs) => EventMs>>
  /** An output on which a record's result can also pass an earlier one that waits for time. */
  readonly mixedPort?: string
}

/** What a function can learn about a record besides its key and value. */
export interface RecordInfo {
  readonly timestampMs: number
  readonly headers: readonly RecordHeader[]
}

export interface Source {
  readonly topic: Topic<unknown, unknown>
  /** Whether this is an internal repartition topic, written by `keyBy`. */
  readonly isOwn: boolean
  /** Whether its writer sends each record to the partition that already has its key. */
  readonly isAddressed?: true
  /** The dead-letter topic. If undefined, a record that fails stops the application. */
  readonly dead: string | undefined
  /**
   * A timestamp that is further ahead of the wall clock than this is treated as invalid. If it is
   * undefined, there is a limit only if the records reach windows or timers.
   */
  readonly maxAheadMs: number | undefined
  /** Returns a record's event time. If undefined, that is the record's timestamp. */
  readonly time: ((value: unknown, key: unknown, record: RecordInfo) => number) | undefined
  /** After this long without a record, time follows the wall clock. Undefined means never. */
  readonly idleMs: number | undefined
  /** How long a partition without records holds time back. Undefined means the default. */
  readonly quietMs: number | undefined
  readonly isStrict: boolean | undefined
  /** For a table, whether a key's oldest row also applies to earlier times. */
  readonly isBackdated?: boolean | undefined
  /** Where to begin in a partition for which no offset has been committed. */
  readonly startAt: 'earliest' | 'latest' | number | undefined
  readonly partitioner: 'java' | 'librdkafka' | 'kafkajs-legacy' | 'any' | undefined
  /** The `each` handler that this source feeds with undecoded records, if any. */
  readonly handler?: string
}

export interface Sink {
  readonly topic: string
  readonly isOwn: boolean
  /** Whether a function computes the keys. */
  readonly hasNewKeys?: boolean
}

/** A newly opened store: its committed state and the indexes of its keys. */
export interface LoadedStore {
  readonly committed: CommittedStore
  /** Absent for a store without windows. */
  readonly windows?: LoadedWindows
  /** The index keys of the entries that are looked up by a range, or by when they are due. */
  readonly index?: SortedKeys
  /**
   * The rows of a table, for the operators that have been added to it. The task empties the list.
   */
  readonly backfill?: Backfill
  /** The rows that the changelog of a table lacks. The task writes them and empties the list. */
  readonly seed?: Omit<Change, 'key' | 'value'>[]
  /** For a handler's store, present if some of the handler's keys are in another encoding. */
  readonly spellings?: Spellings
  /** The rows that a recreated topic lacks. The task deletes them and empties the list. */
  readonly staleRows?: (readonly [key: string, timestampMs: number])[]
  /** For a table that has yet to be read to its end for the first time, its keys at that end. */
  readonly lastKeys?: CommittedStore
  /** For a table, a sample of its rows for each function that other state depends on. */
  readonly samples?: readonly RowSample[]
  readonly keyCheck?: KeyCodecCheck | undefined
  /** The range of the numbers in values that may be rounded integers, if there are any. */
  readonly rounded?: readonly number[]
}

/** The persisted state of a clock. */
export interface ClockState {
  /** The stream time, or -1 if there is none yet. */
  readonly timeMs: number
  readonly closedMs: number
  /** The results of all store keys before this one have been emitted. */
  readonly emittedTo: string
  /** The highest timestamp of any record, which can be ahead of stream time. */
  readonly latestMs: number
  /** For a join buffer, the time before which no record is needed any more. */
  readonly keptFromMs?: number
  /** For a join buffer, the sequence number of its next block. */
  readonly nextSequence?: number | undefined
}

/** What a windowed operator needs from its store when it opens. */
export interface LoadedWindows {
  readonly clock: ClockState
  /** The store keys of the windows whose results have not been emitted. */
  readonly due: SortedKeys
  /** The highest time at the beginning of a store key, or -1 if the store is empty. */
  readonly newestMs: number
}

export interface Backfill {
  readonly rows: (readonly [key: string, kept: StoredValue])[]
  /** Each operator, with the record that notes that it has received the rows. */
  readonly takers: readonly { readonly node: Node; readonly note: Output }[]
}

/** A row of a table. Its value is undefined if the key has none. */
export interface Row {
  readonly value: unknown
  readonly timestampMs: EventMs
}

/** The state of a stateful operator in one task. */
export interface Keeper {
  /**
   * Returns the changes since the last call, and forwards updates that were held for the commit.
   */
  take(): readonly Change[]
  /** An estimate of the memory that the work since the last `take` needs until it is committed. */
  readonly uncommittedBytes?: number
  /** Called when the changes from the last `take` have been committed. */
  onCommitted(): void
  /** Returns the current row of a table. */
  row?(key: unknown): Row
  /**
   * Returns the event time at which the next result is due. This is called for every record, so if
   * that time is after `byMs`, any later time will do.
   */
  dueMs?(byMs: EventMs): EventMs
  /**
   * Advances the operator's event time, and emits a limited number of the results that are due.
   * `toMs` may be lower than the operator's time. Records can be ahead of that time, so the
   * operator must persist it with its changes, and must not infer it from the timestamps of its
   * entries.
   */
  pass?(toMs: EventMs): void
}

export type DropReason = 'null_key' | 'null_value' | 'late' | 'skipped' | 'unmatched'

export interface TaskContext {
  /** The number of the input partition that this task processes. */
  readonly partition: number
  readonly undo: UndoLog
  readonly isEager: boolean
  /**
   * Returns the operator's event time at the current step, or -1 if it is unknown. `pass` may not
   * have reached that time yet, because it also waits for partitions without records.
   */
  eventMs(): EventMs
  /** Returns the event time that the operator is going to reach without more input. */
  horizonMs(): EventMs
  /** Whether the timestamp of a row comes from an outlier, so that no result may take it on. */
  isOutlier(timestampMs: EventMs): boolean
  /** Returns the moment at which the operator reaches an event time. */
  momentOf(dueMs: EventMs): Moment
  /** Stamps a record that a handler sends, if the application reads its topic. */
  stamped(topic: string, record: ProducerRecord, cause: Moment): ProducerRecord
  /** Produces a record as part of the next commit. */
  send(topic: string, record: ProducerRecord): void
  readonly calls: CallContext
  /** Returns the headers of the current record. Results that time or a commit causes have none. */
  headers(): readonly RecordHeader[]
  /** Returns the encoded value of the current record, if the step began with an input record. */
  valueBytes(): Buffer | null | undefined
  /** Returns the function with which a lookup finds its record's row, or waits for it. */
  finder(waitMs: number | undefined): (key: unknown, timestampMs: EventMs) => unknown
  load(store: Store): LoadedStore
  /** Registers the operator's state while it opens, or that of a node whose store it operates. */
  keep(keeper: Keeper, owner?: Node): void
  /** Returns a row as of a stamp, by default that of the current step. */
  rowOf(table: Node, key: unknown, at?: Stamp): Row
  /** Set if a table must report each row before it changes, with the new timestamp and value. */
  readonly beforeChange: ((key: unknown, row: Row, ms: EventMs, next: unknown) => void) | undefined
  /** If the current step is dead-lettered, runs these as steps until one of them succeeds. */
  ifFailed(...recoveries: (() => void)[]): void
  /** Counts a record that the operator drops. */
  drop(reason: DropReason): void
}

/** A sub-topology: connected operators whose inputs must be processed by the same instance. */
export interface Part {
  /** The nodes in declaration order, so upstream nodes come first. */
  readonly nodes: readonly Node[]
  readonly sources: readonly Node[]
  readonly stores: readonly Node[]
}

/** Returns the topics that a sub-topology reads, in declaration order. */
export function topicsOf({ sources }: Part): string[] {
  return [...new Set(sources.map(({ source }) => source!.topic.name))]
}

/** Creates a node that receives no records, and only owns a store that other operators use. */
export function storeNode(kind: string, store: Store): Node {
  return { kind, name: store.name, inputs: [], store, open: () => () => {} }
}
