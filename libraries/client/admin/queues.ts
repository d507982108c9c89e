/** Counts and pauses the jobs of a queue, for the library, the command line and the HTTP API. */

import { UserError } from '../../../base/errors.ts'
import { LEADER_NOT_AVAILABLE } from '../../../base/wire/errors.ts'
import { queueJobs } from '../../../base/wire/messages/1000-queue-jobs.ts'
import { SHARE_TOPICS } from '../../../base/wire/queue/share-topics.ts'
import type { Infer, Written } from '../../../base/wire/schema.ts'
import { ClientError, check } from '../errors.ts'
import { alterConfigs, type ListChange, readConfigs } from './configs.ts'
import { lookUpRanges } from './offset-lookup.ts'
import { PAUSED, type QueueGroup, readQueueSettings, startOffsetsOf } from './queue-settings.ts'
import { type AdminRequests, succeeded } from './requests.ts'

export interface PartitionProgress {
  readonly partition: number
  readonly startOffset: number
  readonly endOffset: number
  readonly unfinished: number
}

export interface QueueCounts {
  readonly waiting: number
  /** The jobs that are not due yet, or wait for another attempt. */
  readonly delayed: number
  /** Null if a broker does not say, in which case these jobs count as waiting. */
  readonly running: number | null
  readonly partitions: readonly PartitionProgress[]
}

/** A partition that no worker has fetched yet is unfinished from its first record. */
export async function progressOf(
  requests: AdminRequests,
  { queue, group }: QueueGroup,
): Promise<PartitionProgress[]> {
  const known = await startOffsetsOf(requests, group)
  const ranges = await lookUpRanges(requests, queue)
  return ranges.map(({ partition, earliest, latest: endOffset }) => {
    const found = known.find((one) => one.topic === queue && one.partition === partition)
    const startOffset = Math.max(earliest, found?.startOffset ?? -1)
    const span = endOffset - startOffset
    const unfinished = found === undefined || found.lag < 0 ? span : Math.min(found.lag, span)
    return { partition, startOffset, endOffset, unfinished }
  })
}

export async function countJobs(requests: AdminRequests, source: QueueGroup): Promise<QueueCounts> {
  const described = await describeJobs(requests, source.queue, { countedGroup: source.group })
  const sums = { waiting: 0, delayed: 0, running: 0 }
  const partitions = (await progressOf(requests, source)).map((progress) => {
    const own = described[progress.partition]
    const { queued = Infinity, running = 0, retrying = 0, delayed = 0 } = own ?? {}
    // The lag can include the records of delayed jobs, and `queued` transaction markers.
    const unfinished = Math.min(progress.unfinished, queued)
    sums.waiting += Math.max(0, unfinished - running - retrying)
    sums.delayed += delayed + retrying
    sums.running += running
    return { ...progress, unfinished }
  })
  return { ...sums, running: described.includes(undefined) ? null : sums.running, partitions }
}

export interface KeyCounts {
  /** Null for the jobs without a key. */
  readonly key: Buffer | null
  readonly waiting: number
  /** The jobs that wait for another attempt. */
  readonly retrying: number
  readonly running: number
}

export async function countJobsOfKey(requests: AdminRequests, source: QueueGroup, key: Buffer) {
  const asked = { countedGroup: source.group, countedKey: key }
  const sums = { waiting: 0, delayed: 0, running: 0 }
  for (const partition of await describeJobs(requests, source.queue, asked)) {
    if (partition?.areKeysCounted !== true) {
      const text = `a broker of queue ${source.queue} does not support counts by key`
      throw new UserError(text, 1, { code: 'unsupported' })
    }
    const { waiting = 0, running = 0, retrying = 0 } = partition.keys[0] ?? {}
    sums.waiting += waiting
    sums.delayed += partition.delayed + retrying
    sums.running += running
  }
  return sums
}

/**
 * Returns the keys with the most jobs that are due and unfinished. The list is not complete on
 * Apache Kafka, without Read on the topic, or if a leader could not read its backlog in time.
 */
export async function longestBacklogs(requests: AdminRequests, source: QueueGroup, count: number) {
  const asked = { countedGroup: source.group, longestKeys: count }
  const described = await describeJobs(requests, source.queue, asked)
  const all = described.flatMap((partition) => partition?.keys ?? [])
  const keys = [...Map.groupBy(all, ({ key }) => key?.toString('hex')).values()].map(
    (parts): KeyCounts => {
      const sum = (name: Exclude<keyof KeyCounts, 'key'>) =>
        parts.reduce((total, one) => total + one[name], 0)
      return {
        key: parts[0]!.key,
        waiting: sum('waiting'),
        retrying: sum('retrying'),
        running: sum('running'),
      }
    },
  )
  const totalOf = ({ waiting, retrying, running }: KeyCounts) => waiting + retrying + running
  return {
    keys: keys.sort((a, b) => totalOf(b) - totalOf(a)).slice(0, count),
    isComplete: described.every((partition) => partition?.areKeysCounted),
  }
}

/** Returns the response for each partition, or undefined if its leader does not have QueueJobs. */
export function describeJobs(
  requests: AdminRequests,
  topic: string,
  asked: Pick<
    Written<typeof queueJobs.request>,
    'countedGroup' | 'listsSchedules' | 'countedKey' | 'longestKeys'
  >,
  partitionsMax?: number,
): Promise<(Infer<typeof queueJobs.response> | undefined)[]> {
  const describe = (nodeId: number, partition: number) =>
    describePartition(requests, nodeId, { topic, partition, ...asked })
  return requests.retried(async () =>
    Promise.all((await requests.leaders(topic)).slice(0, partitionsMax).map(describe)),
  )
}

async function describePartition(
  requests: AdminRequests,
  nodeId: number,
  asked: Omit<Written<typeof queueJobs.request>, 'operations'>,
) {
  const what = `jobs of ${asked.topic}-${asked.partition}`
  if (nodeId < 0) check(LEADER_NOT_AVAILABLE, what)
  const body = { ...asked, operations: [] }
  try {
    return succeeded(await requests.send({ to: { nodeId }, api: queueJobs, body }), what)
  } catch (error) {
    if (error instanceof ClientError && error.code === 'unsupported') return undefined
    throw error
  }
}

/** Throws KafkaError unless the topic is a queue, can be made one, or is on Apache Kafka. */
export async function declareTopic(requests: AdminRequests, topic: string): Promise<void> {
  await requests.retried(async () => {
    const leaders = await requests.leaders(topic)
    // Any leader can respond, so one partition that is offline does not stop the others.
    const partition = Math.max(
      0,
      leaders.findIndex((nodeId) => nodeId >= 0),
    )
    await describePartition(requests, leaders[partition]!, { topic, partition })
  })
}

/** Throws UserError unless the workers may be in the default group, which has the queue's name. */
export async function expectDefaultGroup(requests: AdminRequests, queue: string): Promise<void> {
  const [first] = await describeJobs(requests, queue, { countedGroup: queue }, 1)
  if (first?.hasOtherGroup !== true) return
  throw new UserError(
    `the workers of queue ${queue} are not in its default group; specify their group`,
    1,
    { code: 'conflict' },
  )
}

export async function isQueuePaused(requests: AdminRequests, source: QueueGroup): Promise<boolean> {
  return (await readQueueSettings(requests, source)).get(PAUSED)?.toLowerCase() === 'true'
}

/** Returns the settings that the brokers are about to apply. */
export async function pauseQueue(
  requests: AdminRequests,
  source: QueueGroup,
  isPaused: boolean,
  validateOnly = false,
): Promise<Record<string, string>> {
  const { queue, group } = source
  const ofGroup = (await readConfigs(requests, { group })).get(PAUSED)?.value?.toLowerCase()
  if (ofGroup === undefined)
    throw new UserError(`pausing needs Odradek; this broker has no ${PAUSED}`, 1, {
      code: 'unsupported',
    })
  // An entry applies to this queue alone, also if another one joins the group later.
  const entry = (value: boolean) => `${queue}:${PAUSED}=${value}`
  const alter = (list: ListChange['list'], item: string) =>
    alterConfigs(requests, { group }, { [SHARE_TOPICS]: { list, item } }, validateOnly)
  if (isPaused || ofGroup === 'true') await alter('append', `${queue},${entry(isPaused)}`)
  await alter('subtract', entry(!isPaused))
  return { [PAUSED]: `${isPaused}` }
}
