import assert from 'node:assert/strict'
import { connect, createServer, type Socket } from 'node:net'
import type { Clock } from '../base/clock.ts'
import { realClock } from '../base/real/clock.ts'
import type { Sockets } from '../base/real/sockets.ts'
import { NetworkThreads } from '../base/real/threads/network-threads.ts'
import type { RpcError, RpcPeer, RpcService } from '../base/rpc.ts'
import { SimLogger } from '../base/sim/logger.ts'
import { SimRandom } from '../base/sim/random.ts'
import { realDriver } from '../base/testing/driver.ts'
import { describeSockets } from '../base/testing/network-threads.ts'
import { rpcSuite } from '../base/testing/rpc-suite.ts'
import { seeds } from '../base/testing/test-run.ts'
import { until } from '../base/testing/until.ts'
import { RETRY_AFTER_MS } from './bulk-sockets.ts'
import { FrameReader } from './frame-reader.ts'
import { CONNECTION_LIMITS } from './listener.ts'
import { GrpcRpc, type GrpcRpcOptions } from './rpc.ts'
import { TestAuthority } from './testing/certificates.ts'
import { SUITE_METHODS } from './testing/suite-methods.ts'

const host = '127.0.0.1'
const methods = SUITE_METHODS.map((method) => ({ ...method, isBulk: method.isStream }))
/** The place of the sockets in the test that is running. */
let place: () => Sockets
const newRpc = (options: Partial<GrpcRpcOptions> = {}) =>
  new GrpcRpc({ clock: realClock, methods, sockets: place(), ...options })

function certificatesOf(nodeId: number) {
  const authority = new TestAuthority()
  try {
    return authority.certificates('cluster', nodeId)
  } finally {
    authority.remove()
  }
}

let certificates: ReturnType<typeof certificatesOf> | undefined
const secureRpc = (takesPlain = false) => {
  certificates ??= certificatesOf(1)
  return newRpc({ certificates, takesPlain })
}

const echo: RpcService = {
  onStream: (_method, stream) => ({
    onMessage: (message) => void stream.send(Buffer.from(`${stream.identity?.nodeId} ${message}`)),
    onDrain() {},
    onClose() {},
  }),
  onCall: async (_method, request) => request,
}

/** Resolves with the first response on a new stream, or with the code of its error. */
function ask(peer: RpcPeer, message = Buffer.from('x')): Promise<string> {
  return new Promise((resolve) => {
    const onClose = (error?: RpcError) => resolve(String(error?.code))
    const onMessage = (response: Buffer) => resolve(String(response))
    peer.stream('test/stream', { onMessage, onDrain() {}, onClose }).send(message)
  })
}

const frameOf = (type: number, payload: string) => {
  const header = Buffer.from([0, 0, 0, 5 + payload.length, type, 0, 0, 0, 1])
  return Buffer.concat([header, Buffer.from(payload)])
}

/** A proxy that records the first byte of each connection, and may drop or silence it. */
async function startProxy(target: number, admits = (_first: string) => true) {
  const sockets: Socket[] = []
  const firsts: string[] = []
  const server = createServer((socket) => {
    sockets.push(socket.on('error', () => {}))
    socket.once('data', (bytes) => {
      firsts.push(bytes.toString('latin1', 0, 1))
      if (!admits(firsts.at(-1)!)) return void socket.destroy()
      const upstream = connect(target, host).on('error', () => {})
      sockets.push(upstream)
      upstream.write(bytes)
      socket.pipe(upstream).pipe(socket)
    })
  })
  await new Promise<void>((resolve) => server.listen(0, host, resolve))
  return {
    port: (server.address() as { port: number }).port,
    firsts,
    silence: () => sockets.map((socket) => socket.unpipe()),
    close() {
      for (const socket of sockets) socket.destroy()
      return new Promise((resolve) => server.close(resolve))
    },
  }
}

async function withLink(
  [client, server]: [GrpcRpc, GrpcRpc],
  run: (peer: RpcPeer, proxy: Awaited<ReturnType<typeof startProxy>>) => Promise<void>,
  admits?: (first: string) => boolean,
) {
  const serving = await server.serve({ host, port: 0 }, echo)
  const proxy = await startProxy(serving.port, admits)
  const peer = client.peer({ host, port: proxy.port })
  try {
    await run(peer, proxy)
  } finally {
    peer.close()
    await proxy.close()
    await serving.close()
  }
}

describeSockets('proto/bulk-sockets', (sockets) => {
  before(() => {
    place = sockets
  })
  rpcSuite('sockets', () => ({ rpc: newRpc(), host, ...realDriver }))
  rpcSuite('sockets with certificates', () => ({ rpc: secureRpc(), host, ...realDriver }))

  it('moves both ends of a socket to the threads, if there are any', async () => {
    const threads = sockets()
    const count = () =>
      threads instanceof NetworkThreads &&
      threads.loads().reduce((sum, one) => sum + one.socketCount, 0)
    for (const rpc of [newRpc, secureRpc]) {
      await until('the sockets are closed', () => !count())
      await withLink([rpc(), rpc()], async (peer) => {
        assert.match(await ask(peer), / x$/)
        // This fails if Node no longer transfers a socket whose preface has been read.
        if (threads instanceof NetworkThreads) assert.equal(count(), 2)
      })
    }
  })

  it('limits the sockets that have sent a preface and nothing else', async () => {
    certificates ??= certificatesOf(1)
    const limits = { ...CONNECTION_LIMITS, pendingMax: 2 }
    const serving = await newRpc({ certificates, takesPlain: true, limits }).serve(
      { host, port: 0 },
      echo,
    )
    const idle: Socket[] = []
    for (const preface of ['ODRADEK/1 T', 'ODRADEK/1 P', 'ODRADEK/1 P', 'ODRADEK/1 P']) {
      const socket = connect(serving.port, host).on('error', () => {})
      idle.push(socket.resume())
      socket.write(preface)
      if (preface.endsWith('P')) await until('it is served', () => socket.bytesRead > 0)
    }
    await until('the oldest are closed', () => idle[0]!.closed && idle[1]!.closed)
    assert.ok(!idle[2]!.closed && !idle[3]!.closed)
    await serving.close()
    await until('all are closed', () => idle.every(({ closed }) => closed))
  })

  it('keeps the first frame that arrives together with the preface', async () => {
    const serving = await newRpc().serve({ host, port: 0 }, echo)
    const socket = connect(serving.port, host).setEncoding('latin1')
    let received = ''
    socket.on('data', (text) => {
      received += text
    })
    socket.write(
      Buffer.concat([Buffer.from('ODRADEK/1 P'), frameOf(2, 'test/stream'), frameOf(3, 'x')]),
    )
    await until('it is answered', () => received.includes('undefined x'))
    socket.destroy()
    await serving.close()
  })

  it('carries all bulk streams on one socket, with the identity in the certificate', () =>
    withLink([secureRpc(), secureRpc()], async (peer, { firsts }) => {
      assert.deepEqual(await Promise.all([ask(peer), ask(peer)]), ['1 x', '1 x'])
      assert.deepEqual(firsts, ['O'])
    }))

  it('uses gRPC after a peer has dropped the socket', () =>
    withLink(
      [newRpc(), newRpc()],
      async (peer, { firsts }) => {
        assert.deepEqual([await ask(peer), await ask(peer)], ['unavailable', 'undefined x'])
        assert.deepEqual(firsts, ['O', 'P'])
      },
      (first) => first !== 'O',
    ))

  it('logs the fallback to gRPC, and returns to the socket once the peer takes it', () => {
    const logger = new SimLogger()
    const clock: Clock = {
      ...realClock,
      after: (waitMs, run) => realClock.after(waitMs === RETRY_AFTER_MS ? 10 : waitMs, run),
    }
    let isAdmitted = false
    return withLink(
      [newRpc({ clock, logger }), newRpc()],
      async (peer, { firsts }) => {
        const events = () => logger.lines.map(({ fields }) => fields['event'])
        assert.equal(await ask(peer), 'unavailable')
        const seen = new Set<string>()
        const onMessage = () => void seen.add('message')
        const onClose = () => void seen.add('close')
        peer.stream('test/stream', { onMessage, onDrain() {}, onClose }).send(Buffer.from('x'))
        await until('it has tried again', () => seen.has('message') && firsts.length > 4)
        assert.ok(!seen.has('close'), 'a failed attempt disturbs no stream')
        assert.deepEqual(events(), ['peer.socket_failed'])
        isAdmitted = true
        await until('the stream on gRPC is closed', () => seen.has('close'))
        const count = firsts.length
        assert.equal(await ask(peer), 'undefined x')
        assert.equal(firsts.length, count)
        assert.deepEqual(events(), ['peer.socket_failed', 'peer.socket_restored'])
      },
      (first) => isAdmitted || first !== 'O',
    )
  })

  it('accepts no plaintext on a node that requires TLS', () =>
    withLink([newRpc(), secureRpc()], async (peer) => {
      for (let i = 0; i < 2; i++) assert.match(await ask(peer), /^(unavailable|denied)$/)
    }))

  it('reaches a node without certificates while TLS is being enabled', () =>
    withLink([secureRpc(true), newRpc()], async (peer) => {
      assert.deepEqual([await ask(peer), await ask(peer)], ['unavailable', 'undefined x'])
    }))

  it('closes a connection that has gone silent', () =>
    withLink([newRpc(), newRpc()], async (peer, proxy) => {
      assert.equal(await ask(peer), 'undefined x')
      proxy.silence()
      assert.equal(await ask(peer), 'unavailable')
    }))

  it('closes a connection that sends a message above the limit, and stays usable', () =>
    withLink([newRpc(), newRpc({ messageBytesMax: 1000 })], async (peer, { firsts }) => {
      assert.equal(await ask(peer, Buffer.alloc(1001)), 'unavailable')
      assert.equal(await ask(peer), 'undefined x')
      assert.deepEqual(firsts, ['O', 'O'])
    }))

  it('closes a connection whose peer keeps sending and never reads', async () => {
    const closed = Promise.withResolvers<RpcError | undefined>()
    const serving = await newRpc().serve(
      { host, port: 0 },
      { ...echo, onStream: (...args) => ({ ...echo.onStream(...args), onClose: closed.resolve }) },
    )
    const socket = connect(serving.port, host).on('error', () => {})
    socket.pause().write(Buffer.concat([Buffer.from('ODRADEK/1 P'), frameOf(2, 'test/stream')]))
    const messages = Buffer.concat(Array(1000).fill(frameOf(3, 'x'.repeat(240))))
    for (let sentBytes = 0; sentBytes < 100e6; sentBytes += messages.length) socket.write(messages)
    const error = await closed.promise
    socket.destroy()
    await serving.close()
    assert.match(String(error), /the peer does not read/)
  })
})

describe('proto/frame-reader', () => {
  it('finds the same frames however the bytes are split', () => {
    for (const seed of seeds(20)) {
      const random = new SimRandom(seed)
      const frames = Array.from({ length: 30 }, (_, i) => {
        return Buffer.alloc(random.below(random.pick([5, 100, 70_000, 600_000])), i)
      })
      const lengthOf = ({ length }: Buffer) =>
        Buffer.from(length.toString(16).padStart(8, '0'), 'hex')
      const all = Buffer.concat(frames.flatMap((frame) => [lengthOf(frame), frame]))
      const reader = new FrameReader(600_000, (buffer, start, end) => {
        assert.ok(buffer.subarray(start, end).equals(frames.shift()!), `seed ${seed}`)
      })
      for (let at = 0; at < all.length;) {
        const piece = all.subarray(at, at + 1 + random.below(random.pick([3, 1000, 300_000])))
        const isDirect = random.chance(0.5)
        const memory = isDirect ? reader.space() : piece
        const count = piece.copy(memory)
        assert.ok(reader.add(memory, 0, count))
        at += count
      }
      assert.equal(frames.length, 0)
    }
  })
})
