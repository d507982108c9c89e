/** The retention hold of a queue whose topic is tiered. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { createTopic } from '../../libraries/client/admin/setup.ts'
import { startCluster } from '../../testing/cluster.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { QUICK_SETTINGS, QueueFixture } from './queue-fixture.ts'

describe('odradek/queue on a tiered topic', () => {
  it('keeps expired jobs up to the limit, and delayed ones beyond it', async () => {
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
    await q.until('the oldest jobs are deleted', async () => (await waiting()) < 4)
    assert.ok((await waiting()) > 0)
    await limit(0)
    await q.until('all jobs are deleted', async () => (await waiting()) === 0)
    assert.equal(await q.jobs.cancel('none'), false)
    assert.equal((await q.jobs.counts()).delayed, 1)
  }).timeout('3m')
})
