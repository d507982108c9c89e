import assert from 'node:assert/strict'
import { connect } from 'node:http2'
import { UserError } from '../base/errors.ts'
import type { Connection } from '../base/network.ts'
import { realClock } from '../base/real/clock.ts'
import { RealNetwork } from '../base/real/network.ts'
import { RpcError, type RpcService, type RpcStreamHandler } from '../base/rpc.ts'
import { RPC_WINDOW_BYTES } from '../base/size-limits.ts'
import { realDriver } from '../base/testing/driver.ts'
import { skipWithoutIpv6 } from '../base/testing/ipv6.ts'
import { rpcSuite } from '../base/testing/rpc-suite.ts'
import { GrpcRpc } from './rpc.ts'
import { SUITE_METHODS } from './testing/suite-methods.ts'

const host = '127.0.0.1'

const newRpc = (messageBytesMax?: number) =>
  new GrpcRpc({
    clock: realClock,
    methods: SUITE_METHODS,
    ...(messageBytesMax === undefined ? {} : { messageBytesMax }),
  })

rpcSuite('gRPC', () => ({ rpc: newRpc(), host, ...realDriver }))

const ignore: RpcStreamHandler = { onMessage() {}, onDrain() {}, onClose() {} }
const echo: RpcService = { onStream: () => ignore, onCall: async (_method, request) => request }

describe('proto/rpc', () => {
  it('detects an unresponsive peer long before the gRPC default', async () => {
    const rpc = newRpc()
    const server = await rpc.serve({ host, port: 0 }, echo)
    const proxy = await silentProxy(server.port)
    const peer = rpc.peer({ host, port: proxy.port })
    assert.equal((await peer.call('test/echo', Buffer.from('x'), 5000)).toString(), 'x')
    let error: RpcError | undefined
    peer.stream('test/stream', {
      ...ignore,
      onClose(reason) {
        error = reason
      },
    })
    proxy.silence()
    const silentSinceMs = realClock.monotonicMs()
    await realDriver.until(() => error !== undefined)
    const tookMs = realClock.monotonicMs() - silentSinceMs
    assert.equal(error?.code, 'unavailable')
    // The keepalive takes 0.8 s and gRPC's default is 20 s. The margin is for busy machines.
    assert.ok(tookMs < 15_000, `${tookMs} ms`)
    peer.close()
    await proxy.close()
    await server.close()
  })

  it('lets a distant caller send megabytes within one round trip', async () => {
    const server = await newRpc().serve({ host, port: 0 }, echo)
    const session = connect(`http://${host}:${server.port}`)
    await new Promise((resolve) => session.once('remoteSettings', resolve))
    await new Promise((resolve) => session.ping(resolve))
    const windows = [session.remoteSettings.initialWindowSize, session.state.remoteWindowSize]
    await new Promise<void>((resolve) => session.close(resolve))
    await server.close()
    assert.deepEqual(windows, [RPC_WINDOW_BYTES, RPC_WINDOW_BYTES])
  })

  it('listens on IPv4 and IPv6 by default', async function () {
    await skipWithoutIpv6(this)
    const rpc = newRpc()
    const server = await rpc.serve({ host: '', port: 0 }, echo)
    for (const one of ['127.0.0.1', '::1']) {
      const peer = rpc.peer({ host: one, port: server.port })
      assert.equal((await peer.call('test/echo', Buffer.from(one), 5000)).toString(), one)
      peer.close()
    }
    await server.close()
  })

  it('can replicate the largest batch that a leader accepts', async () => {
    const rpc = newRpc(100_000)
    const onStream: RpcService['onStream'] = (_method, stream) => {
      return { ...ignore, onMessage: () => stream.send(Buffer.alloc(300_000)) }
    }
    const server = await rpc.serve({ host, port: 0 }, { ...echo, onStream })
    const peer = rpc.peer({ host, port: server.port })
    const heard = await new Promise((resolve) => {
      const onMessage = (message: Buffer) => resolve(message.length)
      const stream = peer.stream('test/stream', { ...ignore, onMessage, onClose: resolve })
      stream.send(Buffer.from('fetch'))
    })
    assert.equal(heard, 300_000)
    peer.close()
    await server.close()
  })

  it('closes connections to a stalled process', async () => {
    let [spoken, closed] = [0, 0]
    const mute = () => {
      let isFirst = true
      const onBytes = () => {
        if (isFirst) spoken++
        isFirst = false
      }
      return { onBytes, onDrain() {}, onClose: () => closed++ }
    }
    const frozen = await new RealNetwork().listen({ host, port: 0 }, mute)
    for (let i = 1; i <= 3; i++) {
      const peer = newRpc().peer({ host, port: frozen.port })
      peer.stream('test/stream', ignore)
      await realDriver.until(() => spoken === i)
      peer.close()
    }
    await realDriver.until(() => closed === 3)
    await frozen.close()
  })

  it('rejects oversized messages, and keeps working', async () => {
    const rpc = newRpc(100_000)
    const server = await rpc.serve({ host, port: 0 }, echo)
    const peer = rpc.peer({ host, port: server.port })
    await assert.rejects(
      peer.call('test/echo', Buffer.alloc(100_001), 5000),
      (error: unknown) => error instanceof RpcError && error.code === 'too-large',
    )
    assert.equal((await peer.call('test/echo', Buffer.alloc(90_000), 5000)).length, 90_000)
    peer.close()
    await server.close()
  })

  it('reports the host name that cannot be resolved', async () => {
    const peer = newRpc().peer({ host: 'x'.repeat(300), port: 1 }) // exceeds the DNS name limit
    await assert.rejects(peer.call('test/echo', Buffer.from('x'), 5000), {
      code: 'unavailable',
      linkCause: 'dns',
      message: /cannot resolve x+ \(/,
    })
    peer.close()
  })

  it('reports a port that is in use with a one-line error', async () => {
    const rpc = newRpc()
    const server = await rpc.serve({ host, port: 0 }, echo)
    const { port } = server
    await assert.rejects(rpc.serve({ host, port }, echo), (error: unknown) => {
      assert.ok(error instanceof UserError)
      assert.match(
        error.message,
        new RegExp(`^cannot listen on ${host}:${port} because the port is in use`),
      )
      return true
    })
    await server.close()
    await server.close()
  })
})

/** A proxy to `port` that can be switched to discarding all traffic. */
async function silentProxy(port: number) {
  const network = new RealNetwork()
  const open = new Set<Connection>()
  let isSilent = false
  const forward = (connection: Connection, to: () => Connection | undefined) => {
    open.add(connection)
    return {
      onBytes(slab: Buffer, start: number, end: number) {
        if (!isSilent) to()?.write([Buffer.from(slab.subarray(start, end))])
      },
      onDrain() {},
      onClose() {
        open.delete(connection)
      },
    }
  }
  const listener = await network.listen({ host, port: 0 }, (client) => {
    let server: Connection | undefined
    client.pause()
    void network
      .connect({ host, port, timeoutMs: 1000 }, (connection) => forward(connection, () => client))
      .then((connection) => {
        server = connection
        client.resume()
      })
    return forward(client, () => server)
  })
  return {
    port: listener.port,
    silence() {
      isSilent = true
    },
    async close() {
      for (const connection of open) connection.destroy()
      await listener.close()
    },
  }
}
