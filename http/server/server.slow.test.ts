import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { connect, type Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { delay } from '../../base/clock.ts'
import { UserError } from '../../base/errors.ts'
import { SILENT } from '../../base/logger.ts'
import { realClock } from '../../base/real/clock.ts'
import { realRandom } from '../../base/real/random.ts'
import { until } from '../../base/testing/until.ts'
import { ALLOW_ALL, ANONYMOUS } from '../../kafka/client-permissions.ts'
import { nodeSettings } from '../../kafka/config/testing/node-settings.ts'
import { ROUTES, type Route, urlPathOf } from '../api/routes.ts'
import type { Authenticator } from './authenticator.ts'
import { CONNECTIONS_MAX } from './connections.ts'
import { DrainToken, readDrainToken } from './drain-token.ts'
import { HttpError } from './errors.ts'
import { Gatekeeper } from './gatekeeper.ts'
import type { Handlers } from './handlers.ts'
import type { Api } from './router.ts'
import { HttpServer } from './server.ts'

/** An API with the real gatekeeper. A token is the name of its user, and only root has ACLs. */
class TestApi implements Api {
  readonly clock = realClock
  readonly gatekeeper: Gatekeeper
  readonly drains: number[] = []
  isReady = true
  metricsBytes = 10
  drainMs = 0
  failure: Error | undefined

  readonly handlers = {
    metrics: () => ({ type: 'text/plain', pieces: [Buffer.alloc(this.metricsBytes, 'm')] }),
    kafkaMetrics: ({ accept = '' }) => ({ type: 'text/plain', pieces: [Buffer.from(accept)] }),
    localCluster: () => {
      if (this.failure !== undefined) throw this.failure
      return { clusterId: 'c' }
    },
    localTopic: ({ topic }: { topic: string }) => {
      if (topic === 'a/b') return { name: topic }
      throw new HttpError(404, 'NOT_FOUND', 'No such topic')
    },
    drain: async ({ timeoutMs }: { timeoutMs: number }) => {
      this.drains.push(timeoutMs)
      await delay(realClock, this.drainMs)
      return { isDrained: timeoutMs > 1 }
    },
    records: () => ({}),
    live: async (_request: object, _context: object, send: (...event: unknown[]) => unknown) => {
      for (;;) await Promise.all([send('overview', {}), delay(realClock, 20)])
    },
  } as unknown as Handlers

  constructor(flags: Record<string, string> = {}, drainToken?: DrainToken) {
    const logIn = async (given?: { token?: string }) => {
      if (given?.token === undefined) throw new HttpError(401, 'SASL_AUTHENTICATION_FAILED', '')
      return { principal: `User:${given.token}`, isCurrent: () => true }
    }
    this.gatekeeper = new Gatekeeper({
      world: { clock: realClock, random: realRandom, logger: SILENT },
      settings: nodeSettings({ 'log.dirs': '/d', 'http.address': '127.0.0.1:9644', ...flags }),
      clusterId: 'c',
      hasFaults: false,
      endSessionsEverywhere: async () => [],
      isRestricted: () => 'authorizer.class.name' in flags,
      drainToken,
      authenticator: () => ({ logIn }) as unknown as Authenticator,
      permissionsOf: ({ principal }) => {
        const isOpen = principal === ANONYMOUS && !('authorizer.class.name' in flags)
        return { ...ALLOW_ALL, check: () => isOpen || principal === 'User:root' }
      },
    })
  }

  readiness = () => ({
    isReady: this.isReady,
    state: 'running',
    status: 'running',
    reasons: this.isReady ? [] : ['fenced'],
  })
  clusterFor = () => undefined as never
  close() {}
}

const LOGIN = { listeners: 'SASL_PLAINTEXT://:0', 'sasl.enabled.mechanisms': 'PLAIN' }
const ALL_ROUTES: readonly Route[] = Object.values(ROUTES)
const lineOf = (route: Route) => `${route.method} ${urlPathOf(route).replace(/\{\w+\}/g, '0')}`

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

describe('http/server/server', () => {
  const pages = new TestApi()
  let server: HttpServer
  let port = 0

  before(async () => {
    server = new HttpServer(SILENT, ['node1.example'])
    await server.listen('127.0.0.1', 0)
    port = server.port
  })
  afterEach(() => server.attach(pages))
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
      status: 'running',
      reasons: ['fenced'],
    })
  })

  const withHeaders = (line: string, ...headers: string[]) =>
    ask(line, [`Host: localhost:${port}`, ...headers].join('\r\n'))

  it('applies the same login and origin rules to every route', async () => {
    server.attach(new TestApi(LOGIN))
    const valid = ['X-Odradek-Request: 1', 'X-Odradek-Drain: 5', 'Content-Type: application/json']
    for (const route of ALL_ROUTES.filter(({ scope }) => scope !== 'probes')) {
      const line = lineOf(route)
      const status = async (...headers: string[]) =>
        (await withHeaders(line, ...valid, ...headers)).status
      const root = 'Authorization: Bearer root'
      assert.equal(await status(root, 'Sec-Fetch-Site: cross-site'), 403, line)
      assert.equal(await status(root, 'Origin: http://evil.example'), 403, line)
      if (route.needs?.includes('public')) continue
      assert.equal(await status(), 401, line)
      if (route.isLocal) assert.equal(await status('Authorization: Bearer alice'), 403, line)
    }
    assert.match((await ask('GET /metrics')).headers, /www-authenticate: basic/)
    for (const path of ['/livez', '/readyz']) assert.equal((await ask(`GET ${path}`)).status, 200)
  })

  it('serves local routes with any query, and only the headers for HEAD', async () => {
    const answer = await ask('GET /api/v1/cluster?pretty=1')
    assert.equal(answer.body, '{\n  "clusterId": "c"\n}\n')
    assert.match(answer.headers, /x-content-type-options: nosniff/)
    assert.deepEqual(JSON.parse((await ask('GET /api/v1/topics/a%2Fb')).body), { name: 'a/b' })
    assert.equal((await ask('GET /metrics?name=x')).body, 'm'.repeat(10))
    assert.equal((await withHeaders('GET /metrics/kafka', 'Accept: a/b')).body, 'a/b')
    const head = await ask('HEAD /metrics')
    assert.equal(head.body, '')
    assert.match(head.headers, /content-length: 10/)
  })

  it('offers records to a local user, but not through a proxy', async () => {
    const line = 'GET /api/v1/cluster/topics/t/records'
    assert.equal((await ask(line)).status, 200)
    assert.equal((await withHeaders(line, `Referer: http://localhost:${port}/`)).status, 200)
    const proxied = [
      talk(port, `${line} HTTP/1.0\r\nHost: 127.0.0.1:${port}\r\n\r\n`),
      ...['localhost:1', 'node1.example', '192.0.2.1'].map((host) => ask(line, `Host: ${host}`)),
      ...['Referer: http://localhost:1/', 'Via: x', 'X-Forwarded-Proto: https'].map((header) =>
        withHeaders(line, header),
      ),
    ]
    for (const { body } of await Promise.all(proxied)) assert.match(body, /FEATURE_DISABLED/)
  })

  it("prefers a session to a proxy's Authorization header, and accepts large headers", async () => {
    server.attach(new TestApi(LOGIN))
    const forwarded = ['Authorization: Basic eDp5', 'X-Odradek-Request: 1']
    assert.match((await withHeaders('GET /api/v1/session', ...forwarded)).body, /"principal":null/)
    const body = '{"token":"root"}'
    const headers = ['Host: localhost', 'Content-Type: application/json', ...forwarded]
    const login = await fetch(`http://127.0.0.1:${port}/api/v1/session`, {
      method: 'POST',
      headers: headers.slice(1).map((header) => header.split(': ') as [string, string]),
      body,
    })
    assert.match(login.headers.get('keep-alive')!, /timeout=620/)
    const cookie = `Cookie: sso=${'x'.repeat(70_000)}; ${login.headers.getSetCookie()[0]}`
    assert.equal((await withHeaders('GET /api/v1/cluster', ...forwarded, cookie)).status, 200)
  })

  it('serves probes and users while silent sockets fill the server', async () => {
    const stream = await openStream('root')
    const silent = Array.from({ length: CONNECTIONS_MAX + 50 }, () =>
      connect(port, '127.0.0.1').on('error', () => {}),
    )
    try {
      const closed = () => silent.filter((socket) => socket.resume().destroyed).length
      await until('sockets are evicted', () => closed() >= 50)
      assert.equal((await ask('GET /livez')).status, 200)
      assert.equal(stream.socket.destroyed, false)
    } finally {
      for (const socket of [...silent, stream.socket]) socket.destroy()
    }
  })

  it('limits the requests that one connection may pipeline', async () => {
    server.attach(Object.assign(new TestApi(), { drainMs: 20 }))
    const request = 'POST /api/v1/drain HTTP/1.1\r\nHost: localhost\r\nX-Odradek-Drain: 7\r\n\r\n'
    const { body } = await talk(port, request.repeat(40))
    assert.deepEqual([body.split('isDrained').length - 1, body.split(' 429 ').length - 1], [16, 1])
  })

  function openStream(user: string): Promise<{ socket: Socket; status: number }> {
    const socket = connect(port, '127.0.0.1').on('error', () => {})
    const headers = `Host: localhost\r\nAuthorization: Bearer ${user}`
    socket.write(`GET /api/v1/cluster/live HTTP/1.1\r\n${headers}\r\n\r\n`)
    return new Promise((resolve) => {
      socket.once('data', (head) =>
        resolve({ socket, status: Number(head.toString().slice(9, 12)) }),
      )
    })
  }

  it('lets a user open a stream however many others hold', async () => {
    server.attach(new TestApi(LOGIN))
    const streams = []
    try {
      for (let at = 0; at < 200; at++) streams.push(await openStream(`user${Math.floor(at / 40)}`))
      assert.equal(streams.slice(0, 40).filter(({ status }) => status === 200).length, 32)
      streams.push(await openStream('root'))
      assert.equal(streams.at(-1)!.status, 200)
    } finally {
      for (const { socket } of streams) socket.destroy()
    }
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

  it('drains a secured or read-only node only with its token or the Alter permission', async () => {
    const directory = mkdtempSync(join(tmpdir(), 'odradek-drain-'))
    const token = new DrainToken(directory)
    token.write(port, SILENT)
    try {
      for (const flags of [LOGIN, { 'http.changes': 'false' }, { 'http.tls': 'proxy' }]) {
        const api = new TestApi(flags, token)
        server.attach(api)
        const anonymous = await drain()
        assert.equal(anonymous.status, 401)
        assert.equal((await drain(`X-Odradek-Drain-Token: ${'0'.repeat(64)}`)).status, 401)
        assert.equal((await drain('Authorization: Bearer alice')).status, 403)
        assert.deepEqual(api.drains, [])
        const { tokenFile } = JSON.parse(anonymous.body)
        if (process.platform !== 'win32') assert.equal(statSync(tokenFile).mode & 0o077, 0)
        assert.equal(readDrainToken(tokenFile, port + 1), undefined)
        const header = `X-Odradek-Drain-Token: ${readDrainToken(tokenFile, port)}`
        assert.equal((await drain(header)).status, 200)
        assert.equal((await drain('Authorization: Bearer root')).status, 200)
        assert.deepEqual(api.drains, [7, 7])
      }
    } finally {
      rmSync(directory, { recursive: true })
    }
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
      assert.equal((await ask('GET /api/v1/session', `Host: ${host}`)).status, 200, host)
    }
  })

  it('applies ACLs to anonymous scrapes, direct or through a proxy', async () => {
    const authorizer = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'
    server.attach(new TestApi({ 'authorizer.class.name': authorizer }))
    for (const line of ['GET /metrics', 'GET /metrics/kafka']) {
      assert.equal((await ask(line, `Host: node9.example:${port}`)).status, 403)
      assert.equal((await ask(line, 'Host: localhost:1')).status, 403)
      assert.equal((await withHeaders(line, 'X-Forwarded-For: 192.0.2.1')).status, 403)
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
    const long = `Host: localhost\r\nX: ${'y'.repeat(100_000)}`
    assert.equal((await ask('GET /livez', long)).status, 431)
    assert.equal((await talk(port, '\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03')).status, 400)
    assert.equal((await talk(port, '\0\0\0\x12\0\x12\0\0\0\0\0\x01\0\0\r\n\r\n')).status, 400)
  })

  it('times out a request that is never completed', async () => {
    const impatient = new HttpServer(SILENT, [], 200)
    await impatient.listen('127.0.0.1', 0)
    const slow = await talk(impatient.port, 'GET /livez HTTP/1.1\r\nHost: localhost\r\n')
    assert.equal(slow.status, 400)
    await impatient.close()
  })

  it('closes an unused connection without a response', async () => {
    const impatient = new HttpServer(SILENT, [], 200)
    await impatient.listen('127.0.0.1', 0)
    const received = await connect(impatient.port, '127.0.0.1').toArray()
    await impatient.close()
    assert.deepEqual(received, [])
  })

  it('responds to a request that takes several idle timeouts', async () => {
    const impatient = new HttpServer(SILENT, [], 800)
    await impatient.listen('127.0.0.1', 0)
    impatient.attach(Object.assign(new TestApi(), { drainMs: 4000 }))
    const headers = 'Host: localhost\r\nX-Odradek-Drain: 5000\r\nConnection: close'
    const { status } = await talk(
      impatient.port,
      `POST /api/v1/drain HTTP/1.1\r\n${headers}\r\n\r\n`,
    )
    await impatient.close()
    assert.equal(status, 200)
  })

  it('disconnects a client that stops reading its response', async () => {
    const impatient = new HttpServer(SILENT, [], 800)
    await impatient.listen('127.0.0.1', 0)
    const metricsBytes = 48 * 1024 * 1024
    impatient.attach(Object.assign(new TestApi(), { metricsBytes }))
    let served: Socket | undefined
    const onRequest = (event: unknown) => (served = (event as { socket: Socket }).socket)
    subscribe('http.server.request.start', onRequest)
    const socket = connect(impatient.port, '127.0.0.1').pause()
    socket.write('GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n')
    await until('the server disconnects', () => served?.destroyed === true)
    unsubscribe('http.server.request.start', onRequest)
    const received = Buffer.concat(await socket.toArray())
    await impatient.close()
    assert.ok(received.length < metricsBytes)
  })

  it('limits the unread responses of each user', async () => {
    const api = Object.assign(new TestApi(), { metricsBytes: 15 * 1024 * 1024 })
    server.attach(api)
    const sockets = Array.from({ length: 8 }, () => {
      const socket = connect(port, '127.0.0.1').on('error', () => {})
      socket.pause().write('GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n')
      return socket
    })
    const hasStatus = async (status: number) => (await ask('HEAD /metrics')).status === status
    try {
      await until('the limit is reached', () => hasStatus(429))
      assert.equal((await withHeaders('HEAD /metrics', 'X-Real-IP: 192.0.2.1')).status, 200)
    } finally {
      for (const socket of sockets) socket.destroy()
    }
    await until('the limit is released', () => hasStatus(200))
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
    const other = new HttpServer(SILENT, [])
    await assert.rejects(other.listen('127.0.0.1', port), (error: unknown) => {
      assert.ok(error instanceof UserError)
      assert.match(error.message, new RegExp(`http.address 127.0.0.1:${port} is already in use`))
      return true
    })
    await other.close()
  })
})
