/** The nodes' side of the mirror, in the simulation. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { seeds } from '../../base/testing/test-run.ts'
import {
  BASE_TIMESTAMP_AT,
  MAX_TIMESTAMP_AT,
  sealBatch,
} from '../../base/wire/batch/batch-layout.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { deleteGroup } from '../../libraries/client/admin/groups.ts'
import { changeMirror, lookUpTopics, mirrorStatus } from '../../libraries/client/admin/mirror.ts'
import { assertSame, textRecords } from './party.ts'
import { SimPair } from './sim-pair.ts'

const TOPIC = 'orders'
const COMPACTED = {
  'cleanup.policy': 'compact',
  'min.cleanable.dirty.ratio': '0',
  'segment.ms': '200',
}
const SEEDS = seeds(1, 1)

const keyed = (count: number, key = 'key') => textRecords(count, { key: Buffer.from(key) })

async function startCopy({ here, source }: SimPair, settings: Record<string, string> = {}) {
  await source.create(TOPIC, 1, settings)
  const { clusterId, topics } = await source.cluster.metadata([TOPIC])
  const stored = { include: [], exclude: [], configFile: '', sourceRegistry: '', registry: '' }
  const mirrorId = await changeMirror(here.requests, 'connect', {
    sources: [
      { ...stored, clusterId: clusterId!, bootstrap: [source.bootstrap], throttleRate: -1 },
    ],
    security: Buffer.from('{}'),
  })
  const configs = Object.entries(settings).map(([name, value]) => ({ name, value }))
  const sourceTopicId = topics[0]!.topicId
  const topic = { name: TOPIC, sourceTopicId, partitionCount: 1, configs, ranges: [] }
  await changeMirror(here.requests, 'add', { mirrorId, topics: [topic] })
}

/** Returns the state of the copy once it has caught up or stopped. */
async function outcomeOf(pair: SimPair): Promise<string> {
  const read = async () => (await mirrorStatus(pair.here.requests, true))!.topics[0]!.partitions[0]!
  await pair.until('the copy has caught up or stopped', async () => {
    const { state, copiedOffset, sourceEndOffset } = await read()
    return state === 'stopped' || (state === 'copying' && copiedOffset === sourceEndOffset)
  })
  return (await read()).state
}

async function writeFor({ source, cluster }: SimPair, durationMs: number): Promise<void> {
  for (const endMs = cluster.nowMs + durationMs; cluster.nowMs < endMs;) {
    await source.send(TOPIC, keyed(2))
    await source.cluster.pause(50)
  }
}

describe('chaos-tests/mirror: the copy of records', () => {
  for (const seed of SEEDS) {
    it(`equals its source after kills and power losses on both sides (seed ${seed})`, () =>
      SimPair.play(seed, 3, async (pair) => {
        const { cluster, here, source } = pair
        const random = new SimRandom(seed)
        await startCopy(pair)
        for (let round = 0; round < 6; round++) {
          await source.generate(random, TOPIC, 5)
          await pair.pause(random.below(30))
          const victims = cluster.nodes.filter(() => random.chance(0.4))
          for (const node of victims) cluster[random.chance(0.5) ? 'kill' : 'powerLoss'](node)
          if (!victims.includes(pair.sourceNode) && random.chance(0.5)) {
            await source.send(TOPIC, textRecords(10))
            await source.deleteBefore(TOPIC, 0, (await source.ranges(TOPIC))[0]!.latest)
          }
          await pair.pause(random.below(2000))
          for (const node of victims) cluster.start(node)
          await pair.pause(random.below(2000))
        }
        for (const group of ['billing', 'audit']) await deleteGroup(source.requests, group)
        assert.equal(await outcomeOf(pair), 'copying')
        await pair.pause(1000)
        await assertSame(source, here, [TOPIC])
      }))
  }

  const limits = {
    compaction: COMPACTED,
    'size limit': { 'retention.bytes': '1', 'segment.ms': '200' },
  }
  for (const [name, settings] of Object.entries(limits)) {
    it(`keeps all records after the source has dropped its ${name}`, () =>
      SimPair.play(1, 1, async (pair) => {
        const { here, source } = pair
        await startCopy(pair, settings)
        const lifted = { 'cleanup.policy': 'delete', 'retention.bytes': -1 }
        await alterConfigs(source.requests, { topic: TOPIC }, lifted)
        await writeFor(pair, 1500)
        await pair.pause(70_000)
        await assertSame(source, here, [TOPIC])
      }))
  }

  for (const [pauseMs, state] of [
    [2000, 'copying'],
    [13_000, 'stopped'],
  ] as const) {
    it(`is ${state} after a busy compacted partition has been down for ${pauseMs} ms`, () =>
      SimPair.play(1, 1, async (pair) => {
        await startCopy(pair, { ...COMPACTED, 'delete.retention.ms': '12000' })
        await writeFor(pair, 13_000)
        pair.cluster.kill(pair.nodes[0]!)
        const { latest } = (await pair.source.ranges(TOPIC))[0]!
        await writeFor(pair, pauseMs)
        await pair.until('the source has compacted the next record', async () =>
          (await pair.source.records(TOPIC)).every((line) => !line.startsWith(`0@${latest} `)),
        )
        pair.cluster.start(pair.nodes[0]!)
        assert.equal(await outcomeOf(pair), state)
      }))
  }

  for (const timestamp of [1_700_000_000_123_456_789n, 2n ** 63n - 1n]) {
    it(`serves a record with the timestamp ${timestamp}, also after a restart`, () =>
      SimPair.play(1, 1, async (pair) => {
        const { cluster, here, sourceNode } = pair
        const node = pair.nodes[0]!
        await startCopy(pair)
        // Kafka accepts this batch from a producer, but a node does not.
        const producer = { producerId: 7, producerEpoch: 0, baseSequence: 0, leaderEpoch: 0 }
        const batch = encodeBatch([{ timestampMs: 0, key: null, value: null }], producer)
        for (const at of [BASE_TIMESTAMP_AT, MAX_TIMESTAMP_AT]) batch.writeBigInt64BE(timestamp, at)
        sealBatch(batch, 0, batch.length)
        sourceNode.running!.partitions.find(TOPIC, 0)!.log.appendAsFollower(batch, 0, batch.length)
        await pair.source.send(TOPIC, textRecords(1))
        await outcomeOf(pair)
        cluster.stop(node)
        cluster.start(node)
        await pair.until('the node has restarted', () => node.running !== undefined)
        const found = await lookUpTopics(here.requests, [TOPIC], { at: 1 })
        assert.deepEqual(found.get(TOPIC)!.offsets, [0])
        await assertSame(pair.source, here, [TOPIC])
        const events = node.host.logLines.map(({ fields }) => String(fields?.['event']))
        assert.deepEqual(
          events.filter((event) => /corrupt|invalid/.test(event)),
          [],
        )
      }))
  }
})
