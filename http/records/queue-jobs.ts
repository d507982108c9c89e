/** Counts the jobs of a share group's queues, pauses them, and discards their failed jobs. */
import { lookUpRanges } from '../../client/admin/offset-lookup.ts'
import { countJobs, isQueuePaused, pauseQueue } from '../../client/admin/queues.ts'
import { ReplayMarks } from '../../client/admin/replay.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import { findGroup } from '../cluster/groups.ts'
import { counted } from '../cluster/wording.ts'
import { expectPermission } from '../server/errors.ts'
import type { ApiContext, Handlers } from '../server/handlers.ts'

export const queueJobHandlers: Handlers = {
  async queueJobs({ group }, context) {
    const requests = adminRequests(context.cluster)
    const { topics, deadLetterTopic } = await findGroup(context.cluster, group)
    const sums = { waiting: 0, delayed: 0, running: 0, isPaused: false }
    const mayReadSettings = context.cluster.permissions.allows('describeConfigs', 'group', group)
    for (const queue of topics) {
      const { waiting, delayed, running } = await countJobs(requests, { queue, group })
      sums.waiting += waiting
      sums.delayed += delayed
      sums.running += running ?? 0
      sums.isPaused ||= mayReadSettings && (await isQueuePaused(requests, { queue, group }))
    }
    const pending = deadLetterTopic === null ? null : await pendingLetters(group, context)
    return { ...sums, failed: pending && countOf(pending) }
  },

  async pauseQueue({ group, isPaused, dryRun = false }, { cluster }) {
    const { topics } = await findGroup(cluster, group)
    for (const queue of topics) {
      await pauseQueue(adminRequests(cluster), { queue, group }, isPaused, dryRun)
    }
    const verb = isPaused ? 'pause' : 'resume'
    return {
      isApplied: !dryRun && topics.length > 0,
      summary: `${isPaused ? 'Stop' : 'Resume'} delivering the jobs of ${topics.join(', ')}.`,
      command: topics.map((queue) => `odradek queue ${verb} ${queue} --group ${group}`).join('\n'),
    }
  },

  async discardJobs({ group, dryRun = false }, context) {
    const pending = await pendingLetters(group, context)
    for (const { marks } of pending ?? []) {
      expectPermission(context.cluster.permissions, 'read', 'group', marks.groupId)
    }
    for (const { marks, progress, latest } of (!dryRun && pending) || []) {
      await marks.write(progress.withAllBelow(latest))
    }
    const count = countOf(pending ?? [])
    return {
      isApplied: !dryRun && count > 0,
      summary: `Discard up to ${counted(count, 'failed job')} of group ${group}.`,
      command: '',
    }
  },
}

/** Returns null if the user may not know the replay progress. */
async function pendingLetters(group: string, { cluster }: ApiContext) {
  const requests = adminRequests(cluster)
  const { topics, deadLetterTopic: topic } = await findGroup(cluster, group)
  const pending = []
  const exists = topic !== null && cluster.image.topics.has(topic)
  for (const range of exists ? await lookUpRanges(requests, topic) : []) {
    for (const queue of topics) {
      const marks = new ReplayMarks(requests, { ...range, topic: topic! }, { topic: queue, group })
      if (!cluster.permissions.allows('describe', 'group', marks.groupId)) return null
      const progress = await marks.read()
      pending.push({
        ...range,
        marks,
        progress,
        count: progress.countOthers(range.earliest, range.latest),
      })
    }
  }
  return pending
}

/** The queues of a group share their dead-letter topic, so each partition counts once. */
function countOf(pending: readonly { partition: number; count: number }[]): number {
  const counts = new Map<number, number>()
  for (const { partition, count } of pending) {
    counts.set(partition, Math.max(count, counts.get(partition) ?? 0))
  }
  return [...counts.values()].reduce((sum, count) => sum + count, 0)
}
