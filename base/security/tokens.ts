/**
 * Verifies JWTs from an identity provider: the signature, issuer, audience and expiry. The
 * provider's keys (JWKS) are fetched on first use and cached.
 *
 * Invariant: a token that cannot be verified is rejected.
 */

import type { JSONWebKeySet, JWTPayload, JWTVerifyGetKey, JWTVerifyOptions } from 'jose'
import { messageOf } from '../errors.ts'
import {
  type IssuerDeps,
  IssuerKeys,
  type IssuerKeysOptions,
  KeysUnavailable,
} from './issuer-keys.ts'

export interface TokenOptions extends IssuerKeysOptions {
  /** The token's `aud` claim must contain one of these. */
  readonly audiences: readonly string[]
  /** The claim that holds the username. */
  readonly userClaim: string
  /** The maximum clock skew allowed between the token issuer and this broker. */
  readonly skewSeconds: number
}

export interface VerifiedToken {
  readonly user: string
  readonly endsAtMs: number
}

/** A token was rejected. The message is for the log, not for the client. */
export class TokenRejected extends Error {
  override readonly name = 'TokenRejected'

  /** True if the token may be valid, but the issuer's keys could not be fetched. */
  get isRetriable(): boolean {
    return this.cause instanceof KeysUnavailable
  }
}

/** Only asymmetric algorithms are accepted, so that a verifier cannot forge tokens. */
const ALGORITHMS = [
  ...['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512'],
  ...['ES256', 'ES384', 'ES512', 'EdDSA', 'Ed25519'],
]
const UNKNOWN_KEY = 'ERR_JWKS_NO_MATCHING_KEY'
const WRONG_SIGNATURE = 'ERR_JWS_SIGNATURE_VERIFICATION_FAILED'

const codeOf = (error: unknown) => (error as { code?: unknown } | undefined)?.code

/** Accepts a token that any of the verifiers accepts, and fails retriably if any of them does. */
export function anyVerifier(verifiers: readonly TokenVerifier[]): Pick<TokenVerifier, 'verify'> {
  return {
    async verify(token) {
      const failures: TokenRejected[] = []
      for (const verifier of verifiers) {
        try {
          return await verifier.verify(token)
        } catch (error) {
          if (!(error instanceof TokenRejected)) throw error
          failures.push(error)
        }
      }
      const reasons = new Set(failures.map(({ message }) => message))
      throw failures.find((one) => one.isRetriable) ?? new TokenRejected([...reasons].join('; '))
    },
  }
}

export class TokenVerifier {
  readonly #options: TokenOptions
  readonly #deps: IssuerDeps
  readonly #keys: IssuerKeys
  /** Each key set is imported once. */
  readonly #imported = new WeakMap<JSONWebKeySet, JWTVerifyGetKey>()

  constructor(options: TokenOptions, deps: IssuerDeps) {
    this.#options = options
    this.#deps = deps
    this.#keys = new IssuerKeys(options, deps)
  }

  /** Verifies a token and returns its user and expiry time. Throws `TokenRejected`. */
  async verify(token: string): Promise<VerifiedToken> {
    const { issuer, audiences, userClaim, skewSeconds } = this.#options
    const nowMs = this.#deps.clock.nowMs()
    let claims: JWTPayload
    try {
      claims = await this.#claimsOf(token, {
        issuer,
        audience: [...audiences],
        algorithms: ALGORITHMS,
        clockTolerance: skewSeconds,
        currentDate: new Date(nowMs),
        requiredClaims: ['exp', 'iat', userClaim],
      })
    } catch (error) {
      const reason = messageOf(error)
      const message = error instanceof KeysUnavailable ? reason : `invalid token: ${reason}`
      throw new TokenRejected(message, { cause: error })
    }
    const { exp = 0, iat = Number.POSITIVE_INFINITY, [userClaim]: user } = claims
    if (iat * 1000 > nowMs + skewSeconds * 1000)
      throw new TokenRejected('the iat claim of the token is in the future')
    if (typeof user !== 'string' || user === '') {
      throw new TokenRejected(`the ${userClaim} claim of the token contains no username`)
    }
    // A NumericDate may have a fraction (RFC 7519, section 2).
    const expiresAtMs = Math.floor(exp * 1000)
    // A token that is valid only because of the clock skew still needs a usable session.
    return { user, endsAtMs: expiresAtMs > nowMs ? expiresAtMs : expiresAtMs + skewSeconds * 1000 }
  }

  async #claimsOf(token: string, options: JWTVerifyOptions): Promise<JWTPayload> {
    const { decodeJwt } = await import('jose')
    // The unverified claims are used only to choose the error, never to accept a token.
    const { iss, iat = 0 } = decodeJwt(token)
    if (iss !== this.#options.issuer) throw new Error('unexpected "iss" claim value')
    const cached = this.#keys.cached
    const keys = await this.#keys.current()
    try {
      return await this.#verifyWith(keys, token, options)
    } catch (error) {
      // The issuer may have rotated its key. The new key can have a new key ID, the same one or
      // none.
      const code = codeOf(error)
      if (code !== UNKNOWN_KEY && code !== WRONG_SIGNATURE) throw error
      const latest = await this.#keys.latest()
      if (latest !== keys) return this.#verifyWith(latest, token, options)
      // The cooldown prevented a fetch. A token that is newer than the keys may yet be valid.
      const fetchedAtMs = this.#deps.clock.nowMs() - this.#keys.ageMs
      const mayBeNewer = (iat + 1 + this.#options.skewSeconds) * 1000 > fetchedAtMs
      if (keys !== cached || !mayBeNewer) throw error
      const reason = (error as Error).message
      throw new KeysUnavailable(`${reason}, and it is too early to fetch the issuer's keys again`)
    }
  }

  async #verifyWith(
    keys: JSONWebKeySet,
    token: string,
    options: JWTVerifyOptions,
  ): Promise<JWTPayload> {
    const { createLocalJWKSet, errors, jwtVerify } = await import('jose')
    const imported = this.#imported.getOrInsertComputed(keys, () => createLocalJWKSet(keys))
    try {
      return (await jwtVerify(token, imported, options)).payload
    } catch (error) {
      if (!(error instanceof errors.JWKSMultipleMatchingKeys)) throw error
      for await (const key of error) {
        try {
          return (await jwtVerify(token, key, options)).payload
        } catch (failure) {
          // A TypeError means that this key is unusable, for example because it is too short.
          if (codeOf(failure) !== WRONG_SIGNATURE && !(failure instanceof TypeError)) throw failure
        }
      }
      throw new errors.JWSSignatureVerificationFailed()
    }
  }
}
