/** The wall clock of an instance, by which instances compare how recent their inputs are. */
import type { Clock } from '../../../base/clock.ts'
import type { WallMs } from './stamp.ts'

export interface WallClock {
  nowMs(): WallMs
  /** Converts a reading of the monotonic clock. */
  at(monotonicMs: number): WallMs
}

/** Smaller differences are rounding errors, which must not reorder two readings. */
const STEP_MS_MIN = 50

export function wallClockOf(clock: Clock): WallClock {
  let offsetMs = clock.nowMs() - clock.monotonicMs()
  return {
    nowMs() {
      const monotonicMs = clock.monotonicMs()
      const foundMs = clock.nowMs() - monotonicMs
      if (Math.abs(foundMs - offsetMs) >= STEP_MS_MIN) offsetMs = foundMs
      return monotonicMs + offsetMs
    },
    at: (monotonicMs) => monotonicMs + offsetMs,
  }
}
