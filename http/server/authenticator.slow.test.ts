import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { KeysUnavailable } from '../../base/security/issuer-keys.ts'
import { credentialOf, type ScramCredential, saltPassword } from '../../base/security/scram.ts'
import { TokenRejected, type TokenVerifier } from '../../base/security/tokens.ts'
import { SimClock } from '../../base/sim/clock.ts'
import { SimLogger } from '../../base/sim/logger.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import type { UsersPort } from '../../kafka/control.ts'
import { Authenticator, credentialsIn, type Origin, PACE_MS } from './authenticator.ts'
import type { HttpError } from './errors.ts'
import { FAILURES_MAX } from './login-limits.ts'

describe('http/server/authenticator', () => {
  const scheduler = new Scheduler()
  const clock = new SimClock(scheduler)
  const logger = new SimLogger()
  const kept = new Map<string, ScramCredential>()
  const users = {
    secret: undefined,
    credential: (mechanism: string, user: string) =>
      mechanism === 'SCRAM-SHA-512' ? kept.get(user) : undefined,
  } as unknown as UsersPort
  const tokens = {
    verify: async (token: string) => {
      if (token === 'good') return { user: 'alice', endsAtMs: 0 }
      if (token === 'later') throw new TokenRejected('no keys', { cause: new KeysUnavailable() })
      throw new TokenRejected('its token is not accepted')
    },
  } as unknown as TokenVerifier
  let authenticator: Authenticator
  const basic = (text: string) => `Basic ${Buffer.from(text).toString('base64')}`

  /** Returns the status that a request with this Authorization header gets. */
  const statusOf = (authorization: string, origin: Partial<Origin> = {}) =>
    authenticator.logIn(credentialsIn(authorization), { remote: '::1', ...origin }).then(
      () => 200,
      (error: HttpError) => error.status,
    )

  /** Lets the delays after failures pass. */
  async function settle<T>(work: Promise<T>): Promise<T> {
    let isDone = false
    const result = work.finally(() => {
      isDone = true
    })
    while (!isDone) {
      await new Promise(setImmediate)
      await scheduler.runFor(0)
    }
    return result
  }
  const knock = (authorization: string, origin?: Partial<Origin>) =>
    settle(statusOf(authorization, origin))
  const flood = (count: number, send: (at: number) => Promise<number>) =>
    settle(Promise.all(Array.from({ length: count }, (_, at) => send(at))))

  before(async () => {
    for (const user of ['alice', 'bob']) {
      const salted = { salt: randomBytes(24), iterations: 4096 }
      const key = await saltPassword('SCRAM-SHA-512', `of:${user}`, salted)
      kept.set(user, credentialOf('SCRAM-SHA-512', key, salted))
    }
  })

  beforeEach(() => {
    logger.lines.length = 0
    const deps = { clock, logger, users, tokens, randomBytes }
    authenticator = new Authenticator({ ...deps, failedLoginDelayMs: 0 })
  })

  it('accepts passwords and tokens, however many arrive concurrently', async () => {
    assert.equal(await knock('Bearer good'), 200)
    assert.deepEqual(new Set(await flood(50, () => statusOf(basic('bob:of:bob')))), new Set([200]))
  })

  it('rejects invalid credentials, and logs the user but not the password', async () => {
    for (const given of [
      basic('alice:wrong'),
      basic('nobody:of:alice'),
      basic('alice'),
      basic(':of:alice'),
      basic(''),
      'Basic',
      'Basic %%%',
      'Bearer bad',
      'Digest abc',
      '',
    ]) {
      const lines: number = logger.lines.length
      assert.equal(await knock(given), 401, given)
      assert.equal(logger.lines.length, lines + 1, given)
    }
    const { audit, user } = logger.lines[0]!.fields
    assert.deepEqual([audit, user], ['login', 'alice'])
    assert.ok(!JSON.stringify(logger.lines).includes('of:'))
  })

  it('asks the caller to retry if its credentials cannot be checked', async () => {
    assert.equal(await knock('Bearer later'), 503)
  })

  it('limits the guesses for a user, but locks out neither others nor her browser', async () => {
    const [alice, device] = [basic('alice:of:alice'), 'laptop']
    assert.equal(await knock(alice, { device }), 200)
    const statuses = await flood(50, (at) => statusOf(basic(`alice:${at}`), { device: `${at}` }))
    assert.equal(statuses.filter((status) => status === 401).length, FAILURES_MAX)
    assert.equal(
      await knock(alice, { device: 'new' }),
      429,
      'a right guess must not be recognizable',
    )
    assert.equal(await knock(alice, { device }), 200)
    assert.equal(await knock(alice, { forwardedFor: '192.0.2.1' }), 200)
    assert.equal(await knock(basic('bob:of:bob')), 200)
    await scheduler.runFor(6000)
    assert.equal(await knock(alice), 200)
  })

  it('limits the guesses of a client that forges its address', async () => {
    assert.equal(await knock(basic('alice:of:alice')), 200)
    let guesses = 0
    while ((await knock(basic('alice:x'), { forwardedFor: `${guesses}` })) === 401) {
      assert.ok(++guesses <= 100)
    }
    assert.equal(await knock(basic('alice:of:alice')), 200)
  })

  it('slows down guesses that share an address with a script, which keeps working', async () => {
    const bob = basic('bob:of:bob')
    assert.equal(await knock(bob), 200)
    await flood(FAILURES_MAX, (at) => statusOf(basic(`bob:${at}`)))
    assert.equal(await knock(bob), 200)
    const startMs = clock.monotonicMs()
    const statuses: number[] = []
    for (const one of [basic('bob:x'), basic('bob:y'), bob]) {
      void statusOf(one).then((status) => statuses.push(status))
    }
    while (statuses.length < 3) {
      await new Promise(setImmediate)
      await scheduler.runFor(1)
    }
    assert.equal(statuses.at(-1), 200)
    assert.ok(clock.monotonicMs() - startMs >= 2 * PACE_MS)
  })

  it('serves other clients of a proxy during a flood of logins, and limits the flood', async () => {
    const guess = (at: number) => statusOf(basic(`u${at}:x`), { forwardedFor: '192.0.2.1' })
    const first = Promise.all(Array.from({ length: 110 }, (_, at) => guess(at)))
    assert.equal(await knock(basic('bob:of:bob'), { forwardedFor: '192.0.2.2' }), 200)
    assert.ok(logger.lines.length <= 2, 'the login waited for the flood')
    await settle(first)
    assert.ok((await flood(50, (at) => guess(200 + at))).includes(429))
  })

  it('accepts a valid token after many invalid ones', async () => {
    assert.ok((await flood(50, () => statusOf('Bearer bad'))).includes(429))
    assert.equal(await knock('Bearer good'), 200)
  })
})
