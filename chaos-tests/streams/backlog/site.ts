/** A simulated cluster with the instances of a streams application and a client for its topics. */
import { type Configs, createTopic } from '../../../libraries/client/admin/setup.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import type { LogFields } from '../../../libraries/client/observe/log.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import type { Definition } from '../../../libraries/streams/graph/definition.ts'
import { Run } from '../../../libraries/streams/run/run.ts'
import type { RunOptions } from '../../../libraries/streams/run/run-context.ts'
import { Operated } from '../../sim/scenarios/operated-cluster.ts'
import { SlowProduce } from './slow-produce.ts'

export interface Written {
  readonly key: string
  readonly value: unknown
  readonly timestampMs?: number
  readonly partition?: number
}

const SETTINGS = {
  'group.min.session.timeout.ms': '1000',
  'offsets.topic.replication.factor': '1',
  'transaction.state.log.replication.factor': '1',
  'transaction.state.log.min.isr': '1',
}
const WAIT_LIMIT_MS = 50_000

export class Site {
  readonly all: Operated
  readonly client: Cluster
  readonly running = new Map<string, Run>()
  readonly events: LogFields[] = []
  readonly lines: string[] = []
  /** How long the Produce requests of instances that start from now on take to arrive. */
  produceDelayMs = 0
  /** The memory of their sort buffers, if it is not the default. */
  sortBytes: number | undefined
  /** Whether they drain their repartition topics and close. */
  isDraining = false
  guarantee: RunOptions['guarantee'] = 'exactly-once'
  readonly #producer: Producer

  private constructor(all: Operated) {
    this.all = all
    this.client = all.connect()
    this.#producer = new Producer(this.client)
  }

  /** Runs a scenario in virtual time. A failure includes the application's log. */
  static async play(seed: string, scenario: (site: Site) => Promise<void>): Promise<void> {
    const run = async (all: Operated) => {
      const site = new Site(all)
      try {
        await scenario(site)
        for (const name of site.running.keys()) await site.stop(name)
        await all.ask(site.client.close())
      } catch (error) {
        throw new Error(`${String(error)}\n${site.lines.join('\n')}`, { cause: error })
      }
    }
    await Operated.play(seed, run, { nodes: 1, voterIds: [1], settingsOf: () => SETTINGS })
  }

  async create(topic: string, partitions: number, configs: Configs = {}): Promise<void> {
    await this.all.ask(createTopic(this.client, topic, partitions, configs))
  }

  async send(topic: string, records: readonly Written[]): Promise<void> {
    const encoded = records.map(({ key, value, ...rest }) => {
      const bytes = value === null ? null : Buffer.from(JSON.stringify(value))
      return { ...rest, key: Buffer.from(key), value: bytes }
    })
    await this.#producer.send(topic, encoded)
  }

  write(topic: string, records: readonly Written[]): Promise<void> {
    return this.all.ask(this.send(topic, records))
  }

  /** Reads committed records until there are `count`, or until a timeout, and a little longer. */
  async read(topic: string, count: number): Promise<[key: string, value: unknown][]> {
    return (await this.readRecords(topic, count)).map(({ key, value }) => [key, value])
  }

  readRecords(topic: string, count: number): Promise<Required<Omit<Written, 'partition'>>[]> {
    const read = async () => {
      const { clock } = this.client
      const { partitions } = await this.client.refresh(topic)
      const consumer = new Fetcher(this.client, { startAt: 'earliest', isolation: 'committed' })
      await consumer.assign(partitions.map((_, partition) => ({ topic, partition })))
      const found = []
      for (let untilMs = clock.monotonicMs() + WAIT_LIMIT_MS; clock.monotonicMs() < untilMs;) {
        for (const { key, value, timestampMs } of await consumer.poll()) {
          found.push({ key: String(key), value: JSON.parse(String(value)) as unknown, timestampMs })
        }
        if (found.length >= count) untilMs = Math.min(untilMs, clock.monotonicMs() + 1000)
      }
      return found
    }
    return this.all.ask(read())
  }

  /** Starts an instance on the named machine, and waits for its assignment. */
  start(name: string, build: (client: Cluster) => Definition, commitEveryMs = 100): Promise<Run> {
    return this.all.ask(this.launch(name, build, commitEveryMs))
  }

  /** Like `start`, but leaves it to the caller to advance the time. */
  async launch(name: string, build: (client: Cluster) => Definition, commitEveryMs = 100) {
    const { clock, disk, kv, random, ...world } = this.all.cluster.clientWorld(name)
    const network = new SlowProduce(world.network, clock, this.produceDelayMs)
    const { bootstrap } = this.all.cluster
    const cluster = new Cluster(
      { clock, network },
      { bootstrap, clientId: name, timeoutMs: 15_000 },
    )
    const run = new Run(cluster, build(cluster), {
      guarantee: this.guarantee,
      commitEveryMs,
      isDraining: this.isDraining,
      sessionTimeoutMs: 3000,
      log: (line, fields) => {
        this.events.push(fields)
        this.lines.push(`${Math.round(this.all.cluster.nowMs)} ${name}: ${line}`)
      },
      disk: { disk, kv, random, root: '/state', host: name, sortBytes: this.sortBytes },
    })
    this.running.set(name, run)
    run.finished.catch((error: unknown) => this.lines.push(`${name} ended: ${String(error)}`))
    await run.start()
    return run
  }

  async stop(name: string): Promise<void> {
    const run = this.running.get(name)!
    this.running.delete(name)
    await this.all.ask(run.close())
  }

  kill(name: string): void {
    this.running.delete(name)
    this.all.cluster.sim.host(name).kill()
  }

  runFor(durationMs: number): Promise<unknown> {
    return this.all.cluster.sim.runFor(durationMs)
  }
}
