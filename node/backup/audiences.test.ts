import assert from 'node:assert/strict'
import { type Acl, OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../base/security/acls.ts'
import { Authorizer } from '../../base/security/authorizer.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { assertCovered, seeds } from '../../base/testing/test-run.ts'
import { ANONYMOUS } from '../../kafka/client-permissions.ts'
import { loadSettings } from '../../kafka/config/load.ts'
import { AUTHORIZER } from '../../kafka/config/security.ts'
import { type BrokerImage, EMPTY_IMAGE } from '../../kafka/metadata/image/image.ts'
import { audiencesIn, opensIn } from './audiences.ts'

const read = (
  principal: string,
  resourceName: string,
  permission: 'allow' | 'deny',
  host = '*',
) => ({
  resourceType: RESOURCES.topic,
  resourceName,
  patternType: PATTERNS.prefixed,
  principal,
  host,
  operation: OPERATIONS.read,
  permissionType: PERMISSIONS[permission],
})

const ROLE = 'Role:temps'
const MEMBERSHIP: Acl = {
  ...read('User:bob', ROLE, 'allow'),
  resourceType: RESOURCES.user,
  patternType: PATTERNS.literal,
  operation: OPERATIONS.all,
}

const SECURED = 'SASL_PLAINTEXT://127.0.0.1:9092'
const MIXED = `${SECURED},PLAINTEXT://127.0.0.1:9094`

interface Case extends Record<'present' | 'saved' | 'added', Acl[]> {
  readonly isOwn?: boolean | undefined
  readonly allowsWithoutAcl?: boolean | undefined
}

/** Returns the test for a backup, in a cluster that has some ACLs and at most one topic. */
function opens(listeners: string, { isOwn = false, allowsWithoutAcl, ...acls }: Case, has = '') {
  const flags = {
    'node.id': '1',
    listeners,
    'super.users': 'User:admin',
    'allow.everyone.if.no.acl.found': String(allowsWithoutAcl === true),
    'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
    'authorizer.class.name': AUTHORIZER,
  }
  const image = {
    ...EMPTY_IMAGE,
    acls: new Map(acls.present.map((acl, at) => [String(at), acl])),
    topics: new Map([[has, {}]]),
  }
  return opensIn(image as never, loadSettings({ flags }), { ...acls, isOwn })
}

describe('node/backup/audiences', () => {
  const forAll = read('User:*', 'news', 'allow')

  it('infers from ACLs alone that all users could read, but not anonymous clients', () => {
    const saved = [forAll, read('User:ann', 'orders', 'allow')]
    const acls = { present: [read('User:*', 'o', 'allow')], saved, added: saved }
    const topics = ['news', 'orders', 'other'].map((name) => ({ name }))
    assert.deepEqual(topics.map(opens(SECURED, acls)), [false, true, true])
    assert.equal(opens(MIXED, acls)({ name: 'news' }), true)
  })

  it('judges what the restored ACLs add to a topic that was restored before them', () => {
    for (const audiences of [{}, { audiences: ['users'] as const }]) {
      const topic = { name: 'news', ...audiences }
      const saved = [forAll]
      assert.equal(opens(MIXED, { present: [], saved, added: saved }, 'news')(topic), true)
      assert.equal(opens(MIXED, { present: saved, saved, added: [] }, 'news')(topic), false)
      assert.equal(opens(SECURED, { present: [], saved, added: saved }, 'news')(topic), false)
    }
  })

  it('finds a client that was denied a topic, and would read it like everyone else', () => {
    for (const [principal, host] of [
      ['User:bob'],
      ['User:bob', '10.0.0.7'],
      ['User:*', '10.0.0.7'],
    ]) {
      const denial = read(principal!, 'news-drafts', 'deny', host)
      const acls = { present: [forAll], saved: [forAll, denial] }
      const [without, within] = [[], [denial]].map((added) => opens(SECURED, { ...acls, added }))
      assert.equal(without!({ name: 'news-drafts' }), true)
      assert.equal(without!({ name: 'news' }), false)
      assert.equal(within!({ name: 'news-drafts' }), false)
      assert.equal(within!({ name: 'news-copy', sourceTopic: 'news-drafts' }), true)
    }
  })

  it('does not take a recorded audience for a user who was denied its role', () => {
    const everyone = { ...MEMBERSHIP, principal: 'User:*' }
    const granted = [everyone, read(ROLE, 'wiki', 'allow')]
    const copy = { name: 'news', sourceTopic: 'wiki', audiences: ['users'] as const }
    const verdicts = [[], [{ ...MEMBERSHIP, permissionType: PERMISSIONS.deny }]].map((denials) => {
      const saved = [...granted, ...denials]
      return opens(SECURED, { present: [...saved, forAll], saved, added: [], isOwn: true })(copy)
    })
    assert.deepEqual(verdicts, [false, true])
  })

  it('does not take an ACL for one host as proof that anonymous clients could connect', () => {
    const saved = [read('User:*', 'news', 'allow', '127.0.0.1')]
    const acls = { present: saved, saved, added: [], isOwn: true }
    const topic = { name: 'news', audiences: [] }
    assert.deepEqual(
      [SECURED, MIXED].map((one) => opens(one, acls)(topic)),
      [false, true],
    )
  })

  it('agrees with a comparison of what every client can read in both clusters', () => {
    const hosts = ['127.0.0.1', '10.0.0.7']
    const principals = ['User:*', ANONYMOUS, 'User:bob', 'User:admin', ROLE]
    const topic = 'news'
    const verdicts = new Set<boolean>()
    for (const seed of seeds(500)) {
      const random = new SimRandom(`audiences ${seed}`)
      const [saved, present] = [4, 2].map((most) => {
        return Array.from({ length: random.between(0, most) }, () => {
          const [principal, host] = [random.pick(principals), random.pick(['*', '*', ...hosts])]
          // A permission of a user's own opens nothing.
          const isDenied = ['User:bob', ROLE].includes(principal) || random.chance(0.3)
          if (principal === 'User:bob' && random.chance(0.5)) return { ...MEMBERSHIP, host }
          return read(principal, topic, isDenied ? 'deny' : 'allow', host)
        })
      }) as [Acl[], Acl[]]
      const added = random.chance(0.5) ? saved : []
      const [isOwn, allowsWithoutAcl, isMixed] = [0, 1, 2].map(() => random.chance(0.5))
      const readersOf = (acls: Acl[], admitsAnonymous: boolean, isLenient: boolean) => {
        const superUsers = new Set(['User:admin'])
        const authorizer = new Authorizer({ superUsers, allowsWithoutAcl: isLenient })
        for (const acl of acls) authorizer.add(acl)
        const names = [
          'User:eve',
          'User:bob',
          'User:admin',
          ...(admitsAnonymous ? [ANONYMOUS] : []),
        ]
        return names.flatMap((principal) => {
          return [...hosts, '10.0.0.8']
            .filter((host) =>
              authorizer.allows({ principal, host }, OPERATIONS.read, RESOURCES.topic, topic),
            )
            .map((host) => `${principal} ${host}`)
        })
      }
      const before = readersOf(saved, isOwn! && isMixed!, isOwn! && allowsWithoutAcl!)
      // In another cluster, anonymous clients are taken to have had only the ACLs that name them.
      const named = saved.filter(
        (acl) => acl.principal !== 'User:*' || acl.permissionType === PERMISSIONS.deny,
      )
      if (!isOwn)
        before.push(...readersOf(named, true, false).filter((one) => one.startsWith(ANONYMOUS)))
      const after = readersOf([...present, ...added], isMixed!, allowsWithoutAcl!)
      const isOpened = after.some((one) => !before.includes(one))
      const listeners = isMixed ? `${SECURED},PLAINTEXT://:9094` : SECURED
      const test = opens(listeners, { present, saved, added, isOwn, allowsWithoutAcl })
      assert.equal(test({ name: topic }), isOpened, `seed ${seed}`)
      verdicts.add(isOpened)
    }
    assertCovered(verdicts.size === 2, 'some restores open the topic, and some do not')
  })

  it('does not take an open listener on loopback for a public one', () => {
    const [local, remote] = ['127.0.0.1', ''].map((host) => {
      const flags = { 'node.id': '1', listeners: `PLAINTEXT://${host}:9092` }
      return audiencesIn(EMPTY_IMAGE, loadSettings({ flags }))('orders')
    })
    assert.deepEqual(local, ['users', 'local'])
    assert.deepEqual(remote, ['users', 'local', 'anonymous', 'maybe-anonymous'])
  })

  it('does not take the address at which nodes reach each other for a client listener', () => {
    const flags = {
      'node.id': '1',
      listeners: 'PLAINTEXT://127.0.0.1:9092,CONTROLLER://:9093',
      'controller.quorum.voters': '1@10.0.0.1:9093',
    }
    // A broker registers that address as PLAINTEXT, whichever protocol it has.
    const endpoints = [{ name: 'CONTROLLER', host: '10.0.0.1', port: 9093, securityProtocol: 0 }]
    const brokers = new Map([[1, { endpoints } as unknown as BrokerImage]])
    const audiencesOf = audiencesIn({ ...EMPTY_IMAGE, brokers }, loadSettings({ flags }))
    assert.deepEqual(audiencesOf('orders'), ['users', 'local'])
  })
})
