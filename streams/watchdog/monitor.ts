/**
 * Decides, from outside the event loop of an application, that the loop is blocked, by what, and
 * whether heartbeats are sent for it.
 *
 * Invariant: a process that stays blocked loses its share in the end.
 */
import type { Activity, Call } from './activity.ts'

export interface Block {
  /** The function that ran; or else the async ones under way, any of which may have. */
  readonly calls: readonly Call[]
  readonly isCertain: boolean
  readonly forMs: number
}

export interface MonitorOptions {
  readonly app: string
  readonly sessionTimeoutMs: number
  readonly sendHeartbeat: () => void
  /** While the process is blocked. */
  readonly say: (line: string) => void
  readonly onEnded: (block: Block) => void
}

/** The event loop shows so often that it turns, and is looked at so often. */
export const PULSE_MS = 200
/** As `max.poll.interval.ms` of Kafka's consumers. */
const BLOCKED_MS_MAX = 300_000
const NAMED_MS = 1000
/** Longer: a busy machine looks the same. */
const UNCERTAIN_NAMED_MS = 3000
/** When a look comes later than this the whole process stood still, which no function causes. */
const STEP_MS_MAX = 500
const CALLS_SAID_MAX = 16

export class Monitor {
  readonly #activity: Activity
  readonly #options: MonitorOptions
  #pulseCount = -1
  /** Since the last pulse: several calls may block one after the other. */
  #silentMs = 0
  #block: Block | undefined

  constructor(activity: Activity, options: MonitorOptions) {
    this.#activity = activity
    this.#options = options
  }

  /** `elapsedMs`: since the last look. */
  look(elapsedMs: number): void {
    const { pulseCount } = this.#activity
    if (pulseCount !== this.#pulseCount) {
      this.#pulseCount = pulseCount
      this.#silentMs = 0
      this.#end()
      return
    }
    const { app, sessionTimeoutMs, sendHeartbeat, say } = this.#options
    const stepMs = Math.min(elapsedMs, STEP_MS_MAX)
    const block = this.#extend(stepMs)
    const beforeMs = this.#silentMs
    this.#silentMs += stepMs
    // One missed pulse is only two timers that have drifted.
    if (beforeMs > 0 && this.#silentMs < BLOCKED_MS_MAX) sendHeartbeat()
    const passes = (limitMs: number) => beforeMs < limitMs && this.#silentMs >= limitMs
    const text = `${app} has been blocked for ${seconds(this.#silentMs)} ${causeOf(block)}`
    if (passes(BLOCKED_MS_MAX)) say(`${text}: it gives up its share`)
    else if (passes(sessionTimeoutMs)) {
      say(`${text}: it keeps its share for up to ${BLOCKED_MS_MAX / 60_000} minutes`)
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
    const namedMs = block.isCertain ? NAMED_MS : UNCERTAIN_NAMED_MS
    if (block.forMs >= namedMs) this.#options.onEnded(block)
  }
}

export function blockSentence(app: string, block: Block): string {
  return (
    `${app} was blocked for ${seconds(block.forMs)} ${causeOf(block)}: nothing else ran ` +
    'meanwhile. Use async calls, or a worker thread, for what takes long'
  )
}

function causeOf({ calls, isCertain }: Block): string {
  if (calls.length === 0) return 'between two records'
  const places = calls.slice(0, CALLS_SAID_MAX).map(({ name, topic, partition, offset }) => {
    return `${name} at ${topic}-${partition} offset ${offset}`
  })
  if (calls.length > places.length) places.push('and others')
  return `${isCertain ? 'by' : 'while it waited for'} ${places.join(', ')}`
}

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`
