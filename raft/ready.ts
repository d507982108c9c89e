/** The effects that the core requests. The caller reports the completion of each to the core. */
import type { Entry, Message, SnapshotMessage } from './messages.ts'
import type { ReadResult } from './state.ts'
import type { Snapshot, Vote } from './storage.ts'

export interface Ready {
  /** The term and vote to persist. Call `voteSaved` when they are durable. */
  readonly vote: Vote | undefined
  /** A truncation to perform before any other write to the log. Call `truncated` afterwards. */
  readonly truncateTo: number | undefined
  /** Entries to append. Call `written` or `refused`, then `synced` when they are durable. */
  readonly entries: readonly Entry[]
  /** Messages to send. The state that they acknowledge is already durable. */
  readonly messages: readonly Message[]
  /** A snapshot chunk to store. Call `received` afterwards. */
  readonly incoming: SnapshotMessage | undefined
  /** A fully received snapshot to verify and install. Call `installed` afterwards. */
  readonly install: Snapshot | undefined
  readonly reads: readonly ReadResult[]
  /** Nodes that another member reports as dead, which the caller should verify. */
  readonly suspects: readonly number[]
  /** Nodes that have lost acknowledged entries. The leader replicates those entries again. */
  readonly losses: readonly number[]
}

export function isEmpty(ready: Ready): boolean {
  return (
    ready.vote === undefined &&
    ready.truncateTo === undefined &&
    ready.entries.length === 0 &&
    ready.messages.length === 0 &&
    ready.incoming === undefined &&
    ready.install === undefined &&
    ready.reads.length === 0 &&
    ready.suspects.length === 0 &&
    ready.losses.length === 0
  )
}
