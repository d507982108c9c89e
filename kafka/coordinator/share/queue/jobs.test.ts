import assert from 'node:assert/strict'
import { SimRandom } from '../../../../base/sim/random.ts'
import { SEED } from '../../../../base/testing/test-run.ts'
import { type Permits, RateWindow } from '../rate-window.ts'
import { type IndexedJob, JobIndex } from './job-index.ts'
import { nextTickMs, whyInvalid } from './ticks.ts'

describe('kafka/coordinator/share/queue', () => {
  it('indexes jobs as a map does', () => {
    const random = new SimRandom(SEED)
    const [index, model] = [new JobIndex(), new Map<string, IndexedJob>()]
    for (let offset = 0; offset < 5000; offset++) {
      const id = `job-${random.below(300)}`
      assert.deepEqual(index.get(id), model.get(id))
      const job = {
        offset,
        keyId: random.below(5),
        token: -offset - 1,
        isDelayed: offset % 3 > 0,
        timeMs: random.below(99),
        keepMs: random.below(2),
        endOffset: -1,
      }
      model.delete(id)
      if (random.below(4) > 0) model.set(id, job)
      index.set(id, model.get(id))
      const other = model
        .values()
        .drop(random.below(2 * model.size + 1))
        .next().value
      if (other !== undefined) {
        index.end(other.offset, offset, 7)
        if (other.endOffset < 0)
          Object.assign(other, { isDelayed: false, endOffset: offset, timeMs: 7 })
        assert.deepEqual(index.at(other.offset), other)
      }
      const due = [...model.values()].filter(({ isDelayed, timeMs }) => isDelayed && timeMs <= 9)
      const first = due.sort((a, b) => a.timeMs - b.timeMs).slice(0, 5)
      assert.deepEqual(
        index.dueOffsets(9, 5),
        first.map((one) => one.offset),
      )
    }
  })

  it('ticks once a day, and once an hour, through both daylight saving changes', () => {
    for (const start of ['2027-03-26T00:00Z', '2027-10-29T00:00Z']) {
      for (const [cron, gapMs] of [
        ['30 2 * * *', 86_400_000],
        ['15 * * * *', 3_600_000],
      ] as const) {
        const timing = { cron, timeZone: 'Europe/Prague', everyMs: 0 }
        const slackMs = gapMs > 3_600_000 ? 3_600_000 : 0
        for (let i = 0, atMs = nextTickMs(timing, Date.parse(start)); i < 80; i++) {
          const nextMs = nextTickMs(timing, atMs)
          assert.ok(Math.abs(nextMs - atMs - gapMs) <= slackMs, `${cron}: ${atMs} ${nextMs}`)
          atMs = nextMs
        }
      }
    }
  })

  it('rejects schedules that never tick', () => {
    for (const [cron, timeZone] of [
      ['0 0 30 2 *', ''],
      ['x', ''],
      ['* * * * *', 'Mars/Base'],
    ]) {
      assert.ok(whyInvalid({ cron: cron!, timeZone: timeZone!, everyMs: 0 }, 0))
    }
  })

  it('shares a rate limit among partitions, and never exceeds it', () => {
    const random = new SimRandom(SEED)
    const rate = new RateWindow()
    const loans = [0, 1, 2].map(() => ({ loanId: 0, usedPermits: 0, total: 0 }))
    const starts: number[] = []
    let window: Permits[] = []
    for (let nowMs = 1; nowMs < 30_000; nowMs += 10) {
      const partition = random.below(3)
      const loan = loans[partition]!
      const request = { ...loan, partition, rateLimit: 7, rateIntervalMs: 1000, wantedPermits: 3 }
      const grant = rate.decide(window, request, nowMs, nowMs)
      window = grant.window
      Object.assign(loan, { loanId: nowMs, usedPermits: random.below(grant.permits + 1) })
      loan.total += loan.usedPermits
      starts.push(...Array<number>(loan.usedPermits).fill(nowMs))
    }
    assert.ok(starts.slice(7).every((atMs, at) => atMs - starts[at]! >= 1000))
    assert.ok(loans.every(({ total }) => total > 30))
  })
})
