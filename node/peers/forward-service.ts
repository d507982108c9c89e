/** The controller's side of request forwarding. Returns the response, or the reason for failure. */
import { messageOf, StorageError } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { Api } from '../../kafka/api/define.ts'
import type { Caller } from '../../kafka/control.ts'
import { decodeRequest, encodeResponse, ForwardError } from '../../kafka/forward.ts'
import type { Controller } from '../../kafka/metadata/controller/controller.ts'
import { type MetadataQuorum, NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import { forwardRequest, forwardResponse, ProtocolError } from '../../proto/codecs.ts'
import type { ForwardRequest, ForwardResponse } from '../../proto/generated/messages.ts'
import { type CallRoute, callRoute } from './call-route.ts'
import type { SelfIdentity } from './hello.ts'

export interface ForwardServiceDeps {
  readonly logger: Logger
  readonly self: SelfIdentity
  readonly quorum: Pick<MetadataQuorum, 'image' | 'leaderId'>
  readonly controller: Pick<Controller, 'ask' | 'api'>
}

type Outcome = Omit<Partial<ForwardResponse>, 'hello' | 'metadataOffset'>

export class ForwardService {
  /** Handles the call of another node. A failure of the request is part of the response. */
  readonly answer: CallRoute
  readonly #deps: ForwardServiceDeps

  constructor(deps: ForwardServiceDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [forwardRequest, forwardResponse], async (request) => {
      const outcome = await this.#handle(request).catch((error) => this.#outcomeOf(error))
      return { ...outcome, metadataOffset: deps.quorum.image.offset }
    })
  }

  async #handle(request: ForwardRequest): Promise<Outcome> {
    const { self, quorum, controller } = this.#deps
    if (quorum.leaderId !== self.nodeId) {
      const sentence = `node ${self.nodeId} is not the controller`
      return { outcome: 'NOT_CONTROLLER', sentence }
    }
    const {
      api,
      version,
      request: message,
    } = decodeRequest(request.request, (key) => controller.api(key))
    if (controller.api(api.key) === undefined) {
      return { outcome: 'FORBIDDEN', sentence: `${api.name} is not a controller API` }
    }
    const response = await controller.ask(api, message as never, callerIn(request, api))
    return { outcome: 'ANSWERED', response: encodeResponse(api, version, response) }
  }

  #outcomeOf(error: unknown): Outcome {
    if (error instanceof NotLeaderError) return { outcome: 'UNKNOWN', sentence: error.message }
    if (error instanceof StorageError) {
      return { outcome: 'FAILED', sentence: error.message, storageCode: error.code }
    }
    const sentence = messageOf(error)
    if (error instanceof Unavailable) {
      return { outcome: 'FAILED', sentence, errorCode: error.errorCode }
    }
    if (error instanceof ProtocolError || error instanceof ForwardError) {
      this.#deps.logger.warn('Failed to decode a forwarded request', {
        event: 'controller.forward_malformed',
        reason: sentence,
      })
      return { outcome: 'FORBIDDEN', sentence }
    }
    this.#deps.logger.error('Failed to handle a forwarded request', {
      event: 'controller.forward_failed',
      error: String(error),
    })
    return { outcome: 'FAILED', sentence }
  }
}

/** Returns undefined if the node sent the request on its own behalf. */
function callerIn({ caller }: ForwardRequest, { key: apiKey }: Api): Caller | undefined {
  if (caller === null) return undefined
  const { clientId, ...others } = caller
  return { ...others, clientId: clientId === '' ? null : clientId, apiKey }
}
