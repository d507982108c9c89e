import assert from 'node:assert/strict'
import { alterPartitionReassignments } from '../../api/45-alter-partition-reassignments.ts'
import { listPartitionReassignments } from '../../api/46-list-partition-reassignments.ts'
import { ControllerFixture } from '../testing/controller-fixture.ts'
import { NO_PLAN_REQUEST, NO_REBALANCE } from '../testing/requests.ts'
import { absentNodes } from './reassignments.ts'

const move = async (
  fixture: ControllerFixture,
  replicas: number[] | null,
  more: { name?: string; index?: number; mayResize?: boolean } = {},
) => {
  const result = await fixture.complete(
    fixture.controller.ask(alterPartitionReassignments, {
      ...NO_REBALANCE,
      timeoutMs: 1000,
      allowReplicationFactorChange: more.mayResize ?? true,
      topics: [
        {
          name: more.name ?? 'a',
          partitions: [{ partitionIndex: more.index ?? 0, replicas }],
        },
      ],
    }),
  )
  return result.responses[0]!.partitions[0]!.errorCode
}

const underWay = async (fixture: ControllerFixture, name?: string, indexes: number[] = [0]) => {
  const topics = name === undefined ? null : [{ name, partitionIndexes: indexes }]
  const request = { timeoutMs: 1000, topics, ...NO_PLAN_REQUEST }
  const asked = fixture.controller.ask(listPartitionReassignments, request)
  const result = await fixture.complete(asked)
  return result.topics.flatMap(({ partitions }) =>
    partitions.map(
      (one) => `${one.replicas} adding ${one.addingReplicas} removing ${one.removingReplicas}`,
    ),
  )
}

async function cluster(): Promise<ControllerFixture> {
  const fixture = await ControllerFixture.start({ brokers: 5 })
  await fixture.create('a', [1, 2, 3])
  return fixture
}

describe('kafka/metadata/partitions/reassignments', () => {
  it('adds, waits until they are in sync, then removes', async () => {
    const fixture = await cluster()
    assert.equal(await move(fixture, [4, 5, 3]), 0)
    assert.deepEqual(await underWay(fixture), ['4,5,3,1,2 adding 4,5 removing 1,2'])
    assert.deepEqual(await underWay(fixture, 'a'), ['4,5,3,1,2 adding 4,5 removing 1,2'])
    assert.deepEqual(await underWay(fixture, 'a', [1]), [])
    assert.deepEqual(await underWay(fixture, 'b'), [])
    assert.deepEqual([fixture.partition('a').leader, fixture.partition('a').leaderEpoch], [1, 0])
    assert.equal((await fixture.alterIsr('a', [1, 2, 3, 4])).errorCode, 0)
    const last = await fixture.alterIsr('a', [1, 2, 3, 4, 5])
    assert.equal(last.errorCode, 108, 'another leads from now on')
    const { replicas, isr, leader, leaderEpoch } = fixture.partition('a')
    assert.deepEqual([replicas, [...isr].sort(), leader, leaderEpoch], [[4, 5, 3], [3, 4, 5], 4, 1])
    assert.deepEqual(await underWay(fixture), [])
  })

  it('changes the order, and the number of replicas', async () => {
    const fixture = await cluster()
    assert.equal(await move(fixture, [3, 2, 1]), 0)
    assert.deepEqual(fixture.partition('a').replicas, [3, 2, 1])
    assert.equal(fixture.partition('a').leader, 1, 'an election is another request')
    assert.equal(await move(fixture, [1]), 0)
    const { replicas, isr, leaderEpoch } = fixture.partition('a')
    assert.deepEqual([replicas, isr, leaderEpoch], [[1], [1], 1])
    assert.equal(await move(fixture, [1, 2], { mayResize: false }), 38)
    assert.equal(await move(fixture, [1, 2]), 0)
    assert.deepEqual(await underWay(fixture), ['1,2 adding 2 removing '])
  })

  it('cancels, and starts the next reassignment from the original replicas', async () => {
    const fixture = await cluster()
    assert.equal(await move(fixture, null), 85)
    await move(fixture, [4, 5, 3])
    await fixture.alterIsr('a', [1, 2, 3, 4])
    assert.equal(await move(fixture, null), 0)
    const { replicas, isr } = fixture.partition('a')
    assert.deepEqual(
      [[...replicas].sort(), [...isr].sort()],
      [
        [1, 2, 3],
        [1, 2, 3],
      ],
    )
    assert.deepEqual(await underWay(fixture), [])
    await move(fixture, [4, 5, 3])
    assert.equal(await move(fixture, [1, 2, 5]), 0)
    assert.deepEqual(await underWay(fixture), ['1,2,5,3,4 adding 5 removing 3,4'])
  })

  it('does not cancel if none of the original replicas could lead', async () => {
    const fixture = await cluster()
    await move(fixture, [4, 5])
    await fixture.alterIsr('a', [1, 4])
    await fixture.kill(1)
    await fixture.kill(2)
    await fixture.kill(3)
    assert.equal(fixture.partition('a').leader, 4)
    assert.equal(await move(fixture, null), 39)
    assert.equal(fixture.partition('a').leader, 4)
  })

  /**
   * Starts a reassignment from broker 1 to brokers 2 and 5. Broker 5 is offline and broker 1 is
   * then killed, so broker 2 has the only complete copy.
   */
  const withOneCopy = async () => {
    const fixture = await ControllerFixture.start({ brokers: 5 })
    await fixture.create('a', [1])
    await fixture.kill(5)
    assert.equal(await move(fixture, [2, 5]), 0)
    await fixture.alterIsr('a', [1, 2])
    await fixture.kill(1)
    assert.deepEqual([fixture.partition('a').leader, fixture.partition('a').isr], [2, [2]])
    return fixture
  }

  it('keeps the only copy when reassigning back to the original replicas', async () => {
    const fixture = await withOneCopy()
    assert.equal(await move(fixture, [1]), 0)
    assert.deepEqual(await underWay(fixture), ['1,2,5 adding  removing 2,5'])
    assert.equal(fixture.partition('a').leader, 2)
    await fixture.join(1)
    assert.deepEqual(fixture.partition('a').replicas, [1, 2, 5], 'it lacks what 2 acknowledged')
    await fixture.alterIsr('a', [2, 1])
    assert.deepEqual([fixture.partition('a').replicas, fixture.partition('a').leader], [[1], 1])
  })

  it('keeps the only copy when a reassignment is redirected to other nodes', async () => {
    const fixture = await withOneCopy()
    assert.equal(await move(fixture, [3, 4]), 0)
    assert.deepEqual(await underWay(fixture), ['3,4,1,2,5 adding 3,4 removing 1,2,5'])
    await fixture.alterIsr('a', [2, 3])
    assert.equal(fixture.partition('a').leader, 2)
    await fixture.alterIsr('a', [2, 3, 4])
    const { replicas, isr } = fixture.partition('a')
    assert.deepEqual(
      [replicas, isr],
      [
        [3, 4],
        [3, 4],
      ],
    )
  })

  it('does not cancel if the only copy is offline and the others are incomplete', async () => {
    const fixture = await withOneCopy()
    await fixture.kill(2)
    await fixture.join(1)
    assert.equal(fixture.partition('a').leader, -1)
    assert.equal(await move(fixture, null), 39)
    await fixture.join(2)
    assert.equal(fixture.partition('a').leader, 2)
    assert.equal(await move(fixture, [1]), 0)
    assert.deepEqual(fixture.partition('a').replicas, [1, 2, 5])
  })

  it('removes no replica while a target replica is offline', async () => {
    const fixture = await cluster()
    await fixture.kill(2)
    assert.deepEqual(fixture.partition('a').isr, [1, 3])
    assert.equal(await move(fixture, [1, 2]), 0)
    assert.deepEqual(await underWay(fixture), ['1,2,3 adding  removing 3'])
    const partitions = [{ partitionIndex: 0, replicas: [1, 2] }]
    const asked = {
      ...NO_REBALANCE,
      timeoutMs: 1,
      allowReplicationFactorChange: true,
      topics: [{ name: 'a', partitions }],
    }
    assert.deepEqual(absentNodes(fixture.image, asked), [2], 'and the log says so')
    assert.equal(await move(fixture, null), 0)
    assert.deepEqual(fixture.partition('a').replicas, [1, 2, 3])
    assert.deepEqual(await underWay(fixture), [])
    assert.equal(await move(fixture, [1, 2]), 0)
    await fixture.join(2)
    assert.deepEqual(fixture.partition('a').replicas, [1, 2, 3])
    await fixture.alterIsr('a', [1, 3, 2])
    assert.deepEqual(fixture.partition('a').replicas, [1, 2])
  })

  it('compares with the target replicas if the replication factor must not change', async () => {
    const fixture = await cluster()
    await move(fixture, [4, 5])
    assert.equal(await move(fixture, [1, 2, 4], { mayResize: false }), 38)
    assert.equal(await move(fixture, [3, 4], { mayResize: false }), 0)
  })

  it('rejects invalid reassignments', async () => {
    const fixture = await cluster()
    assert.equal(await move(fixture, [1, 2], { name: 'x' }), 3)
    assert.equal(await move(fixture, [1, 2], { index: 1 }), 3)
    assert.equal(await move(fixture, []), 39)
    assert.equal(await move(fixture, [1, 1]), 39)
    assert.equal(await move(fixture, [1, 9]), 39)
    assert.equal(await move(fixture, [1, -2]), 39)
  })
})
