/** Each rule with its fault, and with a harmless twin that must stay quiet. */

import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import type { RebalanceEntry } from '../../../kafka/coordinator/group/group-reads.ts'
import { ofKind, rankOf } from '../findings/catalogue.ts'
import { DeletedRecords } from '../samples/deleted-records.ts'
import type { TopicUsage } from '../samples/disks.ts'
import { lagTrendOf } from '../samples/lag-trend.ts'
import { HOUR_MS, MINUTE_MS, SAMPLE_MS, Series } from '../samples/series.ts'
import { diskFilling } from './disk-filling.ts'
import { hotPartitions } from './hot-partition.ts'
import { backupOverdue, failingHandshakes, leaderLacksRecords } from './node-state.ts'
import { rebalanceStorms } from './rebalance-storm.ts'

const GB = 1e9

function seriesOf(minutes: number, valueAt: (minute: number) => number): Series {
  const series = new Series(HOUR_MS)
  for (let ms = 0; ms <= minutes * MINUTE_MS; ms += SAMPLE_MS)
    series.add(ms, valueAt(ms / MINUTE_MS))
  return series
}

describe('node/health/rules', () => {
  it('ranks an outage before a forecast, whatever their severities', () => {
    for (const kind of ['link-down', 'partition-not-writable', 'leader-without-clients'] as const) {
      assert.ok(rankOf(ofKind(kind)) < rankOf(ofKind('disk-filling')), kind)
    }
  })

  it('counts skipped records once, whether or not a sample has seen the gap', () => {
    const place = { topic: 't', partition: 0, startOffset: 50, endOffset: 90 }
    for (const wasSeen of [false, true]) {
      const deleted = new DeletedRecords()
      if (wasSeen) deleted.update('g', [{ ...place, offset: 10, lag: 40 }], 0)
      const resumed = [{ ...place, offset: 90, lag: 0 }]
      deleted.update('g', resumed, 1, [{ ...place, offset: 10 }])
      const counts = deleted.update('g', resumed, 2).map(({ count }) => count)
      assert.deepEqual(counts, [40])
    }
  })

  it('reports TLS handshakes that keep failing, but not one burst', () => {
    const examine = (countAt: (minute: number) => number) =>
      [...failingHandshakes(1, seriesOf(2, countAt), { remote: 'a:1', reason: '' })].map(
        ({ subject }) => subject.clientHost,
      )
    assert.deepEqual(
      examine((minute) => 6 * minute),
      ['a'],
    )
    assert.deepEqual(
      examine((minute) => (minute < 1.8 ? 0 : 50)),
      [],
    )
  })

  it('reports deleted records exactly if one of them was unread', () => {
    for (let run = 0; run < 200; run++) {
      const random = new SimRandom(`${SEED}-${run}`)
      const deleted = new DeletedRecords()
      /** False stands for a marker or an aborted record. */
      const log: boolean[] = []
      let [offset, startOffset, isLost] = [0, 0, false]
      for (let step = 0; step < 12; step++) {
        const action = random.pick(['record', 'marker', 'consume', 'delete'] as const)
        if (action === 'consume') offset = Math.max(offset, log.lastIndexOf(true) + 1)
        else if (action === 'delete') startOffset = log.length
        else log.push(action === 'record')
        isLost ||= log.slice(offset, startOffset).includes(true)
        const lag = log.slice(Math.max(offset, startOffset)).filter(Boolean).length
        const reading = {
          topic: 't',
          partition: 0,
          offset,
          lag,
          startOffset,
          endOffset: log.length,
        }
        const found = deleted.update('g', [reading], step * SAMPLE_MS)
        assert.equal(found.length, Number(isLost), `seed ${SEED}-${run}, step ${step}`)
      }
    }
  })

  describe('hot partition', () => {
    const steady = (rate: number) => Array<number>(5).fill(rate)
    const examine = (...all: number[][]) => {
      const inflows = all.map((rates, partition) => ({ topic: 't', partition, leader: 1, rates }))
      return hotPartitions(inflows, all.length).map(({ resource }) => resource)
    }

    it('reports skew, also if another partition has a new leader', () => {
      assert.deepEqual(examine(steady(1000), steady(400_000), [50_000]), ['t-1'])
    })

    it('ignores even load, light load, a burst and a sole partition', () => {
      assert.deepEqual(examine(steady(900_000), steady(400_000)), [])
      assert.deepEqual(examine(steady(90_000), steady(0)), [])
      assert.deepEqual(examine([9e6, 9e6, 0, 0, 0], steady(0)), [])
      assert.deepEqual(examine(steady(9e6)), [])
    })

    it('does not take an unknown rate for zero', () => {
      assert.deepEqual(examine(steady(400_000), []), [])
    })
  })

  it('reports an objection until it has left the history', () => {
    const count = (minutes: number) =>
      [
        ...leaderLacksRecords(
          1,
          seriesOf(minutes, (minute) => (minute < 2 ? 3 : 4)),
        ),
      ].length
    assert.deepEqual([1, 2, 61, 62].map(count), [0, 1, 1, 0])
  })

  it('reports an overdue backup after a minute, if backups are scheduled', () => {
    const count = (minutes: number, age: number) =>
      [
        ...backupOverdue(
          1,
          seriesOf(minutes, () => age),
        ),
      ].length
    assert.deepEqual([count(1, 2), count(1, Infinity)], [1, 1])
    assert.deepEqual([count(0.5, Infinity), count(5, 1.9), count(5, Number.NaN)], [0, 0, 0])
  })

  describe('disk filling', () => {
    const examine = (minutes: number, gbAt: (minute: number) => number, limits = {}) => {
      const sizeBytes = seriesOf(minutes, (minute) => GB * gbAt(minute))
      const topic: TopicUsage = {
        topic: 't',
        sizeBytes,
        replicaCount: 2,
        segmentMs: Infinity,
        segmentBytes: GB,
        retentionMs: Infinity,
        retentionBytes: Infinity,
        ...limits,
      }
      const disk = { node: 1, directory: '/data', sizeBytes: 100 * GB, usedBytes: sizeBytes }
      const found = diskFilling({ ...disk, topics: [topic] })
      return found.map(({ details }) => details.map((one) => one.value))
    }
    const growing = (minute: number) => 10 + minute

    it('forecasts when the disk is full, and names the topic', () => {
      assert.deepEqual(examine(30, growing), [['/data', '1 h', '60 GB per hour']])
      assert.equal(examine(30, growing, { retentionMs: 24 * HOUR_MS }).length, 1)
    })

    it('ignores growth that retention will stop, slow growth and a single burst', () => {
      assert.deepEqual(examine(30, growing, { retentionMs: HOUR_MS }), [])
      assert.deepEqual(examine(30, growing, { retentionBytes: 30 * GB }), [])
      assert.deepEqual(
        examine(30, (minute) => 10 + minute / 10),
        [],
      )
      assert.deepEqual(
        examine(30, (minute) => (minute < 25 ? 10 : 70)),
        [],
      )
    })

    it('is critical below 5% or an hour, and tells low space from a forecast', () => {
      for (const [gb, perMinute, ...expected] of [
        [90, 0, 'warning', 'low'],
        [96, 0, 'critical', 'low'],
        [10, 0.5, 'warning', 'forecast'],
        [60, 1, 'critical', 'low', 'forecast'],
      ] as const) {
        const usedBytes = seriesOf(30, (minute) => GB * (gb + perMinute * minute))
        const found = diskFilling({
          node: 1,
          directory: '/',
          sizeBytes: 100 * GB,
          usedBytes,
          topics: [],
        })
        assert.deepEqual([found[0]!.severity, ...found[0]!.conditions!], expected)
      }
    })

    it('needs history for a forecast, but not for a nearly full disk', () => {
      assert.deepEqual(examine(5, growing), [])
      assert.deepEqual(
        examine(0, () => 86),
        [['/data']],
      )
    })
  })

  describe('rebalance storm', () => {
    const entry = (atS: number, reason: RebalanceEntry['reason'], more = {}): RebalanceEntry => ({
      atMs: 1000 * atS,
      reason,
      durationMs: 3000,
      memberId: 'm',
      clientId: 'c',
      clientReason: null,
      ...more,
    })
    const times = (count: number, entriesAt: (at: number) => RebalanceEntry | RebalanceEntry[]) =>
      Array.from({ length: count }, (_, at) => entriesAt(at)).flat()
    const isStorm = (entries: RebalanceEntry[], nowS = 600) =>
      rebalanceStorms('g', entries, 1000 * nowS).length > 0

    it('reports five expiries, rejoins or poll timeouts within ten minutes', () => {
      const expiries = times(5, (at) => entry(100 * at, 'member-expired'))
      assert.ok(isStorm(expiries))
      assert.ok(!isStorm(expiries, 610))
      assert.ok(isStorm(times(5, (at) => entry(5 * at, 'member-rejoined'))))
      const clientReason = 'consumer poll timeout has expired.'
      assert.ok(isStorm(times(5, (at) => entry(100 * at, 'member-left', { clientReason }))))
    })

    it('reports a rebalance that does not end', () => {
      assert.ok(isStorm([entry(480, 'member-joined', { durationMs: null })]))
      assert.ok(!isStorm([entry(500, 'member-joined', { durationMs: null })]))
    })

    it('ignores a cooperative rolling deployment, and one host failing with many members', () => {
      const restart = (at: number) =>
        (['member-left', 'member-joined', 'member-rejoined'] as const).map((reason, step) =>
          entry(20 * at + 5 * step, reason),
        )
      assert.ok(!isStorm(times(30, restart)))
      assert.ok(!isStorm(times(8, (at) => entry(300 + at / 10, 'member-expired'))))
    })
  })

  describe('lag trend', () => {
    const trend = (lagAt: (minute: number) => number, perMinute: number, hasMembers = true) => {
      const topic = { lag: seriesOf(90, lagAt), consumed: seriesOf(90, (at) => at * perMinute) }
      return lagTrendOf({ topics: [topic], hasMembers, isStuck: false, wallOffsetMs: 0 })
    }

    it('keeps an hour, and computes the time to catch up', () => {
      const found = trend((minute) => Math.round(60 * (100 - minute)), 180)
      const { verdict, samples, catchUpSeconds, producedPerSecond } = found
      assert.deepEqual(
        [verdict, samples.length, catchUpSeconds, producedPerSecond],
        ['catching-up', 361, 600, 2],
      )
    })

    it('tells the other verdicts apart', () => {
      assert.equal(trend((minute) => 60 * minute, 180).verdict, 'falling-behind')
      assert.equal(trend((minute) => 500 + minute, 6000).verdict, 'steady')
      assert.equal(trend(() => 5, 0, false).verdict, 'stopped')
      assert.equal(trend(() => 0, 60, false).verdict, 'caught-up')
      const offline = trend((minute) => (minute < 90 ? 5 : Number.NaN), 60)
      assert.deepEqual([offline.verdict, offline.samples.at(-1)!.lag], ['unknown', null])
    })
  })
})
