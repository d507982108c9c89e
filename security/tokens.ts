/**
 * Tokens of an identity provider (JWT): signed by one of its keys, for this cluster, and not too
 * old. The keys are fetched when they are first needed, and kept.
 *
 * Invariant: what can't be checked is refused.
 */
import type { JWTPayload, RemoteJWKSet } from 'jose'
import type { Clock } from '../base/clock.ts'

export interface TokenOptions {
  readonly issuer: string
  /** One of them has to be in the token. */
  readonly audiences: readonly string[]
  /** Of the provider's keys; undefined: the provider says where (OpenID Connect Discovery). */
  readonly keysUrl: string | undefined
  /** The claim with the name of the user. */
  readonly userClaim: string
  /** How far clocks may differ. */
  readonly skewSeconds: number
  /** Keys older than this are fetched anew. */
  readonly refreshMs: number
}

export interface TokenParts {
  readonly clock: Clock
  /** Of the real world. */
  readonly fetch: typeof fetch
}

export interface VerifiedToken {
  readonly user: string
  readonly endsAtMs: number
}

/** `message` is for the log. */
export class TokenRefused extends Error {
  override readonly name = 'TokenRefused'
}

/** With a pair of keys each: nobody who can check a token can make one. */
const ALGORITHMS = [
  ...['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512'],
  ...['ES256', 'ES384', 'ES512', 'EdDSA', 'Ed25519'],
]
const FETCH_MS = 5000
/** A token with an unknown key asks for the keys again, no more often than this. */
const COOLDOWN_MS = 30_000
/** So long keys count on while the provider does not answer: clients repeat no failed login. */
const KEPT_MS = 86_400_000
const LOOPBACK = /^(localhost|127\.\d+\.\d+\.\d+|\[::1\])$/

/** Undefined: keys may come from there. Whoever can change them on the way could make tokens. */
export function faultOfUrl(text: string): string | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url === undefined) return 'is no URL'
  const { protocol, hostname } = url
  if (protocol === 'https:' || (protocol === 'http:' && LOOPBACK.test(hostname))) return undefined
  return 'has to begin with https://'
}

export class TokenVerifier {
  readonly #options: TokenOptions
  readonly #parts: TokenParts
  #keys: Promise<RemoteJWKSet> | undefined
  #fetchedAtMs = Number.NEGATIVE_INFINITY

  constructor(options: TokenOptions, parts: TokenParts) {
    this.#options = options
    this.#parts = parts
  }

  /** Throws TokenRefused. */
  async verify(token: string): Promise<VerifiedToken> {
    const { issuer, audiences, userClaim, skewSeconds } = this.#options
    const nowMs = this.#parts.clock.nowMs()
    const { jwtVerify } = await import('jose')
    let claims: JWTPayload
    try {
      const verified = await jwtVerify(token, await this.#freshKeys(), {
        issuer,
        audience: [...audiences],
        algorithms: ALGORITHMS,
        clockTolerance: skewSeconds,
        currentDate: new Date(nowMs),
        requiredClaims: ['exp', 'iat', userClaim],
      })
      claims = verified.payload
    } catch (error) {
      const reason = error instanceof Error ? error.message : String(error)
      throw new TokenRefused(`its token is not accepted: ${reason}`, { cause: error })
    }
    const { exp = 0, iat = Number.POSITIVE_INFINITY, [userClaim]: user } = claims
    if (iat * 1000 > nowMs + skewSeconds * 1000) throw new TokenRefused('its token is of tomorrow')
    if (typeof user !== 'string' || user === '') {
      throw new TokenRefused(`its token has no name in ${userClaim}`)
    }
    return { user, endsAtMs: exp * 1000 }
  }

  async #freshKeys(): Promise<RemoteJWKSet> {
    this.#keys ??= this.#findKeys()
    const found = this.#keys
    try {
      const keys = await found
      const ageMs = this.#parts.clock.monotonicMs() - this.#fetchedAtMs
      if (ageMs > this.#options.refreshMs) {
        // All who ask meanwhile share one fetch. An answer without keys makes none younger.
        const reload = keys.reload().then(() => {
          this.#fetchedAtMs = this.#parts.clock.monotonicMs()
        })
        if (ageMs > this.#options.refreshMs + KEPT_MS) await reload
        else reload.catch(() => {})
      }
      return keys
    } catch (error) {
      if (this.#keys === found) this.#keys = undefined
      throw error
    }
  }

  async #findKeys(): Promise<RemoteJWKSet> {
    const { createRemoteJWKSet, customFetch } = await import('jose')
    const url = this.#options.keysUrl ?? (await this.#discover())
    return createRemoteJWKSet(new URL(url), {
      timeoutDuration: FETCH_MS,
      cooldownDuration: COOLDOWN_MS,
      cacheMaxAge: Number.POSITIVE_INFINITY,
      [customFetch]: this.#parts.fetch,
    })
  }

  async #discover(): Promise<string> {
    const { issuer } = this.#options
    const url = `${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`
    const signal = AbortSignal.timeout(FETCH_MS)
    const response = await this.#parts.fetch(url, { redirect: 'error', signal })
    if (response.status !== 200) throw new Error(`${url} answers ${response.status}`)
    const found = (await response.json()) as { issuer?: unknown; jwks_uri?: unknown }
    if (found.issuer !== issuer) throw new Error(`${url} is of another issuer`)
    const keysUrl = String(found.jwks_uri)
    const fault = faultOfUrl(keysUrl)
    if (fault !== undefined) throw new Error(`jwks_uri of ${url} ${fault}`)
    return keysUrl
  }
}
