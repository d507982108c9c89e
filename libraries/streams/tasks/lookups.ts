/** Decides which row a lookup sees, and how long a record waits if its key has none. */
import type { Clock } from '../../../base/clock.ts'
import { originOf } from '../graph/dataflow.ts'
import type { FindRow, Node } from '../graph/graph.ts'
import { JUMP_MS } from '../time/partition-clock.ts'
import type { EventMs } from '../time/stamp.ts'
import type { WallClock } from '../time/wall-clock.ts'
import type { FirstBacklog } from './first-backlog.ts'
import type { Input } from './input.ts'
import type { Steps } from './steps.ts'

/** Thrown by a lookup that has found no row yet, to undo the record and try it again later. */
export const ROW_MISSING = Symbol('row missing')
const LOOK_AHEAD_MS = 1000

export interface LookupDeps {
  readonly clock: Clock
  readonly wallClock: WallClock
  readonly inputs: readonly Input[]
  readonly steps: Steps
  readonly firstBacklog: FirstBacklog
  fail(error: Error): void
}

/** See `TaskContext.finder`. Without `waitMs`, a miss looks ahead. */
export function finderOf(deps: LookupDeps, lookup: Node, find: FindRow, waitMs?: number) {
  const { clock, inputs, steps } = deps
  const table = lookup.lookedUp!
  const gaps = inputs.flatMap(({ gap, plan }) => (plan.lookups.includes(lookup) ? gap! : []))
  const source = inputs.find(({ nodes }) => nodes[0] === originOf(table))
  return (key: unknown, timestampMs: EventMs): unknown => {
    const { ms } = steps.moment
    for (const gap of gaps) if (gap.affects(ms)) deps.fail(gap.error(clock.nowMs()))
    // The place of a future record is at most the present, but rows can be as far ahead as it.
    const isFuture = timestampMs > ms + JUMP_MS && ms >= clock.nowMs() - JUMP_MS
    const leadMs = isFuture ? timestampMs - ms : 0
    let row = find(key, leadMs)
    if (row === undefined && waitMs) row = find(key, leadMs + waitMs)
    if (row === undefined && waitMs) awaitRow(deps, waitMs)
    if (row === undefined && waitMs === undefined && source?.rowsAhead !== undefined) {
      // The table may have processed the row already, as in an earlier lane.
      const ahead = () =>
        find(key, LOOK_AHEAD_MS) ?? source.rowsAhead!.find(table, key, ms + LOOK_AHEAD_MS)
      row = rowAhead(deps, source, ahead)
    }
    if (row === undefined) deps.firstBacklog.checkMiss(table, key, timestampMs)
    return row
  }
}

/** Holds the current record in its turn until the table has the row, or would have had it. */
function rowAhead({ clock, wallClock, steps }: LookupDeps, source: Input, find: () => unknown) {
  const { input, moment } = steps
  if (input === undefined || input === source) return undefined
  const row = find()
  if (row !== undefined || !source.rowsAhead!.needsMore) return row
  const writtenMs = wallClock.nowMs() - (clock.nowMs() - input.record.writtenMs)
  const dueMs = Math.max(Math.min(input.arrivedMs, writtenMs) + LOOK_AHEAD_MS, moment.seenMs)
  const mayCome = () => source.rowsAhead!.needsMore && source.fetches.atEndMs < dueMs
  if (!mayCome()) return undefined
  input.awaitRow(input.waitMs)
  input.isHeld = () => find() === undefined && mayCome()
  throw ROW_MISSING
}

/** Lets the other inputs go ahead of the current record, unless it has already waited this long. */
function awaitRow(
  { clock, wallClock, inputs, steps: { input } }: LookupDeps,
  waitMs: number,
): void {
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
