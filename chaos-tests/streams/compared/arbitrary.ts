/** Random topologies with input, for fast-check. */
import * as fc from 'fast-check'
import type { InputRecord, JoinWindow, Operator, Topology, Window } from './topology.ts'

/** The type of a stream or table. Two with the same `keys` can be merged or joined. */
interface Output {
  readonly is: 'stream' | 'table' | 'windows'
  readonly keys: string
  /** Whether Kafka Streams reports the initial aggregate as the old value of a new row. */
  readonly hasFalseOldValue?: boolean
  /** Whether the table's codec is for numbers, so that it cannot be reduced to text. */
  readonly isCount?: boolean
}

/** An operator whose inputs have not been resolved to existing streams or tables yet. */
interface Unresolved {
  readonly kind: Operator['kind']
  readonly from: number
  readonly with: number
  readonly n: number
  readonly window: Window | undefined
  readonly bounds: JoinWindow
}

const KINDS: readonly (readonly [kind: Operator['kind'], weight: number])[] = [
  ['stream', 1],
  ['keyless', 1],
  ['table', 2],
  ['filter', 2],
  ['map', 2],
  ['flatMap', 1],
  ['split', 1],
  ['merge', 2],
  ['lookup', 2],
  ['leftLookup', 2],
  ['keyBy', 2],
  ['to', 1],
  ['count', 2],
  ['reduce', 2],
  ['aggregate', 4],
  ['updates', 3],
  ['final', 4],
  ['join', 2],
  ['leftJoin', 2],
  ['outerJoin', 2],
  ['groupBy', 3],
  ['joinBy', 1],
  ['leftJoinBy', 1],
]
/** The operators that accept records without a key. */
const WITHOUT_KEY = ['filter', 'map', 'flatMap', 'split', 'merge', 'keyBy', 'to']
const WITH_TWO_INPUTS = ['merge', 'lookup', 'leftLookup', 'join', 'leftJoin', 'outerJoin']
const OPERATORS_MAX = 9
const RECORDS_MAX = 40
/** Limits the combinations of records in chained joins, which would otherwise exhaust the heap. */
const COMBINATIONS_MAX = 200_000
const SOURCES_MAX = 3
/** These keys sort differently as UTF-16 strings and as UTF-8 bytes. */
const KEYS = ['a', 'b', 'ä', '～', '😀']
const VALUES = ['p', 'q', 'r', 's', 't']

const window: fc.Arbitrary<Window | undefined> = fc.oneof(
  fc.constant(undefined),
  fc
    .record({
      kind: fc.constant('time' as const),
      everyMs: fc.integer({ min: 1, max: 12 }),
      times: fc.integer({ min: 1, max: 3 }),
      more: fc.nat(3),
      graceMs: fc.nat(15),
    })
    .map(({ kind, everyMs, times, more, graceMs }) => {
      return { kind, everyMs, sizeMs: everyMs * times + (times > 1 ? more : 0), graceMs }
    }),
  fc.record({
    kind: fc.constant('session' as const),
    gapMs: fc.integer({ min: 1, max: 10 }),
    graceMs: fc.nat(15),
  }),
  fc.record({
    kind: fc.constant('sliding' as const),
    sizeMs: fc.oneof(fc.integer({ min: 1, max: 15 }), fc.integer({ min: 30, max: 60 })),
    graceMs: fc.nat(15),
  }),
)

const bounds: fc.Arbitrary<JoinWindow> = fc.record({
  beforeMs: fc.nat(20),
  afterMs: fc.nat(20),
  graceMs: fc.oneof(fc.constant(0), fc.nat(15)),
})

const unresolved: fc.Arbitrary<Unresolved> = fc.record({
  kind: fc.oneof(...KINDS.map(([kind, weight]) => ({ weight, arbitrary: fc.constant(kind) }))),
  from: fc.nat(99),
  with: fc.nat(99),
  n: fc.nat(8),
  window,
  bounds,
})

const step = fc.oneof(
  { weight: 3, arbitrary: fc.constant(0) },
  { weight: 8, arbitrary: fc.integer({ min: -12, max: 16 }) },
  { weight: 1, arbitrary: fc.integer({ min: -60, max: 120 }) },
)
const record = fc.record({
  source: fc.nat(99),
  key: fc.option(fc.constantFrom(...KEYS), { freq: 12 }),
  value: fc.option(fc.constantFrom(...VALUES), { freq: 8 }),
  step,
  isTriedInVain: fc.oneof(
    { weight: 8, arbitrary: fc.constant(false) },
    { weight: 1, arbitrary: fc.constant(true) },
  ),
  after: fc.oneof(
    { weight: 12, arbitrary: fc.constant(undefined) },
    { weight: 3, arbitrary: fc.constant('together with the next' as const) },
    { weight: 1, arbitrary: fc.constantFrom('crash' as const, 'restart' as const) },
  ),
})

export const topologies: fc.Arbitrary<Topology> = fc
  .record({
    drafts: fc.array(unresolved, { minLength: 1, maxLength: OPERATORS_MAX, size: 'max' }),
    steps: fc.array(record, { minLength: 1, maxLength: RECORDS_MAX, size: 'max' }),
    hasTimers: fc.oneof(
      { weight: 5, arbitrary: fc.constant(false) },
      { weight: 1, arbitrary: fc.constant(true) },
    ),
  })
  .map(({ drafts, steps, hasTimers }) => {
    const operators = new Operators()
    if (hasTimers) operators.addTimers(drafts)
    else for (const one of drafts) operators.add(one)
    operators.end()
    // A foreign-key join skips the results of a row that changes again before they are ready.
    // The unmatched records of a join wait for its other topic, so a batch's results can pass them.
    const canBatch = !operators.all.some(({ kind }) => {
      if (kind === 'leftJoin' || kind === 'outerJoin') return operators.topics.length > 1
      return kind === 'joinBy' || kind === 'leftJoinBy'
    })
    let timestampMs = 30
    const taken = steps.slice(0, Math.floor(COMBINATIONS_MAX ** (1 / operators.degree)))
    const records = taken.map(({ source, key, value, step, isTriedInVain, after }): InputRecord => {
      timestampMs = Math.max(0, timestampMs + step)
      const topic = operators.topics[source % operators.topics.length]!
      const isKept = after !== undefined && (canBatch || after !== 'together with the next')
      // A record without a value cannot fail, so its copy would advance the time of timers.
      const isTried = isTriedInVain && !(hasTimers && value === null)
      const ours = { ...(isTried && { isTriedInVain }), ...(isKept && { after }) }
      // A record that fails for lack of a key advances stream time only in Kafka Streams.
      const own = operators.keyless.has(topic) ? null : hasTimers ? (key ?? KEYS[0]!) : key
      return { topic, key: own, value, timestampMs, ...ours }
    })
    return { operators: operators.all, records }
  })

/** Outer joins of two topics. In `topologies`, few joins leave records of both sides unmatched. */
export const outerJoins: fc.Arbitrary<Topology> = fc
  .tuple(bounds, fc.array(record, { minLength: 1, maxLength: 12, size: 'max' }))
  .map(([bounds, steps]) => {
    let timestampMs = 30
    return {
      operators: [
        { kind: 'stream', name: 'in0' },
        { kind: 'stream', name: 'in1' },
        { kind: 'outerJoin', from: 0, with: 1, name: 'pairs', bounds },
        { kind: 'to', from: 2, name: 'out', n: 0 },
      ],
      records: steps.map(({ source, key, value, step }) => {
        timestampMs = Math.max(0, timestampMs + step)
        return { topic: `in${source % 2}`, key, value, timestampMs }
      }),
    }
  })

class Operators {
  readonly all: Operator[] = []
  readonly topics: string[] = []
  readonly keyless = new Set<string>()
  readonly #outputs: Output[] = []
  readonly #sourceTables: number[] = []
  /** For each stream or table, the number of input records that stream joins put in one result. */
  readonly #degrees: number[] = []
  /** Indexes of the streams and tables that have a downstream operator. */
  readonly #read = new Set<number>()
  /**
   * Indexes of those whose records come from closing windows. Kafka Streams emits them at another
   * moment, so they must not meet other records or enter another window.
   */
  readonly #delayed = new Set<number>()

  constructor() {
    this.#source('stream')
  }

  /** `n` input records can produce about `n ** degree` results. */
  get degree(): number {
    return Math.max(...this.#degrees)
  }

  add(draft: Unresolved): void {
    const { kind, from: wanted, with: other, n, window, bounds } = draft
    const name = `${kind}${this.all.length}`
    if (kind === 'stream' || kind === 'keyless' || kind === 'table') {
      if (this.topics.length < SOURCES_MAX) this.#source(kind)
      return
    }
    if (kind === 'updates') {
      const from = this.#pick(wanted, ({ is }) => is !== 'stream')
      if (from !== undefined)
        this.#append({ kind, from }, { is: 'stream', keys: this.#keysOf(from) })
      return
    }
    if (kind === 'groupBy') {
      const from = this.#pick(
        wanted,
        ({ is, hasFalseOldValue }) => is === 'table' && !hasFalseOldValue,
      )
      if (from === undefined || (n % 3 === 1 && this.#outputs[from]!.isCount)) return
      this.#append({ kind, from, name, n }, { is: 'table', keys: 'text', isCount: n % 3 === 0 })
      return
    }
    if (kind === 'joinBy' || kind === 'leftJoinBy') {
      this.#joinTables(kind, draft)
      return
    }
    if (kind === 'final') {
      const from = this.#pick(wanted, ({ is }) => is === 'windows')
      if (from === undefined) return
      this.#append({ kind, from, name }, { is: 'stream', keys: this.#keysOf(from) })
      return
    }
    const isFold = kind === 'count' || kind === 'reduce' || kind === 'aggregate'
    const needsTime = WITH_TWO_INPUTS.includes(kind) || (isFold && window !== undefined)
    const from = this.#pick(wanted, (one, at) => {
      if (needsTime && this.#delayed.has(at)) return false
      return one.is === 'stream' && (one.keys !== 'none' || WITHOUT_KEY.includes(kind))
    })!
    const keys = this.#keysOf(from)
    const stream: Output = { is: 'stream', keys }
    const pickOther = (is: Output['is']) => {
      return this.#pick(
        other,
        (one, at) => one.is === is && one.keys === keys && !this.#delayed.has(at),
      )
    }
    if (kind === 'merge' || kind === 'lookup' || kind === 'leftLookup') {
      const found = pickOther(kind === 'merge' ? 'stream' : 'table')
      if (found !== undefined) this.#append({ kind, from, with: found }, stream)
    } else if (kind === 'join' || kind === 'leftJoin' || kind === 'outerJoin') {
      const found = pickOther('stream')!
      this.#append({ kind, from, with: found, name, bounds }, stream)
    } else if (kind === 'to') {
      this.#append({ kind, from, name, n: n % 3 })
    } else if (kind === 'keyBy') {
      this.#append({ kind, from, name, n }, { is: 'stream', keys: 'text' })
    } else if (kind === 'split') {
      this.#append({ kind, from, n }, stream, stream, stream)
    } else if (kind === 'filter' || kind === 'map' || kind === 'flatMap') {
      this.#append({ kind, from, n }, stream)
    } else if (window === undefined) {
      this.#append(
        { kind, from, name, n },
        { is: 'table', keys, hasFalseOldValue: kind !== 'reduce' },
      )
    } else {
      const windows: Output = { is: 'windows', keys: `window of ${keys}` }
      this.#append({ kind, from, name, n, window }, windows)
    }
  }

  /**
   * Builds a chain that ends in a handler with timers. Every source feeds the handler, because a
   * punctuator follows the time of all of them.
   */
  addTimers(drafts: readonly Unresolved[]): void {
    const stream: Output = { is: 'stream', keys: 'text' }
    for (const { kind, n } of drafts) {
      const from = this.#outputs.length - 1
      if (kind === 'filter' || kind === 'map' || kind === 'flatMap') {
        this.#append({ kind, from, n }, stream)
      } else if (kind === 'merge' && this.topics.length < SOURCES_MAX) {
        this.#source('stream')
        this.#append({ kind, from, with: from + 1 }, stream)
      }
    }
    const from = this.#outputs.length - 1
    this.#append({ kind: 'timers', from, name: 'reminders', n: drafts[0]!.n })
  }

  /** Sends every stream or table without a downstream operator to a topic. */
  end(): void {
    const isTable = (at: number) => this.#outputs[at]!.is !== 'stream'
    const unread = () => this.#outputs.flatMap((_, at) => (this.#read.has(at) ? [] : [at]))
    for (const from of unread().filter(isTable)) {
      this.#append({ kind: 'updates', from }, { is: 'stream', keys: this.#keysOf(from) })
    }
    for (const from of unread()) {
      this.#append({ kind: 'to', from, name: `out${from}`, n: 0 })
    }
  }

  /** Joins two source tables, so that each record causes a single round trip. */
  #joinTables(kind: 'joinBy' | 'leftJoinBy', { from: wanted, n }: Unresolved): void {
    while (this.#sourceTables.length < 2) this.#source('table')
    const from = this.#sourceTables[wanted % this.#sourceTables.length]!
    const other = this.#sourceTables.find((at) => at !== from)!
    const name = `${kind}${this.all.length}`
    this.#append({ kind, from, with: other, name, n }, { is: 'table', keys: `of ${name}` })
  }

  #source(kind: 'stream' | 'keyless' | 'table'): void {
    if (kind === 'table') this.#sourceTables.push(this.#outputs.length)
    const name = `in${this.topics.length}`
    this.topics.push(name)
    if (kind === 'keyless') this.keyless.add(name)
    const is = kind === 'table' ? kind : 'stream'
    this.#append({ kind, name }, { is, keys: kind === 'keyless' ? 'none' : 'text' })
  }

  #pick(wanted: number, fits: (one: Output, at: number) => boolean): number | undefined {
    const found = this.#outputs.flatMap((one, at) => (fits(one, at) ? [at] : []))
    return found[wanted % found.length]
  }

  #keysOf(at: number): string {
    return this.#outputs[at]!.keys
  }

  #append(operator: Operator, ...outputs: Output[]): void {
    this.all.push(operator)
    if ('from' in operator) this.#read.add(operator.from)
    if ('with' in operator) this.#read.add(operator.with)
    const isDelayed =
      ['final', 'leftJoin', 'outerJoin'].includes(operator.kind) ||
      ('from' in operator && this.#delayed.has(operator.from))
    if (isDelayed) for (const at of outputs.keys()) this.#delayed.add(this.#outputs.length + at)
    this.#outputs.push(...outputs)
    const left = 'from' in operator ? this.#degrees[operator.from]! : 1
    const right = 'with' in operator ? this.#degrees[operator.with]! : 0
    const degree = 'bounds' in operator ? left + right : Math.max(left, right)
    this.#degrees.push(...outputs.map(() => degree))
  }
}
