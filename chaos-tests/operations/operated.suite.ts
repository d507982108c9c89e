/**
 * Risky operator actions on real nodes: changing the data directories of all nodes, deleting a
 * topic while a node is down, and losing most voters. The simulation covers more orderings in
 * chaos-tests/sim/scenarios/directories.slow.test.ts and recovery.suite.ts.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readdirSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const LIMIT_MS = 60_000

class Operator {
  readonly group: ServerGroup

  constructor(group: ServerGroup) {
    this.group = group
  }

  run(...args: string[]) {
    return spawnSync(process.execPath, [PROGRAM, ...args], { encoding: 'utf8' })
  }

  /** Runs a command against the running nodes and returns its output. Throws if it fails. */
  exec(...args: string[]): string {
    const running = this.group.nodes.filter((node) => node.isRunning)
    const { status, stdout, stderr } = this.run(
      ...args,
      ...['-b', running.map((node) => node.bootstrap).join(',')],
    )
    assert.equal(status, 0, `odradek ${args.join(' ')}: ${stderr}`)
    return stdout
  }

  async write(topic: string, values: readonly string[]): Promise<void> {
    await until('the topic exists', () => this.exec('topic', 'describe', topic) !== '')
    for (const value of values) this.exec('produce', topic, value)
  }

  read(topic: string): string[] {
    return this.exec('consume', topic, '--from-beginning', '--exit').trim().split('\n')
  }

  async healthy(): Promise<void> {
    const isHealthy = () => {
      const { bootstrap } = this.group.nodes.find((node) => node.isRunning)!
      return this.run('cluster', 'health', '-b', bootstrap).status === 0
    }
    await until('healthy', isHealthy, { timeoutMs: LIMIT_MS })
  }
}

const folders = (directory: string) => readdirSync(directory).filter((name) => /-\d+$/.test(name))

describe('operations/operated: three nodes', function () {
  this.timeout(180_000)
  let operator: Operator

  before(async () => {
    operator = new Operator(await ServerGroup.start({ peer: 'odradek', count: 3 }))
    operator.exec('topic', 'create', 'kept', '--partitions', '1', '--replicas', '3')
    await operator.write('kept', ['one', 'two'])
  })

  after(() => operator.group.remove())

  it('keeps its topics when a new directory is prepended to log.dirs on all nodes', async () => {
    const { nodes } = operator.group
    await Promise.all(nodes.map((node) => node.kill()))
    for (const node of nodes) {
      node.options.properties!['log.dirs'] = `${join(node.directory, 'new')},${node.dataDirectory}`
    }
    await operator.group.start()
    assert.deepEqual(operator.read('kept'), ['one', 'two'])
    assert.match(nodes[0]!.logTail(200), /metadata\.log_misplaced/)
  })

  it('removes the files of a topic that was deleted while a node was down', async () => {
    const [, , third] = operator.group.nodes
    operator.exec('topic', 'create', 'gone', '--partitions', '2', '--replicas', '3')
    await operator.write('gone', ['one', 'two', 'three'])
    await operator.healthy()
    await third!.kill()
    operator.exec('topic', 'delete', 'gone', '--yes')
    await third!.start()
    await operator.healthy()
    const left = [third!.dataDirectory, join(third!.directory, 'new')].flatMap((directory) =>
      readdirSync(directory).filter((name) => name.startsWith('gone-')),
    )
    assert.deepEqual(left, [])
  })

  it('explains why it cannot start when meta.properties is missing', async () => {
    const { nodes } = operator.group
    await Promise.all(nodes.map((node) => node.kill()))
    const move = (from: string, to: string) => {
      for (const node of nodes) {
        renameSync(join(node.dataDirectory, from), join(node.dataDirectory, to))
      }
    }
    move('meta.properties', 'aside')
    for (const node of nodes) {
      const file = join(node.directory, 'server.properties')
      const { status, stderr } = operator.run('start', file)
      assert.notEqual(status, 0)
      assert.match(stderr, /has logs but no meta.properties.*its lines are version=1, cluster.id=/)
    }
    move('aside', 'meta.properties')
    await operator.group.start()
    assert.deepEqual(operator.read('kept'), ['one', 'two'])
  })
})

describe('operations/operated: three voters and two more brokers', function () {
  this.timeout(240_000)

  it('keeps all surviving records when the disks of two voters are lost', async () => {
    const group = await ServerGroup.prepare({ peer: 'odradek', count: 5 })
    const operator = new Operator(group)
    const [first, second, third, fourth, fifth] = group.nodes
    const voters = first!.options.properties!['controller.quorum.voters']!.split(',').slice(0, 3)
    for (const node of group.nodes) {
      node.options.properties!['controller.quorum.voters'] = voters.join(',')
      node.options.properties!['min.insync.replicas'] = '1'
    }
    for (const node of [fourth, fifth]) node!.options.properties!['process.roles'] = 'broker'
    try {
      await group.start()
      operator.exec('topic', 'create', 'moved', 'behind', '--partitions', '1', '--replicas', '2')
      operator.exec('partition', 'move', 'moved:0', '1,2', '--wait')
      operator.exec('partition', 'move', 'behind:0', '1,5', '--wait')
      await operator.write('moved', ['one'])
      await operator.write('behind', ['one'])
      await first!.kill()
      // The first node misses the following reassignment and writes.
      operator.exec('partition', 'move', 'moved:0', '4,5', '--wait')
      await operator.write('moved', ['two'])
      await operator.write('behind', ['two'])
      await Promise.all(group.nodes.map((node) => node.kill()))
      for (const node of [second, third]) rmSync(node!.dataDirectory, { recursive: true })
      const file = join(first!.directory, 'server.properties')
      const forced = operator.run('cluster', 'recover', file, '--accept-loss')
      assert.equal(forced.status, 0, forced.stderr)
      assert.match(forced.stderr, /once these nodes are running too: 4,5/)
      await Promise.all([first, fourth, fifth].map((node) => node!.start()))
      assert.deepEqual(operator.read('moved'), ['one', 'two'])
      assert.deepEqual(operator.read('behind'), ['one', 'two'])
      await operator.write('behind', ['three'])
      assert.deepEqual(operator.read('behind'), ['one', 'two', 'three'])
      assert.ok(folders(fourth!.dataDirectory).includes('moved-0'))
    } finally {
      await group.remove()
    }
  })
})
