/** The state of each topic in a move, from which every command computes its plan. */
import {
  isPromoted,
  type MirrorSource,
  type MirrorStatus,
  type TopicStatus,
} from '../../base/wire/messages/mirror.ts'
import { isInternalTopic } from '../../base/wire/topic-names.ts'
import { succeeded } from '../../libraries/client/admin/requests.ts'
import { readMetadata } from '../../libraries/client/admin/topics.ts'
import { matcherOf, type Side, type Sides } from './sides.ts'

export type TopicState =
  /** Only the source has the topic. */
  | 'uncopied'
  /** The source accepts the writes, and this cluster follows. */
  | 'copying'
  /** This cluster accepts the writes. */
  | 'promoted'
  /** `mirror back` may have written some of the records to the source. */
  | 'returning'
  /** The source has everything up to the topic's anchors, and accepts the writes again. */
  | 'returned'
  /** The topic was deleted here while it belonged to the source. Only `create` copies it again. */
  | 'discarded'
  /** The topic was deleted here while it belonged to this cluster, so the source's is outdated. */
  | 'deleted'
  /** This cluster had the topic before the mirror. */
  | 'own'
  /** The topic was created here since. */
  | 'new'

export interface ListedTopic {
  readonly name: string
  readonly id: string
  readonly partitionCount: number
}

export interface MovedTopic {
  readonly name: string
  readonly state: TopicState
  readonly ours: ListedTopic | undefined
  readonly theirs: ListedTopic | undefined
  /** Set if this cluster's topic began as a copy. */
  readonly copy: TopicStatus | undefined
}

/** The source's own services write to these topics, so `--topics` must name one to copy it. */
export const isServiceTopic = matcherOf([
  '_schemas',
  '__remote_log_metadata',
  '__amazon_msk_canary*',
  '_confluent-metrics',
  '_confluent-telemetry-metrics',
  '_confluent_balancer_*',
])

export const namesOf = (topics: readonly { name: string }[]) => topics.map(({ name }) => name)

export const awaitsPromotion = ({ partitions }: TopicStatus): boolean =>
  !isPromoted(partitions[0]!.state)

/** Returns the states that the cluster has recorded. Each loop overrides the earlier ones. */
export function statesOf(status: MirrorStatus): Map<string, TopicState> {
  const states = new Map<string, TopicState>()
  for (const { name, state } of status.deletedTopics) states.set(name, state)
  for (const name of status.ownTopics) states.set(name, 'own')
  for (const one of status.topics)
    states.set(one.name, awaitsPromotion(one) ? 'copying' : 'promoted')
  for (const name of status.returnedTopics) states.set(name, 'returning')
  for (const { topic } of status.anchors) states.set(topic, 'returned')
  return states
}

/** Returns the topics of both clusters, sorted by name. */
export async function surveyTopics(
  { here, source }: Sides,
  status: MirrorStatus | null,
): Promise<MovedTopic[]> {
  const [ours, theirs] = await Promise.all([topicsOf(here), topicsOf(source)])
  const states = status === null ? new Map<string, TopicState>() : statesOf(status)
  const copies = new Map(status?.topics.map((topic) => [topic.name, topic]))
  const local = status === null ? 'own' : 'new'
  return [...new Set([...states.keys(), ...ours.keys(), ...theirs.keys()])].sort().map((name) => {
    const state = states.get(name) ?? (ours.has(name) ? local : 'uncopied')
    return { name, state, ours: ours.get(name), theirs: theirs.get(name), copy: copies.get(name) }
  })
}

/** Whether the source still has the topic that was copied, and not another one of its name. */
export const hasOriginal = ({ copy, theirs }: MovedTopic): boolean =>
  theirs !== undefined && (copy === undefined || copy.sourceTopicId === theirs.id)

/** By name, without the internal topics. */
export function topicsOf({ requests }: Side): Promise<Map<string, ListedTopic>> {
  return requests.retried(async () => {
    const topics = (await readMetadata(requests, null)).topics.flatMap((topic) => {
      const { name, isInternal, topicId: id, partitions } = topic
      if (name === null || isInternal || isInternalTopic(name)) return []
      succeeded(topic, `topic ${name}`)
      return [[name, { name, id, partitionCount: partitions.length }] as const]
    })
    return new Map(topics)
  })
}

export function selectorOf({ include, exclude }: MirrorSource): (name: string) => boolean {
  const [isIncluded, isExcluded] = [matcherOf(include.length ? include : ['*']), matcherOf(exclude)]
  return (name) =>
    isServiceTopic(name)
      ? include.includes(name) && !exclude.includes(name)
      : isIncluded(name) && !isExcluded(name)
}
