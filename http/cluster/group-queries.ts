/**
 * The queries that a group coordinator answers. As in Kafka's protocol, a group needs Describe, and
 * its offsets and assignments also need Describe on their topics.
 */

import { RpcError } from '../../base/rpc.ts'
import { nextTurn, Slices } from '../../base/slices.ts'
import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import type { ClientPermissions } from '../../kafka/client-permissions.ts'
import { groupSettingValue } from '../../kafka/config/group-values.ts'
import type { GroupSnapshot } from '../../kafka/coordinator/group/group-reads.ts'
import { type MetadataImage, overridesOf, RESOURCE } from '../../kafka/metadata/image/image.ts'
import { PAUSED } from '../../libraries/client/admin/queue-settings.ts'
import { LISTED_MAX } from '../../node/health/samples/group-census.ts'
import { recordsReplays } from '../../node/health/samples/groups.ts'
import type { NodeView } from '../../node/node-view.ts'
import type { GroupDetail, GroupMember, GroupSummary, GroupType } from '../api/groups.ts'
import type { RequestOf } from '../api/routes.ts'
import { compare, int64Of, LIMIT_DEFAULT, numberOf, pageOf, searchFor, sumOf } from './lists.ts'
import { rebalancesOf } from './rebalances.ts'
import { type ShareOffset, shareOffsetsOf } from './share-offsets.ts'
import { type NodeQuery, OFFSETS_TOPIC, type UserCluster } from './user-cluster.ts'

const DEAD_LETTER_TOPIC = 'errors.deadletterqueue.topic.name'
/** Longer than usual, because a user is waiting while the scan competes with other work. */
const SCAN_SLICE_MS = 10
const GROUPS_PER_BATCH = 100
/** A list can be paged this far into the groups of one node. A search finds the others. */
const PAGED_GROUPS_MAX = 20_000

/** A partition that is assigned to a member, or whose topic the group has an offset in. */
export interface Position {
  readonly topic: string
  readonly partition: number
  readonly owners: string[]
  offset: number | null
  committedAtMs: number | null
  lag: number | null
  lagSeconds: number | null
  /** The records in a partition without an offset, of which the group may have read any number. */
  lagAtMost?: string
}

/** A committed offset, or the start offset of a share group. */
type KnownOffset = Omit<ShareOffset, 'lag'> & Partial<Pick<Position, 'lag' | 'committedAtMs'>>

interface GroupView {
  readonly snapshot: GroupSnapshot
  readonly members: readonly GroupMember[]
  readonly positions: readonly Position[]
}

export interface SummariesRequest {
  /** Selects the groups that use this topic, and limits their lag to it. */
  readonly topic: string | null
  /** Null selects all groups. */
  readonly groups: readonly string[] | null
  readonly measuresLag: boolean
  /** Lets the node omit the groups that cannot be on this page. */
  readonly page?: RequestOf<'groups'>
}

export interface Summaries {
  readonly summaries: readonly GroupSummary[]
  /** The number of further groups that match the request. */
  readonly omitted?: number
  /** The partitions of `__consumer_offsets` whose groups are included. */
  readonly loadedPartitions: readonly number[]
}

export const GROUP_SUMMARIES: NodeQuery<SummariesRequest, Summaries> = {
  name: 'group-summaries',
  async answer(request, node, _permissions, cluster) {
    const { topic, groups, measuresLag, page } = request
    const isLoaded = (index: number) => node.groups.phase(index) === 'active'
    const partitions = node.quorum.image.topics.get(OFFSETS_TOPIC)?.partitions ?? []
    const loadedBefore = partitions.map(({ index }) => index).filter(isLoaded)
    const { ids, omitted } = groups
      ? { ids: groups, omitted: 0 }
      : await candidatesOf(request, cluster)
    const all: GroupSummary[] = []
    for (let at = 0; at < ids.length; at += GROUPS_PER_BATCH) {
      if (at > 0) await nextTurn(cluster.clock)
      const snapshots = ids
        .slice(at, at + GROUPS_PER_BATCH)
        .flatMap((id) => node.groups.groupSnapshot(id) ?? [])
        .filter((one) => !recordsReplays(one, node))
      const shared = await shareOffsetsOf(cluster, measuresLag || topic !== null ? snapshots : [])
      const views = viewsOf(snapshots, shared, cluster, topic)
      if (measuresLag) await measureLags(node, views)
      all.push(...views.map((view) => summaryOf(view, node)))
    }
    const summaries = page === undefined ? all : groupPageOf(all, upTo(page)).items
    const loadedPartitions = loadedBefore.filter(isLoaded)
    return { summaries, omitted: omitted + all.length - summaries.length, loadedPartitions }
  },
}

type SortedGroup = Pick<GroupSummary, 'group' | 'state' | 'memberCount' | 'lag' | 'lagAtLeast'>

export function groupPageOf<T extends SortedGroup>(
  groups: readonly T[],
  page: RequestOf<'groups'>,
) {
  const { sort = 'group' } = page
  const keyOf = (one: T) =>
    sort === 'lag' ? numberOf(one.lag ?? one.lagAtLeast ?? null) : one[sort]
  return pageOf(groups, page, ({ group }) => group, keyOf)
}

/** Returns a request for a page together with all that precede it. */
function upTo(page: RequestOf<'groups'>) {
  const { skip = 0, limit = LIMIT_DEFAULT } = page
  return { ...page, skip: 0, limit: Math.min(skip + limit, PAGED_GROUPS_MAX) }
}

/**
 * Selects the groups to summarize, in slices. Where the order depends on the lag, or no page is
 * requested, the census decides which groups without members are worth measuring.
 */
async function candidatesOf(
  { topic, measuresLag, page }: SummariesRequest,
  { node, clock, permissions }: UserCluster,
) {
  if (topic !== null && !permissions.allows('describe', 'topic', topic))
    return { ids: [], omitted: 0 }
  const census = measuresLag || page === undefined ? await node.census.take() : undefined
  const [first, isWanted] = [upTo(page ?? {}), searchFor(page ?? {})]
  const ids = new Set<string>()
  let others: SortedGroup[] = []
  let otherCount = 0
  await new Slices(clock, SCAN_SLICE_MS).each(node.groups.stats(), (stats) => {
    const { groupId: group, kind, state, memberCount } = stats
    if (!isWanted(group) || kind !== (page?.type ?? kind)) return
    if (!permissions.allows('describe', 'group', group)) return
    const mayRead = topic !== null && (kind === 'share' || memberCount > 0)
    if (topic !== null && !mayRead && !stats.offsets.has(topic)) return
    // Only its summary shows whether a possible reader or replay group belongs in the list.
    if (mayRead || group.includes('.replay.') || census?.reported.has(group)) {
      ids.add(group)
      return
    }
    otherCount++
    others.push({ group, state, memberCount, lag: null })
    if (others.length > 2 * first.limit) others = groupPageOf(others, first).items
  })
  for (const { group } of others) ids.add(group)
  return { ids: [...ids], omitted: otherCount - others.length }
}

export type CoordinatedGroup = Omit<GroupDetail, 'partitions' | 'allowed' | 'unreachableNodes'> & {
  readonly positions: readonly Position[]
}

export const GROUP_DETAIL: NodeQuery<
  { readonly group: string },
  CoordinatedGroup | 'missing' | 'not-loaded'
> = {
  name: 'group-detail',
  async answer({ group }, node, permissions, cluster) {
    const count = node.quorum.image.topics.get(OFFSETS_TOPIC)?.partitions.length ?? 0
    if (count === 0 || node.groups.phase(partitionOf(group, count)) !== 'active')
      return 'not-loaded'
    const snapshot = node.groups.groupSnapshot(group)
    const snapshots = snapshot === undefined ? [] : [snapshot]
    const shared = await shareOffsetsOf(cluster, snapshots)
    const [view] = viewsOf(snapshots, shared, cluster, null)
    if (view === undefined) return 'missing'
    await measureLags(node, [view])
    const summary = summaryOf(view, node)
    return {
      ...summary,
      protocolType: view.snapshot.protocolType,
      assignor: view.snapshot.protocol,
      generation: view.snapshot.generation,
      members: view.members,
      positions: view.positions,
      areOffsetsUnknown: view.snapshot.kind === 'share' && !shared.has(group),
      rebalances: rebalancesOf(view.snapshot),
      deadLetterTopic: deadLetterTopicOf(node, group, permissions),
      deadLetterTopics: deadLetterTopicsOf(node, summary, permissions),
    }
  },
}

export interface CommittedOffset {
  readonly group: string
  readonly topic: string
  readonly partition: number
  readonly offset: number
}

/** Finds the committed offsets of all groups in the given partitions. */
export const COMMITTED_OFFSETS: NodeQuery<
  { readonly partitions: readonly { readonly topic: string; readonly partition: number }[] },
  CommittedOffset[]
> = {
  name: 'committed-offsets',
  async answer({ partitions }, node, permissions) {
    const visible = partitions.filter(({ topic }) => permissions.allows('describe', 'topic', topic))
    const wanted = new Set(visible.map(({ topic, partition }) => `${topic}/${partition}`))
    const found: CommittedOffset[] = []
    await node.census.each(({ groupId: group, offsets }) => {
      if (!permissions.allows('describe', 'group', group)) return
      for (const [topic, commits] of offsets) {
        for (const [partition, { offset }] of commits) {
          if (offset >= 0 && wanted.has(`${topic}/${partition}`))
            found.push({ group, topic, partition, offset })
        }
      }
      // The caller then reports that its list lacks this node.
      if (found.length > LISTED_MAX) throw new RpcError('unavailable', 'too many offsets to list')
    })
    return found
  },
}

/** The first offset of the oldest open transaction in a partition. */
interface Barrier {
  readonly topic: string
  readonly partition: number
  readonly firstOffset: number
}

/**
 * Finds the groups that have nothing left to read before a barrier. The distance does not show
 * this, because any number of markers and aborted records may lie in between. A member that has
 * not committed in a partition counts too, because it cannot pass the barrier wherever it started.
 */
export const WAITING_GROUPS: NodeQuery<
  { readonly partitions: readonly Barrier[] },
  (Barrier & { readonly group: string })[]
> = {
  name: 'waiting-groups',
  async answer({ partitions }, node, permissions, cluster) {
    const keyOf = (one: Omit<Barrier, 'firstOffset'>) => `${one.topic}/${one.partition}`
    const barriers = new Map(partitions.map((one) => [keyOf(one), one.firstOffset]))
    const queues: GroupSnapshot[] = []
    const uncommitted: (Barrier & { readonly group: string })[] = []
    await node.census.each(({ groupId, kind, memberCount, offsets }) => {
      const isConsuming = kind !== 'share' && memberCount > 0
      if (isConsuming && permissions.allows('describe', 'group', groupId)) {
        for (const one of assignedTo(node.groups.groupSnapshot(groupId))) {
          const firstOffset = barriers.get(keyOf(one))
          const offset = offsets.get(one.topic)?.get(one.partition)?.offset ?? -1
          if (firstOffset !== undefined && offset < 0)
            uncommitted.push({ ...one, firstOffset, group: groupId })
        }
      }
      const mayWait =
        kind === 'share' && groupValue(node, groupId, 'share.isolation.level') === 'read_committed'
      const queue = mayWait && node.groups.groupSnapshot(groupId)
      if (queue) queues.push(queue)
    })
    const started = [...(await shareOffsetsOf(cluster, queues))].flatMap(([group, offsets]) =>
      offsets.map(({ topic, partition, offset }) => ({ group, topic, partition, offset })),
    )
    const committed = await COMMITTED_OFFSETS.answer({ partitions }, node, permissions, cluster)
    const before = [...committed, ...started]
      .map((one) => ({ ...one, firstOffset: barriers.get(keyOf(one)) ?? -1 }))
      .filter(({ offset, firstOffset }) => offset >= 0 && offset <= firstOffset)
    const lags = await node.lags.measure(before)
    const waiting = before.filter((_, at) => lags[at]!.isKnown && lags[at]!.records === 0)
    return [...waiting, ...uncommitted]
  },
}

export function assignedTo(
  group: GroupSnapshot | undefined,
): { topic: string; partition: number }[] {
  return (group?.members ?? [])
    .flatMap(({ assignment }) => assignment ?? [])
    .flatMap(({ topic, partitions }) => partitions.map((partition) => ({ topic, partition })))
}

function groupValue(node: NodeView, group: string, setting: string, topic?: string): string {
  const overrides = overridesOf(node.quorum.image, RESOURCE.group, group)
  return groupSettingValue(setting, overrides, node.member.settings(), topic)
}

/** This is a part of the group's state, so it does not need DescribeConfigs. */
export function pauseOf(node: NodeView, { group, topics }: Pick<GroupSummary, 'group' | 'topics'>) {
  const isPaused = (queue?: string) =>
    groupValue(node, group, PAUSED, queue).toLowerCase() === 'true'
  const pausedQueues = topics.filter((queue) => isPaused(queue))
  return { isPaused: topics.length > 0 ? pausedQueues.length > 0 : isPaused(), pausedQueues }
}

export const keepsDeadLetters = (node: NodeView, group: string, queue: string): boolean =>
  groupValue(node, group, DEAD_LETTER_TOPIC, queue) !== ''

/** Returns null if the group has none, or if the user may not describe that topic. */
export function deadLetterTopicOf(
  node: NodeView,
  group: string,
  permissions: ClientPermissions,
  queue?: string,
): string | null {
  const topic = groupValue(node, group, DEAD_LETTER_TOPIC, queue)
  return topic !== '' && permissions.allows('describe', 'topic', topic) ? topic : null
}

/** Returns those of the group's topics, each of which can have its own. */
export function deadLetterTopicsOf(
  node: NodeView,
  { group, topics }: Pick<GroupSummary, 'group' | 'topics'>,
  permissions: ClientPermissions,
): string[] {
  const queues = topics.length > 0 ? topics : [undefined]
  return [
    ...new Set(queues.flatMap((one) => deadLetterTopicOf(node, group, permissions, one) ?? [])),
  ]
}

/** Returns false unless the user may read the group's settings. */
export function lacksDeadLetterTopic({ node, permissions }: UserCluster, group: string): boolean {
  const isUnset = groupValue(node, group, 'errors.deadletterqueue.topic.name') === ''
  return isUnset && permissions.allows('describeConfigs', 'group', group)
}

function viewsOf(
  snapshots: readonly GroupSnapshot[],
  shareOffsets: ReadonlyMap<string, readonly ShareOffset[]>,
  { permissions, image }: Pick<UserCluster, 'permissions' | 'image'>,
  onlyTopic: string | null,
): GroupView[] {
  const isShown = ({ topic }: { readonly topic: string }) =>
    topic === (onlyTopic ?? topic) && permissions.allows('describe', 'topic', topic)
  const views: GroupView[] = []
  for (const snapshot of snapshots) {
    if (!permissions.allows('describe', 'group', snapshot.groupId)) continue
    const members = snapshot.members.map((member) => ({
      memberId: member.memberId,
      instanceId: member.instanceId,
      clientId: member.clientId,
      host: member.clientHost.replace(/^\//, ''),
      assignment: (member.assignment ?? [])
        .filter(isShown)
        .map(({ topic, partitions }) => ({ topic, partitions })),
    }))
    const offsets: readonly KnownOffset[] = shareOffsets.get(snapshot.groupId) ?? snapshot.offsets
    const positions = positionsOf(offsets.filter(isShown), members, image)
    if (onlyTopic === null || positions.length > 0) views.push({ snapshot, members, positions })
  }
  return views
}

function positionsOf(
  offsets: readonly KnownOffset[],
  members: readonly GroupMember[],
  image: MetadataImage,
): Position[] {
  const positions = new Map<string, Position>()
  const at = (topic: string, partition: number): Position => {
    const key = `${topic}/${partition}`
    const position = positions.get(key) ?? {
      topic,
      partition,
      owners: [],
      offset: null,
      committedAtMs: null,
      lag: null,
      lagSeconds: null,
    }
    positions.set(key, position)
    return position
  }
  for (const { topic, partition, offset, committedAtMs = null, lag = null } of offsets) {
    if (offset >= 0) Object.assign(at(topic, partition), { offset, committedAtMs, lag })
  }
  // A consumer that has failed before its first commit in a partition leaves no other trace of it.
  for (const topic of new Set(Array.from(positions.values(), (one) => one.topic))) {
    for (const { index } of image.topics.get(topic)?.partitions ?? []) at(topic, index)
  }
  for (const { memberId, assignment } of members) {
    for (const { topic, partitions } of assignment) {
      for (const partition of partitions) at(topic, partition).owners.push(memberId)
    }
  }
  return [...positions.values()].sort(
    (a, b) => compare(a.topic, b.topic) || a.partition - b.partition,
  )
}

/** A share group already has its lag, which leaves out the finished records after its offset. */
async function measureLags(node: NodeView, views: readonly GroupView[]): Promise<void> {
  const rows = views.flatMap(({ positions, snapshot }) =>
    positions.map((position) => {
      const { topic, partition, offset } = position
      const isShare = snapshot.kind === 'share'
      return { position, isShare, asked: { topic, partition, offset: offset ?? 0 } }
    }),
  )
  const lags = await node.lags.measure(rows.map(({ asked }) => asked))
  const nowMs = node.member.mesh.time.asClock().nowMs()
  for (const [at, { isKnown, records, oldestTimestampMs }] of lags.entries()) {
    if (!isKnown) continue
    const { position, isShare } = rows[at]!
    if (position.offset === null) {
      // Without an offset, the lag is known only if there is nothing to read.
      Object.assign(
        position,
        records === 0 ? { lag: 0, lagSeconds: 0 } : { lagAtMost: `${records}` },
      )
      continue
    }
    const ageSeconds = oldestTimestampMs < 0 ? null : Math.max(0, nowMs - oldestTimestampMs) / 1000
    if (!isShare) position.lag = records
    position.lagSeconds = position.lag === 0 ? 0 : ageSeconds
  }
}

function summaryOf({ snapshot, positions }: GroupView, node: NodeView): GroupSummary {
  const ages = positions.map(({ lagSeconds }) => lagSeconds)
  const isAgeKnown = positions.length > 0 && !ages.includes(null)
  const lag = positions.length === 0 ? null : sumOf(positions.map((one) => one.lag))
  const knownLag = sumOf(positions.map((one) => one.lag ?? 0))
  const topics = [...new Set(positions.map(({ topic }) => topic))]
  const pause = snapshot.kind === 'share' && pauseOf(node, { group: snapshot.groupId, topics })
  return {
    group: snapshot.groupId,
    type: snapshot.kind as GroupType,
    state: snapshot.state,
    coordinator: node.settings.nodeId,
    memberCount: snapshot.members.length,
    topics,
    ...(pause && { pausedQueues: pause.pausedQueues }),
    lag: int64Of(lag),
    lagAtLeast: lag === null && knownLag ? String(knownLag) : undefined,
    lagSeconds: isAgeKnown ? ages.reduce((a, b) => Math.max(a!, b!), 0) : null,
  }
}
