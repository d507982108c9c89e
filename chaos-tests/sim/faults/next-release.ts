/**
 * Makes a node look like the next release to its peers: it advertises one more protocol version and
 * metadata version, and its messages carry an unknown field.
 */
import type { Rpc, RpcPeer, RpcServer, RpcService, RpcStream } from '../../../base/rpc.ts'
import { firstFrame } from '../../../proto/codecs.ts'
import { REPLICATION_FETCH } from '../../../proto/methods.ts'

/** Field 999, a varint of 1. */
const UNKNOWN_FIELD = Buffer.from([0xb8, 0x3e, 0x01])
const SOFTWARE_VERSION = '0.999.0'

export class NextReleaseRpc implements Rpc {
  readonly #rpc: Rpc

  constructor(rpc: Rpc) {
    this.#rpc = rpc
  }

  serve(options: Parameters<Rpc['serve']>[0], service: RpcService): Promise<RpcServer> {
    return this.#rpc.serve(options, {
      onStream: (method, stream) => service.onStream(method, new NextStream(method, stream)),
      onCall: async (method, request, remote, identity) => {
        return extended(await service.onCall(method, request, remote, identity))
      },
    })
  }

  peer(options: Parameters<Rpc['peer']>[0]): RpcPeer {
    const peer = this.#rpc.peer(options)
    return {
      stream: (method, handler) => new NextStream(method, peer.stream(method, handler)),
      call: (method, request, timeoutMs) => peer.call(method, extended(request), timeoutMs),
      close: () => peer.close(),
    }
  }
}

class NextStream implements RpcStream {
  readonly #method: string
  readonly #stream: RpcStream
  #isGreeted = false

  constructor(method: string, stream: RpcStream) {
    this.#method = method
    this.#stream = stream
  }

  get remote(): string {
    return this.#stream.remote
  }

  get identity(): RpcStream['identity'] {
    return this.#stream.identity
  }

  send(message: Uint8Array): boolean {
    if (!this.#isGreeted) {
      this.#isGreeted = true
      return this.#stream.send(extended(newer(message)))
    }
    // Replicated records use a custom frame format, which cannot carry unknown fields.
    return this.#stream.send(this.#method === REPLICATION_FETCH ? message : extended(message))
  }

  end(): void {
    this.#stream.end()
  }

  cancel(): void {
    this.#stream.cancel()
  }
}

/** Raises the versions in the hello message that opens each stream in both directions. */
function newer(message: Uint8Array): Buffer {
  const { hello } = firstFrame.decode(Buffer.from(message))
  return firstFrame.encode({
    hello: {
      ...hello!,
      softwareVersion: SOFTWARE_VERSION,
      protocolMax: hello!.protocolMax + 1,
      metadataVersionMax: hello!.metadataVersionMax + 1,
    },
  })
}

function extended(message: Uint8Array): Buffer {
  return Buffer.concat([message, UNKNOWN_FIELD])
}
