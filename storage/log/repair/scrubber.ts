/**
 * The scrubber slowly reads all logs in the background, so that corruption in records that no
 * client reads is found while another replica still has them. Each segment is read after startup,
 * after it is closed, and then once per interval. The active segment is included.
 *
 * One segment is read at a time, throttled to `log.scrub.bytes.per.second`.
 */

import type { Clock, Timer } from '../../../base/clock.ts'
import { isShortage, StorageError } from '../../../base/errors.ts'
import type { Logger } from '../../../base/logger.ts'
import type { LogState } from '../state/log-state.ts'
import { examine, verifySegment } from '../state/verification.ts'

export interface ScrubPace {
  /** Whether a segment last verified at this monotonic time should be read again. */
  isDue(scrubbedMs: number): boolean
  /** Throttles the scan after `bytes` were read. Returns false to stop it. */
  rest(bytes: number): Promise<boolean>
}

/**
 * Verifies the segments of one log that are due, and reports damaged ones to the log. It reads from
 * the device, because the page cache can hide damage. The active segment is read up to the size
 * that it had when its scan began. Rejects with StorageError.
 */
export async function scrubSegments(state: LogState, pace: ScrubPace): Promise<void> {
  for (const segment of state.segmentsFrom(state.logStartOffset)) {
    if (segment.state === 'gone' || (segment.state === 'active' && segment.isEmpty)) continue
    // A corrupt segment is read in every round, in case the fault was transient.
    const known = segment.holes
    const isIntact = known.length === 0
    if (isIntact && !pace.isDue(segment.scrubbedMs)) continue
    const verifying = verifySegment(state, segment, pace.rest.bind(pace), isIntact)
    const verification = await verifying.catch((error: unknown) => {
      if (error instanceof StorageError && !isShortage(error)) state.integrity.suspect(segment)
      throw error
    })
    if (verification === undefined) continue
    if (isIntact && verification.holes.length === 0) {
      // If the segment was closed during the scan, its end has not been read.
      const isRead = verification.isSealed === (segment.state !== 'active')
      if (isRead) segment.scrubbedMs = state.deps.clock.monotonicMs()
      continue
    }
    if (isIntact && state.swappedOut.includes(segment)) continue
    state.deps.probe.corruptReads++
    if (isIntact) state.integrity.suspect(segment, true)
    if (JSON.stringify(verification.holes) !== JSON.stringify(known)) await examine(state, segment)
  }
}

export interface ScrubbingOptions {
  /** The read rate, or 0 to disable scrubbing. Checked after each chunk. */
  bytesPerSecond(): number
  /** How long to wait before a verified segment is read again. */
  intervalMs(): number
}

/** The part of `PartitionLog` that the scrubber uses. */
export interface ScrubbedLog {
  readonly topic: string
  readonly partition: number
  readonly isFailed: boolean
  readonly isClosed: boolean
  readonly repair: { scrub(pace: ScrubPace): Promise<void> }
}

export interface ScrubbingDeps {
  readonly clock: Clock
  readonly logger: Logger
  logs(): Iterable<ScrubbedLog>
}

/** Pause between rounds. Each round picks up newly closed or corrupt segments. */
const ROUND_MS = 10_000

export class Scrubber {
  readonly #deps: ScrubbingDeps
  readonly #options: ScrubbingOptions
  #timer: Timer | undefined
  #wake: (() => void) | undefined
  #round: Promise<void> | undefined
  #endedMs: number
  #isStopped = false

  constructor(deps: ScrubbingDeps, options: ScrubbingOptions) {
    this.#deps = deps
    this.#options = options
    this.#endedMs = deps.clock.monotonicMs()
  }

  /** Starts a round if one is due and none is running. Called by the store's maintenance. */
  look(): void {
    const { clock } = this.#deps
    if (this.#isStopped || this.#round !== undefined) return
    if (clock.monotonicMs() - this.#endedMs < ROUND_MS) return
    this.#round = this.run().finally(() => {
      this.#round = undefined
      this.#endedMs = clock.monotonicMs()
    })
  }

  /** Stops scrubbing and resolves when no read is in flight. */
  async stop(): Promise<void> {
    this.#isStopped = true
    this.#timer?.cancel()
    this.#wake?.()
    await this.#round
  }

  /** Runs one round over all logs. Storage errors are logged instead of thrown. */
  async run(): Promise<void> {
    if (this.#options.bytesPerSecond() === 0) return
    for (const log of [...this.#deps.logs()]) {
      if (this.#isStopped) return
      if (log.isFailed || log.isClosed) continue
      try {
        await log.repair.scrub(this)
      } catch (error) {
        if (!(error instanceof StorageError)) throw error
        if (log.isClosed) continue
        const { topic, partition } = log
        this.#deps.logger.warn('The scrubber failed to read a log', {
          event: 'log.scrub_failed',
          topic,
          partition,
          error: error.message,
        })
      }
    }
  }

  /** See `ScrubPace.isDue`. */
  isDue(scrubbedMs: number): boolean {
    return this.#deps.clock.monotonicMs() - scrubbedMs >= this.#options.intervalMs()
  }

  /** See `ScrubPace.rest`. */
  async rest(bytes: number): Promise<boolean> {
    const bytesPerSecond = this.#options.bytesPerSecond()
    if (bytesPerSecond === 0 || this.#isStopped) return false
    await new Promise<void>((resolve) => {
      this.#wake = resolve
      this.#timer = this.#deps.clock.after((bytes * 1000) / bytesPerSecond, resolve)
    })
    return !this.#isStopped
  }
}
