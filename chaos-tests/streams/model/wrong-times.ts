/** Adds a real gap and records with wrong timestamps to the input of a random program. */
import type { SimRandom } from '../../../base/sim/random.ts'
import type { InputPlan } from '../../../libraries/streams/tasks/plan.ts'
import { START_MS } from './bench.ts'
import type { Program } from './programs.ts'
import type { InputRecord } from './reference.ts'

/** Just long enough to be a jump, because the interpreter passes each millisecond. */
const GAP_MS = 11_000
const AHEAD_MS = 1_800_000
/** An outlier is followed by enough records to show that it is one. */
const FOLLOWERS = 5

/**
 * In live traffic, all outliers are ahead of the wall clock and follow another record, because the
 * records that would expose any other may arrive after the library has stopped waiting. A lookup
 * does not wait for such records even with `strict`, so only a backlog has them for it.
 */
export function withWrongTimes(
  input: readonly InputRecord[],
  program: Program,
  random: SimRandom,
  mode: string,
  plans: ReadonlyMap<string, InputPlan>,
): InputRecord[] {
  const gapAtMs = random.chance(0.4) ? random.between(100, 160) : Infinity
  const partitions = new Map<string, InputRecord[]>()
  for (const one of input) {
    const name = `${one.topic} ${one.partition}`
    const records = partitions.get(name) ?? []
    const isAfterGap = [...records, one].some(({ timestampMs }) => timestampMs >= gapAtMs)
    const timestampMs = one.timestampMs + (isAfterGap ? GAP_MS : 0)
    partitions.set(name, [...records, { ...one, timestampMs }])
  }
  // The interpreter defines sliding windows only for records that are not late.
  const mayBeLate = !program.operators.includes('sliding')
  return [...partitions.values()].flatMap((records) => {
    const copy = (timestampMs: number) => {
      return { ...random.pick(records), value: random.below(1000), timestampMs }
    }
    if (program.topics.get(records[0]!.topic) === 'timed table') {
      return records.toSpliced(random.below(records.length), 0, copy(0))
    }
    const plan = plans.get(records[0]!.topic)
    const mayWait = mode === 'backlog' || (mode !== 'live' && !plan?.isOnlyLookingUp)
    const mayBeFirst = mode === 'backlog' || (mode !== 'live' && !plan?.isLookingUp)
    const firstAfterGap = records.findIndex(({ timestampMs }) => timestampMs > GAP_MS)
    const lastAhead = records.length - FOLLOWERS
    const aheadAt = lastAhead > 0 && random.chance(0.7) ? random.below(lastAhead) : -1
    const behindAt = firstAfterGap !== -1 && mayBeLate ? firstAfterGap + random.between(3, 6) : -1
    return records.flatMap((one, at) => {
      // In the interpreter, a time that any topic accepts would close the windows of all topics.
      const isPast = mayWait && random.chance(0.5) && plan?.hasOutliers
      const aheadMs = AHEAD_MS + (isPast ? 0 : START_MS)
      const isExposed = mayBeFirst || isPast || at > 0
      const length = at === aheadAt && isExposed ? random.pick([1, 1, 2, 3]) : 0
      const ahead = Array.from({ length }, (_, index) => copy(aheadMs + index))
      const mayStraggle = at === firstAfterGap && at < lastAhead && mayWait && mayBeLate
      const stragglers = Array.from({ length: mayStraggle ? random.below(3) : 0 }, () => copy(100))
      return [...ahead, ...(at === behindAt ? [copy(0)] : []), one, ...stragglers]
    })
  })
}
