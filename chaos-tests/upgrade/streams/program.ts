/**
 * The application whose state the fixtures hold, its input, and its results by brute force. The
 * fixtures cannot be recorded again from other input, so none of this may change its meaning.
 */
import type * as current from '../../../libraries/streams/app.ts'

export type Library = typeof current

export const APP = 'shop'
export const OUT = 'out'
export const INPUTS = [
  { name: 'events', partitions: 2 },
  { name: 'replies', partitions: 2 },
  { name: 'people', partitions: 2 },
  { name: 'visits', partitions: 1 },
  { name: 'stock', partitions: 1, configs: { 'cleanup.policy': 'compact' } },
] as const

/** Rounds 0 and 1 are processed whole, round 2 in part, and round 3 after the upgrade. */
export const ROUNDS = [0, 1, 2, 3] as const
/** The date of the first record. */
export const FIRST_MS = Date.UTC(2024, 0, 1)
const ROUND_MS = 30_000
const END_MS = FIRST_MS + 6 * ROUND_MS
const KEYS = ['a', 'b', 'c', 'd', 'é', 'f']
const WINDOW_MS = 9000
const GAP_MS = 3000
const JOIN_MS = 4000
const TIMER_MS = 70_000

interface Person {
  readonly name: string
  readonly city?: string
}

interface Item {
  readonly shelf: string
  readonly owner: string
}

export interface Input {
  readonly topic: string
  /** The key as it is written. Those of `visits` and `stock` are JSON with spaces. */
  readonly key: string
  readonly value: unknown
  readonly timestampMs: number
}

/** The kind of a result, its key and its value. */
export type Result = readonly [kind: string, key: unknown, value: unknown]

export interface Variant {
  /** Whether the first library with streams ran it, which had no timers, joins or `groupBy`. */
  readonly isBasic: boolean
  /** Whether the codec of `people` ignores the field `city`. */
  readonly ignoresCity?: boolean
  /** Whether the application fails at the first record of a repartition topic. */
  readonly isBlocked?: boolean
}

export function appOf(library: Library, { isBasic, ignoresCity, isBlocked }: Variant) {
  const { app, json, string, topic, tumbling, session, sliding } = library
  const out = topic(OUT, { key: string, value: json<Result>() })
  const numbers = (name: string) => topic(name, { key: string, value: json<number>() })
  const person: current.Codec<Person> = {
    name: 'json',
    encode: (row) => Buffer.from(JSON.stringify(row)),
    decode: (bytes) => {
      const row = JSON.parse(String(bytes)) as Person
      return ignoresCity ? { name: row.name } : row
    },
  }
  const write = <K, V>(kind: string, stream: current.Stream<K, V>) => {
    stream.map((value, key): Result => [kind, key, value]).to(out, () => kind)
  }
  return app(APP, (t) => {
    const grace = 0
    const events = t.stream(numbers('events'))
    const people = t.table('people', topic('people', { key: string, value: person }))
    write('count', events.count('counts').updates())
    write('tumbling', events.window(tumbling(WINDOW_MS, { grace })).count('tumbling').final())
    write('session', events.window(session(GAP_MS, { grace })).count('session').final())
    write(
      'lookup',
      events.lookup(people, (value, { name }) => `${value} ${name}`),
    )
    const byParity = events
      .keyBy('by-parity', (value) => String(value % 2), string)
      .map((value) => {
        if (isBlocked) throw new Error('blocked')
        return value
      })
    write('sum', byParity.reduce('sums', (sum, value) => sum + value).updates())

    const visits = topic('visits', { key: json<{ id: number }>(), value: json<number>() })
    const onTimer = ({ key, state, send }: current.TimerContext<{ id: number }, number>) => {
      send(out, 'timer', ['timer', key.id, state.get()])
      state.delete()
    }
    const options = { state: json<number>(), ...(!isBasic && { onTimer }) }
    t.each('visitors', visits, options, (_, context) => {
      const count = (context.state.get() ?? 0) + 1
      context.state.set(count)
      if (count === 1 && !isBasic) context.timer.at(context.timestampMs + TIMER_MS)
      context.send(out, 'visit', ['visit', context.key.id, count])
    })
    if (isBasic) return { people }

    write('sliding', events.window(sliding(GAP_MS, { grace })).count('sliding').final())
    const replies = t.stream(numbers('replies'))
    write<string, string>(
      'join',
      events.join('join', replies, { after: JOIN_MS, grace }, (a, b) => `${a} ${b}`),
    )
    const items = topic('stock', { key: json<{ id: number }>(), value: json<Item>() })
    const stock = t.table('stock', items)
    const shelves = stock.groupBy('by-shelf', ({ shelf }) => shelf, string)
    write('shelf', shelves.count('shelves').updates())
    const counts = replies.count('reply-counts')
    const owned = stock.joinBy(
      'owned',
      counts,
      ({ owner }) => owner,
      (_, count) => count,
    )
    write('owned', owned.updates())
    return { people }
  })
}

export function inputOf(round: number): Input[] {
  const startMs = FIRST_MS + round * ROUND_MS
  const input: Input[] = []
  const add = (topic: string, key: string, value: unknown, afterMs: number) => {
    input.push({ topic, key, value, timestampMs: startMs + afterMs })
  }
  for (const [at, key] of KEYS.entries()) {
    if (round === 0 || (round === 3 && at < 2))
      add('people', key, { name: `${key}${round}`, city: `city ${at}` }, 0)
  }
  for (let at = 0; at < 8; at++) {
    const item = { shelf: `s${(at + round) % 3}`, owner: KEYS[(at + round) % KEYS.length] }
    if (round < 2) add('stock', `{"id": ${8 * round + at}}`, item, 0)
    if (round === 3) add('stock', `{"id": ${2 * at}}`, at % 3 === 0 ? null : item, 0)
  }
  for (let at = 1; at < 40; at++) {
    add('events', KEYS[(at * at + (at >> 2) + round) % KEYS.length]!, 40 * round + at, 751 * at)
    if (at % 3 === 0) add('replies', KEYS[(at / 3 + round) % KEYS.length]!, at, 751 * at + 1)
    // After the upgrade, a second producer writes the same keys without the space.
    const space = round === 3 && at % 4 === 0 ? '' : ' '
    if (at % 2 === 0) add('visits', `{"id":${space}${at % 7}}`, at, 751 * at)
  }
  if (round < 3) return input
  // These records close all earlier windows.
  for (const key of KEYS) {
    for (const topic of ['events', 'replies']) add(topic, key, 0, END_MS - startMs)
  }
  add('visits', '{"id":99}', 0, END_MS - startMs)
  return input
}

const ALL = ROUNDS.flatMap(inputOf)
const recordsOf = (topic: string) => ALL.filter((one) => one.topic === topic)
const idOf = ({ key }: Input) => (JSON.parse(key) as { id: number }).id

function rowsOf<V>(topic: string, untilMs = Infinity): Map<string, V> {
  const rows = new Map<string, V>()
  for (const { key, value, timestampMs } of recordsOf(topic)) {
    if (timestampMs > untilMs) continue
    if (value === null) rows.delete(key)
    else rows.set(key, value as V)
  }
  return rows
}

export const expectedPeople = (): ReadonlyMap<string, Person> => rowsOf('people')

/** Returns the results of all rounds, in the form of `linesOf`. */
export function expectedLines({ isBasic }: Variant): string[] {
  const events = recordsOf('events')
  const results: Result[] = [...visitResults(isBasic)]
  for (const [key, own] of Map.groupBy(events, ({ key }) => key)) {
    results.push(['count', key, own.length])
    const times = own.map(({ timestampMs }) => timestampMs).filter((ms) => ms < END_MS)
    results.push(...windowResults(key, times, isBasic))
  }
  for (const [key, own] of Map.groupBy(events, ({ value }) => String(Number(value) % 2))) {
    results.push(['sum', key, own.reduce((sum, { value }) => sum + Number(value), 0)])
  }
  for (const { key, value, timestampMs } of events) {
    results.push([
      'lookup',
      key,
      `${value} ${rowsOf<Person>('people', timestampMs).get(key)!.name}`,
    ])
    for (const reply of isBasic ? [] : recordsOf('replies')) {
      const afterMs = reply.timestampMs - timestampMs
      if (reply.key === key && afterMs >= 0 && afterMs <= JOIN_MS)
        results.push(['join', key, `${value} ${reply.value}`])
    }
  }
  const stock = isBasic ? [] : [...rowsOf<Item>('stock')]
  for (const [shelf, own] of Map.groupBy(stock, ([, item]) => item.shelf)) {
    results.push(['shelf', shelf, own.length])
  }
  for (const [key, { owner }] of stock) {
    const count = recordsOf('replies').filter((one) => one.key === owner).length
    results.push(['owned', JSON.parse(key), count])
  }
  return linesOf(results)
}

function* windowResults(key: string, times: readonly number[], isBasic: boolean): Iterable<Result> {
  for (const [startMs, own] of Map.groupBy(times, (ms) => ms - (ms % WINDOW_MS))) {
    yield ['tumbling', { key, startMs, endMs: startMs + WINDOW_MS }, own.length]
  }
  let first = 0
  for (const [at, endMs] of times.entries()) {
    const startMs = endMs - GAP_MS
    const count = times.filter((ms) => ms >= startMs && ms <= endMs).length
    if (!isBasic) yield ['sliding', { key, startMs, endMs }, count]
    if ((times[at + 1] ?? Infinity) - endMs <= GAP_MS) continue
    yield ['session', { key, startMs: times[first], endMs }, at + 1 - first]
    first = at + 1
  }
}

function* visitResults(isBasic: boolean): Iterable<Result> {
  const open = new Map<number, { count: number; readonly dueMs: number }>()
  for (const visit of recordsOf('visits')) {
    for (const [id, { count, dueMs }] of open) {
      if (isBasic || dueMs > visit.timestampMs) continue
      yield ['timer', id, count]
      open.delete(id)
    }
    const state = open.get(idOf(visit)) ?? { count: 0, dueMs: visit.timestampMs + TIMER_MS }
    open.set(idOf(visit), state)
    yield ['visit', idOf(visit), ++state.count]
  }
}

const TABLES = new Set(['count', 'sum', 'shelf', 'owned'])
const EVENT_TIMES = new Set(recordsOf('events').map((one) => `${one.key} ${one.timestampMs}`))

/**
 * Returns the results as sorted lines. Of a table, only the last value of each key counts, and of
 * the sliding windows, only those that end at a record.
 */
export function linesOf(results: readonly Result[]): string[] {
  const rows = new Map<string, unknown>()
  const lines: string[] = []
  for (const [kind, key, value] of results) {
    const window = key as current.Windowed<string>
    if (kind === 'sliding' && !EVENT_TIMES.has(`${window.key} ${window.endMs}`)) continue
    const name = `${kind} ${JSON.stringify(key)}`
    if (TABLES.has(kind)) rows.set(name, value)
    else lines.push(`${name} ${value}`)
  }
  for (const [name, value] of rows) if (value !== null) lines.push(`${name} ${value}`)
  return lines.sort()
}
