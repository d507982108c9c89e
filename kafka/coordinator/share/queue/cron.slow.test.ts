/** Compares the ticks of generated expressions with those of a calendar that tries every time. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../../base/sim/random.ts'
import { SEED } from '../../../../base/testing/test-run.ts'
import { nextCronMs } from './cron.ts'

const ROUNDS = 6
const STEP_MS = 15 * 60_000
const DAY_MS = 86_400_000
/** Changes at midnight, of half an hour and of two hours, and offsets of 30 and 45 minutes. */
const ZONES = [
  ...['UTC', 'Europe/Prague', 'America/New_York', 'America/Santiago', 'America/Havana'],
  ...['Australia/Lord_Howe', 'Antarctica/Troll', 'Pacific/Chatham', 'Asia/Kolkata'],
]
/** Periods with the end of February, also in a leap year, and with the clock changes. */
const STARTS = ['2027-02-10', '2028-02-15', '2027-08-25', '2027-10-20']
const DAYS = 58

interface Field {
  readonly text: string
  has(value: number, date: Date): boolean
}

function fieldOf(random: SimRandom, min: number, max: number): Field {
  const from = min + random.below(random.pick([4, max - min + 1]))
  const to = from + random.below(max - from + 1)
  const step = 2 + random.below(Math.min(14, max - 2))
  return random.pick<Field>([
    { text: '*', has: () => true },
    { text: '*', has: () => true },
    { text: `${from}`, has: (value) => value === from },
    { text: `${from},${to}`, has: (value) => value === from || value === to },
    { text: `${from}-${to}`, has: (value) => value >= from && value <= to },
    { text: `*/${step}`, has: (value) => (value - min) % step === 0 },
  ])
}

function patternOf(random: SimRandom) {
  const monthAfter = (date: Date, days: number) => new Date(+date + days * DAY_MS).getUTCMonth()
  const minutes = random.pick([[0], [30], [15, 45], [0, 15, 30, 45]])
  const [hour, month] = [fieldOf(random, 0, 23), fieldOf(random, 1, 12)]
  const day = random.pick<Field>([
    fieldOf(random, 1, 31),
    fieldOf(random, 1, 31),
    { text: 'L', has: (_, date) => monthAfter(date, 1) !== date.getUTCMonth() },
  ])
  const weekday = random.pick<Field>([
    { text: '*', has: () => true },
    fieldOf(random, 0, 6),
    { text: '0#2', has: (value, date) => value === 0 && ((date.getUTCDate() - 1) / 7) >> 0 === 1 },
  ])
  const matches = (localMs: number) => {
    const date = new Date(localMs)
    const days = [day.has(date.getUTCDate(), date), weekday.has(date.getUTCDay(), date)]
    const isEither = day.text !== '*' && weekday.text !== '*'
    return (
      minutes.includes(date.getUTCMinutes()) &&
      hour.has(date.getUTCHours(), date) &&
      month.has(date.getUTCMonth() + 1, date) &&
      (isEither ? days.some(Boolean) : days.every(Boolean))
    )
  }
  const isHourly = [...Array(24).keys()].every((value) => hour.has(value, new Date(0)))
  return {
    cron: `${minutes} ${hour.text} ${day.text} ${month.text} ${weekday.text}`,
    matches,
    isHourly,
  }
}

function calendarOf(timeZone: string, startMs: number): [timeMs: number, localMs: number][] {
  const format = new Intl.DateTimeFormat('sv', { timeZone, dateStyle: 'short', timeStyle: 'short' })
  const offsetAt = (timeMs: number) =>
    Date.parse(`${format.format(timeMs).replace(' ', 'T')}Z`) - timeMs
  const daily = Array.from({ length: DAYS + 1 }, (_, day) => offsetAt(startMs + day * DAY_MS))
  return Array.from({ length: (DAYS * DAY_MS) / STEP_MS }, (_, at) => {
    const [timeMs, day] = [startMs + at * STEP_MS, Math.floor((at * STEP_MS) / DAY_MS)]
    return [timeMs, timeMs + (daily[day] === daily[day + 1] ? daily[day]! : offsetAt(timeMs))]
  })
}

function expectedTicks(calendar: [number, number][], pattern: ReturnType<typeof patternOf>) {
  const ticks = new Set<number>()
  let highestMs = calendar[0]![1] - STEP_MS
  for (const [timeMs, localMs] of calendar) {
    if (pattern.matches(localMs) && (pattern.isHourly || localMs > highestMs)) ticks.add(timeMs)
    for (let leftOutMs = highestMs + STEP_MS; leftOutMs < localMs; leftOutMs += STEP_MS) {
      if (!pattern.isHourly && pattern.matches(leftOutMs))
        ticks.add(timeMs + leftOutMs - highestMs - STEP_MS)
    }
    highestMs = Math.max(highestMs, localMs)
  }
  return [...ticks].sort((a, b) => a - b)
}

describe('kafka/coordinator/share/queue/cron', () => {
  it('does not skip the first of March', () => {
    const tickMs = nextCronMs('0 6 */10 * *', 'UTC', Date.parse('2027-02-21T06:00Z'))
    assert.equal(new Date(tickMs).toISOString(), '2027-03-01T06:00:00.000Z')
  })

  it('does not skip a repeated hour that is the last one for weeks', () => {
    const tickMs = nextCronMs('0 * 1 4 *', 'America/Santiago', Date.parse('2028-04-02T02:00Z'))
    assert.equal(new Date(tickMs).toISOString(), '2028-04-02T03:00:00.000Z')
  })

  it('reads seconds, years, nicknames and nearest weekdays', () => {
    for (const [cron, expected] of [
      ['*/20 * * * * *', '2027-02-21T06:00:20Z'],
      ['0 0 0 29 2 * 2400', '2400-02-29T00:00Z'],
      ['@monthly', '2027-03-01T00:00Z'],
      ['0 0 27W * *', '2027-02-26T00:00Z'],
      ['0 0 29 2 +MON', '2044-02-29T00:00Z'],
    ]) {
      assert.equal(nextCronMs(cron!, 'UTC', Date.parse('2027-02-21T06:00Z')), Date.parse(expected!))
    }
  })

  for (const zone of ZONES) {
    it(`fires each tick exactly once in ${zone}`, () => {
      const random = new SimRandom(`${SEED} ${zone}`)
      for (const startMs of STARTS.map(Date.parse)) {
        const calendar = calendarOf(zone, startMs)
        for (let round = 0; round < ROUNDS; round++) {
          const pattern = patternOf(random)
          const ticks = expectedTicks(calendar, pattern)
          // Dense ticks are sampled, but not near a clock change.
          const offsetAt = (timeMs: number) => {
            const [at, localMs] = calendar[(timeMs - startMs) / STEP_MS] ?? calendar[0]!
            return localMs - at
          }
          for (const [at, tickMs] of ticks.entries()) {
            const isNearChange = offsetAt(tickMs - DAY_MS / 4) !== offsetAt(tickMs + DAY_MS / 4)
            if (!isNearChange && random.below(ticks.length) > 20) continue
            const lastMs = ticks[at - 1] ?? startMs - 1
            for (const afterMs of [
              lastMs,
              tickMs - 1,
              tickMs - 1 - random.below(((tickMs - lastMs) / 1000) >> 0 || 1) * 1000,
            ]) {
              const what = `${pattern.cron} after ${new Date(afterMs).toISOString()}`
              assert.equal(nextCronMs(pattern.cron, zone, afterMs), tickMs, what)
            }
          }
          assert.ok(nextCronMs(pattern.cron, zone, ticks.at(-1) ?? startMs) > calendar.at(-1)![0])
        }
      }
    })
  }
})
