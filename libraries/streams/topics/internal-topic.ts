/** Creates or checks a changelog or repartition topic, whatever the broker's defaults are. */

import { UserError } from '../../../base/errors.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { remoteRequests } from '../../client/admin/requests.ts'
import {
  type Configs,
  createTopic,
  DENIED,
  INVALID,
  patient,
  topicExists,
  UNLIMITED,
  writeConfigs,
} from '../../client/admin/setup.ts'
import { conflict } from '../../client/admin/stream-apps.ts'
import { readMeaning } from '../../client/admin/topic-setting.ts'
import type { Cluster, TopicOptions } from '../../client/cluster.ts'
import { hasCode } from '../../client/errors.ts'
import type { OwnTopic } from '../graph/topics.ts'

/** A timestamp is an event time, and only the application knows which records it still needs. */
const REQUIRED: Configs = { 'message.timestamp.type': 'CreateTime', ...UNLIMITED }

const LONG_MAX = '9223372036854775807'
/** Settings that an older broker may not know, or that a broker's policy may forbid. */
const PREFERRED: Configs = {
  // Event time can be far from the broker's clock, as when a backlog is processed.
  'message.timestamp.before.max.ms': LONG_MAX,
  'message.timestamp.after.max.ms': LONG_MAX,
  // Local state that is up to a day old relies on the changelog's tombstones.
  'delete.retention.ms': '86400000',
}

/** Describes a topic in which an application keeps notes about itself. */
export function notesTopic(name: string): OwnTopic {
  return { name, partitions: 1, configs: { 'cleanup.policy': 'compact' } }
}

/**
 * Creates the topic if it does not exist, and otherwise checks its settings. An existing topic
 * needs no Create ACL. A new one also gets the `optional` settings, if the broker accepts them.
 * Returns the partition count. Throws UserError, KafkaError or ClientError.
 */
export async function prepareInternalTopic(
  cluster: Cluster,
  { name, partitions, configs: own }: OwnTopic,
  optional?: Configs,
): Promise<number> {
  const configs = { ...REQUIRED, ...own }
  const isNew = await create(cluster, name, partitions, configs, optional)
  if (!isNew) await correct(cluster, name, configs)
  return partitionsOfMade(cluster, name)
}

/** Returns a new topic's partition count, once the broker has learned of the topic. */
export async function partitionsOfMade(cluster: Cluster, name: string, options?: TopicOptions) {
  const topic = await patient(remoteRequests(cluster)).retried(() => cluster.refresh(name, options))
  return topic.partitions.length
}

async function create(
  cluster: Cluster,
  name: string,
  partitions: number,
  configs: Configs,
  optional?: Configs,
): Promise<boolean> {
  try {
    return await createTopic(cluster, name, partitions, { ...PREFERRED, ...optional, ...configs })
  } catch (error) {
    if (hasCode(error, INVALID) && optional) return create(cluster, name, partitions, configs)
    if (hasCode(error, INVALID)) return createTopic(cluster, name, partitions, configs)
    if (!hasCode(error, DENIED)) throw error
    // Without the Describe ACL, this throws, because the topic may exist.
    if (await topicExists(cluster, name)) return false
    const flags = ['--partitions', partitions, ...flagsOf({ ...optional, ...configs })]
    throw new UserError(
      `the internal topic ${name} does not exist, and the application may not create it. ` +
        `Grant it the Create ACL, or run: ${commandOf('npx odradek topic create', [name], flags)}`,
      1,
      { code: 'unauthorized', cause: error },
    )
  }
}

/**
 * Overrides unsuitable settings that the topic inherits from the broker. Values that someone set on
 * the topic are kept, except for retention limits. Throws UserError if a setting remains that would
 * cause wrong results.
 */
async function correct(cluster: Cluster, name: string, configs: Configs): Promise<void> {
  const found = await readMeaning(patient(remoteRequests(cluster)), name)
  let differing = Object.entries({ ...PREFERRED, ...configs }).filter(([setting, value]) => {
    return found.has(setting) && found.get(setting)!.value !== value
  })
  const changed = differing.filter(
    ([setting]) => setting in UNLIMITED || !found.get(setting)!.isOverride,
  )
  if (changed.length > 0 && (await trySetting(cluster, name, Object.fromEntries(changed)))) {
    differing = differing.filter((entry) => !changed.includes(entry))
  }
  const harmful = differing.filter(([setting, value]) => {
    return isHarmful(setting, found.get(setting)!.value ?? '', value)
  })
  const describe = (wrong: typeof differing, effect: string) => {
    const actual = wrong.map(([setting]) => `${setting}=${found.get(setting)!.value}`).join(' and ')
    return (
      `the internal topic ${name} has ${actual}, which ${effect}. ` +
      `Run: ${commandOf('npx odradek topic alter', [name], flagsOf(Object.fromEntries(wrong)))}`
    )
  }
  if (harmful.length > 0) throw conflict(describe(harmful, 'would cause wrong results'))
  // The application notices a gap in a repartition topic, but not in a changelog.
  const limits = differing.filter(([setting]) => setting in UNLIMITED)
  const policy = found.get('cleanup.policy')?.value ?? ''
  if (limits.length === 0 || !policy.includes('delete') || !policy.includes('compact')) return
  const text = `${describe(limits, 'lets the broker delete state')}, or set cleanup.policy=compact`
  throw conflict(text)
}

/** Changes settings of a topic. Returns false if an ACL or a policy forbids that. */
export async function trySetting(
  cluster: Cluster,
  name: string,
  configs: Configs,
): Promise<boolean> {
  try {
    await writeConfigs(cluster, { topic: name }, configs)
    return true
  } catch (error) {
    if (hasCode(error, [...DENIED, ...INVALID])) return false
    throw error
  }
}

function isHarmful(setting: string, actual: string, wanted: string): boolean {
  if (setting === 'message.timestamp.type') return true
  if (setting !== 'cleanup.policy') return false
  // Compaction would drop records of a repartition topic, and a changelog depends on it.
  return wanted.includes('compact') !== actual.includes('compact')
}

function flagsOf(configs: Configs): string[] {
  return Object.entries(configs).flatMap(([setting, value]) => ['--config', `${setting}=${value}`])
}
