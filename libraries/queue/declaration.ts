/**
 * Holds back calls until the broker has confirmed that the topic is a queue. A plain job is an
 * ordinary record, so the broker would accept it even if retention could delete it.
 *
 * Invariant: calls start in the order in which they were made.
 */
import type { Clock } from '../../base/clock.ts'
import { UserError } from '../../base/errors.ts'

export interface DeclarationDeps {
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** Rejects with UserError if the broker says no, and otherwise at the deadline. */
  declare(deadlineMs: number): Promise<void>
}

interface Waiter {
  readonly deadlineMs: number
  /** Starts the call, or fails it with the reason why the topic is not declared. */
  resume(failure?: unknown): void
}

/** The declaration is repeated in the background, because the topic's settings can change. */
const REPEAT_MS = 60_000
/** A timer can fire slightly before its time. */
const SLACK_MS = 10

export class Declaration {
  readonly #deps: DeclarationDeps
  #waiters: Waiter[] = []
  /** Undefined while the topic is not known to be a queue. */
  #repeatAtMs: number | undefined

  constructor(deps: DeclarationDeps) {
    this.#deps = deps
  }

  /** Starts a call that adds jobs once the topic is declared, or fails by the deadline. */
  require<R>(deadlineMs: number, call: (hasWaited: boolean) => Promise<R>): Promise<R> {
    if (this.#repeatAtMs === undefined) {
      return this.#wait(deadlineMs, (failure) => (failure ? Promise.reject(failure) : call(true)))
    }
    if (this.#deps.clock.monotonicMs() >= this.#repeatAtMs) void this.#repeat(deadlineMs)
    return call(false)
  }

  /** Starts a call that needs no declaration, after the calls that are waiting for one. */
  follow<R>(call: () => Promise<R>): Promise<R> {
    const last = this.#waiters.at(-1)
    return last === undefined ? call() : this.#wait(last.deadlineMs, call)
  }

  #wait<R>(deadlineMs: number, resume: (failure?: unknown) => Promise<R>): Promise<R> {
    return new Promise((resolve) => {
      const count = this.#waiters.push({ deadlineMs, resume: (why) => resolve(resume(why)) })
      if (count === 1) void this.#declare()
    })
  }

  async #declare(): Promise<void> {
    const { clock, declare } = this.#deps
    const { deadlineMs } = this.#waiters[0]!
    const failure = await declare(deadlineMs).catch((error: unknown) => error)
    const nowMs = clock.monotonicMs() + SLACK_MS
    if (failure === undefined) this.#repeatAtMs = nowMs + REPEAT_MS
    // In an outage, each call waits until its own deadline.
    const isOutage = failure !== undefined && nowMs >= deadlineMs
    const ended = this.#waiters.filter((one) => !isOutage || one.deadlineMs <= nowMs)
    this.#waiters = this.#waiters.slice(ended.length)
    if (this.#waiters.length > 0) void this.#declare()
    for (const { resume } of ended) resume(failure)
  }

  async #repeat(deadlineMs: number): Promise<void> {
    this.#repeatAtMs = deadlineMs + REPEAT_MS
    try {
      await this.#deps.declare(deadlineMs)
      this.#repeatAtMs &&= this.#deps.clock.monotonicMs() + REPEAT_MS
    } catch (error) {
      if (error instanceof UserError && error.code === 'conflict') this.#repeatAtMs = undefined
    }
  }
}
