/** Directories that somebody adds, takes away and moves, on all nodes at once. */
import assert from 'node:assert/strict'
import { Operated, type OperatedOptions } from './operated-cluster.ts'

const IDS = [1, 2, 3]
const THREE: OperatedOptions = { nodes: 3 }
const TWO_DISKS: OperatedOptions = { nodes: 3, settingsOf: () => ({ 'log.dirs': '/data,/more' }) }

function story(
  name: string,
  play: (all: Operated) => Promise<void>,
  options: OperatedOptions = THREE,
): void {
  it(name, async () => {
    await Operated.play(name, play, options)
  })
}

/** Records in a topic of each node; then all are down. */
async function filled(all: Operated): Promise<string[]> {
  await all.make('orders', IDS)
  const values = await all.write('orders', 5)
  all.kill(...IDS)
  return values
}

function set(all: Operated, settings: Readonly<Record<string, string>>): void {
  for (const id of IDS) all.node(id).settings = settings
}

/** On the disk of a node that is down. */
function rename(all: Operated, id: number, from: string, to: string): void {
  const { disk } = all.node(id).host
  if (disk.exists(from)) disk.rename(from, to)
}

describe('chaos-tests/sim: directories', () => {
  for (const [name, settings] of [
    ['a directory in front of the one with the metadata', { 'log.dirs': '/new,/data' }],
    ['a directory for the metadata of its own', { 'metadata.log.dir': '/new' }],
  ] as const) {
    story(`${name}: all is there, and a sentence says where`, async (all) => {
      const values = await filled(all)
      set(all, settings)
      await all.start(...IDS)
      assert.deepEqual(await all.read('orders'), values)
      await all.says(1, /^warn The metadata log lies in another directory.*"settings":"\/new"/)
      // As the sentence says, on all nodes at once.
      all.kill(...IDS)
      for (const id of IDS) {
        for (const one of ['__cluster_metadata-0', 'quorum-state', 'quorum-directory-id']) {
          rename(all, id, `/data/${one}`, `/new/${one}`)
        }
      }
      const said = all.lines(1).length
      await all.start(...IDS)
      assert.deepEqual(await all.read('orders'), values)
      const later = all.lines(1).slice(said)
      assert.ok(!later.some((line) => /in another directory/.test(line)), 'nothing to say any more')
    })
  }

  story(
    'the disks with the metadata are away on all nodes: no new cluster, and all is back with them',
    async (all) => {
      const values = await filled(all)
      for (const id of IDS) rename(all, id, '/data', '/away')
      all.boot(...IDS)
      await all.says(1, /^warn Waiting for.*none of its directories has the metadata log/)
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

  story(
    'two empty nodes found no cluster with one that has lost its metadata alone',
    async (all) => {
      await filled(all)
      all.wipe(2, 3)
      rename(all, 1, '/data', '/away')
      all.boot(...IDS)
      await all.says(2, /^warn Waiting for.*node 1 of controller.quorum.voters has/)
      await all.cluster.sim.runFor(20_000)
      assert.equal(all.image, undefined)
    },
    TWO_DISKS,
  )

  story(
    'the disk with the metadata is replaced on one node: it comes back, and votes again',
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

  story(
    'files that say whose the directories are were removed: nodes say what to write',
    async (all) => {
      const values = await filled(all)
      for (const id of IDS) rename(all, id, '/data/meta.properties', '/lost')
      all.boot(...IDS)
      const failures = () =>
        all.cluster.crashes.splice(0).map(({ node, error }) => `${node} ${error}`)
      await all.until('they have ended', () => all.cluster.crashes.length >= 3)
      all.kill(...IDS)
      for (const failure of failures()) {
        const [, id, text] = /^(\d).*has logs, and no meta.properties.* its lines are (.*)$/.exec(
          failure,
        )!
        const lines = `${text!.replaceAll(', ', '\n')}\n`
        await all.onDisk(Number(id), (disk) => {
          return disk.replaceFile('/data/meta.properties', Buffer.from(lines))
        })
      }
      await all.start(...IDS)
      assert.deepEqual(await all.read('orders'), values)
    },
  )

  story(
    'a copy that was made while a node ran is put back: the node waits for one with all records',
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
      await all.until('both have all', () => all.partition('orders')!.isr.length === 2)
    },
    {},
  )

  story(
    'a copy that was made a moment before an orderly stop is put back: the node waits too',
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
      await all.until('both have all', () => all.partition('orders')!.isr.length === 2)
    },
    {},
  )

  story(
    'a log lies on two disks of a node: the one that the metadata name counts',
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
      await all.until('it is copied anew', () => all.partition('orders')!.isr.length === 2)
      values.push(...(await all.write('orders', 5)))
      all.kill(...IDS)
      host.replace(`${place() === '/data' ? '/more' : '/data'}/orders-0`, copy)
      await all.start(1, 3)
      assert.deepEqual(await all.read('orders'), values)
    },
    TWO_DISKS,
  )

  story('an old copy of the metadata lies in front: the newer one counts', async (all) => {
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
    await all.says(1, /^warn There are several metadata logs.*"directory":"\/data"/)
  })

  story(
    'one node alone does not begin anew when its metadata are gone',
    async (all) => {
      await all.make('orders', [1])
      const values = await all.write('orders', 5)
      all.kill(1)
      rename(all, 1, '/data/__cluster_metadata-0', '/away')
      all.boot(1)
      await all.until('it has ended', () => all.cluster.crashes.length > 0)
      all.kill(1)
      const [{ error } = { error: undefined }] = all.cluster.crashes.splice(0)
      assert.match(String(error), /was part of a cluster, and none of its directories has the meta/)
      await all.onDisk(1, (disk) => disk.removeDirectory('/data/__cluster_metadata-0'))
      rename(all, 1, '/away', '/data/__cluster_metadata-0')
      await all.start(1)
      assert.deepEqual(await all.read('orders'), values)
    },
    { nodes: 1, voterIds: [1] },
  )
})
