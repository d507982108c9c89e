/** A backup has every record that it needs and none that was deleted, despite faults of objects. */
import assert from 'node:assert/strict'
import { deleteRecords } from '../../../base/wire/messages/21-delete-records.ts'
import type { RestoreBackupOptions } from '../../../libraries/client/admin/backup-types.ts'
import { BackedUp, topicOf } from './backed-up-cluster.ts'

const backUp = (one: BackedUp) => one.wait(one.admin.createBackup())
const alter = (one: BackedUp, topic: string, configs: Record<string, string>) =>
  one.wait(one.admin.alterConfigs({ topic }, configs))

function deleteBefore({ all }: BackedUp, name: string, offset: number) {
  const topics = [{ name, partitions: [{ partitionIndex: 0, offset }] }]
  return all.withClient(async (client) => {
    await client.metadata([name])
    await client.request(all.partition(name)!.leader, deleteRecords, { topics, timeoutMs: 5000 })
  })
}

async function restoredValues(one: BackedUp, name: string, id: string) {
  const as = `${name}-${id}`
  await one.wait(one.admin.restoreBackup({ id, topics: [name], as }))
  return one.values(as)
}

describe('chaos-tests/sim/scenarios/backup-completeness', () => {
  it('keeps the records that clients or retention delete during a slow copy', () =>
    BackedUp.play('purges', async (one) => {
      const names = ['plain', 'tiered', 'compacted'] as const
      for (const name of names) await one.create(name)
      await alter(one, 'compacted', { 'cleanup.policy': 'delete' })
      await one.send('tiered', 'a')
      await one.untilOnlyTiered()
      await alter(one, 'tiered', { 'local.retention.ms': '-2' })
      for (const name of names) await one.send(name, 'b', 'c')
      let isStalled = true
      for (const { running } of one.all.cluster.nodes) {
        const { uploads, bucket } = running!.tier!
        const stall = async () => {
          while (isStalled) await bucket.sleep(100)
        }
        for (let slot = 0; slot < 4; slot++) void uploads.run(stall)
      }
      let totalBytes = 0
      const created = one.admin.createBackup({ onProgress: (it) => ({ totalBytes } = it) })
      await one.all.until('the copy has begun', () => totalBytes > 0)
      await deleteBefore(one, 'plain', 2)
      await deleteBefore(one, 'tiered', 3)
      await alter(one, 'compacted', { 'retention.ms': '1' })
      assert.deepEqual(await one.values('plain'), [])
      await one.all.until('a follower has deleted its segment', () =>
        one.replicas('compacted').some(({ log }) => log.reader.firstStoredOffset === 2),
      )
      await one.runFor(6000)
      isStalled = false
      const { id } = await one.wait(created)
      for (const name of names) {
        const expected = name === 'tiered' ? ['a', 'b', 'c'] : ['b', 'c']
        assert.deepEqual(await restoredValues(one, name, id), expected, name)
      }
      await one.untilOnlyTiered('compacted')
    }))

  it('keeps its cut although an application purges a tiered topic all the time', () =>
    BackedUp.play('purged tier', async (one) => {
      await one.create('tiered')
      await one.send('tiered', 'first')
      await one.untilOnlyTiered()
      await alter(one, 'tiered', { 'local.retention.ms': '-2' })
      one.bucket.latencyMsMax = 200
      await one.send('tiered', 'second')
      const obstacles = new Set<string | null>([null])
      let isOver = false
      const created = one.admin
        .createBackup({ onProgress: ({ obstacle }) => obstacles.add(obstacle) })
        .finally(() => {
          isOver = true
        })
      for (let offset = 2; !isOver; offset++) {
        await one.send('tiered', 'next')
        await one.runFor(100)
        await deleteBefore(one, 'tiered', offset)
      }
      const { id } = await created
      assert.deepEqual([...obstacles], [null])
      assert.notDeepEqual(await restoredValues(one, 'tiered', id), [])
    }))

  it('builds no backup on an object that is missing, corrupt or forbidden', () =>
    BackedUp.play('lost objects', async (one) => {
      const { bucket } = one
      await one.create('plain')
      const values: string[] = []
      for (const fault of ['missing', 'corrupt', 'forbidden']) {
        for (const suffix of ['log', 'meta', 'manifest']) {
          values.push(`${fault} ${suffix}`)
          await one.send('plain', values.at(-1)!)
          const before = new Set(one.keys(/./))
          await backUp(one)
          const key = one.keys(new RegExp(`\\.${suffix}$`)).findLast((it) => !before.has(it))!
          if (fault === 'missing') bucket.objects.delete(key)
          else if (fault === 'corrupt') bucket.objects.set(key, Buffer.from('corrupt'))
          else bucket.forbidden.add(key)
          await backUp(one)
          assert.deepEqual((await one.wait(one.admin.verifyBackup())).problems, [], values.at(-1))
        }
      }
      assert.deepEqual(await restoredValues(one, 'plain', (await backUp(one)).id), values)
    }))

  it('repairs a backup by sampling, and reports it if the records have left the log', () =>
    BackedUp.play('sampling', async (one) => {
      const { objects } = one.bucket
      await one.create('plain')
      await one.send('plain', 'a')
      await backUp(one)
      const key = one.keys(/\.log$/)[0]!
      const bytes = objects.get(key)!
      objects.set(key, Buffer.alloc(bytes.length))
      await one.all.until('the object is repaired', () => objects.get(key)!.equals(bytes))
      objects.delete(one.keys(/\.manifest$/)[0]!)
      await one.all.until('health reports it', () => one.findings.includes('backup-damaged'))
      await backUp(one)
      await one.all.until('the finding has ended', () => one.findings.length === 0)
    }))

  it('asks which topic to restore if its name was used again', () =>
    BackedUp.play('recreated', async (one) => {
      const ids: string[] = []
      for (const value of ['old', 'new']) {
        await one.create('plain')
        await one.send('plain', value)
        ids.unshift((await backUp(one)).id)
        await one.wait(one.admin.deleteTopics(['plain']))
      }
      const restore = one.admin.restoreBackup({ topics: ['plain'] })
      await assert.rejects(one.wait(restore), new RegExp(ids.join('.*')))
      assert.deepEqual(await restoredValues(one, 'plain', ids[1]!), ['old'])
    }))

  it("takes a restored topic for its source's successor only in the restoring cluster", () =>
    BackedUp.play('successor', async (one) => {
      const restore = (on: BackedUp) => on.wait(on.admin.restoreBackup({ topics: ['plain'] }))
      await one.create('plain')
      await one.send('plain', 'a')
      await backUp(one)
      const drill = await one.twin('rebuilt')()
      await restore(drill)
      await drill.send('plain', 'b')
      await backUp(drill)
      for (const each of [one, drill]) await each.wait(each.admin.deleteTopics(['plain']))
      await assert.rejects(restore(one), /Pass the ID/)
      await restore(drill)
      assert.deepEqual(await drill.values('plain'), ['a', 'b'])
    }))

  it('keeps expired records if the restore sets a longer retention', () =>
    BackedUp.play('retention', async (one) => {
      const topics = ['plain', 'tiered'] as const
      for (const name of topics) {
        await one.create(name)
        await one.send(name, 'a')
      }
      await one.all.commit('billing', 'plain', 1)
      for (const name of topics) await alter(one, name, { 'retention.ms': '10000' })
      await backUp(one)
      await one.runFor(12_000)
      const configs = { 'retention.ms': 40_000 }
      for (const name of topics) {
        await one.wait(one.admin.restoreBackup({ topics: [name], as: `${name}-2`, configs }))
      }
      assert.equal((await one.wait(one.admin.listGroupOffsets('billing'))).length, 2)
      await one.untilOnlyTiered('tiered-2')
      one.all.kill(1, 2, 3)
      await one.all.start(1, 2, 3)
      await one.runFor(3000)
      for (const name of topics) assert.deepEqual(await one.values(`${name}-2`), ['a'])
      await one.runFor(30_000)
      for (const name of topics) assert.deepEqual(await one.values(`${name}-2`), [])
    }))

  it('restores records that retention would delete only if the loss is declared', () =>
    BackedUp.play('expired', async (one) => {
      const names = ['plain', 'tiered'] as const
      for (const name of names) {
        await one.create(name)
        await one.send(name, 'a')
        await alter(one, name, { 'retention.ms': '10000' })
      }
      const { id } = await backUp(one)
      await one.wait(one.admin.deleteTopics(names))
      await one.runFor(20_000)
      const restore = (options: RestoreBackupOptions) => one.wait(one.admin.restoreBackup(options))
      for (const options of [{}, { topics: names, configs: { 'retention.ms': 11_000 } }])
        await assert.rejects(restore(options), { code: 'conflict', message: /plain, tiered/ })
      assert.deepEqual(await one.wait(one.admin.listTopics()), [])
      await restore({ id, topics: ['plain'], configs: { 'retention.ms': -1 } })
      assert.deepEqual((await restore({ dryRun: true })).expiringTopics, ['tiered'])
      await restore({ allowExpired: true })
      await one.runFor(10_000)
      assert.deepEqual([await one.values('plain'), await one.values('tiered')], [['a'], []])
    }))

  it('removes deleted records from the store with the last earlier backup', () =>
    BackedUp.play(
      'erasure',
      async (one) => {
        const names = ['plain', 'tiered', 'compacted'] as const
        for (const name of names) await one.create(name)
        await alter(one, 'tiered', { 'local.retention.ms': '-2' })
        await alter(one, 'compacted', { 'delete.retention.ms': '86400000' })
        const kept = 'kept'.repeat(500)
        for (const name of names) {
          await one.wait(one.client.send(topicOf(name), { key: 'key', value: 'secret' }))
          await one.send(name, kept)
        }
        await backUp(one)
        await one.wait(one.client.send(topicOf('compacted'), { key: 'key', value: null as never }))
        for (const name of ['plain', 'tiered']) await deleteBefore(one, name, 1)
        while ((await one.values('compacted')).includes('secret')) await one.runFor(1000)
        assert.ok(one.stores('secret'))
        const { id } = await backUp(one)
        await one.all.until('the value has left the store', () => !one.stores('secret'))
        for (const name of names) {
          assert.deepEqual((await restoredValues(one, name, id)).filter(Boolean), [kept], name)
        }
      },
      { 'backup.retention.ms': '1' },
    ))

  it('skips a lost object in a restore only if the operator accepts the loss', () =>
    BackedUp.play('skip', async (one) => {
      await one.create('plain')
      for (const value of ['a', 'b', 'c']) {
        await one.send('plain', value)
        await backUp(one)
      }
      await one.wait(one.admin.deleteTopics(['plain']))
      one.bucket.objects.delete(one.keys(/\.log$/)[1]!)
      await assert.rejects(one.wait(one.admin.restoreBackup()), /offsets 1-1/)
      await alter(one, 'plain', { 'corrupt.skip.ranges': '0:1-1' })
      await one.all.until('it is done', () => one.all.partition('plain')?.restore?.stage === 'done')
      assert.deepEqual(await one.values('plain'), ['a', 'c'])
    }))

  it('reports a fault of one tiered object, and never advises deleting intact records', () =>
    BackedUp.play('advice', async (one) => {
      const { bucket, all } = one
      await one.create('tiered')
      let isDropped = false
      bucket.dropsPut = (key) => {
        if (isDropped || !key.endsWith('.log')) return false
        isDropped = true
        return true
      }
      for (const value of ['a', 'b']) {
        await one.send('tiered', value)
        await all.until('it is tiered', () => {
          assert.deepEqual(one.findings, [])
          return one.replicas('tiered').every((it) => it.logStartOffset === it.logEndOffset)
        })
      }
      const [first, second] = one.keys(/\.log$/) as [string, string]
      bucket.forbidden.add(first)
      await all.until('health names the object', () => one.advice.includes(first))
      await one.send('tiered', 'c')
      await one.untilOnlyTiered()
      assert.deepEqual(one.findings, ['tier-damaged'])
      assert.doesNotMatch(one.advice, /delete/)
      bucket.forbidden.clear()
      await all.until('the finding has ended', () => one.findings.length === 0)
      bucket.objects.delete(second)
      await all.until('health names the object', () => one.advice.includes(second))
      assert.doesNotMatch(one.advice, /delete/)
      bucket.objects.delete(first)
      await all.until('it is the first', () =>
        /delete the records before offset 1\./.test(one.advice),
      )
    }))

  it('frees the disk of a tiered topic despite a timestamp in the future', () =>
    BackedUp.play('future', async (one) => {
      await one.create('tiered')
      const timestampMs = one.all.node(1).host.world.clock.nowMs() + 3_000_000
      await one.wait(one.client.send(topicOf('tiered'), { key: 'a', value: 'a', timestampMs }))
      await one.send('tiered', 'b')
      await one.untilOnlyTiered()
      assert.deepEqual(await one.values('tiered'), ['a', 'b'])
    }))
})
