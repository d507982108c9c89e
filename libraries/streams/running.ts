/** The options and the result of starting an application. */
import type { LibraryOptions } from '../client/options/connection-options.ts'
import type { Duration } from '../client/options/duration.ts'
import type { AllStoresOf, StoresOf } from './tasks/queries.ts'

/** Options for `App.start`. */
export interface StartOptions extends LibraryOptions {
  /**
   * The processing guarantee. With 'at-least-once', results may be written again after a crash.
   * Default: 'exactly-once'.
   */
  readonly guarantee?: 'exactly-once' | 'at-least-once' | undefined
  /** The commit interval, which determines how often results are written. Default: 100 ms. */
  readonly commitEvery?: Duration | undefined
  /**
   * How long an instance may miss heartbeats before its partitions are reassigned. Default: 10 s.
   */
  readonly sessionTimeout?: Duration | undefined
  /**
   * The root directory for local state stores, which several applications can share. Default:
   * `~/.cache/odradek/streams`.
   */
  readonly state?: string | undefined
  /**
   * Reads the input only up to the time that the application has already reached, and closes once
   * the repartition topics are empty. A new version can then remove them.
   */
  readonly drain?: boolean | undefined
  /**
   * The names of operators that continue with their state as it is, although it may not fit this
   * version. For example, an operator that is added to a stream then begins with the next record.
   */
  readonly accept?: readonly string[] | undefined
}

export interface AppHealth {
  /** True if the status is 'running'. */
  readonly isReady: boolean
  readonly status: 'running' | 'disconnected' | 'closed' | 'failed'
  /** Explains the status, and names the remedy. */
  readonly reason?: string
}

/** A running instance of an application. */
export interface Running<R = unknown> {
  /** Interactive queries on the tables that the `build` function returned. */
  readonly stores: StoresOf<R>
  /**
   * Works like `stores`, but covers the partitions of all instances, and has no `watch`. This
   * instance keeps a copy of each other partition that it is asked for.
   */
  readonly allStores: AllStoresOf<R>
  /** Returns the application's metrics in the Prometheus text format. */
  metrics(): Promise<string>
  /** Returns the state of this instance, without sending a request. */
  health(): AppHealth
  /** Resolves when the application is closed, and rejects if it stops because of an error. */
  readonly finished: Promise<void>
  /** Commits finished work and leaves the group, so that its partitions are reassigned promptly. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}
