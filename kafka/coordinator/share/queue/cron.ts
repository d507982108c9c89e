/**
 * Finds the ticks of a cron expression. The library only parses it and tests single days, because
 * its own search skips ticks around the end of a month.
 *
 * When the clocks change, an expression for every hour follows real time. With any other, a time
 * that occurs twice ticks the first time, and one that is left out ticks that much later.
 */
import { CronDate, CronPattern } from 'croner'

const DAY_MS = 86_400_000
/** A zone's offset changes at most once in this time. */
const STEADY_MS = 3 * DAY_MS
/** Every combination of a date and a weekday occurs within this many years. */
const YEARS_SEARCHED = 41
const YEAR_MAX = 9999
const ZONES_CACHED = 100

const formats = new Map<string, Intl.DateTimeFormat>()

/** Returns Infinity if there is no further tick. Throws if the expression is invalid. */
export function nextCronMs(cron: string, timeZone: string, afterMs: number): number {
  const pattern = new CronPattern(cron)
  const isHourly = pattern.hour.every(Boolean)
  const offsetAt = (timeMs: number) => offsetMs(timeZone, timeMs)
  for (let fromMs = (Math.floor(afterMs / 1000) + 1) * 1000; ;) {
    const [before, offset] = [offsetAt(fromMs - STEADY_MS), offsetAt(fromMs)]
    const nextBy = (one: number) => nextLocalMs(pattern, fromMs + one) - one
    const hasJustChanged = (timeMs: number) =>
      !isHourly && before !== offset && offsetAt(timeMs - Math.abs(offset - before)) === before
    const shiftedMs = before < offset && hasJustChanged(fromMs) ? nextBy(before) : Infinity
    const isShifted = shiftedMs < fromMs + DAY_MS && hasJustChanged(shiftedMs)
    const tickMs = Math.min(nextBy(offset), isShifted ? shiftedMs : Infinity)
    const horizonMs = Math.min(tickMs, fromMs + STEADY_MS)
    if (offsetAt(horizonMs) !== offset) fromMs = changeMs(offsetAt, fromMs, horizonMs)
    else if (tickMs === Infinity) return tickMs
    else if (tickMs > horizonMs) fromMs = tickMs - STEADY_MS
    else if (before > offset && hasJustChanged(tickMs))
      fromMs = changeMs(offsetAt, fromMs - STEADY_MS, tickMs) + before - offset
    else return tickMs
  }
}

/** Returns the first match from `fromMs` on. Both are local times, counted as if they were UTC. */
function nextLocalMs(pattern: CronPattern, fromMs: number): number {
  const start = new Date(fromMs)
  let years = 0
  for (let year = start.getUTCFullYear(); year <= YEAR_MAX && years < YEARS_SEARCHED; year++) {
    if (!pattern.starYear && !pattern.year[year]) continue
    years++
    for (const month of valuesOf(pattern.month)) {
      const firstMs = Math.max(Date.UTC(year, month), Math.floor(fromMs / DAY_MS) * DAY_MS)
      for (let dayMs = firstMs; dayMs < Date.UTC(year, month + 1); dayMs += DAY_MS) {
        const timeMs = dayMs + nextOfDayMs(pattern, fromMs - dayMs)
        if (timeMs < Infinity && new CronDate(new Date(timeMs), 0).match(pattern, {})) return timeMs
      }
    }
  }
  return Infinity
}

function nextOfDayMs({ hour, minute, second }: CronPattern, fromMs: number): number {
  const from = fromMs / 1000
  for (let h = hour.findIndex(Boolean); h < 24; h++) {
    for (let m = 0; hour[h] && (h + 1) * 3600 > from && m < 60; m++) {
      const at = h * 3600 + m * 60
      const s = minute[m] ? second.findIndex((isSet, one) => isSet && at + one >= from) : -1
      if (s !== -1) return (at + s) * 1000
    }
  }
  return Infinity
}

const valuesOf = (field: readonly number[]) => field.flatMap((isSet, at) => (isSet ? at : []))

/** Returns the first second that has another offset than `fromMs`. `toMs` has one. */
function changeMs(offsetAt: (timeMs: number) => number, fromMs: number, toMs: number): number {
  const offset = offsetAt(fromMs)
  let [low, high] = [fromMs, toMs]
  while (high - low > 1000) {
    const middle = Math.floor((low + high) / 2000) * 1000
    if (offsetAt(middle) === offset) low = middle
    else high = middle
  }
  return high
}

function offsetMs(timeZone: string, timeMs: number): number {
  if (timeZone === 'UTC') return 0
  if (!formats.has(timeZone)) {
    if (formats.size >= ZONES_CACHED) formats.clear()
    formats.set(timeZone, new Intl.DateTimeFormat('en', { timeZone, timeZoneName: 'longOffset' }))
  }
  const text = formats.get(timeZone)!.format(timeMs)
  const [, sign = '+', hours = 0, minutes = 0] = /GMT(.)(\d\d):(\d\d)/.exec(text) ?? []
  return (sign === '+' ? 1 : -1) * (Number(hours) * 60 + Number(minutes)) * 60_000
}
