/**
 * An encoded record for the producer. The stream operators and their published types refer to it,
 * and through `producer.ts` they would include the whole protocol.
 */

import type { NewValue } from '../../base/wire/batch/new-value.ts'

export interface ProducerRecord<Value extends NewValue = Uint8Array> {
  readonly key?: Uint8Array | null
  readonly value: Value | null
  readonly headers?: readonly { key: string; value: Uint8Array | null }[]
  /** If omitted, the partition is chosen by key, or round-robin for records without a key. */
  readonly partition?: number | undefined
  readonly timestampMs?: number | undefined
}

/** A record whose value need not have a buffer of its own. */
export type OutgoingRecord = ProducerRecord<NewValue>

/** Returns the total length of a record's key, value and headers. */
export function sizeOf({ key, value, headers }: OutgoingRecord): number {
  let sizeBytes = (key?.length ?? 0) + (value?.length ?? 0)
  if (headers === undefined || headers.length === 0) return sizeBytes
  for (const header of headers) sizeBytes += header.key.length + (header.value?.length ?? 0)
  return sizeBytes
}
