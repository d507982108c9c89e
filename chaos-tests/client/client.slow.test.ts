/** Tests `odradek/client` on an in-process cluster. `brokers.suite.ts` uses real ones. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'
import { connect, json, string, topic } from '../../libraries/client/client.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { accessOf, clusterOf } from '../../libraries/client/options/access.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'
import { completenessTests } from './testing/completeness.ts'
import { historyTests, resumeTests, tableTests } from './testing/current-state.ts'
import { feedTests } from './testing/feeds.ts'
import { eventually, fixture, range, sorted } from './testing/fixture.ts'
import { positionTests, programTests } from './testing/guarantees.ts'
import { lostResponseTests } from './testing/lost-responses.ts'
import { migrationTests } from './testing/migrating.ts'
import { adminTests, sendTests, transactionTests } from './testing/producing.ts'
import { CLIENT_TEST_SETTINGS } from './testing/settings.ts'

describe('odradek/client', () => {
  let cluster: TestCluster
  const brokers = () => cluster.bootstrap
  before(async () => {
    cluster = await startCluster({ settings: CLIENT_TEST_SETTINGS })
  })
  after(() => cluster.stop())

  describe('sending', () => sendTests(brokers))
  describe('transactions', () => transactionTests(brokers))
  describe('positions', () => positionTests(brokers))
  describe('completeness', () => completenessTests(brokers))
  describe('tables', () => tableTests(brokers))
  describe('feeds', () => feedTests(brokers))
  describe('the history of a key', () => historyTests(brokers))
  describe('resumed reads', () => resumeTests(brokers))
  describe('programs', () => programTests(brokers))
  describe('admin', () => adminTests(brokers))
  describe('migration', () => migrationTests(brokers))
  describe('lost responses', () => lostResponseTests(brokers))

  for (const [before, after] of [
    [6, 2],
    [2, 5],
  ] as const) {
    it(`keeps keys in place when ${before} partitions are recreated as ${after}`, async () => {
      await using f = await fixture(brokers(), before)
      await using other = await fixture(brokers(), after)
      await f.fill(0, 20)
      await other.client.admin.deleteTopics([f.numbers])
      await other.client.admin.createTopics([f.numbers], { partitions: after })
      const sends = []
      for (const call of range(0, 20)) {
        sends.push(f.fill(call * 10, call * 10 + 10))
        await new Promise(setImmediate)
      }
      await Promise.all([...sends, other.fill(0, 200)])
      const placesOf = async (one: typeof f) => {
        const records = await other.readAll(one.numbers)
        records.sort((a, b) => a.key!.localeCompare(b.key!))
        return records.map(({ key, partition, value }) => [key, partition, value])
      }
      assert.deepEqual(await placesOf(f), await placesOf(other))
    })
  }

  it('keeps the 64-bit integers of a job, and adds no job that JSON would change', async () => {
    await using f = await fixture(brokers())
    const jobs = queue(f.another().name, json<unknown>(), f.client)
    const job = { id: 2n ** 63n - 1n, size: 2 ** 60 }
    const seen: unknown[] = []
    await jobs.work({}, (one) => void seen.push(one))
    await assert.rejects(async () => jobs.add({ tags: new Set(['a']) }), /the Set in tags/)
    await jobs.add(job)
    await eventually('it has run', () => seen.length > 0)
    assert.deepEqual(seen, [job])
  })

  it('keeps the digits of a decimal that consumers, workers and replays copy', async () => {
    await using f = await fixture(brokers())
    const row = '{"n":1234567.123456789012345678}'
    const raw = () => topic(f.another().name, { value: string })
    const [input, output] = [raw(), raw()]
    const parsed = ({ name }: { name: string }) => topic(name, { value: json<object>() })
    const jobs = queue(f.another().name, json<object>(), f.client)
    const pass = (job: object) => f.client.send(parsed(output), { value: { ...job } })
    await jobs.work({ attempts: 1 }, async (job) => {
      await pass(job)
      throw new Error('failed')
    })
    await f.client.send(input, { value: row })
    await f.client.consume(parsed(input), { group: f.group }, ({ value }) => jobs.add({ ...value }))
    await eventually('it has failed', async () => (await jobs.deadLetters()).length === 1)
    await jobs.replay({ handler: pass })
    await f.client.consumeBatches(parsed(input), { group: `${f.group}-batches` }, ({ records }) =>
      pass(records[0]!.value!),
    )
    await eventually('the batch is copied', async () => (await f.readAll(output)).length === 3)
    const values = (await f.readAll(output)).map(({ value }) => value)
    assert.deepEqual(values, [row, row, row])
  })

  it('runs each handler in the asynchronous context in which its consumer started', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 20)
    const storage = new AsyncLocalStorage<string>()
    const seen: unknown[] = []
    const handler = async () => {
      seen.push(storage.getStore())
      storage.enterWith('an earlier record')
    }
    await storage.run('start', () => f.client.consume(f.numbers, { group: f.group }, handler))
    await eventually('all are handled', () => seen.length === 20)
    assert.deepEqual(new Set(seen), new Set(['start']))
  })

  it('rejects options for an admin method that takes none', async () => {
    await using f = await fixture(brokers())
    const grow = f.client.admin.createPartitions as (...given: unknown[]) => Promise<void>
    await assert.rejects(grow(f.numbers, 2, { validateOnly: true }), /takes no more options/)
    assert.equal((await f.client.admin.describeTopic(f.numbers)).partitions.length, 1)
  })

  it('gives up after connectTimeout on a server that closes every connection', async () => {
    const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
    await once(server, 'listening')
    const brokers = `127.0.0.1:${(server.address() as AddressInfo).port}`
    const startMs = performance.now()
    const connected = connect({ brokers, connectTimeout: 200, log() {} })
    await assert.rejects(connected, /closed the connection/).finally(() => server.close())
    assert.ok(performance.now() - startMs < 10_000, 'it waited for the request timeout')
  })

  it('suggests the right name for every unknown option', async () => {
    await using f = await fixture(brokers())
    const { client, numbers, group } = f
    const cases: [Promise<unknown>, string][] = [
      [connect({ brokers: brokers(), ssl: true } as never), 'tls'],
      [connect({ brokers: brokers(), sasl: { username: 'a', password: 'b' } } as never), 'user'],
      [client.send(numbers, { value: 1, header: {} } as never), 'headers'],
      [client.consume(numbers, { groupId: group } as never, () => {}), 'group'],
      [client.consumeBatches(numbers, { group, deadletter: 'd' } as never, () => {}), 'deadLetter'],
      [client.read(numbers, { fromBeginning: true } as never).next(), 'from'],
      [client.admin.createTopics(['a'], { numPartitions: 1 } as never), 'partitions'],
      [client.admin.resetOffsets(group, { dryrun: true } as never), 'dryRun'],
    ]
    await Promise.all(
      cases.map(([call, name]) => assert.rejects(call, new RegExp(`did you mean ${name}\\?`))),
    )
  })

  it('rewinds a plain fetcher when its topic is recreated with more records', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 10)
    const connections = clusterOf(accessOf('fetcher', { brokers: brokers() }))
    try {
      const fetcher = new Fetcher(connections, { startAt: 'earliest' })
      const nextOffset = async () => {
        for (;;) for (const { offset } of await fetcher.poll()) return offset
      }
      await fetcher.assign([{ topic: f.numbers.name, partition: 0, offset: 9 }])
      assert.equal(await nextOffset(), 9)
      await f.client.admin.deleteTopics([f.numbers])
      await f.client.admin.createTopics([f.numbers], { partitions: 1 })
      await f.fill(0, 25)
      assert.equal(await nextOffset(), 0)
    } finally {
      await connections.close()
    }
  })

  it('closes a queue that was created with it', async () => {
    await using f = await fixture(brokers())
    const jobs = queue(f.numbers.name, json<number>(), f.client)
    const added = jobs.add(7)
    await f.client.close()
    assert.equal((await added).offset, 0)
    await assert.rejects(jobs.add(8), /closed/)
  })

  it('loses, repeats and reorders nothing while each node is killed in turn', async () => {
    await using f = await fixture(brokers(), 3)
    const seen: number[] = []
    await f.client.consume(f.numbers, { group: f.group }, ({ value }) => seen.push(value!))
    const sends: Promise<unknown>[] = []
    const timer = setInterval(() => sends.push(f.fill(sends.length, sends.length + 1)), 5)
    try {
      for (const node of cluster.nodes) {
        await node.kill()
        const target = sends.length + 10
        await eventually('records flow again', () => seen.length > target)
        await node.start()
        await eventually('the node is in sync', async () => {
          return (await f.client.admin.describeTopic(f.numbers)).partitions.every(
            ({ isr }) => isr.length === 3,
          )
        })
      }
    } finally {
      clearInterval(timer)
    }
    await Promise.all(sends)
    await eventually('all arrive', () => seen.length >= sends.length)
    assert.deepEqual(sorted(seen), range(0, sends.length))
    for (const key of range(0, 7)) {
      const ofKey = seen.filter((value) => value % 7 === key)
      assert.deepEqual(ofKey, sorted(ofKey))
    }
  })
})
