import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import {
  type Match,
  normalAddress,
  parseQuotaKey,
  type QuotaEntity,
  QuotaTable,
  quotaKey,
} from './quotas.ts'

const NAMES = ['', 'a', 'b', '<default>', 'a,b=c', 'null', '日本語', '"],["user', '__proto__']
const RATE = 'producer_byte_rate'

type Rule = QuotaEntity & { readonly perSecond: number }

/**
 * The precedence order from "Quota configuration" in Kafka's documentation. The first match wins.
 */
function reference(rules: readonly Rule[], user: string, clientId: string): Match | undefined {
  const kinds = [
    ['name', 'name'],
    ['name', 'default'],
    ['name', 'none'],
    ['default', 'name'],
    ['default', 'default'],
    ['default', 'none'],
    ['none', 'name'],
    ['none', 'default'],
  ]
  const kindOf = (name: string | null | undefined) =>
    name === undefined ? 'none' : name === null ? 'default' : 'name'
  for (const [ofUser, ofClient] of kinds) {
    for (const rule of rules) {
      const clientRule = rule['client-id']
      if (kindOf(rule.user) !== ofUser || kindOf(clientRule) !== ofClient) continue
      if (ofUser === 'name' && rule.user !== user) continue
      if (ofClient === 'name' && clientRule !== clientId) continue
      // Only user quotas apply to a client without a client ID.
      if (ofClient !== 'none' && clientId === '') continue
      const sharedBy = {
        ...(ofUser !== 'none' && { user }),
        ...(ofClient !== 'none' && { 'client-id': clientId }),
      }
      return { perSecond: rule.perSecond, sharedBy: quotaKey(sharedBy) }
    }
  }
  return undefined
}

describe('base/security/quotas', () => {
  it("resolves quotas in Kafka's order of precedence", async () => {
    const name = fc.option(fc.constantFrom(...NAMES.slice(1)), { nil: null })
    const rule = fc.record(
      { user: name, 'client-id': name, perSecond: fc.integer({ min: 1, max: 99 }) },
      { requiredKeys: ['perSecond'] },
    )
    const rules = fc.uniqueArray(rule, {
      selector: ({ perSecond: _, ...entity }) => quotaKey(entity),
      maxLength: 12,
    })
    const client = fc.tuple(fc.constantFrom(...NAMES.slice(1)), fc.constantFrom(...NAMES))
    await fc.assert(
      fc.property(rules, client, (given, [user, clientId]) => {
        const table = new QuotaTable(
          given.map(({ perSecond, ...entity }) => [quotaKey(entity), new Map([[RATE, perSecond]])]),
        )
        assert.deepEqual(table.ofClient(RATE, user, clientId), reference(given, user, clientId))
        assert.equal(table.ofClient('consumer_byte_rate', user, clientId), undefined)
      }),
      { numRuns: 2000 },
    )
  })

  it('resolves each quota type independently', () => {
    const table = new QuotaTable([
      [quotaKey({ user: 'a' }), new Map([['consumer_byte_rate', 5]])],
      [quotaKey({ 'client-id': null }), new Map([[RATE, 7]])],
    ])
    assert.equal(table.ofClient(RATE, 'a', 'x')?.perSecond, 7)
    assert.equal(table.ofClient('consumer_byte_rate', 'a', 'x')?.perSecond, 5)
  })

  it('gives each entity exactly one key, and different entities different keys', () => {
    assert.equal(
      quotaKey({ user: 'a', 'client-id': 'b' }),
      quotaKey({ 'client-id': 'b', user: 'a' }),
    )
    const all = NAMES.flatMap((user) => [
      { user },
      ...NAMES.map((clientId) => ({ user, 'client-id': clientId })),
    ])
    const entities = [...all, { user: null }, { 'client-id': null }, {}]
    assert.equal(new Set(entities.map(quotaKey)).size, entities.length)
    for (const entity of entities) assert.deepEqual(parseQuotaKey(quotaKey(entity)), entity)
  })

  it('normalizes the different forms of an IP address', () => {
    assert.equal(normalAddress('0:0:0:0:0:0:0:1'), '::1')
    assert.equal(normalAddress('::ffff:10.0.0.1'), '10.0.0.1')
    assert.equal(normalAddress('localhost'), undefined)
    assert.equal(normalAddress('fe80::1%eth0'), undefined)
    const limits = (perSecond: number) => new Map([['connection_creation_rate', perSecond]])
    const table = new QuotaTable([
      [quotaKey({ ip: '0:0:0:0:0:0:0:1' }), limits(3)],
      [quotaKey({ ip: null }), limits(4)],
    ])
    assert.equal(table.ofAddress('::1')?.perSecond, 3)
    assert.equal(table.ofAddress('10.0.0.1')?.perSecond, 4)
  })
})
