/** Committed offsets survive crashes, and the loss or corruption of the table under state/. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { until } from '../../base/testing/until.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { metric } from '../../tools/rig/nodes.ts'
import { prepareServer, type ServerProcess } from '../../tools/rig/processes.ts'

const TOPIC = 'orders'
const GROUPS = ['billing', 'mail', 'search']
const TABLE_LOADS = 'odradek_coordinator_table_loads_total'

describe('operations/tables', () => {
  let node: ServerProcess
  let cluster: Cluster

  before(async () => {
    const properties = {
      'offsets.table.min.bytes': '0',
      'offsets.topic.num.partitions': '1',
      'group.initial.rebalance.delay.ms': '0',
    }
    node = await prepareServer({ peer: 'odradek', properties })
    await node.start()
    const deps = { network: realNetwork, clock: realClock }
    cluster = new Cluster(deps, {
      bootstrap: [node.bootstrap],
      clientId: 'tables',
      timeoutMs: 20_000,
    })
  })
  after(async () => {
    await cluster.close()
    await node.remove()
  })

  const member = (group: string) => new GroupMember(cluster, { group, topics: [TOPIC] })

  async function commit(group: string, offset: number): Promise<void> {
    const one = member(group)
    await one.join()
    await one.commit([{ topic: TOPIC, partition: 0, offset }])
    await one.close()
  }

  async function committed(): Promise<number[]> {
    const offsets: number[] = []
    for (const group of GROUPS) {
      const one = member(group)
      offsets.push((await one.committed(await one.join()))[0]?.offset ?? -1)
      await one.close()
    }
    return offsets
  }

  const writes = () => metric(node.ports.http, 'odradek_store_op_seconds_count', 'op="batch"')
  const tableLoads = () => metric(node.ports.http, TABLE_LOADS)

  it('keeps committed offsets after kill -9 with an intact, missing or corrupt table', async () => {
    const values = Array.from({ length: 9 }, () => ({ value: Buffer.from('order'), partition: 0 }))
    await new Producer(cluster).send(TOPIC, values)
    const before = await writes()
    for (let offset = 1; offset <= 3; offset++) {
      for (const [at, group] of GROUPS.entries()) await commit(group, offset + at)
    }
    await until('the table is written', async () => (await writes()) > before)
    const state = join(node.dataDirectory, 'state')

    await node.kill()
    await node.start()
    assert.deepEqual(await committed(), [3, 4, 5])
    assert.equal(await tableLoads(), 1)
    await commit('billing', 7)

    await node.kill()
    assert.ok(existsSync(state))
    rmSync(state, { recursive: true })
    await node.start()
    assert.deepEqual(await committed(), [7, 4, 5])
    await until('the table is rebuilt', async () => (await writes()) > 0)

    await node.kill()
    for (const name of readdirSync(state)) {
      const bytes = readFileSync(join(state, name))
      for (let at = 20; at < bytes.length; at += 97) bytes[at]! ^= 0x10
      writeFileSync(join(state, name), bytes)
    }
    await node.start()
    assert.deepEqual(await committed(), [7, 4, 5])
    await until('the table is rebuilt', async () => (await writes()) > 0)
    await node.stop()
  })
})
