/** Writes responses: documents, errors, server-sent events and downloads. */
import type { ServerResponse } from 'node:http'
import { REQUEST_HEADER } from '../api/common.ts'
import { HttpError } from './errors.ts'
import type { Document, Download } from './handlers.ts'

type Headers = Readonly<Record<string, string>>

const COMMON_HEADERS = {
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
}

export const JSON_TYPE = 'application/json; charset=utf-8'

export const EVENT_STREAM_HEADERS = {
  'content-type': 'text/event-stream; charset=utf-8',
  // Tells nginx not to buffer the stream.
  'x-accel-buffering': 'no',
}

export const eventText = (event: string, data: unknown): string =>
  `event: ${event}\ndata: ${JSON.stringify(data)}\n\n`

export const jsonDocument = (value: unknown, indent = 0): Document => ({
  type: JSON_TYPE,
  pieces: [Buffer.from(`${JSON.stringify(value, null, indent)}\n`)],
})

export function sendDocument(
  response: ServerResponse,
  status: number,
  { type, pieces }: Document,
  headers: Headers = {},
): void {
  if (response.destroyed) return
  response.writeHead(status, {
    ...COMMON_HEADERS,
    'content-type': type,
    'content-length': pieces.reduce((sum, piece) => sum + piece.length, 0),
    ...headers,
  })
  for (const piece of pieces) response.write(piece)
  response.end()
}

/** Reports an error in whichever way the part of the response that was already sent allows. */
export function sendError(
  response: ServerResponse,
  error: HttpError,
  headers: Headers = {},
  document = jsonDocument(error.body),
): void {
  if (response.destroyed || response.writableEnded) return
  if (response.headersSent) {
    const isEventStream =
      response.getHeader('content-type') === EVENT_STREAM_HEADERS['content-type']
    // Any other interrupted body must not look complete.
    if (isEventStream) response.end(eventText('failure', error.body))
    else response.destroy()
    return
  }
  const { req: request } = response
  const { retryAfterSeconds } = error.details
  // A Basic challenge would make the browser cover the console with its own login dialog.
  const isConsole =
    REQUEST_HEADER in request.headers || request.headers['sec-fetch-site'] === 'same-origin'
  const challenge = isConsole ? 'Bearer realm="odradek"' : 'Basic realm="odradek", charset="UTF-8"'
  sendDocument(response, error.status, document, {
    ...(error.status === 401 && { 'www-authenticate': challenge }),
    ...(retryAfterSeconds !== undefined && { 'retry-after': String(retryAfterSeconds) }),
    ...(!request.complete && { connection: 'close' }),
    ...error.headers,
    ...headers,
  })
}

/**
 * A response that is written in pieces. Its headers are sent with the first write, so that an
 * earlier failure can still get its own status code.
 */
export class StreamedResponse implements Download {
  readonly #response: ServerResponse
  readonly #check: () => void
  #headers: Headers
  /** The part of the announced length that has not been written yet. */
  #leftBytes: number | undefined

  /** `check` runs before each write, and throws if the client must get no more. */
  constructor(response: ServerResponse, headers: Headers, check: () => void) {
    this.#response = response
    this.#headers = headers
    this.#check = check
  }

  announce(sizeBytes: number, headers: Headers = {}): void {
    this.#headers = { ...this.#headers, ...headers, 'content-length': String(sizeBytes) }
    this.#leftBytes = sizeBytes
  }

  /**
   * Resolves when the socket can take more or has closed. This backpressure bounds the buffer, and
   * the server's idle timeout disconnects a client that has stopped reading.
   */
  async write(piece: string | Buffer): Promise<void> {
    const response = this.#response
    this.#check()
    if (response.destroyed || response.writableEnded) return
    if (this.#leftBytes !== undefined) {
      this.#leftBytes -= Buffer.byteLength(piece)
      if (this.#leftBytes < 0) throw changed()
    }
    this.#start()
    if (response.write(piece)) return
    const { socket } = response.req
    await new Promise<void>((resolve) => {
      const proceed = () => {
        response.off('drain', proceed)
        socket.off('close', proceed)
        resolve()
      }
      response.on('drain', proceed)
      socket.on('close', proceed)
    })
  }

  end(): void {
    if ((this.#leftBytes ?? 0) !== 0) throw changed()
    this.#start()
    this.#response.end()
  }

  #start(): void {
    if (this.#response.headersSent) return
    for (const [name, value] of Object.entries({ ...COMMON_HEADERS, ...this.#headers })) {
      this.#response.setHeader(name, value)
    }
    this.#response.writeHead(200)
  }
}

const changed = () =>
  new HttpError(409, 'RECORDS_CHANGED', 'Records were deleted while they were read; try again')
