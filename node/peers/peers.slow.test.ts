import assert from 'node:assert/strict'
import type { RpcError, RpcStreamHandler } from '../../base/rpc.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { firstFrame } from '../../proto/codecs.ts'
import { CLUSTER_SESSION, CLUSTER_STATUS } from '../../proto/methods.ts'
import { TestAuthority } from '../../proto/testing/certificates.ts'
import { helloOf } from './hello.ts'
import {
  introduce,
  realStage,
  type Stage,
  StageNode,
  simStage,
  startNodes,
} from './testing/stage.ts'

/** Time limit for detecting a process exit. On real machines it depends on the load. */
const DEATH_KNOWN_WITHIN_MS = 50

class Scene {
  readonly stage: Stage
  readonly nodes: StageNode[] = []
  readonly #replaced: StageNode[] = []

  constructor(stage: Stage) {
    this.stage = stage
  }

  node(id: number): StageNode {
    const node = this.nodes.find((one) => one.id === id)
    assert.ok(node !== undefined)
    return node
  }

  /** Starts a new process at the same address. */
  async restart(id: number, life: number): Promise<StageNode> {
    const index = this.nodes.findIndex((one) => one.id === id)
    const { port } = this.nodes[index]!.address
    await this.nodes[index]!.end()
    return this.replace(index, { id, life, port })
  }

  async replace(
    index: number,
    { id, life, port }: { id: number; life: number; port?: number },
  ): Promise<StageNode> {
    const node = new StageNode(this.stage, id, { life })
    this.#replaced.push(this.nodes[index]!)
    this.nodes[index] = node
    await node.serve(port)
    return node
  }

  async add(node: StageNode): Promise<StageNode> {
    this.nodes.push(node)
    await node.serve()
    return node
  }

  async end(): Promise<void> {
    const all = [...this.nodes, ...this.#replaced]
    for (const node of all) node.peers.close()
    for (const node of all) await node.end()
  }
}

for (const [name, start] of [
  ['simulated', () => simStage(SEED)],
  ['gRPC', realStage],
] as const) {
  describe(`node/peers ${name}`, () => {
    let scene: Scene
    beforeEach(async () => {
      scene = new Scene(start())
      scene.nodes.push(...(await startNodes(scene.stage, 3)))
    })
    afterEach(() => scene.end())
    linkTests(() => scene)
    deathTests(() => scene)
    refusalTests(() => scene)
    if (name === 'gRPC') twinTests(() => scene)
    else {
      patienceTests(() => scene)
      silenceTests()
    }
  })
}

class Recorder implements RpcStreamHandler {
  readonly messages: string[] = []
  error: RpcError | undefined
  closes = 0

  onMessage(message: Buffer): void {
    this.messages.push(message.toString())
  }

  onDrain(): void {}

  onClose(error: RpcError | undefined): void {
    this.closes++
    this.error = error
  }
}

function linkTests(scene: () => Scene): void {
  it('connects every node with every other', () => {
    for (const node of scene().nodes) {
      const states = node.peers.states()
      const others = [1, 2, 3].filter((id) => id !== node.id)
      assert.deepEqual(
        states.map(({ nodeId }) => nodeId),
        others,
      )
      for (const { isUp, isDead, remote, nodeId } of states) {
        assert.deepEqual([isUp, isDead], [true, false])
        assert.equal(remote?.incarnationId, `${nodeId}.1`)
        assert.equal(remote.directoryId, `directory-${nodeId}`)
      }
      assert.deepEqual([node.dead, node.downs], [[], []])
    }
  })

  it('performs a handshake before a stream and identifies the remote node', async () => {
    const { stage } = scene()
    const server = new Recorder()
    let from = -1
    scene()
      .node(2)
      .service.routeStream(CLUSTER_SESSION, (remote, stream) => {
        from = remote.nodeId
        stream.send(Buffer.from('welcome'))
        return server
      })
    const client = new Recorder()
    const stream = scene().node(1).peers.peer(2).stream(CLUSTER_SESSION, client)
    for (const text of ['a', 'b', 'c']) stream.send(Buffer.from(text))
    await stage.until(() => server.messages.length === 3 && client.messages.length === 1)
    assert.deepEqual([server.messages, client.messages, from], [['a', 'b', 'c'], ['welcome'], 1])
    stream.end()
    await stage.until(() => client.closes === 1 && server.closes === 1)
    assert.deepEqual([client.error, server.error], [undefined, undefined])
  })

  it('fails immediately if the node is unreachable or unknown', async () => {
    const { stage } = scene()
    const { peers } = scene().node(1)
    await scene().node(3).end()
    await stage.until(() => peers.isDead(3))
    for (const id of [3, 99]) {
      // During a reconnect, messages wait for the handshake.
      await stage.until(() => !peers.isOpen(id))
      const client = new Recorder()
      const stream = peers.peer(id).stream(CLUSTER_SESSION, client)
      assert.equal(stream.send(Buffer.from('x')), false)
      await stage.until(() => client.closes === 1)
      assert.equal(client.error?.code, 'unavailable')
      await stage.until(() => !peers.isOpen(id))
      await assert.rejects(
        stage.complete(peers.peer(id).call(CLUSTER_STATUS, Buffer.alloc(0), 1000)),
        { code: 'unavailable' },
      )
    }
    const errors = [...peers.probe.errors()]
    // No call is made to an unknown node.
    assert.deepEqual(errors, [
      { method: CLUSTER_SESSION, peer: 3, code: 'unavailable', count: 1 },
      { method: CLUSTER_STATUS, peer: 3, code: 'unavailable', count: 1 },
    ])
    const calls = [...peers.probe.calls()].map(({ method, peer }) => `${method} ${peer}`)
    assert.deepEqual(calls, [`${CLUSTER_STATUS} 3`])
  })

  it('follows a node to another address, and forgets one that is gone', async () => {
    const { stage } = scene()
    const [first, , third] = scene().nodes
    const moved = await scene()
      .replace(1, { id: 2, life: 1 })
      .catch(() => undefined)
    if (moved === undefined) return // The simulation runs one process per machine.
    const addresses = new Map([
      [2, moved.address],
      [1, first!.address],
    ])
    first!.peers.setNodes(addresses)
    await stage.until(() => first!.peers.isUp(2))
    assert.deepEqual(
      first!.peers.states().map(({ nodeId }) => nodeId),
      [2],
    )
    assert.deepEqual(first!.downs.sort(), [2, 3])
    assert.equal(third!.peers.isUp(1), true)
  })
}

function deathTests(scene: () => Scene): void {
  it('treats a refused connection as proof that the process has died', async () => {
    const { stage } = scene()
    const others = [scene().node(1), scene().node(2)]
    others[1]!.peers.isLeaving = true
    const sinceMs = stage.monotonicMs()
    await scene().node(3).end()
    await stage.until(() => others.every(({ dead }) => dead.length > 0))
    const tookMs = stage.monotonicMs() - sinceMs
    if (stage.isSimulated) assert.ok(tookMs <= DEATH_KNOWN_WITHIN_MS, `${tookMs} ms`)
    for (const { dead, peers } of others) {
      assert.deepEqual(dead[0], { nodeId: 3, incarnationId: undefined })
      assert.deepEqual([peers.isDead(3), peers.isUp(3)], [true, false])
    }
    assert.deepEqual(others[0]!.peers.isUp(2), true)
    const levels = others.map(({ place: { lines } }) => {
      return lines.find(({ fields }) => fields['event'] === 'peer.process_exited')?.level
    })
    assert.deepEqual(levels, ['warn', 'info'])
  })

  it('does not warn about the exit of a node that is already fenced', async () => {
    const { stage } = scene()
    const { peers, dead, place } = scene().node(1)
    peers.isFenced = (id) => id === 3
    await scene().node(3).end()
    await stage.until(() => dead.length > 0)
    const line = place.lines.find(({ fields }) => fields['event'] === 'peer.process_exited')
    assert.equal(line?.level, 'info')
  })

  it('probes a node that another node suspects', async () => {
    const { stage } = scene()
    const { peers, downs, dead } = scene().node(1)
    for (let i = 0; i < 3; i++) peers.suspect(2)
    await stage.elapse(50)
    assert.deepEqual([peers.isUp(2), downs, dead], [true, [], []])
    peers.suspect(2)
    peers.suspect(99)
    await scene().node(2).end()
    peers.suspect(2)
    await stage.until(() => dead.length > 0)
    assert.equal(peers.isDead(2), true)
  })

  it('detects that a node has restarted', async () => {
    const { stage } = scene()
    const others = [scene().node(1), scene().node(2)]
    const again = await scene().restart(3, 2)
    introduce(scene().nodes)
    await stage.until(() => others.every(({ ups }) => ups.includes('3.2')))
    for (const { dead, peers } of others) {
      assert.deepEqual(dead.at(-1), { nodeId: 3, incarnationId: '3.1' })
      assert.deepEqual([peers.isDead(3), peers.isUp(3)], [false, true])
    }
    await stage.until(() => again.peers.isUp(1) && again.peers.isUp(2))
    assert.deepEqual(again.dead, [])
  })

  it('reconnects immediately to a node that has connected to it', async () => {
    const { stage } = scene()
    const first = scene().node(1)
    const { port } = scene().node(3).address
    await scene().node(3).end()
    await stage.elapse(1000) // Its retries have backed off by now.
    const again = await scene().replace(2, { id: 3, life: 2, port })
    again.peers.setNodes(new Map([[1, first.address]]))
    await stage.until(() => again.peers.isUp(1))
    const calledAtMs = stage.monotonicMs()
    await stage.until(() => first.peers.isUp(3))
    const tookMs = stage.monotonicMs() - calledAtMs
    if (stage.isSimulated) assert.ok(tookMs < 20, `${tookMs} ms`)
  })
}

function refusalTests(scene: () => Scene): void {
  it('finds a replacement at its registered address, and detects its death there', async () => {
    const { stage } = scene()
    const first = scene().node(1)
    const port = stage.isSimulated ? scene().node(3).address.port + 1 : 0
    await scene().node(3).end()
    const again = await scene().replace(2, { id: 3, life: 2, port })
    first.registered.set('3.2', again.address)
    again.peers.setNodes(new Map([[1, first.address]]))
    await stage.until(() => first.peers.runningAs(3) === '3.2')
    assert.deepEqual(first.peers.states().at(-1)?.address, again.address)
    await again.end()
    await stage.until(() => first.peers.isDead(3))
  })

  it('rejects a node of another cluster, and both sides log why', async () => {
    const { stage } = scene()
    const first = scene().node(1)
    first.clusterId = 'cluster-a'
    const stranger = await scene().add(new StageNode(stage, 4, { clusterId: 'cluster-b' }))
    const addresses = new Map([
      [1, first.address],
      [4, stranger.address],
    ])
    stranger.peers.setNodes(addresses)
    first.peers.setNodes(addresses)
    const pattern = /peer\.rejected .*cluster-[ab], .*node [14] .*cluster-[ab]/
    await stage.until(() => first.logged(pattern) && stranger.logged(pattern))
    assert.deepEqual([first.peers.isUp(4), stranger.peers.isUp(1)], [false, false])
    assert.deepEqual([first.dead, stranger.dead], [[], []])
  })

  it('connects nodes that have no cluster ID yet', async () => {
    const { stage } = scene()
    const first = scene().node(1)
    first.clusterId = 'cluster-a'
    const fresh = await scene().add(new StageNode(stage, 4))
    fresh.peers.setNodes(new Map([[1, first.address]]))
    await stage.until(() => fresh.peers.isUp(1))
    assert.equal(fresh.peers.states()[0]?.remote?.clusterId, 'cluster-a')
  })

  it('rejects a different voter list before the cluster exists, on both sides', async () => {
    const { stage } = scene()
    const first = scene().node(1)
    first.voterIds.push(1, 2, 3)
    const other = new StageNode(stage, 4)
    other.voterIds.push(4, 1, 2)
    await scene().add(other)
    other.peers.setNodes(new Map([[1, first.address]]))
    await stage.until(() => other.peers.lastRejection !== undefined)
    const pattern = /node [14] lists the voters .*controller.quorum.voters/
    assert.match(other.peers.lastRejection!, pattern)
    assert.ok(other.logged(pattern))
    assert.ok(first.logged(pattern))
    // Once the cluster exists, the voter set in its metadata applies.
    first.clusterId = 'cluster-a'
    await stage.until(() => other.peers.isUp(1))
    assert.ok(other.logged(/peer\.voters_differ node 1 .* 1, 2, 3, .*node 4 .*1/))
  })

  it('accepts a new voter that lists itself while the others do not', async () => {
    const { stage } = scene()
    const first = scene().node(1)
    first.clusterId = 'cluster-a'
    first.voterIds.push(1, 2, 3)
    const other = new StageNode(stage, 4)
    other.voterIds.push(1, 2, 3, 4)
    await scene().add(other)
    other.peers.setNodes(new Map([[1, first.address]]))
    await stage.until(() => other.peers.isUp(1))
    assert.equal(other.logged(/voters/), false)
  })

  it('rejects a node that has an unexpected ID', async () => {
    const { stage } = scene()
    const [first, second] = scene().nodes
    first!.peers.setNodes(new Map([[7, second!.address]]))
    await stage.until(() => first!.logged(/peer\.rejected .*node 7 .*node 2/))
    assert.ok(second!.logged(/peer\.rejected node 1 .*node 7 .*node 2/))
    assert.equal(first!.peers.isUp(7), false)
    // The warning is repeated only after a while.
    const lines = first!.place.lines.filter(({ fields }) => fields['event'] === 'peer.rejected')
    assert.equal(lines.length, 1)
  })
}

/** Tests that wait for notifications to repeat or for timeouts to expire. */
function patienceTests(scene: () => Scene): void {
  it('repeats the death notification while connections are refused', async () => {
    const { stage } = scene()
    const { dead, place } = scene().node(1)
    await scene().node(3).end()
    await stage.until(() => dead.length >= 2)
    assert.ok(dead.every(({ nodeId }) => nodeId === 3))
    const lines = place.lines.filter(({ fields }) => fields['event'] === 'peer.process_exited')
    assert.equal(lines.length, 1)
  })

  it('backs off from a node that disconnects immediately', async () => {
    const { stage } = scene()
    const { place, peers } = scene().node(1)
    const rude = { ...scene().node(2).self, nodeId: 4 }
    let calls = 0
    const server = await stage.complete(
      place.rpc.serve(
        { host: stage.host(1), port: 0 },
        {
          onStream(_method, stream) {
            calls++
            return {
              onMessage() {
                stream.send(firstFrame.encode({ hello: helloOf(rude, 1) }))
                place.clock.after(5, () => stream.cancel())
              },
              onDrain() {},
              onClose() {},
            }
          },
          onCall: () => Promise.reject(new Error('not called')),
        },
      ),
    )
    peers.setNodes(new Map([[4, { host: stage.host(1), port: server.port }]]))
    await stage.elapse(900)
    assert.ok(calls > 3 && calls <= 9, `${calls} calls`)
    peers.close()
    await stage.complete(server.close())
  })
}

/** Scenarios in which a machine stops responding. */
function silenceTests(): void {
  it('disconnects from a frozen node within a second without declaring it dead', async () => {
    const stage = simStage(SEED)
    const { world } = stage
    const [first, second] = await startNodes(stage, 3)
    world.host('node-3').freeze()
    const sinceMs = stage.monotonicMs()
    await stage.until(() => first!.downs.includes(3) && second!.downs.includes(3))
    assert.ok(stage.monotonicMs() - sinceMs <= 1000)
    await world.runFor(5000)
    assert.deepEqual([first!.dead, first!.peers.isUp(3)], [[], false])
    world.host('node-3').thaw()
    await stage.until(() => first!.peers.isUp(3) && second!.peers.isUp(3))
    assert.deepEqual([first!.dead, second!.dead], [[], []])
  })

  it('disconnects from a node that lost power, and detects its next process', async () => {
    const stage = simStage(SEED)
    const { world } = stage
    const nodes = await startNodes(stage, 3)
    const first = nodes[0]!
    const { port } = nodes[2]!.address
    world.host('node-3').powerLoss()
    await stage.until(() => first.downs.includes(3))
    await world.runFor(3000)
    assert.deepEqual(first.dead, [])
    const again = new StageNode(stage, 3, { life: 2 })
    await again.serve(port)
    await stage.until(() => first.dead.length > 0)
    assert.deepEqual(first.dead, [{ nodeId: 3, incarnationId: '3.1' }])
    assert.equal(first.peers.isUp(3), true)
  })

  it('probes a silent node when a new process connects with its ID', async () => {
    const stage = simStage(SEED)
    const { world } = stage
    const nodes = await startNodes(stage, 3)
    const first = nodes[0]!
    const { port } = nodes[2]!.address
    world.host('node-3').powerLoss()
    await world.runFor(200)
    assert.equal(first.peers.isUp(3), true)
    const again = new StageNode(stage, 3, { life: 2 })
    await again.serve(port)
    again.peers.setNodes(new Map([[1, first.address]]))
    const sinceMs = stage.monotonicMs()
    await stage.until(() => first.dead.length > 0 && first.peers.isUp(3))
    assert.ok(stage.monotonicMs() - sinceMs < 20)
    assert.deepEqual(first.dead, [{ nodeId: 3, incarnationId: '3.1' }])
  })

  it('keeps reconnecting during a network partition in either direction', async () => {
    const stage = simStage(SEED)
    const { world } = stage
    const [first, , third] = await startNodes(stage, 3)
    world.links.cutOneWay('node-3', 'node-1')
    await stage.until(() => first!.downs.includes(3) && third!.downs.includes(1))
    await world.runFor(10_000)
    assert.deepEqual([first!.peers.isUp(3), third!.peers.isUp(1)], [false, false])
    world.links.healAll()
    const sinceMs = stage.monotonicMs()
    await stage.until(() => first!.peers.isUp(3) && third!.peers.isUp(1))
    assert.ok(stage.monotonicMs() - sinceMs < 2000)
    assert.deepEqual([first!.dead, third!.dead], [[], []])
  })
}

/**
 * Tests with two processes that have the same node ID. They need real sockets, because the
 * simulation runs only one process per node ID.
 */
function twinTests(scene: () => Scene): void {
  it('rejects a second node with the same ID', async () => {
    const { stage } = scene()
    const first = scene().node(1)
    const duplicate = await scene().add(new StageNode(stage, 1, { life: 2 }))
    duplicate.peers.setNodes(new Map([[9, first.address]]))
    await stage.until(() => duplicate.logged(/two nodes have node.id=1/))
    assert.ok(first.logged(/two nodes have node.id=1/))
  })

  it('logs that two running processes have the same node ID', async () => {
    const { stage } = scene()
    const [first, second] = [scene().node(1), scene().node(2)]
    const duplicate = await scene().add(new StageNode(stage, 1, { life: 2 }))
    duplicate.peers.setNodes(new Map([[2, second.address]]))
    await stage.until(() => second.logged(/peer\.duplicate_id .*node 1\b/))
    assert.equal(second.peers.isUp(1), true)
    assert.deepEqual([first.dead, second.dead], [[], []])
    await stage.until(() => duplicate.logged(/peer\.rejected node 1 .*node\.id/))
    assert.equal(duplicate.peers.isUp(2), false)
  })

  it('accepts the second process with an ID once the first has exited', async () => {
    const { stage } = scene()
    const [first, second] = [scene().node(1), scene().node(2)]
    const duplicate = await scene().add(new StageNode(stage, 1, { life: 2 }))
    duplicate.peers.setNodes(new Map([[2, second.address]]))
    await stage.until(() => duplicate.logged(/peer\.rejected node 1 .*node\.id/))
    await first.end()
    await stage.until(() => duplicate.peers.isUp(2))
    assert.equal(duplicate.peers.lastRejection, undefined)
  })
}

/** Tests of mutual TLS, in which each connection authenticates both ends. */
function certificateTests(): void {
  const CLUSTER = 'the-cluster'
  let authority: TestAuthority
  let scene: Scene
  before(() => {
    authority = new TestAuthority()
  })
  after(() => authority.remove())
  afterEach(() => scene.end())

  it('connects nodes that have certificates', async () => {
    scene = new Scene(realStage((id) => authority.certificates(CLUSTER, id)))
    scene.nodes.push(...(await startNodes(scene.stage, 2)))
    assert.equal(scene.node(1).peers.isUp(2), true)
    await scene.node(2).end()
    await scene.stage.until(() => scene.node(1).dead.length > 0)
  })

  it('rejects a node that presents the certificate of another, on both sides', async () => {
    const borrowed = (id: number) => authority.certificates(CLUSTER, id === 2 ? 7 : id)
    scene = new Scene(realStage(borrowed))
    await rejects(/node 2 .*certificate of node 7/)
  })

  it('rejects certificates of another cluster', async () => {
    const foreign = (id: number) => authority.certificates(id === 2 ? 'another' : CLUSTER, id)
    scene = new Scene(realStage(foreign))
    await rejects(/is for cluster \S+, but node \d is in cluster/)
    assert.ok(scene.node(2).logged(/is for cluster/))
  })

  it('rejects certificates that do not match the stored cluster ID', async () => {
    scene = new Scene(realStage((id) => authority.certificates(CLUSTER, id)))
    const clusterId = 'of-the-directory'
    await rejects(/certificate of node 2 .*the-cluster, .*node 1/, clusterId)
  })

  async function rejects(pattern: RegExp, clusterId?: string): Promise<void> {
    const { stage, nodes } = scene
    for (const id of [1, 2]) {
      const options = clusterId === undefined ? {} : { clusterId }
      await scene.add(new StageNode(stage, id, options))
    }
    introduce(nodes)
    await stage.until(() => nodes[0]!.logged(pattern))
    assert.deepEqual([nodes[0]!.peers.isUp(2), nodes[0]!.dead], [false, []])
  }
}

describe('node/peers with certificates', certificateTests)
