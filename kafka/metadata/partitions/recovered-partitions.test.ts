import assert from 'node:assert/strict'
import { SimLogger } from '../../../base/sim/logger.ts'
import { unregisterBroker } from '../../api/64-unregister-broker.ts'
import { ControllerFixture } from '../testing/controller-fixture.ts'
import { idOf, partitionRecord, topicRecord } from '../testing/records.ts'
import { UNCOMPARED, UNVERIFIED } from './partition-change.ts'
import type { StoredEnd } from './recovered-partitions.ts'

const stored = (epoch: number, endOffset: number): StoredEnd => ({
  state: 'STORED',
  epoch,
  endOffset,
})
const NOTHING: StoredEnd = { state: 'NONE', epoch: -1, endOffset: 0 }

/** Brokers 1 to 3 hold the given logs of a partition with no replica known to be complete. */
class Recovery {
  readonly logger = new SimLogger()
  readonly ends = new Map<number, StoredEnd>()
  readonly asked = new Set<number>()
  fixture!: ControllerFixture

  static async begin(
    ends: readonly StoredEnd[],
    { replicas, state }: { readonly replicas: readonly number[]; readonly state: number },
  ): Promise<Recovery> {
    const recovery = new Recovery()
    for (const [at, end] of ends.entries()) recovery.ends.set(at + 1, end)
    const { logger } = recovery
    const fixture = await ControllerFixture.start({
      brokers: 3,
      logger,
      askLogEnds: async (id, places) => {
        recovery.asked.add(id)
        return places.map(() => recovery.ends.get(id) ?? NOTHING)
      },
    })
    recovery.fixture = fixture
    const partition = partitionRecord(idOf(1), 0, {
      replicas: [...replicas],
      isr: [],
      leader: -1,
      leaderRecoveryState: state,
      directories: replicas.map((id) => idOf(100 + id)),
    })
    await fixture.complete(fixture.quorum.propose([topicRecord('t', idOf(1)), partition]))
    fixture.quorum.resign()
    fixture.quorum.lead()
    return recovery
  }

  get leader(): number {
    return this.fixture.image.topics.get('t')!.partitions[0]!.leader
  }

  runFor(ms: number): Promise<void> {
    return this.fixture.scheduler.runFor(ms)
  }

  /** The nodes that the latest warning asks the operator to start. */
  get awaited(): unknown {
    const line = this.logger.lines.findLast(
      ({ fields }) => fields['event'] === 'controller.election_waiting',
    )
    return line?.fields['nodes']
  }
}

describe('kafka/metadata/partitions/recovered-partitions', () => {
  it('elects the broker with the newest log, even if it is not a replica', async () => {
    const ends = [stored(5, 90), stored(5, 100), stored(7, 20)]
    const recovery = await Recovery.begin(ends, { replicas: [1, 2], state: UNVERIFIED })
    await recovery.runFor(15_000)
    assert.equal(recovery.leader, 3)
  })

  it('waits for an offline broker that has reported newer records, and logs its ID', async () => {
    const ends = [stored(5, 90), NOTHING, stored(7, 20)]
    const recovery = await Recovery.begin(ends, { replicas: [1, 2, 3], state: UNVERIFIED })
    await recovery.runFor(500)
    assert.deepEqual([...recovery.asked].sort(), [1, 2, 3])
    recovery.fixture.broker(3).isBeating = false
    await recovery.runFor(60_000)
    assert.equal(recovery.leader, -1)
    assert.equal(recovery.awaited, '3')
    await recovery.fixture.join(3)
    await recovery.runFor(5000)
    assert.equal(recovery.leader, 3)
  })

  it('stops waiting for that broker once it is unregistered', async () => {
    const ends = [stored(5, 90), NOTHING, stored(7, 20)]
    const recovery = await Recovery.begin(ends, { replicas: [1, 2, 3], state: UNVERIFIED })
    await recovery.runFor(500)
    recovery.fixture.broker(3).isBeating = false
    await recovery.runFor(60_000)
    const { controller } = recovery.fixture
    await recovery.fixture.complete(controller.ask(unregisterBroker, { brokerId: 3 }))
    await recovery.runFor(5000)
    assert.equal(recovery.leader, 1)
  })

  it('waits only for the replicas in the UNCOMPARED state', async () => {
    const ends = [stored(5, 90), stored(5, 80), stored(7, 20)]
    const recovery = await Recovery.begin(ends, { replicas: [1, 2], state: UNCOMPARED })
    await recovery.runFor(15_000)
    assert.equal(recovery.leader, 1)
  })
})
