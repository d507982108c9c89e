/** Checks that writes continue, and that throughput holds up, while a node is down or slow. */
import {
  endOfLoad,
  type Gap,
  gapsOf,
  lengthOf,
  overlapOf,
  writesByPartition,
} from '../checkers/gaps.ts'
import { entriesOf, type History, type Violation } from '../checkers/history.ts'
import { faultsOf } from '../report/faults.ts'
import { duration, instant } from '../report/format.ts'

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

/**
 * The longest gap of the whole cluster during a tolerable fault. It is shorter than the longest
 * pause or network partition, so a cluster that only waits for the fault to end fails.
 */
const FAULT_GAP_MAX_MS = 4500
/** These faults silence a node completely, so that limit applies to each partition's failover. */
const FAILOVERS = ['kill', 'absence', 'restart', 'pause', 'freeze', 'isolate']
/** The longest gap of one partition, not counting faults that cannot be tolerated. */
const PARTITION_GAP_MAX_MS = 10_000

/** Finds gaps that no fault excuses. Only idempotent writes count, which leaves out KafkaJS. */
export function stalls(history: History, isTolerable: (fault: string) => boolean): Violation[] {
  const sends = entriesOf(history, 'send').filter(({ isIdempotent }) => isIdempotent)
  const endMs = endOfLoad(history)
  const { faults } = faultsOf(history)
  const outages = faults.filter(({ name }) => !isTolerable(name))
  const violations: Violation[] = []
  const report = (subject: string, gap: Gap) => {
    const during = faults.filter((fault) => overlapOf(fault, gap) > 0)
    const causes = during.map(({ name, target }) => `${name} of ${target}`).join(', ') || 'no fault'
    const when = `for ${duration(lengthOf(gap))} from ${instant(gap.fromMs)}, during ${causes}`
    violations.push({ checker: 'no-progress', message: `${subject} acknowledged nothing ${when}` })
  }
  const stalledBy = (gap: Gap) =>
    faults.filter((fault) => overlapOf(fault, gap) > FAULT_GAP_MAX_MS && isTolerable(fault.name))
  for (const gap of gapsOf(sends, endMs)) {
    if (stalledBy(gap).length > 0) report('the cluster', gap)
  }
  for (const [name, writes] of writesByPartition(sends)) {
    for (const gap of gapsOf(writes, endMs)) {
      // The start of the workload has a limit of its own, in cluster-run.ts.
      if (gap.toMs < (faults[0]?.fromMs ?? 0)) continue
      const excusedMs = outages.reduce((sum, outage) => sum + overlapOf(outage, gap), 0)
      const isStuck = stalledBy(gap).some((fault) => FAILOVERS.includes(fault.name))
      if (isStuck || lengthOf(gap) - excusedMs > PARTITION_GAP_MAX_MS) report(name, gap)
    }
  }
  return violations
}

/** Counts the tolerable faults that lasted long enough for `stalls` to notice a stall. */
export function checkedFaultCount(
  history: History,
  isTolerable: (fault: string) => boolean,
): number {
  const { faults } = faultsOf(history)
  return faults.filter((one) => isTolerable(one.name) && lengthOf(one) > FAULT_GAP_MAX_MS).length
}

export interface Progress {
  /** A human-readable result. */
  readonly summary: string
  readonly violations: readonly Violation[]
}

/**
 * Compares the throughput before and during the lasting faults in the history, averaged over all
 * faults of a kind and excluding the failover. The summary is empty if there was none.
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
