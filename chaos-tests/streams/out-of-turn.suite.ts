/** Records that are written after records with a later place have been processed. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { seeds } from '../../base/testing/test-run.ts'
import { partitionForKey } from '../../libraries/client/partitioner.ts'
import {
  app,
  type Builder,
  json,
  type Stream,
  string,
  topic,
  tumbling,
} from '../../libraries/streams/app.ts'
import { Bench } from './model/bench.ts'
import { KEYS, numbersIn } from './model/programs.ts'

const WINDOW_MS = 10
const FIRST_MS = 100
const END_MS = 500
const ONE = Buffer.from('1')
const LOOP = numbersIn('loop')
const LINES = topic('lines', { key: string, value: string })

type Context = { readonly t: Builder; readonly name: string; readonly later: Bench['later'] }
type Steps<In, Out> = Record<string, (stream: Stream<string, In>, context: Context) => Out>

/** The steps that a program can have before it counts the records of each window. */
const BEFORE: Steps<number, Stream<string, number>> = {
  keyBy: (stream, { name }) => stream.keyBy(name, (_, key) => key, string),
  mapAsync: (stream, { name, later }) => stream.mapAsync(name, (value) => later(() => value)),
  topic: (stream, { t }) => {
    stream.to(LOOP)
    return t.stream(LOOP)
  },
}

const endOf = (timeMs: number) => timeMs - (timeMs % WINDOW_MS) + WINDOW_MS

/** The ways to count, each of which emits a key's count when its window ends. */
const COUNTERS: Steps<number, Stream<string, string>> = {
  window: (stream) =>
    stream
      .window(tumbling(WINDOW_MS, { grace: 0 }))
      .count('counts')
      .final()
      .map((count, { key, endMs }) => `${key} before ${endMs}: ${count}`) as never,
  // A key's next record would fire its timer, so each window has its own key.
  timer: (stream, { later }) =>
    stream
      .keyBy('windows', (timeMs, key) => `${key} before ${endOf(timeMs)}`, string)
      .each(
        'counts',
        {
          state: json<number>(),
          emits: json<string>(),
          onTimer: ({ key, state, emit }) => later(() => emit(`${key}: ${state.get()}`)),
        },
        (timeMs, { state, timer }) =>
          later(() => {
            state.set((state.get() ?? 0) + 1)
            timer.at(endOf(timeMs))
          }),
      ),
}

/** What can follow the counts. All but the first make later records wait for them. */
const AFTER: Steps<string, Stream<string, string>> = {
  nothing: (counts) => counts,
  keyBy: (counts) => counts.keyBy('lines', (line) => line, string),
  state: (counts) => counts.distinct('lines', { by: (line) => line }),
  'call and state': (counts, { later }) =>
    counts.mapAsync('calls', (line) => later(() => line)).distinct('lines', { by: (line) => line }),
}

/** Returns the times of one partition, which are in order, and end with one that closes all. */
function timesOf(random: SimRandom) {
  const length = random.between(0, 6)
  const fromMs = FIRST_MS + random.below(100)
  const times = Array.from({ length }, () => fromMs + random.below(3 * WINDOW_MS))
  return [...times.sort((a, b) => a - b), END_MS]
}

async function play(seed: number) {
  const random = new SimRandom(`out of turn ${seed}`)
  const before = Object.keys(BEFORE).filter(() => random.chance(0.6))
  if (random.chance(0.5)) before.reverse()
  const [counter, after] = [COUNTERS, AFTER].map((all) => random.pick(Object.keys(all)))
  const partitions = random.between(1, 3)
  const bench: Bench = new Bench(random.split('schedule'), partitions, random.between(1, 2), () =>
    app('counts', (t) => {
      const context = { t, name: '', later: bench.later }
      let stream = t.stream(numbersIn('left')).merge(t.stream(numbersIn('right')))
      for (const name of before) stream = BEFORE[name]!(stream, { ...context, name })
      AFTER[after!]!(COUNTERS[counter!]!(stream, context), context).to(LINES, (line) => line)
    }),
  )
  const expected = new Map()
  const isShared = before.includes('topic') && random.chance(0.5)
  const feeds = ['left', 'right', ...(isShared ? [LOOP.name] : [])].flatMap((topic) => {
    return Array.from({ length: partitions }, (_, partition) => {
      const key = KEYS.find((one) => partitionForKey(Buffer.from(one), partitions) === partition)!
      const writes = [FIRST_MS, ...timesOf(random)].map((timestampMs) => {
        const line = `${key} before ${endOf(timestampMs)}`
        if (timestampMs < END_MS) expected.set(line, (expected.get(line) ?? 0) + 1)
        const value = Buffer.from(String(timestampMs))
        return () => bench.append(topic, { key: Buffer.from(key), value, timestampMs })
      })
      // Time waits for another program in a shared topic only from its first record on.
      writes.shift()!()
      return writes
    })
  })
  // All this takes far less than `quiet`.
  while (feeds.some(({ length }) => length > 0)) {
    for (const write of random.pick(feeds).splice(0, random.between(1, 3))) write()
    for (let left = random.below(40); left > 0; left--) await bench.act()
    for (let left = random.below(4); left > 0; left--) await bench.round()
    if (random.chance(0.1)) bench.crash()
  }
  const what = `seed ${seed}: ${[...before, counter, after]} on ${partitions} partitions`
  const found = await resultsOf(bench, what)
  const lines = Array.from(expected, ([line, count]) => `${line}: ${count}`)
  assert.deepEqual(found, lines.sort(), `${what} has other results`)
}

async function resultsOf(bench: Bench, what: string) {
  for (let left = 20; left > 0; left--) {
    await bench.round()
    bench.advance(10)
  }
  const { unprocessed, failure } = bench
  bench.crash()
  assert.ifError(failure)
  assert.deepEqual(unprocessed, [], `${what} has stalled`)
  return bench
    .read(LINES.name)
    .map(({ key }) => String(key))
    .sort()
}

describe('a record that is written after its turn, but within quiet', () => {
  it('is counted by its window or timer, whatever comes before and after those', async () => {
    for (const seed of seeds(150)) await play(seed)
  })

  it('is kept once if another program writes it behind records that are held', async () => {
    for (const seed of seeds(50)) {
      for (const isTable of [false, true]) {
        const random = new SimRandom(`shared ${seed}`)
        const bench = new Bench(random.split('schedule'), 1, 1, () =>
          app('counts', (t) => {
            const options = { sendsTo: [LOOP] }
            t.each('copy', numbersIn('left'), options, (value, { key, send }) =>
              send(LOOP, key, value),
            )
            if (isTable) t.table('rows', LOOP)
            else t.stream(LOOP).to(numbersIn(LINES.name))
          }),
        )
        const keys = Array.from({ length: random.between(2, 8) }, (_, at) => String(FIRST_MS + at))
        for (const [at, key] of keys.entries()) {
          const record = { key: Buffer.from(key), value: ONE, timestampMs: Number(key) }
          bench.append(at % 2 === 0 ? 'left' : LOOP.name, record)
          await bench.round(random.chance(0.3))
          if (random.chance(0.5)) bench.crash()
        }

        const lines = await resultsOf(bench, `seed ${seed}`)
        const rows = await Array.fromAsync(bench.stores.get('rows-0')?.entries() ?? [])
        assert.deepEqual(isTable ? rows.map(([key]) => key) : lines, keys, `seed ${seed}`)
      }
    }
  })

  it('leaves a table the same rows, if the next release looks them up', async () => {
    const releaseOf = (isNext: boolean) => () =>
      app('rows', (t) => {
        // The first release never finishes its call, so the application's later rows are held.
        t.stream(numbersIn('slow'))
          .mapAsync('calls', (value) => (isNext ? value : new Promise<never>(() => {})))
          .to(LOOP)
        t.stream(numbersIn('left')).to(LOOP)
        const rows = t.table('rows', LOOP)
        if (!isNext) return
        t.stream(numbersIn('right'))
          .leftLookup(rows, (timeMs, row) => `at ${timeMs}: ${row}`)
          .to(LINES, (line) => line)
      })
    const bench = new Bench(new SimRandom('rows'), 1, 1, releaseOf(false))
    const write = (topic: string, timestampMs: number) => {
      const key = Buffer.from(timestampMs < 140 ? 'other' : 'own')
      bench.append(topic, { key, value: Buffer.from(String(timestampMs)), timestampMs })
    }
    for (const [topic, timeMs] of Object.entries({ slow: 150, left: 300, [LOOP.name]: 120 })) {
      write(topic, timeMs)
      for (let left = 5; left > 0; left--) await bench.round()
    }
    bench.crash()
    bench.build = releaseOf(true)
    for (const timeMs of [130, 140, 400]) write('right', timeMs)

    assert.deepEqual(await resultsOf(bench, 'it'), [
      'at 130: 120',
      'at 140: undefined',
      'at 400: 300',
    ])
  })

  it('does not make calls wait for each other while a partition is behind', async () => {
    for (const name of Object.keys(COUNTERS)) {
      let startedCount = 0
      const later = () => new Promise<never>(() => startedCount++)
      const bench = new Bench(new SimRandom(name), 1, 1, () =>
        app('counts', (t) => {
          const context = { t, name: 'first', later }
          const stream = t.stream(numbersIn('left')).merge(t.stream(numbersIn('right')))
          const called = name === 'timer' ? stream : BEFORE['mapAsync']!(stream, context)
          AFTER['state']!(COUNTERS[name]!(called, context), context).to(LINES)
        }),
      )
      for (const [at, key] of KEYS.entries())
        bench.append('left', { key: Buffer.from(key), value: ONE, timestampMs: FIRST_MS + at })
      for (let left = 5; left > 0; left--) await bench.round()
      bench.crash()

      assert.equal(startedCount, KEYS.length, name)
    }
  })
})
