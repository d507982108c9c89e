/** SASL/PLAIN (RFC 4616) against the `user_NAME` options of a listener's JAAS configuration. */
import { createHash, timingSafeEqual } from 'node:crypto'
import type { Exchange, Step } from './mechanisms.ts'

/** Passwords are compared as digests, so that the time does not depend on their content. */
const digestOf = (password: string) => createHash('sha256').update(password).digest()

export class StaticPlainExchange implements Exchange {
  claimedUser: string | undefined
  readonly #passwords: ReadonlyMap<string, string>

  /** `passwords` is keyed by user name. */
  constructor(passwords: ReadonlyMap<string, string>) {
    this.#passwords = passwords
  }

  step(message: Buffer): Step {
    const [actsAs, user, password, ...rest] = message.toString('utf8').split('\0')
    if (!user || !password || rest.length > 0) {
      return { kind: 'refused', reason: 'malformed PLAIN message' }
    }
    if (actsAs !== '' && actsAs !== user) {
      return { kind: 'refused', reason: 'the authorization ID does not match the username' }
    }
    if (this.#passwords.has(user)) this.claimedUser = user
    // An unknown user is compared with the empty password, which was rejected above.
    return timingSafeEqual(digestOf(password), digestOf(this.#passwords.get(user) ?? ''))
      ? { kind: 'done', answer: Buffer.alloc(0), user }
      : { kind: 'refused', reason: 'unknown user or wrong password' }
  }
}
