/**
 * Passes one Kafka request to this node's server through an in-memory connection, so that it takes
 * the same path as a client's: authorization, quotas, the audit log and the metrics.
 */
import type { Clock } from '../../base/clock.ts'
import type { Connection, ConnectionHandler } from '../../base/network.ts'
import { RpcError } from '../../base/rpc.ts'
import type { KafkaServer } from '../../kafka/server/listener.ts'
import type { Subject } from '../../security/authorizer.ts'
import { SIZE_BYTES } from '../../wire/frame.ts'

/** The listener name under which these connections appear in metrics. */
const LISTENER = 'HTTP'
/** Longer than the timeout of any relayed request. */
const TIMEOUT_MS = 15_000

interface ExchangeDeps {
  readonly clock: Clock
  readonly server: Pick<KafkaServer, 'acceptAuthenticated'>
}

/** Returns the response frame with its size. Rejects with RpcError if the connection is closed. */
export function exchange(deps: ExchangeDeps, user: Subject, frame: Buffer): Promise<Buffer> {
  const { clock, server } = deps
  return new Promise((resolve, reject) => {
    let response = Buffer.alloc(0)
    let receivedBytes = 0
    let isClosed = false
    const close = () => {
      if (isClosed) return
      isClosed = true
      timer.cancel()
      clock.soon(() => handler.onClose(undefined))
      if (receivedBytes > 0 && receivedBytes === response.length) resolve(response)
      else reject(new RpcError('unavailable', 'the Kafka server closed the connection'))
    }
    const timer = clock.after(TIMEOUT_MS, close)
    const connection: Connection = {
      remote: `${user.host} (HTTP)`,
      remoteAddress: user.host,
      localPort: 0,
      // Bypass the connection creation rate limits, which would otherwise count every relayed
      // request as a new connection.
      wasPending: true,
      write(buffers) {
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
      LISTENER,
      user.principal,
      connection,
    )
    if (!isClosed) handler.onBytes(frame, 0, frame.length)
  })
}

const frameBytes = (head: Uint8Array): number =>
  SIZE_BYTES + new DataView(head.buffer, head.byteOffset).getInt32(0)
