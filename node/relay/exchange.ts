/**
 * Passes one Kafka request to this node's server through an in-memory connection, so that it takes
 * the same path as a client's: authorization, quotas, the audit log and the metrics.
 */
import type { Clock } from '../../base/clock.ts'
import type { Connection, ConnectionHandler } from '../../base/network.ts'
import { RpcError } from '../../base/rpc.ts'
import type { Subject } from '../../base/security/authorizer.ts'
import { SIZE_BYTES } from '../../base/wire/frame.ts'
import type { KafkaServer } from '../../kafka/server/listener.ts'

/** The listener name under which these connections appear in metrics. */
export const RELAY_LISTENER = 'HTTP'
/** Longer than the timeout of any relayed request. */
const TIMEOUT_MS = 15_000
const NO_BYTES: Buffer = Buffer.alloc(0)

interface ExchangeDeps {
  readonly clock: Clock
  readonly server: Pick<KafkaServer, 'acceptAuthenticated'>
}

/** Returns the response frame with its size. Rejects with RpcError if the connection is closed. */
export function exchange(deps: ExchangeDeps, user: Subject, frame: Buffer): Promise<Buffer> {
  const { clock, server } = deps
  let settle: { resolve(response: Buffer): void; reject(error: Error): void } | undefined
  const result = new Promise<Buffer>((resolve, reject) => {
    settle = { resolve, reject }
  })
  let response = NO_BYTES
  let receivedBytes = 0
  const close = () => {
    if (settle === undefined) return
    timer.cancel()
    clock.soon(() => handler.onClose(undefined))
    if (receivedBytes > 0 && receivedBytes === response.length) settle.resolve(response)
    else settle.reject(new RpcError('unavailable', 'the Kafka server closed the connection'))
    // V8 keeps the former members of a long-lived Set, such as the server's connections, until a
    // full garbage collection. The response must not stay with them.
    settle = undefined
    response = NO_BYTES
  }
  const timer = clock.after(TIMEOUT_MS, close)
  const connection: Connection = {
    remote: `${user.host} (HTTP)`,
    remoteAddress: user.host,
    // Bypass the connection creation rate limits, which would otherwise count every relayed
    // request as a new connection.
    wasPending: true,
    write(buffers) {
      if (settle === undefined) return
      for (const buffer of buffers) {
        // The server always writes a response's size together with its header.
        if (receivedBytes === 0) response = Buffer.allocUnsafe(frameBytes(buffer))
        response.set(buffer, receivedBytes)
        receivedBytes += buffer.length
      }
      if (receivedBytes === response.length) close()
    },
    queuedBytes: () => 0,
    pause() {},
    resume() {},
    end: close,
    destroy: close,
  }
  const handler: ConnectionHandler = server.acceptAuthenticated(
    RELAY_LISTENER,
    user.principal,
    connection,
  )
  if (settle !== undefined) handler.onBytes(frame, 0, frame.length)
  return result
}

const frameBytes = (head: Uint8Array): number =>
  SIZE_BYTES + new DataView(head.buffer, head.byteOffset).getInt32(0)
