/**
 * A worker thread that pings a node continuously, one request at a time, and records the maximum
 * latency. That approximates the node's longest event loop stall. The thread has its own event
 * loop, so the benchmark's other work does not delay it.
 */
import { connect } from 'node:net'
import { workerData } from 'node:worker_threads'

export interface PingerData {
  readonly port: number
  /** One element: the maximum latency in milliseconds. The parent thread reads and resets it. */
  readonly longest: Float64Array
}

/** An ApiVersions v0 request: size, API key, version, correlation id and a null client id. */
const PING = Buffer.from('0000000a0012000000000001ffff', 'hex')

const { port, longest } = workerData as PingerData
const socket = connect({ port, host: '127.0.0.1', noDelay: true })
let sentMs = 0
let rest: Buffer = Buffer.alloc(0)

function ping(): void {
  sentMs = performance.now()
  socket.write(PING)
}

socket.on('connect', ping)
socket.on('data', (chunk: Buffer) => {
  rest = Buffer.concat([rest, chunk])
  if (rest.length < 4 || rest.length < 4 + rest.readInt32BE(0)) return
  rest = Buffer.alloc(0)
  longest[0] = Math.max(longest[0]!, performance.now() - sentMs)
  ping()
})
