/** Finds the faults of a history, of whatever kind, and measures their effect on producers. */
import {
  endOfLoad,
  type Gap,
  lengthOf,
  longestOf,
  overlapOf,
  type Span,
  type Write,
} from '../checkers/gaps.ts'
import { entriesOf, type History } from '../checkers/history.ts'

export interface FaultSpan extends Span {
  readonly name: string
  readonly target: string
}

/** The entries that only tell the checkers about the run. */
const MARKERS = ['faults end', 'healed', 'load ends', 'slow by', 'group-expiry']
/** The simulation skips a fault that would destroy the only copy of some data. */
const SKIPPED = /\b(spared|skipped)\b/
const INTERRUPTION_MS_MIN = 100
const INTERRUPTION_MEDIANS = 5

/** Returns what took place, in order of time. Operator actions have no duration. */
export function faultsOf(history: History): { faults: FaultSpan[]; actions: FaultSpan[] } {
  const entries = entriesOf(history, 'fault').sort((a, b) => a.atMs - b.atMs)
  const healMs = entries.find(({ name }) => name === 'faults end')?.atMs ?? 0
  const endMs = endOfLoad(history)
  const faults: FaultSpan[] = []
  const actions: FaultSpan[] = []
  for (const { name, target, atMs, forMs } of entries) {
    if (MARKERS.includes(name) || SKIPPED.test(target) || name.endsWith(' failed')) continue
    const span = { name, target, fromMs: atMs }
    if (name.endsWith(' for good')) faults.push({ ...span, toMs: endMs })
    else if (forMs === 0 || name === 'store backup') actions.push({ ...span, toMs: atMs })
    else faults.push({ ...span, toMs: Math.min(atMs + forMs, atMs < healMs ? healMs : endMs) })
  }
  return { faults, actions }
}

/** Returns the latencies of the acknowledged writes in ascending order. */
export function latenciesOf(writes: readonly Write[]): number[] {
  return writes
    .flatMap(({ outcome, startMs, endMs }) => (outcome === 'ok' ? [endMs! - startMs] : []))
    .sort((a, b) => a - b)
}

/** Returns the length from which a gap stands out from the ordinary latency of this run. */
export function interruptionMsOf(writes: readonly Write[]): number {
  const latencies = latenciesOf(writes)
  const medianMs = latencies[(latencies.length - 1) >> 1] ?? 0
  return Math.max(INTERRUPTION_MS_MIN, INTERRUPTION_MEDIANS * medianMs)
}

export interface Effect {
  /** The longest gap of any partition during the fault, counted from the start of the fault. */
  readonly gapMs: number
  /** The time from the start of the fault until each partition's longest gap had ended. */
  readonly recovery: number | 'never' | 'not interrupted' | 'no writes'
}

export function effectOf(
  fault: Span,
  partitions: readonly (readonly Gap[])[],
  interruptionMs: number,
): Effect {
  const during = partitions.flatMap((gaps) => {
    const own = gaps
      .filter((gap) => overlapOf(gap, fault) > 0)
      .map((gap) => ({ ...gap, fromMs: Math.max(gap.fromMs, fault.fromMs) }))
    return longestOf(own) ?? []
  })
  const longest = longestOf(during)
  if (longest === undefined) return { gapMs: 0, recovery: 'no writes' }
  const gapMs = lengthOf(longest)
  const interruptions = during.filter((gap) => lengthOf(gap) >= interruptionMs)
  if (interruptions.length === 0) return { gapMs, recovery: 'not interrupted' }
  if (interruptions.some(({ isOpen }) => isOpen)) return { gapMs, recovery: 'never' }
  return { gapMs, recovery: Math.max(...interruptions.map(({ toMs }) => toMs)) - fault.fromMs }
}
