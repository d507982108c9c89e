/**
 * Runs a streams application while its instances join, leave and are killed, and while nodes fail.
 * Each record must be counted exactly once and in order, and partitions that do not change owner
 * must hardly be delayed.
 */
import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { createPartitions } from '../../../base/wire/messages/37-create-partitions.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { app } from '../../../libraries/streams/app.ts'
import {
  numbers,
  PARTITIONS,
  play,
  playAtRandom,
  playWithBadDisks,
  SESSION_MS,
} from '../workloads/streams-app.ts'

/** Maximum extra latency, compared with a period without rebalances. */
const UNMOVED_MS_MAX = 100
const MOVED_MS_MAX = 500
const OUTAGE_MS = 130_000

/** The highest record latency on partitions that kept their owner, and on those that moved. */
interface Waits {
  readonly unmoved: number
  readonly moved: number
}

/** Closes an instance, or adds one, while a key has a backlog. No call may be repeated. */
function handOver(seed: number): Promise<void> {
  return play({ seed: `hot key ${seed}`, isFed: false }, async (shop, all, random) => {
    // The slowest calls that a drain waits for take just under three seconds.
    const [hotPart, hotMs] = [random.pick([0.2, 0.5, 0.9]), [1000, 2950, 300, 2950][seed % 4]!]
    const otherMs = random.pick([5, 300])
    const records = Array.from({ length: 1000 }, (_, at) => ({
      key: Buffer.from(random.chance(hotPart) ? 'hot' : `${at}`),
      value: Buffer.from(`${at}`),
    }))
    await all.withClient((client) => new Producer(client).send('numbers', records))
    const begun: number[] = []
    let isSlow = true
    const start = (name: string) => {
      const { clock } = all.cluster.clientWorld(name)
      const calling = app('calling', (t) => {
        t.each('call', numbers, {}, async (at, { key }) => {
          begun.push(at)
          if (isSlow) await delay(clock, key === 'hot' ? hotMs : otherMs)
        })
      })
      return shop.start(name, calling)
    }
    await start('a')
    await all.cluster.sim.runFor(random.between(500, 5000))
    if (seed % 2 === 0) await start('b')
    await all.cluster.sim.runFor(random.below(15_000))
    await shop.stop('a')
    isSlow = false
    await start('c')
    await all.until('all are handled', () => new Set(begun).size === records.length)
    assert.equal(begun.length, records.length)
  })
}

describe('chaos-tests/sim: streams', () => {
  for (const seed of seeds(shortOrLong(1, 4), 1)) {
    it(`repeat no call when they hand over a hot key, with seed ${seed}`, () => handOver(seed))
  }

  it('process a backlog only after the start, so that a watch misses no change', async () => {
    await play({ seed: 'backlog', isFed: false }, async (shop, all) => {
      const records = Array.from({ length: 60 }, (_, at) => {
        return { key: Buffer.from(`${at}`), value: Buffer.from(`${at}`) }
      })
      await all.withClient((client) => new Producer(client).send('numbers', records))
      let processedCount = 0
      const counting = app('counting', (t) => {
        t.stream(numbers)
          .filter(() => ++processedCount > 0)
          .count('counts')
      })
      await shop.start('a', counting)
      assert.equal(processedCount, 0)
      await all.until('all are processed', () => processedCount === records.length)
    })
  })

  it('keep processing unmoved partitions while instances join, leave and are killed', async () => {
    const options = { seed: 'moves', isEven: true }
    await play(options, async (shop, all) => {
      const measure = async (change: () => unknown, forMs = 1500): Promise<Waits> => {
        const before = shop.owners()
        const startMs = shop.nowMs
        await change()
        await all.cluster.sim.runFor(forMs)
        const after = shop.owners()
        const longest = (isMoved: boolean) => {
          const waits = shop.seen
            .filter(({ atMs }) => atMs > startMs)
            .filter(({ key }) => (before.get(key) !== after.get(key)) === isMoved)
            .map(({ atMs, sentMs }) => atMs - sentMs)
          return Math.round(Math.max(0, ...waits))
        }
        return { unmoved: longest(false), moved: longest(true) }
      }
      const first = await shop.start()
      await all.cluster.sim.runFor(1000)
      const rest = await measure(() => {})
      const joins = await measure(() => shop.start())
      const joinsToo = await measure(() => shop.start())
      const leaves = await measure(() => shop.stop(first))
      const dies = await measure(() => shop.kill([...shop.running.keys()][0]!), SESSION_MS + 1000)
      const results = JSON.stringify({ rest, joins, joinsToo, leaves, dies })
      for (const { unmoved } of [joins, joinsToo, leaves, dies]) {
        assert.ok(unmoved - rest.unmoved <= UNMOVED_MS_MAX, results)
      }
      for (const { moved } of [joins, joinsToo, leaves]) assert.ok(moved <= MOVED_MS_MAX, results)
      assert.ok(dies.moved <= SESSION_MS + MOVED_MS_MAX, results)
      process.stdout.write(`${results}\n`)
    })
  })

  it('regain their partitions after a restart without a session timeout', async () => {
    await play({ seed: 'restarts', isEven: true }, async (shop, all) => {
      const names = [await shop.start(), await shop.start(), await shop.start()]
      await all.cluster.sim.runFor(1000)
      const before = shop.owners()
      const startMs = shop.nowMs
      for (const name of names) {
        if (name === names[1]) await shop.stop(name)
        else shop.kill(name)
        await all.cluster.sim.runFor(200)
        await shop.start(name)
        await all.cluster.sim.runFor(1000)
        assert.deepEqual(shop.owners(), before, name)
      }
      const late = shop.seen.filter(({ atMs, sentMs }) => sentMs > startMs && atMs - sentMs > 1000)
      assert.deepEqual(late, [], 'records are delayed only by the restart')
    })
  })

  it('wait for brokers that are down for minutes', async () => {
    await play({ seed: 'outage' }, async (shop, all) => {
      await shop.start()
      await shop.start()
      await all.cluster.sim.runFor(500)
      all.kill(1)
      await all.cluster.sim.runFor(OUTAGE_MS)
      assert.match(shop.lines.at(-1)!, /streams\.brokers_unavailable/)
      await all.start(1)
      await all.cluster.sim.runFor(5000)
      assert.equal(shop.running.size, 2)
    })
  })

  it('fail with an error when the brokers stay down', async () => {
    await play({ seed: 'long outage', isFed: false }, async (shop, all) => {
      const name = await shop.start()
      await all.cluster.sim.runFor(500)
      all.kill(1)
      await all.cluster.sim.runFor(330_000)
      assert.match(shop.lines.at(-1)!, /ended: .* not responded for minutes .* restart when/)
      shop.running.delete(name)
      await all.start(1)
    })
  })

  it('read added partitions, or fail with an error if they keep state per partition', async () => {
    await play({ seed: 'growth', isFed: false }, async (shop, all) => {
      const seen = new Set<number>()
      const reader = app('reader', (t) => {
        t.each('read', numbers, {}, (_, { partition }) => void seen.add(partition))
      })
      await shop.start('reader-1', reader)
      await shop.start('reader-2', reader)
      const counter = await shop.start()
      await all.withClient(async (client) => {
        const topics = [{ name: 'numbers', count: PARTITIONS + 2, assignments: null }]
        const request = { topics, timeoutMs: 5000, validateOnly: false }
        const { results } = await client.request(undefined, createPartitions, request)
        assert.equal(results[0]!.errorCode, 0)
      })
      await all.cluster.sim.runFor(35_000)
      await all.withClient((client) => {
        const record = { key: Buffer.from('k'), value: Buffer.from('0') }
        return new Producer(client).send('numbers', [{ ...record, partition: PARTITIONS + 1 }])
      })
      await all.cluster.sim.runFor(1000)
      assert.ok(seen.has(PARTITIONS + 1))
      const sentence =
        /shop-1 ended: UserError: numbers has 8 partitions, but the state of count has 6/
      assert.ok(shop.lines.some((line) => sentence.test(line)))
      shop.running.delete(counter)
    })
  })

  it('count each record once while processes and nodes come and go', () => playAtRandom(1))

  it('count each record once while the disks of their state fail', () => playWithBadDisks(7))
})
