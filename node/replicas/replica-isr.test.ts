import assert from 'node:assert/strict'
import { SILENT } from '../../base/logger.ts'
import { SimWorld } from '../../base/sim/world.ts'
import type {
  AlterPartitionRequest,
  AlterPartitionResponse,
} from '../../base/wire/messages/56-alter-partition.ts'
import { alterPartition } from '../../kafka/api/56-alter-partition.ts'
import { FakeController } from '../../kafka/api/testing/fake-controller.ts'
import {
  type FailedReplica,
  reportFailedReplica,
} from '../../kafka/metadata/partitions/replica-apis.ts'
import { idOf } from '../../kafka/metadata/testing/records.ts'
import type { IsrChange } from '../../replication/leader/isr.ts'
import { ReplicaFailures } from './replica-failures.ts'
import { ControllerIsr } from './replica-isr.ts'

const change = (topic: number, index: number): IsrChange => ({
  topicId: idOf(topic),
  index,
  leaderEpoch: 3,
  partitionEpoch: 7,
  isr: [
    { nodeId: 1, brokerEpoch: -1 },
    { nodeId: 2, brokerEpoch: 20 },
  ],
})

function accepted(request: AlterPartitionRequest): AlterPartitionResponse {
  return {
    errorCode: 0,
    topics: [...request.topics].map(({ topicId, partitions }) => ({
      topicId,
      partitions: [...partitions].map(({ partitionIndex, leaderEpoch, newIsrWithEpochs }) => ({
        partitionIndex,
        errorCode: partitionIndex === 9 ? 95 : 0,
        leaderId: 1,
        leaderEpoch,
        isr: [...newIsrWithEpochs].map(({ brokerId }) => brokerId),
        leaderRecoveryState: 0,
        partitionEpoch: 8,
      })),
    })),
  }
}

describe('node/replicas/replica-isr', () => {
  function start(answer: (request: AlterPartitionRequest) => Promise<AlterPartitionResponse>) {
    const world = new SimWorld(1)
    const { clock } = world.host('n1').world
    const requests: AlterPartitionRequest[] = []
    const isr = new ControllerIsr({
      nodeId: 1,
      clock,
      logger: SILENT,
      controller: new FakeController().on(alterPartition, (request) => {
        requests.push(request)
        return answer(request)
      }),
      brokerEpoch: () => 11,
    })
    return { world, isr, requests }
  }

  it('sends the changes of one turn in a single request', async () => {
    const { world, isr, requests } = start(async (request) => accepted(request))
    const asked = [change(1, 0), change(2, 0), change(1, 9)]
    const verdicts = await world.complete(Promise.all(asked.map((one) => isr.alterPartition(one))))
    assert.equal(requests.length, 1)
    const { brokerId, brokerEpoch, topics } = requests[0]!
    assert.deepEqual([brokerId, brokerEpoch, [...topics].length], [1, 11, 2])
    assert.deepEqual(
      verdicts.map(({ error, partitionEpoch }) => [error, partitionEpoch]),
      [
        [0, 8],
        [0, 8],
        [95, 8],
      ],
    )
    assert.deepEqual(verdicts[0]!.isr, [1, 2])
  })

  it('turns any failure to get a response into a retriable error', async () => {
    for (const answer of [
      () => Promise.reject(new Error('no controller')),
      async () => ({ errorCode: 77, topics: [] }),
      async () => ({ errorCode: 0, topics: [] }),
    ]) {
      const { world, isr } = start(answer)
      const { error } = await world.complete(isr.alterPartition(change(1, 0)))
      assert.equal(error, 7)
    }
  })
})

describe('node/replica-failures', () => {
  function start() {
    const world = new SimWorld(1)
    const { clock } = world.host('n1').world
    const reports: FailedReplica[] = []
    const state = { brokerEpoch: -1, answers: [] as (number | Error)[], most: 0 }
    let underWay = 0
    const failures = new ReplicaFailures({
      nodeId: 1,
      clock,
      logger: SILENT,
      controller: new FakeController().on(reportFailedReplica, async (report) => {
        reports.push(report)
        const answer = state.answers.shift() ?? 0
        state.most = Math.max(state.most, ++underWay)
        await new Promise<void>((resolve) => clock.soon(resolve))
        underWay--
        if (typeof answer !== 'number') throw answer
        return { errorCode: answer }
      }),
      brokerEpoch: () => state.brokerEpoch,
    })
    return { world, failures, reports, state }
  }
  const replica = { topicId: idOf(1), index: 2, leaderEpoch: 3 }

  it('waits for the registration, and retries until the report is accepted', async () => {
    const { world, failures, reports, state } = start()
    state.answers = [new Error('nobody'), 41]
    const heard = failures.report(replica, 'storage')
    await world.runFor(500)
    assert.equal(reports.length, 0)
    state.brokerEpoch = 5
    failures.flush()
    assert.equal(await world.complete(heard), true)
    assert.equal(reports.length, 3)
    const where = { topicId: idOf(1), partitionIndex: 2, leaderEpoch: 3 }
    const kind = { isCorrupt: false, isDropping: false, isFull: false }
    assert.deepEqual(reports[0], { ...where, ...kind, brokerId: 1, brokerEpoch: 5 })
    await world.runFor(20_000)
    assert.equal(reports.length, 3)
    failures.close()
  })

  it('resolves to false when the epoch has ended or a later report replaces it', async () => {
    const { world, failures, reports, state } = start()
    state.brokerEpoch = 5
    state.answers = [74]
    assert.equal(await world.complete(failures.report(replica, 'storage')), false)
    state.answers = [7, 7, 7]
    const first = failures.report(replica, 'storage')
    const second = failures.report({ ...replica, leaderEpoch: 4 }, 'storage')
    assert.equal(await world.complete(first), false)
    assert.equal(await world.complete(second), true)
    assert.equal(reports.at(-1)!.leaderEpoch, 4)
    const third = failures.report(replica, 'storage')
    state.answers = [7]
    failures.close()
    assert.equal(await world.complete(third), false)
  })

  it('limits the number of reports in flight when a disk fails', async () => {
    const { world, failures, reports, state } = start()
    state.brokerEpoch = 5
    const heard = Array.from({ length: 1000 }, (_, index) => {
      return failures.report({ ...replica, index }, 'storage')
    })
    assert.deepEqual(new Set(await world.complete(Promise.all(heard))), new Set([true]))
    assert.deepEqual([reports.length, state.most], [1000, 64])
    failures.close()
  })
})
