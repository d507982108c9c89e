/** Limits how often something is done in one event loop iteration, across all shards. */
import type { Clock } from '../../base/clock.ts'

export class TurnBudget {
  readonly #clock: Clock
  readonly #perTurn: number
  #used = 0

  constructor(clock: Clock, perTurn: number) {
    this.#clock = clock
    this.#perTurn = perTurn
  }

  /** Returns false if the budget of this iteration is used up. */
  take(units = 1): boolean {
    if (this.#used >= this.#perTurn) return false
    if (this.#used === 0) {
      this.#clock.soon(() => {
        this.#used = 0
      })
    }
    this.#used += units
    return true
  }
}
