import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import type { Clock } from '../base/clock.ts'
import { realClock } from '../base/real/clock.ts'
import type { RpcPeer, RpcServer } from '../base/rpc.ts'
import { SimLogger } from '../base/sim/logger.ts'
import { realDriver } from '../base/testing/driver.ts'
import { until } from '../base/testing/until.ts'
import { CONNECTION_LIMITS, type ConnectionLimits } from './listener.ts'
import { CLUSTER_STATUS } from './methods.ts'
import { GrpcRpc } from './rpc.ts'

const host = '127.0.0.1'

/** The timeouts of pending connections, which expire only when a test calls them. */
const timeouts = new Set<() => void>()
const clock: Clock = {
  ...realClock,
  after(delayMs, run) {
    if (delayMs !== CONNECTION_LIMITS.pendingTimeoutMs) return realClock.after(delayMs, run)
    timeouts.add(run)
    return { cancel: () => void timeouts.delete(run) }
  },
}

describe('proto/listener', () => {
  let rpc: GrpcRpc
  let server: RpcServer
  let logger: SimLogger
  let sockets: Socket[]
  let peers: RpcPeer[]

  async function start(limits: Partial<ConnectionLimits>): Promise<void> {
    timeouts.clear()
    logger = new SimLogger()
    sockets = []
    peers = []
    rpc = new GrpcRpc({ clock, logger, limits: { ...CONNECTION_LIMITS, ...limits } })
    server = await rpc.serve(
      { host, port: 0 },
      {
        onStream: () => assert.fail('no stream is opened'),
        onCall: async (_method, _request, remote) => Buffer.from(remote),
      },
    )
  }

  afterEach(async () => {
    for (const socket of sockets) socket.destroy()
    for (const peer of peers) peer.close()
    await server.close()
  })

  async function idleConnection(): Promise<Socket> {
    const socket = connect({ host, port: server.port }).resume()
    socket.on('error', () => {})
    sockets.push(socket)
    await once(socket, 'connect')
    return socket
  }

  /** Returns a function that makes a call and resolves with the client's address and port. */
  function node(): () => Promise<string> {
    const peer = rpc.peer({ host, port: server.port })
    peers.push(peer)
    return () => peer.call(CLUSTER_STATUS, Buffer.alloc(0), 120_000).then(String)
  }

  it('closes the oldest pending connections, so that nodes still get in', async () => {
    await start({ pendingMax: 3 })
    const call = node()
    const connection = await call()
    for (let count = 0; count < 10; count++) await idleConnection()
    await realDriver.until(() => sockets.slice(0, 7).every(({ closed }) => closed))
    assert.ok(sockets.slice(7).every(({ closed }) => !closed))
    assert.equal(await call(), connection)
    await node()()
    const events = logger.lines.map(({ fields }) => fields['event'])
    assert.deepEqual(events, ['peer.connection_limit_reached'])
  })

  it('closes a connection that makes no RPC in time', async () => {
    await start({})
    const call = node()
    const connection = await call()
    const idle = await idleConnection()
    await until('the idle connection is closed', () => {
      for (const expire of [...timeouts]) expire()
      return idle.closed
    })
    assert.equal(await call(), connection)
  })

  it('rejects connections beyond the total limit until one closes', async () => {
    await start({ connectionsMax: 2 })
    await node()()
    await node()()
    await assert.rejects(node()(), { code: 'unavailable' })
    peers[0]!.close()
    const connects = () => node()().then(Boolean, () => false)
    await until('a connection is accepted', connects)
  })
})
