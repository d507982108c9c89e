/** Restores of single topics and whole transactions, the expiry of backups, and missing objects. */
import assert from 'node:assert/strict'
import {
  type Catalog,
  catalogKey,
  nameOf,
  type Summary,
  summaryKey,
} from '../../../node/backup/catalog.ts'
import { decodeDocument, encodeDocument } from '../../../storage/tier/format.ts'
import { BackedUp, topicOf } from './backed-up-cluster.ts'

describe('chaos-tests/sim/scenarios/backup', () => {
  it('restores a deleted topic with its offsets, and loses no record of a new producer', () =>
    BackedUp.play('topic', async (one) => {
      const { all } = one
      await one.create('plain')
      await one.wait(one.client.send(topicOf('plain'), { key: 'a', value: 'old' }))
      await all.commit('billing', 'plain', 1)
      await one.wait(one.admin.createBackup())
      assert.equal((await one.wait(one.admin.createBackup())).uploadedBytes, 0)
      const restore = () => one.wait(one.admin.restoreBackup({ topics: ['plain'] }))
      await assert.rejects(restore(), /never overwrites/)
      await assert.rejects(one.wait(one.admin.restoreBackup()), /not empty/)
      await one.wait(one.admin.deleteTopics(['plain']))
      await one.wait(one.admin.createBackup())
      await restore()
      assert.equal(await all.committed('billing'), 1)
      await one.loseEverything()
      await restore()
      await one.wait(one.client.send(topicOf('plain'), { key: 'a', value: 'new' }))
      assert.deepEqual(await one.read('plain'), [
        [0, 'a', 'old'],
        [1, 'a', 'new'],
      ])
    }))

  it('fails instead of exhausting the heap with committed offsets', () =>
    BackedUp.play('heap', async (one) => {
      await one.create('plain')
      // A simulated node has no heap limit of its own.
      for (const { running } of one.all.cluster.running) {
        running!.clientState.heapShortage = (bytes) => (bytes > 0 ? 'full' : undefined)
      }
      await one.wait(one.admin.createBackup())
      await one.all.commit('billing', 'plain', 1)
      await assert.rejects(one.wait(one.admin.createBackup()), /does not fit in the heap/)
    }))

  it('names the newest backup of a topic if the search through all of them would time out', () =>
    BackedUp.play('many backups', async (one) => {
      const { objects } = one.bucket
      const get = <T>(key: string) => decodeDocument<T>(key, objects.get(key)!)!
      const put = (key: string, value: unknown) => objects.set(key, encodeDocument(key, value))
      await one.create('plain')
      const { id, directory } = await one.wait(one.admin.createBackup())
      const newest = get<Summary>(summaryKey({ clusterId: directory, id }))
      for (let at = 0; at < 365; at++) {
        const older = { ...newest, id: `19690101-000000-${100_000 + at}` }
        put(catalogKey(nameOf(older)), get<Catalog>(catalogKey(nameOf(newest))))
        put(summaryKey(older), older)
      }
      one.bucket.latencyMsMax = 160
      await one.wait(one.admin.listBackups())
      const options = { topics: ['plain'], as: 'copy', dryRun: true }
      await assert.rejects(one.wait(one.admin.restoreBackup(options)), new RegExp(id))
      await one.wait(one.admin.restoreBackup({ ...options, id }))
    }))

  it('restores whole transactions although one node chooses its ends late', () =>
    BackedUp.play(
      'late node',
      async (one) => {
        const { all } = one
        const { sim, nodes, usualLatencyUs } = all.cluster
        const controller = all.cluster.controller()!
        const [early, late] = nodes.filter((node) => node !== controller)
        await all.make('early', [early!.id])
        await all.make('late', [late!.id])
        const topics = ['early', 'late']
        const producer = one.client.transactional('writer')
        let step = 0
        const commit = () =>
          producer.transaction(async (transaction) => {
            const record = { key: 'k', value: `${step++}` }
            await Promise.all(topics.map((name) => transaction.send(topicOf(name), record)))
          })
        await one.wait(commit())
        // Transactions do not use the slow link, so several fit between the two nodes' ends.
        await all.moved('__transaction_state', [early!.id])
        await one.wait(commit())
        sim.links.latencyUs = (random, from, to) =>
          from === controller.name && to === late!.name ? 150_000 : usualLatencyUs(random, from, to)
        let isOver = false
        const write = async () => {
          while (!isOver) await commit()
        }
        const writing = write()
        await one.wait(one.admin.createBackup())
        isOver = true
        await one.wait(writing)
        sim.links.latencyUs = usualLatencyUs
        await one.wait(one.admin.deleteTopics(topics))
        await one.wait(one.admin.restoreBackup({ topics }))
        const valuesOf = async (name: string) => (await one.read(name)).map(([, , value]) => value)
        const values = await valuesOf('early')
        assert.deepEqual(await valuesOf('late'), values)
        assert.ok(values.length >= 2 && values.length < step, `${values.length} of ${step}`)
      },
      { 'transaction.state.log.num.partitions': '1' },
    ))

  it('does not revive a key whose tombstone was removed between two backups', () =>
    BackedUp.play('tombstones', async (one) => {
      const send = (key: string, value: string | null) =>
        one.wait(one.client.send(topicOf('compacted'), { key, value: value as string }))
      await one.create('compacted')
      await send('gone', 'x')
      await send('kept', 'y'.repeat(2000))
      await one.wait(one.admin.createBackup())
      await send('gone', null)
      for (
        let round = 0;
        (await one.read('compacted')).some(([, key]) => key === 'gone');
        round++
      ) {
        assert.ok(round < 100, 'compaction removes the tombstone')
        await send('other', 'z')
        await one.all.cluster.sim.runFor(1000)
      }
      await one.wait(one.admin.createBackup())
      await one.wait(one.admin.deleteTopics(['compacted']))
      await one.wait(one.admin.restoreBackup())
      const keys = new Set((await one.read('compacted')).map(([, key]) => key))
      assert.deepEqual([...keys], ['kept', 'other'])
    }))

  it('keeps the objects of a deleted tiered topic exactly as long as a backup has it', () =>
    BackedUp.play(
      'expiry',
      async (one) => {
        const { all } = one
        await one.create('tiered')
        await one.create('plain')
        await all.write('tiered', 5)
        const { id } = await one.wait(one.admin.createBackup())
        await one.wait(one.admin.deleteTopics(['tiered']))
        await all.cluster.sim.runFor(6000)
        assert.equal((await one.wait(one.admin.verifyBackup({ id }))).problemCount, 0)
        assert.equal(one.keys(/\.log$/).length, 1)
        await all.until('the backup has expired', () => one.keys(/\.log$/).length === 0)
        const { backups } = await one.wait(one.admin.listBackups())
        assert.ok(backups.length > 0 && backups.every((backup) => backup.topicCount === 1))
        assert.ok(all.cluster.controller()!.running!.backups.ageMs! < 6000)
      },
      { 'backup.interval.ms': '4000', 'backup.retention.ms': '10000' },
    ))

  it('reports no backup as complete while a restore has yet to bring a topic back', () =>
    BackedUp.play(
      'during a restore',
      async (one) => {
        const { objects } = one.bucket
        const list = async () => (await one.wait(one.admin.listBackups())).backups
        await one.create('plain')
        await one.send('plain', 'a')
        const { id } = await one.wait(one.admin.createBackup())
        await one.wait(one.admin.deleteTopics(['plain']))
        await one.runFor(500)
        // The restore cannot finish without these objects.
        const hidden = one.keys(/\.log$/).map((key) => [key, objects.get(key)!] as const)
        for (const [key] of hidden) objects.delete(key)
        const before = await list()
        await assert.rejects(one.wait(one.admin.restoreBackup({ id })))
        await one.runFor(5000)
        assert.deepEqual(await list(), before)

        await one.create('compacted')
        await one.runFor(5000)
        const [{ topicCount, isComplete } = assert.fail()] = await list()
        assert.deepEqual({ topicCount, isComplete }, { topicCount: 1, isComplete: false })
        await assert.rejects(one.wait(one.admin.createBackup()), /incomplete. Topic plain is left/)

        for (const [key, bytes] of hidden) objects.set(key, bytes)
        assert.deepEqual(await one.values('plain'), ['a'])
        await one.runFor(1000)
        assert.equal((await one.wait(one.admin.createBackup())).topicCount, 2)
      },
      { 'backup.interval.ms': '4000' },
    ))

  it("does not choose a new cluster's own backup over that of the lost cluster", () =>
    BackedUp.play('own backup', async (one) => {
      await one.create('plain')
      await one.wait(one.admin.createBackup())
      await one.loseEverything()
      await one.create('plain')
      await one.wait(one.admin.createBackup())
      await one.wait(one.admin.deleteTopics(['plain']))
      await assert.rejects(one.wait(one.admin.restoreBackup()), /Pass the ID/)
    }))

  it('copies the local records of a tier again, and fails if some are lost', () =>
    BackedUp.play('full', async (one) => {
      const retain = (ms: string) =>
        one.wait(one.admin.alterConfigs({ topic: 'tiered' }, { 'local.retention.ms': ms }))
      await one.create('tiered')
      await retain('-2')
      await one.wait(one.client.send(topicOf('tiered'), { key: 'a', value: 'x' }))
      const { sizeBytes } = await one.wait(one.admin.createBackup())
      const [key] = one.keys(/\.log$/)
      one.bucket.objects.delete(key!)
      const full = await one.wait(one.admin.createBackup({ full: true }))
      assert.deepEqual([full.uploadedBytes, full.warnings], [sizeBytes, []])
      assert.equal((await one.wait(one.admin.verifyBackup())).problemCount, 0)
      await retain('500')
      const node = one.all.node(one.all.partition('tiered')!.leader).running!
      const replica = node.partitions.find('tiered', 0)!
      await one.all.until('the local log is empty', () => replica.logStartOffset === 1)
      one.bucket.objects.delete(key!)
      await one.all.until('the loss is known', () => replica.tier.reader!.damages.length > 0)
      await assert.rejects(one.wait(one.admin.createBackup()), /incomplete.*tiered-0/)
      const { backups } = await one.wait(one.admin.listBackups())
      assert.deepEqual(
        backups.map(({ isComplete }) => isComplete),
        [false, true, true],
      )
    }))

  it('names a corrupt summary, instead of silently restoring an older backup', () =>
    BackedUp.play('summary', async (one) => {
      await one.create('plain')
      const older = await one.wait(one.admin.createBackup())
      const { id, createdMs } = await one.wait(one.admin.createBackup())
      one.bucket.objects.set(one.keys(new RegExp(`^backups/.*${id}`))[0]!, Buffer.from('x'))
      await one.loseEverything()
      const [newest] = (await one.wait(one.admin.listBackups())).backups
      assert.equal(newest!.createdMs, createdMs - (createdMs % 1000))
      await assert.rejects(one.wait(one.admin.restoreBackup()), /checksum; name another backup/)
      await one.wait(one.admin.restoreBackup({ id: older.id }))
    }))

  it('names a missing object, and finishes the restore once it is back', () =>
    BackedUp.play('missing', async (one) => {
      const { all, bucket } = one
      await one.create('plain')
      const values = await all.write('plain', 5)
      await one.wait(one.admin.createBackup())
      await one.wait(one.admin.deleteTopics(['plain']))
      const key = one.keys(/\.log$/)[0]!
      const bytes = bucket.objects.get(key)!
      bucket.objects.delete(key)
      const { problems } = await one.wait(one.admin.verifyBackup())
      assert.ok(problems[0]!.message.includes(key))
      const isNamed = (error: Error) => error.message.includes(key)
      await assert.rejects(one.wait(one.admin.restoreBackup()), isNamed)
      const leader = all.node(all.partition('plain')!.leader).running!
      const kinds = () => leader.health.report().findings.map(({ kind }) => kind)
      await all.until('health reports it', () => kinds().length > 0)
      assert.deepEqual(kinds(), ['restore-stalled'])
      bucket.objects.set(key, bytes)
      await all.until('it is restored', () => all.partition('plain')?.restore?.stage === 'done')
      assert.deepEqual(await all.read('plain'), values)
    }))
})
