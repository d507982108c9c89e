/**
 * The streams DSL. Key and value types are inferred from the topics through each operator, so that
 * invalid combinations do not compile.
 */

import { UserError } from '../../../base/errors.ts'
import { checkOptionNames } from '../../../base/option-names.ts'
import { type Duration, durationMs } from '../../client/options/duration.ts'
import {
  type Codec,
  type Jsonable,
  keptJson,
  keptValueOf,
  keyCodecOf,
  type NeedsCodec,
  storedCodecOf,
  storedJson,
} from '../../client/topics/codec.ts'
import { collectDigits } from '../../client/topics/decimals.ts'
import { withSortedProperties } from '../../client/topics/own-key.ts'
import { checkTopicName, type Target, type Topic } from '../../client/topics/topic.ts'
import { Dataflow, deadLetterOf, partsOf } from '../graph/dataflow.ts'
import { changelogOf } from '../graph/definition.ts'
import { type Edge, type Node, type Part, type RecordInfo, storeNode } from '../graph/graph.ts'
import { withPendingStores } from '../graph/stages.ts'
import { ValueGuard } from '../graph/value-guard.ts'
import { rowCodecOf } from '../stores/foreign-records.ts'
import { entryCodec } from '../stores/pending.ts'
import { type Store, windowedKeys } from '../stores/store.ts'
import type { Fold } from '../stores/store-cache.ts'
import {
  type AsyncChange,
  batchedSink,
  mapAsync,
  type SinkRow,
  type Write,
} from './calls/async-operators.ts'
import type { EachSpec } from './calls/each.ts'
import type { EachFunction, EachOptions } from './calls/each-types.ts'
import type { MapAsyncOptions, SinkOptions } from './calls/options.ts'
import { derivedTables } from './derived-tables.ts'
import { addEach } from './each-wiring.ts'
import { streamJoins, tableOperators, type Wiring } from './joins/join-wiring.ts'
import { GLOBAL, isGlobal, type Lookup, lookup } from './joins/lookup.ts'
import {
  filter,
  flatMap,
  map,
  merge,
  type RecordFunction,
  sink,
  source,
  split,
} from './operators.ts'
import {
  EACH_OPTIONS,
  MAP_ASYNC_OPTIONS,
  SINK_OPTIONS,
  STREAM_OPTIONS,
  TABLE_OPTIONS,
} from './option-names.ts'
import {
  checkSameOptions,
  type LookupByOptions,
  type LookupOptions,
  type StreamOptions,
  sourceOf,
  type TableOptions,
} from './source-options.ts'
import { type Distinct, distinct, withDeadlines } from './tables/deadlines.ts'
import { aggregate, COUNT, tableOf } from './tables/table.ts'
import { byWindow, listCodec, ofWindow, rowCodec, type Score, topFold } from './tables/top.ts'
import { EVERY_UPDATE, keepEveryUpdate } from './updates.ts'
import { aggregateSessions, type SessionFold } from './windows/session-windows.ts'
import { aggregateSlidingWindows } from './windows/sliding-windows.ts'
import { aggregateTimeWindows } from './windows/time-windows.ts'
import {
  type Windows as AnyWindows,
  closesAtMs,
  firstStartMs,
  type JoinWindow,
  type Late,
  type SessionWindows,
  type SlidingWindows,
  spanOf,
  type TimeWindows,
  tumbling,
  type Windowed,
} from './windows/windows.ts'

/** An aggregation: a Kafka Streams Initializer together with its Aggregator. */
export interface Sum<K, V, A> {
  /** Returns the initial aggregate, before the first record of a key. */
  init(): A
  /** Returns the new aggregate. It must not mutate its arguments. */
  add(sum: A, value: V, key: K): A
}

/** An aggregation over session windows, which must also be able to merge two sessions. */
export interface SessionSum<K, V, A> extends Sum<K, V, A> {
  /** Combines the aggregates of two sessions that a record has merged. */
  merge(a: A, b: A, key: K): A
}

/** Makes keyed operators a compile error on a stream that is read without keys. */
type Keyed<K, T> = [K] extends [null] ? never : T

/** A stream of records, like a KStream. */
export interface Stream<K, V> {
  /** Keeps only the records for which `keep` returns true. */
  filter<W extends V>(keep: (value: V, key: K, record: RecordInfo) => value is W): Stream<K, W>
  filter(keep: (value: V, key: K, record: RecordInfo) => boolean): Stream<K, V>
  /** Transforms each value and keeps its key, like `mapValues` in Kafka Streams. */
  map<W>(change: (value: V, key: K, record: RecordInfo) => W): Stream<K, W>
  /** Transforms each value into zero or more values with the same key, like `flatMapValues`. */
  flatMap<W>(change: (value: V, key: K, record: RecordInfo) => Iterable<W>): Stream<K, W>
  /** Routes each record to the first branch whose predicate matches, or else to `rest`. */
  split<const B extends Branches<K, V>>(
    branches: B,
  ): { readonly [P in keyof B | 'rest']: Stream<K, V> }
  /** Combines two streams, which must be co-partitioned. */
  merge(other: Stream<K, V>): Stream<K, V>
  /**
   * Changes the key of each record and repartitions the stream by the new key. `name` is used in
   * the name of the repartition topic.
   */
  keyBy<K2>(
    name: string,
    keyOf: (value: V, key: K, record: RecordInfo) => K2 | null | undefined,
    key: Codec<K2>,
    ...value: NeedsCodec<V>
  ): Stream<K2, V>
  /** Writes to a topic, with the key from `keyOf` if given. A null value is a tombstone. */
  to(topic: Target<K, Exclude<V, null>> | Target<null, Exclude<V, null>>): void
  to<K2>(
    topic: Target<K2, Exclude<V, null>>,
    keyOf: (value: V, key: K, record: RecordInfo) => K2,
  ): void
  /**
   * Transforms each value with an asynchronous function. Calls run concurrently, and their results
   * keep the order of their records.
   */
  mapAsync<W>(
    name: string,
    change: (value: V, key: K, signal: AbortSignal) => W | PromiseLike<W>,
    options?: MapAsyncOptions,
  ): Stream<K, W>
  /** Passes batches of records to a function. A record is committed only after it is written. */
  sink(
    name: string,
    write: (rows: SinkRow<K, V>[], signal: AbortSignal) => unknown,
    options?: SinkOptions,
  ): void
  /** Calls a handler for each record, like `t.each`. */
  each<S = never, O = never>(
    name: string,
    options: EachOptions<S, K, O>,
    run: EachFunction<K, Exclude<V, null>, S, NoInfer<O>>,
  ): HandlerStream<K, S, O>
  /** An inner stream-table join on the record's key. Records with no matching row are dropped. */
  readonly lookup: StreamLookup<K, V, never>
  /** A left stream-table join on the record's key. `row` is undefined if there is no match. */
  readonly leftLookup: StreamLookup<K, V, undefined>
  /**
   * An inner stream-stream join: each pair of records with the same key whose timestamps fit the
   * window has a result. `name` identifies the buffers of both sides.
   */
  readonly join: StreamJoin<K, V, never, never>
  /** Like `join`, but this stream's unmatched records have a result when their window closes. */
  readonly leftJoin: StreamJoin<K, V, never, undefined>
  /** Like `leftJoin`, for the unmatched records of both streams. */
  readonly outerJoin: StreamJoin<K, V, undefined, undefined>
  /** Counts the records of each key. `name` identifies the state store. */
  count(this: Keyed<K, Stream<K, V>>, name: string): Table<K, number>
  /** Combines the values of each key, starting with its first value. */
  reduce(
    this: Keyed<K, Stream<K, V>>,
    name: string,
    add: (sum: V, value: V, key: K) => V,
    ...codec: NeedsCodec<V>
  ): Table<K, V>
  /** Aggregates by key. `name` identifies the state store and must not change between versions. */
  aggregate<A>(
    this: Keyed<K, Stream<K, V>>,
    name: string,
    sum: Sum<K, V, A>,
    ...codec: NeedsCodec<A>
  ): Table<K, A>
  /** Keeps the `count` values of each key that have the highest scores, in descending order. */
  top(
    this: Keyed<K, Stream<K, V>>,
    name: string,
    count: number,
    score: (value: V, key: K) => number | bigint,
    ...codec: NeedsCodec<V>
  ): Table<K, V[]>
  /** Counts the different results of `by` for each key. They are compared as JSON. */
  countDistinct(
    this: Keyed<K, Stream<K, V>>,
    name: string,
    by: (value: V, key: K) => unknown,
  ): Table<K, number>
  /** Keeps only the first record of each key, or of each key and result of `by`. */
  distinct(
    this: Keyed<K, Stream<K, V>>,
    name: string,
    options?: DistinctOptions<K, V>,
  ): Stream<K, V>
  /** Groups the records of each key into windows, for aggregation. */
  window(this: Keyed<K, Stream<K, V>>, windows: TimeWindows | SlidingWindows): WindowedStream<K, V>
  window(this: Keyed<K, Stream<K, V>>, windows: SessionWindows): SessionStream<K, V>
}

export interface DistinctOptions<K, V> {
  /** Returns what makes two records of a key equal, which is compared as JSON. */
  readonly by?: ((value: V, key: K, record: RecordInfo) => unknown) | undefined
  /** How long after its timestamp a record hides equal ones. Default: forever. */
  readonly within?: Duration | undefined
}

type Branches<K, V> = { readonly [name: string]: (value: V, key: K, record: RecordInfo) => boolean }

/** `NoRow` is `undefined` if a record without a row has a result. */
interface StreamLookup<K, V, NoRow> {
  <W, R>(
    this: Keyed<K, Stream<K, V>>,
    table: Table<K, W> | GlobalTable<K, W>,
    join: (value: V, row: W | NoRow, key: K) => R,
  ): Stream<K, R>
  <K2, W, R>(
    table: GlobalTable<K2, W>,
    options: LookupByOptions<K, V, NoInfer<K2>>,
    join: (value: V, row: W | NoRow, key: K) => R,
  ): Stream<K, R>
  <W, R>(
    this: Keyed<K, Stream<K, V>>,
    table: Table<K, W> | GlobalTable<K, W>,
    options: LookupOptions,
    join: (value: V, row: W | NoRow, key: K) => R,
  ): Stream<K, R>
}

/** `NoLeft` and `NoRight` are `undefined` if that side can be missing from a result. */
type StreamJoin<K, V, NoLeft, NoRight> = <W, R>(
  this: Keyed<K, Stream<K, V>>,
  name: string,
  other: Stream<K, W>,
  window: JoinWindow,
  join: (left: V | NoLeft, right: W | NoRight, key: K) => R,
  ...codecs: NeedsJoinCodecs<V, W>
) => JoinedStream<K, V, W, R>

/** Requires the codecs of a join's buffers if JSON does not preserve the values. */
type NeedsJoinCodecs<V, W> = [V | W] extends [Jsonable<V | W>]
  ? [codecs?: { readonly left?: Codec<V> | undefined; readonly right?: Codec<W> | undefined }]
  : [codecs: { readonly left: Codec<V>; readonly right: Codec<W> }]

/** The values that a handler emits. */
export interface HandlerStream<K, S, O> extends Stream<K, O> {
  /** The handler's state. Return it from the `build` function to query it. */
  readonly state: [S] extends [never] ? undefined : HandlerState<K, S>
}

export interface HandlerState<K, S> {
  readonly name: string
  readonly isState: true
  /** Exists only for type inference and is undefined at run time. */
  readonly row?: (key: K) => S
}

/** The results of a stream-stream join. */
export interface JoinedStream<K, V, W, R> extends Stream<K, R> {
  /** The results for which both sides have a record. */
  matched(): Stream<K, R>
  /** Emits each record of one side that has found no match, once, when its window closes. */
  unmatched(side: 'left'): Stream<K, V>
  unmatched(side: 'right'): Stream<K, W>
}

/** An aggregation of a table's rows, which must also be able to remove a row's old value. */
export interface GroupSum<K, V, A> extends Sum<K, V, A> {
  subtract(sum: A, value: V, key: K): A
}

/** The rows of a table, grouped by another key. */
export interface GroupedTable<K, V> {
  count(name: string): Table<K, number>
  reduce(
    name: string,
    add: (sum: V, value: V, key: K) => V,
    subtract: (sum: V, value: V, key: K) => V,
  ): Table<K, V>
  aggregate<A>(name: string, sum: GroupSum<K, V, A>, ...codec: NeedsCodec<A>): Table<K, A>
}

/** A stream grouped into tumbling, hopping or sliding windows, for aggregation. */
export interface WindowedStream<K, V> {
  count(name: string): WindowedTable<K, V, number>
  reduce(
    name: string,
    add: (sum: V, value: V, key: K) => V,
    ...codec: NeedsCodec<V>
  ): WindowedTable<K, V, V>
  aggregate<A>(name: string, sum: Sum<K, V, A>, ...codec: NeedsCodec<A>): WindowedTable<K, V, A>
  /** Keeps the `count` values of each key and window that have the highest scores. */
  top(
    name: string,
    count: number,
    score: (value: V, key: K) => number | bigint,
    ...codec: NeedsCodec<V>
  ): WindowedTable<K, V, V[]>
  /** Counts the different results of `by`. The windows must be tumbling or calendar windows. */
  countDistinct(name: string, by: (value: V, key: K) => unknown): WindowedTable<K, V, number>
}

/** A stream grouped into session windows. Aggregates are per key and session. */
export interface SessionStream<K, V> {
  count(name: string): SessionTable<K, V, number>
  reduce(
    name: string,
    add: (sum: V, value: V, key: K) => V,
    ...codec: NeedsCodec<V>
  ): SessionTable<K, V, V>
  aggregate<A>(
    name: string,
    sum: SessionSum<K, V, A>,
    ...codec: NeedsCodec<A>
  ): SessionTable<K, V, A>
  /** Keeps the `count` values of each session that have the highest scores. */
  top(
    name: string,
    count: number,
    score: (value: V, key: K) => number | bigint,
    ...codec: NeedsCodec<V>
  ): SessionTable<K, V, V[]>
}

export interface UpdatesOptions {
  /**
   * 'record' emits every update, and 'commit' only the last one of each row before a commit, unless
   * an operator with state follows. The default is 'commit' if the updates are only mapped and
   * written with their own keys, and otherwise 'record'.
   */
  readonly every?: 'commit' | 'record' | undefined
}

/** A table that holds the latest value for each key, like a KTable. */
export interface Table<K, V> {
  readonly name: string
  /** The stream of updates. Those written with their own keys are combined at each commit. */
  updates(options?: UpdatesOptions): Stream<K, V | null>
  /**
   * Groups the rows by another key, for aggregation. A row with a null or undefined key is in no
   * group. `name` is used in the name of the repartition topic.
   */
  groupBy<K2>(
    name: string,
    keyOf: (value: V, key: K) => K2 | null | undefined,
    key: Codec<K2>,
  ): GroupedTable<K2, V>
  /** A table of the rows for which `keep` returns true. `name` identifies its state store. */
  filter(name: string, keep: (value: V, key: K) => boolean): Table<K, V>
  /** A table of the results of a function. A null or undefined result is no row. */
  map<W>(
    name: string,
    change: (value: V, key: K) => W | null | undefined,
    ...codec: NeedsCodec<W>
  ): Table<K, W>
  /** A table from which a row is deleted when it has not changed for `ttl`, in event time. */
  expire(name: string, ttl: Duration): Table<K, V>
  /** A table with a row for each key that both tables have. They must be co-partitioned. */
  readonly join: TableJoin<K, V, never, never>
  /** Like `join`, with a row for each key of this table. */
  readonly leftJoin: TableJoin<K, V, never, undefined>
  /** Like `join`, with a row for each key of either table. */
  readonly outerJoin: TableJoin<K, V, undefined, undefined>
  /** An inner foreign-key join. The result has this table's keys, and follows both tables. */
  joinBy<K2, W, R>(
    name: string,
    other: Table<K2, W>,
    keyOf: (value: V, key: K) => NoInfer<K2> | null | undefined,
    join: (value: V, row: W, key: K) => R,
    ...codec: NeedsCodec<R>
  ): Table<K, R>
  /** A left foreign-key join. `row` is undefined if `other` has no row for the foreign key. */
  leftJoinBy<K2, W, R>(
    name: string,
    other: Table<K2, W>,
    keyOf: (value: V, key: K) => NoInfer<K2> | null | undefined,
    join: (value: V, row: W | undefined, key: K) => R,
    ...codec: NeedsCodec<R>
  ): Table<K, R>
  /** Exists only for type inference and is undefined at run time. */
  readonly row?: (key: K) => V
}

type TableJoin<K, V, NoLeft, NoRight> = <W, R>(
  name: string,
  other: Table<K, W>,
  join: (left: V | NoLeft, right: W | NoRight, key: K) => R,
  ...codec: NeedsCodec<R>
) => Table<K, R>

interface Windows<K, V, A, U> {
  readonly name: string
  /** The stream of intermediate results, which are combined like the updates of a table. */
  updates(options?: UpdatesOptions): Stream<Windowed<K>, U>
  /** Emits each result once, when its window closes. */
  final(): Stream<Windowed<K>, A>
  /** The stream of late records, which arrived after their window had closed. */
  late(): Stream<K, Late<V>>
  /** Exists only for type inference and is undefined at run time. */
  readonly row?: (key: K) => A
}

/** The result of aggregating over tumbling, hopping or sliding windows. */
export interface WindowedTable<K, V, A> extends Windows<K, V, A, A> {
  /**
   * Emits the `count` keys with the highest scores once for each window, when it closes. The
   * timestamp of a result is the start of its window.
   */
  top(
    name: string,
    count: number,
    score: (value: A, key: K) => number | bigint,
  ): Stream<Omit<Windowed<K>, 'key'>, { readonly key: K; readonly value: A }[]>
  /** Exists only for type inference and is undefined at run time. */
  readonly kind?: 'time'
}

/** In `updates()`, a null value marks a session that has been merged into a longer one. */
export interface SessionTable<K, V, A> extends Windows<K, V, A, A | null> {
  /** Exists only for type inference and is undefined at run time. */
  readonly kind?: 'session'
}

/** A table of which every process has a whole copy, like a GlobalKTable. */
export interface GlobalTable<K, V> {
  readonly name: string
  readonly isGlobal: true
  /** Exists only for type inference and is undefined at run time. */
  readonly row?: (key: K) => V
}

const AGGREGATE_WINDOWS = {
  time: aggregateTimeWindows,
  sliding: aggregateSlidingWindows,
  session: aggregateSessions,
}
const FOR_EVER = { sizeMs: 0, lagMs: 0, reachMs: 0, retentionMs: undefined }

type AnyStream = Stream<unknown, unknown>
type AnyCodec = Codec<unknown>
type AnyTopic = Topic<unknown, unknown>

/** Builds the topology from the operators that a program declares. */
export class Flow implements Wiring {
  readonly app: string
  readonly nodes: Node[] = []
  readonly globals: Store[] = []
  readonly guards = new Map<string, ValueGuard>()
  readonly #names = new Set<string>()
  #streamCount = 0
  readonly #streams = new Map<string, { topic: Topic<unknown, unknown>; stream: AnyStream }>()

  constructor(app: string) {
    this.app = app
  }

  stream<K, V>(topic: Topic<K, V>, options: StreamOptions): Stream<K, V> {
    checkOptionNames(`stream() of ${topic.name}`, options, STREAM_OPTIONS)
    const known = this.#streams.get(topic.name)
    if (known !== undefined && known.topic !== topic) throw readTwice(this.app, topic.name)
    if (known !== undefined) {
      checkSameOptions(edgeOf(known.stream).node.source!, options)
      return known.stream as Stream<K, V>
    }
    const from = this.add(source(sourceOf(topic as Topic<unknown, unknown>, false, options)))
    const value = keptValueOf(topic as AnyTopic)
    const stream = this.#streamOf(from, topic.key as AnyCodec | undefined, value)
    this.#streams.set(topic.name, { topic: topic as Topic<unknown, unknown>, stream })
    return stream as Stream<K, V>
  }

  table<K, V>(name: string, topic: Topic<K, V>, options: TableOptions): Table<K, V> {
    checkOptionNames(name, options, TABLE_OPTIONS)
    const { key } = topic as AnyTopic
    const value = rowCodecOf(keptValueOf(topic as AnyTopic))
    if (key === undefined)
      throw new UserError(`cannot read ${topic.name} as a table: it has no key codec`)
    if (options.global === true) return this.#global(name, topic as AnyTopic, options) as never
    if ('startAt' in options && options.startAt !== undefined)
      throw new UserError(`table ${name} needs all its rows, so it has no startAt`)
    if (this.#streams.has(topic.name)) throw readTwice(this.app, topic.name)
    const node = this.add(
      tableOf(sourceOf(topic as Topic<unknown, unknown>, false, options), {
        ...this.store(name, key, value),
        changelog: topic.name,
        isCopy: true,
      }),
    )
    const table = this.tableOf(node)
    this.#streams.set(topic.name, { topic: {} as Topic<unknown, unknown>, stream: table as never })
    return table as Table<K, V>
  }

  /** Returns the sub-topologies, once the program has declared all its operators. */
  finish(): Part[] {
    keepEveryUpdate(new Dataflow(partsOf(this.nodes)))
    return withPendingStores(partsOf(this.nodes), (name, { edge, table }) => {
      const codec = entryCodec(edge?.key, edge?.value ?? table?.store?.value)
      const store = this.store(name, table?.store?.key ?? storedJson, codec)
      return { ...store, kind: 'pending', isPlaced: false }
    })
  }

  #global(name: string, topic: AnyTopic, options: TableOptions): GlobalTable<unknown, unknown> {
    const other = Object.keys(options).find((option) => option !== 'global')
    if (other !== undefined) throw new UserError(`${other} does not apply to global table ${name}`)
    const own = this.store(name, withSortedProperties(topic.key!), topic.value)
    const store = { ...own, changelog: topic.name, isCopy: true, isPlaced: false, isGlobal: true }
    this.globals.push(store)
    return queryable(storeNode(GLOBAL, store), { isGlobal: true } as const)
  }

  edgeOf(made: object): Edge {
    const edge = edgeOf(made)
    if (!isGlobal(edge.node)) return edge
    throw new UserError(`${edge.node.name} is a global table, which only lookups can use`)
  }

  stateOf(node: Node): object {
    return queryable(node, { isState: true })
  }

  hasDeadLetter(node: Node): boolean {
    return deadLetterOf(new Dataflow(partsOf(this.nodes)), node) !== undefined
  }

  add<T extends Node>(node: T): T {
    this.nodes.push(node)
    return node
  }

  #addSum(node: Node, fold: Fold): Node {
    return this.add(Object.assign(node, { ignoresValues: fold === COUNT }))
  }

  repartition(from: Edge, topic: Topic<unknown, unknown>, keyOf?: Change): Node {
    this.add(sink(from, topic, true, keyOf))
    return this.add(source(sourceOf(topic, true, {})))
  }

  /** `value` is undefined for values computed by a user function, which are written as JSON. */
  #streamOf(node: Node, key: AnyCodec | undefined, value?: AnyCodec, port = 'results'): AnyStream {
    return this.streamFrom({ node, port, key, value })
  }

  #updatesOf(node: Node, key: AnyCodec, value: AnyCodec, options: UpdatesOptions = {}): AnyStream {
    const isPerCommit = options.every === 'commit'
    const port = portOf(options)
    return this.streamFrom({ node, port, key, value, isUpdates: true, isPerCommit })
  }

  streamFrom(output: Edge): AnyStream {
    const value = output.value && storedCodecOf(output.value)
    const from: Edge = { ...output, value, serial: this.#streamCount++ }
    const { key } = from
    const next = (made: Node) => this.#streamOf(this.add(made), key)
    const same = (made: Node) => this.#streamOf(this.add(made), key, value)
    const joinWith =
      (isLeft: boolean) =>
      (table: object, ...rest: [Join] | [object, Join]) => {
        if (rest.length > 1) checkOptionNames('lookup()', rest[0], { by: true, wait: true })
        const options: Lookup = {
          ...(rest.length > 1 && rest[0]),
          isLeft,
          join: rest.at(-1) as Join,
        }
        return next(lookup(from, nodeOf(table), options))
      }
    const stream = {
      filter: (keep: Test) => same(filter(from, keep)),
      map: (change: Change) => next(map(from, change)),
      flatMap: (change: RecordFunction<Iterable<unknown>>) => next(flatMap(from, change)),
      ...this.#callers(from, key),
      split: (branches: Record<string, Test>) => {
        const made = this.add(split(from, Object.entries(branches)))
        return Object.fromEntries(
          [...Object.keys(branches), 'rest'].map((name) => {
            return [name, this.#streamOf(made, key, value, name)]
          }),
        )
      },
      // Merging a stream with itself does not duplicate records, as in Kafka Streams.
      merge: (other: AnyStream) => same(merge([...new Set([from, edgeOf(other)])])),
      keyBy: (name: string, keyOf: Change, keys: AnyCodec, given = value ?? storedJson) => {
        const newKey = keyCodecOf(keys)
        const codec = storedCodecOf(given)
        const topic = { name: `${this.app}-${name}-repartition`, key: newKey, value: codec }
        this.claim(name)
        return this.#streamOf(this.repartition(from, topic, keyOf), newKey, codec)
      },
      to: (topic: Topic<unknown, unknown>, keyOf?: Change) => {
        this.add(sink(from, topic, false, keyOf))
      },
      lookup: joinWith(false),
      leftLookup: joinWith(true),
      ...streamJoins(this, from),
      ...this.#byKey(from),
    }
    edges.set(stream, from)
    return stream as unknown as AnyStream
  }

  /** Builds the operators that keep state for each key. */
  #byKey(from: Edge) {
    const sumsOf = (input: Edge, detail: Detail = {}) => {
      return this.#sums((name, fold, codec, meaning) => {
        const own = this.store(name, keyOf(from, name), codec)
        const store = { ...own, ...meaning, ...detail }
        return this.tableOf(this.#addSum(aggregate(input, store, fold), fold))
      }, from.value)
    }
    return {
      ...sumsOf(from),
      countDistinct: (name: string, by: Change) => {
        const first = this.#distinct(from, `${name}-seen`, { by, untilMs: undefined })
        return sumsOf(first, { detail: 'of distinct counts' }).count(name)
      },
      distinct: (name: string, options: DistinctOptions<unknown, unknown> = {}) => {
        checkOptionNames(name, options, { by: true, within: true })
        const { by, within } = options
        const withinMs = within === undefined ? undefined : Math.ceil(durationMs(within))
        const untilMs = withinMs === undefined ? undefined : (ms: number) => ms + withinMs
        return this.streamFrom(this.#distinct(from, name, { by, untilMs }))
      },
      window: (windows: AnyWindows) => ({
        ...this.#windowed(from, windows),
        countDistinct: (name: string, by: Change) => {
          if (windows.kind !== 'time' || windows.advanceMs !== windows.sizeMs) {
            throw new UserError(`countDistinct of ${name} needs tumbling or calendar windows`)
          }
          const span = spanOf(windows)
          const untilMs = (ms: number) => closesAtMs(span, firstStartMs(windows, ms))
          const first = this.#distinct(from, `${name}-seen`, {
            by,
            untilMs,
            graceMs: windows.graceMs,
          })
          // The values that have been seen are stored under the time at which their window closes.
          const detail = `of distinct counts with a grace of ${windows.graceMs} ms`
          return this.#windowed(first, windows, { detail }).count(name)
        },
      }),
    }
  }

  #distinct(from: Edge, name: string, options: Distinct): Edge {
    const own = {
      ...this.store(name, keyOf(from, name), storedJson),
      isPlaced: false,
      hasKeyPrefix: true,
      form: `the keys of distinct${options.by === undefined ? '' : ' with the results of by'}`,
    }
    const store = options.untilMs === undefined ? own : withDeadlines(own, options.untilMs)
    const node = this.add(distinct(from, store, options))
    return { node, port: 'results', key: from.key, value: from.value }
  }

  #windowed(from: Edge, windows: AnyWindows, detail: Detail = {}) {
    return this.#sums((name, fold, codec, meaning): object => {
      const own = this.store(name, keyOf(from, name), codec)
      const store = { ...own, ...spanOf(windows), ...meaning, ...detail }
      const made = AGGREGATE_WINDOWS[windows.kind](from, store, fold)
      return this.#windowsOf(this.#addSum(made, fold))
    }, from.value)
  }

  /** Builds the operators that call a function asynchronously. */
  #callers(from: Edge, key: AnyCodec | undefined) {
    return {
      mapAsync: (name: string, change: AsyncChange, options: MapAsyncOptions = {}) => {
        checkOptionNames(name, options, MAP_ASYNC_OPTIONS)
        this.claim(name)
        return this.#streamOf(this.add(mapAsync(from, name, change, options)), key)
      },
      sink: (name: string, write: Write, options: SinkOptions = {}) => {
        checkOptionNames(name, options, SINK_OPTIONS)
        this.claim(name)
        this.add(batchedSink(from, name, write, options))
      },
      each: (
        name: string,
        options: EachOptions<unknown, unknown, unknown>,
        run: EachSpec['run'],
      ) => {
        checkOptionNames(name, options, EACH_OPTIONS)
        const inputs = { edges: [from], key, isUndecoded: false, keyless: 'its input topic' }
        return addEach(this, name, inputs, options, run)
      },
    }
  }

  guarded<F extends Fold & Partial<SessionFold>>(name: string, fold: F, codec: AnyCodec): F {
    const guard = new ValueGuard(storedCodecOf(codec))
    this.guards.set(name, guard)
    const add: Join = (sum, value, key) =>
      guard.check(collectDigits(fold.add(sum, value, key), sum, value), key)
    const merge: Join = (a, b, key) => collectDigits(fold.merge!(a, b, key), a, b)
    return Object.create(fold, { add: { value: add }, merge: { value: fold.merge && merge } }) as F
  }

  /** Builds `count`, `reduce` and `aggregate`, which differ in their initial value. */
  #sums<T>(
    make: (name: string, fold: SessionFold, codec: AnyCodec, meaning?: Detail) => T,
    value?: AnyCodec,
  ) {
    // A sum is computed, so it never has the bytes of a topic.
    const sumCodec = value === undefined || value === keptJson ? storedJson : value
    return {
      count: (name: string) => make(name, COUNT, storedJson, { detail: 'of counts' }),
      reduce: (name: string, add: Join, codec = sumCodec) => {
        const join: Join = (a, b, key) => (a === undefined ? b : add(a, b, key))
        const fold = { init: () => undefined, add: join, merge: join }
        return make(name, this.guarded(name, fold, codec), codec)
      },
      aggregate: (name: string, sum: SessionFold, codec = storedJson) => {
        return make(name, this.guarded(name, sum, codec), codec)
      },
      top: (name: string, count: number, score: Score, item = value ?? storedJson) => {
        const codec = listCodec(storedCodecOf(item))
        const fold = this.guarded(name, topFold(name, count, score), codec)
        return make(name, fold, codec, { detail: `of the top ${count}` })
      },
    }
  }

  tableOf(node: Node): Table<unknown, unknown> {
    const { key, value } = node.store!
    return queryable(node, {
      ...tableOperators(this, node),
      ...derivedTables(this, node),
      updates: (options?: UpdatesOptions) => this.#updatesOf(node, key, value, options),
    }) as unknown as Table<unknown, unknown>
  }

  #windowsOf(node: Node) {
    const { key, value } = node.store!
    const windowed = windowedKeys(key)
    return queryable(node, {
      updates: (options?: UpdatesOptions) => this.#updatesOf(node, windowed, value, options),
      final: () => this.#streamOf(node, windowed, value, 'final'),
      late: () => this.#streamOf(node, key, undefined, 'late'),
      top: (name: string, count: number, score: Score) => {
        const rows = this.add(byWindow({ node, port: 'final' }))
        const topic = {
          name: `${this.app}-${name}-repartition`,
          key: storedJson,
          value: rowCodec(key, value),
        }
        const gathered = this.repartition({ node: rows, port: 'results' }, topic)
        const instants = tumbling(1, { grace: 0, retention: 1 })
        const ofWindows = this.#windowed({ ...topic, node: gathered, port: 'results' }, instants)
        const best = ofWindows.top(name, count, (row) =>
          score((row as Row).value, (row as Row).key),
        )
        const results = this.add(ofWindow({ node: nodeOf(best), port: 'final' }))
        return this.#streamOf(results, storedJson, listCodec(topic.value))
      },
    })
  }

  store(name: string, key: AnyCodec, codec: AnyCodec): Store {
    this.claim(name)
    const changelog = changelogOf(this.app, name)
    const isPlaced = !('inner' in key)
    const value = storedCodecOf(codec)
    return { kind: 'table', name, key, value, changelog, isPlaced, isCopy: false, ...FOR_EVER }
  }

  claim(name: string): void {
    checkTopicName(name)
    if (this.#names.has(name)) throw new UserError(`${this.app} has two operators named '${name}'`)
    this.#names.add(name)
  }
}

type Row = { readonly key: unknown; readonly value: unknown }
type Detail = Pick<Store, 'detail'>
type Test = RecordFunction<boolean>
type Change = RecordFunction<unknown>
type Join = (a: unknown, b: unknown, key: unknown) => unknown

/** Maps streams and tables to their place in the topology without exposing it to user code. */
const edges = new WeakMap<object, Edge>()
const kept = new WeakSet<object>()

/** Creates the object by which a program refers to the store of a node. */
function queryable<T extends object>(node: Node, members: T): T & { readonly name: string } {
  const table = { name: node.store!.name, ...members }
  edges.set(table, { node, port: 'results' })
  kept.add(table)
  return table
}

function edgeOf(made: object): Edge {
  const edge = edges.get(made)
  if (edge !== undefined) return edge
  throw new UserError('expected a stream or table created by the builder of this application')
}

/** Returns the topology node of a table, for interactive queries. */
export function nodeOf(table: object): Node {
  return edgeOf(table).node
}

/** Whether a value is a queryable table, windowed or not. */
export function isTable(made: unknown): made is { readonly name: string } {
  return typeof made === 'object' && made !== null && kept.has(made)
}

function keyOf({ key }: Edge, name: string): AnyCodec {
  if (key !== undefined) return key
  throw new UserError(`${name} aggregates by key, but its input topic has no key codec`)
}

function portOf(options: UpdatesOptions): string {
  checkOptionNames('updates()', options, { every: true })
  const { every = 'commit' } = options
  if (every === 'record') return EVERY_UPDATE
  if (every === 'commit') return 'results'
  throw new UserError(`every must be 'commit' or 'record', not '${every}'`)
}

function readTwice(app: string, topic: string): UserError {
  return new UserError(`${app} reads ${topic} twice; read it once and reuse the stream or table`)
}
