/** Tests of feeds, for any broker. */
import assert from 'node:assert/strict'
import {
  type Feed,
  type FeedRecord,
  type FollowOptions,
  json,
  string,
  topic,
} from '../../../libraries/client/client.ts'
import { eventually, fixture, gate, range, sleep } from './fixture.ts'

const MISSING = { code: 'missing', message: /no longer has/ }

/** Returns the first `count` records that a follower gets. */
export async function take<K, V>(feed: Feed<K, V>, key: K, count: number, options?: FollowOptions) {
  const records: FeedRecord<K, V>[] = []
  for await (const record of feed.follow(key, options)) if (records.push(record) === count) break
  return records
}

const valuesOf = async <V>(records: Promise<{ value: V }[]>) =>
  (await records).map(({ value }) => value)

export function feedTests(brokers: () => string): void {
  it('continues after each position in another process, with any partitioner', async () => {
    await using f = await fixture(brokers(), 5, { partitioner: 'librdkafka' })
    await using other = await fixture(brokers())
    await f.fill(0, 21)
    const feed = await f.client.feed(f.numbers)
    const live = take(feed, 'k1', 6)
    await f.fill(21, 42)
    const all = await live
    assert.deepEqual(await valuesOf(live), [1, 8, 15, 22, 29, 36])
    const replica = await other.client.feed(f.numbers)
    await f.client.send(f.numbers, { key: 'k1', value: null, headers: { a: 'é', b: null } })
    all.push(...(await take(feed, 'k1', 1, { after: all.at(-1)!.position })))
    assert.deepEqual(all.at(-1)!.headers, { a: Buffer.from('é'), b: null })
    for (const at of range(0, 6)) {
      const after = all[at]!.position
      assert.deepEqual(await take(replica, 'k1', 6 - at, { after }), all.slice(at + 1))
    }
    const stored = (await f.readAll(f.numbers)).filter(({ key }) => key === 'k1')
    assert.deepEqual(
      all.map(({ position, ...record }) => record),
      stored,
    )
  })

  it('rejects a position of another key or topic, or beyond the log', async () => {
    await using f = await fixture(brokers(), 1)
    await f.fill(0, 14)
    const feed = await f.client.feed(f.numbers)
    const { position } = (await take(feed, 'k1', 1))[0]!
    const [id] = position.split('.')
    await assert.rejects(take(feed, 'k2', 1, { after: position }), MISSING)
    for (const after of [`${id}.0.14`, `${id}.0.999999`, `${id}.7.1`, 'abcdefgh.0.1'])
      await assert.rejects(take(feed, 'k1', 1, { after }), MISSING)
    for (const after of ['', '7', `${position}\n`, `${id}.0.-1`, 7 as never])
      await assert.rejects(take(feed, 'k1', 1, { after }), { code: 'invalid' })
    await assert.rejects(take(feed, undefined as never, 1), /must not be undefined/)
    await assert.rejects(take(feed, 'k1', 1, { afer: '' } as never), /did you mean after/)
    const waiting = take(feed, 'k1', 99)
    waiting.catch(() => {})
    await f.client.admin.deleteTopics([f.numbers])
    await f.client.admin.createTopics([f.numbers], { partitions: 1 })
    for (const ended of [feed.done, waiting]) await assert.rejects(ended, /deleted/)
    await using other = await fixture(brokers())
    await other.client.send(
      f.numbers,
      range(0, 14).map((value) => ({ key: 'k1', value })),
    )
    const next = await other.client.feed(f.numbers)
    await assert.rejects(take(next, 'k1', 1, { after: position }), MISSING)
  })

  it('loads only recent records, and keeps a quiet follower when they are dropped', async () => {
    await using f = await fixture(brokers(), 2)
    await f.client.send(f.numbers, { key: 'a', value: 0, timestampMs: Date.now() - 600_000 })
    await f.client.send(f.numbers, { key: 'a', value: 1 })
    assert.deepEqual(
      await valuesOf(take(await f.client.feed(f.numbers, { keep: '5m' }), 'a', 1)),
      [1],
    )
    const feed = await f.client.feed(f.numbers, { keep: '1s' })
    const quiet = feed.follow('b')
    const first = quiet.next()
    await f.client.send(f.numbers, { key: 'b', value: 2 })
    const after = (await first).value!.position
    const isGone = () => take(feed, 'b', 1, { after, signal: AbortSignal.timeout(50) })
    await eventually(
      'it is dropped',
      () => isGone().catch(({ code }) => code === 'missing') as never,
    )
    await f.client.send(f.numbers, { key: 'b', value: 3 })
    assert.equal((await quiet.next()).value!.value, 3)
  })

  it('yields only committed records, and starts during an open transaction', async () => {
    await using f = await fixture(brokers())
    const producer = f.client.transactional(f.group)
    const [sent, end] = [gate(), gate()]
    const aborted = producer.transaction(async (one) => {
      await one.send(f.numbers, { key: 'a', value: 0 })
      sent.open()
      await end.opened
      throw new Error('abort')
    })
    await sent.opened
    await f.client.send(f.numbers, { key: 'a', value: 1 })
    const values = valuesOf(take(await f.client.feed(f.numbers), 'a', 2))
    end.open()
    await assert.rejects(aborted, /abort/)
    await producer.transaction((one) => one.send(f.numbers, { key: 'a', value: 2 }))
    assert.deepEqual(await values, [1, 2])
  })

  it('finds added partitions, and fails only the followers of a key that has moved', async () => {
    await using f = await fixture(brokers())
    await f.client.send(f.numbers, { key: 'moved', value: 0 })
    const feed = await f.client.feed(f.numbers)
    const moved = assert.rejects(take(feed, 'moved', 2), /order of its records is unknown/)
    await f.client.admin.createPartitions(f.numbers, 2)
    await using other = await fixture(brokers())
    const send = (key: string, value: number, timestampMs?: number) =>
      other.client.send(f.numbers, { key, value, partition: 1, timestampMs })
    await send('old', 1, Date.now() - 3_600_000)
    await Promise.all([send('new', 2), send('new', 3), send('moved', 4)])
    const replica = await other.client.feed(f.numbers)
    const after = (await take(replica, 'new', 1))[0]!.position
    assert.deepEqual(await valuesOf(take(feed, 'new', 1, { after })), [3])
    assert.deepEqual(await valuesOf(take(feed, 'old', 1)), [1])
    await moved
    await assert.rejects(take(replica, 'moved', 1), { code: 'conflict' })
  })

  it('fails a slow follower at the memory limit, and delays no other', async () => {
    await using f = await fixture(brokers())
    const feed = await f.client.feed(f.numbers, { maxBytes: 20_000 })
    const [slow, quick] = [feed.follow('k0'), valuesOf(take(feed, 'k0', 3000))]
    const first = slow.next()
    await f.fill(0, 3000, 1)
    assert.deepEqual(await quick, range(0, 3000))
    const after = (await first).value!.position
    await assert.rejects(slow.next(), MISSING)
    await assert.rejects(take(feed, 'k0', 1, { after }), MISSING)
    assert.ok((await valuesOf(take(feed, 'k0', 1)))[0]! > 2900)
  })

  it('keeps the newest records of all partitions if its backlog exceeds the limit', async () => {
    await using f = await fixture(brokers(), 3)
    const chat = topic(f.numbers.name, { key: string, value: string })
    const send = (key: string, partition: number, count: number, ageMs: number) => {
      const [value, timestampMs] = ['x'.repeat(50_000), Date.now() - ageMs]
      return f.client.send(
        chat,
        range(0, count).map(() => ({ key, value, partition, timestampMs })),
      )
    }
    await send('moved', 1, 2, 90_000)
    await send('busy', 0, 60, 60_000)
    await Promise.all([send('quiet', 2, 3, 0), send('moved', 2, 1, 0)])
    const feed = await f.client.feed(chat, { maxBytes: 1_000_000 })
    const offsetsOf = async (key: string, count: number) =>
      (await take(feed, key, count, { signal: AbortSignal.timeout(2000) })).map((one) => one.offset)
    assert.deepEqual(await offsetsOf('quiet', 3), [0, 1, 2])
    assert.deepEqual(await offsetsOf('moved', 1), [3])
    assert.deepEqual(await offsetsOf('busy', 15), range(45, 60))
  })

  it('compares keys by value, and fails only the follower of an invalid record', async () => {
    await using f = await fixture(brokers())
    await f.client.send(topic(f.numbers.name, { key: string, value: string }), [
      { key: '{"a":1,"b":2}', value: '1' },
      { key: '{"a":3}', value: 'not JSON' },
      { value: 'no key' },
      { key: '{ "b": 2, "a": 1 }', value: '2' },
    ])
    const codecs = { key: json<Record<string, number>>(), value: json<number>() }
    const feed = await f.client.feed(topic(f.numbers.name, codecs))
    await assert.rejects(take(feed, { a: 3 }, 1), { code: 'undecodable', offset: 1 })
    assert.deepEqual(await valuesOf(take(feed, { b: 2, a: 1 }, 2)), [1, 2])
  })

  it('ends a follower with its signal, and with the client', async () => {
    await using f = await fixture(brokers())
    const feed = await f.client.feed(f.numbers)
    const stop = new AbortController()
    const [aborted, closed] = [take(feed, 'a', 1, { signal: stop.signal }), take(feed, 'a', 1)]
    await sleep(1)
    stop.abort(new Error('enough'))
    await assert.rejects(aborted, /enough/)
    await f.client.close()
    assert.deepEqual([await closed, await feed.done], [[], undefined])
    await assert.rejects(take(feed, 'a', 1), { code: 'closed' })
  })
}
