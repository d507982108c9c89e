/**
 * Cuts off a consumer or a worker that has a backlog. It must have stopped, and aborted its
 * handlers, before another one starts on its records. Also checks that a drain repeats nothing.
 */
import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import {
  type ConsumeOptions,
  type Consumer,
  json,
  string,
  topic,
} from '../../../libraries/client/client.ts'
import { clientOn } from '../../../libraries/client/connected-client.ts'
import { playQueues, SimQueue } from '../share/sim-queue.ts'
import { Operated } from './operated-cluster.ts'

const SEEDS = shortOrLong(1, 2)
const SESSION_MS = 6000
const SETTINGS = {
  'offsets.topic.num.partitions': '1',
  'group.initial.rebalance.delay.ms': '0',
  'group.consumer.heartbeat.interval.ms': '1000',
  'group.consumer.min.heartbeat.interval.ms': '1000',
  'group.consumer.session.timeout.ms': `${SESSION_MS}`,
  'group.consumer.min.session.timeout.ms': `${SESSION_MS}`,
}
const ONE_NODE = { nodes: 1, voterIds: [1], settingsOf: () => SETTINGS }
const PROTOCOLS = {
  consumer: { protocol: 'consumer' },
  classic: { sessionTimeout: SESSION_MS },
} as const
const numbers = topic('numbers', { key: string, value: json<number>() })

/** Members of one group, whose handlers note every overlap on a key. */
class Group {
  readonly problems: string[] = []
  readonly finished: number[] = []
  readonly #all: Operated
  readonly #running = new Map<string | null, { name: string; signal: AbortSignal }[]>()

  constructor(all: Operated) {
    this.#all = all
  }

  async fill(partitions: number, keys: readonly string[]): Promise<void> {
    const client = clientOn(this.#all.connect(), new SimRandom(0))
    await this.#all.ask(client.admin.createTopics([numbers], { partitions }))
    await this.#all.ask(
      client.send(
        numbers,
        keys.map((key, value) => ({ key, value })),
      ),
    )
  }

  async join(name: string, options: Partial<ConsumeOptions>, costMs: (key: string) => number) {
    const cluster = this.#all.connect(name)
    const owned = new Set<number>()
    const consuming = clientOn(cluster, new SimRandom(name)).consume(
      numbers,
      {
        group: 'g',
        ...options,
        onAssigned: async (places) => {
          await delay(cluster.clock, 50)
          for (const { partition } of places) {
            if (owned.has(partition)) this.problems.push(`${name} got ${partition} twice`)
            owned.add(partition)
          }
        },
        onRevoked: (places) => places.map(({ partition }) => owned.delete(partition)),
      },
      async ({ key, value, partition }, { signal }) => {
        if (!owned.has(partition)) this.problems.push(`${name} ran ${value} unannounced`)
        const others = this.#running.get(key)?.filter((one) => !one.signal.aborted) ?? []
        for (const one of others) this.problems.push(`${name} ran ${value} beside ${one.name}`)
        const own = { name, signal }
        this.#running.set(key, [...others, own])
        await delay(cluster.clock, costMs(key!))
        this.#running.set(
          key,
          this.#running.get(key)!.filter((one) => one !== own),
        )
        if (!signal.aborted) this.finished.push(value!)
      },
    )
    return { consumer: await this.#all.ask(consuming), owned }
  }
}

const keysOf = (count: number, keyOf: (at: number) => unknown) =>
  Array.from({ length: count }, (_, at) => `${keyOf(at)}`)

async function takeOver(all: Operated, random: SimRandom, options: Partial<ConsumeOptions>) {
  const { sim } = all.cluster
  const group = new Group(all)
  await group.fill(
    2,
    keysOf(1000, (at) => at % 10),
  )
  const costMs = () => 100 + random.below(900)
  const all4 = { ...options, concurrency: random.pick([1, 4]) }
  const a = await group.join('a', all4, costMs)
  await sim.runFor(1000)
  assert.equal(a.consumer.health().status, 'running')
  // The cut can fall into any phase of the rebalance.
  const joined = group.join('b', all4, costMs)
  void delay(all.cluster.clientWorld('a').clock, random.below(2500)).then(() =>
    sim.links.cut('a', 'n1'),
  )
  const b = await joined
  await all.until('b has taken over', () => b.owned.size === 2)
  await sim.runFor(5000)
  assert.deepEqual([a.owned.size, a.consumer.assignment], [0, []])
  assert.equal(a.consumer.health().status, 'disconnected')
  sim.links.healAll()
  await all.until('they share', () => a.owned.size === 1 && a.consumer.health().isReady)
  assert.deepEqual(group.problems, [])
}

async function outlastOutage(all: Operated, options: Partial<ConsumeOptions>) {
  const group = new Group(all)
  await group.fill(
    1,
    keysOf(100, (at) => at % 10),
  )
  await group.join('a', options, () => 200)
  await all.cluster.sim.runFor(1000)
  all.kill(1)
  await all.cluster.sim.runFor(SESSION_MS)
  const { length } = group.finished
  await all.cluster.sim.runFor(SESSION_MS)
  assert.equal(group.finished.length, length)
  await all.start(1)
  await all.until('all are handled', () => group.finished.includes(99))
  assert.deepEqual([group.finished, group.problems], [[...Array(100).keys()], []])
}

async function drain(all: Operated, random: SimRandom) {
  const group = new Group(all)
  const [hotPart, hotMs] = [random.pick([0.2, 0.5, 0.9]), random.pick([300, 300, 2000])]
  const otherMs = random.pick([5, hotMs])
  const keys = keysOf(2000, (at) => (random.unit() < hotPart ? 'hot' : at))
  await group.fill(random.pick([1, 6]), keys)
  const options = { concurrency: random.pick([10, 64]) }
  // The handler may have been quick until shortly before.
  const slowFromMs = all.cluster.nowMs + random.pick([0, 1500])
  const costMs = (key: string) =>
    all.cluster.nowMs < slowFromMs ? 20 : key === 'hot' ? hotMs : otherMs
  const { consumer } = await group.join('a', options, costMs)
  await all.cluster.sim.runFor(random.below(8000))
  const startMs = all.cluster.nowMs
  await all.ask(consumer.close())
  assert.ok(all.cluster.nowMs - startMs < 20 * hotMs, `${all.cluster.nowMs - startMs} ms`)
  await group.join('b', options, () => 0)
  await all.until('all are handled', () => new Set(group.finished).size === keys.length)
  assert.deepEqual([group.finished.length, group.problems], [keys.length, []])
}

const CALLERS = ['onAssigned', 'both callbacks', 'onRevoked', 'handler'] as const
const CHANGES = ['join', 'close', 'cut'] as const

/** A program awaits a query and then uses its controls, while it is losing its partitions. */
async function controlLate(
  all: Operated,
  random: SimRandom,
  options: Partial<ConsumeOptions>,
  caller: (typeof CALLERS)[number],
  change: (typeof CHANGES)[number],
) {
  const { sim } = all.cluster
  const group = `${caller} ${change}`
  const name = group.replaceAll(' ', '-')
  const cluster = all.connect(name)
  const errors: unknown[] = []
  // Code that comes from KafkaJS does not await a seek. Each caller is tried both ways.
  const isAwaited = (options.protocol === 'consumer') === (caller === 'handler')
  let [started, ended] = [0, 0]
  const control = async (places: readonly { partition: number }[]) => {
    started++
    await delay(cluster.clock, (change === 'cut' ? 2 * SESSION_MS : 3000) + random.below(1000))
    for (const { partition } of places) {
      consumer.resume(numbers, partition)
      consumer.pause(numbers, partition)
      const offset = random.pick([3, 3n, '3'])
      const sought = consumer.seek(numbers, partition, offset).catch((error) => errors.push(error))
      if (isAwaited) await sought
    }
    ended++
  }
  const callbacks = {
    onAssigned: { onAssigned: control },
    'both callbacks': { onAssigned: control, onRevoked() {} },
    onRevoked: { onRevoked: control },
    handler: {},
  }[caller]
  const client = clientOn(cluster, new SimRandom(name))
  const consumer: Consumer = await all.ask(
    client.consume(numbers, { group, concurrency: 2, ...options, ...callbacks }, (record) => {
      return caller === 'handler' && control([record])
    }),
  )
  await sim.runFor(500)
  const other = clientOn(all.connect(), new SimRandom(group))
  if (change === 'join') await all.ask(other.consume(numbers, { group, ...options }, () => {}))
  if (change === 'cut') sim.links.cut(name, 'n1')
  if (change !== 'close') await sim.runFor(SESSION_MS + 1000)
  sim.links.healAll()
  await all.ask(consumer.close())
  await all.until('the calls have ended', () => started > 0 && started === ended)
  await consumer.done
  assert.deepEqual(errors, [], group)
  // Without onRevoked, the last commit does not wait for onAssigned.
  if (change === 'close' && caller !== 'onAssigned') {
    const committed = await all.ask(client.admin.listGroupOffsets(group))
    assert.ok(
      committed.some(({ offset }) => offset === 3),
      group,
    )
  }
  await sim.runFor(1)
  await assert.rejects(consumer.seek(numbers, 0, 0), { code: 'conflict' })
  await all.ask(Promise.all([client.close(), other.close()]))
}

describe('chaos-tests/sim: ownership', () => {
  for (const [protocol, options] of Object.entries(PROTOCOLS)) {
    for (const seed of seeds(SEEDS, 1)) {
      it(`stops a ${protocol} member that is cut off, with seed ${seed}`, () =>
        Operated.play(`${seed}`, (all) => takeOver(all, new SimRandom(seed), options), ONE_NODE))

      it(`lets a ${protocol} member seek until onRevoked, with seed ${seed}`, () =>
        Operated.play(
          `${seed}`,
          async (all) => {
            await new Group(all).fill(
              2,
              keysOf(30, (at) => at),
            )
            const random = new SimRandom(seed)
            for (const caller of CALLERS) {
              for (const change of CHANGES) {
                // The signal of a handler tells it that its partition is lost.
                if (caller === 'handler' && change === 'cut') continue
                await controlLate(all, random, options, caller, change)
              }
            }
          },
          ONE_NODE,
        ))
    }
    it(`resumes a ${protocol} member after an outage, without repeating a record`, () =>
      Operated.play('outage', (all) => outlastOutage(all, options), ONE_NODE))
  }

  for (const seed of seeds(2 * SEEDS, 1)) {
    it(`closes in time despite a hot key, and repeats nothing, with seed ${seed}`, () =>
      Operated.play(`${seed}`, (all) => drain(all, new SimRandom(seed)), ONE_NODE))
  }

  it('does not repeat a record whose handler has ignored its signal through an outage', () =>
    Operated.play(
      'ignored',
      async (all) => {
        await new Group(all).fill(1, ['a', 'b'])
        const cluster = all.connect()
        const seen: unknown[] = []
        const handle = ({ value }: { value: unknown }) =>
          delay(cluster.clock, 2 * SESSION_MS).then(() => seen.push(value))
        await all.ask(clientOn(cluster, new SimRandom(1)).consume(numbers, { group: 'g' }, handle))
        await all.cluster.sim.runFor(1000)
        all.kill(1)
        await all.cluster.sim.runFor(3 * SESSION_MS)
        await all.start(1)
        await all.until('both are handled', () => seen.includes(1))
        assert.deepEqual(seen, [0, 1])
      },
      ONE_NODE,
    ))

  it('commits during a drain that a stuck key prolongs, and reports what will be repeated', () =>
    Operated.play(
      'stuck',
      async (all) => {
        await new Group(all).fill(1, ['slow', 'stuck', 'quick'])
        const cluster = all.connect()
        const events: string[] = []
        const log = (_: string, { event }: { event: string }) => void events.push(event)
        const client = clientOn(cluster, new SimRandom(1), { log })
        const costsMs = [5000, 1e9, 0]
        const consumer = await all.ask(
          client.consume(numbers, { group: 'g', concurrency: 3 }, ({ value }) =>
            delay(cluster.clock, costsMs[value!]!),
          ),
        )
        await all.cluster.sim.runFor(2000)
        const closed = consumer.close()
        await all.cluster.sim.runFor(8000)
        const [committed] = await all.ask(client.admin.listGroupOffsets('g'))
        assert.equal(committed?.offset, 1)
        await all.ask(closed)
        assert.ok(events.includes('client.records_repeated'))
      },
      // The commit cannot list the record that has finished.
      {
        ...ONE_NODE,
        settingsOf: () => ({ ...ONE_NODE.settingsOf(), 'offset.metadata.max.bytes': '0' }),
      },
    ))

  it('is not ready while onAssigned hangs', () =>
    Operated.play(
      'hang',
      async (all) => {
        await new Group(all).fill(1, ['key'])
        const options = { group: 'g', onAssigned: () => new Promise(() => {}) }
        const client = clientOn(all.connect(), new SimRandom(1))
        const consumer = await all.ask(client.consume(numbers, options, () => {}))
        await all.cluster.sim.runFor(10_000)
        assert.equal(consumer.health().status, 'stalled')
      },
      ONE_NODE,
    ))

  it('aborts the job of a worker that is cut off before another worker starts it', () =>
    playQueues('cut', async (all) => {
      const jobs = await SimQueue.open(all)
      await all.ask(jobs.add('job'))
      const signals: AbortSignal[] = []
      let overlaps = 0
      const handler = (_: string, { signal }: { signal: AbortSignal }) => {
        overlaps += signals.filter(({ aborted }) => !aborted).length
        signals.push(signal)
        return new Promise(() => {})
      }
      await jobs.work({ backoff: 0 }, handler, 'a')
      await all.until('the job runs', () => signals.length === 1)
      await jobs.work({ backoff: 0 }, handler, 'b')
      all.cluster.sim.links.cut('a', 'n1')
      await all.until('the job runs again', () => signals.length === 2)
      assert.equal(overlaps, 0)
    }))
})
