/** Tests clients that connect as soon as a starting node listens, before it is unfenced. */
import assert from 'node:assert/strict'
import { SimWorld } from '../base/sim/world.ts'
import { metadata } from '../kafka/api/03-metadata.ts'
import { simNodeSettings } from '../kafka/config/testing/node-settings.ts'
import { BrokerConnection } from '../libraries/client/connection.ts'
import { Node } from './node.ts'

const TIMEOUT_MS = 30_000
const VOTERS = { 'controller.quorum.voters': '1@node-1:9093' }

/** Starts a dedicated controller and a broker, and connects to the broker as early as possible. */
async function connectEarly(world: SimWorld): Promise<BrokerConnection> {
  const own = { 'process.roles': 'controller', listeners: 'CONTROLLER://node-1:9093' }
  const controller = simNodeSettings({ id: 1 }, { ...VOTERS, ...own })
  await world.complete(Node.start(world.host('node-1').boot(), controller, assert.ifError))
  const broker = simNodeSettings({ id: 2 }, { ...VOTERS, 'process.roles': 'broker' })
  void Node.start(world.host('node-2').boot(), broker, assert.ifError)
  const client = world.host('client').boot()
  const options = { host: 'node-2', port: 9092, clientId: 'early', timeoutMs: TIMEOUT_MS }
  for (;;) {
    const connecting = BrokerConnection.connect(client, options).catch(() => undefined)
    const connection = await world.complete(connecting, TIMEOUT_MS)
    if (connection !== undefined) return connection
  }
}

async function brokersOf(world: SimWorld, connection: BrokerConnection) {
  const request = connection.request(metadata, { topics: [] }, TIMEOUT_MS)
  const { brokers, controllerId } = await world.complete(request, TIMEOUT_MS)
  return { ids: [...brokers].map(({ nodeId }) => nodeId), controllerId }
}

describe('node/early-clients', () => {
  it('does not leave an early admin client without a controller', async () => {
    const world = new SimWorld(1)
    const connection = await connectEarly(world)
    world.host('node-1').freeze()
    const asking = connection.request(metadata, { topics: [] }, TIMEOUT_MS)
    await world.runFor(1000)
    world.host('node-1').thaw()
    assert.equal((await world.complete(asking, TIMEOUT_MS)).controllerId, 2)
    assert.deepEqual(await brokersOf(world, connection), { ids: [2], controllerId: 2 })
  })

  it('responds without brokers if the node stays fenced', async () => {
    const world = new SimWorld(1)
    const connection = await connectEarly(world)
    world.host('node-1').freeze()
    assert.deepEqual(await brokersOf(world, connection), { ids: [], controllerId: -1 })
  })
})
