/**
 * Replays the failed jobs of a share group in steps. The plan has the ranges that are left and the
 * totals so far, so no node keeps any state, and the jobs that fail again meanwhile are left out.
 */
import { counted } from '../../base/units.ts'
import { expectReplayable } from '../../libraries/client/admin/replay.ts'
import type { QueueReplay, ReplayPlan } from '../api/groups.ts'
import type { RequestOf } from '../api/routes.ts'
import { adminRequests } from '../cluster/admin-requests.ts'
import { asConflict, HttpError } from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'
import { lettersCommand, lettersText, PendingLetters, selectionOptions } from './pending-letters.ts'
import type { RecordReader } from './record-reader.ts'
import { replayInOrder } from './replay.ts'

/** These keep a step within a few seconds. */
const STEP_JOBS_MAX = 25
const STEP_RECORDS_MAX = 250

export async function replayQueue(
  reader: RecordReader,
  { group, topic, key, limit, plan: given, ...options }: RequestOf<'replayQueue'>,
  context: ApiContext,
): Promise<QueueReplay> {
  const letters = new PendingLetters(reader, context, group, key)
  const all = given ? [] : await letters.expectRanges(topic)
  const found = await (limit === undefined ? letters.count(all) : letters.oldest(all, limit))
  const ranges = found.map(({ range }) => range)
  const plan = given ?? { ranges, replayed: 0, skipped: 0, failed: 0, firstError: null }
  for (const queue of new Set(ranges.map((range) => range.queue)))
    await expectReplayable(adminRequests(context.cluster), { queue, group }, 0).catch(
      asConflict('REPLAY_REJECTED'),
    )
  const flags = [
    ...selectionOptions(group, key),
    ...(options.allowUnverified ? ['--allow-unverified'] : []),
  ]
  const command = lettersCommand(context.cluster, 'replay', found, flags)
  const { jobs, next } = await step(reader, letters, plan, options, context)
  if (options.dryRun) {
    const scope = found.length > 1 ? 'one partition after another, each ' : ''
    const summary = `Replay ${lettersText(found, key)}, ${scope}in the order in which they failed.`
    return { isApplied: false, summary, command, jobs, plan, failed: 0 }
  }
  const { replayed, skipped, failed, firstError } = next
  const rest = next.ranges.length > 0 ? next : undefined
  const summary =
    `Replayed ${counted(replayed, 'job')}${rest ? ' so far' : ''}.` +
    (skipped === 0 ? '' : ` Skipped ${counted(skipped, 'job')} already replayed.`) +
    (failed === 0 ? '' : ` ${counted(failed, 'job')} could not be replayed: ${firstError}`)
  return { isApplied: replayed > 0, summary, command, jobs, rest, failed }
}

async function step(
  reader: RecordReader,
  letters: PendingLetters,
  plan: ReplayPlan,
  options: Pick<RequestOf<'replayQueue'>, 'allowUnverified' | 'dryRun'>,
  context: ApiContext,
): Promise<{ jobs: QueueReplay['jobs']; next: ReplayPlan }> {
  const [range, ...others] = plan.ranges
  if (range === undefined) return { jobs: [], next: plan }
  const { topic, partition } = range
  const recordsMax = options.dryRun ? undefined : STEP_RECORDS_MAX
  const { offsets, next } = await letters.first(range, STEP_JOBS_MAX, recordsMax)
  const wanted = offsets.map((offset) => ({ partition, offset: String(offset) }))
  const { jobs, stoppedAt } = await replayInOrder(
    reader,
    { topic, jobs: wanted, ...options },
    context,
    plan.failed === 0 ? letters.key : undefined,
  )
  if (options.dryRun) return { jobs, next: plan }
  if (stoppedAt === 0) {
    const message = `Stopped after ${counted(plan.replayed, 'job')}: ${jobs[0]!.error}`
    throw new HttpError(409, 'REPLAY_INTERRUPTED', message)
  }
  const done = jobs.slice(0, stoppedAt)
  const errors = done.flatMap(({ error }) => error ?? [])
  const failed = plan.failed + errors.length
  const fromOffset = stoppedAt === undefined ? next : offsets[stoppedAt]!
  if (failed === 0 && letters.key === undefined) {
    // Closing the gaps that the letters of other queues leave keeps the progress small.
    const marks = letters.marksOf(range)
    await marks.write((await marks.read()).withAllBelow(fromOffset))
  }
  const left =
    fromOffset < Number(range.toOffset) ? [{ ...range, fromOffset: `${fromOffset}` }] : []
  if (letters.key && left.length + others.length === 0) await letters.closeGaps(topic)
  return {
    jobs: done,
    next: {
      ranges: [...left, ...others],
      replayed: plan.replayed + done.filter(({ target }) => target !== null).length,
      skipped: plan.skipped + done.filter(({ isSkipped }) => isSkipped).length,
      failed,
      firstError: plan.firstError ?? errors[0] ?? null,
    },
  }
}
