/** Tests how `odradek/client` recovers when a broker has lost its state, or is behind. */
import assert from 'node:assert/strict'
import { executionAsyncResource } from 'node:async_hooks'
import { isDeepStrictEqual } from 'node:util'
import { realRandom } from '../../base/real/random.ts'
import { retainedBytes } from '../../base/testing/retained-bytes.ts'
import { until } from '../../base/testing/until.ts'
import {
  NOT_CONTROLLER,
  OUT_OF_ORDER_SEQUENCE_NUMBER,
  TOPIC_AUTHORIZATION_FAILED,
  TRANSACTION_ABORTABLE,
  UNKNOWN_PRODUCER_ID,
} from '../../base/wire/errors.ts'
import { type AdminRequests, remoteRequests } from '../../libraries/client/admin/requests.ts'
import * as setup from '../../libraries/client/admin/setup.ts'
import { createTopic, untilDropped } from '../../libraries/client/admin/topics.ts'
import { connect } from '../../libraries/client/client.ts'
import { clientOn } from '../../libraries/client/connected-client.ts'
import { BrokerConnection } from '../../libraries/client/connection.ts'
import { ClientError } from '../../libraries/client/errors.ts'
import { accessOf, clusterOf } from '../../libraries/client/options/access.ts'
import { startCluster, type TestCluster } from '../../testing/cluster.ts'
import { eventually, type Fixture, fixture } from './testing/fixture.ts'
import { CLIENT_TEST_SETTINGS } from './testing/settings.ts'

const FENCED = { codeName: 'PRODUCER_FENCED', isProducerFinished: true }

/** Lets `respond` replace the responses of one API, on every connection of the process. */
function intercept<R>(name: string, respond: (send: () => Promise<R>) => Promise<R>): Disposable {
  const { prototype } = BrokerConnection
  const { request } = prototype
  prototype.request = function (this: BrokerConnection, ...given: Parameters<typeof request>) {
    const send = () => request.apply(this, given) as Promise<R>
    return given[0].name === name ? respond(send) : send()
  } as typeof request
  return { [Symbol.dispose]: () => void Object.assign(prototype, { request }) }
}

/** Starts a consumer that copies each batch in a transaction. `copied` waits for a total. */
async function copier(f: Fixture) {
  const output = f.another()
  await f.client.admin.createTopics([output], { partitions: 1 })
  const producer = f.client.transactional(f.group)
  const { done } = await f.client.consumeBatches(f.numbers, { group: f.group }, (batch) =>
    producer.transaction(async (tx) => {
      for (const { value } of batch.records) await tx.send(output, { value })
      await tx.commitOffsets(batch)
    }),
  )
  return async (count: number) => {
    const hasAll = async () => (await f.readAll(output)).length >= count
    await Promise.race([done, eventually('they are copied', hasAll)])
    return (await f.readAll(output)).map(({ value }) => value)
  }
}

/** On a slow machine, an ID can also expire before its first transaction. */
function repeated(transact: () => Promise<unknown>): Promise<unknown> {
  return transact().catch((error) =>
    error.code === 'aborted' ? repeated(transact) : Promise.reject(error),
  )
}

/** Returns a producer that has found out that it has a successor. */
async function fenced(f: Fixture) {
  const old = f.client.transactional(f.group)
  const write = () => old.transaction((tx) => tx.send(f.numbers, { value: 0 }))
  await repeated(write)
  const successor = f.client.transactional(f.group)
  await repeated(() =>
    successor.transaction(async (tx) => {
      await tx.send(f.numbers, { value: 1 })
      await assert.rejects(write(), FENCED)
    }),
  )
  return old
}

describe('recovery of odradek/client', () => {
  let cluster: TestCluster
  before(async () => {
    const settings = {
      ...CLIENT_TEST_SETTINGS,
      'transactional.id.expiration.ms': 500,
      'transaction.remove.expired.transaction.cleanup.interval.ms': 100,
    }
    cluster = await startCluster({ nodes: 1, settings })
  })
  after(() => cluster.stop())

  const untilExpired = ({ client, group }: Fixture) =>
    eventually('the ID has expired', async () => {
      const all = await client.admin.listTransactions()
      return all.every(({ transactionalId }) => transactionalId !== group)
    })

  it('continues after its transactional ID has expired', async () => {
    await using f = await fixture(cluster.bootstrap)
    const copied = await copier(f)
    await f.fill(0, 1)
    await copied(1)
    await untilExpired(f)
    await f.fill(1, 2)
    assert.deepEqual(await copied(2), [0, 1])
  })

  it('does not take an expired ID back from a successor', async () => {
    await using f = await fixture(cluster.bootstrap)
    const old = f.client.transactional(f.group)
    const write = () => old.transaction((tx) => tx.send(f.numbers, { value: 0 }))
    await repeated(write)
    await untilExpired(f)
    const successor = f.client.transactional(f.group)
    await repeated(() =>
      successor.transaction(async (tx) => {
        await tx.send(f.numbers, { value: 1 })
        await assert.rejects(write(), FENCED)
        await assert.rejects(write(), FENCED)
      }),
    )
  })

  it('stays fenced after the ID of its successor has expired', async () => {
    await using f = await fixture(cluster.bootstrap)
    const old = await fenced(f)
    await untilExpired(f)
    const write = old.transaction((tx) => tx.send(f.numbers, { value: 2 }))
    await assert.rejects(write, FENCED)
  })

  it('can repeat a transaction whose work has replaced the error of a send', async () => {
    await using f = await fixture(cluster.bootstrap)
    const producer = f.client.transactional(f.group)
    await repeated(() => producer.transaction((tx) => tx.send(f.numbers, { value: 0 })))
    await untilExpired(f)
    const write = producer.transaction((tx) =>
      tx.send(f.numbers, { value: 1 }).catch(() => assert.fail('replaced')),
    )
    const message = /INVALID_PRODUCER_ID_MAPPING/
    await assert.rejects(write, { code: 'aborted', isProducerFinished: false, message })
  })

  it('leaves nothing on the async context for each producer that it has used', async () => {
    await using f = await fixture(cluster.bootstrap)
    const countSymbols = () => Object.getOwnPropertySymbols(executionAsyncResource()).length
    const counts: number[] = []
    for (let round = 0; round < 30; round++)
      counts.push(await f.client.transactional(f.group).transaction(countSymbols))
    assert.ok(Math.max(...counts) - counts[0]! < 5, `${counts}`)
  })

  it('lets go of finished transactions that have each scheduled the next', async () => {
    await using f = await fixture(cluster.bootstrap)
    const producer = f.client.transactional(f.group)
    let count = 0
    const poll = () =>
      void producer.transaction(() => {
        if (++count < 5000) setImmediate(poll)
      })
    // While another transaction is open, the async context stays enabled.
    await f.client.transactional(`${f.group}-busy`).transaction(async () => {
      const bytes = await retainedBytes(async () => {
        poll()
        await until('all have run', () => count === 5000)
      })
      assert.ok(bytes < 2_500_000, `${bytes} bytes`)
    })
  })

  it('rejects a nested transaction also through that of another producer', async () => {
    await using f = await fixture(cluster.bootstrap)
    const [a, b] = [f.client.transactional(f.group), f.client.transactional(`${f.group}-b`)]
    const nested = a.transaction(async () => {
      await b.transaction(() => {})
      await b.transaction(() => a.transaction(() => {}))
    })
    await assert.rejects(nested, { name: 'UserError', code: 'invalid' })
  })

  it('does not take the fencing of another producer for its own', async () => {
    await using f = await fixture(cluster.bootstrap)
    const old = await fenced(f)
    const outer = f.client.transactional(`${f.group}-outer`)
    const write = outer.transaction(() => old.transaction(() => {}))
    await assert.rejects(write, FENCED)
  })

  for (const code of [OUT_OF_ORDER_SEQUENCE_NUMBER, UNKNOWN_PRODUCER_ID, TRANSACTION_ABORTABLE]) {
    it(`repeats a handler whose transaction gets error ${code}`, async () => {
      await using f = await fixture(cluster.bootstrap)
      await f.fill(0, 2)
      let count = 0
      type Produced = { responses: { partitionResponses: { errorCode: number }[] }[] }
      using _ = intercept<Produced>('Produce', async (send) => {
        const response = await send()
        if (++count === 2) response.responses[0]!.partitionResponses[0]!.errorCode = code
        return response
      })
      assert.deepEqual(await (await copier(f))(2), [0, 1])
      assert.ok(count >= 4)
    })
  }

  it('leaves its group although its last commit is denied', async () => {
    await using f = await fixture(cluster.bootstrap)
    await f.fill(0, 1)
    const denied = { topics: [{ partitions: [{ errorCode: TOPIC_AUTHORIZATION_FAILED }] }] }
    using _ = intercept<unknown>('OffsetCommit', async () => denied)
    const { done } = await f.client.consume(f.numbers, { group: f.group }, () => {})
    await assert.rejects(done, { codeName: 'TOPIC_AUTHORIZATION_FAILED' })
    assert.deepEqual((await f.client.admin.describeGroup(f.group)).members, [])
  })

  it('repeats a change that gets NOT_CONTROLLER', async () => {
    await using f = await fixture(cluster.bootstrap)
    let count = 0
    using _ = intercept<unknown>('CreateTopics', async (send) =>
      ++count === 1 ? { topics: [{ errorCode: NOT_CONTROLLER }] } : send(),
    )
    assert.equal((await f.client.admin.createTopics([f.another()])).length, 1)
    assert.equal(count, 2)
  })

  for (const isOwn of [true, false]) {
    const whose = isOwn ? 'it has deleted' : 'another client has deleted'
    it(`waits until the brokers have dropped a topic that ${whose}`, async () => {
      await using f = await fixture(cluster.bootstrap)
      const access = accessOf('lagging', { brokers: cluster.bootstrap })
      const connections = clusterOf(access)
      await using client = clientOn(connections, realRandom)
      const stale = await connections.metadata([f.numbers.name])
      if (!isOwn) await f.client.admin.deleteTopics([f.numbers])
      let left = 10
      using _ = intercept<unknown>('Metadata', async (send) => (left-- > 0 ? stale : send()))
      if (isOwn) await client.admin.deleteTopics([f.numbers])
      else await client.admin.createTopics([f.numbers])
      assert.ok(left < 0)
    })
  }

  it('waits for a lagging broker, although the others have dropped the topic', async () => {
    await using three = await startCluster({ nodes: 3, settings: CLIENT_TEST_SETTINGS })
    const connections = clusterOf(accessOf('lagging', { brokers: three.bootstrap }))
    await using client = clientOn(connections, realRandom)
    await client.admin.createTopics(['orders'])
    const stale = await connections.metadata(['orders'])
    await client.admin.deleteTopics(['orders'])
    const requests = remoteRequests(connections)
    let left = 0
    const lagging: AdminRequests = {
      ...requests,
      send: (request) => {
        const isLagging = isDeepStrictEqual(request.to, { nodeId: stale.brokers[0]!.nodeId })
        return isLagging && left-- > 0 ? Promise.resolve(stale as never) : requests.send(request)
      },
    }
    const created = await createTopic(lagging, { name: 'orders' })
    left = 3
    await untilDropped(lagging, [created])
    assert.ok(left < 0)

    // A topic that another client has created since is not waited for.
    await client.admin.deleteTopics(['orders'])
    await client.admin.createTopics(['orders'])
    await untilDropped(requests, [created])

    // A client that finds the new topic in place waits like the client that created it.
    const node = connections.node.bind(connections)
    const outdated = { version: () => 0, request: async () => stale }
    connections.node = async (nodeId, lane) =>
      nodeId === stale.brokers[0]!.nodeId && left-- > 0 ? (outdated as never) : node(nodeId, lane)
    left = 3
    assert.deepEqual(await client.admin.createTopics(['orders'], { ifNotExists: true }), [])
    assert.ok(left < 0)

    // So do streams and queues.
    left = 3
    assert.equal(await setup.createTopic(connections, 'orders', 1, {}), false)
    assert.ok(left < 0)
  })

  it('learns the ID of a recreated topic that ifNotExists skips', async () => {
    await using f = await fixture(cluster.bootstrap)
    const connections = clusterOf(accessOf('skipping', { brokers: cluster.bootstrap }))
    await using client = clientOn(connections, realRandom)
    await client.send(f.numbers, { value: 0 })
    await f.client.admin.deleteTopics([f.numbers])
    await f.client.admin.createTopics([f.numbers])
    await client.admin.createTopics([f.numbers], { ifNotExists: true })
    const { id } = await f.client.admin.describeTopic(f.numbers)
    assert.equal(connections.known(f.numbers.name)?.id, id)
  })

  it('reports an unknown outcome if a successor fences the retry of a commit', async () => {
    await using f = await fixture(cluster.bootstrap)
    let successor: Promise<unknown> | undefined
    let isLost = false
    using _ = intercept<{ errorCode: number }>('EndTxn', async (send) => {
      // The successor's open transaction keeps the ID from expiring until the retry has arrived.
      if (isLost) return send().finally(() => retried())
      const response = await send()
      isLost = true
      await new Promise<void>((begun) => {
        successor = f.client.transactional(f.group).transaction(async (tx) => {
          await tx.send(f.numbers, { value: 1 })
          begun()
          await retry
        })
      })
      assert.equal(response.errorCode, 0)
      throw new ClientError('closed', 'the broker closed the connection')
    })
    let retried = () => {}
    const retry = new Promise<void>((resolve) => {
      retried = resolve
    })
    const old = f.client.transactional(f.group)
    const write = () => old.transaction((tx) => tx.send(f.numbers, { value: 0 }))
    const inDoubt = { code: 'timeout', isProducerFinished: true }
    await assert.rejects(repeated(write), inDoubt)
    await assert.rejects(write, inDoubt)
    await successor
  })

  it('rejects credentials that are not strings', async () => {
    const sasl = { user: 'ann', password: 1234 as never }
    await assert.rejects(connect({ brokers: cluster.bootstrap, sasl }), /must be strings/)
  })
})
