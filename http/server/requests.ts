/** Reads an HTTP request: who sent it, which route it matches, and the route's request object. */
import type { IncomingMessage } from 'node:http'
import { isLoopback, isLoopbackHost } from '../../base/address.ts'
import { ROUTES, type Route, type RouteName, urlPathOf } from '../api/routes.ts'
import { fitsShape } from './body-shape.ts'
import { HEADER_BYTES_MAX } from './connections.ts'
import { HttpError, invalidRequest } from './errors.ts'
import { fromText, isObject, violation } from './validation.ts'

/** Enough for a record of 1 MiB in hex. */
export const BODY_BYTES_MAX = 4 * 1024 * 1024
const BODY_CHUNKS_MAX = 16_384
const PARAMETERS_MAX = 100
const PROXY_HEADER =
  /^(forwarded|via|x-(forwarded|original|envoy|amzn)-.*|.*-(real|client|connecting)-ip)$/

export const pathOf = ({ url = '/' }: IncomingMessage): string => url.split('?', 1)[0]!

export const addressOf = ({ socket }: IncomingMessage): string =>
  (socket.remoteAddress ?? '').replace(/^::ffff:/, '')

/** Returns the client's address as the nearest proxy reports it. A client can forge it. */
export function forwardedFor({ headers }: IncomingMessage): string | undefined {
  const list = String(headers['x-forwarded-for'] ?? headers['x-real-ip'] ?? '')
  return list.split(',').at(-1)!.trim().slice(0, 64) || undefined
}

export const urlIn = (text: string | undefined): URL | undefined =>
  text !== undefined && URL.canParse(text) ? new URL(text) : undefined

/**
 * Returns the sign that a request came through a proxy, or undefined if there is none. A proxy that
 * passes on a forged request unchanged cannot be recognized. With `allowsAnyName`, a Host that has
 * this node's port is no sign, whatever its name.
 */
export function proxySign(
  { headers, httpVersion, socket }: IncomingMessage,
  { allowsAnyName = false } = {},
): string | undefined {
  const header = Object.keys(headers).find((name) => PROXY_HEADER.test(name))
  if (header !== undefined) return `it has the header ${header.slice(0, 64)}`
  // By default, nginx adds no header and replaces Host, but it downgrades the protocol.
  if (httpVersion !== '1.1') return `it uses HTTP/${httpVersion}`
  const target = urlIn(`http://${headers.host}`)
  for (const name of ['origin', 'referer'] as const) {
    const page = urlIn(headers[name])
    if (page !== undefined && page.host !== target?.host) return `its ${name} is not this node`
  }
  // By default, HAProxy changes nothing, so Host names the proxy instead of this socket.
  if (target === undefined || !isLoopback(socket.localAddress)) return undefined
  if (allowsAnyName && Number(target.port) === socket.localPort) return undefined
  const isOwnName = isLoopbackHost(target.hostname)
  const isOwnPort = target.port === '' || Number(target.port) === socket.localPort
  return isOwnName && isOwnPort ? undefined : 'its Host is not the address of this node'
}

export const isEncrypted = ({ socket }: IncomingMessage): boolean => 'encrypted' in socket

export interface Match {
  readonly name: RouteName
  readonly route: Route
  /** The fields in the path, still percent-encoded. */
  readonly fields: Readonly<Record<string, string>>
}

const PATTERNS = Object.entries(ROUTES).map(([name, route]) => {
  const source = `^${urlPathOf(route)
    .replaceAll('.', '\\.')
    .replace(/\{(\w+)\}/g, '(?<$1>[^/]+)')}$`
  return { name: name as RouteName, route: route as Route, pattern: new RegExp(source) }
})

/** Returns the routes that have this path, whatever their method. */
export function routesAt(path: string): Match[] {
  return PATTERNS.flatMap(({ name, route, pattern }) => {
    const found = pattern.exec(path)
    return found === null ? [] : [{ name, route, fields: found.groups ?? {} }]
  })
}

/** Returns the validated request object. Throws HttpError. */
export async function requestOf(message: IncomingMessage, match: Match): Promise<object> {
  const { route } = match
  const { json: schema } = route.request
  const isRead = route.method === 'GET'
  const url = isRead && route.isLocal ? '' : (message.url ?? '')
  if (url.split('&', PARAMETERS_MAX + 1).length > PARAMETERS_MAX) {
    throw invalidRequest(`The URL has more than ${PARAMETERS_MAX} parameters`)
  }
  const query = new URLSearchParams(url.includes('?') ? url.slice(url.indexOf('?')) : '')
  // Ignoring `?dryRun=true` would apply a change that was meant as a preview.
  if (!isRead && query.size > 0) {
    throw invalidRequest('The fields of this request belong in the JSON body, not in the URL')
  }
  const hasBody = !isRead && route.headers === undefined
  const fields = new Map(hasBody ? Object.entries(await bodyOf(message, route)) : [])
  const inHeaders = Object.entries(route.headers ?? {})
    .filter(([, header]) => header in message.headers)
    .map(([name, header]) => [name, String(message.headers[header])] as const)
  const inPath = Object.entries(match.fields).map(([name, text]) => [name, decode(text)] as const)
  for (const [name, text] of [...query, ...inPath, ...inHeaders]) {
    const value = fromText(schema.properties?.[name], text)
    if (fields.has(name) && fields.get(name) !== value) {
      throw invalidRequest(`\`${name.slice(0, 100)}\` is given twice`)
    }
    fields.set(name, value)
  }
  const request = Object.fromEntries(fields)
  const problem = violation(schema, request, '')
  if (problem !== undefined) throw invalidRequest(problem)
  return request
}

function decode(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw invalidRequest('The path has invalid percent-encoding')
  }
}

export function expectNoBody({ headers }: IncomingMessage): void {
  if ((headers['content-length'] ?? '0') === '0' && !('transfer-encoding' in headers)) return
  throw new HttpError(413, 'BODY_TOO_LARGE', 'A GET request must not have a body')
}

async function bodyOf(message: IncomingMessage, { needs, request }: Route): Promise<object> {
  // Anybody can reach the login route, so it gets no more than credentials need.
  const bytes = await readBody(
    message,
    needs?.includes('public') ? HEADER_BYTES_MAX : BODY_BYTES_MAX,
  )
  if (!fitsShape(bytes, request.json)) {
    throw invalidRequest('The body has more fields or items than this route accepts')
  }
  let body: unknown
  try {
    body = JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes))
  } catch {
    // The parser's message is left out, because it quotes the body, which may hold a password.
    throw invalidRequest('The body is not valid JSON in UTF-8; send {} if there are no fields')
  }
  if (!isObject(body)) throw invalidRequest('The body must be a JSON object')
  return body
}

export function readBody(message: IncomingMessage, bytesMax: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let sizeBytes = 0
    message.on('data', (chunk: Buffer) => {
      sizeBytes += chunk.length
      if (sizeBytes <= bytesMax && chunks.push(chunk) <= BODY_CHUNKS_MAX) return
      const limit = sizeBytes > bytesMax ? `${bytesMax} bytes` : `${BODY_CHUNKS_MAX} chunks`
      message.removeAllListeners('data')
      reject(new HttpError(413, 'BODY_TOO_LARGE', `The body exceeds ${limit}`))
    })
    message.once('end', () => resolve(Buffer.concat(chunks)))
    const onAbort = () => reject(invalidRequest('The connection closed before the body ended'))
    if (message.destroyed) onAbort()
    message.once('close', onAbort)
  })
}
