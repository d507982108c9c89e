/** The interfaces between an operator and the task that runs it. */
import type { ProducerRecord } from '../../kafka/client/producer.ts'
import type { CommittedStore, Kept } from '../state/committed-store.ts'
import type { Change } from './cells.ts'
import type { Node, Store } from './graph.ts'
import type { UndoLog } from './undo.ts'

/** A newly opened store: its committed state and the entries that must be in memory. */
export interface LoadedStore {
  readonly committed: CommittedStore
  /** The entries of windows that are still open. */
  readonly entries: readonly (readonly [key: string, kept: Kept])[]
  /** The operator's stream time (the highest timestamp seen), or -1 if there is none yet. */
  readonly timeMs: number
}

/** The state of a stateful operator in one task. */
export interface Keeper {
  /**
   * Returns the changes since the last call, and forwards updates that were held for the commit.
   */
  take(): readonly Change[]
  /** Called when the changes from the last `take` have been committed. */
  onCommitted(): void
  /** Returns the value for a key, or undefined if there is none. */
  find(key: unknown): unknown
  /** Advances stream time while the input is idle, which may close windows. */
  pass?(toMs: number): void
}

export type DropReason = 'null_key' | 'null_value' | 'late' | 'skipped'

export interface TaskContext {
  /** The number of the input partition that this task processes. */
  readonly partition: number
  readonly undo: UndoLog
  readonly isEager: boolean
  /** Produces a record as part of the next commit. */
  send(topic: string, record: ProducerRecord): void
  load(store: Store): LoadedStore
  /** Registers an operator's state. Called once, while the operator opens. */
  keep(node: Node, keeper: Keeper): void
  keeperOf(node: Node): Keeper
  /** Counts a record that an operator drops. */
  drop(node: Node, reason: DropReason): void
}
