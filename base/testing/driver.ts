/** Lets a contract test wait, by running events in simulation or by polling in real time. */
import type { Scheduler } from '../sim/scheduler.ts'
import { freePort } from './free-ports.ts'
import { until } from './until.ts'

/** The timeout in virtual time. */
const LIMIT_MS = 5000
const POLL_AGAIN_MS = 1

export interface Driver {
  complete<T>(promise: Promise<T>): Promise<T>
  /** Throws when the condition doesn't hold in time. */
  until(condition: () => boolean): Promise<void>
  /** Lets pending events run. */
  pause(): Promise<void>
  /** Returns a port to listen on that no other test takes after the listener has closed. */
  freePort(): Promise<number>
}

export function simDriver(scheduler: Scheduler): Driver {
  return {
    complete: (promise) => scheduler.complete(promise),
    until: (condition) => scheduler.runUntil(condition, LIMIT_MS),
    pause: () => scheduler.runFor(POLL_AGAIN_MS),
    freePort: async () => 0, // A simulated network is not shared with other tests.
  }
}

export const realDriver: Driver = {
  complete: (promise) => promise,
  until: (condition) => until(`${condition}`, condition, { intervalMs: POLL_AGAIN_MS }),
  pause: () => new Promise((resolve) => setTimeout(resolve, POLL_AGAIN_MS)),
  freePort,
}
