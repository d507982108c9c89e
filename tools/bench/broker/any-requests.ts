/**
 * Measures a node's memory growth under fuzzed requests for all APIs, most of them malformed. Each
 * connection sends one request at a time. The client reconnects when a response is late or the node
 * closes the connection.
 */
import { connect } from 'node:net'
import { SimRandom } from '../../../base/sim/random.ts'
import { registry } from '../../../kafka/api/registry.ts'
import { Fuzzer } from '../../../kafka/api/testing/fuzz.ts'
import { prepareServer } from '../../rig/processes.ts'
import { makeTopic } from '../../rig/wire.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { peakResidentBytes, residentBytes } from '../harness/measure.ts'

const REQUESTS = 180_000
const CONNECTIONS = 24
const PER_CONNECTION_MAX = 40
const RESPONSE_TIMEOUT_MS = 30
/** The topic names that the fuzzer puts in its requests. */
const TOPICS = ['a', 'topic-1', 'group']

class Sender {
  readonly #fuzzer: Fuzzer
  readonly #port: number
  #left: number

  constructor(port: number, seed: string, requests: number) {
    this.#port = port
    this.#fuzzer = new Fuzzer(new SimRandom(seed), registry)
    this.#left = requests
  }

  async run(): Promise<void> {
    while (this.#left > 0) await this.#connect()
  }

  /** Resolves when the connection closes. Rejects if the server is unreachable. */
  #connect(): Promise<void> {
    return new Promise((resolve, reject) => {
      const socket = connect({ port: this.#port, host: '127.0.0.1', noDelay: true })
      const timer = setTimeout(() => socket.destroy(), RESPONSE_TIMEOUT_MS)
      let count = 0
      const send = () => {
        if (this.#left === 0 || count === PER_CONNECTION_MAX) {
          socket.destroy()
          return
        }
        this.#left--
        count++
        socket.write(this.#fuzzer.next().frame)
        timer.refresh()
      }
      socket.on('connect', send)
      socket.on('data', send)
      socket.on('error', (error) => {
        if (count === 0) reject(error)
      })
      socket.on('close', () => {
        clearTimeout(timer)
        resolve()
      })
    })
  }
}

export async function anyRequestsBenchmark({ target }: BenchmarkContext): Promise<Results> {
  const server = await prepareServer(target.options)
  try {
    await server.start()
    const { kafka } = server.ports
    for (const name of TOPICS) await makeTopic(kafka, { name, partitions: 4 })
    const before = residentBytes(server.pid)
    const beganMs = performance.now()
    const perConnection = REQUESTS / CONNECTIONS
    const senders = Array.from(
      { length: CONNECTIONS },
      (_, i) => new Sender(kafka, `${i}`, perConnection),
    )
    await Promise.all(senders.map((sender) => sender.run()))
    return {
      'requests/s': REQUESTS / ((performance.now() - beganMs) / 1000),
      'before MB': before / 1e6,
      'growth MB': (residentBytes(server.pid) - before) / 1e6,
      'peak MB': peakResidentBytes(server.pid) / 1e6,
    }
  } finally {
    await server.remove()
  }
}
