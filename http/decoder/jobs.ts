/** The messages between a node and its decoder process. */

import type { LogRecord } from '../../base/wire/batch/records.ts'
import type { Analysis } from '../../kafka/registry/analysis-types.ts'
import type { AbortedTransaction } from '../../libraries/client/aborted-batches.ts'
import type { Part } from '../../libraries/schemas/framing.ts'
import type { Decoder, TopicRecord } from '../api/records.ts'

/** The node's event loop handles each result in one piece. It is also the size of a slice. */
export const RESULT_BYTES_MAX = 1024 * 1024

/** Where schemas come from. */
export interface SchemaSources {
  readonly directory: string | null
  /** The account for which registered schemas are cached, or null if there is no registry. */
  readonly registryScope: string | null
}

export type SchemaJob = { readonly sources: SchemaSources } & (
  | { readonly analysis: Analysis }
  | Encoding
  | Templating
)

/** Encodes JSON with a topic's schema. The result is null if there is none. */
export interface Encoding {
  readonly topic: string
  readonly part: Part
  readonly json: string
}

/** Builds templates for a topic's schema, and for the subjects that are named after a record. */
export interface Templating {
  readonly topic: string
  readonly templates: Readonly<Record<Part, readonly string[]>>
}

/** The process reads the registry through its node, which knows the user of the job. */
export interface RegistryRequest {
  readonly registryPath: string
}

export type RegistryReply =
  | { readonly registryBody: unknown }
  | { readonly registryError: readonly [code: number, message: string] }

/** The batches of one Fetch response. The last one may be incomplete. */
export interface Fetched {
  readonly bytes: Buffer
  readonly aborted: readonly AbortedTransaction[]
}

/** How records are selected and presented. */
export interface View {
  readonly topic: string
  readonly filter: string
  /** Whether `filter` is plain text instead of an expression. */
  readonly isText?: boolean
  /** Whether the subjects of the topic's keys are named after records. */
  readonly hasRecordKeys?: boolean
  readonly keyDecoder: Decoder
  readonly valueDecoder: Decoder
  readonly times?: 'stored' | 'iso' | undefined
  /**
   * `list` truncates, `full` adds the original bytes, and `raw` has only those. `line` is a line of
   * an export, and `line-size` only its size.
   */
  readonly form: 'list' | 'full' | 'raw' | 'line' | 'line-size'
  /** In the form `full`, a larger payload is truncated as in a list. */
  readonly payloadBytesMax?: number | undefined
}

export interface Job extends View {
  readonly sources: SchemaSources
  readonly partition: number
  /** Consecutive responses that together cover the offsets from `fromOffset` to `toOffset`. */
  readonly fetched: readonly Fetched[]
  readonly fromOffset: number
  /** Exclusive. */
  readonly toOffset: number
  readonly isBackward: boolean
  readonly matchesMax: number
  /** Asks for a part of the JSON of one record. The process keeps the last JSON under its key. */
  readonly slice?: { readonly key: string; readonly fromBytes: number }
}

export interface Match {
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  /** The exact size of the JSON, or else the approximate size in memory. */
  readonly sizeBytes: number
  /** Set if the form is `full`, unless it is so large that it must be read in slices. */
  readonly json?: string
  /** Likewise, if the form is `line`. */
  readonly line?: Buffer | undefined
  /** Set if the form is `list`. */
  readonly shown?: TopicRecord
  /** Set if the form is `raw`. */
  readonly raw?: LogRecord
  /** How much its job had scanned before this record. */
  readonly scannedBefore: Scanned
}

export interface Scanned {
  readonly scannedRecords: number
  readonly scannedBytes: number
}

/** See `packed-matches.ts`. */
export interface PackedMatches {
  readonly numbers: Float64Array
  readonly lines: Buffer
}

export interface JobResult extends Scanned {
  /** In the order of the scan. */
  readonly matches: readonly Match[]
  /** Takes the place of `matches` in the forms `line` and `line-size`. */
  readonly packed?: PackedMatches | undefined
  /** The boundary between the scanned offsets and the rest. A job may stop before its end. */
  readonly reachedOffset: number
  /** The timestamp of the last scanned record, or undefined if there was none. */
  readonly reachedTimestampMs: number | undefined
  /** The records that the filter could not examine, in the order of the scan. */
  readonly unexaminedOffsets: readonly number[]
  /** Why the first of them could not be examined. */
  readonly unexaminedReason?: string | undefined
  readonly slice?: { readonly bytes: Buffer; readonly totalBytes: number }
}

export interface JobFailure {
  readonly code:
    | 'INVALID_FILTER'
    | 'CORRUPT_MESSAGE'
    | 'RECORD_TOO_LARGE'
    | 'SCHEMA_UNAVAILABLE'
    | 'INVALID_RECORD'
  readonly message: string
  readonly column?: number
}

export type JobReply<R = JobResult> = { readonly result: R } | { readonly failure: JobFailure }
