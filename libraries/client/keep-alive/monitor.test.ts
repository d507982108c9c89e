import assert from 'node:assert/strict'
import { Activity } from './activity.ts'
import { blockMessage, Monitor, PULSE_MS } from './monitor.ts'

const READER = { name: 'work', topic: 'orders' }

class Bench {
  readonly activity = new Activity([READER])
  readonly reader = this.activity.numberOf(READER)
  readonly lines: string[] = []
  heartbeats = 0
  readonly monitor = new Monitor(new Activity([READER], this.activity.memory), {
    app: 'shop',
    sessionTimeoutMs: 10_000,
    sendHeartbeat: () => this.heartbeats++,
    log: (line) => this.lines.push(line),
    onEnded: (block) => this.lines.push(blockMessage('shop', block)),
  })

  turn(): void {
    this.activity.pulse()
    this.monitor.check(PULSE_MS)
  }

  block(forMs: number): void {
    for (let ms = 0; ms < forMs; ms += PULSE_MS) this.monitor.check(PULSE_MS)
  }
}

describe('libraries/client/keep-alive/monitor', () => {
  let bench: Bench
  beforeEach(() => {
    bench = new Bench()
    bench.turn()
  })

  it('does not blame a handler when the whole process was paused', () => {
    bench.activity.enter(bench.reader, 0, 0)
    bench.monitor.check(60_000)
    bench.turn()
    assert.deepEqual([bench.lines, bench.heartbeats], [[], 0])
  })

  it('names the record that blocked, and not those around it', () => {
    for (const [offset, forMs] of [600, 2400, 600].entries()) {
      bench.activity.enter(bench.reader, 3, offset)
      bench.block(forMs)
    }
    bench.turn()
    assert.equal(bench.lines.length, 1)
    assert.match(bench.lines[0]!, /^shop was blocked for 2.4 s by work at orders-3 offset 1,/)
  })

  it('names the async handlers in flight when none is running', () => {
    const slots = [7, 8, 9].map((offset) => bench.activity.addAwaited(bench.reader, 0, offset))
    bench.activity.deleteAwaited(slots[1])
    bench.block(4000)
    bench.turn()
    assert.match(bench.lines[0]!, /work at orders-0 offset 7, work at orders-0 offset 9,/)
  })

  it('sends heartbeats for five minutes, and again at the next block', () => {
    bench.activity.enter(bench.reader, 0, 5)
    bench.block(300_000)
    const { heartbeats } = bench
    assert.ok(heartbeats > 1400)
    bench.block(60_000)
    assert.equal(bench.heartbeats, heartbeats)
    assert.match(
      bench.lines.join('\n'),
      /^.* 10.0 s .* keeping its .*\n.* giving up its partitions$/,
    )
    bench.turn()
    bench.block(1000)
    assert.ok(bench.heartbeats > heartbeats)
  })
})
