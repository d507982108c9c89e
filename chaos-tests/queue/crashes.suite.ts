/** Runs jobs that crash their workers beside healthy ones, on a queue that spans three nodes. */
import assert from 'node:assert/strict'
import { startCluster } from '../../testing/cluster.ts'
import { Programs } from '../streams/programs.ts'
import { QueueFixture } from './queue-fixture.ts'

describe('odradek/queue with jobs that crash their workers', function () {
  this.timeout('4m')

  for (const jobs of [
    ['long', 'fuse', 'long'],
    ['long', 'long', 'poison', 'slow', 'poison', 'slow'],
  ]) {
    it(`dead-letters no healthy job among ${jobs.join(', ')}`, async () => {
      await using nodes = await startCluster({ nodes: 3 })
      await using q = new QueueFixture(nodes.brokers.join(','), { partitions: 3 })
      for (const job of jobs) await q.add(job)
      const programs = new Programs('../queue/crashing-worker.ts', q.brokers, q.name)
      const crashing = jobs.filter((job) => job === 'fuse' || job === 'poison')
      const count = (line: string) => programs.printed.filter((one) => one === line).length
      let isOver = false
      const restart = () => isOver || programs.start().once('close', restart)
      try {
        restart()
        await q.until('a job runs', () => programs.printed.length > 0)
        await q.until('nothing is unfinished', async () => {
          return JSON.parse(await q.cli('describe', '-o', 'json')).unfinished === 0
        })
      } finally {
        isOver = true
        await programs.endAll()
      }
      assert.deepEqual(
        (await q.dead()).map(({ value, attempts }) => [value, attempts]),
        crashing.map((job) => [job, 3]),
      )
      assert.ok(count('finished') >= jobs.length - crashing.length)
      assert.ok(count(crashing[0]!) <= 3 * crashing.length, programs.printed.join())
    })
  }
})
