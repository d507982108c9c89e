/** The permissions that the mirror commands copy while other teams use this cluster. */
import assert from 'node:assert/strict'
import {
  type Acl,
  ANY,
  EVERYONE,
  isAclMatching,
  MATCH,
  OPERATIONS,
  PERMISSIONS,
} from '../../base/security/acls.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { chooseAcls } from '../../cli/mirror/acl-choice.ts'
import {
  AclSet,
  describeAcl,
  groupPattern,
  isAllow,
  topicPattern,
} from '../../cli/mirror/acl-set.ts'
import { addAcls, removeAcls } from '../../libraries/client/admin/acls.ts'
import { alterQuotas, listQuotas } from '../../libraries/client/admin/quotas.ts'
import { aclOf } from './party.ts'
import { runCommand } from './sim-commands.ts'
import { SimPair } from './sim-pair.ts'

const operatorOf = (topics: string) => aclOf('ANONYMOUS', 'all', 'topic', topics)
const denied = (acl: Acl): Acl => ({ ...acl, permissionType: PERMISSIONS.deny })

function play(acls: readonly Acl[], scenario: (pair: SimPair) => Promise<void>): Promise<void> {
  return SimPair.play(1, 1, async (pair) => {
    for (const name of ['a-orders', 'b-orders']) await pair.source.create(name)
    await addAcls(pair.source.requests, acls)
    await scenario(pair)
  })
}

/** The commands' user stops being a super user here. */
async function restrict({ here, cluster, nodes }: SimPair, acls: readonly Acl[]): Promise<void> {
  await addAcls(here.requests, [aclOf('ANONYMOUS', 'alter', 'cluster'), ...acls])
  const node = nodes[0]!
  cluster.kill(node)
  node.settings = { 'super.users': 'User:admin' }
  cluster.start(node)
}

async function assertAcls({ here }: SimPair, expected: readonly Acl[]): Promise<void> {
  const acls = (await here.acls()).filter(({ principal }) => principal !== 'User:ANONYMOUS')
  assert.deepEqual(acls.map(describeAcl).sort(), expected.map(describeAcl).sort())
}

function permits(acls: readonly Acl[], request: Acl, isOpen = false): boolean {
  const filter = {
    ...request,
    patternType: MATCH,
    principal: null,
    operation: ANY,
    permissionType: ANY,
  }
  if (!acls.some((acl) => isAclMatching(filter, acl))) return isOpen
  const matching = acls.filter(
    (acl) =>
      isAclMatching(filter, acl) &&
      [request.principal, EVERYONE].includes(acl.principal) &&
      [request.operation, OPERATIONS.all].includes(acl.operation),
  )
  return matching.length > 0 && matching.every(isAllow)
}

describe('chaos-tests/mirror: copied permissions', function () {
  this.timeout(120_000)

  it('equal those of the source on what moves, and exceed them nowhere', () => {
    const random = new SimRandom(1)
    const pick = <const T>(...items: T[]) => items[random.below(items.length)]!
    const names = ['a1', 'a2', 'b1', 'b2']
    const generate = () => {
      const resource = pick('topic', 'group', 'cluster')
      const operation = pick('all', resource === 'cluster' ? 'idempotentWrite' : 'read', 'create')
      const acl = aclOf(
        pick('ann', 'bob', '*'),
        operation,
        resource,
        pick('*', 'a*', 'b*', ...names),
      )
      return random.chance(0.25) ? denied(acl) : acl
    }
    for (let round = 0; round < 500; round++) {
      const acls = Array.from({ length: 8 }, generate)
      const { chosen } = chooseAcls(new AclSet(acls), new AclSet([]), {
        topics: [topicPattern('b1')],
        readers: [groupPattern('b1')],
        selected: [topicPattern(pick('*', 'a*', 'b*'))],
        promoted: pick([], [topicPattern('a1')]),
        others: [topicPattern('a1'), groupPattern('a1')],
        hasOwn: random.chance(0.5),
      })
      const text = acls.map(describeAcl).join('\n')
      assert.deepEqual(new AclSet(chosen).on(topicPattern('a1')), [], text)
      const requests = names.flatMap((name) => [
        aclOf('ann', 'read', 'topic', name),
        aclOf('ann', 'read', 'group', name),
        aclOf('ann', pick('create', 'idempotentWrite'), 'cluster'),
      ])
      for (const request of requests) {
        const isPermitted = permits(chosen, request)
        if (isPermitted || request.resourceName === 'b1')
          assert.equal(isPermitted, permits(acls, request), `${describeAcl(request)} with\n${text}`)
      }
    }
  })

  for (const [resource, operation] of [
    ['cluster', 'alter'],
    ['transactionalId', 'write'],
  ] as const) {
    it(`keep ${operation} on the ${resource} if both clusters allow everyone without ACLs`, () => {
      const random = new SimRandom(1)
      const request = aclOf('bob', operation, resource, 'b1')
      const pool = ['ann', 'bob'].flatMap((user) => [
        aclOf(user, 'write', 'topic', 'b2'),
        aclOf(user, 'idempotentWrite', 'cluster'),
        ...(resource === 'cluster' ? ['*'] : ['*', 'b*', 'b1']).map((name) =>
          aclOf(user, operation, resource, name),
        ),
      ])
      for (let round = 0; round < 200; round++) {
        const acls = pool.filter(() => random.chance(0.4))
        const hasOwn = random.chance(0.5)
        const { chosen } = chooseAcls(new AclSet(acls, true), new AclSet([], true), {
          topics: ['b1', 'b2'].map(topicPattern),
          readers: [],
          selected: [],
          promoted: [],
          others: [],
          hasOwn,
        })
        const text = acls.map(describeAcl).join('\n')
        if (hasOwn) assert.ok(permits(chosen, aclOf('own', operation, resource, 'own'), true), text)
        else assert.equal(permits(chosen, request, true), permits(acls, request, true), text)
      }
    })
  }

  it('keep an application working beside an unused topic', () => {
    const needed = [
      aclOf('app', 'all', 'topic', 'a-*'),
      aclOf('app', 'read', 'group'),
      aclOf('app', 'write', 'transactionalId'),
      aclOf('app', 'create', 'cluster'),
    ]
    return play([...needed, aclOf('app', 'alter', 'cluster')], async (pair) => {
      await pair.here.create('smoke-test')
      await runCommand(pair, { command: 'create' })
      await assertAcls(pair, needed)
    })
  })

  for (const [cause, own] of Object.entries({
    'a missing ACL': [operatorOf('a-orders'), operatorOf('b-orders')],
    'a deny ACL': [operatorOf('*'), denied(operatorOf('b-sal*'))],
  })) {
    it(`do not reach a topic that ${cause} hides from the operator`, () => {
      const wide = ['*', 'b-*', 'b-salaries'].map((name) => aclOf('root', 'all', 'topic', name))
      return play([...wide, aclOf('root', 'all', 'group')], async (pair) => {
        await pair.here.create('b-salaries')
        await pair.here.commit('payroll', 'b-salaries', [0])
        await restrict(pair, own)
        await runCommand(pair, { command: 'create' })
        await runCommand(pair, { command: 'promote' })
        const narrow = ['a-orders', 'b-orders'].map((name) => aclOf('root', 'all', 'topic', name))
        await assertAcls(pair, narrow)
      })
    })
  }

  it('stay revoked on a promoted topic that the operator cannot see', () => {
    const revoked = [aclOf('ann', 'read', 'topic', 'a-orders')]
    return play(revoked, async (pair) => {
      await runCommand(pair, { command: 'create' })
      await runCommand(pair, { command: 'promote', topics: ['a-*'] })
      await removeAcls(pair.here.requests, revoked)
      await restrict(pair, [operatorOf('b-*')])
      await runCommand(pair, { command: 'promote', topics: ['b-*'] })
      await assertAcls(pair, [])
    })
  })

  for (const user of ['ann', '*']) {
    const onTopics = (name: string) => aclOf(user, 'read', 'topic', name)
    const others = [
      aclOf('ann', 'write', 'transactionalId', 'a-writer'),
      aclOf('ann', 'read', 'group', 'a-idle'),
      aclOf('ann', 'all', 'group'),
      denied(aclOf('*', 'all', 'group', 'secret')),
      aclOf('ann', 'create', 'cluster'),
      aclOf('ann', 'idempotentWrite', 'cluster'),
    ]

    it(`move with the first topic of User:${user}, and then stay revoked`, () =>
      play([onTopics('*'), ...others], async (pair) => {
        const { here, source } = pair
        await source.commit('billing', 'a-orders', [0])
        await alterQuotas(source.requests, { user: 'ann' }, { producer_byte_rate: 1000 })
        await runCommand(pair, { command: 'create', topics: ['a-*'] })
        await assertAcls(pair, [onTopics('a-*'), ...others])
        await runCommand(pair, { command: 'promote' })
        await removeAcls(here.requests, others)
        await alterQuotas(here.requests, { user: 'ann' }, { producer_byte_rate: null })
        await runCommand(pair, { command: 'create', topics: ['b-*'] })
        await runCommand(pair, { command: 'promote' })
        await assertAcls(pair, [onTopics('a-*'), onTopics('b-*')])
        assert.deepEqual(await listQuotas(here.requests), [])
      }))
  }

  it("include the second team's, with a warning about All on the cluster", () => {
    const needed = [aclOf('bob', 'write', 'topic', 'b-*'), aclOf('bob', 'write', 'transactionalId')]
    return play([...needed, aclOf('bob', 'all', 'cluster')], async (pair) => {
      await runCommand(pair, { command: 'create', topics: ['a-*'] })
      await runCommand(pair, { command: 'promote' })
      const plan = await runCommand(pair, { command: 'create', topics: ['b-*'] })
      assert.match(plan, /warning: .*User:bob all on literal cluster/)
      await assertAcls(pair, needed)
    })
  })
})
