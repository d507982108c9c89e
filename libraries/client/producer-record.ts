/**
 * An encoded record for the producer. The stream operators and their published types refer to it,
 * and through `producer.ts` they would include the whole protocol.
 */

export interface ProducerRecord {
  readonly key?: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers?: readonly { key: string; value: Uint8Array | null }[]
  /** If omitted, the partition is chosen by key, or round-robin for records without a key. */
  readonly partition?: number | undefined
  readonly timestampMs?: number | undefined
}

/** Returns the total length of a record's key, value and headers. */
export function sizeOf({ key, value, headers }: ProducerRecord): number {
  let sizeBytes = (key?.length ?? 0) + (value?.length ?? 0)
  if (headers === undefined || headers.length === 0) return sizeBytes
  for (const header of headers) sizeBytes += header.key.length + (header.value?.length ?? 0)
  return sizeBytes
}
