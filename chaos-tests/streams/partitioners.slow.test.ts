/** Tests topics with another partitioner, however the partitions are assigned. */
import assert from 'node:assert/strict'
import { variants } from '../../base/testing/test-run.ts'
import { crc32, partitionForKey } from '../../libraries/client/partitioner.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import type { Definition } from '../../libraries/streams/graph/definition.ts'
import { Site, type Written } from './backlog/site.ts'

const PARTITIONS = 3
const KEY_COUNT = 90
const topicOf = (name: string) => topic(name, { key: string, value: json<number>() })
const usual = (id: number) => partitionForKey(Buffer.from(`user ${id}`), PARTITIONS)
const custom = (id: number) => id % PARTITIONS
const recordsOf = (value: number, partitionOf: typeof usual, length = KEY_COUNT) => {
  return Array.from({ length }, (_, id) => ({
    key: `user ${id}`,
    value,
    partition: partitionOf(id),
  }))
}
const shop = (rows: string) => () =>
  app('shop', (t) => {
    t.stream(topicOf('orders'))
      .keyBy('by-key', (_, key) => key, string)
      .leftLookup(t.table(rows, topicOf(rows)), (_, row) => row ?? 0)
      .to(topicOf('out'))
  })

async function prepare(site: Site, processCount: number): Promise<void> {
  for (const name of ['rows', 'copy'])
    await site.create(name, PARTITIONS, { 'cleanup.policy': 'compact' })
  for (const name of ['orders', 'out']) await site.create(name, PARTITIONS)
  await site.write('rows', recordsOf(1, custom))
  for (let at = 0; at < processCount; at++) await site.start(`p${at}`, shop('rows'))
  await site.runFor(10_000)
}

const sumOf = async (site: Site, count: number) => {
  return (await site.read('out', count)).reduce((sum, [, value]) => sum + (value as number), 0)
}

const isReported = ({ running }: Site) =>
  [...running.values()].every((run) => run.health().status === 'degraded')

describe('a table with another partitioner', () => {
  for (const processCount of variants([1, PARTITIONS])) {
    it(`is reported by each of ${processCount} processes, also after a restart`, () =>
      Site.play('stopped', async (site) => {
        await prepare(site, processCount)
        await site.write('orders', recordsOf(0, usual))
        await site.runFor(2000)
        assert.ok(isReported(site))
        const first = site.running.get('p0')!
        assert.match(
          await site.all.ask(first.metrics()),
          /misplaced_records_total\{.*"rows"\} [1-9]/,
        )
        assert.ok(first.health().reason!.includes("t.table('rows-all', rows, { global: true })"))
        assert.ok(site.events.some(({ event }) => event === 'streams.key_misplaced'))
        for (const name of [...site.running.keys()]) await site.stop(name)
        const run = await site.start('later', shop('rows'))
        assert.ok(isReported(site))
        assert.match(await site.all.ask(run.metrics()), /keys_misplaced\{.*"rows"\} 1/)
      }))

    it(`does not stop ${processCount} processes once it has been written again`, () =>
      Site.play('rewritten', async (site) => {
        await prepare(site, processCount)
        await site.write('rows', recordsOf(2, usual))
        await site.write('orders', recordsOf(0, usual, 3 * KEY_COUNT))
        assert.equal(await sumOf(site, 3 * KEY_COUNT), 2 * KEY_COUNT)
      }))
  }

  it('is copied with the latest row of each key by the program that the manual recommends', () =>
    Site.play('copied', async (site) => {
      await prepare(site, 0)
      await site.write('rows', recordsOf(2, usual, KEY_COUNT / 3))
      await site.runFor(10)
      await site.write('rows', [
        { key: 'user 0', value: null, partition: (usual(0) + 1) % PARTITIONS },
      ])
      await site.start('copier', () =>
        app('copier', (t) => {
          t.table('rows', topicOf('rows'))
            .updates({ every: 'record' })
            .keyBy('by-key', (_, key) => key, string)
            .to(topicOf('copy'))
        }),
      )
      await site.runFor(10_000)
      await site.write('orders', recordsOf(0, usual))
      await site.start('p', shop('copy'))
      assert.equal(await sumOf(site, KEY_COUNT), KEY_COUNT + KEY_COUNT / 3 - 2)
    }))
})

describe('misplaced keys whose state another process has', () => {
  const COUNT = 4
  const crc = (key: string) => crc32(Buffer.from(key)) % COUNT
  const murmur = (key: string) => partitionForKey(Buffer.from(key), COUNT)
  const keyed = (name: string) => topic(name, { key: json<unknown>(), value: json<number>() })
  const ids = Array.from({ length: 90 }, (_, at) => 10 + at)
  const compact = ids.map((id) => `{"region":"eu","id":${id}}`)
  const written = (keys: string[], partitionOf: typeof crc) =>
    keys.map((key) => ({ key, value: 1, partition: partitionOf(key) }))
  const lookup = () =>
    app('shop', (t) => {
      t.stream(keyed('orders'))
        .keyBy('by-key', (_, key) => key, json<unknown>())
        .leftLookup(t.table('rows', keyed('rows')), (_, row) => row ?? 0)
        .to(keyed('out'))
    })
  const count = () => app('shop', (t) => void t.stream(keyed('orders')).count('n'))

  /** Returns whether every process reports them, and keeps running. */
  async function play(site: Site, build: () => Definition, processes: number, orders: Written[]) {
    for (let at = 0; at < processes; at++) await site.start(`p${at}`, build)
    await site.runFor(10_000)
    for (let round = 0; round < 2; round++) {
      await site.write('orders', orders)
      await site.runFor(2000)
    }
    return isReported(site)
  }

  for (const processes of variants([COUNT, COUNT / 2])) {
    // CRC-32 is linear, so all the rows that a partition looks for are in a single other one.
    it(`are reported by ${processes} processes if the table has spaces and CRC-32`, () =>
      Site.play('spaces', async (site) => {
        for (const name of ['rows', 'orders', 'out']) await site.create(name, COUNT)
        const spaced = ids.map((id) => `{"region": "eu", "id": ${id}}`)
        await site.write('rows', written(spaced, crc))
        assert.ok(await play(site, lookup, processes, written(compact, murmur)))
      }))

    it(`are reported by ${processes} processes if two producers share a stream`, () =>
      Site.play('shared', async (site) => {
        await site.create('orders', COUNT)
        const orders = compact.flatMap((key) => [murmur, crc].flatMap((one) => written([key], one)))
        assert.ok(await play(site, count, processes, orders))
      }))
  }

  for (const processes of variants([1, COUNT / 2])) {
    it(`are reported by ${processes} processes if one stream of a join has spaces and CRC-32`, () =>
      Site.play('joined', async (site) => {
        for (const name of ['rows', 'orders', 'out']) await site.create(name, COUNT)
        const spaced = ids.map((id) => `{"region": "eu", "id": ${id}}`)
        await site.write('rows', written(spaced, crc))
        const join = () =>
          app('shop', (t) => {
            t.stream(keyed('orders'))
              .join('pairs', t.stream(keyed('rows')), { before: '1h', grace: '1m' }, (one) => one)
              .to(keyed('out'))
          })
        assert.ok(await play(site, join, processes, written(compact, crc)))
      }))
  }

  it('are not reported if CRC-32 fills a topic that was empty at the start', () =>
    Site.play('empty', async (site) => {
      await site.create('orders', COUNT)
      await play(site, count, 2, written(compact, crc))
      assert.ok(site.events.every(({ event }) => event !== 'streams.key_misplaced'))
    }))

  it('are reported by all processes if only one has read such a key', () =>
    Site.play('single', async (site) => {
      await site.create('orders', COUNT)
      await site.write('orders', written(compact, murmur))
      await play(
        site,
        count,
        2,
        written(['1'], (key) => (murmur(key) + 1) % COUNT),
      )
      await site.runFor(30_000)
      assert.ok(isReported(site))
    }))

  it('do not change the partitioner that an earlier run has chosen', () =>
    Site.play('stored', async (site) => {
      for (const name of ['rows', 'orders', 'out']) await site.create(name, COUNT)
      const few = compact.slice(0, 6)
      await site.write('rows', written(few, crc))
      await site.start('p', lookup)
      await site.stop('p')
      await site.write(
        'rows',
        written(['1'], (key) => (crc(key) + 1) % COUNT),
      )
      assert.ok(await play(site, lookup, 1, written(few, murmur)))
      assert.equal(await sumOf(site, 12), 12)
    }))
})
