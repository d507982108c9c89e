import assert from 'node:assert/strict'
import type { ConsumedRecord } from '../kafka/client/consumer.ts'
import { app, string, topic } from './app.ts'
import { Engine } from './engine.ts'
import type { EachFunction } from './step.ts'
import { VirtualClock } from './testing/virtual-clock.ts'
import { Activity } from './watchdog/activity.ts'

const names = topic('names', { key: string, value: string })

class Bench {
  readonly clock = new VirtualClock(0)
  readonly lines: string[] = []
  readonly activity = new Activity([{ name: 'work', topic: 'names' }])
  readonly engine: Engine

  constructor(run: EachFunction<string, string, never>) {
    this.engine = new Engine(
      app('test', (t) => t.each('work', names, {}, run)),
      {
        clock: this.clock,
        activity: this.activity,
        log: (line, { event }) => this.lines.push(`${event} ${line}`),
        onFinished: () => {},
        onFailure: (error) => assert.fail(error),
      },
    )
    this.engine.open({ topic: 'names', partition: 0, offset: 0 }, new Map())
  }

  add(offset: number, key: string): void {
    const [keyBytes, value] = [Buffer.from(key), Buffer.from('v')]
    const place = { topic: 'names', partition: 0, offset, timestampMs: 0 }
    const record: ConsumedRecord = { ...place, key: keyBytes, value, headers: [] }
    this.engine.add(record)
  }

  pass(ms: number): void {
    const untilMs = this.clock.monotonicMs() + ms
    while (this.clock.step(untilMs)) {
      // Run every timer that is due.
    }
  }
}

const turn = () => new Promise<void>((resolve) => setImmediate(resolve))

describe('streams/engine', () => {
  it('reports a slow handler once, and continues with other keys', async () => {
    const done: number[] = []
    const forever = new Promise<void>(() => {})
    const bench = new Bench(async (_, { key, offset }) => {
      if (key === 'stuck') await forever
      done.push(offset)
    })
    bench.add(0, 'first')
    bench.add(1, 'stuck')
    await turn()
    bench.pass(20_000)
    assert.deepEqual(bench.lines, [])
    bench.add(2, 'other')
    await turn()
    bench.pass(60_000)
    await turn()
    assert.equal(bench.lines.length, 1)
    assert.match(bench.lines[0]!, /^streams\.handler_slow work .* names-0 offset 1 .*3\d s/)
    assert.deepEqual(done, [0, 2])
    assert.deepEqual(bench.engine.take()?.positions, [{ topic: 'names', partition: 0, offset: 1 }])
    bench.engine.close()
  })

  it('does not wait for a handler that hung before its partition was reopened', async () => {
    const offsets: number[] = []
    const forever = new Promise<void>(() => {})
    const bench = new Bench(async (_, { offset }) => {
      offsets.push(offset)
      if (offsets.length === 1) await forever
    })
    bench.add(0, 'k')
    bench.add(1, 'k')
    await turn()
    assert.deepEqual(offsets, [0])
    const place = { topic: 'names', partition: 0, offset: 0 }
    bench.engine.drop(bench.engine.partition(place)!)
    bench.engine.open(place, new Map())
    bench.add(0, 'k')
    bench.add(1, 'k')
    await turn()
    assert.deepEqual(offsets, [0, 0, 1])
    bench.engine.close()
  })

  it('finishes the running calls of a revoked partition, and starts no new ones', async () => {
    const begun: number[] = []
    const open: (() => void)[] = []
    const bench = new Bench((_, { offset }) => {
      begun.push(offset)
      return new Promise((resolve) => open.push(resolve))
    })
    for (const [offset, key] of ['a', 'b', 'a'].entries()) bench.add(offset, key)
    await turn()
    let isFinished = false
    const finished = bench.engine.finish(bench.engine.partitions).then(() => {
      isFinished = true
    })
    open[1]!()
    await turn()
    assert.equal(isFinished, false, 'one still runs')
    open[0]!()
    await finished
    assert.deepEqual(begun, [0, 1])
    assert.equal(bench.engine.take()?.positions[0]?.offset, 2)
    bench.engine.close()
  })

  it('commits ten thousand records of a partition at a time, and then the rest', async () => {
    const bench = new Bench(() => {})
    for (let offset = 0; offset < 10_500; offset++) bench.add(offset, 'k')
    await turn()
    const first = bench.engine.take()
    assert.equal(first?.hasMore, true)
    assert.equal(first.positions[0]?.offset, 10_000)
    const second = bench.engine.take()
    assert.equal(second?.hasMore, false)
    assert.equal(second.positions[0]?.offset, 10_500)
    assert.equal(bench.engine.take(), undefined)
    bench.engine.close()
  })

  it('exposes the current record, and yields to the event loop after a slow call', async () => {
    const offsets: unknown[] = []
    const bench: Bench = new Bench(() => {
      offsets.push(bench.activity.running?.offset)
      bench.pass(2500)
    })
    for (const offset of [0, 1, 2]) bench.add(offset, 'k')
    assert.deepEqual(offsets, [0])
    await turn()
    assert.deepEqual(offsets, [0, 1])
    assert.equal(bench.activity.running, undefined)
    bench.engine.close()
  })
})
