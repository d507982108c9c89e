/**
 * Decides which row a lookup sees: that of its record's place, or else the first one that the table
 * gets within the lookup's `wait`.
 *
 * A live miss waits for such a row, because a backlog would otherwise find rows that the live run
 * has missed. Hits do not overtake it, which keeps the results of a partition in order.
 */
import { textOf } from '../../../base/byte-text.ts'
import { decodeText } from '../../client/topics/codec.ts'
import { isGlobal } from '../flow/joins/lookup.ts'
import { originOf } from '../graph/dataflow.ts'
import type { Node, Row, TaskContext } from '../graph/graph.ts'
import { unreadable } from '../record-error.ts'
import type { CommittedStore } from '../state/committed-store.ts'
import type { Store } from '../stores/store.ts'
import { JUMP_MS } from '../time/partition-clock.ts'
import type { EventMs, Stamp, WallMs } from '../time/stamp.ts'
import type { FirstBacklog } from './first-backlog.ts'
import type { Input, InputDeps } from './input.ts'
import type { History } from './pending-stores.ts'
import { rowIn } from './rows-ahead.ts'
import type { Steps } from './steps.ts'

/** Thrown by a lookup that has found no row yet, to undo the record and try it again later. */
export const ROW_MISSING = Symbol('row missing')
const WAIT_MS = 1000

interface LookupDeps extends Pick<InputDeps & TaskContext, 'clock' | 'wallClock' | 'rowOf'> {
  readonly looksAhead?: boolean
  readonly inputs: readonly Input[]
  readonly steps: Steps
  readonly firstBacklog: FirstBacklog
  historyOf(table: Node): History | undefined
  global(store: Store): CommittedStore
  fail(error: Error): void
}

/** See `TaskContext.finder`. */
export function finderOf(deps: LookupDeps, lookup: Node, waitMs?: number) {
  const { clock, inputs, steps } = deps
  const table = lookup.lookedUp!
  const origin = originOf(table)
  const rowOf: typeof deps.rowOf = isGlobal(table) ? globalRow.bind(null, deps) : deps.rowOf
  const gaps = inputs.flatMap(({ gap, plan }) => (plan.lookups.includes(lookup) ? gap! : []))
  // The default wait needs a table whose next rows can be read without processing them.
  const looksAhead = waitMs !== 0 && deps.looksAhead !== false
  const source = inputs.find(({ nodes, buffer }) => looksAhead && nodes[0] === origin && !buffer)
  const isAhead = deps.historyOf(table) !== undefined || deps.historyOf(origin) !== undefined
  return (key: unknown, timestampMs: EventMs): unknown => {
    const { input, moment } = steps
    const { ms, tie } = moment
    for (const gap of gaps) if (gap.affects(ms)) deps.fail(gap.error(clock.nowMs()))
    // The place of a future record is at most the present, but rows can be as far ahead as it.
    const placeMs = ms + (input?.minWaitMs ?? 0)
    const isFuture = timestampMs > placeMs + JUMP_MS && placeMs >= clock.nowMs() - JUMP_MS
    const at: Stamp = isFuture ? { ms: Number(timestampMs), tie } : moment
    // Rows with a future time have yet to reach the `filter` and `map` of their table.
    const from = isFuture && origin.source?.time !== undefined ? origin : table
    const stored = rowOf(from, key, at).value
    const value = from === table ? stored : rowIn(table, key, () => stored)
    if (value !== undefined) return value
    const fetched = input !== undefined && input !== source ? source?.rowsAheadOf(table) : undefined
    const aheadMs = waitMs ?? (fetched ? WAIT_MS : 0)
    // An outlier may have been written at any time between its place and its own time.
    const untilMs = aheadMs === 0 ? at.ms : Math.max(at.ms, timestampMs) + aheadMs
    const processed = isAhead ? processedRow(deps, table, key, at, untilMs) : undefined
    const row = processed ?? fetched?.find(key, untilMs)
    if (row !== undefined) return row
    if (waitMs) awaitRow(deps, waitMs)
    if (fetched?.needsMore && source!.fetches.atEndMs < completeMsOf(input!, aheadMs)) {
      input!.awaitRow(input!.waitMs)
      throw ROW_MISSING
    }
    return deps.firstBacklog.checkMiss(table, key, timestampMs)
  }
}

/** Returns the first row among the changes that an earlier stage has processed after a stamp. */
function processedRow(deps: LookupDeps, table: Node, key: unknown, at: Stamp, untilMs: number) {
  const until = { ms: untilMs, tie: at.tie }
  // The changes of a table with `time` wait for their turn before its `filter` or `map`.
  for (const changed of new Set([table, originOf(table)])) {
    for (const stamp of deps.historyOf(changed)?.changesOf(key, at, until) ?? []) {
      const { value } = deps.rowOf(changed, key, stamp)
      const row = changed === table ? value : rowIn(table, key, () => value)
      if (row !== undefined) return row
    }
  }
  return undefined
}

/**
 * Returns when the rows that the current record waits for have all been written. The time counts
 * from when the record was written, so the waits of many misses overlap, and a backlog has none.
 */
function completeMsOf({ arrivedMs, record, moment }: Input, waitMs: number): WallMs {
  const fromMs = Math.min(arrivedMs, Math.max(record.writtenMs, moment!.ms))
  return Math.max(fromMs + waitMs, moment!.seenMs)
}

function globalRow({ global }: LookupDeps, { store }: Node, key: unknown): Row {
  const kept = global(store!).get(textOf(store!.key.encode(key)))
  try {
    return { value: kept && decodeText(store!.value, kept.value), timestampMs: -1 }
  } catch (error) {
    // The rows of a global table are not decoded when they are read, so the lookup fails instead.
    throw unreadable(`row that it looks up in ${store!.changelog}`, store!.value.name, error)
  }
}

/** Lets the other inputs go ahead of the current record, unless it has already waited this long. */
function awaitRow({ clock, wallClock, inputs, steps: { input } }: LookupDeps, waitMs: number) {
  if (input === undefined) return
  const others = inputs.filter((other) => other !== input && !other.isCaughtUp)
  const heldMs = Math.max(
    wallClock.nowMs() - input.arrivedMs,
    clock.nowMs() - input.record.writtenMs,
  )
  // When the time is up, a backlog of the table may still have the row.
  if (heldMs >= waitMs && others.length === 0) return
  const untilMs = input.moment!.ms + input.minWaitMs + waitMs
  const isPast = ({ moment, waitMs }: Input) =>
    moment !== undefined && moment.ms + waitMs >= untilMs
  if (others.length > 0 && others.every(isPast)) return
  input.awaitRow(input.minWaitMs + waitMs)
  throw ROW_MISSING
}
