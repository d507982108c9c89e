/** Every record that is intact on one replica is served, and the other copies are repaired. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong, variants } from '../../../base/testing/test-run.ts'
import { partitionOf } from '../../../base/wire/coordinator-partition.ts'
import { deleteRecords } from '../../../base/wire/messages/21-delete-records.ts'
import { skipCorrupt } from '../../../cli/commands/cluster/skip-corrupt.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import { CorruptedTopic } from './corrupted-topic.ts'
import { Operated } from './operated-cluster.ts'

const ALL = [1, 2, 3]
const COMPACTED = {
  'cleanup.policy': 'compact',
  'min.cleanable.dirty.ratio': '0.01',
  'delete.retention.ms': '1000',
}
/** Seeds that have found a bug. */
const KEPT_SEEDS = [107, 201, 2055600732]
const SEEDS = new Set([...KEPT_SEEDS, ...seeds(shortOrLong(1, 9))])

type Story = (topic: CorruptedTopic, all: Operated) => Promise<void>

function story(name: string, play: Story, nodes = 3, cleanerIds = [1, 2, 3, 4]): void {
  it(name, async () => {
    const settingsOf = (id: number) => ({
      'log.cleaner.enable': String(cleanerIds.includes(id)),
      'log.cleaner.backoff.ms': '1000',
      // After a kill, the journal restores recent records by itself. Only odd seeds use it, so that
      // the other tests depend on a repair from the replicas.
      'log.journal.enable': String(/seed \d*[13579]\b/.test(name)),
      'offsets.topic.num.partitions': '2',
      'transaction.state.log.num.partitions': '2',
    })
    const begin = async (all: Operated) => {
      await all.make('t', ALL, 2)
      const topic = new CorruptedTopic(all, 't')
      await topic.configure({ 'segment.ms': '100' })
      try {
        await play(topic, all)
      } catch (error) {
        if (error instanceof Error) error.message += `\n${topic.faults.join('\n')}`
        throw error
      }
    }
    await Operated.play(name, begin, { nodes, settingsOf })
  })
}

const latestByKey = (values: string[]) => new Map(values.map((one) => [one.split(':')[0], one]))

describe('chaos-tests/sim: corruption', () => {
  for (const [where, offset] of variants(Object.entries({ first: 0, middle: 50, last: 99 }))) {
    story(
      `a deleted ${where} segment is repaired before a reassignment copies the log`,
      async (topic, all) => {
        await topic.write(100)
        await topic.stop([1], 'clean')
        topic.deleteSegment(1, offset)
        await all.start(1)
        await all.moved('t', [1, 4])
        await topic.keepOnly(4)
        assert.deepEqual(await topic.read(), topic.values)
      },
      4,
    )
  }

  for (const how of variants(['clean', 'kill', 'kill-late'])) {
    story(`each replica has a different corrupt record (${how})`, async (topic, all) => {
      await topic.write(100)
      await topic.stop(ALL, how)
      topic.flip(1, 19)
      topic.flip(2, 50)
      topic.flip(3, 85)
      await all.start(...ALL)
      await topic.write(1)
      assert.deepEqual(await topic.read(), topic.values)
      await topic.repaired()
      const repaired = ALL.map((id) => topic.events(id, 'log.range_repaired')[0]?.['fromOffset'])
      assert.deepEqual(repaired, [19, 50, 85])
    })
  }

  story('a leader repairs itself from a follower, and keeps leading', async (topic, all) => {
    await topic.write(30)
    const { leader, leaderEpoch } = all.partition('t')!
    topic.scan(leader)
    topic.flip(leader, 25)
    assert.deepEqual(await topic.read(), topic.values)
    assert.equal(topic.events(leader, 'log.range_repaired').length, 1)
    assert.equal(all.partition('t')!.leaderEpoch, leaderEpoch)
  })

  story(
    'only a record without an intact copy is unavailable, until skipped',
    async (topic, all) => {
      await topic.write(60)
      await topic.stop(ALL, 'clean')
      topic.deleteSegment(1, 30)
      for (const offset of [30, 35]) topic.flip(2, offset)
      for (const offset of [25, 30]) topic.flip(3, offset)
      await all.start(...ALL)
      await all.cluster.sim.runFor(20_000)
      const damage = () => ALL.map((id) => topic.replica(id)!.log.integrity.holes)
      const lost = [{ fromOffset: 30, toOffset: 31 }]
      assert.deepEqual(damage(), [lost, lost, lost])
      await topic.write(1)
      assert.deepEqual(await topic.read(0, 30), topic.values.slice(0, 30))
      assert.deepEqual(await topic.read(31), topic.values.slice(31))
      all.kill(...ALL)
      await all.start(...ALL)
      await all.cluster.sim.runFor(20_000)
      assert.deepEqual(damage(), [lost, lost, lost], 'a restart does not hide the loss')
      await topic.configure({ 'corrupt.skip.ranges': '0:20-39' })
      await topic.repaired()
      assert.deepEqual(await topic.read(), topic.values.toSpliced(30, 1))
    },
  )

  story('a skipped range is verified, although no reader has found it', async (topic, all) => {
    await topic.write(60)
    await topic.stop(ALL, 'clean')
    await all.start(...ALL)
    await all.cluster.sim.runFor(20_000)
    for (const id of ALL) topic.flip(id, 30)
    await topic.configure({ 'corrupt.skip.ranges': '0:30-30' })
    await all.cluster.sim.runFor(2000)
    await topic.configure({ 'corrupt.skip.ranges': '' })
    assert.deepEqual(await topic.read(), topic.values.toSpliced(30, 1))
  })

  story('a lagging follower rejoins once the end of the log is skipped', async (topic, all) => {
    await topic.write(10)
    all.kill(3)
    await topic.write(10)
    await topic.stop([1, 2], 'clean')
    for (const id of [1, 2]) topic.flip(id, 19)
    await all.start(...ALL)
    await topic.configure({ 'corrupt.skip.ranges': '0:19-19' })
    await all.until('the follower is in sync', () => topic.replica(3)?.logEndOffset === 20)
    assert.deepEqual(await topic.read(), topic.values.slice(0, 19))
  })

  story('a producer continues after its last batch is skipped', async (topic, all) => {
    await topic.configure({ 'segment.ms': '600000' })
    const client = all.connect()
    const producer = new Producer(client, { deliveryTimeoutMs: 30_000 })
    const send = (value: string) => {
      return all.ask(producer.send('t', [{ value: Buffer.from(value.repeat(50)), partition: 0 }]))
    }
    for (const value of ['a', 'b']) await send(value)
    await topic.write(1)
    await topic.stop(ALL, 'clean')
    for (const id of ALL) topic.flip(id, 1)
    await all.start(...ALL)
    await topic.configure({ 'corrupt.skip.ranges': '0:1-1' })
    await all.cluster.sim.runFor(3000)
    const sequences = ALL.map((id) => {
      return topic
        .replica(id)!
        .log.producers.describe()
        .map(({ lastSequence }) => lastSequence)
    })
    assert.deepEqual(sequences.flat().sort(), [0, 0, 0, 1, 1, 1])
    await send('c')
    await all.ask(client.close())
  })

  story('a range that covers part of a loss is not applied over and over', async (topic, all) => {
    await topic.write(20)
    await topic.stop(ALL, 'clean')
    for (const id of ALL) for (const offset of [10, 11, 12]) topic.flip(id, offset)
    await all.start(...ALL)
    await topic.configure({ 'corrupt.skip.ranges': '0:11-11' })
    await all.cluster.sim.runFor(3000)
    assert.deepEqual(topic.events(1, 'log.range_skipped'), [])
    await topic.configure({ 'corrupt.skip.ranges': '0:11-11,0:10-10,0:12-12' })
    await all.cluster.sim.runFor(3000)
    assert.deepEqual(await topic.read(), topic.values.toSpliced(10, 3))
  })

  story('a deleted segment of a compacted log is not taken for a gap', async (topic, all) => {
    await topic.configure(COMPACTED)
    await topic.write(40)
    await topic.write(40, 20, 3)
    await all.cluster.sim.runFor(10_000)
    await topic.configure({ 'cleanup.policy': 'delete', 'retention.ms': '-1' })
    await topic.write(60)
    await topic.configure(COMPACTED)
    await topic.stop([1], 'clean')
    topic.deleteSegment(1, 110)
    await all.start(1)
    await topic.repaired()
    await topic.keepOnly(1)
    assert.deepEqual(latestByKey(await topic.read()), latestByKey(topic.values))
  })

  story('a corrupt .sums file does not stop a read_committed fetch', async (topic, all) => {
    await topic.transact(40, new SimRandom('sums'), 1000)
    await topic.stop(ALL, 'clean')
    for (const id of ALL) {
      for (const path of topic.files(id)) {
        if (path.endsWith('.sums')) all.node(id).host.disk.flip(path, 20)
      }
    }
    await all.start(...ALL)
    assert.deepEqual(await topic.read(), topic.values)
  })

  story('a coordinator loads a corrupt log without waiting for the scrubber', async (_, all) => {
    for (let offset = 1; offset <= 5; offset++) await all.commit('g', 't', offset)
    const index = partitionOf('g', 2)
    const { leader, replicas } = all.image!.topics.get('__consumer_offsets')!.partitions[index]!
    const offsets = new CorruptedTopic(all, '__consumer_offsets')
    const path = `/data/__consumer_offsets-${index}/${'0'.repeat(20)}.log`
    const successor = replicas.find((id) => id !== leader)!
    all.node(successor).host.disk.flip(path, 80)
    const startedMs = all.cluster.nowMs
    all.kill(leader)
    await all.cluster.sim.runFor(1500)
    assert.equal(await all.committed('g'), 5)
    assert.ok(all.cluster.nowMs - startedMs < 5000)
    assert.equal(offsets.events(successor, 'log.range_repaired').length, 1)
  })

  story(
    'a former replica keeps its log until the leader has repaired its own',
    async (topic, all) => {
      await topic.write(40)
      topic.scan(1)
      topic.flip(1, 10)
      // Make the disk appear full, so that the repair cannot write the replacement segment yet.
      const { disk } = all.node(1).host
      disk.fault = (_operation, path) => (path.endsWith('.cleaned') ? 'ENOSPC' : undefined)
      await all.until('it is found', () => topic.replica(1)!.log.integrity.holes.length > 0)
      await topic.keepOnly(1)
      await all.cluster.sim.runFor(10_000)
      assert.deepEqual(all.logs(2), ['t-0'])
      disk.fault = () => undefined
      await topic.repaired()
      assert.deepEqual(await topic.read(), topic.values)
      await all.until('the old logs are deleted', () => all.logs(2).length === 0)
    },
  )

  story('garbage after the last batch of a closed segment is harmless', async (topic, all) => {
    await topic.write(60)
    await topic.stop(ALL, 'clean')
    for (const id of ALL) topic.appendGarbage(id, 25)
    await all.start(...ALL)
    assert.deepEqual(await topic.read(), topic.values)
    assert.deepEqual(await topic.read(40), topic.values.slice(40))
  })

  story('a corrupt epoch is not trusted when the epoch cache is rebuilt', async (topic, all) => {
    await topic.write(60)
    await topic.stop(ALL, 'clean')
    for (const id of ALL) {
      topic.flipEpoch(id, 15 * id)
      topic.flipEpochCheckpoint(id)
    }
    await all.start(...ALL)
    await topic.write(1)
    assert.deepEqual(await topic.read(), topic.values)
    await topic.repaired()
  })

  for (const [how, bit] of variants([
    ['clean', 0],
    ['clean', 3],
    ['kill', 3],
  ])) {
    story(`bit ${bit} of the last batch's epoch is corrupt (${how})`, async (topic, all) => {
      await topic.write(30)
      await topic.stop(ALL, how)
      for (const id of ALL) topic.flipEpochCheckpoint(id)
      for (const id of [1, 2]) topic.flipEpoch(id, 29, bit + id - 1)
      await all.start(...ALL)
      await topic.write(1)
      assert.deepEqual(await topic.read(), topic.values)
      await topic.repaired()
    })
  }

  story('an impossible epoch in a last batch that began an epoch', async (topic, all) => {
    await topic.write(10)
    await all.moved('t', [2, 3])
    await all.moved('t', ALL)
    await topic.write(1)
    await topic.stop(ALL, 'clean')
    for (const id of ALL) topic.flipEpochCheckpoint(id)
    for (const id of [1, 2]) topic.flipEpoch(id, 10, 6)
    await all.start(...ALL)
    await topic.write(1)
    assert.deepEqual(await topic.read(), topic.values)
    await topic.repaired()
  })

  for (const [how, offset] of variants([
    ['clean', 29],
    ['kill', 29],
    ['kill', 25],
  ])) {
    story(`a single replica reports the epoch of batch ${offset} (${how})`, async (topic, all) => {
      await topic.keepOnly(1)
      await topic.write(30)
      await topic.stop([1], how)
      topic.flipEpochCheckpoint(1)
      topic.flipEpoch(1, offset)
      await all.start(1)
      await topic.write(1)
      assert.deepEqual(topic.replica(1)!.log.integrity.holes, [
        { fromOffset: offset, toOffset: offset + 1 },
      ])
      await topic.configure({ 'corrupt.skip.ranges': `0:${offset}-${offset}` })
      await topic.repaired()
      assert.deepEqual(await topic.read(), topic.values.toSpliced(offset, 1))
    })
  }

  /**
   * Compacts the log on node 1 only. The compaction removes the record at offset 5 and the
   * tombstone for the same key at offset 60.
   */
  async function dropTombstone(topic: CorruptedTopic, all: Operated): Promise<void> {
    await topic.configure(COMPACTED)
    await topic.write(60)
    await topic.writeTombstone('k5')
    while (topic.replica(1)!.log.tombstones.from === 0) {
      await topic.write(4, 2)
      await all.cluster.sim.runFor(6000)
    }
    await topic.stop(ALL, 'clean')
  }

  function withDroppedTombstone(name: string, corrupt: (topic: CorruptedTopic) => void): void {
    const play: Story = async (topic, all) => {
      await dropTombstone(topic, all)
      corrupt(topic)
      await all.start(...ALL)
      await topic.repaired()
      await topic.keepOnly(1)
      const values = await topic.read()
      // A replica that had to fetch the whole log again holds the tombstone until it next compacts.
      const isOfDeletedKey = (value: string) => value === 'null' || value.startsWith('k5:')
      assert.equal(values.findLast(isOfDeletedKey) ?? 'null', 'null')
      const others = values.filter((value) => !isOfDeletedKey(value))
      assert.deepEqual(others, topic.values.toSpliced(5, 1))
    }
    story(name, play, 3, [1])
  }

  withDroppedTombstone('differently compacted replicas repair each other', (topic) => {
    topic.flip(1, 10)
    for (const id of [2, 3]) topic.flip(id, 30)
  })

  withDroppedTombstone('a corrupt batch is recognized without its index', (topic) => {
    topic.flip(1, 4)
    topic.flipIndex(1, 4)
    for (const id of [2, 3]) topic.deleteSegment(id, 60)
  })

  withDroppedTombstone('a compacted copy without gaps replaces a lost segment', (topic) => {
    topic.zeroSector(1, 1)
    topic.flipIndex(1, 1)
    for (const id of [2, 3]) topic.deleteSegment(id, 30)
  })

  story(
    'a record is not restored if its tombstone may be lost',
    async (topic, all) => {
      await dropTombstone(topic, all)
      topic.zeroSector(1, 1)
      topic.flipIndex(1, 1)
      for (const id of [2, 3]) topic.deleteSegment(id, 60)
      await all.start(...ALL)
      await all.cluster.sim.runFor(20_000)
      const covers = (id: number, offset: number) => {
        const ranges = topic.replica(id)!.log.integrity.holes
        return ranges.some(({ fromOffset, toOffset }) => fromOffset <= offset && offset < toOffset)
      }
      assert.deepEqual([covers(1, 5), covers(2, 60), covers(3, 60)], [true, true, true])
    },
    3,
    [1],
  )

  withDroppedTombstone('a differently compacted copy disproves a gap', (topic) => {
    topic.shorten(1, 10)
    topic.flipSums(1, 10)
  })

  story(
    'skipping transaction markers changes the outcome of no transaction',
    async (topic, all) => {
      await topic.transact(60, new SimRandom('markers'), 1000)
      await topic.stop(ALL, 'clean')
      const lost = topic.markers(1).filter((_, i) => i % 3 !== 2)
      for (const id of ALL) for (const offset of lost) topic.flip(id, offset)
      await all.start(...ALL)
      await topic.configure({ 'corrupt.skip.ranges': '0:0-1000' })
      await topic.repaired()
      assert.deepEqual(await topic.read(), topic.values)
      await topic.keepOnly(4)
      assert.deepEqual(await topic.read(), topic.values, 'a new replica agrees')
    },
    4,
  )

  story(
    'a corrupt .sums file does not hide a lost segment of a compacted log',
    async (topic, all) => {
      await topic.configure({ ...COMPACTED, 'min.cleanable.dirty.ratio': '1' })
      await topic.write(80)
      await topic.stop(ALL, 'clean')
      topic.deleteSegment(1, 25)
      for (const id of ALL) topic.flipSums(id, 5)
      await all.start(...ALL)
      await topic.repaired()
      await topic.keepOnly(1)
      assert.deepEqual(await topic.read(), topic.values)
    },
  )

  for (const offsets of variants([
    [10, 20, 30],
    [30, 20, 10],
  ])) {
    story(`sectors zeroed just before a crash, at offsets ${offsets}`, async (topic, all) => {
      await topic.write(50, 100)
      await topic.stop(ALL, 'kill')
      for (const id of ALL) topic.zeroSector(id, offsets[id - 1]!)
      await all.start(...ALL)
      await topic.write(1)
      assert.deepEqual(await topic.read(), topic.values)
      await topic.repaired()
      for (const id of ALL) assert.ok(!topic.files(id).some((path) => path.includes('salvage')))
    })
  }

  for (const offsets of variants([
    [0, 25, 50],
    [50, 0, 25],
    [25, 50, 0],
  ])) {
    story(`segments lost just before a crash, at offsets ${offsets}`, async (topic, all) => {
      await topic.write(60)
      await topic.stop(ALL, 'kill')
      for (const id of ALL) topic.deleteSegment(id, offsets[id - 1]!)
      await all.start(...ALL)
      await topic.repaired()
      await topic.write(1)
      assert.deepEqual(await topic.read(), topic.values)
    })
  }

  story('the batches after a zeroed sector survive a second crash', async (topic, all) => {
    await topic.write(50, 100)
    await topic.stop(ALL, 'kill')
    for (const id of ALL) topic.zeroSector(id, 10 * id)
    for (const id of ALL) {
      all.boot(id)
      await all.cluster.sim.runFor(8000)
      all.kill(id)
    }
    await all.start(...ALL)
    await topic.write(1)
    assert.deepEqual(await topic.read(), topic.values)
  })

  story('a torn write does not wait long for a replica that stays down', async (topic, all) => {
    await topic.configure({ 'segment.ms': '600000' })
    all.kill(3)
    await topic.write(50, 100)
    await topic.stop([1, 2], 'kill')
    for (const id of [1, 2]) topic.zeroSector(id, 45)
    await all.start(1, 2)
    const startedMs = all.cluster.nowMs
    await topic.write(1)
    assert.ok(all.cluster.nowMs - startedMs < 10_000)
    assert.deepEqual((await topic.read()).slice(0, 45), topic.values.slice(0, 45))
  })

  story('a truncated log does not lead while a complete one may return', async (topic, all) => {
    await topic.configure({ 'segment.ms': '600000' })
    await topic.write(10)
    all.kill(3)
    await topic.write(40, 100)
    await topic.stop([1, 2], 'kill')
    topic.zeroSector(1, 40)
    // Nodes 1 and 3 are enough to acknowledge a write, which would reuse the truncated offsets.
    // Node 2 returns long after a new leader has stopped waiting for other replicas.
    await all.start(1, 3)
    assert.equal(topic.events(1, 'log.torn_write').length, 1)
    all.cluster.sim.scheduler.after(20_000_000, 'late start', () => all.boot(2))
    await topic.write(1)
    await all.start(2)
    await all.until('all are in sync', () => all.partition('t')?.isr.length === 3)
    assert.deepEqual(await topic.read(), topic.values)
  })

  story('a single replica truncates a torn write without waiting', async (topic, all) => {
    await topic.keepOnly(1)
    await topic.write(50, 100)
    await topic.stop([1], 'kill')
    topic.zeroSector(1, 45)
    await all.start(1)
    const startedMs = all.cluster.nowMs
    await topic.write(1)
    assert.ok(all.cluster.nowMs - startedMs < 1000)
    assert.equal(topic.events(1, 'replica.tail_dropped').length, 1)
  })

  story("the leader's cache serves no aborted record after compaction", async (topic, all) => {
    await topic.configure({ ...COMPACTED, 'delete.retention.ms': '600000' })
    topic.valueBytes = 9000
    for (let pass = 0; pass < 3; pass++) {
      await topic.transact(20, new SimRandom(`cache/${pass}`), 1000)
      await all.cluster.sim.runFor(8000)
    }
    const keys = (values: string[]) => [...latestByKey(values).keys()]
    // Read from every offset, because the cache serves only reads that begin at a cached batch.
    for (let offset = 0; offset < 20; offset++) {
      const aborted = keys(await topic.read(offset)).filter(
        (key) => !keys(topic.values).includes(key),
      )
      assert.deepEqual(aborted, [])
    }
  })

  story('a transaction ends once its corrupt marker is repaired', async (topic, all) => {
    await topic.transact(8, new SimRandom('marker'), 1000)
    await topic.write(2)
    await topic.stop(ALL, 'kill')
    topic.flip(1, topic.markers(1).at(-1)!)
    await all.start(...ALL)
    await topic.repaired()
    assert.equal(topic.replica(1)!.log.producers.firstOpenOffset, undefined)
    await topic.keepOnly(1)
    assert.deepEqual(await topic.read(), topic.values)
  })

  story('a repair does not reopen a transaction whose marker was compacted', async (topic, all) => {
    await topic.configure(COMPACTED)
    await topic.transact(40, new SimRandom('reopen'), 5)
    await topic.write(20, 5)
    while (ALL.some((id) => topic.replica(id)!.log.tombstones.from < 20)) {
      await topic.write(10, 5, 5)
      await all.cluster.sim.runFor(6000)
    }
    await topic.stop([2], 'clean')
    topic.flip(2, 0)
    await all.start(2)
    await topic.repaired()
    assert.equal(topic.replica(2)!.log.producers.firstOpenOffset, undefined)
    await topic.keepOnly(2)
    assert.deepEqual(latestByKey(await topic.read()), latestByKey(topic.values))
  })

  story(
    'skipping a commit marker and the next abort marker keeps both outcomes',
    async (topic, all) => {
      await topic.transactInTurn(['commit', 'abort', 'commit'])
      await topic.stop(ALL, 'clean')
      for (const id of ALL) for (const offset of [1, 3]) topic.flip(id, offset)
      await all.start(...ALL)
      await topic.configure({ 'corrupt.skip.ranges': '0:1-3' })
      await topic.repaired()
      assert.deepEqual(await topic.read(), topic.values)
    },
  )

  story('a transaction whose marker and index are lost is not committed', async (topic, all) => {
    await topic.configure({ 'segment.ms': '600000' })
    await topic.transactInTurn(['commit', 'abort', 'commit'])
    await topic.stop(ALL, 'clean')
    for (const id of ALL) {
      topic.flip(id, 3)
      all.node(id).host.disk.flip(topic.files(id).find((path) => path.endsWith('.txnindex'))!, 5)
    }
    await all.start(...ALL)
    await all.cluster.sim.runFor(8000)
    all.kill(...ALL)
    await all.start(...ALL)
    await topic.configure({ 'corrupt.skip.ranges': '0:3-3' })
    await topic.repaired()
    assert.deepEqual(await topic.read(), topic.values)
  })

  story('skipping a data record does not abort its transaction', async (topic, all) => {
    await topic.configure({ 'segment.ms': '600000' })
    await topic.transactInTurn(['commit', 'abort'], 4)
    await topic.stop(ALL, 'clean')
    for (const id of ALL) {
      topic.flip(id, 2)
      all.node(id).host.disk.flip(topic.files(id).find((path) => path.endsWith('.txnindex'))!, 5)
    }
    await all.start(...ALL)
    await topic.configure({ 'corrupt.skip.ranges': '0:2-2' })
    await topic.repaired()
    assert.deepEqual(await topic.read(), topic.values.toSpliced(2, 1))
  })

  story('a loss that another replica can prove is not taken for a gap', async (topic, all) => {
    await topic.configure({ ...COMPACTED, 'min.cleanable.dirty.ratio': '1' })
    await topic.write(60)
    await topic.stop(ALL, 'clean')
    for (const id of ALL) topic.shorten(id, 30)
    topic.flipSums(1, 30)
    await all.start(...ALL)
    await all.cluster.sim.runFor(15_000)
    for (const id of ALL) {
      assert.deepEqual(topic.replica(id)!.log.integrity.holes, [{ fromOffset: 30, toOffset: 40 }])
    }
  })

  const skip = (all: Operated, offsets: string) =>
    all.withClient((client) =>
      skipCorrupt(client, { topic: 't', index: 0 }, { offsets, yes: true }),
    )

  for (const [what, kept] of variants([
    ['last batch', 29],
    ['active segment of a compacted log', 20],
  ])) {
    story(
      `skip-corrupt: readers reach the log end after the ${what} is dropped`,
      async (topic, all) => {
        await topic.write(30)
        await topic.stop(ALL, 'clean')
        for (const id of ALL) kept === 29 ? topic.flip(id, 29) : topic.deleteSegment(id, 29)
        await all.start(...ALL)
        await topic.configure({ 'corrupt.skip.ranges': `0:${kept}-29` })
        await topic.repaired()
        if (what.includes('compacted')) {
          const { log } = topic.replica(1)!
          const before = log.compactions
          await topic.configure(COMPACTED)
          await all.until('it is compacted', () => log.compactions > before)
          await all.cluster.sim.runFor(5000)
        }
        assert.deepEqual(await topic.read(), topic.values.slice(0, kept))
        await topic.keepOnly(4)
        assert.deepEqual(await topic.read(), topic.values.slice(0, kept))
      },
      4,
    )
  }

  /**
   * Deletes the segment that starts at offset 8 on all three replicas, whose logs end at different
   * offsets. Node 3 loses offsets 8-15, and nodes 4 and 5 lose offsets 8-11.
   */
  async function loseUnevenEnd(topic: CorruptedTopic, all: Operated): Promise<void> {
    await all.moved('t', [3, 4, 5])
    await topic.configure({ 'min.insync.replicas': '1' })
    await topic.write(12, 8)
    await topic.configure({ 'segment.ms': '600000' })
    await topic.stop([4, 5], 'clean')
    await topic.write(4)
    await topic.configure({ 'min.insync.replicas': '2' })
    await topic.stop([3], 'clean')
    for (const id of [3, 4, 5]) topic.deleteSegment(id, 8)
  }

  story(
    'followers that end before a range lost everywhere rejoin once it is skipped',
    async (topic, all) => {
      await loseUnevenEnd(topic, all)
      await all.start(3, 4, 5)
      await skip(all, '8-15')
      await topic.write(2)
      await all.until('all are in sync', () => all.partition('t')!.isr.length === 3)
      await topic.keepOnly(5)
      assert.deepEqual(await topic.read(), topic.values.toSpliced(8, 8))
    },
    5,
  )

  story('skip-corrupt drops corruption that no replica has found yet', async (topic, all) => {
    await topic.write(60)
    await topic.stop(ALL, 'clean')
    for (const id of ALL) topic.flip(id, 30)
    await all.start(...ALL)
    await skip(all, '30')
    for (const id of ALL) assert.equal(topic.events(id, 'log.corrupt_range').length, 1)
    assert.deepEqual(await topic.read(), topic.values.toSpliced(30, 1))
  })

  for (const kind of variants(['idempotent', 'transactional'])) {
    story(
      `skip-corrupt keeps the sequence of a running ${kind} producer`,
      async (topic, all) => {
        await topic.configure({ 'segment.ms': '600000' })
        const client = all.connect()
        const transactional = new TransactionalProducer(client, { transactionalId: 'running' })
        const isTransactional = kind === 'transactional'
        const producer = isTransactional ? transactional : new Producer(client)
        if (isTransactional) {
          await all.ask(transactional.open())
          transactional.begin()
        }
        const send = (value: string) =>
          all.ask(producer.send('t', [{ key: null, value: Buffer.from(value), partition: 0 }]))
        for (const value of ['first', 'second', 'lost record']) await send(value)
        await topic.stop(ALL, 'clean')
        for (const id of ALL) topic.flip(id, 2)
        await all.start(...ALL)
        await topic.configure({ 'corrupt.skip.ranges': '0:2-2' })
        await topic.repaired()
        await topic.keepOnly(4)
        const [known] = topic.replica(4)!.log.producers.describe()
        assert.equal(known?.lastSequence, 2, 'a new replica derives the sequence from the log')
        await send('last')
        if (isTransactional) await all.ask(transactional.commit())
        await all.ask(client.close())
        await all.cluster.sim.runFor(100)
        assert.deepEqual(await topic.read(), ['first', 'second', 'last'])
      },
      4,
    )
  }

  story("skip-corrupt keeps the sequence if a transaction's end is lost", async (topic, all) => {
    await topic.transactInTurn(['commit'], 3)
    await topic.stop(ALL, 'clean')
    for (const id of ALL) for (const offset of [2, 3]) topic.flip(id, offset)
    await all.start(...ALL)
    await skip(all, '2-3')
    assert.equal(topic.replica(1)!.log.producers.describe()[0]?.lastSequence, 2)
    assert.deepEqual(await topic.read(), topic.values.slice(0, 2))
  })

  story(
    'skip-corrupt rejects a part of a corrupt range, and names all of it',
    async (topic, all) => {
      await topic.write(20)
      await all.write('t', 10)
      await topic.write(1)
      await topic.stop(ALL, 'clean')
      for (const id of ALL) topic.flip(id, 25)
      await all.start(...ALL)
      for (const offsets of ['25', '0-25', '25-30']) {
        await assert.rejects(skip(all, offsets), /use --offsets 20-29/)
      }
      await skip(all, '20-29')
      assert.deepEqual(await topic.read(), topic.values)
    },
  )

  for (const how of variants(['clean', 'kill-late'] as const)) {
    story(
      `a hole that is deleted before its repair stalls no consumer (${how})`,
      async (topic, all) => {
        await topic.transact(40, new SimRandom(1), 1000)
        const committed = topic.values.length
        await topic.stop([1], how)
        const bases = topic.files(1).filter((path) => path.endsWith('.log'))
        const { disk } = all.node(1).host
        disk.shorten(bases[1]!, 0)
        for (const path of topic.files(1))
          if (path.endsWith('.snapshot')) disk.replace(path, undefined)
        await all.until('another node leads', () => all.partition('t')!.leader > 1)
        const offset = Number.parseInt(bases.at(-1)!.slice(-24), 10)
        const topics = [{ name: 't', partitions: [{ partitionIndex: 0, offset }] }]
        await all.withClient(async (client) => {
          await client.metadata(['t'])
          await client.request(all.partition('t')!.leader, deleteRecords, {
            topics,
            timeoutMs: 5000,
          })
        })
        await all.start(1)
        await topic.repaired()
        await topic.keepOnly(1)
        const { log, logEndOffset } = topic.replica(1)!
        await all.until('the hole is deleted', () => log.segmentCount() < bases.length, 700_000)
        await topic.write(1)
        await all.runFor(1000)
        assert.deepEqual(await topic.read(logEndOffset), topic.values.slice(committed))
        assert.deepEqual(
          topic.files(1).filter((path) => path.endsWith('.stale')),
          [],
        )
      },
    )
  }

  for (const seed of SEEDS) {
    story(`random faults in all replicas and files, seed ${seed}`, async (topic, all) => {
      const random = new SimRandom(`corruption/${seed}`)
      const isCompacted = seed % 3 === 2
      const keys = isCompacted ? 25 : 1000
      if (isCompacted) await topic.configure(COMPACTED)
      await topic.transact(30, random, keys)
      if (isCompacted) await all.cluster.sim.runFor(random.pick([0, 8000, 16_000]))
      if (random.chance(0.5)) await all.moved('t', [2, 3, 1])
      await topic.transact(30, random, keys)
      const how = random.pick(['clean', 'clean', 'kill', 'kill-late'] as const)
      await topic.stop(ALL, how)
      for (let i = 0; i < 9; i++) topic.corruptRandomly(ALL[i % 3]!, random)
      await all.start(...ALL)
      await topic.write(1)
      const check = async () => {
        const values = await topic.read()
        if (!isCompacted) return assert.deepEqual(values, topic.values)
        assert.deepEqual(latestByKey(values), latestByKey(topic.values))
        assert.ok(values.every((value) => topic.values.includes(value)))
      }
      await check()
      await topic.repaired()
      await topic.keepOnly(random.pick(ALL))
      await check()
    })
  }
})
