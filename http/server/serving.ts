/** What requests at any address share: their lifetime, their errors and their users' limits. */
import type { IncomingMessage, ServerResponse } from 'node:http'
import { stackOf } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { HttpError, httpErrorOf } from './errors.ts'
import { FairShares, Lanes } from './fair-shares.ts'
import { pathOf } from './requests.ts'

const MIB = 1024 * 1024
/** Streams count as requests. The total leaves some connections for probes and logins. */
const REQUESTS = { unit: 'requests in progress', total: 224, perAccount: 128 }
const STREAMS = { unit: 'open streams', total: 128, perAccount: 32 }
const UNSENT = { unit: 'bytes of unread responses', total: 64 * MIB, perAccount: 32 * MIB }
/** How many handlers other than streams run concurrently for one account. */
const HANDLERS_PER_ACCOUNT_MAX = 8
/** One reason for all requests, because creating an error takes longer than a small request. */
const ENDED = new DOMException('The request has ended', 'AbortError')

export interface Exchange {
  readonly request: IncomingMessage
  readonly response: ServerResponse
  /** Aborted when the request ends, however it ends. */
  readonly controller: AbortController
  /** Protects the connection from eviction, and returns a function that ends the protection. */
  claim(): () => void
}

/** Runs `dispatch`, and has the site report its failure. Never rejects. */
export async function serveExchange(
  { request, response, claim }: Omit<Exchange, 'controller'>,
  logger: Logger,
  site: { reject(response: ServerResponse, error: HttpError): void },
  dispatch: (exchange: Exchange) => Promise<void>,
): Promise<void> {
  const controller = new AbortController()
  // A pipelined response that is still queued gets no `close` event of its own.
  const onClose = () => controller.abort(ENDED)
  request.socket.setMaxListeners(0).once('close', onClose)
  response.once('close', () => {
    request.socket.off('close', onClose)
    onClose()
  })
  try {
    await dispatch({ request, response, controller, claim })
  } catch (thrown) {
    const { signal } = controller
    const error = explain(signal.aborted ? signal.reason : thrown, request, logger)
    if (error !== undefined) site.reject(response, error)
  }
}

/** Returns undefined if the client has disconnected. */
function explain(error: unknown, request: IncomingMessage, logger: Logger): HttpError | undefined {
  const known = httpErrorOf(error)
  if (known !== undefined) return known
  if (error instanceof Error && error.name === 'AbortError') return undefined
  logger.error('HTTP request failed', {
    event: 'http.request_failed',
    // The query is left out, because a filter may quote the contents of records.
    path: pathOf(request),
    error: stackOf(error),
  })
  const message = 'Internal error; see the log of this node for details'
  return new HttpError(500, 'UNKNOWN_SERVER_ERROR', message)
}

/** Ends a request with an error. */
export function abortExchange({ controller, response }: Exchange, reason: Error): void {
  controller.abort(reason)
  // A client that has stopped reading would otherwise keep its response in memory.
  if (response.writableLength > 0) response.destroy()
}

/** The limits of each account. What a request takes is released when it ends. */
export class Limits {
  readonly #requests = new FairShares(REQUESTS)
  readonly #streams = new FairShares(STREAMS)
  readonly #unsent = new FairShares(UNSENT)
  readonly #handlers = new Lanes(HANDLERS_PER_ACCOUNT_MAX)

  admit(exchange: Exchange, account: string): void {
    take(this.#requests, exchange, account, 1)
    untilEnd(exchange, exchange.claim())
  }

  openStream(exchange: Exchange, account: string): void {
    take(this.#streams, exchange, account, 1)
  }

  /** Counts a response that stays in memory until the client has read it. */
  hold(exchange: Exchange, account: string, sizeBytes: number): void {
    take(this.#unsent, exchange, account, sizeBytes)
  }

  run<T>(account: string, handler: () => Promise<T>): Promise<T> {
    return this.#handlers.run(account, handler)
  }
}

function take(shares: FairShares, exchange: Exchange, account: string, amount: number): void {
  exchange.controller.signal.throwIfAborted()
  untilEnd(
    exchange,
    shares.take(account, (reason) => abortExchange(exchange, reason), amount),
  )
}

function untilEnd({ controller: { signal } }: Exchange, release: () => void): void {
  if (signal.aborted) release()
  else signal.addEventListener('abort', release, { once: true })
}
