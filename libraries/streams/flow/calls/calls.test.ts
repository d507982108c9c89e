import assert from 'node:assert/strict'
import { encodeBatch } from '../../../../base/wire/batch/records.ts'
import { app, string, topic } from '../../app.ts'
import { Tasks } from '../../tasks/task-manager.ts'
import { VirtualClock } from '../../testing/virtual-clock.ts'
import type { EachFunction } from './each-types.ts'

const names = topic('names', { key: string, value: string })
const place = { topic: 'names', partition: 0, offset: 0 }

class Bench {
  readonly clock = new VirtualClock(0)
  readonly lines: string[] = []
  readonly tasks: Tasks
  isUrgent = false

  constructor(run: EachFunction<string, string, never>) {
    this.tasks = new Tasks(
      app('test', (t) => t.each('work', names, {}, run)),
      {
        clock: this.clock,
        topics: {
          partitionCount: () => 2,
          maxBytes: () => Infinity,
          partitionerOf: () => 'java' as const,
          backupOf: () => undefined,
        },
        isEager: false,
        commitEveryMs: 100,
        log: (line, { event }) => this.lines.push(`${event} ${line}`),
        onFinished: (isUrgent) => {
          this.isUrgent ||= isUrgent
        },
        onFailure: (error) => assert.fail(error),
        onReset: () => assert.fail('reset'),
      },
    )
    this.tasks.open(place, new Map())
  }

  add(offset: number, key: string, partition = 0): void {
    const record = { key: Buffer.from(key), value: Buffer.from('v'), timestampMs: 0 }
    const source = encodeBatch([record], { baseOffset: offset })
    const range = { source, start: 0, end: source.length, fromOffset: offset }
    this.tasks.add({ topic: 'names', partition, ...range })
    this.tasks.wake()
  }

  pass(ms: number): void {
    const untilMs = this.clock.monotonicMs() + ms
    while (this.clock.step(untilMs)) {
      // Run every timer that is due.
    }
  }
}

const turn = () => new Promise<void>((resolve) => setImmediate(resolve))

describe('libraries/streams/flow/calls', () => {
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
    assert.deepEqual(JSON.parse(JSON.stringify(bench.tasks.take()?.positions)), [
      { ...place, offset: 1, timeMs: 0, reachedMs: 0 },
    ])
    bench.tasks.close()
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
    bench.tasks.drop(place)
    bench.tasks.open(place, new Map())
    bench.add(0, 'k')
    bench.add(1, 'k')
    await turn()
    assert.deepEqual(offsets, [0, 0, 1])
    bench.tasks.close()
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
    const finished = bench.tasks.finish([place]).then(() => {
      isFinished = true
    })
    open[1]!()
    await turn()
    assert.equal(isFinished, false, 'one still runs')
    open[0]!()
    await finished
    assert.deepEqual(begun, [0, 1])
    assert.equal(bench.tasks.take()?.positions[0]?.offset, 2)
    bench.tasks.close()
  })

  it('finishes the calls of a revoked partition that a later call has overtaken', async () => {
    const begun: number[] = []
    const bench = new Bench((_, { offset }) => {
      begun.push(offset)
      return turn().then(turn)
    })
    for (const [offset, key] of [...'aaabab'].entries()) bench.add(offset, key)
    await turn()
    await bench.tasks.finish([place])
    const count = bench.tasks.take()?.positions[0]?.offset
    assert.deepEqual(begun.toSorted(), [0, 1, 2, 3, 4, 5].slice(0, count))
    bench.tasks.close()
  })

  it('reads on when a full key catches up, although an earlier call hangs', async () => {
    let count = 0
    const bench = new Bench(async (_, { key }) => {
      await (key === 'stuck' ? new Promise(() => {}) : turn())
      count++
    })
    for (let offset = 0; offset <= 30; offset++) bench.add(offset, offset === 0 ? 'stuck' : 'k')
    for (let turns = 0; turns < 200; turns++) await turn()
    assert.equal(count, 30)
    bench.tasks.close()
  })

  it('asks for an early commit when its results are large, and waits for it', async () => {
    const page = 'x'.repeat(100_000)
    const bench = new Bench((_, { key, send }) => send(names, key, page))
    for (let offset = 0; offset < 300; offset++) bench.add(offset, 'k')
    await turn()
    assert.equal(bench.isUrgent, true)
    assert.equal(bench.tasks.take()?.positions[0]?.offset, 192)
    await turn()
    assert.equal(bench.tasks.take()?.positions[0]?.offset, 300)
    bench.tasks.close()
  })

  it('takes turns between partitions when one has a backlog', async () => {
    const partitions: number[] = []
    const bench: Bench = new Bench((_, { partition }) => {
      partitions.push(partition)
      bench.pass(1)
    })
    bench.tasks.open({ ...place, partition: 1 }, new Map())
    for (let offset = 0; offset < 500; offset++) bench.add(offset, 'k')
    bench.add(0, 'k', 1)
    while (!partitions.includes(1)) await turn()
    assert.ok(partitions.indexOf(1) < 100, `after ${partitions.indexOf(1)} records`)
    bench.tasks.close()
  })

  it('exposes the current record, and yields to the event loop after a slow call', async () => {
    const offsets: unknown[] = []
    const bench: Bench = new Bench(() => {
      offsets.push(bench.tasks.activity.running?.offset)
      bench.pass(2500)
    })
    for (const offset of [0, 1, 2]) bench.add(offset, 'k')
    await turn()
    assert.deepEqual(offsets, [0])
    await turn()
    assert.deepEqual(offsets, [0, 1])
    assert.equal(bench.tasks.activity.running, undefined)
    bench.tasks.close()
  })
})
