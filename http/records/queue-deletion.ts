/** Deletes the queues of a share group, so that a worker that starts afterwards finds no job. */

import { counted } from '../../base/units.ts'
import { NON_EMPTY_GROUP, TOPIC_DELETION_DISABLED } from '../../base/wire/errors.ts'
import { SHARE_TOPICS, shareTopicsOf } from '../../base/wire/queue/share-topics.ts'
import { overridesOf, RESOURCE } from '../../kafka/metadata/image/image.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { deleteGroup } from '../../libraries/client/admin/groups.ts'
import { countJobs } from '../../libraries/client/admin/queues.ts'
import { deleteTopic, untilDropped } from '../../libraries/client/admin/topics.ts'
import type { RequestOf, ResponseOf } from '../api/routes.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import {
  assignedTo,
  deadLetterTopicOf,
  keepsDeadLetters,
  type Summaries,
} from '../cluster/group-queries.ts'
import {
  absentCoordinators,
  activeMembersMessage,
  declaredQueues,
  findGroup,
} from '../cluster/groups.ts'
import { type NodeQuery, OFFSETS_TOPIC, type UserCluster } from '../cluster/user-cluster.ts'
import {
  expectPermission,
  HttpError,
  kafkaError,
  planOutdated,
  unreachable,
} from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'
import { lettersCommand, PendingLetters, selectionOptions, totalOf } from './pending-letters.ts'
import type { RecordReader } from './record-reader.ts'

const conflict = (message: string) => new HttpError(409, 'CANNOT_DELETE_QUEUE', message)

export async function deleteQueue(
  reader: RecordReader,
  { group, plan, dryRun = false }: RequestOf<'deleteQueue'>,
  context: ApiContext,
): Promise<ResponseOf<'deleteQueue'>> {
  const { cluster } = context
  const requests = adminRequests(cluster)
  expectPermission(cluster.permissions, 'delete', 'group', group)
  expectPermission(cluster.permissions, 'alterConfigs', 'group', group)
  const found = await findGroup(cluster, group)
  const blocker = activeMembersMessage(found)
  if (blocker !== null) throw kafkaError(NON_EMPTY_GROUP, blocker)
  const queues = declaredQueues(cluster, group)
  if (queues.length === 0) throw conflict(`Group ${group} has no queue; delete only the group`)
  const topicIds = queues.map((queue) => cluster.topic(queue, 'delete').id)
  if (topicIds.join() !== (plan ?? topicIds).join()) {
    throw planOutdated(`The queues of group ${group} have changed`)
  }
  expectOnlyQueues(cluster, group, found.topics, queues)
  // The controller would reject the deletion only after the failed jobs have been discarded.
  if (!cluster.node.settings.boolean('delete.topic.enable')) {
    throw kafkaError(TOPIC_DELETION_DISABLED, 'Topic deletion is disabled by delete.topic.enable')
  }
  let unfinished = 0
  for (const queue of queues) {
    await expectNoOtherReader(cluster, queue, group)
    const { waiting, delayed, running } = await countJobs(requests, { queue, group })
    unfinished += waiting + delayed + (running ?? 0)
  }
  // Other queues may use the dead-letter topic, so its letters are discarded instead of deleted.
  const letters = new PendingLetters(reader, context, group)
  const ranges = await letters.ranges()
  const failed = await letters.count(ranges ?? [])
  const hasHiddenLetters = queues.some(
    (queue) =>
      keepsDeadLetters(cluster.node, group, queue) &&
      (ranges === null || !deadLetterTopicOf(cluster.node, group, cluster.permissions, queue)),
  )
  await letters.discard(failed, dryRun)
  const settings = [...overridesOf(cluster.image, RESOURCE.group, group).keys()]
  const commands = [
    ...lettersCommand(cluster, 'discard', failed, selectionOptions(group)).split('\n'),
    cluster.command('topic delete', queues),
    cluster.command(
      'group alter',
      [group],
      settings.map((name) => `--delete-config=${name}`),
    ),
    cluster.command('group delete', [group]),
  ]
  if (!dryRun) {
    // The group goes last, because its offsets keep the finished jobs from running again.
    for (const queue of queues) await untilDropped(requests, [await deleteTopic(requests, queue)])
    await alterConfigs(
      requests,
      { group },
      Object.fromEntries(settings.map((name) => [name, null])),
    )
    await deleteGroup(requests, group)
  }
  const topics = `${queues.length === 1 ? 'topic' : 'topics'} ${queues.join(', ')}`
  const bound = failed.every(({ isExact }) => isExact) ? '' : 'up to '
  const discard = ranges && ` discard ${bound}${counted(totalOf(failed), 'failed job')},`
  return {
    isApplied: !dryRun,
    summary:
      `Delete ${topics} with ${counted(unfinished, 'unfinished job')} and all schedules,` +
      `${discard ?? ''} and delete group ${group} with its settings.` +
      (hasHiddenLetters ? ' Failed jobs that you may not see are not discarded.' : ''),
    // A command that asks for confirmation would take the next pasted line as its answer.
    command: commands.at(-1) === '' ? '' : commands.filter(Boolean).join(' &&\n'),
    plan: topicIds,
  }
}

/** The offsets of any other topic would go with the group, so its records would run again. */
function expectOnlyQueues(
  cluster: UserCluster,
  group: string,
  topics: readonly string[],
  queues: readonly string[],
) {
  const { image, permissions } = cluster
  const declared = shareTopicsOf(overridesOf(image, RESOURCE.group, group).get(SHARE_TOPICS))
  const other = [...topics, ...declared.map(({ topic }) => topic)].find(
    (topic) => image.topics.has(topic) && !queues.includes(topic),
  )
  if (other === undefined) return
  const name = permissions.allows('describe', 'topic', other) ? `topic ${other}` : 'another topic'
  throw conflict(
    `Group ${group} also reads ${name}, whose records would run again; ` +
      'delete the topic of the queue on its page instead',
  )
}

interface OtherReaders extends Pick<Summaries, 'loadedPartitions'> {
  /** The name of a group that the user may not describe is null. */
  readonly groups: readonly (string | null)[]
}

/** A user who may delete the topic learns that a hidden group reads it, but not its name. */
export const OTHER_READERS: NodeQuery<{ topic: string; group: string }, OtherReaders> = {
  name: 'other-readers',
  async answer({ topic, group }, node, permissions) {
    if (!permissions.allows('delete', 'topic', topic)) return { groups: [], loadedPartitions: [] }
    const isLoaded = (index: number) => node.groups.phase(index) === 'active'
    const partitions = node.quorum.image.topics.get(OFFSETS_TOPIC)?.partitions ?? []
    const loadedBefore = partitions.map(({ index }) => index).filter(isLoaded)
    const readers: string[] = []
    const shareGroups: string[] = []
    await node.census.each(({ groupId, kind, memberCount, offsets }) => {
      if (groupId === group) return
      const members = memberCount > 0 ? assignedTo(node.groups.groupSnapshot(groupId)) : []
      if (offsets.has(topic) || members.some((one) => one.topic === topic)) readers.push(groupId)
      else if (kind === 'share') shareGroups.push(groupId)
    })
    for (const groupId of shareGroups) {
      const positions = await node.groups.share.positions(groupId)
      if (positions.some((one) => one.topic === topic)) readers.push(groupId)
    }
    const groups = readers
      .slice(0, 1)
      .map((one) => (permissions.allows('describe', 'group', one) ? one : null))
    return { groups, loadedPartitions: loadedBefore.filter(isLoaded) }
  },
}

async function expectNoOtherReader(cluster: UserCluster, topic: string, group: string) {
  const { results } = await cluster.askAll(OTHER_READERS, { topic, group })
  const [absent] = absentCoordinators(cluster, results.values())
  if (absent !== undefined) throw unreachable(absent)
  const readers = [...results.values()].flatMap(({ groups }) => groups)
  if (readers.length === 0) return
  const reader = readers[0] === null ? 'Another group' : `Group ${readers[0]}`
  throw conflict(
    `${reader} also reads topic ${topic}; delete only group ${group}, ` +
      'or delete the topic on its page',
  )
}
