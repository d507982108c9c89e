/**
 * Runs `odradek/client` while nodes are killed, and while consumers restart or are cut off for
 * longer than their session. One group handles keys concurrently, and must skip no record and keep
 * each key's order. Another copies the topic in transactions, and must do so exactly once.
 */
import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import {
  type Client,
  type Consumer,
  json,
  string,
  topic,
} from '../../../libraries/client/client.ts'
import { clientOn } from '../../../libraries/client/connected-client.ts'
import { Operated } from './operated-cluster.ts'

const NODES = [1, 2, 3]
const MEMBERS = [0, 1, 2]
const KEYS = 10
const FAULTS = 8
const SESSION_MS = 6000
const SETTINGS = {
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
  'group.consumer.heartbeat.interval.ms': '1000',
  'group.consumer.min.heartbeat.interval.ms': '1000',
  'group.consumer.session.timeout.ms': `${SESSION_MS}`,
  'group.consumer.min.session.timeout.ms': `${SESSION_MS}`,
}
const numbers = topic('numbers', { key: string, value: json<number>() })
const copies = topic('copies', { key: string, value: json<number>() })

class Scenario {
  readonly #all: Operated
  readonly #random: SimRandom
  readonly #groupOptions: { protocol: 'consumer' } | { sessionTimeout: number }
  readonly #members: Client[] = []
  readonly #handled = new Set<number>()
  readonly #problems: unknown[] = []
  #sent = 0
  #isOver = false

  constructor(all: Operated, seed: string, protocol: 'classic' | 'consumer') {
    this.#all = all
    this.#random = new SimRandom(seed)
    this.#groupOptions = protocol === 'consumer' ? { protocol } : { sessionTimeout: SESSION_MS }
  }

  async run(): Promise<void> {
    const all = this.#all
    const client = this.#connect('producer')
    await all.ask(client.admin.createTopics([numbers, copies], { partitions: 4 }))
    const producing = this.#produce(client)
    for (const at of MEMBERS) await all.ask(this.#startMember(at))
    for (let fault = 0; fault < FAULTS; fault++) await this.#injectFault()
    this.#isOver = true
    await all.ask(producing)
    await all.until('every record is handled', () => this.#handled.size === this.#sent)
    let copied: number[] = []
    for (let waits = 0; copied.length < this.#sent && waits < 60; waits++) {
      await all.cluster.sim.runFor(1000)
      copied = await all.ask(readAll(client))
    }
    assert.deepEqual(this.#problems, [])
    for (let key = 0; key < KEYS; key++) {
      const ofKey = (value: number) => value % KEYS === key
      assert.deepEqual(copied.filter(ofKey), [...Array(this.#sent).keys()].filter(ofKey))
    }
    await all.ask(Promise.all([client, ...this.#members].map((one) => one.close())))
  }

  #connect(name: string): Client {
    return clientOn(this.#all.connect(name), this.#random, { bufferBytes: 1e6 })
  }

  #sleep(name: string, delayMs: number): Promise<void> {
    return delay(this.#all.cluster.clientWorld(name).clock, delayMs)
  }

  async #produce(client: Client): Promise<void> {
    const sends = []
    while (!this.#isOver) {
      const value = this.#sent++
      sends.push(client.send(numbers, { key: `${value % KEYS}`, value }))
      await this.#sleep('producer', this.#random.below(200))
    }
    await Promise.all(sends)
  }

  async #startMember(at: number): Promise<void> {
    const name = `member-${at}`
    const client = this.#connect(name)
    this.#members[at] = client
    const options = { ...this.#groupOptions, group: 'handlers', concurrency: 4 }
    const consumer = await client.consume(numbers, options, async ({ value }) => {
      const previous = value! - KEYS
      if (previous >= 0 && !this.#handled.has(previous)) this.#problems.push(`${value} overtook`)
      await this.#sleep(name, this.#random.below(400))
      this.#handled.add(value!)
    })
    consumer.done.catch((error) => this.#problems.push(error))
    await this.#startCopier(client, name)
  }

  /** A transaction that times out fences its producer, so the copier starts again. */
  async #startCopier(client: Client, name: string): Promise<void> {
    const { transaction } = client.transactional(name, { timeout: '5s' })
    const options = { ...this.#groupOptions, group: 'copiers', concurrency: 2 }
    const consumer: Consumer = await client.consumeBatches(numbers, options, (batch) =>
      transaction(async (tx) => {
        await tx.send(
          copies,
          batch.records.map(({ key, value }) => ({ key, value })),
        )
        await this.#sleep(name, this.#random.below(300))
        await tx.commitOffsets(batch)
      }),
    )
    consumer.done
      .catch(() => this.#startCopier(client, name))
      .catch((error) => {
        if (error.name !== 'UserError') this.#problems.push(error)
      })
  }

  async #injectFault(): Promise<void> {
    const { sim } = this.#all.cluster
    const random = this.#random
    const [node, member] = [random.pick(NODES), random.pick(MEMBERS)]
    const kind = random.pick(['kill', 'restart', 'cut'])
    if (kind === 'kill') {
      this.#all.kill(node)
      await sim.runFor(random.below(3000))
      await this.#all.start(node)
    } else if (kind === 'restart') {
      await this.#all.ask(this.#members[member]!.close())
      await this.#all.ask(this.#startMember(member))
    } else {
      for (const id of NODES) sim.links.cut(`member-${member}`, `n${id}`)
      await sim.runFor(random.below(2 * SESSION_MS))
      sim.links.healAll()
    }
    await sim.runFor(random.below(3000))
  }
}

async function readAll(client: Client): Promise<number[]> {
  const values = []
  for await (const { value } of client.read(copies, { until: 'latest' })) values.push(value!)
  return values
}

describe('chaos-tests/sim: odradek/client', function () {
  this.timeout('5m')
  for (const run of seeds(3, 1)) {
    for (const protocol of ['consumer', 'classic'] as const) {
      const seed = `public-client-${protocol}-${run}`
      it(`skips, reorders and copies twice nothing, with seed ${seed}`, () =>
        Operated.play(seed, (all) => new Scenario(all, seed, protocol).run(), {
          nodes: 3,
          settingsOf: () => SETTINGS,
        }))
    }
  }
})
