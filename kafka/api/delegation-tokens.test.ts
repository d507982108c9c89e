/** Tests the authorization of delegation token APIs. The controller has its own tests. */
import assert from 'node:assert/strict'
import {
  DELEGATION_TOKEN_AUTHORIZATION_FAILED,
  DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
  INVALID_REQUEST,
  NONE,
} from '../../base/wire/errors.ts'
import type { Broker } from '../broker.ts'
import { changeIn } from '../gate.ts'
import { createDelegationToken, noToken } from './38-create-delegation-token.ts'
import { renewDelegationToken } from './39-renew-delegation-token.ts'
import { expireDelegationToken } from './40-expire-delegation-token.ts'
import { describeDelegationToken } from './41-describe-delegation-token.ts'
import type { Api, HandlerContext } from './define.ts'
import type { Reauthentication } from './reauthentication.ts'
import { FakeAuthorizer } from './testing/fake-authorizer.ts'
import { ask } from './testing/fake-broker.ts'
import { FakeController } from './testing/fake-controller.ts'

describe('kafka/api delegation tokens', () => {
  const hmac = Buffer.from('the password')
  const user = (principalName: string) => ({ principalType: 'User', principalName })
  const token = {
    ...noToken(NONE),
    ...user('alice'),
    hmac,
    renewers: [user('bob')],
    issueTimestamp: 1,
    expiryTimestamp: 2,
    maxTimestamp: 3,
    tokenRequesterPrincipalType: 'User',
    tokenRequesterPrincipalName: 'scheduler',
  }
  const ended = async () => ({ errorCode: NONE, expiryTimestampMs: 2 })
  const controller = new FakeController()
    .on(createDelegationToken, async () => noToken(NONE))
    .on(renewDelegationToken, ended)
    .on(expireDelegationToken, ended)
  const broker = { controller, users: { tokens: () => [token] } } as unknown as Broker
  const creation = {
    ownerPrincipalType: 'User',
    ownerPrincipalName: 'alice',
    renewers: [],
    maxLifetimeMs: -1,
  }
  const requests = [
    [createDelegationToken, creation],
    [renewDelegationToken, { hmac, renewPeriodMs: -1 }],
    [expireDelegationToken, { hmac, expiryTimePeriodMs: -1 }],
    [describeDelegationToken, { owners: null }],
  ] as unknown as [Api, never][]
  const client = (name: string, right?: string) => ({
    principal: `User:${name}`,
    permissions: new FakeAuthorizer((to) => to === right),
  })

  it('reject a client that authenticated with a token', async () => {
    for (const [api, request] of requests) {
      for (const isByToken of [false, true]) {
        const given = { ...client('alice'), reauthentication: { isByToken } as Reauthentication }
        const { errorCode } = (await ask(api, api.versions[1], broker, request, given)) as {
          errorCode: number
        }
        assert.equal(errorCode, isByToken ? DELEGATION_TOKEN_REQUEST_NOT_ALLOWED : NONE, api.name)
      }
    }
  })

  it('require authentication, and CreateTokens to create a token for another user', async () => {
    const create = async (given: Partial<HandlerContext>) =>
      (await ask(createDelegationToken, 3, broker, creation, given)).errorCode
    assert.equal(await create(client('bob', 'createTokens')), NONE)
    assert.equal(await create(client('bob')), DELEGATION_TOKEN_AUTHORIZATION_FAILED)
    const anonymous = client('ANONYMOUS', 'createTokens')
    assert.equal(await create(anonymous), DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
  })

  it('reject an owner with an empty name, but not a request without an owner', async () => {
    for (const [ownerPrincipalType, ownerPrincipalName, expected] of [
      ['User', '', INVALID_REQUEST],
      ['', '', NONE],
      [null, null, NONE],
    ] as const) {
      const request = { ...creation, ownerPrincipalType, ownerPrincipalName }
      const { errorCode } = await ask(createDelegationToken, 3, broker, request, client('bob'))
      assert.equal(errorCode, expected)
    }
  })

  it('describe a token to its owner, its renewers and authorized users', async () => {
    for (const [given, count] of [
      [client('alice'), 1],
      [client('bob'), 1],
      [client('scheduler'), 1],
      [client('carol'), 0],
      [client('carol', 'describe'), 1],
      [client('carol', 'describeTokens'), 1],
    ] as const) {
      const { tokens } = await ask(describeDelegationToken, 3, broker, { owners: null }, given)
      assert.equal(tokens.length, count, given.principal)
    }
  })

  it('write changes to the audit log, without the HMAC', () => {
    const asking = { ...client('bob'), apiVersion: 2 }
    const names = requests.map(([api, request]) => changeIn(api, asking, request)?.names)
    assert.deepEqual(names, [['a token of User:alice'], ['a token'], ['a token'], undefined])
  })
})
