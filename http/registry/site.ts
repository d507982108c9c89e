/**
 * Serves the REST API of the schema registry. It has its own address, because its clients do not
 * send the header that protects the HTTP API from other sites.
 */
import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Logger } from '../../base/logger.ts'
import { MEDIA_TYPE, RegistryError, type Transport } from '../../libraries/schemas/rest-types.ts'
import { hasAtMost } from '../server/body-shape.ts'
import { HttpError, invalidRequest } from '../server/errors.ts'
import type { Caller } from '../server/gatekeeper.ts'
import { BODY_BYTES_MAX, expectNoBody, readBody } from '../server/requests.ts'
import { sendDocument, sendError } from '../server/responses.ts'
import type { Site } from '../server/server.ts'
import { type Exchange, Limits, serveExchange } from '../server/serving.ts'

/** Everything that needs a running node. */
export interface RegistryApi {
  /** Throws HttpError. */
  admit(request: IncomingMessage): Promise<Pick<Caller, 'account' | 'user'>>
  transportFor(caller: Pick<Caller, 'account' | 'user'>, signal: AbortSignal): Transport
  countResponse(status: number): void
}

const JSON_TYPES = /^application\/(json|octet-stream|vnd\.schemaregistry(\.v1)?\+json)\s*(;|$)/i
/** A schema is one string, so this bounds only the references and the metadata of a body. */
const BODY_VALUES_MAX = 20_000

const documentOf = (body: unknown) => ({
  type: MEDIA_TYPE,
  pieces: [Buffer.isBuffer(body) ? body : Buffer.from(JSON.stringify(body))],
})

export class RegistrySite implements Site {
  readonly #logger: Logger
  readonly #limits = new Limits()
  #api: RegistryApi | undefined

  constructor(logger: Logger) {
    this.#logger = logger
  }

  attach(api: RegistryApi): void {
    this.#api = api
  }

  /** Rejects all further requests. */
  close(): void {
    this.#api = undefined
  }

  scopeOf(): undefined {
    return undefined
  }

  reject(response: ServerResponse, error: HttpError, headers = {}): void {
    const body = { error_code: error.status, message: error.message }
    this.#api?.countResponse(error.status)
    sendError(response, error, headers, documentOf(body))
  }

  serve(request: IncomingMessage, response: ServerResponse, claim: Exchange['claim']) {
    return serveExchange({ request, response, claim }, this.#logger, this, (one) =>
      this.#dispatch(one),
    )
  }

  async #dispatch(exchange: Exchange): Promise<void> {
    const { request, response, controller } = exchange
    const { method = 'GET', url: path = '/' } = request
    const api = this.#api
    if (api === undefined)
      throw new HttpError(503, 'BROKER_NOT_AVAILABLE', 'The node is not running')
    const caller = await api.admit(request)
    const limits = this.#limits
    limits.admit(exchange, caller.account)
    const transport = api.transportFor(caller, controller.signal)
    const hasBody = method === 'POST' || method === 'PUT'
    if (method === 'GET') expectNoBody(request)
    try {
      const result = await (hasBody
        ? limits.run(caller.account, async () =>
            transport({ method, path, body: await bodyOf(request) }),
          )
        : transport({ method, path }))
      const document = documentOf(result)
      if (method === 'GET') limits.hold(exchange, caller.account, document.pieces[0]!.length)
      api.countResponse(200)
      sendDocument(response, 200, document)
    } catch (error) {
      if (!(error instanceof RegistryError)) throw error
      const body = { error_code: error.code, message: error.message }
      api.countResponse(error.status)
      sendDocument(response, error.status, documentOf(body))
    }
  }
}

async function bodyOf(request: IncomingMessage): Promise<unknown> {
  if (!JSON_TYPES.test(request.headers['content-type'] ?? MEDIA_TYPE)) {
    throw new HttpError(415, 'INVALID_REQUEST', `The Content-Type must be ${MEDIA_TYPE}`)
  }
  const bytes = await readBody(request, BODY_BYTES_MAX)
  if (!hasAtMost(bytes, BODY_VALUES_MAX)) throw invalidRequest('The body has too many values')
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes) || '{}')
  } catch {
    throw invalidRequest('The body is not valid JSON in UTF-8')
  }
}
