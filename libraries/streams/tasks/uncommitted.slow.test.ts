/** Tests a task between commits. The test driver hides this, as it commits immediately. */
import assert from 'node:assert/strict'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { sizeOf } from '../../client/producer-record.ts'
import { app, hopping, json, session, sliding, string, topic, tumbling } from '../app.ts'
import { loadStores } from '../release/task-stores.ts'
import { MemoryStore } from '../state/memory-store.ts'
import { SchemaWaiter } from '../stores/schema-codecs.ts'
import { VirtualClock } from '../testing/virtual-clock.ts'
import { type Batch, Tasks } from './task-manager.ts'

type Build = Parameters<typeof app>[1]

const events = topic('events', { key: string, value: json<number>() })
const results = topic('results', { key: string, value: json<number>() })
const place = { topic: 'events', partition: 0, offset: 0 }
const NO_GRACE = { grace: 0 }
const HOUR_MS = 3_600_000
const ONE = Buffer.from('1')

class Bench {
  readonly store = new MemoryStore()
  readonly #app: ReturnType<typeof app>
  readonly #tasks: Tasks
  #offset = 0

  constructor(build: Build) {
    this.#app = app('test', build)
    this.#tasks = new Tasks(this.#app, {
      clock: new VirtualClock(100 * HOUR_MS),
      topics: {
        partitionCount: () => 1,
        maxBytes: () => Infinity,
        partitionerOf: () => 'java' as const,
        backupOf: () => undefined,
      },
      isEager: false,
      isClockStopped: () => true,
      commitEveryMs: HOUR_MS,
      log: () => {},
      onFinished: () => {},
      onFailure: (error) => assert.fail(error),
      onReset: () => assert.fail('reset'),
    })
  }

  /** Opens the task. Its first store is `store`. */
  async open(): Promise<this> {
    const unused = [this.store]
    const access = {
      open: async () => unused.pop() ?? new MemoryStore(),
      backupOf: () => undefined,
      isCompacted: () => true,
      isEmpty: async () => true,
      topology: {},
      log: () => {},
      waiter: new SchemaWaiter(() => {}),
      topologyKeys: async () => new Set<string>(),
    }
    this.#tasks.open(place, await loadStores(access, this.#app, place))
    return this
  }

  /** Queues a record for each of `count` new keys, and processes as many as the task accepts. */
  process(count: number, timestampMs: number): void {
    const fromOffset = this.#offset
    const records = Array.from({ length: count }, () => {
      return { key: Buffer.from(String(this.#offset++)), value: ONE, timestampMs }
    })
    const source = encodeBatch(records, { baseOffset: fromOffset })
    this.#tasks.add({ ...place, source, start: 0, end: source.length, fromOffset })
    this.#tasks.partition(place)!.onFetched(this.#offset, this.#offset, 0)
    this.#tasks.processAll()
  }

  take(): Batch {
    return this.#tasks.take()!
  }
}

describe('uncommitted state', () => {
  const KEYS = 40_000
  const small: Record<string, Build> = {
    tumbling: (t) => t.stream(events).window(tumbling('1m', NO_GRACE)).count('n'),
    hopping: (t) => {
      return t
        .stream(events)
        .window(hopping('1m', { every: '10s', ...NO_GRACE }))
        .count('n')
    },
    sliding: (t) => t.stream(events).window(sliding('1m', NO_GRACE)).count('n'),
    session: (t) => t.stream(events).window(session('1m', NO_GRACE)).count('n'),
    count: (t) => t.stream(events).count('n'),
    table: (t) => t.table('n', events).updates().to(results),
    each: (t) => t.each('n', events, { state: json<number>() }, (n, { state }) => state.set(n)),
  }
  for (const [name, build] of Object.entries(small)) {
    it(`stops processing when there are too many changes: ${name}`, async () => {
      const bench = await new Bench(build).open()
      bench.process(KEYS, HOUR_MS)
      const { length } = bench.take().outputs
      assert.ok(length > 1000 && length < 35_000, `${length} changes`)
    })
  }

  const text = 'x'.repeat(20_000)
  const large: Record<string, Build> = {
    aggregate: (t) => t.stream(events).aggregate('n', { init: () => [text], add: (all) => all }),
    each: (t) => t.each('n', events, { state: string }, (_, { state }) => state.set(text)),
    join: (t) => {
      const texts = t.stream(events).map(() => text)
      const none = texts.filter(() => false)
      texts.join('n', none, { after: '1m', ...NO_GRACE }, () => 1).to(results)
    },
  }
  for (const [name, build] of Object.entries(large)) {
    it(`stops processing when small records make large changes: ${name}`, async () => {
      const bench = await new Bench(build).open()
      bench.process(2000, HOUR_MS)
      const bytes = bench.take().outputs.reduce((sum, { record }) => sum + sizeOf(record), 0)
      assert.ok(bytes > 2 ** 20 && bytes < 2 ** 24, `${bytes} bytes`)
    })
  }

  it('stops firing a repeating timer when there are too many results', async () => {
    const bench = await new Bench((t) => {
      t.each(
        'n',
        events,
        {
          onTimer: ({ key, timer, send }) => {
            send(results, key, 1, { headers: [{ key: text, value: null }] })
            timer.in(1)
          },
        },
        (_, { timer }) => timer.in(1),
      )
    }).open()
    bench.process(1, HOUR_MS)
    bench.process(1, HOUR_MS + 5000)
    const { length } = bench.take().outputs
    assert.ok(length > 100 && length < 1000, `${length} results`)
  })

  it('does not expire a committed window whose final result is not committed yet', async () => {
    const bench = await new Bench((t) => {
      t.stream(events)
        .window(tumbling('1m', { grace: 0, retention: '1m' }))
        .count('n')
        .final()
        .to(results, (_, { key }) => key)
    }).open()
    const hasWindow = () => bench.store.rows.keys().some((key) => key.endsWith('0'))
    bench.process(1, HOUR_MS)
    const first = bench.take()
    bench.process(1, 2 * HOUR_MS)
    first.committed(() => 1)
    assert.ok(hasWindow())
    bench.take().committed(() => 2)
    assert.ok(!hasWindow())
  })
})
