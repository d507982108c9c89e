/** Reads an HTTP request: who sent it, which route it matches, and the route's request object. */
import type { IncomingMessage } from 'node:http'
import type { HttpCaller } from '../access-control.ts'
import { API_PREFIX, ROUTES, type Route, type RouteName } from '../api/routes.ts'
import { HttpError, invalidRequest } from './errors.ts'
import { fromText, isObject, violation } from './validation.ts'

/** Enough for a record of 1 MiB in hex. */
const BODY_BYTES_MAX = 4 * 1024 * 1024
const PROXY_HEADER = /^(forwarded|x-forwarded-.*|x-real-ip|via)$/

export function callerOf({ headers, socket }: IncomingMessage): HttpCaller {
  return {
    authorization: headers.authorization,
    fetchSite: headers['sec-fetch-site']?.toString(),
    address: (socket.remoteAddress ?? '').replace(/^::ffff:/, ''),
  }
}

export const isProxied = ({ headers }: IncomingMessage): boolean =>
  Object.keys(headers).some((name) => PROXY_HEADER.test(name))

export const isEncrypted = ({ socket }: IncomingMessage): boolean => 'encrypted' in socket

export interface Match {
  readonly name: RouteName
  readonly route: Route
  /** The fields in the path, still percent-encoded. */
  readonly fields: Readonly<Record<string, string>>
}

const PATTERNS = Object.entries(ROUTES).map(([name, route]) => {
  const source = `^${API_PREFIX}${route.path.replace(/\{(\w+)\}/g, '(?<$1>[^/]+)')}$`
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
  const { json: schema } = match.route.request
  const url = message.url ?? ''
  const query = new URLSearchParams(url.includes('?') ? url.slice(url.indexOf('?')) : '')
  const isRead = match.route.method === 'GET'
  // Ignoring `?dryRun=true` would apply a change that was meant as a preview.
  if (!isRead && query.size > 0) {
    throw invalidRequest('The fields of this request belong in the JSON body, not in the URL')
  }
  const fields = new Map(isRead ? [] : Object.entries(await bodyOf(message)))
  const inPath = Object.entries(match.fields).map(([name, text]) => [name, decode(text)] as const)
  for (const [name, text] of [...query, ...inPath]) {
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

async function bodyOf(message: IncomingMessage): Promise<object> {
  const bytes = await readBody(message)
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

function readBody(message: IncomingMessage): Promise<Buffer> {
  // Anybody can reach the login route, so it gets no more than credentials need.
  const bytesMax = message.url === API_PREFIX + ROUTES.login.path ? 32 * 1024 : BODY_BYTES_MAX
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = []
    let sizeBytes = 0
    message.on('data', (chunk: Buffer) => {
      sizeBytes += chunk.length
      if (sizeBytes <= bytesMax) chunks.push(chunk)
      else reject(new HttpError(413, 'BODY_TOO_LARGE', `The body exceeds ${bytesMax} bytes`))
    })
    message.once('end', () => resolve(Buffer.concat(chunks)))
    const onAbort = () => reject(invalidRequest('The connection closed before the body ended'))
    if (message.destroyed) onAbort()
    message.once('close', onAbort)
  })
}
