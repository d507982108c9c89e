/** The client side of OAUTHBEARER: obtains the token that a client presents to brokers. */
import { inTime } from '../clock.ts'
import { messageOf } from '../errors.ts'
import type { IssuerDeps } from './issuer-keys.ts'

/** The OAuth client credentials grant (RFC 6749, 4.4). */
export interface ClientCredentials {
  readonly tokenEndpoint: string
  /** The ID and the secret are sent as they are, as in Kafka's client by default. */
  readonly clientId: string
  readonly clientSecret: string
  readonly scope?: string | undefined
}

export type TokenSource =
  | { readonly token: string | (() => string | Promise<string>) }
  | { readonly tokenFile: string }
  | ClientCredentials

export interface TokenSourceDeps extends Pick<IssuerDeps, 'clock' | 'fetch'> {
  readText(path: string): string
  /** Shortens the time that a token function gets. */
  readonly timeoutMs?: number
}

/** No token could be obtained. The message never contains a token or a secret. */
export class TokenSourceError extends Error {
  override readonly name = 'TokenSourceError'
  readonly isRetriable: boolean

  constructor(message: string, isRetriable: boolean, options?: ErrorOptions) {
    super(message, options)
    this.isRetriable = isRetriable
  }
}

const FETCH_MS = 10_000
/**
 * The fraction of a token's lifetime for which it is reused. It is lower than the fraction at which
 * a connection re-authenticates, so that re-authentication gets a new token.
 */
const REUSED_FOR = 0.8
/** RFC 6750, 2.1. */
const TOKEN = /^[\w.~+/-]+=*$/
/** The `error` of a response (RFC 6749, 5.2). */
const ERROR_CODE = /^[\w .-]{1,64}$/
const CHECK_CREDENTIALS =
  'check the client ID and the secret, and that sasl.oauthbearer.header.urlencode is true if the ' +
  'endpoint expects them URL-encoded, and false otherwise'

/** Returns a function that yields a current token, or rejects with `TokenSourceError`. */
export function tokenSupplier(source: TokenSource, deps: TokenSourceDeps): () => Promise<string> {
  if ('token' in source)
    return lenientOnceWorking(async () =>
      checked(await called(source.token, deps), 'the token option'),
    )
  if ('tokenFile' in source)
    return lenientOnceWorking(async () => readToken(source.tokenFile, deps))
  let cached: Promise<string> | undefined
  let staleAtMs = 0
  return () => {
    const nowMs = deps.clock.monotonicMs()
    if (cached !== undefined && nowMs < staleAtMs) return cached
    // Connections share the request while it is in flight.
    staleAtMs = Number.POSITIVE_INFINITY
    cached = requestToken(source, deps).then(
      ({ token, lifetimeMs }) => {
        staleAtMs = nowMs + lifetimeMs * REUSED_FOR
        return token
      },
      (error: unknown) => {
        cached = undefined
        throw error
      },
    )
    return cached
  }
}

/** A source that has provided a token is configured correctly, so its failures are temporary. */
function lenientOnceWorking(supply: () => Promise<string>): () => Promise<string> {
  let hasWorked = false
  return async () => {
    try {
      const token = await supply()
      hasWorked = true
      return token
    } catch (error) {
      if (!hasWorked || !(error instanceof TokenSourceError)) throw error
      throw new TokenSourceError(error.message, true, { cause: error.cause })
    }
  }
}

/** A function usually asks an identity provider, so its failures are assumed to be temporary. */
async function called(
  token: string | (() => string | Promise<string>),
  { clock, timeoutMs = FETCH_MS }: TokenSourceDeps,
): Promise<string> {
  if (typeof token === 'string') return token
  const limitMs = Math.min(timeoutMs, FETCH_MS)
  const expired = () =>
    Object.assign(new Error(`no result within ${limitMs} ms`), { code: 'ETIMEDOUT' })
  try {
    return await inTime(clock, limitMs, Promise.resolve(token()), expired)
  } catch (error) {
    throw new TokenSourceError(`the token function failed: ${messageOf(error)}`, true, {
      cause: error,
    })
  }
}

function checked(text: unknown, origin: string): string {
  const token = typeof text === 'string' ? text.trim() : ''
  if (TOKEN.test(token)) return token
  throw new TokenSourceError(`${origin} does not contain a bearer token`, false)
}

/** Reads the file each time, because another program replaces the token before it expires. */
function readToken(path: string, { readText }: TokenSourceDeps): string {
  let text: string
  try {
    text = readText(path)
  } catch (error) {
    const message = `cannot use the token file: ${messageOf(error)}`
    throw new TokenSourceError(message, false, { cause: error })
  }
  return checked(text, path)
}

async function requestToken(
  { tokenEndpoint, clientId, clientSecret, scope }: ClientCredentials,
  deps: TokenSourceDeps,
): Promise<{ token: string; lifetimeMs: number }> {
  const endpoint = `the token endpoint ${tokenEndpoint}`
  const pair = Buffer.from(`${clientId}:${clientSecret}`).toString('base64')
  let response: Response
  try {
    response = await deps.fetch(tokenEndpoint, {
      method: 'POST',
      headers: { authorization: `Basic ${pair}`, accept: 'application/json' },
      body: new URLSearchParams({ grant_type: 'client_credentials', ...(scope && { scope }) }),
      redirect: 'error',
      signal: AbortSignal.timeout(FETCH_MS),
    })
  } catch (error) {
    throw new TokenSourceError(`cannot reach ${endpoint}`, true, { cause: error })
  }
  const { status } = response
  const body = (await response.json().catch(() => null)) as Record<string, unknown> | null
  if (status !== 200) {
    const isRetriable = status >= 500 || status === 408 || status === 429
    // The description is left out, because it may quote the credentials.
    const [code] = ERROR_CODE.exec(String(body?.['error'] ?? '')) ?? []
    const quoted = code === undefined || code.includes(clientSecret) ? '' : ` (${code})`
    const advice = status === 401 || code === 'invalid_client' ? `; ${CHECK_CREDENTIALS}` : ''
    const message = `${endpoint} returned HTTP status ${status}${quoted}${advice}`
    throw new TokenSourceError(message, isRetriable)
  }
  if (body === null) throw new TokenSourceError(`${endpoint} did not return JSON`, true)
  return {
    token: checked(body['access_token'], `the response of ${endpoint}`),
    lifetimeMs: (Number(body['expires_in']) || 0) * 1000,
  }
}
