import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import * as fc from 'fast-check'
import type { Exchange } from '../../../base/security/mechanisms.ts'
import { credentialOf, type ScramCredential, saltPassword } from '../../../base/security/scram.ts'
import { ScramClient } from '../../../base/security/scram-client.ts'
import {
  ILLEGAL_SASL_STATE,
  SASL_AUTHENTICATION_FAILED,
  UNSUPPORTED_SASL_MECHANISM,
} from '../../../base/wire/errors.ts'
import { metadata } from '../../api/03-metadata.ts'
import { saslHandshake as saslHandshakeApi } from '../../api/17-sasl-handshake.ts'
import { apiVersions as apiVersionsApi } from '../../api/18-api-versions.ts'
import { saslAuthenticate as saslAuthenticateApi } from '../../api/36-sasl-authenticate.ts'
import { describeUserScramCredentials } from '../../api/50-describe-user-scram-credentials.ts'
import { alterUserScramCredentials } from '../../api/51-alter-user-scram-credentials.ts'
import type { Api } from '../../api/define.ts'
import { registry } from '../../api/registry.ts'
import type { ServerOptions } from '../options.ts'
import { type Client, decodeResponse, Fixture, frame } from '../testing/fixture.ts'
import { SaslListener } from './sasl-session.ts'

const saslHandshake = saslHandshakeApi as unknown as Api
const saslAuthenticate = saslAuthenticateApi as unknown as Api
const apiVersions = apiVersionsApi as unknown as Api
const describeUsers = describeUserScramCredentials as unknown as Api
const alterUsers = alterUserScramCredentials as unknown as Api

const MECHANISM = 'SCRAM-SHA-512'
const KNOWN = ['alice', 'bob']
const SOFTWARE = { clientSoftwareName: 'test', clientSoftwareVersion: '1' }

describe('kafka/server/auth/sasl-handshake', () => {
  let credential: ScramCredential
  let fixture: Fixture
  let client: Client
  let known: readonly string[]

  before(async () => {
    const salted = { salt: randomBytes(24), iterations: 4096 }
    credential = credentialOf(MECHANISM, await saltPassword(MECHANISM, 'pw', salted), salted)
  })

  const pick = ({ errorCode, sessionLifetimeMs }: Ended) => [errorCode, sessionLifetimeMs]

  beforeEach(() => start())

  async function start(options: Partial<ServerOptions> = {}): Promise<void> {
    known = KNOWN
    const users = {
      secret: Buffer.alloc(32, 5),
      credential: (mechanism: string, user: string) =>
        mechanism === MECHANISM && known.includes(user) ? credential : undefined,
      describe: () => ({ errorCode: 0, errorMessage: null, results: [] }),
    }
    const features = () => ({ supported: [], finalizedEpoch: 1, finalized: [] })
    fixture = new Fixture(options, undefined, { users, cluster: { features } })
    const security = { isEncrypted: false, mechanisms: [MECHANISM] as const }
    await fixture.server.listen('SASL', '127.0.0.1', 9092, security)
    client = fixture.client()
  }

  const begin = (user: string, password: string) =>
    new ScramClient({ mechanism: MECHANISM, user, password }, randomBytes)

  function ask<T>(api: Api, version: number, request: unknown): T {
    client.send(api, version, request)
    return client.answer(api, version).body as T
  }

  async function logIn(user: string, password: string) {
    const scram = begin(user, password)
    const shake = ask<{ errorCode: number }>(saslHandshake, 1, { mechanism: MECHANISM })
    assert.equal(shake.errorCode, 0)
    const first = ask<{ authBytes: Buffer }>(saslAuthenticate, 2, { authBytes: scram.first() })
    client.send(saslAuthenticate, 2, { authBytes: await scram.last(first.authBytes) })
    return scram
  }

  it('serves an authenticated client under its principal', async () => {
    const versions = ask<{ apiKeys: { apiKey: number }[] }>(apiVersions, 3, SOFTWARE)
    const keys = versions.apiKeys.map(({ apiKey }) => apiKey)
    assert.deepEqual(
      [17, 36, 48, 50, 51].filter((key) => !keys.includes(key)),
      [],
    )
    const scram = await logIn('alice', 'pw')
    const end = client.answer(saslAuthenticate, 2).body as { errorCode: number; authBytes: Buffer }
    assert.equal(end.errorCode, 0)
    assert.ok(scram.isProof(end.authBytes))
    assert.equal(ask<{ errorCode: number }>(describeUsers, 0, { users: null }).errorCode, 0)
    assert.equal(fixture.server.probe.openConnections.get('SASL'), 1)
    assert.equal(fixture.server.probe.softwareConnections.get('test 1'), 1)
    const again = ask<{ errorCode: number }>(saslHandshake, 0, { mechanism: MECHANISM })
    assert.equal(again.errorCode, ILLEGAL_SASL_STATE, 'later messages have headers')
    client.connection.finish()
    assert.equal(fixture.server.connectionCount, 0)
    assert.deepEqual([fixture.server.probe.inFlight, fixture.server.probe.inFlightBytes], [0, 0])
  })

  interface Ended {
    readonly errorCode: number
    readonly sessionLifetimeMs: number
  }
  const isServed = () => {
    client.send(describeUsers, 0, { users: null })
    return !client.connection.isDestroyed && client.answer(describeUsers, 0) !== undefined
  }

  async function renew(user: string, password: string): Promise<Ended> {
    const scram = begin(user, password)
    const settled = () => new Promise(setImmediate)
    assert.equal(ask<Ended>(saslHandshake, 1, { mechanism: MECHANISM }).errorCode, 0)
    client.send(saslAuthenticate, 2, { authBytes: scram.first() })
    await settled()
    fixture.clock.endTurn()
    const first = client.answer(saslAuthenticate, 2).body as { authBytes: Buffer }
    client.send(saslAuthenticate, 2, { authBytes: await scram.last(first.authBytes) })
    await settled()
    fixture.clock.advance(100)
    await settled()
    fixture.clock.endTurn()
    return client.answer(saslAuthenticate, 2).body as Ended
  }

  it('disconnects only clients that do not re-authenticate in time', async () => {
    await start({ sessionMsMax: 1000 })
    await logIn('alice', 'pw')
    const end = client.answer(saslAuthenticate, 2).body as Ended
    assert.equal(end.sessionLifetimeMs, 1000)
    fixture.clock.advance(900)
    assert.ok(isServed())
    assert.deepEqual(pick(await renew('alice', 'pw')), [0, 1000])
    fixture.clock.advance(800)
    assert.ok(isServed(), 'it counts from the last login on')
    fixture.clock.advance(200)
    assert.equal(pick(await renew('alice', 'pw'))[0], 0, 'late is not too late')
    fixture.clock.advance(1000)
    assert.ok(!isServed())
    const { event, closeReason } = fixture.logger.lines.at(-1)!.fields
    assert.deepEqual([event, closeReason], ['connection.closed', 'denied'])
  })

  for (const responses of [0, 2]) {
    it(`closes a deleted user that stalls with ${responses} unread responses`, async () => {
      await start({ stallMs: 10_000 })
      await logIn('alice', 'pw')
      const { connection } = client
      connection.isReading = false
      for (let i = 0; i < responses; i++) {
        client.send(describeUsers, 0, { users: null })
        fixture.clock.endTurn()
      }
      known = []
      fixture.clock.advance(8000)
      assert.deepEqual([connection.isEnded, connection.isDestroyed], [true, false])
      connection.take(1)
      fixture.clock.advance(8000)
      assert.equal(connection.isDestroyed, responses === 0, 'a client that reads gets more time')
      fixture.clock.advance(8000)
      assert.ok(connection.isDestroyed)
      connection.finish()
      assert.equal(fixture.closedBy('denied'), 1)
    })
  }

  it('ends a session that re-authenticates with a wrong password or as another user', async () => {
    for (const [user, password] of [
      ['alice', 'wrong'],
      ['bob', 'pw'],
      ['nobody', 'pw'],
    ] as const) {
      await start({ sessionMsMax: 1000 })
      await logIn('alice', 'pw')
      client.answer(saslAuthenticate, 2)
      assert.deepEqual(pick(await renew(user, password)), [SASL_AUTHENTICATION_FAILED, 0])
      assert.equal(fixture.logger.lines.at(-1)!.fields['audit'], 'login')
      assert.ok(!isServed(), user)
    }
  })

  it('re-authenticates only with the same mechanism, and after a handshake', async () => {
    const security = { isEncrypted: false, mechanisms: [MECHANISM, 'PLAIN'] as const }
    await fixture.server.listen('BOTH', '127.0.0.1', 9093, security)
    client = fixture.client()
    await logIn('alice', 'pw')
    client.answer(saslAuthenticate, 2)
    const shake = (mechanism: string) => ask<Ended>(saslHandshake, 1, { mechanism }).errorCode
    assert.equal(shake('SCRAM-SHA-256'), UNSUPPORTED_SASL_MECHANISM)
    assert.equal(shake('PLAIN'), ILLEGAL_SASL_STATE)
    client.send(saslAuthenticate, 2, { authBytes: Buffer.from('\0alice\0pw') })
    await new Promise(setImmediate)
    fixture.clock.endTurn()
    assert.deepEqual(pick(client.answer(saslAuthenticate, 2).body as Ended), [
      ILLEGAL_SASL_STATE,
      0,
    ])
  })

  it('sends the same delayed error for a wrong password and an unknown user', async () => {
    const answers: unknown[] = []
    for (const user of ['alice', 'nobody']) {
      client = fixture.client()
      await logIn(user, 'wrong')
      assert.equal(client.connection.answers().length, 0, 'not at once')
      fixture.clock.advance(100)
      const { body } = client.answer(saslAuthenticate, 2)
      assert.equal((body as { errorCode: number }).errorCode, SASL_AUTHENTICATION_FAILED)
      answers.push(body)
      assert.equal(fixture.logger.lines.at(-1)!.fields['audit'], 'login')
      assert.ok(!client.connection.isEnded, 'the client has time to read the answer')
      client.send(describeUsers, 0, { users: null })
      fixture.clock.advance(1000)
      assert.ok(client.connection.isEnded)
      assert.equal(client.connection.answers().length, 0)
    }
    assert.deepEqual(answers[0], answers[1])
  })

  it('rejects a credential that is deleted in the middle of a SCRAM exchange', async () => {
    KNOWN.push('carol')
    const scram = begin('carol', 'pw')
    ask(saslHandshake, 1, { mechanism: MECHANISM })
    const first = ask<{ authBytes: Buffer }>(saslAuthenticate, 2, { authBytes: scram.first() })
    KNOWN.pop()
    client.send(saslAuthenticate, 2, { authBytes: await scram.last(first.authBytes) })
    fixture.clock.advance(100)
    const end = client.answer(saslAuthenticate, 2).body as Ended
    assert.equal(end.errorCode, SASL_AUTHENTICATION_FAILED)
  })

  /** Makes the listeners use `step` in place of a mechanism, and sends one SASL message. */
  async function authenticateWith(step: Exchange['step']): Promise<void> {
    const { exchangeOf } = SaslListener.prototype
    SaslListener.prototype.exchangeOf = () => ({ step })
    try {
      ask(saslHandshake, 1, { mechanism: MECHANISM })
    } finally {
      SaslListener.prototype.exchangeOf = exchangeOf
    }
    client.send(saslAuthenticate, 2, { authBytes: Buffer.from('message') })
    await new Promise(setImmediate)
    fixture.clock.advance(100)
    fixture.clock.endTurn()
  }
  const DONE = { kind: 'done', answer: Buffer.alloc(0), user: 'alice' } as const

  it('closes without a SASL error if the credentials cannot be checked', async () => {
    for (const isReauthentication of [false, true]) {
      client = fixture.client()
      if (isReauthentication) {
        await authenticateWith(() => DONE)
        client.answer(saslAuthenticate, 2)
      }
      await authenticateWith(() => ({ kind: 'refused', reason: 'busy', isRetriable: true }))
      assert.ok(client.connection.isDestroyed)
      assert.deepEqual(client.connection.answers(), [])
      assert.equal(fixture.logger.lines.at(-1)!.fields['event'], 'sasl.authentication_unavailable')
    }
  })

  it('accepts a credential with a fractional or very distant expiry time', async () => {
    for (const leftMs of [60_000.5, 1e300]) {
      client = fixture.client()
      await authenticateWith(async () => ({ ...DONE, endsAtMs: fixture.clock.nowMs() + leftMs }))
      const end = client.answer(saslAuthenticate, 2).body as Ended
      assert.equal(end.errorCode, 0)
      assert.ok(end.sessionLifetimeMs >= 60_000)
    }
  })

  it('closes only the connection if a response cannot be encoded', async () => {
    const unencodable = { ...DONE, answer: 5 as unknown as Buffer }
    for (const step of [() => unencodable, async () => unencodable]) {
      client = fixture.client()
      await authenticateWith(step)
      assert.ok(client.connection.isDestroyed)
      assert.equal(fixture.logger.lines.at(-1)!.fields['event'], 'sasl.authentication_error')
    }
  })

  it('serves no other request before authentication', () => {
    for (const [api, version, request] of [
      [metadata as unknown as Api, 0, { topics: [] }],
      [describeUsers, 0, { users: null }],
      [saslAuthenticate, 2, { authBytes: Buffer.from('n,,n=alice,r=abc') }],
    ] as const) {
      client = fixture.client()
      client.send(api, version, request)
      assert.ok(client.connection.isDestroyed, api.name)
      assert.equal(client.connection.answers().length, 0, api.name)
    }
  })

  it('serves no request that came together with the wrong password', async () => {
    const scram = begin('alice', 'wrong')
    ask(saslHandshake, 1, { mechanism: MECHANISM })
    const first = ask<{ authBytes: Buffer }>(saslAuthenticate, 2, { authBytes: scram.first() })
    const last = { authBytes: await scram.last(first.authBytes) }
    const both = [frame(saslAuthenticate, 2, 7, last), frame(describeUsers, 0, 8, { users: null })]
    client.connection.send(Buffer.concat(both))
    fixture.clock.advance(1000)
    fixture.clock.endTurn()
    assert.deepEqual(client.correlationIds(), [7])
  })

  it('serves requests pipelined behind the correct password', async () => {
    const scram = begin('alice', 'pw')
    ask(saslHandshake, 1, { mechanism: MECHANISM })
    const first = ask<{ authBytes: Buffer }>(saslAuthenticate, 2, { authBytes: scram.first() })
    const last = { authBytes: await scram.last(first.authBytes) }
    const both = [frame(saslAuthenticate, 2, 7, last), frame(describeUsers, 0, 8, { users: null })]
    client.connection.send(Buffer.concat(both), 5)
    fixture.clock.endTurn()
    assert.deepEqual(client.correlationIds(), [7, 8])
  })

  it('accepts SASL messages without headers after a v0 handshake', async () => {
    const scram = begin('alice', 'pw')
    ask(saslHandshake, 0, { mechanism: MECHANISM })
    const send = (message: Buffer) => {
      const size = Buffer.alloc(4)
      size.writeInt32BE(message.length)
      client.connection.send(Buffer.concat([size, message]))
      return client.connection.answers()[0]!
    }
    const end = send(await scram.last(send(scram.first())))
    assert.ok(scram.isProof(end))
    assert.equal(ask<{ errorCode: number }>(describeUsers, 0, { users: null }).errorCode, 0)
  })

  it('closes without a response if authentication fails after a v0 handshake', () => {
    ask(saslHandshake, 0, { mechanism: MECHANISM })
    client.connection.send(Buffer.from('\0\0\0\x05wrong'))
    fixture.clock.advance(100)
    fixture.clock.advance(1000)
    assert.deepEqual(client.connection.answers(), [])
    assert.ok(client.connection.isEnded)
  })

  it('serves no request while a PLAIN password is being checked', async () => {
    const security = { isEncrypted: false, mechanisms: ['PLAIN'] as const }
    await fixture.server.listen('PLAIN', '127.0.0.1', 9093, security)
    for (const [password, errorCode] of [
      ['wrong', SASL_AUTHENTICATION_FAILED],
      ['pw', 0],
    ] as const) {
      client = fixture.client()
      ask(saslHandshake, 1, { mechanism: 'PLAIN' })
      const authBytes = Buffer.from(`\0alice\0${password}`)
      const both = [
        frame(saslAuthenticate, 2, 7, { authBytes }),
        frame(describeUsers, 0, 8, { users: null }),
      ]
      client.connection.send(Buffer.concat(both))
      assert.equal(client.connection.answers().length, 0)
      let answers: Buffer[] = []
      for (let looks = 0; answers.length === 0 && looks < 1_000_000; looks++) {
        await new Promise(setImmediate)
        fixture.clock.advance(0.01)
        answers = client.connection.answers()
      }
      assert.equal(answers[0]!.readInt16BE(5), errorCode)
      assert.equal(answers.length, errorCode === 0 ? 2 : 1)
    }
  })

  it('lists the enabled mechanisms when another is requested', () => {
    const answer = ask(saslHandshake, 1, { mechanism: 'PLAIN' })
    assert.deepEqual(answer, { errorCode: UNSUPPORTED_SASL_MECHANISM, mechanisms: [MECHANISM] })
    fixture.clock.advance(1000)
    assert.ok(client.connection.isEnded)
  })

  it('disconnects an unauthenticated client that is slow or sends too much', () => {
    fixture.clock.advance(30_000)
    assert.ok(client.connection.isDestroyed, 'in time')
    client = fixture.client()
    for (let count = 0; count < 17; count++) client.send(apiVersions, 3, SOFTWARE)
    assert.ok(client.connection.isDestroyed, 'on and on')
    client = fixture.client()
    const long = Buffer.alloc(65_537)
    long.writeInt32BE(65_532)
    client.connection.send(long, 4096)
    assert.ok(client.connection.isDestroyed, 'much')
    client = fixture.client()
    ask(saslHandshake, 1, { mechanism: MECHANISM })
    client.send(saslAuthenticate, 2, { authBytes: Buffer.from('wrong') })
    client.connection.send(Buffer.alloc(65_537), 4096)
    assert.ok(client.connection.isDestroyed, 'much while it waits for a refusal')
    client = fixture.client()
    client.connection.send(Buffer.from('GET / HTTP/1.1\r\n\r\n'))
    assert.match(fixture.logger.lines.at(-1)!.message, /an HTTP request/)
  })

  it('takes no more than 64 KiB for a request that comes in two pieces', () => {
    const most = Buffer.alloc(65_000)
    most.writeInt32BE(65_500)
    client.connection.send(most)
    const beforeBytes = process.memoryUsage().arrayBuffers
    client.connection.send(Buffer.of(0))
    const takenBytes = process.memoryUsage().arrayBuffers - beforeBytes
    assert.ok(!client.connection.isDestroyed)
    assert.ok(takenBytes <= 64 * 1024 + Buffer.poolSize, `${takenBytes} bytes`)
  })

  it('does not affect listeners without SASL', async () => {
    await fixture.start()
    client = fixture.client()
    const versions = ask<{ apiKeys: { apiKey: number }[] }>(apiVersions, 3, SOFTWARE)
    assert.deepEqual(
      versions.apiKeys.map(({ apiKey }) => apiKey),
      registry.map(({ key }) => key),
    )
    assert.ok(versions.apiKeys.some(({ apiKey }) => apiKey === alterUsers.key))
    client.send(saslHandshake, 1, { mechanism: MECHANISM })
    assert.ok(client.connection.isDestroyed)
  })

  it('rejects an exchange that is truncated, replayed, reordered or modified', async () => {
    const scram = begin('alice', 'pw')
    const shake = frame(saslHandshake, 1, 1, { mechanism: MECHANISM })
    const first = frame(saslAuthenticate, 2, 2, { authBytes: scram.first() })
    client.connection.send(Buffer.concat([shake, first]))
    const { body } = decodeResponse(saslAuthenticate, 2, client.connection.answers()[1]!)
    const last = await scram.last((body as { authBytes: Buffer }).authBytes)
    // The frames of an authentication that would have succeeded.
    const frames = [shake, first, frame(saslAuthenticate, 2, 3, { authBytes: last })]
    // Three changed bytes cannot turn the correlation ID of another frame into this one.
    const correlationId = 0x63636363
    const users = frame(describeUsers, 0, correlationId, { users: null })
    await fc.assert(
      fc.property(
        fc.array(fc.nat(2), { maxLength: 8 }),
        fc.array(fc.tuple(fc.nat(400), fc.nat(255)), { maxLength: 3 }),
        fc.nat(600),
        (order, changes, cut) => {
          const bytes = Buffer.concat(order.map((at) => frames[at]!))
          for (const [at, byte] of changes) if (at < bytes.length) bytes[at] = byte
          const thief = fixture.client()
          thief.connection.send(Buffer.concat([bytes.subarray(0, 600 - cut), users]), 50)
          fixture.clock.advance(31_000)
          assert.ok(!thief.correlationIds().includes(correlationId))
          assert.ok(thief.connection.isEnded || thief.connection.isDestroyed)
          thief.connection.finish()
        },
      ),
      { numRuns: 2000 },
    )
  })

  it('identifies clients by their certificates if these are required', async () => {
    const seen: string[] = []
    const allows = ({ principal }: { principal: string }) => {
      seen.push(principal)
      return true
    }
    for (const [demand, certificate, principal] of [
      ['required', 'alice', 'User:alice'],
      ['requested', 'alice', undefined],
      ['requested', undefined, undefined],
      ['required', 'stranger', 'nobody'],
    ] as const) {
      seen.length = 0
      const alice = { user: 'alice', errorCode: 0, errorMessage: null, credentialInfos: [] }
      const users = { describe: () => ({ errorCode: 0, errorMessage: null, results: [alice] }) }
      fixture = new Fixture({}, undefined, { users, authorizer: { allows, epoch: () => 0 } })
      const nameOf = (shown: Buffer) => (KNOWN.includes(String(shown)) ? String(shown) : undefined)
      const certificates = { demand, nameOf }
      const security = { isEncrypted: true, mechanisms: [], certificates }
      await fixture.server.listen('SSL', '127.0.0.1', 9092, security)
      client = fixture.client(undefined, certificate && Buffer.from(certificate))
      const isIn = !client.connection.isDestroyed
      assert.equal(isIn, principal !== 'nobody', 'no rule fits a stranger')
      if (!isIn) continue
      const { results } = ask<{ results: unknown[] }>(describeUsers, 0, { users: null })
      assert.equal(results.length, 1)
      assert.equal(seen.length, 1)
      if (principal !== undefined) assert.equal(seen[0], principal)
    }
  })

  it('ends when the server does', async () => {
    const closing = fixture.server.close()
    await new Promise(setImmediate)
    assert.ok(client.connection.isDestroyed)
    client.connection.finish()
    await closing
  })
})
