/** Reads the groups of a cluster, with their positions in some topics. */
import { forEachConcurrently } from '../../base/concurrency.ts'
import {
  COORDINATOR_NOT_AVAILABLE,
  GROUP_ID_NOT_FOUND,
  TOPIC_AUTHORIZATION_FAILED,
} from '../../base/wire/errors.ts'
import type { MirrorGroup } from '../../base/wire/messages/mirror.ts'
import { describeGroup, groupsOfNode } from '../../libraries/client/admin/groups.ts'
import { committedPositions } from '../../libraries/client/admin/mirror.ts'
import { shareOffsets } from '../../libraries/client/admin/offsets.ts'
import type { AdminRequests } from '../../libraries/client/admin/requests.ts'
import { readMetadata } from '../../libraries/client/admin/topics.ts'
import type { GroupListing } from '../../libraries/client/admin/types.ts'
import { check, hasCode } from '../../libraries/client/errors.ts'

export const CONCURRENT_REQUESTS = 16
const OFFSETS_TOPIC = '__consumer_offsets'

export const isOfType = ({ type }: GroupListing, wanted: string): boolean =>
  type.toLowerCase() === wanted

/**
 * Fails unless every coordinator responds, because a missing group would lose its position. The
 * metadata omits a broker that is down, and the others list their own groups without an error.
 */
export function allGroups(requests: AdminRequests): Promise<GroupListing[]> {
  return requests.retried(async () => {
    const { brokers, topics } = await readMetadata(requests, [OFFSETS_TOPIC])
    for (const { partitionIndex, leaderId } of topics[0]?.partitions ?? []) {
      if (brokers.some(({ nodeId }) => nodeId === leaderId)) continue
      const place = `${OFFSETS_TOPIC}-${partitionIndex}`
      check(COORDINATOR_NOT_AVAILABLE, `cannot list all groups, because ${place} has no leader`)
    }
    const found = await Promise.all(brokers.map(({ nodeId }) => groupsOfNode(requests, nodeId)))
    return [...new Map(found.flat().map(({ listing }) => [listing.name, listing])).values()]
  })
}

/** Returns the groups that have positions in these topics. */
export async function readPositions(
  requests: AdminRequests,
  topics: ReadonlySet<string>,
  requireStable = true,
): Promise<MirrorGroup[]> {
  const groups: MirrorGroup[] = []
  await forEachConcurrently(await allGroups(requests), CONCURRENT_REQUESTS, async (listing) => {
    const group = await positionsOf(requests, listing, topics, requireStable)
    if (group.topics.length > 0) groups.push(group)
  })
  return groups.sort((a, b) => (a.groupId < b.groupId ? -1 : 1))
}

/** Returns the part of the positions that is in these topics. */
export function groupsIn(groups: readonly MirrorGroup[], names: readonly string[]): MirrorGroup[] {
  const wanted = new Set(names)
  return groups
    .map((group) => ({ ...group, topics: group.topics.filter(({ name }) => wanted.has(name)) }))
    .filter(({ topics }) => topics.length > 0)
}

async function positionsOf(
  requests: AdminRequests,
  listing: GroupListing,
  wanted: ReadonlySet<string>,
  requireStable: boolean,
): Promise<MirrorGroup> {
  const { name: groupId } = listing
  const isShare = isOfType(listing, 'share')
  const read = async () => {
    if (isShare) {
      const rows = await shareOffsets(requests, groupId)
      return rows.map(({ startOffset: offset, ...place }) => ({ ...place, offset, metadata: '' }))
    }
    return committedPositions(requests, groupId, wanted, requireStable)
  }
  const rows = (await read().catch(unlessDeleted)) ?? []
  const known = rows.filter(({ topic, offset }) => wanted.has(topic) && offset >= 0)
  const topics = [...Map.groupBy(known, ({ topic }) => topic)].map(([name, row]) => ({
    name,
    partitions: row.map(({ partition, offset, metadata }) => ({ partition, offset, metadata })),
  }))
  return { groupId, isShare, topics }
}

function unlessDeleted(error: unknown): undefined {
  if (!hasCode(error, [GROUP_ID_NOT_FOUND])) throw error
}

/** Returns a warning if `allGroups` cannot tell whether a coordinator is missing. */
export async function unverifiedGroups(requests: AdminRequests): Promise<string[]> {
  const { topics } = await requests.retried(() => readMetadata(requests, [OFFSETS_TOPIC]))
  if (topics[0]?.errorCode !== TOPIC_AUTHORIZATION_FAILED) return []
  return [
    `groups can be missed while a broker is down, as this user may not describe ${OFFSETS_TOPIC}`,
  ]
}

export const hasMembers = ({ state }: GroupListing): boolean => !/^(empty|dead)$/i.test(state)

/** Returns the groups that have members, and positions or assignments in these topics. */
export async function activeGroups(requests: AdminRequests, topics: ReadonlySet<string>) {
  const active: string[] = []
  const visit = async (listing: GroupListing) => {
    const { name } = listing
    let isReading = (await positionsOf(requests, listing, topics, false)).topics.length > 0
    if (!isReading && !isOfType(listing, 'streams')) {
      const { members = [] } = (await describeGroup(requests, name).catch(unlessDeleted)) ?? {}
      isReading = members.some(({ assignment }) => assignment.some((it) => topics.has(it.topic)))
    }
    if (isReading) active.push(name)
  }
  const candidates = (await allGroups(requests)).filter(hasMembers)
  await forEachConcurrently(candidates, CONCURRENT_REQUESTS, visit)
  return active.sort()
}
