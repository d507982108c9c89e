import assert from 'node:assert/strict'
import { SimWorld } from '../base/sim/world.ts'
import { loadSettings } from '../kafka/config/load.ts'
import { Node } from './node.ts'
import { VERSION } from './version.ts'

const IDS = [1, 2, 3]
const votersOf = (ids: readonly number[]) => ids.map((id) => `${id}@node-${id}:9093`).join(',')

function settingsOf(id: number, voterIds = IDS) {
  return loadSettings({
    profile: 'test',
    flags: {
      'process.roles': 'broker,controller',
      'node.id': String(id),
      listeners: `PLAINTEXT://node-${id}:9092,CONTROLLER://node-${id}:9093`,
      'controller.listener.names': 'CONTROLLER',
      'controller.quorum.voters': votersOf(voterIds),
      'log.dirs': '/data',
      'http.address': '',
    },
  })
}

describe('node/cluster-member', () => {
  it('a node without a quorum reports that it has no controller on the first query', async () => {
    const world = new SimWorld(7)
    const starts = IDS.map((id) =>
      Node.start(world.host(`node-${id}`).boot(), settingsOf(id), (error) => {
        throw error
      }),
    )
    const [left] = await world.complete(Promise.all(starts), 60_000)
    assert.equal(left!.member.hasController(), true)
    world.host('node-2').kill()
    world.host('node-3').kill()
    await world.runFor(10_000)
    assert.equal(left!.member.hasController(), false)
    world.host('node-1').kill()
  })

  it('nodes with different voter lists form no cluster and log why', async () => {
    const world = new SimWorld(8)
    const fail = (error: unknown) => {
      throw error
    }
    const start = (id: number, voterIds: readonly number[]) =>
      Node.start(world.host(`node-${id}`).boot(), settingsOf(id, [...voterIds]), fail)
    void start(1, IDS)
    void start(2, IDS)
    void start(3, [2, 3])
    await world.runFor(50_000)
    for (const id of IDS) {
      const lines = world.host(`node-${id}`).logLines.map(({ fields }) => {
        return `${String(fields['event'])} ${String(fields['reason'])}`
      })
      const reason = /^node\.waiting_for_quorum .*lists the voters .*controller.quorum.voters/
      assert.ok(
        lines.some((line) => reason.test(line)),
        `node ${id}: ${lines.join('\n')}`,
      )
      assert.ok(!lines.some((line) => line.startsWith('raft.leader_changed')))
      assert.ok(
        lines.filter((line) => line.startsWith('node.waiting_for_quorum')).length <= 3,
        'not every time',
      )
    }
    for (const id of IDS) world.host(`node-${id}`).kill()
  })

  it('an existing cluster restarts even if the voter lists now differ', async () => {
    const world = new SimWorld(10)
    const start = (lists: readonly (readonly number[])[]) => {
      const starts = IDS.map((id, at) => {
        const settings = settingsOf(id, [...lists[at]!])
        return Node.start(world.host(`node-${id}`).boot(), settings, assert.ifError)
      })
      return world.complete(Promise.all(starts), 60_000)
    }
    await start([IDS, IDS, IDS])
    for (const id of IDS) world.host(`node-${id}`).kill()
    await start([IDS, IDS, [2, 3]])
    for (const id of IDS) {
      const { logLines } = world.host(`node-${id}`)
      assert.deepEqual(
        logLines.filter(({ fields }) => fields['event'] === 'peer.rejected'),
        [],
      )
      world.host(`node-${id}`).kill()
    }
  })

  it('logs one line per start and stop, and none per partition', async () => {
    const world = new SimWorld(9)
    const host = world.host('node-1')
    const linesOf = async (run: () => Promise<unknown>) => {
      const from = host.logLines.length
      await world.complete(run(), 60_000)
      return host.logLines.slice(from).filter(({ level }) => level !== 'debug')
    }
    let node: Node | undefined
    const start = async () => {
      node = await Node.start(host.boot(), settingsOf(1, [1]), assert.ifError)
    }
    const befores: unknown[] = []
    for (const end of ['stop', 'kill', 'stop']) {
      const started = await linesOf(start)
      const [line, ...others] = started.filter(({ fields }) => fields['event'] === 'node.starting')
      assert.deepEqual(others, [])
      assert.deepEqual([line!.fields['version'], line!.fields['data']], [VERSION, ['/data']])
      befores.push(line!.fields['before'])
      assert.deepEqual(
        started.filter(({ fields }) => 'partition' in fields),
        [],
      )
      if (end === 'stop') {
        const stopped = await linesOf(() => node!.stop())
        assert.equal(stopped.filter(({ fields }) => fields['event'] === 'node.stopped').length, 1)
      }
      host.kill()
    }
    assert.deepEqual(befores, ['first start', 'clean shutdown', 'crash or kill'])
  })
})
