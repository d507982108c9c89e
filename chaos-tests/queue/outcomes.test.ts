/** The outcomes and the cancellation of jobs, as a program sees them. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { FORWARD_BYTES_MAX } from '../../base/size-limits.ts'
import { freePort } from '../../base/testing/free-ports.ts'
import { connect } from '../../libraries/client/client.ts'
import { json, queue, Reject, string } from '../../libraries/queue/queue.ts'
import { startCluster } from '../../testing/cluster.ts'
import { QUICK_SETTINGS } from './queue-fixture.ts'

describe('odradek/queue with outcomes', () => {
  it('gives each job one outcome, and cancels waiting and running jobs', async () => {
    await using nodes = await startCluster({ nodes: 1, settings: QUICK_SETTINGS })
    const options = { brokers: nodes.bootstrap, partitions: 2, result: json<number>(), log() {} }
    await using web = queue('sums', json<string>(), options)
    await using other = queue('sums', json<string>(), options)
    await using foreign = queue('sums', string, options)
    const outcomeOf = async (job: string) => other.outcome((await web.add(job)).id)

    const waiting = await web.add('never', { key: 'a' })
    const delayed = await web.add('never', { delay: '1h' })
    await Promise.all([1, 2, 3].map((at) => web.add('never', { key: 'b', id: `b${at}` })))
    const early = other.outcome(waiting.id)
    assert.deepEqual(
      [await web.cancel(waiting.id), await web.cancel(delayed.id)],
      ['removed', 'removed'],
    )
    assert.deepEqual(await web.cancel({ key: 'b' }), { removed: 3, aborted: 0 })
    assert.deepEqual(await web.counts(), { waiting: 0, delayed: 0, running: 0, failed: 0 })
    for (const outcome of [early, other.outcome(delayed.id), other.outcome('b2')]) {
      assert.deepEqual(await outcome, { status: 'cancelled' })
    }

    const started: string[] = []
    const running = Promise.withResolvers<AbortSignal>()
    await other.work({ concurrency: 1 }, async (job, { signal }) => {
      started.push(job)
      if (job === 'bad') throw new Reject('no good')
      if (job === 'odd') return (() => {}) as never
      if (job === 'long') running.resolve(signal)
      if (job === 'long') await once(signal, 'abort')
      return job.length
    })
    assert.deepEqual(await outcomeOf('four'), { status: 'completed', result: 4 })
    assert.deepEqual(await outcomeOf('bad'), { status: 'failed', error: 'no good' })
    assert.match(JSON.stringify(await outcomeOf('odd')), /failed.*cannot encode the result/)
    const undecodable = await web.outcome((await foreign.add('{')).id)
    assert.match(JSON.stringify(undecodable), /failed.*cannot decode the job/)

    await web.add('long', { id: 'mine', key: 'b' })
    const aborted = once(await running.promise, 'abort')
    const signal = AbortSignal.timeout(20)
    await assert.rejects(web.outcome('mine', { signal }), { name: 'TimeoutError' })
    assert.deepEqual([await web.cancel('mine'), await web.cancel('mine')], ['aborted', false])
    await aborted
    assert.deepEqual(await web.outcome('mine'), { status: 'cancelled' })

    assert.equal((await web.add('again', { id: 'mine', key: 'd' })).isDuplicate, false)
    assert.deepEqual(await other.outcome('mine'), { status: 'completed', result: 5 })
    await assert.rejects(web.outcome('unknown'), { code: 'missing' })
    await web.drained()
    assert.deepEqual(started, ['four', 'bad', 'odd', 'long', 'again'])
    assert.equal((await web.counts()).failed, 3)
  })

  it('completes a job whose handler returns nothing, unless its codec needs a value', async () => {
    await using nodes = await startCluster({ nodes: 1, settings: QUICK_SETTINGS })
    const options = { brokers: nodes.bootstrap, partitions: 1, log() {} }
    await using mails = queue('mails', string, { ...options, result: json() })
    await using texts = queue('texts', string, { ...options, result: string })
    await mails.work({}, () => {})
    await texts.work({}, (job) => (job === '' ? job : (undefined as never)))
    const outcome = await mails.outcome((await mails.add('a')).id)
    assert.deepEqual(outcome, { status: 'completed', result: undefined })
    assert.equal((await texts.outcome((await texts.add('a')).id)).status, 'failed')
    const empty = await texts.outcome((await texts.add('')).id)
    assert.deepEqual(empty, { status: 'completed', result: '' })
  })

  it('invents no result for a worker that has not declared its codec yet', async () => {
    await using nodes = await startCluster({ nodes: 1, settings: QUICK_SETTINGS })
    const options = { brokers: nodes.bootstrap, partitions: 1, log() {} }
    await using web = queue('mails', string, { ...options, result: string })
    await using old = queue('mails', string, options)
    const [good, bad] = [await web.add('good'), await web.add('bad')]
    await old.work({}, (job) => (job === 'bad' ? Promise.reject(new Reject('no good')) : 1))
    await assert.rejects(web.outcome(good.id), { code: 'conflict', message: /has completed, but/ })
    assert.deepEqual(await web.outcome(bad.id), { status: 'failed', error: 'no good' })
  })

  it('fails a job or a result that no request can hold, and serves those beside it', async () => {
    await using nodes = await startCluster({ nodes: 1, settings: QUICK_SETTINGS })
    const options = { brokers: nodes.bootstrap, partitions: 1, result: string, log() {} }
    await using jobs = queue('sizes', string, options)
    const huge = 'x'.repeat(FORWARD_BYTES_MAX)
    const added = Promise.all(['a', 'huge', 'b'].map((job) => jobs.add(job)))
    const rejected = assert.rejects(jobs.add(huge), { code: 'oversized' })
    await jobs.work({ concurrency: 3 }, (job) => (job === 'huge' ? huge : job))
    const outcomes = await Promise.all((await added).map(({ id }) => jobs.outcome(id)))
    assert.deepEqual(
      outcomes.map(({ status }) => status),
      ['completed', 'failed', 'completed'],
    )
    await rejected
  })

  it("does not give a job the result of one in its queue's deleted predecessor", async () => {
    await using nodes = await startCluster({ nodes: 1, settings: QUICK_SETTINGS })
    await using client = await connect({ brokers: nodes.bootstrap, log() {} })
    const options = { brokers: nodes.bootstrap, partitions: 1, result: string, log() {} }
    await using jobs = queue('echoes', string, options)
    const [started, released] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()]
    await jobs.work({ concurrency: 1 }, async (job) => {
      started.resolve()
      await released.promise
      return job
    })
    await jobs.add('old', { id: 'same' })
    await started.promise
    await client.admin.deleteTopics(['echoes'])
    await using successor = queue('echoes', string, options)
    await successor.add('new', { id: 'same' })
    released.resolve()
    await successor.work({}, (job) => job)
    assert.deepEqual(await successor.outcome('same'), { status: 'completed', result: 'new' })
  })

  it('ends a wait at its signal while the brokers are unreachable', async () => {
    const brokers = `127.0.0.1:${await freePort()}`
    await using web = queue('sums', string, {
      brokers,
      result: string,
      connectTimeout: 300,
      log() {},
    })
    const signal = AbortSignal.timeout(10)
    await assert.rejects(web.outcome('a', { signal }), { name: 'TimeoutError' })
  })
})
