/** The options of the operators that call user functions asynchronously. */
import { UserError } from '../../../../base/errors.ts'
import { type Duration, durationMs } from '../../../client/options/duration.ts'
import { checkTopicName } from '../../../client/topics/topic.ts'
import type { CallPolicy } from '../../graph/call.ts'

export interface RetryOptions {
  /** The maximum number of attempts, with increasing backoff between them. Default: 1. */
  readonly attempts?: number | undefined
  /**
   * The dead-letter topic for records that cannot be decoded or that fail every attempt. Without
   * one, such a record stops the application.
   */
  readonly deadLetter?: string | undefined
}

export interface MapAsyncOptions extends RetryOptions {
  /** The maximum number of concurrent calls in one process. Default: 16. */
  readonly concurrency?: number | undefined
  /** An attempt that takes longer than this fails, and its signal is aborted. Default: none. */
  readonly timeout?: Duration | undefined
}

export interface SinkOptions extends MapAsyncOptions {
  /** The maximum number of rows in one call. Default: 500. */
  readonly batch?: number | undefined
}

const CONCURRENCY = 16
/** Enough records to keep every call busy, and few enough to drain them quickly. */
const AHEAD_PER_CALL = 4

export function policyOf(name: string, options: MapAsyncOptions, batch = 1): CallPolicy {
  const { attempts = 1, concurrency = CONCURRENCY, timeout } = options
  for (const [what, count] of Object.entries({ attempts, concurrency, batch })) {
    if (Number.isSafeInteger(count) && count > 0) continue
    throw new UserError(`${what} of ${name} must be a positive integer, not ${count}`)
  }
  return {
    name,
    attempts,
    concurrency,
    timeoutMs: timeout === undefined ? undefined : durationMs(timeout),
    deadLetter: deadLetterOf(options),
    aheadMax: Math.max(concurrency, batch) * AHEAD_PER_CALL,
  }
}

export function deadLetterOf({ deadLetter }: RetryOptions): string | undefined {
  if (deadLetter !== undefined) checkTopicName(deadLetter)
  return deadLetter
}
