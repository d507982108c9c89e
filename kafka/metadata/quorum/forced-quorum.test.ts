import assert from 'node:assert/strict'
import { SILENT } from '../../../base/logger.ts'
import { SimWorld } from '../../../base/sim/world.ts'
import { LogProbe } from '../../../storage/log/probe.ts'
import { snapshotRecords } from '../image/snapshot-records.ts'
import { UNVERIFIED } from '../partitions/partition-change.ts'
import { checkImage } from '../testing/invariants.ts'
import { brokerRecord, idOf, partitionRecord, topicRecord } from '../testing/records.ts'
import { Counters, forceQuorum } from './forced-quorum.ts'
import { RaftQuorum } from './raft-quorum.ts'

const directory = '/data'

/** The only surviving node of three voters. */
class Survivor {
  readonly world: SimWorld

  constructor(seed: number) {
    this.world = new SimWorld(seed)
  }

  get #host() {
    return this.world.host('n1')
  }

  async #run(use: (quorum: RaftQuorum) => Promise<void>): Promise<void> {
    const { disk, clock, random } = this.#host.boot()
    disk.makeDirectory(directory)
    await this.world.complete(disk.syncDirectory('/'))
    const quorum = new RaftQuorum({
      nodeId: 1,
      directoryId: idOf(101),
      voterIds: [1],
      directory,
      disk,
      clock,
      random,
      snapshotRecords,
      logger: SILENT,
      transport: { send() {}, flush() {} },
      onSuspect() {},
      onFatal(error) {
        throw error
      },
    })
    await this.world.complete(quorum.start())
    await use(quorum)
    await this.world.complete(quorum.stop())
    this.#host.kill()
  }

  make(): Promise<void> {
    return this.#run(async (quorum) => {
      const records = [
        ...[brokerRecord(1, 1), brokerRecord(2, 2), brokerRecord(4, 3)],
        topicRecord('t', idOf(1)),
        partitionRecord(idOf(1), 0, {
          replicas: [1, 4],
          isr: [1],
          eligibleLeaderReplicas: [4],
          leaderEpoch: 7,
          directories: [idOf(101), idOf(104)],
        }),
      ]
      await this.world.complete(quorum.propose(records))
    })
  }

  /** Returns the image that the next start loads. */
  async image() {
    let found: RaftQuorum['image'] | undefined
    await this.#run(async (quorum) => {
      found = quorum.image
    })
    return found!
  }

  /** Runs the recovery as an observer that has this copy of the metadata. */
  recoverAs(nodeId: number, lostIds: number[]) {
    const { disk, clock, random } = this.#host.boot()
    const deps = { disk, clock, random, logger: SILENT, probe: new LogProbe(), maybe: () => false }
    const where = { directory, directoryId: idOf(100 + nodeId), nodeId, lostIds }
    return this.world.complete(forceQuorum({ ...deps, ...where })).finally(() => this.#host.kill())
  }

  /**
   * Runs a recovery in which the disk fails from operation `failsAt` on, then cuts the power.
   * Returns true if the recovery completed.
   */
  async recover(failsAt = Number.POSITIVE_INFINITY): Promise<boolean> {
    const host = this.#host
    const { disk, clock, random } = host.boot()
    let count = 0
    host.disk.fault = () => (++count >= failsAt ? 'EIO' : undefined)
    const deps = { disk, clock, random, logger: SILENT, probe: new LogProbe(), maybe: () => false }
    const where = { directory, directoryId: idOf(101), nodeId: 1, lostIds: [2] }
    const isDone = await this.world.complete(
      forceQuorum({ ...deps, ...where }).then(
        () => true,
        () => false,
      ),
    )
    host.powerLoss()
    host.disk.fault = () => undefined
    return isDone
  }
}

describe('kafka/metadata/quorum/forced-quorum', () => {
  it('clears every ISR and advances the counters past any issued value', async () => {
    const survivor = new Survivor(1)
    await survivor.make()
    const before = await survivor.image()
    assert.ok(await survivor.recover())
    const after = await survivor.image()
    checkImage(after)
    const far = 10 ** 6
    assert.ok(after.offset >= before.offset + far)
    assert.ok(after.epoch >= before.epoch + far)
    assert.ok(after.nextProducerId >= far)
    assert.ok(after.recoveryId !== undefined)
    assert.deepEqual([...after.brokers.keys()], [1, 4])
    const { leader, isr, eligibleLeaderReplicas, leaderEpoch, leaderRecoveryState } =
      after.topics.get('t')!.partitions[0]!
    assert.deepEqual([leader, isr, eligibleLeaderReplicas], [-1, [], []])
    assert.ok(leaderEpoch >= 7 + far)
    assert.equal(leaderRecoveryState, UNVERIFIED)
  })

  it('rejects a recovery while a majority of the voters survives', async () => {
    const survivor = new Survivor(2)
    await survivor.make()
    await assert.rejects(survivor.recoverAs(4, [2]), /--lost \(1\) are a majority/)
    assert.equal((await survivor.image()).recoveryId, undefined)
    assert.deepEqual((await survivor.recoverAs(4, [1, 2])).votersBefore, [1])
  })

  it('advances the counters past those of every earlier recovery', () => {
    const atMs = 1_906_502_400_000 // June 2030
    const first = new Counters(atMs)
    const later = new Counters(atMs + 60_000)
    for (const count of ['number', 'epoch'] as const) {
      const used = first[count](900) + 50
      assert.ok(later[count](3) > used)
      assert.ok(later[count](used) > used)
      assert.ok(new Counters(0)[count](used) > used, 'also when the clock is wrong')
    }
    assert.ok(later.epoch(0) < 2 ** 31 && Number.isSafeInteger(later.number(0)))
  })

  it('is atomic under a power loss at any moment', async () => {
    const seen = new Set<boolean>()
    for (let failsAt = 1; ; failsAt++) {
      const survivor = new Survivor(2)
      await survivor.make()
      const isDone = await survivor.recover(failsAt)
      const { recoveryId, topics } = await survivor.image()
      const { isr } = topics.get('t')!.partitions[0]!
      assert.deepEqual(isr, recoveryId === undefined ? [1] : [], `at operation ${failsAt}`)
      seen.add(recoveryId !== undefined)
      if (isDone) break
      assert.ok(failsAt < 1000, 'it comes to an end')
    }
    assert.equal(seen.size, 2)
  })
})
