/**
 * Tests applications on a simulated cluster with topics that librdkafka partitioned, that retention
 * shortened or that gained partitions, and with slow commits.
 */
import assert from 'node:assert/strict'
import { gzipSync } from 'node:zlib'
import { deleteRecords } from '../../base/wire/messages/21-delete-records.ts'
import { createPartitions } from '../../base/wire/messages/37-create-partitions.ts'
import { app, json, string, topic } from '../../libraries/streams/app.ts'
import { Site } from './backlog/site.ts'

const orders = topic('orders', { key: string, value: json<number>() })
const users = { ...orders, name: 'users' }
const out = { ...orders, name: 'out' }
const upTo = (count: number) => Array.from({ length: count }, (_, i) => i)
const rowsOf = (count: number) => upTo(count).map((id) => ({ key: `u${id}`, value: id }))
const crc32Of = (key: string) => gzipSync(key).subarray(-8).readUInt32LE()

/** Grows `orders` to five partitions, and writes 20 rows across them. */
async function growAndWrite(site: Site): Promise<void> {
  const topics = [{ name: 'orders', count: 5, assignments: null }]
  const body = { topics, timeoutMs: 5000, validateOnly: false }
  await site.all.ask(site.client.request(1, createPartitions, body))
  await site.runFor(1000)
  await site.all.ask(site.client.refresh('orders'))
  await site.write(
    'orders',
    rowsOf(20).map((row) => ({ ...row, partition: row.value % 5 })),
  )
}

const enriching = app('enriching', (t) => {
  const people = t.table('people', users)
  const byUser = t.stream(orders).keyBy('by-user', (id) => `u${id}`, string)
  byUser.leftLookup(people, (_, row) => row ?? -1).to(out)
  return { people }
})

async function create(site: Site, partitions: number): Promise<void> {
  for (const name of ['orders', 'users', 'out']) await site.create(name, partitions)
}

async function expire(site: Site, name: string, offset: number): Promise<void> {
  const topics = [{ name, partitions: [{ partitionIndex: 0, offset }] }]
  await site.all.ask(site.client.request(1, deleteRecords, { topics, timeoutMs: 5000 }))
}

async function assertFound(site: Site, count: number): Promise<void> {
  const found = (await site.read('out', count)).map(([, value]) => value as number)
  assert.deepEqual(
    found.sort((a, b) => a - b),
    upTo(count),
  )
}

describe('a table', () => {
  for (const isEmptyAtFirst of [false, true]) {
    const when = isEmptyAtFirst ? 'after' : 'before'
    it(`is found by keyBy and get if librdkafka writes it ${when} the start`, async () => {
      await Site.play('crc', async (site) => {
        await create(site, 4)
        const rows = rowsOf(60).map((row) => ({ ...row, partition: crc32Of(row.key) % 4 }))
        if (!isEmptyAtFirst) await site.write('users', rows)
        const runs = [
          await site.start('a', () => enriching),
          await site.start('b', () => enriching),
        ]
        if (isEmptyAtFirst) await site.write('users', rows)
        await site.write('orders', rowsOf(60))
        await assertFound(site, 60)
        for (const { key, value } of rows) {
          const gets = runs.map((run) => run.queries.storesOf(enriching.made).people.get(key))
          const found = (await Promise.allSettled(gets)).filter((one) => 'value' in one)
          assert.deepEqual(found, [{ status: 'fulfilled', value }])
        }
      })
    })
  }

  it('is not held up by a row whose time is too far ahead', async () => {
    const timed = app('timed', (t) => {
      const time = (id: number) => (id < 0 ? Number.MAX_SAFE_INTEGER : 0)
      const people = t.table('people', users, { time, deadLetter: 'dead' })
      t.stream(orders)
        .leftLookup(people, (_, row) => row ?? -1)
        .to(out)
    })
    await Site.play('ahead', async (site) => {
      await create(site, 1)
      await site.create('dead', 1)
      await site.write('users', [{ key: 'future', value: -1 }, ...rowsOf(10)])
      await site.write('orders', rowsOf(10))
      await site.start('a', () => timed)
      await assertFound(site, 10)
    })
  })

  it('keeps the rows that retention has removed from its topic', async () => {
    await Site.play('retention', async (site) => {
      await create(site, 1)
      await site.write('users', rowsOf(100))
      await site.start('a', () => enriching)
      await site.runFor(1000)
      await site.stop('a')
      await expire(site, 'users', 90)
      await site.start('b', () => enriching)
      await site.write('orders', rowsOf(100))
      await assertFound(site, 100)
    })
  })
})

describe('an application', () => {
  const copying = app('copying', (t) => t.stream(orders).keyBy('k', String, string).to(out))

  it('stops at the records that retention removed before they were read', async () => {
    await Site.play('expired', async (site) => {
      await create(site, 1)
      await site.start('a', () => copying)
      await site.runFor(1000)
      await site.stop('a')
      await site.write('orders', rowsOf(10))
      await expire(site, 'orders', 7)
      const started = site.start('a', () => copying)
      await assert.rejects(started, /offsets 0 to 6 of orders-0 were deleted/)
      site.kill('a')
    })
  })

  it('with keyBy reads the partitions that are added to its input', async () => {
    await Site.play('added', async (site) => {
      await create(site, 2)
      await site.start('a', () => copying)
      await growAndWrite(site)
      await assertFound(site, 20)
    })
  })

  it('that starts at the end reads all of a partition added while it was stopped', async () => {
    const latest = app('latest', (t) => t.stream(orders, { startAt: 'latest' }).to(out))
    await Site.play('latest', async (site) => {
      await create(site, 2)
      await site.write('orders', rowsOf(5))
      await site.start('a', () => latest)
      await site.stop('a')
      await growAndWrite(site)
      await site.start('a', () => latest)
      await assertFound(site, 20)
    })
  })

  it('logs a commit that outlasts its transaction, and gives the next one more time', async () => {
    await Site.play('slow', async (site) => {
      await create(site, 1)
      await site.write('orders', rowsOf(5))
      site.produceDelayMs = 13_000
      await site.start('a', () => app('slow', (t) => t.stream(orders).to(out)))
      await assertFound(site, 5)
      assert.ok(site.events.some(({ event }) => event === 'streams.commit_timed_out'))
    })
  })

  it('does not take the length of an outage for the time that a commit needs', async () => {
    await Site.play('outage', async (site) => {
      await create(site, 1)
      await site.write('orders', rowsOf(5))
      site.produceDelayMs = 5000
      await site.start('a', () => app('outage', (t) => t.stream(orders).to(out)))
      await site.runFor(2000)
      site.all.kill(1)
      await site.runFor(150_000)
      await site.all.start(1)
      await assertFound(site, 5)
      // The open transaction of a crashed instance can block the others for this long.
      const extended = site.events.filter(({ event }) => event === 'streams.commit_timed_out')
      assert.deepEqual(
        extended.map((one) => one['timeoutMs']),
        [20_000],
      )
    })
  })

  it('is not slowed down by a long commit interval', async () => {
    await Site.play('interval', async (site) => {
      await create(site, 1)
      await site.write('orders', rowsOf(30_000))
      let count = 0
      const counting = app('counting', (t) => t.each('n', orders, {}, () => void count++))
      await site.start('a', () => counting, 5000)
      await site.runFor(1000)
      assert.equal(count, 30_000)
    })
  })
})
