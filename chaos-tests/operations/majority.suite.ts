import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const TIMED_OUT = 5
const UNHEALTHY = 7

describe('operations/majority', () => {
  let group: ServerGroup

  before(async () => {
    group = await ServerGroup.start({ peer: 'odradek', count: 3 })
  })

  after(() => group.remove())

  it('reports not ready and unhealthy without a majority, and recovers', async () => {
    const [survivor, ...others] = group.nodes
    const readyz = async () => {
      const response = await fetch(`http://127.0.0.1:${survivor!.ports.http}/readyz`)
      return { status: response.status, text: await response.text() }
    }
    const health = () =>
      spawnSync(process.execPath, [PROGRAM, 'cluster', 'health', '-b', survivor!.bootstrap], {
        encoding: 'utf8',
      })
    await until('ready', async () => (await readyz()).status === 200)
    await Promise.all(others.map((node) => node.kill()))
    await until('not ready', async () => (await readyz()).status === 503)
    assert.match((await readyz()).text, /metadata quorum has no leader/)
    const alone = health()
    assert.equal(alone.status, UNHEALTHY, alone.stderr)
    assert.match(alone.stdout, /the metadata quorum has no leader/)
    await Promise.all(others.map((node) => node.start()))
    await until('ready again', async () => (await readyz()).status === 200)
    await until('healthy again', () => health().status === 0)
  })

  it('tells commands that the cluster is at fault while the other nodes are silent', async () => {
    const [survivor, ...others] = group.nodes
    const run = (line: string) => {
      const args = [PROGRAM, ...line.split(' '), '-b', survivor!.bootstrap, '--timeout', '5s']
      return spawnSync(process.execPath, args, { encoding: 'utf8' })
    }
    for (const node of others) node.signal('SIGSTOP')
    await sleep(12_000) // The nodes stay silent until the survivor has given them up.
    const [created, described] = [run('topic create late'), run('group describe late')]
    for (const node of others) node.signal('SIGCONT')
    assert.equal(created.status, TIMED_OUT, created.stderr)
    assert.match(described.stderr, /odradek cluster health/)
    await until('healthy again', () => run('cluster health').status === 0, { timeoutMs: 120_000 })
  })

  it('recovers from the only surviving disk when the other disks are lost', async () => {
    const [survivor, ...others] = group.nodes
    const run = (...args: string[]) =>
      spawnSync(process.execPath, [PROGRAM, ...args], { encoding: 'utf8' })
    const at = ['-b', survivor!.bootstrap]
    const created = run('topic', 'create', 'kept', '--partitions', '1', '--replicas', '3', ...at)
    assert.equal(created.status, 0, created.stderr)
    assert.equal(run('produce', 'kept', 'a record', ...at).status, 0)
    const file = join(survivor!.directory, 'server.properties')
    const early = run('cluster', 'recover', file, '--accept-loss')
    assert.match(early.stderr, /is in use by another process/)
    await Promise.all(group.nodes.map((node) => node.kill()))
    for (const node of others) rmSync(node.dataDirectory, { recursive: true })

    const careless = run('cluster', 'recover', file)
    assert.notEqual(careless.status, 0)
    assert.match(careless.stderr, /would be lost.*--accept-loss/)
    const forced = run('cluster', 'recover', file, '--accept-loss')
    assert.equal(forced.status, 0, forced.stderr)
    assert.match(forced.stderr, /node 1 is now the only voter; previous voters: 1, 2, 3/)
    await survivor!.start()
    assert.match(run('topic', 'list', ...at).stdout, /kept/)

    const addresses = group.nodes.map((node, i) => `${i + 1}@127.0.0.1:${node.ports.controller}`)
    for (const [i, node] of others.entries()) {
      node.options.properties!['controller.quorum.voters'] = `${addresses[0]},${addresses[i + 1]}`
      await node.start()
      await until('the node is an observer', () =>
        new RegExp(`^${i + 2} +observer`, 'm').test(run('cluster', 'quorum', ...at).stdout),
      )
      const added = run('cluster', 'add-voter', String(i + 2), ...at)
      assert.equal(added.status, 0, added.stderr)
    }
    await until('healthy', () => run('cluster', 'health', ...at).status === 0, {
      timeoutMs: 60_000,
    })
    const read = run('consume', 'kept', '--from-beginning', '--exit', ...at)
    assert.equal(read.stdout, 'a record\n')
  })
})
