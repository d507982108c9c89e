import assert from 'node:assert/strict'
import { INVALID_UPDATE_VERSION, NONE, UNSUPPORTED_VERSION } from '../../../base/wire/errors.ts'
import { alterClientQuotas } from '../../api/49-alter-client-quotas.ts'
import { updateFeatures } from '../../api/57-update-features.ts'
import { brokerRegistration } from '../../api/62-broker-registration.ts'
import { registrationRequest } from '../brokers/broker-registrations.ts'
import { RECORD_LEVELS, RECORDS_VERSION } from '../image/features.ts'
import { ControllerFixture } from '../testing/controller-fixture.ts'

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

  it('gives a new cluster the highest odradek.version, and never lowers it', async () => {
    const fixture = await ControllerFixture.start({ brokers: 1 })
    assert.equal(fixture.image.features.get(RECORDS), RECORDS_VERSION)
    assert.equal(await update(fixture, [RECORDS, 0, 3]), INVALID_UPDATE_VERSION)
    const current = registrationRequest(fixture.registration(2))
    const features = current.features.filter(({ name }) => name !== RECORDS)
    const registered = fixture.controller.ask(brokerRegistration, { ...current, features })
    assert.equal((await fixture.complete(registered)).errorCode, UNSUPPORTED_VERSION)
  })

  describe('with a record type of the highest level', () => {
    beforeEach(() => {
      RECORD_LEVELS.ClientQuotaRecord = RECORDS_VERSION
    })
    afterEach(() => {
      delete RECORD_LEVELS.ClientQuotaRecord
    })

    it('rejects its first use until the level is finalized', async () => {
      const fixture = await ControllerFixture.start({ brokers: 2 })
      const features = new Map(fixture.image.features).set(RECORDS, RECORDS_VERSION - 1)
      fixture.quorum.image = { ...fixture.image, features }
      const entity = [{ entityType: 'user', entityName: 'alice' }]
      const ops = [{ key: 'producer_byte_rate', value: 1, remove: false }]
      const request = { entries: [{ entity, ops }], validateOnly: false }
      const setQuota = () => fixture.complete(fixture.controller.ask(alterClientQuotas, request))

      const rejection = { errorCode: UNSUPPORTED_VERSION, message: /odradek cluster finalize/ }
      await assert.rejects(setQuota(), rejection)
      assert.equal(fixture.image.features.get(RECORDS), RECORDS_VERSION - 1)
      assert.equal(fixture.image.quotas.size, 0)

      assert.equal(await update(fixture, [RECORDS, RECORDS_VERSION, 1]), NONE)
      await setQuota()
      assert.equal(fixture.image.quotas.size, 1)
    })
  })
})
