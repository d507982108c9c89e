/** An operator adds, removes and moves data directories, often on all nodes together. */
import assert from 'node:assert/strict'
import { Operated, type OperatedOptions } from './operated-cluster.ts'

const IDS = [1, 2, 3]
const THREE: OperatedOptions = { nodes: 3 }
const TWO_DISKS: OperatedOptions = { nodes: 3, settingsOf: () => ({ 'log.dirs': '/data,/more' }) }

function scenario(
  name: string,
  play: (all: Operated) => Promise<void>,
  options: OperatedOptions = THREE,
): void {
  it(name, async () => {
    await Operated.play(name, play, options)
  })
}

/** Writes records to a topic that is replicated on every node, then kills all nodes. */
async function filled(all: Operated): Promise<string[]> {
  await all.make('orders', IDS)
  const values = await all.write('orders', 5)
  all.kill(...IDS)
  return values
}

function set(all: Operated, settings: Readonly<Record<string, string>>): void {
  for (const id of IDS) all.node(id).settings = settings
}

/** Renames a path on the disk of a stopped node. */
function rename(all: Operated, id: number, from: string, to: string): void {
  const { disk } = all.node(id).host
  if (disk.exists(from)) disk.rename(from, to)
}

describe('chaos-tests/sim: directories', () => {
  for (const [name, settings] of [
    ['a new first log directory', { 'log.dirs': '/new,/data' }],
    ['a new metadata directory', { 'metadata.log.dir': '/new' }],
  ] as const) {
    scenario(`${name}: no data is lost, and a warning locates the metadata log`, async (all) => {
      const values = await filled(all)
      set(all, settings)
      await all.start(...IDS)
      assert.deepEqual(await all.read('orders'), values)
      await all.says(1, /^warn .*metadata.log_misplaced.*"settings":"\/new"/)
      // Move the metadata as the warning advises, on all nodes together.
      all.kill(...IDS)
      for (const id of IDS) {
        for (const one of ['__cluster_metadata-0', 'quorum-state', 'quorum-directory-id']) {
          rename(all, id, `/data/${one}`, `/new/${one}`)
        }
      }
      const lineCount = all.lines(1).length
      await all.start(...IDS)
      assert.deepEqual(await all.read('orders'), values)
      const later = all.lines(1).slice(lineCount)
      assert.ok(
        !later.some((line) => line.includes('metadata.log_misplaced')),
        'the warning has stopped',
      )
    })
  }

  scenario(
    'no new cluster is formed while the metadata disks of all nodes are missing',
    async (all) => {
      const values = await filled(all)
      for (const id of IDS) rename(all, id, '/data', '/away')
      all.boot(...IDS)
      await all.says(1, /^warn .*node\.waiting_for_quorum.*__cluster_metadata-0/)
      await all.cluster.sim.runFor(20_000)
      assert.equal(all.image, undefined)
      all.kill(...IDS)
      for (const id of IDS) {
        rename(all, id, '/data', '/unused')
        rename(all, id, '/away', '/data')
      }
      await all.start(...IDS)
      assert.deepEqual(await all.read('orders'), values)
    },
    TWO_DISKS,
  )

  scenario(
    'two empty nodes do not form a cluster with one that has lost only its metadata',
    async (all) => {
      await filled(all)
      all.wipe(2, 3)
      rename(all, 1, '/data', '/away')
      all.boot(...IDS)
      await all.says(2, /^warn .*node\.waiting_for_quorum.*\(node 1\)/)
      await all.cluster.sim.runFor(20_000)
      assert.equal(all.image, undefined)
    },
    TWO_DISKS,
  )

  scenario(
    'a node whose metadata disk is replaced rejoins and votes again',
    async (all) => {
      const values = await filled(all)
      rename(all, 1, '/data', '/away')
      await all.start(...IDS)
      await all.until(
        'it votes again',
        () => all.cluster.controller()!.running!.quorum.voters.length === 3,
      )
      assert.deepEqual(await all.read('orders'), values)
      await all.until('all are in sync', () => all.partition('orders')!.isr.length === 3)
      all.kill(2)
      await all.write('orders', 1)
    },
    TWO_DISKS,
  )

  scenario('nodes without meta.properties report the contents that the file needs', async (all) => {
    const values = await filled(all)
    for (const id of IDS) rename(all, id, '/data/meta.properties', '/lost')
    all.boot(...IDS)
    const failures = () =>
      all.cluster.crashes.splice(0).map(({ node, error }) => `${node} ${error}`)
    await all.until('the nodes have exited', () => all.cluster.crashes.length >= 3)
    all.kill(...IDS)
    for (const failure of failures()) {
      const [, id, text] = /^(\d).*has logs but no meta.properties.* its lines are (.*)$/.exec(
        failure,
      )!
      const lines = `${text!.replaceAll(', ', '\n')}\n`
      await all.onDisk(Number(id), (disk) => {
        return disk.replaceFile('/data/meta.properties', Buffer.from(lines))
      })
    }
    await all.start(...IDS)
    assert.deepEqual(await all.read('orders'), values)
  })

  scenario(
    'a node restored from a live backup waits for a replica that has all records',
    async (all) => {
      await all.make('orders', [4, 5])
      const values = await all.write('orders', 5)
      await all.cluster.sim.runFor(7000)
      const copy = all.node(4).host.copy('/data')
      values.push(...(await all.write('orders', 5)))
      await all.cluster.sim.runFor(12_000)
      all.kill(...IDS, 4, 5)
      all.node(4).host.replace('/data', copy)
      await all.start(...IDS, 4)
      await all.cluster.sim.runFor(10_000)
      assert.equal(all.partition('orders')!.leader, -1)
      await all.start(5)
      assert.deepEqual(await all.read('orders'), values)
      await all.until('both replicas are in sync', () => all.partition('orders')!.isr.length === 2)
    },
    {},
  )

  scenario(
    'a node restored from a backup taken just before a graceful stop also waits',
    async (all) => {
      await all.make('orders', [4, 5], 2)
      const values = await all.write('orders', 5)
      const copy = all.node(4).host.copy('/data')
      values.push(...(await all.write('orders', 5)))
      all.cluster.stop(all.node(4))
      await all.until('node 4 has stopped', () => !all.node(4).host.isRunning)
      all.kill(5)
      all.node(4).host.replace('/data', copy)
      await all.start(4)
      await all.cluster.sim.runFor(10_000)
      assert.equal(all.partition('orders')!.leader, -1)
      await all.start(5)
      assert.deepEqual(await all.read('orders'), values)
      await all.until('both replicas are in sync', () => all.partition('orders')!.isr.length === 2)
    },
    {},
  )

  scenario(
    'a node with a log on two disks uses the one that the metadata names',
    async (all) => {
      const { host } = all.node(1)
      const place = () => ['/data', '/more'].find((disk) => host.disk.exists(`${disk}/orders-0`))!
      await all.make('orders', [1, 2])
      const values = await all.write('orders', 5)
      await all.cluster.sim.runFor(7000)
      const copy = host.copy(`${place()}/orders-0`)
      all.kill(1)
      host.replace(`${place()}/orders-0`, undefined)
      await all.start(1)
      await all.until('the replica is rebuilt', () => all.partition('orders')!.isr.length === 2)
      values.push(...(await all.write('orders', 5)))
      all.kill(...IDS)
      host.replace(`${place() === '/data' ? '/more' : '/data'}/orders-0`, copy)
      await all.start(1, 3)
      assert.deepEqual(await all.read('orders'), values)
    },
    TWO_DISKS,
  )

  scenario('a node with two metadata logs uses the newer one', async (all) => {
    const values = await filled(all)
    const files = ['quorum-state', '__cluster_metadata-0/00000000000000000000.log']
    for (const id of IDS) {
      await all.onDisk(id, async (disk) => {
        disk.makeDirectory('/old/__cluster_metadata-0')
        for (const file of files)
          await disk.replaceFile(`/old/${file}`, disk.readFile(`/data/${file}`))
      })
    }
    await all.start(...IDS)
    await all.make('later', IDS)
    all.kill(...IDS)
    set(all, { 'log.dirs': '/old,/data' })
    await all.start(...IDS)
    assert.ok(all.partition('later') !== undefined)
    assert.deepEqual(await all.read('orders'), values)
    await all.says(1, /^warn .*metadata.several_logs.*"directory":"\/data"/)
  })

  scenario(
    'a single node does not form a new cluster when its metadata is missing',
    async (all) => {
      await all.make('orders', [1])
      const values = await all.write('orders', 5)
      all.kill(1)
      rename(all, 1, '/data/__cluster_metadata-0', '/away')
      all.boot(1)
      await all.until('the node has exited', () => all.cluster.crashes.length > 0)
      all.kill(1)
      const [{ error } = { error: undefined }] = all.cluster.crashes.splice(0)
      assert.match(String(error), /was part of a cluster.*__cluster_metadata-0/)
      await all.onDisk(1, (disk) => disk.removeDirectory('/data/__cluster_metadata-0'))
      rename(all, 1, '/away', '/data/__cluster_metadata-0')
      await all.start(1)
      assert.deepEqual(await all.read('orders'), values)
    },
    { nodes: 1, voterIds: [1] },
  )
})
