import assert from 'node:assert/strict'
import { RpcError } from '../../../base/rpc.ts'
import { SimWorld } from '../../../base/sim/world.ts'
import { finish } from '../../../base/slices.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { simNodeSettings } from '../../../kafka/config/testing/node-settings.ts'
import { EMPTY_IMAGE, type MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { throughputRequest } from '../../../proto/codecs.ts'
import { Node } from '../../node.ts'
import { helloOf, type SelfIdentity } from '../../peers/hello.ts'
import { ClusterThroughput, type ThroughputOfCluster } from './cluster-throughput.ts'
import { type Flow, ThroughputMeter } from './throughput.ts'

const IDS = [1, 2, 3]
const VOTERS = IDS.map((id) => `${id}@node-${id}:9093`).join(',')

const selfOf = (nodeId: number, clusterId = 'c'): SelfIdentity => ({
  nodeId,
  directoryId: `directory-${nodeId}`,
  incarnationId: `${nodeId}.1`,
  clusterId: () => clusterId,
})

/** An image with one topic, whose partition k is led by node k + 1. */
function image(): MetadataImage {
  const topics = EMPTY_IMAGE.topics.draft()
  const partitions = IDS.map((leader) => ({ index: leader - 1, leader }))
  topics.set('t', { name: 't', id: 'AAAAAAAAAAAAAAAAAAAAAA', partitions: partitions as never })
  const brokers = new Map(IDS.map((id) => [id, { id, isFenced: false }]))
  return { ...EMPTY_IMAGE, topics: topics.finish(), brokers: brokers as never }
}

/** Feeds each partition at the given rate for 20 s. */
function meterOf(nodeId: number, rates: Readonly<Record<number, number>>): ThroughputMeter {
  const meter = new ThroughputMeter(nodeId)
  const flows = Object.keys(rates).map((index) => {
    return {
      topic: 't',
      index: Number(index),
      isLeader: true,
      traffic: { recordsIn: 0, controlRecordsIn: 0, bytesIn: 0 },
    }
  })
  for (let second = 0; second < 20; second++) {
    finish(meter.sample(flows as Flow[], second * 1000, second * 1000))
    for (const flow of flows) {
      flow.traffic.recordsIn += rates[flow.index]!
      flow.traffic.bytesIn += 10 * rates[flow.index]!
    }
  }
  return meter
}

/** Node 1 of three, which can reach all nodes except those in `away`. */
function cluster(meters: readonly ThroughputMeter[], away: readonly number[]) {
  const nodes: ClusterThroughput[] = []
  for (const [at, meter] of meters.entries()) {
    nodes.push(
      new ClusterThroughput({
        self: selfOf(at + 1),
        meter,
        image,
        peer: (id) => ({
          call: (_method, request) =>
            away.includes(id)
              ? Promise.reject(new RpcError('unavailable', 'away'))
              : nodes[id - 1]!.answer(Buffer.from(request)).then((bytes) => Buffer.from(bytes)),
          stream: () => assert.fail('calls only'),
          close() {},
        }),
      }),
    )
  }
  return nodes[0]!
}

const ratesOf = ({ partitions }: ThroughputOfCluster) =>
  partitions.map(({ partition, leader, recordsPerSecond }) => [partition, leader, recordsPerSecond])

describe('node/health/samples/cluster-throughput', () => {
  it('is the sum of the partitions of all nodes', async () => {
    const meters = [meterOf(1, { 0: 100 }), meterOf(2, { 1: 50 }), meterOf(3, { 2: 7 })]
    const found = await cluster(meters, []).read()
    assert.deepEqual(ratesOf(found), [
      [0, 1, 100],
      [1, 2, 50],
      [2, 3, 7],
    ])
    assert.deepEqual(found.total, { recordsPerSecond: 157, bytesPerSecond: 1570 })
    assert.equal(found.history.at(-1)?.recordsPerSecond, 157)
    assert.equal(found.history.length, 20)
    assert.deepEqual(found.unheard, [])
  })

  it('omits idle partitions only for the caller that allows it', async () => {
    const node = cluster([meterOf(1, { 0: 0 }), meterOf(2, { 1: 50 }), meterOf(3, { 2: 0 })], [])
    const [active, all] = await Promise.all([node.read(true), node.read()])
    assert.deepEqual(ratesOf(active), [[1, 2, 50]])
    assert.equal(all.partitions.length, 3)
    assert.deepEqual([active.total, active.history], [all.total, all.history])
  })

  it('lists the nodes that did not respond', async () => {
    const meters = [meterOf(1, { 0: 100 }), meterOf(2, { 1: 50 }), meterOf(3, { 2: 7 })]
    const found = await cluster(meters, [3]).read()
    assert.deepEqual(found.unheard, [3])
    assert.equal(found.total.recordsPerSecond, 150)
  })

  it('says how much of the history a restarted node still covers', async () => {
    const restarted = new ThroughputMeter(3)
    for (const atMs of [18_000, 19_000]) finish(restarted.sample([], atMs, atMs))
    const found = await cluster([meterOf(1, { 0: 100 }), meterOf(2, {}), restarted], []).read()
    assert.deepEqual([found.history.length, found.completeSeconds], [20, 2])
  })

  it('counts a partition that has just moved once, at its leader', async () => {
    const meters = [meterOf(1, { 0: 100, 1: 30 }), meterOf(2, { 1: 50 }), meterOf(3, {})]
    const found = await cluster(meters, []).read()
    assert.deepEqual(ratesOf(found), [
      [0, 1, 100],
      [1, 2, 50],
    ])
    assert.equal(found.total.recordsPerSecond, 150)
  })

  it('is not reported to nodes of another cluster', async () => {
    const stranger = { hello: helloOf(selfOf(9, 'another'), 1), activeOnly: false }
    const asked = cluster([meterOf(1, { 0: 1 })], []).answer(throughputRequest.encode(stranger))
    await assert.rejects(asked, (error) => error instanceof RpcError && error.code === 'denied')
  })

  it('is the same on each of three nodes, and does not appear to rise when one dies', async () => {
    const world = new SimWorld(SEED)
    const starts = IDS.map((id) =>
      Node.start(world.host(`node-${id}`).boot(), settingsOf(id), (error) => {
        throw error
      }),
    )
    const nodes = await world.complete(Promise.all(starts), 60_000)
    const outside = world.host('outside').world
    const bootstrap = ['node-1:9092']
    const client = new Cluster(outside, { bootstrap, clientId: 'test', timeoutMs: 5000 })
    const producer = new Producer(client)
    const produceForASecond = async () => {
      const records = Array.from({ length: 60 }, (_, at) => {
        return { value: Buffer.from('x'), partition: at % 3 }
      })
      await world.complete(producer.send('t', records), 10_000)
      await world.runFor(1000)
    }
    for (let round = 0; round < 15; round++) {
      await produceForASecond()
      if (round > 0) continue
      const { total } = await world.complete(nodes[0]!.throughput.read(), 5000)
      assert.ok(Math.abs(total.recordsPerSecond - 60) < 6, `first: ${total.recordsPerSecond} of 60`)
    }
    for (const node of nodes) {
      const { total, partitions, unheard } = await world.complete(node.throughput.read(), 5000)
      assert.deepEqual(unheard, [])
      assert.equal(new Set(partitions.map(({ leader }) => leader)).size, 3)
      const sum = partitions.reduce((all, one) => all + one.recordsPerSecond, 0)
      assert.equal(total.recordsPerSecond, sum)
      assert.ok(Math.abs(sum - 60) < 6, `${sum} records/s of 60`)
    }
    world.host('node-3').kill()
    await world.runUntil(() => nodes[0]!.quorum.image.brokers.get(3)!.isFenced, 10_000)
    for (let round = 0; round < 15; round++) {
      const { history, completeSeconds } = await world.complete(nodes[0]!.throughput.read(), 5000)
      const complete = history.slice(history.length - completeSeconds)
      const rates = complete.map(({ recordsPerSecond }) => Math.round(recordsPerSecond))
      assert.ok(completeSeconds >= round)
      // The failover itself delays the records of one second.
      assert.ok(
        rates.slice(1).every((rate) => Math.abs(rate - 60) < 12),
        rates.join(),
      )
      await produceForASecond()
    }
    await world.complete(client.close(), 1000)
    for (const id of [1, 2]) world.host(`node-${id}`).kill()
  })
})

function settingsOf(id: number) {
  return simNodeSettings(
    { id },
    {
      'controller.quorum.voters': VOTERS,
      'num.partitions': '3',
    },
  )
}
