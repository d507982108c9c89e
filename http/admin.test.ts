import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { delay } from '../base/clock.ts'
import { UserError } from '../base/errors.ts'
import { SILENT } from '../base/logger.ts'
import { realClock } from '../base/real/clock.ts'
import type { HttpCaller, HttpDenial, HttpPermissions } from './access-control.ts'
import { AdminServer, type AdminSource, type Readiness } from './admin.ts'
import { DrainToken, readDrainToken } from './drain-token.ts'

class Pages implements AdminSource {
  isReady = true
  metricsBytes = 10
  failure: Error | undefined
  readonly asked: string[] = []
  refusal: HttpDenial | HttpPermissions | undefined
  get requiresLogin() {
    return this.refusal !== undefined
  }
  readonly visitors: HttpCaller[] = []
  authenticate(caller: HttpCaller) {
    this.visitors.push(caller)
    return Promise.resolve(this.refusal ?? 'unknown')
  }
  readiness(): Readiness {
    return { isReady: this.isReady, state: 'running', reasons: this.isReady ? [] : ['fenced'] }
  }
  metrics(exposition: string) {
    this.asked.push(exposition)
    return Promise.resolve([Buffer.alloc(this.metricsBytes, 'm')])
  }
  kafkaMetrics() {
    return Promise.resolve([Buffer.from('kafka_brokers 1\n')])
  }
  cluster() {
    if (this.failure !== undefined) throw this.failure
    return { clusterId: 'c' }
  }
  findings = () => ({ isHealthy: false })
  quorum = () => ({ leader: 1 })
  topics = () => []
  topic = (name: string) => (name === 'a/b' ? { name } : undefined)
  groups = () => []
  group = (name: string) => (name === 'g' ? { name } : undefined)
  throughput = () => Promise.resolve({})
  config = () => ({})
  readonly drains: number[] = []
  drainMs = 0
  async drain(timeoutMs: number) {
    this.drains.push(timeoutMs)
    await delay(realClock, this.drainMs)
    return { isDrained: timeoutMs > 1 }
  }
}

/** Grants are written as 'OPERATION RESOURCE NAME'. */
function granted(...grants: string[]): HttpPermissions {
  const allows = (...words: string[]) => grants.includes(words.join(' '))
  return { principal: 'User:u', allows, authorize: allows }
}
const DESCRIBE_CLUSTER = 'describe cluster kafka-cluster'

interface Answer {
  readonly status: number
  readonly headers: string
  readonly body: string
}

/** Sends these bytes and reads until the other side ends. */
function talk(port: number, text: string): Promise<Answer> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, '127.0.0.1', () => socket.write(text))
    let all = ''
    socket.on('data', (chunk: Buffer) => {
      all += chunk.toString()
    })
    socket.once('error', reject)
    socket.once('close', () => {
      const end = all.indexOf('\r\n\r\n')
      const status = Number(/^HTTP\/1\.1 (\d+)/.exec(all)?.[1] ?? 0)
      resolve({ status, headers: all.slice(0, end).toLowerCase(), body: all.slice(end + 4) })
    })
  })
}

describe('http/admin', () => {
  const pages = new Pages()
  let server: AdminServer
  let port = 0

  before(async () => {
    server = new AdminServer(SILENT, ['node1.example'])
    await server.listen('127.0.0.1', 0)
    port = server.port
  })
  after(() => server.close())

  const ask = (line: string, headers = `Host: localhost:${port}`, body = '') =>
    talk(port, `${line} HTTP/1.1\r\n${headers}\r\nConnection: close\r\n\r\n${body}`)

  it('reports liveness before the node is attached', async () => {
    assert.equal((await ask('GET /livez')).status, 200)
    const ready = await ask('GET /readyz')
    assert.equal(ready.status, 503)
    assert.deepEqual(JSON.parse(ready.body).reasons, ['starting'])
    assert.equal((await ask('GET /metrics')).status, 503)
    assert.equal((await ask('GET /api/v1/topics')).status, 503)
    assert.equal((await ask('POST /api/v1/session')).status, 503)
    server.show(pages)
  })

  it('reports readiness with its reasons', async () => {
    assert.equal((await ask('GET /readyz')).status, 200)
    pages.isReady = false
    const answer = await ask('GET /readyz')
    pages.isReady = true
    assert.equal(answer.status, 503)
    assert.match(answer.headers, /content-type: application\/json/)
    assert.deepEqual(JSON.parse(answer.body), {
      isReady: false,
      state: 'running',
      reasons: ['fenced'],
    })
  })

  it('serves the findings of the node only to authorized users', async () => {
    const response = await ask('GET /api/v1/health')
    assert.deepEqual([response.status, JSON.parse(response.body)], [200, { isHealthy: false }])
    pages.refusal = granted()
    const rejected = await ask('GET /api/v1/health')
    pages.refusal = undefined
    assert.equal(rejected.status, 403)
  })

  it('serves health checks to everyone, and other endpoints only to authorized users', async () => {
    pages.visitors.length = 0
    const headers = `Host: localhost:${port}\r\nAuthorization: Basic eA==\r\nSec-Fetch-Site: none`
    for (const [refusal, status] of [
      ['unknown', 401],
      [granted(), 403],
      ['cross-site', 403],
    ] as const) {
      pages.refusal = refusal
      assert.equal((await ask('GET /livez', headers)).status, 200)
      assert.equal((await ask('GET /readyz', headers)).status, 200)
      for (const path of ['/metrics', '/metrics/kafka', '/api/v1/config', '/api/v1/x', '/x']) {
        const answer = await ask(`GET ${path}`, headers)
        assert.equal(answer.status, status, path)
        assert.equal(answer.headers.includes('www-authenticate: basic'), status === 401)
      }
    }
    pages.refusal = undefined
    const seen = { authorization: 'Basic eA==', fetchSite: 'none', address: '127.0.0.1' }
    assert.deepEqual(pages.visitors[0], seen)
    assert.equal(pages.visitors.length, 15)
  })

  it('serves each endpoint, and only the headers for HEAD', async () => {
    for (const path of ['cluster', 'quorum', 'topics', 'groups', 'throughput', 'config']) {
      const answer = await ask(`GET /api/v1/${path}?pretty=1`)
      assert.equal(answer.status, 200, path)
      assert.match(answer.headers, /x-content-type-options: nosniff/)
      JSON.parse(answer.body)
    }
    assert.deepEqual(JSON.parse((await ask('GET /api/v1/topics/a%2Fb')).body), { name: 'a/b' })
    assert.equal((await ask('GET /api/v1/groups/g')).status, 200)
    assert.equal((await ask('GET /api/v1/groups/other')).status, 404)
    assert.equal((await ask('GET /metrics')).body, 'm'.repeat(10))
    assert.equal((await ask('GET /metrics/kafka')).body, 'kafka_brokers 1\n')
    const head = await ask('HEAD /metrics')
    assert.equal(head.body, '')
    assert.match(head.headers, /content-length: 10/)
    await ask(
      'GET /metrics',
      `Host: localhost\r\nAccept: application/openmetrics-text; version=1.0.0`,
    )
    assert.equal(pages.asked.at(-1), 'openmetrics')
  })

  it('rejects other methods, and lists the allowed ones', async () => {
    for (const method of ['POST', 'PUT', 'DELETE', 'PATCH', 'OPTIONS', 'TRACE']) {
      const answer = await ask(`${method} /api/v1/cluster`)
      assert.equal(answer.status, 405, method)
      assert.match(answer.headers, /allow: get, head/)
    }
    assert.equal((await ask('CONNECT example.org:443')).status, 0, 'cut off')
    assert.equal((await ask('BREW /pot')).status, 400)
  })

  it('drains the node only if the drain header is present', async () => {
    const host = 'Host: localhost'
    const header = (value: string) => `${host}\r\nX-Odradek-Drain: ${value}`
    assert.equal((await ask('POST /api/v1/drain', host)).status, 403)
    for (const value of ['0', '-1', 'soon', '99999999']) {
      assert.equal((await ask('POST /api/v1/drain', header(value))).status, 403, value)
    }
    assert.deepEqual(pages.drains, [])
    assert.equal((await ask('POST /api/v1/drain', header('5000'))).status, 200)
    assert.equal((await ask('POST /api/v1/drain', header('1'))).status, 504)
    assert.deepEqual(pages.drains, [5000, 1])
  })

  const drain = (...headers: string[]) =>
    ask('POST /api/v1/drain', ['Host: localhost', 'X-Odradek-Drain: 7', ...headers].join('\r\n'))

  it('rejects an anonymous drain that comes through a proxy', async () => {
    assert.equal((await drain('X-Forwarded-For: 192.0.2.1')).status, 403)
  })

  it('drains a secured node only with its token or the Alter permission', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'odradek-drain-'))
    const token = new DrainToken(directory)
    token.write(port, SILENT)
    server.show(pages, token)
    pages.drains.length = 0
    try {
      const anonymous = await drain()
      assert.equal(anonymous.status, 401)
      assert.equal((await drain(`X-Odradek-Drain-Token: ${'0'.repeat(64)}`)).status, 401)
      pages.refusal = granted(DESCRIBE_CLUSTER)
      assert.equal((await drain()).status, 403)
      assert.deepEqual(pages.drains, [])
      const { tokenFile } = JSON.parse(anonymous.body)
      if (process.platform !== 'win32') assert.equal(statSync(tokenFile).mode & 0o077, 0)
      assert.equal(readDrainToken(tokenFile, port + 1), undefined)
      const header = `X-Odradek-Drain-Token: ${readDrainToken(tokenFile, port)}`
      assert.equal((await drain(header)).status, 200)
      pages.refusal = granted('alter cluster kafka-cluster')
      assert.equal((await drain()).status, 200)
      assert.deepEqual(pages.drains, [7, 7])
    } finally {
      pages.refusal = undefined
      server.show(pages)
      rmSync(directory, { recursive: true })
    }
  })

  it('requires the permission for the settings, the topic or the group', async () => {
    for (const [path, grant, status] of [
      ['config', 'describeConfigs cluster kafka-cluster', 200],
      ['topics/a%2Fb', 'describe topic a/b', 200],
      ['topics/missing', 'describe topic missing', 404],
      ['groups/g', 'describe group g', 200],
    ] as const) {
      pages.refusal = granted(DESCRIBE_CLUSTER)
      assert.equal((await ask(`GET /api/v1/${path}`)).status, 403, path)
      pages.refusal = granted(DESCRIBE_CLUSTER, grant)
      assert.equal((await ask(`GET /api/v1/${path}`)).status, status, path)
    }
    pages.refusal = undefined
  })

  it('rejects a request body, whether sized or chunked', async () => {
    const host = `Host: localhost:${port}`
    assert.equal((await ask('GET /livez', `${host}\r\nContent-Length: 5`, 'hello')).status, 413)
    const chunked = `${host}\r\nTransfer-Encoding: chunked`
    assert.equal((await ask('GET /livez', chunked, '5\r\nhello\r\n0\r\n\r\n')).status, 413)
    const huge = `${host}\r\nContent-Length: 99999999999`
    assert.equal((await ask('GET /livez', huge)).status, 413)
    const both = `${host}\r\nContent-Length: 5\r\nTransfer-Encoding: chunked`
    assert.equal((await ask('GET /livez', both, '0\r\n\r\n')).status, 400)
  })

  it('rejects overlong, traversing and unknown paths', async () => {
    assert.equal((await ask(`GET /${'x'.repeat(3000)}`)).status, 414)
    const paths = [
      '/../../etc/passwd',
      '/api/v1/topics/../../../../etc/passwd',
      '/api/v1/topics/%2e%2e%2f%2e%2e%2fetc%2fpasswd',
      '/api/v1/topics/%E0%A4%A',
      '/api/v1/topics/a/b',
      '/api/v1/topics/__proto__',
      '/livez/',
      '//livez',
      '/LIVEZ',
      '*',
      'http://localhost/livez',
    ]
    for (const path of paths) assert.equal((await ask(`GET ${path}`)).status, 404, path)
    assert.equal((await ask('GET livez')).status, 400)
    assert.equal((await ask('GET /a b')).status, 400)
  })

  it('rejects an unknown Host header, to prevent DNS rebinding', async () => {
    for (const host of ['evil.example', `evil.example:${port}`, 'localhost.evil.example', '']) {
      assert.equal((await ask('GET /api/v1/cluster', `Host: ${host}`)).status, 421, host)
    }
    assert.equal((await ask('GET /api/v1/cluster', 'X: no host at all')).status, 421)
    for (const host of ['127.0.0.1', `[::1]:${port}`, 'LOCALHOST', `node1.example:${port}`]) {
      assert.equal((await ask('GET /api/v1/cluster', `Host: ${host}`)).status, 200, host)
    }
  })

  it('serves metrics and probes under any Host, or none', async () => {
    for (const header of ['Host: odradek_cluster', 'Host: node9.example:9644', 'X: no host']) {
      for (const path of ['/metrics', '/metrics/kafka', '/livez', '/readyz']) {
        assert.equal((await ask(`GET ${path}`, header)).status, 200, `${path} ${header}`)
      }
    }
    assert.equal((await talk(port, 'OPTIONS /readyz HTTP/1.0\r\n\r\n')).status, 200)
  })

  it('rejects oversized headers and data that is not HTTP', async () => {
    const long = `Host: localhost\r\nX: ${'y'.repeat(20_000)}`
    assert.equal((await ask('GET /livez', long)).status, 431)
    assert.equal((await talk(port, '\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03')).status, 400)
    assert.equal((await talk(port, '\0\0\0\x12\0\x12\0\0\0\0\0\x01\0\0\r\n\r\n')).status, 400)
  })

  it('times out a request that is never completed', async () => {
    const impatient = new AdminServer(SILENT, [], 200)
    await impatient.listen('127.0.0.1', 0)
    const slow = await talk(impatient.port, 'GET /livez HTTP/1.1\r\nHost: localhost\r\n')
    assert.equal(slow.status, 400)
    await impatient.close()
  })

  it('closes an unused connection without a response', async () => {
    const impatient = new AdminServer(SILENT, [], 200)
    await impatient.listen('127.0.0.1', 0)
    const received = await connect(impatient.port, '127.0.0.1').toArray()
    await impatient.close()
    assert.deepEqual(received, [])
  })

  it('responds to a request that takes several idle timeouts', async () => {
    const impatient = new AdminServer(SILENT, [], 200)
    await impatient.listen('127.0.0.1', 0)
    impatient.show(Object.assign(new Pages(), { drainMs: 1000 }))
    const headers = 'Host: localhost\r\nX-Odradek-Drain: 5000\r\nConnection: close'
    const { status } = await talk(
      impatient.port,
      `POST /api/v1/drain HTTP/1.1\r\n${headers}\r\n\r\n`,
    )
    await impatient.close()
    assert.equal(status, 200)
  })

  it('disconnects a client that stops reading its response', async () => {
    const impatient = new AdminServer(SILENT, [], 200)
    await impatient.listen('127.0.0.1', 0)
    const metricsBytes = 48 * 1024 * 1024
    impatient.show(Object.assign(new Pages(), { metricsBytes }))
    const socket = connect(impatient.port, '127.0.0.1').pause()
    socket.write('GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n')
    await delay(realClock, 1500)
    const received = Buffer.concat(await socket.toArray())
    await impatient.close()
    assert.ok(received.length < metricsBytes)
  })

  it('applies backpressure while responses are unread', async () => {
    pages.metricsBytes = 16 * 1024 * 1024
    const sockets: Socket[] = []
    for (let i = 0; i < 8; i++) {
      const socket = connect(port, '127.0.0.1', () => {
        socket.write(`GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n`)
      })
      socket.pause()
      socket.on('error', () => {})
      sockets.push(socket)
    }
    let status = 0
    for (let tries = 0; tries < 200 && status !== 503; tries++) {
      status = (await ask('HEAD /metrics')).status
    }
    pages.metricsBytes = 10
    for (const socket of sockets) socket.destroy()
    assert.equal(status, 503)
    for (let tries = 0; tries < 200 && status !== 200; tries++) {
      status = (await ask('GET /metrics')).status
    }
    assert.equal(status, 200)
  })

  it('survives an endpoint that throws', async () => {
    pages.failure = new Error('a secret detail')
    const answer = await ask('GET /api/v1/cluster')
    pages.failure = undefined
    assert.equal(answer.status, 500)
    assert.doesNotMatch(answer.body, /secret detail/)
    assert.equal((await ask('GET /api/v1/cluster')).status, 200)
  })

  it('reports a port that is already in use', async () => {
    const other = new AdminServer(SILENT, [])
    await assert.rejects(other.listen('127.0.0.1', port), (error: unknown) => {
      assert.ok(error instanceof UserError)
      assert.match(error.message, new RegExp(`http.address 127.0.0.1:${port} is already in use`))
      return true
    })
    await other.close()
  })
})
