/** No careless client kills a node with a small heap: it is rejected, or the heap levels off. */
import assert from 'node:assert/strict'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { until } from '../../base/testing/until.ts'
import { errorName, MEMBER_ID_REQUIRED, NONE } from '../../base/wire/errors.ts'
import { metadata } from '../../base/wire/messages/03-metadata.ts'
import { findCoordinator } from '../../base/wire/messages/10-find-coordinator.ts'
import { createTopics } from '../../base/wire/messages/19-create-topics.ts'
import { BrokerConnection } from '../../libraries/client/connection.ts'
import { page } from '../../tools/rig/nodes.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { CHURN_KINDS, type ChurnKind, type Client, LONG_MS, TOPICS } from './churn-kinds.ts'
import { PROBED_NODES, usageOf } from './cluster/usage.ts'

const HEAP_FLAGS = ['--max-old-space-size=96', '--max-semi-space-size=16']
const SETTINGS = {
  'group.initial.rebalance.delay.ms': '0',
  'group.consumer.session.timeout.ms': `${LONG_MS}`,
  'group.consumer.max.session.timeout.ms': `${LONG_MS}`,
  'group.share.session.timeout.ms': `${LONG_MS}`,
  'group.share.max.session.timeout.ms': `${LONG_MS}`,
  'offsets.topic.num.partitions': '3',
  'transaction.state.log.num.partitions': '3',
  'share.coordinator.state.topic.num.partitions': '3',
}
/** The churn ends once this many instances in a row have been rejected. */
const REJECTIONS = 50
const GROWTH_MAX_BYTES = 3e6

describe('a node with a heap of 96 MiB', function () {
  this.timeout(600_000)
  const connections: BrokerConnection[] = []
  let group: ServerGroup
  let client: Client

  async function connect(clientId: string): Promise<BrokerConnection> {
    const port = Number(group.bootstrap.split(':')[1])
    const options = { host: '127.0.0.1', port, clientId, timeoutMs: 60_000 }
    const world = { network: realNetwork, clock: realClock }
    connections.push(await BrokerConnection.connect(world, options))
    return connections.at(-1)!
  }

  async function start(properties = {}): Promise<void> {
    group = await ServerGroup.start({
      ...PROBED_NODES,
      count: 1,
      runtimeArguments: [...PROBED_NODES.runtimeArguments, ...HEAP_FLAGS],
      properties: { ...SETTINGS, ...properties },
    })
    const connection = await connect('careless')
    const shape = { numPartitions: 1, replicationFactor: 1, assignments: [], configs: [] }
    const topics = TOPICS.map((name) => ({ name, ...shape }))
    const body = { topics, timeoutMs: 60_000, validateOnly: false }
    await connection.request(createTopics, body, LONG_MS)
    const listed = await connection.request(metadata, { topics: null }, LONG_MS)
    for (const keyType of [0, 1]) {
      await until('the coordinator exists', async () => {
        const found = await connection.request(findCoordinator, { key: 'k', keyType }, LONG_MS, 2)
        return found.errorCode === NONE
      })
    }
    await sleep(1000) // The node samples its usage once per second.
    client = { connection, connect, topicIds: Array.from(listed.topics, (one) => one.topicId) }
  }

  /** Returns the error with which the node rejects the instances, or undefined if it never does. */
  async function churn({ run }: ChurnKind, from: number, to: number, pauseMs = 0) {
    for (let index = from, rejections = 0; index < to; index++) {
      const code = await run(client, `instance-${index}`)
      rejections = code === NONE || code === MEMBER_ID_REQUIRED ? 0 : rejections + 1
      if (rejections === REJECTIONS) return `${errorName(code)} after ${index + 1 - REJECTIONS}`
      if (rejections > 0 || pauseMs > 0) await sleep(Math.max(pauseMs, 60))
    }
    return undefined
  }

  const heapBytes = async () => (await usageOf(group.nodes[0]!, 'collect')).heapBytes

  async function estimatedBytes(): Promise<number> {
    const lines = (await page(group.nodes[0]!.ports.http, '/metrics')).matchAll(
      /_state_bytes\{.*\} (.*)/g,
    )
    return [...lines].reduce((sum, [, bytes]) => sum + Number(bytes), 0)
  }

  afterEach(async () => {
    for (const connection of connections.splice(0)) connection.close()
    await group.remove()
  })

  for (const [name, kind] of Object.entries(CHURN_KINDS)) {
    it(`survives ${name}`, async () => {
      await start()
      const before = { heap: await heapBytes(), estimate: await estimatedBytes() }
      let rejection = await churn(kind, 0, kind.count / 2)
      const halfBytes = await heapBytes()
      rejection ??= await churn(kind, kind.count / 2, kind.count)
      await sleep(2000) // The estimate follows the next sample.
      const after = { heap: await heapBytes(), estimate: await estimatedBytes() }
      const [heap, estimate] = [after.heap - before.heap, after.estimate - before.estimate]
      const result = `${rejection ?? 'not rejected'}; ${heap} bytes, estimated as ${estimate}`
      process.stdout.write(`${name}: ${result}\n`)
      assert.ok(rejection !== undefined || after.heap - halfBytes < GROWTH_MAX_BYTES, result)
    })
  }

  it('rejects what the estimates allow, and accepts it again once the heap has room', async () => {
    const sessionMs = 60_000
    await start({
      'client.state.max.bytes': `${2 ** 40}`,
      'group.consumer.session.timeout.ms': `${sessionMs}`,
    })
    const kind = CHURN_KINDS['consumer groups of 500 topics']!
    assert.match(`${await churn(kind, 0, kind.count, 100)}`, /^GROUP_MAX_SIZE_REACHED/)
    const findings = async () => await page(group.nodes[0]!.ports.http, '/api/v1/cluster/findings')
    await until('the finding says why', async () => /heap is nearly full/.test(await findings()))
    await sleep(sessionMs)
    await until('a group is accepted', async () => (await kind.run(client, 'late')) === NONE)
  })
})
