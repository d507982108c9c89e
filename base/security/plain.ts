/**
 * SASL/PLAIN (RFC 4616). The client's password is verified against the stored SCRAM credentials, so
 * both mechanisms share one list of users and no password is stored.
 *
 * Invariants: an unknown user takes as much work as a wrong password. Only a few passwords are
 * verified concurrently, because the same thread pool also writes records.
 */

import { createHash, createHmac, timingSafeEqual } from 'node:crypto'
import { assert } from '../assert.ts'
import type { Logger } from '../logger.ts'
import type { Exchange, ScramMechanism, Step } from './mechanisms.ts'
import { credentialOf, type ScramCredential, type Successor, saltPassword } from './scram.ts'
import { type ScramDeps, unknownCredential } from './scram-exchange.ts'

const CONCURRENT_CHECKS_MAX = 2
const SECRET_BYTES = 32
const CHECKS_WAITING_MAX = 1000
const WRONG: Step = { kind: 'refused', reason: 'unknown user or wrong password' }
const OVERLOADED: Step = {
  kind: 'refused',
  reason: 'too many password checks are pending',
  isRetriable: true,
}
/** The SCRAM credentials to verify against, strongest first. */
const STORED_MECHANISMS: readonly ScramMechanism[] = ['SCRAM-SHA-512', 'SCRAM-SHA-256']

/** Limits concurrent password checks with a FIFO queue, and caches successful ones. */
export class PasswordChecks {
  /**
   * Verified passwords, as HMACs under a per-process secret, so that a reconnecting client skips
   * the key derivation. The key is the credential object, which a password change replaces.
   */
  readonly #verified = new WeakMap<ScramCredential, Buffer>()
  #secret: Buffer | undefined
  readonly #waiting: (() => void)[] = []
  readonly #pending = new Map<string, Promise<boolean | undefined>>()
  #running = 0

  isKnown(kept: ScramCredential, password: string): boolean {
    const right = this.#verified.get(kept)
    return right !== undefined && timingSafeEqual(right, this.#digestOf(password))
  }

  remember(kept: ScramCredential, password: string, randomBytes: PlainDeps['randomBytes']): void {
    this.#secret ??= randomBytes(SECRET_BYTES)
    this.#verified.set(kept, this.#digestOf(password))
  }

  #digestOf(password: string): Buffer {
    assert(this.#secret !== undefined, 'the secret is set before a digest is computed')
    return createHmac('sha512', this.#secret).update(password).digest()
  }

  /** Like `run`, but clients that send the same credentials concurrently share one check. */
  runShared(credentials: string, check: () => Promise<boolean>): Promise<boolean | undefined> {
    const key = createHash('sha256').update(credentials).digest('base64')
    const pending = this.#pending.getOrInsertComputed(key, () =>
      this.run(check).finally(() => this.#pending.delete(key)),
    )
    return pending
  }

  /** Runs a check when a slot is free. Resolves with undefined if the queue is full. */
  async run<T>(check: () => Promise<T>): Promise<T | undefined> {
    if (this.#running >= CONCURRENT_CHECKS_MAX) {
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
  readonly logger?: Logger
}

export class PlainExchange implements Exchange {
  claimedUser: string | undefined
  readonly #deps: PlainDeps

  constructor(deps: PlainDeps) {
    this.#deps = deps
  }

  async step(message: Buffer): Promise<Step> {
    const [authorizationId, user, password, ...rest] = message.toString('utf8').split('\0')
    if (!user || !password || rest.length > 0) {
      return { kind: 'refused', reason: 'malformed PLAIN message' }
    }
    if (authorizationId !== '' && authorizationId !== user) {
      return { kind: 'refused', reason: 'the authorization ID does not match the username' }
    }
    const { checks } = this.#deps
    const known = this.#newest(user)?.credential
    if (known !== undefined) this.claimedUser = user
    if (known !== undefined && checks.isKnown(known, password)) return this.#done(user)
    const isValid = await checks.runShared(`${user}\0${password}`, () =>
      this.#check(user, password),
    )
    if (isValid === undefined) return OVERLOADED
    return isValid ? this.#done(user) : WRONG
  }

  #done(user: string): Step {
    const keyNow = (): Buffer | undefined => this.#newest(user)?.credential.storedKey
    const key = keyNow()
    if (key === undefined) return WRONG
    const isRevoked = (): boolean => keyNow()?.equals(key) !== true
    return { kind: 'done', answer: Buffer.alloc(0), user, isRevoked }
  }

  /** Returns the credential that was set last, or the strongest if the order is unknown. */
  #newest(user: string): { mechanism: ScramMechanism; credential: ScramCredential } | undefined {
    const stored = STORED_MECHANISMS.flatMap((mechanism) => {
      const credential = this.#deps.find(mechanism, user)
      return credential === undefined ? [] : [{ mechanism, credential }]
    })
    return stored.find(({ credential }) => credential.successor === undefined) ?? stored[0]
  }

  async #check(user: string, password: string): Promise<boolean> {
    const { checks, secret, randomBytes } = this.#deps
    const newest = this.#newest(user)
    const mechanism = newest?.mechanism ?? 'SCRAM-SHA-512'
    const credential =
      newest?.credential ?? unknownCredential({ mechanism, secret, randomBytes }, user)
    if (!(await verifies(mechanism, credential, password)) || newest === undefined) return false
    const { successor } = credential
    const other = STORED_MECHANISMS.find((one) => one !== mechanism)!
    if (successor !== undefined && !(await verifies(other, successor, password))) return false
    if (successor === undefined) await this.#warnIfUnordered(other, user, password)
    // The credential may have been replaced or deleted while the key was derived.
    const current = this.#newest(user)?.credential
    if (current?.storedKey.equals(credential.storedKey) !== true) return this.#check(user, password)
    checks.remember(credential, password, randomBytes)
    return true
  }

  /**
   * Earlier releases did not record which credential was set last. If the two differ, the accepted
   * password may be one that the administrator meant to replace.
   */
  async #warnIfUnordered(mechanism: ScramMechanism, user: string, password: string): Promise<void> {
    const other = this.#deps.find(mechanism, user)
    if (other === undefined || other.successor !== undefined) return
    if (await verifies(mechanism, other, password)) return
    this.#deps.logger?.warn(
      'A user has two passwords and it is unknown which is newer; set the password again',
      { event: 'sasl.password_order_unknown', user },
    )
  }
}

async function verifies(
  mechanism: ScramMechanism,
  stored: Successor,
  password: string,
): Promise<boolean> {
  const derived = credentialOf(mechanism, await saltPassword(mechanism, password, stored), stored)
  return timingSafeEqual(derived.storedKey, stored.storedKey)
}
