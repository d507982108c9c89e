/**
 * Detects from another thread that the application's event loop is blocked, identifies the cause,
 * and decides whether to send heartbeats on its behalf.
 *
 * Invariant: an instance that stays blocked eventually loses its assignment.
 */
import type { Activity, Call } from './activity.ts'

export interface Block {
  /** The call that was running or, if that is unknown, the pending async calls that could be. */
  readonly calls: readonly Call[]
  readonly isCertain: boolean
  readonly forMs: number
}

export interface MonitorOptions {
  readonly app: string
  readonly sessionTimeoutMs: number
  readonly blockedMsMax?: number
  readonly sendHeartbeat: () => void
  /** Logs a message while the event loop is blocked. */
  readonly log: (line: string) => void
  readonly onEnded: (block: Block) => void
}

/** The interval at which the event loop signals that it is running, and at which it is checked. */
export const PULSE_MS = 100
/** A shorter silence may only mean that the two timers have drifted. */
const BLOCKED_MS_MIN = 300
/** The equivalent of the Kafka consumer's `max.poll.interval.ms`. */
const BLOCKED_MS_MAX = 300_000
const REPORT_MS = 1000
/** The threshold is higher when the cause is unknown, because a busy machine looks the same. */
const UNCERTAIN_REPORT_MS = 3000
/**
 * A longer gap between checks means that the whole process was paused, not blocked by a handler.
 */
const STEP_MS_MAX = 500
const CALLS_LOGGED_MAX = 16

export class Monitor {
  readonly #activity: Activity
  readonly #options: MonitorOptions
  #pulseCount = -1
  #progressCount = 0
  /** The time since the last pulse, during which several calls may have blocked in turn. */
  #silentMs = 0
  #block: Block | undefined

  constructor(activity: Activity, options: MonitorOptions) {
    this.#activity = activity
    this.#options = options
  }

  /** Checks the event loop. `elapsedMs` is the time since the last check. */
  check(elapsedMs: number): void {
    const { pulseCount, progressCount } = this.#activity
    if (pulseCount !== this.#pulseCount) {
      this.#pulseCount = pulseCount
      this.#silentMs = 0
      this.#end()
      return
    }
    const { app, sessionTimeoutMs, sendHeartbeat, log } = this.#options
    const { blockedMsMax = BLOCKED_MS_MAX } = this.#options
    if (progressCount !== this.#progressCount)
      this.#silentMs = Math.min(this.#silentMs, BLOCKED_MS_MIN)
    this.#progressCount = progressCount
    const stepMs = Math.min(elapsedMs, STEP_MS_MAX)
    const block = this.#extend(stepMs)
    const beforeMs = this.#silentMs
    this.#silentMs += stepMs
    if (beforeMs > 0 && this.#silentMs >= BLOCKED_MS_MIN && this.#silentMs < blockedMsMax)
      sendHeartbeat()
    const passes = (limitMs: number) => beforeMs < limitMs && this.#silentMs >= limitMs
    const text = `${app} has been blocked for ${seconds(this.#silentMs)} ${causeOf(block)}`
    if (passes(blockedMsMax)) log(`${text}; giving up its partitions`)
    else if (passes(sessionTimeoutMs)) {
      log(`${text}; keeping its partitions for up to ${blockedMsMax / 60_000} minutes`)
    }
  }

  #extend(stepMs: number): Block {
    const { running } = this.#activity
    const calls = running === undefined ? this.#activity.awaited : [running]
    if (JSON.stringify(calls) !== JSON.stringify(this.#block?.calls)) this.#end()
    const forMs = (this.#block?.forMs ?? 0) + stepMs
    this.#block = { calls, isCertain: running !== undefined, forMs }
    return this.#block
  }

  #end(): void {
    const block = this.#block
    if (block === undefined) return
    this.#block = undefined
    const reportMs = block.isCertain ? REPORT_MS : UNCERTAIN_REPORT_MS
    if (block.forMs >= reportMs) this.#options.onEnded(block)
  }
}

export function blockMessage(app: string, block: Block): string {
  return (
    `${app} was blocked for ${seconds(block.forMs)} ${causeOf(block)}, which stalled the event ` +
    'loop. Use async calls or a worker thread for slow work'
  )
}

function causeOf({ calls, isCertain }: Block): string {
  if (calls.length === 0) return 'between two records'
  const places = calls.slice(0, CALLS_LOGGED_MAX).map(({ name, topic, partition, offset }) => {
    return `${name} at ${topic}-${partition} offset ${offset}`
  })
  if (calls.length > places.length) places.push('and others')
  return `${isCertain ? 'by' : 'while awaiting'} ${places.join(', ')}`
}

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`
