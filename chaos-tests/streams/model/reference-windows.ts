/** The windows and stream-stream joins of the reference interpreter. */
import type { Windows } from '../../../libraries/streams/flow/windows/windows.ts'
import { byText, idOf, type Link, Vertex } from './reference-graph.ts'

export interface Fold {
  init(): unknown
  add(sum: unknown, value: unknown, key: unknown): unknown
  merge?(a: unknown, b: unknown): unknown
}

interface Window {
  readonly key: unknown
  readonly startMs: number
  readonly endMs: number
  readonly sum: unknown
  readonly timestampMs: number
  readonly isEmitted?: boolean
}

/** How one kind of window treats time. */
interface Shape {
  closesMs(window: Pick<Window, 'startMs' | 'endMs'>): number
  /** The lowest timestamp that a result can have after this event time. */
  heldBack(eventMs: number): number
}

function shapeOf(windows: Windows): Shape {
  const { graceMs } = windows
  if (windows.kind !== 'time') {
    const gapMs = windows.kind === 'session' ? windows.gapMs : 0
    const lagMs = graceMs + (windows.kind === 'session' ? gapMs : windows.sizeMs)
    return { closesMs: ({ endMs }) => endMs + gapMs + graceMs + 1, heldBack: (ms) => ms - lagMs }
  }
  const { sizeMs, advanceMs } = windows
  return {
    closesMs: ({ endMs }) => endMs + graceMs,
    heldBack: (ms) => (Math.floor((ms - graceMs - sizeMs) / advanceMs) + 1) * advanceMs,
  }
}

/** Sliding windows are defined here only for records that are not late, and for counts. */
export function windowsOf<S extends Vertex>(
  input: Vertex,
  name: string,
  windows: Windows,
  fold: Fold,
  streamOf: (links: Link[]) => S,
): { readonly updates: S; readonly final: S } {
  const { flow } = input
  const { closesMs, heldBack } = shapeOf(windows)
  const own = new Vertex(flow, [{ from: input }])
  const [updates, final] = [streamOf([{ from: own }]), streamOf([{ from: own, heldBack }])]
  const all = new Map<string, Window>()
  const idIn = ({ key, startMs, endMs }: Omit<Window, 'sum' | 'timestampMs'>) =>
    `${startMs} ${endMs} ${idOf(key)}`
  const emit = (to: S, { key, startMs, endMs, sum, timestampMs }: Window) => {
    to.push({ key, startMs, endMs }, sum, timestampMs)
  }
  const put = (window: Window) => {
    flow.set(all, idIn(window), window)
    emit(updates, window)
  }
  let nowMs = -1
  const timesOf = new Map<string, readonly number[]>()
  input.take((key, value, atMs) => {
    if (windows.kind === 'time') {
      const { sizeMs, advanceMs } = windows
      const fromMs = Math.max(0, Math.floor((atMs - sizeMs) / advanceMs) * advanceMs)
      for (let startMs = fromMs; startMs <= atMs; startMs += advanceMs) {
        const bounds = { key, startMs, endMs: startMs + sizeMs }
        if (bounds.endMs <= atMs || closesMs(bounds) <= nowMs) continue
        const { sum = fold.init(), timestampMs = 0 } = all.get(idIn(bounds)) ?? {}
        put({ ...bounds, sum: fold.add(sum, value, key), timestampMs: Math.max(timestampMs, atMs) })
      }
    } else if (windows.kind === 'session') {
      const near = [...all.values()].filter((one) => {
        const isNear = one.endMs >= atMs - windows.gapMs && one.startMs <= atMs + windows.gapMs
        return isNear && idOf(one.key) === idOf(key) && closesMs(one) > nowMs
      })
      near.sort((a, b) => a.endMs - b.endMs)
      const startMs = Math.min(atMs, ...near.map((one) => one.startMs))
      const endMs = Math.max(atMs, ...near.map((one) => one.endMs))
      if (closesMs({ startMs, endMs }) <= nowMs) return
      for (const one of near) flow.set(all, idIn(one), undefined)
      const merged = near.reduce((sum, one) => fold.merge!(sum, one.sum), fold.init())
      put({ key, startMs, endMs, sum: fold.add(merged, value, key), timestampMs: endMs })
    } else {
      // A repeating timer yields thousands of times, so those without an open window are dropped.
      const isOpen = (ms: number) =>
        closesMs({ startMs: ms + 1, endMs: ms + 1 + windows.sizeMs }) > nowMs
      const timesMs = [...(timesOf.get(idOf(key)) ?? []).filter(isOpen), atMs]
      flow.set(timesOf, idOf(key), timesMs)
      for (const startMs of timesMs.flatMap((ms) => [ms - windows.sizeMs, ms + 1])) {
        const bounds = { key, startMs, endMs: startMs + windows.sizeMs }
        const inside = timesMs.filter((ms) => ms >= startMs && ms <= bounds.endMs)
        if (inside.length === 0 || closesMs(bounds) <= nowMs) continue
        put({ ...bounds, sum: inside.length, timestampMs: Math.max(...inside) })
      }
    }
  })
  const pass = (eventMs: number) => {
    nowMs = eventMs
    const due = [...all.values()].filter((one) => !one.isEmitted && closesMs(one) <= nowMs)
    due.sort(
      (a, b) => a.endMs - b.endMs || a.startMs - b.startMs || byText(idOf(a.key), idOf(b.key)),
    )
    for (const window of due) {
      all.set(idIn(window), { ...window, isEmitted: true })
      flow.step(() => emit(final, window))
    }
  }
  flow.timed.push({ name, vertex: own, pass })
  return { updates, final }
}

interface Buffered {
  /** 0 is the left side, and 1 the right one. */
  readonly side: number
  readonly key: unknown
  readonly value: unknown
  readonly atMs: number
  /** Whether the record has matched, or has been reported as unmatched. */
  readonly isMatched: boolean
}

/**
 * Returns the stream of `[left, right]`. `outer` lists the sides whose unmatched records it has.
 */
export function joinWindows<S extends Vertex>(
  inputs: readonly [Vertex, Vertex],
  name: string,
  { before, after, grace }: Readonly<Record<'before' | 'after' | 'grace', number>>,
  outer: readonly number[],
  streamOf: (links: Link[]) => S,
): S {
  const { flow } = inputs[0]
  const aheadMs = [after, before]
  const own = new Vertex(flow, [{ from: inputs[0] }, { from: inputs[1] }])
  const lagMs = Math.max(0, ...outer.map((side) => aheadMs[side]! + grace))
  const pairs = streamOf([{ from: own, heldBack: (ms) => ms - lagMs }])
  const buffered = new Map<number, Buffered>()
  let [nowMs, count] = [-1, 0]
  const isClosed = ({ side, atMs }: Buffered) => nowMs > atMs + aheadMs[side]! + grace
  const emit = (one: Buffered, other?: Buffered) => {
    const pair = one.side === 0 ? [one.value, other?.value] : [other?.value, one.value]
    const push = () => pairs.push(one.key, pair, Math.max(one.atMs, other?.atMs ?? 0))
    // The results of an outer join fail alone.
    if (outer.length === 0) push()
    else flow.isolated(push)
  }
  for (const [side, input] of inputs.entries()) {
    input.take((key, value, atMs) => {
      const near = [...buffered].filter(([, one]) => {
        const isNear = one.atMs <= atMs + aheadMs[side]! && atMs <= one.atMs + aheadMs[one.side]!
        return isNear && one.side !== side && idOf(one.key) === idOf(key)
      })
      const partners = near.filter(([, one]) => !isClosed(one))
      const record = { side, key, value, atMs, isMatched: partners.length > 0 }
      for (const [at, one] of partners.sort(([a, x], [b, y]) => x.atMs - y.atMs || a - b)) {
        flow.set(buffered, at, { ...one, isMatched: true })
        emit(record, one)
      }
      // A record is late if its own window has closed, or that of a record which it would match.
      const isLate = isClosed(record) || partners.length < near.length
      if (!isLate || record.isMatched) flow.set(buffered, count++, record)
      else if (outer.includes(side)) emit(record)
    })
  }
  const pass = (eventMs: number) => {
    nowMs = eventMs
    const due = [...buffered].filter(([, one]) => !one.isMatched && isClosed(one))
    due.sort(
      ([a, x], [b, y]) =>
        x.atMs - y.atMs || y.side - x.side || byText(idOf(x.key), idOf(y.key)) || a - b,
    )
    for (const [at, one] of due) {
      buffered.set(at, { ...one, isMatched: true })
      if (outer.includes(one.side)) flow.step(() => emit(one))
    }
  }
  flow.timed.push({ name, vertex: own, pass })
  return pairs
}
