/**
 * Checks that throughput holds up while a node is down. Compares the acknowledged records per
 * second before and during the outage, excluding the failover itself.
 */
import { entriesOf, type History, type Violation } from '../checkers/history.ts'

export const ABSENCE = 'absence'
const SETTLE_MS = 5000
/** Length of the baseline period before the outage. */
const BEFORE_MS = 15_000
const RATIO_MIN = 0.95

export interface Progress {
  /** A human-readable result. */
  readonly summary: string
  readonly violations: readonly Violation[]
}

/**
 * Compares the throughput before and during the node outages in the history, averaged over all of
 * them. The summary is empty if there was no outage.
 */
export function lagging(history: History): Progress {
  const sends = entriesOf(history, 'send').filter(({ outcome }) => outcome === 'ok')
  const absences = entriesOf(history, 'fault').filter(({ name, forMs }) => {
    return name === ABSENCE && forMs > SETTLE_MS
  })
  if (absences.length === 0) return { summary: '', violations: [] }
  const rate = (fromMs: number, toMs: number) => {
    let records = 0
    for (const { endMs, values } of sends) {
      if (endMs! >= fromMs && endMs! < toMs) records += values.length
    }
    return records / (toMs - fromMs)
  }
  const ratios = absences.map(({ atMs, forMs }) => {
    return rate(atMs + SETTLE_MS, atMs + forMs) / rate(Math.max(0, atMs - BEFORE_MS), atMs)
  })
  const mean = ratios.reduce((sum, ratio) => sum + ratio, 0) / ratios.length
  const summary =
    `throughput with one node down was ${percent(mean)} of the baseline ` +
    `(${ratios.map(percent).join(', ')})`
  const violations = mean >= RATIO_MIN ? [] : [{ checker: 'progress', message: summary }]
  return { summary, violations }
}

const percent = (ratio: number): string => `${(ratio * 100).toFixed(1)} %`
