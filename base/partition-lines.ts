/**
 * A logger that aggregates per-partition lines, for nodes with thousands of partitions. When the
 * same message is logged for many partitions, as after a restart, the first is logged normally and
 * the rest are summarized in one line. Those are also logged individually at `debug` level.
 *
 * A line belongs to a partition if it has the fields `topic` and `partition`. Errors are never
 * aggregated, because each has its own cause.
 */
import type { Clock, Timer } from './clock.ts'
import type { LogFields, Logger } from './logger.ts'

const GATHER_MS = 1000
const NAMED_MAX = 20

interface Gathered {
  readonly timer: Timer
  readonly summarize: () => void
  readonly names: string[]
}

export class PartitionLines implements Logger {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #gathered = new Map<string, Gathered>()

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  debug(message: string, fields?: LogFields): void {
    this.#logger.debug(message, fields)
  }

  info(message: string, fields?: LogFields): void {
    this.#take('info', message, fields)
  }

  warn(message: string, fields?: LogFields): void {
    this.#take('warn', message, fields)
  }

  error(message: string, fields?: LogFields): void {
    this.#logger.error(message, fields)
  }

  /** The lines of a child logger are not aggregated. */
  child(fields: LogFields): Logger {
    return this.#logger.child(fields)
  }

  /** Flushes the pending summaries. */
  close(): void {
    for (const { timer, summarize } of [...this.#gathered.values()]) {
      timer.cancel()
      summarize()
    }
  }

  #take(level: 'info' | 'warn', message: string, fields: LogFields = {}): void {
    const { topic, partition } = fields
    if (topic === undefined || partition === undefined) {
      this.#logger[level](message, fields)
      return
    }
    const key = `${level} ${message}`
    const open = this.#gathered.get(key)
    if (open !== undefined) {
      open.names.push(`${String(topic)}:${String(partition)}`)
      this.#logger.debug(message, fields)
      return
    }
    this.#logger[level](message, fields)
    const names: string[] = []
    const summarize = () => {
      this.#gathered.delete(key)
      if (names.length === 0) return
      const others = { others: names.length, partitions: names.slice(0, NAMED_MAX) }
      const { event } = fields
      this.#logger[level](message, event === undefined ? others : { event, ...others })
    }
    this.#gathered.set(key, { timer: this.#clock.after(GATHER_MS, summarize), summarize, names })
  }
}
