/**
 * A plain grpc-js stream, the baseline for the replication transport. It sends the same message
 * repeatedly, as fast as backpressure allows, without serialization.
 */
import * as grpc from '@grpc/grpc-js'

const PATH = '/bench.Raw/Stream'
/** The same window as in `proto/rpc.ts`. */
const FLOW_CONTROL_WINDOW_BYTES = 4 * 1024 * 1024

const passThrough = (message: Buffer) => message

/** Returns the port. */
export function rawServer(host: string, message: Buffer): Promise<number> {
  const server = new grpc.Server()
  const definition = {
    stream: {
      path: PATH,
      requestStream: true,
      responseStream: true,
      requestSerialize: passThrough,
      requestDeserialize: passThrough,
      responseSerialize: passThrough,
      responseDeserialize: passThrough,
    },
  }
  server.addService(definition, {
    stream(call: grpc.ServerDuplexStream<Buffer, Buffer>) {
      const send = () => {
        while (call.write(message)) {}
      }
      call.on('drain', send)
      call.on('error', () => {})
      send()
    },
  })
  return new Promise((resolve, reject) => {
    server.bindAsync(`${host}:0`, grpc.ServerCredentials.createInsecure(), (error, port) => {
      if (error === null) resolve(port)
      else reject(error)
    })
  })
}

export function rawClient(host: string, port: number, take: (message: Buffer) => void): void {
  const client = new grpc.Client(`${host}:${port}`, grpc.credentials.createInsecure(), {
    'grpc-node.flow_control_window': FLOW_CONTROL_WINDOW_BYTES,
  })
  client.makeBidiStreamRequest(PATH, passThrough, passThrough).on('data', take)
}
