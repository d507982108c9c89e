/** Measures how much CPU time a streams application needs to fill a large state on disk. */
import { type ChildProcess, spawn } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { partitionForKey } from '../../../libraries/client/partitioner.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { prepareServer, type ServerOptions } from '../../rig/processes.ts'
import { createTopics } from '../../rig/wire.ts'
import { cpuSeconds } from '../harness/measure.ts'

const PARTITIONS = 4
const RECORDS_PER_SEND = 20_000
const WAIT_LIMIT_MS = 600_000

/** Returns the CPU time that a build of `streams-program.ts` needs to start and fill its state. */
export async function fillCpuSeconds(path: string, keys: number): Promise<number> {
  await using setup = await prepare({ peer: 'odradek' }, path)
  const program = setup.start()
  await setup.client.fill(keys)
  return cpuSeconds(program.pid!)
}

/** Starts a server with the topics. Disposing of the result also ends the programs. */
async function prepare(options: ServerOptions, path: string) {
  const server = await prepareServer(options)
  const state = join(server.directory, 'state')
  const client = new StateClient(server.bootstrap)
  const programs: ChildProcess[] = []
  const start = (): ChildProcess => {
    const program = spawn(process.execPath, [path, server.bootstrap, state], {
      stdio: ['ignore', 'ignore', 'ignore'],
    })
    programs.push(program)
    return program
  }
  const dispose = async () => {
    for (const program of programs) program.kill('SIGKILL')
    await client.close()
    await server.remove()
    rmSync(state, { recursive: true, force: true })
  }
  try {
    await server.start()
    const topics = ['visits', 'answers'].map((name) => ({ name, partitions: PARTITIONS }))
    await createTopics(server.ports.kafka, topics)
  } catch (error) {
    await dispose()
    throw error
  }
  return { client, start, [Symbol.asyncDispose]: dispose }
}

class StateClient {
  readonly #cluster: Cluster
  readonly #producer: Producer
  #queryCount = 0

  constructor(bootstrap: string) {
    const deps = { network: realNetwork, clock: realClock }
    const options = { bootstrap: [bootstrap], clientId: 'bench', timeoutMs: 30_000 }
    this.#cluster = new Cluster(deps, options)
    this.#producer = new Producer(this.#cluster)
  }

  /** Sends one record for each key, and waits until all are processed. */
  async fill(keys: number): Promise<void> {
    for (let from = 0; from < keys; from += RECORDS_PER_SEND) await this.#visit(from)
    // A reply from each partition shows that all earlier records were processed.
    await this.queryAll()
  }

  /** Sends one record for each of the next keys. */
  async #visit(from: number): Promise<void> {
    const records = Array.from({ length: RECORDS_PER_SEND }, (_, at) => {
      return { key: Buffer.from(`visitor-${from + at}`), value: Buffer.from('') }
    })
    await this.#producer.send('visits', records)
  }

  /** Sends a query to each partition and waits for all replies. */
  async queryAll(): Promise<void> {
    const value = Buffer.from('tell')
    const keys = Array.from({ length: 100 }, (_, at) => Buffer.from(`visitor-${at}`))
    const records = Array.from({ length: PARTITIONS }, (_, partition) => {
      const key = keys.find((one) => partitionForKey(one, PARTITIONS) === partition)!
      return { key, value, partition }
    })
    const consumer = new Fetcher(this.#cluster, {
      startAt: 'earliest',
      isolation: 'committed',
      maxWaitMs: 20,
    })
    await consumer.assign(records.map(({ partition }) => ({ topic: 'answers', partition })))
    await this.#producer.send('visits', records)
    this.#queryCount += PARTITIONS
    const untilMs = performance.now() + WAIT_LIMIT_MS
    for (let count = 0; count < this.#queryCount; count += (await consumer.poll()).length) {
      if (performance.now() > untilMs)
        throw new Error(`timed out after ${count} of ${this.#queryCount} replies`)
    }
  }

  close(): Promise<void> {
    return this.#cluster.close()
  }
}
