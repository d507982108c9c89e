/** Plans and applies what `mirror create` copies besides records. `mirror promote` repeats it. */
import { forEachConcurrently } from '../../base/concurrency.ts'
import { groupBy } from '../../base/group-by.ts'
import { counted } from '../../base/units.ts'
import {
  isPromoted,
  type MirrorSource,
  type MirrorStatus,
} from '../../base/wire/messages/mirror.ts'
import { isInternalTopic } from '../../base/wire/topic-names.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { changeMirror } from '../../libraries/client/admin/mirror.ts'
import { succeeded } from '../../libraries/client/admin/requests.ts'
import { readMetadata } from '../../libraries/client/admin/topics.ts'
import { type Format, printRows, printStatus } from '../output.ts'
import { type AccessPlan, applyAccess, describeAccess, planAccess } from './access-plan.ts'
import { allGroups, CONCURRENT_REQUESTS, isOfType, unverifiedGroups } from './groups.ts'
import { listed, matcherOf, type Side, type Sides } from './sides.ts'
import { SettingsPlanner } from './topic-settings.ts'

/** The topic of Confluent's schema registry. It is copied only if `--topics` names it. */
const SCHEMAS_TOPIC = '_schemas'
const TIER_TOPIC = '__remote_log_metadata'
const TOPICS_PER_REQUEST = 100
/** A compacted topic's copy may well be behind for this long. */
const SHORT_TOMBSTONE_MS = 3_600_000

export interface ListedTopic {
  readonly name: string
  readonly id: string
  readonly partitionCount: number
}

export interface PlannedTopic extends ListedTopic {
  /** 0 if the other cluster lacks the topic. */
  readonly existingPartitions: number
  readonly settings: Readonly<Record<string, string>>
}

export interface TopicsPlan {
  readonly topics: PlannedTopic[]
  readonly leftOut: string[]
  readonly warnings: string[]
}

export interface CopyPlan extends TopicsPlan, AccessPlan {
  readonly groupCount: number
}

/** By name, without the internal topics. */
export function topicsOf({ requests }: Side): Promise<Map<string, ListedTopic>> {
  return requests.retried(async () => {
    const topics = (await readMetadata(requests, null)).topics.flatMap((topic) => {
      const { name, isInternal, topicId: id, partitions } = topic
      if (name === null || isInternal || isInternalTopic(name) || name === TIER_TOPIC) return []
      succeeded(topic, `topic ${name}`)
      return [[name, { name, id, partitionCount: partitions.length }] as const]
    })
    return new Map(topics.sort(([a], [b]) => (a < b ? -1 : 1)))
  })
}

export function selectorOf({ include, exclude }: MirrorSource): (name: string) => boolean {
  const [isIncluded, isExcluded] = [matcherOf(include.length ? include : ['*']), matcherOf(exclude)]
  return (name) =>
    name === SCHEMAS_TOPIC ? include.includes(name) : isIncluded(name) && !isExcluded(name)
}

/** `status` must have checked the source. */
export function warnOfUncopied({ source, uncopiedTopics, back }: MirrorStatus): void {
  const names = uncopiedTopics.filter((name) => name !== TIER_TOPIC).filter(selectorOf(source))
  if (names.length === 0 || back !== undefined) return
  const advice = 'repeat `odradek mirror create` to copy them'
  printStatus(`warning: the source has topics without a copy: ${listed(names, 20)}; ${advice}`)
}

/** Adds the settings to topics that are to be copied, and leaves out those that cannot be. */
export async function planTopics(
  from: Side,
  to: Side,
  wanted: readonly Omit<PlannedTopic, 'settings'>[],
): Promise<TopicsPlan> {
  const planner = new SettingsPlanner(from, to)
  const topics: PlannedTopic[] = []
  const notes: { text: string; name: string; isWarning?: boolean }[] = []
  await forEachConcurrently(wanted, CONCURRENT_REQUESTS, async (topic) => {
    const { name, existingPartitions } = topic
    const planned = await planner.plan(name, existingPartitions > 0)
    const value = (setting: string) => planned.original.get(setting)?.value ?? ''
    for (const text of planned.leftOut) notes.push({ text, name })
    if (planned.lacksEssential && existingPartitions === 0) {
      notes.push({ name, text: 'whole topics, because their retention cannot be set' })
      return
    }
    topics.push({ ...topic, settings: planned.changes })
    const isBrief = Number(value('delete.retention.ms')) < SHORT_TOMBSTONE_MS
    if (from.isSource && value('cleanup.policy').includes('compact') && isBrief) {
      const text = 'a copy stops if it is behind for longer than a short delete.retention.ms'
      notes.push({ name, text, isWarning: true })
    }
    if (value('queue.enable') === 'true' && to.isSource) {
      notes.push({ name, text: 'the delayed jobs and schedules that were added here' })
    } else if (value('queue.enable') === 'true') {
      const text = 'the source keeps running its delayed jobs and schedules until you stop it'
      notes.push({ name, text, isWarning: true })
    }
    if (to.isSource && value('message.timestamp.type') === 'LogAppendTime') {
      notes.push({ name, text: 'records get new timestamps under LogAppendTime', isWarning: true })
    }
  })
  const linesOf = (some: typeof notes) =>
    [...groupBy(some, ({ text }) => text)]
      .map(([text, row]) => `${text}: ${listed(row.map(({ name }) => name).sort(), Infinity)}`)
      .sort()
  return {
    topics: topics.sort((a, b) => (a.name < b.name ? -1 : 1)),
    leftOut: linesOf(notes.filter(({ isWarning }) => !isWarning)),
    warnings: linesOf(notes.filter(({ isWarning }) => isWarning)),
  }
}

/** Changes nothing. */
export async function planCopy(sides: Sides, status: MirrorStatus | null): Promise<CopyPlan> {
  const { source, here, definition, registries } = sides
  const [theirs, ours, groups] = await Promise.all([
    topicsOf(source),
    topicsOf(here),
    allGroups(source.requests),
  ])
  const mirrored = new Map(status?.topics.map((topic) => [topic.name, topic]))
  const isSelected = selectorOf(definition)
  const skipped: [reason: string, name: string][] = []
  const wanted = [...theirs.values()].flatMap((topic) => {
    const { name, id, partitionCount } = topic
    const copy = mirrored.get(name)
    const existingPartitions = ours.get(name)?.partitionCount ?? 0
    const skip = (reason: string) => void skipped.push([reason, name])
    if (copy === undefined) {
      if (!isSelected(name)) skip('topics that are not selected')
      else if (existingPartitions > 0) skip('topics that this cluster already has')
      else return { ...topic, existingPartitions }
    } else if (copy.sourceTopicId !== id) skip('topics that were created again since their copy')
    else if (!isPromoted(copy.partitions[0]!.state)) return { ...topic, existingPartitions }
    else if (partitionCount > copy.partitions.length) skip('new partitions of promoted topics')
    return []
  })
  const { topics, leftOut, warnings } = await planTopics(source, here, wanted)
  for (const [reason, row] of groupBy(skipped, ([reason]) => reason)) {
    leftOut.push(`${reason}: ${row.map(([, name]) => name).join(', ')}`)
  }
  if (registries === undefined) leftOut.push('schemas, because --source-registry is not given')
  const access = await planAccess(source, here, groups, leftOut)
  leftOut.push('broker settings, delegation tokens and transactional IDs')
  warnings.push(...(await unverifiedGroups(source.requests)))
  const streams = groups.flatMap((group) => (isOfType(group, 'streams') ? group.name : []))
  if (streams.length > 0) {
    warnings.push(`these streams groups need group.protocol=classic here: ${listed(streams)}`)
  }
  for (const pattern of definition.include) {
    if (![...theirs.keys()].some(matcherOf([pattern]))) warnings.push(`no topic matches ${pattern}`)
  }
  return { topics, ...access, groupCount: groups.length, leftOut, warnings }
}

const isChanged = (topic: PlannedTopic) =>
  topic.partitionCount > topic.existingPartitions || Object.keys(topic.settings).length > 0

/** Returns phrases such as '3 topics'. */
export function changesOf(plan: CopyPlan): string[] {
  const count = plan.topics.filter(isChanged).length
  return [...(count > 0 ? [counted(count, 'topic')] : []), ...describeAccess(plan)]
}

/** Prints the topics that are created or changed, and everything that is left out. */
export function printPlan({ topics, leftOut, warnings }: TopicsPlan, format: Format): void {
  const changed = topics.filter(isChanged)
  const settingsOf = ({ settings }: PlannedTopic) =>
    Object.entries(settings).map(([name, value]) => `${name}=${value}`)
  if (changed.length > 0 && (format === 'text' || format === 'wide')) {
    printRows(
      changed,
      [
        { title: 'TOPIC', value: ({ name }) => name },
        { title: 'PARTITIONS', value: ({ partitionCount }) => partitionCount },
        { title: 'ACTION', value: (topic) => (topic.existingPartitions > 0 ? 'update' : 'create') },
        { title: 'SETTINGS', value: (topic) => settingsOf(topic).join(' ') },
      ],
      format,
    )
  }
  for (const line of leftOut) printStatus(`left out: ${line}`)
  for (const line of warnings) printStatus(`warning: ${line}`)
}

export async function applyCopy({ here }: Sides, mirrorId: string, plan: CopyPlan): Promise<void> {
  const { requests } = here
  // The ACLs come first, so that no topic is ever readable without them.
  await applyAccess(requests, plan)
  const added = plan.topics
    .filter((topic) => topic.partitionCount > topic.existingPartitions)
    .map(({ name, id: sourceTopicId, partitionCount, settings }) => {
      const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
      return { name, sourceTopicId, partitionCount, configs, ranges: [] }
    })
  for (let at = 0; at < added.length; at += TOPICS_PER_REQUEST) {
    const topics = added.slice(at, at + TOPICS_PER_REQUEST)
    await changeMirror(requests, 'add', { mirrorId, topics })
  }
  await updateSettings(here, plan.topics)
}

export function updateSettings({ requests }: Side, topics: readonly PlannedTopic[]): Promise<void> {
  const changed = topics.filter((it) => it.existingPartitions && Object.keys(it.settings).length)
  return forEachConcurrently(changed, CONCURRENT_REQUESTS, ({ name, settings }) =>
    alterConfigs(requests, { topic: name }, settings),
  )
}
