import assert from 'node:assert/strict'
import type { AlterUsersRequest } from '../../../base/wire/messages/51-alter-user-scram-credentials.ts'
import { alterClientQuotas } from '../../api/49-alter-client-quotas.ts'
import { alterUserScramCredentials } from '../../api/51-alter-user-scram-credentials.ts'
import { updateFeatures } from '../../api/57-update-features.ts'
import { brokerRegistration } from '../../api/62-broker-registration.ts'
import { registrationRequest } from '../brokers/broker-registrations.ts'
import { ControllerFixture } from '../testing/controller-fixture.ts'
import { idOf } from '../testing/records.ts'

const ELR = 'eligible.leader.replicas.version'
const RECORDS = 'odradek.version'

const update = async (
  fixture: ControllerFixture,
  ...updates: [feature: string, level: number, upgradeType: number][]
) => {
  const result = await fixture.complete(
    fixture.controller.ask(updateFeatures, {
      timeoutMs: 1000,
      featureUpdates: updates.map(([feature, maxVersionLevel, upgradeType]) => ({
        feature,
        maxVersionLevel,
        allowDowngrade: false,
        upgradeType,
      })),
      validateOnly: false,
    }),
  )
  return result.errorCode
}

describe('kafka/metadata/controller/feature-changes', () => {
  it('raises and lowers a feature to levels that all nodes support', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    await fixture.createWith('a', { 'min.insync.replicas': '2' }, [1, 2])
    await fixture.alterIsr('a', [1])
    assert.deepEqual(fixture.partition('a').eligibleLeaderReplicas, [2])
    assert.equal(await update(fixture, [ELR, 0, 1]), 95, 'an upgrade does not lower')
    assert.equal(await update(fixture, [ELR, 0, 2]), 0)
    assert.equal(fixture.image.features.has(ELR), false)
    assert.deepEqual(fixture.partition('a').eligibleLeaderReplicas, [], 'they went with it')
    assert.equal(await update(fixture, [ELR, 1, 1]), 0)
    assert.equal(fixture.image.features.get(ELR), 1)
  })

  it('rejects the whole request if one level is invalid', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    assert.equal(await update(fixture, [ELR, 0, 2], [ELR, 1, 1]), 42)
    assert.equal(await update(fixture, [ELR, 0, 2], ['nothing', 1, 1]), 95)
    assert.equal(await update(fixture, ['metadata.version', 99, 1]), 95)
    assert.equal(await update(fixture, ['metadata.version', 20, 2]), 95)
    assert.equal(await update(fixture, [ELR, 1, 9]), 42)
    assert.equal(fixture.image.features.get(ELR), 1)
  })

  it('never lowers metadata.version, even with an unsafe downgrade', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    const before = fixture.image.features.get('metadata.version')
    assert.equal(await update(fixture, ['metadata.version', 20, 2]), 95)
    assert.equal(await update(fixture, ['metadata.version', 20, 3]), 95)
    assert.equal(fixture.image.features.get('metadata.version'), before)
    assert.equal(await update(fixture, [ELR, 0, 3]), 0)
  })

  const alice = {
    deletions: [],
    upsertions: [
      {
        name: 'alice',
        mechanism: 2,
        iterations: 4096,
        salt: Buffer.alloc(16, 1),
        saltedPassword: Buffer.alloc(64, 2),
      },
    ],
  }
  const addAlice = (fixture: ControllerFixture) =>
    fixture.complete(fixture.controller.ask(alterUserScramCredentials, alice))

  it('rejects records that an older node cannot read, and raises the level later', async () => {
    const fixture = await ControllerFixture.start({ brokers: 2 })
    const older = registrationRequest(fixture.registration(3))
    const features = older.features.filter(({ name }) => name !== RECORDS)
    assert.equal(features.length, older.features.length - 1)
    const register = (request: typeof older) =>
      fixture.complete(fixture.controller.ask(brokerRegistration, request))
    assert.equal((await register({ ...older, features })).errorCode, 0)

    await assert.rejects(addAlice(fixture), { errorCode: 35, message: /^Node 3 runs a release/ })
    assert.equal(fixture.image.users.size, 0)
    assert.equal(fixture.image.features.has(RECORDS), false)

    const upgraded = registrationRequest(fixture.registration(3, { incarnationId: idOf(77) }))
    assert.equal((await register(upgraded)).errorCode, 0)
    assert.equal((await addAlice(fixture)).results[0]?.errorCode, 0)
    assert.equal(fixture.image.features.get(RECORDS), 1)
    assert.equal(fixture.image.users.size, 1)

    const back = { ...older, features, incarnationId: idOf(78) }
    assert.equal((await register(back)).errorCode, 35, 'the old release can not come back')
    assert.equal(await update(fixture, [RECORDS, 0, 3]), 95)
  })

  it('records which password is newer only when no node would drop that fact', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    const current = registrationRequest(fixture.registration(2))
    const features = current.features.map((one) =>
      one.name === RECORDS ? { ...one, maxSupportedVersion: 2 } : one,
    )
    const register = async (request: typeof current) =>
      (await fixture.complete(fixture.controller.ask(brokerRegistration, request))).errorCode
    const alter = (changes: Partial<AlterUsersRequest>) => {
      const request = { deletions: [], upsertions: [], ...changes }
      return fixture.complete(fixture.controller.ask(alterUserScramCredentials, request))
    }
    const successors = () => [...fixture.image.users.entries()].filter(([, one]) => one.successor)
    const base = { name: 'alice', iterations: 4096, salt: Buffer.alloc(16) }
    const sha256 = { ...base, mechanism: 1, saltedPassword: Buffer.alloc(32) }
    const sha512 = { ...base, mechanism: 2, saltedPassword: Buffer.alloc(64) }
    assert.equal(await register({ ...current, features }), 0)

    await alter({ upsertions: [sha256, sha512] })
    await assert.rejects(alter({ upsertions: [sha256] }), /Node 2 runs a release/)
    assert.equal(successors().length, 0)

    assert.equal(await register({ ...current, incarnationId: idOf(77) }), 0)
    await alter({ upsertions: [sha256] })
    assert.equal(successors().length, 1)
    assert.equal(await register({ ...current, features, incarnationId: idOf(78) }), 35)
  })

  it('keeps working with users that were created before the feature existed', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    const loginSecret = 'secret'
    fixture.quorum.image = { ...fixture.image, loginSecret }
    const older = registrationRequest(fixture.registration(2))
    const features = older.features.filter(({ name }) => name !== RECORDS)
    await fixture.complete(fixture.controller.ask(brokerRegistration, { ...older, features }))
    assert.equal((await addAlice(fixture)).results[0]?.errorCode, 0)
    assert.equal(fixture.image.features.has(RECORDS), false)

    // This older release reads quota records but would omit them from its snapshots.
    const entity = [{ entityType: 'user', entityName: 'alice' }]
    const ops = [{ key: 'producer_byte_rate', value: 1, remove: false }]
    const request = { entries: [{ entity, ops }], validateOnly: false }
    await assert.rejects(fixture.complete(fixture.controller.ask(alterClientQuotas, request)), {
      errorCode: 35,
    })
  })
})
