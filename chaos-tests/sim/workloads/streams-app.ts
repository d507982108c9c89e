/** A streams application that counts records per key while its instances start and stop. */
import assert from 'node:assert/strict'
import type { SimRandom } from '../../../base/sim/random.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { partitionForKey } from '../../../libraries/client/partitioner.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { app, json, string, topic } from '../../../libraries/streams/app.ts'
import { Run } from '../../../libraries/streams/run/run.ts'
import { Operated } from '../scenarios/operated-cluster.ts'

export const PARTITIONS = 6
export const SESSION_MS = 3000
const COMMIT_EVERY_MS = 20
const SEND_EVERY_MS = 40
/** Timeout for the test's own producer and consumer. */
const WAIT_LIMIT_MS = 400_000

interface Result {
  readonly count: number
  /** When the record was sent. */
  readonly sentMs: number
  /** The instance that produced this result. */
  readonly by: string
}

interface Seen extends Result {
  readonly key: string
  readonly atMs: number
}

export const numbers = topic('numbers', { key: string, value: json<number>() })
const totals = topic('totals', { key: string, value: json<Result>() })

/** One key for each partition. */
const KEYS = Array.from({ length: PARTITIONS }, (_, partition) => {
  for (let i = 0; ; i++) {
    if (partitionForKey(Buffer.from(`key-${i}`), PARTITIONS) === partition) return `key-${i}`
  }
})

const counting = (by: string) =>
  app('shop', (t) => {
    t.each('count', numbers, { state: json<number>() }, (sentMs, { key, state, send }) => {
      const count = (state.get() ?? 0) + 1
      state.set(count)
      send(totals, key, { count, sentMs, by })
    })
  })

export class Shop {
  readonly lines: string[] = []
  readonly seen: Seen[] = []
  readonly running = new Map<string, Run>()
  readonly #all: Operated
  readonly #client: Cluster
  readonly #sendEveryMs: number
  #started = 0
  #sent = 0
  #isOver = false
  /** True once the last send has completed and is included in `#sent`. */
  #isAllSent = false
  #work: Promise<unknown> = Promise.resolve()

  constructor(all: Operated, sendEveryMs = SEND_EVERY_MS) {
    this.#sendEveryMs = sendEveryMs
    this.#all = all
    this.#client = all.connect()
  }

  get nowMs(): number {
    return this.#all.cluster.nowMs
  }

  /** Creates the topics. With `isFed`, also starts producing input and consuming results. */
  async open(isFed: boolean): Promise<void> {
    const topics = ['numbers', 'totals'].map((name) => {
      const rest = {
        replicationFactor: this.#all.cluster.nodes.length,
        assignments: [],
        configs: [],
      }
      return { name, numPartitions: PARTITIONS, ...rest }
    })
    const request = { topics, timeoutMs: 5000, validateOnly: false }
    await this.#all.ask(this.#client.request(undefined, createTopics, request))
    if (isFed) this.#work = Promise.all([this.#send(), this.#read()])
  }

  async close(): Promise<void> {
    this.#isOver = true
    await this.#all.ask(this.#work)
    for (const name of this.running.keys()) await this.stop(name)
    await this.#all.ask(this.#client.close())
  }

  /** Starts an instance on the named machine, or a new one, and waits for its assignment. */
  async start(name = `shop-${++this.#started}`, definition = counting(name)): Promise<string> {
    const { clock, network, disk, kv, random } = this.#all.cluster.clientWorld(name)
    const { bootstrap } = this.#all.cluster
    const cluster = new Cluster(
      { clock, network },
      { bootstrap, clientId: name, timeoutMs: 15_000 },
    )
    const run = new Run(cluster, definition, {
      guarantee: 'exactly-once',
      commitEveryMs: COMMIT_EVERY_MS,
      sessionTimeoutMs: SESSION_MS,
      log: (line, { event }) =>
        this.lines.push(`${Math.round(this.nowMs)} ${name}: ${event} ${line}`),
      disk: { disk, kv, random, root: '/state', host: name },
    })
    this.running.set(name, run)
    run.finished.catch((error: unknown) => this.lines.push(`${name} ended: ${String(error)}`))
    await this.#all.ask(run.start())
    return name
  }

  async stop(name: string): Promise<void> {
    const run = this.running.get(name)!
    this.running.delete(name)
    await this.#all.ask(run.close())
  }

  kill(name: string): void {
    this.running.delete(name)
    this.#all.cluster.sim.host(name).kill()
  }

  /** Returns the instance that produced the latest result for each key. */
  owners(): Map<string, string> {
    return new Map(this.seen.map(({ key, by }) => [key, by]))
  }

  /** Asserts that each record was counted exactly once, in order. */
  check(): void {
    for (const key of KEYS) {
      const counts = this.seen.filter((one) => one.key === key).map(({ count }) => count)
      const expected = Array.from({ length: this.#sent }, (_, i) => i + 1)
      assert.deepEqual(counts, expected, key)
    }
  }

  async #send(): Promise<void> {
    const producer = new Producer(this.#client, { deliveryTimeoutMs: WAIT_LIMIT_MS })
    while (!this.#isOver) {
      const value = Buffer.from(String(Math.round(this.nowMs)))
      const records = KEYS.map((key) => ({ key: Buffer.from(key), value }))
      await producer.send('numbers', records)
      this.#sent++
      await this.#client.pause(this.#sendEveryMs)
    }
    this.#isAllSent = true
  }

  async #read(): Promise<void> {
    const options = {
      startAt: 'earliest',
      isolation: 'committed',
      maxWaitMs: this.#sendEveryMs / 4,
    } as const
    const consumer = new Fetcher(this.#client, { ...options, retryTimeoutMs: WAIT_LIMIT_MS })
    await consumer.assign(KEYS.map((_, partition) => ({ topic: 'totals', partition })))
    while (!this.#isAllSent || this.seen.length < this.#sent * KEYS.length) {
      for (const { key, value } of await consumer.poll()) {
        this.seen.push({ key: String(key), ...JSON.parse(String(value)), atMs: this.nowMs })
      }
    }
  }
}

export interface PlayOptions {
  readonly seed: string
  /** Default: 1. */
  readonly nodes?: number
  /** Uses constant latencies, for tests that measure durations. */
  readonly isEven?: boolean
  /** Whether to produce input and consume results continuously. Default: true. */
  readonly isFed?: boolean
}

/** Runs a scenario, then checks that each record was counted exactly once, in order. */
export async function play(
  options: PlayOptions,
  scenario: (shop: Shop, all: Operated, random: SimRandom) => Promise<void>,
): Promise<void> {
  const { seed, nodes = 1, isEven = false, isFed = true } = options
  const copies = String(nodes)
  const settings = {
    'group.min.session.timeout.ms': '1000',
    'offsets.topic.replication.factor': copies,
    'transaction.state.log.replication.factor': copies,
    'transaction.state.log.min.isr': '1',
  }
  const run = async (all: Operated) => {
    const shop = new Shop(all)
    try {
      await shop.open(isFed)
      await scenario(shop, all, all.cluster.sim.random.split('streams'))
      await shop.close()
      if (isFed) shop.check()
    } catch (error) {
      throw new Error(`${String(error)}\n${shop.lines.join('\n')}`, { cause: error })
    }
  }
  const voterIds = Array.from({ length: nodes }, (_, i) => i + 1)
  const cluster = { nodes, voterIds, isEven, settingsOf: () => settings }
  await Operated.play(`streams ${seed}`, run, cluster)
}

const IDS = [1, 2, 3]
const STEPS = 10

/** Randomly starts, stops and kills application instances, and kills and restarts nodes. */
export async function playAtRandom(seed: number): Promise<void> {
  await play({ seed: `${seed}`, nodes: IDS.length }, async (shop, all, random) => {
    await shop.start()
    for (let step = 0; step < STEPS; step++) {
      const name = random.pick([...shop.running.keys()])
      const node = random.pick(IDS)
      const act = random.pick(['start', 'start', 'stop', 'kill', 'kill', 'node'] as const)
      if (act === 'start') await shop.start()
      if (act === 'stop') await shop.stop(name)
      if (act === 'kill') shop.kill(name)
      if (act === 'node') all.kill(node)
      if (shop.running.size === 0) await shop.start()
      await all.cluster.sim.runFor(random.between(1, 1500))
      if (act === 'node') await all.start(node)
    }
  })
}

const SLOW_US = 50_000

/** Injects faults into the state stores: full disks, I/O errors, lost keys and power loss. */
export async function playWithBadDisks(seed: number): Promise<void> {
  await play({ seed: `disks ${seed}` }, async (shop, all, random) => {
    for (let i = 0; i < 2; i++) await shop.start()
    for (let step = 0; step < STEPS; step++) {
      await all.cluster.sim.runFor(random.between(1, 1000))
      const name = random.pick([...shop.running.keys()])
      const host = all.cluster.sim.host(name)
      // Slow the store down, so that the next commit is in flight when a write fails.
      const { scheduler } = all.cluster.sim
      host.kv.tell = (settle) => scheduler.after(random.below(SLOW_US), 'slow disk', settle)
      const act = random.pick(['full', 'broken', 'power', 'harm'] as const)
      if (act === 'full') host.kv.fault = (call) => (call === 'write' ? 'ENOSPC' : undefined)
      if (act === 'broken') host.kv.fault = () => (random.chance(0.1) ? 'EIO' : undefined)
      if (act === 'full' || act === 'broken') {
        await all.cluster.sim.runFor(random.between(1, 1000))
        host.kv.fault = () => undefined
        continue
      }
      const stores = host.kv.openDirectories()
      shop.running.delete(name)
      if (act === 'power') host.powerLoss()
      else host.kill()
      if (act === 'harm') for (const store of stores) host.kv.lose(store, 0.5)
      await shop.start(name)
    }
  })
}
