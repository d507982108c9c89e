/**
 * Makes a node's transfers in one direction yield to its producers. Uploads and downloads each have
 * an instance, so that neither waits behind the other or uses its credit.
 *
 * While records are being appended, transfers start one after another, and each waits until a timer
 * shows that the event loop has time to spare. They may move as many bytes as were appended without
 * waiting, so that uploads keep up with any load.
 */
import type { Clock } from '../../base/clock.ts'

/** Producers count as active for this long after an append. */
const ACTIVE_MS = 1000
/** The shortest pause before a transfer, which limits reads of 1 MiB blocks to about 100 MB/s. */
const PROBE_MS = 10
/** A timer that is later than this shows a busy event loop, or a machine without a free core. */
const LATE_MS = 1
/** However busy the node is, transfers reach this rate in addition to that of the appends. */
const BYTES_PER_MS_MIN = 20_000
const CREDIT_BYTES_MAX = 64 * 1024 * 1024

export interface ProducerPriorityDeps {
  readonly clock: Clock
  /** The total size of the batches that the node's replicas have appended. */
  appendedBytes(): number
  sleep(delayMs: number): Promise<void>
}

export class ProducerPriority {
  readonly #deps: ProducerPriorityDeps
  #appendedBytes = 0
  #activeUntilMs = 0
  #creditBytes = 0
  #last: Promise<void> = Promise.resolve()

  constructor(deps: ProducerPriorityDeps) {
    this.#deps = deps
  }

  /** Resolves when a transfer of this size may start. */
  admit(sizeBytes: number): Promise<void> {
    this.#last = this.#last.then(() => this.#wait(sizeBytes))
    return this.#last
  }

  async #wait(sizeBytes: number): Promise<void> {
    const { clock, sleep } = this.#deps
    let nowMs = clock.monotonicMs()
    const startMs = nowMs
    while (this.#areProducersActive(nowMs)) {
      const dueMs = nowMs + PROBE_MS
      if (dueMs > startMs + (sizeBytes - this.#creditBytes) / BYTES_PER_MS_MIN) break
      await sleep(PROBE_MS)
      nowMs = clock.monotonicMs()
      if (nowMs <= dueMs + LATE_MS) break
    }
    this.#creditBytes = Math.max(0, this.#creditBytes - sizeBytes)
  }

  /** Also adds the latest appends to the credit. */
  #areProducersActive(nowMs: number): boolean {
    const newBytes = this.#deps.appendedBytes() - this.#appendedBytes
    this.#appendedBytes += newBytes
    this.#creditBytes = Math.min(CREDIT_BYTES_MAX, this.#creditBytes + newBytes)
    if (newBytes > 0) this.#activeUntilMs = nowMs + ACTIVE_MS
    return nowMs < this.#activeUntilMs
  }
}
