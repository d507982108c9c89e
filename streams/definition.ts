/** The definition of an application. */
import { type Part, topicsOf } from './flow/graph.ts'
import type { Store } from './flow/store.ts'
import type { ValueGuard } from './flow/value-guard.ts'

export interface Definition {
  /** The application name, which is also the consumer group ID. */
  readonly name: string
  /** The operators, grouped into sub-topologies. */
  readonly parts: readonly Part[]
  /** The global tables, whose topics every instance reads outside the group. */
  readonly globals: readonly Store[]
  /** The guard of each aggregation, by store name. */
  readonly guards: ReadonlyMap<string, ValueGuard>
}

/** Returns the topics that the group reads, including the repartition topics. */
export function inputsOf({ parts }: Definition): string[] {
  return parts.flatMap(topicsOf)
}

/** Returns the name of a store's changelog topic, following the Kafka Streams convention. */
export function changelogOf(app: string, store: string): string {
  return `${app}-${store}-changelog`
}

/** An input topic and the name of its reader: an asynchronous operator, or the application. */
export interface Reader {
  readonly name: string
  readonly topic: string
}

export function allReadersOf({ name: app, parts }: Definition): Reader[] {
  return parts.flatMap((part) => {
    const names = [...part.nodes.flatMap(({ calls }) => calls?.name ?? []), app]
    return names.flatMap((name) => topicsOf(part).map((topic) => ({ name, topic })))
  })
}
