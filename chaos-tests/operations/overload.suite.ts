/** Stalled readers and floods on a real node with TLS, without and with network threads. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import net from 'node:net'
import { join } from 'node:path'
import tls from 'node:tls'
import { freePorts } from '../../base/testing/free-ports.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { prepareSecurity } from '../../cli/dev/dev-security.ts'
import { connect, string, topic } from '../../libraries/client/client.ts'
import {
  fetchFrame,
  parseFetchResponse,
  produceError,
  produceFrame,
  recordBatch,
  sampleValues,
} from '../../tools/rig/frames.ts'
import {
  prepareServer,
  type ServerProcess,
  sleep,
  temporaryDirectory,
} from '../../tools/rig/processes.ts'
import { makeTopic, sendAll } from '../../tools/rig/wire.ts'

const host = '127.0.0.1'
const MEGABYTE = 2 ** 20
const BUDGET_BYTES = 64 * MEGABYTE
/** Each test offers the node several times as much. */
const GROWTH_BYTES_MAX = 2.5 * BUDGET_BYTES
const CONNECTIONS_MAX = 300
/** The node has this long to take more than it should. */
const PRESSURE_MS = 3000
const SERVICE = topic('service', { value: string })
const END_THREAD = `process.on('worker', (worker) => {
  if (worker.threadName === 'network-1') process.on('SIGUSR2', () => worker.terminate())
})`

/** Yields the responses that arrive on a socket, each without its length. */
async function* responsesOf(socket: net.Socket): AsyncGenerator<Buffer> {
  let chunks: Buffer[] = []
  let sizeBytes = 0
  for await (const chunk of socket) {
    chunks.push(chunk)
    sizeBytes += chunk.length
    while (sizeBytes >= 4) {
      const end = 4 + Buffer.concat(chunks, 4).readInt32BE(0)
      if (sizeBytes < end) break
      const bytes = Buffer.concat(chunks)
      chunks = [bytes.subarray(end)]
      sizeBytes -= end
      yield bytes.subarray(4, end)
    }
  }
}

for (const threads of [0, 2]) {
  describe(`operations/overload, with ${threads} network threads`, () => {
    const batch = recordBatch({ values: sampleValues(900, 1000) })
    const sockets: net.Socket[] = []
    let folder: string
    let node: ServerProcess
    let port: number
    let ca: string

    beforeEach(async function () {
      if (process.platform !== 'linux') skip(this, 'the memory of a node is read from /proc')
      folder = temporaryDirectory('overload')
      const { authority } = prepareSecurity(folder, [1])
      ca = readFileSync(authority, 'utf8')
      const [kafka, controller, http, secure] = await freePorts(4)
      port = secure!
      const clients = `PLAINTEXT://${host}:${kafka},SSL://${host}:${port}`
      writeFileSync(join(folder, 'end-thread.cjs'), END_THREAD)
      node = await prepareServer({
        peer: 'odradek',
        ports: { kafka: kafka!, controller: controller!, http: http! },
        runtimeArguments: ['--require', join(folder, 'end-thread.cjs')],
        environment: { ODRADEK_NUM_NETWORK_THREADS: String(threads) },
        properties: {
          listeners: `${clients},CONTROLLER://${host}:${controller}`,
          'advertised.listeners': clients,
          'ssl.keystore.type': 'PEM',
          'ssl.keystore.location': join(folder, 'security', 'node-1.pem'),
          'queued.max.request.bytes': String(BUDGET_BYTES),
          'listener.name.ssl.max.connections': String(CONNECTIONS_MAX),
        },
      })
      await node.start()
      await makeTopic(kafka!, { name: 'bulk', partitions: 1, configs: { flush: 'none' } })
      await makeTopic(kafka!, { name: SERVICE.name, partitions: 1 })
    })

    afterEach(async () => {
      for (const socket of sockets.splice(0)) socket.destroy()
      await node.remove()
      rmSync(folder, { recursive: true })
    })

    function peakBytes(): number {
      const status = readFileSync(`/proc/${node.pid}/status`, 'latin1')
      return 1024 * Number(/VmHWM:\s+(\d+)/.exec(status)![1])
    }

    function expectGrowthFrom(beforeBytes: number): void {
      const grownBytes = peakBytes() - beforeBytes
      assert.ok(grownBytes < GROWTH_BYTES_MAX, `the node has grown by ${grownBytes / MEGABYTE} MiB`)
    }

    async function open(count: number): Promise<net.Socket[]> {
      const opened = Array.from({ length: count }, () => tls.connect({ host, port, ca }))
      sockets.push(...opened.map((socket) => socket.on('error', () => {})))
      await Promise.all(opened.map((socket) => once(socket, 'secureConnect')))
      return opened
    }

    async function expectService(): Promise<void> {
      await using client = await connect({ brokers: `${host}:${port}`, tls: { ca } })
      await client.send(SERVICE, { value: 'served' })
      const records = await Array.fromAsync(client.read(SERVICE, { until: 'latest' }))
      assert.equal(records.at(-1)!.value, 'served')
    }

    it('serves others beside readers that stall, and those once they read again', async () => {
      await sendAll(node.ports.kafka, Array(10).fill(produceFrame('bulk', 0, batch, 1)))
      const before = peakBytes()
      const { frame, offsetPosition } = fetchFrame('bulk', 0, 4 * MEGABYTE)
      frame.writeBigInt64BE(1n, offsetPosition)
      const readers = await open(40)
      for (const socket of readers) socket.write(Buffer.concat(Array(5).fill(frame)))
      await sleep(PRESSURE_MS)
      await expectService()
      expectGrowthFrom(before)
      const read = async (socket: net.Socket): Promise<void> => {
        let left = 5
        for await (const response of responsesOf(socket)) {
          const { error, recordBytes, recordsPosition } = parseFetchResponse(response, 0)
          assert.deepEqual([error, recordBytes % batch.length, recordBytes > 0], [0, 0, true])
          // The node has set the offset and the leader epoch, which are in the first 16 bytes.
          for (let at = recordsPosition; at < recordsPosition + recordBytes; at += batch.length)
            assert.ok(response.subarray(at + 16, at + batch.length).equals(batch.subarray(16)))
          if (--left === 0) return
        }
        assert.fail('the connection was closed')
      }
      await Promise.all(readers.map(read))
    })

    it('sends no records of another topic to a stalled reader that has ended', async () => {
      const secret = recordBatch({ values: Array(900).fill(Buffer.alloc(1000, 'secret')) })
      await sendAll(node.ports.kafka, Array(20).fill(produceFrame('bulk', 0, batch, 1)))
      await sendAll(node.ports.kafka, Array(20).fill(produceFrame(SERVICE.name, 0, secret, 1)))
      const [reader] = await open(1)
      reader!.write(fetchFrame('bulk', 0, 20 * MEGABYTE).frame)
      await sleep(PRESSURE_MS / 6)
      reader!.end()
      await sleep(PRESSURE_MS)
      await expectService()
      assert.ok(!Buffer.concat(await reader!.toArray()).includes('secretsecret'))
    })

    it('leaves a flood of requests in the sockets, and answers each', async () => {
      const before = peakBytes()
      const frame = produceFrame('bulk', 0, batch, 1)
      const offsets = new Set<number>()
      const flood = async (socket: net.Socket): Promise<void> => {
        let left = 3
        for (let count = 0; count < left; count++) socket.write(frame)
        for await (const response of responsesOf(socket)) {
          const { error, offset } = produceError(response, 0)
          assert.equal(error, 0)
          offsets.add(offset)
          if (--left === 0) return
        }
      }
      const producers = await open(200)
      // The requests pile up first, so that they arrive faster than any node can take them.
      node.signal('SIGSTOP')
      const flooding = Promise.all(producers.map(flood))
      await sleep(PRESSURE_MS / 3)
      node.signal('SIGCONT')
      await Promise.all([flooding, expectService()])
      assert.equal(offsets.size, 600)
      expectGrowthFrom(before)
    })

    it('takes a large request beside many that never arrive whole', async () => {
      const frame = produceFrame('bulk', 0, batch, 1)
      for (const socket of await open(40)) socket.write(frame.subarray(0, 20_000))
      const [producer] = await open(1)
      const startMs = performance.now()
      producer!.write(frame)
      const { value: response } = await responsesOf(producer!).next()
      assert.equal(produceError(response, 0).error, 0)
      assert.ok(performance.now() - startMs < 30_000, 'the others were not closed as stalled')
    })

    it('limits a flood of connections, and frees their slots', async () => {
      const silent = Array.from({ length: 2 * CONNECTIONS_MAX }, () => net.connect(port, host))
      sockets.push(...silent.map((socket) => socket.on('error', () => {}).resume()))
      const openCount = () => silent.filter(({ closed }) => !closed).length
      await until('half of them are closed', () => openCount() <= CONNECTIONS_MAX)
      assert.equal(openCount(), CONNECTIONS_MAX)
      for (const [at, socket] of silent.entries()) {
        if (at % 2 === 0 || socket.closed) socket.destroy()
        else socket.resetAndDestroy()
      }
      const isFree = () => open(CONNECTIONS_MAX / 10).then(Boolean, () => false)
      for (let tenths = 0; tenths < 8; tenths++) await until('the slots are free', isFree)
      await expectService()
    })

    it('reports the utilization of each thread', async () => {
      const ratios = async (): Promise<Map<string, number>> => {
        const text = await (await fetch(`http://${host}:${node.ports.http}/metrics`)).text()
        const lines = text.matchAll(/^odradek_worker_busy_ratio\{.*worker="(.+?)".* (.+)$/gm)
        return new Map(lines.map(([, name, value]) => [name!, Number(value)]))
      }
      await open(50)
      const busy = await ratios()
      assert.deepEqual([...busy.keys()], ['main', 'network-0', 'network-1'].slice(0, threads + 1))
      for (const ratio of busy.values()) assert.ok(ratio > 0 && ratio <= 1, `${ratio}`)
      const isIdle = async () =>
        (await ratios())
          .values()
          .drop(1)
          .every((ratio) => ratio < 0.01)
      await until('the network threads are idle', isIdle)
    })

    if (threads === 0) return
    it('stops when a thread dies', async () => {
      process.kill(node.pid, 'SIGUSR2')
      await until('the node has stopped', () => !node.isRunning)
      assert.match(node.logTail(), /fatal error: network thread 1 failed/)
    })
  })
}
