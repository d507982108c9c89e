import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { INVALID_REQUEST, NONE, POLICY_VIOLATION } from '../../../base/wire/errors.ts'
import type { CreateTokenRequest } from '../../../base/wire/messages/38-create-delegation-token.ts'
import { loadSettings } from '../../config/load.ts'
import { replay } from '../image/apply.ts'
import { EMPTY_IMAGE, type MetadataImage } from '../image/image.ts'
import { decodeRecord, encodeRecord, type MetadataRecord } from '../image/records.ts'
import { imageOfSnapshot, snapshotRecords } from '../image/snapshot-records.ts'
import {
  decideCreateToken,
  decideExpireToken,
  decideRenewToken,
  describeTokens,
  expiredTokenRecords,
} from './delegation-tokens.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const ALICE = 'User:alice'
const random = new SimRandom(SEED)
const settings = loadSettings({
  flags: { 'node.id': '1', 'delegation.token.secret.key': 'of the cluster' },
})

const asked = (given: Partial<CreateTokenRequest> = {}): CreateTokenRequest => ({
  ownerPrincipalType: null,
  ownerPrincipalName: null,
  renewers: [{ principalType: 'User', principalName: 'bob' }],
  maxLifetimeMs: -1,
  ...given,
})

function after(image: MetadataImage, records: readonly MetadataRecord[]): MetadataImage {
  const stored = records.map((record) => decodeRecord(encodeRecord(record)))
  return replay(image, stored, image.offset + records.length, 1).image
}

describe('kafka/metadata/security/delegation-tokens', () => {
  const at = (nowMs: number, principal = ALICE) => ({ principal, nowMs })
  const create = (given?: Partial<CreateTokenRequest>, principal = ALICE) =>
    decideCreateToken({ image: EMPTY_IMAGE, settings }, asked(given), at(1000, principal), random)

  it('can be renewed and expired by whoever requested them for another user', () => {
    const { records, result } = create({ ownerPrincipalType: 'User', ownerPrincipalName: 'carol' })
    const view = { image: after(EMPTY_IMAGE, records), settings }
    for (const decide of [decideRenewToken, decideExpireToken]) {
      const codeOf = (principal: string) =>
        decide(view, { hmac: result.hmac, periodMs: HOUR_MS }, at(2000, principal)).result.errorCode
      assert.equal(codeOf(ALICE), NONE)
      assert.notEqual(codeOf('User:eve'), NONE)
    }
  })

  it('are created for the caller or another owner, with an expiry time', () => {
    const { records, result } = create()
    assert.deepEqual([result.errorCode, result.principalName], [0, 'alice'])
    assert.deepEqual(
      [result.expiryTimestampMs, result.maxTimestampMs],
      [1000 + DAY_MS, 1000 + 7 * DAY_MS],
    )
    assert.equal(result.hmac.length, 64)
    const image = after(EMPTY_IMAGE, records)
    const again = imageOfSnapshot(snapshotRecords(image), image.offset, 1)
    assert.deepEqual([...again.tokens.entries()], [...image.tokens.entries()])
    assert.ok(!JSON.stringify([...image.tokens.entries()]).includes('of the cluster'))
    const other = { ownerPrincipalType: 'User', ownerPrincipalName: 'carol' }
    const short = create({ ...other, maxLifetimeMs: HOUR_MS }).result
    assert.deepEqual([short.principalName, short.tokenRequesterPrincipalName], ['carol', 'alice'])
    assert.equal(short.expiryTimestampMs, 1000 + HOUR_MS)
    assert.equal(create({ maxLifetimeMs: 70 * DAY_MS }).result.maxTimestampMs, 1000 + 7 * DAY_MS)
  })

  it('can be renewed and expired only by the owner and the renewers', () => {
    const { records, result } = create()
    const view = { image: after(EMPTY_IMAGE, records), settings }
    const renew = (asker = at(2000), hmac = result.hmac as Buffer, periodMs = 2 * DAY_MS) =>
      decideRenewToken(view, { hmac, periodMs }, asker)
    for (const principal of [ALICE, 'User:bob']) {
      assert.equal(renew(at(2000, principal)).result.expiryTimestampMs, 2000 + DAY_MS)
    }
    assert.equal(renew(at(2000, 'User:eve')).result.errorCode, 63)
    assert.equal(renew(at(2000), Buffer.alloc(64)).result.errorCode, 62)
    assert.equal(renew(at(2 * DAY_MS)).result.errorCode, 66)
    assert.equal(renew(undefined, undefined, -1).result.expiryTimestampMs, 2000 + DAY_MS)
    const end = (periodMs: number, principal = ALICE) =>
      decideExpireToken(view, { hmac: result.hmac as Buffer, periodMs }, at(2000, principal))
    assert.equal(end(-1, 'User:eve').result.errorCode, 63)
    assert.equal(after(view.image, end(500).records).tokens.size, 1)
    assert.equal(end(500).result.expiryTimestampMs, 2500)
    assert.equal(after(view.image, end(-1).records).tokens.size, 0)
  })

  it('are removed when they expire', () => {
    const image = after(EMPTY_IMAGE, create().records)
    const shown = (nowMs: number) => describeTokens(image, settings, nowMs) as readonly unknown[]
    assert.equal(shown(1000 + DAY_MS - 1).length, 1)
    assert.equal(shown(1000 + DAY_MS).length, 0)
    assert.deepEqual(expiredTokenRecords(image, DAY_MS), [])
    assert.equal(after(image, expiredTokenRecords(image, 1000 + DAY_MS)).tokens.size, 0)
  })

  it("are rejected with Kafka's error codes", () => {
    const without = loadSettings({ flags: { 'node.id': '1' } })
    const { result } = decideCreateToken(
      { image: EMPTY_IMAGE, settings: without },
      asked(),
      at(1),
      random,
    )
    assert.equal(result.errorCode, 61)
    assert.equal(describeTokens(EMPTY_IMAGE, without, 1), 61)
    const group = [{ principalType: 'Group', principalName: 'x' }]
    assert.equal(create({ renewers: group }).result.errorCode, 67)
  })

  it('are never extended beyond the expiry time or the maximum lifetime', () => {
    for (const decide of [decideRenewToken, decideExpireToken]) {
      const expiryAfter = (periodMs: number, maxLifetimeMs = -1) => {
        const { records, result } = create({ maxLifetimeMs })
        const view = { image: after(EMPTY_IMAGE, records), settings }
        return decide(view, { hmac: result.hmac as Buffer, periodMs }, at(2000)).result
          .expiryTimestampMs
      }
      assert.equal(expiryAfter(HOUR_MS), 2000 + HOUR_MS)
      assert.equal(expiryAfter(5 * DAY_MS), 2000 + DAY_MS)
      assert.equal(expiryAfter(5 * DAY_MS, HOUR_MS), 1000 + HOUR_MS)
    }
  })

  it('are limited in size', () => {
    const errorOf = (count: number, principalName: string) => {
      const renewers = new Array(count).fill({ principalType: 'User', principalName })
      return create({ renewers }).result.errorCode
    }
    assert.equal(errorOf(100, 'bob'), NONE)
    assert.equal(errorOf(101, 'bob'), INVALID_REQUEST)
    assert.equal(errorOf(1, 'x'.repeat(9000)), INVALID_REQUEST)
  })

  it('are limited in number, for each owner and for the cluster', () => {
    const flags = {
      'node.id': '1',
      'delegation.token.secret.key': 'secret',
      'delegation.token.max.count': '3',
      'delegation.token.max.count.per.owner': '2',
    }
    const limited = loadSettings({ flags })
    let image = EMPTY_IMAGE
    const errorOf = (user: string, nowMs = 1000) => {
      const view = { image, settings: limited }
      const { records, result } = decideCreateToken(
        view,
        asked(),
        at(nowMs, `User:${user}`),
        random,
      )
      if (records.length > 0) image = after(image, records)
      return result.errorCode
    }
    assert.deepEqual(
      ['ann', 'ann', 'ann', 'bob', 'eve'].map((user) => errorOf(user)),
      [NONE, NONE, POLICY_VIOLATION, NONE, POLICY_VIOLATION],
    )
    assert.equal(errorOf('ann', 2 * DAY_MS), NONE)
    assert.equal(image.tokens.size, 1, 'expired tokens are removed')
  })
})
