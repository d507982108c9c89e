/**
 * Verifies JWTs from an identity provider: the signature, issuer, audience and expiry. The
 * provider's keys (JWKS) are fetched on first use and cached.
 *
 * Invariant: a token that cannot be verified is rejected.
 */
import type { JWTPayload, RemoteJWKSet } from 'jose'
import type { Clock } from '../base/clock.ts'

export interface TokenOptions {
  readonly issuer: string
  /** The token's `aud` claim must contain one of these. */
  readonly audiences: readonly string[]
  /** The JWKS URL. If undefined, it is found through OpenID Connect Discovery. */
  readonly keysUrl: string | undefined
  /** The claim that holds the username. */
  readonly userClaim: string
  /** The maximum clock skew allowed between the token issuer and this broker. */
  readonly skewSeconds: number
  /** The age at which the cached keys are refreshed. */
  readonly refreshMs: number
}

export interface TokenDeps {
  readonly clock: Clock
  /** The HTTP client, which tests replace. */
  readonly fetch: typeof fetch
}

export interface VerifiedToken {
  readonly user: string
  readonly endsAtMs: number
}

/** A token was rejected. The message is for the log, not for the client. */
export class TokenRefused extends Error {
  override readonly name = 'TokenRefused'
}

/** Only asymmetric algorithms are accepted, so that a verifier cannot forge tokens. */
const ALGORITHMS = [
  ...['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512'],
  ...['ES256', 'ES384', 'ES512', 'EdDSA', 'Ed25519'],
]
const FETCH_MS = 5000
/** The minimum interval between JWKS fetches triggered by a token with an unknown key. */
const COOLDOWN_MS = 30_000
/**
 * How long stale keys remain usable while the provider is unreachable. Clients do not retry a
 * failed authentication.
 */
const KEPT_MS = 86_400_000
const LOOPBACK = /^(localhost|127\.\d+\.\d+\.\d+|\[::1\])$/

/**
 * Returns the reason why a URL is unsafe for fetching keys, or undefined if it is safe. Anyone who
 * can modify the keys in transit can forge tokens.
 */
export function faultOfUrl(text: string): string | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url === undefined) return 'is not a valid URL'
  const { protocol, hostname } = url
  if (protocol === 'https:' || (protocol === 'http:' && LOOPBACK.test(hostname))) return undefined
  return 'must begin with https://'
}

export class TokenVerifier {
  readonly #options: TokenOptions
  readonly #deps: TokenDeps
  #keys: Promise<RemoteJWKSet> | undefined
  #fetchedAtMs = Number.NEGATIVE_INFINITY

  constructor(options: TokenOptions, deps: TokenDeps) {
    this.#options = options
    this.#deps = deps
  }

  /** Verifies a token and returns its user and expiry time. Throws `TokenRefused`. */
  async verify(token: string): Promise<VerifiedToken> {
    const { issuer, audiences, userClaim, skewSeconds } = this.#options
    const nowMs = this.#deps.clock.nowMs()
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
      throw new TokenRefused(`invalid token: ${reason}`, { cause: error })
    }
    const { exp = 0, iat = Number.POSITIVE_INFINITY, [userClaim]: user } = claims
    if (iat * 1000 > nowMs + skewSeconds * 1000)
      throw new TokenRefused('the iat claim of the token is in the future')
    if (typeof user !== 'string' || user === '') {
      throw new TokenRefused(`the ${userClaim} claim of the token contains no username`)
    }
    return { user, endsAtMs: exp * 1000 }
  }

  async #freshKeys(): Promise<RemoteJWKSet> {
    this.#keys ??= this.#findKeys()
    const found = this.#keys
    try {
      const keys = await found
      const ageMs = this.#deps.clock.monotonicMs() - this.#fetchedAtMs
      if (ageMs > this.#options.refreshMs) {
        // Concurrent callers share one fetch. A failed fetch does not reset the age of the keys.
        const reload = keys.reload().then(() => {
          this.#fetchedAtMs = this.#deps.clock.monotonicMs()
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
      [customFetch]: this.#deps.fetch,
    })
  }

  async #discover(): Promise<string> {
    const { issuer } = this.#options
    const url = `${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`
    const signal = AbortSignal.timeout(FETCH_MS)
    const response = await this.#deps.fetch(url, { redirect: 'error', signal })
    if (response.status !== 200) throw new Error(`${url} returned HTTP status ${response.status}`)
    const found = (await response.json()) as { issuer?: unknown; jwks_uri?: unknown }
    if (found.issuer !== issuer)
      throw new Error(`${url} does not name the expected issuer ${issuer}`)
    const keysUrl = String(found.jwks_uri)
    const fault = faultOfUrl(keysUrl)
    if (fault !== undefined) throw new Error(`jwks_uri of ${url} ${fault}`)
    return keysUrl
  }
}
