/** Random stream programs, each with a brute-force computation of its results. */
import type { SimRandom } from '../../../base/sim/random.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import {
  type Builder,
  hopping,
  json,
  type Stream,
  session,
  string,
  topic,
  tumbling,
} from '../../../libraries/streams/app.ts'

export interface Event {
  readonly n: number
  readonly atMs: number
}

export interface Row extends Event {
  readonly key: string
  /** The highest time in the row's partition so far. No two partitions have the same one. */
  readonly orderMs: number
}

export type Result = readonly [key: string, value: number]

export const KEYS = 12
/** How far a record can be behind an earlier one of its partition. */
export const DISORDER_MS = 2000
/** No record is later than this, except for those that end the input. */
export const LAST_MS = 1_000_000
export const events = topic('events', { key: string, value: json<Event>() })
export const others = { ...events, name: 'others' }
export const rates = topic('rates', { key: string, value: json<number>() })
export const prices = { ...rates, name: 'prices' }
export const results = { ...rates, name: 'results' }

export const rateOf = (key: string): number => Number(key.slice(1)) + 1
/** The price of every key changes at each multiple of this interval, and every fifth deletes it. */
export const PRICE_EVERY_MS = 7001
export function priceOf(key: string, atMs: number): number | null {
  const version = Math.floor(atMs / PRICE_EVERY_MS) + rateOf(key)
  return version % 5 === 0 ? null : version
}
const TIMEOUT_MS = 4000
const keyOf = (n: number): string => `k${n % KEYS}`
const GRACE = { grace: DISORDER_MS }

type Events = Stream<string, Event>

interface Context {
  readonly t: Builder
  readonly client: Cluster
  readonly name: string
  readonly second: () => Events
}

interface Stage<T, R> {
  readonly name: string
  build(stream: Events, context: Context): T
  compute(rows: readonly Row[], second: readonly Row[]): R[]
}

const rekey = (stream: Events, name: string) => stream.keyBy(name, ({ n }) => keyOf(n), string)
const rekeyed = (rows: readonly Row[]) => rows.map((row) => ({ ...row, key: keyOf(row.n) }))

const STAGES: readonly Stage<Events, Row>[] = [
  {
    name: 'filter',
    build: (stream) => stream.filter(({ n }) => n % 3 > 0),
    compute: (rows) => rows.filter(({ n }) => n % 3 > 0),
  },
  { name: 'keyBy', build: (stream, { name }) => rekey(stream, name), compute: rekeyed },
  {
    name: 'mapAsync',
    build: (stream, { name, client }) => {
      return stream.mapAsync(name, async ({ n, atMs }) => {
        await client.pause(n % 5)
        return { n: n + 7, atMs }
      })
    },
    compute: (rows) => rows.map((row) => ({ ...row, n: row.n + 7 })),
  },
  {
    name: 'lookup',
    build: (stream, { t, name }) => {
      const table = t.table(`${name}-prices`, prices)
      return rekey(stream, name).leftLookup(table, ({ n, atMs }, price = 0) => {
        return { n: n + price, atMs }
      })
    },
    compute: (rows) => {
      return rekeyed(rows).map((row) => ({
        ...row,
        // A miss takes the row of the next second.
        n: row.n + (priceOf(row.key, row.orderMs) ?? priceOf(row.key, row.orderMs + 1000) ?? 0),
      }))
    },
  },
  {
    name: 'global',
    build: (stream, { t, name }) => {
      const table = t.table(name, rates, { global: true })
      const by = ({ n }: Event) => keyOf(n + 1)
      return stream.lookup(table, { by }, ({ n, atMs }, rate) => ({ n: n * rate, atMs }))
    },
    compute: (rows) => rows.map((row) => ({ ...row, n: row.n * rateOf(keyOf(row.n + 1)) })),
  },
]

function sums(entries: Iterable<Result>): Result[] {
  const found = new Map<string, number>()
  for (const [key, n] of entries) found.set(key, (found.get(key) ?? 0) + n)
  return [...found]
}

/** Combines numbers so that the result depends on their order. */
const mixed = (all: number, n: number) => (all * 31 + n) % 1_000_003
const inOrder = (rows: readonly Row[]) => [...rows].sort((a, b) => a.orderMs - b.orderMs)
const SUM = { init: () => 0, add: (sum: number, { n }: Event) => sum + n }
const floor = (atMs: number, stepMs: number) => atMs - (atMs % stepMs)
const named = (_: number, { key, startMs }: { key: string; startMs: number }) => `${key} ${startMs}`

const ENDS: readonly Stage<void, Result>[] = [
  {
    name: 'hopping',
    build: (stream) => {
      const windows = stream.window(hopping('20s', { every: '10s', ...GRACE }))
      windows.aggregate('sums', SUM).final().to(results, named)
    },
    compute: (rows) => {
      return sums(
        rows.flatMap(({ key, n, atMs }) => {
          const starts = [floor(atMs, 10_000), floor(atMs, 10_000) - 10_000]
          return starts.filter((ms) => ms >= 0).map((ms): Result => [`${key} ${ms}`, n])
        }),
      )
    },
  },
  {
    name: 'rollup',
    build: (stream) => {
      const small = stream.window(tumbling('10s', GRACE)).aggregate('small', SUM).final()
      const all = small.keyBy('all', () => 'all', string).window(tumbling('30s', { grace: 0 }))
      all
        .reduce('large', (a, b) => a + b)
        .final()
        .to(results, named)
    },
    compute: (rows) => sums(rows.map(({ n, atMs }) => [`all ${floor(atMs, 30_000)}`, n])),
  },
  {
    name: 'sessions',
    build: (stream) => {
      const windows = stream.window(session('3s', GRACE))
      windows
        .aggregate('sums', { ...SUM, merge: (a, b) => a + b })
        .final()
        .to(results, named)
    },
    compute: (rows) => {
      const open = new Map<string, { startMs: number; endMs: number }>()
      return sums(
        [...rows]
          .sort((a, b) => a.atMs - b.atMs)
          .map(({ key, n, atMs }) => {
            const last = open.get(key)
            const startMs = last !== undefined && atMs - last.endMs <= 3000 ? last.startMs : atMs
            open.set(key, { startMs, endMs: atMs })
            return [`${key} ${startMs}`, n]
          }),
      )
    },
  },
  {
    name: 'timers',
    build: (stream, { client }) => {
      stream.each(
        'totals',
        {
          state: json<number>(),
          onTimer: ({ key, state, send }) => send(results, key, state.get()!),
        },
        async ({ n }, { state, timer }) => {
          await client.pause(n % 2)
          state.set((state.get() ?? 0) + n)
          timer.at(LAST_MS + 1)
        },
      )
    },
    compute: (rows) => sums(rows.map(({ key, n }) => [key, n])),
  },
  {
    name: 'timeouts',
    build: (stream, { client }) => {
      stream.each(
        'bursts',
        {
          state: json<number>(),
          onTimer: ({ key, state, send }) => {
            send(results, key, state.get()!)
            state.delete()
          },
        },
        async ({ n }, { state, timer }) => {
          await client.pause(n % 2)
          state.set(mixed(state.get() ?? 0, n))
          timer.in(TIMEOUT_MS)
        },
      )
    },
    compute: (rows) => {
      const open = new Map<string, { all: number; dueMs: number }>()
      const fired: Result[] = []
      for (const { key, n, atMs } of inOrder(rows)) {
        const { all = 0, dueMs = Infinity } = open.get(key) ?? {}
        if (dueMs <= atMs) fired.push([key, all])
        open.set(key, { all: mixed(dueMs <= atMs ? 0 : all, n), dueMs: atMs + TIMEOUT_MS })
      }
      return [...fired, ...[...open].map(([key, { all }]): Result => [key, all])]
    },
  },
  {
    name: 'ordered',
    build: (stream) => {
      const sum = { init: () => 0, add: (all: number, { n }: Event) => mixed(all, n) }
      stream.aggregate('mixed', sum).updates({ every: 'record' }).to(results)
    },
    compute: (rows) => {
      const all = new Map<string, number>()
      return inOrder(rows).map(({ key, n }) => {
        all.set(key, mixed(all.get(key) ?? 0, n))
        return [key, all.get(key)!]
      })
    },
  },
  {
    name: 'join',
    build: (stream, { second }) => {
      const window = { before: 0, after: '2s', ...GRACE } as const
      stream
        .leftJoin('pairs', rekey(second(), 'second'), window, (a, b) => a.n * (b?.n ?? -1))
        .to(results)
    },
    compute: (rows, second) => {
      const right = rekeyed(second)
      return rows.flatMap(({ key, n, atMs }): Result[] => {
        const near = right.filter((b) => b.key === key && b.atMs >= atMs && b.atMs <= atMs + 2000)
        return near.length === 0 ? [[key, n * -1]] : near.map((b) => [key, n * b.n])
      })
    },
  },
]

export class Program {
  readonly #stages: readonly Stage<Events, Row>[]
  readonly #end: Stage<void, Result>
  /** Whether event time comes from the values, rather than from the records' timestamps. */
  readonly isTimeInValue: boolean
  /** Whether records keep arriving while the program runs. */
  readonly isLive: boolean

  constructor(random: SimRandom) {
    const picked = Array.from({ length: random.between(0, 3) }, () => random.pick(STAGES))
    // The input is not partitioned by key, and a topic can be read as a table only once.
    const stages = picked.filter((one, at) => one.name !== 'lookup' || picked.indexOf(one) === at)
    stages.splice(random.below(stages.length + 1), 0, STAGES[1]!)
    this.#stages = stages
    this.#end = random.pick(ENDS)
    this.isTimeInValue = random.chance(0.5)
    this.isLive = random.chance(0.7)
  }

  get disorderMs(): number {
    // A timer fires by the watermark or by a record, which agree only if partitions are in order.
    if (this.#end.name === 'timeouts') return 0
    // A second repartition can swap records that have the same order time.
    const repartitions = this.#stages.filter(({ name }) => name === 'keyBy' || name === 'lookup')
    return this.#end.name === 'ordered' && repartitions.length > 1 ? 0 : DISORDER_MS
  }

  toString(): string {
    return [...this.#stages, this.#end].map(({ name }) => name).join(', ')
  }

  build(t: Builder, client: Cluster): void {
    const time = ({ atMs }: Event) => atMs
    const read = (from: typeof events) => {
      // Live partitions are minutes apart in event time, so the others must wait for each of them.
      const quiet = { quiet: '10s', ...(this.isLive && { strict: true }) } as const
      const options = { maxAhead: '1d', ...quiet, ...(this.isTimeInValue && { time }) } as const
      return t.stream(from, options).filter(({ atMs }) => atMs <= LAST_MS)
    }
    const context = { t, client, name: '', second: () => read(others) }
    let stream = read(events)
    for (const [at, stage] of this.#stages.entries()) {
      stream = stage.build(stream, { ...context, name: `stage-${at}` })
    }
    this.#end.build(stream, context)
  }

  compute(first: readonly Row[], second: readonly Row[]): Result[] {
    let rows = first
    for (const stage of this.#stages) rows = stage.compute(rows, second)
    return this.#end.compute(rows, second)
  }
}
