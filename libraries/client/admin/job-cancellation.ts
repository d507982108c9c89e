/** Cancels the unfinished jobs of a queue, for the library, the command line and the HTTP API. */

import { UserError } from '../../../base/errors.ts'
import type { Random } from '../../../base/random.ts'
import { counted } from '../../../base/units.ts'
import { POLICY_VIOLATION } from '../../../base/wire/errors.ts'
import {
  CANCEL_JOB,
  CANCEL_KEY,
  ID_LENGTH_MAX,
  type JobOperation,
} from '../../../base/wire/messages/1000-queue-jobs.ts'
import { ClientError, contextOf, hasCode } from '../errors.ts'
import { BLANK, isNotFinalized, notFinalized, performAll } from './job-operations.ts'
import type { AdminRequests } from './requests.ts'

export type JobSelection = { readonly id: string } | { readonly key: string }

export interface CancelOptions {
  /** Without it, a request that is repeated reports that it has found no job with the ID. */
  readonly random?: Random
  /** Only counts the jobs. */
  readonly isPreview?: boolean
  /** The `before` of a preview, so that the jobs of the key that were added since then stay. */
  readonly before?: readonly number[] | undefined
}

export interface Cancelled {
  /** The jobs that were delayed, waiting or between two attempts. */
  readonly removed: number
  /** The jobs that were running. */
  readonly aborted: number
  /** For a key, the offset in each partition below which its jobs are cancelled. */
  readonly before: number[]
}

/** The token lets a leader recognize a retry, and give it the first result. */
export function cancellationOf(id: string, random: Random | undefined): JobOperation {
  return { ...BLANK, kind: CANCEL_JOB, id, token: random ? random.uint32() | 0 || 1 : 0 }
}

export async function cancelJobs(
  requests: AdminRequests,
  queue: string,
  selection: JobSelection,
  { random, isPreview = false, before }: CancelOptions,
): Promise<Cancelled> {
  const perform = async (operation: JobOperation) => {
    const call = { operation: { ...operation, isPreview }, mayExist: true }
    return (await performAll(requests, queue, [call]))[0]!
  }
  if ('id' in selection && (selection.id === '' || selection.id.length > ID_LENGTH_MAX)) {
    throw new UserError(`the ID of a job has 1 to ${ID_LENGTH_MAX} characters`)
  }
  try {
    if ('id' in selection) {
      const { removed = 0, aborted = 0 } = await perform(cancellationOf(selection.id, random))
      return { removed, aborted, before: [] }
    }
    // Another producer, or an earlier partition count, may have put the key anywhere.
    const operation = { ...BLANK, kind: CANCEL_KEY, id: '', key: Buffer.from(selection.key) }
    const leaders = await requests.retried(() => requests.leaders(queue))
    const results = await Promise.all(
      leaders.map((_, home) =>
        perform({ ...operation, home, offset: before ? (before[home] ?? 0) : -1 }),
      ),
    )
    const sum = (name: 'removed' | 'aborted') => results.reduce((all, one) => all + one[name]!, 0)
    const offsets = results.map(({ offset }) => offset)
    return { removed: sum('removed'), aborted: sum('aborted'), before: offsets }
  } catch (cause) {
    if (isNotFinalized(cause) || (cause instanceof ClientError && cause.code === 'unsupported')) {
      throw notFinalized('cancelling jobs', cause)
    }
    if (!hasCode(cause, [POLICY_VIOLATION])) throw cause
    throw new UserError(`queue ${queue}: ${contextOf(cause)}`, 1, { code: 'conflict', cause })
  }
}

/** Returns a text such as `3 waiting jobs and 1 running job with key a of queue mails`. */
export function cancelledText(queue: string, selection: JobSelection, found: Cancelled): string {
  const jobs = [counted(found.removed, 'waiting job'), counted(found.aborted, 'running job')]
  const which = 'id' in selection ? `ID ${selection.id}` : `key ${selection.key}`
  return `${jobs.join(' and ')} with ${which} of queue ${queue}`
}
