/*
 * What the memory of a node does under requests of all kinds, most of them damaged. Each connection
 * sends one request after the other; one that is not answered soon, or closes the connection, is
 * followed by a new connection.
 */
import { connect } from 'node:net'
import { SimRandom } from '../../base/sim/random.ts'
import { prepareServer } from '../../chaos-tests/cluster/processes.ts'
import { makeTopic } from '../../chaos-tests/cluster/wire.ts'
import { registry } from '../../kafka/api/registry.ts'
import { Fuzzer } from '../../kafka/api/testing/fuzz.ts'
import { peakResidentBytes, residentBytes } from '../harness/measure.ts'
import type { Figures, RowContext } from '../rows.ts'

const REQUESTS = 180_000
const CONNECTIONS = 24
const PER_CONNECTION_MAX = 40
const ANSWER_MS_MAX = 30
/** Of which the requests speak. */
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

  /** Resolves when the connection has ended; rejects when there is no server. */
  #connect(): Promise<void> {
    return new Promise((resolve, reject) => {
      const socket = connect({ port: this.#port, host: '127.0.0.1', noDelay: true })
      const timer = setTimeout(() => socket.destroy(), ANSWER_MS_MAX)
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

export async function anyRequestsRow({ target }: RowContext): Promise<Figures> {
  const server = await prepareServer(target.options)
  try {
    await server.start()
    const { kafka } = server.ports
    for (const name of TOPICS) await makeTopic(kafka, { name, partitions: 4 })
    const before = residentBytes(server.pid)
    const beganMs = performance.now()
    const share = REQUESTS / CONNECTIONS
    const senders = Array.from({ length: CONNECTIONS }, (_, i) => new Sender(kafka, `${i}`, share))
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
