/** Tests of tables, of the history of a key and of resumed reads, for any broker. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import {
  type Client,
  json,
  type ReadOptions,
  string,
  type Table,
  topic,
} from '../../../libraries/client/client.ts'
import { deleteBefore } from './completeness.ts'
import { eventually, type Fixture, fixture, gate, range, sleep } from './fixture.ts'

export async function compacted(f: Fixture, partitions = 3, configs = {}) {
  const rows = f.another()
  const options = { partitions, configs: { 'cleanup.policy': 'compact', ...configs } }
  await f.client.admin.createTopics([rows], options)
  return rows
}

/** Keeps a map up to date from `watch`, which must never delete a row that it has not reported. */
export function mirrorOf<K, V>(table: Table<K, V>) {
  const rows = new Map<K, V>()
  const done = (async () => {
    for await (const { key, value } of table.watch()) {
      if (value === null) assert.ok(rows.delete(key))
      else rows.set(key, value)
    }
  })()
  done.catch(() => {})
  return { rows, done }
}

export const isSame = <K, V>(a: Iterable<[K, V]>, b: ReadonlyMap<K, V>): boolean => {
  const entries = [...a]
  return entries.length === b.size && entries.every(([key, value]) => b.get(key) === value)
}

export function tableTests(brokers: () => string): void {
  it('has the latest value of each key, whatever the timestamps are', async () => {
    await using f = await fixture(brokers())
    const rows = await compacted(f)
    const random = new SimRandom(SEED)
    const model = new Map<string, number>()
    const write = async () => {
      const records = range(0, 300).map((at) => {
        const [key, value] = [`k${random.between(0, 40)}`, random.between(0, 4) === 0 ? null : at]
        if (value === null) model.delete(key)
        else model.set(key, value)
        return { key, value, timestampMs: Date.now() - random.below(100_000) }
      })
      await using writer = await fixture(brokers())
      await writer.client.send(rows, records)
    }
    await write()
    const table = await f.client.table(rows)
    assert.deepEqual(new Map(table.entries()), model)
    const mirror = mirrorOf(table)
    for (const _ of range(0, 3)) await write()
    await eventually('the watcher is current', () => isSame(mirror.rows, model))
    for (const one of [table, await f.client.table(rows)]) {
      assert.deepEqual([new Map(one.entries()), one.size], [model, model.size])
      for (const at of range(0, 42)) assert.equal(one.get(`k${at}`), model.get(`k${at}`))
    }
    await table.close()
    await Promise.all([mirror.done, table.done])
    assert.throws(() => table.get('k1'), { code: 'closed' })
  })

  for (const value of [2, null]) {
    it(`follows added partitions, and fails if a moved key gets ${value}`, async () => {
      await using f = await fixture(brokers())
      const rows = await compacted(f, 1)
      const table = await f.client.table(rows)
      await f.client.admin.createPartitions(rows, 2)
      await using writer = await fixture(brokers())
      await writer.client.send(rows, { key: 'a', value: 1, partition: 0 })
      await assert.rejects(f.client.admin.createPartitions(rows, 3), /compacted.*--repartition/)
      await eventually('it has the first key', () => table.get('a') === 1)
      await writer.client.send(rows, { key: 'b', value: 1, partition: 1 })
      await eventually('it has the new key', () => table.get('b') === 1)
      await writer.client.send(rows, { key: 'a', value, partition: 1 })
      const moved = /order of its records is unknown.*to a new topic/
      await assert.rejects(table.done, moved)
      await assert.rejects(f.client.table(rows), moved)
    })
  }

  it('shows only committed records, and counts an open transaction as lag', async () => {
    await using f = await fixture(brokers())
    const rows = await compacted(f, 1)
    const table = await f.client.table(rows)
    const [sent, end] = [gate(), gate()]
    const aborted = f.client.transactional(f.group).transaction(async (one) => {
      await one.send(rows, { key: 'aborted', value: 1 })
      sent.open()
      await end.opened
      throw new Error('abort')
    })
    await sent.opened
    await f.client.send(rows, { key: 'plain', value: 2 })
    const loading = f.client.table(rows)
    await eventually('it lags', () => table.lag().offsets === 2 && table.lag().ms > 1500)
    assert.equal(table.size, 0)
    end.open()
    await assert.rejects(aborted, /abort/)
    assert.deepEqual([...(await loading).entries()], [['plain', 2]])
    await eventually('it is current', () => table.lag().offsets === 0 && table.lag().ms < 1500)
    assert.deepEqual([...table.entries()], [['plain', 2]])
  })

  it('compares keys by value, and fails only the lookup of an invalid row', async () => {
    await using f = await fixture(brokers())
    const { name } = await compacted(f, 1)
    await f.client.send(topic(name, { key: string, value: string }), [
      { key: '{"a":1,"b":2}', value: '[1]' },
      { key: '{ "b": 2, "a": 1 }', value: '[2]' },
      { key: '{"a":3}', value: 'not JSON' },
    ])
    const codecs = { key: json<Record<string, number>>(), value: json<number[]>() }
    const table = await f.client.table(topic(name, codecs))
    table.get({ a: 1, b: 2 })!.push(3)
    assert.deepEqual([table.size, table.get({ b: 2, a: 1 })], [2, [2]])
    assert.throws(() => table.get({ a: 3 }), /offset 2 is not valid json/)
  })

  it('gives a slow watcher the latest values, and ends it with its signal', async () => {
    await using f = await fixture(brokers())
    const rows = await compacted(f, 1)
    await f.client.send(rows, { key: 'a', value: 0 })
    const table = await f.client.table(rows)
    const stop = new AbortController()
    const changes = table.watch({ signal: stop.signal })
    assert.deepEqual((await changes.next()).value, { key: 'a', value: 0 })
    const brief = [1, null].map((value) => ({ key: 'brief', value }))
    await f.client.send(rows, [...brief, ...range(1, 100).map((value) => ({ key: 'a', value }))])
    await eventually('it is current', () => table.get('a') === 99)
    assert.deepEqual((await changes.next()).value, { key: 'a', value: 99 })
    const next = changes.next()
    stop.abort(new Error('enough'))
    await assert.rejects(next, /enough/)
  })

  it('lets other work run during a long watch, and counts tombstones as memory', async () => {
    await using f = await fixture(brokers())
    const rows = await compacted(f, 1)
    const write = (value: number | null) =>
      f.client.send(
        rows,
        range(0, 2000).map((at) => ({ key: `${value}-${at}`, value })),
      )
    await write(null)
    const tooLarge = { code: 'oversized', message: /0 rows and \d+ tombstones/ }
    await assert.rejects(f.client.table(rows, { maxBytes: 20_000 }), tooLarge)
    await write(1)
    const mirror = mirrorOf(await f.client.table(rows))
    // A watch that never returned to the event loop would finish among these microtasks.
    for (const _ of range(0, 50_000)) await null
    assert.ok(mirror.rows.size < 2000)
    await eventually('it has every row', () => mirror.rows.size === 2000)
  })

  it('fails without compaction, beyond its memory limit, and if its topic is deleted', async () => {
    await using f = await fixture(brokers())
    await assert.rejects(f.client.table(f.numbers), /needs a compacted topic.*topic alter/)
    await assert.rejects(f.client.table(topic('any', { value: string })), /has a key codec/)
    const rows = await compacted(f)
    const [small, large] = [
      await f.client.table(rows, { maxBytes: 2000 }),
      await f.client.table(rows),
    ]
    const mirror = mirrorOf(small)
    await f.client.send(
      rows,
      range(0, 200).map((value) => ({ key: 'same', value })),
    )
    await eventually('updates take no more space', () => small.get('same') === 199)
    await f.client.send(
      rows,
      range(0, 50).map((value) => ({ key: `k${value}`, value })),
    )
    const tooLarge = { code: 'oversized', message: /raise its option maxBytes/ }
    for (const ended of [small.done, mirror.done]) await assert.rejects(ended, tooLarge)
    assert.throws(() => small.get('same'), tooLarge)
    await assert.rejects(f.client.table(rows, { maxBytes: 2000 }), tooLarge)
    await f.client.admin.deleteTopics([rows])
    await assert.rejects(large.done, /deleted/)
  })

  it('drops a row when its ttl has passed, unless it is written again', async () => {
    await using f = await fixture(brokers())
    const month = { 'cleanup.policy': 'compact,delete', 'retention.ms': `${30 * 86_400_000}` }
    const rows = await compacted(f, 3, month)
    const send = (key: string, leftMs: number) =>
      f.client.send(rows, { key, value: 1, timestampMs: Date.now() - 29 * 86_400_000 + leftMs })
    await Promise.all([send('kept', 600_000), ...range(0, 500).map((at) => send(`old${at}`, -1))])
    const table = await f.client.table(rows, { ttl: '29d', maxBytes: 2000 })
    const mirror = mirrorOf(table)
    await Promise.all([send('brief', 1000), send('renewed', 1000), send('renewed', 600_000)])
    await table.sync()
    // No call of the table makes it look at the time.
    await eventually('the watcher sees it go', () => !mirror.rows.has('brief'))
    for (const one of [table, await f.client.table(rows, { ttl: '29d' })])
      assert.deepEqual([...new Map(one.entries()).keys()].sort(), ['kept', 'renewed'])
  })

  it('rejects a retention that ends before the ttl', async () => {
    await using f = await fixture(brokers())
    const policy = { 'cleanup.policy': 'compact,delete', 'retention.ms': '60000' }
    const rows = await compacted(f, 1, policy)
    await assert.rejects(f.client.table(rows), /needs a compacted topic or the option ttl/)
    await assert.rejects(f.client.table(rows, { ttl: '61s' }), /--config retention.ms=61000/)
    await assert.rejects(f.client.table(rows, { ttl: 0 }), /ttl must be at least/)
    await assert.rejects(f.client.table(f.numbers, { ttl: '1s' }), /needs a compacted topic, but/)
    const sized = await compacted(f, 1, { ...policy, 'retention.bytes': '1000000000' })
    await assert.rejects(f.client.table(sized, { ttl: '1m' }), /--config retention.bytes=-1/)
    await f.client.table(rows, { ttl: '1m' })
    await f.client.table(await compacted(f, 1, { ...policy, 'retention.ms': '-1' }), { ttl: '9d' })
    await f.client.table(await compacted(f, 1, { 'retention.ms': '60000' }), { ttl: '9d' })
  })

  it('has every acknowledged record after sync, also in an added partition', async () => {
    await using f = await fixture(brokers())
    const rows = await compacted(f, 1)
    const table = await f.client.table(rows)
    await f.client.admin.createPartitions(rows, 3)
    await using writer = await fixture(brokers())
    const write = async (partition: number) => {
      for (const value of range(0, 20)) {
        await writer.client.send(rows, { key: `k${partition}`, value, partition })
        await table.sync()
        assert.equal(table.get(`k${partition}`), value)
      }
    }
    await Promise.all(range(0, 3).map(write))
  })

  it('waits in sync for an open transaction, but not for its own', async () => {
    await using f = await fixture(brokers())
    const rows = await compacted(f, 1)
    const [table, closed] = [await f.client.table(rows), await f.client.table(rows)]
    const [sent, end] = [gate(), gate()]
    const committed = f.client.transactional(f.group).transaction(async (one) => {
      await one.send(rows, { key: 'first', value: 1 }).finally(sent.open)
      await assert.rejects(table.sync(), /would wait for its own transaction/)
      await end.opened
    })
    await sent.opened
    await f.client.send(rows, { key: 'second', value: 2 })
    const synced = table.sync().then(() => table.size)
    await assert.rejects(table.sync({ signal: AbortSignal.timeout(100) }), { name: 'TimeoutError' })
    await Promise.all([assert.rejects(closed.sync(), { code: 'closed' }), closed.close()])
    end.open()
    assert.deepEqual(await Promise.all([synced, committed]), [2, undefined])
  })
}

const historyOf = async (client: Client, f: Fixture, key: string) =>
  (await Array.fromAsync(client.read(f.numbers, { key }))).map(({ value }) => value)

export function historyTests(brokers: () => string): void {
  it('is complete and in order, with any partitioner, or fails if the key has moved', async () => {
    await using f = await fixture(brokers(), 2)
    const random = new SimRandom(SEED)
    const written: { key: string; value: number; partition: number }[] = []
    const startMs = Date.now() - 100_000
    for (const [partitions, partitioner] of [
      [2, 'java'],
      [2, 'java'],
      [2, 'librdkafka'],
      [3, 'java'],
      [4, 'java'],
    ] as const) {
      if (partitions > 2) await f.client.admin.createPartitions(f.numbers, partitions)
      await using writer = await fixture(brokers(), 1, { partitioner })
      const records = range(written.length, written.length + 60).map((value) => {
        return {
          key: `k${random.between(0, 6) + (value >> 5)}`,
          value,
          timestampMs: startMs - value,
        }
      })
      const places = await writer.client.send(f.numbers, records)
      written.push(...records.map((one, at) => ({ ...one, ...places[at]! })))
      for (const [key, own] of Map.groupBy(written, (one) => one.key)) {
        const history = historyOf(f.client, f, key)
        if (own.some(({ partition }) => partition !== own[0]!.partition))
          await assert.rejects(history, /order of its records is unknown/)
        else
          assert.deepEqual(
            await history,
            own.map(({ value }) => value),
          )
      }
    }
  })

  it('reads the other partitions only as far as they are new', async () => {
    await using f = await fixture(brokers(), 8, { partitioner: 'librdkafka' })
    await f.fill(0, 800, 100)
    let decodedKeys = 0
    const decode = (bytes: Buffer) => {
      decodedKeys++
      return `${bytes}`
    }
    const counted = topic(f.numbers.name, { key: { ...string, decode }, value: json<number>() })
    const read = () => Array.fromAsync(f.client.read(counted, { key: 'k7' }))
    const { partition } = (await read())[0]!
    const all = await f.readAll(f.numbers)
    decodedKeys = 0
    assert.equal((await read()).length, 8)
    assert.equal(decodedKeys, all.filter((one) => one.partition === partition).length + 8)
  })

  it('rejects a missing key, and options that select records', async () => {
    await using f = await fixture(brokers(), 2)
    await assert.rejects(historyOf(f.client, f, undefined as never), /must not be undefined/)
    await assert.rejects(f.client.read(f.numbers, { key: 'a', from: 3 }).next(), /takes no from/)
  })
}

export function resumeTests(brokers: () => string): void {
  for (const from of ['earliest', 'latest'] as const) {
    it(`yields each record from '${from}' once, however often it is interrupted`, async () => {
      await using f = await fixture(brokers(), 3)
      await f.fill(0, 20)
      const random = new SimRandom(SEED)
      const first = f.client.read(f.numbers, { from, until: 'latest' })
      const seen = (await Array.fromAsync(first)).map(({ value }) => value!)
      let resume = first.position
      for (const round of range(1, 8)) {
        if (round === 4) await f.client.admin.createPartitions(f.numbers, 5)
        await using writer = await fixture(brokers())
        const records = range(20 * round, 20 * round + 20).map((value) => ({
          key: `${value}`,
          value,
        }))
        await writer.client.send(f.numbers, records)
        const feed = f.client.read(f.numbers, { from, resume, until: 'latest' })
        const stopAt = round === 7 ? Infinity : seen.length + random.between(1, 20)
        for await (const { value } of feed) if (seen.push(value!) === stopAt) break
        resume = feed.position
        assert.match(resume!, /^[\w.-]{10,30}$/)
      }
      assert.deepEqual(
        seen.sort((a, b) => a - b),
        range(from === 'latest' ? 20 : 0, 160),
      )
    })
  }

  it('covers the partitions of a live feed that have had no record yet', async () => {
    await using f = await fixture(brokers(), 2)
    await f.client.send(f.numbers, { value: 0, partition: 1 })
    const feed = f.client.read(f.numbers, { from: 'latest' })
    let isStarted = false
    const first = feed.next().finally(() => {
      isStarted = true
    })
    while (!isStarted)
      await f.client.send(f.numbers, { value: -1, partition: 0 }).then(() => sleep(50))
    await first
    await feed.return()
    await f.client.send(f.numbers, { value: 1, partition: 1, timestampMs: Date.now() - 60_000 })
    const options = { resume: feed.position, until: 'latest', partitions: [1] } as const
    const rest = await Array.fromAsync(f.client.read(f.numbers, options))
    assert.deepEqual(
      rest.map(({ value }) => value),
      [1],
    )
  })

  it('reports the deleted records of a partition that has yielded none', async () => {
    await using f = await fixture(brokers(), 2)
    await f.client.send(f.numbers, { value: 0, partition: 1 })
    const first = f.client.read(f.numbers, { until: 'latest' })
    await Array.fromAsync(first)
    await f.client.send(
      f.numbers,
      range(0, 3).map((value) => ({ value, partition: 0 })),
    )
    await deleteBefore(brokers(), f, 2)
    const rest = f.client.read(f.numbers, { resume: first.position })
    await assert.rejects(rest.next(), /offsets 0 to 1 .* were deleted/)
  })

  it('rejects a position that is invalid, deleted or of another topic', async () => {
    await using f = await fixture(brokers())
    await using other = await fixture(brokers())
    await f.fill(0, 10)
    const feed = f.client.read(f.numbers)
    await feed.next()
    await feed.return()
    const resume = feed.position!
    const next = (one: Fixture, options: ReadOptions) =>
      one.client.read(one.numbers, options).next()
    for (const text of ['', '7', 'earliest', `${resume}\n`, `${resume}.-1`]) {
      await assert.rejects(next(f, { resume: text }), /must be the position of an earlier read/)
    }
    await assert.rejects(next(f, { resume: `${resume}.0` }), /belongs to another topic/)
    await assert.rejects(next(other, { resume }), /belongs to another topic/)
    await deleteBefore(brokers(), f, 5)
    await assert.rejects(next(f, { resume }), /offsets 1 to 4 .* were deleted/)
    assert.equal((await next(f, { resume, skipGaps: true })).value!.offset, 5)
  })
}
