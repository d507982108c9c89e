/** What an application does with the records of a topic, as it was declared. */
import type { RecordHeader } from '../log/records.ts'
import type { Codec } from './codec.ts'
import type { Part } from './flow/graph.ts'
import type { Topic } from './topic.ts'

/** What was kept for the key of the record at hand. */
export interface State<S> {
  /** A copy: what is changed in it counts once it is set. */
  get(): S | undefined
  set(value: S): void
  delete(): void
}

/** What a function is given beside the value of a record. */
export interface RecordContext<K, S> {
  readonly key: K
  readonly state: State<S>
  /** Writes a record to a topic, once the function has returned; not at all when it throws. */
  readonly send: <K2, V2>(to: Topic<K2, V2>, key: K2, value: V2) => void
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestampMs: number
  readonly headers: readonly RecordHeader[]
}

export interface EachOptions<S> {
  /** Keeps a value for each key. */
  readonly state?: Codec<S>
  /** How often a record is tried in all, with growing pauses in between. Default: 1. */
  readonly tries?: number
  /**
   * The topic for records that can't be read, or failed each time. Without it the application ends
   * at such a record.
   */
  readonly dead?: string
  /** How many keys are worked on at a time. Default: 16. */
  readonly concurrency?: number
}

export type EachFunction<K, V, S> = (value: V, context: RecordContext<K, S>) => void | Promise<void>

/** One `each`, whatever its types. */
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
  /** Also the name of its consumer group. */
  readonly name: string
  readonly steps: readonly Step[]
  /** Its operators, in parts that hang together. */
  readonly parts: readonly Part[]
}

/** The topics that it reads: those of its own too. */
export function inputsOf({ steps, parts }: Definition): string[] {
  return [...new Set([...steps.map(({ from }) => from.name), ...parts.flatMap(sourcesOf)])]
}

export function sourcesOf({ sources }: Part): string[] {
  return sources.map(({ source }) => source!.topic.name)
}

/** Where Kafka Streams keeps the changes of a store. */
export function changelogOf(app: string, step: string): string {
  return `${app}-${step}-changelog`
}

/** A function, or the application for its operators, and a topic that it reads. */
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
