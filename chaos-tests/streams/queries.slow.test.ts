/** Compares every kind of query with the input, while instances join, leave and die. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED, shortOrLong } from '../../base/testing/test-run.ts'
import {
  app,
  calendar,
  hopping,
  json,
  session,
  sliding,
  string,
  topic,
  tumbling,
} from '../../libraries/streams/app.ts'
import { partitionBy } from '../../libraries/streams/graph/partitioners.ts'
import { committedPositions } from '../../libraries/streams/predecessors.ts'
import type { Run } from '../../libraries/streams/run/run.ts'
import { Site } from './backlog/site.ts'

const sales = topic('sales', { key: string, value: json<number>() })
const prices = topic('prices', { key: string, value: json<number>() })
const PARTITIONS = 3
const KEYS = Array.from({ length: 6 }, (_, at) => `key-${at}`)
const KEPT = { grace: '1m', retention: '30d' } as const
const FIRST_MS = 86_400_000

const shop = app('shop', (t) => {
  const stream = t.stream(sales, { time: (atMs) => atMs })
  return {
    prices: t.table('prices', prices),
    last: stream.each('last', { state: json<number>() }, (atMs, { state }) => state.set(atMs))
      .state,
    counts: stream.count('counts'),
    seconds: stream.window(tumbling('1s', KEPT)).count('seconds'),
    hops: stream.window(hopping('2s', { every: '1s', ...KEPT })).count('hops'),
    days: stream.window(calendar('day', { timeZone: 'Europe/Prague', ...KEPT })).count('days'),
    slides: stream.window(sliding('2s', KEPT)).count('slides'),
    visits: stream.window(session('2s', KEPT)).count('visits'),
  }
})
const counterOf = (options: { partitioner?: 'any' }) =>
  app('counter', (t) => ({ counts: t.stream(sales, options).count('counts') }))
const counter = counterOf({})

const storesOf = (run: Run) => run.queries.storesOf(shop.made, run.remote)
const countsOf = (run: Run) => run.queries.storesOf(counter.made, run.remote).counts
const sumOf = (rows: { value: number }[]) => rows.reduce((sum, { value }) => sum + value, 0)

async function listOf<T>(rows: AsyncIterable<T>, pause?: () => Promise<void>): Promise<T[]> {
  const list: T[] = []
  for await (const row of rows) {
    list.push(row)
    await pause?.()
  }
  return list
}

/** Every key has a record at each of the times. Later records may or may not be committed. */
async function check(run: Run, random: SimRandom, times: number[], sureCount: number) {
  const stores = storesOf(run)
  const key = random.pick(KEYS)
  const expect = (what: string, count: number | undefined, least = sureCount) =>
    assert.ok(count! >= least && count! <= times.length, `${what}: ${count} of ${times.length}`)
  const [fromMs, toMs] = [random.pick(times), random.pick(times.slice(0, sureCount))]
  const checks = [
    async () => expect('counts', await stores.counts.get(key)),
    async () => expect('last', times.indexOf((await stores.last.get(key))!) + 1),
    async () => expect('prices', times.indexOf((await stores.prices.get(key))!) + 1),
    async () => expect('visits', sumOf(await stores.visits.get(key))),
    async () => expect('days', sumOf(await stores.days.range(key, 0, Infinity))),
    async () => expect('hops', sumOf(await stores.hops.range(key, 0, Infinity)) / 2),
    async () => assert.equal(await stores.seconds.get(key, toMs), 1),
    async () => assert.equal(await stores.counts.get('absent'), undefined),
    async () => {
      const starts = (await stores.seconds.range(key, fromMs, toMs)).map((row) => row.key.startMs)
      assert.deepEqual(
        starts,
        times.filter((ms) => ms >= fromMs && ms < toMs),
      )
    },
    async () => {
      const [row] = await stores.slides.range(key, toMs - 2000, toMs - 1999)
      assert.equal(row?.value, times.filter((ms) => ms >= toMs - 2000 && ms <= toMs).length)
    },
  ]
  await Promise.all(checks.map((one) => one()))
}

async function playEvents(site: Site, random: SimRandom) {
  for (const name of ['sales', 'prices']) await site.create(name, PARTITIONS)
  const times: number[] = []
  const failures: unknown[] = []
  let [sureCount, pendingCount] = [0, 0]
  const write = async () => {
    const value = (times.at(-1) ?? FIRST_MS) + 1000 * random.pick([1, 2, 128, 50_000])
    times.push(value)
    for (const name of ['sales', 'prices'])
      await site.write(
        name,
        KEYS.map((key) => ({ key, value })),
      )
  }
  const committedCount = async () => {
    const positions = await site.all.ask(committedPositions(site.client, shop))
    return positions.reduce((sum, { offset }) => sum + offset, 0)
  }
  const ask = (run: Run, query: Promise<unknown>) => {
    pendingCount += Number(run === site.running.get('first'))
    void query
      .catch((error) => {
        const isClosed = error.name === 'ClientError' && error.code === 'closed'
        if (!run.isClosed || !isClosed) failures.push(error)
      })
      .then(() => {
        pendingCount -= Number(run === site.running.get('first'))
      })
  }
  /** The slow reader is still iterating when partitions move. */
  const askAll = () => {
    for (const run of site.running.values()) {
      const least = sureCount
      const rows = listOf(storesOf(run).counts.entries(), () => site.client.pause(700))
      const keys = rows.then((all) => all.flatMap(({ key, value }) => (value < least ? [] : key)))
      ask(
        run,
        keys.then((all) => assert.deepEqual(all.sort(), KEYS)),
      )
      ask(run, check(run, random, times, least))
    }
  }
  await write()
  await site.start('first', () => shop)
  for (let step = 0; step < shortOrLong(3, 8); step++) {
    while ((await committedCount()) < 2 * KEYS.length * times.length) await site.runFor(200)
    sureCount = times.length
    await write()
    askAll()
    await site.runFor(random.below(200))
    const others = [...site.running.keys()].slice(1)
    if (others.length <= random.below(2)) await site.start(`joined-${step}`, () => shop)
    else if (random.below(2) === 0) await site.stop(random.pick(others))
    else site.kill(random.pick(others))
    for (let round = 0; round < 3; round++, await site.runFor(random.below(1500))) askAll()
  }
  await site.all.until('the queries have ended', () => pendingCount === 0)
  if (failures.length > 0) throw failures[0]
}

async function twoCounters(site: Site, own = counter) {
  await site.create('sales', PARTITIONS)
  return [await site.start('a', () => own), await site.start('b', () => own)]
}

describe('queries across instances', () => {
  for (let run = 0; run < shortOrLong(1, 12); run++) {
    const seed = `${SEED} ${run}`
    it(`answers while instances join, leave and die (seed ${seed})`, () =>
      Site.play(seed, (site) => playEvents(site, new SimRandom(seed))))
  }

  it('answers 200 concurrent queries about as soon as a few', () =>
    Site.play('concurrent', async (site) => {
      const counts = countsOf((await twoCounters(site))[0]!)
      const timeOf = async (length: number) => {
        const startMs = site.all.cluster.nowMs
        await site.all.ask(Promise.all(Array.from({ length }, (_, at) => counts.get(`${at}`))))
        return site.all.cluster.nowMs - startMs
      }
      // The simulated network sometimes delays a message by ten times its usual latency.
      const bestOf = async (length: number) => {
        const times = []
        for (let round = 0; round < 5; round++) times.push(await timeOf(length))
        return Math.min(...times)
      }
      assert.ok((await bestOf(200)) < 5 * (await bestOf(6)))
    }))

  it('continues an iteration whose partitions move to other instances', () =>
    Site.play('moved', async (site) => {
      await site.create('sales', PARTITIONS)
      const keys = Array.from({ length: 3600 }, (_, at) => `${at}`)
      await site.write(
        'sales',
        keys.map((key) => ({ key, value: 0 })),
      )
      const counts = countsOf(await site.start('a', () => counter))
      await site.runFor(3000)
      const rows = listOf(counts.entries(), () => site.client.pause(10))
      for (const name of ['b', 'c']) await site.start(name, () => counter)
      assert.deepEqual((await site.all.ask(rows)).map(({ key }) => key).sort(), keys.sort())
    }))

  it('offers no watch(), which would report only the keys of this instance', () =>
    Site.play('watch', async (site) => {
      const [run] = await twoCounters(site)
      assert.ok(!('watch' in countsOf(run!)))
      assert.ok('watch' in run!.queries.storesOf(counter.made).counts)
    }))

  it("finds keys in any partition if 'any' is declared", () =>
    Site.play('misplaced', async (site) => {
      const own = counterOf({ partitioner: 'any' })
      const runs = await twoCounters(site, own)
      await site.write(
        'sales',
        Array.from({ length: 60 }, (_, value) => ({ key: `${value}`, value })),
      )
      await site.runFor(1000)
      await site.write(
        'sales',
        KEYS.map((key) => ({ key, value: 0, partition: 0 })),
      )
      await site.runFor(1000)
      for (const run of runs) {
        const { counts } = run.queries.storesOf(own.made, run.remote)
        for (const key of KEYS) assert.equal(await site.all.ask(counts.get(key)), 1)
      }
    }))

  it('finds a key on an instance that has not seen the partitioner', () =>
    Site.play('undecided', async (site) => {
      const runs = await twoCounters(site)
      const placeOf = (name: 'java' | 'librdkafka', key: string) =>
        partitionBy(name, Buffer.from(key), PARTITIONS)
      const key = KEYS.find((one) => placeOf('java', one) !== placeOf('librdkafka', one))!
      await site.write('sales', [{ key, value: 0, partition: placeOf('librdkafka', key) }])
      await site.runFor(2000)
      for (const run of runs) assert.equal(await site.all.ask(countsOf(run).get(key)), 1)
    }))
})
