/**
 * Fetches and caches the signing keys (JWKS) of a token issuer.
 *
 * Invariant: keys that are due for a refresh are used only after the refresh has failed.
 */

import type { JSONWebKeySet } from 'jose'
import type { Clock } from '../clock.ts'
import { isError, messageOf } from '../errors.ts'

export interface IssuerKeysOptions {
  readonly issuer: string
  /** The JWKS URL. If undefined, it is found through OpenID Connect Discovery. */
  readonly keysUrl: string | undefined
  /** The age at which the cached keys are refreshed. */
  readonly refreshMs: number
}

export interface IssuerDeps {
  readonly clock: Clock
  /** The HTTP client, which tests replace. */
  readonly fetch: typeof fetch
  /** Reads a `file:` URL. */
  readonly readText?: ((url: URL) => Promise<string>) | undefined
}

/** The issuer's keys could not be fetched. */
export class KeysUnavailable extends Error {
  override readonly name = 'KeysUnavailable'
}

const FETCH_MS = 5000
/** The minimum interval between fetches while there are usable keys, unless `refreshMs` is less. */
const COOLDOWN_MS = 30_000
/** For this long after a timeout, the issuer is presumed to hang still. */
const OUTAGE_MS = 2 * COOLDOWN_MS
/** How long stale keys remain usable while the issuer is unreachable. */
const STALE_KEYS_MS = 86_400_000
const LOOPBACK = /^(localhost|127\.\d+\.\d+\.\d+|\[::1\])$/
const NEVER = Number.NEGATIVE_INFINITY

/**
 * Returns the reason why a URL is unsafe for fetching keys or tokens, or undefined if it is safe.
 * Anyone who can modify the keys in transit can forge tokens.
 */
export function checkKeysUrl(text: string): string | undefined {
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url === undefined) return 'is not a valid URL'
  const { protocol, hostname } = url
  if (protocol === 'https:' || (protocol === 'http:' && LOOPBACK.test(hostname))) return undefined
  return 'must begin with https://'
}

export const isFileUrl = (text: string): boolean => /^file:\//i.test(text) && URL.canParse(text)

export class IssuerKeys {
  readonly #options: IssuerKeysOptions
  readonly #deps: IssuerDeps
  #keys: JSONWebKeySet | undefined
  #discoveredUrl: string | undefined
  #fetching: Promise<JSONWebKeySet> | undefined
  #fetchedAtMs = NEVER
  #failedAtMs = NEVER
  /** Whether the failure at `#failedAtMs` was a timeout. */
  #hasTimedOut = false
  /** When the issuer first returned an empty key set, if it has returned no keys since. */
  #emptySinceMs: number | undefined

  constructor(options: IssuerKeysOptions, deps: IssuerDeps) {
    this.#options = options
    this.#deps = deps
  }

  /** Returns the keys, after refreshing them if they are due. Throws `KeysUnavailable`. */
  async current(): Promise<JSONWebKeySet> {
    const cached = this.#usable()
    const isDue = this.#since(this.#fetchedAtMs) > this.#options.refreshMs
    const hasJustFailed = this.#isCoolingDown(this.#failedAtMs)
    if (cached !== undefined && (!isDue || hasJustFailed)) return cached
    // While an outage lasts, clients do not wait for each further attempt to time out.
    if (cached !== undefined && this.#hasTimedOut && this.#since(this.#failedAtMs) < OUTAGE_MS) {
      this.#refresh().catch(() => {})
      return cached
    }
    try {
      return await this.#refresh()
    } catch (error) {
      const stale = this.#usable()
      if (stale === undefined) throw error
      return stale
    }
  }

  /**
   * Fetches the keys ahead of schedule, for a token that none of them verifies, unless they were
   * fetched recently. Throws `KeysUnavailable`.
   */
  async latest(): Promise<JSONWebKeySet> {
    const cached = this.#usable()
    const isRecent = this.#isCoolingDown(this.#fetchedAtMs)
    return cached !== undefined && isRecent ? cached : this.#refresh()
  }

  /** The time since the keys were fetched. */
  get ageMs(): number {
    return this.#since(this.#fetchedAtMs)
  }

  /** The keys of the last successful fetch. */
  get cached(): JSONWebKeySet | undefined {
    return this.#keys
  }

  #isCoolingDown(atMs: number): boolean {
    return this.#since(atMs) < Math.min(COOLDOWN_MS, this.#options.refreshMs)
  }

  #since(atMs: number): number {
    return this.#deps.clock.monotonicMs() - atMs
  }

  #usable(): JSONWebKeySet | undefined {
    const isExpired = this.#since(this.#fetchedAtMs) > this.#options.refreshMs + STALE_KEYS_MS
    return isExpired ? undefined : this.#keys
  }

  /** Concurrent callers share one fetch. */
  #refresh(): Promise<JSONWebKeySet> {
    this.#fetching ??= this.#fetchKeys()
      .catch((error: unknown) => {
        this.#failedAtMs = this.#deps.clock.monotonicMs()
        this.#hasTimedOut = isError(error) && error.name === 'TimeoutError'
        this.#discoveredUrl = undefined
        const reason = messageOf(error)
        const message = `failed to fetch the keys of the token issuer: ${reason}`
        throw new KeysUnavailable(message, { cause: error })
      })
      .finally(() => {
        this.#fetching = undefined
      })
    return this.#fetching
  }

  async #fetchKeys(): Promise<JSONWebKeySet> {
    const url = this.#options.keysUrl ?? this.#discoveredUrl ?? (await this.#discover())
    const { keys: listed } = await this.#get(url)
    if (!Array.isArray(listed)) throw new Error(`JSON Web Key Set malformed at ${url}`)
    const keys = listed.filter((key) => typeof key?.kty === 'string')
    const nowMs = this.#deps.clock.monotonicMs()
    if (keys.length === 0) {
      // One empty response is probably a fault. If it persists, the issuer has withdrawn its keys.
      this.#emptySinceMs ??= nowMs
      if (nowMs - this.#emptySinceMs >= COOLDOWN_MS) this.#keys = undefined
      throw new Error(`${url} returned no keys`)
    }
    this.#emptySinceMs = undefined
    this.#failedAtMs = NEVER
    this.#fetchedAtMs = nowMs
    this.#keys = { keys }
    return this.#keys
  }

  async #discover(): Promise<string> {
    const { issuer } = this.#options
    const url = `${issuer.replace(/\/$/, '')}/.well-known/openid-configuration`
    const { issuer: named, jwks_uri: uri } = await this.#get(url)
    if (named !== issuer) throw new Error(`${url} does not name the expected issuer ${issuer}`)
    const fault = checkKeysUrl(String(uri))
    if (fault !== undefined) throw new Error(`jwks_uri of ${url} ${fault}`)
    this.#discoveredUrl = String(uri)
    return this.#discoveredUrl
  }

  async #get(url: string): Promise<Record<string, unknown>> {
    const { readText } = this.#deps
    if (isFileUrl(url) && readText !== undefined) {
      return JSON.parse(await readText(new URL(url))) ?? {}
    }
    const response = await this.#deps.fetch(url, {
      headers: { accept: 'application/json, application/jwk-set+json' },
      redirect: 'error',
      signal: AbortSignal.timeout(FETCH_MS),
    })
    if (response.status !== 200) throw new Error(`${url} returned HTTP status ${response.status}`)
    return ((await response.json()) ?? {}) as Record<string, unknown>
  }
}
