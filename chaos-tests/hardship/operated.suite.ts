/**
 * Real nodes to which a person does what loses records elsewhere: disks that change on all nodes, a
 * topic deleted while one is away, the loss of most voters. The same in more orders, on virtual time:
 * chaos-tests/sim/scenarios/directories.test.ts and recovery.test.ts.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { ServerGroup } from '../cluster/server-group.ts'
import { until } from './nodes.ts'

const PROGRAM = fileURLToPath(new URL('../../node/odradek.cjs', import.meta.url))
const LIMIT_MS = 60_000

class People {
  readonly group: ServerGroup

  constructor(group: ServerGroup) {
    this.group = group
  }

  run(...words: string[]) {
    return spawnSync(process.execPath, [PROGRAM, ...words], { encoding: 'utf8' })
  }

  /** At the nodes of the group. Throws when the command fails. */
  ask(...words: string[]): string {
    const running = this.group.nodes.filter((node) => node.isRunning)
    const { status, stdout, stderr } = this.run(
      ...words,
      ...['-b', running.map((node) => node.bootstrap).join(',')],
    )
    assert.equal(status, 0, `odradek ${words.join(' ')}: ${stderr}`)
    return stdout
  }

  async write(topic: string, values: readonly string[]): Promise<void> {
    await until('it takes records', () => this.ask('topic', 'describe', topic) !== '')
    for (const value of values) this.ask('produce', topic, value)
  }

  read(topic: string): string[] {
    return this.ask('consume', topic, '--from-beginning', '--exit').trim().split('\n')
  }

  async healthy(): Promise<void> {
    const isHealthy = () => {
      const { bootstrap } = this.group.nodes.find((node) => node.isRunning)!
      return this.run('cluster', 'health', '-b', bootstrap).status === 0
    }
    await until('healthy', isHealthy, LIMIT_MS)
  }
}

const folders = (directory: string) => readdirSync(directory).filter((name) => /-\d+$/.test(name))

describe('hardship/operated: three nodes', function () {
  this.timeout(180_000)
  let people: People

  before(async () => {
    people = new People(await ServerGroup.start({ peer: 'odradek', count: 3 }))
    people.ask('topic', 'create', 'kept', '--partitions', '1', '--replicas', '3')
    await people.write('kept', ['one', 'two'])
  })

  after(() => people.group.remove())

  it('has all its topics when a new directory comes before the old one on all nodes', async () => {
    const { nodes } = people.group
    await Promise.all(nodes.map((node) => node.kill()))
    for (const node of nodes) {
      node.options.properties!['log.dirs'] = `${join(node.directory, 'new')},${node.dataDirectory}`
    }
    await people.group.start()
    assert.deepEqual(people.read('kept'), ['one', 'two'])
    assert.match(nodes[0]!.logTail(200), /The metadata log lies in another directory/)
  })

  it('has nothing left of a topic that was deleted while a node was away', async () => {
    const [, , third] = people.group.nodes
    people.ask('topic', 'create', 'gone', '--partitions', '2', '--replicas', '3')
    await people.write('gone', ['one', 'two', 'three'])
    await people.healthy()
    await third!.kill()
    people.ask('topic', 'delete', 'gone', '--yes')
    await third!.start()
    await people.healthy()
    const left = [third!.dataDirectory, join(third!.directory, 'new')].flatMap((directory) =>
      readdirSync(directory).filter((name) => name.startsWith('gone-')),
    )
    assert.deepEqual(left, [])
  })

  it('says why it does not start when the files are gone that say whose directories are', async () => {
    const { nodes } = people.group
    await Promise.all(nodes.map((node) => node.kill()))
    const move = (from: string, to: string) => {
      for (const node of nodes) {
        renameSync(join(node.dataDirectory, from), join(node.dataDirectory, to))
      }
    }
    move('meta.properties', 'aside')
    for (const node of nodes) {
      const file = join(node.directory, 'server.properties')
      const { status, stderr } = people.run('start', file)
      assert.notEqual(status, 0)
      assert.match(stderr, /has logs, and no meta.properties.*its lines are version=1, cluster.id=/)
    }
    move('aside', 'meta.properties')
    await people.group.start()
    assert.deepEqual(people.read('kept'), ['one', 'two'])
  })
})

describe('hardship/operated: three voters and two more brokers', function () {
  this.timeout(240_000)

  it('has every record that is left on a disk when the disks of two voters are lost', async () => {
    const group = await ServerGroup.prepare({ peer: 'odradek', count: 5 })
    const people = new People(group)
    const [first, second, third, fourth, fifth] = group.nodes
    const voters = first!.options.properties!['controller.quorum.voters']!.split(',').slice(0, 3)
    for (const node of group.nodes) {
      node.options.properties!['controller.quorum.voters'] = voters.join(',')
      node.options.properties!['min.insync.replicas'] = '1'
    }
    for (const node of [fourth, fifth]) node!.options.properties!['process.roles'] = 'broker'
    try {
      await group.start()
      people.ask('topic', 'create', 'moved', 'behind', '--partitions', '1', '--replicas', '2')
      people.ask('partition', 'move', 'moved:0', '1,2', '--wait')
      people.ask('partition', 'move', 'behind:0', '1,5', '--wait')
      await people.write('moved', ['one'])
      await people.write('behind', ['one'])
      await first!.kill()
      // Of both the first node knows nothing.
      people.ask('partition', 'move', 'moved:0', '4,5', '--wait')
      await people.write('moved', ['two'])
      await people.write('behind', ['two'])
      await Promise.all(group.nodes.map((node) => node.kill()))
      for (const node of [second, third]) rmSync(node!.dataDirectory, { recursive: true })
      const file = join(first!.directory, 'server.properties')
      const forced = people.run('cluster', 'recover', file, '--accept-loss')
      assert.equal(forced.status, 0, forced.stderr)
      assert.match(forced.stderr, /until these nodes run too, and say what they have: 4,5/)
      await Promise.all([first, fourth, fifth].map((node) => node!.start()))
      assert.deepEqual(people.read('moved'), ['one', 'two'])
      assert.deepEqual(people.read('behind'), ['one', 'two'])
      await people.write('behind', ['three'])
      assert.deepEqual(people.read('behind'), ['one', 'two', 'three'])
      assert.ok(folders(fourth!.dataDirectory).includes('moved-0'))
    } finally {
      await group.remove()
    }
  })
})
