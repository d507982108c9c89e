/** Counts the jobs of a share group's queues, pauses them, and cancels or discards their jobs. */

import { cancelJobs, cancelledText } from '../../libraries/client/admin/job-cancellation.ts'
import { countJobs, longestBacklogs, pauseQueue } from '../../libraries/client/admin/queues.ts'
import { keyAndValueOf } from '../../libraries/client/record-json.ts'
import type { LetterRange } from '../api/groups.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import { pauseOf } from '../cluster/group-queries.ts'
import { findGroup } from '../cluster/groups.ts'
import { asConflict, invalidRequest, planOutdated } from '../server/errors.ts'
import type { Handlers } from '../server/handlers.ts'
import {
  lettersCommand,
  lettersText,
  PendingLetters,
  selectionOptions,
  totalOf,
} from './pending-letters.ts'
import { deleteQueue } from './queue-deletion.ts'
import type { RecordReader } from './record-reader.ts'

const LONGEST_KEYS = 20

export const queueJobHandlers = (reader: RecordReader): Handlers => ({
  async queueJobs({ group }, context) {
    const requests = adminRequests(context.cluster)
    const { topics } = await findGroup(context.cluster, group)
    const sums = { waiting: 0, delayed: 0, running: 0 }
    for (const queue of topics) {
      const { waiting, delayed, running } = await countJobs(requests, { queue, group })
      sums.waiting += waiting
      sums.delayed += delayed
      sums.running += running ?? 0
    }
    const letters = new PendingLetters(reader, context, group)
    const ranges = await letters.ranges()
    const failed = ranges && totalOf(await letters.count(ranges))
    return { ...sums, failed, ...pauseOf(context.cluster.node, { group, topics }) }
  },

  deleteQueue: (request, context) => deleteQueue(reader, request, context),

  async queueKeys({ group }, { cluster }) {
    const items = []
    let isComplete = true
    for (const queue of (await findGroup(cluster, group)).topics) {
      const longest = await longestBacklogs(adminRequests(cluster), { queue, group }, LONGEST_KEYS)
      isComplete &&= longest.isComplete
      for (const { key, ...counts } of longest.keys) {
        const { value: _, ...text } = keyAndValueOf({ key, value: null }, false)
        items.push({ queue, ...text, ...counts })
      }
    }
    return { items, isComplete }
  },

  async pauseQueue({ group, isPaused, plan, dryRun = false }, { cluster }) {
    const { topics } = await findGroup(cluster, group)
    if (topics.join() !== (plan ?? topics).join()) {
      throw planOutdated(`The queues of group ${group} have changed`)
    }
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
      plan: topics,
    }
  },

  async cancelJobs({ topic, id, key, plan, dryRun = false }, { cluster }) {
    if ((id === undefined) === (key === undefined)) throw invalidRequest('Give `id` or `key`')
    cluster.topic(topic, 'write')
    const selection = id === undefined ? { key: key! } : { id }
    const options = { isPreview: dryRun, before: plan?.map(Number) }
    const found = await cancelJobs(adminRequests(cluster), topic, selection, options).catch(
      asConflict('CANNOT_CANCEL'),
    )
    const { removed, aborted, before } = found
    const flag = id === undefined ? `--key=${key}` : `--id=${id}`
    return {
      isApplied: !dryRun && removed + aborted > 0,
      summary: `Cancel ${cancelledText(topic, selection, found)}.`,
      command: cluster.command('queue cancel', [topic], [flag]),
      removed,
      aborted,
      plan: before.map(String),
    }
  },

  async discardJobs({ group, topic, key, job, plan, dryRun = false }, context) {
    if (job !== undefined && topic === undefined) throw invalidRequest('`job` needs `topic`')
    // Only its letter shows to which queue a single job belongs.
    if (job !== undefined) context.cluster.topic(topic!, 'read')
    const letters = new PendingLetters(reader, context, group, key)
    const all = await letters.expectRanges(topic)
    const current = job === undefined ? all : around(all, job.partition, Number(job.offset))
    const found = await letters.count(plan === undefined ? current : within(current, plan))
    await letters.discard(found, dryRun, job !== undefined)
    const options = selectionOptions(group, key)
    return {
      isApplied: !dryRun && found.length > 0,
      summary: `Discard ${lettersText(found, key)}.`,
      command: job ? '' : lettersCommand(context.cluster, 'discard', found, options),
      plan: found.map(({ range }) => range),
    }
  },
})

function around(ranges: readonly LetterRange[], partition: number, offset: number): LetterRange[] {
  return ranges
    .filter((range) => range.partition === partition)
    .filter(({ fromOffset, toOffset }) => Number(fromOffset) <= offset && offset < Number(toOffset))
    .map((range) => ({ ...range, fromOffset: `${offset}`, toOffset: `${offset + 1}` }))
}

/** Leaves out the letters that have arrived since the preview. */
function within(current: readonly LetterRange[], previewed: readonly LetterRange[]): LetterRange[] {
  const keyOf = ({ queue, topic, partition }: LetterRange) => `${queue} ${topic} ${partition}`
  const ends = new Map(previewed.map((range) => [keyOf(range), Number(range.toOffset)]))
  return current.flatMap((range) => {
    const end = Math.min(ends.get(keyOf(range)) ?? 0, Number(range.toOffset))
    return end > Number(range.fromOffset) ? { ...range, toOffset: String(end) } : []
  })
}
