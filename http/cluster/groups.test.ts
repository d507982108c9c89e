import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { until } from '../../base/testing/until.ts'
import { offsetCommit } from '../../base/wire/messages/08-offset-commit.ts'
import { lookUpCoordinator } from '../../libraries/client/coordinator.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'
import { pageOf } from './lists.ts'

describe('http/cluster/groups', () => {
  const RECORDS = 5
  const groups = Array.from({ length: 60 }, (_, at) => {
    return { group: `group-${at}`, topic: at % 3 === 0 ? 'a' : 'b', lag: at % RECORDS }
  })
  let cluster: ApiCluster

  before(async () => {
    cluster = await startApiCluster(2, {
      'offsets.topic.num.partitions': '4',
      'offsets.topic.replication.factor': '1',
    })
    const client = cluster.client()
    for (const topic of ['a', 'b']) {
      await cluster.nodes[0]!.api.call('createTopic', { topic, partitionCount: 1 })
      await new Producer(client).send(
        topic,
        Array.from({ length: RECORDS }, () => ({ value: Buffer.from('x') })),
      )
    }
    for (const { group: groupId, topic: name, lag } of groups) {
      const partitions = [
        { partitionIndex: 0, committedOffset: RECORDS - lag, committedMetadata: '' },
      ]
      const body = { groupId, memberId: '', topics: [{ name, partitions }] }
      await until(`${groupId} has committed`, async () => {
        const { nodeId } = await lookUpCoordinator(client, groupId)
        if (nodeId < 0) return false
        const { topics } = await (await client.node(nodeId)).request(offsetCommit, body, 10_000, 8)
        return topics[0]!.partitions[0]!.errorCode === 0
      })
    }
  })
  after(() => cluster.stop())

  it('returns the page that sorting all groups would give', async () => {
    const requests = fc.record({
      sort: fc.constantFrom('group', 'lag'),
      order: fc.constantFrom('asc', 'desc'),
      search: fc.constantFrom('', '', 'P-1'),
      topic: fc.constantFrom(undefined, undefined, 'a'),
      skip: fc.oneof(
        fc.nat(10),
        fc.nat(70).map((back) => groups.length + 10 - back),
      ),
      limit: fc.integer({ min: 1, max: 30 }),
    })
    const property = fc.property(requests, async (request) => {
      const matching = groups.filter(
        ({ group, topic }) =>
          group.includes(request.search.toLowerCase()) && topic === (request.topic ?? topic),
      )
      const expected = pageOf(
        matching,
        request,
        ({ group }) => group,
        (one) => one[request.sort],
      )
      const { items, total } = await cluster.nodes[0]!.api.call('groups', request)
      const found = items.map(({ group, topics, lag }) => ({
        group,
        topic: topics[0],
        lag: Number(lag),
      }))
      assert.deepEqual({ items: found, total }, expected)
    })
    await fc.assert(property, { numRuns: 25 })
  })
})
