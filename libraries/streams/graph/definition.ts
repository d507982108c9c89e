/** The definition of an application. */

import type { Reader } from '../../client/keep-alive/activity.ts'
import type { Store } from '../stores/store.ts'
import { type Dataflow, isDeclared } from './dataflow.ts'
import { type Part, type Source, topicsOf } from './graph.ts'
import type { ValueGuard } from './value-guard.ts'

export interface Definition {
  /** The application name, which is also the consumer group ID. */
  readonly name: string
  /** The operators, grouped into sub-topologies. */
  readonly parts: readonly Part[]
  readonly flow: Dataflow
  /** The global tables, whose topics every instance reads outside the group. */
  readonly globals: readonly Store[]
  /** The guard of each aggregation, by store name. */
  readonly guards: ReadonlyMap<string, ValueGuard>
  /** See `StartOptions.accept`. */
  readonly accepted?: readonly string[] | undefined
  /** The doubts that the same entries of `accept` have overruled in earlier starts, and in this. */
  readonly consent?: { spent: readonly string[]; readonly used: Set<string> }
}

export const hasState = ({ flow }: Definition): boolean => flow.stores.length > 0

/** Whether state or a repartition topic must have as many partitions as a topic. */
export function isPinned({ flow }: Definition, topic: string): boolean {
  const part = flow.partOf(flow.sourcesOf(topic)[0]!)
  return part.stores.length > 0 || part.sources.some(({ source }) => source!.isOwn)
}

/**
 * Whether a table that is read from a compacted topic needs a changelog of its own. It does if
 * other operators depend on its rows, because compaction removes those that they have last seen. It
 * also does if the application writes the topic, whose records then take effect in another order.
 */
export function needsChangelog({ flow }: Definition, store: Store): boolean {
  return flow.nodes.some((one) => {
    const used = [...one.inputs.map(({ node }) => node), ...(one.reads ?? [])]
    return used.some((node) => node.store === store) || isDeclared(one, store.changelog)
  })
}

/** Returns the topics that the group reads, including the repartition topics. */
export function inputsOf({ parts }: Definition): string[] {
  return parts.flatMap(topicsOf)
}

/** Returns where the application begins in an input topic for which it has no offsets. */
export function startAtOf({ flow }: Definition, topic: string): NonNullable<Source['startAt']> {
  return flow.sourcesOf(topic).flatMap(({ source }) => source!.startAt ?? [])[0] ?? 'earliest'
}

/** Returns the name of a store's changelog topic, following the Kafka Streams convention. */
export function changelogOf(app: string, store: string): string {
  return `${app}-${store}-changelog`
}

export function allReadersOf({ name: app, parts }: Definition): Reader[] {
  return parts.flatMap((part) => {
    const names = [...part.nodes.flatMap(({ calls }) => calls?.name ?? []), app]
    return names.flatMap((name) => topicsOf(part).map((topic) => ({ name, topic })))
  })
}
