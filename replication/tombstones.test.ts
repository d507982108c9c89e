/** Compacted topics whose keys are deleted while a replica is offline or has lost data. */
import assert from 'node:assert/strict'
import { decodeBatches, encodeBatch } from '../base/wire/batch/records.ts'
import { AppendOutcome, ReadPlan } from '../storage/log/partition-log.ts'
import type { Partition } from './partition.ts'
import { TestCluster, type TestNode } from './testing/cluster.ts'
import { copyOf, putBack } from './testing/copies.ts'

const COMPACTED = {
  isCompacted: true,
  isDeleted: false,
  segmentBytes: 250,
  minCleanableDirtyRatio: 0,
  deleteRetentionMs: 1000,
}
/** Runs one compaction round. */
const ROUND_MS = 15_000
const MONTH_MS = 31 * 86_400_000

type KeyValue = readonly [key: string, value: string | null]

class Bench {
  readonly cluster: TestCluster
  #fillers = 0

  constructor(cluster: TestCluster) {
    this.cluster = cluster
  }

  static async start(seed: number): Promise<Bench> {
    return new Bench(await TestCluster.start({ seed, config: COMPACTED, checkpointMs: 1000 }))
  }

  /** Resolves when the record is committed. */
  async write(...records: KeyValue[]): Promise<void> {
    const leader = this.cluster.leaderOf()!
    const timestampMs = 1_700_000_000_000
    for (const [key, value] of records) {
      const bytes = value === null ? null : Buffer.from(value)
      const batch = encodeBatch([{ timestampMs, key: Buffer.from(key), value: bytes }])
      const options = { acks: -1 as const, allowsZstd: true, nowMs: timestampMs }
      const outcome = new AppendOutcome()
      leader.writes.append(batch, 0, batch.length, options, outcome)
      assert.equal(outcome.error, 0)
    }
    await this.cluster.world.runUntil(() => leader.highWatermark === leader.logEndOffset, 10_000)
  }

  /** Runs several compaction rounds, each with new records to compact. */
  async clean(rounds = 4): Promise<void> {
    for (let i = 0; i < rounds; i++) {
      const fillers = Array.from({ length: 4 }, (): KeyValue => [`f${this.#fillers++ % 8}`, 'f'])
      await this.write(...fillers)
      await this.cluster.run(ROUND_MS)
    }
  }

  /** Each replica's values for a key once all are in sync. A tombstone is null. */
  async found(key: string): Promise<(string | null)[][]> {
    await this.cluster.settled()
    return this.cluster.nodes.map((node) => valuesOf(node.partition(), key))
  }
}

function valuesOf({ log }: Partition, wanted: string): (string | null)[] {
  const values: (string | null)[] = []
  const plan = new ReadPlan()
  const target = Buffer.alloc(1 << 20)
  for (let offset = log.logStartOffset; offset < log.acceptedOffset; offset = plan.nextOffset) {
    log.reader.locate(offset, log.acceptedOffset, plan)
    assert.equal(plan.error, 0)
    const length = log.reader.copy(plan, log.acceptedOffset, target, 0, target.length)
    if (length === 0) break
    for (const { key, value } of decodeBatches(target, 0, length)) {
      if (String(key) === wanted) values.push(value === null ? null : String(value))
    }
  }
  return values
}

const hasBegunAnew = ({ host }: TestNode): boolean =>
  host.logLines.some(({ fields }) => fields['event'] === 'replica.tombstones_missed')

describe('replication: deleted keys of compacted topics', () => {
  it('do not return with a broker that was offline past delete.retention.ms', async () => {
    const bench = await Bench.start(1)
    const { cluster } = bench
    await bench.write(['a', 'old'], ['b', 'kept'])
    await bench.clean(1)
    cluster.node(2).kill()
    cluster.controller.fence(2)
    await bench.write(['a', null])
    await bench.clean(5)
    for (const id of [0, 1]) {
      assert.deepEqual(valuesOf(cluster.node(id).partition(), 'a'), [null], 'it waits for node 2')
    }
    await cluster.boot(2)
    assert.deepEqual((await bench.found('a'))[2]!.at(-1), null)
    assert.ok(!hasBegunAnew(cluster.node(2)), 'it goes on from where it was')
    await bench.clean(5)
    assert.deepEqual(await bench.found('a'), [[], [], []])
    assert.deepEqual(await bench.found('b'), [['kept'], ['kept'], ['kept']])
  })

  it('do not return with a broker that has missed their tombstones', async () => {
    const bench = await Bench.start(2)
    const { cluster } = bench
    await bench.write(['a', 'old'], ['b', 'kept'])
    await bench.clean(1)
    cluster.node(2).kill()
    cluster.controller.fence(2)
    await bench.write(['a', null])
    await bench.clean(2)
    for (const node of cluster.nodes) node.host.setClock(MONTH_MS)
    await bench.clean(4)
    for (const id of [0, 1]) assert.deepEqual(valuesOf(cluster.node(id).partition(), 'a'), [])
    await cluster.boot(2)
    assert.deepEqual(await bench.found('a'), [[], [], []])
    assert.deepEqual(await bench.found('b'), [['kept'], ['kept'], ['kept']])
    assert.ok(hasBegunAnew(cluster.node(2)))
    // The replica has copied a log without the tombstones, and resumes from there under any leader.
    const [first, , last] = cluster.nodes.map((node) => node.partition().log.tombstones.from)
    assert.ok(first! > 0)
    assert.equal(last, first)
  })

  it('do not come back with an older copy of a disk', async () => {
    const bench = await Bench.start(3)
    const { cluster } = bench
    await bench.write(['a', 'old'], ['b', 'kept'])
    await cluster.run(2000)
    const { disk } = cluster.node(2).host
    const old = copyOf(disk, 'data')
    await bench.write(['a', null])
    await bench.clean(6)
    assert.deepEqual(await bench.found('a'), [[], [], []])
    cluster.node(2).kill()
    cluster.controller.fence(2)
    await cluster.world.complete(putBack(disk, 'data', old))
    await cluster.boot(2)
    assert.deepEqual(await bench.found('a'), [[], [], []])
    assert.deepEqual(await bench.found('b'), [['kept'], ['kept'], ['kept']])
  })

  it('keep their old value if an unclean election truncates the newer one', async () => {
    const bench = await Bench.start(5)
    const { cluster } = bench
    await bench.write(['a', 'old'], ['b', 'kept'])
    await bench.clean(1)
    for (const other of ['n0', 'n1']) cluster.world.links.cut('n2', other)
    await bench.write(['a', 'new'])
    await bench.clean(3)
    for (const id of [0, 1]) assert.deepEqual(valuesOf(cluster.node(id).partition(), 'a'), ['new'])
    cluster.controller.moveUnclean(0, 2)
    cluster.world.links.healAll()
    assert.deepEqual(await bench.found('a'), [['old'], ['old'], ['old']])
    assert.deepEqual(await bench.found('b'), [['kept'], ['kept'], ['kept']])
  })

  it('do not come back with a replica that is added while they are cleaned', async () => {
    const bench = await Bench.start(4)
    const { cluster } = bench
    cluster.controller.reassign(0, [0, 1])
    await bench.write(['a', 'old'], ['b', 'kept'])
    await bench.clean(1)
    await bench.write(['a', null])
    await bench.clean(1)
    cluster.controller.reassign(0, [0, 1, 2])
    await bench.clean(6)
    assert.deepEqual(await bench.found('a'), [[], [], []])
  })
})
