/** Tests `client.feed` and `table.sync` through failures, on virtual time. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { assertCovered, seeds, shortOrLong } from '../../base/testing/test-run.ts'
import type { UserError } from '../../libraries/client/client.ts'
import { compacted } from './testing/current-state.ts'
import { take } from './testing/feeds.ts'
import { eventually, type Fixture, fixture, range, sleep, stage } from './testing/fixture.ts'
import { CLIENT_TEST_SETTINGS } from './testing/settings.ts'
import { type SimulatedCluster, startSimulatedCluster } from './testing/simulated-cluster.ts'

const KEYS = 6

/** Kills and freezes nodes, and freezes the processes with these names, until `isOver`. */
async function disturb(
  cluster: SimulatedCluster,
  random: SimRandom,
  processes: readonly string[],
  isOver: () => boolean,
): Promise<void> {
  while (!isOver()) {
    const [node, name] = [random.pick(cluster.nodes), random.pick(processes)]
    const [begin, end] = random.pick([
      [node.kill, node.start],
      [node.pause, node.resume],
      [() => cluster.setPaused(name, true), () => cluster.setPaused(name, false)],
    ])
    await begin!()
    await sleep(random.between(100, 2500))
    await end!()
    await sleep(random.between(0, 500))
  }
}

describe('odradek/client: feeds', () => {
  for (const seed of seeds(shortOrLong(1, 40))) {
    it(`gives reconnecting followers each committed record once (seed ${seed})`, async () => {
      const random = new SimRandom(seed)
      await using cluster = await startSimulatedCluster(3, CLIENT_TEST_SETTINGS)
      await using f = await fixture(cluster.bootstrap, 4)
      await using a = await fixture(cluster.bootstrap, 1, { clientId: 'a' })
      await using b = await fixture(cluster.bootstrap, 1, { clientId: 'b' })
      const feeds = [
        await a.client.feed(f.numbers),
        await b.client.feed(f.numbers),
        await f.client.feed(f.numbers, { maxBytes: 4000 }),
      ]
      let missing = 0
      const browse = async (key: string) => {
        const values: (number | null)[] = []
        for (let after: string | undefined; values.at(-1) !== null;) {
          const feed = after === undefined ? feeds[0]! : random.pick(feeds)
          try {
            for await (const { value, position } of feed.follow(key, { after })) {
              values.push(value)
              after = position
              if (value === null || random.chance(0.3)) break
              if (random.chance(0.05)) await sleep(random.below(1000))
            }
          } catch (error) {
            if (feed !== feeds[2] || (error as UserError).code !== 'missing') throw error
            missing++
          }
        }
        return values
      }
      const browsers = Promise.all(range(0, 2 * KEYS).map((at) => browse(`k${at % KEYS}`)))
      let isWritten = false
      const faults = disturb(cluster, random, ['a', 'b'], () => isWritten)
      const homes = range(0, KEYS).map(() => random.below(4))
      const recordOf = (at: number, value: number | null) => {
        return { key: `k${at}`, value, partition: homes[at] }
      }
      const producer = f.client.transactional(f.group)
      for (const round of range(0, 80)) {
        const records = range(0, 5).map((at) => recordOf(random.below(KEYS), 5 * round + at))
        const transact = () =>
          producer.transaction(async (one) => {
            await one.send(f.numbers, records)
            if (random.chance(0.5)) throw new Error('abort')
          })
        if (random.chance(0.8)) await f.client.send(f.numbers, records)
        else await transact().catch((error) => assert.match(error.message, /abort/))
        await sleep(random.below(150))
      }
      await f.client.send(
        f.numbers,
        range(0, KEYS).map((at) => recordOf(at, null)),
      )
      isWritten = true
      await faults
      const log = Map.groupBy(await f.readAll(f.numbers), ({ key }) => key)
      for (const [at, values] of (await browsers).entries())
        assert.deepEqual(
          values,
          log.get(`k${at % KEYS}`)!.map(({ value }) => value),
        )
      assertCovered(missing > 0, 'the small feed has dropped a position')
    })
  }

  it('waits in a process that is behind the position, until the signal ends that', async () => {
    await using cluster = await startSimulatedCluster(1, CLIENT_TEST_SETTINGS)
    await using f = await fixture(cluster.bootstrap)
    await using late = await fixture(cluster.bootstrap, 1, { clientId: 'late' })
    const [ahead, behind] = [await f.client.feed(f.numbers), await late.client.feed(f.numbers)]
    cluster.setPaused('late', true)
    await f.fill(0, 3, 1)
    const after = (await take(ahead, 'k0', 2))[1]!.position
    const stop = new AbortController()
    const aborted = take(behind, 'k0', 1, { after, signal: stop.signal })
    const rest = take(behind, 'k0', 1, { after })
    await sleep(1000) // The followers must neither fail nor yield.
    stop.abort(new Error('enough'))
    await assert.rejects(aborted, /enough/)
    cluster.setPaused('late', false)
    assert.equal((await rest)[0]!.value, 2)
  })

  it('is not delayed by a frozen node that leads none of its partitions', async () => {
    await using cluster = await startSimulatedCluster(3, CLIENT_TEST_SETTINGS)
    await using stack = new AsyncDisposableStack()
    const leaderOf = async ({ client, numbers }: Fixture) =>
      (await client.admin.describeTopic(numbers.name)).partitions[0]!.leader
    // A client asks the first node for metadata.
    let f: Fixture
    do f = stack.use(await fixture(cluster.bootstrap, 1))
    while ((await leaderOf(f)) === 1)
    const follower = (await f.client.feed(f.numbers)).follow('k')
    cluster.nodes[0]!.pause()
    for (const value of range(0, 70)) {
      await f.client.send(f.numbers, { key: 'k', value })
      const sentMs = stage.clock.monotonicMs()
      await follower.next()
      const delayMs = stage.clock.monotonicMs() - sentMs
      assert.ok(delayMs < 100, `${delayMs} ms`)
      await sleep(100) // The test spans one of the regular metadata requests.
    }
    cluster.nodes[0]!.resume()
  })

  it('continues a long key as cheaply as a short one', async () => {
    await using cluster = await startSimulatedCluster(1, CLIENT_TEST_SETTINGS)
    await using f = await fixture(cluster.bootstrap)
    const feed = await f.client.feed(f.numbers)
    const cpuUsOf = async (key: string, count: number) => {
      await f.client.send(
        f.numbers,
        range(0, count).map((value) => ({ key, value })),
      )
      const after = (await take(feed, key, count)).at(-2)!.position
      const start = process.threadCpuUsage()
      for (const _ of range(0, 2000)) await take(feed, key, 1, { after })
      return process.threadCpuUsage(start).user
    }
    const [shortUs, longUs] = [await cpuUsOf('short', 2), await cpuUsOf('long', 20_000)]
    assert.ok(longUs < 5 * shortUs + 50_000, `${longUs} against ${shortUs} microseconds`)
  })

  it('fails its followers if retention has overtaken it, and then serves new ones', async () => {
    const settings = { ...CLIENT_TEST_SETTINGS, 'log.retention.check.interval.ms': '1000' }
    await using cluster = await startSimulatedCluster(1, settings)
    await using f = await fixture(cluster.bootstrap)
    await using late = await fixture(cluster.bootstrap, 1, { clientId: 'late' })
    await f.client.admin.alterConfigs({ topic: f.numbers.name }, { 'retention.ms': '3000' })
    const feed = await late.client.feed(f.numbers)
    await f.fill(0, 1, 1)
    const follower = feed.follow('k0')
    const after = (await follower.next()).value!.position
    cluster.setPaused('late', true)
    await sleep(1000) // The pending fetch ends without a record.
    await f.fill(1, 2, 1)
    await eventually('it is deleted', async () => (await f.readAll(f.numbers)).length === 0)
    await f.fill(2, 3, 1)
    cluster.setPaused('late', false)
    await assert.rejects(follower.next(), { code: 'missing' })
    await assert.rejects(take(feed, 'k0', 1, { after }), { code: 'missing' })
    assert.equal((await take(feed, 'k0', 1))[0]!.value, 2)
  })
})

describe('odradek/client: sync', () => {
  for (const seed of seeds(shortOrLong(1, 40))) {
    it(`finds every acknowledged record through failures (seed ${seed})`, async () => {
      const random = new SimRandom(seed)
      await using cluster = await startSimulatedCluster(3, CLIENT_TEST_SETTINGS)
      await using f = await fixture(cluster.bootstrap)
      await using reader = await fixture(cluster.bootstrap, 1, { clientId: 'reader' })
      const rows = await compacted(f, 6)
      const table = await reader.client.table(rows)
      let [isOver, stale] = [false, 0]
      const faults = disturb(cluster, random, ['reader'], () => isOver)
      const write = async (key: string) => {
        for (const value of range(0, 50)) {
          await f.client.send(rows, { key, value })
          if (table.get(key) !== value) stale++
          await table.sync()
          assert.equal(table.get(key), value)
          await sleep(random.below(300))
        }
      }
      await Promise.all(range(0, KEYS).map((at) => write(`k${at}`))).finally(() => {
        isOver = true
        return faults
      })
      assertCovered(stale > 0, 'a read without sync is stale')
    })
  }

  it('takes two round trips at most, also after a transaction', async () => {
    await using cluster = await startSimulatedCluster(3, CLIENT_TEST_SETTINGS)
    await using f = await fixture(cluster.bootstrap)
    const rows = await compacted(f, 12)
    const table = await f.client.table(rows)
    const timed = async (work: () => Promise<unknown>) => {
      const startMs = stage.clock.monotonicMs()
      await work()
      return stage.clock.monotonicMs() - startMs
    }
    await table.sync()
    const roundTripMs = await timed(() => f.client.admin.listTopics())
    const producer = f.client.transactional(f.group)
    for (const value of range(0, 10)) {
      await producer.transaction((one) => one.send(rows, { key: `k${value}`, value }))
      await sleep(20) // The marker is written, and the cluster is idle again.
      const idleMs = await timed(() => table.sync())
      assert.ok(idleMs <= 2 * roundTripMs, `${idleMs} ms, with round trips of ${roundTripMs} ms`)
      const abort = producer.transaction(async (one) => {
        await one.send(rows, { key: 'aborted', value })
        throw new Error('abort')
      })
      await assert.rejects(abort, /abort/)
      assert.ok((await timed(() => table.sync())) < 20)
    }
  })
})
