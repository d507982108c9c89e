/**
 * Cluster time: the time that the nodes agree on, by which records, tombstones and committed
 * offsets expire. A single wrong wall clock must not delete anything.
 *
 * Each heartbeat carries the broker's wall clock. The controller responds with the lower median,
 * which is correct while at most half of the clocks are ahead, and is the earlier of two that
 * disagree. Each node extrapolates from that value with its monotonic clock.
 *
 * Invariant: nothing expires before it is old by the clocks of half the nodes. If all clocks (or
 * the only one) jump ahead, the jump takes effect only after the nodes have run for a day, so
 * that it can be corrected. That day continues through elections and restarts.
 */
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import type { IgnoredJump } from '../../storage/log/store/checkpointer.ts'

export interface ClusterTimeDeps {
  readonly clock: Clock
  readonly logger: Logger
  /** The registered brokers. */
  brokers(): Iterable<{ readonly isFenced: boolean }>
  readonly lastTime?: LastTime | undefined
}

/** What this node saved before it restarted. */
export interface LastTime {
  /** The last cluster time that it saw, or undefined if unknown. */
  readonly expiryTimeMs: number | undefined
  readonly jump: IgnoredJump
}

/** The value of a heartbeat or response that carries no time. */
const NO_TIME = 0
/** Clock skew threshold. Larger than any plausible network delay plus a pause at either end. */
const SKEW_THRESHOLD_MS = 10_000
/** The clock of a node that has been silent for this long is ignored. */
const SILENT_MS = 10_000
/** How long a new controller waits for the clocks of fenced brokers, which may be starting. */
const GATHERING_MS = 60_000
/** A larger jump means that a clock was set wrongly or corrected, or the machine was suspended. */
export const JUMP_THRESHOLD_MS = 3_600_000
/** How long a jump is ignored, so that an operator can correct the clock. */
const JUMP_WAIT_MS = 86_400_000
/** A local clock that is at most this far from the median is more exact than the median. */
const MEDIAN_ERROR_MS = 1000

interface Moment {
  readonly wallMs: number
  /** The monotonic time at which `wallMs` was valid. */
  readonly monotonicMs: number
}

export class ClusterTime {
  readonly #deps: ClusterTimeDeps
  readonly #startedMs: number
  /** The last reported wall clock of each broker. */
  readonly #clocks = new Map<number, Moment>()
  /** Monotonic time since which each broker's clock has differed from the local one. */
  readonly #skewedSinceMs = new Map<number, number>()
  /** Brokers whose clock skew has been logged. */
  readonly #skewed = new Set<number>()
  #agreed: Moment | undefined
  /** The last median that was not a tie. Unlike the agreed time, it follows a jump. */
  #lastMedian: Moment | undefined
  /** Monotonic times at which this node became the controller and last responded to a heartbeat. */
  #leadsSinceMs = 0
  #respondedAtMs = Number.NEGATIVE_INFINITY
  /** The monotonic time at which all clocks were found to have jumped ahead, and by how much. */
  #jump: { readonly atMs: number; readonly sizeMs: number } | undefined

  constructor(deps: ClusterTimeDeps) {
    this.#deps = deps
    this.#startedMs = deps.clock.monotonicMs()
    const jump = deps.lastTime?.jump
    if (jump?.sizeMs) this.#jump = { atMs: this.#startedMs - jump.waitedMs, sizeMs: jump.sizeMs }
  }

  /** Returns the cluster time, or undefined while it is unknown, in which case nothing expires. */
  nowMs(): number | undefined {
    const { clock } = this.#deps
    const nowMs = clock.monotonicMs()
    if (this.#agreed !== undefined) return at(this.#agreed, nowMs)
    // Without a controller, no node sends the time.
    return nowMs - this.#startedMs > JUMP_WAIT_MS ? clock.nowMs() : undefined
  }

  get jump(): IgnoredJump {
    const nowMs = this.#deps.clock.monotonicMs()
    const { atMs = nowMs, sizeMs = 0 } = this.#jump ?? {}
    return { sizeMs: Math.floor(sizeMs), waitedMs: Math.floor(nowMs - atMs) }
  }

  /** How far the local clock is ahead of cluster time. */
  get aheadMs(): number {
    const nowMs = this.nowMs()
    return nowMs === undefined ? 0 : Math.round(this.#deps.clock.nowMs() - nowMs)
  }

  /** The time used for expiration. Falls back to the local clock while cluster time is unknown. */
  expiryMs(): number {
    return Math.floor(this.nowMs() ?? this.#deps.clock.nowMs())
  }

  /**
   * Returns a clock for stored timestamps, which reads the later of cluster time and local time.
   * While cluster time is ignoring a clock jump, timestamps taken from it would be too old, and the
   * data would expire too early once the jump is accepted.
   */
  asClock(): Clock {
    const { clock } = this.#deps
    return {
      nowMs: () => Math.max(this.expiryMs(), clock.nowMs()),
      monotonicMs: () => clock.monotonicMs(),
      after: (delayMs, run) => clock.after(delayMs, run),
      soon: (run) => clock.soon(run),
    }
  }

  /**
   * Returns a clock for deciding what is due. It follows the median if the local clock differs, so
   * one wrong clock runs no job early. Unlike cluster time, it follows a jump of most clocks within
   * a heartbeat, as after a laptop has slept.
   */
  asScheduleClock(): Clock {
    const clock = this.asClock()
    const nowMs = () => {
      const ownMs = clock.nowMs()
      const medianMs = this.medianMs()
      return medianMs !== NO_TIME && Math.abs(ownMs - medianMs) > MEDIAN_ERROR_MS ? medianMs : ownMs
    }
    return { ...clock, nowMs }
  }

  /** The median of the nodes' clocks, as heartbeat responses carry it. */
  medianMs(): number {
    const median = this.#lastMedian
    return median === undefined ? NO_TIME : Math.floor(at(median, this.#deps.clock.monotonicMs()))
  }

  /** Records the times in the controller's heartbeat response. */
  onControllerTime(wallMs: number, medianMs = NO_TIME): void {
    if (wallMs === NO_TIME) return
    const monotonicMs = this.#deps.clock.monotonicMs()
    const beforeMs = this.#agreed
      ? at(this.#agreed, monotonicMs)
      : this.#deps.lastTime?.expiryTimeMs
    const hasAdvanced = wallMs - (beforeMs ?? wallMs) >= JUMP_THRESHOLD_MS
    this.#agreed = { wallMs, monotonicMs }
    this.#lastMedian = medianMs === NO_TIME ? undefined : { wallMs: medianMs, monotonicMs }
    // Track the controller's wait. Once it accepts a jump, any remaining gap starts a new wait.
    const sizeMs = medianMs - wallMs
    if (hasAdvanced || sizeMs < JUMP_THRESHOLD_MS) this.#jump = undefined
    if (sizeMs >= JUMP_THRESHOLD_MS) this.#trackJump(monotonicMs, sizeMs)
  }

  /** On the controller, records the wall clock in a broker's heartbeat. */
  onBrokerTime(broker: number, wallMs: number): void {
    if (wallMs === NO_TIME) return
    const { clock, logger } = this.#deps
    this.#clocks.set(broker, { wallMs, monotonicMs: clock.monotonicMs() })
    const aheadMs = wallMs - clock.nowMs()
    const isSkewed = Math.abs(aheadMs) > SKEW_THRESHOLD_MS
    if (!isSkewed) this.#skewedSinceMs.delete(broker)
    if (isSkewed === this.#skewed.has(broker)) return
    if (isSkewed) {
      // Heartbeats queued during a pause of this process are old; that is not clock skew.
      const nowMs = clock.monotonicMs()
      const sinceMs = this.#skewedSinceMs.getOrInsert(broker, nowMs)
      if (nowMs - sinceMs < SKEW_THRESHOLD_MS) return
      this.#skewed.add(broker)
      const message = 'A broker clock differs from the controller clock; synchronize both with NTP'
      logger.warn(message, {
        event: 'clock.skew_detected',
        broker,
        aheadSeconds: Math.round(aheadMs / 1000),
      })
    } else {
      this.#skewed.delete(broker)
      logger.info('A broker clock agrees with the controller clock again', {
        event: 'clock.skew_resolved',
        broker,
      })
    }
  }

  /** On the controller, returns the time to send to brokers, including its own. */
  timeForResponse(): number {
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs - this.#respondedAtMs > SILENT_MS) this.#leadsSinceMs = nowMs
    this.#respondedAtMs = nowMs
    const medians = this.#medians(nowMs)
    if (medians !== undefined) {
      const [wallMs, upperMs] = medians
      const median = { wallMs, monotonicMs: nowMs }
      // If the two halves of the clocks disagree, neither is known to be right.
      if (upperMs - wallMs <= MEDIAN_ERROR_MS) this.#lastMedian = median
      this.#follow(median)
    }
    return this.#agreed === undefined ? NO_TIME : Math.floor(at(this.#agreed, nowMs))
  }

  /** Returns the medians of the brokers' clocks, or undefined while too few are known. */
  #medians(nowMs: number): [lower: number, upper: number] | undefined {
    const wallsMs = [this.#deps.clock.nowMs()]
    for (const [broker, moment] of this.#clocks) {
      if (nowMs - moment.monotonicMs > SILENT_MS) this.#clocks.delete(broker)
      else wallsMs.push(at(moment, nowMs))
    }
    const isGathering = nowMs - this.#leadsSinceMs < GATHERING_MS
    let expected = 0
    for (const { isFenced } of this.#deps.brokers()) if (isGathering || !isFenced) expected++
    if (2 * wallsMs.length <= expected) return undefined
    wallsMs.sort((a, b) => a - b)
    return [wallsMs[(wallsMs.length - 1) >> 1]!, wallsMs[wallsMs.length >> 1]!]
  }

  /** Moves the agreed time to the median, unless that is a jump that has not waited yet. */
  #follow(median: Moment): void {
    const { wallMs, monotonicMs: nowMs } = median
    const lastTimeMs = this.#deps.lastTime?.expiryTimeMs ?? wallMs
    const before = this.#agreed ?? { wallMs: lastTimeMs, monotonicMs: nowMs }
    const aheadMs = wallMs - at(before, nowMs)
    if (aheadMs < JUMP_THRESHOLD_MS) {
      this.#jump = undefined
      this.#agreed = median
      return
    }
    if (this.#jump === undefined || this.#agreed === undefined) this.#logJump(aheadMs)
    const jump = this.#trackJump(nowMs, aheadMs)
    this.#agreed = before
    // Mutation test: trust-clock-jump
    const hasWaited = nowMs - jump.atMs >= JUMP_WAIT_MS
    if (!hasWaited) return
    this.#agreed = { wallMs: at(before, nowMs) + jump.sizeMs, monotonicMs: nowMs }
    this.#jump = undefined
  }

  /** Only the part of a jump that has lasted the whole wait counts. The rest gets its own day. */
  #trackJump(nowMs: number, aheadMs: number) {
    const { atMs = nowMs, sizeMs = aheadMs } = this.#jump ?? {}
    this.#jump = { atMs, sizeMs: Math.min(sizeMs, aheadMs) }
    return this.#jump
  }

  /**
   * Logs a clock jump. At startup the level is info, because the usual cause is a long downtime.
   */
  #logJump(aheadMs: number): void {
    const { logger } = this.#deps
    const fields = { aheadHours: Math.round(aheadMs / 3_600_000) }
    const message =
      'The clock has jumped ahead; expiration ignores the jump for a day in case the clock is wrong'
    if (this.#agreed === undefined) logger.info(message, { event: 'clock.jumped', ...fields })
    else logger.warn(message, { event: 'clock.jumped', ...fields })
  }
}

const at = ({ wallMs, monotonicMs }: Moment, nowMs: number): number => wallMs + nowMs - monotonicMs
