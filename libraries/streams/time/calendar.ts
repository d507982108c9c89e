/** The days, weeks, months and years of a time zone. */
import { UserError } from '../../../base/errors.ts'

export type CalendarUnit = 'day' | 'week' | 'month' | 'year'

const DAY_MS = 86_400_000
const DAYS_MAX: Readonly<Record<CalendarUnit, number>> = { day: 1, week: 7, month: 31, year: 366 }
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
  readonly #timeZone: string
  /** The periods that were used last, because each record needs several. */
  readonly #known: Period[] = []

  constructor(unit: CalendarUnit, timeZone: string) {
    if (!Object.hasOwn(DAYS_MAX, unit)) {
      throw new UserError(`a calendar window is a 'day', 'week', 'month' or 'year', not '${unit}'`)
    }
    this.#unit = unit
    this.#timeZone = checkedZone(timeZone)
    this.name = `${unit}s in ${timeZone}`
    this.longestMs = (DAYS_MAX[unit] + 1) * DAY_MS
  }

  /** Returns the period that contains a time. No period begins before 1970. */
  periodAt(timeMs: number): Period {
    if (timeMs < 0) return { startMs: timeMs, endMs: 0 }
    if (timeMs > Number.MAX_SAFE_INTEGER / 2) return { startMs: timeMs, endMs: timeMs + 1 }
    for (const one of this.#known) if (one.startMs <= timeMs && timeMs < one.endMs) return one
    const time = Temporal.Instant.fromEpochMilliseconds(Math.floor(timeMs))
    const first = firstDayOf(this.#unit, time.toZonedDateTimeISO(this.#timeZone).toPlainDate())
    const startOf = (count: number) =>
      first.add({ [`${this.#unit}s`]: count }).toZonedDateTime(this.#timeZone).epochMilliseconds
    // Where clocks are put back across midnight, a date recurs after the next period has begun.
    const count = timeMs < startOf(1) ? 0 : 1
    const period = { startMs: Math.max(0, startOf(count)), endMs: startOf(count + 1) }
    this.#known.unshift(period)
    this.#known.length = Math.min(this.#known.length, KNOWN_PERIODS_MAX)
    return period
  }
}

function firstDayOf(unit: CalendarUnit, date: Temporal.PlainDate): Temporal.PlainDate {
  const day = { day: 1, week: date.dayOfWeek, month: date.day, year: date.dayOfYear }[unit]
  return date.subtract({ days: day - 1 })
}

/** Returns the zone's IANA name. `Temporal` rejects the abbreviations that `Intl` knows. */
function checkedZone(timeZone: string): string {
  try {
    // Without a time zone, `Intl` would use that of the machine.
    return new Intl.DateTimeFormat('en', { timeZone: timeZone ?? '' }).resolvedOptions().timeZone
  } catch (cause) {
    const text = `timeZone must be a name such as 'Europe/Prague' or 'UTC', not '${timeZone}'`
    throw new UserError(text, 1, { cause })
  }
}
