/**
 * `odradek/streams`: programs that process records as they come.
 *
 *     const shop = app('shop', (t) => {
 *       t.each('spending', orders, { state: json<number>() }, (order, { state }) => ...)
 *     })
 *     await shop.start({ brokers: 'localhost:9092' })
 */
import { UserError } from '../base/errors.ts'
import type { Duration } from './duration.ts'
import { describe } from './flow/describe.ts'
import { type Part, partsOf } from './flow/graph.ts'
import type { StoresOf } from './flow/queries.ts'
import { Flow, type Stream, type StreamOptions, type Table } from './flow/stream.ts'
import type { Definition, EachFunction, EachOptions, Step } from './step.ts'
import { checkTopicName, type Topic } from './topic.ts'

export type { Codec } from './codec.ts'
export { json, string } from './codec.ts'
export type { Duration } from './duration.ts'
export type { Row, SessionRows, TableRows, WindowRows } from './flow/queries.ts'
export type {
  SessionStream,
  SessionSum,
  SessionTable,
  Stream,
  StreamOptions,
  Sum,
  Table,
  WindowedStream,
  WindowedTable,
} from './flow/stream.ts'
export type { Grace, Late, SessionWindows, TimeWindows, Windowed } from './flow/windows.ts'
export { hopping, session, tumbling } from './flow/windows.ts'
export type { EachFunction, EachOptions, RecordContext, State } from './step.ts'
export type { Topic } from './topic.ts'
export { topic } from './topic.ts'

/** What an application is made of. */
export interface Builder {
  /**
   * Calls a function for each record of a topic: those of one key in order, one at a time.
   * `name` names its state: it stays the same from release to release.
   */
  each<K, V, S = never>(
    name: string,
    from: Topic<K, V>,
    options: EachOptions<S>,
    run: EachFunction<K, V, S>,
  ): void
  /** The records of a topic, for operators. Those without a value are left out. */
  stream<K, V>(from: Topic<K, V>, options?: StreamOptions): Stream<K, V>
  /** The latest value of each key of a topic. `name` names the copy that is kept of it. */
  table<K, V>(name: string, from: Topic<K, V>, options?: StreamOptions): Table<K, V>
}

export interface Login {
  readonly user: string
  readonly password: string
  /** Default: 'SCRAM-SHA-512'. 'PLAIN' sends the password itself: use it with TLS only. */
  readonly mechanism?: 'SCRAM-SHA-512' | 'SCRAM-SHA-256' | 'PLAIN'
}

export interface StartOptions {
  /** 'HOST:PORT' of one broker or more, by comma. */
  readonly brokers: string | readonly string[]
  /** Connects by TLS. True: trusts the authorities that Node knows; `ca`: these, in PEM. */
  readonly tls?: boolean | { readonly ca: string | Buffer }
  /** For brokers that ask for one (SASL). */
  readonly login?: Login
  /**
   * Whether what a killed process was about to write may be written again. Default: 'exactly-once'.
   */
  readonly guarantee?: 'exactly-once' | 'at-least-once'
  /** How often results are written. Default: 100 ms. */
  readonly commitEvery?: Duration
  /** After so long without a sign of life others take over its work. Default: 10 s. */
  readonly sessionTimeout?: Duration
  /**
   * The directory below which state lies on this machine, also that of other applications. Default:
   * `~/.cache/odradek/streams`.
   */
  readonly state?: string
  /** Takes what there is to say, a sentence each. Default: the standard error stream. */
  readonly log?: (line: string) => void
}

export interface Running<R = unknown> {
  /** The tables that the program returned, to be asked while they change. */
  readonly stores: StoresOf<R>
  /** Its figures, in the text format of Prometheus. */
  metrics(): Promise<string>
  /** Resolves when it is closed, and rejects when it had to end by itself. */
  readonly finished: Promise<void>
  /** Commits what is finished, and leaves its share to others at once. */
  close(): Promise<void>
  [Symbol.asyncDispose](): Promise<void>
}

export interface App<R = unknown> extends Definition {
  /** What the program's function has returned. */
  readonly made: R
  /** What feeds what: as text, or as a diagram in Mermaid. */
  describe(format?: 'text' | 'mermaid'): string
  /** Resolves when it processes records. */
  start(options: StartOptions): Promise<Running<R>>
}

const CONCURRENCY = 16

/** `name` is also that of its consumer group: processes of one name share the work. */
export function app<R>(name: string, build: (t: Builder) => R): App<R> {
  checkTopicName(name)
  const steps: Step[] = []
  const flow = new Flow(name)
  const made = build({
    each: (stepName, from, options, run) => {
      const step = { ...options, name: stepName, from: from as Topic<unknown, unknown> }
      steps.push(stepOf(step as Given, run as Step['run']))
      const isTwice = steps.filter((step) => step.name === stepName).length > 1
      if (isTwice) throw new UserError(`${name} has two functions called '${stepName}'`)
    },
    stream: (from, options = {}) => flow.stream(from, options),
    table: (tableName, from, options = {}) => flow.table(tableName, from, options),
  })
  const parts = partsOf(flow.nodes)
  if (steps.length + parts.length === 0) {
    throw new UserError(`${name} does nothing: give it a t.each(...) or a t.stream(...)`)
  }
  checkReaders(name, steps, parts)
  const definition = { name, steps, parts }
  return {
    ...definition,
    made,
    describe: (format) => describe(definition, format),
    start: async (options) => {
      // The client is most of the code: whoever only declares or tests an application needs none.
      const { start } = await import('./start.ts')
      return start(definition, made, options)
    },
  }
}

/** A function may take long for a record that operators have long passed. */
function checkReaders(app: string, steps: readonly Step[], parts: readonly Part[]): void {
  const read = new Set(
    parts.flatMap(({ sources }) => sources.map(({ source }) => source!.topic.name)),
  )
  const both = steps.find(({ from }) => read.has(from.name))
  if (both === undefined) return
  throw new UserError(
    `${app} reads ${both.from.name} by t.each and by operators: ` +
      `give ${both.name} an application of its own, with its own name`,
  )
}

type Given = EachOptions<unknown> & Pick<Step, 'name' | 'from'>

function stepOf(given: Given, run: Step['run']): Step {
  const { name, from, state, tries = 1, dead, concurrency = CONCURRENCY } = given
  checkTopicName(name)
  if (dead !== undefined) checkTopicName(dead)
  for (const [what, count] of Object.entries({ tries, concurrency })) {
    if (Number.isSafeInteger(count) && count > 0) continue
    throw new UserError(`${what} of ${name} is a whole number from 1 on, not ${count}`)
  }
  if (state !== undefined && from.key === undefined) {
    throw new UserError(
      `${name} keeps state by key, and ${from.name} is read without keys: ` +
        `topic('${from.name}', { key: string, ... })`,
    )
  }
  return { name, from, state, tries, dead, concurrency, run }
}
