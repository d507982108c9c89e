import assert from 'node:assert/strict'
import { delay } from '../../base/clock.ts'
import { StorageError } from '../../base/errors.ts'
import { SILENT } from '../../base/logger.ts'
import { SimWorld } from '../../base/sim/world.ts'
import { seeds } from '../../base/testing/test-run.ts'
import { Turn } from '../../base/turn.ts'
import { encodeBatch } from '../../base/wire/batch/records.ts'
import { FakeController } from '../../kafka/api/testing/fake-controller.ts'
import { replay } from '../../kafka/metadata/image/apply.ts'
import { EMPTY_IMAGE, type MetadataImage } from '../../kafka/metadata/image/image.ts'
import { deltaBetween } from '../../kafka/metadata/image/image-delta.ts'
import {
  type MetadataRecord,
  noOpRecord,
  partitionChangeRecord,
} from '../../kafka/metadata/image/records.ts'
import {
  type FailedReplica,
  type ReplicaGroup,
  reportFailedReplica,
  reportReplicas,
} from '../../kafka/metadata/partitions/replica-apis.ts'
import {
  brokerRecord,
  idOf,
  partitionRecord,
  topicRecord,
} from '../../kafka/metadata/testing/records.ts'
import { ReplicationProbe } from '../../replication/probe.ts'
import { noCopy } from '../../replication/repair/range-copy.ts'
import { DEFAULT_LOG_CONFIG } from '../../storage/log/config.ts'
import type { PartitionLog } from '../../storage/log/partition-log.ts'
import { LogStore } from '../../storage/log/store/store.ts'
import { type LogEnd, NO_LOG } from './log-ends.ts'
import { Partitions } from './partitions.ts'

const NODE = 1
const T = idOf(1)
const directories = [idOf(101), idOf(102), idOf(103)]
const three = { replicas: [1, 2, 3], isr: [1, 2, 3], directories }

/** One node's partitions, with an image that the test changes by applying records. */
class Fixture {
  readonly world: SimWorld
  image: MetadataImage = EMPTY_IMAGE
  #partitions: Partitions | undefined
  store!: LogStore
  readonly roles: string[] = []
  readonly reports: FailedReplica[] = []
  readonly told: ReplicaGroup[] = []
  readonly directories = {
    ids: new Map([['data', idOf(101)]]),
    isOld: () => false,
    wasAbsent: () => false,
    goneIds: new Set<string>(),
    suspectIds: new Set<string>(),
  }
  readonly opened: number[] = []
  throttledReplicas: readonly string[] = []
  /** The response of other nodes to any log end query. */
  readonly ends = new Map<number, LogEnd>()
  readonly asked: string[] = []
  /** The offset and the time of each read with which a leader verifies one record. */
  readonly verified: [number, number][] = []
  verifyMs = 0
  #before = -1

  constructor(seed: number) {
    this.world = new SimWorld(seed)
  }

  get partitions(): Partitions {
    assert.ok(this.#partitions !== undefined, 'a process runs')
    return this.#partitions
  }

  /** Starts a new process that has the current image but is not registered yet. */
  async start(): Promise<void> {
    const { clock, disk, random } = this.world.host('n1').world
    const logger = SILENT
    this.store = await this.#complete(
      LogStore.open({
        directories: ['data'],
        deps: { disk, clock, random, logger, maybe: () => false },
      }),
    )
    await this.#complete(this.store.openLogs(() => DEFAULT_LOG_CONFIG))
    this.#before = this.image.brokers.get(NODE)?.epoch ?? -1
    this.#partitions = new Partitions(
      {
        nodeId: NODE,
        store: this.store,
        clock,
        turn: new Turn(clock),
        logger,
        probe: new ReplicationProbe(),
        settingsOf: () => ({
          log: DEFAULT_LOG_CONFIG,
          minInsyncReplicas: 1,
          throttledReplicas: this.throttledReplicas,
        }),
        readRange: async (_, { isVerifyOnly, fromOffset }) => {
          if (!isVerifyOnly) return noCopy('UNAVAILABLE')
          this.verified.push([fromOffset, clock.monotonicMs()])
          await delay(clock, this.verifyMs)
          return noCopy('INTACT', fromOffset + 1)
        },
        openStream: (leaderId, handler) => {
          this.opened.push(leaderId)
          clock.soon(() => handler.onClose(undefined))
          return { remote: '', send: () => false, end() {}, cancel() {} }
        },
        controller: new FakeController()
          .on(reportFailedReplica, async (report) => {
            this.reports.push(report)
            return { errorCode: 0 }
          })
          .on(reportReplicas, async ({ groups }) => {
            this.told.push(...groups)
            return { errorCode: 0 }
          }),
        directories: this.directories,
        askLogEnds: async (nodeId, questions) => {
          this.asked.push(...questions.map(({ epoch }) => `${nodeId} where ${epoch} ends`))
          return questions.map(() => this.ends.get(nodeId) ?? NO_LOG)
        },
        lagMaxMs: () => 1000,
        leaseUntilMs: () => Number.POSITIVE_INFINITY,
        leaseMs: () => 1200,
        brokerEpoch: (image) => {
          const epoch = image.brokers.get(NODE)?.epoch ?? -1
          return epoch > this.#before ? epoch : -1
        },
      },
      this.image,
    )
    this.partitions.addLeadershipListener({
      onLeading: ({ topic, index, leaderEpoch }) => {
        this.roles.push(`leads ${topic}-${index} in ${leaderEpoch}`)
      },
      onResigned: (topic, index) => this.roles.push(`resigns ${topic}-${index}`),
    })
    await this.#complete(this.partitions.start())
  }

  change(...records: MetadataRecord[]): void {
    const { image, delta } = replay(this.image, records, this.image.offset + records.length, 1)
    this.image = image
    this.#partitions?.apply(image, delta)
  }

  /** Applies the records to the image and waits for the resulting log changes. */
  async apply(...records: MetadataRecord[]): Promise<void> {
    this.change(...records)
    if (this.#partitions !== undefined) await this.#complete(this.partitions.settled())
  }

  register(epoch: number): Promise<void> {
    return this.apply(brokerRecord(NODE, epoch))
  }

  async stop(): Promise<void> {
    await this.#complete(this.partitions.close())
    await this.#complete(this.store.close())
    this.#partitions = undefined
    this.world.host('n1').kill()
  }

  #complete<T>(work: Promise<T>): Promise<T> {
    return this.world.complete(work)
  }

  /** The names of the partition directories, excluding deleted and quarantined ones. */
  get logs(): string[] {
    const { disk } = this.world.host('n1').world
    return disk
      .list('data')
      .filter(({ name, isDirectory }) => isDirectory && !/-(delete|stray)$/.test(name))
      .map(({ name }) => name)
  }

  /** Quarantined logs, by their original names. */
  get strays(): string[] {
    const { disk } = this.world.host('n1').world
    const names = disk.list('data').map(({ name }) => name)
    return names.filter((name) => name.endsWith('-stray')).map((name) => name.split('.')[0]!)
  }
}

/** Appends `count` records in leader epoch 0. */
function fill(log: PartitionLog, count: number): void {
  for (let baseOffset = 0; baseOffset < count; baseOffset++) {
    const record = { timestampMs: 1_700_000_000_000, key: null, value: Buffer.from('kept') }
    const batch = encodeBatch([record], { baseOffset, leaderEpoch: 0 })
    log.appendAsFollower(batch, 0, batch.length)
  }
}

describe('node/replicas/partitions', () => {
  it('leads and follows as the image says, once it is registered', async () => {
    const fixture = new Fixture(1)
    await fixture.apply(
      topicRecord('t', T),
      partitionRecord(T, 0, three),
      partitionRecord(T, 1, { ...three, leader: 2 }),
      partitionRecord(T, 2, { replicas: [2], isr: [2], leader: 2, directories: [idOf(102)] }),
    )
    await fixture.start()
    assert.deepEqual(fixture.logs, ['t-0', 't-1'])
    assert.deepEqual(fixture.roles, [])
    assert.equal(fixture.partitions.find('t', 0)!.isLeader, false)
    await fixture.register(5)
    // A new process does not lead in the epoch in which the previous one led.
    assert.deepEqual(fixture.roles, [])
    await fixture.apply(partitionChangeRecord(T, 0, { leader: 1 }))
    assert.deepEqual(fixture.roles, ['leads t-0 in 1'])
    assert.ok(fixture.opened.includes(2))
    await fixture.apply(partitionChangeRecord(T, 0, { leader: 3 }))
    assert.deepEqual(fixture.roles, ['leads t-0 in 1', 'resigns t-0'])
    await fixture.world.runFor(100)
    assert.ok(fixture.opened.includes(3))
    await fixture.stop()
  })

  it('keeps the leader epoch of a partition with a single replica', async () => {
    const fixture = new Fixture(2)
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0))
    await fixture.start()
    assert.deepEqual(fixture.roles, [])
    await fixture.register(5)
    assert.deepEqual(fixture.roles, ['leads t-0 in 0'])
    await fixture.stop()
  })

  it('accepts followers when its only replica is reassigned after a restart', async () => {
    const fixture = new Fixture(2)
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0))
    await fixture.start()
    await fixture.register(5)
    const moving = { replicas: [2, 1], addingReplicas: [2], removingReplicas: [1] }
    const two = [idOf(102), idOf(101)]
    await fixture.apply(partitionChangeRecord(T, 0, { ...moving, directories: two }))
    assert.deepEqual(fixture.partitions.find('t', 0)!.replicas, [2, 1])
    await fixture.stop()
  })

  it('immediately leads partitions that are created after its registration', async () => {
    const fixture = new Fixture(3)
    await fixture.start()
    await fixture.register(5)
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, three))
    assert.deepEqual(fixture.roles, ['leads t-0 in 0'])
    await fixture.stop()
  })

  it('does not wait for unknown former leaders from before its registration', async () => {
    const fixture = new Fixture(16)
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, { ...three, leader: 2 }))
    await fixture.start()
    const lead = (leader: number) => partitionChangeRecord(T, 0, { leader })
    await fixture.apply(lead(3), lead(-1), brokerRecord(NODE, 5), lead(1))
    assert.deepEqual(fixture.roles, ['leads t-0 in 3'])
    assert.equal(fixture.partitions.find('t', 0)!.watermarkDelay.isOn, false)
    await fixture.stop()
  })

  it('throttles the replicas that the topic names for this broker, or all (KIP-73)', async () => {
    const fixture = new Fixture(4)
    await fixture.start()
    await fixture.register(5)
    const cases: readonly [readonly string[], boolean][] = [
      [[], false],
      [['*'], true],
      [['0:2', `0:${NODE}`], true],
      [['0:2', `1:${NODE}`], false],
    ]
    for (const [at, [throttledReplicas, isThrottled]] of cases.entries()) {
      fixture.throttledReplicas = throttledReplicas
      const topicId = idOf(10 + at)
      await fixture.apply(topicRecord(`t${at}`, topicId), partitionRecord(topicId, 0, three))
      const { service } = fixture.partitions
      const partition = fixture.partitions.find(`t${at}`, 0)!
      assert.equal(service.deps.isThrottled?.(partition), isThrottled, `${throttledReplicas}`)
    }
    await fixture.stop()
  })

  it('deletes a reassigned replica, and creates it again when it is assigned back', async () => {
    const fixture = new Fixture(4)
    await fixture.start()
    await fixture.register(5)
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, { ...three, leader: 2 }))
    assert.deepEqual(fixture.logs, ['t-0'])
    const away = { replicas: [2, 3], isr: [2, 3], directories: directories.slice(1) }
    await fixture.apply(partitionChangeRecord(T, 0, away))
    assert.deepEqual(fixture.logs, [])
    assert.equal(fixture.partitions.find('t', 0), undefined)
    await fixture.apply(partitionChangeRecord(T, 0, { replicas: [1, 2, 3], directories }))
    assert.deepEqual(fixture.logs, ['t-0'])
    // Reassigned away and back before the log can be created or removed.
    const { partitions } = fixture
    const first = replay(fixture.image, [partitionChangeRecord(T, 0, away)], 90, 1)
    const back = { replicas: [1, 2, 3], directories }
    const second = replay(first.image, [partitionChangeRecord(T, 0, back)], 91, 1)
    partitions.apply(first.image, first.delta)
    partitions.apply(second.image, second.delta)
    fixture.image = second.image
    await fixture.world.complete(partitions.settled())
    assert.deepEqual(fixture.logs, ['t-0'])
    assert.equal(partitions.find('t', 0)!.state, 'following')
    await fixture.stop()
  })

  describe('a replica with records that was moved away', () => {
    const away = { replicas: [2, 3], isr: [2, 3], directories: directories.slice(1) }
    const leading = (endOffset: number, highWatermark: number): LogEnd => {
      return { ...NO_LOG, state: 'LEADING', epoch: 0, endOffset, leaderEpoch: 9, highWatermark }
    }

    async function moved(seed: number, change: Parameters<typeof partitionChangeRecord>[2] = away) {
      const fixture = new Fixture(seed)
      await fixture.start()
      await fixture.register(5)
      await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, { ...three, leader: 2 }))
      const { log } = fixture.partitions.find('t', 0)!
      fill(log, 5)
      log.write()
      await fixture.apply(partitionChangeRecord(T, 0, change))
      assert.equal(fixture.partitions.find('t', 0), undefined)
      return fixture
    }

    it('is kept until the new leader has committed its records', async () => {
      const fixture = await moved(20)
      fixture.ends.set(2, leading(5, 4))
      await fixture.world.runFor(1000)
      assert.deepEqual([fixture.logs, fixture.partitions.reassignedLogCount], [['t-0'], 1])
      assert.equal(fixture.asked[0], '2 where 0 ends')
      fixture.ends.set(2, leading(5, 5))
      await fixture.world.runFor(2000)
      assert.deepEqual(
        [fixture.logs, fixture.strays, fixture.partitions.reassignedLogCount],
        [[], [], 0],
      )
      await fixture.stop()
    })

    it('is not reported as unreadable if it was moved before the node registered', async () => {
      const fixture = await moved(28)
      await fixture.apply(partitionChangeRecord(T, 0, { replicas: [1, 2, 3], directories }))
      await fixture.stop()
      await fixture.start()
      await fixture.apply(partitionChangeRecord(T, 0, away))
      await fixture.register(9)
      const end = fixture.partitions.endOfLog({ topicId: T, partition: 0, epoch: 0 })
      assert.deepEqual([end.state, end.endOffset], ['STORED', 5])
      await fixture.stop()
    })

    it('is kept until a slow leader has verified each record once, with pauses', async () => {
      const fixture = await moved(27)
      fixture.verifyMs = 200
      fixture.ends.set(2, leading(5, 5))
      await fixture.world.runFor(1000)
      assert.deepEqual(fixture.logs, ['t-0'])
      await fixture.world.runFor(1000)
      const { logs, verified } = fixture
      assert.deepEqual([logs, verified.map(([offset]) => offset)], [[], [0, 1, 2, 3, 4]])
      assert.ok(verified.slice(1).every(([, atMs], i) => atMs - verified[i]![1] > 220))
      await fixture.stop()
    })

    it('is kept until all new replicas are in sync, even across a restart', async () => {
      const fixture = await moved(21, { ...away, isr: [2] })
      fixture.ends.set(2, leading(5, 5))
      await fixture.world.runFor(1000)
      assert.deepEqual([fixture.logs, fixture.asked], [['t-0'], []])
      await fixture.stop()
      await fixture.start()
      await fixture.register(9)
      await fixture.world.runFor(1000)
      assert.deepEqual([fixture.logs, fixture.asked], [['t-0'], []])
      await fixture.apply(partitionChangeRecord(T, 0, { isr: [2, 3] }))
      await fixture.world.runFor(50)
      assert.deepEqual([fixture.logs, fixture.strays], [[], []])
      await fixture.stop()
    })

    it('is deleted despite uncommitted records if an in-sync replica leads', async () => {
      const fixture = await moved(26, { ...away, leader: 3 })
      fixture.ends.set(3, { ...leading(3, 3), leaderEpoch: 1 })
      await fixture.world.runFor(1000)
      assert.deepEqual([fixture.logs, fixture.strays], [[], []])
      await fixture.stop()
    })

    for (const endOffset of [3, 0]) {
      it(`is quarantined from offset ${endOffset}, where the new leader's log ends`, async () => {
        const fixture = await moved(22)
        fixture.ends.set(2, leading(endOffset, endOffset))
        await fixture.world.runFor(1000)
        assert.deepEqual([fixture.logs, fixture.strays], [[], ['t-0']])
        const { disk } = fixture.world.host('n1').world
        const folder = disk.list('data').find(({ name }) => name.endsWith('-stray'))!.name
        const segment = disk.list(`data/${folder}`).find(({ name }) => name.endsWith('.log'))!
        assert.equal(Number.parseInt(segment.name, 10), endOffset)
        await fixture.stop()
      })
    }

    it('is reused when the replica is assigned back', async () => {
      const fixture = await moved(23)
      await fixture.world.runFor(1000)
      await fixture.apply(partitionChangeRecord(T, 0, { replicas: [1, 2, 3], directories }))
      assert.equal(fixture.partitions.find('t', 0)!.logEndOffset, 5)
      assert.equal(fixture.partitions.reassignedLogCount, 0)
      await fixture.stop()
    })

    const unopened = (['EIO', 'EMFILE'] as const).flatMap((code) =>
      ['before', 'after'].flatMap((when) => [0, 60_000].map((waitMs) => ({ code, when, waitMs }))),
    )
    for (const { code, when, waitMs } of unopened) {
      it(`goes with its topic ${waitMs} ms after ${code}, if moved ${when} the start`, async () => {
        const fixture = new Fixture(4)
        await fixture.start()
        await fixture.register(5)
        await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, { ...three, leader: 2 }))
        fill(fixture.partitions.find('t', 0)!.log, 5)
        await fixture.stop()
        const { disk } = fixture.world.host('n1')
        disk.fault = (_, path) => (path.endsWith('.log') ? code : undefined)
        if (when === 'before') await fixture.apply(partitionChangeRecord(T, 0, away))
        await fixture.start()
        await fixture.register(9)
        assert.equal(fixture.store.failedLogs().length, 1)
        if (when === 'after') await fixture.apply(partitionChangeRecord(T, 0, away))
        disk.fault = () => undefined
        fixture.store.startMaintenance(() => 0)
        await fixture.world.runFor(waitMs)
        await fixture.apply({ type: 'RemoveTopicRecord', topicId: T })
        const left = fixture.logs
        await fixture.apply(topicRecord('t', idOf(2)), partitionRecord(idOf(2), 0))
        assert.equal(fixture.partitions.find('t', 0)?.log.logEndOffset, 0)
        assert.deepEqual(left, [])
        await fixture.stop()
      })
    }

    it('is deleted immediately with its topic', async () => {
      const fixture = await moved(24)
      await fixture.apply({ type: 'RemoveTopicRecord', topicId: T })
      assert.deepEqual(
        [fixture.logs, fixture.strays, fixture.partitions.reassignedLogCount],
        [[], [], 0],
      )
      await fixture.stop()
    })
  })

  it('quarantines an unknown partition of a known topic', async () => {
    const fixture = new Fixture(25)
    await fixture.start()
    await fixture.register(5)
    await fixture.apply(
      ...[topicRecord('t', T), partitionRecord(T, 0, three), partitionRecord(T, 1, three)],
    )
    fill(fixture.partitions.find('t', 1)!.log, 1)
    await fixture.stop()
    fixture.image = EMPTY_IMAGE
    await fixture.apply(brokerRecord(NODE, 5), topicRecord('t', T), partitionRecord(T, 0, three))
    await fixture.start()
    await fixture.register(9)
    await fixture.world.complete(fixture.partitions.settled())
    assert.deepEqual([fixture.logs, fixture.strays], [['t-0'], ['t-1']])
    await fixture.stop()
  })

  for (const end of ['moved', 'deleted'] as const) {
    it(`survives a disk error while a replica is ${end}, and can host it again`, async () => {
      const fixture = new Fixture(9)
      await fixture.start()
      await fixture.register(5)
      await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, { ...three, leader: 2 }))
      const { disk } = fixture.world.host('n1')
      disk.fault = (operation, path) => {
        return operation === 'syncDirectory' && path === 'data' ? 'EIO' : undefined
      }
      const away = { replicas: [2, 3], isr: [2, 3], directories: directories.slice(1) }
      await fixture.apply(
        end === 'moved'
          ? partitionChangeRecord(T, 0, away)
          : { type: 'RemoveTopicRecord', topicId: T },
      )
      assert.equal(fixture.partitions.find('t', 0), undefined)
      disk.fault = () => undefined
      const back = { replicas: [1, 2, 3], directories }
      if (end === 'moved') await fixture.apply(partitionChangeRecord(T, 0, back))
      else {
        const id = idOf(9)
        await fixture.apply(topicRecord('t', id), partitionRecord(id, 0, { ...three, leader: 2 }))
      }
      assert.equal(fixture.partitions.find('t', 0)!.state, 'following')
      assert.deepEqual(fixture.logs, ['t-0'])
      await fixture.stop()
    })
  }

  it('removes strays only when it is registered, and never what the next image has', async () => {
    const fixture = new Fixture(5)
    await fixture.start()
    await fixture.register(5)
    await fixture.apply(
      topicRecord('t', T),
      partitionRecord(T, 0, three),
      topicRecord('u', idOf(2)),
      partitionRecord(idOf(2), 0, three),
    )
    await fixture.stop()
    // The node's metadata log lost its unsynced tail, so the image does not have the topics yet.
    fixture.image = EMPTY_IMAGE
    await fixture.apply(brokerRecord(NODE, 5))
    await fixture.start()
    assert.deepEqual(fixture.logs, ['t-0', 'u-0'])
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, { ...three, leader: 2 }))
    await fixture.register(9)
    await fixture.world.complete(fixture.partitions.settled())
    assert.deepEqual(fixture.logs, ['t-0'])
    await fixture.stop()
  })

  it('deletes only the logs of topics that were deleted while the node was down', async () => {
    const fixture = new Fixture(10)
    await fixture.start()
    await fixture.register(5)
    const u = idOf(2)
    await fixture.apply(
      ...[topicRecord('t', T), partitionRecord(T, 0, three)],
      ...[topicRecord('u', u), partitionRecord(u, 0, three)],
    )
    for (const name of ['t', 'u']) fill(fixture.partitions.find(name, 0)!.log, 1)
    await fixture.stop()
    // The node restarts with diverged metadata, in which t was deleted and u never existed.
    fixture.image = EMPTY_IMAGE
    await fixture.apply(
      ...[brokerRecord(NODE, 5), topicRecord('t', T), partitionRecord(T, 0, three)],
      { type: 'RemoveTopicRecord', topicId: T },
    )
    await fixture.start()
    await fixture.register(9)
    await fixture.world.complete(fixture.partitions.settled())
    assert.deepEqual(fixture.logs, [])
    assert.deepEqual(fixture.strays, ['u-0'])
    await fixture.stop()
  })

  it('quarantines logs whose topic is missing from an installed snapshot', async () => {
    const fixture = new Fixture(11)
    await fixture.start()
    await fixture.register(5)
    const u = idOf(2)
    await fixture.apply(
      ...[topicRecord('t', T), partitionRecord(T, 0, three)],
      ...[topicRecord('u', u), partitionRecord(u, 0, three)],
    )
    for (const name of ['t', 'u']) fill(fixture.partitions.find(name, 0)!.log, 1)
    const { partitions, image } = fixture
    const records = [brokerRecord(NODE, 5), noOpRecord({ deletedTopicIds: [T] })]
    const after = replay(EMPTY_IMAGE, records, 90, 2).image
    partitions.apply(after, deltaBetween(image, after))
    await fixture.world.complete(partitions.settled())
    assert.deepEqual([fixture.logs, fixture.strays], [[], ['u-0']])
    await fixture.stop()
  })

  it('does not reuse the log of an earlier topic with the same name', async () => {
    const fixture = new Fixture(6)
    await fixture.start()
    await fixture.register(5)
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, three))
    await fixture.stop()
    fixture.image = EMPTY_IMAGE
    await fixture.apply(
      brokerRecord(NODE, 5),
      topicRecord('t', idOf(9)),
      partitionRecord(idOf(9), 0, { ...three, leader: 2 }),
    )
    await fixture.start()
    assert.equal(fixture.partitions.find('t', 0), undefined)
    await fixture.register(9)
    await fixture.world.complete(fixture.partitions.settled())
    assert.equal(fixture.partitions.find('t', 0)!.topicId, idOf(9))
    assert.deepEqual(
      fixture.store.listed().map(({ topicId }) => topicId),
      [idOf(9)],
    )
    await fixture.stop()
  })

  it('keeps a log whose topic ID was overwritten with that of another topic', async () => {
    const fixture = new Fixture(7)
    await fixture.start()
    await fixture.register(5)
    const u = idOf(2)
    await fixture.apply(
      ...[topicRecord('t', T), partitionRecord(T, 0, three), partitionRecord(T, 1, three)],
      ...[topicRecord('u', u), partitionRecord(u, 0, three)],
    )
    fill(fixture.partitions.find('t', 1)!.log, 1)
    await fixture.stop()
    const { disk } = fixture.world.host('n1')
    disk.corrupt('data/t-1/partition.metadata', 0, disk.readFile('data/u-0/partition.metadata'))
    await fixture.start()
    await fixture.register(9)
    await fixture.world.complete(fixture.partitions.settled())
    const { topicId, logEndOffset } = fixture.partitions.find('t', 1)!
    assert.deepEqual([topicId, logEndOffset], [T, 1])
    await fixture.stop()
  })

  for (const end of ['opened', 'deleted'] as const) {
    it(`hosts a partition whose log failed to open at startup, until it is ${end}`, async () => {
      const fixture = new Fixture(8)
      await fixture.start()
      await fixture.register(5)
      await fixture.apply(topicRecord('t', T), partitionRecord(T, 0), partitionRecord(T, 1, three))
      await fixture.stop()
      const { disk } = fixture.world.host('n1')
      disk.fault = (operation, path) => {
        return operation === 'list' && path.startsWith('data/t-') ? 'EMFILE' : undefined
      }
      await fixture.start()
      await fixture.register(9)
      await fixture.world.complete(fixture.partitions.settled())
      assert.equal(fixture.partitions.find('t', 0), undefined)
      // Another replica should lead, if there is one.
      await fixture.world.runFor(50)
      const reports = fixture.reports.map(
        ({ partitionIndex, isCorrupt }) => `${partitionIndex} ${isCorrupt}`,
      )
      assert.deepEqual(new Set(reports), new Set(['1 false']))
      disk.fault = () => undefined
      if (end === 'deleted') {
        await fixture.apply({ type: 'RemoveTopicRecord', topicId: T })
        assert.deepEqual(fixture.logs, [])
        assert.deepEqual(fixture.store.failedLogs(), [])
      } else {
        fixture.roles.length = 0
        fixture.store.startMaintenance(() => 0)
        await fixture.world.runFor(6000)
        assert.equal(fixture.partitions.find('t', 1)?.state, 'following')
        assert.deepEqual(fixture.roles, ['leads t-0 in 0'])
      }
      await fixture.stop()
    })
  }

  it('survives a new registration while the checkpoint cannot be written', async () => {
    const fixture = new Fixture(12)
    await fixture.start()
    await fixture.register(5)
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, { ...three, leader: 2 }))
    await fixture.world.complete(fixture.partitions.reportReplicas())
    const { disk } = fixture.world.host('n1')
    disk.fault = (_operation, path) => (path.includes('checkpoint') ? 'EIO' : undefined)
    await assert.rejects(
      fixture.world.complete(fixture.store.checkpoints.makeRecoveryPoints()),
      StorageError,
    )
    await fixture.apply({ type: 'UnregisterBrokerRecord', brokerId: NODE, brokerEpoch: 5 })
    await fixture.register(9)
    await fixture.world.runFor(1000)
    disk.fault = () => undefined
    await fixture.stop()
  })

  it('reports a shortage once in each leader epoch, and creates the log after it', async () => {
    const fixture = new Fixture(13)
    await fixture.start()
    await fixture.register(5)
    const { disk } = fixture.world.host('n1')
    disk.fault = (_, path) => (path.startsWith('data/t-0') ? 'ENOSPC' : undefined)
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, three))
    await fixture.world.runFor(2500)
    await fixture.apply(partitionChangeRecord(T, 0, { leader: 2 }))
    await fixture.world.runFor(2500)
    const reports = fixture.reports.map(({ leaderEpoch, isFull }) => `${leaderEpoch} ${isFull}`)
    assert.deepEqual(reports, ['0 true', '1 true'])
    disk.fault = () => undefined
    await fixture.world.runFor(1500)
    assert.equal(fixture.partitions.find('t', 0)?.state, 'following')
    await fixture.stop()
  })

  it('does not replace a missing log with an empty one', async () => {
    const fixture = new Fixture(14)
    fixture.directories.suspectIds.add(idOf(100))
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, { directories: [idOf(100)] }))
    await fixture.start()
    await fixture.register(5)
    assert.deepEqual([fixture.logs, fixture.roles], [[], []])
    await fixture.stop()
  })

  it('tells its listeners nothing when only the ISR changes', async () => {
    const fixture = new Fixture(15)
    await fixture.start()
    await fixture.register(5)
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, three))
    await fixture.apply(partitionChangeRecord(T, 0, { isr: [1, 2] }))
    await fixture.apply(partitionChangeRecord(T, 0, { leader: 2 }))
    assert.deepEqual(fixture.roles, ['leads t-0 in 0', 'resigns t-0'])
    await fixture.stop()
  })

  it('hosts what the last image assigns, however changes and shortages overlap', async () => {
    for (const seed of seeds(40)) {
      const fixture = new Fixture(seed)
      const random = fixture.world.random.split('changes')
      const { disk } = fixture.world.host('n1')
      await fixture.start()
      await fixture.register(5)
      const here = { ...three, leader: 2 }
      const away = { replicas: [2, 3], isr: [2, 3], directories: directories.slice(1) }
      for (let step = 1; step <= 12; step++) {
        const topicId = fixture.image.topics.get('t')?.id
        if (topicId === undefined) {
          fixture.change(topicRecord('t', idOf(step)), partitionRecord(idOf(step), 0, here))
        } else if (random.below(4) === 0) fixture.change({ type: 'RemoveTopicRecord', topicId })
        else fixture.change(partitionChangeRecord(topicId, 0, random.pick([here, away])))
        const code = random.pick([undefined, undefined, 'ENOSPC'] as const)
        disk.fault = (operation) => (operation === 'makeDirectory' ? code : undefined)
        await fixture.world.runFor(random.pick([0, 0.2, 2, 1200]))
      }
      disk.fault = () => undefined
      await fixture.world.runFor(3000)
      const topic = fixture.image.topics.get('t')
      const expected = topic?.partitions[0]?.replicas.includes(NODE) ? [topic.id] : []
      const hosted = [...fixture.partitions.all()].map(({ topicId }) => topicId)
      assert.deepEqual([hosted, fixture.logs.length], [expected, expected.length], `seed ${seed}`)
      await fixture.stop()
    }
  })

  it('reports a failed replica to the controller', async () => {
    const fixture = new Fixture(7)
    await fixture.start()
    await fixture.register(5)
    await fixture.apply(topicRecord('t', T), partitionRecord(T, 0, three))
    const partition = fixture.partitions.find('t', 0)!
    partition.log.integrity.report({ kind: 'repair-blocked' })
    await fixture.world.runFor(50)
    assert.deepEqual(
      fixture.reports.map(({ topicId, partitionIndex, isCorrupt, brokerEpoch }) => [
        topicId,
        partitionIndex,
        isCorrupt,
        brokerEpoch,
      ]),
      [[T, 0, true, 5]],
    )
    await fixture.stop()
  })
})
