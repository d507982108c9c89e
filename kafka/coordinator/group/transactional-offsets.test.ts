import assert from 'node:assert/strict'
import { context, GroupWorld } from './testing/group-world.ts'

const PRODUCER = { producerId: 7, producerEpoch: 0 }

function setUp() {
  const w = new GroupWorld()
  const commit = async (
    offset: number,
    options: { producerId?: number; producerEpoch?: number; version?: number } = {},
  ) => {
    const { producerId = 7, producerEpoch = 0, version = 3 } = options
    const topicId = w.topics.get('orders')!.id
    const partition = { partitionIndex: 0, committedOffset: offset, committedLeaderEpoch: -1 }
    const { topics } = await w.complete(
      w.coordinator.txnOffsetCommit(context(version), {
        transactionalId: 't',
        groupId: 'group',
        producerId,
        producerEpoch,
        generationIdOrMemberEpoch: -1,
        memberId: '',
        groupInstanceId: null,
        topics: [
          { name: 'orders', topicId, partitions: [{ ...partition, committedMetadata: '' }] },
        ],
      }),
    )
    return topics[0]!.partitions[0]!.errorCode
  }
  const end = (isCommit: boolean, producerId = 7, coordinatorEpoch = 1) =>
    w.complete(
      w.coordinator.endTransaction(0, {
        producerId,
        producerEpoch: 0,
        coordinatorEpoch,
        timestampMs: 0,
        isAbort: !isCommit,
      }),
    )
  const fetch = async (requireStable: boolean) => {
    const { groups } = await w.complete(
      w.coordinator.offsetFetch(context(9), {
        groupId: '',
        topics: null,
        requireStable,
        groups: [
          {
            groupId: 'group',
            memberId: null,
            memberEpoch: -1,
            topics: [{ name: 'orders', topicId: '', partitionIndexes: [0] }],
          },
        ],
      }),
    )
    const { committedOffset, errorCode } = groups![0]!.topics[0]!.partitions[0]!
    return errorCode === 0 ? committedOffset : `error ${errorCode}`
  }
  return { w, commit, end, fetch }
}

describe('offsets in transactions', () => {
  it('take effect on commit; until then, a fetch of stable offsets must retry', async () => {
    const { w, commit, end, fetch } = setUp()
    await w.lead()
    await w.complete(w.commit(3))
    assert.equal(await commit(5), 0)
    assert.equal(await fetch(false), 3)
    assert.equal(await fetch(true), 'error 88')
    assert.equal(await end(true), 0)
    assert.equal(await fetch(true), 5)
    assert.equal(await commit(9), 0)
    assert.equal(await end(false), 0)
    assert.equal(await fetch(true), 5)
  })

  it('are the same after a failover, at whatever point', async () => {
    const { w, commit, end, fetch } = setUp()
    await w.lead()
    assert.equal(await commit(5), 0)
    await w.lead()
    assert.equal(await fetch(true), 'error 88')
    assert.equal(await end(true), 0)
    assert.equal(await commit(9), 0)
    assert.equal(await end(false), 0)
    await w.lead()
    assert.equal(await fetch(true), 5)
  })

  it('yield to a newer commit, whichever marker comes first', async () => {
    const { w, commit, end, fetch } = setUp()
    await w.lead()
    await commit(5)
    await w.complete(w.commit(6))
    await end(true)
    assert.equal(await fetch(true), 6, 'its record is newer')
    await commit(7, { producerId: 1 })
    await commit(8, { producerId: 2 })
    await end(true, 2)
    assert.equal(await fetch(true), 8)
    await end(true, 1)
    assert.equal(await fetch(true), 8)
    await w.lead()
    assert.equal(await fetch(true), 8)
  })

  it('are rejected when the group is not part of the transaction', async () => {
    const { w, commit, end, fetch } = setUp()
    await w.lead()
    const asked: boolean[] = []
    w.admit = ({ adds, topic, producerId }) => {
      assert.deepEqual([topic, producerId], ['__consumer_offsets', 7])
      asked.push(adds)
      return 48
    }
    assert.equal(await commit(5), 48)
    assert.equal(await commit(5, { version: 5 }), 48)
    assert.deepEqual(asked, [false, true])
    assert.equal(await fetch(true), -1)
    // The transaction ends during verification, so the coordinator's response is stale.
    let isFirst = true
    w.admit = async () => {
      if (!isFirst) return 48
      isFirst = false
      await w.coordinator.endTransaction(0, {
        ...PRODUCER,
        coordinatorEpoch: 1,
        timestampMs: 0,
        isAbort: false,
      })
      return 0
    }
    assert.equal(await commit(5), 48)
    assert.equal(await fetch(true), -1)
    assert.equal(await end(true), 0)
  })

  it('of the next transaction do not commit with the one that is ending', async () => {
    const { w, commit, end, fetch } = setUp()
    await w.lead()
    assert.equal(await commit(5, { version: 5 }), 0)
    for (const isLoaded of [false, true]) {
      if (isLoaded) await w.lead()
      // The producer continues in the next epoch as soon as the outcome is decided (KIP-890).
      w.admit = () => 51
      assert.equal(await commit(9, { version: 5, producerEpoch: 1 }), 51)
    }
    assert.equal(await end(true), 0)
    assert.equal(await fetch(true), 5)
  })

  it('are accepted while other transactions end', async () => {
    const { w, commit, end, fetch } = setUp()
    await w.lead()
    const marker = { producerEpoch: 0, coordinatorEpoch: 1, timestampMs: 0, isAbort: false }
    w.admit = () => w.coordinator.endTransaction(0, { ...marker, producerId: 8 })
    assert.equal(await commit(5), 0)
    assert.equal(await end(true), 0)
    assert.equal(await fetch(true), 5)
  })

  it('keep their group from expiring, and are deleted with it', async () => {
    const { w, commit, end, fetch } = setUp()
    await w.lead()
    await commit(5)
    await w.scheduler.runFor(8 * 24 * 3_600_000)
    assert.equal(await fetch(true), 'error 88', 'nothing expires under an open transaction')
    const deleted = await w.complete(
      w.coordinator.deleteGroups(context(2), { groupsNames: ['group'] }),
    )
    assert.equal(deleted.results[0]!.errorCode, 0)
    assert.equal(await end(true), 0)
    assert.equal(await fetch(true), -1)
    await w.lead()
    assert.equal(await fetch(true), -1)
  })
})
