/** Every endpoint here is one mock on loopback, which plays S3, STS, ECS and EC2. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { inspect } from 'node:util'
import { until } from '../testing/until.ts'
import type { Environment } from './aws-service.ts'
import { S3Store } from './s3-store.ts'

const ROLES = '/latest/meta-data/iam/security-credentials/'

describe('base/real/aws-roles', () => {
  let server: Server
  let origin: string
  let directory: string
  let tokenFile: string
  let issued: number
  let lifetimeMs: number
  let failure: [status: number, body: string] | 'hang' | undefined
  let skippedMs = 0
  const stores: S3Store[] = []

  /** Returns undefined for a request that lacks its token. S3 returns the credentials it got. */
  function respond({ method, url, headers }: IncomingMessage, body: string): string | undefined {
    if (url!.startsWith('/logs/')) {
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
    return fields.map(([name, value]) => `<${name}>${value}</${name}>`).join('')
  }

  function open(variables: Environment, usesInstanceProfile: boolean): () => Promise<string> {
    const place = { bucket: 'logs', region: 'eu-west-1', endpoint: origin, isPathStyle: true }
    const keys = { accessKeyId: undefined, secretAccessKey: undefined, credentialsFile: undefined }
    const mocks = { AWS_ENDPOINT_URL_STS: origin, AWS_EC2_METADATA_SERVICE_ENDPOINT: origin }
    const location = { kind: 's3', ...place, ...keys, usesInstanceProfile } as const
    const store = new S3Store(location, { ...mocks, ...variables })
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
  }

  beforeEach(async () => {
    directory = mkdtempSync(join(tmpdir(), 'odradek-roles-'))
    tokenFile = join(directory, 'token')
    writeFileSync(tokenFile, 'hush-token\n')
    issued = 0
    lifetimeMs = 3_600_000
    failure = undefined
    server = createServer(async (request, response) => {
      const body = await text(request)
      const failed = request.url!.startsWith('/logs/') ? undefined : failure
      if (failed === 'hang') return
      const result = failed?.[1] ?? respond(request, body)
      response.writeHead(failed?.[0] ?? (result ? 200 : 401), { connection: 'close' }).end(result)
    })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  })

  afterEach(async () => {
    for (const store of stores.splice(0)) store.close()
    server.closeAllConnections()
    await once(server.close(), 'close')
    rmSync(directory, { recursive: true })
  })

  for (const [name, variables] of Object.entries(sources)) {
    it(`renews the credentials of ${name} only shortly before they expire`, async () => {
      const used = open(variables(), name === 'an instance')
      lifetimeMs = 60_000
      assert.deepEqual(await Promise.all([used(), used()]), ['KEY1 token', 'KEY1 token'])
      failure = 'hang'
      passReloadInterval()
      assert.equal(await Promise.race([used(), sleep(4000, 'late', { ref: false })]), 'KEY1 token')
      failure = undefined
      lifetimeMs = 3_600_000
      await until('they are renewed', async () => {
        if (issued === 1) passReloadInterval()
        return (await used()) !== 'KEY1 token'
      })
      const count = issued
      passReloadInterval()
      await used()
      assert.equal(issued, count)
    })

    it(`reports a failure for ${name}, and quotes no secret`, async () => {
      const used = open(variables(), name === 'an instance')
      for (const [status, body, code] of [
        [403, '<Code>AccessDenied</Code><Message>hush</Message>', 'rejected'],
        [400, '<Code>Throttling</Code>', 'unavailable'],
        [200, '{"SecretAccessKey":hush', 'rejected'],
        [200, '{"SecretAccessKey":"hush"}', 'rejected'],
      ] as const) {
        failure = [status, body]
        passReloadInterval()
        const error = await used().catch((error) => error)
        assert.equal(error.code, code, body)
        assert.doesNotMatch(inspect(error, { depth: 10 }), /hush/)
      }
    })
  }

  it("asks EC2's metadata service only if it is enabled and there is no other source", async () => {
    failure = [500, '']
    await assert.rejects(open({}, false)(), /No S3 credentials are configured/)
    const keys = { AWS_ACCESS_KEY_ID: 'VARIABLE', AWS_SECRET_ACCESS_KEY: 'hush' }
    assert.equal(await open(keys, true)(), 'VARIABLE undefined')
  })
})
