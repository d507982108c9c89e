/**
 * Sends metrics to an OTLP/HTTP endpoint. Delivery is best effort: metrics are dropped if the queue
 * is full or their request fails, so a slow collector never delays a client.
 */

import type { Clock } from '../../base/clock.ts'
import { isError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { rejectionIn } from './otlp.ts'

const RESPONSE_BYTES_MAX = 1_048_576
const QUEUE_BYTES_MAX = 16 * 1_048_576
const IN_FLIGHT_MAX = 8
const TIMEOUT_MS = 10_000
const WARNING_INTERVAL_MS = 60_000

export interface ExporterDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly fetch: typeof fetch
}

export class OtlpExporter {
  /** The number of pushes by result. The failed and overflowed ones were dropped. */
  readonly counts = { exported: 0, failed: 0, overflowed: 0 }
  readonly #deps: ExporterDeps
  readonly #url: URL
  readonly #headers: Record<string, string> = { 'content-type': 'application/x-protobuf' }
  readonly #queue: Buffer[] = []
  readonly #inFlight = new Map<AbortController, Promise<void>>()
  #queuedBytes = 0
  #warnedMs = Number.NEGATIVE_INFINITY
  #isClosed = false

  /** Credentials in `endpoint` are sent with HTTP basic authentication. */
  constructor(deps: ExporterDeps, endpoint: string) {
    this.#deps = deps
    const url = new URL(endpoint)
    if (url.username !== '' || url.password !== '') {
      const login = Buffer.from(decodeURIComponent(`${url.username}:${url.password}`))
      this.#headers['authorization'] = `Basic ${login.toString('base64')}`
      url.username = ''
      url.password = ''
    }
    if (url.pathname === '/') url.pathname = '/v1/metrics'
    this.#url = url
  }

  /** Each push is its own request, so that one client's invalid metrics do not affect others. */
  add(request: Buffer): void {
    if (this.#isClosed) return
    if (this.#queuedBytes + request.length > QUEUE_BYTES_MAX) {
      this.#drop('overflowed', 'the export queue is full')
      return
    }
    this.#queue.push(request)
    this.#queuedBytes += request.length
    this.#sendNext()
  }

  #sendNext(): void {
    if (this.#isClosed || this.#inFlight.size >= IN_FLIGHT_MAX) return
    const body = this.#queue.shift()
    if (body === undefined) return
    const abort = new AbortController()
    const timer = this.#deps.clock.after(TIMEOUT_MS, () => abort.abort())
    const sending = this.#post(body, abort.signal).finally(() => {
      timer.cancel()
      this.#queuedBytes -= body.length
      this.#inFlight.delete(abort)
      this.#sendNext()
    })
    this.#inFlight.set(abort, sending)
  }

  async #post(body: Buffer, signal: AbortSignal): Promise<void> {
    try {
      const response = await this.#deps.fetch(this.#url, {
        method: 'POST',
        headers: this.#headers,
        body: new Uint8Array(body),
        redirect: 'error',
        signal,
      })
      const start = await startOf(response)
      const reason = response.ok
        ? rejectionIn(start)
        : `the endpoint responded with HTTP ${response.status}`
      if (reason === undefined) this.counts.exported++
      else this.#drop('failed', reason)
    } catch (error) {
      if (this.#isClosed) return
      const cause = isError(error) ? (error.cause ?? error) : error
      this.#drop('failed', signal.aborted ? `no response within ${TIMEOUT_MS} ms` : String(cause))
    }
  }

  #drop(result: 'failed' | 'overflowed', reason: string): void {
    const { clock, logger } = this.#deps
    this.counts[result]++
    if (clock.monotonicMs() - this.#warnedMs < WARNING_INTERVAL_MS) return
    this.#warnedMs = clock.monotonicMs()
    logger.warn('Dropping client metrics that could not be exported', {
      event: 'telemetry.export_failed',
      endpoint: this.#url.origin,
      reason,
      droppedTotal: this.counts.failed + this.counts.overflowed,
    })
  }

  async close(): Promise<void> {
    this.#isClosed = true
    for (const abort of this.#inFlight.keys()) abort.abort()
    await Promise.all(this.#inFlight.values())
  }
}

/** Reads a response's body up to a limit, and discards the rest. */
async function startOf({ body }: Response): Promise<Buffer> {
  const chunks: Uint8Array[] = []
  let sizeBytes = 0
  for await (const chunk of body ?? []) {
    chunks.push(chunk)
    sizeBytes += chunk.length
    if (sizeBytes > RESPONSE_BYTES_MAX) break
  }
  return Buffer.concat(chunks)
}
