/** A proxy for one Kafka listener that counts requests, and can alter requests and API versions. */
import { connect, createServer, type Server, type Socket } from 'node:net'
import { apiVersions } from '../../base/wire/messages/18-api-versions.ts'
import { Writer } from '../../base/wire/writer.ts'

const HOST = '127.0.0.1'

export class KafkaProxy {
  /** The number of requests, by API key. */
  readonly counts = new Map<number, number>()
  /** The newest version that clients are told of, by API key. */
  readonly newestVersions = new Map<number, number>()
  /** May change a request in place. The frame begins with the API key. */
  onRequest: ((apiKey: number, frame: Buffer) => void) | undefined
  readonly #server: Server
  readonly #sockets = new Set<Socket>()

  constructor(port: number, brokerPort: number) {
    this.#server = createServer((client) => this.#join(client, connect(brokerPort, HOST)))
    this.#server.listen(port, HOST)
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy()
    await new Promise((resolve) => this.#server.close(resolve))
  }

  #join(client: Socket, broker: Socket): void {
    /** The versions of the ApiVersions requests, by correlation ID. */
    const asked = new Map<number, number>()
    this.#forward(client, broker, (frame) => {
      const apiKey = frame.readInt16BE(0)
      this.counts.set(apiKey, (this.counts.get(apiKey) ?? 0) + 1)
      if (apiKey === apiVersions.key) asked.set(frame.readInt32BE(4), frame.readInt16BE(2))
      this.onRequest?.(apiKey, frame)
      return frame
    })
    this.#forward(broker, client, (frame) => {
      const version = asked.get(frame.readInt32BE(0))
      return version === undefined ? frame : this.#capped(frame, version)
    })
  }

  #capped(frame: Buffer, version: number): Buffer {
    if (frame.readInt16BE(4) !== 0) return frame
    const codec = apiVersions.responseCodec(version)
    const apiKeys = codec.decode(frame, 4).apiKeys.map((api) => {
      return { ...api, maxVersion: this.newestVersions.get(api.apiKey) ?? api.maxVersion }
    })
    const writer = new Writer()
    writer.int32(frame.readInt32BE(0))
    codec.write(writer, { errorCode: 0, apiKeys })
    return writer.finish()
  }

  #forward(from: Socket, to: Socket, change: (frame: Buffer) => Buffer): void {
    this.#sockets.add(from)
    let received = Buffer.alloc(0)
    from.setNoDelay()
    from.on('data', (bytes: Buffer) => {
      received = Buffer.concat([received, bytes])
      while (received.length >= 4 && received.length >= 4 + received.readInt32BE(0)) {
        const end = 4 + received.readInt32BE(0)
        const frame = change(received.subarray(4, end))
        const size = Buffer.alloc(4)
        size.writeInt32BE(frame.length)
        to.write(Buffer.concat([size, frame]))
        received = received.subarray(end)
      }
    })
    from.on('error', () => from.destroy())
    from.on('close', () => {
      this.#sockets.delete(from)
      to.destroy()
    })
  }
}
