/**
 * The login sessions of browsers. They are kept in the memory of the node that served the login,
 * and hold the user's identity but never the password.
 */
import type { Clock } from '../../base/clock.ts'
import type { Random } from '../../base/random.ts'
import type { Identity } from './authenticator.ts'

const ID_BYTES = 32
const LIFETIME_MS = 12 * 3_600_000
const SESSIONS_MAX = 10_000
/** Keeps one user from evicting the sessions of all others. */
const SESSIONS_PER_USER_MAX = 50

export interface SessionsDeps {
  readonly clock: Clock
  readonly random: Pick<Random, 'bytes'>
  readonly idleMs: number
}

interface Entry {
  readonly identity: Identity
  readonly startedMs: number
  readonly usedMs: number
}

export class Sessions {
  readonly #deps: SessionsDeps
  /** Ordered by last use, oldest first. */
  readonly #entries = new Map<string, Entry>()

  constructor(deps: SessionsDeps) {
    this.#deps = deps
  }

  /** Returns the ID of a new session. */
  open(identity: Identity): string {
    const own = [...this.#entries].filter(([, one]) => {
      return one.identity.principal === identity.principal
    })
    if (own.length >= SESSIONS_PER_USER_MAX) this.close(own[0]![0])
    if (this.#entries.size >= SESSIONS_MAX) this.close(this.#entries.keys().next().value!)
    const id = this.#deps.random.bytes(ID_BYTES).toString('base64url')
    const nowMs = this.#deps.clock.monotonicMs()
    this.#entries.set(id, { identity, startedMs: nowMs, usedMs: nowMs })
    return id
  }

  /** Returns the user of a session and restarts its idle time, or undefined if it has ended. */
  use(id: string): Identity | undefined {
    const entry = this.#entries.get(id)
    if (entry === undefined) return undefined
    this.#entries.delete(id)
    const nowMs = this.#deps.clock.monotonicMs()
    const isOver = nowMs - entry.usedMs > this.#deps.idleMs || nowMs - entry.startedMs > LIFETIME_MS
    if (isOver || !entry.identity.isCurrent()) return undefined
    this.#entries.set(id, { ...entry, usedMs: nowMs })
    return entry.identity
  }

  closeAllOf(principal: string): void {
    for (const [id, { identity }] of this.#entries) {
      if (identity.principal === principal) this.close(id)
    }
  }

  close(id: string): void {
    this.#entries.delete(id)
  }
}
