/** A client that sends many large Fetch requests and never reads the responses. */
import type { Connection, ConnectionHandler, Network } from '../../../base/network.ts'
import { requestHeaderCodecs } from '../../../base/wire/header.ts'
import { fetch } from '../../../base/wire/messages/01-fetch.ts'
import { Writer } from '../../../base/wire/writer.ts'

const VERSION = 4
const HEADER_VERSION = 1
const BYTES_MAX = 1024 * 1024
/** The number of requests to send. It exceeds what a node must accept from one connection. */
const REQUESTS = 300
const DEAF: ConnectionHandler = { onBytes() {}, onDrain() {}, onClose() {} }

/** Returns the connection, which the caller must close, or undefined if connecting fails. */
export async function fetchWithoutReading(
  network: Network,
  to: { readonly host: string; readonly port: number },
  places: readonly { readonly topic: string; readonly partition: number }[],
): Promise<Connection | undefined> {
  try {
    const connection = await network.connect({ ...to, timeoutMs: 1000 }, () => DEAF)
    connection.pause()
    connection.write(Array.from({ length: REQUESTS }, (_, index) => frameOf(index, places)))
    return connection
  } catch {
    return undefined
  }
}

function frameOf(correlationId: number, places: Parameters<typeof fetchWithoutReading>[2]): Buffer {
  const writer = new Writer()
  writer.int32(0)
  const header = { requestApiKey: fetch.key, requestApiVersion: VERSION, correlationId }
  requestHeaderCodecs[HEADER_VERSION].write(writer, { ...header, clientId: 'deaf' })
  fetch.requestCodec(VERSION).write(writer, {
    replicaId: -1,
    maxWaitMs: 0,
    minBytes: 0,
    maxBytes: BYTES_MAX,
    isolationLevel: 0,
    topics: places.map(({ topic, partition }) => {
      const one = { partition, fetchOffset: 0, partitionMaxBytes: BYTES_MAX }
      return { topic, partitions: [one] }
    }),
  })
  const frame = writer.finish()
  frame.writeInt32BE(frame.length - 4, 0)
  return frame
}
