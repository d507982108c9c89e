/** Tests what the client does when it misses a response, or the timeout of a transaction. */
import assert from 'node:assert/strict'
import { realClock } from '../../../base/real/clock.ts'
import { RealNetwork } from '../../../base/real/network.ts'
import { realRandom } from '../../../base/real/random.ts'
import { deleteGroup } from '../../../libraries/client/admin/groups.ts'
import { type AdminRequests, remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { createTopic, deleteTopic, growTopic } from '../../../libraries/client/admin/topics.ts'
import { deleteUser } from '../../../libraries/client/admin/users.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { clientOn } from '../../../libraries/client/connected-client.ts'
import { ClientError } from '../../../libraries/client/errors.ts'
import { faultOf } from '../../../libraries/client/retry.ts'
import { eventually, fixture } from './fixture.ts'

const TRANSACTION_TIMEOUT_MS = 1000
const CLIENT_LIMIT_MS = 900

/** Its transactions miss their own timeout, as in a process that is suspended. */
function sleepyCluster(brokers: string): Cluster {
  const clock = Object.create(realClock, {
    after: {
      value: (ms: number, run: () => void) =>
        realClock.after(ms, ms === CLIENT_LIMIT_MS ? () => {} : run),
    },
  })
  const options = { bootstrap: brokers.split(','), clientId: 'sleepy', timeoutMs: 15_000 }
  return new Cluster({ network: new RealNetwork({}), clock }, options)
}

/** Loses the response to the first change. */
function lossy(requests: AdminRequests, meanwhile = async () => {}): AdminRequests {
  let isLost = false
  return {
    ...requests,
    async send(request) {
      const response = await requests.send(request)
      if (isLost || !request.isChange) return response
      isLost = true
      await meanwhile()
      throw new ClientError('closed', 'the response was lost')
    },
  }
}

export function lostResponseTests(brokers: () => string): void {
  it('reports a change whose response was lost as done, if it is', async () => {
    await using f = await fixture(brokers())
    const cluster = sleepyCluster(brokers())
    await using _ = clientOn(cluster, realRandom)
    const requests = () => lossy(remoteRequests(cluster))
    const { name } = f.another()
    await createTopic(requests(), { name, partitions: 2, configs: { 'retention.ms': 5000 } })
    for (const other of [{}, { partitions: 3 }, { configs: { 'retention.ms': 1 } }]) {
      const again = createTopic(requests(), { name, ...other })
      await assert.rejects(again, { codeName: 'TOPIC_ALREADY_EXISTS' })
    }
    await growTopic(requests(), name, 4)
    for (const count of [3, 4])
      await assert.rejects(growTopic(requests(), name, count), { codeName: 'INVALID_PARTITIONS' })
    await f.client.admin.resetOffsets(f.group, { to: 'earliest', topic: f.numbers })
    await deleteGroup(requests(), f.group)
    await f.client.admin.setPassword(name, 'secret')
    await eventually('the user is known', () => deleteUser(requests(), name).then(() => true))
    const recreate = async () => void (await f.client.admin.createTopics([name]))
    await deleteTopic(lossy(remoteRequests(cluster), recreate), name)
    await f.client.admin.describeTopic(name)
    await deleteTopic(requests(), name)
    await assert.rejects(f.client.admin.deleteTopics([name]), /does not exist/)
  })

  it("aborts a predecessor's transaction before its own first one", async () => {
    await using f = await fixture(brokers())
    const old = f.client.transactional(f.group).transaction(async (tx) => {
      await tx.send(f.numbers, { value: 1 })
      f.client.transactional(f.group)
      await eventually('it is aborted', async () => {
        return (await f.client.admin.describeTransaction(f.group)).state === 'Empty'
      })
    })
    await assert.rejects(old, { codeName: 'PRODUCER_FENCED', isProducerFinished: true })
  })

  for (const hasSuccessor of [false, true]) {
    const outcome = hasSuccessor ? 'stays fenced by a successor' : 'continues'
    it(`${outcome} after the coordinator has timed out a transaction`, async () => {
      await using f = await fixture(brokers())
      await using client = clientOn(sleepyCluster(brokers()), realRandom)
      const producer = client.transactional(f.group, { timeout: TRANSACTION_TIMEOUT_MS })
      const late = producer.transaction(async (tx) => {
        await tx.send(f.numbers, { value: 1 })
        await eventually('it is aborted', async () => {
          return (await f.client.admin.describeTransaction(f.group)).state === 'CompleteAbort'
        })
        if (hasSuccessor) await f.client.transactional(f.group).transaction(() => {})
      })
      await assert.rejects(late, (error) => faultOf(error) === (hasSuccessor ? 'client' : 'outage'))
      const next = producer.transaction((tx) => tx.send(f.numbers, { value: 2 }))
      if (hasSuccessor) return assert.rejects(next, { codeName: 'PRODUCER_FENCED' })
      await next
      await eventually('it is visible', async () => (await f.readAll(f.numbers)).length > 0)
      assert.deepEqual(
        (await f.readAll(f.numbers)).map(({ value }) => value),
        [2],
      )
    })
  }
}
