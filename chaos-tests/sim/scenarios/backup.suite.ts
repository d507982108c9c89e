/**
 * Backups of running transactions, with a faulty store. A restored cluster must equal the original
 * at one moment during the backup.
 */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import type { Client } from '../../../libraries/client/client.ts'
import { BackedUp, topicOf } from './backed-up-cluster.ts'

const SEEDS = seeds(10, 1)

/** Step N writes N to two topics, and sets or deletes a key in a third, all in one transaction. */
async function transact(client: Client, state: { done: number; isOver: boolean }): Promise<void> {
  const producer = client.transactional('writer')
  for (let step = 0; !state.isOver; step++) {
    const isAborted = step % 5 === 4
    const ended = producer.transaction(async (transaction) => {
      const record = { key: `k${step % 7}`, value: `${step}` }
      const change = { ...record, value: step % 3 === 0 ? null : record.value }
      await Promise.all([
        transaction.send(topicOf('plain'), record),
        transaction.send(topicOf('tiered'), record),
        transaction.send(topicOf('compacted'), change as typeof record),
      ])
      if (isAborted) throw new Error('abort')
    })
    const isCommitted = await ended.then(
      () => true,
      () => false,
    )
    if (isCommitted) state.done = step
  }
}

function tableOf(changes: readonly (readonly [string | null, string | null])[]) {
  return [...new Map(changes)].filter(([, value]) => value !== null).sort()
}

describe('chaos-tests/sim/scenarios/backup: transactions', () => {
  for (const seed of SEEDS) {
    it(`restores whole transactions after every disk is lost, under faults, seed ${seed}`, () =>
      BackedUp.play(`backup ${seed}`, async (one) => {
        const { all, bucket } = one
        const random = new SimRandom(seed)
        for (const name of ['plain', 'tiered', 'compacted'] as const) await one.create(name)
        bucket.faultProbability = 0.05
        bucket.latencyMsMax = 40
        const state = { done: -1, isOver: false }
        const writing = transact(one.client, state)
        let before = -1
        for (let round = 0; round < 2; round++) {
          await all.cluster.sim.runFor(200 + random.below(500))
          before = state.done
          const created = one.admin.createBackup()
          if (random.chance(0.5)) await one.restartOne(random)
          await one.wait(created)
        }
        state.isOver = true
        await one.wait(writing)
        const original = await one.read('plain')
        await all.cluster.sim.runFor(4000) // The sweep runs.
        await one.loseEverything()
        const restored = one.admin.restoreBackup()
        await one.restartOne(random)
        await one.wait(restored)
        const plain = await one.read('plain')
        assert.deepEqual(plain, original.slice(0, plain.length))
        assert.ok(Number(plain.at(-1)?.[2] ?? -1) >= before, 'a committed record is missing')
        const steps = plain.map(([, key, value]) => [key, value] as const)
        const valuesOf = async (name: string) =>
          (await one.read(name)).map(([, key, value]) => [key, value] as const)
        assert.deepEqual(await valuesOf('tiered'), steps)
        const changes = steps.map(([key, step]) => [key, Number(step) % 3 ? step : null] as const)
        assert.deepEqual(tableOf(await valuesOf('compacted')), tableOf(changes))
      }))
  }

  it('never has only a part of a transaction', () =>
    BackedUp.play('cuts', async (one) => {
      for (const name of ['plain', 'tiered', 'compacted'] as const) await one.create(name)
      const state = { done: -1, isOver: false }
      const writing = transact(one.client, state)
      await one.all.until('a transaction has committed', () => state.done >= 0)
      const ids: string[] = []
      while (ids.length < 6) ids.push((await one.wait(one.admin.createBackup())).id)
      state.isOver = true
      await one.wait(writing)
      const topics = ['plain', 'tiered']
      for (const id of ids) {
        await one.wait(one.admin.deleteTopics(topics))
        await one.wait(one.admin.restoreBackup({ id, topics }))
        const valuesOf = async (name: string) => (await one.read(name)).map(([, , value]) => value)
        assert.deepEqual(await valuesOf('tiered'), await valuesOf('plain'))
      }
    }))
})
