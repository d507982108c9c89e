/**
 * Checks that the example of docs/build/queue.md compiles against the package and runs as printed.
 */
import assert from 'node:assert/strict'
import { Reject } from '../../libraries/queue/queue.ts'
import { startCluster } from '../../testing/cluster.ts'
import { checkExample, checkOutcomesExample } from './page-example.ts'
import { numbered, QueueFixture } from './queue-fixture.ts'

describe('docs/build/queue.md', () => {
  it('the examples run as printed', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    await checkExample(nodes.bootstrap)
    await checkOutcomesExample(nodes.bootstrap)
  })

  it('the commands select the jobs of one key', async () => {
    await using nodes = await startCluster({ nodes: 1 })
    await using q = new QueueFixture(nodes.bootstrap)
    for (const key of 'abaca') await q.jobs.add(key, { key })
    const described = async (...flags: string[]) =>
      JSON.parse(await q.cli('describe', '-o', 'json', ...flags))
    assert.deepEqual((await described()).keys[0], { key: 'a', waiting: 3, retrying: 0, running: 0 })
    const worker = await q.jobs.work({}, () => Promise.reject(new Reject('no')))
    await q.jobs.drained()
    await worker.close()
    assert.match((await q.run('queue', 'replay', q.name, '--key', 'a')).stderr, /replayed 3 /)
    assert.match((await q.run('queue', 'discard', q.name, '--key', 'c')).stderr, /discarded 1 /)
    assert.deepEqual(
      (await q.dead()).map(({ key }) => key),
      ['b'],
    )
    const { waiting, deadLetters } = await described('--key', 'a')
    assert.deepEqual([waiting, deadLetters], [3, 0])
    assert.match(await q.cli('cancel', '--key', 'a', '--dry-run'), /^would cancel 3 waiting jobs/)
    await assert.rejects(q.cli('cancel', '--key', 'a'), /add --yes to confirm/)
    await q.jobs.add('later', { id: 'later', delay: '1h' })
    assert.match(await q.cli('cancel', '--key', 'a', '--yes'), /^cancelled 3 waiting jobs/)
    assert.match(await q.cli('cancel', '--id', 'later', '--yes'), /^cancelled 1 waiting job/)
    await assert.rejects(q.cli('cancel', '--id', 'later'), /no unfinished job with ID later/)
    assert.equal((await described()).unfinished, 0)
  })

  it('one slot serves three nodes, with retries and dead letters', async () => {
    await using nodes = await startCluster({ nodes: 3 })
    await using q = new QueueFixture(nodes.brokers.join(','), { partitions: 3 })
    await q.add(...numbered(9), 'rejected')
    const options = { backoff: 10, deadLetter: q.deadLetter, onCompleted: q.onCompleted }
    await q.jobs.work(options, (job, { attempt }) => {
      if (job === 'rejected') throw new Reject('no')
      if (attempt === 1) throw new Error('not yet')
    })
    await q.untilCompleted(9)
    await q.until('the job is dead', () => q.events('queue.dead_lettered').length === 1)
    assert.deepEqual(q.completed.sort(), numbered(9))
    assert.equal(q.events('queue.job_failed').length, 9)
  })
})
