/** Waits for outcomes and cancels jobs on three real nodes, while their leader is killed. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { until } from '../../base/testing/until.ts'
import { queue, string } from '../../libraries/queue/queue.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { numbered, QUICK_SETTINGS, QueueFixture } from './queue-fixture.ts'

const JOBS = Number(process.env['QUEUE_JOBS'] ?? 10_000)
const CALLERS = 500

describe('odradek/queue with outcomes, when the leader is killed', () => {
  it('gives every caller its result, and aborts a job that ran before', async () => {
    const group = await ServerGroup.start({ peer: 'odradek', count: 3, properties: QUICK_SETTINGS })
    await using _group = { [Symbol.asyncDispose]: () => group.remove() }
    await using q = new QueueFixture(group.bootstrap)
    const options = { brokers: q.brokers, partitions: 1, result: string, log() {} }
    await using web = queue(q.name, string, options)
    await using workers = queue(q.name, string, options)
    const reasons: string[] = []
    await workers.work({ concurrency: CALLERS }, async (job, { signal }) => {
      if (job === 'long')
        await once(signal, 'abort').then(() => reasons.push(signal.reason.message))
      return `${job} done`
    })
    const [long, other] = [await web.add('long'), await web.add('long')]
    const first = await web.add('first')
    await web.outcome(first.id)
    assert.equal(await web.cancel(other.id), 'aborted')

    const [leaderId] = await q.client.cluster.leaders(q.name)
    const jobs = numbered(JOBS)
    const call = async () => {
      for (let job = jobs.pop(); job !== undefined; job = jobs.pop()) {
        if (jobs.length === 2 * CALLERS) await group.nodes[leaderId! - 1]!.kill()
        const outcome = await web.outcome((await web.add(job)).id)
        assert.deepEqual(outcome, { status: 'completed', result: `${job} done` })
      }
    }
    await Promise.all(Array.from({ length: CALLERS }, call))
    assert.deepEqual(await web.outcome(first.id), { status: 'completed', result: 'first done' })
    assert.equal(await web.cancel(long.id), 'aborted')
    const cancelled = () => reasons.filter((one) => one === 'the job was cancelled')
    await until('both jobs are aborted', () => cancelled().length === 2)
    assert.deepEqual(await web.outcome(other.id), { status: 'cancelled' })
  }).timeout(600_000)
})
