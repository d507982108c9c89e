/**
 * `odradek/streams`: a stream processing library modeled on Kafka Streams.
 *
 *     const shop = app('shop', (t) => {
 *       t.each('spending', orders, { state: json<number>() }, (order, { state }) => ...)
 *     })
 *     await shop.start({ brokers: 'localhost:9092' })
 */

import { UserError } from '../../base/errors.ts'
import { checkTopicName, type Topic } from '../client/topics/topic.ts'
import type {
  EachFunction,
  EachOptions,
  KeyOfTopics,
  Tagged,
  Topics,
} from './flow/calls/each-types.ts'
import { eachOfTopics } from './flow/each-wiring.ts'
import { withoutExtraOptions } from './flow/extra-options.ts'
import {
  checkSameTime,
  type StreamOptions,
  type TableOptions,
  type TimeOptions,
} from './flow/source-options.ts'
import {
  Flow,
  type GlobalTable,
  type HandlerStream,
  type Stream,
  type Table,
} from './flow/stream.ts'
import type { Definition } from './graph/definition.ts'
import { describe } from './graph/describe.ts'
import { declaredIn } from './graph/partitioners.ts'
import type { Running, StartOptions } from './running.ts'

export { UserError, type UserErrorCode } from '../../base/errors.ts'
export { ClientError, KafkaError, ProcessingError } from '../client/errors.ts'
export type { LogFields } from '../client/observe/log.ts'
export type {
  ConnectionOptions,
  Login,
  OAuthLogin,
  TlsOptions,
} from '../client/options/connection-options.ts'
export type { Duration } from '../client/options/duration.ts'
export type { Codec } from '../client/topics/codec.ts'
export { bytes, json, string } from '../client/topics/codec.ts'
export type { Topic } from '../client/topics/topic.ts'
export { topic } from '../client/topics/topic.ts'
export type { SinkRow } from './flow/calls/async-operators.ts'
export type {
  EachFunction,
  EachOptions,
  KeyTimer,
  RecordContext,
  SendOptions,
  State,
  Tagged,
  TimerContext,
} from './flow/calls/each-types.ts'
export type { MapAsyncOptions, RetryOptions, SinkOptions } from './flow/calls/options.ts'
export type {
  LookupByOptions,
  LookupOptions,
  StreamOptions,
  TableOptions,
  TimeOptions,
} from './flow/source-options.ts'
export type {
  DistinctOptions,
  GlobalTable,
  GroupedTable,
  GroupSum,
  HandlerState,
  HandlerStream,
  JoinedStream,
  SessionStream,
  SessionSum,
  SessionTable,
  Stream,
  Sum,
  Table,
  UpdatesOptions,
  WindowedStream,
  WindowedTable,
} from './flow/stream.ts'
export type {
  Grace,
  JoinWindow,
  Late,
  SessionWindows,
  SlidingWindows,
  TimeWindows,
  Windowed,
} from './flow/windows/windows.ts'

import { Dataflow } from './graph/dataflow.ts'

export { calendar, hopping, session, sliding, tumbling } from './flow/windows/windows.ts'
export type { RecordInfo } from './graph/graph.ts'
export type { AppHealth, Running, StartOptions } from './running.ts'
export type { Row, SessionRows, TableRows, WindowRangeRows, WindowRows } from './tasks/queries.ts'
export type { CalendarUnit } from './time/calendar.ts'

/** Declares the topology of an application. */
export interface Builder {
  /**
   * Calls a function for each record of a topic. Records with the same key are processed in order,
   * one at a time. `name` identifies the state store and must not change between versions. Returns
   * the stream of the values that the function emits.
   */
  each<K, V, S = never, O = never>(
    name: string,
    from: Topic<K, V>,
    options: EachOptions<S, NoInfer<K>, O> & TimeOptions<NoInfer<K>, NoInfer<V>>,
    run: EachFunction<K, V, S, NoInfer<O>>,
  ): HandlerStream<K, S, O>
  /** Reads several co-partitioned topics in timestamp order, with one state for each key. */
  each<T extends Topics, S = never, O = never>(
    name: string,
    from: T,
    options: EachOptions<S, KeyOfTopics<T>, O> & TimeOptions<KeyOfTopics<T>, Tagged<T>>,
    run: EachFunction<KeyOfTopics<T>, Tagged<T>, S, NoInfer<O>>,
  ): HandlerStream<KeyOfTopics<T>, S, O>
  /** Reads a topic as a stream (a KStream). Records with a null value are dropped. */
  stream<K, V>(from: Topic<K, V>, options?: StreamOptions<K, V>): Stream<K, V>
  /** Reads all partitions of a topic into a table in every process (a GlobalKTable). */
  table<K, V>(name: string, from: Topic<K, V>, options: { global: true }): GlobalTable<K, V>
  /** Reads a topic as a table of the latest value per key (a KTable). `name` names its store. */
  table<K, V>(name: string, from: Topic<K, V>, options?: TableOptions<K, V>): Table<K, V>
}

/** An application definition, created by `app()`. */
export interface App<R = unknown> extends Definition {
  /** The return value of the `build` function. */
  readonly made: R
  /** Describes the topology as text or as a Mermaid diagram. */
  describe(format?: 'text' | 'mermaid'): string
  /** Starts an instance of the application. Resolves once it is processing records. */
  start(options: StartOptions): Promise<Running<R>>
}

/**
 * Defines an application. `name` is also its consumer group ID, so instances with the same name
 * share the input partitions.
 */
export function app<R>(name: string, build: (t: Builder) => R): App<R> {
  // biome-ignore lint/complexity/noArguments: the published signature has no further parameter
  if (arguments.length > 2) throw new UserError('app() takes no options; pass them to start()')
  checkTopicName(name)
  const flow = new Flow(name)
  const builder = {
    each: eachOfTopics.bind(undefined, flow),
    stream: (from: Topic<unknown, unknown>, options = {}) => flow.stream(from, options),
    table: (tableName: string, from: Topic<unknown, unknown>, options = {}) => {
      return flow.table(tableName, from, options)
    },
  }
  const made = build(withoutExtraOptions(builder) as Builder)
  const parts = flow.finish()
  if (parts.length === 0) {
    throw new UserError(`${name} has an empty topology; call t.each(...) or t.stream(...)`)
  }
  checkSameTime(flow.nodes)
  for (const part of parts) declaredIn(part)
  const definition = {
    name,
    parts,
    flow: new Dataflow(parts),
    globals: flow.globals,
    guards: flow.guards,
  }
  return {
    ...definition,
    made,
    describe: (format) => describe(definition, format),
    start: async (options) => {
      // Load the Kafka client lazily: it is most of the code, and tests do not need it.
      const { start } = await import('./start.ts')
      return start(definition, made, options)
    },
  }
}
