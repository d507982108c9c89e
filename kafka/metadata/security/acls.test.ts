import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { INVALID_REQUEST, NONE, POLICY_VIOLATION } from '../../../base/wire/errors.ts'
import type { CreateAclsRequest } from '../../../base/wire/messages/30-create-acls.ts'
import type { DeleteAclsRequest } from '../../../base/wire/messages/31-delete-acls.ts'
import type { View } from '../controller/decision.ts'
import type { PortionDeps } from '../controller/portions.ts'
import { replay } from '../image/apply.ts'
import { EMPTY_IMAGE, type MetadataImage } from '../image/image.ts'
import { decodeRecord, encodeRecord, type MetadataRecord } from '../image/records.ts'
import { imageOfSnapshot, snapshotRecords } from '../image/snapshot-records.ts'
import { decideCreateAcls } from '../testing/acls.ts'
import { createAclsInPortions, deleteAclsInPortions, describeAcls } from './acls.ts'

const [TOPIC, GROUP, CLUSTER] = [2, 3, 4]
const [ANY, MATCH, LITERAL, PREFIXED] = [1, 2, 3, 4]
const [DENY, ALLOW] = [2, 3]
const [READ, WRITE] = [3, 4]

const random = new SimRandom(SEED)

const creation = (given: object = {}): CreateAclsRequest['creations'][number] => ({
  resourceType: TOPIC,
  resourceName: 'orders',
  resourcePatternType: LITERAL,
  principal: 'User:alice',
  host: '*',
  operation: READ,
  permissionType: ALLOW,
  ...given,
})
const filter = (given: object = {}): DeleteAclsRequest['filters'][number] => ({
  resourceTypeFilter: ANY,
  resourceNameFilter: null,
  patternTypeFilter: ANY,
  principalFilter: null,
  hostFilter: null,
  operation: ANY,
  permissionType: ANY,
  ...given,
})

function after(image: MetadataImage, records: readonly MetadataRecord[]): MetadataImage {
  const stored = records.map((record) => decodeRecord(encodeRecord(record)))
  return replay(image, stored, image.offset + records.length, 1).image
}

function create(image: MetadataImage, ...creations: CreateAclsRequest['creations']) {
  const { records, result } = decideCreateAcls({ image }, { creations }, random)
  const errors = [...result.results].map(({ errorCode }) => errorCode)
  return { image: after(image, records), errors, records }
}

/** A controller whose image follows its decisions. `onPause` stands for other requests. */
function controllerWith(image: MetadataImage, onPause = (one: MetadataImage) => one) {
  const state = { image, steps: [] as (number | 'pause')[] }
  const deps: PortionDeps = {
    async pause() {
      state.steps.push('pause')
      state.image = onPause(state.image)
    },
    async decide(decision) {
      const { records, result } = decision({ image: state.image } as View)
      state.steps.push(records.length)
      state.image = after(state.image, records)
      return result
    },
  }
  return { state, deps }
}

async function remove(image: MetadataImage, ...filters: DeleteAclsRequest['filters']) {
  const { state, deps } = controllerWith(image)
  const { filterResults } = await deleteAclsInPortions({ filters }, deps)
  return { ...state, results: [...filterResults] }
}

describe('kafka/metadata/security/acls', () => {
  it('pauses while it prepares many ACLs, and commits them together', async () => {
    const creations = Array.from({ length: 1000 }, (_, at) => creation({ resourceName: `t${at}` }))
    const { state, deps } = controllerWith(EMPTY_IMAGE)
    await createAclsInPortions({ creations }, random, deps)
    assert.deepEqual(state.steps, ['pause', 'pause', 'pause', 'pause', 1000, 'pause'])
    const filters = creations.map(({ resourceName }) =>
      filter({ resourceNameFilter: resourceName }),
    )
    const { steps } = await remove(state.image, ...filters)
    assert.deepEqual(steps, [0, ...new Array(6).fill('pause'), 1000, 'pause'])
  })

  it('deletes an ACL only once if another request deletes it during a pause', async () => {
    const { image } = create(EMPTY_IMAGE, creation(), creation({ operation: WRITE }))
    const id = [...image.acls.keys()][0]!
    const { state, deps } = controllerWith(image, (one) =>
      one.acls.has(id) ? after(one, [{ type: 'RemoveAccessControlEntryRecord', id }]) : one,
    )
    await deleteAclsInPortions({ filters: [filter()] }, deps)
    assert.equal(state.image.acls.size, 0)
  })

  it('stores each ACL once, and restores it from a snapshot', async () => {
    const first = create(EMPTY_IMAGE, creation(), creation(), creation({ operation: WRITE }))
    assert.deepEqual(first.errors, [0, 0, 0])
    assert.equal(first.image.acls.size, 2)
    const again = create(first.image, creation())
    assert.deepEqual(again.errors, [0])
    assert.equal(again.records.length, 0)
    const stored = imageOfSnapshot(snapshotRecords(first.image), first.image.offset, 1)
    assert.deepEqual(new Map(stored.acls.entries()), new Map(first.image.acls.entries()))
    assert.deepEqual(create(stored, creation()).records, [])
    const gone = await remove(first.image, filter())
    assert.equal(gone.image.acls.size, 0)
    assert.equal(gone.image.aclIds.size, 0)
    assert.equal(create(gone.image, creation()).image.acls.size, 1)
  })

  it('rejects invalid ACLs and creates the valid ones', () => {
    const bad = [
      { resourceType: 1 },
      { resourceType: 99 },
      { resourcePatternType: MATCH },
      { operation: 1 },
      { operation: 0 },
      { permissionType: 1 },
      { resourceName: '' },
      { resourceType: CLUSTER, resourceName: 'mine' },
      { principal: 'alice' },
      { principal: 'User:' },
      { host: '' },
    ]
    const { errors, image } = create(EMPTY_IMAGE, ...bad.map(creation), creation())
    assert.deepEqual(errors, [...bad.map(() => 42), 0])
    assert.equal(image.acls.size, 1)
  })

  const { image } = create(
    EMPTY_IMAGE,
    creation(),
    creation({ operation: WRITE, principal: 'User:bob' }),
    creation({ resourceName: 'ord', resourcePatternType: PREFIXED }),
    creation({ resourceName: '*' }),
    creation({ resourceName: 'other', permissionType: DENY }),
    creation({ resourceType: GROUP, host: '10.0.0.1' }),
  )
  const named = (given: object) =>
    [...describeAcls(image, filter(given)).resources]
      .flatMap(({ resourceType, resourceName, acls }) =>
        [...acls].map((acl) => `${resourceType} ${resourceName} ${acl.principal}`),
      )
      .sort()

  it('describes the ACLs that match a filter', async () => {
    assert.equal(named({}).length, 6)
    const alices = [
      '2 * User:alice',
      '2 ord User:alice',
      '2 orders User:alice',
      '2 orders User:bob',
    ]
    const orders = { resourceTypeFilter: TOPIC, resourceNameFilter: 'orders' }
    assert.deepEqual(named({ ...orders, patternTypeFilter: MATCH }), alices)
    assert.deepEqual(named({ ...orders, patternTypeFilter: LITERAL }), alices.slice(2))
    assert.deepEqual(named({ ...orders, patternTypeFilter: ANY }), alices.slice(2))
    assert.deepEqual(named({ ...orders, patternTypeFilter: PREFIXED }), [])
    assert.deepEqual(named({ patternTypeFilter: PREFIXED }), ['2 ord User:alice'])
    assert.deepEqual(named({ principalFilter: 'User:bob' }), ['2 orders User:bob'])
    assert.deepEqual(named({ operation: WRITE }), ['2 orders User:bob'])
    assert.deepEqual(named({ permissionType: DENY }), ['2 other User:alice'])
    assert.deepEqual(named({ hostFilter: '10.0.0.1' }), ['3 orders User:alice'])
    for (const odd of [{ operation: 0 }, { resourceTypeFilter: 0 }, { patternTypeFilter: 9 }]) {
      assert.equal(describeAcls(image, filter(odd)).errorCode, 42)
      assert.equal((await remove(image, filter(odd))).results[0]?.errorCode, 42)
    }
  })

  it('deletes each matching ACL once and returns it', async () => {
    const bobs = filter({ principalFilter: 'User:bob' })
    const gone = await remove(
      image,
      bobs,
      filter({ operation: WRITE }),
      filter({ hostFilter: 'x' }),
    )
    assert.deepEqual(
      gone.results.map(({ matchingAcls }) => matchingAcls.length),
      [1, 1, 0],
    )
    assert.equal(gone.image.acls.size, 5)
  })

  it('rejects more changes than fit in one batch', async () => {
    const many = (count: number, from = 0) =>
      Array.from({ length: count }, (_, i) => creation({ resourceName: `t${from + i}` }))
    const first = create(EMPTY_IMAGE, ...many(10_000))
    assert.equal(first.image.acls.size, 10_000)
    assert.ok(create(EMPTY_IMAGE, ...many(10_001)).errors.every((error) => error === 44))
    const more = create(first.image, ...many(1, 10_000)).image
    const refused = await remove(more, filter())
    assert.equal(refused.results[0]?.errorCode, 44)
    assert.equal(refused.image.acls.size, 10_001)
  })

  it('rejects a deny ACL whose host can match no client', () => {
    const hosts = ['127.0.0.0/8', 'localhost', '10.0.*', '[::1]', '10.0.0.1', '::1', '*']
    const { errors } = create(
      EMPTY_IMAGE,
      ...hosts.map((host) => creation({ host, permissionType: DENY })),
    )
    assert.deepEqual(errors, [...new Array(4).fill(INVALID_REQUEST), NONE, NONE, NONE])
  })

  it('limits the broad filters of a deletion, but not the specific ones', async () => {
    const names = Array.from({ length: 2000 }, (_, i) => `topic-${i}`)
    const { image } = create(
      EMPTY_IMAGE,
      ...names.map((resourceName) => creation({ resourceName })),
    )
    const specific = await remove(
      image,
      ...names.map((resourceNameFilter) => filter({ resourceNameFilter })),
    )
    assert.equal(specific.image.acls.size, 0)
    for (const broad of [filter(), filter({ hostFilter: '10.0.0.1' })]) {
      const { results } = await remove(image, ...names.map(() => broad))
      assert.deepEqual([results[0]!.errorCode, results.at(-1)!.errorCode], [NONE, POLICY_VIOLATION])
    }
  })
})
