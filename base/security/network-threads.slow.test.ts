/** The tests of `base/real/threads`, which need certificates. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import net from 'node:net'
import { promisify } from 'node:util'
import type { Connection, ConnectionHandler, Network } from '../network.ts'
import { connectionOf } from '../real/connection.ts'
import { RealNetwork } from '../real/network.ts'
import { tlsSide } from '../real/sockets.ts'
import { type NetworkThreads, threadCountOf } from '../real/threads/network-threads.ts'
import { TlsListeners } from '../real/tls.ts'
import { SimRandom } from '../sim/random.ts'
import { realDriver } from '../testing/driver.ts'
import { networkSuite } from '../testing/network-suite.ts'
import { startThreads } from '../testing/network-threads.ts'
import { skip } from '../testing/skip.ts'
import { SEED } from '../testing/test-run.ts'
import { until } from '../testing/until.ts'
import { makeAuthority, makeCertificate } from './certificate-maker.ts'

const host = '127.0.0.1'
const DEAF: ConnectionHandler = { onBytes() {}, onDrain() {}, onClose() {} }
const common = { nowMs: Date.now(), days: 2, name: 'test', serial: Buffer.of(1) }
const authority = { name: 'ca', ...makeAuthority({ ...common, name: 'ca' }) }
const names = { hosts: [], addresses: [Buffer.of(127, 0, 0, 1)], uris: [] }
const { certificate: chain, key } = makeCertificate({ ...common, names }, authority)
const client = tlsSide('client', { ca: authority.certificate })

/** Moves outgoing connections to the threads too, as the links between nodes do. */
function networkOn(sockets: NetworkThreads, isEncrypted: boolean): Network {
  const versions = { oldest: 'TLSv1.2', newest: 'TLSv1.3' } as const
  const tls = new TlsListeners({ certificate: { chain, key }, ...versions, onRefused() {} })
  const network = new RealNetwork({ sockets, tls })
  return {
    listen: (options, accept) => network.listen({ ...options, isEncrypted }, accept),
    async connect({ port }, accept) {
      const socket = net.connect(port, host)
      await once(socket, 'connect')
      return new Promise((resolve) => {
        sockets.open(socket, { tls: isEncrypted ? client : undefined }, (open) => {
          resolve(connectionOf(open, { address: host, port }, accept))
        })
      })
    },
  }
}

const socketCounts = (threads: NetworkThreads) => threads.loads().map((one) => one.socketCount)

for (const [name, isEncrypted, ringBytes] of [
  ['plaintext', false, undefined],
  ['TLS', true, undefined],
  ['TLS and rings that are often full', true, 128 * 1024],
] as const) {
  describe(`base/real/threads, with ${name}`, () => {
    let threads: NetworkThreads
    before(() => {
      threads = startThreads(ringBytes === undefined ? {} : { ringBytes })
    })
    after(async () => {
      await until('no socket is left', () => socketCounts(threads).join() === '0,0')
      await threads.close()
    })
    networkSuite('on threads', () => ({
      network: networkOn(threads, isEncrypted),
      host,
      reusesMemory: true,
      stepBytes: 64 * 1024,
      ...realDriver,
    }))

    it('sends shared blocks among other bytes, and counts them until it closes', async () => {
      const network = networkOn(threads, isEncrypted)
      const received: Buffer[] = []
      const onBytes = (slab: Buffer, start: number, end: number): void =>
        void received.push(Buffer.from(slab.subarray(start, end)))
      let accepted: Connection | undefined
      const listener = await network.listen({ host, port: 0 }, (connection) => {
        accepted = connection
        return { ...DEAF, onBytes }
      })
      const closed = Promise.withResolvers<unknown>()
      const target = { host, port: listener.port, timeoutMs: 1 }
      const sender = await network.connect(target, () => ({ ...DEAF, onClose: closed.resolve }))
      const random = new SimRandom(`blocks ${SEED}`)
      const blocks = [threads.lend(), threads.lend()]
      for (const block of blocks) random.bytes(block.length).copy(block)
      const sent = Array.from({ length: 12 }, () => {
        const block = random.pick([...blocks, random.bytes(3000)])
        return block.subarray(random.below(1000), 1000 + random.below(block.length))
      })
      sender.write(sent)
      const expected = Buffer.concat(sent)
      await until('all arrives', () => Buffer.concat(received).length >= expected.length)
      assert.ok(Buffer.concat(received).equals(expected))
      accepted!.pause()
      sender.write(Array(30).fill(blocks[0]))
      sender.destroy()
      assert.ok(sender.queuedBytes() > 0, 'the thread may still read the block')
      await closed.promise
      assert.equal(sender.queuedBytes(), 0)
      for (const block of blocks) threads.giveBack(block)
      accepted!.destroy()
      await listener.close()
    })

    for (const pauses of [false, true]) {
      it(`responds to a client that has ended${pauses ? ', after a pause' : ''}`, async () => {
        const network = networkOn(threads, isEncrypted)
        const listener = await network.listen({ host, port: 0 }, (connection) => {
          const respond = (): void => {
            connection.resume()
            setImmediate(() => connection.write([Buffer.from('response')]))
          }
          const onBytes = (): void => {
            if (pauses) {
              connection.pause()
              setTimeout(respond, 30)
            } else respond()
          }
          return { ...DEAF, onBytes }
        })
        let text = ''
        const closed = Promise.withResolvers<unknown>()
        const sender = await network.connect({ host, port: listener.port, timeoutMs: 1 }, () => ({
          ...DEAF,
          onBytes(slab, start, end) {
            text += slab.toString('utf8', start, end)
          },
          onClose: closed.resolve,
        }))
        await realDriver.pause()
        sender.write([Buffer.from('request')])
        sender.end()
        await new Promise(process.nextTick)
        // The request and the end reach the event loop together.
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 30)
        await closed.promise
        await listener.close()
        assert.equal(text, 'response')
      })
    }

    it('reads no further ahead of a busy event loop than the receiver allows', async () => {
      const network = networkOn(threads, isEncrypted)
      let receivedBytes = 0
      let accepted: Connection | undefined
      const listener = await network.listen({ host, port: 0 }, (connection) => {
        accepted = connection
        const onBytes = (_slab: Buffer, start: number, end: number): void => {
          // The thread has time to read everything that it may.
          if (receivedBytes === 0) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 50)
          receivedBytes += end - start
          connection.pause()
        }
        return { ...DEAF, readBytesMax: 16 * 1024, onBytes }
      })
      const sender = await network.connect({ host, port: listener.port, timeoutMs: 1 }, () => DEAF)
      sender.write([Buffer.alloc(8_000_000)])
      await until('some bytes arrive', () => receivedBytes > 0)
      for (let count = 0; count < 20; count++) await realDriver.pause()
      // TLS decrypts all that one read has brought, on the event loop too.
      assert.ok(receivedBytes <= (isEncrypted ? 96 : 32) * 1024, `${receivedBytes} bytes`)
      for (const connection of [sender, accepted!]) connection.destroy()
      await listener.close()
    })
  })
}

describe('base/real/threads/network-threads', () => {
  it('starts threads by default only with four cores, and within the memory', () => {
    const machine = { cores: 8, affordable: Infinity, platform: 'linux' }
    const byCores = [1, 2, 3, 4, 5, 6, 64].map((cores) =>
      threadCountOf(undefined, { ...machine, cores }),
    )
    assert.deepEqual(byCores, [0, 0, 0, 2, 2, 3, 3])
    const byMemory = [0, 1, 2, 4].map((affordable) =>
      threadCountOf(undefined, { ...machine, affordable }),
    )
    assert.deepEqual(byMemory, [0, 0, 1, 3])
    assert.deepEqual(
      [0, 1, 8, 100].map((wanted) => threadCountOf(wanted, machine)),
      [0, 1, 8, 8],
    )
    assert.equal(threadCountOf(3, { ...machine, cores: 2 }), 2)
  })

  it('lends separate blocks until none is left, and verifies exactly the given range', async () => {
    const threads = startThreads()
    const blocks: Buffer[] = []
    while (threads.lendableBytes > 0) blocks.push(threads.lend().fill(1))
    for (const [at, block] of blocks.entries()) block[at] = 0
    const verdicts = blocks.map((block) => threads.verify(block.subarray(10, 20)))
    // A socket keeps the process alive in a node.
    using _timer = setInterval(() => {}, 1000)
    const expected = blocks.map((_, at) => at < 10 || at >= 20)
    assert.deepEqual(await Promise.all(verdicts), expected)
    threads.giveBack(blocks[3]!)
    assert.equal(threads.lend().byteOffset, blocks[3]!.byteOffset)
    await threads.close()
  })

  it('spreads new connections over as many threads as are wanted now', async () => {
    const threads = startThreads()
    let accepted = 0
    const listener = await new RealNetwork({ sockets: threads }).listen({ host, port: 0 }, () => {
      accepted++
      return DEAF
    })
    const sockets: net.Socket[] = []
    for (const [wanted, counts] of [
      [2, [1, 1]],
      [1, [3, 1]],
      [0, [3, 1]],
    ] as const) {
      threads.limit(() => wanted)
      sockets.push(net.connect(listener.port, host), net.connect(listener.port, host))
      await until('they are accepted', () => accepted === sockets.length)
      assert.deepEqual(socketCounts(threads), counts)
    }
    for (const socket of sockets) socket.destroy()
    await until('no thread is listed', () => socketCounts(threads).length === 0)
    threads.limit(() => 1)
    assert.deepEqual(socketCounts(threads), [0])
    await listener.close()
    await threads.close()
  })

  it('closes the remaining sockets with the threads, also during a handshake', async () => {
    const threads = startThreads()
    let settled = 0
    const beforeHandshake = (pending: { startHandshake(): void }) => {
      pending.startHandshake()
      return () => void settled++
    }
    const listener = await networkOn(threads, true).listen(
      { host, port: 0, beforeHandshake },
      () => DEAF,
    )
    const socket = net.connect(listener.port, host).on('error', () => {})
    await until('it is on a thread', () => socketCounts(threads).includes(1))
    await listener.close()
    await threads.close()
    socket.destroy()
    assert.equal(settled, 1)
  })

  it('closes a socket that cannot move for lack of descriptors', async function () {
    if (process.platform === 'win32') skip(this, 'Windows has no limit on descriptors')
    const program = `
      import { closeSync, openSync } from 'node:fs'
      import { once } from 'node:events'
      import net from 'node:net'
      import { startThreads } from '${new URL('../testing/network-threads.ts', import.meta.url)}'
      const threads = startThreads()
      let isShort = false
      const server = net.createServer({ pauseOnConnect: true }, (socket) => {
        const taken = []
        try {
          while (isShort) taken.push(openSync('/dev/null'))
        } catch {}
        threads.open(socket, { preface: 'served' }, (open) => {
          open.receive({ onBytes() {} })
          open.socket.resume()
          open.socket.end()
        })
        for (const fd of taken) closeSync(fd)
      })
      await once(server.listen(0, '${host}'), 'listening')
      for (isShort of [false, false, true, true, false, false]) {
        const received = await net.connect(server.address().port, '${host}').toArray()
        console.log(String(received) || 'closed')
      }
      server.close()`
    const command = ['-c', 'ulimit -n 200 && exec "$0" --input-type=module -e "$1"']
    const { stdout } = await promisify(execFile)('sh', [...command, process.execPath, program])
    assert.equal(stdout.replaceAll('\n', ' '), 'served served closed closed served served ')
  })

  it('reports a thread that has died, with the cause', async () => {
    const failure = Promise.withResolvers<Error>()
    const threads = startThreads({ onFailure: failure.resolve })
    const server = net.createServer({ pauseOnConnect: true }, (socket) => {
      threads.open(socket, { tls: tlsSide('server', { cert: 'no certificate' }) }, () => {})
    })
    await once(server.listen(0, host), 'listening')
    const socket = net.connect((server.address() as net.AddressInfo).port, host)
    socket.on('error', () => {})
    assert.match((await failure.promise).message, /^network thread \d failed: .*PEM/)
    socket.destroy()
    server.close()
    await threads.close()
  })
})
