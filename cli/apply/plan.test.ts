import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { type Acl, aclKey, aclWords } from '../../base/security/acls.ts'
import { fileOf } from '../../kafka/cluster-file/export.ts'
import { aclsOfGrant, type Grant } from '../../kafka/cluster-file/grants.ts'
import { parseClusterFile } from '../../kafka/cluster-file/parse.ts'
import { changeCount, planOf } from '../../kafka/cluster-file/plan.ts'
import type { ClusterState } from '../../kafka/cluster-file/state.ts'
import { yamlOf } from '../output.ts'

const EMPTY: ClusterState = {
  settings: {},
  brokerSettings: new Map([['super.users', 'User:root']]),
  topics: new Map(),
  hasTopics: false,
  acls: [],
  users: new Set(),
  quotas: [],
}
const parse = (text: string) => parseClusterFile(text, 'c.yaml')
const plan = (text: string, state: Partial<ClusterState>, self?: string, prune = false) =>
  planOf(parse(text), { ...EMPTY, ...state }, { self, prune })

describe('cli/apply: the file and its plan', () => {
  it('names the line of each mistake', () => {
    for (const [text, expected] of [
      ['topics:\n  a: {}\n  b:\n    partition: 3', /line 4: .*partition/],
      ['topics:\n  a:\n    partitions: many', /line 3: .*partitions/],
      ['topics:\n  a: {}\n  a: {}', /line 3: a occurs twice/],
      ['topics:\n  a b: {}', /line 2/],
      ['topics: {a: {}}\nqueues:\n  a: {}', /line 3: .*also listed/],
      ['topics:\n  a:\n    settings:\n      retention.ms: 3 weeks', /line 4/],
      ['settings:\n  ssl.key.password: x', /line 2: .*secret/],
      ['users:\n  a:\n    password: hunter2', /line 3: (?!.*hunter2)/],
      ['users:\n  a:\n    roles: [b]', /line 3: .*no role b/],
      ['users:\n  a:\n    grants:\n      - read: t\n      - consume: t', /line 5: .*group/],
      ['users:\n  a:\n    grants:\n      - produce: t\n        group: g', /line 5: .*group/],
      ['users:\n  a:\n    grants:\n      - { allow: [read], resource: topic }', /line 4: .*name/],
      ['users:\n  a: [\n', /line [23]/],
      ['topics:\n  a: *b', /line 2: .*anchor/],
      ['topics:\n  __consumer_offsets: {}', /line 2: .*manages/],
      ['roles:\n  a:\n    grants: [{ allow: [all], resource: cluster, name: x }]', /line 3: /],
      ['users:\n  a:\n    grants: [{ deny: [read], resource: topic, name: a*b }]', /line 3: /],
      ['users:\n  User:a: {}', /line 2: .*prefix/],
      ['', /line 1: the file is empty/],
    ] as const) {
      assert.throws(() => parse(text), expected, text)
    }
  })

  it('keeps large numbers, and converts units', () => {
    const text =
      'settings:\r\n  log.retention.ms: 7d\r\n  log.flush.interval.ms: 9223372036854775807'
    assert.deepEqual(Object.values(parse(text).settings!), ['604800000', '9223372036854775807'])
  })

  it('gives a queue on Kafka no setting that only Odradek has', () => {
    const { newTopics } = planOf(parse('queues: { q: {} }'), EMPTY, { self: 'me', isKafka: true })
    assert.deepEqual(newTopics, [{ name: 'q', settings: { 'cleanup.policy': 'delete' } }])
  })

  it("lets the listed dead-letter topic of a queue take that queue's dead letters", () => {
    const text = 'queues: { q: {} }\ntopics: { q.dlq: {}, r.dlq: {} }'
    const enabled = { 'errors.deadletterqueue.group.enable': 'true' }
    assert.deepEqual(plan(text, {}).newTopics.slice(0, 2), [
      { name: 'q.dlq', settings: enabled },
      { name: 'r.dlq' },
    ])
    for (const settings of [enabled, {}]) {
      const topics = new Map([['q.dlq', { partitions: 1, replicas: 1, settings }]])
      assert.deepEqual(plan(text, { topics }).alteredTopics, [])
    }
  })

  it('derives prefixes from prefixes', () => {
    const names = (grant: Grant) => [
      ...new Set(
        aclsOfGrant('User:a', grant)
          .map(aclWords)
          .map((it) => `${it.pattern} ${it.name}`),
      ),
    ]
    assert.deepEqual(names({ work: 'a.*' }), ['prefixed a.', 'prefixed dlq.a.'])
    assert.deepEqual(names({ stream: 'a' }), ['prefixed a-', 'literal a'])
    assert.deepEqual(names({ read: '*' }), ['literal *'])
    const denial = { deny: ['read'], resource: 'topic', name: 'a.*' } as const
    assert.deepEqual(names(denial), ['prefixed a.'])
    assert.deepEqual(names({ ...denial, pattern: 'prefixed' }), ['prefixed a.'])
    assert.deepEqual(names({ ...denial, pattern: 'literal' }), ['literal a.*'])
  })

  it('lets nobody read a prefix of topics by inspecting it', () => {
    const readBy = (inspect: string) =>
      aclsOfGrant('User:a', { inspect })
        .map(aclWords)
        .flatMap((it) => (it.operation === 'read' ? it.name : []))
    assert.deepEqual(readBy('a.b'), ['a.b.dlq', 'dlq.a.b'])
    assert.deepEqual(readBy('a.*'), ['dlq.a.'])
    assert.deepEqual(readBy('*'), ['dlq.'])
  })

  it('exports any cluster as a file that changes nothing', async () => {
    const name = fc.constantFrom(
      'a',
      'no',
      '007',
      'a*',
      '*',
      '*a',
      'x: #y',
      'é"',
      '__proto__',
      '<<',
    )
    const acl = fc.record({
      resourceType: fc.constantFrom(2, 3, 5, 7),
      resourceName: fc.oneof(
        name,
        name.map((one) => `Role:${one}`),
      ),
      patternType: fc.constantFrom(3, 4),
      principal: fc.tuple(fc.constantFrom('User:', 'Role:'), name).map((parts) => parts.join('')),
      host: fc.constantFrom('*', '::1'),
      operation: fc.constantFrom(2, 3, 4),
      permissionType: fc.constantFrom(2, 3),
    })
    const settings = fc.record(
      {
        'queue.enable': fc.constantFrom('true', 'TRUE', 'false'),
        'retention.ms': fc.constant('-1'),
      },
      { requiredKeys: [] },
    )
    const topic = fc.record({ partitions: fc.constant(2), replicas: fc.constant(1), settings })
    const state = fc.record({
      acls: fc.uniqueArray<Acl, string>(acl, { selector: aclKey }),
      users: fc.array(name).map((names) => new Set(names)),
      topics: fc
        .array(fc.tuple(fc.constantFrom('a', 'no', '007', '1e3'), topic))
        .map((all) => new Map(all)),
      quotas: fc
        .subarray([{ user: null }, { user: 'a', clientId: 'b' }])
        .map((entities) =>
          entities.map((entity) => ({ entity, limits: { producer_byte_rate: 5 } })),
        ),
    })
    await fc.assert(
      fc.property(state, (some) => {
        const text = yamlOf(fileOf({ ...EMPTY, ...some }))
        assert.equal(changeCount(plan(text, some, 'root', true)), 0, text)
      }),
      { numRuns: 50 },
    )
  })

  it('removes only what the file owns, unless it prunes, and never an administrator', () => {
    const acls = ['ann', 'bob'].flatMap((user) => aclsOfGrant(`User:${user}`, { read: 't' }))
    const state = { acls, users: new Set(['ann', 'bob', 'root', 'me']) }
    const owned = plan('users: { ann: {} }', state, 'me')
    assert.deepEqual([owned.removedAcls, owned.removedUsers], [acls.slice(0, 2), []])
    const pruned = plan('users: { ann: {} }', state, 'me', true)
    assert.deepEqual([pruned.removedAcls, pruned.removedUsers], [acls, ['bob']])
  })

  it('deletes the password of a user that the file gives none, except an administrator', () => {
    const text = 'users: { ann: &none { password: false }, bob: *none, root: *none, me: *none }'
    const { removedPasswords } = plan(text, { users: new Set(['ann', 'root', 'me']) }, 'me')
    assert.deepEqual(removedPasswords, ['ann'])
  })

  it('leaves its user what the next run needs, if the advice of its error is followed', () => {
    const grants: Grant[] = [{ allow: ['all'], resource: 'cluster' }, { read: '*' }]
    const state = { acls: grants.flatMap((grant) => aclsOfGrant('User:me', grant)) }
    const given: string[] = []
    const attempt = () =>
      plan(`topics: { t: {} }\nusers: { me: { grants: [${given}] } }`, state, 'me')
    for (const lost of ['alter on the cluster', 'describeConfigs on the cluster', 'on topic t']) {
      assert.throws(attempt, ({ message }: Error) => {
        given.push(/\{ allow.*\}/.exec(message)![0])
        return message.includes(lost)
      })
    }
    attempt()
  })

  it('cannot lock out whoever may be running it', () => {
    const acls = aclsOfGrant('User:me', { allow: ['alter'], resource: 'cluster' })
    const denial = "users: { '*': { grants: [{ deny: [all], resource: cluster }] } }"
    for (const self of ['me', undefined]) {
      assert.throws(() => plan('users: { me: {} }', { acls }, self), /User:me would lose/)
      assert.throws(() => plan('users: {}', { acls }, self, true), /User:me would lose/)
      assert.throws(() => plan(denial, { acls }, self), /User:me would lose/)
    }
    assert.equal(plan('users: { me: {} }', { acls }, 'root').removedAcls.length, 1)
  })
})
