/** The definition of an application, and the types of its `each` handlers (steps). */
import type { RecordHeader } from '../log/format/records.ts'
import type { Codec } from './codec.ts'
import type { Part } from './flow/graph.ts'
import type { Topic } from './topic.ts'

/** The state stored for the key of the current record. */
export interface State<S> {
  /** Returns a copy of the state. Changes to the copy take effect only when passed to `set`. */
  get(): S | undefined
  set(value: S): void
  delete(): void
}

/** The context that a handler receives along with the record's value. */
export interface RecordContext<K, S> {
  readonly key: K
  readonly state: State<S>
  /** Produces a record after the handler returns. Nothing is produced if the handler throws. */
  readonly send: <K2, V2>(to: Topic<K2, V2>, key: K2, value: V2) => void
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly headers: readonly RecordHeader[]
}

export interface EachOptions<S> {
  /** Enables a per-key state store, whose values are encoded with this codec. */
  readonly state?: Codec<S>
  /**
   * The maximum number of attempts per record, with increasing backoff between them. Default: 1.
   */
  readonly tries?: number
  /**
   * The dead-letter topic for records that cannot be decoded or that fail every attempt. Without
   * one, such a record stops the application.
   */
  readonly dead?: string
  /** The maximum number of keys processed concurrently. Default: 16. */
  readonly concurrency?: number
}

export type EachFunction<K, V, S> = (value: V, context: RecordContext<K, S>) => void | Promise<void>

/** One `each` declaration, with its type parameters erased. */
export interface Step {
  readonly name: string
  readonly from: Topic<unknown, unknown>
  readonly state: Codec<unknown> | undefined
  readonly tries: number
  readonly dead: string | undefined
  readonly concurrency: number
  readonly run: EachFunction<unknown, unknown, unknown>
}

export interface Definition {
  /** The application name, which is also the consumer group ID. */
  readonly name: string
  readonly steps: readonly Step[]
  /** The operators, grouped into sub-topologies. */
  readonly parts: readonly Part[]
}

/** Returns the topics that the application reads, including its repartition topics. */
export function inputsOf({ steps, parts }: Definition): string[] {
  return [...new Set([...steps.map(({ from }) => from.name), ...parts.flatMap(sourcesOf)])]
}

export function sourcesOf({ sources }: Part): string[] {
  return sources.map(({ source }) => source!.topic.name)
}

/** Returns the name of a store's changelog topic, following the Kafka Streams convention. */
export function changelogOf(app: string, step: string): string {
  return `${app}-${step}-changelog`
}

/** An input topic and the name of its reader: a handler or, for operators, the application. */
export interface Reader {
  readonly name: string
  readonly topic: string
}

export function allReadersOf({ name, steps, parts }: Definition): Reader[] {
  return [
    ...steps.map((step) => ({ name: step.name, topic: step.from.name })),
    ...parts.flatMap(sourcesOf).map((topic) => ({ name, topic })),
  ]
}
