/**
 * `odradek/streams`: a stream processing library modeled on Kafka Streams.
 *
 *     const shop = app('shop', (t) => {
 *       t.each('spending', orders, { state: json<number>() }, (order, { state }) => ...)
 *     })
 *     await shop.start({ brokers: 'localhost:9092' })
 */

import { UserError } from '../base/errors.ts'
import type { ConnectionOptions } from './connection-options.ts'
import type { Duration } from './duration.ts'
import { describe } from './flow/describe.ts'
import { type Part, partsOf } from './flow/graph.ts'
import type { StoresOf } from './flow/queries.ts'
import { Flow, type Stream, type StreamOptions, type Table } from './flow/stream.ts'
import type { Log } from './log.ts'
import type { Definition, EachFunction, EachOptions, Step } from './step.ts'
import { checkTopicName, type Topic } from './topic.ts'

export type { Codec } from './codec.ts'
export { json, string } from './codec.ts'
export type { ConnectionOptions, Login, OAuthLogin, TlsOptions } from './connection-options.ts'
export type { Duration } from './duration.ts'
export type { Row, SessionRows, TableRows, WindowRows } from './flow/queries.ts'
export type {
  GroupedTable,
  GroupSum,
  JoinedStream,
  SessionStream,
  SessionSum,
  SessionTable,
  Stream,
  StreamOptions,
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
} from './flow/windows.ts'
export { hopping, session, sliding, tumbling } from './flow/windows.ts'
export type { LogFields } from './log.ts'
export type { EachFunction, EachOptions, RecordContext, State } from './step.ts'
export type { Topic } from './topic.ts'
export { topic } from './topic.ts'

/** Declares the topology of an application. */
export interface Builder {
  /**
   * Calls a function for each record of a topic. Records with the same key are processed in order,
   * one at a time. `name` identifies the state store and must not change between releases.
   */
  each<K, V, S = never>(
    name: string,
    from: Topic<K, V>,
    options: EachOptions<S>,
    run: EachFunction<K, V, S>,
  ): void
  /** Reads a topic as a stream (a KStream). Records with a null value are dropped. */
  stream<K, V>(from: Topic<K, V>, options?: StreamOptions): Stream<K, V>
  /** Reads a topic as a table of the latest value per key (a KTable). `name` names its store. */
  table<K, V>(name: string, from: Topic<K, V>, options?: StreamOptions): Table<K, V>
}

/** Options for `App.start`. */
export interface StartOptions extends ConnectionOptions {
  /**
   * The processing guarantee. With 'at-least-once', results may be written again after a crash.
   * Default: 'exactly-once'.
   */
  readonly guarantee?: 'exactly-once' | 'at-least-once'
  /** The commit interval, which determines how often results are written. Default: 100 ms. */
  readonly commitEvery?: Duration
  /**
   * How long an instance may miss heartbeats before its partitions are reassigned. Default: 10 s.
   */
  readonly sessionTimeout?: Duration
  /**
   * The root directory for local state stores, which several applications can share. Default:
   * `~/.cache/odradek/streams`.
   */
  readonly state?: string
  /** Receives each log message and its fields. By default, messages go to standard error. */
  readonly log?: Log
}

/** A running instance of an application. */
export interface Running<R = unknown> {
  /** Interactive queries on the tables that the `build` function returned. */
  readonly stores: StoresOf<R>
  /** Returns the application's metrics in the Prometheus text format. */
  metrics(): Promise<string>
  /** Resolves when the application is closed, and rejects if it stops because of an error. */
  readonly finished: Promise<void>
  /** Commits finished work and leaves the group, so that its partitions are reassigned promptly. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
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

const CONCURRENCY = 16

/**
 * Defines an application. `name` is also its consumer group ID, so instances with the same name
 * share the input partitions.
 */
export function app<R>(name: string, build: (t: Builder) => R): App<R> {
  checkTopicName(name)
  const steps: Step[] = []
  const flow = new Flow(name)
  const made = build({
    each: (stepName, from, options, run) => {
      const step = { ...options, name: stepName, from: from as Topic<unknown, unknown> }
      steps.push(stepOf(step as Given, run as Step['run']))
      const isTwice = steps.filter((step) => step.name === stepName).length > 1
      if (isTwice) throw new UserError(`${name} has two handlers named '${stepName}'`)
    },
    stream: (from, options = {}) => flow.stream(from, options),
    table: (tableName, from, options = {}) => flow.table(tableName, from, options),
  })
  const parts = partsOf(flow.nodes)
  if (steps.length + parts.length === 0) {
    throw new UserError(`${name} has an empty topology; call t.each(...) or t.stream(...)`)
  }
  checkReaders(name, steps, parts)
  const definition = { name, steps, parts }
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

/**
 * Rejects a topic that is read by both `each` and operators. A handler may still be working on a
 * record that the operators passed long ago.
 */
function checkReaders(app: string, steps: readonly Step[], parts: readonly Part[]): void {
  const read = new Set(
    parts.flatMap(({ sources }) => sources.map(({ source }) => source!.topic.name)),
  )
  const both = steps.find(({ from }) => read.has(from.name))
  if (both === undefined) return
  throw new UserError(
    `${app} reads ${both.from.name} with both t.each and operators; ` +
      `move ${both.name} to a separate application`,
  )
}

type Given = EachOptions<unknown> & Pick<Step, 'name' | 'from'>

function stepOf(given: Given, run: Step['run']): Step {
  const { name, from, state, tries = 1, dead, concurrency = CONCURRENCY } = given
  checkTopicName(name)
  if (dead !== undefined) checkTopicName(dead)
  for (const [what, count] of Object.entries({ tries, concurrency })) {
    if (Number.isSafeInteger(count) && count > 0) continue
    throw new UserError(`${what} of ${name} must be a positive integer, not ${count}`)
  }
  if (state !== undefined && from.key === undefined) {
    throw new UserError(
      `${name} has per-key state, but ${from.name} has no key codec; declare it as ` +
        `topic('${from.name}', { key: string, ... })`,
    )
  }
  return { name, from, state, tries, dead, concurrency, run }
}
