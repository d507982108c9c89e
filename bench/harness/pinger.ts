/*
 * A thread that asks a node again and again, one request in flight, and keeps the longest wait: how
 * long the loop of the node was held. It has a loop of its own, which nothing else holds.
 */
import { connect } from 'node:net'
import { workerData } from 'node:worker_threads'

export interface PingerData {
  readonly port: number
  /** One number, in milliseconds; whoever started the thread reads it, and sets it back to 0. */
  readonly longest: Float64Array
}

/** ApiVersions 0: answered from memory at once. Size, key, version, correlation id, no client id. */
const ASK = Buffer.from('0000000a0012000000000001ffff', 'hex')

const { port, longest } = workerData as PingerData
const socket = connect({ port, host: '127.0.0.1', noDelay: true })
let sentMs = 0
let rest: Buffer = Buffer.alloc(0)

function ask(): void {
  sentMs = performance.now()
  socket.write(ASK)
}

socket.on('connect', ask)
socket.on('data', (chunk: Buffer) => {
  rest = Buffer.concat([rest, chunk])
  if (rest.length < 4 || rest.length < 4 + rest.readInt32BE(0)) return
  rest = Buffer.alloc(0)
  longest[0] = Math.max(longest[0]!, performance.now() - sentMs)
  ask()
})
