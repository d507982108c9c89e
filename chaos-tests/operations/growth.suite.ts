/** Adds a broker and a voter to a cluster and removes a voter, while records are being produced. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { realClock } from '../../base/real/clock.ts'
import { realNetwork } from '../../base/real/network.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { NumberedWriter } from '../../tools/rig/numbered-writer.ts'
import { prepareServer, type ServerProcess } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'

const TOPIC = 'growth'

describe('operations/growth', () => {
  let group: ServerGroup
  let cluster: Cluster
  const more: ServerProcess[] = []

  before(async () => {
    group = await ServerGroup.start({ peer: 'odradek', count: 3 })
    const options = { bootstrap: group.bootstrap.split(','), clientId: 'growth', timeoutMs: 20_000 }
    cluster = new Cluster({ network: realNetwork, clock: realClock }, options)
  })
  after(async () => {
    await cluster.close()
    await Promise.all(more.map((node) => node.remove()))
    await group.remove()
  })

  /** Starts an additional node. A voter must list its own address; a broker need not. */
  async function startNode(id: number, roles: string): Promise<ServerProcess> {
    const node = await prepareServer({ peer: 'odradek' })
    const known = group.nodes.map(({ ports }, at) => `${at + 1}@127.0.0.1:${ports.controller}`)
    if (roles.includes('controller')) known.push(`${id}@127.0.0.1:${node.ports.controller}`)
    node.options.properties = {
      'node.id': String(id),
      'process.roles': roles,
      'controller.quorum.voters': known.join(','),
    }
    more.push(node)
    await node.start()
    return node
  }

  function run(...args: string[]) {
    const bootstrap = [...group.nodes, ...more].map((node) => node.bootstrap).join(',')
    return spawnSync(process.execPath, [PROGRAM, ...args, '-b', bootstrap], { encoding: 'utf8' })
  }

  it('a broker and a voter join, a voter is removed, and no send fails', async () => {
    const created = run('topic', 'create', TOPIC, '--partitions', '1', '--replicas', '3')
    assert.equal(created.status, 0, created.stderr)
    const producer = new Producer(cluster, { deliveryTimeoutMs: 60_000 })
    const writer = new NumberedWriter((number) =>
      producer.send(TOPIC, [{ value: Buffer.from(`record ${number}`), partition: 0 }]),
    )
    await startNode(4, 'broker')
    await startNode(5, 'broker,controller')
    const isObserver = (id: number) => new RegExp(`^${id} +observer`, 'm')
    await until('both follow the metadata log', () => {
      const { stdout } = run('cluster', 'quorum')
      return isObserver(4).test(stdout) && isObserver(5).test(stdout)
    })
    const added = run('cluster', 'add-voter', '5')
    assert.equal(added.status, 0, added.stderr)
    assert.match(added.stderr, /node 5 is now a voter; voters: 1, 2, 3, 5/)
    const again = run('cluster', 'add-voter', '5')
    assert.equal(again.status, 2)
    assert.match(again.stderr, /node 5 is already a voter/)

    const moved = run('partition', 'move', `${TOPIC}:0`, '4,5,2', '--wait')
    assert.equal(moved.status, 0, moved.stderr)
    const removed = run('cluster', 'remove-voter', '1')
    assert.equal(removed.status, 0, removed.stderr)
    assert.match(removed.stderr, /node 1 is no longer a voter; voters: 2, 3, 5/)

    // Nodes 2 and 5 are a majority of the new voters (2, 3, 5), but not of the old ones.
    await group.nodes[0]!.kill()
    await group.nodes[2]!.kill()
    await until('a leader among 2 and 5', () =>
      /^[25] +leader/m.test(run('cluster', 'quorum').stdout),
    )

    await writer.stop()
    const offsets = writer.acknowledged.map(([record]) => record!.offset)
    assert.ok(offsets.length > 20, `${offsets.length} records`)
    assert.ok(offsets.every((offset, at) => at === 0 || offset > offsets[at - 1]!))
    const read = run('consume', TOPIC, '--from-beginning', '--exit')
    const expected = offsets.map((_, at) => `record ${at}`)
    assert.deepEqual(read.stdout.trim().split('\n'), expected)
  })

  it('unregisters a dead node, but not one that is running or has replicas', async () => {
    await group.nodes[2]!.start()
    const unregister = (id: number) => run('node', 'unregister', String(id), '--yes')
    await until('node 1 is fenced, and 3 serves', () => {
      const { stdout } = run('node', 'status')
      return /^1 .* fenced/m.test(stdout) && /^3 .* running/m.test(stdout)
    })
    assert.match(run('cluster', 'health').stdout, /unreachable nodes: node 1/)
    assert.match(unregister(4).stderr, /node 4 is running/)
    assert.match(unregister(9).stderr, /node 9 does not exist/)
    await more[0]!.kill()
    await until('node 4 is fenced', () => /^4 .* fenced/m.test(run('node', 'status').stdout))
    assert.match(unregister(4).stderr, /node 4 has 1 replicas/)
    const done = unregister(1)
    assert.equal(done.status, 0, done.stderr)
    const { stdout } = run('cluster', 'info')
    assert.match(stdout, /^4 /m)
    assert.doesNotMatch(stdout, /^1 /m)
  })

  it('rejects a new voter that is not replicating the metadata log', () => {
    const result = run('cluster', 'add-voter', '9')
    assert.equal(result.status, 2)
    assert.match(result.stderr, /node 9 is not an observer/)
  })
})
