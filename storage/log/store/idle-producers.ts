/**
 * Frees memory by expiring producers early, oldest first across all logs. Decision 47 explains why
 * that is safe once a producer can no longer retry.
 */

import type { Clock } from '../../../base/clock.ts'
import { Slices } from '../../../base/slices.ts'
import type { PartitionLog } from '../partition-log.ts'

/** A log with fewer producers keeps them all, so that only the topics with churn are affected. */
const FEW_PRODUCERS = 100
/** A log with more is relieved even if memory is plentiful, since its snapshot is one buffer. */
const MANY_PRODUCERS = 1_000_000
/** Each round forgets this share of the period that may be forgotten, or at least `STEP_MS`. */
const STEP_SHARE = 1 / 16
const STEP_MS = 1000

interface ProducerLog {
  readonly producers: Pick<PartitionLog['producers'], 'size' | 'sizeBytes' | 'idleSinceMs' | 'pack'>
  readonly upkeep: Pick<PartitionLog['upkeep'], 'expireProducers'>
}

export interface IdleProducersDeps {
  readonly clock: Clock
  /** Visits the logs in slices. */
  maintain(visit: (log: ProducerLog) => Promise<void>): Promise<void>
  /** A time that has certainly been reached. */
  nowMs(): number
  readonly sizeDivisor: number
}

export class IdleProducers {
  readonly #deps: IdleProducersDeps
  #isRunning = false

  constructor(deps: IdleProducersDeps) {
    this.#deps = deps
  }

  /**
   * Frees `excessBytes` by packing producers, and then by expiring those idle for `retryMs`. `logs`
   * are the logs that have any.
   */
  async forget(logs: readonly ProducerLog[], excessBytes: number, retryMs: number): Promise<void> {
    if (this.#isRunning) return
    this.#isRunning = true
    const { maintain, nowMs, sizeDivisor } = this.#deps
    const safeToMs = nowMs() - retryMs
    let leftBytes = excessBytes
    const slices = new Slices(this.#deps.clock)
    await slices.each(excessBytes > 0 ? logs : [], ({ producers }) => {
      if (leftBytes <= 0) return
      const { sizeBytes } = producers
      producers.pack()
      leftBytes -= sizeBytes - producers.sizeBytes
    })
    for (let toMs = Number.NEGATIVE_INFINITY; toMs < safeToMs; ) {
      const kept = leftBytes > 0 ? FEW_PRODUCERS / sizeDivisor : MANY_PRODUCERS
      let oldestMs = Number.POSITIVE_INFINITY
      for (const { producers } of logs) {
        if (producers.size > kept) oldestMs = Math.min(oldestMs, producers.idleSinceMs)
      }
      if (oldestMs > safeToMs) break
      const fromMs = Math.max(oldestMs, toMs)
      toMs = Math.min(safeToMs, fromMs + Math.max(STEP_MS, (safeToMs - fromMs) * STEP_SHARE))
      await maintain(async ({ producers, upkeep }) => {
        if (producers.size <= kept || producers.idleSinceMs > toMs) return
        const { sizeBytes } = producers
        await upkeep.expireProducers(toMs)
        leftBytes -= sizeBytes - producers.sizeBytes
      })
    }
    this.#isRunning = false
  }
}
