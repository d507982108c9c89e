/** Delays a leader's response to a worker's fetch until the partition has another leader. */
import assert from 'node:assert/strict'
import { freePorts } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import { electLeaders } from '../../base/wire/messages/43-elect-leaders.ts'
import { alterPartitionReassignments } from '../../base/wire/messages/45-alter-partition-reassignments.ts'
import { Link } from '../../tools/rig/link.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { numbered, QUICK_SETTINGS, QueueFixture } from './queue-fixture.ts'

/** After a second, the worker gives up on the response. */
const STALL_MS = 950

describe('odradek/queue with a late response from the previous leader', function () {
  this.timeout('2m')
  let nodes: ServerGroup
  const links: Link[] = []
  before(async () => {
    nodes = await ServerGroup.prepare({ peer: 'odradek', count: 2, properties: QUICK_SETTINGS })
    for (const { ports, options } of nodes.nodes) {
      const [port] = await freePorts(1)
      options.properties!['advertised.listeners'] = `PLAINTEXT://127.0.0.1:${port}`
      links.push(await Link.open(ports.kafka, port))
    }
    await nodes.start()
  })
  after(async () => {
    for (const link of links) await link.close()
    await nodes.remove()
  })

  for (const round of [1, 2, 3]) {
    it(`does not start a job that it has disowned (${round})`, async () => {
      await using q = new QueueFixture(nodes.bootstrap, { partitions: 2 })
      const { cluster } = q.client
      const runs: string[] = []
      let isRedelivered = false
      let isOver = false
      await q.jobs.work({ concurrency: 500 }, async (job, { attempt }) => {
        runs.push(job)
        isRedelivered ||= attempt > 1
        await until('the jobs may end', () => isOver, { intervalMs: 50 })
      })
      try {
        const leaders = await cluster.leaders(q.name)
        const partitionIndex = leaders.indexOf(1)
        const topics = [{ name: q.name, partitions: [{ partitionIndex, replicas: [2, 1] }] }]
        await cluster.request(2, alterPartitionReassignments, { timeoutMs: 10_000, topics })
        const jobs = numbered(400)
        await Promise.all(jobs.map((job, at) => q.jobs.add(job, { key: job, delay: 500 + at * 5 })))
        await q.until('jobs run', () => runs.length > 50)
        const topicPartitions = [{ topic: q.name, partitions: [partitionIndex] }]
        const untilMs = Date.now() + STALL_MS
        links[0]!.set({ isStalledBack: true })
        await sleep(100) // Responses pile up behind the stall.
        await cluster.request(2, electLeaders, { topicPartitions, timeoutMs: 10_000 })
        await sleep(50) // The new leader takes over while they are held.
        // Any failure makes the worker look up the leaders.
        links[1]!.reset()
        while (!isRedelivered && Date.now() < untilMs) await sleep(5)
        links[0]!.heal()
        await q.until('all jobs run', () => new Set(runs).size === jobs.length)
        await sleep(200) // No job may run again.
        assert.deepEqual([runs.length, q.events('queue.lock_lost')], [jobs.length, []])
      } finally {
        isOver = true
      }
    })
  }
})
