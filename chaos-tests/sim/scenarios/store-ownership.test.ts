/** Clones, rebuilt clusters and old copies on one object store. */
import assert from 'node:assert/strict'
import { claimStore } from '../../../libraries/client/admin/backups.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { BackedUp } from './backed-up-cluster.ts'

const CONTESTED = 'object-store-contested'
/** Longer than the quiet period of a new controller and two sweeps. */
const SWEPT_MS = 7000

const claim = ({ all }: BackedUp) => all.withClient((client) => claimStore(remoteRequests(client)))

describe('chaos-tests/sim/scenarios/store-ownership', () => {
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

  it('stops a fresh clone that claims the store, because the original renews its claim', () =>
    BackedUp.play(
      'fresh clone',
      async (one) => {
        await one.create('tiered')
        await one.send('tiered', 'a')
        await one.untilOnlyTiered()
        const overrides = { 'log.retention.check.interval.ms': '1000' }
        const clone = await one.twin('clone', overrides)()
        await clone.wait(clone.admin.deleteTopics(['tiered']))
        await one.runFor(SWEPT_MS)
        await claim(clone)
        await one.runFor(2 * SWEPT_MS)
        assert.deepEqual(clone.findings, [CONTESTED])
        assert.deepEqual(await one.values('tiered'), ['a'])
      },
      { 'log.retention.check.interval.ms': '10000' },
    ))

  it('keeps the uploads of an original that makes no claim, like release 0.2.0', () =>
    BackedUp.play('no claim', async (one) => {
      await one.create('tiered')
      await one.send('tiered', 'a')
      await one.untilOnlyTiered()
      const start = one.twin('clone')
      const renewals = one
        .keys(/\/writers\//)
        .map((key) => [key, one.bucket.objects.get(key)!] as const)
      for (const value of ['b', 'c']) {
        await one.send('tiered', value)
        await one.untilOnlyTiered()
      }
      one.all.kill(1, 2, 3)
      for (const key of one.keys(/\/writers\//)) one.bucket.objects.delete(key)
      for (const [key, bytes] of renewals) one.bucket.objects.set(key, bytes)
      const records = one.keys(/\.(log|meta)$/)
      const clone = await start()
      await one.runFor(SWEPT_MS)
      assert.deepEqual(clone.findings, [CONTESTED])
      assert.deepEqual(one.keys(/\.(log|meta)$/), records)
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

  it('deletes no local record until all nodes see the same store', () => {
    let rootOf = (id: number) => `store-${id}`
    return BackedUp.play(
      'local directories',
      async (one) => {
        const { all } = one
        await one.create('tiered')
        await one.send('tiered', 'a')
        const { id } = all.cluster.controller()!
        all.kill(id)
        await one.runFor(3000)
        await all.start(id)
        await all.until('health reports it', () =>
          one.findings.includes('object-store-unavailable'),
        )
        await assert.rejects(one.wait(one.admin.createBackup()), /store/)
        assert.deepEqual(
          one.replicas('tiered').map((it) => it.logStartOffset),
          [0, 0, 0],
        )
        rootOf = () => 'store'
        all.kill(1, 2, 3)
        await all.start(1, 2, 3)
        await one.untilOnlyTiered()
        assert.deepEqual(await one.values('tiered'), ['a'])
      },
      (id) => ({ 'rsm.config.storage.root': rootOf(id) }),
    )
  })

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
      assert.ok(!copies.some((objects) => [...objects.keys()].some((key) => key.endsWith('.log'))))
    }))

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
