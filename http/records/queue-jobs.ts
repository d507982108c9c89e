/** Counts the jobs of a share group's queues, pauses them, and discards their failed jobs. */

import { counted } from '../../base/units.ts'
import { lookUpRanges } from '../../libraries/client/admin/offset-lookup.ts'
import { countJobs, isQueuePaused, pauseQueue } from '../../libraries/client/admin/queues.ts'
import { ReplayMarks } from '../../libraries/client/admin/replay.ts'
import { isLetterOf } from '../../libraries/client/admin/verify-letters.ts'
import { originOf } from '../../libraries/client/dead-letters.ts'
import type { ReplayProgress } from '../../libraries/client/share/replay-progress.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import { deadLetterTopicOf } from '../cluster/group-queries.ts'
import { findGroup } from '../cluster/groups.ts'
import { expectPermission } from '../server/errors.ts'
import type { ApiContext, Handlers } from '../server/handlers.ts'
import type { RecordReader } from './record-reader.ts'

/** Beyond these limits, every record of a dead-letter partition counts as a failed job. */
const COUNTED = { matchesMax: 10_000, bytesMax: 16 * 1024 * 1024, durationMsMax: 30_000 }

export const queueJobHandlers = (reader: RecordReader): Handlers => ({
  async queueJobs({ group }, context) {
    const requests = adminRequests(context.cluster)
    const { topics } = await findGroup(context.cluster, group)
    const sums = { waiting: 0, delayed: 0, running: 0, isPaused: false }
    const mayReadSettings = context.cluster.permissions.allows('describeConfigs', 'group', group)
    for (const queue of topics) {
      const { waiting, delayed, running } = await countJobs(requests, { queue, group })
      sums.waiting += waiting
      sums.delayed += delayed
      sums.running += running ?? 0
      sums.isPaused ||= mayReadSettings && (await isQueuePaused(requests, { queue, group }))
    }
    const pending = await pendingLetters(reader, group, context)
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
      command: topics
        .map((queue) => cluster.command(`queue ${verb}`, [queue], [`--group=${group}`]))
        .join('\n')
        .trim(),
    }
  },

  async discardJobs({ group, dryRun = false }, context) {
    const pending = await pendingLetters(reader, group, context)
    for (const { marks } of pending ?? []) {
      expectPermission(context.cluster.permissions, 'read', 'group', marks.groupId)
    }
    for (const { marks, progress, latest } of (!dryRun && pending) || []) {
      await marks.write(progress.withAllBelow(latest))
    }
    const count = countOf(pending ?? [])
    return {
      isApplied: !dryRun && count > 0,
      summary: `Discard ${counted(count, 'failed job')} of group ${group}.`,
      command: '',
    }
  },
})

/** Returns null if the group has no dead-letter topic, or the user may not know the progress. */
async function pendingLetters(reader: RecordReader, group: string, context: ApiContext) {
  const { cluster } = context
  const requests = adminRequests(cluster)
  const pending = []
  let hasTopic = false
  for (const queue of (await findGroup(cluster, group)).topics) {
    const topic = deadLetterTopicOf(cluster.node, group, cluster.permissions, queue)
    hasTopic ||= topic !== null
    if (topic === null || !cluster.image.topics.has(topic)) continue
    for (const { partition, earliest, latest } of await lookUpRanges(requests, topic)) {
      const marks = new ReplayMarks(requests, { topic, partition }, { topic: queue, group })
      if (!cluster.permissions.allows('describe', 'group', marks.groupId)) return null
      const progress = await marks.read()
      const span = { topic, partition, from: Math.max(earliest, progress.offset), to: latest }
      const count = await countLetters(reader, context, span, { queue, group }, progress)
      pending.push({ latest, marks, progress, count })
    }
  }
  return hasTopic ? pending : null
}

/** Other queues may use the same topic, so only a user who may read it gets an exact count. */
async function countLetters(
  reader: RecordReader,
  context: ApiContext,
  { topic, partition, from, to }: { topic: string; partition: number; from: number; to: number },
  source: { readonly queue: string; readonly group: string },
  progress: ReplayProgress,
): Promise<number> {
  if (from >= to) return 0
  if (!context.cluster.permissions.allows('read', 'topic', topic))
    return progress.countOthers(from, to)
  let [count, next] = [0, from]
  const request = { topic, partitions: [partition], from: 'offset', offset: `${from}` } as const
  const { cursor } = await reader.read(request, context, {
    ...COUNTED,
    form: 'raw',
    async deliver(matches) {
      for (const { raw } of matches) {
        next = raw!.offset + 1
        if (!progress.has(raw!.offset) && isLetterOf(originOf(raw!), source)) count++
      }
    },
  })
  return count + (cursor === null || next >= to ? 0 : progress.countOthers(next, to))
}

function countOf(pending: readonly { count: number }[]): number {
  return pending.reduce((sum, { count }) => sum + count, 0)
}
