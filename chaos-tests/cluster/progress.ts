/**
 * Checks that throughput holds up while a node is down or slow. Compares the acknowledged records
 * per second before and during the fault, excluding the failover itself.
 */
import { entriesOf, type History, type Violation } from '../checkers/history.ts'

/**
 * The faults that last long enough for this, with the time that the failover may take and the share
 * of the throughput that must remain. A slow node still competes for the test machine's CPU.
 */
export const LASTING_FAULTS = {
  absence: { settleMs: 5000, ratioMin: 0.95 },
  'hung-disk': { settleMs: 5000, ratioMin: 0.8 },
  'stalling-disk': { settleMs: 15_000, ratioMin: 0.8 },
  'slow-link': { settleMs: 15_000, ratioMin: 0.8 },
  starvation: { settleMs: 15_000, ratioMin: 0.8 },
} as const

/** Length of the baseline period before the fault. */
const BEFORE_MS = 15_000

export interface Progress {
  /** A human-readable result. */
  readonly summary: string
  readonly violations: readonly Violation[]
}

/**
 * Compares the throughput before and during the lasting faults in the history, averaged over all
 * faults of a kind. The summary is empty if there was none.
 */
export function lagging(history: History): Progress {
  const sends = entriesOf(history, 'send').filter(({ outcome }) => outcome === 'ok')
  const rate = (fromMs: number, toMs: number) => {
    let records = 0
    for (const { endMs, values } of sends) {
      if (endMs! >= fromMs && endMs! < toMs) records += values.length
    }
    return records / (toMs - fromMs)
  }
  const summaries: string[] = []
  const violations: Violation[] = []
  for (const [kind, { settleMs, ratioMin }] of Object.entries(LASTING_FAULTS)) {
    const ratios = entriesOf(history, 'fault')
      .filter(({ name, forMs }) => name === kind && forMs > settleMs)
      .map(({ atMs, forMs }) => {
        return rate(atMs + settleMs, atMs + forMs) / rate(Math.max(0, atMs - BEFORE_MS), atMs)
      })
    if (ratios.length === 0) continue
    const mean = ratios.reduce((sum, ratio) => sum + ratio, 0) / ratios.length
    const message =
      `throughput during ${kind} was ${percent(mean)} of the baseline ` +
      `(${ratios.map(percent).join(', ')})`
    summaries.push(message)
    if (!(mean >= ratioMin)) violations.push({ checker: 'progress', message })
  }
  return { summary: summaries.join('; '), violations }
}

const percent = (ratio: number): string => `${(ratio * 100).toFixed(1)} %`
