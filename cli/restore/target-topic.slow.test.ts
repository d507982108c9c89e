/** Restores directories that real nodes have written, into topics with generated settings. */
import assert from 'node:assert/strict'
import {
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import * as fc from 'fast-check'
import { UserError } from '../../base/errors.ts'
import { until } from '../../base/testing/until.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { startCluster } from '../../testing/cluster.ts'
import { withCluster } from '../client/session.ts'
import { restore, summaryOf } from '../commands/topics/restore.ts'

const DAY_MS = 86_400_000
const SEGMENT = `${'0'.repeat(20)}.log`
const SETTINGS = { 'log.retention.check.interval.ms': 1 }

async function create(cluster: Cluster, name: string, partitions: number, settings: string[]) {
  const pairs = new Map(settings.map((one) => one.split('=') as [string, string]))
  const configs = [...pairs].map(([name, value]) => ({ name, value }))
  const topic = { name, numPartitions: partitions, replicationFactor: 1, assignments: [], configs }
  const request = { topics: [topic], timeoutMs: 5000, validateOnly: false }
  assert.equal((await cluster.request(undefined, createTopics, request)).topics[0]?.errorCode, 0)
}

async function read(cluster: Cluster, topic: string, partition: number) {
  const consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 1 })
  const end = await consumer.offset(topic, partition, 'latest')
  await consumer.assign([{ topic, partition }])
  const found = []
  while (consumer.positions()[0]!.offset < end) found.push(...(await consumer.poll()))
  return found
}

const messageOf = (running: Promise<void>) =>
  running.then(
    () => undefined,
    (error) => (error instanceof UserError ? error.message : Promise.reject(error)),
  )
const advisedSettings = (message: string) => /--config (.*)/.exec(message)?.[1]?.split(' ') ?? []
const at = (bootstrap: string) => ({ bootstrap, output: 'text', timeout: '20000' })

describe('cli/restore/target-topic', () => {
  const { write } = process.stderr
  let root: string
  beforeEach(() => {
    process.stderr.write = () => true // Each restore prints its result.
    root = mkdtempSync(join(tmpdir(), 'odradek-restore-'))
  })
  afterEach(() => {
    process.stderr.write = write
    rmSync(root, { recursive: true })
  })

  function folderWith(records: { timestampMs: number; key: string | null; size: number }[]) {
    const folder = join(root, 'source-0')
    mkdirSync(folder, { recursive: true })
    const batch = records.map(({ timestampMs, key, size }) => {
      return { timestampMs, key: key === null ? null : Buffer.from(key), value: Buffer.alloc(size) }
    })
    writeFileSync(join(folder, SEGMENT), encodeBatch(batch, { baseOffset: 0 }))
    return folder
  }

  it('sends nothing unless the topic keeps every record, and advises how it can', async () => {
    const record = fc.record({
      days: fc.constantFrom(-400, -30, -6.9, -1, 0, 2),
      key: fc.constantFrom(null, 'a', 'b', 'c', 'd', 'e'),
      size: fc.constantFrom(1, 5000),
    })
    const settings = fc.subarray([
      'retention.bytes=4000',
      'cleanup.policy=compact,delete',
      'cleanup.policy=compact',
      'max.message.bytes=2000',
      'message.timestamp.type=LogAppendTime',
      `message.timestamp.before.max.ms=${2 * DAY_MS}`,
    ])
    await using nodes = await startCluster({ nodes: 1, settings: SETTINGS })
    await withCluster(at(nodes.bootstrap), async (cluster) => {
      let count = 0
      const records = fc.array(record, { minLength: 1, maxLength: 4 })
      const property = fc.property(records, settings, async (shapes, given) => {
        const sent = shapes.map((one) => {
          return { ...one, timestampMs: Math.round(Date.now() + one.days * DAY_MS) }
        })
        const folder = folderWith(sent)
        let topic = `t${count++}`
        let final = given
        await create(cluster, topic, 1, given)
        const message = await messageOf(restore(cluster, folder, { topic, partition: 0 }))
        if (message !== undefined) {
          assert.deepEqual(await read(cluster, topic, 0), [])
          topic = `t${count++}`
          final = [...given, ...advisedSettings(message)]
          await create(cluster, topic, 1, final)
          await restore(cluster, folder, { topic, partition: 0 })
        }
        const stored = (await read(cluster, topic, 0)).map(({ timestampMs }) => timestampMs)
        assert.deepEqual(
          stored,
          sent.map(({ timestampMs }) => timestampMs),
        )
        // Deletion happens later, so compare the settings with what would be deleted.
        const value = (name: string) => final.findLast((one) => one.startsWith(name))?.split('=')[1]
        const policy = value('cleanup.policy') ?? 'delete'
        if (policy.includes('compact')) {
          assert.equal(new Set(sent.map(({ key }) => key)).size, sent.length)
        }
        if (!policy.includes('delete')) return
        assert.ok(value('retention.bytes') !== '4000' || sent.every(({ size }) => size < 4000))
      })
      await fc.assert(property, { numRuns: 60 })
    })
  })

  it('does not replace the current values of a compacted topic, unless it is forced', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    await withCluster(at(nodes.bootstrap), async (cluster) => {
      const target = { topic: 'table', partition: 0 }
      let time = 1
      const withKey = (key: string) => folderWith([{ timestampMs: time++, key, size: 1 }])
      await create(cluster, 'table', 1, ['cleanup.policy=compact'])
      await restore(cluster, withKey('a'), target)
      await restore(cluster, withKey('b'), target)
      await assert.rejects(restore(cluster, withKey('a'), target), /compaction replaces/)
      await restore(cluster, withKey('a'), target, { force: true })
      assert.equal((await read(cluster, 'table', 0)).length, 3)
    })
  })

  it('does not push the records of the target out of its retention.bytes', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    await withCluster(at(nodes.bootstrap), async (cluster) => {
      const target = { topic: 'bounded', partition: 0 }
      const folder = () => folderWith([{ timestampMs: Date.now(), key: 'a', size: 4000 }])
      await create(cluster, 'bounded', 1, ['retention.bytes=10000'])
      await restore(cluster, folder(), target)
      await restore(cluster, folder(), target)
      await assert.rejects(restore(cluster, folder(), target), /already has/)
    })
  })

  it("advises the original topic's shape, and finds records in the journal", async () => {
    const live = join(root, 'live')
    const copy = join(root, 'copy')
    let sent = 0
    {
      await using nodes = await startCluster({ nodes: 1, directory: live })
      await withCluster(at(nodes.bootstrap), async (cluster) => {
        await create(cluster, 'orders', 3, ['retention.ms=-1', 'segment.ms=123456789'])
        const producer = new Producer(cluster)
        const record = { value: Buffer.from('x'), partition: 0, timestampMs: 1000 }
        const has = (name: string) =>
          readdirSync(live, { recursive: true }).find((one) => `${one}`.endsWith(name))
        await until('the journal exists', async () => {
          sent += (await producer.send('orders', [record])).length
          return has('.journal-0') !== undefined && sent > 20
        })
        const directory = dirname(join(live, `${has('orders-0')}`))
        const segment = join(directory, 'orders-0', SEGMENT)
        const { size } = statSync(segment)
        for (let i = 0; i < 10; i++) sent += (await producer.send('orders', [record])).length
        cpSync(directory, copy, { recursive: true, filter: (path) => !path.endsWith('.lock') })
        truncateSync(join(copy, 'orders-0', SEGMENT), size + 7)
      })
    }
    for (const other of ['orders-1', 'orders-2']) rmSync(join(copy, other), { recursive: true })
    const folder = join(copy, 'orders-0')
    const target = { topic: 'orders', partition: 0 }
    assert.match(summaryOf(folder, target), new RegExp(`: ${sent} records`))
    await using nodes = await startCluster({ nodes: 1 })
    await withCluster(at(nodes.bootstrap), async (cluster) => {
      const message = (await messageOf(restore(cluster, folder, target)))!
      assert.match(message, /topic create orders --partitions 3 --replicas 1 /)
      assert.deepEqual(advisedSettings(message).sort(), ['retention.ms=-1', 'segment.ms=123456789'])
      await create(cluster, 'orders', 3, advisedSettings(message))
      await restore(cluster, folder, target)
      assert.equal((await read(cluster, 'orders', 0)).length, sent)
    })
  })
})
