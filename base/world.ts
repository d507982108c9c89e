/**
 * All of a node's access to the outside world, injected by the composition root. `base/real`
 * provides the production implementation, and `base/sim` a deterministic one driven by a seed.
 */

import type { Clock } from './clock.ts'
import type { Disk } from './disk.ts'
import type { KvStores } from './kv.ts'
import type { Logger } from './logger.ts'
import type { Network, NetworkThreadsPort } from './network.ts'
import type { ObjectStore, StoreLocation } from './object-store.ts'
import type { Random } from './random.ts'
import type { TlsTrust } from './real/tls-trust.ts'
import type { Rpc } from './rpc.ts'
import type { Workers } from './workers.ts'

export interface World {
  readonly clock: Clock
  readonly random: Random
  readonly disk: Disk
  readonly kv: KvStores
  readonly network: Network
  readonly rpc: Rpc
  readonly logger: Logger
  /** Without them, all batches are validated on the event loop. */
  readonly workers?: Workers | undefined
  /** Absent unless the node owns its process. */
  readonly networkThreads?: NetworkThreadsPort | undefined
  /** Returns a network for connections to another cluster. Without it, `network` is used. */
  clientNetwork?(trust: TlsTrust | undefined): Network
  /** Returns a client of the object store for tiered storage. */
  openObjectStore?(location: StoreLocation): ObjectStore
  /** The HTTP client for reaching the token issuer. Absent in simulation. */
  readonly fetch?: typeof fetch
  /** Reads the issuer's keys from a `file:` URL. Absent in simulation. */
  readonly readText?: (url: URL) => Promise<string>
  /** Wraps work on a real thread, which virtual time must not outrun. Absent in production. */
  waitFor?<T>(work: Promise<T>): Promise<T>
  /** Returns the expiry time of this node's certificate, or undefined if it has none. */
  certificateEndsMs?(): number | undefined
  /** The number of failed TLS handshakes of Kafka clients, and the last of them. */
  readonly tlsFailures?: {
    readonly count: number
    readonly remote: string
    readonly reason: string
  }
  /** The CPU time that this process has used. Absent in simulation. */
  cpuTimeMs?(): number
  /** How long slow writes have blocked the event loop in total, and the file of the last one. */
  blockedWrites?(): { readonly totalMs: number; readonly path: string }
  /** Maximum number of open files and sockets; undefined if unknown or unlimited. */
  descriptorLimit?(): number | undefined
  /** The memory that long-lived objects may take. Absent in simulation. */
  readonly heapBytes?: number
  /** True while live objects nearly fill the heap. Absent unless the node owns its process. */
  isHeapFull?(): boolean
  /**
   * Fault injection: randomly true in simulation, to force a rare but valid path. Always false in
   * production.
   */
  maybe(name: string): boolean
  /**
   * Divides the sizes of caches and flow-control windows, so that the little data of a simulation
   * fills them. It is absent in production.
   */
  readonly sizeDivisor?: number | undefined
  /**
   * A hint to the garbage collector that this many bytes of new buffers are no longer referenced.
   * It does not affect behavior, and is absent in simulation.
   */
  trackAllocation?(bytes: number): void
}
