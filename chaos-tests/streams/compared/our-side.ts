/** Builds a described topology with our API, and runs it in the test driver. */
import {
  type App,
  app,
  type Codec,
  type EachOptions,
  hopping,
  type SessionStream,
  type Stream,
  session,
  sliding,
  string,
  type Table,
  type Topic,
  topic,
  type WindowedStream,
  type WindowedTable,
} from '../../../libraries/streams/app.ts'
import type { Part } from '../../../libraries/streams/graph/graph.ts'
import { CLOCK_IN_CHANGELOG } from '../../../libraries/streams/state/layout.ts'
import { type Driver, driver } from '../../../libraries/streams/testing/driver.ts'
import type { InputRecord, Operator, Outcome, Topology, Window, Written } from './topology.ts'

type AnyStream = Stream<unknown, unknown>
type AnyTable = Table<unknown, unknown>
type AnyWindows = WindowedTable<unknown, unknown, unknown>
type Made = Readonly<Record<string, AnyTable>>

/** Encodes any value as text, exactly as the Java interpreter does. */
const textCodec: Codec<unknown> = {
  name: 'words',
  encode: (value) => Buffer.from(textOf(value)),
  decode: (bytes) => bytes.toString(),
}
const bytes: Codec<string> = {
  name: 'bytes',
  encode: (text) => Buffer.from(text, 'base64'),
  decode: (found) => found.toString('base64'),
}

function textOf(value: unknown): string {
  if (value === null || value === undefined) return ''
  return typeof value === 'object' ? JSON.stringify(value) : String(value)
}

function sumOf(value: unknown): number {
  const text = textOf(value)
  let sum = 0
  for (let at = 0; at < text.length; at++) sum += text.charCodeAt(at)
  return sum
}

function rekey(value: unknown, n: number): string | null {
  if (n % 3 === 2 && sumOf(value) % 5 === 0) return null
  return `k${(sumOf(value) + n) % 4}`
}

/** Returns one of the input's keys, a key that the input does not have, or none. */
function foreignKey(value: unknown, n: number): string | null {
  return ['a', 'b', 'ä', 'missing', null][(sumOf(value) + n) % 5]!
}

function pair(left: unknown, right: unknown): unknown {
  return `${textOf(left)}/${textOf(right)}`
}

/** An order-sensitive aggregation that sometimes returns null. */
function join(sum: unknown, value: unknown, n: number): unknown {
  const joined = textOf(sum) + textOf(value)
  if (n % 4 === 0 && joined.length > 9) return null
  return joined.length > 24 ? joined.slice(-12) : joined
}

class Interpreter {
  readonly #t: Parameters<Parameters<typeof app>[1]>[0]
  readonly #made: unknown[] = []
  readonly #streams: AnyStream[] = []
  readonly tables: Record<string, AnyTable> = {}

  constructor(t: Parameters<Parameters<typeof app>[1]>[0]) {
    this.#t = t
  }

  /** Adds a failing operator. Call this last, so that it runs after all others for a record. */
  failWhen(mustFail: () => boolean): void {
    for (const stream of this.#streams) {
      stream.filter(() => {
        if (mustFail()) throw new Error('injected failure')
        return false
      })
    }
  }

  add(operator: Operator): void {
    const made = this.#make(operator)
    if (made !== undefined) this.#made.push(...made)
  }

  #make(operator: Operator): readonly unknown[] | undefined {
    if (!('from' in operator)) return [this.#source(operator)]
    const stream = this.#made[operator.from] as AnyStream
    switch (operator.kind) {
      case 'filter':
        return [stream.filter((value, key) => (sumOf(key) + sumOf(value) + operator.n) % 3 !== 0)]
      case 'map':
        return [stream.map((value) => mapped(value, operator.n))]
      case 'flatMap':
        return [
          stream.flatMap((value) => {
            const count = (sumOf(value) + operator.n) % 3
            return Array.from({ length: count }, (_, i) => textOf(value) + i)
          }),
        ]
      case 'split': {
        const { a, b, rest } = stream.split({
          a: (value) => (sumOf(value) + operator.n) % 3 === 0,
          b: (_, key) => (sumOf(key) + operator.n) % 2 === 0,
        })
        return [a, b, rest]
      }
      case 'merge':
        return [stream.merge(this.#made[operator.with] as AnyStream)]
      case 'lookup':
      case 'leftLookup': {
        const table = this.#made[operator.with] as AnyTable
        const isLeft = operator.kind === 'leftLookup'
        return [isLeft ? stream.leftLookup(table, pair) : stream.lookup(table, pair)]
      }
      case 'join':
      case 'leftJoin':
      case 'outerJoin': {
        const { beforeMs: before, afterMs: after, graceMs: grace } = operator.bounds
        const other = this.#made[operator.with] as AnyStream
        const codecs = { left: textCodec, right: textCodec }
        return [stream[operator.kind](operator.name, other, { before, after, grace }, pair, codecs)]
      }
      case 'groupBy':
      case 'joinBy':
      case 'leftJoinBy':
        this.tables[operator.name] = this.#fromTable(operator)
        return [this.tables[operator.name]]
      case 'keyBy':
        return [stream.keyBy(operator.name, (value) => rekey(value, operator.n), string, textCodec)]
      case 'to': {
        const to = topic(operator.name, { key: textCodec, value: textCodec })
        if (operator.n === 0) stream.to(to)
        else stream.to(to, (value) => rekey(value, operator.n))
        return undefined
      }
      case 'timers':
        remind(stream, operator.name, operator.n)
        return undefined
      case 'updates':
        return [(this.#made[operator.from] as AnyTable).updates()]
      case 'final':
        return [(this.#made[operator.from] as AnyWindows).final()]
      default:
        return [this.#fold(stream, operator)]
    }
  }

  #source({ kind, name }: Exclude<Operator, { readonly from: number }>): unknown {
    const from = topic(name, { key: string, value: string })
    if (kind !== 'table') {
      const read = kind === 'keyless' ? topic(name, { value: string }) : from
      const stream = this.#t.stream<unknown, string>(read as Topic<unknown, string>, {
        deadLetter: 'dead',
      })
      this.#streams.push(stream as AnyStream)
      return stream
    }
    const table = this.#t.table(`${name}-table`, from)
    this.tables[table.name] = table as AnyTable
    return table
  }

  #fromTable(
    operator: Operator & { readonly kind: 'groupBy' | 'joinBy' | 'leftJoinBy' },
  ): AnyTable {
    const { name, n } = operator
    const table = this.#made[operator.from] as AnyTable
    const keyOf = (value: unknown) => foreignKey(value, n)
    if (operator.kind !== 'groupBy') {
      const other = this.#made[operator.with] as AnyTable
      return table[operator.kind](name, other, keyOf, pair, textCodec)
    }
    const grouped = table.groupBy<unknown>(`${name}-groups`, keyOf, string as Codec<unknown>)
    const add = (sum: unknown, value: unknown) => join(sum, value, n)
    const subtract = (sum: unknown, value: unknown) => join(sum, `-${textOf(value)}`, n)
    if (n % 3 === 0) return grouped.count(name) as AnyTable
    if (n % 3 === 1) return grouped.reduce(name, add, subtract)
    return grouped.aggregate(name, { init: () => 'i', add, subtract }, textCodec)
  }

  #fold(
    stream: AnyStream,
    operator: Operator & { readonly kind: 'count' | 'reduce' | 'aggregate' },
  ): unknown {
    const { kind, name, n, window } = operator
    const sums = windowed(stream, window) as WindowedStream<unknown, unknown> &
      SessionStream<unknown, unknown>
    const add = (sum: unknown, value: unknown) => join(sum, value, n)
    const merge = (a: unknown, b: unknown) => join(a, `|${textOf(b)}`, n)
    const table =
      kind === 'count'
        ? sums.count(name)
        : kind === 'reduce'
          ? sums.reduce(name, add, textCodec)
          : sums.aggregate(name, { init: () => 'i', add, merge }, textCodec)
    this.tables[name] = table as unknown as AnyTable
    return table
  }
}

/** Sets, keeps or cancels a key's timer depending on the value, and reports every call. */
function remind(stream: AnyStream, name: string, n: number): void {
  const out = topic(name, { key: textCodec, value: textCodec })
  const options: EachOptions<string> = {
    state: string,
    onTimer: ({ key, state, timer, send }) => {
      const text = state.get() ?? ''
      send(out, key, `!${text}`)
      if (text.length % 2 === 0) return state.delete()
      state.set(`${text}.`)
      timer.in(1 + n)
    },
  }
  stream.each(name, options, (value, { key, timestampMs, state, timer, send }) => {
    const text = join(state.get(), value, 1) as string
    const choice = (sumOf(value) + n) % 4
    send(out, key, `${text}@${timer.dueMs ?? ''}`)
    state.set(text)
    if (choice === 0) timer.cancel()
    else if (choice === 1) timer.at(Math.max(0, timestampMs + n - 2))
    else if (choice === 2 || timer.dueMs === undefined) timer.in(5 * n)
  })
}

function windowed(stream: AnyStream, window: Window | undefined): unknown {
  if (window === undefined) return stream
  const grace = window.graceMs
  if (window.kind === 'session') return stream.window(session(window.gapMs, { grace }))
  if (window.kind === 'sliding') return stream.window(sliding(window.sizeMs, { grace }))
  return stream.window(hopping(window.sizeMs, { every: window.everyMs, grace }))
}

function mapped(value: unknown, n: number): unknown {
  if (n % 4 === 0 && sumOf(value) % 3 === 0) return null
  return textOf(value) + String.fromCharCode(65 + n)
}

export function build({ operators }: Topology, mustFail: () => boolean): App<Made> {
  return app('app', (t) => {
    const interpreter = new Interpreter(t)
    for (const operator of operators) interpreter.add(operator)
    interpreter.failWhen(mustFail)
    return interpreter.tables
  })
}

/**
 * Whether a record can reach one sub-topology by several paths. The two implementations break
 * timestamp ties differently in that case.
 */
export function hasCrossing(topology: Topology): boolean {
  const { parts } = build(topology, () => false)
  /**
   * Returns the sub-topologies directly upstream of `part`. One that writes to several of the
   * source topics of `part` is listed once for each topic.
   */
  const before = (part: Part): Part[] => {
    const topics = part.sources
      .map(({ source }) => source!.topic.name)
      .filter((name) => !name.endsWith('-response-topic'))
    return parts.flatMap((one) => {
      return one.nodes.flatMap(({ sink }) => (topics.includes(sink?.topic ?? '') ? [one] : []))
    })
  }
  return parts.some((part) => {
    if (part.sources.length < 2) return false
    const found = new Set<Part>([part])
    for (const one of found) {
      for (const other of before(one)) {
        if (found.has(other)) return true
        found.add(other)
      }
    }
    return false
  })
}

/** A wall-clock time far from all record timestamps. */
const START_MS = 10_000_000
/** The key of the changelog entry with a store's clock, which Kafka Streams does not have. */
const CLOCK = Buffer.from(CLOCK_IN_CHANGELOG, 'latin1').toString('base64')

export async function runOurs(topology: Topology): Promise<Outcome> {
  let mustFail = false
  const built = build(topology, () => mustFail)
  const d = driver(built, {
    partitions: 1,
    everyUpdate: true,
    startMs: START_MS,
  })
  const streams = topology.operators.flatMap((one) =>
    one.kind === 'stream' || one.kind === 'keyless' ? [one.name] : [],
  )
  let sending: Promise<void>[] = []
  for (const [at, record] of topology.records.entries()) {
    if (record.isTriedInVain === true && streams.includes(record.topic)) {
      await Promise.all(sending)
      mustFail = true
      await send(d, record)
      mustFail = false
    }
    sending.push(send(d, record))
    const isTogether = record.after === 'together with the next'
    if (isTogether && topology.records[at + 1]?.topic === record.topic) continue
    await Promise.all(sending)
    sending = []
    if (record.after !== undefined && !isTogether) await d[record.after]()
  }
  await Promise.all(sending)
  const outputs: Record<string, Written[]> = {}
  const changelogs: Record<string, Written[]> = {}
  const stores: Record<string, [string, string][]> = {}
  for (const operator of topology.operators) {
    if (operator.kind !== 'to' && operator.kind !== 'timers') continue
    outputs[operator.name] ??= written(d, operator.name)
    if (operator.kind === 'timers') stores[operator.name] = [...d.store<string>(operator.name)]
  }
  for (const { store, kind: owner } of built.parts.flatMap((part) => part.stores)) {
    if (
      owner === 'each' ||
      owner === 'timers' ||
      store!.kind === 'pending' ||
      owner === 'skipped rows'
    )
      continue
    const { kind, name, changelog, isCopy } = store!
    // Join buffers have our own format, and inner joins subscribe with another instruction.
    if (kind === 'join' || (kind === 'subscriptions' && !name.startsWith('left'))) continue
    if (!isCopy) changelogs[name] = written(d, changelog).filter(([key]) => key !== CLOCK)
    if (kind === 'subscriptions') continue
    const rows: [string, string][] = []
    for await (const { key, value } of d.stores[name]!.entries()) {
      rows.push([textOf(key), textOf(value)])
    }
    stores[name] = rows
  }
  return { outputs, changelogs, stores }
}

function send(d: Driver<Made>, { topic: name, key, value, timestampMs }: InputRecord) {
  if (key === null) return d.send(topic(name, { value: string }), null, value, { timestampMs })
  return d.send(topic(name, { key: string, value: string }), key, value, { timestampMs })
}

function written(d: Driver<Made>, name: string): Written[] {
  return d
    .readRecords(topic(name, { key: bytes, value: bytes }))
    .map(({ key, value, timestampMs }) => [key, value, timestampMs])
}
