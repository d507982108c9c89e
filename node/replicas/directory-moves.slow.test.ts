import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import {
  LOG_DIR_NOT_FOUND,
  NONE,
  REPLICA_NOT_AVAILABLE,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import { deleteTopics } from '../../kafka/api/20-delete-topics.ts'
import { alterReplicaLogDirs } from '../../kafka/api/34-alter-replica-log-dirs.ts'
import { describeLogDirs } from '../../kafka/api/35-describe-log-dirs.ts'
import { incrementalAlterConfigs } from '../../kafka/api/44-incremental-alter-configs.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { A, B, Bench, IDS } from './testing/disk-bench.ts'

describe('node/replicas/directory-moves', () => {
  let bench: Bench
  afterEach(() => bench.end())

  async function filled(seed: number, replicas: number[]): Promise<void> {
    bench = await Bench.start(seed)
    await bench.create('t', replicas)
    await bench.produce('t', 30)
  }

  const withClient = <T>(run: (cluster: Cluster) => Promise<T>) =>
    bench.withClient(async (cluster) => {
      await cluster.topic('t') // loads the addresses of the nodes
      return run(cluster)
    })

  const move = (id: number, path: string, name = 't') =>
    withClient(async (cluster) => {
      const dirs = [{ path, topics: [{ name, partitions: [0] }] }]
      const { results } = await cluster.request(id, alterReplicaLogDirs, { dirs })
      return [...[...results][0]!.partitions][0]!.errorCode
    })

  const places = (id: number) =>
    withClient(async (cluster) => {
      const { results } = await cluster.request(id, describeLogDirs, { topics: null })
      return [...results].flatMap(({ logDir, topics }) =>
        [...topics]
          .flatMap(({ partitions }) => [...partitions])
          .map(({ isFutureKey }) => (isFutureKey ? `future ${logDir}` : logDir)),
      )
    })

  const results = () => bench.nodes.get(1)!.partitions.moves.results

  async function throttle(value: string): Promise<void> {
    const name = 'replica.alter.log.dirs.io.max.bytes.per.second'
    const configs = [{ name, configOperation: 0, value }]
    const resources = [{ resourceType: 4, resourceName: '1', configs }]
    await withClient((cluster) =>
      cluster.request(1, incrementalAlterConfigs, { resources, validateOnly: false }),
    )
    await bench.world.runFor(500)
  }

  it('moves leaders and followers under load, and reports their directories', async () => {
    await filled(1, IDS)
    await bench.world.runFor(1000)
    const before = bench.partition('t')
    await withClient(async (cluster) => {
      const producer = new Producer(cluster)
      for (let i = 0; i < 100; i++) {
        if (i % 11 === 0) {
          const round = i / 11
          const { moves } = bench.nodes.get(IDS[round % 3]!)!.partitions
          assert.equal(moves.request('t', 0, round >= 3 && round < 6 ? A : B), NONE)
        }
        await producer.send('t', [{ value: Buffer.from(`load ${i}`), partition: 0 }])
      }
    })
    await bench.world.runFor(3000)
    for (const id of IDS) assert.deepEqual(await places(id), [B])
    const after = bench.partition('t')
    assert.deepEqual([after.leaderEpoch, after.isr], [before.leaderEpoch, before.isr])
    assert.ok(after.directories.every((id, at) => id !== before.directories[at]))
    bench.kill(...IDS)
    for (const id of IDS) bench.disk(id).powerLoss()
    await bench.start(...IDS)
    await bench.healthy('t')
    assert.equal(await bench.read('t'), 130)
  })

  it('shows a throttled move, cancels it, and follows a new rate', async () => {
    await filled(2, [1])
    await throttle('1')
    assert.equal(await move(1, B), NONE)
    await bench.world.runFor(2000)
    assert.deepEqual(await places(1), [A, `future ${B}`])
    assert.equal(await move(1, A), NONE)
    await bench.world.runFor(1000)
    assert.deepEqual(await places(1), [A])
    assert.ok(
      !bench
        .disk(1)
        .list(B)
        .some(({ name }) => name.startsWith('t-0')),
    )
    await move(1, B)
    await throttle('1000000')
    await bench.world.runFor(1000)
    assert.deepEqual(await places(1), [B])
    await throttle('1')
    await move(1, A)
    await bench.stop(1)
    await bench.start(1)
    assert.equal(await bench.read('t'), 30)
  })

  it('moves an empty replica, and ends a move whose topic is deleted', async () => {
    bench = await Bench.start(5)
    await bench.create('t', [1])
    await bench.world.runFor(500)
    await move(1, B)
    await bench.world.runFor(1000)
    assert.deepEqual(await places(1), [B])
    await bench.produce('t', 5)
    await throttle('1')
    await move(1, A)
    const topics = [{ name: 't', topicId: ZERO_UUID }]
    await withClient((cluster) => cluster.request(1, deleteTopics, { topics, timeoutMs: 5000 }))
    await bench.world.runFor(2000)
    assert.deepEqual([...bench.nodes.get(1)!.partitions.moves.all()], [])
    const names = [A, B].flatMap((path) => bench.disk(1).list(path))
    assert.ok(!names.some(({ name }) => name.startsWith('t-0')))
  })

  it('does not start empty if the target is lost before the controller knows of it', async () => {
    await filled(6, [1])
    await bench.world.runFor(6000)
    const before = bench.partition('t').directories
    await move(1, B)
    await bench.world.runUntil(() => !bench.disk(1).exists(`${A}/t-0`), 5000)
    await bench.world.runFor(150)
    assert.deepEqual(bench.partition('t').directories, before)
    bench.kill(1)
    bench.disk(1).rename(B, '/shelf')
    await bench.start(1)
    await bench.world.runFor(2000)
    assert.equal(bench.nodes.get(1)!.partitions.find('t', 0), undefined)
    await bench.stop(1)
    bench.disk(1).rename(B, '/empty')
    bench.disk(1).rename('/shelf', B)
    await bench.start(1)
    assert.equal(await bench.read('t'), 30)
  })

  it('does not switch a leader while its metadata lags behind its ISR', async () => {
    await filled(7, IDS)
    await bench.world.runFor(1000) // The directory reports raise the partition epoch.
    const { partitions } = bench.nodes.get(1)!
    // The controller has answered a shrink and an expansion that the image does not show yet.
    const { isr } = partitions.find('t', 0)!.leader!
    isr.decided(isr.committed, isr.partitionEpoch + 2)
    await move(1, B)
    await bench.world.runFor(2000)
    assert.deepEqual(await places(1), [A, `future ${B}`])
  })

  it('fails only the move if the target is full', async () => {
    await filled(3, [1])
    bench.disk(1).fault = (operation, path) =>
      operation === 'write' && path.includes('-future') ? 'ENOSPC' : undefined
    await move(1, B)
    await bench.world.runFor(1000)
    assert.deepEqual(await places(1), [A])
    assert.deepEqual(results(), { completed: 0, cancelled: 0, failed: 1 })
    await bench.produce('t', 5)
    assert.equal(await bench.read('t'), 35)
  })

  describe('a move that cannot catch up', () => {
    const hasCopy = (path: string) =>
      bench
        .disk(1)
        .list(path)
        .some(({ name }) => name.startsWith('t-0'))

    /** Moves `t` while it grows twice as fast as it is copied, with two moves behind it. */
    async function overtake(): Promise<void> {
      await filled(8, [1])
      await throttle('50000')
      await bench.create('small', [1])
      await bench.create('large', [1])
      const write = (topic: string) =>
        withClient((cluster) =>
          new Producer(cluster).send(topic, [{ value: randomBytes(1_000_000), partition: 0 }]),
        )
      for (let i = 0; i < 5; i++) await write('t')
      for (let i = 0; i < 3; i++) await write('large')
      const { partitions } = bench.nodes.get(1)!
      for (const topic of ['t', 'small', 'large']) {
        const isInA = partitions.find(topic, 0)!.log.directory.startsWith(A)
        await move(1, isInA ? B : A, topic)
      }
      for (let i = 0; i < 6; i++) {
        await write('t')
        await bench.world.runFor(10_000)
      }
      const waiting = [...partitions.moves.all()].map(({ topic }) => topic)
      assert.deepEqual(waiting, ['large', 't'])
      assert.ok(hasCopy(B))
      assert.ok(partitions.moves.remainingBytes > 9_000_000)
    }

    it('gives way to the next ones, and continues later', async () => {
      await overtake()
      await throttle('100000000')
      await bench.world.runFor(2000)
      assert.deepEqual(results(), { completed: 3, cancelled: 0, failed: 0 })
      assert.ok(!hasCopy(A))
      assert.equal(await bench.read('t'), 41)
    })

    it('loses its copy if it is cancelled while it waits, and can start again', async () => {
      await overtake()
      await move(1, A)
      await bench.world.runFor(1000)
      assert.ok(!hasCopy(B))
      await move(1, B)
      await throttle('100000000')
      await bench.world.runFor(2000)
      assert.deepEqual(results(), { completed: 3, cancelled: 1, failed: 0 })
    })
  })

  it("returns Kafka's errors, and creates a later replica where it was requested", async () => {
    await filled(4, [1])
    assert.equal(await move(1, '/other'), LOG_DIR_NOT_FOUND)
    assert.equal(await move(2, B), REPLICA_NOT_AVAILABLE)
    assert.equal(await move(1, A, 'later'), UNKNOWN_TOPIC_OR_PARTITION)
    await bench.create('later', [1])
    await bench.produce('later', 1)
    assert.deepEqual(await places(1), [A, A])
  })
})
