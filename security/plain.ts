/**
 * SASL/PLAIN (RFC 4616). The client's password is verified against the stored SCRAM credentials, so
 * both mechanisms share one list of users and no password is stored.
 *
 * Invariants: an unknown user takes as much work as a wrong password. Only a few passwords are
 * verified concurrently, because the same thread pool also writes records.
 */
import { createHmac, timingSafeEqual } from 'node:crypto'
import { assert } from '../base/assert.ts'
import type { Exchange, ScramMechanism, Step } from './mechanisms.ts'
import {
  credentialOf,
  type ScramCredential,
  type ScramDeps,
  saltPassword,
  unknownCredential,
} from './scram.ts'

const CHECKS_AT_ONCE = 2
const SECRET_BYTES = 32
const CHECKS_WAITING_MAX = 1000
const WRONG: Step = { kind: 'refused', reason: 'unknown user or wrong password' }
/** The SCRAM credentials to verify against, strongest first. */
const KEPT: readonly ScramMechanism[] = ['SCRAM-SHA-512', 'SCRAM-SHA-256']

/** Limits concurrent password checks with a FIFO queue, and caches successful ones. */
export class PasswordChecks {
  /**
   * Verified passwords, as HMACs under a per-process secret, so that a reconnecting client skips
   * the key derivation. The key is the credential object, which a password change replaces.
   */
  readonly #right = new WeakMap<ScramCredential, Buffer>()
  #secret: Buffer | undefined
  readonly #waiting: (() => void)[] = []
  #running = 0

  isKnown(kept: ScramCredential, password: string): boolean {
    const right = this.#right.get(kept)
    return right !== undefined && timingSafeEqual(right, this.#digestOf(password))
  }

  remember(kept: ScramCredential, password: string, randomBytes: PlainDeps['randomBytes']): void {
    this.#secret ??= randomBytes(SECRET_BYTES)
    this.#right.set(kept, this.#digestOf(password))
  }

  #digestOf(password: string): Buffer {
    assert(this.#secret !== undefined, 'the secret is set before a digest is computed')
    return createHmac('sha512', this.#secret).update(password).digest()
  }

  /** Runs a check when a slot is free. Resolves with undefined if the queue is full. */
  async run<T>(check: () => Promise<T>): Promise<T | undefined> {
    if (this.#running >= CHECKS_AT_ONCE) {
      if (this.#waiting.length >= CHECKS_WAITING_MAX) return undefined
      await new Promise<void>((resolve) => this.#waiting.push(resolve))
    } else this.#running++
    try {
      return await check()
    } finally {
      const next = this.#waiting.shift()
      if (next === undefined) this.#running--
      else next()
      assert(this.#running >= 0, 'the number of running checks is not negative')
    }
  }
}

export interface PlainDeps extends Pick<ScramDeps, 'secret' | 'randomBytes'> {
  readonly checks: PasswordChecks
  find(mechanism: ScramMechanism, user: string): ScramCredential | undefined
}

export class PlainExchange implements Exchange {
  readonly #deps: PlainDeps

  constructor(deps: PlainDeps) {
    this.#deps = deps
  }

  async step(message: Buffer): Promise<Step> {
    const [actsAs, user, password, ...rest] = message.toString('utf8').split('\0')
    if (!user || !password || rest.length > 0) {
      return { kind: 'refused', reason: 'malformed PLAIN message' }
    }
    if (actsAs !== '' && actsAs !== user) {
      return { kind: 'refused', reason: 'the authorization ID does not match the username' }
    }
    const { checks, find } = this.#deps
    const known = KEPT.map((one) => find(one, user)).find((kept) => kept !== undefined)
    if (known !== undefined && checks.isKnown(known, password)) {
      return { kind: 'done', answer: Buffer.alloc(0), user }
    }
    const isRight = await checks.run(() => this.#check(user, password))
    if (isRight === undefined)
      return { kind: 'refused', reason: 'too many password checks are pending' }
    return isRight ? { kind: 'done', answer: Buffer.alloc(0), user } : WRONG
  }

  async #check(user: string, password: string): Promise<boolean> {
    const { find, secret, randomBytes } = this.#deps
    const mechanism = KEPT.find((one) => find(one, user) !== undefined)
    const tried = mechanism ?? 'SCRAM-SHA-512'
    const kept =
      find(tried, user) ?? unknownCredential({ mechanism: tried, secret, randomBytes }, user)
    const made = credentialOf(tried, await saltPassword(tried, password, kept), kept)
    const isRight = timingSafeEqual(made.storedKey, kept.storedKey) && mechanism !== undefined
    if (isRight) this.#deps.checks.remember(kept, password, randomBytes)
    return isRight
  }
}
