/** The permissions that the mirror commands copy while other teams use this cluster. */
import assert from 'node:assert/strict'
import {
  type Acl,
  ANY,
  CLUSTER_NAME,
  EVERYONE,
  isAclMatching,
  MATCH,
  OPERATIONS,
  PERMISSIONS,
} from '../../base/security/acls.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { openedBy } from '../../cli/mirror/access-plan.ts'
import { chooseAcls } from '../../cli/mirror/acl-choice.ts'
import { AclSet, describeAcl, isAllow, patternOf, topicPattern } from '../../cli/mirror/acl-set.ts'
import { ALLOW_EVERYONE } from '../../cli/mirror/openness.ts'
import type { Side } from '../../cli/mirror/sides.ts'
import { addAcls, removeAcls } from '../../libraries/client/admin/acls.ts'
import { changeMirror, mirrorStatus } from '../../libraries/client/admin/mirror.ts'
import { alterQuotas, listQuotas } from '../../libraries/client/admin/quotas.ts'
import { aclOf, textRecords } from './party.ts'
import { runCommand } from './sim-commands.ts'
import { AUTHORIZED, SimPair } from './sim-pair.ts'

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
  node.settings = { ...AUTHORIZED, 'super.users': 'User:admin' }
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

describe('chaos-tests/mirror: copied permissions', () => {
  it('equal those of the source on what moves, and exceed them nowhere', () => {
    const random = new SimRandom(SEED)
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
      const chosen = chooseAcls(new AclSet(acls), new AclSet([]), {
        moving: [topicPattern('b1'), patternOf('group', 'b1'), topicPattern(pick('*', 'a*', 'b*'))],
        others: [topicPattern('a1'), patternOf('group', 'a1')],
        hasOwn: random.chance(0.5),
      })
      const text = acls.map(describeAcl).join('\n')
      for (const resource of ['topic', 'group'] as const)
        assert.deepEqual(new AclSet(chosen).on(patternOf(resource, 'a1')), [], text)
      const requests = names.flatMap((name) => [
        aclOf('ann', 'read', 'topic', name),
        aclOf('ann', 'read', 'group', name),
        aclOf('ann', pick('create', 'idempotentWrite'), 'cluster'),
      ])
      for (const request of requests) {
        const isPermitted = permits(chosen, request)
        if (isPermitted || ['b1', CLUSTER_NAME].includes(request.resourceName))
          assert.equal(isPermitted, permits(acls, request), `${describeAcl(request)} with\n${text}`)
      }
    }
  })

  for (const [resource, operation] of [
    ['cluster', 'alter'],
    ['transactionalId', 'write'],
  ] as const) {
    it(`keep ${operation} on the ${resource} if both clusters allow everyone without ACLs`, () => {
      const random = new SimRandom(SEED)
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
        const open = { mayBeOpen: true }
        const chosen = chooseAcls(new AclSet(acls, open), new AclSet([], open), {
          moving: ['b1', 'b2'].map(topicPattern),
          others: hasOwn ? [patternOf('transactionalId', 'own')] : [],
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

    it(`stay revoked when another topic of User:${user} moves`, () =>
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

  it("include the second team's, even if it has begun to use a promoted topic", () => {
    const needed = [
      aclOf('bob', 'write', 'topic', 'b-*'),
      aclOf('bob', 'write', 'transactionalId'),
      aclOf('bob', 'all', 'cluster'),
    ]
    return play([], async (pair) => {
      await runCommand(pair, { command: 'create', topics: ['a-*'] })
      await runCommand(pair, { command: 'promote' })
      await pair.here.transactional('a-writer')
      await addAcls(pair.source.requests, [...needed, aclOf('bob', 'read', 'topic', 'a-orders')])
      await runCommand(pair, { command: 'create', topics: ['b-*'] })
      await assertAcls(pair, needed)
    })
  })

  it('do not reach a transactional ID that is in use here', () =>
    play([aclOf('bob', 'write', 'transactionalId')], async (pair) => {
      await pair.here.create('salaries')
      await pair.here.transactional('payroll')
      const plan = await runCommand(pair, { command: 'create' })
      assert.match(
        plan,
        /warning: .*odradek acl allow write --user=bob ['"]--transactional-id=\*['"]/,
      )
      await assertAcls(pair, [])
    }))

  for (const [first, second] of [
    ['*', '*'],
    ['*', 'a-*'],
    ['a-*', '*'],
  ] as const) {
    it(`stay revoked from --topics ${first} to ${second}, until the mirror is deleted`, () => {
      const acls = [aclOf('ann', 'read', 'topic')]
      return play(acls, async (pair) => {
        const { here, cluster, nodes } = pair
        await runCommand(pair, { command: 'create', topics: [first] })
        await removeAcls(here.requests, await here.acls())
        cluster.kill(nodes[0]!)
        cluster.start(nodes[0]!)
        assert.match(
          await runCommand(pair, { command: 'create', topics: [second] }),
          /warning: .*undo/,
        )
        assert.deepEqual(await here.acls('a-orders'), [])
        const { id: mirrorId } = (await mirrorStatus(here.requests))!
        await changeMirror(here.requests, 'delete', { mirrorId })
        await runCommand(pair, { command: 'create' })
        await assertAcls(pair, acls)
      })
    })
  }

  it('include the replacement of an ACL that both clusters have deleted', () => {
    const [wide, narrow] = [aclOf('ann', 'all', 'topic'), aclOf('ann', 'read', 'topic', 'a-*')]
    return play([wide], async (pair) => {
      await runCommand(pair, { command: 'create' })
      for (const { requests } of [pair.here, pair.source]) await removeAcls(requests, [wide])
      await addAcls(pair.source.requests, [narrow])
      await runCommand(pair, { command: 'promote' })
      await assertAcls(pair, [narrow])
    })
  })

  it('are listed if the source has deleted them since', () => {
    const stale = [
      aclOf('ann', 'alter', 'cluster'),
      aclOf('ann', 'read', 'group'),
      aclOf('ann', 'write', 'transactionalId'),
      denied(aclOf('bob', 'read', 'topic', 'a-orders')),
    ]
    return play([...stale, aclOf('bob', 'read', 'topic')], async (pair) => {
      await runCommand(pair, { command: 'create', topics: ['a-*'] })
      await removeAcls(pair.source.requests, stale)
      const plan = await runCommand(pair, { command: 'promote' })
      const lines = plan.match(/(?<=only this cluster has: ).*/g)
      assert.deepEqual(lines?.sort(), stale.map(describeAcl).sort())
    })
  })

  for (const [kind, settings] of Object.entries({
    'has no authorizer': {},
    'allows everyone without ACLs': { ...AUTHORIZED, 'allow.everyone.if.no.acl.found': 'true' },
  })) {
    it(`must be given up explicitly for a cluster that ${kind}`, () =>
      SimPair.play(
        1,
        1,
        async (pair) => {
          await pair.source.create('a-orders')
          await runCommand(pair, { command: 'create', dryRun: true })
          await assert.rejects(runCommand(pair, { command: 'create' }), /a-orders.*--allow-open/)
          assert.equal(await mirrorStatus(pair.here.requests), null)
          await runCommand(pair, { command: 'create', allowOpen: true })
          await runCommand(pair, { command: 'create' })
          await pair.source.create('late')
          await assert.rejects(runCommand(pair, { command: 'promote' }), /late.*--allow-open/)
          await runCommand(pair, { command: 'promote', allowOpen: true })
        },
        { here: settings, source: AUTHORIZED },
      ))

    it(`must be given up explicitly for a move back to a source that ${kind}`, () =>
      SimPair.play(
        1,
        1,
        async (pair) => {
          const { here, source } = pair
          for (const name of ['idle', 'written']) await source.create(name)
          await runCommand(pair, { command: 'create' })
          await runCommand(pair, { command: 'promote' })
          await here.create('late')
          await here.send('written', textRecords(1))
          await runCommand(pair, { command: 'back', dryRun: true })
          for (const [name, other] of [
            ['late', 'written'],
            ['written', 'late'],
          ]) {
            const back = runCommand(pair, { command: 'back', exclude: [other!] })
            await assert.rejects(back, new RegExp(` ${name} .*--allow-open`))
          }
          assert.deepEqual(await source.records('written'), [])
          await runCommand(pair, { command: 'back', exclude: ['late', 'written'] })
          await runCommand(pair, { command: 'back', allowOpen: true })
          assert.equal((await source.records('written')).length, 1)
        },
        { here: AUTHORIZED, source: settings },
      ))
  }

  const CLOSED = { ...AUTHORIZED, 'super.users': 'User:admin', [ALLOW_EVERYONE]: 'true' }
  const SASL = {
    listeners: 'PLAINTEXT://HOST:9092,SASL_PLAINTEXT://HOST:9094,CONTROLLER://HOST:9093',
    'sasl.enabled.mechanisms': 'SCRAM-SHA-512',
    'super.users': 'User:admin',
  }
  for (const [kind, settings] of Object.entries({
    'has kept its PLAINTEXT listener': SASL,
    'makes anonymous clients super users': AUTHORIZED,
    'hides its settings': { ...AUTHORIZED, 'super.users': 'User:admin' },
  })) {
    it(`must be given up explicitly for a cluster that ${kind}`, () =>
      SimPair.play(
        1,
        1,
        async (pair) => {
          const { here, source, cluster } = pair
          await addAcls(source.requests, [operatorOf('a-*')])
          await source.create('a-orders')
          await addAcls(here.requests, [aclOf('ANONYMOUS', 'alter', 'cluster'), operatorOf('*')])
          const node = pair.nodes[0]!
          cluster.kill(node)
          node.settings = JSON.parse(JSON.stringify(settings).replaceAll('HOST', node.name))
          cluster.start(node)
          assert.match(await runCommand(pair, { command: 'create', dryRun: true }), /everyone/)
          await assert.rejects(runCommand(pair, { command: 'create' }), /a-orders.*--allow-open/)
          await runCommand(pair, { command: 'create', allowOpen: true })
        },
        { here: AUTHORIZED, source: CLOSED },
      ))
  }

  it('count a topic without ACLs as opened if anonymous clients would newly reach it', () => {
    const [users, anyone] = [false, true].map(
      (admitsAnonymous) =>
        new AclSet([], { mayBeOpen: true, admitsAnyone: false, admitsAnonymous }),
    )
    const side = { cluster: { options: {} } } as Side
    const opened = (from: AclSet, to: AclSet) => openedBy(side, from, to, ['t']).length
    assert.deepEqual(
      [opened(users!, anyone!), opened(users!, users!), opened(anyone!, anyone!)],
      [1, 0, 0],
    )
  })

  it('count a topic as opened if an ACL for all users would newly reach anonymous clients', () => {
    const side = { cluster: { options: {} } } as Side
    const opened = (acls: Acl[], admitsAnonymous: boolean) => {
      const closed = { mayBeOpen: false, admitsAnyone: false, admitsAnonymous: false }
      const to = new AclSet(acls, { ...closed, admitsAnonymous })
      return openedBy(side, new AclSet(acls, closed), to, ['t']).length === 1
    }
    const on = (user: string, operation: 'read' | 'all' | 'describe') =>
      aclOf(user, operation, 'topic', 't')
    const deny = denied(on('ANONYMOUS', 'all'))
    for (const acl of [on('*', 'read'), on('*', 'all'), on('ANONYMOUS', 'read')]) {
      assert.deepEqual(
        [opened([acl], true), opened([acl], false), opened([acl, deny], true)],
        [true, false, false],
      )
    }
    assert.equal(opened([on('*', 'describe'), on('ann', 'read')], true), false)
  })

  it('must be given up explicitly if a later ACL would open a copy to anonymous clients', () =>
    SimPair.play(
      1,
      1,
      async (pair) => {
        const { source } = pair
        await source.create('a-orders')
        // The source now hides its settings, so it is not known to admit anonymous clients.
        await addAcls(source.requests, [aclOf('ANONYMOUS', 'alter', 'cluster')])
        const operations = ['create', 'alter', 'alterConfigs', 'delete'] as const
        await restrict(pair, [
          aclOf('ANONYMOUS', 'all', 'cluster'),
          ...operations.map((operation) => aclOf('ANONYMOUS', operation, 'topic')),
        ])
        await runCommand(pair, { command: 'create' })
        await addAcls(source.requests, [aclOf('*', 'all', 'topic', 'a-orders')])
        await assert.rejects(runCommand(pair, { command: 'create' }), /a-orders.*--allow-open/)
      },
      { here: AUTHORIZED, source: CLOSED },
    ))

  it('leave out a quota of zero, which Kafka 2.8 accepts', () =>
    play([], async (pair) => {
      const entity = [{ entityType: 'user', entityName: 'ann' }]
      const quota = {
        type: 'ClientQuotaRecord',
        entity,
        key: 'producer_byte_rate',
        value: 0,
        remove: false,
      } as const
      await pair.sourceNode.running!.member.controller.decide(() => ({
        records: [quota],
        result: 0,
      }))
      const plan = await runCommand(pair, { command: 'create' })
      assert.match(plan, /left out: the quota producer_byte_rate=0/)
    }))
})
