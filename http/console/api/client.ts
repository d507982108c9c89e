/** Calls the routes of `/api/v1`, with the types of the route table. */
import { type ApiError, REQUEST_HEADER, TEXT_ADVICE } from '../../api/common.ts'
import {
  API_PREFIX,
  type EventsOf,
  type RequestOf,
  type ResponseOf,
  ROUTES,
  type RouteName,
} from '../../api/routes.ts'
import { withoutFieldNames } from '../format.ts'
import { type Query, queryString } from '../route.ts'

/** The code of a request that got no response from the node. */
export const NO_RESPONSE = 'NO_RESPONSE'
/** Streams send a heartbeat every 10 s, so a longer silence means that the node has stalled. */
const SILENCE_MAX_MS = 25_000

export class RequestError extends Error {
  readonly status: number
  readonly code: string
  readonly column: number | undefined

  constructor(status: number, { error, code, column }: ApiError) {
    super(
      code === 'INVALID_REQUEST'
        ? withoutFieldNames(error)
        : error.replace(TEXT_ADVICE, 'choose Plain text instead of Expression'),
    )
    this.status = status
    this.code = code
    this.column = column
  }
}

export function requestErrorOf(error: unknown): RequestError {
  if (error instanceof RequestError) return error
  const message = 'The node that serves this page did not respond.'
  return new RequestError(0, { error: message, code: NO_RESPONSE })
}

/** Dispatches `unauthenticated` when the node no longer accepts the session. */
export const clientEvents = new EventTarget()

/** Returns the relative URL and the body of a request. */
export function encode<N extends RouteName>(name: N, request: RequestOf<N>) {
  const { method, path } = ROUTES[name]
  const fields: Record<string, unknown> = { ...(request as object) }
  const filled = path.replace(/\{(\w+)\}/g, (_, field: string) => {
    const value = encodeURIComponent(String(fields[field]))
    delete fields[field]
    return value
  })
  const url = `.${API_PREFIX}${filled}`
  if (method !== 'GET') return { method, url, body: JSON.stringify(fields) }
  return { method, url: `${url}${queryString(fields as Query)}`, body: null }
}

async function send<N extends RouteName>(name: N, request: RequestOf<N>, signal: AbortSignal) {
  const { method, url, body } = encode(name, request)
  const headers = { [REQUEST_HEADER]: '1', ...(body && { 'content-type': 'application/json' }) }
  const response = await fetch(url, { method, headers, body, signal })
  if (response.ok) return response
  const { status } = response
  if (status === 401 && name !== 'login') clientEvents.dispatchEvent(new Event('unauthenticated'))
  // A proxy in front of a node that is down responds with a page of its own.
  const details: Partial<ApiError> = await response.json().catch(() => ({ code: NO_RESPONSE }))
  const error = details.error ?? `The request failed with HTTP status ${status}.`
  throw new RequestError(status, { ...details, error, code: details.code ?? `HTTP_${status}` })
}

/** Rejects with a RequestError. */
export async function call<N extends RouteName>(
  name: N,
  request: RequestOf<N>,
  signal?: AbortSignal,
): Promise<ResponseOf<N>> {
  const signals = [AbortSignal.timeout(SILENCE_MAX_MS), ...(signal ? [signal] : [])]
  try {
    return await (await send(name, request, AbortSignal.any(signals))).json()
  } catch (error) {
    throw requestErrorOf(error)
  }
}

/** Receives a whole file, which the browser keeps on disk if it is large. Rejects like `call`. */
export async function download(request: RequestOf<'exportRecords'>, signal: AbortSignal) {
  try {
    const response = await send('exportRecords', request, signal)
    return { headers: response.headers, file: await response.blob() }
  } catch (error) {
    throw requestErrorOf(error)
  }
}

export type Handlers<N extends RouteName> = {
  readonly [E in keyof EventsOf<N>]: (data: EventsOf<N>[E]) => void
}

/**
 * Reads server-sent events until the stream ends. Rejects with a RequestError. EventSource is not
 * used, because it hides the body of an error response and restarts a finished search.
 */
export async function stream<N extends RouteName>(
  name: N,
  request: RequestOf<N>,
  handlers: Handlers<N>,
  signal: AbortSignal,
): Promise<void> {
  const silence = new AbortController()
  const watch = () => setTimeout(() => silence.abort(), SILENCE_MAX_MS)
  let timer = watch()
  try {
    const response = await send(name, request, AbortSignal.any([signal, silence.signal]))
    const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
    let pending = ''
    for (let read = await reader.read(); !read.done; read = await reader.read()) {
      clearTimeout(timer)
      timer = watch()
      const messages = (pending + read.value).split('\n\n')
      pending = messages.pop()!
      for (const message of messages) if (!signal.aborted) dispatch(message, handlers)
    }
  } catch (error) {
    throw requestErrorOf(error)
  } finally {
    clearTimeout(timer)
    silence.abort()
  }
}

function dispatch(message: string, handlers: object): void {
  // Lines are split by hand, because `.` in a pattern stops at U+2028, which JSON allows.
  const lines = message.split('\n')
  const field = (name: string) => lines.find((line) => line.startsWith(name))?.slice(name.length)
  const event = field('event:')?.trim()
  const data = field('data:')
  if (event === undefined || data === undefined) return
  if (event === 'failure') throw new RequestError(500, JSON.parse(data))
  const handler = (handlers as Record<string, (data: unknown) => void>)[event]
  handler?.(JSON.parse(data))
}
