/** Contract tests for every `Network` implementation. */
import assert from 'node:assert/strict'
import { UserError } from '../errors.ts'
import {
  type Connection,
  type ConnectionHandler,
  type Listener,
  type Network,
  WRITE_STEP_BYTES,
} from '../network.ts'
import { SimRandom } from '../sim/random.ts'
import type { Driver } from './driver.ts'
import { SEED } from './test-run.ts'

export interface NetworkUnderTest extends Driver {
  readonly network: Network
  /** A host that a listener can bind and be reached at. */
  readonly host: string
  /** Each connection reads into the same memory every time. */
  readonly reusesMemory?: true
  /** The usual size of a write to the kernel, if it is not `WRITE_STEP_BYTES`. */
  readonly stepBytes?: number
}

const LARGE_BYTES = 3_000_000

/** Records the events of one end of a connection. */
class End implements ConnectionHandler {
  readonly chunks: Buffer[] = []
  readonly slabs = new Set<ArrayBufferLike>()
  drains = 0
  closes = 0
  error: Error | undefined
  connection: Connection | undefined
  onChunk: (chunk: Buffer) => void = () => {}

  onBytes(slab: Buffer, start: number, end: number): void {
    assert.equal(this.closes, 0, 'nothing after the end')
    const chunk = Buffer.from(slab.subarray(start, end))
    this.chunks.push(chunk)
    this.slabs.add(slab.buffer)
    this.onChunk(chunk)
    assert.ok(chunk.equals(slab.subarray(start, end)), 'the bytes are valid during the call')
  }

  onDrain(): void {
    this.drains++
  }

  onClose(error: Error | undefined): void {
    this.closes++
    this.error = error
  }

  get received(): Buffer {
    return Buffer.concat(this.chunks)
  }

  get text(): string {
    return this.received.toString()
  }

  get receivedBytes(): number {
    return this.chunks.reduce((sum, chunk) => sum + chunk.length, 0)
  }
}

interface Pair {
  readonly client: End
  readonly server: End
  readonly listener: Listener
}

export function networkSuite(name: string, start: () => NetworkUnderTest): void {
  describe(`base/network ${name}`, () => {
    let deps: NetworkUnderTest
    const opened: Pair[] = []
    beforeEach(() => {
      deps = start()
    })
    afterEach(async () => {
      for (const { client, server, listener } of opened.splice(0)) {
        client.connection?.destroy()
        server.connection?.destroy()
        await deps.complete(listener.close())
        await deps.until(() => client.closes === 1 && server.closes === 1)
      }
    })
    const pair: MakePair = async (onOpen) => {
      const made = await connectPair(deps, onOpen)
      opened.push(made)
      return made
    }
    bytesTests(() => deps, pair)
    endTests(() => deps, pair)
    listenTests(() => deps)
  })
}

async function connectPair(deps: NetworkUnderTest, onOpen?: OnOpen): Promise<Pair> {
  const { network, host } = deps
  const server = new End()
  const client = new End()
  const listener = await deps.complete(
    network.listen({ host, port: 0 }, (connection) => {
      server.connection = connection
      onOpen?.(connection)
      return server
    }),
  )
  const { port } = listener
  await deps.complete(
    network.connect({ host, port, timeoutMs: 1000 }, (connection) => {
      client.connection = connection
      onOpen?.(connection)
      return client
    }),
  )
  await deps.until(() => server.connection !== undefined)
  return { client, server, listener }
}

type OnOpen = (connection: Connection) => void
type MakePair = (onOpen?: OnOpen) => Promise<Pair>

function bytesTests(deps: () => NetworkUnderTest, pair: MakePair): void {
  it('carries bytes both ways, in order', async () => {
    const { client, server } = await pair()
    client.connection?.write([Buffer.from('he'), Buffer.from('llo')])
    client.connection?.write([Buffer.from(' there')])
    server.connection?.write([])
    server.connection?.write([Buffer.from('hi')])
    await deps().until(() => client.text === 'hi' && server.text === 'hello there')
    assert.match(server.connection?.remote ?? '', /:\d+$/)
    assert.ok((server.connection?.remoteAddress.length ?? 0) > 0)
  })

  it('carries megabytes both ways concurrently, in reused buffers', async () => {
    const { client, server } = await pair()
    const random = new SimRandom('network')
    const sent = [client, server].map((end) => {
      const bytes = random.bytes(LARGE_BYTES)
      for (let at = 0; at < bytes.length;) {
        const size = 1 + random.below(200_000)
        end.connection?.write([bytes.subarray(at, at + size)])
        at += size
      }
      return bytes
    })
    await deps().until(
      () => client.receivedBytes === LARGE_BYTES && server.receivedBytes === LARGE_BYTES,
    )
    assert.ok(server.received.equals(sent[0]!))
    assert.ok(client.received.equals(sent[1]!))
    // This fails if Node has renamed the private fields that `readInto` needs.
    if (deps().reusesMemory) assert.deepEqual([client.slabs.size, server.slabs.size], [1, 1])
  })

  it('keeps the streams apart if a receiver pauses, resumes and writes to any', async () => {
    const random = new SimRandom(`network ${SEED}`)
    const ends = [await pair(), await pair()].flatMap(({ client, server }) => [client, server])
    const sent = ends.map((): Buffer[] => [])
    let writesLeft = 200
    const act = (): void => {
      const at = random.below(ends.length)
      const connection = ends[at]!.connection!
      if (random.below(3) === 0) connection.pause()
      else connection.resume()
      if (writesLeft-- <= 0) return
      const bytes = random.bytes(random.below(4) === 0 ? 0 : random.below(70_000))
      sent[at]!.push(bytes)
      connection.write([bytes])
    }
    for (const end of ends) end.onChunk = act
    const expected = (at: number): Buffer => Buffer.concat(sent[at ^ 1]!)
    await deps().until(() => {
      act()
      for (const { connection } of ends) connection!.resume()
      return writesLeft <= 0 && ends.every((end, at) => end.receivedBytes === expected(at).length)
    })
    for (const [at, end] of ends.entries()) assert.ok(end.received.equals(expected(at)))
  })

  it('counts queued bytes under backpressure, and signals the drain', async () => {
    const { client, server } = await pair()
    server.connection?.pause()
    server.connection?.pause()
    const sent = Buffer.alloc(1_000_000, 7)
    let count = 0
    while ((client.connection?.queuedBytes() ?? 0) < 4 * sent.length && count < 64) {
      client.connection?.write([sent])
      count++
      await deps().pause()
    }
    assert.ok((client.connection?.queuedBytes() ?? 0) >= 4 * sent.length, 'back-pressure')
    const drainsBefore = client.drains
    server.connection?.resume()
    await deps().until(() => server.receivedBytes === count * sent.length)
    await deps().until(() => client.drains > drainsBefore)
    assert.equal(client.connection?.queuedBytes(), 0)
  })

  it('reports the progress of a large write in steps, and sends all before the end', async () => {
    const { client, server } = await pair()
    const sent = [20_000_000, 3, 4_000_000, 70_000].map((size) => Buffer.alloc(size, `${size}`))
    const seen = new Set<number>()
    server.onChunk = () => seen.add(client.connection!.queuedBytes())
    client.connection?.write(sent.slice(0, 3))
    client.connection?.write(sent.slice(3))
    client.connection?.end()
    await deps().until(() => server.closes === 1)
    assert.ok(server.received.equals(Buffer.concat(sent)))
    const steps = Math.ceil(server.receivedBytes / (deps().stepBytes ?? WRITE_STEP_BYTES))
    assert.ok(seen.size >= 4 && seen.size <= 2 * steps, `${seen.size} values`)
  })

  it('receives nothing on a connection that is paused as it opens', async () => {
    const { client, server } = await pair((connection) => connection.pause())
    for (const { connection } of [client, server]) connection!.write([Buffer.from('held')])
    for (let count = 0; count < 5; count++) await deps().pause()
    assert.deepEqual([client.text, server.text], ['', ''])
    for (const { connection } of [client, server]) connection!.resume()
    await deps().until(() => client.text === 'held' && server.text === 'held')
  })

  it('can pause while it receives', async () => {
    const { client, server } = await pair()
    const total = 2_000_000
    let pauses = 0
    server.onChunk = () => {
      server.connection?.pause()
      pauses++
      void Promise.resolve().then(() => server.connection?.resume())
    }
    client.connection?.write([Buffer.alloc(total)])
    await deps().until(() => server.receivedBytes === total)
    assert.ok(pauses > 0)
  })
}

function endTests(deps: () => NetworkUnderTest, pair: MakePair): void {
  it('delivers everything before a clean end, on both ends', async () => {
    const { client, server } = await pair()
    client.connection?.write([Buffer.alloc(500_000, 1)])
    client.connection?.end()
    client.connection?.end()
    client.connection?.write([Buffer.from('too late')])
    await deps().until(() => server.closes === 1 && client.closes === 1)
    assert.equal(server.receivedBytes, 500_000)
    assert.equal(server.error, undefined)
    assert.equal(client.error, undefined)
    server.connection?.write([Buffer.from('too late')])
    assert.equal(server.connection?.queuedBytes(), 0)
  })

  it('sends the rest of a large write to a peer that has ended', async () => {
    const { client, server } = await pair()
    server.connection?.write([Buffer.alloc(20_000_000)])
    client.connection?.end()
    await deps().until(() => client.closes === 1)
    assert.equal(client.receivedBytes, 20_000_000)
  })

  it('counts what it writes after the peer has ended, so no queued buffer seems sent', async () => {
    const { client, server } = await pair()
    const sent = Buffer.alloc(20_000_000)
    client.connection!.pause()
    server.connection!.write([sent])
    client.connection!.write([Buffer.from('last')])
    client.connection!.end()
    await deps().until(() => server.text === 'last')
    for (let count = 0; count < 5; count++) await deps().pause()
    server.connection!.write([sent])
    assert.ok(server.connection!.queuedBytes() > sent.length)
    client.connection!.resume()
    await deps().until(() => server.closes === 1)
    assert.equal(server.connection!.queuedBytes(), 0)
  })

  it('ends when the other end is destroyed, once', async () => {
    const { client, server } = await pair()
    server.connection?.destroy()
    server.connection?.destroy()
    assert.equal(server.closes, 0, 'later')
    await deps().until(() => server.closes === 1 && client.closes === 1)
    assert.equal(server.error, undefined)
    client.connection?.write([Buffer.from('x')])
    client.connection?.end()
    client.connection?.destroy()
  })

  it('reports the error with which it was destroyed', async () => {
    const { client, server } = await pair()
    server.connection?.destroy(new Error('the frame is too long'))
    await deps().until(() => server.closes === 1 && client.closes === 1)
    assert.equal(server.error?.message, 'the frame is too long')
  })

  it('can be destroyed from its receive callback', async () => {
    const { client, server } = await pair()
    server.onChunk = () => server.connection?.destroy()
    client.connection?.write([Buffer.alloc(1_000_000)])
    await deps().until(() => server.closes === 1 && client.closes === 1)
  })
}

function listenTests(deps: () => NetworkUnderTest): void {
  const refuse = (): ConnectionHandler => {
    throw new Error('nobody should come')
  }

  it('rejects a port that is in use with a one-line error', async () => {
    const { network, host, complete, freePort } = deps()
    const listener = await complete(network.listen({ host, port: await freePort() }, refuse))
    const { port } = listener
    await assert.rejects(complete(network.listen({ host, port }, refuse)), (error: unknown) => {
      assert.ok(error instanceof UserError)
      assert.ok(error.message.includes(`${host}:${port}`), error.message)
      assert.ok(!error.message.includes('\n'))
      return true
    })
    await complete(listener.close())
    const again = await complete(network.listen({ host, port }, refuse))
    assert.equal(again.port, port)
    await complete(again.close())
    await complete(again.close())
  })

  it('rejects a connection that nobody accepts', async () => {
    const { network, host, complete, freePort } = deps()
    const listener = await complete(network.listen({ host, port: await freePort() }, refuse))
    const { port } = listener
    await complete(listener.close())
    await assert.rejects(
      complete(network.connect({ host, port, timeoutMs: 1000 }, refuse)),
      (error: Error) => error.message.includes(`${host}:${port}`),
    )
  })

  it('keeps accepted connections open when the listener closes', async () => {
    const { client, server, listener } = await connectPair(deps())
    await deps().complete(listener.close())
    client.connection?.write([Buffer.from('still here')])
    await deps().until(() => server.text === 'still here')
    client.connection?.end()
    await deps().until(() => server.closes === 1 && client.closes === 1)
  })
}
