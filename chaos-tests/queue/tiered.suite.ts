/** The retention hold of a queue whose topic is tiered. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { createTopic } from '../../libraries/client/admin/setup.ts'
import { RetryAfter } from '../../libraries/queue/queue.ts'
import { startCluster } from '../../testing/cluster.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { QUICK_SETTINGS, QueueFixture } from './queue-fixture.ts'

describe('odradek/queue on a tiered topic', () => {
  it('keeps expired jobs, and rejects new ones beyond the limit', async () => {
    const settings = { ...QUICK_SETTINGS, 'log.retention.check.interval.ms': '500' }
    await using nodes = await startCluster({ nodes: 1, tiered: true, settings })
    await using q = new QueueFixture(nodes.bootstrap)
    await createTopic(q.client.cluster, q.name, 1, {
      'remote.storage.enable': 'true',
      'queue.enable': 'true',
      'retention.ms': '4000',
      'local.retention.ms': '500',
      'segment.ms': '500',
    })
    for (let i = 0; i < 4; i++) {
      await q.add(randomBytes(50_000).toString('hex'))
      await sleep(2500) // Each job gets a segment of its own.
    }
    await q.jobs.add('delayed', { delay: '1h' })
    await sleep(8000) // The jobs outlive their retention.
    const waiting = async () => (await q.jobs.counts()).waiting
    assert.equal(await waiting(), 4)
    const limit = (bytes: number) => {
      const changes = { 'queue.retention.hold.bytes': bytes }
      return alterConfigs(remoteRequests(q.client.cluster), { topic: q.name }, changes)
    }
    await limit(250_000)
    const isAccepted = () =>
      q.jobs.add('probe').then(
        () => true,
        () => false,
      )
    await q.until('new jobs are rejected', async () => !(await isAccepted()))
    const count = await waiting()
    await assert.rejects(q.jobs.add('new'), /queue.retention.hold.bytes/)
    await sleep(12_000) // The manifest is read again meanwhile.
    assert.ok(count >= 4)
    assert.equal(await waiting(), count)
    await limit(10_000_000)
    await q.until('new jobs are accepted', isAccepted)
    assert.equal(await q.jobs.cancel('none'), false)
    assert.equal((await q.jobs.counts()).delayed, 1)
  }).timeout('3m')

  it('does not count the finished jobs behind an old one', async () => {
    const settings = { ...QUICK_SETTINGS, 'log.retention.check.interval.ms': '500' }
    await using nodes = await startCluster({ nodes: 1, tiered: true, settings })
    await using q = new QueueFixture(nodes.bootstrap)
    await createTopic(q.client.cluster, q.name, 1, {
      'remote.storage.enable': 'true',
      'queue.enable': 'true',
      'queue.retention.hold.bytes': '50000',
      'retention.ms': '2000',
      'local.retention.ms': '500',
      'segment.ms': '500',
    })
    await q.jobs.work({ concurrencyPerKey: 1 }, (_, { key }) => {
      if (key === 'down') throw new RetryAfter('7d')
    })
    for (const job of ['first', 'second']) await q.jobs.add(job, { key: 'down' })
    for (let i = 0; i < 20; i++) {
      await q.jobs.add(randomBytes(50_000).toString('hex'), { key: 'up' })
      await sleep(1000) // The earlier jobs outlive their retention.
    }
    assert.equal((await q.jobs.counts({ key: 'down' })).waiting, 1)
  }).timeout('3m')
})
