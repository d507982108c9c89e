/**
 * Gathers the facts for the verdict on a start.
 *
 * Invariant: this module only reads.
 */
import { bytesOf } from '../../../base/byte-text.ts'
import { GROUP_ID_NOT_FOUND, TOPIC_AUTHORIZATION_FAILED } from '../../../base/wire/errors.ts'
import { describeGroup } from '../../client/admin/groups.ts'
import { lookUpEach } from '../../client/admin/offset-lookup.ts'
import { type AdminRequests, remoteRequests } from '../../client/admin/requests.ts'
import { topicExists } from '../../client/admin/setup.ts'
import { CHECKPOINTS, isRepartitionTopic } from '../../client/admin/stream-topics.ts'
import { topicSetting } from '../../client/admin/topic-setting.ts'
import type { Cluster } from '../../client/cluster.ts'
import { hasCode } from '../../client/errors.ts'
import type { Truncation } from '../../client/fetcher.ts'
import { changelogOf, type Definition } from '../graph/definition.ts'
import { keyOf, type Position } from '../partition.ts'
import { committedPositions } from '../predecessors.ts'
import { openChangelog, stateFetcher } from '../state/changelog.ts'
import { RecordQueue } from '../tasks/record-queue.ts'
import { isWatermark } from '../time/reports.ts'
import { stampOf } from '../time/stamp-headers.ts'
import { Checkpoints, type Found, isOwn } from './checkpoints.ts'
import { outlineOf, storedOutline } from './outline.ts'
import { stateTopicsOf, TOPOLOGY_KEY, type Topology, topologyTopicOf } from './topology.ts'
import { copiesOf, type Facts, isRepartitioned, storesToScan } from './verdict.ts'

/** The program that is about to start, with the checkpoints that it goes on to use. */
export interface Starting {
  readonly app: Definition
  readonly checkpoints: Checkpoints
}

/**
 * Other instances may be running or starting, so the order matters: a member has written its notes
 * before it joined, and has created its topics before it commits. Throws KafkaError or ClientError.
 */
export async function factsOf(cluster: Cluster, name: string, starting?: Starting): Promise<Facts> {
  const app = starting?.app
  const { state, members } = await describeGroup(remoteRequests(cluster), name).catch(unlessUnknown)
  const assigned = members.flatMap(({ assignment }) => assignment.map(({ topic }) => topic))
  const notes = await entriesOf(cluster, topologyTopicOf(name))
  const stored = JSON.parse(notes.get(TOPOLOGY_KEY) ?? '{}') as Topology
  const outline = app ? outlineOf(app) : storedOutline(name, stored)
  const checkpoints = starting?.checkpoints ?? new Checkpoints(cluster, outline)
  // A release that writes no checkpoints marks them as removed, and leaves them out of date.
  const isKept = outline.stores.length > 0 && stored[CHECKPOINTS]?.isRemoved !== true
  if (isKept && (await exists(cluster, checkpoints.topic))) await checkpoints.read()
  let positions = await committedPositions(cluster, outline)
  const known = { outline, stored, notes, hasCheckpoints: !checkpoints.isEmpty }
  const withEntries = await filtered(storesToScan({ ...known, positions }), (store) =>
    hasEntries(cluster, changelogOf(name, store)),
  )
  if (withEntries.length > 0) positions = await committedPositions(cluster, outline)
  const topicIds = new Map<string, string>()
  const changelogs = outline.stores.map((store) => changelogOf(name, store.name))
  const own = [topologyTopicOf(name), checkpoints.topic, ...changelogs]
  const topics = new Set([...own, ...outline.inputs.keys(), ...(app ? stateTopicsOf(app) : [])])
  await filtered([...topics], async (topic) => {
    return (await exists(cluster, topic)) && topicIds.set(topic, (await cluster.refresh(topic)).id)
  })
  // A coordinator can give a new member offsets of its own choice, so this precedes the join.
  const committed = new Map(positions.map((one) => [keyOf(one), one]))
  const found = [...outline.inputs].flatMap(([topic, use]) => {
    if (use === 'repartition' || !topicIds.has(topic)) return []
    return cluster.known(topic)!.partitions.map((_, partition) => {
      return committed.get(keyOf({ topic, partition })) ?? { topic, partition, offset: undefined }
    })
  })
  const moved = found.filter((one) => !isOwn(outline, one)).map((one) => checkpoints.factsOf(one))
  const unread = positions.filter(({ topic }) => {
    return app && members.length === 0 && isRepartitionTopic(name, topic) && !topics.has(topic)
  })
  return {
    ...known,
    positions,
    hasRun: positions.some(({ offset }) => offset > 0),
    moved: await Promise.all(moved),
    // A member may have moved on since the positions were read.
    deleted:
      members.length > 0
        ? []
        : await deletedOf(
            cluster,
            found.filter((one) => isOwn(outline, one)),
          ),
    topicIds,
    partitionCounts: new Map(
      topicIds.keys().map((topic) => [topic, cluster.known(topic)!.partitions.length]),
    ),
    compacted: await filtered([...new Set(app && copiesOf(app).flat())], async (topic) => {
      const policy =
        (await exists(cluster, topic)) && topicSetting(cluster, topic, 'cleanup.policy')
      return String(await policy).includes('compact')
    }),
    withRecords: await withRecords(cluster, unread),
    withEntries,
    members: members.length > 0 ? { topics: state === 'Stable' ? assigned : undefined } : undefined,
  }
}

/** Leaves out a partition whose leader cannot tell, which must not hold up the others. */
async function deletedOf(cluster: Cluster, found: readonly Found[]): Promise<Truncation[]> {
  const requests: AdminRequests = { ...remoteRequests(cluster), isTemporary: () => false }
  const deleted: Truncation[] = []
  for (const [topic, own] of Map.groupBy(found, (one) => one.topic)) {
    const partitions = own.map(({ partition }) => partition)
    const starts = await lookUpEach(requests, { topic, partitions, at: 'earliest' })
    for (const { partition, offset: fromOffset = 0 } of own) {
      const toOffset = Number(starts.get(partition))
      if (toOffset > fromOffset) deleted.push({ topic, partition, fromOffset, toOffset })
    }
  }
  return deleted
}

function unlessUnknown(error: unknown) {
  if (hasCode(error, [GROUP_ID_NOT_FOUND])) return { state: 'Dead', members: [] }
  throw error
}

async function filtered<T>(items: readonly T[], test: (item: T) => Promise<unknown>): Promise<T[]> {
  const results = await Promise.all(items.map(test))
  return items.filter((_, at) => results[at])
}

async function exists(cluster: Cluster, topic: string): Promise<boolean> {
  try {
    return await topicExists(cluster, topic)
  } catch (error) {
    if (hasCode(error, [TOPIC_AUTHORIZATION_FAILED])) return false
    throw error
  }
}

/** Returns the committed records of a partition by key, or none if its topic does not exist. */
export async function entriesOf(cluster: Cluster, topic: string, partition = 0) {
  const found = new Map<string, string>()
  if (!(await exists(cluster, topic))) return found
  const source = { name: topic, changelog: topic }
  const changelog = await openChangelog(cluster, source, partition)
  for await (const { changes } of changelog.read(await changelog.start(), await changelog.end())) {
    for (const [key, kept] of changes) {
      if (kept === null) found.delete(key)
      else found.set(key, String(bytesOf(kept.value)))
    }
  }
  return found
}

async function hasEntries(cluster: Cluster, topic: string): Promise<boolean> {
  if (!(await exists(cluster, topic))) return false
  for (const partition of (await cluster.refresh(topic)).partitions.keys())
    if ((await entriesOf(cluster, topic, partition)).size > 0) return true
  return false
}

/** Whether every record of the repartition topics has been processed and committed. */
export async function isDrained(cluster: Cluster, app: Definition): Promise<boolean> {
  const outline = outlineOf(app)
  const positions = await committedPositions(cluster, app)
  const own = positions.filter(({ topic }) => isRepartitioned(outline, topic))
  return (await withRecords(cluster, own)).length === 0
}

/** Returns the repartition topics that have an unprocessed record after one of the positions. */
async function withRecords(cluster: Cluster, positions: readonly Position[]): Promise<string[]> {
  const found = await filtered(positions, async (position) => {
    return (await exists(cluster, position.topic)) && hasRecord(cluster, position)
  })
  return [...new Set(found.map(({ topic }) => topic))]
}

async function hasRecord(cluster: Cluster, position: Position): Promise<boolean> {
  const consumer = stateFetcher(cluster)
  const endOffset = await consumer.offset(position.topic, position.partition, 'latest')
  const queue = new RecordQueue(position, stampOf)
  await consumer.assign([position])
  while (consumer.positions()[0]!.offset < endOffset) {
    for (const batches of await consumer.pollBatches()) queue.add(batches, -1, -1)
    for (; queue.reader !== undefined; queue.shift()) if (!isWatermark(queue.reader)) return true
  }
  return false
}
