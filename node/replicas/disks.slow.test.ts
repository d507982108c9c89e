/** Restarts nodes after an operator has changed their disks. */
import assert from 'node:assert/strict'
import { electLeaders } from '../../kafka/api/43-elect-leaders.ts'
import { unregisterBroker } from '../../kafka/api/64-unregister-broker.ts'
import { A, B, Bench } from './testing/disk-bench.ts'

const ALL = [1, 2, 3]
const RECORDS = 30
/** The file name of a log's first segment. */
const FILE = `${'0'.repeat(20)}.log`

describe('disks that change between runs', () => {
  let bench: Bench

  afterEach(() => bench.end())

  /** Starts a cluster and produces RECORDS records to each partition of topic `t`. */
  async function filled(
    seed: number,
    assignments: number[][],
    directories?: string,
  ): Promise<void> {
    bench = await Bench.start(seed, directories)
    await bench.create('t', ...assignments)
    await bench.produce('t', RECORDS, assignments.length)
    await bench.world.runFor(6000) // wait for the checkpoint files to be written
  }

  const directoryOf = (partition: number, id = 1) => {
    const path = [A, B].find((one) => bench.disk(id).exists(`${one}/t-${partition}`))
    assert.ok(path !== undefined, `node ${id} has a log of partition ${partition}`)
    return path
  }

  const countAll = async (partitions: number) => {
    const counts: number[] = []
    for (let index = 0; index < partitions; index++) counts.push(await bench.read('t', index))
    return counts
  }

  const copy = (id: number, from: string, to: string) => {
    const disk = bench.disk(id)
    disk.makeDirectory(to)
    for (const { name, isDirectory } of disk.list(from)) {
      if (isDirectory) copy(id, `${from}/${name}`, `${to}/${name}`)
      else {
        const bytes = disk.readFile(`${from}/${name}`)
        const file = disk.open(`${to}/${name}`, 'write')
        file.write(bytes, 0, bytes.length, 0)
        file.close()
      }
    }
  }

  /** Truncates a file to the first third of its length. */
  const shorten = (id: number, path: string) => {
    const disk = bench.disk(id)
    const bytes = disk.readFile(path)
    disk.rename(path, `${path}.whole`)
    const file = disk.open(path, 'write')
    file.write(bytes, 0, Math.floor(bytes.length / 3), 0)
    file.close()
  }

  it('all nodes restart, and the folder of a partition is missing on one', async () => {
    await filled(1, [ALL])
    bench.kill(...ALL)
    bench.disk(1).rename(`${directoryOf(0)}/t-0`, `${directoryOf(0)}/elsewhere`)
    await bench.start(1, 2)
    await bench.start(3)
    await bench.healthy('t')
    assert.deepEqual(await countAll(1), [RECORDS])
  })

  it('all nodes restart, and a log file is shorter on one', async () => {
    for (const end of ['kill', 'stop'] as const) {
      await filled(2, [ALL])
      await bench.produce('t', RECORDS) // before the recovery point
      if (end === 'kill') bench.kill(...ALL)
      else await bench.stop(...ALL)
      shorten(1, `${directoryOf(0)}/t-0/${FILE}`)
      await bench.start(1, 2)
      await bench.start(3)
      await bench.healthy('t')
      assert.deepEqual(await countAll(1), [2 * RECORDS])
      bench.end()
    }
  })

  it('all nodes restart, and one has an older copy of its disks', async () => {
    await filled(3, [ALL])
    await bench.stop(1)
    for (const path of [A, B]) copy(1, path, `/backup${path}`)
    await bench.start(1)
    await bench.healthy('t')
    await bench.produce('t', RECORDS)
    await bench.stop(...ALL)
    bench.disk(1).makeDirectory('/removed')
    for (const path of [A, B]) {
      bench.disk(1).rename(path, `/removed${path}`)
      bench.disk(1).rename(`/backup${path}`, path)
    }
    await bench.start(1, 2)
    await bench.start(3)
    await bench.healthy('t')
    assert.deepEqual(await countAll(1), [2 * RECORDS])
  })

  it('a directory is removed for repair, and later restored as the first one', async () => {
    await filled(4, [ALL, ALL, ALL, ALL])
    await bench.stop(1)
    bench.setDirectories(1, B)
    await bench.start(1)
    await bench.healthy('t')
    await bench.produce('t', RECORDS, 4)
    await bench.stop(...ALL)
    bench.setDirectories(1, `${A},${B}`)
    await bench.start(1, 2)
    await bench.start(3)
    await bench.healthy('t')
    assert.deepEqual(await countAll(4), Array(4).fill(2 * RECORDS))
    for (const index of [0, 1, 2, 3]) assert.equal(directoryOf(index), B)
  })

  for (const what of ['replaced', 'not mounted'] as const) {
    it(`one of two disks is ${what}: only its replicas are affected`, async () => {
      await filled(5, [[1], [1], [1], [1]])
      const places = [0, 1, 2, 3].map((index) => directoryOf(index))
      assert.equal(new Set(places).size, 2)
      await bench.stop(1)
      bench.disk(1).rename(B, '/shelf')
      if (what === 'replaced') bench.setDirectories(1, `${A},/new`)
      await bench.start(1)
      const leads = (index: number) => bench.partition('t', index).leader === 1
      await bench.world.runUntil(() => places.every((path, i) => leads(i) === (path === A)), 5000)
      // Node 1 leads the same partitions after another restart.
      bench.kill(1)
      await bench.start(1)
      await bench.world.runFor(1000)
      assert.deepEqual(
        [0, 1, 2, 3].map(leads),
        places.map((path) => path === A),
      )
      for (const [index, path] of places.entries()) {
        if (path === A) assert.equal(await bench.read('t', index), RECORDS)
      }
      await bench.stop(1)
      if (what === 'not mounted') bench.disk(1).rename(B, '/empty')
      bench.disk(1).rename('/shelf', B)
      bench.setDirectories(1, `${A},${B}`)
      await bench.start(1)
      await bench.world.runUntil(() => [0, 1, 2, 3].every(leads), 5000)
      assert.deepEqual(await countAll(4), Array(4).fill(RECORDS))
    })
  }

  it('a node with two directories is unregistered, and comes back', async () => {
    await filled(6, [[1], [1], [1], [1]])
    await bench.stop(1)
    const { client } = bench.nodes.get(2)!.member
    const { errorCode } = await bench.complete(client.ask(unregisterBroker, { brokerId: 1 }))
    assert.equal(errorCode, 0)
    await bench.start(1)
    await bench.world.runUntil(
      () => [0, 1, 2, 3].every((index) => bench.partition('t', index).leader === 1),
      5000,
    )
    assert.deepEqual(await countAll(4), Array(4).fill(RECORDS))
  })

  it('the only copy of a partition is renamed: it waits for the log or an election', async () => {
    await filled(7, [[1], [1]])
    await bench.stop(1)
    const places = [0, 1].map((index) => `${directoryOf(index)}/t-${index}`)
    for (const path of places) bench.disk(1).rename(path, `${path}.bak`)
    await bench.start(1)
    const leaders = () => [0, 1].map((index) => bench.partition('t', index).leader)
    await bench.world.runUntil(() => leaders().every((id) => id === -1), 5000)
    const { logLines } = bench.world.host('n1')
    assert.ok(logLines.some(({ fields }) => fields['event'] === 'replica.log_missing'))
    const { client } = bench.nodes.get(1)!.member
    const order = { electionType: 1, topicPartitions: [{ topic: 't', partitions: [0] }] }
    await bench.complete(client.ask(electLeaders, { ...order, timeoutMs: 5000 }))
    await bench.world.runUntil(() => leaders()[0] === 1, 5000)
    await bench.produce('t', 1)
    assert.equal(await bench.read('t', 0), 1)
    await bench.stop(1)
    bench.disk(1).rename(`${places[1]}.bak`, places[1]!)
    await bench.start(1)
    await bench.world.runUntil(() => leaders()[1] === 1, 5000)
    assert.deepEqual(await countAll(2), [1, RECORDS])
  })

  it('two directories swap positions in the settings', async () => {
    await filled(8, [ALL, ALL])
    await bench.stop(1)
    bench.setDirectories(1, `${B},${A}`)
    await bench.start(1)
    await bench.healthy('t')
    assert.deepEqual(await countAll(2), [RECORDS, RECORDS])
    const warnings = bench.world.host('n1').logLines.filter(({ level }) => level === 'error')
    assert.deepEqual(warnings, [])
  })

  it('the checkpoints of all directories are removed', async () => {
    await filled(9, [ALL, ALL])
    bench.kill(...ALL)
    for (const path of [A, B]) {
      for (const { name } of bench.disk(1).list(path)) {
        if (!name.includes('checkpoint')) continue
        bench.disk(1).rename(`${path}/${name}`, `/removed-${name}`)
      }
    }
    await bench.start(1, 2)
    await bench.start(3)
    await bench.healthy('t')
    assert.deepEqual(await countAll(2), [RECORDS, RECORDS])
  })
})
