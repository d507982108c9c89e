/** A restore neither opens protected records nor leaves them to retention, unless it is told to. */
import assert from 'node:assert/strict'
import { AUTHORIZER } from '../../../kafka/config/security.ts'
import type { RestoreBackupOptions } from '../../../libraries/client/admin/backup-types.ts'
import { alterConfigs } from '../../../libraries/client/admin/configs.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { BackedUp } from './backed-up-cluster.ts'

const restore = (one: BackedUp, options: RestoreBackupOptions = {}) =>
  one.wait(one.admin.restoreBackup(options))

/** Sets a cluster-wide default. */
async function setDefault(one: BackedUp, name: string, value: number): Promise<void> {
  const cluster = one.all.connect()
  await one.wait(alterConfigs(remoteRequests(cluster), { broker: '' } as never, { [name]: value }))
  await one.wait(cluster.close())
}

async function backUpPlain(one: BackedUp): Promise<void> {
  await one.create('plain')
  await one.send('plain', 'a')
  await one.wait(one.admin.createBackup())
}

describe('chaos-tests/sim/scenarios/restore-checks', () => {
  const ALLOW_EVERYONE = 'allow.everyone.if.no.acl.found'
  const open = {}
  const mixed = { 'authorizer.class.name': AUTHORIZER, 'super.users': 'User:ANONYMOUS' }
  const lenient = { ...mixed, 'super.users': 'User:admin', [ALLOW_EVERYONE]: 'true' }

  for (const [kind, settings] of Object.entries({ open, mixed, lenient })) {
    it(`opens a protected topic in a cluster that is ${kind} only if that is declared`, () => {
      let current: Record<string, string> = lenient
      return BackedUp.play(
        kind,
        async (one) => {
          await one.create('plain')
          await one.send('plain', 'a')
          const acl = { resource: 'topic', name: 'plain', operation: 'all' } as const
          await one.wait(
            one.admin.createAcls([
              { ...acl, principal: 'User:alice' },
              { ...acl, principal: 'User:ANONYMOUS', operation: 'describe' },
            ]),
          )
          await one.wait(one.admin.createBackup())
          current = settings
          const other = await one.twin('rebuilt')()
          const named = { topics: ['plain'] }
          // A whole restore brings the ACLs along.
          for (const options of kind === 'lenient' ? [named] : [named, {}]) {
            const rejection = { code: 'conflict', message: /plain.*allowOpen/ }
            await assert.rejects(restore(other, options), rejection)
          }
          assert.deepEqual(await other.wait(other.admin.listTopics()), [])
          const { aclCount } = await restore(other, { allowOpen: kind !== 'lenient' })
          assert.equal(aclCount, kind === 'open' ? 0 : 2)
          await restore(other)
          if (kind === 'lenient') await assert.rejects(other.values('plain'), /authoriz/i)
          else assert.deepEqual(await other.values('plain'), ['a'])
        },
        () => current,
      )
    })

    it(`lists the readers, and asks only for a secured backup (${kind})`, () =>
      BackedUp.play(
        kind,
        async (one) => {
          await backUpPlain(one)
          await one.loseEverything()
          const { topics, openedTopics } = await restore(one, { dryRun: true })
          assert.deepEqual(topics[0]!.readers, ['everybody'])
          assert.deepEqual(openedTopics, kind === 'open' ? undefined : ['plain'])
          await restore(one, { allowOpen: kind !== 'open' })
          assert.deepEqual(await one.values('plain'), ['a'])
        },
        settings,
      ))
  }

  it('judges retention by the defaults that the restore brings', () =>
    BackedUp.play('defaults', async (one) => {
      await setDefault(one, 'log.retention.ms', 20_000)
      await backUpPlain(one)
      await one.loseEverything()
      await one.runFor(20_000)
      const rejection = { code: 'conflict', message: /plain.*allowExpired/ }
      await assert.rejects(restore(one), rejection)
      // The defaults would also reach a topic that was restored before them.
      await restore(one, { topics: ['plain'] })
      await assert.rejects(restore(one), rejection)
      await one.wait(one.admin.alterConfigs({ topic: 'plain' }, { 'retention.ms': -1 }))
      assert.equal((await restore(one)).settingCount, 1)
      await one.runFor(20_000)
      assert.deepEqual(await one.values('plain'), ['a'])
    }))

  it('restores old records under the longer default of the backup, and a topic that was full', () =>
    BackedUp.play('longer', async (one) => {
      await setDefault(one, 'log.retention.ms', -1)
      await setDefault(one, 'log.retention.bytes', 1)
      await backUpPlain(one)
      const other = await one.twin('rebuilt', { 'log.retention.ms': '1000' })()
      await other.runFor(5000)
      await restore(other)
      await other.runFor(20_000)
      assert.deepEqual(await other.values('plain'), ['a'])
    }))

  it('restores the jobs that a queue keeps beyond its retention', () =>
    BackedUp.play('queue', async (one) => {
      const configs = { 'queue.enable': 'true', 'retention.ms': '1000' }
      await one.wait(one.admin.createTopics(['jobs'], { partitions: 1, configs }))
      await one.send('jobs', 'a')
      await one.wait(one.admin.createBackup())
      await one.loseEverything()
      await one.runFor(5000)
      await restore(one)
      const copy = { topics: ['jobs'], as: 'copy' }
      const plain = { ...copy, configs: { 'queue.enable': false } }
      await assert.rejects(restore(one, plain), /allowExpired/)
      await restore(one, copy)
      await one.runFor(30_000)
      assert.deepEqual([await one.values('jobs'), await one.values('copy')], [['a'], ['a']])
    }))
})
