/** Checks the topic that a restore writes to, and explains how to create or change it. */

import { UserError } from '../../base/errors.ts'
import { realRandom } from '../../base/real/random.ts'
import { commandOf } from '../../base/shell-command.ts'
import { CLUSTER_AUTHORIZATION_FAILED, UNKNOWN_TOPIC_OR_PARTITION } from '../../base/wire/errors.ts'
import { lookUpRange } from '../../libraries/client/admin/offset-lookup.ts'
import { diskUsage } from '../../libraries/client/admin/rebalance.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { readMeaning } from '../../libraries/client/admin/topic-setting.ts'
import { createTopic } from '../../libraries/client/admin/topics.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { check, hasCode, KafkaError } from '../../libraries/client/errors.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { KeyMap } from '../../storage/log/compaction/key-map.ts'
import { EXIT } from '../client/session.ts'
import { hasPolicy, type Obstacle, obstaclesTo, type Settings, type Survey } from './obstacles.ts'
import type { OriginalTopic } from './original-topic.ts'
import type { StoredLog, Target } from './stored-log.ts'

/** The key map takes 24 bytes per slot, so this is 200 MB for 7.5 million keys. */
const KEY_SLOTS_MAX = 2 ** 23

export interface Source {
  readonly log: StoredLog
  readonly survey: Survey
  readonly original: OriginalTopic
}

export interface Assessment {
  readonly partitionCount: number
  readonly obstacles: readonly Obstacle[]
}

/** Throws UserError, with the command that creates it, if the partition does not exist. */
export async function assess(cluster: Cluster, source: Source, to: Target): Promise<Assessment> {
  const { topic, partition } = to
  const { topics, brokers } = await cluster.metadata([topic])
  const errorCode = topics[0]?.errorCode ?? UNKNOWN_TOPIC_OR_PARTITION
  if (errorCode === UNKNOWN_TOPIC_OR_PARTITION) {
    throw new UserError(await creationAdvice(cluster, source, to, brokers.length), EXIT.notFound)
  }
  check(errorCode, topic)
  const partitionCount = topics[0]!.partitions.length
  if (partition >= partitionCount) {
    const count = Math.max(source.original.partitionCount, partition + 1)
    const command = commandOf('odradek topic alter', [topic], ['--partitions', count])
    const message = `partition ${topic}:${partition} does not exist; create it with: ${command}`
    throw new UserError(message, EXIT.notFound)
  }
  const configs = await readMeaning(remoteRequests(cluster), topic)
  const settings = toSettings([...configs].map(([name, { value }]) => ({ name, value })))
  const isLimited = Number(settings.get('retention.bytes') ?? -1) >= 0
  const obstacles = obstaclesOf(
    cluster,
    source,
    settings,
    isLimited ? await sizeOf(cluster, to) : 0,
  )
  if (hasPolicy(settings, 'compact')) obstacles.push(...(await overwrites(cluster, source, to)))
  return { partitionCount, obstacles }
}

function toSettings(configs: readonly { name: string; value: string | null }[]): Settings {
  return new Map(configs.flatMap(({ name, value }) => (value === null ? [] : [[name, value]])))
}

/** Returns Infinity if the partition has records whose size this user may not see. */
async function sizeOf(cluster: Cluster, { topic, partition }: Target): Promise<number> {
  const { earliest, latest } = await lookUpRange(remoteRequests(cluster), { topic, partition })
  if (earliest === latest) return 0
  try {
    const sizes = (await diskUsage(remoteRequests(cluster))).replicas.get(topic)?.[partition]
    return sizes === undefined ? Number.POSITIVE_INFINITY : Math.max(...sizes.values())
  } catch (error) {
    if (hasCode(error, [CLUSTER_AUTHORIZATION_FAILED])) return Number.POSITIVE_INFINITY
    throw error
  }
}

function obstaclesOf(
  cluster: Cluster,
  source: Source,
  settings: Settings,
  existingBytes = 0,
): Obstacle[] {
  const { log, survey, original } = source
  const wasCompacted = original.stored && hasPolicy(original.stored.overrides, 'compact')
  let repeatsKeys = false
  if (hasPolicy(settings, 'compact') && wasCompacted !== true) {
    const keys = keyMapFor(survey.count)
    // If the map overflows, repeated keys cannot be ruled out.
    for (const { key } of log.records()) if (key !== null) keys.set(key, 0)
    repeatsKeys = keys.size < survey.count
  }
  return obstaclesTo(survey, settings, { nowMs: cluster.clock.nowMs(), repeatsKeys, existingBytes })
}

function keyMapFor(count: number): KeyMap {
  const slotCount = Math.min(2 ** Math.ceil(Math.log2(2 * count + 16)), KEY_SLOTS_MAX)
  return new KeyMap(slotCount, 0, realRandom)
}

/** In a compacted topic, a restored record replaces the current value of its key. */
async function overwrites(cluster: Cluster, source: Source, to: Target): Promise<Obstacle[]> {
  const consumer = new Fetcher(cluster, { startAt: 'earliest' })
  const endOffset = await consumer.offset(to.topic, to.partition, 'latest')
  await consumer.assign([to])
  const isAtEnd = () => consumer.positions()[0]!.offset >= endOffset
  if (isAtEnd()) return []
  const keys = keyMapFor(source.survey.count)
  let isComplete = true
  for (const { key } of source.log.records()) {
    if (key !== null && !keys.set(key, 0)) isComplete = false
  }
  while (isComplete && !isAtEnd()) {
    const records = await consumer.poll()
    if (records.some(({ key }) => key !== null && keys.get(key) >= 0)) break
    if (isAtEnd()) return []
  }
  const reason =
    `compaction ${isComplete ? 'replaces' : 'may replace'} records that the partition already ` +
    'has with the restored records of the same keys; restore into another topic with --to'
  return [{ effect: 'deleted', reason }]
}

async function creationAdvice(
  cluster: Cluster,
  source: Source,
  { topic, partition }: Target,
  brokerCount: number,
): Promise<string> {
  const { stored, partitionCount } = source.original
  const wanted = new Map(stored?.overrides)
  const obstacles = obstaclesOf(
    cluster,
    source,
    new Map([...(await defaults(cluster, topic)), ...wanted]),
  )
  for (const { fix } of obstacles) if (fix !== undefined) wanted.set(...fix)
  const count = Math.max(partitionCount, partition + 1)
  const replicas = stored ? ['--replicas', Math.min(stored.replicationFactor, brokerCount)] : []
  const options = ['--partitions', stored ? count : 'COUNT', ...replicas, ...configOption(wanted)]
  const create = commandOf('odradek topic create', [topic], options)
  return [
    `topic ${topic} does not exist; create it with: ${create}`,
    stored
      ? 'The partition count and the settings are those of the original topic.'
      : `Use the partition count of the original topic, which had at least ${count}, and add its ` +
        'settings. No metadata log next to the directory describes it; --metadata-dir names one.',
    ...obstacles.map(({ reason, fix }) => `${fix?.[0]} is different, because ${reason}.`),
  ].join('\n')
}

/** The settings that a new topic would get, as far as this user may know them. */
async function defaults(cluster: Cluster, name: string): Promise<Settings> {
  const topic = { name, partitions: 1, replicationFactor: 1 }
  try {
    return toSettings((await createTopic(remoteRequests(cluster), topic, true)).configs)
  } catch (error) {
    if (error instanceof KafkaError) return new Map()
    throw error
  }
}

/** Returns the words that pass settings to `topic create` and `topic alter`. */
export function configOption(settings: Iterable<readonly [string, string]>): string[] {
  const words = [...settings].map(([name, value]) => `${name}=${value}`)
  return words.length === 0 ? [] : ['--config', ...words]
}
