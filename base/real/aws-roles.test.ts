/** Every endpoint here is one mock on loopback, which plays S3, STS, ECS and EC2. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import type { AddressInfo, Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { ObjectStoreError } from '../object-store.ts'
import { until } from '../testing/until.ts'
import type { Environment } from './aws-service.ts'
import { S3Store } from './s3-store.ts'

const ROLES = '/latest/meta-data/iam/security-credentials/'
const ACTION = 'AssumeRoleWithWebIdentity'

const xml = (name: string, content: string) => `<${name}>${content}</${name}>`
const stsError = (code: string) =>
  xml('ErrorResponse', xml('Error', xml('Code', code) + xml('Message', 'hush')))

describe('base/real/aws-roles', () => {
  let server: Server
  let origin: string
  let directory: string
  let tokenFile: string
  let issued: number
  let lifetimeMs: number
  let failure: [status: number, body: string] | 'hang' | undefined
  let failsOnce: boolean
  let isStoreRejecting: boolean
  /** Runs before S3 responds. */
  let beforeStore: (() => Promise<void>) | undefined
  /** The connections that have asked for credentials. */
  let sockets: Socket[]
  let skippedMs = 0
  let paths: string[]
  const stores: S3Store[] = []
  const wallNow = Date.now
  const ownEnvironment = process.env
  /** Windows has no default for it, and the tests replace the environment. */
  const temporary = tmpdir()

  /** Returns undefined for a request that lacks its token. S3 returns the credentials it got. */
  function respond({ method, url, headers }: IncomingMessage, body: string): string | undefined {
    if (url!.startsWith('/logs/')) {
      if (isStoreRejecting) return undefined
      const [, id] = /Credential=(\w+)/.exec(headers.authorization!)!
      return `${id} ${headers['x-amz-security-token']}`
    }
    if (url === '/latest/api/token') return method === 'PUT' ? 'session' : undefined
    const hasSession = headers['x-aws-ec2-metadata-token'] === 'session'
    if (url === ROLES) return hasSession ? 'broker\n' : undefined
    const form = new URLSearchParams(body)
    const isSts = form.get('WebIdentityToken') === 'hush-token' && form.get('RoleArn') === 'role'
    const isContainer = url === '/container' && headers.authorization === 'hush-token'
    if (!isSts && !isContainer && !(hasSession && url === `${ROLES}broker`)) return undefined
    const Expiration = new Date(Date.now() + lifetimeMs).toISOString()
    const keys = { AccessKeyId: `KEY${++issued}`, SecretAccessKey: 'hush', Expiration }
    if (!isSts) return JSON.stringify({ ...keys, Token: 'token' })
    const fields = Object.entries({ ...keys, SessionToken: 'token' })
    const credentials = xml('Credentials', fields.map(([name, it]) => xml(name, it)).join(''))
    return xml(`${ACTION}Response`, xml(`${ACTION}Result`, credentials))
  }

  function open(variables: Environment, usesInstanceProfile: boolean): () => Promise<string> {
    const place = { bucket: 'logs', region: 'eu-west-1', endpoint: origin, isPathStyle: true }
    const keys = { accessKeyId: undefined, secretAccessKey: undefined, credentialsFile: undefined }
    const mocks = { AWS_ENDPOINT_URL_STS: origin, AWS_EC2_METADATA_SERVICE_ENDPOINT: origin }
    const location = { kind: 's3', ...place, ...keys, usesInstanceProfile } as const
    // Amazon's providers read `process.env` themselves, and default to real addresses.
    process.env = { HOME: directory, ...mocks, ...variables }
    const store = new S3Store(location, process.env)
    stores.push(store)
    return async () => {
      // The age of the credentials is checked before the first await.
      const { now } = performance
      const nowMs = performance.now() + skippedMs
      performance.now = () => nowMs
      const response = store.get('key')
      performance.now = now
      return String(await response)
    }
  }

  function passReloadInterval(): void {
    skippedMs += 6000
  }

  const sources: Record<string, () => Environment> = {
    'a web identity': () => ({ AWS_WEB_IDENTITY_TOKEN_FILE: tokenFile, AWS_ROLE_ARN: 'role' }),
    'a container with a token file': () => ({
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `${origin}/container`,
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: tokenFile,
    }),
    'a container with a token': () => ({
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `${origin}/container`,
      AWS_CONTAINER_AUTHORIZATION_TOKEN: 'hush-token',
    }),
    'an instance': () => ({}),
    'an instance behind a proxy': () => ({ AWS_EC2_METADATA_SERVICE_ENDPOINT: `${origin}/proxy/` }),
  }

  beforeEach(async () => {
    directory = mkdtempSync(join(temporary, 'odradek-roles-'))
    tokenFile = join(directory, 'token')
    writeFileSync(tokenFile, 'hush-token\n')
    issued = 0
    paths = []
    lifetimeMs = 3_600_000
    failure = undefined
    failsOnce = false
    isStoreRejecting = false
    beforeStore = undefined
    sockets = []
    server = createServer(async (request, response) => {
      const body = await text(request)
      paths.push(request.url!)
      request.url = request.url!.replace(/^\/proxy/, '')
      const isForStore = request.url!.startsWith('/logs/')
      if (!isForStore) sockets.push(request.socket)
      else await beforeStore?.()
      const failed = isForStore ? undefined : failure
      if (failsOnce) failure = undefined
      if (failed === 'hang') return
      const result = failed?.[1] ?? respond(request, body)
      response.writeHead(failed?.[0] ?? (result ? 200 : 401)).end(result)
    })
    server.keepAliveTimeout = 0
    await once(server.listen(0, '127.0.0.1'), 'listening')
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  })

  after(() => {
    process.env = ownEnvironment
  })

  afterEach(async () => {
    Date.now = wallNow
    for (const store of stores.splice(0)) store.close()
    server.closeAllConnections()
    await once(server.close(), 'close')
    rmSync(directory, { recursive: true })
  })

  for (const [name, variables] of Object.entries(sources)) {
    it(`renews the credentials of ${name} only shortly before they expire`, async () => {
      const used = open(variables(), name.startsWith('an instance'))
      lifetimeMs = 60_000
      assert.deepEqual(await Promise.all([used(), used()]), ['KEY1 token', 'KEY1 token'])
      failure = 'hang'
      paths = []
      passReloadInterval()
      assert.equal(await Promise.race([used(), sleep(4000, 'late', { ref: false })]), 'KEY1 token')
      await until('the renewal hangs', () => paths.length > 1)
      failure = undefined
      lifetimeMs = 3_600_000
      passReloadInterval()
      await until('they are renewed', async () => (await used()) !== 'KEY1 token')
      const count = issued
      passReloadInterval()
      // A needless renewal would run in the background, and take up to three round trips.
      for (let trip = 0; trip < 10; trip++) await used()
      assert.equal(issued, count)
    })

    it(`keeps the credentials of ${name} during an outage, while S3 accepts them`, async () => {
      const used = open(variables(), name.startsWith('an instance'))
      lifetimeMs = 60_000
      assert.equal(await used(), 'KEY1 token')
      Date.now = () => wallNow() + 120_000
      failure = [503, '']
      passReloadInterval()
      assert.equal(await used(), 'KEY1 token')
      const count = sockets.length
      assert.equal(await used(), 'KEY1 token')
      assert.equal(sockets.length, count)
      isStoreRejecting = true
      await assert.rejects(used(), { code: 'unavailable' })
      await assert.rejects(used(), { code: /throttled|unavailable/, message: /credentials from/ })
      isStoreRejecting = false
      failure = undefined
      passReloadInterval()
      assert.equal(await used(), 'KEY2 token')
    })

    it(`reports a failure for ${name}, and quotes no secret`, async () => {
      const used = open(variables(), name.startsWith('an instance'))
      for (const [status, body, code] of [
        [403, stsError('AccessDenied'), 'rejected'],
        [429, stsError('Throttling'), 'throttled'],
        [200, '{"SecretAccessKey":hush', undefined],
        [200, '{"SecretAccessKey":"hush"}', undefined],
      ] as const) {
        failure = [status, body]
        passReloadInterval()
        const error = await used().catch((error) => error)
        assert.ok(error instanceof ObjectStoreError, body)
        if (code !== undefined) assert.equal(error.code, code, error.message)
        assert.doesNotMatch(inspect(error, { depth: 10 }), /hush/)
      }
    })

    it(`lets the store's next attempt succeed after one 503 for ${name}`, async () => {
      const used = open(variables(), name.startsWith('an instance'))
      failure = [503, '']
      failsOnce = true
      await assert.rejects(used(), { code: /throttled|unavailable/ })
      assert.equal(await used(), 'KEY1 token')
    })
  }

  it('retries a request whose expired credentials are renewed while it is in flight', async () => {
    const used = open(sources['a web identity']!(), false)
    await used()
    Date.now = () => wallNow() + 2 * lifetimeMs
    failure = [503, '']
    passReloadInterval()
    await used()
    failure = undefined
    passReloadInterval()
    beforeStore = async () => {
      beforeStore = undefined
      await until('they are renewed', async () => (await used()) === 'KEY2 token')
      isStoreRejecting = true
    }
    await assert.rejects(used(), { code: 'unavailable' })
    await assert.rejects(used(), { code: 'rejected' })
  })

  it('leaves no connection to STS open', async () => {
    const used = open(sources['a web identity']!(), false)
    failure = [503, '']
    await assert.rejects(used())
    failure = undefined
    await used()
    await until('they are closed', () => sockets.every((socket) => socket.destroyed))
  })

  it('retries the temporary errors that STS reports with status 400', async () => {
    const used = open(sources['a web identity']!(), false)
    for (const code of ['InvalidIdentityToken', 'IDPCommunicationError', 'Throttling']) {
      failure = [400, stsError(code)]
      await assert.rejects(used(), {
        code: code === 'Throttling' ? 'throttled' : 'unavailable',
        message: new RegExp(code),
      })
    }
    failure = undefined
    assert.equal(await used(), 'KEY1 token')
  })

  it('does not ask STS again for each request after it has denied access', async () => {
    const used = open(sources['a web identity']!(), false)
    failure = [403, stsError('AccessDenied')]
    for (let count = 0; count < 3; count++) await assert.rejects(used(), { code: 'rejected' })
    assert.equal(paths.length, 1)
  })

  it("reaches only STS, whatever options the environment has for Amazon's clients", async () => {
    const options = {
      AWS_DEFAULTS_MODE: 'auto',
      AWS_USE_FIPS_ENDPOINT: 'true',
      AWS_USE_DUALSTACK_ENDPOINT: 'true',
      AWS_PROFILE: 'missing',
    }
    assert.equal(await open({ ...sources['a web identity']!(), ...options }, false)(), 'KEY1 token')
    assert.deepEqual(paths, ['/', '/logs/key'])
  })

  it('keeps the path of an endpoint', async () => {
    await open(sources['an instance behind a proxy']!(), true)()
    assert.equal(paths.splice(0)[0], '/proxy/latest/api/token')
    await open({ ...sources['a web identity']!(), AWS_ENDPOINT_URL_STS: `${origin}/sts` }, false)()
    assert.equal(paths[0], '/sts')
  })

  it("accepts a container's response without a token, or with a time zone", async () => {
    const keys = { AccessKeyId: 'OWN', SecretAccessKey: 'hush' }
    for (const Token of [undefined, 'token']) {
      failure = [200, JSON.stringify({ ...keys, Token, Expiration: '2999-01-01T00:00:00+00:00' })]
      assert.equal(await open(sources['a container with a token']!(), false)(), `OWN ${Token}`)
    }
  })

  it('obeys AWS_EC2_METADATA_DISABLED', async () => {
    const used = open({ AWS_EC2_METADATA_DISABLED: 'true' }, true)
    await assert.rejects(used(), { code: 'rejected', message: /AWS_EC2_METADATA_DISABLED/ })
    assert.deepEqual(paths, [])
    assert.equal(await open({ AWS_EC2_METADATA_DISABLED: 'false' }, true)(), 'KEY1 token')
  })

  it("asks EC2's metadata service only if it is enabled and there is no other source", async () => {
    failure = [500, '']
    await assert.rejects(open({}, false)(), /No S3 credentials are configured/)
    const keys = { AWS_ACCESS_KEY_ID: 'VARIABLE', AWS_SECRET_ACCESS_KEY: 'hush' }
    assert.equal(await open(keys, true)(), 'VARIABLE undefined')
  })
})
