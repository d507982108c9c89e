/**
 * Sends bad requests to the HTTP port of a real node while records are being produced. Each request
 * must be rejected without affecting the node.
 */
import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { produceError, produceFrame, recordBatch, sampleValues } from '../../tools/rig/frames.ts'
import { page, workMs } from '../../tools/rig/nodes.ts'
import { type ServerProcess, sleep, startServer } from '../../tools/rig/processes.ts'
import { ask, makeTopic } from '../../tools/rig/wire.ts'

const TOPIC = 'operations'
/** More than the node's limit of concurrent HTTP connections. */
const SLOW_CLIENTS = 300
const SLOW_LIMIT_MS = 60_000
/** Maximum CPU time per produced record, including the handling of the bad requests. */
const RECORD_WORK_MS = 50
const HOST = 'Host: localhost'

/** The expected status and the raw request. `statusOf` appends the end of the headers. */
const BAD_REQUESTS: readonly (readonly [status: number, request: string])[] = [
  ...['POST', 'PUT', 'DELETE', 'PATCH', 'OPTIONS', 'TRACE'].map(
    (method) => [405, `${method} /api/v1/topics HTTP/1.1\r\n${HOST}`] as const,
  ),
  [400, `GET /api/v1/topics/%E0%A4%A HTTP/1.1\r\n${HOST}`],
  [400, `BREW /pot HTTP/1.1\r\n${HOST}`],
  [400, `GET /livez HTTP/9.9\r\n${HOST}`],
  [421, 'GET /api/v1/topics HTTP/1.1\r\nX: no host'],
  [431, `GET /livez HTTP/1.1\r\n${HOST}\r\nX: ${'y'.repeat(100_000)}`],
  [400, `GET /livez HTTP/1.1\r\n${HOST}\r\nContent-Length: 5\r\nTransfer-Encoding: chunked`],
  [400, '\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03'],
  [413, `GET /livez HTTP/1.1\r\n${HOST}\r\nContent-Length: 99999999999`],
  [413, `GET /livez HTTP/1.1\r\n${HOST}\r\nTransfer-Encoding: chunked`],
  [414, `GET /${'x'.repeat(3000)} HTTP/1.1\r\n${HOST}`],
  ...[
    '/../../etc/passwd',
    '/api/v1/topics/../../../../etc/passwd',
    '/api/v1/topics/%2e%2e%2f%2e%2e%2fetc%2fpasswd',
    '/api/v1/topics/%00',
    '/api/v1/topics/__proto__',
    '/api/v1/groups/constructor',
    '/metrics/../livez',
    '//livez',
    'http://localhost/livez',
  ].map((path) => [404, `GET ${path} HTTP/1.1\r\n${HOST}`] as const),
  ...['evil.example', 'localhost.evil.example', '127.0.0.1.evil.example', ''].map(
    (host) => [421, `GET /api/v1/cluster HTTP/1.1\r\nHost: ${host}`] as const,
  ),
  [403, `POST /api/v1/drain HTTP/1.1\r\n${HOST}`],
  [403, `POST /api/v1/drain HTTP/1.1\r\n${HOST}\r\nX-Odradek-Drain: -1`],
]

function openSocket(port: number): Socket {
  const socket = connect(port, '127.0.0.1')
  socket.on('error', () => {})
  return socket
}

const closed = (socket: Socket): Promise<void> =>
  new Promise((resolve) => socket.once('close', () => resolve()))

describe('operations/http', () => {
  let server: ServerProcess
  let isOver = false
  let writing: Promise<void>
  let records = 0
  let workBeforeMs = 0

  before(async () => {
    server = await startServer({ peer: 'odradek' })
    await makeTopic(server.ports.kafka, { name: TOPIC, partitions: 1 })
    workBeforeMs = workMs(server.pid)
    writing = write()
  })
  after(async () => {
    isOver = true
    await writing
    await server.remove()
  })

  /** Produces throughout the suite. Every record must be acknowledged. */
  async function write(): Promise<void> {
    const frame = produceFrame(TOPIC, 0, recordBatch({ values: sampleValues(1, 100) }), -1)
    while (!isOver) {
      const response = await ask(server.ports.kafka, frame)
      if (isOver) return
      assert.ok(response !== undefined, 'the node did not respond to Produce')
      assert.equal(produceError(response, 0).error, 0)
      records++
      await sleep(20) // This sets the pace of the load.
    }
  }

  /** Returns the HTTP status of the response, or 0 if the connection closes without one. */
  async function statusOf(request: string): Promise<number> {
    const socket = openSocket(server.ports.http)
    let text = ''
    socket.on('data', (chunk: Buffer) => {
      text += chunk.toString('latin1')
    })
    socket.write(`${request}\r\nConnection: close\r\n\r\n`, 'latin1')
    await closed(socket)
    return Number(/^HTTP\/1\.1 (\d+)/.exec(text)?.[1] ?? 0)
  }

  const openFiles = () => readdirSync(`/proc/${server.pid}/fd`).length

  it('rejects invalid methods, paths, bodies, sizes and hosts', async () => {
    for (const [status, request] of BAD_REQUESTS) {
      assert.equal(await statusOf(request), status, request.slice(0, 120))
    }
    assert.equal(JSON.parse(await page(server.ports.http, '/readyz')).isReady, true)
  })

  it('disconnects clients that never finish a request, and then serves others', async function () {
    if (process.platform !== 'linux') skip(this, 'needs /proc')
    const before = openFiles()
    const slow = Array.from({ length: SLOW_CLIENTS }, () => {
      const socket = openSocket(server.ports.http)
      socket.resume()
      socket.write(`GET /metrics HTTP/1.1\r\n${HOST}\r\nX: `)
      return socket
    })
    const drip = setInterval(() => {
      for (const socket of slow) if (socket.writable) socket.write('y')
    }, 200)
    let isCutOff = true
    const limit = setTimeout(() => {
      isCutOff = false
      for (const socket of slow) socket.destroy()
    }, SLOW_LIMIT_MS)
    await Promise.all(slow.map(closed))
    clearInterval(drip)
    clearTimeout(limit)
    assert.ok(isCutOff, 'not all slow clients were disconnected in time')
    assert.equal(JSON.parse(await page(server.ports.http, '/readyz')).isReady, true)
    await until('their connections are gone', () => openFiles() < before + 20)
  })

  it('leaves the node healthy, with no errors logged', async () => {
    assert.ok(server.isRunning)
    assert.match(await page(server.ports.http, '/metrics'), /^odradek_\w+(\{[^}]*\})? \d/m)
    const errors = server
      .logTail(10_000)
      .split('\n')
      .filter((line) => /"level":"error"|^\s+at /.test(line))
    assert.deepEqual(errors, [])
    const eachMs = (workMs(server.pid) - workBeforeMs) / records
    process.stdout.write(
      `      ${records} records meanwhile, ${eachMs.toFixed(1)} ms of CPU each\n`,
    )
    assert.ok(records > 20, `${records} records`)
    assert.ok(eachMs < RECORD_WORK_MS, `${eachMs} ms of CPU per record`)
  })
})
