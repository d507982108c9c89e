/**
 * The broker enforces a queue's options for all its workers. A worker that leaves one out therefore
 * takes the stored value, because its default could remove a guarantee of the others.
 */
import {
  DEAD_LETTER_TOPIC,
  DELIVERY_LIMIT,
  deadLetterNamesOf,
  type QueueSettings,
} from '../client/admin/queue-settings.ts'
import type { Log } from '../client/observe/log.ts'
import type { GroupOption, GroupPlan, Plan } from './options.ts'

export const BACKOFF = 'share.retry.backoff.ms'
export const BACKOFF_MAX = 'share.retry.backoff.max.ms'
export const ORDERING = 'share.ordering'
export const DELAY = 'share.delivery.delay.ms'
export const RATE = 'share.rate.limit.records'
export const RATE_INTERVAL = 'share.rate.limit.interval.ms'
export const KEY_CONCURRENCY = 'share.key.concurrency'
export const KEY_RATE = 'share.key.rate.limit.records'
export const KEY_RATE_INTERVAL = 'share.key.rate.limit.interval.ms'

type Kept = Exclude<GroupOption, 'deadLetter'>

const FIELDS = {
  attempts: 'attempts',
  backoff: 'backoffMs',
  maxBackoff: 'maxBackoffMs',
  ordering: 'ordering',
  delay: 'delayMs',
  rateLimit: 'rateLimit',
  'rateLimit.perKey': 'keyRateLimit',
  concurrencyPerKey: 'concurrencyPerKey',
} as const satisfies Record<Kept, keyof GroupPlan>

/** `stored` has only the settings that have been set for this queue. */
function valuesIn(stored: QueueSettings): Partial<Record<Kept, unknown>> {
  const number = (name: string) => (stored.has(name) ? Number(stored.get(name)) : undefined)
  const rate = (max: string, per: string) =>
    number(max) ? { max: number(max), perMs: number(per) } : undefined
  return {
    attempts: number(DELIVERY_LIMIT),
    backoff: number(BACKOFF),
    maxBackoff: number(BACKOFF_MAX),
    ordering: stored.get(ORDERING)?.toLowerCase(),
    delay: number(DELAY),
    rateLimit: rate(RATE, RATE_INTERVAL),
    'rateLimit.perKey': rate(KEY_RATE, KEY_RATE_INTERVAL),
    concurrencyPerKey: number(KEY_CONCURRENCY) || undefined,
  }
}

export function withStored<T>(asked: Plan<T>, stored: QueueSettings): Plan<T> {
  const kept = Object.entries(valuesIn(stored)).flatMap(([option, value]) =>
    value !== undefined && asked.isDefault[option as Kept] ? [[FIELDS[option as Kept], value]] : [],
  )
  const plan: Plan<T> = { ...asked, ...Object.fromEntries(kept) }
  return asked.isDefault.maxBackoff
    ? { ...plan, maxBackoffMs: Math.max(plan.backoffMs, plan.maxBackoffMs) }
    : { ...plan, backoffMs: Math.min(plan.backoffMs, plan.maxBackoffMs) }
}

/** Reports the stored values that differ from a worker's defaults, or that it has replaced. */
export function logDifferences<T>(asked: Plan<T>, plan: Plan<T>, stored: QueueSettings, log: Log) {
  const { topic: queue } = asked
  const report = (option: string, ...values: [old: unknown, own: unknown, now: unknown]) => {
    const [old, own, now] = values.map((one) => JSON.stringify(one))
    if (old === undefined || (old === own && old === now)) return
    const text =
      old === now
        ? `queue ${queue} keeps its ${option} of ${old}, which this worker has left out`
        : `this worker has changed the ${option} of queue ${queue} from ${old} to ${now}`
    log(text, { event: old === now ? 'queue.option_kept' : 'queue.option_changed', queue, option })
  }
  for (const [option, old] of Object.entries(valuesIn(stored))) {
    const field = FIELDS[option as Kept]
    report(option, old, asked[field] ?? false, plan[field] ?? false)
  }
  const old = stored.get(DEAD_LETTER_TOPIC)
  if (old === undefined) return
  const names = deadLetterNamesOf(queue)
  const usual = old === names.prefixed ? old : names.own
  const own = asked.isDefault.deadLetter ? usual : asked.deadLetter
  report('deadLetter', old || false, own ?? false, plan.deadLetter ?? false)
}
