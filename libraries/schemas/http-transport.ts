/** Sends requests to a registry over HTTP. Its errors never contain a password. */
import type { IncomingMessage } from 'node:http'
import type { RequestOptions } from 'node:https'
import { messageOf, UserError } from '../../base/errors.ts'
import type { FilePassword } from '../client/options/file-password.ts'
import {
  MEDIA_TYPE,
  RegistryError,
  type RestRequest,
  type Transport,
  UNAVAILABLE,
} from './rest-types.ts'

export interface HttpOptions {
  /** Each may contain `USER:PASSWORD@`. They are tried in turn. */
  readonly urls: readonly string[]
  /** Returns the Authorization header for a URL without credentials. */
  authorization?(): string | undefined | Promise<string | undefined>
  /** Takes the place of `authorization`. */
  readonly password?: FilePassword | undefined
  readonly tls?: RequestOptions | undefined
  readonly timeoutMs: number
  readonly request?: typeof httpRequest
}

const RESPONSE_BYTES_MAX = 64 * 1024 * 1024

export const isHttpUrl = (text: string): boolean => /^https?:\/\//i.test(text) && URL.canParse(text)

export const basicAuthorization = (user: string, password: string): string =>
  `Basic ${Buffer.from(`${user}:${password}`).toString('base64')}`

/** Throws UserError for an invalid URL. */
export function httpTransport(options: HttpOptions): Transport {
  if (options.urls.length === 0 || !options.urls.every(isHttpUrl)) {
    throw new UserError('the schema registry needs a URL such as http://localhost:8081')
  }
  const urls = options.urls.map((text) => new URL(text))
  let preferred = 0
  return async (request) => {
    const first = preferred
    for (let attempt = 1; ; attempt++) {
      const at = (first + attempt - 1) % urls.length
      try {
        const body = await withPassword(urls[at]!, request, options)
        preferred = at
        return body
      } catch (error) {
        const isDown = error instanceof RegistryError && error.status >= 500
        if (!isDown || attempt === urls.length) throw error
      }
    }
  }
}

function withPassword(url: URL, request: RestRequest, options: HttpOptions): Promise<unknown> {
  if (options.password === undefined) return exchange(url, request, options)
  return options.password.use(
    ({ user, password }) =>
      exchange(url, request, {
        ...options,
        authorization: () => basicAuthorization(user, password),
      }),
    (error) => error instanceof RegistryError && error.status === 401,
  )
}

async function exchange(url: URL, request: RestRequest, options: HttpOptions): Promise<unknown> {
  let status: number
  let text: string
  try {
    const response = await send(url, request, options)
    const chunks: Buffer[] = []
    let sizeBytes = 0
    for await (const chunk of response as AsyncIterable<Buffer>) {
      sizeBytes += chunk.length
      if (sizeBytes > RESPONSE_BYTES_MAX) throw new Error('the response is too large')
      chunks.push(chunk)
    }
    status = response.statusCode!
    text = Buffer.concat(chunks).toString()
  } catch (cause) {
    if (options.request !== undefined && cause instanceof UserError) throw cause
    const { name, code } = cause as NodeJS.ErrnoException
    const reason = name === 'AbortError' ? 'timeout' : messageOf(cause) || code
    const message = `the schema registry at ${url.origin} did not respond (${reason})`
    throw new RegistryError(UNAVAILABLE, message, { cause })
  }
  const body = jsonIn(text)
  if (status === 200 && body !== undefined) return body
  const { error_code: code, message } = (body ?? {}) as { error_code?: unknown; message?: unknown }
  if (String(code).startsWith(String(status)) && typeof message === 'string') {
    throw new RegistryError(Number(code), message)
  }
  // Something else has responded, such as a proxy.
  const problem = `the schema registry at ${url.origin} responded with status ${status}`
  throw new RegistryError(status < 400 ? UNAVAILABLE : status, `${problem} and no registry data`)
}

function jsonIn(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

async function send(url: URL, { method, path, body }: RestRequest, options: HttpOptions) {
  const [user, password] = [url.username, url.password].map(decodeURIComponent)
  const authorization = user ? basicAuthorization(user, password!) : await options.authorization?.()
  const headers = {
    accept: `${MEDIA_TYPE}, application/json`,
    ...(body !== undefined && { 'content-type': MEDIA_TYPE }),
    ...(authorization !== undefined && { authorization }),
  }
  const settings = {
    ...options.tls,
    method,
    headers,
    signal: AbortSignal.timeout(options.timeoutMs),
    path: url.pathname.replace(/\/$/, '') + path,
  }
  const { request = httpRequest } = options
  return request(new URL(url.origin), settings, body === undefined ? body : JSON.stringify(body))
}

export async function httpRequest(
  url: URL,
  options: RequestOptions,
  body?: string,
): Promise<IncomingMessage> {
  const { request } =
    url.protocol === 'https:' ? await import('node:https') : await import('node:http')
  return new Promise((resolve, reject) => {
    request(url, options, resolve).on('error', reject).end(body)
  })
}
