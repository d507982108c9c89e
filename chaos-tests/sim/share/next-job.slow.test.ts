/** A handler sees the queue with the earlier jobs of its slot finished (decision 83). */
import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { WRITE } from '../../../kafka/coordinator/share/operations.ts'
import { playQueues, SimQueue } from './sim-queue.ts'

const WRITE_MS = 300

describe('chaos-tests/sim: the next job of a worker with one slot', () => {
  it('finds the last one confirmed, uncounted and without its ID, however slow the write', () =>
    playQueues('next job', async (all) => {
      const q = await SimQueue.open(all)
      for (const id of ['a', 'b']) await all.ask(q.add(id, { id }))
      const [first, second] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
      const completed: string[] = []
      const started = Promise.withResolvers<string[]>()
      await q.work({ onCompleted: (job) => void completed.push(job) }, (job) => {
        if (job === 'b') started.resolve([...completed])
        return (job === 'a' ? first : second).promise
      })
      await all.runFor(1000)
      const { calls } = all.node(1).running!.coordinators.shares
      const perform = calls.perform.bind(calls)
      calls.perform = async (operation) => {
        if (operation.kind === WRITE) await delay(q.client.clock, WRITE_MS)
        return perform(operation)
      }
      first.resolve()
      assert.deepEqual(await all.ask(started.promise), ['a'])
      const { waiting, running } = await q.counts()
      assert.equal(waiting + running!, 1)
      assert.equal((await all.ask(q.add('again', { id: 'a' }))).isDuplicate, false)
      second.resolve()
    })).timeout('2m')
})
