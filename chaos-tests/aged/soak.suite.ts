/** `SOAK_MINUTES` sets the duration. */
import assert from 'node:assert/strict'
import kafkajs from 'kafkajs'
import { skip } from '../../base/testing/skip.ts'
import { page } from '../../tools/rig/nodes.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { PROBED_NODES, type Usage, usageOf } from './cluster/usage.ts'

const DURATION_MS = Number(process.env['SOAK_MINUTES'] ?? 25) * 60_000
const SAMPLES = 60
/** How far the lowest value of the last third may be above that of the middle third. */
const GROWTH_MAX = { heapBytes: 2e6, bufferBytes: 4e6, descriptors: 20, timers: 40 }
/** Whatever a node keeps for a while expires within the first third of the run. */
const SETTINGS = {
  'num.partitions': '3',
  'log.roll.ms': '1000',
  'log.retention.ms': '20000',
  'log.retention.check.interval.ms': '2000',
  'log.segment.delete.delay.ms': '1000',
  'log.cleaner.backoff.ms': '2000',
  // Transaction markers would otherwise stay for a day, and make compaction ever less frequent.
  'log.cleaner.delete.retention.ms': '20000',
  'group.initial.rebalance.delay.ms': '0',
  'offsets.topic.num.partitions': '3',
  'offsets.retention.minutes': '1',
  'offsets.retention.check.interval.ms': '10000',
  'transaction.state.log.num.partitions': '3',
  'transactional.id.expiration.ms': '60000',
  'transaction.remove.expired.transaction.cleanup.interval.ms': '10000',
  'producer.id.expiration.ms': '60000',
  'producer.id.expiration.check.interval.ms': '10000',
}

/** A client, topic, group and transactional ID with new names. Only the topic is deleted. */
async function visit(brokers: string[], name: string): Promise<void> {
  const retry = { retries: 20, initialRetryTime: 30, maxRetryTime: 1000 }
  const kafka = new kafkajs.Kafka({
    brokers,
    clientId: name,
    retry,
    logLevel: kafkajs.logLevel.NOTHING,
  })
  const admin = kafka.admin()
  const createPartitioner = kafkajs.Partitioners.DefaultPartitioner
  const producer = kafka.producer({ transactionalId: name, createPartitioner })
  const consumer = kafka.consumer({ groupId: name, maxWaitTimeInMs: 100 })
  const clients = [admin, producer, consumer]
  try {
    for (const client of clients) await client.connect()
    const table = { topic: 'table', configEntries: [{ name: 'cleanup.policy', value: 'compact' }] }
    const topics = [{ topic: name }, { topic: 'events' }, table]
    await admin.createTopics({ topics, waitForLeaders: false })
    for (const end of ['abort', 'commit'] as const) {
      const messages = Array.from({ length: 30 }, (_, key) => ({
        key: `${key}`,
        value: end.padEnd(500),
      }))
      const transaction = await producer.transaction()
      for (const { topic } of topics) await transaction.send({ topic, messages })
      await transaction[end]()
    }
    await consumer.subscribe({ topic: name, fromBeginning: true })
    const first = await new Promise((resolve, reject) => {
      consumer
        .run({ eachMessage: async ({ message }) => resolve(`${message.value}`.trim()) })
        .catch(reject)
      setTimeout(reject, 15_000, new Error(`${name} received no record`)).unref()
    })
    assert.equal(first, 'commit')
  } finally {
    await consumer.stop()
    await admin
      .deleteTopics({ topics: [name] })
      .finally(() => Promise.all(clients.map((one) => one.disconnect())))
  }
}

describe('a cluster with fast rolls, whose clients, groups and topics come and go', () => {
  it('levels off in memory, descriptors and timers', async function () {
    this.timeout(DURATION_MS + 180_000)
    if (process.platform !== 'linux') skip(this, 'the counters come from /proc')
    const group = await ServerGroup.start({ ...PROBED_NODES, properties: SETTINGS })
    const samples: Usage[][] = []
    const errors: unknown[] = []
    let visits = 0
    try {
      for (const startedMs = Date.now(); samples.length < SAMPLES;) {
        const visiting = visit(group.bootstrap.split(','), `visit-${visits++}`).catch((error) => {
          if (error instanceof assert.AssertionError) throw error
          errors.push(error)
        })
        await Promise.all([visiting, sleep(1000)])
        if (Date.now() - startedMs < (DURATION_MS * (samples.length + 1)) / SAMPLES) continue
        for (const { ports } of group.nodes) await page(ports.http, '/metrics')
        samples.push(await Promise.all(group.nodes.map((node) => usageOf(node, 'collect'))))
      }
    } finally {
      await group.remove()
    }
    assert.ok(
      errors.length < visits / 10,
      `${errors.length} of ${visits} visits failed: ${errors[0]}`,
    )
    const growing: string[] = []
    for (const [name, limit] of Object.entries(GROWTH_MAX)) {
      for (const node of group.nodes.keys()) {
        const values = samples.map((all) => all[node]![name as keyof Usage])
        const lowestIn = (third: number) =>
          Math.min(...values.slice((third * SAMPLES) / 3).slice(0, SAMPLES / 3))
        const shown = `${name} of node ${node + 1}, ${visits} visits: ${[0, 1, 2].map(lowestIn)}`
        process.stdout.write(`${shown}\n`)
        if (lowestIn(2) - lowestIn(1) > limit) growing.push(shown)
      }
    }
    assert.deepEqual(growing, [])
  })
})
