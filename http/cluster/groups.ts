/** Lists, describes and deletes groups of every type. */

import { counted } from '../../base/units.ts'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  GROUP_ID_NOT_FOUND,
  NON_EMPTY_GROUP,
} from '../../base/wire/errors.ts'
import { SHARE_TOPICS, shareTopicsOf } from '../../base/wire/queue/share-topics.ts'
import { isQueue } from '../../kafka/config/topic-log-config.ts'
import { leaderOf, overridesOf, RESOURCE } from '../../kafka/metadata/image/image.ts'
import * as groups from '../../libraries/client/admin/groups.ts'
import type { Change } from '../api/common.ts'
import type { GroupDetail } from '../api/groups.ts'
import type { RequestOf, ResponseOf } from '../api/routes.ts'
import { expectPermission, kafkaError, unreachable } from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'
import { adminRequests } from './admin-requests.ts'
import {
  type CoordinatedGroup,
  GROUP_DETAIL,
  GROUP_SUMMARIES,
  groupPageOf,
  pauseOf,
  type Summaries,
} from './group-queries.ts'
import { int64Of, searchFor } from './lists.ts'
import { logSizes } from './log-sizes.ts'
import { nodeUnion, OFFSETS_TOPIC, type UserCluster } from './user-cluster.ts'

/** Returns the nodes whose groups are offline, or else missing from the summaries, if given. */
export function absentCoordinators(
  { image }: UserCluster,
  results?: Iterable<Pick<Summaries, 'loadedPartitions'>>,
): number[] {
  const loaded = results && new Set([...results].flatMap((one) => one.loadedPartitions))
  return (image.topics.get(OFFSETS_TOPIC)?.partitions ?? [])
    .filter((one) => (loaded ? !loaded.has(one.index) : leaderOf(image, one) < 0))
    .flatMap(({ leader, replicas }) => (leader < 0 ? replicas : [leader]))
}

/** Lag is measured only for the groups on the page, unless the list is sorted by it. */
export async function listGroups(
  request: RequestOf<'groups'>,
  { cluster }: ApiContext,
): Promise<ResponseOf<'groups'>> {
  const { sort = 'group', type, topic = null } = request
  const partitions = cluster.image.topics.get(OFFSETS_TOPIC)?.partitions ?? []
  const coordinators = nodeUnion(partitions.map((one) => leaderOf(cluster.image, one))).filter(
    (id) => id >= 0,
  )
  const everything = { topic, groups: null, measuresLag: sort === 'lag', page: request }
  const { results } = await cluster.askAll(GROUP_SUMMARIES, everything, coordinators)
  const missing = absentCoordinators(cluster, results.values())
  const isWanted = searchFor(request)
  const summaries = [...results.values()]
    .flatMap((one) => one.summaries)
    .filter((one) => isWanted(one.group) && one.type === (type ?? one.type))
  const page = groupPageOf(summaries, request)
  for (const { omitted = 0 } of results.values()) page.total += omitted
  if (sort === 'lag') return { ...page, unreachableNodes: nodeUnion(missing) }
  const measured = await cluster.askAll(
    GROUP_SUMMARIES,
    { topic, groups: page.items.map(({ group }) => group), measuresLag: true },
    nodeUnion(page.items.map(({ coordinator }) => coordinator)),
  )
  const withLag = new Map(
    [...measured.results.values()].flatMap((one) => one.summaries).map((one) => [one.group, one]),
  )
  return {
    items: page.items.map((one) => withLag.get(one.group) ?? one),
    total: page.total,
    unreachableNodes: nodeUnion(missing, measured.unreachableNodes),
  }
}

const notFound = (group: string) => kafkaError(GROUP_ID_NOT_FOUND, `Group ${group} does not exist`)

/** Asks the group's coordinator. Throws HttpError. */
export async function findGroup(cluster: UserCluster, group: string): Promise<CoordinatedGroup> {
  expectPermission(cluster.permissions, 'describe', 'group', group)
  const coordinator = cluster.coordinator(group)
  const found = await cluster.ask(coordinator, GROUP_DETAIL, { group })
  if (found === undefined) throw unreachable(coordinator)
  if (found === 'missing') throw notFound(group)
  if (found !== 'not-loaded') return found
  const message = `Node ${coordinator} is still loading group ${group}; try again`
  throw kafkaError(COORDINATOR_LOAD_IN_PROGRESS, message)
}

/** Returns the topics that `odradek/queue` has set up for the group, and the user may describe. */
export function declaredQueues({ image, permissions }: UserCluster, group: string): string[] {
  const entries = shareTopicsOf(overridesOf(image, RESOURCE.group, group).get(SHARE_TOPICS))
  return [...new Set(entries.map(({ topic }) => topic))].filter(
    (topic) =>
      image.topics.has(topic) &&
      isQueue(overridesOf(image, RESOURCE.topic, topic)) &&
      permissions.allows('describe', 'topic', topic),
  )
}

export async function describeGroup(
  { group }: RequestOf<'group'>,
  { cluster }: ApiContext,
): Promise<GroupDetail> {
  const { positions, ...detail } = await findGroup(cluster, group)
  const sizes = await logSizes(cluster, detail.topics.length === 1 ? detail.topics[0]! : null)
  const { permissions } = cluster
  const ofQueues = detail.type === 'share' && {
    pausedQueues: pauseOf(cluster.node, detail).pausedQueues,
    queues: declaredQueues(cluster, group),
  }
  return {
    ...detail,
    ...ofQueues,
    partitions: positions.map(({ offset, lag, ...position }) => {
      const log = sizes.of(position.topic, position.partition)
      return {
        ...position,
        committedOffset: int64Of(offset),
        endOffset: int64Of(log?.endOffset),
        lastStableOffset: int64Of(log?.lastStableOffset),
        lag: int64Of(lag),
      }
    }),
    allowed: {
      reset: permissions.allows('read', 'group', group),
      delete: permissions.allows('delete', 'group', group),
    },
    unreachableNodes: sizes.unreachableNodes,
  }
}

/** Returns why the group cannot be changed now, or null if it can. */
export function activeMembersMessage({ group, memberCount }: CoordinatedGroup): string | null {
  if (memberCount === 0) return null
  return `Group ${group} has ${counted(memberCount, 'active member')}; stop its consumers first`
}

export async function deleteGroup(
  { group, dryRun = false }: RequestOf<'deleteGroup'>,
  { cluster }: ApiContext,
): Promise<Change> {
  expectPermission(cluster.permissions, 'delete', 'group', group)
  const found = await findGroup(cluster, group)
  const blocker = activeMembersMessage(found)
  if (blocker !== null) throw kafkaError(NON_EMPTY_GROUP, blocker)
  if (!dryRun) await groups.deleteGroup(adminRequests(cluster), group)
  const offsets = counted(
    found.positions.filter(({ offset }) => offset !== null).length,
    'partition',
  )
  const rest =
    found.type === 'share'
      ? ' The jobs stay in their topics, so a worker that starts can run the finished ones again.'
      : ''
  return {
    isApplied: !dryRun,
    summary: `Delete group ${group} and its offsets in ${offsets}.${rest}`,
    command: cluster.command('group delete', [group]),
  }
}
