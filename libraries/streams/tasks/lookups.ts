/** Decides which row a lookup sees, and how long a record waits if its key has none. */
import { textOf } from '../../../base/byte-text.ts'
import { decodeText } from '../../client/topics/codec.ts'
import { isGlobal } from '../flow/joins/lookup.ts'
import { originOf } from '../graph/dataflow.ts'
import type { Node, Row, TaskContext } from '../graph/graph.ts'
import { unreadable } from '../record-error.ts'
import { JUMP_MS } from '../time/partition-clock.ts'
import type { EventMs } from '../time/stamp.ts'
import type { FirstBacklog } from './first-backlog.ts'
import type { Input, InputDeps } from './input.ts'
import { rowIn } from './rows-ahead.ts'
import type { Steps } from './steps.ts'

/** Thrown by a lookup that has found no row yet, to undo the record and try it again later. */
export const ROW_MISSING = Symbol('row missing')
const LOOK_AHEAD_MS = 1000

type LookupDeps = Pick<InputDeps & TaskContext, 'clock' | 'wallClock' | 'global' | 'rowOf'> & {
  readonly inputs: readonly Input[]
  readonly steps: Steps
  readonly firstBacklog: FirstBacklog
  fail(error: Error): void
}

/** See `TaskContext.finder`. Without `waitMs`, a miss looks ahead. */
export function finderOf(deps: LookupDeps, lookup: Node, waitMs?: number) {
  const { clock, inputs, steps } = deps
  const table = lookup.lookedUp!
  const origin = originOf(table)
  const rowOf: typeof deps.rowOf = isGlobal(table) ? globalRow.bind(null, deps) : deps.rowOf
  const gaps = inputs.flatMap(({ gap, plan }) => (plan.lookups.includes(lookup) ? gap! : []))
  const source = inputs.find(({ nodes, rowsAhead }) => nodes[0] === origin && rowsAhead)
  const rowAhead = (key: unknown, leadMs: number): unknown => {
    const { ms } = steps.moment
    // The table may have processed the next rows already, as in an earlier lane.
    const { value } = rowOf(table, key, leadMs, LOOK_AHEAD_MS)
    if (value !== undefined) return value
    const fetched = source!.rowsAhead!.find(table, key, ms + LOOK_AHEAD_MS)
    if (table === origin || !source!.plan.isUnordered) return fetched
    // A table with `time` is read ahead, and its rows wait before their `filter` or `map`.
    const row = rowOf(origin, key, 0, LOOK_AHEAD_MS, table)
    const isNext = ms <= row.timestampMs && row.timestampMs <= ms + LOOK_AHEAD_MS
    return isNext ? rowIn(table, key, row.value) : undefined
  }
  return (key: unknown, timestampMs: EventMs): unknown => {
    const { input, moment } = steps
    const { ms } = moment
    for (const gap of gaps) if (gap.affects(ms)) deps.fail(gap.error(clock.nowMs()))
    // The place of a future record is at most the present, but rows can be as far ahead as it.
    const isFuture = timestampMs > ms + JUMP_MS && ms >= clock.nowMs() - JUMP_MS
    const leadMs = isFuture ? timestampMs - ms : 0
    const looksAhead = waitMs === undefined && source && input && input !== source
    const row = looksAhead ? rowAhead(key, leadMs) : rowOf(table, key, leadMs, waitMs).value
    if (row !== undefined) return row
    if (waitMs) awaitRow(deps, waitMs)
    else if (looksAhead && source.rowsAhead!.needsMore)
      hold(deps, source, rowAhead.bind(null, key, leadMs))
    return deps.firstBacklog.checkMiss(table, key, timestampMs)
  }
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

/** Holds the current record in its turn until the table has the row, or would have had it. */
function hold({ clock, wallClock, steps }: LookupDeps, source: Input, find: () => unknown): void {
  const input = steps.input!
  const writtenMs = wallClock.nowMs() - (clock.nowMs() - input.record.writtenMs)
  const dueMs = Math.max(Math.min(input.arrivedMs, writtenMs) + LOOK_AHEAD_MS, steps.moment.seenMs)
  const mayCome = () => source.rowsAhead!.needsMore && source.fetches.atEndMs < dueMs
  if (!mayCome()) return
  input.awaitRow(input.waitMs)
  input.isHeld = () => find() === undefined && mayCome()
  throw ROW_MISSING
}

/** Lets the other inputs go ahead of the current record, unless it has already waited this long. */
function awaitRow({ clock, wallClock, inputs, steps }: LookupDeps, waitMs: number): void {
  const { input } = steps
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
