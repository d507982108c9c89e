/** One call of a handler, which receives this object as its context. */

import { AsyncLocalStorage, AsyncResource } from 'node:async_hooks'
import type { Clock } from '../../../base/clock.ts'
import type { HandlerContext } from '../types.ts'

/** Every attempt is tracked, because its handler may be the first to start a transaction. */
const storage = new AsyncLocalStorage<Attempt>()

/** Returns the attempt whose handler has caused this call, unless that handler has ended. */
export function runningAttempt(): Attempt | undefined {
  const attempt = storage.getStore()
  return attempt?.hasEnded === false ? attempt : undefined
}

/** Times a call to the brokers for the attempt that has made it. */
export function ofAttempt<T>(clock: Clock, call: Promise<T>): Promise<T> {
  return runningAttempt()?.time(clock, call) ?? call
}

/** Captures the caller's asynchronous context, for `Attempt.run`. */
export const handlerScope = (): AsyncResource => new AsyncResource('odradek.handler')

export class Attempt implements HandlerContext {
  readonly attempt: number
  /** The commit of a transaction that has the offsets of this attempt's records. */
  commit: Promise<void> | undefined
  /** Set by the dispatcher when the handler has returned or thrown, or its promise has settled. */
  hasEnded = false
  /** The time that the handler's transactions have waited for those of others, and since when. */
  queuedMs = 0
  queuedSinceMs: number | undefined
  /** Whether the handler could have noticed an abort, and so may have ended early. */
  isAbortable = false
  #calls: Set<{ readonly sinceMs: number }> | undefined
  #longestCallMs = 0
  #lastCallMs = 0
  /** Set once the records may be passed to another attempt. */
  #abandoned: { readonly reason: unknown } | undefined
  /** The signal is costly, so it is created only if the handler uses it. */
  #controller: AbortController | undefined

  constructor(attempt: number) {
    this.attempt = attempt
  }

  get signal(): AbortSignal {
    this.isAbortable = true
    this.#controller ??= new AbortController()
    return this.#controller.signal
  }

  /** Leaving `scope` restores the caller's context, which `storage.run` would copy once more. */
  run(scope: AsyncResource, handle: () => unknown): unknown {
    return scope.runInAsyncScope(this.#enter, this, handle)
  }

  #enter(handle: () => unknown): unknown {
    storage.enterWith(this)
    return handle()
  }

  /** Returns a new promise, so that a failure that nobody handles is still reported. */
  time<T>(clock: Clock, call: Promise<T>): Promise<T> {
    const entry = { sinceMs: clock.monotonicMs() }
    this.#calls ??= new Set()
    this.#calls.add(entry)
    const end = () => {
      this.#calls!.delete(entry)
      this.#lastCallMs = clock.monotonicMs()
      this.#longestCallMs = Math.max(this.#longestCallMs, clock.monotonicMs() - entry.sinceMs)
    }
    return call.finally(end)
  }

  longestCallMs(nowMs: number): number {
    const [oldest] = this.#calls ?? []
    return Math.max(this.#longestCallMs, nowMs - (oldest?.sinceMs ?? nowMs))
  }

  /** The last time at which the handler was waiting for the brokers. */
  lastCallMs(nowMs: number): number {
    return this.#calls?.size ? nowMs : this.#lastCallMs
  }

  /** Prevents the attempt's transactions from committing. */
  abandon(reason: unknown): void {
    this.#abandoned ??= { reason }
  }

  /** Abandons the attempt, and asks its handler to stop. */
  abort(reason: Error): void {
    this.abandon(reason)
    this.#controller ??= new AbortController()
    this.#controller.abort(reason)
  }

  throwIfAbandoned(): void {
    this.isAbortable = true
    if (this.#abandoned !== undefined) throw this.#abandoned.reason
  }
}
