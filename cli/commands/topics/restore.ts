/**
 * odradek topic append FOLDER: appends the records of a partition directory that a topic lacks to
 * that topic. Nothing is sent unless the topic would store every record and keep it.
 */

import { basename, resolve } from 'node:path'
import { UserError } from '../../../base/errors.ts'
import { realRandom } from '../../../base/real/random.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { counted } from '../../../base/units.ts'
import { TOPIC_AUTHORIZATION_FAILED } from '../../../base/wire/errors.ts'
import { lookUpRange } from '../../../libraries/client/admin/offset-lookup.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { ClientError, hasCode, KafkaError } from '../../../libraries/client/errors.ts'
import { Producer, type ProducerRecord, sizeOf } from '../../../libraries/client/producer.ts'
import { StoredTimers } from '../../../node/share/stored-timers.ts'
import { EXIT, type SharedOptions, withCluster } from '../../client/session.ts'
import { print, printStatus } from '../../output.ts'
import { dateOf, type Obstacle, Survey } from '../../restore/obstacles.ts'
import { originalTopicOf } from '../../restore/original-topic.ts'
import { presentRanges } from '../../restore/present-records.ts'
import { partitionOf, type Selection, StoredLog, type Target } from '../../restore/stored-log.ts'
import { assess, configOption, type Source } from '../../restore/target-topic.ts'

interface RestoreOptions extends Selection {
  readonly force?: boolean
  readonly metadataDir?: string
}

export interface AppendOptions extends SharedOptions, RestoreOptions {
  readonly to?: string
  readonly dryRun?: boolean
}

const SEND_RECORDS = 500
const SEND_BYTES = 512 * 1024

export async function runAppend(folder: string, options: AppendOptions): Promise<void> {
  const target = targetOf(folder, options.to)
  if (options.dryRun === true) print(summaryOf(folder, target, options))
  else await withCluster(options, (cluster) => restore(cluster, folder, target, options))
}

export function targetOf(folder: string, to: string | undefined): Target {
  if (to !== undefined) {
    const found = /^(.+):(\d+)$/.exec(to)
    if (found === null) throw new UserError(`--to must be TOPIC:INDEX, not '${to}'`, EXIT.usage)
    return { topic: found[1]!, partition: Number(found[2]) }
  }
  const target = partitionOf(basename(resolve(folder)))
  if (target !== undefined) return target
  const message = `${folder} is not named after a partition; name the target with --to TOPIC:INDEX`
  throw new UserError(message, EXIT.usage)
}

function sourceOf(folder: string, options: RestoreOptions): Source {
  const log = new StoredLog(folder, options)
  const survey = new Survey()
  for (const record of log.records()) survey.add(record)
  return { log, survey, original: originalTopicOf(folder, options.metadataDir) }
}

export function summaryOf(folder: string, target: Target, options: RestoreOptions = {}): string {
  const { log, survey, original } = sourceOf(folder, options)
  const { count, firstOffset, lastOffset, oldestMs, newestMs } = survey
  const times = oldestMs <= newestMs ? `, ${dateOf(oldestMs)} to ${dateOf(newestMs)}` : ''
  const records = `${count} records, offsets ${firstOffset} to ${lastOffset}${times}`
  const lines = [`${nameOf(target)}: ${count === 0 ? 'no records' : records}`, ...log.notes()]
  const summary = describeTimers(new StoredTimers(log))
  log.close()
  if (summary !== undefined) lines.push(`The job queue also has ${summary}`)
  if (original.stored !== undefined) {
    const { partitionCount, replicationFactor, overrides } = original.stored
    const shape = `--partitions ${partitionCount} --replicas ${replicationFactor}`
    lines.push(`The original topic had ${commandOf(shape, [], configOption(overrides))}`)
  }
  return lines.join('\n')
}

export async function restore(
  cluster: Cluster,
  folder: string,
  target: Target,
  options: RestoreOptions = {},
): Promise<void> {
  const whole = new StoredLog(folder, options)
  const present = await presentIn(cluster, whole, target, options).finally(() => whole.close())
  const source = sourceOf(folder, { ...options, present })
  await append(cluster, source, target, options).finally(() => source.log.close())
}

async function append(cluster: Cluster, source: Source, target: Target, options: RestoreOptions) {
  const { log, survey, original } = source
  const { obstacles, partitionCount } = await assess(cluster, source, target)
  const canForce = obstacles.every(({ effect }) => effect !== 'rejected')
  if (obstacles.length > 0 && !(canForce && options.force === true)) {
    throw new UserError(rejectionOf(target, obstacles, canForce))
  }
  const { count, firstOffset } = await send(cluster, log, target)
  // The settings may have changed meanwhile, or the broker's clock may differ from this one.
  const { earliest: startOffset } = await lookUpRange(remoteRequests(cluster), target)
  if (firstOffset >= 0 && startOffset > firstOffset && options.force !== true) {
    throw new UserError(
      `sent ${count} records to ${nameOf(target)} from offset ${firstOffset}, but those below ` +
        `offset ${startOffset} have already been deleted; check the retention of the topic`,
    )
  }
  const lines = [`sent ${count} records to ${nameOf(target)}`, ...log.notes()]
  const timerLines = await sendTimers(cluster, log, target, count)
  for (const { reason } of obstacles) lines.push(`Warning: ${reason}`)
  const isKeyed = survey.keylessCount < survey.count
  if (isKeyed && original.stored !== undefined && original.partitionCount !== partitionCount) {
    lines.push(
      `Warning: the original topic had ${original.partitionCount} partitions and this one has ` +
        `${partitionCount}, so producers will send the same keys to other partitions`,
    )
  }
  printStatus([...lines, ...timerLines].join('\n'))
}

/** Finds nothing in a partition that does not exist, which `assess` then explains. */
async function presentIn(cluster: Cluster, log: StoredLog, to: Target, { force }: RestoreOptions) {
  const { topics } = await cluster.metadata([to.topic])
  if (to.partition >= (topics[0]?.partitions.length ?? 0)) return []
  try {
    return await presentRanges(cluster, log, to)
  } catch (error) {
    if (!hasCode(error, [TOPIC_AUTHORIZATION_FAILED])) throw error
    if (force === true) return []
    throw new UserError(
      `the records that ${nameOf(to)} already has cannot be skipped without the Read permission ` +
        'on the topic; grant it, or pass --force to send all records',
      EXIT.denied,
      { cause: error },
    )
  }
}

/** Returns undefined if there are none. */
function describeTimers({ counts: { delayed, schedules } }: StoredTimers): string | undefined {
  if (delayed + schedules === 0) return undefined
  return `${counted(delayed, 'delayed job')} and ${counted(schedules, 'schedule')}`
}

async function sendTimers(cluster: Cluster, log: StoredLog, target: Target, sentRecords: number) {
  const timers = new StoredTimers(log)
  const summary = describeTimers(timers)
  if (summary === undefined) return []
  try {
    const existing = await timers.send(remoteRequests(cluster), target, realRandom.uint32() | 0)
    const skipped = `Skipped ${existing} of them, because the queue already has their ID or name`
    return [`Restored ${summary}`, ...(existing > 0 ? [skipped] : [])]
  } catch (cause) {
    if (!(cause instanceof KafkaError || cause instanceof ClientError)) throw cause
    const sent = `sent ${sentRecords} records to ${nameOf(target)}`
    const text = `${sent}, but not all of its ${summary}`
    throw new UserError(`${text}: ${cause.message}`, EXIT.failure, { cause })
  }
}

function rejectionOf(target: Target, obstacles: readonly Obstacle[], canForce: boolean): string {
  const fixes = configOption(obstacles.flatMap(({ fix }) => (fix === undefined ? [] : [fix])))
  const alter = commandOf('odradek topic alter', [target.topic], fixes)
  return [
    `sent nothing, because ${nameOf(target)} would not keep all records as they are:`,
    ...obstacles.map(({ reason }) => `  ${reason}`),
    ...(fixes.length === 0 ? [] : [`Change the topic with: ${alter}`]),
    ...(canForce ? ['To send the records anyway, add --force.'] : []),
  ].join('\n')
}

/** Returns the number of records sent, and the new offset of the first one or -1. */
async function send(cluster: Cluster, log: StoredLog, { topic, partition }: Target) {
  const producer = new Producer(cluster, { createsTopics: false })
  let waiting: ProducerRecord[] = []
  let bytes = 0
  let count = 0
  let firstOffset = -1
  const flush = async () => {
    const delivered = await producer.send(topic, waiting)
    if (count === 0) firstOffset = delivered[0]!.offset
    count += delivered.length
    waiting = []
    bytes = 0
  }
  for (const { key, value, headers, timestampMs } of log.records()) {
    const record = { key, value, headers, timestampMs, partition }
    waiting.push(record)
    bytes += sizeOf(record)
    if (waiting.length >= SEND_RECORDS || bytes >= SEND_BYTES) await flush()
  }
  if (waiting.length > 0) await flush()
  return { count, firstOffset }
}

const nameOf = ({ topic, partition }: Target): string => `${topic}:${partition}`
