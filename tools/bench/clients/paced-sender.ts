/**
 * Sends Produce requests at a fixed rate over raw sockets, one connection per port, and records the
 * latency and outcome of each. There are no retries: even a retriable error counts as a failure.
 */
import { connect, type Socket } from 'node:net'
import { produceError, produceFrame } from '../../rig/frames.ts'

const PERIOD_MS = 5

/** A partition, and the port of the node that leads it. */
export interface PacedTarget {
  readonly port: number
  readonly topic: string
  readonly partition: number
}

interface BrokerSocket {
  readonly socket: Socket
  readonly sentAtMs: number[]
  rest: Buffer
}

export class PacedSender {
  /** The latency of each request, in milliseconds. */
  latencies: number[] = []
  failed = 0
  readonly #brokers = new Map<number, BrokerSocket>()
  readonly #timer: NodeJS.Timeout
  #next = 0

  /** Starts sending `batch` to the targets round-robin, with acks=all. */
  constructor(targets: readonly PacedTarget[], batch: Buffer) {
    const frames = targets.map(({ topic, partition }) => produceFrame(topic, partition, batch, -1))
    for (const { port } of targets) {
      if (!this.#brokers.has(port)) this.#brokers.set(port, this.#open(port))
    }
    let dueMs = performance.now()
    this.#timer = setInterval(() => {
      for (; dueMs <= performance.now(); dueMs += PERIOD_MS) {
        const at = this.#next++ % targets.length
        const broker = this.#brokers.get(targets[at]!.port)!
        broker.sentAtMs.push(performance.now())
        broker.socket.write(frames[at]!)
      }
    }, PERIOD_MS)
  }

  #open(port: number): BrokerSocket {
    const socket = connect({ port, host: '127.0.0.1', noDelay: true })
    const broker: BrokerSocket = { socket, sentAtMs: [], rest: Buffer.alloc(0) }
    socket.on('error', () => {})
    socket.on('data', (chunk: Buffer) => this.#receive(broker, chunk))
    socket.on('close', () => {
      this.failed += broker.sentAtMs.length
    })
    return broker
  }

  #receive(broker: BrokerSocket, chunk: Buffer): void {
    let bytes = broker.rest.length === 0 ? chunk : Buffer.concat([broker.rest, chunk])
    while (bytes.length >= 4 && bytes.length >= 4 + bytes.readInt32BE(0)) {
      this.latencies.push(performance.now() - broker.sentAtMs.shift()!)
      if (produceError(bytes, 4).error !== 0) this.failed++
      bytes = bytes.subarray(4 + bytes.readInt32BE(0))
    }
    broker.rest = bytes
  }

  /** Returns the latencies recorded since the previous call. */
  take(): number[] {
    const taken = this.latencies
    this.latencies = []
    return taken
  }

  /** Stops sending and waits for the outstanding responses. */
  async stop(withinMs: number): Promise<void> {
    clearInterval(this.#timer)
    const untilMs = performance.now() + withinMs
    const isWaiting = () => this.#brokers.values().some(({ sentAtMs }) => sentAtMs.length > 0)
    while (isWaiting() && performance.now() < untilMs) {
      await new Promise((resolve) => setTimeout(resolve, PERIOD_MS))
    }
    for (const { socket, sentAtMs } of this.#brokers.values()) {
      this.failed += sentAtMs.length
      sentAtMs.length = 0
      socket.destroy()
    }
  }
}

export function quantile(values: readonly number[], fraction: number): number {
  const sorted = [...values].sort((a, b) => a - b)
  return sorted[Math.min(sorted.length - 1, Math.floor(fraction * sorted.length))] ?? Number.NaN
}
