/**
 * The server side of SCRAM authentication (RFC 5802, RFC 7677).
 *
 * Invariant: an unknown user gets the same responses, and causes the same work, as a wrong
 * password. Either is rejected only at the final message.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import type { Exchange, ScramMechanism, Step } from './mechanisms.ts'
import { imitation, type SaltShape } from './salt-shapes.ts'
import {
  hmac,
  ITERATIONS_MIN,
  SALT_BYTES,
  SCRAM,
  type ScramCredential,
  type TokenCredential,
  unescapeName,
} from './scram.ts'

const NONCE_BYTES = 24
const OWN_SHAPE: SaltShape = { length: SALT_BYTES, alphabet: undefined, iterations: ITERATIONS_MIN }

export interface ScramDeps {
  readonly mechanism: ScramMechanism
  /** Returns a user's credential, or undefined if the user does not exist. */
  find(user: string): ScramCredential | undefined
  /** Looks up a delegation token (KIP-48), whose ID a client sends in place of a username. */
  findToken?(id: string): Promise<TokenCredential | undefined>
  /**
   * A cluster-wide secret, never sent to clients, from which the fake salts of unknown users are
   * derived. It is undefined only if there are no users.
   */
  readonly secret: Buffer | undefined
  /** The kinds of salt that users have for this mechanism. Fake salts imitate them. */
  readonly shapes?: readonly SaltShape[] | undefined
  randomBytes(count: number): Buffer
}

/** Unknown extensions are signed with the rest and otherwise ignored (RFC 5802, section 7). */
const FIRST =
  /^([ny]),(?:a=([^,]*))?,(n=([^,]+),r=([\x21-\x2b\x2d-\x7e]+)((?:,[A-Za-z]+=[^,\0]+)*))$/
const LAST =
  /^(c=([^,]+),r=([\x21-\x2b\x2d-\x7e]+)(?:,[A-Za-z]+=[^,\0]+)*),p=([A-Za-z0-9+/]+={0,2})$/

/** The server side of one SCRAM exchange. */
export class ScramExchange implements Exchange {
  claimedUser: string | undefined
  readonly #deps: ScramDeps
  #challenge: Challenge | undefined

  constructor(deps: ScramDeps) {
    this.#deps = deps
  }

  step(message: Buffer): Step | Promise<Step> {
    const text = message.toString('utf8')
    return this.#challenge === undefined ? this.#begin(text) : this.#finish(text, this.#challenge)
  }

  #begin(text: string): Step | Promise<Step> {
    const match = FIRST.exec(text)
    if (match === null) return refused('malformed SCRAM client-first message')
    const [, flag, authorizationId, bare, name, clientNonce, extensions] = match
    const user = unescapeName(name!)
    if (user === undefined) return refused('malformed username')
    if (
      authorizationId !== undefined &&
      authorizationId !== '' &&
      unescapeName(authorizationId) !== user
    ) {
      return refused('the authorization ID does not match the username')
    }
    const offer = { flag, authorizationId, bare: bare!, user, clientNonce: clientNonce! }
    const tokenAuth = extensions!.split(',').findLast((one) => one.startsWith('tokenauth='))
    const isToken = tokenAuth?.toLowerCase() === 'tokenauth=true'
    if (!isToken) return this.#sendChallenge(offer, this.#deps.find(user))
    const found = this.#deps.findToken?.(user) ?? Promise.resolve(undefined)
    return found.then((token) => this.#sendChallenge(offer, token?.credential, token))
  }

  #sendChallenge(
    { flag, authorizationId, bare, user, clientNonce }: FirstMessage,
    credential: ScramCredential | undefined,
    token?: TokenCredential,
  ): Step {
    const fake = unknownCredential(this.#deps, user)
    const shown = credential ?? fake
    const nonce = clientNonce + this.#deps.randomBytes(NONCE_BYTES).toString('base64')
    const answer = `r=${nonce},s=${shown.salt.toString('base64')},i=${shown.iterations}`
    const binding = Buffer.from(
      `${flag},${authorizationId === undefined ? '' : `a=${authorizationId}`},`,
    )
    this.#challenge = {
      user,
      token,
      credential: shown,
      isKnown: credential !== undefined,
      clientNonce,
      nonce,
      binding: binding.toString('base64'),
      signed: `${bare},${answer}`,
    }
    return { kind: 'next', answer: Buffer.from(answer) }
  }

  #finish(text: string, offer: Challenge): Step {
    const match = LAST.exec(text)
    if (match === null) return refused('malformed SCRAM client-final message')
    const [, withoutProof, binding, nonce, proofText] = match
    // librdkafka before 2.6.1 prepends its own nonce a second time.
    if (nonce !== offer.nonce && nonce !== offer.clientNonce + offer.nonce) {
      return refused('the nonce in the SCRAM client-final message does not match')
    }
    if (binding !== offer.binding) return refused('the SCRAM channel binding does not match')
    const { hash, keyBytes } = SCRAM[this.#deps.mechanism]
    const { storedKey, serverKey } = offer.credential
    const signed = `${offer.signed},${withoutProof}`
    const signature = hmac(hash, storedKey, signed)
    const proof = Buffer.from(proofText!, 'base64')
    for (let at = 0; at < keyBytes; at++) proof[at] = proof[at]! ^ signature[at]!
    const isValid = timingSafeEqual(createHash(hash).update(proof).digest(), storedKey)
    if (offer.isKnown) this.claimedUser = offer.user
    if (!isValid || !offer.isKnown) return refused('unknown user or wrong password')
    const { user, token } = offer
    // A client can delay its final message until after its credential has been revoked.
    const isRevoked = (): boolean =>
      token === undefined
        ? this.#deps.find(user)?.storedKey.equals(storedKey) !== true
        : token.isRevoked?.() === true
    if (isRevoked()) return refused('the credential was revoked during authentication')
    const answer = Buffer.from(`v=${hmac(hash, serverKey, signed).toString('base64')}`)
    if (token === undefined) return { kind: 'done', answer, user, isRevoked }
    const { owner, endsAtMs } = token
    return { kind: 'done', answer, user: owner, endsAtMs, isByToken: true, isRevoked }
  }
}

interface FirstMessage {
  readonly flag: string | undefined
  readonly authorizationId: string | undefined
  readonly bare: string
  readonly user: string
  readonly clientNonce: string
}

interface Challenge {
  readonly user: string
  /** The delegation token, or undefined if the client authenticates as a user. */
  readonly token: TokenCredential | undefined
  readonly credential: ScramCredential
  readonly isKnown: boolean
  readonly clientNonce: string
  readonly nonce: string
  /** The GS2 header of the client's first message, which its final message must repeat. */
  readonly binding: string
  readonly signed: string
}

const refused = (reason: string): Step => ({ kind: 'refused', reason })

/**
 * Returns a fake credential for an unknown user. The salt is the same on every attempt and every
 * node, which prevents user enumeration, and the keys match no password.
 */
export function unknownCredential(
  { mechanism, secret, shapes = [], randomBytes }: Omit<ScramDeps, 'find'>,
  user: string,
): ScramCredential {
  const { keyBytes } = SCRAM[mechanism]
  const key = secret ?? randomBytes(SALT_BYTES)
  return {
    ...imitation(key, `${mechanism} ${user}`, shapes.length === 0 ? [OWN_SHAPE] : shapes),
    storedKey: randomBytes(keyBytes),
    serverKey: randomBytes(keyBytes),
  }
}
