/** Runs one attempt of a handler in a span, and publishes its outcome. */
import type { Clock } from '../../../base/clock.ts'
import { PROCESS_CHANNEL } from './channels.ts'
import type { Processed, Tracer } from './tracing.ts'

export interface Observer {
  readonly clock: Clock
  readonly clientId: string
  readonly group: string
  readonly tracer?: Tracer | undefined
}

/** If this is false, `observed` only calls its function. */
export function isObserved({ tracer }: Observer): boolean {
  return tracer !== undefined || PROCESS_CHANNEL.hasSubscribers
}

export function observed(
  { clock, clientId, group, tracer }: Observer,
  { topic, partition, offset }: Omit<Processed, 'group'>,
  records: Parameters<Tracer['process']>[1],
  handle: () => unknown,
): unknown {
  const at = { topic, partition, offset }
  const run = tracer ? () => tracer.process({ ...at, group }, records, handle) : handle
  if (!PROCESS_CHANNEL.hasSubscribers) return run()
  const startMs = clock.monotonicMs()
  const publish = (error: unknown) => {
    PROCESS_CHANNEL.publish({ clientId, ...at, durationMs: clock.monotonicMs() - startMs, error })
  }
  const succeed = (value: unknown) => {
    publish(undefined)
    return value
  }
  const fail = (error: unknown): never => {
    publish(error)
    throw error
  }
  let result: unknown
  try {
    result = run()
  } catch (error) {
    fail(error)
  }
  return isPromise(result) ? result.then(succeed, fail) : succeed(result)
}

export function isPromise(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === 'function'
}
