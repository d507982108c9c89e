/** Derives the trend of a group's lag from its samples. */
import { MINUTE_MS, SAMPLE_MS, type Series } from './series.ts'

export interface LagTrend {
  readonly verdict:
    | 'unknown'
    | 'caught-up'
    | 'catching-up'
    | 'steady'
    | 'falling-behind'
    | 'stuck'
    | 'stopped'
  readonly samples: readonly { readonly atMs: number; readonly lag: string | null }[]
  readonly droppedTopics?: readonly string[]
  readonly producedPerSecond: number | null
  readonly consumedPerSecond: number | null
  readonly catchUpSeconds: number | null
}

const WINDOW_MS = 2 * MINUTE_MS
const HISTORY_MIN_MS = 2 * SAMPLE_MS
/** Commits arrive in steps, so a change below this share of the traffic is noise. */
const NOISE_SHARE = 0.1

/** A group's progress in one topic. */
export interface Progress {
  readonly lag: Series
  /** The total distance that the committed offsets have advanced. */
  readonly consumed: Series
}

export interface TrendFacts {
  /** The topics that the user may describe. They were all sampled at the same times. */
  readonly topics: readonly Progress[]
  readonly hasMembers: boolean
  readonly isStuck: boolean
  /** Added to a monotonic time, this gives wall-clock time. */
  readonly wallOffsetMs: number
}

export const NO_TREND: LagTrend = {
  verdict: 'unknown',
  samples: [],
  producedPerSecond: null,
  consumedPerSecond: null,
  catchUpSeconds: null,
}

export function lagTrendOf({ topics, hasMembers, isStuck, wallOffsetMs }: TrendFacts): LagTrend {
  if (topics.length === 0) return NO_TREND
  const sum = (valueIn: (topic: Progress) => number) =>
    topics.reduce((total, topic) => total + valueIn(topic), 0)
  const { lastMs } = topics[0]!.lag
  const spanMs = topics.reduce((least, { lag }) => Math.min(least, lag.spanMs), Infinity)
  const count = Math.floor(spanMs / SAMPLE_MS) + 1
  const samples = Array.from({ length: count }, (_, at) => {
    const atMs = lastMs - (count - 1 - at) * SAMPLE_MS
    const lag = sum((topic) => topic.lag.at(atMs))
    return { atMs: Math.round(atMs + wallOffsetMs), lag: Number.isNaN(lag) ? null : String(lag) }
  })
  const fromMs = lastMs - Math.min(spanMs, WINDOW_MS)
  const lag = sum((topic) => topic.lag.latest)
  const growth = sum((topic) => topic.lag.rate(fromMs, lastMs))
  const consumed = sum((topic) => topic.consumed.rate(fromMs, lastMs))
  if (spanMs < HISTORY_MIN_MS || Number.isNaN(growth)) return { ...NO_TREND, samples }
  const produced = Math.max(0, consumed + growth)
  const verdict = ((): LagTrend['verdict'] => {
    // A consumer that assigns its own partitions commits without being a member.
    if (!hasMembers && consumed === 0) return 'stopped'
    if (isStuck) return 'stuck'
    if (lag === 0) return 'caught-up'
    if (Math.abs(growth) <= NOISE_SHARE * produced) return 'steady'
    return growth < 0 ? 'catching-up' : 'falling-behind'
  })()
  return {
    verdict,
    samples,
    producedPerSecond: produced,
    consumedPerSecond: consumed,
    catchUpSeconds: verdict === 'catching-up' ? lag / -growth : null,
  }
}
