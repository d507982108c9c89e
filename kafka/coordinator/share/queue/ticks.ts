/** Computes the ticks of a schedule. */
import { nextCronMs } from './cron.ts'

export interface Timing {
  readonly cron: string
  readonly timeZone: string
  readonly everyMs: number
}

/** The time of the tick after the last one. */
export const NEVER = Number.MAX_SAFE_INTEGER
const EVERY_MS_MIN = 100
const CRON_LENGTH_MAX = 250

/** Returns the first tick after `afterMs`. The timing must have passed `whyInvalid`. */
export function nextTickMs({ cron, timeZone, everyMs }: Timing, afterMs: number): number {
  if (cron === '') return Math.min(NEVER, (Math.floor(afterMs / everyMs) + 1) * everyMs)
  return Math.min(NEVER, nextCronMs(cron, timeZone || 'UTC', afterMs))
}

export function whyInvalid(timing: Timing, nowMs: number): string | undefined {
  const { cron, timeZone, everyMs } = timing
  if (cron === '') {
    return everyMs >= EVERY_MS_MIN ? undefined : `The interval must be at least ${EVERY_MS_MIN} ms.`
  }
  if (cron.length > CRON_LENGTH_MAX) return 'The cron expression is invalid.'
  try {
    new Intl.DateTimeFormat('en', { timeZone: timeZone || 'UTC' })
  } catch {
    return `The time zone '${timeZone.slice(0, CRON_LENGTH_MAX)}' is unknown.`
  }
  try {
    return nextTickMs(timing, nowMs) === NEVER ? `'${cron}' matches no future time.` : undefined
  } catch (error) {
    const reason = (error as Error).message.replace(/^Cron\w*: /, '')
    return `The cron expression '${cron}' is invalid: ${reason}`
  }
}
