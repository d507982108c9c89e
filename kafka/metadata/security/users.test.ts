import assert from 'node:assert/strict'
import { PasswordChecks, PlainExchange } from '../../../base/security/plain.ts'
import { SCRAM, saltPassword, scramOfCode } from '../../../base/security/scram.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import type { AlterUsersRequest } from '../../../base/wire/messages/51-alter-user-scram-credentials.ts'
import { replay } from '../image/apply.ts'
import { EMPTY_IMAGE, type MetadataImage, userKey } from '../image/image.ts'
import { decodeRecord, encodeRecord } from '../image/records.ts'
import { imageOfSnapshot, snapshotRecords } from '../image/snapshot-records.ts'
import { decideAlterUsers, describeUsers, firstUserRecords, type NewUser } from './users.ts'

const SHA_256 = 1
const SHA_512 = 2
const random = new SimRandom(SEED)

const upsertion = (name: string, given: object = {}) => ({
  name,
  mechanism: SHA_512,
  iterations: 4096,
  salt: Buffer.alloc(16, 1),
  saltedPassword: Buffer.alloc(64, 2),
  ...given,
})

function alter(image: MetadataImage, request: Partial<AlterUsersRequest>) {
  const whole = { deletions: [], upsertions: [], ...request }
  const { records, result } = decideAlterUsers({ image }, whole, random)
  const stored = records.map((record) => decodeRecord(encodeRecord(record)))
  const after = replay(image, stored, image.offset + records.length, 1).image
  return {
    after,
    errors: Object.fromEntries([...result.results].map((r) => [r.user, r.errorCode])),
  }
}

describe('kafka/metadata/security/users', () => {
  const { after: withAlice } = alter(EMPTY_IMAGE, { upsertions: [upsertion('alice')] })

  it('stores SCRAM verifiers, and restores them from a snapshot', () => {
    const kept = withAlice.users.get(userKey(SHA_512, 'alice'))!
    assert.equal(kept.storedKey.length, 64)
    assert.ok(!kept.storedKey.equals(Buffer.alloc(64, 2)), 'not the salted password')
    assert.match(withAlice.loginSecret ?? '', /^[\w-]{43}$/)
    const again = imageOfSnapshot(snapshotRecords(withAlice), withAlice.offset, 1)
    assert.deepEqual(again.users.get(userKey(SHA_512, 'alice')), kept)
    assert.equal(again.loginSecret, withAlice.loginSecret)
  })

  it('deletes the delegation tokens of a user with its last credential', () => {
    const other = upsertion('alice', { mechanism: SHA_256, saltedPassword: Buffer.alloc(32) })
    const both = alter(withAlice, { upsertions: [other] }).after
    const times = { issueTimestamp: 0, maxTimestamp: 9, expirationTimestamp: 9 }
    const tokens = ['alice', 'bob'].map((tokenId) => {
      const owner = `User:${tokenId}`
      const type = 'DelegationTokenRecord' as const
      return { type, owner, requester: owner, renewers: [], ...times, tokenId }
    })
    const left = (...requests: number[][]) => {
      let { image } = replay(both, tokens, both.offset + 2, 1)
      for (const codes of requests) {
        const deletions = codes.map((mechanism) => ({ name: 'alice', mechanism }))
        image = alter(image, { deletions }).after
      }
      return ['alice', 'bob'].filter((id) => image.tokens.has(id))
    }
    assert.deepEqual(left([SHA_256]), ['alice', 'bob'])
    assert.deepEqual([left([SHA_256], [SHA_512]), left([SHA_256, SHA_512])], [['bob'], ['bob']])
  })

  // A step such as '256=a 512=b' is one request that sets passwords; '-512' deletes a credential.
  for (const [steps, accepted] of [
    [['256=a 512=a', '512=b'], 'b'],
    [['256=a 512=a', '256=b'], 'b'],
    [['256=a 512=a', '512=b', '-512'], ''],
    [['256=a 512=a', '256=b', '-256'], ''],
    [['256=a 512=a', '512=b', '-256'], 'b'],
    [['256=a 512=a', '512=b', '-512', '256=b'], 'b'],
    [['256=a 512=b', '-512'], ''],
    [['256=a 512=a', '-512'], 'a'],
    [['512=a', '256=a', '-256'], 'a'],
    [['256=a', '512=b', '-512'], ''],
  ] as const) {
    it(`accepts only the newest password over PLAIN after ${steps.join(', ')}`, async () => {
      let image = EMPTY_IMAGE
      const codeOf = (text: string) => (text.includes('256') ? SHA_256 : SHA_512)
      const set = async (text: string) => {
        const mechanism = codeOf(text)
        const salted = { salt: random.bytes(16), iterations: 4096 }
        const saltedPassword = await saltPassword(scramOfCode(mechanism)!, text.at(-1)!, salted)
        return { name: 'alice', mechanism, ...salted, saltedPassword }
      }
      for (const step of steps) {
        const request = step.startsWith('-')
          ? { deletions: [{ name: 'alice', mechanism: codeOf(step) }] }
          : { upsertions: await Promise.all(step.split(' ').map(set)) }
        const { after } = alter(image, request)
        image = imageOfSnapshot(snapshotRecords(after), after.offset, 1)
      }
      for (const password of ['a', 'b']) {
        const step = await new PlainExchange({
          checks: new PasswordChecks(),
          find: (mechanism, user) => image.users.get(userKey(SCRAM[mechanism].code, user)),
          secret: undefined,
          randomBytes: (count) => random.bytes(count),
        }).step(Buffer.from(`\0alice\0${password}`))
        assert.equal(step.kind, password === accepted ? 'done' : 'refused', password)
      }
    })
  }

  it('alters and deletes users without changing the cluster secret', () => {
    const { after } = alter(withAlice, {
      upsertions: [upsertion('bob'), upsertion('alice', { salt: Buffer.alloc(16, 9) })],
    })
    assert.equal(after.loginSecret, withAlice.loginSecret)
    assert.equal(after.users.get(userKey(SHA_512, 'alice'))!.salt[0], 9)
    const deletions = [{ name: 'alice', mechanism: SHA_512 }]
    const { after: without, errors } = alter(after, { deletions })
    assert.deepEqual(errors, { alice: 0 })
    assert.deepEqual([...without.users.keys()], [userKey(SHA_512, 'bob')])
  })

  it("rejects invalid changes with Kafka's error codes and applies the others", () => {
    const { after, errors } = alter(withAlice, {
      deletions: [
        { name: 'nobody', mechanism: SHA_512 },
        { name: 'odd', mechanism: 7 },
        { name: 'alice', mechanism: SHA_512 },
      ],
      upsertions: [
        upsertion(''),
        upsertion('few', { iterations: 4095 }),
        upsertion('many', { iterations: 16_385 }),
        upsertion('short', { saltedPassword: Buffer.alloc(32) }),
        upsertion('unsalted', { salt: Buffer.alloc(0) }),
        upsertion('alice'),
        upsertion('good'),
      ],
    })
    const wrong = { '': 93, few: 93, many: 93, short: 93, unsalted: 93 }
    assert.deepEqual(errors, { nobody: 91, odd: 33, alice: 92, ...wrong, good: 0 })
    assert.deepEqual([...after.users.keys()].sort(), ['2/alice', '2/good'])
  })

  it('describes all users or the requested ones', () => {
    const second = { mechanism: SHA_256, saltedPassword: Buffer.alloc(32), iterations: 8192 }
    const { after } = alter(withAlice, { upsertions: [upsertion('alice', second)] })
    const credentialInfos = [
      { mechanism: SHA_256, iterations: 8192 },
      { mechanism: SHA_512, iterations: 4096 },
    ]
    const alice = { user: 'alice', errorCode: 0, errorMessage: null, credentialInfos }
    assert.deepEqual(describeUsers(after, { users: null, includeSalts: false }).results, [alice])
    const asked = ['alice', 'nobody', 'twice', 'twice'].map((name) => ({ name }))
    const { results } = describeUsers(after, { includeSalts: false, users: asked })
    assert.deepEqual(
      results.map(({ errorCode }) => errorCode),
      [0, 91, 92],
    )
  })

  it('creates the initial users only while there are no users', () => {
    const credential = withAlice.users.get(userKey(SHA_512, 'alice'))!
    const users: NewUser[] = [{ name: 'admin', mechanism: 'SCRAM-SHA-512', credential }]
    assert.equal(firstUserRecords({ image: EMPTY_IMAGE }, users, random).length, 2)
    assert.deepEqual(firstUserRecords({ image: withAlice }, users, random), [])
    assert.deepEqual(firstUserRecords({ image: EMPTY_IMAGE }, [], random), [])
  })
})
