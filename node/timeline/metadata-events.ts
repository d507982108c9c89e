/** Describes the difference between two metadata images as timeline events. */

import { aclWords } from '../../base/security/acls.ts'
import { parseQuotaKey } from '../../base/security/quotas.ts'
import { counted, nameText } from '../../base/units.ts'
import {
  SHARE_TOPICS,
  shareTopicsOf,
  topicOverridesOf,
} from '../../base/wire/queue/share-topics.ts'
import { demotedNodes } from '../../kafka/metadata/image/demoted-nodes.ts'
import {
  type BrokerImage,
  type ConfigResource,
  type MetadataImage,
  overridesOf,
  type PartitionImage,
  parseUserKey,
  RESOURCE,
  type TopicImage,
} from '../../kafka/metadata/image/image.ts'
import type { SharedMap } from '../../kafka/metadata/image/shared-map.ts'
import type { Severity } from '../health/findings/catalogue.ts'
import {
  DESCRIBE_CLUSTER,
  describeGroup,
  describeTopic,
  detailsOf,
  type Guarded,
  type Permission,
} from '../health/findings/visibility.ts'
import type { TimelineEvent } from './timeline-event.ts'

/** An event that has not been given its time yet. */
export type Occurrence = Guarded<Omit<TimelineEvent, 'atMs'>>

/** The fields of a subject by which the timeline can be filtered. */
export const FILTERS = ['node', 'topic', 'group'] as const
type Filter = (typeof FILTERS)[number]
/** Larger changes become one event, so that a failover does not displace the whole history. */
const PARTITIONS_LISTED_MAX = 3
const EVENTS_PER_NAME_MAX = 50
const PAUSED = 'share.paused'

const PARTITION_EVENTS = {
  'partition.offline': ['election', 'critical', 'lost the leader'],
  'partition.leader_changed': ['election', 'info', 'elected a new leader'],
  'partition.isr_shrank': ['isr', 'warning', 'lost an in-sync replica'],
  'partition.isr_expanded': ['isr', 'info', 'gained an in-sync replica'],
  'partition.reassigned': ['admin', 'info', 'changed replicas'],
} as const

export interface MetadataChange {
  readonly before: MetadataImage
  readonly after: MetadataImage
  readonly changedConfigs: readonly ConfigResource[]
  /** The active controller, or -1. */
  readonly controller: number
}

export function metadataEvents(change: MetadataChange): Occurrence[] {
  const { before, after, controller } = change
  const events: Occurrence[] = []
  if (after.epoch > before.epoch && controller >= 0) {
    const summary = `Node ${controller} became the active controller`
    const details = detailsOf({ Epoch: after.epoch })
    const event = nodeEvent('controller.elected', controller, summary)
    events.push({ ...event, category: 'election', details })
  }
  for (const topic of after.topics.changesSince(before.topics)) {
    events.push(...topicEvents(topic.before, topic.after, (node) => causeOf(change, node)))
  }
  // The timeline shows the last event first, so a node's event heads the changes that it caused.
  for (const id of new Set([...before.brokers.keys(), ...after.brokers.keys()])) {
    events.push(...brokerEvents(id, before.brokers.get(id), after.brokers.get(id)))
  }
  return condensed([...events, ...configEvents(change), ...accessEvents(before, after)])
}

/** Replaces a large number of events that have the same name with their count. */
export function condensed(events: readonly Occurrence[]): Occurrence[] {
  return [...Map.groupBy(events, ({ event }) => event).values()].flatMap((same) => {
    if (same.length <= EVENTS_PER_NAME_MAX) return same
    const covers = FILTERS.filter((field) =>
      same.some(({ subject }) => subject[field] !== undefined),
    )
    return [countEvent(same[0]!, same.length, covers)]
  })
}

function countEvent(first: Occurrence, count: number, covers: Filter[]): Occurrence {
  const summary = `${counted(count, 'event')} of the kind ${first.event} happened together`
  return { ...first, summary, subject: {}, covers, details: [], needs: [DESCRIBE_CLUSTER] }
}

/** Every client may list the brokers, so these events need no permission. */
export function nodeEvent(
  event: string,
  node: number,
  summary: string,
  severity: Severity = 'info',
): Occurrence {
  return { category: 'node', event, severity, summary, subject: { node }, details: [], needs: [] }
}

export function adminEvent(event: string, summary: string, ...needs: Permission[]): Occurrence {
  return { category: 'admin', event, severity: 'info', summary, subject: {}, details: [], needs }
}

function* brokerEvents(
  id: number,
  before?: BrokerImage,
  after?: BrokerImage,
): Generator<Occurrence> {
  const event = (name: string, what: string, severity?: Severity) =>
    nodeEvent(`node.${name}`, id, `Node ${id} ${what}`, severity)
  if (after === undefined) return yield event('unregistered', 'was removed from the cluster')
  const isRestart = before !== undefined && before.incarnationId !== after.incarnationId
  if (before === undefined) yield event('registered', 'joined the cluster')
  if (isRestart) yield event('restarted', 'restarted')
  if (after.isInControlledShutdown && before?.isInControlledShutdown === false) {
    yield event('stopping', 'began a drain or a controlled shutdown')
  }
  if (after.isFenced && before?.isFenced === false && !isRestart) {
    const isPlanned = before.isInControlledShutdown || after.isInControlledShutdown
    yield isPlanned
      ? event('fenced', 'was drained or stopped')
      : event('fenced', 'went down and was fenced', 'critical')
  }
  if (!after.isFenced && (isRestart || before?.isFenced !== false)) {
    yield event('unfenced', 'is serving clients')
  }
}

/** Says why a node has lost a leadership or left an ISR, if its own state explains that. */
function causeOf({ before, after }: MetadataChange, node: number): string {
  const [old, broker] = [before.brokers.get(node), after.brokers.get(node)]
  const because = (what: string) => `, because node ${node} ${what}`
  if (old === undefined) return ''
  if (broker === undefined) return because('was removed')
  if (broker.incarnationId !== old.incarnationId) return because('restarted')
  if (broker.isInControlledShutdown || old.isInControlledShutdown) return because('is stopping')
  if (broker.isFenced) return because('is down')
  const demotion = demotedNodes(after).get(node)
  if (demotion === undefined) return ''
  return because(demotion.failure === undefined ? 'is slow' : 'has a failed link')
}

function* topicEvents(
  before: TopicImage | undefined,
  after: TopicImage | undefined,
  causeFor: (node: number) => string,
): Generator<Occurrence> {
  const topic = (after ?? before)!.name
  const event = (name: string, what: string): Occurrence => ({
    ...adminEvent(`topic.${name}`, `Topic ${topic} ${what}`, describeTopic(topic)),
    subject: { topic },
  })
  if (before !== undefined && before.id !== after?.id) yield event('deleted', 'was deleted')
  if (after === undefined) return
  const count = counted(after.partitions.length, 'partition')
  if (before?.id !== after.id) return yield event('created', `was created with ${count}`)
  if (after.partitions.length > before.partitions.length) yield event('grown', `now has ${count}`)
  const changes = before.partitions.flatMap((old, at) => {
    const state = after.partitions[at]
    return state === undefined || state === old ? [] : [...partitionChanges(old, state, causeFor)]
  })
  for (const [name, same] of Map.groupBy(changes, (one) => one.name)) {
    const [category, severity, what] = PARTITION_EVENTS[name]
    const common = { category, event: name, severity, needs: [describeTopic(topic)] }
    if (same.length > PARTITIONS_LISTED_MAX) {
      const nodes = [...new Set(same.map(({ node }) => node))].sort((a, b) => a - b)
      const cause = same.every((one) => one.cause === same[0]!.cause) ? same[0]!.cause : ''
      const summary = `${counted(same.length, 'partition')} of ${topic} ${what}${cause}`
      const subject = { topic, node: nodes.length === 1 ? nodes[0] : undefined }
      const covers = nodes.length === 1 ? [] : (['node'] as const)
      yield { ...common, summary, subject, covers, details: detailsOf({ Nodes: nodes.join(', ') }) }
      continue
    }
    for (const { state, node, text, cause } of same) {
      const { index: partition, isr, leaderEpoch } = state
      const details = detailsOf({ ISR: isr.join(', '), 'Leader epoch': leaderEpoch })
      const summary = `${topic}-${partition} ${text}${cause}`
      yield { ...common, summary, subject: { topic, partition, node }, details }
    }
  }
}

function* partitionChanges(
  before: PartitionImage,
  state: PartitionImage,
  causeFor: (node: number) => string,
) {
  const change = (name: keyof typeof PARTITION_EVENTS, node: number, text: string, cause = '') => {
    return { name, node, text, cause, state }
  }
  const { leader, replicas } = state
  if (leader !== before.leader && leader < 0) {
    yield change(
      'partition.offline',
      before.leader,
      `lost its leader, node ${before.leader}`,
      causeFor(before.leader),
    )
  } else if (leader !== before.leader) {
    const from = before.leader < 0 ? '' : ` instead of node ${before.leader}`
    const isPreferred = leader === replicas[0] && state.isr.includes(before.leader)
    const cause =
      causeFor(before.leader) || (isPreferred ? ', to restore the preferred leader' : '')
    yield change('partition.leader_changed', leader, `is now led by node ${leader}${from}`, cause)
  }
  const left = before.isr.filter((id) => !state.isr.includes(id))
  const joined = state.isr.filter((id) => !before.isr.includes(id))
  const nodes = (ids: readonly number[]) => `node${ids.length > 1 ? 's' : ''} ${ids.join(', ')}`
  if (left.length > 0) {
    yield change(
      'partition.isr_shrank',
      left[0]!,
      `removed ${nodes(left)} from its ISR`,
      causeFor(left[0]!),
    )
  }
  if (joined.length > 0) {
    yield change('partition.isr_expanded', joined[0]!, `added ${nodes(joined)} to its ISR`)
  }
  if (replicas.join() !== before.replicas.join()) {
    yield change('partition.reassigned', replicas[0]!, `now has replicas on ${nodes(replicas)}`)
  }
}

/** Only the names of settings are recorded, because a value may be a secret. */
function* configEvents({ before, after, changedConfigs }: MetadataChange): Generator<Occurrence> {
  for (const { type, name } of changedConfigs) {
    // The controller stores some state of its own, such as a rebalance plan, under other types.
    if (!Object.values<number>(RESOURCE).includes(type)) continue
    const isTopic = type === RESOURCE.topic
    if (isTopic && before.topics.get(name)?.id !== after.topics.get(name)?.id) continue
    const [old, own] = [overridesOf(before, type, name), overridesOf(after, type, name)]
    const names = [...new Set([...old.keys(), ...own.keys()])]
    if (type === RESOURCE.group) yield* pauseEvents(name, old, own, after)
    const isChanged = (setting: string) =>
      withoutPauses(old, setting) !== withoutPauses(own, setting)
    const changed = names.filter(isChanged).join(', ')
    if (changed === '') continue
    const event = (target: string, ...needs: Permission[]) =>
      adminEvent('config.changed', `The settings of ${target} changed: ${changed}`, ...needs)
    if (isTopic) {
      const needs: Permission = ['describeConfigs', 'topic', name]
      yield { ...event(`topic ${name}`, needs), subject: { topic: name } }
    } else if (type === RESOURCE.group) {
      const needs: Permission = ['describeConfigs', 'group', name]
      yield { ...event(`group ${nameText(name)}`, needs), subject: { group: name } }
    } else {
      const node = name === '' ? 'all nodes' : `node ${nameText(name)}`
      const target = type === RESOURCE.clientMetrics ? `client metrics ${nameText(name)}` : node
      yield event(target, ['describeConfigs', 'cluster'])
    }
  }
}

type Overrides = ReadonlyMap<string, string>

/** The pause of a queue is an entry of `share.topics`, but has an event of its own. */
function withoutPauses(overrides: Overrides, setting: string): string | undefined {
  if (setting !== SHARE_TOPICS) return overrides.get(setting)
  const entries = shareTopicsOf(overrides.get(setting)).filter(({ name }) => name !== PAUSED)
  return entries.map(({ text }) => text).join()
}

function* pauseEvents(
  group: string,
  old: Overrides,
  own: Overrides,
  image: MetadataImage,
): Generator<Occurrence> {
  for (const topic of new Set(shareTopicsOf(own.get(SHARE_TOPICS)).map((one) => one.topic))) {
    const [wasPaused, isPaused] = [old, own].map((overrides) => {
      const value = topicOverridesOf(overrides.get(SHARE_TOPICS), topic).get(PAUSED)
      return (value ?? overrides.get(PAUSED))?.toLowerCase() === 'true'
    })
    if (wasPaused === isPaused || !image.topics.has(topic)) continue
    const what = isPaused ? 'paused' : 'resumed'
    const summary = `Queue ${topic} was ${what} for group ${nameText(group)}`
    const event = adminEvent(`queue.${what}`, summary, describeGroup(group), describeTopic(topic))
    yield { ...event, subject: { group, topic } }
  }
}

function* aclEvents(before: MetadataImage, after: MetadataImage): Generator<Occurrence> {
  const changes = [...after.acls.changesSince(before.acls)]
  for (const [what, same] of Map.groupBy(changes, (one) => (one.after ? 'created' : 'deleted'))) {
    const eventOf = ({ before: old, after: acl }: (typeof same)[number]): Occurrence => {
      const words = aclWords((acl ?? old)!)
      const rule = `${words.permission} ${words.principal} to ${words.operation} ${words.resource}`
      const summary = `An ACL was ${what}: ${nameText(rule)} ${nameText(words.name)}`
      const details = detailsOf({ Pattern: words.pattern, Host: words.host })
      return { ...adminEvent(`acl.${what}`, summary, DESCRIBE_CLUSTER), details }
    }
    // One batch can change 10,000 ACLs, and describing each of them would hold the event loop.
    if (same.length > EVENTS_PER_NAME_MAX) yield countEvent(eventOf(same[0]!), same.length, [])
    else yield* same.map(eventOf)
  }
}

function* accessEvents(before: MetadataImage, after: MetadataImage): Generator<Occurrence> {
  yield* aclEvents(before, after)
  const users = changedKeys(before.users, after.users).map((key) => parseUserKey(key).name)
  for (const user of new Set(users)) {
    const summary = `The credentials of user ${nameText(user)} changed`
    yield adminEvent('user.changed', summary, DESCRIBE_CLUSTER)
  }
  for (const key of changedKeys(before.quotas, after.quotas)) {
    const entity = Object.entries(parseQuotaKey(key))
      .map(([type, name]) => (name === null ? `the default ${type}` : `${type} ${nameText(name)}`))
      .join(' and ')
    const summary = `The quotas of ${entity} changed`
    yield adminEvent('quota.changed', summary, ['describeConfigs', 'cluster'])
  }
  for (const [name, level] of after.features) {
    if (before.features.get(name) === level) continue
    yield adminEvent('feature.changed', `Feature ${name} is now at level ${level}`)
  }
}

function changedKeys<V>(before: SharedMap<V>, after: SharedMap<V>): string[] {
  if (before === after) return []
  // Loading a snapshot replaces every object, so different objects are compared by content.
  const textOf = (value: unknown) => JSON.stringify(value instanceof Map ? [...value] : value)
  return [...after.changesSince(before)]
    .filter((change) => textOf(change.before) !== textOf(change.after))
    .map(({ key }) => key)
}
