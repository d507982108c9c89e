/* The messages exchanged with the load generator process (load.ts). */
import type { Codec } from '../../../base/wire/batch/compression.ts'

export interface LoadJob {
  /** `consume` reads all partitions in each request. */
  kind: 'produce' | 'consume'
  port: number
  /** Enables TLS, with the CA certificate in this file. */
  authority?: string
  topic: string
  partitions: number
  connections: number
  inFlight: number
  /** Duration of the measurement. With `isOnce`, this is an upper limit. */
  seconds: number
  warmSeconds: number
  recordCount: number
  valueBytes: number
  /** Send JSON documents of about 200 bytes instead of values of `valueBytes`. */
  isJson?: boolean
  codec: Codec
  /** LZ4 with franz-go's blocks of 4 MB, instead of the 64 KB of Java and librdkafka. */
  isOneBlock?: boolean
  acks: number
  /** The per-partition fetch size for `consume`. */
  partitionBytes: number
  /** The offset range to read or write in each partition. With `isOnce`, stop at its end. */
  fromOffset: number
  toOffset: number
  isOnce: boolean
}

export const LOAD: Omit<LoadJob, 'port' | 'topic' | 'seconds' | 'warmSeconds'> = {
  kind: 'produce',
  partitions: 1,
  connections: 1,
  inFlight: 5,
  recordCount: 1,
  valueBytes: 100,
  codec: 'none',
  acks: 1,
  partitionBytes: 0,
  fromOffset: 0,
  toOffset: 0,
  isOnce: false,
}

/** Batches of 64 KB, with a connection for each of six partitions. */
export const LARGE_BATCHES = { recordCount: 64, valueBytes: 1000, partitions: 6, connections: 6 }

export interface LoadResult {
  requests: number
  bytes: number
  seconds: number
  p50Ms: number
  p99Ms: number
  p999Ms: number
  error: string | undefined
}
