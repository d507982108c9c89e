import assert from 'node:assert/strict'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { AppendOutcome } from '../../storage/log/partition-log.ts'
import type { Partition } from '../partition.ts'
import { PRODUCER_EXPIRATION_MS, TestCluster } from '../testing/cluster.ts'
import { send } from '../testing/records.ts'

/** Node 0 leads all partitions, and node 1 is down. */
async function withoutFollower(partitions: number) {
  const options = { seed: 5, nodes: 2, minInsyncReplicas: 1, config: { flush: 'none' as const } }
  const cluster = await TestCluster.start(options, partitions)
  cluster.node(1).kill()
  cluster.controller.fence(1)
  await cluster.run(3000)
  return { cluster, leaders: cluster.node(0).partitions as Partition[] }
}

describe('a follower that catches up', () => {
  it('costs the leader no lookup for the partitions that wait for a disk read', async () => {
    const { cluster, leaders } = await withoutFollower(40)
    let lookups = 0
    const warm = leaders.at(-1)!
    send(warm, ['recent'])
    for (const leader of leaders.slice(0, -1)) {
      send(leader, ['x'.repeat(40_000)])
      const { reader, recent } = leader.log
      const locate = reader.locate.bind(reader)
      recent.bytesFrom = () => 0
      reader.locate = (from, upTo, plan) => {
        lookups++
        locate(from, upTo, plan)
        plan.isCold = true
        plan.availableBytes = 1e9
      }
    }
    cluster.node(0).host.disk.latencyUs = () => 50_000
    await cluster.boot(1)
    await cluster.settled(warm.index)
    assert.ok(leaders.filter((one) => one.isInSync(1)).length < 20, 'recent records do not wait')
    for (const { index } of leaders) await cluster.settled(index)
    assert.ok(lookups >= 39 && lookups <= 120, `${lookups} lookups`)
  })

  it('is sent small backlogs first, and then their new records without delay', async () => {
    const { cluster, leaders } = await withoutFollower(24)
    const isSmall = ({ index }: Partition) => index % 8 === 7
    for (const leader of leaders) {
      for (let i = 0; i < (isSmall(leader) ? 1 : 3); i++) send(leader, ['x'.repeat(300_000)])
      const { reader, recent, logEndOffset } = leader.log
      const locate = reader.locate.bind(reader)
      recent.bytesFrom = () => 0
      reader.locate = (from, upTo, plan) => {
        locate(from, upTo, plan)
        plan.isCold = from < logEndOffset
        if (!isSmall(leader)) plan.availableBytes = 1e9
      }
    }
    cluster.node(0).host.disk.latencyUs = () => 50_000
    await cluster.boot(1)
    const small = leaders.filter(isSmall)
    let sent = small.map((leader) => send(leader, ['live']))
    while (!small.every((leader) => leader.isInSync(1))) {
      await cluster.run(1)
      sent = small.map((leader) => send(leader, ['live']))
    }
    await cluster.world.runUntil(() => sent.every(({ ack }) => ack === 0), 5000)
    assert.ok(leaders.filter((leader) => leader.isInSync(1)).length < 12)
  })

  it('under a throttle adds no work to the writes of other partitions', async () => {
    const { cluster, leaders } = await withoutFollower(40)
    for (const leader of leaders.slice(1)) send(leader, ['old'])
    cluster.throttleRate = 0
    await cluster.boot(1)
    await cluster.settled(0)
    const { service } = cluster.node(0)
    const throttlesOf = service.throttlesOf.bind(service)
    let checks = 0
    service.throttlesOf = (...call) => {
      checks++
      return throttlesOf(...call)
    }
    for (let i = 0; i < 100; i++) {
      const sent = send(leaders[0]!, ['live'])
      await cluster.world.runUntil(() => sent.ack === 0, 5000)
    }
    assert.ok(checks <= 80, `${checks} checks`)
    cluster.throttleRate = undefined
    for (const { index } of leaders) await cluster.settled(index)
  })

  it('keeps its window beside live traffic at a round trip of 200 ms', async () => {
    const { cluster, leaders } = await withoutFollower(2)
    const value = 'x'.repeat(100_000)
    for (let i = 0; i < 160; i++) send(leaders[1]!, [value])
    cluster.throttleRate = 0
    await cluster.boot(1)
    await cluster.settled(0)
    cluster.world.links.latencyUs = () => 100_000
    const copiedIn = async (durationMs: number) => {
      const before = cluster.node(1).partition(1).logEndOffset
      for (let ms = 0; ms < durationMs; ms += 20) {
        send(leaders[0]!, [value])
        cluster.throttleRate = undefined
        await cluster.run(20)
      }
      return (cluster.node(1).partition(1).logEndOffset - before) * value.length
    }
    await copiedIn(1200)
    const bytes = await copiedIn(1000)
    assert.ok(bytes >= 3_500_000, `${bytes} bytes in a simulated second`)
  })

  it('keeps the producers that the leader has, whatever their timestamps are', async () => {
    const { cluster, leaders } = await withoutFollower(1)
    const leader = leaders[0]!
    const write = (producerId: number, baseSequence: number) => {
      const nowMs = Math.floor(cluster.node(0).world.clock.nowMs())
      const record = {
        timestampMs: baseSequence === 7 ? nowMs + 5000 : 1000,
        key: null,
        value: null,
      }
      const batch = encodeBatch([record], { producerId, producerEpoch: 0, baseSequence })
      const options = {
        acks: 1,
        allowsZstd: true,
        nowMs,
      } as const
      leader.writes.append(batch, 0, batch.length, options, new AppendOutcome())
    }
    for (let id = 0; id < 300; id++) write(id, 0)
    await cluster.run(2 * PRODUCER_EXPIRATION_MS)
    await cluster.world.complete(cluster.node(0).store.expireProducers())
    for (let sequence = 0; sequence < 8; sequence++) write(1000, sequence)
    await cluster.boot(1)
    await cluster.settled(0)
    const { producers } = cluster.node(1).partition().log
    assert.equal(producers.size, 1)
    assert.deepEqual(producers.get(1000)!.batches, leader.log.producers.get(1000)!.batches)
  })
})
