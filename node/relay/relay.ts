/**
 * Carries requests on behalf of a user of the HTTP API to any node, including this one. The
 * receiver applies its own ACLs and quotas to that user's principal and address. It trusts the
 * sender's word for them, as the controller does with forwarded requests.
 */

import { assert } from '../../base/assert.ts'
import { asBuffer } from '../../base/bytes.ts'
import type { Clock } from '../../base/clock.ts'
import { unlessLate } from '../../base/clock.ts'
import { RpcError, type RpcPeer } from '../../base/rpc.ts'
import type { Subject } from '../../base/security/authorizer.ts'
import { relayRequest, relayResponse } from '../../proto/codecs.ts'
import type { RelayRequest } from '../../proto/generated/messages.ts'
import { CLUSTER_RELAY } from '../../proto/methods.ts'
import { type CallRoute, callRoute, unlessFailed } from '../peers/call-route.ts'
import { helloOf, type SelfIdentity } from '../peers/hello.ts'

/** The service whose bodies are a Kafka request frame and its response frame. */
export const KAFKA_SERVICE = 'kafka'

/** Handles a relayed request. It must authorize `user`, and rejects only with RpcError. */
export type RelayService = (user: Subject, body: Buffer) => Promise<Buffer>

export interface RelayDeps {
  readonly self: SelfIdentity
  readonly clock: Clock
  peer(nodeId: number): RpcPeer
}

export interface RelayCall {
  readonly nodeId: number
  readonly user: Subject
  readonly service: string
  readonly body: Buffer
  readonly timeoutMs: number
}

export class Relay {
  /** Handles the call of another node. */
  readonly answer: CallRoute
  readonly #deps: RelayDeps
  readonly #services = new Map<string, RelayService>()

  constructor(deps: RelayDeps) {
    this.#deps = deps
    this.answer = callRoute(deps.self, [relayRequest, relayResponse], (request) =>
      this.#answer(request),
    )
  }

  serve(name: string, service: RelayService): void {
    assert(!this.#services.has(name), 'a service must have only one handler')
    this.#services.set(name, service)
  }

  /** Returns undefined if the node does not respond in time, or its release lacks the service. */
  call({ nodeId, user, service, body, timeoutMs }: RelayCall): Promise<Buffer | undefined> {
    const { self, peer, clock } = this.#deps
    return unlessFailed(async () => {
      if (nodeId === self.nodeId)
        return unlessLate(clock, timeoutMs, this.#handle(service, user, body))
      const request = relayRequest.encode({
        hello: helloOf(self, nodeId),
        principal: user.principal,
        clientHost: user.host,
        service,
        body,
      })
      const response = await peer(nodeId).call(CLUSTER_RELAY, request, timeoutMs)
      return asBuffer(relayResponse.decode(response).body)
    })
  }

  async #answer({ principal, clientHost, service, body }: RelayRequest) {
    return { body: await this.#handle(service, { principal, host: clientHost }, asBuffer(body)) }
  }

  #handle(name: string, user: Subject, body: Buffer): Promise<Buffer> {
    const service = this.#services.get(name)
    if (service === undefined) throw new RpcError('unsupported', `this node does not serve ${name}`)
    return service(user, body)
  }
}
