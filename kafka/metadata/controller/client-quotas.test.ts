import assert from 'node:assert/strict'
import { quotaKey } from '../../../base/security/quotas.ts'
import { replay } from '../image/apply.ts'
import { EMPTY_IMAGE, type MetadataImage } from '../image/image.ts'
import { decodeRecord, encodeRecord } from '../image/records.ts'
import { imageOfSnapshot, snapshotRecords } from '../image/snapshot-records.ts'
import { alterQuotas, decideAlterQuotas, describeQuotas } from './client-quotas.ts'
import type { View } from './decision.ts'

type Entity = readonly (readonly [type: string, name: string | null])[]
type Ops = Readonly<Record<string, number | null>>

const partsOf = (entity: Entity) =>
  entity.map(([entityType, entityName]) => ({ entityType, entityName }))

const entry = (entity: Entity, ops: Ops) => ({
  entity: partsOf(entity),
  ops: Object.entries(ops).map(([key, value]) => ({ key, value: value ?? 0, remove: !value })),
})

function alter(image: MetadataImage, entries: ReturnType<typeof entry>[], validateOnly = false) {
  const { records, result } = decideAlterQuotas({ image }, { entries, validateOnly })
  const stored = records.map((record) => decodeRecord(encodeRecord(record)))
  const after = replay(image, stored, image.offset + records.length, 1).image
  return { after, records, errors: [...result.entries].map(({ errorCode }) => errorCode) }
}

const ALICE: Entity = [['user', 'alice']]
const EVERY_CLIENT: Entity = [['client-id', null]]

describe('kafka/metadata/controller/client-quotas', () => {
  const { after: image } = alter(EMPTY_IMAGE, [
    entry(ALICE, { producer_byte_rate: 1000, request_percentage: 12.5 }),
    entry(EVERY_CLIENT, { consumer_byte_rate: 2000 }),
    entry([['client-id', 'a,b=c'], ...ALICE], { controller_mutation_rate: 0.5 }),
    entry([['ip', '10.0.0.1']], { connection_creation_rate: 5 }),
  ])

  it('stores quotas, and restores them from a snapshot', () => {
    assert.deepEqual(
      image.quotas.get(quotaKey({ user: 'alice' })),
      new Map([
        ['producer_byte_rate', 1000],
        ['request_percentage', 12.5],
      ]),
    )
    assert.equal(image.quotas.size, 4)
    const again = imageOfSnapshot(snapshotRecords(image), image.offset, 1)
    for (const [key, limits] of image.quotas.entries()) {
      assert.deepEqual(again.quotas.get(key), limits)
    }
    assert.equal(again.quotas.size, image.quotas.size)
  })

  it('returns the client ID of an entity before its user, as Kafka does', () => {
    const entries = [entry([...ALICE, ...EVERY_CLIENT], { producer_byte_rate: 1 })]
    const [result] = decideAlterQuotas({ image }, { entries, validateOnly: false }).result.entries
    assert.deepEqual(result!.entity, partsOf([...EVERY_CLIENT, ...ALICE]))
  })

  it('writes only what changes', () => {
    const same = alter(image, [
      entry(ALICE, { producer_byte_rate: 1000, consumer_byte_rate: null }),
    ])
    assert.deepEqual([same.records, same.errors], [[], [0]])
    const asked = [entry(ALICE, { producer_byte_rate: null, request_percentage: null })]
    assert.equal(alter(image, asked, true).after.quotas, image.quotas)
    assert.equal(alter(image, asked).after.quotas.has(quotaKey({ user: 'alice' })), false)
  })

  it("rejects invalid quotas with Kafka's error codes and applies the others", () => {
    const wrong: [Entity, Ops][] = [
      [[], { producer_byte_rate: 1 }],
      [[['team', 'a']], { producer_byte_rate: 1 }],
      [[['user', '']], { producer_byte_rate: 1 }],
      [[...ALICE, ...ALICE], { producer_byte_rate: 1 }],
      [[['ip', '10.0.0.2'], ...ALICE], { connection_creation_rate: 1 }],
      [[['ip', 'no address']], { connection_creation_rate: 1 }],
      [[['ip', '10.0.0.3']], { producer_byte_rate: 1 }],
      [[['user', 'a']], { connection_creation_rate: 1 }],
      [[['user', 'b']], { producer_byte_rate: -1 }],
      [[['user', 'c']], { producer_byte_rate: 1.5 }],
      [[['user', 'd']], { producer_byte_rate: 1e19 }],
      [[['user', 'e']], { request_percentage: Number.NaN }],
      [[['user', 'f']], { toString: 1 }],
      [[['ip', null]], { connection_creation_rate: 2 ** 31 }],
    ]
    const zero = entry([['user', 'g']], { producer_byte_rate: 0 })
    const entries = [
      ...wrong.map(([entity, ops]) => entry(entity, ops)),
      { ...zero, ops: zero.ops.map((op) => ({ ...op, remove: false })) },
      entry([['user', '<default>']], { producer_byte_rate: 9 }),
    ]
    for (const { ops } of entries) for (const op of ops) op.remove = false
    const { after, errors } = alter(image, entries)
    assert.deepEqual(errors, [...wrong.map(() => 42), 42, 0])
    assert.equal(after.quotas.size, image.quotas.size + 1)
    assert.ok(after.quotas.has(quotaKey({ user: '<default>' })), 'a name like others')
  })

  it('rejects a duplicate entity with a single result', () => {
    const asked = [entry(ALICE, { producer_byte_rate: 1 }), entry(ALICE, { producer_byte_rate: 2 })]
    const { records, errors } = alter(image, asked)
    assert.deepEqual([records, errors], [[], [42]])
  })

  it('describes what a filter asks for', () => {
    const [EXACT, DEFAULT, SPECIFIED] = [0, 1, 2]
    const ask = (strict: boolean, ...filter: [string, number, string | null][]) => {
      const components = filter.map(([entityType, matchType, match]) => {
        return { entityType, matchType, match }
      })
      const { errorCode, entries } = describeQuotas(image, { components, strict })
      return errorCode === 0 ? [...entries!].length : -errorCode
    }
    assert.equal(ask(false), 4)
    assert.equal(ask(true), 0)
    assert.equal(ask(false, ['user', EXACT, 'alice']), 2)
    assert.equal(ask(true, ['user', EXACT, 'alice']), 1)
    assert.equal(ask(true, ['user', EXACT, 'alice'], ['client-id', SPECIFIED, null]), 1)
    assert.equal(ask(false, ['client-id', SPECIFIED, null]), 2)
    assert.equal(ask(false, ['client-id', DEFAULT, null]), 1)
    assert.equal(ask(false, ['user', DEFAULT, null]), 0)
    assert.equal(ask(false, ['ip', SPECIFIED, null]), 1)

    assert.equal(ask(false, ['team', SPECIFIED, null]), -35)
    assert.equal(ask(false, ['', SPECIFIED, null]), -42)
    assert.equal(ask(false, ['user', 7, null]), -42)
    assert.equal(ask(false, ['user', EXACT, null]), -42)
    assert.equal(ask(false, ['user', DEFAULT, 'alice']), -42)
    assert.equal(ask(false, ['user', DEFAULT, null], ['user', EXACT, 'alice']), -42)
    assert.equal(ask(false, ['ip', SPECIFIED, null], ['user', SPECIFIED, null]), -42)
  })
})

describe('kafka/metadata/controller/client-quotas: a large request', () => {
  it('is decided in portions, and rejects duplicates that are far apart', async () => {
    const entries = Array.from({ length: 1001 }, (_, at) => ({
      entity: [{ entityType: 'user', entityName: `u${at % 1000}` }],
      ops: [{ key: 'producer_byte_rate', value: 1, remove: false }],
    }))
    const sizes: number[] = []
    const response = await alterQuotas(
      { entries, validateOnly: false },
      {
        async decide(decision) {
          const { records, result } = decision({ image: EMPTY_IMAGE } as View)
          sizes.push(records.length)
          return result
        },
        pause: async () => {},
      },
    )
    assert.deepEqual(sizes, [249, 250, 250, 250])
    assert.equal(
      response.entries.findLastIndex(({ errorCode }) => errorCode !== 0),
      0,
    )
  })
})
