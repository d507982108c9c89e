/** Handles and makes calls between nodes. Every such call begins with the same handshake. */
import { RpcError, type RpcIdentity } from '../../base/rpc.ts'
import { ProtocolError } from '../../proto/codecs.ts'
import type { Hello } from '../../proto/generated/messages.ts'
import { helloOf, rejectionOf, type SelfIdentity } from './hello.ts'

interface WithHello {
  readonly hello: Hello | null
}

/** Only `callRoute` creates this type, so the server accepts no handler without the check. */
export type CallRoute = ((request: Buffer, identity?: RpcIdentity) => Promise<Uint8Array>) & {
  readonly checksHello: true
}

/**
 * Decodes the request, rejects a caller that the handshake does not accept with 'denied', and adds
 * this node's hello to the response. `handle` may reject the call with RpcError.
 */
export function callRoute<Request extends WithHello, Response extends Partial<WithHello>>(
  self: SelfIdentity,
  codecs: readonly [{ decode(bytes: Buffer): Request }, { encode(message: Response): Uint8Array }],
  handle: (request: Request, caller: Hello) => NoInfer<Response> | Promise<NoInfer<Response>>,
): CallRoute {
  const route = async (bytes: Buffer, identity?: RpcIdentity) => {
    let request: Request
    try {
      request = codecs[0].decode(bytes)
    } catch (error) {
      throw error instanceof ProtocolError ? new RpcError('denied', error.message) : error
    }
    const { hello } = request
    if (hello === null) {
      throw new RpcError('denied', 'the request has no handshake that identifies the sending node')
    }
    const rejection = rejectionOf(self, hello, { identity })
    if (rejection !== undefined) throw rejection
    const response = await handle(request, hello)
    return codecs[1].encode({ ...response, hello: helloOf(self, hello.nodeId) })
  }
  return Object.assign(route, { checksHello: true as const })
}

/** Runs a call. Returns undefined if the peer fails, or its response cannot be decoded. */
export async function unlessFailed<T>(call: () => Promise<T>): Promise<T | undefined> {
  try {
    return await call()
  } catch (error) {
    if (error instanceof RpcError || error instanceof ProtocolError) return undefined
    throw error
  }
}
