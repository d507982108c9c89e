/** Tests the consumers of `odradek/client`, and their timeouts, on virtual time. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { SendError, string, topic } from '../../libraries/client/client.ts'
import { attemptTests } from './testing/attempts.ts'
import { groupTests, handlerTests } from './testing/consuming.ts'
import { eventually, fixture, gate } from './testing/fixture.ts'
import { failureTests } from './testing/guarantees.ts'
import { CLIENT_TEST_SETTINGS } from './testing/settings.ts'
import { type SimulatedCluster, startSimulatedCluster } from './testing/simulated-cluster.ts'

describe('odradek/client: consumers', () => {
  let cluster: SimulatedCluster
  const brokers = () => cluster.bootstrap
  before(async () => {
    cluster = await startSimulatedCluster(3, CLIENT_TEST_SETTINGS)
  })
  after(() => cluster[Symbol.asyncDispose]())

  describe('handlers', () => handlerTests(brokers))
  describe('KIP-848 groups', () => groupTests(brokers, 'consumer'))
  describe('classic groups', () => groupTests(brokers, 'classic'))
  describe('failures', () => failureTests(brokers))
  describe('attempts', () => attemptTests(brokers))

  it('dead-letters no record whose send waits for a frozen broker', async () => {
    await using f = await fixture(brokers())
    const [output, deadLetter] = [f.another(), f.another()]
    await f.client.admin.createTopics([output, deadLetter], { partitions: 1 })
    await f.client.send(output, { value: 0 })
    await f.fill(0, 1)
    const options = { group: f.group, timeout: 400, deadLetter: deadLetter.name, commitEvery: 50 }
    await f.client.consume(f.numbers, options, async (_, { attempt, signal }) => {
      if (attempt === 1) {
        for (const node of cluster.nodes) node.pause()
        signal.addEventListener('abort', () => {
          for (const node of cluster.nodes) node.resume()
        })
      }
      await f.client.send(output, { value: attempt })
    })
    await eventually('it has committed', async () => (await f.committed()) === 1)
    assert.deepEqual(await f.readAll(deadLetter), [])
  })

  it('dead-letters no record whose send waits for enough replicas', async () => {
    await using f = await fixture(brokers())
    const [output, deadLetter] = [f.another(), f.another()]
    await f.client.admin.createTopics([output, deadLetter], { partitions: 1 })
    const require = (count: number) =>
      f.client.admin.alterConfigs({ topic: output.name }, { 'min.insync.replicas': count })
    cluster.nodes[2]!.kill()
    await using g = await fixture(brokers(), 1)
    await g.client.send(output, { value: 0 })
    await require(3)
    await g.fill(0, 1)
    const options = { group: g.group, timeout: 400, deadLetter: deadLetter.name, commitEvery: 50 }
    await g.client.consume(g.numbers, options, async (_, { attempt, signal }) => {
      if (attempt > 1) return
      signal.addEventListener('abort', () => void require(2))
      await g.client.send(output, { value: 0 })
    })
    await eventually('it has committed', async () => (await g.committed()) === 1)
    await cluster.nodes[2]!.start()
    assert.deepEqual(await g.readAll(deadLetter), [])
  })

  it('dead-letters a record whose handler hangs while other sends wait', async () => {
    await using f = await fixture(brokers(), 1, { deliveryTimeout: '3s' })
    const [blocked, deadLetter] = [f.another(), f.another()]
    await f.client.admin.createTopics([blocked, deadLetter], { partitions: 1 })
    await f.client.admin.alterConfigs({ topic: blocked.name }, { 'min.insync.replicas': 3 })
    await eventually('the input is written', () => f.fill(0, 1).then(Boolean, () => false))
    cluster.nodes[2]!.kill()
    let isOver = false
    const sending = (async () => {
      while (!isOver) await f.client.send(blocked, { value: 0 }).catch(() => {})
    })()
    try {
      const options = { group: f.group, timeout: 300, attempts: 1, deadLetter: deadLetter.name }
      await f.client.consume(f.numbers, options, (_, { signal }) => once(signal, 'abort'))
      await eventually('it is dead-lettered', async () => (await f.readAll(deadLetter)).length > 0)
    } finally {
      isOver = true
      await cluster.nodes[2]!.start()
      await sending
    }
  })
})

describe('odradek/client: outages', () => {
  it('outlasts an outage during the send of a handler, and during a dead letter', async () => {
    await using alone = await startSimulatedCluster(1, CLIENT_TEST_SETTINGS)
    await using f = await fixture(alone.bootstrap, 1, { deliveryTimeout: 300 })
    const [output, dead] = [f.another(), f.another()]
    await f.client.admin.createTopics([output, dead], { partitions: 1 })
    await eventually('the input is written', () => f.fill(0, 2).then(Boolean, () => false))
    const down = gate()
    let started = 0
    const options = { group: f.group, deadLetter: dead.name, concurrency: 2 }
    await f.client.consume(f.numbers, options, async ({ value }) => {
      started++
      await down.opened
      if (value === 0) throw new Error('bad')
      await f.client.send(output, { value })
    })
    await eventually('both have started', () => started >= 2)
    alone.nodes[0]!.kill()
    down.open()
    await eventually('the send is retried', () => started > 3)
    await alone.nodes[0]!.start()
    const values = async (from: typeof dead) =>
      new Set((await f.readAll(from)).map(({ value }) => value))
    await eventually(
      'both are written',
      async () => (await values(output)).has(1) && (await values(dead)).has(0),
    )
    assert.deepEqual(await values(dead), new Set([0]))
  })

  it('falls back to the classic protocol, and outlasts an outage of all brokers', async () => {
    const settings = { ...CLIENT_TEST_SETTINGS, 'group.coordinator.rebalance.protocols': 'classic' }
    await using alone = await startSimulatedCluster(1, settings)
    await using f = await fixture(alone.bootstrap, 1, { deliveryTimeout: '1s' })
    const texts = topic(f.numbers.name, { value: string })
    const seen: unknown[] = []
    await f.client.consume(texts, { group: f.group }, ({ value }) => seen.push(value))
    assert.equal(f.logged.find(({ event }) => event === 'client.assigned')?.['protocol'], 'classic')
    alone.nodes[0]!.kill()
    await assert.rejects(f.client.send(texts, { value: 'lost' }), SendError)
    await alone.nodes[0]!.start()
    await eventually('a send succeeds', () =>
      f.client.send(texts, { value: 'after' }).then(Boolean, () => false),
    )
    await eventually('it arrives', () => seen.includes('after'))
  })
})
