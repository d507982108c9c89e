/** Sleeps that their owner can end early, for example because it is closing. */
import type { Clock, Timer } from './clock.ts'

export class Pauses {
  readonly #pending = new Map<Timer, () => void>()

  /** Resolves after `delayMs`, or at the next `wakeAll`. */
  sleep(clock: Clock, delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = clock.after(delayMs, () => {
        this.#pending.delete(timer)
        resolve()
      })
      this.#pending.set(timer, resolve)
    })
  }

  /** Ends the pending sleeps and cancels their timers. Later sleeps are not affected. */
  wakeAll(): void {
    for (const [timer, resolve] of this.#pending) {
      timer.cancel()
      resolve()
    }
    this.#pending.clear()
  }
}
