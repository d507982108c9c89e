import assert from 'node:assert/strict'
import { finish } from '../../../base/slices.ts'
import { ATTRIBUTES_AT, CONTROL_BIT } from '../../../base/wire/batch/batch-layout.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { Traffic } from '../../../replication/traffic.ts'
import { ThroughputMeter } from './throughput.ts'

const flowOf = (index: number, isLeader = true) => {
  return { topic: 't', index, isLeader, traffic: { recordsIn: 0, controlRecordsIn: 0, bytesIn: 0 } }
}

const sampleOf = (meter: ThroughputMeter, ...sample: Parameters<ThroughputMeter['sample']>) =>
  finish(meter.sample(...sample))

describe('node/health/samples/throughput', () => {
  it('reports a rate per partition, and their sum as the total', () => {
    const meter = new ThroughputMeter(1)
    const flows = [0, 1].map((index) => flowOf(index))
    for (let second = 0; second < 30; second++) {
      sampleOf(meter, flows, second * 1000, second * 1000)
      flows[0]!.traffic.recordsIn += 100
      flows[1]!.traffic.recordsIn += 50
      flows[1]!.traffic.bytesIn += 5000
    }
    const { total, partitions } = meter.read()
    assert.deepEqual(
      partitions.map((partition) => partition.recordsPerSecond),
      [100, 50],
    )
    assert.equal(total.recordsPerSecond, 150)
    assert.equal(total.bytesPerSecond, 5000)
  })

  it('says how much of the total the cluster and stream applications write for themselves', () => {
    const meter = new ThroughputMeter(1)
    sampleOf(meter, [], 0, 0)
    const topics = ['orders', '__consumer_offsets', 'app-sums-changelog', 'app-by-repartition']
    const traffic = { recordsIn: 5, controlRecordsIn: 0, bytesIn: 0 }
    sampleOf(
      meter,
      topics.map((topic) => ({ ...flowOf(0), topic, traffic })),
      1000,
      1000,
      (topic) => topic !== 'orders',
    )
    const sample = { atMs: 1000, recordsPerSecond: 20, internalRecordsPerSecond: 15 }
    assert.deepEqual(meter.read().history.at(-1), sample)
  })

  it('does not count transaction markers as records', () => {
    const meter = new ThroughputMeter(1)
    sampleOf(meter, [], 0, 0)
    const traffic = new Traffic()
    const batch = encodeBatch([{ key: null, value: null, timestampMs: 0, headers: [] }])
    traffic.countAppend(batch, 0, 1, batch.length)
    batch[ATTRIBUTES_AT + 1]! |= CONTROL_BIT
    traffic.countAppend(batch, 0, 1, batch.length)
    sampleOf(meter, [{ ...flowOf(0), traffic }], 1000, 1000)
    assert.deepEqual(meter.read().total, { recordsPerSecond: 1, bytesPerSecond: 2 * batch.length })
  })

  it('shows the first records of a new topic', () => {
    const meter = new ThroughputMeter(1)
    sampleOf(meter, [], 0, 0)
    const flow = { ...flowOf(0), traffic: { recordsIn: 100, controlRecordsIn: 0, bytesIn: 5000 } }
    sampleOf(meter, [flow], 1000, 1000)
    assert.deepEqual(meter.read().total, { recordsPerSecond: 100, bytesPerSecond: 5000 })
    assert.equal(meter.read().history.at(-1)?.recordsPerSecond, 100)
    for (let second = 2; second <= 10; second++) {
      sampleOf(meter, [flow], second * 1000, second * 1000)
      assert.equal(meter.read().total.recordsPerSecond, 100 / second)
    }
    sampleOf(meter, [flow], 11_000, 11_000)
    assert.equal(meter.read().total.recordsPerSecond, 0)
  })

  it('measures a returning leader from its first second', () => {
    const meter = new ThroughputMeter(1)
    const flow = {
      ...flowOf(0),
      traffic: { recordsIn: 1_000_000, controlRecordsIn: 0, bytesIn: 0 },
    }
    sampleOf(meter, [flow], 0, 0)
    flow.isLeader = false
    for (let second = 1; second <= 3; second++)
      sampleOf(meter, [flow], second * 1000, second * 1000)
    assert.deepEqual(meter.read().partitions, [])
    flow.isLeader = true
    flow.traffic.recordsIn += 70
    sampleOf(meter, [flow], 4000, 4000)
    assert.equal(meter.read().total.recordsPerSecond, 70)
  })

  it('counts a burst for ten seconds, after a pause of any length', () => {
    const meter = new ThroughputMeter(1)
    const flow = flowOf(0)
    const counts: number[] = []
    for (let pause = 15; pause >= 0; pause--) {
      for (let step = 0; step <= pause; step++) {
        if (step === pause) flow.traffic.recordsIn += 100
        const nowMs = 1000 * counts.push(flow.traffic.recordsIn)
        sampleOf(meter, [flow], nowMs, nowMs)
        const expected = (counts.at(-1)! - (counts.at(-11) ?? 0)) / 10
        assert.equal(meter.read().total.recordsPerSecond, expected)
      }
    }
  })

  it('forgets a partition that is no longer hosted', () => {
    const meter = new ThroughputMeter(1)
    sampleOf(meter, [flowOf(0)], 0, 0)
    sampleOf(meter, [], 1000, 1000)
    assert.deepEqual(meter.read().partitions, [])
    assert.equal(meter.read().history.length, 2)
  })
})
