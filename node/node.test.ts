import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { SILENT } from '../base/logger.ts'
import { realClock } from '../base/real/clock.ts'
import { realWorld } from '../base/real/world.ts'
import { nodeSettings } from '../kafka/config/testing/node-settings.ts'
import { Cluster } from '../libraries/client/cluster.ts'
import { Fetcher } from '../libraries/client/fetcher.ts'
import { GroupMember } from '../libraries/client/group-member.ts'
import { Producer } from '../libraries/client/producer.ts'
import { GrpcRpc } from '../proto/rpc.ts'
import { Node } from './node.ts'

const rpc = new GrpcRpc({ clock: realClock })
const world = realWorld({ logger: SILENT, rpc })
const onFatal = (error: unknown) => {
  throw error
}

function connect(node: Node): Cluster {
  return new Cluster(world, {
    bootstrap: [`127.0.0.1:${node.endpoints[0]!.port}`],
    clientId: 'test',
    timeoutMs: 5000,
  })
}

describe('node', () => {
  let directory = ''

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'odradek-node-'))
  })

  afterEach(() => rmSync(directory, { recursive: true, force: true }))

  it('keeps records and committed offsets over a restart', async () => {
    let node = await Node.start(world, nodeSettings({ 'log.dirs': directory }), onFatal)
    let cluster = connect(node)
    const values = ['a', 'b', 'c'].map((value) => ({ value: Buffer.from(value), partition: 0 }))
    await new Producer(cluster).send('t', values)
    const member = new GroupMember(cluster, { group: 'g', topics: ['t'] })
    await member.join()
    await member.commit([{ topic: 't', partition: 0, offset: 2 }])
    await member.close()
    await cluster.close()
    await node.stop()

    node = await Node.start(world, nodeSettings({ 'log.dirs': directory }), onFatal)
    cluster = connect(node)
    const consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100 })
    await consumer.assign([{ topic: 't', partition: 0 }])
    const records = await consumer.poll()
    assert.deepEqual(
      records.map(({ offset, value }) => `${offset} ${value}`),
      ['0 a', '1 b', '2 c'],
    )
    const again = new GroupMember(cluster, { group: 'g', topics: ['t'] })
    assert.deepEqual(await again.committed(await again.join()), [
      { topic: 't', partition: 0, offset: 2, epoch: -1 },
    ])
    await again.close()
    await cluster.close()
    await node.stop()
  })

  it('rejects a directory that another node uses', async () => {
    const node = await Node.start(world, nodeSettings({ 'log.dirs': directory }), onFatal)
    await assert.rejects(
      Node.start(world, nodeSettings({ 'log.dirs': directory }), onFatal),
      /is in use by another node/,
    )
    await node.stop()
  })
})
