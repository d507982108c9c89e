import assert from 'node:assert/strict'
import { type Acl, OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from './acls.ts'
import { Authorizer } from './authorizer.ts'
import { compareRandomCases } from './testing/random-acls.ts'

describe('base/security/authorizer', () => {
  it('matches a linear scan of all ACLs in random cases', () => {
    compareRandomCases(20, 10_000)
  })

  const acl = (given: Partial<Acl>): Acl => ({
    resourceType: RESOURCES.topic,
    resourceName: 'orders',
    patternType: PATTERNS.literal,
    principal: 'User:alice',
    host: '*',
    operation: OPERATIONS.read,
    permissionType: PERMISSIONS.allow,
    ...given,
  })
  const { read } = OPERATIONS
  const { topic } = RESOURCES
  const strict = { superUsers: new Set<string>(), allowsWithoutAcl: false }

  it("matches IPv6 hosts written in Java's format", () => {
    const authorizer = new Authorizer(strict)
    authorizer.add(acl({ host: '0:0:0:0:0:0:0:1' }))
    const reads = (host: string) =>
      authorizer.allows({ principal: 'User:alice', host }, read, topic, 'orders')
    assert.ok(reads('::1'))
    assert.ok(!reads('::2'))
    authorizer.add(acl({ host: '::ffff:10.0.0.1' }))
    assert.ok(reads('10.0.0.1'))
    authorizer.add(acl({ host: 'not:an:address' }))
    assert.ok(!reads('::2'))
  })

  it('treats special characters in names literally', () => {
    const strange = ['User:*', 'a,b=c', 'Ünï:cödé', '日本', '..', '*', 'Role:r']
    for (const name of strange) {
      const authorizer = new Authorizer(strict)
      const own = acl({ principal: `User:${name}` })
      authorizer.add(own)
      for (const other of [...strange, 'alice']) {
        const subject = { principal: `User:${other}`, host: '10.0.0.1' }
        // An ACL for User:* applies to every user.
        const expected = other === name || name === '*'
        assert.equal(
          authorizer.allows(subject, read, topic, 'orders'),
          expected,
          `${name} ${other}`,
        )
      }
    }
  })

  const alice = { principal: 'User:alice', host: '10.0.0.1' }

  it('does not scan the ACLs of other resources, with 100,000 ACLs', () => {
    const authorizer = new Authorizer(strict)
    const seen = new Set<string>()
    const watching: ProxyHandler<Acl> = {
      get(one, field: keyof Acl) {
        seen.add(one.resourceName)
        return one[field]
      },
    }
    for (let at = 0; at < 100_000; at++) {
      const patternType = at % 2 === 0 ? PATTERNS.literal : PATTERNS.prefixed
      authorizer.add(new Proxy(acl({ resourceName: `${at}-`, patternType }), watching))
    }
    seen.clear()
    const reads = (name: string) => authorizer.allows(alice, read, topic, name)
    assert.deepEqual(['500-', '500-a', '501-a', 'other'].map(reads), [true, false, true, false])
    assert.deepEqual([...seen], ['500-', '501-'])
  })

  it('applies the ACLs of a role to its members, unless membership is denied', () => {
    const authorizer = new Authorizer(strict)
    const role = { resourceType: RESOURCES.user, resourceName: 'Role:readers' }
    const membership = { ...role, operation: OPERATIONS.all }
    const reads = () => authorizer.allows(alice, read, topic, 'orders')
    authorizer.add(acl({ principal: 'Role:readers' }))
    // Permission to create tokens for a role does not imply membership.
    authorizer.add(acl({ ...role, operation: OPERATIONS.createTokens }))
    authorizer.add(acl({ ...membership, resourceName: '*' }))
    assert.ok(!reads())
    authorizer.add(acl(membership))
    assert.ok(reads())
    assert.deepEqual(authorizer.rolesOf(alice), ['Role:readers'])
    const expulsion = acl({
      ...membership,
      principal: 'User:*',
      permissionType: PERMISSIONS.deny,
    })
    authorizer.add(expulsion)
    assert.ok(!reads())
    authorizer.remove(expulsion)
    authorizer.add(acl({ principal: 'Role:readers', permissionType: PERMISSIONS.deny }))
    assert.ok(!reads(), 'what the role is denied')
  })

  it('allows a producer ID with Write on any topic, unless that topic is denied', () => {
    const authorizer = new Authorizer(strict)
    const { write } = OPERATIONS
    const mayAny = () => authorizer.allowsAny(alice, write, topic)
    assert.ok(!mayAny())
    authorizer.add(acl({ operation: write }))
    assert.ok(mayAny())
    const denial = acl({ operation: write, permissionType: PERMISSIONS.deny })
    authorizer.add(denial)
    assert.ok(!mayAny())
    authorizer.remove(denial)
    authorizer.add({ ...denial, resourceName: 'ord', patternType: PATTERNS.prefixed })
    assert.ok(!mayAny())
  })
})
