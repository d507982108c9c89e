import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { type Acl, OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../base/security/acls.ts'
import { Authorizer } from '../../base/security/authorizer.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { nodeSecurity } from '../../kafka/config/node-security.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { EMPTY_IMAGE } from '../../kafka/metadata/image/image.ts'
import { EVERYBODY, readersIn } from './readers.ts'

const SECURED = {
  'node.id': '1',
  listeners: 'SASL_PLAINTEXT://127.0.0.1:9092',
  'super.users': 'User:admin',
  'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
}

const aclOf = fc.record({
  resourceType: fc.constantFrom(RESOURCES.topic, RESOURCES.topic, RESOURCES.group),
  resourceName: fc.constantFrom('a', 'ab', 'b', '*'),
  patternType: fc.constantFrom(PATTERNS.literal, PATTERNS.prefixed),
  principal: fc.constantFrom('User:ann', 'User:bob', 'User:*'),
  host: fc.constantFrom('*', '*', '10.0.0.1'),
  operation: fc.constantFrom(OPERATIONS.read, OPERATIONS.write, OPERATIONS.all),
  permissionType: fc.constantFrom(PERMISSIONS.allow, PERMISSIONS.allow, PERMISSIONS.deny),
})
const aclsOf = fc.array(
  aclOf.filter((acl) => acl.resourceName !== '*' || acl.patternType === PATTERNS.literal),
  { maxLength: 3 },
) as fc.Arbitrary<Acl[]>

describe('node/backup/readers', () => {
  it('lists every client that the authorizer lets read, and nobody whom it denies', async () => {
    const check = (present: Acl[], added: Acl[], isLenient: boolean, topic: string) => {
      const lenient = { 'allow.everyone.if.no.acl.found': String(isLenient) }
      const flags = { ...SECURED, ...lenient, 'authorizer.class.name': AUTHORIZER }
      const settings = loadSettings({ flags })
      const image = { ...EMPTY_IMAGE, acls: new Map(present.map((acl, at) => [`${at}`, acl])) }
      const readers = readersIn(image as never, settings, added)(topic)
      const authorizer = new Authorizer(nodeSecurity(settings).authorization!)
      for (const acl of [...present, ...added]) authorizer.add(acl)
      const verdict = (principal: string, host = '10.0.0.2') =>
        authorizer.explain({ principal, host }, OPERATIONS.read, RESOURCES.topic, topic)
      if (verdict('User:eve').basis === 'no-acl') return assert.deepEqual(readers, [EVERYBODY])
      for (const principal of ['User:admin', 'User:ann', 'User:bob', 'User:eve']) {
        for (const host of ['10.0.0.1', '10.0.0.2']) {
          const names = [principal, 'User:*'].flatMap((one) => [one, `${one} from ${host}`])
          const isListed = names.some((name) => readers.includes(name))
          assert.ok(isListed || !verdict(principal, host).isAllowed, `${principal} ${host}`)
        }
      }
      for (const reader of readers) {
        assert.ok(verdict(...(reader.split(' from ') as [string])).isAllowed, reader)
      }
    }
    const topic = fc.constantFrom('a', 'ab', 'c')
    await fc.assert(fc.property(aclsOf, aclsOf, fc.boolean(), topic, check))
  })

  it('lists everybody if any node admits anonymous clients with every permission', () => {
    const readers = (flags: Record<string, string>, ...endpoints: [string, number][]) => {
      const broker = {
        endpoints: endpoints.map(([name, securityProtocol]) => ({ name, securityProtocol })),
      }
      const image = { ...EMPTY_IMAGE, brokers: new Map([[2, broker]]) }
      return readersIn(image as never, loadSettings({ flags }), [])('a')
    }
    assert.deepEqual(readers({ 'node.id': '1' }), [EVERYBODY])
    assert.deepEqual(readers(SECURED, ['CONTROLLER', 0], ['SASL_PLAINTEXT', 2]), ['User:admin'])
    assert.deepEqual(readers(SECURED, ['INTERNAL', 0]), [EVERYBODY])
    const enforced = { ...SECURED, 'authorizer.class.name': AUTHORIZER }
    assert.deepEqual(readers(enforced, ['INTERNAL', 0]), ['User:admin'])
  })
})
