/** Deletes the queues of a share group, so that a worker that starts afterwards finds no job. */

import { counted } from '../../base/units.ts'
import { NON_EMPTY_GROUP } from '../../base/wire/errors.ts'
import { timerGroupOf } from '../../base/wire/queue/share-topics.ts'
import { overridesOf, RESOURCE } from '../../kafka/metadata/image/image.ts'
import { groupsByQueue } from '../../kafka/metadata/image/queues.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { deleteGroup } from '../../libraries/client/admin/groups.ts'
import { countJobs } from '../../libraries/client/admin/queues.ts'
import { deleteTopic, untilDropped } from '../../libraries/client/admin/topics.ts'
import type { RequestOf, ResponseOf } from '../api/routes.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import { activeMembersMessage, declaredQueues, findGroup, listGroups } from '../cluster/groups.ts'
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
  const blocker = activeMembersMessage(await findGroup(cluster, group))
  if (blocker !== null) throw kafkaError(NON_EMPTY_GROUP, blocker)
  const queues = declaredQueues(cluster, group)
  if (queues.length === 0) throw conflict(`Group ${group} has no queue; delete only the group`)
  const topicIds = queues.map((queue) => cluster.topic(queue, 'delete').id)
  if (topicIds.join() !== (plan ?? topicIds).join()) {
    throw planOutdated(`The queues of group ${group} have changed`)
  }
  let unfinished = 0
  for (const queue of queues) {
    await expectNoOtherReader(context, queue, group)
    const { waiting, delayed, running } = await countJobs(requests, { queue, group })
    unfinished += waiting + delayed + (running ?? 0)
  }
  // Other queues may use the dead-letter topic, so its letters are discarded instead of deleted.
  const letters = new PendingLetters(reader, context, group)
  const failed = await letters.count((await letters.ranges()) ?? [])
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
  return {
    isApplied: !dryRun,
    summary:
      `Delete ${topics} with ${counted(unfinished, 'unfinished job')} and all schedules, discard ` +
      `${counted(totalOf(failed), 'failed job')}, and delete group ${group} with its settings.`,
    // A command that asks for confirmation would take the next pasted line as its answer.
    command: commands.at(-1) === '' ? '' : commands.filter(Boolean).join(' &&\n'),
    plan: topicIds,
  }
}

async function expectNoOtherReader(context: ApiContext, queue: string, group: string) {
  const { image, permissions } = context.cluster
  const { items, unreachableNodes } = await listGroups({ topic: queue, limit: 2 }, context)
  if (unreachableNodes[0] !== undefined) throw unreachable(unreachableNodes[0])
  const other = items.find((one) => one.group !== group)?.group
  const hasHidden = groupsByQueue(image)
    .get(queue)
    ?.some((one) => one !== timerGroupOf(queue) && !permissions.allows('describe', 'group', one))
  if (other === undefined && !hasHidden) return
  const reader = other === undefined ? 'Another group' : `Group ${other}`
  throw conflict(
    `${reader} also reads topic ${queue}; delete only group ${group}, ` +
      'or delete the topic on its page',
  )
}
