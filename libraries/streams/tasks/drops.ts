/** Counts the records that operators drop, and logs a summary at a limited rate. */
import type { Clock, Timer } from '../../../base/clock.ts'
import type { Log } from '../../client/observe/log.ts'
import type { DropReason } from '../graph/graph.ts'

export interface DropCount {
  readonly operator: string
  readonly reason: DropReason
  count: number
  loggedCount: number
}

const LOG_EVERY_MS = 10_000

/** Dead-lettered records have log lines of their own. */
const EXPLANATIONS: Readonly<Record<DropReason, string | undefined>> = {
  late: 'arrived after the window had closed; raise grace, or read them from late()',
  unmatched: 'had no match; leftLookup, or unmatched() on a join, keeps such records',
  null_key: 'had no key',
  null_value: 'had no value',
  skipped: undefined,
}

export class Drops {
  readonly #app: string
  readonly #clock: Clock
  readonly #log: Log
  readonly #counts = new Map<string, Partial<Record<DropReason, DropCount>>>()
  #timer: Timer | undefined

  constructor(app: string, clock: Clock, log: Log) {
    this.#app = app
    this.#clock = clock
    this.#log = log
  }

  get counts(): Iterable<DropCount> {
    return this.#counts.values().flatMap(Object.values<DropCount>)
  }

  add(operator: string, reason: DropReason): void {
    const counts = this.#counts.get(operator) ?? this.#counts.getOrInsert(operator, {})
    counts[reason] ??= { operator, reason, count: 0, loggedCount: 0 }
    if (++counts[reason].count === 1) this.#write(counts[reason])
    else this.#timer ??= this.#clock.after(LOG_EVERY_MS, () => this.#writeAll())
  }

  close(): void {
    this.#timer?.cancel()
    this.#writeAll()
  }

  #writeAll(): void {
    this.#timer = undefined
    for (const entry of this.counts) this.#write(entry)
  }

  #write(entry: DropCount): void {
    const { operator, reason } = entry
    const count = entry.count - entry.loggedCount
    const explanation = EXPLANATIONS[reason]
    entry.loggedCount = entry.count
    if (count === 0 || explanation === undefined) return
    this.#log(`${this.#app} dropped ${count} of the records at ${operator}, which ${explanation}`, {
      event: 'streams.records_dropped',
      operator,
      reason,
      count,
    })
  }
}
