import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { SimClock } from '../base/sim/clock.ts'
import { SimLogger } from '../base/sim/logger.ts'
import { Scheduler } from '../base/sim/scheduler.ts'
import type { AuthorizerPort, UsersPort } from '../kafka/control.ts'
import { CLUSTER_NAME, OPERATIONS, RESOURCES } from '../security/acls.ts'
import { KeysUnavailable } from '../security/issuer-keys.ts'
import { credentialOf, type ScramCredential, saltPassword } from '../security/scram.ts'
import { TokenRejected, type TokenVerifier } from '../security/tokens.ts'
import { HttpAccessControl } from './access-control.ts'

describe('http/access-control', () => {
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
  const authorizer = {
    allows: ({ principal, host }, operation, resource) =>
      principal === 'User:alice' &&
      host === '::1' &&
      operation === OPERATIONS.describe &&
      resource === RESOURCES.cluster,
  } as Pick<AuthorizerPort, 'allows'> as AuthorizerPort

  const accessControl = new HttpAccessControl({
    ...{ clock, logger, users, authorizer, tokens, randomBytes },
    failedLoginDelayMs: 100,
  })
  const basic = (text: string) => `Basic ${Buffer.from(text).toString('base64')}`
  async function knock(authorization: string | undefined, fetchSite?: string) {
    let answer: unknown = 'waits'
    const asked = accessControl
      .authenticate({ authorization, fetchSite, address: '::1' })
      .then((found) => {
        if (typeof found === 'string') answer = found
        else answer = found.authorize('describe', 'cluster', CLUSTER_NAME) ? undefined : 'forbidden'
      })
    while (answer === 'waits') {
      await new Promise(setImmediate)
      await scheduler.runFor(10)
    }
    await asked
    return answer
  }

  before(async () => {
    for (const user of ['alice', 'bob']) {
      const salted = { salt: randomBytes(24), iterations: 4096 }
      const key = await saltPassword('SCRAM-SHA-512', `of:${user}`, salted)
      kept.set(user, credentialOf('SCRAM-SHA-512', key, salted))
    }
  })

  beforeEach(() => {
    logger.lines.length = 0
  })

  it('allows an authenticated user who has Describe on the cluster', async () => {
    assert.equal(await knock(basic('alice:of:alice')), undefined)
    assert.equal(await knock('Bearer good'), undefined)
    assert.equal(await knock(basic('bob:of:bob')), 'forbidden')
  })

  it('writes denied access and failed authentication to the audit log', async () => {
    await scheduler.runFor(60_000) // identical denials are logged once a minute
    await knock(basic('bob:of:bob'))
    await knock(basic('bob:wrong'))
    const lines = logger.lines.map(({ fields }) => [fields['audit'], fields['principal']])
    assert.deepEqual(lines, [
      ['refusal', 'User:bob'],
      ['login', undefined],
    ])
  })

  it('rejects invalid credentials, and gives the reason only in the log', async () => {
    assert.equal(await knock(undefined), 'unknown')
    assert.equal(logger.lines.length, 0)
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
      assert.equal(await knock(given), 'unknown', given)
      assert.equal(logger.lines.length, lines + 1, given)
    }
    assert.ok(!JSON.stringify(logger.lines).includes('of:'))
  })

  it('asks the caller to retry if its credentials cannot be checked', async () => {
    assert.equal(await knock('Bearer later'), 'unavailable')
  })

  it('rejects cross-site requests even with valid credentials', async () => {
    for (const site of ['cross-site', 'same-site']) {
      assert.equal(await knock(basic('alice:of:alice'), site), 'cross-site')
    }
    for (const site of ['same-origin', 'none']) {
      assert.equal(await knock(basic('alice:of:alice'), site), undefined)
    }
  })
})
