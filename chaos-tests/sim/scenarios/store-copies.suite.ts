/** Clones, rebuilt clusters and old copies on one object store. */

import assert from 'node:assert/strict'
import { deleteRecords } from '../../../base/wire/messages/21-delete-records.ts'
import { claimStore } from '../../../libraries/client/admin/backups.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { decodeDocument, encodeDocument } from '../../../storage/tier/format.ts'
import { BackedUp } from './backed-up-cluster.ts'

const CONTESTED = 'object-store-contested'
/** Longer than the quiet period of a new controller and two sweeps. */
const SWEPT_MS = 7000

const claim = ({ all }: BackedUp) => all.withClient((client) => claimStore(remoteRequests(client)))

describe('chaos-tests/sim/scenarios/store-copies', () => {
  for (const isRunning of [true, false]) {
    it(`lets a clone harm nothing while the original is ${isRunning ? 'up' : 'down'}`, () =>
      BackedUp.play(`clone ${isRunning}`, async (one) => {
        await one.create('tiered')
        await one.create('plain')
        await one.send('tiered', 'a')
        await one.send('plain', 'a')
        const first = await one.wait(one.admin.createBackup())
        const start = one.twin('clone', { 'backup.retention.ms': '1' })
        await one.send('tiered', 'b')
        await one.untilOnlyTiered()
        if (!isRunning) one.all.kill(1, 2, 3)
        const clone = await start()
        await clone.send('plain', 'of the clone')
        await clone.wait(clone.admin.deleteTopics(['tiered']))
        await clone.wait(clone.admin.createBackup())
        await clone.wait(clone.admin.createBackup())
        await one.runFor(SWEPT_MS)
        assert.deepEqual(clone.findings, [CONTESTED])
        clone.all.kill(1, 2, 3)
        if (!isRunning) await one.all.start(1, 2, 3)
        await one.all.until('the original reports the clone', () =>
          one.findings.includes(CONTESTED),
        )
        assert.deepEqual(await one.values('tiered'), ['a', 'b'])
        assert.equal((await one.wait(one.admin.verifyBackup({ id: first.id }))).problemCount, 0)

        const choice = { topics: ['plain'], as: 'restored' }
        const expectQuestion = (on: BackedUp) =>
          assert.rejects(on.wait(on.admin.restoreBackup(choice)), /Pass the ID/)
        await expectQuestion(one)
        const rebuilt = await one.twin('rebuilt')()
        await expectQuestion(rebuilt)
        rebuilt.all.kill(1, 2, 3)
        await one.send('plain', 'b')
        const { id } = await one.wait(one.admin.createBackup())
        await expectQuestion(one)
        await one.wait(one.admin.restoreBackup({ ...choice, id }))
        assert.deepEqual(await one.values('restored'), ['a', 'b'])

        await claim(one)
        one.all.kill(1, 2, 3)
        for (const node of one.all.cluster.nodes) node.settings = { 'backup.retention.ms': '1' }
        await one.all.start(1, 2, 3)
        await one.all.until("the clone's backups have expired", () => !one.stores('of the clone'))
        assert.deepEqual(one.findings, [])
        assert.deepEqual(await one.values('tiered'), ['a', 'b'])
      }))
  }

  it("delays the expiry of a stopped original's backups, also across restarts", () =>
    BackedUp.play(
      'cold copy',
      async (one) => {
        await one.create('plain')
        const { id } = await one.wait(one.admin.createBackup())
        one.all.kill(1, 2, 3)
        const clone = await one.twin('clone', { 'backup.retention.ms': '1' })()
        const isKept = () => one.keys(new RegExp(`^backups/.*${id}`)).length > 0
        const startMs = one.all.cluster.nowMs
        while (isKept()) {
          assert.ok(one.all.cluster.nowMs - startMs < 90_000, 'the backup expires')
          await one.runFor(12_000)
          await clone.wait(clone.admin.createBackup())
          clone.all.kill(1, 2, 3)
          await clone.all.start(1, 2, 3)
        }
        assert.ok(one.all.cluster.nowMs - startMs > 30_000)
      },
      { 'remote.log.delete.delay.ms': '30000' },
    ))

  it('restores its own topic although a neighbour in the store has one of that name', () =>
    BackedUp.play('neighbour', async (one) => {
      const neighbour = await one.twin('rebuilt', { 'cluster.id': 'b2RyYWRlay1zdG9yZS0xMg' })()
      for (const each of [one, neighbour]) {
        await each.create('plain')
        await each.send('plain', each === one ? 'own' : 'other')
        await each.wait(each.admin.createBackup())
      }
      await one.wait(one.admin.restoreBackup({ topics: ['plain'], as: 'restored' }))
      assert.deepEqual(await one.values('restored'), ['own'])
      // The first cluster has taken no backup since, so it may be the neighbour's predecessor.
      const restore = neighbour.admin.restoreBackup({ topics: ['plain'], as: 'restored' })
      await assert.rejects(neighbour.wait(restore), /Pass the ID/)
    }))

  it('dismisses all uploads of a clone with one claim', () =>
    BackedUp.play('one claim', async (one) => {
      const names = ['a', 'b', 'c']
      const configs = { 'remote.storage.enable': true, 'local.retention.ms': 1 }
      await one.wait(one.admin.createTopics(names, { partitions: 1, configs }))
      await one.wait(one.admin.createBackup())
      const clone = await one.twin('clone')()
      for (const name of [...names, ...names]) {
        await clone.send(name, 'x')
        await clone.wait(clone.admin.createBackup())
      }
      clone.all.kill(1, 2, 3)
      await one.runFor(100)
      await claim(one)
      await one.runFor(SWEPT_MS)
      assert.deepEqual(one.findings, [])
    }))

  it("moves out of another cluster's directory when it is told to claim that store", () =>
    BackedUp.play('late store', async (one) => {
      const { directory } = await one.wait(one.admin.createBackup())
      const rebuilt = await one.twin('rebuilt', { 'rsm.config.storage.root': 'empty' })()
      assert.equal((await rebuilt.wait(rebuilt.admin.createBackup())).directory, directory)
      rebuilt.all.kill(1, 2, 3)
      for (const node of rebuilt.all.cluster.nodes)
        node.settings = { 'rsm.config.storage.root': 'store' }
      await rebuilt.all.start(1, 2, 3)
      await claim(rebuilt)
      assert.notEqual((await rebuilt.wait(rebuilt.admin.createBackup())).directory, directory)
      await one.runFor(2000)
      assert.deepEqual(one.findings, [])
    }))

  for (const hasClaims of [true, false]) {
    it(`gives a rebuilt cluster its own directory, ${hasClaims ? 'with' : 'without'} claims`, () =>
      BackedUp.play(`rebuilt ${hasClaims}`, async (one) => {
        await one.create('tiered')
        await one.send('tiered', 'a')
        await one.wait(one.admin.createBackup())
        const { id, clusterId } = await one.wait(one.admin.createBackup())
        const start = one.twin('rebuilt', { 'backup.retention.ms': '1' })
        one.all.kill(1, 2, 3)
        await one.runFor(100)
        for (const key of hasClaims ? [] : one.keys(/\/writers\//)) one.bucket.objects.delete(key)
        const old = one.keys(new RegExp(`^(backups/)?${clusterId}/`))
        const rebuilt = await start()
        await rebuilt.create('tiered')
        const own = await rebuilt.wait(rebuilt.admin.createBackup())
        assert.deepEqual([own.clusterId, own.directory === clusterId], [clusterId, false])
        await rebuilt.wait(rebuilt.admin.deleteTopics(['tiered']))
        for (const options of [{}, { topics: ['tiered'] }]) {
          await assert.rejects(rebuilt.wait(rebuilt.admin.restoreBackup(options)), new RegExp(id))
        }
        await rebuilt.wait(rebuilt.admin.restoreBackup({ id }))
        await rebuilt.untilOnlyTiered()
        await one.runFor(SWEPT_MS)
        assert.deepEqual(
          old.filter((key) => !one.bucket.objects.has(key)),
          [],
        )
        for (const key of old) one.bucket.objects.delete(key)
        assert.deepEqual(await rebuilt.values('tiered'), ['a'])
        assert.deepEqual(rebuilt.findings, [])
      }))
  }

  it('uploads nothing after the nodes have restarted with separate copies of the store', () =>
    BackedUp.play('copied stores', async (one) => {
      const { all } = one
      await one.create('tiered')
      await one.runFor(2000)
      one.bucket.outage = 'unavailable'
      await one.send('tiered', 'a')
      all.kill(1, 2, 3)
      const copies = all.cluster.nodes.map((node) => {
        node.settings = {
          'rsm.config.storage.root': node.name,
          'remote.log.upload.interval.ms': '1',
        }
        const { objects } = all.cluster.sim.bucket(node.name)
        for (const [key, bytes] of one.bucket.objects) objects.set(key, bytes)
        return objects
      })
      await all.start(1, 2, 3)
      await all.until('health reports it', () => one.findings.includes('object-store-unavailable'))
      assert.ok(!copies.some((objects) => objects.keys().some((key) => key.endsWith('.log'))))
    }))

  for (const ids of [[1], [2], [3], [1, 2, 3]]) {
    it(`writes nothing to the store of a staging copy from the nodes ${ids.join(', ')}`, () =>
      BackedUp.play(`staging store ${ids.join()}`, async (one) => {
        const { all } = one
        const useStore = async (root: string) => {
          all.kill(...ids)
          for (const id of ids) all.node(id).settings = { 'rsm.config.storage.root': root }
          await all.start(...ids)
        }
        await one.create('tiered')
        await one.wait(one.admin.createBackup())
        const start = one.twin('clone', { 'rsm.config.storage.root': 'staging' })
        const { objects } = all.cluster.sim.bucket('staging')
        for (const [key, bytes] of one.bucket.objects) objects.set(key, bytes)
        const staging = await start()
        // Each backup renews the claim, so the copy gets higher sequence numbers than the original.
        for (let count = 0; count < 40; count++) await staging.wait(staging.admin.createBackup())
        staging.all.kill(1, 2, 3)
        await one.runFor(100)
        const keys = [...objects.keys()]
        await useStore('staging')
        await one.send('tiered', 'a')
        await one.runFor(12_000)
        assert.deepEqual(one.findings, ['object-store-unavailable'])
        assert.deepEqual([...objects.keys()], keys)
        await useStore('store')
        await one.untilOnlyTiered()
        assert.deepEqual(await one.values('tiered'), ['a'])
      }))
  }

  it("neither extends nor repairs a backup of release 0.2.0, which may be a clone's", () =>
    BackedUp.play('unstamped backup', async (one) => {
      const { objects } = one.bucket
      await one.create('plain')
      await one.send('plain', 'a')
      one.all.kill(1, 2, 3)
      const clone = await one.twin('clone', { 'rsm.config.storage.root': 'staging' })()
      await claim(clone)
      await one.all.start(1, 2, 3)
      await clone.send('plain', 'x')
      await one.send('plain', 'b')
      await clone.wait(clone.admin.createBackup())
      for (const each of [one, clone]) each.all.kill(1, 2, 3)
      await one.runFor(100)
      // Release 0.2.0 would have written the same objects, without renewals, stamps and writers.
      for (const [key, bytes] of one.all.cluster.sim.bucket('staging').objects) {
        if (key.includes('/writers/')) continue
        const isRewritten = /^backups\/|\/catalogs\//.test(key)
        const old = { ...decodeDocument<object>(key, bytes), stamp: undefined, writers: undefined }
        objects.set(key, isRewritten ? encodeDocument(key, old) : bytes)
      }
      const key = one.keys(/\.log$/)[0]!
      const bytes = objects.get(key)!
      objects.delete(key)
      await one.all.start(1, 2, 3)
      await one.runFor(SWEPT_MS)
      assert.ok(!objects.has(key), 'the object has not been replaced with other records')
      objects.set(key, bytes)
      const { id } = await one.wait(one.admin.createBackup())
      await one.wait(one.admin.restoreBackup({ id, topics: ['plain'], as: 'restored' }))
      assert.deepEqual(await one.values('restored'), ['a', 'b'])
    }))

  for (const deleted of [1, 2, 4]) {
    const values = ['first', 'second', 'third', 'fourth']
    const deleteBefore = ({ all }: BackedUp, offset: number) =>
      all.withClient(async (client) => {
        await client.topic('tiered')
        const topics = [{ name: 'tiered', partitions: [{ partitionIndex: 0, offset }] }]
        const { leader } = all.partition('tiered')!
        await client.request(leader, deleteRecords, { topics, timeoutMs: 5000 })
      })

    it(`uploads ${deleted} of 4 deleted objects again from the logs on older disks`, () =>
      BackedUp.play(
        `older local logs ${deleted}`,
        async (one) => {
          const configs = { 'remote.storage.enable': 'true', 'local.retention.ms': '120000' }
          const options = { partitions: 1, replicationFactor: 3, configs }
          await one.wait(one.admin.createTopics(['tiered'], options))
          for (const value of values) {
            await one.send('tiered', value)
            await one.all.until('the record is uploaded', () => one.stores(value))
            await one.runFor(1000)
          }
          const start = one.twin('clone')
          await deleteBefore(one, deleted)
          await one.all.until('the objects are deleted', () => !one.stores(values[deleted - 1]!))
          await one.runFor(SWEPT_MS)
          one.all.kill(1, 2, 3)

          const restored = await start()
          await claim(restored)
          await restored.send('tiered', 'fifth')
          await restored.all.until('uploads continue', () => {
            assert.doesNotMatch(restored.advice, /delete the records/)
            return restored.stores('fifth')
          })
          await restored.runFor(120_000)
          await restored.untilOnlyTiered()
          assert.deepEqual(await restored.values('tiered'), [...values, 'fifth'])
          assert.deepEqual(restored.findings, [])
        },
        { 'remote.log.upload.interval.ms': '500' },
      ))

    it(`reads its tier from older disks after ${deleted} of 4 objects were deleted`, () =>
      BackedUp.play(`older disks ${deleted}`, async (one) => {
        await one.create('tiered')
        for (const value of values) {
          await one.send('tiered', value)
          await one.untilOnlyTiered()
        }
        const start = one.twin('clone')
        await deleteBefore(one, deleted)
        await one.all.until('the objects are deleted', () => !one.stores(values[deleted - 1]!))
        await one.runFor(SWEPT_MS)
        one.all.kill(1, 2, 3)

        const restored = await start()
        await claim(restored)
        await restored.send('tiered', 'fifth')
        const step = `delete the records before offset ${deleted}`
        await restored.all.until('health names the step', () => restored.advice.includes(step))
        for (const { tier } of restored.replicas('tiered'))
          await restored.wait(tier.reader!.sample())
        await restored.runFor(3000)
        assert.doesNotMatch(restored.advice, /Put the object back/)
        await deleteBefore(restored, deleted)
        await restored.untilOnlyTiered()
        assert.deepEqual(await restored.values('tiered'), [...values.slice(deleted), 'fifth'])
        await restored.all.until('the cluster is healthy', () => restored.findings.length === 0)
      }))
  }

  it('uses an older copy of the store only after the operator has claimed it', () =>
    BackedUp.play('old store', async (one) => {
      const { objects } = one.bucket
      await one.create('tiered')
      await one.send('tiered', 'a')
      await one.untilOnlyTiered()
      const copy = new Map(objects)
      await one.runFor(3000)
      one.all.kill(1, 2, 3)
      await one.runFor(100)
      objects.clear()
      for (const [key, bytes] of copy) objects.set(key, bytes)
      await one.all.start(1, 2, 3)
      await one.send('tiered', 'b')
      await one.all.until('health reports it', () => /older copy/.test(one.advice))
      assert.deepEqual([...objects.keys()], [...copy.keys()])
      await claim(one)
      await one.untilOnlyTiered()
      assert.deepEqual(await one.values('tiered'), ['a', 'b'])
    }))
})
