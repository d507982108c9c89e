import assert from 'node:assert/strict'
import { PartitionLines } from './partition-lines.ts'
import { SimClock } from './sim/clock.ts'
import { SimLogger } from './sim/logger.ts'
import { Scheduler } from './sim/scheduler.ts'

describe('base/partition-lines', () => {
  const scheduler = new Scheduler()
  const inner = new SimLogger()
  const lines = new PartitionLines(new SimClock(scheduler), inner)
  const told = () =>
    inner.lines
      .splice(0)
      .filter(({ level }) => level !== 'debug')
      .map(({ message, fields }) => [message, fields])

  it('summarizes a message for many partitions, and logs each at debug level', async () => {
    for (let partition = 0; partition < 100; partition++) {
      lines.info('A log is cut.', { topic: 't', partition, offset: 5 })
    }
    assert.equal(inner.lines.length, 100)
    await scheduler.runFor(2000)
    const [first, others, ...more] = told()
    assert.deepEqual(first, ['A log is cut.', { topic: 't', partition: 0, offset: 5 }])
    const fields = others![1] as { others: number; partitions: string[] }
    assert.equal(fields.others, 99)
    assert.deepEqual(fields.partitions.slice(0, 2), ['t:1', 't:2'])
    assert.ok(fields.partitions.length < 50)
    assert.deepEqual(more, [])
  })

  it('does not aggregate errors, single lines or lines without a partition', async () => {
    lines.info('A log is cut.', { topic: 't', partition: 1 })
    lines.warn('A log is cut.', { topic: 't', partition: 2 })
    for (let i = 0; i < 2; i++) lines.info('A node is there.', { node: i })
    for (let i = 0; i < 2; i++) lines.error('A log is lost.', { topic: 't', partition: i })
    assert.equal(told().length, 6)
    await scheduler.runFor(2000)
    assert.deepEqual(told(), [])
  })

  it('keeps the event in the summary line', () => {
    const event = 'log.truncated'
    for (const partition of [0, 1]) lines.warn('x', { event, topic: 't', partition })
    lines.close()
    assert.deepEqual(told().at(-1), ['x', { event, others: 1, partitions: ['t:1'] }])
  })

  it('flushes pending summaries on close', () => {
    for (let partition = 0; partition < 3; partition++) lines.warn('x', { topic: 't', partition })
    lines.close()
    assert.deepEqual(told().at(-1), ['x', { others: 2, partitions: ['t:1', 't:2'] }])
  })
})
