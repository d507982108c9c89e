/** The stored positions of a queue's keys, through a backup and a restore. */
import assert from 'node:assert/strict'
import { connect } from '../../libraries/client/client.ts'
import { RetryAfter } from '../../libraries/queue/queue.ts'
import { startCluster } from '../../testing/cluster.ts'
import { numbered, QUICK_SETTINGS, QueueFixture } from './queue-fixture.ts'

describe('odradek/queue with keys', function () {
  this.timeout('3m')

  it('restores a backlog that lies between finished jobs', async () => {
    await using nodes = await startCluster({ nodes: 1, tiered: true, settings: QUICK_SETTINGS })
    await using client = await connect({ brokers: nodes.bootstrap })
    await using q = new QueueFixture(nodes.bootstrap)
    const jobs = numbered(200)
    await Promise.all(jobs.map((job, at) => q.jobs.add(job, { key: at % 2 ? 'up' : 'down' })))
    const options = { concurrency: 10, concurrencyPerKey: 1, onCompleted: q.onCompleted }
    const worker = await q.jobs.work(options, (_, { key }) => {
      if (key === 'down') throw new RetryAfter(500)
    })
    await q.untilCompleted(100)
    await worker.close()
    await client.admin.createBackup()
    await client.admin.deleteTopics([q.name])
    await q.odradek('backup', 'restore', '--topic', q.name, '--yes')
    await q.jobs.work(options, () => {})
    await q.untilCompleted(200)
    await q.jobs.drained()
    assert.deepEqual(
      q.completed.slice(100),
      jobs.filter((_, at) => at % 2 === 0),
    )
  })
})
