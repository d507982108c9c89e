import assert from 'node:assert/strict'
import { SimClock } from '../../base/sim/clock.ts'
import { SimLogger } from '../../base/sim/logger.ts'
import { Scheduler } from '../../base/sim/scheduler.ts'
import { ClusterTime } from './cluster-time.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const BEAT_MS = 500

/** A controller and its brokers, each with a configurable clock offset. */
class Bench {
  readonly scheduler = new Scheduler()
  readonly logger = new SimLogger()
  readonly clock = new SimClock(this.scheduler)
  readonly right = new SimClock(this.scheduler)
  readonly aheadMs: number[]
  readonly time: ClusterTime
  fenced = 0

  /** `aheadMs` holds each node's clock offset, starting with the controller's. */
  constructor(aheadMs: number[], expiryTimeMs?: number, jump = { sizeMs: 0, waitedMs: 0 }) {
    this.aheadMs = aheadMs
    this.time = new ClusterTime({
      clock: this.clock,
      logger: this.logger,
      brokers: () => aheadMs.map((_, i) => ({ isFenced: i >= aheadMs.length - this.fenced })),
      lastTime: { expiryTimeMs, jump },
    })
  }

  /** Runs one round of heartbeats and responses. */
  beat(silent = 0): void {
    this.clock.offsetMs = this.aheadMs[0]!
    const onBrokerTime = this.aheadMs.slice(1, this.aheadMs.length - silent)
    for (const [i, aheadMs] of onBrokerTime.entries())
      this.time.onBrokerTime(i + 2, this.right.nowMs() + aheadMs)
    this.time.timeForResponse()
  }

  async run(ms: number, silent = 0): Promise<void> {
    const endMs = this.scheduler.nowMs + ms
    // Occasional heartbeats are enough over long periods.
    const stepMs = Math.max(BEAT_MS, ms / 1000)
    while (this.scheduler.nowMs < endMs) {
      this.beat(silent)
      await this.scheduler.runFor(stepMs)
    }
    this.beat(silent)
  }

  /** How far cluster time is ahead of true time; undefined if it is unknown. */
  get errorMs(): number | undefined {
    const nowMs = this.time.nowMs()
    return nowMs === undefined ? undefined : Math.round(nowMs - this.right.nowMs())
  }
}

describe('node/peers/cluster-time', () => {
  it('schedules by the right time with one wrong clock, while a third node restarts', async () => {
    for (const wrongMs of [-2 * HOUR_MS, 2 * HOUR_MS]) {
      for (const wrong of [0, 1, 2]) {
        const bench = new Bench([0, 0, 0].with(wrong, wrongMs))
        for (const silent of [0, 1, 0]) {
          await bench.run(30_000, silent)
          const errorMs = bench.time.asScheduleClock().nowMs() - bench.right.nowMs()
          assert.equal(errorMs, 0, `clocks ${bench.aheadMs}, ${silent} silent`)
        }
      }
    }
  })

  it('schedules by its own clock if the only two clocks have never agreed', async () => {
    const bench = new Bench([0, -HOUR_MS / 2, 0])
    await bench.run(30_000, 1)
    assert.equal(bench.time.asScheduleClock().nowMs(), bench.right.nowMs())
  })

  it('warns about clock skew, but not about heartbeats delayed by a pause', async () => {
    const bench = new Bench([0, 0, 0])
    await bench.run(1000)
    const sentAtMs = bench.right.nowMs()
    await bench.scheduler.runFor(30_000)
    for (let i = 0; i < 10; i++) bench.time.onBrokerTime(2, sentAtMs + i * BEAT_MS)
    await bench.run(60_000)
    assert.deepEqual(bench.logger.lines, [])
    bench.aheadMs[2] = 20_000
    await bench.run(30_000)
    const warnings = bench.logger.lines.filter(({ level }) => level === 'warn')
    assert.deepEqual(
      warnings.map(({ fields }) => fields),
      [{ event: 'clock.skew_detected', broker: 3, aheadSeconds: 20 }],
    )
  })

  it('follows the majority when one clock is a month ahead, even the controller’s', () => {
    for (const aheadMs of [
      [30 * DAY_MS, 0, 0],
      [0, 30 * DAY_MS, 0],
      [0, 30 * DAY_MS],
      [30 * DAY_MS, 0],
      [0, -DAY_MS, 30 * DAY_MS, 0, 0],
    ]) {
      const bench = new Bench(aheadMs)
      bench.beat()
      assert.equal(bench.errorMs, 0, aheadMs.join())
    }
  })

  it('never stamps records too early while it waits to accept a clock jump', async () => {
    const bench = new Bench([-30 * DAY_MS])
    await bench.run(HOUR_MS)
    bench.aheadMs[0] = 0
    await bench.run(HOUR_MS)
    const { time, right } = bench
    const errorsMs = [time.expiryMs(), time.asClock().nowMs()].map((ms) => ms - right.nowMs())
    assert.deepEqual(
      errorsMs.map((ms) => Math.round(ms / DAY_MS)),
      [-30, 0],
    )
  })

  it('is unknown until enough nodes have reported or the missing ones are fenced', async () => {
    const bench = new Bench([30 * DAY_MS, 0, 0])
    await bench.run(2 * BEAT_MS, 2)
    assert.equal(bench.errorMs, undefined)
    bench.fenced = 1
    await bench.run(2 * BEAT_MS, 1)
    assert.equal(bench.errorMs, 0)
  })

  it('keeps advancing while the controller sends no time', async () => {
    const bench = new Bench([5 * DAY_MS])
    assert.equal(bench.time.nowMs(), undefined)
    bench.time.onControllerTime(0)
    assert.equal(bench.time.nowMs(), undefined)
    bench.time.onControllerTime(bench.right.nowMs())
    await bench.scheduler.runFor(10 * DAY_MS)
    assert.equal(bench.errorMs, 0)
    const untold = new Bench([0])
    await untold.scheduler.runFor(DAY_MS + 1)
    assert.equal(untold.errorMs, 0, 'an old controller cannot stop retention forever')
  })

  it('waits a day before it accepts a jump of the only clock', async () => {
    const bench = new Bench([0])
    await bench.run(HOUR_MS)
    bench.aheadMs[0] = 30 * DAY_MS
    await bench.run(DAY_MS - HOUR_MS)
    assert.equal(bench.errorMs, 0)
    assert.ok(
      bench.logger.lines.some(
        ({ level, fields }) => level === 'warn' && fields['event'] === 'clock.jumped',
      ),
    )
    bench.aheadMs[0] = 0
    await bench.run(HOUR_MS)
    bench.aheadMs[0] = 30 * DAY_MS
    await bench.run(DAY_MS - HOUR_MS)
    assert.equal(bench.errorMs, 0, 'it was set right in between')
    await bench.run(2 * HOUR_MS)
    assert.equal(bench.errorMs, 30 * DAY_MS)
  })

  it('waits a day for each jump, even if the last one ended under another controller', async () => {
    const bench = new Bench([0])
    await bench.run(HOUR_MS)
    bench.aheadMs[0] = 30 * DAY_MS
    await bench.run(HOUR_MS)
    bench.time.onControllerTime(bench.right.nowMs())
    await bench.scheduler.runFor(2 * DAY_MS)
    bench.time.onControllerTime(bench.right.nowMs())
    await bench.run(DAY_MS - HOUR_MS)
    assert.equal(bench.errorMs, 0)
    await bench.run(2 * HOUR_MS)
    assert.equal(bench.errorMs, 30 * DAY_MS)
  })

  it('continues the wait of the previous controller', async () => {
    const bench = new Bench([0])
    for (let hour = 0; hour < 23; hour++) {
      bench.time.onControllerTime(bench.right.nowMs() - 30 * DAY_MS, bench.right.nowMs())
      await bench.scheduler.runFor(HOUR_MS)
    }
    await bench.run(HOUR_MS / 2)
    assert.equal(bench.errorMs, -30 * DAY_MS)
    await bench.run(HOUR_MS)
    assert.equal(bench.errorMs, 0)
  })

  it('gives a second jump its own day, also after a restart', async () => {
    const lastMs = new Bench([0]).right.nowMs() - 2 * HOUR_MS
    const bench = new Bench([365 * DAY_MS], lastMs, { sizeMs: 2 * HOUR_MS, waitedMs: 23 * HOUR_MS })
    await bench.run(DAY_MS)
    assert.equal(bench.errorMs, 0)
    await bench.run(2 * HOUR_MS)
    assert.equal(bench.errorMs, 365 * DAY_MS)
  })

  for (const isController of [true, false]) {
    const role = isController ? 'the controller' : 'a broker'
    it(`does not count the wait of a downtime for a corrected jump, as ${role}`, async () => {
      const bench = new Bench([365 * DAY_MS], new Bench([0]).right.nowMs() - 2 * HOUR_MS)
      for (let hour = 0; hour < 23; hour++) {
        const nowMs = bench.right.nowMs()
        if (isController) bench.beat()
        else bench.time.onControllerTime(nowMs - 2 * HOUR_MS, nowMs + bench.aheadMs[0]!)
        await bench.scheduler.runFor(HOUR_MS)
        bench.aheadMs[0] = 0
      }
      bench.aheadMs[0] = 365 * DAY_MS
      await bench.run(2 * HOUR_MS)
      assert.equal(bench.errorMs, 0)
    })
  }

  it('treats a month of downtime as a clock jump for one day', async () => {
    const bench = new Bench([0], new Bench([0]).right.nowMs() - 30 * DAY_MS)
    bench.beat()
    assert.equal(bench.errorMs, -30 * DAY_MS)
    await bench.run(DAY_MS + HOUR_MS)
    assert.equal(bench.errorMs, 0)
    const soon = new Bench([0], bench.right.nowMs() + DAY_MS)
    soon.beat()
    assert.equal(soon.errorMs, 0, 'a clock that was set back is believed')
  })
})
