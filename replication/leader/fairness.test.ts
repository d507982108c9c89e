import assert from 'node:assert/strict'
import { TestCluster } from '../testing/cluster.ts'
import { send } from '../testing/records.ts'

const ROUND_TRIP_MS = 100

/** Partitions 0 to 7 have more records than fit in several windows. */
async function backlogged(partitions: number) {
  const options = { seed: 5, nodes: 2, minInsyncReplicas: 1, config: { flush: 'none' as const } }
  const cluster = await TestCluster.start(options, 2 * partitions)
  // Node 0 leads every second partition.
  const leader = (index: number) => cluster.node(0).partition(2 * index)
  for (let index = 0; index < partitions; index++) await cluster.settled(2 * index)
  cluster.world.links.latencyUs = () => ROUND_TRIP_MS * 500
  const bulk = Array.from({ length: 16 }, (_, at) => send(leader(at % 8), ['x'.repeat(600_000)]))
  await cluster.run(10)
  return { cluster, leader, bulk }
}

describe('a replication stream with a backlog of live records', () => {
  it('sends a small record before them', async () => {
    const { cluster, leader, bulk } = await backlogged(9)
    const small = send(leader(8), ['small'])
    await cluster.world.runUntil(() => small.ack === 0, 5000)
    assert.ok(bulk.filter(({ ack }) => ack === 0).length <= 4)
  })

  it('lets only a limited amount pass them', async () => {
    const { cluster, leader } = await backlogged(48)
    const small = Array.from({ length: 40 }, (_, at) => send(leader(8 + at), ['x'.repeat(15_000)]))
    await cluster.run(1.5 * ROUND_TRIP_MS)
    const passed = small.filter(({ ack }) => ack === 0).length
    assert.ok(passed > 0 && passed < 20, `${passed} have passed`)
  })
})
