/*
 * An application of streams with much state on disk: it is killed, and started again at once. What
 * counts is the time from its share in the group to the first result, and the memory that it takes.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { prepareServer } from '../../chaos-tests/cluster/processes.ts'
import { createTopics } from '../../chaos-tests/cluster/wire.ts'
import { Cluster } from '../../kafka/client/cluster.ts'
import { Consumer } from '../../kafka/client/consumer.ts'
import { Producer } from '../../kafka/client/producer.ts'
import { peakResidentBytes } from '../harness/measure.ts'
import type { Figures, RowContext } from '../rows.ts'

const PROGRAM = fileURLToPath(new URL('streams-program.js', import.meta.url))
const PARTITIONS = 4
const RECORDS_AT_ONCE = 20_000
const GIVE_UP_MS = 600_000

export async function streamsStateRow({ target }: RowContext, keys: number): Promise<Figures> {
  const server = await prepareServer(target.options)
  const state = join(server.directory, 'state')
  let client: StateClient | undefined
  let program: ChildProcess | undefined
  try {
    await server.start()
    const topics = ['visits', 'answers'].map((name) => ({ name, partitions: PARTITIONS }))
    await createTopics(server.ports.kafka, topics)
    client = new StateClient(server.bootstrap)
    program = start(server.bootstrap, state)
    const beganMs = performance.now()
    for (let from = 0; from < keys; from += RECORDS_AT_ONCE) await client.visit(from)
    // One of each partition, behind all others.
    await client.answers()
    const filledMs = performance.now() - beganMs
    const filledBytes = memoryOf(program)
    program.kill('SIGKILL')
    await once(program, 'exit')
    program = start(server.bootstrap, state)
    const hasShare = shareOf(program)
    const answered = client.answers()
    await hasShare
    const noticedMs = performance.now()
    await answered
    return {
      'keys/s': keys / (filledMs / 1000),
      'first result s': (performance.now() - noticedMs) / 1000,
      'peak MB': peakResidentBytes(program.pid!) / 1e6,
      'filled MB': filledBytes / 1e6,
    }
  } finally {
    program?.kill('SIGKILL')
    await client?.close()
    await server.remove()
    rmSync(state, { recursive: true, force: true })
  }
}

function start(brokers: string, state: string): ChildProcess {
  return spawn(process.execPath, [PROGRAM, brokers, state], { stdio: ['ignore', 'ignore', 'pipe'] })
}

/** Resolves when the group has given it its partitions. */
async function shareOf(program: ChildProcess): Promise<void> {
  for await (const line of createInterface(program.stderr!)) if (/ reads /.test(line)) return
  throw new Error('the program has ended')
}

/** Its own, without the files that the system shows it as memory. */
function memoryOf(program: ChildProcess): number {
  const status = readFileSync(`/proc/${program.pid}/status`, 'latin1')
  return Number(/RssAnon:\s+(\d+) kB/.exec(status)?.[1]) * 1024
}

class StateClient {
  readonly #cluster: Cluster
  readonly #producer: Producer
  #told = 0

  constructor(bootstrap: string) {
    const deps = { network: realNetwork, clock: realClock }
    const options = { bootstrap: [bootstrap], clientId: 'bench', timeoutMs: 30_000 }
    this.#cluster = new Cluster(deps, options)
    this.#producer = new Producer(this.#cluster)
  }

  /** Each key once. */
  async visit(from: number): Promise<void> {
    const records = Array.from({ length: RECORDS_AT_ONCE }, (_, at) => {
      return { key: Buffer.from(`visitor-${from + at}`), value: Buffer.from('') }
    })
    await this.#producer.send('visits', records)
  }

  /** Asks each partition, and waits for all answers. */
  async answers(): Promise<void> {
    const value = Buffer.from('tell')
    const records = Array.from({ length: PARTITIONS }, (_, partition) => {
      return { key: Buffer.from(`visitor-${partition}`), value, partition }
    })
    const consumer = new Consumer(this.#cluster, {
      startAt: 'earliest',
      isolation: 'committed',
      maxWaitMs: 20,
    })
    await consumer.assign(records.map(({ partition }) => ({ topic: 'answers', partition })))
    await this.#producer.send('visits', records)
    this.#told += PARTITIONS
    const untilMs = performance.now() + GIVE_UP_MS
    for (let count = 0; count < this.#told; count += (await consumer.poll()).length) {
      if (performance.now() > untilMs) throw new Error(`${count} of ${this.#told} answers`)
    }
  }

  close(): Promise<void> {
    return this.#cluster.close()
  }
}
