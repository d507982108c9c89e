/**
 * The audit log: one line in the node's log for each denied request and each administrative change,
 * marked by the field `audit`. Lines contain names but never values, which may be secrets.
 *
 * A change that took effect, or may have, is always logged with all of its names. A denied client
 * may retry in a tight loop, so identical denials are logged once a minute, and denials and failed
 * changes are rate limited per ten seconds. The next line reports how many were dropped.
 */
import type { Clock } from '../base/clock.ts'
import type { Logger } from '../base/logger.ts'
import type { Operation, Resource } from '../base/security/acls.ts'
import type { Subject } from '../base/security/authorizer.ts'

const AGAIN_AFTER_MS = 60_000
const LOGGED_MAX = 10_000
const PERIOD_MS = 10_000
const DENIALS_PER_PERIOD = 100
const FAILED_CHANGES_PER_PERIOD = 1000
const TEXT_CHARACTERS_MAX = 300
const NAMES_PER_LINE = 50

/** A rate limit that counts the lines it suppresses. */
class Limit {
  readonly #linesMax: number
  #periodEndsMs = Number.NEGATIVE_INFINITY
  #lines = 0
  #leftOut = 0

  constructor(linesMax: number) {
    this.#linesMax = linesMax
  }

  /** Returns the number of lines suppressed before this one, or undefined to suppress it too. */
  take(nowMs: number): number | undefined {
    if (nowMs >= this.#periodEndsMs) {
      this.#periodEndsMs = nowMs + PERIOD_MS
      this.#lines = 0
    }
    if (this.#lines >= this.#linesMax) {
      this.#leftOut++
      return undefined
    }
    this.#lines++
    const before = this.#leftOut
    this.#leftOut = 0
    return before
  }
}

export interface Denial {
  readonly to: Operation
  readonly on: Resource
  readonly name: string
}

export interface AdminChange {
  /** The API name. */
  readonly request: string
  /** The names of the affected resources, without values. */
  readonly names: readonly string[]
  /** Kafka error names; empty if the whole request succeeded. */
  readonly errors: readonly string[]
  /** True if the request is known to have changed nothing. */
  readonly hasFailed: boolean
}

export class Audit {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #denials = new Limit(DENIALS_PER_PERIOD)
  readonly #failedChanges = new Limit(FAILED_CHANGES_PER_PERIOD)
  /** When each denial may be logged again and how often it has repeated, oldest first. */
  readonly #logged = new Map<string, { readonly dueMs: number; repeats: number }>()

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  refused({ principal, host }: Subject, { to, on, name }: Denial): void {
    const nowMs = this.#clock.monotonicMs()
    const key = JSON.stringify([principal, host, to, on, name.slice(0, TEXT_CHARACTERS_MAX)])
    const logged = this.#logged.get(key)
    if (logged !== undefined && nowMs < logged.dueMs) {
      logged.repeats++
      return
    }
    const leftOut = this.#denials.take(nowMs)
    if (leftOut === undefined) return
    this.#logged.delete(key)
    this.#logged.set(key, { dueMs: nowMs + AGAIN_AFTER_MS, repeats: 0 })
    if (this.#logged.size > LOGGED_MAX) this.#logged.delete(this.#logged.keys().next().value!)
    this.#logger.warn('Authorization denied', {
      event: 'audit.access_denied',
      audit: 'refusal',
      principal: shorten(principal),
      host,
      operation: to,
      resource: on,
      name: shorten(name),
      ...(logged !== undefined && { repeats: logged.repeats }),
      ...(leftOut > 0 && { leftOut }),
    })
  }

  changed({ principal, host }: Subject, { request, names, errors, hasFailed }: AdminChange): void {
    const leftOut = hasFailed ? this.#failedChanges.take(this.#clock.monotonicMs()) : 0
    if (leftOut === undefined) return
    const lines = hasFailed ? 1 : Math.max(1, Math.ceil(names.length / NAMES_PER_LINE))
    for (let line = 0; line < lines; line++) {
      const end = (line + 1) * NAMES_PER_LINE
      this.#logger.info('Administrative change requested', {
        event: 'audit.change_requested',
        audit: 'change',
        principal: shorten(principal),
        host,
        request,
        names: names.slice(end - NAMES_PER_LINE, end).map(shorten),
        ...(names.length > end && { moreNames: names.length - end }),
        ...(errors.length > 0 && { errors }),
        ...(leftOut > 0 && { leftOut }),
      })
    }
  }
}

/** Truncates a name to the length that the audit log keeps. */
export const shorten = (text: string) =>
  text.length > TEXT_CHARACTERS_MAX ? `${text.slice(0, TEXT_CHARACTERS_MAX)}...` : text
