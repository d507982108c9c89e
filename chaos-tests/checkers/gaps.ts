/**
 * Finds the gaps in which producers waited and nothing was acknowledged. The wait for the first
 * acknowledgement is a gap, and so is a wait that lasts until the end. Idle time is not.
 */
import type { History, Put, Send } from './history.ts'

export type Write = Send | Put

export interface Span {
  readonly fromMs: number
  readonly toMs: number
}

export interface Gap extends Span {
  /** True if no acknowledgement ever followed. */
  readonly isOpen: boolean
}

/** A write that begins this soon after a failed one continues its gap. */
const RETRY_MS = 1000

export const lengthOf = ({ fromMs, toMs }: Span): number => toMs - fromMs

export const overlapOf = (a: Span, b: Span): number =>
  Math.max(0, Math.min(a.toMs, b.toMs) - Math.max(a.fromMs, b.fromMs))

/** Returns the writes that expect a response, by 'topic-partition'. */
export function writesByPartition(history: History): Map<string, Write[]> {
  const partitions = new Map<string, Write[]>()
  for (const entry of history) {
    if (entry.op !== 'put' && (entry.op !== 'send' || entry.acks === 0)) continue
    const name = `${entry.topic}-${entry.partition}`
    partitions.getOrInsert(name, []).push(entry)
  }
  return partitions
}

/** Returns the time of the last write, fault or marker. */
export function endOfLoad(history: History): number {
  let endMs = 0
  for (const entry of history) {
    if (entry.op === 'fault') endMs = Math.max(endMs, entry.atMs)
    if (entry.op !== 'send' && entry.op !== 'put') continue
    endMs = Math.max(endMs, entry.endMs ?? entry.startMs)
  }
  return endMs
}

/** Returns the gaps of these writes in order of time. */
export function gapsOf(writes: readonly Write[], endMs: number): Gap[] {
  const acks = writes.flatMap((one) => (one.outcome === 'ok' ? [one.endMs!] : []))
  acks.sort((a, b) => a - b)
  const lastAckMs = acks.at(-1) ?? Number.NEGATIVE_INFINITY
  const gaps: Gap[] = []
  let next = 0
  for (let { fromMs, toMs } of busySpans(writes, lastAckMs, endMs)) {
    for (; next < acks.length && acks[next]! <= toMs; next++) {
      gaps.push({ fromMs, toMs: acks[next]!, isOpen: false })
      fromMs = acks[next]!
    }
    gaps.push({ fromMs, toMs, isOpen: toMs > lastAckMs })
  }
  return gaps.filter((gap) => lengthOf(gap) > 0)
}

/** Returns the spans in which a write was in flight or was about to be retried. */
function busySpans(writes: readonly Write[], lastAckMs: number, endMs: number): Span[] {
  const spans: { fromMs: number; toMs: number; hasFailed: boolean }[] = []
  for (const write of writes.toSorted((a, b) => a.startMs - b.startMs)) {
    // A write that never ended although others succeeded afterwards belongs to a killed client.
    if (write.endMs === undefined && write.startMs < lastAckMs) continue
    const end = { toMs: write.endMs ?? endMs, hasFailed: write.outcome !== 'ok' }
    const last = spans.at(-1)
    if (last === undefined || write.startMs > last.toMs + (last.hasFailed ? RETRY_MS : 0)) {
      spans.push({ fromMs: write.startMs, ...end })
    } else if (end.toMs >= last.toMs) Object.assign(last, end)
  }
  return spans
}

export function longestOf<T extends Span>(spans: readonly T[]): T | undefined {
  let longest = spans[0]
  for (const span of spans) if (lengthOf(span) > lengthOf(longest!)) longest = span
  return longest
}
