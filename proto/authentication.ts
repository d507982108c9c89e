/**
 * Authenticates every inbound RPC, before its request is read. TLS proves only that a trusted CA
 * signed the peer's certificate, and the same CA may sign the certificates of clients and of other
 * clusters. The certificate must therefore also name a node of this cluster.
 */
import * as grpc from '@grpc/grpc-js'
import type { LinkCause, RpcIdentity } from '../base/rpc.ts'
import { identityIn, rejectionReason } from './certificates.ts'
import type { Endpoints } from './listener.ts'

export interface AuthenticationDeps {
  /** Returns this node's identity, or undefined if it has no certificate. */
  own(): RpcIdentity | undefined
  /** Whether a node that has a certificate also accepts plaintext connections. */
  readonly allowsPlaintext: boolean
  onAccepted(endpoints: Endpoints): void
  onRejected(rejection: { address: string; subject: string; method: string; reason: string }): void
}

export const CAUSE_TRAILER = 'odradek-link-cause'

export function trailersOf(cause: LinkCause): grpc.Metadata {
  return grpc.Metadata.fromHttp2Headers({ [CAUSE_TRAILER]: cause })
}

export function authenticator(deps: AuthenticationDeps): grpc.ServerInterceptor {
  return ({ path }, call) => {
    const own = deps.own()
    const certificate = call.getAuthContext().sslPeerCertificate
    const endpoints = call.getConnectionInfo()
    const isExempt = own === undefined || (deps.allowsPlaintext && certificate === undefined)
    const reason = isExempt
      ? undefined
      : rejectionReason(own, identityIn(certificate?.subjectaltname))
    if (reason === undefined) {
      deps.onAccepted(endpoints)
      // grpc-js needs only the interface, and a wrapper would add work to every message.
      return call as grpc.ServerInterceptingCall
    }
    const subject = String(certificate?.subject?.CN ?? '')
    deps.onRejected({ address: endpoints.remoteAddress ?? '', subject, method: path, reason })
    const status = {
      code: grpc.status.PERMISSION_DENIED,
      details: reason,
      metadata: trailersOf('tls'),
    }
    return new grpc.ServerInterceptingCall(call, {
      start: (next) => next({ onReceiveMetadata: () => call.sendStatus(status) }),
    })
  }
}
