/** What the parts of a running application share. `Run` provides it. */
import type { Disk } from '../../../base/disk.ts'
import type { KvStores } from '../../../base/kv.ts'
import type { Random } from '../../../base/random.ts'
import type { Cluster } from '../../client/cluster.ts'
import type { KeepAlive, KeepAliveOptions } from '../../client/keep-alive/keep-alive.ts'
import type { Log } from '../../client/observe/log.ts'
import type { Tracer } from '../../client/observe/tracing.ts'
import type { Definition } from '../graph/definition.ts'
import type { Checkpoints } from '../release/checkpoints.ts'
import type { StoredTopology } from '../release/stored-topology.ts'
import type { Tasks } from '../tasks/task-manager.ts'
import type { ClusterTopics } from '../topics/cluster-topics.ts'
import type { AppMetrics } from './metrics.ts'

export interface RunOptions {
  readonly guarantee: 'exactly-once' | 'at-least-once'
  readonly commitEveryMs: number
  readonly sessionTimeoutMs: number
  readonly log: Log
  readonly tracer?: Tracer | undefined
  readonly disk: StateDisk
  /** See `StartOptions.drain`. */
  readonly isDraining?: boolean
  /** Absent in simulations, where the event loop never blocks. */
  readonly keepAlive?: (options: KeepAliveOptions) => KeepAlive
}

/** The location of local state. See `StateDirectories` for the directory layout. */
export interface StateDisk {
  readonly disk: Disk
  readonly kv: KvStores
  readonly random: Random
  readonly root: string
  /** The host name. */
  readonly host: string
  /** Replaces the default limit on the memory of the sort buffers. */
  readonly sortBytes?: number | undefined
}

/** How long a broker outage lasts before it is logged, and before the application fails. */
export const QUIET_MS = 5000
export const OUTAGE_MS_MAX = 300_000

/** The phases follow in this order, but an application can close or fail in any of them. */
export type Phase =
  /** `starting` begins once the topics are prepared. If `start` throws, its caller calls `end`. */
  | { readonly name: 'created' | 'starting' | 'running' }
  /** The last two are final. They start no new work, but may still commit what has finished. */
  | { readonly name: 'closed' }
  | { readonly name: 'failed'; readonly reason: string }

export interface RunContext {
  readonly cluster: Cluster
  readonly app: Definition
  readonly options: RunOptions
  readonly tasks: Tasks
  readonly topics: ClusterTopics
  readonly topology: StoredTopology
  readonly checkpoints: Checkpoints
  readonly stats: AppMetrics
  readonly phase: Phase
  readonly isClosed: boolean
  /** Retries an operation until it succeeds or the brokers have been unreachable for minutes. */
  withRetries<T>(attempt: () => Promise<T>): Promise<T>
  /** Stops the application because of an unrecoverable error. */
  fail(error: unknown): Promise<void>
}
