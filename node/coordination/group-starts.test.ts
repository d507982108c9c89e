import assert from 'node:assert/strict'
import { SimWorld } from '../../base/sim/world.ts'
import { simNodeSettings } from '../../kafka/config/testing/node-settings.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { GroupMember } from '../../libraries/client/group-member.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { Node } from '../node.ts'

describe('a group that starts on a node', () => {
  it('gets an offset in each empty partition with its first commit', async () => {
    const world = new SimWorld(1)
    const run = <T>(work: Promise<T>) => world.complete(work, 60_000)
    const settings = simNodeSettings(
      { id: 1 },
      {
        'controller.quorum.voters': '1@node-1:9093',
        'offsets.topic.num.partitions': '1',
        'num.partitions': '3',
      },
    )
    await run(Node.start(world.host('node-1').boot(), settings, assert.ifError))
    const options = { bootstrap: ['node-1:9092'], clientId: 'test', timeoutMs: 20_000 }
    const client = new Cluster(world.host('outside').world, options)
    const producer = new Producer(client)
    const produce = (partition: number) =>
      run(producer.send('t', [{ value: Buffer.alloc(1), partition }]))
    await produce(2)
    const member = new GroupMember(client, { group: 'g', topics: ['t'] })
    await run(member.join())
    const places = [0, 1, 2].map((partition) => ({ topic: 't', partition }))
    const offsets = async () => (await run(member.committed(places))).map(({ offset }) => offset)
    assert.deepEqual(await offsets(), [undefined, undefined, undefined])
    await produce(0)
    await produce(1)
    await run(member.commit([{ topic: 't', partition: 0, offset: 1, epoch: -1 }]))
    await world.runFor(100)
    assert.deepEqual(await offsets(), [1, 0, undefined])
    for (const host of ['outside', 'node-1']) world.host(host).kill()
  })
})
