/** Visits all entries of a shard in order to delete some, a few milliseconds at a time. */
import type { Clock } from '../../base/clock.ts'
import type { ShardPort } from './shard.ts'
import { ScheduledTask } from './timers.ts'
import { TurnBudget } from './turn-budget.ts'

/** One unit of work is the visit of an entry. */
const WORK_PER_TURN = 1000
const RECORD_WORK = 3
const PAUSE_MS = 10

/** The shards of a coordinator share one instance, because their sweeps fall due together. */
export class Sweeps {
  readonly #budget: TurnBudget

  constructor(clock: Clock) {
    this.#budget = new TurnBudget(clock, WORK_PER_TURN)
  }

  /** Starts immediately, and ends early with the term. `visit` returns the records to write. */
  run<T, R>(
    port: ShardPort<R>,
    entries: Iterator<T>,
    visit: (entry: T) => readonly R[],
    onDone?: () => void,
  ): void {
    const step = new ScheduledTask(() => {
      const records: R[] = []
      let next = entries.next()
      for (; next.done !== true; next = entries.next()) {
        const found = visit(next.value)
        for (const record of found) records.push(record)
        if (!this.#budget.take(1 + found.length * RECORD_WORK)) break
      }
      if (next.done === true) onDone?.()
      else port.timers.set(step, PAUSE_MS)
      port.apply({ records, response: undefined })
    })
    step.run()
  }

  /** Runs a sweep after each pause of `everyMs`. */
  repeat<T, R>(
    port: ShardPort<R>,
    everyMs: number,
    entries: () => Iterator<T>,
    visit: (entry: T) => readonly R[],
  ): void {
    const schedule = () => port.timers.set(task, everyMs)
    const task: ScheduledTask = new ScheduledTask(() => this.run(port, entries(), visit, schedule))
    schedule()
  }
}
