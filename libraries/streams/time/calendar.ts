/** The days, weeks, months and years of a time zone. */
import { UserError } from '../../../base/errors.ts'

export type CalendarUnit = 'day' | 'week' | 'month' | 'year'

const DAY_MS = 86_400_000
const DAYS_MAX: Readonly<Record<CalendarUnit, number>> = { day: 1, week: 7, month: 31, year: 366 }
/** The first day of 1970 was a Thursday, and weeks begin on Monday. */
const FIRST_WEEKDAY = 3
const KNOWN_PERIODS_MAX = 8

interface Period {
  readonly startMs: number
  readonly endMs: number
}

export class Calendar {
  /** Identifies the periods in a store's changelog, and must not change. */
  readonly name: string
  /** No period is longer, even where the clocks are put back. */
  readonly longestMs: number
  readonly #unit: CalendarUnit
  readonly #format: Intl.DateTimeFormat
  /** The periods that were used last. Finding one takes dozens of calls of `Intl`. */
  readonly #known: Period[] = []

  constructor(unit: CalendarUnit, timeZone: string) {
    if (!Object.hasOwn(DAYS_MAX, unit)) {
      throw new UserError(`a calendar window is a 'day', 'week', 'month' or 'year', not '${unit}'`)
    }
    this.#unit = unit
    this.#format = formatIn(timeZone)
    this.name = `${unit}s in ${timeZone}`
    this.longestMs = (DAYS_MAX[unit] + 1) * DAY_MS
  }

  /** Returns the period that contains a time. No period begins before 1970. */
  periodAt(timeMs: number): Period {
    if (timeMs < 0) return { startMs: timeMs, endMs: 0 }
    if (timeMs > Number.MAX_SAFE_INTEGER / 2) return { startMs: timeMs, endMs: timeMs + 1 }
    for (const one of this.#known) if (one.startMs <= timeMs && timeMs < one.endMs) return one
    const number = this.#numberAt(timeMs)
    const period = {
      startMs: this.#firstFrom(Math.max(0, timeMs - this.longestMs), timeMs, number),
      endMs: this.#firstFrom(timeMs, timeMs + this.longestMs, number + 1),
    }
    this.#known.unshift(period)
    this.#known.length = Math.min(this.#known.length, KNOWN_PERIODS_MAX)
    return period
  }

  /** Returns the first time in [fromMs, toMs] whose period has at least a number. */
  #firstFrom(fromMs: number, toMs: number, number: number): number {
    let [lowMs, highMs] = [Math.floor(fromMs), Math.ceil(toMs)]
    while (lowMs < highMs) {
      const middleMs = Math.floor((lowMs + highMs) / 2)
      if (this.#numberAt(middleMs) >= number) highMs = middleMs
      else lowMs = middleMs + 1
    }
    return lowMs
  }

  /** Numbers the periods in ascending order. */
  #numberAt(timeMs: number): number {
    const [month, day, year] = this.#format.format(timeMs).split('/').map(Number)
    if (this.#unit === 'year') return year!
    if (this.#unit === 'month') return 12 * year! + month!
    const days = Date.UTC(year!, month! - 1, day) / DAY_MS
    return this.#unit === 'day' ? days : Math.floor((days + FIRST_WEEKDAY) / DAYS_MAX.week)
  }
}

function formatIn(timeZone: string): Intl.DateTimeFormat {
  try {
    // Without a time zone, `Intl` would use that of the machine.
    const options = { year: 'numeric', month: 'numeric', day: 'numeric' } as const
    return new Intl.DateTimeFormat('en-US', { ...options, timeZone: timeZone ?? '' })
  } catch (cause) {
    const text = `timeZone must be a name such as 'Europe/Prague' or 'UTC', not '${timeZone}'`
    throw new UserError(text, 1, { cause })
  }
}
