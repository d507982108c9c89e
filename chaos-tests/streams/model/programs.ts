/** Random programs. Each is a chain of operators, some of which read further topics. */
import type { SimRandom } from '../../../base/sim/random.ts'
import {
  type Builder,
  hopping,
  json,
  type SessionSum,
  type Stream,
  session,
  sliding,
  string,
  type Table,
  topic,
  tumbling,
  type Windowed,
} from '../../../libraries/streams/app.ts'
import { LOOP } from './reference-operators.ts'

type Numbers = Stream<string, number>

export const KEYS = ['a', 'b', 'c', 'd', 'e', 'f']
export const DEAD = 'dead'
/** The operator whose table has all its rows early, and passes them on without waiting. */
export const AFTER_SNAPSHOT = 'timed table followed'
export const numbersIn = (name: string) => topic(name, { key: string, value: json<number>() })
export const results = numbersIn('results')

/** How the topics of a program are read, and how its calls take time. */
export interface Setting {
  readonly options: { readonly strict?: true; readonly quiet?: '1h' }
  /** Returns the result of a function, or a promise of it. */
  later<T>(compute: () => T): T | Promise<T>
}

/** What an input topic holds. A 'timed table' is read with `time`. */
export type TopicKind = 'stream' | 'table' | 'timed table'

interface Context {
  readonly t: Builder
  readonly name: string
  /** A number that varies the operator's parameters. */
  readonly n: number
  readonly later: Setting['later']
  stream(suffix: string): Numbers
  table(suffix: string, kind?: TopicKind): Table<string, number>
}

/** Combines numbers so that the result depends on their order. */
const mix = (a = 0, b = 0): number => (a * 31 + b + 1) % 9973
const keyOf = (value: number | null): string => KEYS[(value ?? 0) % KEYS.length]!
const MIX: SessionSum<unknown, number, number> = { init: () => 0, add: mix, merge: mix }
const present = (stream: Stream<string, number | null>): Numbers =>
  stream.map((value) => value ?? 7)
const updatesOf = (table: Table<string, number>) => present(table.updates({ every: 'record' }))

function picky(value: number): number {
  if (value % 7 === 3) throw new RangeError(`${value} is not accepted`)
  return value
}

const PICKY_SUM = {
  init: () => 0,
  add: (a: number, b: number) => a + picky(b),
  subtract: (a: number, b: number) => a - b,
}

/** Adds an operator that follows the changes of a table. Some fail for some rows. */
function follower(rows: Table<string, number>, { name, n, table }: Context): Table<string, number> {
  const own = `${name}-follower`
  const grouped = (by: typeof keyOf) =>
    rows.groupBy(`${own}-groups`, by, string).aggregate(own, PICKY_SUM)
  const kinds = [
    () => rows.filter(own, (value) => value % 4 > 0),
    () => rows.map(own, picky),
    () => grouped(keyOf),
    () => grouped((value) => keyOf(picky(value! + 1))),
    () => rows.expire(own, 5 + (n % 30)),
    () => rows.outerJoin(own, table('right'), mix),
    () => rows.leftJoinBy(own, table('right'), keyOf, mix),
  ]
  return kinds[n % kinds.length]!()
}

function unwindowed(stream: Stream<Windowed<string>, number>, name: string): Numbers {
  const mixed = stream.map((value, { startMs, endMs }) => mix(value, startMs + endMs))
  return mixed.keyBy(`${name}-keys`, (_, { key }) => key, string)
}

const boundsOf = (n: number) => ({ before: n % 3, after: 2 + (n % 7), grace: n % 4 })

/** Counts a key's records, and emits the count some time after the last one, or repeatedly. */
function reminders(stream: Numbers, { name, n, later }: Context, isSent: boolean): Numbers {
  const loop = numbersIn(`${name}-loop`)
  type Out = {
    key: string
    emit(value: number): void
    send(to: typeof loop, key: string, value: number): void
  }
  const put = ({ emit, send }: Out, value: number) =>
    isSent ? send(loop, keyOf(value), value) : emit(value)
  return stream.each(
    name,
    {
      state: json<number>(),
      emits: json<number>(),
      ...(n % 3 === 0 && { ttl: 9 }),
      ...(isSent && { [LOOP]: loop.name }),
      ...(isSent && { sendsTo: [loop] }),
      onTimer: (context) =>
        later(() => {
          const { state, timer, timestampMs } = context
          const value = mix(state.get(), timestampMs)
          put(context, value)
          if (value % 3 === 0) timer.at(timestampMs + 1 + (n % 5))
        }),
    },
    (value, context) =>
      later(() => {
        const { state, timer, timestampMs } = context
        state.set(mix(state.get(), value))
        if (value % 4 === 0) put(context, state.get()!)
        if (value % 5 === 0) timer.cancel()
        else timer.at(timestampMs + (value % 11))
      }),
  )
}

export const OPERATORS: Readonly<Record<string, (stream: Numbers, context: Context) => Numbers>> = {
  filter: (stream, { n }) => stream.filter((value) => (value + n) % 5 > 0),
  flatMap: (stream) => stream.flatMap((value) => [value, value + 1].slice(value % 3 === 0 ? 0 : 1)),
  failing: (stream) => stream.map(picky),
  keyBy: (stream, { name }) => stream.keyBy(name, keyOf, string),
  topic: (stream, { t, name }) => {
    stream.to(numbersIn(`${name}-loop`))
    return t.stream(numbersIn(`${name}-loop`), { deadLetter: DEAD })
  },
  'many topics': (stream, { t, name }) => {
    const branches = Array.from({ length: 12 }, (_, at) => {
      const loop = numbersIn(`${name}-orders-of-region-${at}`)
      stream.filter((value) => value % 12 === at).to(loop)
      return t.stream(loop, { deadLetter: DEAD })
    })
    return branches.reduce((all, one) => all.merge(one))
  },
  merge: (stream, context) => stream.merge(context.stream('other')),
  mapAsync: (stream, { name, later }) => stream.mapAsync(name, (value) => later(() => value + 3)),
  aggregate: (stream, { name }) => updatesOf(stream.aggregate(name, MIX)),
  lookup: (stream, context) => stream.leftLookup(context.table('rows'), mix),
  'timed lookup': (stream, context) => stream.leftLookup(context.table('rows', 'timed table'), mix),
  'two lookups': (stream, { table, name }) => {
    const rows = table('rows')
    return stream.leftLookup(rows, mix).keyBy(name, keyOf, string).leftLookup(rows, mix)
  },
  'lookups around a call': (stream, { table, name, later }) => {
    const rows = table('rows')
    const called = stream.leftLookup(rows, mix).mapAsync(name, (value) => later(() => value))
    return called.leftLookup(rows, mix)
  },
  'as a table': (stream, { name, stream: other }) => {
    const table = stream.aggregate(name, MIX)
    return other('other').leftLookup(table, mix)
  },
  'merge with itself': (stream, { name }) => stream.merge(stream.keyBy(name, keyOf, string)),
  groupBy: (stream, { name }) => {
    const groups = stream.aggregate(`${name}-rows`, MIX).groupBy(`${name}-groups`, keyOf, string)
    return updatesOf(groups.aggregate(name, PICKY_SUM))
  },
  'grouped table': (stream, { name, table }) => {
    return stream.leftLookup(
      table('rows').groupBy(`${name}-groups`, keyOf, string).aggregate(name, PICKY_SUM),
      mix,
    )
  },
  'readers of a sum': (stream, context) => {
    const { name, table } = context
    const sums = table('rows').groupBy(`${name}-groups`, keyOf, string).aggregate(name, PICKY_SUM)
    const checked = sums.map(`${name}-checked`, (value) => picky(value + 2))
    return stream.leftLookup(checked, mix).leftLookup(follower(sums, context), mix)
  },
  [AFTER_SNAPSHOT]: (stream, context) =>
    stream.leftLookup(follower(context.table('rows', 'timed table'), context), mix),
  joinBy: (stream, { name, n, table }) => {
    const rows = stream.aggregate(`${name}-rows`, MIX)
    return updatesOf(rows[n % 2 === 0 ? 'joinBy' : 'leftJoinBy'](name, table('right'), keyOf, mix))
  },
  'joined table': (stream, { name, n, table }) => {
    const joined = table('left')[n % 2 === 0 ? 'joinBy' : 'leftJoinBy'](
      name,
      table('right'),
      keyOf,
      mix,
    )
    return stream.leftLookup(joined, mix)
  },
  'last window': (stream, { name, n }) => {
    const totals = stream.window(tumbling(10, { grace: n % 4 })).aggregate(name, MIX)
    totals.final().to(results, (_, { key }) => `${name} ${key}`)
    return stream
  },
  tumbling: (stream, { name, n }) => {
    const windows = stream.window(tumbling(4 + (n % 9), { grace: n % 4 }))
    return unwindowed(windows.aggregate(name, MIX).final(), name)
  },
  hopping: (stream, { name, n }) => {
    const windows = stream.window(hopping(12, { every: 4 + (n % 3), grace: n % 4 }))
    return unwindowed(windows.aggregate(name, MIX).final(), name)
  },
  'window updates': (stream, { name, n }) => {
    const windows = stream.window(tumbling(10, { grace: n % 4 }))
    return unwindowed(windows.aggregate(name, MIX).updates(), name)
  },
  session: (stream, { name, n }) => {
    const windows = stream.window(session(2 + (n % 4), { grace: n % 3 }))
    return unwindowed(windows.aggregate(name, MIX).final(), name)
  },
  sliding: (stream, { name }) => {
    return unwindowed(
      stream
        .window(sliding(5, { grace: 100 }))
        .count(name)
        .final(),
      name,
    )
  },
  join: (stream, { name, n, stream: other }) => stream.join(name, other('other'), boundsOf(n), mix),
  'outer join': (stream, { name, n, stream: other }) => {
    return stream[n % 2 === 0 ? 'leftJoin' : 'outerJoin'](name, other('other'), boundsOf(n), mix)
  },
  distinct: (stream, { name, n }) =>
    stream.distinct(name, { by: (value) => value % 3, ...(n % 3 > 0 && { within: 12 }) }),
  countDistinct: (stream, { name, n }) => {
    const windows = stream.window(tumbling(15, { grace: n % 4 }))
    return unwindowed(windows.countDistinct(name, (value) => value % 4).final(), name)
  },
  top: (stream, { name, n }) => {
    const sums = stream
      .window(hopping(12, { every: 6 + (n % 7), grace: n % 4 }))
      .aggregate(`${name}-sums`, MIX)
    const best = sums.top(name, 2, (value) => value % 5)
    const mixed = best.map((rows, { startMs }) =>
      rows.reduce((sum, { value }) => mix(sum, value), startMs),
    )
    return mixed.keyBy(`${name}-keys`, keyOf, string)
  },
  expire: (stream, { name, n }) =>
    updatesOf(stream.aggregate(`${name}-rows`, MIX).expire(name, 3 + (n % 20))),
  'expiring table': (stream, { name, n, table }) =>
    stream.leftLookup(table('rows').expire(name, 5 + (n % 30)), mix),
  'table join': (stream, { name, n, table }) => {
    const rows = stream
      .aggregate(`${name}-rows`, MIX)
      .filter(`${name}-some`, (value) => value % 4 > 0)
    const others = table('right').map(`${name}-mapped`, (value) => value + 1)
    const kind = (['join', 'leftJoin', 'outerJoin'] as const)[n % 3]!
    const join = (a?: number, b?: number) => (n % 4 === 0 ? picky(mix(a, b)) : mix(a, b))
    return updatesOf(rows[kind](name, others, join))
  },
  handler: (stream, { name, later }) => {
    return stream.each(
      name,
      { state: json<number>(), emits: json<number>() },
      (value, { state, emit }) =>
        later(() => {
          state.set(mix(state.get(), picky(value)))
          emit(state.get()!)
        }),
    )
  },
  timers: (stream, context) => reminders(stream, context, false),
  'timers through a topic': (stream, context) => {
    reminders(stream, context, true)
    return context.t.stream(numbersIn(`${context.name}-loop`), { deadLetter: DEAD })
  },
}

export class Program {
  readonly operators: readonly string[]
  /** The topics that other programs write. They are known once the program has been built. */
  readonly topics = new Map<string, TopicKind>()
  readonly #numbers: readonly number[]
  readonly #isFromHandler: boolean
  /** Whether a last aggregation makes the results depend on the order of all that came before. */
  readonly hasDigest: boolean

  /** The first two operators are the `pair`th of all possible pairs. */
  constructor(random: SimRandom, pair: number) {
    const names = Object.keys(OPERATORS)
    const some = (most: number) =>
      Array.from({ length: random.between(0, most) }, () => random.pick(names))
    const [first, second] = [pair, Math.floor(pair / names.length) + pair].map(
      (at) => names[at % names.length]!,
    )
    this.operators = [...some(1), first!, second!, ...some(1)]
    this.#numbers = this.operators.map(() => random.below(1000))
    this.hasDigest = random.chance(0.7)
    this.#isFromHandler = random.chance(0.2)
  }

  /** With `isExtended`, builds a later release, which has more operators beside the same ones. */
  build(t: Builder, { options, later }: Setting, isExtended = false): void {
    const read = (name: string, kind: TopicKind) => {
      this.topics.set(name, kind)
      return { ...options, deadLetter: DEAD }
    }
    const streamOf = (name: string) => t.stream(numbersIn(name), read(name, 'stream'))
    const input = this.#isFromHandler
      ? t.each(
          'first',
          numbersIn('input'),
          { ...read('input', 'stream'), emits: json<number>() },
          (value, { emit }) => emit(value),
        )
      : streamOf('input')
    let stream = input
    for (const [at, operator] of this.operators.entries()) {
      const name = `${'zbyc'[at]}${at}`
      const table = (suffix: string, kind: TopicKind = 'table') => {
        const own = `${name}-${suffix}-topic`
        const time = kind === 'timed table' && {
          time: (_: number, __: string, one: { timestampMs: number }) => one.timestampMs,
        }
        return t.table(`${name}-${suffix}`, numbersIn(own), {
          ...read(own, kind),
          ...time,
          backdate: false,
        })
      }
      const context = { t, name, n: this.#numbers[at]!, later, table }
      stream = OPERATORS[operator]!(stream, {
        ...context,
        stream: (suffix) => streamOf(`${name}-${suffix}`),
      })
    }
    ;(this.hasDigest ? updatesOf(stream.aggregate('digest', MIX)) : stream).to(results)
    if (isExtended) input.keyBy('added', keyOf, string).count('added-count')
  }

  toString(): string {
    const parts = this.operators.map((name, at) => `${name} (${this.#numbers[at]})`)
    return [
      ...(this.#isFromHandler ? ['t.each'] : []),
      ...parts,
      ...(this.hasDigest ? ['digest'] : []),
    ].join(', ')
  }
}
