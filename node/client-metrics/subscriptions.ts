/** Matches clients against the client metrics subscriptions in the metadata (KIP-714). */
import type { Logger } from '../../base/logger.ts'
import { type Pattern, patternOf } from '../../base/pattern.ts'
import {
  itemsOf,
  PUSH_INTERVAL_MS,
  selectorOf,
} from '../../kafka/config/client-metrics-settings.ts'

/** A client's value for each selector that `match` can name. */
export type ClientIdentity = Readonly<Record<string, string>>

export interface Subscription {
  readonly metrics: readonly string[]
  readonly intervalMs: number
}

export interface SubscriptionRule extends Subscription {
  /** An invalid pattern is undefined, and matches no client. */
  readonly selectors: readonly { name: string; pattern: Pattern | undefined }[]
}

export async function compileRule(
  name: string,
  settings: ReadonlyMap<string, string>,
  logger: Logger,
): Promise<SubscriptionRule> {
  const selectors = []
  for (const item of itemsOf(settings.get('match'))) {
    const selector = selectorOf(item)
    const pattern = selector && (await patternOf(selector.pattern))
    selectors.push({ name: selector?.name ?? '', pattern })
    if (pattern !== undefined) continue
    logger.warn('A client metrics subscription has an invalid pattern and matches no client', {
      event: 'telemetry.invalid_match',
      subscription: name,
      match: item,
    })
  }
  // Earlier releases stored any interval.
  const { min, max, standard } = PUSH_INTERVAL_MS
  const intervalMs = Math.min(Math.max(Number(settings.get('interval.ms') ?? standard), min), max)
  return { selectors, metrics: itemsOf(settings.get('metrics')), intervalMs }
}

/** Combines the matching rules: all of their metrics, at the shortest of their intervals. */
export function subscriptionOf(
  rules: readonly SubscriptionRule[],
  client: ClientIdentity,
): Subscription {
  const matching = rules.filter(({ selectors }) =>
    selectors.every(({ name, pattern }) => pattern?.matches(client[name] ?? '') === true),
  )
  const metrics = new Set(matching.flatMap((rule) => rule.metrics))
  const intervals = matching.map((rule) => rule.intervalMs)
  return {
    metrics: metrics.has('*') ? ['*'] : [...metrics].sort(),
    intervalMs: intervals.length === 0 ? PUSH_INTERVAL_MS.standard : Math.min(...intervals),
  }
}
