/** Tests topics with another partitioner, however the partitions are assigned. */
import assert from 'node:assert/strict'
import { variants } from '../../base/testing/test-run.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { crc32, partitionForKey } from '../../libraries/client/partitioner.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import type { Definition } from '../../libraries/streams/graph/definition.ts'
import { metadataOf } from '../../libraries/streams/offset-metadata.ts'
import { committedPositions } from '../../libraries/streams/predecessors.ts'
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
const shop =
  (rows: string, options = {}) =>
  () =>
    app('shop', (t) => {
      t.stream(topicOf('orders'))
        .keyBy('by-key', (_, key) => key, string)
        .leftLookup(t.table(rows, topicOf(rows), options), (_, row) => row ?? 0)
        .to(topicOf('out'))
    })

async function prepare(site: Site): Promise<void> {
  for (const name of ['rows', 'copy'])
    await site.create(name, PARTITIONS, { 'cleanup.policy': 'compact' })
  for (const name of ['orders', 'out']) await site.create(name, PARTITIONS)
  await site.write('rows', recordsOf(1, custom))
}

const sumOf = async (site: Site, count: number) => {
  return (await site.read('out', count)).reduce((sum, [, value]) => sum + (value as number), 0)
}

/** Returns the errors of the processes that have stopped for a misplaced key. */
const reasonsOf = ({ running }: Site) =>
  [...running.values()].flatMap(
    (run) => run.health().reason?.match(/.*(?:its key|a key of) .*/s) ?? [],
  )
const isStopped = (site: Site) => reasonsOf(site).length > 0

describe('a table with another partitioner', () => {
  it('stops each start, and matches every order once it is global', () =>
    Site.play('stopped', async (site) => {
      await prepare(site)
      await site.write('orders', recordsOf(0, usual))
      for (const name of ['first', 'second']) {
        const advice = /t.table\('rows-all', rows, \{ global: true \}\)/
        await assert.rejects(site.start(name, shop('rows')), advice)
      }
      const global = app('shop', (t) => {
        t.stream(topicOf('orders'))
          .keyBy('by-key', (_, key) => key, string)
          .leftLookup(t.table('rows-all', topicOf('rows'), { global: true }), (_, row) => row ?? 0)
          .to(topicOf('out'))
      })
      await site.start('third', () => global)
      assert.equal(await sumOf(site, KEY_COUNT), KEY_COUNT)
    }))

  it("stops a stream with librdkafka's partitioner, which matches every row after keyBy", () =>
    Site.play('mixed', async (site) => {
      for (const name of ['rows', 'orders', 'out', 'dead']) await site.create(name, PARTITIONS)
      await site.write('rows', recordsOf(1, usual))
      await site.write(
        'orders',
        recordsOf(0, (id) => crc32(Buffer.from(`user ${id}`)) % PARTITIONS),
      )
      const direct = (hasKeyBy: boolean) => () =>
        app('shop', (t) => {
          const orders = t.stream(topicOf('orders'), { deadLetter: 'dead' })
          ;(hasKeyBy ? orders.keyBy('orders-by-key', (_, key) => key, string) : orders)
            .leftLookup(t.table('rows', topicOf('rows')), (_, row) => row ?? 0)
            .to(topicOf('out'))
        })
      await site.start('first', direct(false))
      await site.runFor(2000)
      assert.match(reasonsOf(site)[0]!, /t.stream\(orders\).keyBy\('orders-by-key'/)
      await site.start('second', direct(true))
      const found = await site.read('out', KEY_COUNT)
      assert.deepEqual(
        found.map(([, row]) => row),
        Array(KEY_COUNT).fill(1),
      )
    }))

  it('does not start on state in which an earlier run has noted a misplaced key', () =>
    Site.play('noted', async (site) => {
      await prepare(site)
      await site.start('first', shop('copy'))
      await site.write('copy', recordsOf(1, usual))
      await site.runFor(2000)
      await site.stop('first')
      const positions = await site.all.ask(committedPositions(site.client, shop('copy')()))
      const member = new GroupMember(site.client, { group: 'shop', topics: ['copy'] })
      const noted = positions
        .filter((one) => one.topic === 'copy')
        .map((one) => {
          return { ...one, metadata: metadataOf('shop', { ...one, keys: { misplacedBy: 'java' } }) }
        })
      await site.all.ask(member.join())
      await site.all.ask(member.commit(noted))
      await site.all.ask(member.close())
      await assert.rejects(site.start('second', shop('copy')), /an earlier key of copy/)
      await site.write('orders', recordsOf(0, usual))
      await site.start('third', shop('copy', { partitioner: 'java' }))
      assert.equal(await sumOf(site, KEY_COUNT), KEY_COUNT)
    }))

  it('is copied with the latest row of each key by the program that the manual recommends', () =>
    Site.play('copied', async (site) => {
      await prepare(site)
      await site.write('rows', recordsOf(2, usual, KEY_COUNT / 3))
      await site.runFor(10)
      await site.write('rows', [
        { key: 'user 0', value: null, partition: (usual(0) + 1) % PARTITIONS },
      ])
      await site.start('copier', () =>
        app('copier', (t) => {
          t.table('rows', topicOf('rows'), { partitioner: 'any' })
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

  /** Returns whether a process has stopped for them. */
  async function play(site: Site, build: () => Definition, processes: number, orders: Written[]) {
    for (let at = 0; at < processes && !isStopped(site); at++) await site.start(`p${at}`, build)
    await site.runFor(10_000)
    for (let round = 0; round < 2; round++) {
      if (orders.length > 0) await site.write('orders', orders)
      await site.runFor(2000)
    }
    return isStopped(site)
  }

  for (const processes of variants([COUNT, COUNT / 2])) {
    // CRC-32 is linear, so all the rows that a partition looks for are in a single other one.
    it(`stop one of ${processes} processes if the table has spaces and CRC-32`, () =>
      Site.play('spaces', async (site) => {
        for (const name of ['rows', 'orders', 'out']) await site.create(name, COUNT)
        const spaced = ids.map((id) => `{"region": "eu", "id": ${id}}`)
        await play(site, lookup, processes, [])
        await site.write('rows', written(spaced, crc))
        assert.ok(await play(site, lookup, 0, written(compact, murmur)))
        await assert.rejects(site.start('later', lookup), /a key of rows is not in the partition/)
      }))

    it(`stop one of ${processes} processes if two producers share a stream`, () =>
      Site.play('shared', async (site) => {
        await site.create('orders', COUNT)
        const orders = compact.flatMap((key) => [murmur, crc].flatMap((one) => written([key], one)))
        assert.ok(await play(site, count, processes, orders))
      }))
  }

  for (const processes of variants([1, COUNT / 2])) {
    it(`stop one of ${processes} processes if one stream of a join has spaces and CRC-32`, () =>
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

  it('stop nothing if CRC-32 fills a topic that was empty at the start', () =>
    Site.play('empty', async (site) => {
      await site.create('orders', COUNT)
      assert.ok(!(await play(site, count, 2, written(compact, crc))))
    }))

  it('stop a process even if there is only one', () =>
    Site.play('single', async (site) => {
      await site.create('orders', COUNT)
      await site.write('orders', written(compact, murmur))
      await play(
        site,
        count,
        2,
        written(['1'], (key) => (murmur(key) + 1) % COUNT),
      )
      assert.ok(isStopped(site))
    }))

  it('do not change the partitioner that an earlier run has chosen', () =>
    Site.play('stored', async (site) => {
      for (const name of ['rows', 'orders', 'out']) await site.create(name, COUNT)
      const few = compact.slice(0, 6)
      await site.write('rows', written(few, crc))
      await site.start('p', lookup)
      await site.stop('p')
      assert.ok(!(await play(site, lookup, 1, written(few, murmur))))
      assert.equal(await sumOf(site, 12), 12)
      await site.stop('p0')
      await site.write('rows', written(compact, murmur))
      assert.ok(await play(site, lookup, 1, []))
    }))
})
