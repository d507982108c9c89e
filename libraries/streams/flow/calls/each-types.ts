/** The public types of `each` handlers. */

import type { RecordHeader } from '../../../../base/wire/batch/records.ts'
import type { Duration } from '../../../client/options/duration.ts'
import type { Codec } from '../../../client/topics/codec.ts'
import type { Topic } from '../../../client/topics/topic.ts'
import type { RetryOptions } from './options.ts'

/** The state stored for the key of the current record. */
export interface State<S> {
  /** Returns a copy of the state. Changes to the copy take effect only when passed to `set`. */
  get(): S | undefined
  set(value: S): void
  delete(): void
}

/** The timer of the current key, in event time. Setting it replaces the earlier setting. */
export interface KeyTimer {
  /** When the timer is due, or undefined if it is not set. */
  readonly dueMs: number | undefined
  /** Sets the timer relative to the context's `timestampMs`. */
  in(delay: Duration): void
  at(timestampMs: number): void
  cancel(): void
}

export interface SendOptions {
  /** Default: the headers of the current record. */
  readonly headers?:
    | readonly { readonly key: string; readonly value: Uint8Array | null }[]
    | undefined
  /** Default: the context's `timestampMs`. */
  readonly timestampMs?: number | undefined
}

/** The context that `onTimer` receives. */
export interface TimerContext<K, S, O = never> {
  readonly key: K
  readonly state: State<S>
  readonly timer: KeyTimer
  /**
   * Produces a record after the handler returns, or a tombstone if the value is null. Nothing is
   * produced if the handler throws.
   */
  readonly send: <K2, V2>(
    to: Topic<K2, V2>,
    key: K2,
    value: V2 | null,
    options?: SendOptions,
  ) => void
  /**
   * Adds a value to the stream that `each` returns, with the context's key and timestamp. Nothing
   * is added if the handler throws.
   */
  readonly emit: (value: O) => void
  /** The record's event time, or the time at which the timer was due. */
  readonly timestampMs: number
  /** Aborted when another instance may have taken over the partition. */
  readonly signal: AbortSignal
}

/** The context that a handler receives along with the record's value. */
export interface RecordContext<K, S, O = never> extends TimerContext<K, S, O> {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly headers: readonly RecordHeader[]
}

export interface EachOptions<S, K = unknown, O = never> extends RetryOptions {
  /** Enables a per-key state store, whose values are encoded with this codec. */
  readonly state?: Codec<S> | undefined
  /** Enables `emit`. The values are encoded with this codec where they have to be stored. */
  readonly emits?: Codec<O> | undefined
  /**
   * The topics to which the handler sends and which the application also reads. Their readers then
   * wait for the handler. Without it, the application stops if its results depend on that order.
   */
  readonly sendsTo?: readonly { readonly name: string }[] | undefined
  /** Deletes a key's state when it has not been set for this long, in event time. */
  readonly ttl?: Duration | undefined
  /** Called when event time reaches a key's timer. It runs in order with the key's records. */
  readonly onTimer?:
    | ((context: TimerContext<K, NoInfer<S>, NoInfer<O>>) => void | Promise<void>)
    | undefined
  /** The maximum number of keys processed concurrently. Default: 16. */
  readonly concurrency?: number | undefined
}

export type EachFunction<K, V, S, O = never> = (
  value: V,
  context: RecordContext<K, S, O>,
) => void | Promise<void>

/** Several co-partitioned topics that one handler reads, under names of your choice. */
export type Topics = { readonly [name: string]: Topic<unknown, unknown> }

export type KeyOfTopics<T extends Topics> = {
  [P in keyof T]: T[P] extends Topic<infer K, unknown> ? K : never
}[keyof T]

/** A value of one of several topics. `from` is the name under which the topic was given. */
export type Tagged<T extends Topics> = {
  [P in keyof T]: {
    readonly from: P
    readonly value: T[P] extends Topic<unknown, infer V> ? V : never
  }
}[keyof T]
