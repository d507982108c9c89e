import assert from 'node:assert/strict'
import { METADATA_CHANGE_BYTES_MAX, RAFT_QUEUE_BYTES_MAX } from '../../base/size-limits.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { raftFrame } from '../../proto/codecs.ts'
import { RAFT_EXCHANGE } from '../../proto/methods.ts'
import type { Message } from '../../raft/messages.ts'
import { toProto } from './raft-codec.ts'
import { PeerRaftTransport } from './raft-transport.ts'
import { realStage, type Stage, StageNode, simStage, startNodes } from './testing/stage.ts'

interface Arrived {
  readonly from: number
  readonly message: Message
}

interface Member {
  readonly node: StageNode
  readonly transport: PeerRaftTransport
  readonly arrived: Arrived[]
  readonly clusterIds: string[]
}

function member(node: StageNode): Member {
  const arrived: Arrived[] = []
  const clusterIds: string[] = []
  const { logger } = node.place
  const transport = new PeerRaftTransport({
    logger,
    peers: node.peers,
    clusterId: () => node.clusterId,
    receive: (from, message, clusterId) => {
      arrived.push({ from, message })
      clusterIds.push(clusterId)
    },
  })
  node.service.routeStream(RAFT_EXCHANGE, (remote, stream) => transport.accept(remote, stream))
  return { node, transport, arrived, clusterIds }
}

function send({ transport }: Member, to: number, ...messages: Message[]): void {
  for (const message of messages) transport.send(to, message)
  transport.flush()
}

function read(from: number, to: number, context: number): Message {
  return { type: 'read', from, directoryId: `directory-${from}`, to, term: 1, context }
}

function append(from: number, to: number, sizeBytes: number): Message {
  const data = Buffer.alloc(sizeBytes, from)
  const entries = [{ baseOffset: 0, count: 1, term: 1, kind: 'normal' as const, data }]
  const position = { prevEnd: 0, prevTerm: 0, commit: 0 }
  return { type: 'append', from, directoryId: '', to, term: 1, ...position, entries }
}

for (const [name, start] of [
  ['simulated', () => simStage(SEED)],
  ['gRPC', realStage],
] as const) {
  describe(`node/peers/raft-transport ${name}`, () => {
    let stage: Stage
    let members: Member[] = []
    beforeEach(async () => {
      stage = start()
      members = (await startNodes(stage, 2)).map(member)
    })
    afterEach(async () => {
      for (const { transport, node } of members) {
        transport.close()
        node.peers.close()
      }
      for (const { node } of members) await node.end()
    })
    transportTests(
      () => stage,
      () => members,
    )
  })
}

function transportTests(stage: () => Stage, members: () => Member[]): void {
  it('drops a frame that a later one has overtaken', async () => {
    const [one, two] = members()
    const stream = one!.node.peers
      .peer(2)
      .stream(RAFT_EXCHANGE, { onMessage() {}, onDrain() {}, onClose() {} })
    for (const sequence of [2, 1, 3]) {
      stream.send(raftFrame.encode({ sequence, messages: [toProto(read(1, 2, sequence))] }))
    }
    await stage().until(() => two!.arrived.length >= 2)
    assert.deepEqual(
      two!.arrived.map(({ message }) => message),
      [read(1, 2, 2), read(1, 2, 3)],
    )
  })

  it('carries messages in order, both ways', async () => {
    const [one, two] = members()
    for (let i = 0; i < 100; i++) {
      send(one!, 2, read(1, 2, i))
      send(two!, 1, read(2, 1, i))
    }
    await stage().until(() => one!.arrived.length === 100 && two!.arrived.length === 100)
    send(one!, 2, read(1, 2, 100))
    await stage().until(() => two!.arrived.length === 101)
    two!.arrived.forEach(({ from, message }, i) => {
      assert.deepEqual([from, message], [1, read(1, 2, i)])
    })
    assert.equal(one!.transport.droppedCount, 0)
  })

  it('sends the current cluster ID with each message', async () => {
    const [one, two] = members()
    send(one!, 2, read(1, 2, 0))
    await stage().until(() => two!.arrived.length === 1)
    one!.node.clusterId = 'founded-meanwhile'
    send(one!, 2, read(1, 2, 1))
    await stage().until(() => two!.arrived.length === 2)
    assert.deepEqual(two!.clusterIds, ['', 'founded-meanwhile'])
  })

  it('responds to an unknown node on its inbound stream', async () => {
    const [one] = members()
    const learner = member(new StageNode(stage(), 3))
    members().push(learner)
    await learner.node.serve()
    learner.node.peers.setNodes(new Map([[1, one!.node.address]]))
    send(learner, 1, { ...read(3, 1, 0), type: 'follow', nodeId: 3 } as Message)
    await stage().until(() => one!.arrived.length === 1)
    send(one!, 3, append(1, 3, 1000))
    await stage().until(() => learner.arrived.length === 1)
    assert.equal(learner.arrived[0]!.message.type, 'append')
  })

  it('knows when a new process of a node that died has taken the lead', async () => {
    const [one, two] = members()
    assert.equal(one!.transport.hasNewerLeaderProcess(2, '2.1'), false)
    send(two!, 1, append(2, 1, 10))
    await stage().until(() => one!.arrived.length === 1)
    const asked = (incarnationId?: string) => one!.transport.hasNewerLeaderProcess(2, incarnationId)
    assert.deepEqual([asked('2.0'), asked('2.1'), asked()], [true, false, false])
    assert.equal(one!.transport.hasNewerLeaderProcess(3, '3.0'), false)
  })

  it('bounds the queue for a slow receiver and resumes when it drains', async () => {
    const [one, two] = members()
    const count = RAFT_QUEUE_BYTES_MAX / (1024 * 1024) + 22
    const large = Array.from({ length: count }, () => append(1, 2, 1024 * 1024))
    send(one!, 2, ...large)
    const { droppedCount } = one!.transport
    assert.ok(droppedCount > 20 && droppedCount < 25, `${droppedCount}`)
    await stage().until(() => two!.arrived.length === count - droppedCount)
    send(one!, 2, read(1, 2, 9))
    await stage().until(() => two!.arrived.at(-1)?.message.type === 'read')
  })

  it('carries the largest entry that Raft accepts, between other messages', async () => {
    const [one, two] = members()
    send(one!, 2, append(1, 2, 1024 * 1024), append(1, 2, METADATA_CHANGE_BYTES_MAX), read(1, 2, 9))
    assert.equal(one!.transport.droppedCount, 0)
    await stage().until(() => two!.arrived.length === 3)
  })

  it('drops messages for a node that is down', async () => {
    const [one, two] = members()
    send(one!, 2, read(1, 2, 0))
    await stage().until(() => two!.arrived.length === 1)
    await two!.node.end()
    await stage().until(() => one!.node.peers.isDead(2))
    send(one!, 2, read(1, 2, 1))
    send(one!, 77, read(1, 77, 1))
    await stage().until(() => one!.transport.droppedCount === 2)
  })

  it('rejects a message that claims to be from another node', async () => {
    const [one, two] = members()
    let closes = 0
    const stream = one!.node.peers.peer(2).stream(RAFT_EXCHANGE, {
      onMessage() {},
      onDrain() {},
      onClose: () => closes++,
    })
    const { from: _from, directoryId, to, term } = read(1, 2, 0)
    const forged = { from: 9, directoryId, to, term, read: { context: 0 } }
    stream.send(raftFrame.encode({ messages: [forged] }))
    await stage().until(() => closes === 1)
    assert.ok(two!.node.logged(/raft\.message_malformed .*node 9/))
    assert.deepEqual(two!.arrived, [])
  })
}
