import type { PartitionerName } from '../../client/partitioner.ts'
import { isRowCodec } from '../stores/foreign-records.ts'
import type { Store } from '../stores/store.ts'
import { changelogOf, type Definition } from './definition.ts'
import type { Part } from './graph.ts'

/** What the tasks need to know about the topics of a cluster. */
export interface TopicFacts {
  /** The size up to which the internal topics accept a row as it was written. */
  readonly rowBytesMax?: number
  partitionCount(topic: string): number
  /** Returns the partitioner of an input topic or a changelog. */
  partitionerOf(topic: string): PartitionerName
  /** Returns the largest size of a record's key, value and headers that a topic accepts. */
  maxBytes(topic: string): number
  /** Whether the keys of a topic follow no known partitioner. */
  hasUnknownPlacement?(topic: string): boolean
  /** Whether this process has seen too few keys of a topic to tell its partitioner. */
  lacksPartitioner?(topic: string): boolean
  /** Returns the changelog of a table that cannot be restored from its own topic. */
  backupOf(store: Store): string | undefined
}

/** An internal topic, which the application creates if it does not exist. */
export interface OwnTopic {
  readonly name: string
  readonly partitions: number
  readonly configs: Readonly<Record<string, string>>
}

/** The records of a repartition topic are purged once processed. */
const BETWEEN = { 'cleanup.policy': 'delete' }

/** The size limit of a topic applies after compression, so its rows can be several times larger. */
export const ROW_BYTES_MIN = 8 * 1024 * 1024

/** Returns the names of the repartition topics, and of the changelogs that stores can have. */
export function internalTopicsOf({ name, parts }: Definition, isChosen = (_: Store) => true) {
  return parts.flatMap(({ sources, stores }) => [
    ...sources.flatMap(({ source }) => (source!.isOwn ? [source!.topic.name] : [])),
    ...stores.flatMap(({ store }) => (isChosen(store!) ? [changelogOf(name, store!.name)] : [])),
  ])
}

/** Returns the internal topics that can carry the rows of a table as they were written. */
export function rowTopicsOf(app: Definition): string[] {
  if (!app.flow.stores.some(({ value }) => isRowCodec(value))) return []
  return internalTopicsOf(app, ({ name, value, handler }) => {
    return isRowCodec(value) || (!app.guards.has(name) && handler === undefined)
  })
}

/** Lists the internal topics. `countOf` returns undefined for one that does not exist yet. */
export function ownTopics(
  app: Definition,
  countOf: (topic: string) => number | undefined,
  backupOf: (store: Store) => string | undefined = () => undefined,
): OwnTopic[] {
  return app.parts.flatMap((part) => {
    const partitions = partitionsOf(app, part, countOf)
    const stores = part.stores.flatMap(({ store }) => {
      const name = store!.isCopy ? backupOf(store!) : store!.changelog
      return name === undefined ? [] : [{ name, partitions, configs: configsOf(store!) }]
    })
    const between = part.sources.flatMap(({ source }) => {
      return source!.isOwn ? [{ name: source!.topic.name, partitions, configs: BETWEEN }] : []
    })
    return [...stores, ...between]
  })
}

/**
 * Returns the partition count of a part's inputs. If it reads only repartition topics and they do
 * not exist yet, that is the maximum among upstream parts.
 */
export function partitionsOf(
  app: Definition,
  part: Part,
  countOf: (topic: string) => number | undefined,
  /** The sub-topologies already visited, since the topology may contain cycles. */
  passed: readonly Part[] = [],
): number {
  const topics = part.sources.map(({ source }) => source!)
  const outer = topics.find(({ isOwn }) => !isOwn)
  if (outer !== undefined) return countOf(outer.topic.name)!
  const names = topics.map(({ topic }) => topic.name)
  // A repartition topic keeps its partitions, and a new one takes those of the state that it feeds.
  const changelogs = part.stores.map(({ store }) => store!.changelog)
  const existing = [...names, ...changelogs].map(countOf).find((count) => count !== undefined)
  if (existing !== undefined) return existing
  const feeding = app.parts.filter((one) => {
    const feeds = one.nodes.some(({ sink }) => sink !== undefined && names.includes(sink.topic))
    return feeds && one !== part && !passed.includes(one)
  })
  return Math.max(...feeding.map((one) => partitionsOf(app, one, countOf, [...passed, part])))
}

/** Expired windows are purged with DeleteRecords, which needs the `delete` policy. */
function configsOf({ retentionMs }: Store): Record<string, string> {
  return { 'cleanup.policy': retentionMs === undefined ? 'compact' : 'compact,delete' }
}
