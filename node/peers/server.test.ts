import assert from 'node:assert/strict'
import { denialOf, RpcError, type RpcStream } from '../../base/rpc.ts'
import { SimWorld } from '../../base/sim/world.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { firstFrame, statusRequest, statusResponse } from '../../proto/codecs.ts'
import { CLUSTER_PULSE, CLUSTER_SESSION, CLUSTER_STATUS } from '../../proto/methods.ts'
import { callRoute } from './call-route.ts'
import { helloOf, type SelfIdentity } from './hello.ts'
import { PeerServer } from './server.ts'

const identityOf = (nodeId: number): SelfIdentity => ({
  nodeId,
  directoryId: `directory-${nodeId}`,
  incarnationId: `${nodeId}.1`,
  clusterId: () => undefined,
})

/** A fake stream from a calling node, which records what the server sends to it. */
class Caller implements RpcStream {
  readonly remote = 'elsewhere:1'
  readonly sent: Buffer[] = []
  isEnded = false
  isCancelled = false

  send(message: Uint8Array): boolean {
    this.sent.push(Buffer.from(message))
    return true
  }

  end(): void {
    this.isEnded = true
  }

  cancel(): void {
    this.isCancelled = true
  }
}

describe('node/peers/server', () => {
  let world: SimWorld
  let server: PeerServer
  beforeEach(() => {
    world = new SimWorld(SEED)
    const { clock, logger } = world.host('node-1').world
    server = new PeerServer({
      clock,
      logger,
      self: identityOf(1),
      heardFrom() {},
      streamsMax: 2,
    })
  })
  const lines = () => world.host('node-1').logLines.map(({ fields }) => String(fields['reason']))
  const hello = firstFrame.encode({ hello: helloOf(identityOf(2), 1) })

  it('limits the number of open streams', () => {
    const first = server.onStream(CLUSTER_PULSE, new Caller())
    server.onStream(CLUSTER_PULSE, new Caller())
    const third = () => server.onStream(CLUSTER_PULSE, new Caller())
    assert.throws(third, (error) => error instanceof RpcError && error.code === 'denied')
    first.onClose(undefined)
    third()
  })

  it('cancels a stream that sends no handshake', async () => {
    const silent = new Caller()
    server.onStream(CLUSTER_PULSE, silent)
    const polite = new Caller()
    server.onStream(CLUSTER_PULSE, polite).onMessage(hello)
    await world.runFor(5000)
    assert.deepEqual([silent.isCancelled, polite.isCancelled], [true, false])
    assert.equal(firstFrame.decode(polite.sent[0]!).hello?.nodeId, 1)
  })

  it('rejects a stream that begins with other data, and both sides learn why', () => {
    const caller = new Caller()
    const handler = server.onStream(CLUSTER_PULSE, caller)
    handler.onMessage(Buffer.from('GET / HTTP/1.1'))
    handler.onMessage(hello) // too late
    assert.equal(caller.isEnded, true)
    assert.equal(caller.sent.length, 1)
    const expected = 'the stream did not begin with a handshake'
    assert.equal(firstFrame.decode(caller.sent[0]!).hello?.refusal, expected)
    assert.deepEqual(lines(), [expected])
  })

  it('rejects incompatible versions with a message that names them', () => {
    const later = { ...helloOf(identityOf(2), 1), protocolMin: 7, protocolMax: 9 }
    const older = { ...helloOf(identityOf(3), 1), metadataVersionMin: 1, metadataVersionMax: 2 }
    for (const [other, expected] of [
      [later, /versions 7 to 9.* 2 to 2/],
      [{ ...helloOf(identityOf(4), 1), softwareVersion: '0.7.0' }, /node 4 runs 0.7.0, .*to 0.8.0/],
      [older, /node 3 .*metadata.version 1 to 2, .*node 1/],
    ] as const) {
      const caller = new Caller()
      const handler = server.onStream(CLUSTER_PULSE, caller)
      handler.onMessage(firstFrame.encode({ hello: other }))
      assert.match(firstFrame.decode(caller.sent[0]!).hello?.refusal ?? '', expected)
      assert.match(lines().at(-1) ?? '', expected)
      handler.onClose(undefined)
    }
  })

  it('sends the cause of a rejection', () => {
    for (const [nodeId, toNodeId, expected] of [
      [3, 1, 'tls'],
      [2, 9, 'rejected'],
    ] as const) {
      const caller = Object.assign(new Caller(), { identity: { nodeId, clusterId: 'c' } })
      const frame = firstFrame.encode({ hello: helloOf(identityOf(2), toNodeId) })
      server.onStream(CLUSTER_PULSE, caller).onMessage(frame)
      const { refusalCause } = firstFrame.decode(caller.sent[0]!).hello!
      for (const reworded of ['no', 'no certificate']) {
        assert.equal(denialOf(reworded, refusalCause).linkCause, expected)
      }
    }
  })

  it('reports a rejection by the handler', () => {
    server.routeStream(CLUSTER_SESSION, () => {
      throw new RpcError('denied', 'not now')
    })
    const caller = new Caller()
    server.onStream(CLUSTER_SESSION, caller).onMessage(hello)
    assert.equal(caller.isCancelled, true)
    assert.deepEqual(lines(), ['not now'])
  })

  it('serves a call only to the node that the certificate names', async () => {
    server.routeCall(
      CLUSTER_STATUS,
      callRoute(identityOf(1), [statusRequest, statusResponse], () => ({ leaderId: 7 })),
    )
    const call = (request: Buffer, nodeId: number) =>
      server.onCall(CLUSTER_STATUS, request, 'elsewhere:1', { nodeId, clusterId: 'c' })
    const request = statusRequest.encode({ hello: helloOf(identityOf(2), 1), wantsNodes: true })
    const { hello, leaderId } = statusResponse.decode(Buffer.from(await call(request, 2)))
    assert.deepEqual([hello?.nodeId, hello?.toNodeId, leaderId], [1, 2, 7])
    await assert.rejects(call(request, 3), { code: 'denied' })
    await assert.rejects(call(statusRequest.encode({ wantsNodes: true }), 2), { code: 'denied' })
  })

  it('rejects unknown methods', async () => {
    const open = () => server.onStream('raft/unknown', new Caller())
    assert.throws(open, (error) => error instanceof RpcError && error.code === 'unsupported')
    await assert.rejects(server.onCall(CLUSTER_STATUS, hello, 'elsewhere:1'), {
      code: 'unsupported',
    })
  })
})
