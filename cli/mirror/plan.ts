/** The plan that a mirror command prints before it changes anything, and the topics in it. */

import { forEachConcurrently } from '../../base/concurrency.ts'
import { SHARE_TOPICS, timerGroupOf } from '../../base/wire/queue/share-topics.ts'
import { alterConfigs, readConfigs } from '../../libraries/client/admin/configs.ts'
import { ask } from '../confirm.ts'
import { type Format, printRows, printStatus } from '../output.ts'
import { CONCURRENT_REQUESTS } from './groups.ts'
import { isRejection, type Side, type SourceOptions } from './sides.ts'
import { type ListedTopic, namesOf } from './states.ts'
import { SettingsPlanner } from './topic-settings.ts'

/** A compacted topic's copy may well be behind for this long. */
const SHORT_TOMBSTONE_MS = 3_600_000

export interface PlannedTopic extends ListedTopic {
  /** 0 if the other cluster lacks the topic. */
  readonly existingPartitions: number
  readonly settings: Readonly<Record<string, string>>
}

export interface Plan {
  readonly topics: PlannedTopic[]
  /** Everything that the command changes, besides the partitions and settings of `topics`. */
  changes: string[]
  readonly leftOut: string[]
  warnings: string[]
}

/** A remark about one topic. */
export interface Note {
  readonly name: string
  readonly text: string
}

/** Returns a line for each distinct remark, with its topics. */
export const linesOf = (notes: readonly Note[]): string[] =>
  [...Map.groupBy(notes, ({ text }) => text)]
    .map(([text, row]) => `${text}: ${namesOf(row).sort().join(', ')}`)
    .sort()

/** Adds the settings to topics that are to be copied, and leaves out those that cannot be. */
export async function planTopics(
  from: Side,
  to: Side,
  wanted: readonly Omit<PlannedTopic, 'settings'>[],
): Promise<Plan> {
  const planner = new SettingsPlanner(from, to)
  const topics: PlannedTopic[] = []
  const notes: (Note & { isWarning?: boolean })[] = []
  await forEachConcurrently(wanted, CONCURRENT_REQUESTS, async (topic) => {
    const { name, existingPartitions } = topic
    const planned = await planner.plan(name, existingPartitions > 0)
    const value = (setting: string) => planned.original.get(setting)?.value ?? ''
    for (const text of planned.leftOut) notes.push({ text, name })
    if (planned.lacksEssential) {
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
    } else if (planned.original.has('queue.enable') && (await hasTimers(from, name))) {
      notes.push({ name, text: 'the delayed jobs and schedules of topics without queue.enable' })
    }
    if (to.isSource && value('message.timestamp.type') === 'LogAppendTime') {
      notes.push({ name, text: 'records get new timestamps under LogAppendTime', isWarning: true })
    }
  })
  return {
    topics: topics.sort((a, b) => (a.name < b.name ? -1 : 1)),
    changes: [],
    leftOut: linesOf(notes.filter(({ isWarning }) => !isWarning)),
    warnings: linesOf(notes.filter(({ isWarning }) => isWarning)),
  }
}

async function hasTimers({ requests }: Side, topic: string): Promise<boolean> {
  const settings = await readConfigs(requests, { group: timerGroupOf(topic) }).catch((error) => {
    if (!isRejection(error)) throw error
  })
  return settings?.get(SHARE_TOPICS)?.value === topic
}

export const isChanged = (topic: PlannedTopic) =>
  topic.partitionCount > topic.existingPartitions || Object.keys(topic.settings).length > 0

export function printPlan({ topics, changes, leftOut, warnings }: Plan, format: Format): void {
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
  } else {
    for (const one of changed) {
      const values = [`partitions=${one.partitionCount}`, ...settingsOf(one)]
      printStatus(`plan: give topic ${one.name} ${values.join(' ')}`)
    }
  }
  for (const line of changes) printStatus(`plan: ${line}`)
  for (const line of leftOut) printStatus(`left out: ${line}`)
  for (const line of warnings) printStatus(`warning: ${line}`)
}

/** A command plans again after waiting for applications, and shows the plan if it has grown. */
export class Approval {
  readonly #format: Format
  readonly #isConfirmed: boolean
  #approved: ReadonlySet<string> | undefined

  constructor(format: Format, { yes }: SourceOptions) {
    this.#format = format
    this.#isConfirmed = yes === true
  }

  /** Returns false if the user has approved all of this plan before. Throws UserError. */
  async obtain(plan: Plan, question: string): Promise<boolean> {
    const steps = [
      ...plan.changes,
      ...plan.topics.filter(isChanged).map((one) => JSON.stringify(one)),
    ]
    const approved = this.#approved
    if (approved && steps.every((step) => approved.has(step))) return false
    if (approved) printStatus('the plan has changed in the meantime')
    printPlan(plan, this.#format)
    await ask(question, this.#isConfirmed)
    this.#approved = new Set(steps)
    return true
  }
}

/** Returns the existing topics whose settings change. */
export const reconfigured = ({ topics }: Plan): PlannedTopic[] =>
  topics.filter((one) => one.existingPartitions > 0 && Object.keys(one.settings).length > 0)

export function updateSettings({ requests }: Side, plan: Plan): Promise<void> {
  return forEachConcurrently(reconfigured(plan), CONCURRENT_REQUESTS, ({ name, settings }) =>
    alterConfigs(requests, { topic: name }, settings),
  )
}
