import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { SimLogger } from '../../../base/sim/logger.ts'
import { ConsumerWorld } from './testing/consumer-world.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

async function world(options: ConstructorParameters<typeof ConsumerWorld>[0] = {}) {
  const w = new ConsumerWorld({ partitionCount: 3, offsetsRetentionCheckMs: HOUR_MS, ...options })
  await w.lead()
  return w
}

const groupsOf = (w: ConsumerWorld) => [...w.coordinator.stats()].map((one) => one.groupId).sort()
const bytesOf = (w: ConsumerWorld) =>
  [...w.coordinator.shards()].reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)

/** Each of these leaves a group with one offset and without members. */
const USES = {
  standalone: async (w, groupId) => {
    await w.complete(w.commit(1, { groupId }))
  },
  classic: async (w, groupId) => {
    await w.complete(w.commit(1, { groupId }))
    const { memberId } = await w.complete(w.enter({ groupId }))
    await w.scheduler.runFor(60_000)
    assert.ok(memberId !== '' && (await w.state(groupId)) === 'Empty')
  },
  consumer: async (w, groupId) => {
    await w.complete(w.commit(1, { groupId }))
    await w.beat('m', 0, { groupId })
    await w.beat('m', -1, { groupId })
  },
} satisfies Record<string, (w: ConsumerWorld, groupId: string) => Promise<void>>

describe('unused groups', () => {
  for (const [kind, use] of Object.entries(USES)) {
    it(`of ${kind} consumers keep their offsets, but no metrics after seven days`, async () => {
      const w = await world()
      await use(w, 'group')
      await w.scheduler.runFor(6.9 * DAY_MS)
      assert.equal(w.coordinator.monitoredSnapshot('group')?.offsets.length, 1)
      await w.lead()
      await w.scheduler.runFor(0.2 * DAY_MS)
      assert.equal(w.coordinator.monitoredSnapshot('group'), undefined)
      await w.scheduler.runFor(30 * DAY_MS)
      assert.deepEqual(await w.complete(w.offsets()), { 'orders/0': 1 })
      await w.complete(w.commit(2))
      assert.equal(w.coordinator.monitoredSnapshot('group')?.offsets.length, 1)
    })
  }

  it('are not those with members, whose former topics are kept but not monitored', async () => {
    const w = await world()
    w.budgetBytes = 0
    await w.complete(Promise.all([w.commit(1), w.commit(2, { topic: 'clicks' })]))
    const [member] = await w.stable(1, { sessionTimeoutMs: 1_800_000 })
    for (let ms = 0; ms < 8 * DAY_MS; ms += 1_500_000) {
      await w.scheduler.runFor(1_500_000)
      assert.equal(await w.heartbeat(member!), 0)
    }
    const monitored = w.coordinator.monitoredSnapshot('group')!.offsets.map(({ topic }) => topic)
    assert.deepEqual(monitored, ['orders'])
    await w.complete(w.leave(member!))
    await w.scheduler.runFor(6.9 * DAY_MS)
    assert.deepEqual(await w.complete(w.offsets()), { 'orders/0': 1, 'clicks/0': 2 })
  })

  it('are kept for a retention time that the broker or the client has set', async () => {
    const [broker, client] = [await world({ offsetsRetentionMs: 30 * DAY_MS }), await world()]
    await broker.complete(broker.commit(1))
    await client.complete(client.commit(1, { retentionTimeMs: 30 * DAY_MS, apiVersion: 4 }))
    for (const w of [broker, client]) {
      w.budgetBytes = 0
      await w.scheduler.runFor(29 * DAY_MS)
      assert.deepEqual(groupsOf(w), ['group'])
      await w.scheduler.runFor(2 * DAY_MS)
      assert.deepEqual(groupsOf(w), [])
    }
  })

  it('take at most a tenth of the budget, beyond which the oldest are deleted', async () => {
    const use = fc.constantFrom(...Object.values(USES))
    const uses = fc.array(fc.tuple(use, fc.nat(11)), { minLength: 10, maxLength: 30 })
    const property = fc.property(uses, fc.nat(8), async (steps, keptCount) => {
      const logger = new SimLogger()
      const w = await world({ logger, offsetsRetentionCheckMs: DAY_MS })
      let byLastUse: string[] = []
      for (const [use, index] of steps) {
        const groupId = `group-${index.toString(16)}`
        await use(w, groupId)
        await w.scheduler.runFor(HOUR_MS)
        byLastUse = [...byLastUse.filter((one) => one !== groupId), groupId]
      }
      await w.lead()
      // The names have the same length, so all groups have the same size.
      w.budgetBytes = (10 * (keptCount + 0.5) * bytesOf(w)) / byLastUse.length
      await w.scheduler.runFor(5 * DAY_MS)
      assert.deepEqual(groupsOf(w), byLastUse.toSorted())
      await w.scheduler.runFor(4 * DAY_MS)
      await w.lead()
      const deleted = byLastUse.splice(0, Math.max(0, byLastUse.length - keptCount))
      assert.deepEqual(groupsOf(w), byLastUse.toSorted())
      const lines = logger.lines.filter(({ fields }) => fields['event'] === 'group.unused_deleted')
      assert.deepEqual(lines.map(({ fields }) => fields['group']).sort(), deleted.sort())
    })
    await fc.assert(property, { numRuns: 20 })
  })

  it('level off while every pod has a group of its own', async () => {
    const w = await world({ offsetsRetentionCheckMs: DAY_MS / 4 })
    w.budgetBytes = 200_000
    const sizes: number[] = []
    for (let day = 10; day < 50; day++) {
      const pods = Array.from({ length: 10 }, (_, pod) => `pod-${day}-${pod}`)
      await w.complete(Promise.all(pods.map((groupId) => w.commit(1, { groupId }))))
      await w.scheduler.runFor(DAY_MS)
      sizes.push(bytesOf(w))
    }
    assert.equal(sizes.at(-1), sizes[20])
    assert.ok(sizes.at(-1)! <= 7 * sizes[0]! + w.budgetBytes / 10)
  })
})
