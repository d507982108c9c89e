/** Writes the responses of the cluster-wide API: JSON, server-sent events and downloads. */
import type { ServerResponse } from 'node:http'

const COMMON_HEADERS = {
  'cache-control': 'no-store',
  'x-content-type-options': 'nosniff',
  'content-security-policy': "default-src 'none'; frame-ancestors 'none'",
}

export const EVENT_STREAM_HEADERS = {
  'content-type': 'text/event-stream; charset=utf-8',
  // Tells nginx not to buffer the stream.
  'x-accel-buffering': 'no',
}

export const eventText = (event: string, data: unknown): string =>
  `event: ${event}\ndata: ${JSON.stringify(data)}\n\n`

/** Returns the size of the body. */
export function sendJson(
  response: ServerResponse,
  status: number,
  value: unknown,
  headers: Readonly<Record<string, string>> = {},
): number {
  const body = Buffer.from(`${JSON.stringify(value)}\n`)
  response.writeHead(status, {
    ...COMMON_HEADERS,
    'content-type': 'application/json; charset=utf-8',
    'content-length': body.length,
    ...headers,
  })
  response.end(body)
  return body.length
}

/**
 * A response of unknown length. Its headers are sent with the first write, so that an earlier
 * failure can still get its own status code.
 */
export class StreamedResponse {
  readonly #response: ServerResponse
  readonly #headers: Readonly<Record<string, string>>

  constructor(response: ServerResponse, headers: Readonly<Record<string, string>>) {
    this.#response = response
    this.#headers = headers
  }

  /**
   * Resolves when the socket can take more or has closed. This backpressure bounds the buffer, and
   * the server's idle timeout disconnects a client that has stopped reading.
   */
  write(text: string): Promise<void> {
    const response = this.#response
    if (response.destroyed || response.writableEnded) return Promise.resolve()
    this.#start()
    if (response.write(text)) return Promise.resolve()
    return new Promise((resolve) => {
      const proceed = () => {
        response.off('drain', proceed).off('close', proceed)
        resolve()
      }
      response.on('drain', proceed).on('close', proceed)
    })
  }

  end(): void {
    this.#start()
    this.#response.end()
  }

  #start(): void {
    if (this.#response.headersSent) return
    this.#response.writeHead(200, { ...COMMON_HEADERS, ...this.#headers })
  }
}
