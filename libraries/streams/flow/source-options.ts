/** The options with which a topic is read. */
import { UserError } from '../../../base/errors.ts'
import { type Duration, durationMs } from '../../client/options/duration.ts'
import { oneOf } from '../../client/options/values.ts'
import { PARTITIONERS } from '../../client/partitioner.ts'
import type { Topic } from '../../client/topics/topic.ts'
import type { Node, RecordInfo, Source } from '../graph/graph.ts'
import { deadLetterOf } from './calls/options.ts'

export interface TimeOptions<K = unknown, V = unknown> {
  /** Returns a record's event time in milliseconds since 1970. Default: its timestamp. */
  readonly time?: ((value: V, key: K, record: RecordInfo) => number) | undefined
  /**
   * A record whose time is further ahead of this machine's clock fails. With a `deadLetter`, so
   * does an outlier that is this far ahead of its own timestamp. Default: 1 hour, or no limit for a
   * handler on whose time no window or timer depends.
   */
  readonly maxAhead?: Duration | undefined
  /**
   * After this long without a record, a partition's time follows the wall clock, lagging by this
   * duration, so that the last windows close. By default, they stay open until more records arrive.
   */
  readonly idle?: Duration | undefined
  /**
   * Without `idle`, how long a partition without new records holds back the time of the others.
   * Default: 130 s, which outlasts the retries of a producer with the default `deliveryTimeout`.
   */
  readonly quiet?: Duration | undefined
  /**
   * Makes the records of other partitions wait for a partition without new records, as windows and
   * timers do. Set it if some producers lag behind the others, as when they replay history.
   * False also declares that the order of a topic which the application writes does not matter.
   */
  readonly strict?: boolean | undefined
  /**
   * Where to begin when the application reads the topic for the first time: at its first record, at
   * its end, or at the first record that was written at or after a time. Default: 'earliest'.
   * A partition that is added later is read from its beginning.
   */
  readonly startAt?: 'earliest' | 'latest' | Date | number | undefined
  /**
   * The partitioner of this topic and of those that are co-partitioned with it. A record whose key
   * is in another partition fails, unless this is 'any'. By default, it is inferred once.
   */
  readonly partitioner?: 'java' | 'librdkafka' | 'kafkajs-legacy' | 'any' | undefined
}

export interface StreamOptions<K = unknown, V = unknown> extends TimeOptions<K, V> {
  /**
   * The dead-letter topic for records that cannot be decoded or processed, here or in any operator
   * downstream. Without one, such a record stops the application.
   */
  readonly deadLetter?: string | undefined
}

export interface TableOptions<K = unknown, V = unknown>
  extends Omit<StreamOptions<K, V>, 'startAt'> {
  /** Gives every process a copy of all partitions, in memory, so that any key can be looked up. */
  readonly global?: boolean | undefined
  /**
   * Whether a key's oldest row also applies to earlier times, as that of an export does. You must
   * set it if, at the first start, a record looks up a key whose rows are all newer than itself.
   */
  readonly backdate?: boolean | undefined
}

export interface LookupOptions {
  /**
   * How long a record without a row waits for one. Later records of its partition wait too.
   * Default: 1 second for a table of a topic and its `filter` or `map`, unless it is global.
   */
  readonly wait?: Duration | undefined
}

export interface LookupByOptions<K, V, K2> extends LookupOptions {
  /** Returns the key of the row, instead of the record's key. The table must be global. */
  readonly by: (value: V, key: K) => K2 | null | undefined
}

export const MAX_AHEAD_MS = 3_600_000
/** How long a partition without traffic holds time back. A producer retries for 2 minutes. */
export const QUIET_MS = 130_000

const timestampOf: Source['time'] = (_value, _key, { timestampMs }) => timestampMs

export function sourceOf(
  topic: Topic<unknown, unknown>,
  isOwn: boolean,
  options: StreamOptions & TableOptions,
): Source {
  const { time, maxAhead, idle, quiet, strict, partitioner, backdate } = options
  if (partitioner !== undefined)
    oneOf('partitioner', partitioner, [...Object.keys(PARTITIONERS), 'any'])
  if (idle !== undefined && quiet !== undefined) {
    throw new UserError(`${topic.name} is read with both idle and quiet; set only one of them`)
  }
  const msOf = (duration?: Duration) => (duration === undefined ? undefined : durationMs(duration))
  return {
    topic,
    isOwn,
    dead: deadLetterOf(options),
    // A table with `time` is read ahead, so its rows can take effect at any time.
    time: time ?? (backdate === true ? timestampOf : undefined),
    isBackdated: backdate,
    // The records of a repartition topic were checked when they entered the application.
    maxAheadMs: msOf(maxAhead) ?? (isOwn ? Infinity : MAX_AHEAD_MS),
    idleMs: msOf(idle),
    quietMs: msOf(quiet),
    isStrict: strict,
    startAt: startOf(topic.name, options.startAt),
    partitioner,
  }
}

function startOf(topic: string, startAt: TimeOptions['startAt']): Source['startAt'] {
  if (startAt === undefined || startAt === 'earliest' || startAt === 'latest') return startAt
  const timeMs = typeof startAt === 'string' ? Number.NaN : Math.ceil(Number(startAt))
  if (timeMs >= 0) return timeMs
  throw new UserError(`startAt of ${topic} must be 'earliest', 'latest' or a time, not ${startAt}`)
}

/** Rejects options of a second `t.stream` call for a topic, unless they repeat the first call's. */
export function checkSameOptions(first: Source, options: StreamOptions): void {
  const defaults = sourceOf(first.topic, false, {})
  const second = sourceOf(first.topic, false, options)
  for (const field of Object.keys(second) as (keyof Source)[]) {
    if (second[field] === defaults[field] || second[field] === first[field]) continue
    throw new UserError(
      `${first.topic.name} is read twice with different options; read it once and reuse the stream`,
    )
  }
}

/** Rejects a topic whose readers disagree about its time or partitioner, which they share. */
export function checkSameTime(nodes: readonly Node[]): void {
  const sources = nodes.flatMap(({ source }) => source ?? [])
  for (const [option, field] of [
    ['time', 'time'],
    ['idle', 'idleMs'],
    ['quiet', 'quietMs'],
    ['strict', 'isStrict'],
    ['startAt', 'startAt'],
    ['partitioner', 'partitioner'],
  ] as const) {
    const given = new Map<string, unknown>()
    for (const { topic, [field]: value } of sources) {
      if (value === undefined) continue
      if ((given.get(topic.name) ?? value) !== value) {
        throw new UserError(`${topic.name} is read with two values of ${option}; set it only once`)
      }
      given.set(topic.name, value)
    }
  }
}
