/**
 * A topology and its input as JSON. `our-side.ts` builds it with our API, and
 * `tools/compat/java/Topologies.java` with the Streams DSL.
 */

export interface TimeWindow {
  readonly kind: 'time'
  readonly sizeMs: number
  readonly everyMs: number
  readonly graceMs: number
}

export interface SessionWindow {
  readonly kind: 'session'
  readonly gapMs: number
  readonly graceMs: number
}

export interface SlidingWindow {
  readonly kind: 'sliding'
  readonly sizeMs: number
  readonly graceMs: number
}

export type Window = TimeWindow | SlidingWindow | SessionWindow

export interface JoinWindow {
  readonly beforeMs: number
  readonly afterMs: number
  readonly graceMs: number
}

/** `from` and `with` are indexes into the streams and tables created by earlier operators. */
export type Operator =
  /** A `keyless` source is a stream whose records have no key. */
  | { readonly kind: 'stream' | 'keyless' | 'table'; readonly name: string }
  | {
      readonly kind: 'filter' | 'map' | 'flatMap' | 'split'
      readonly from: number
      readonly n: number
    }
  | {
      readonly kind: 'merge' | 'lookup' | 'leftLookup'
      readonly from: number
      readonly with: number
    }
  /**
   * `to` also changes the key if `n` is greater than 0. `timers` is a handler with state and a
   * timer, which writes to the topic `name`.
   */
  | {
      readonly kind: 'keyBy' | 'to' | 'timers'
      readonly from: number
      readonly name: string
      readonly n: number
    }
  | {
      readonly kind: 'count' | 'reduce' | 'aggregate'
      readonly from: number
      readonly name: string
      readonly n: number
      readonly window?: Window
    }
  | {
      readonly kind: 'join' | 'leftJoin' | 'outerJoin'
      readonly from: number
      readonly with: number
      readonly name: string
      readonly bounds: JoinWindow
    }
  /** Groups a table, and counts, reduces or aggregates it depending on `n`. */
  | { readonly kind: 'groupBy'; readonly from: number; readonly name: string; readonly n: number }
  | {
      readonly kind: 'joinBy' | 'leftJoinBy'
      readonly from: number
      readonly with: number
      readonly name: string
      readonly n: number
    }
  | { readonly kind: 'updates'; readonly from: number }
  | { readonly kind: 'final'; readonly from: number; readonly name: string }

export interface InputRecord {
  readonly topic: string
  readonly key: string | null
  readonly value: string | null
  readonly timestampMs: number
  /**
   * Applies only to Odradek. Before this record, send a copy that fails after all operators have
   * processed it. The failed copy must not affect the results.
   */
  readonly isTriedInVain?: boolean
  /**
   * Applies only to Odradek. Selects whether this record is processed in one batch with the next
   * record, or is followed by a crash or a restart.
   */
  readonly after?: 'together with the next' | 'crash' | 'restart'
}

export interface Topology {
  readonly operators: readonly Operator[]
  readonly records: readonly InputRecord[]
  /** Compare the unadjusted behaviour of Kafka Streams, even where we differ intentionally. */
  readonly asWritten?: boolean
}

/** Keys and values in base64. */
export type Written = readonly [key: string | null, value: string | null, timestampMs: number]

/** The results of running a topology on either implementation. */
export interface Outcome {
  readonly outputs: Readonly<Record<string, readonly Written[]>>
  readonly changelogs: Readonly<Record<string, readonly Written[]>>
  /** Rows of each store, as text. */
  readonly stores: Readonly<Record<string, readonly (readonly [key: string, value: string])[]>>
}

export type Readable = Readonly<
  Record<'outputs' | 'stores' | 'changelogs', Readonly<Record<string, readonly string[]>>>
>

/** Converts an outcome to readable text, in an order that both implementations share. */
export function readable({ operators, asWritten }: Topology, outcome: Outcome): Readable {
  const { outputs, changelogs, stores } = outcome
  const isTimed = (name: string) => {
    const isSession = operators.some((one) => {
      return 'window' in one && one.name === name && one.window?.kind === 'session'
    })
    return asWritten === true || !isSession
  }
  // Timers of different keys that become due together fire in no particular order.
  const inOrder = (records: readonly Written[], name: string) => {
    if (!operators.some((one) => one.kind === 'timers' && one.name === name)) return records
    return records.toSorted(([a], [b]) => Number(a! > b!) - Number(a! < b!))
  }
  return {
    outputs: mapped(outputs, (records, name) => inOrder(records, name).map(lineOf)),
    stores: mapped(stores, (rows) => rows.map(([key, value]) => `${key}: ${value}`).sort()),
    changelogs: mapped(changelogs, (records, name) => compacted(records, isTimed(name))),
  }
}

/** Returns the content of a changelog after compaction. */
function compacted(records: readonly Written[], isTimed: boolean): string[] {
  const last = new Map(records.map((record) => [record[0], record]))
  const kept = [...last.values()].filter(([, value]) => value !== null)
  return kept
    .map(([key, value, timestampMs]) => lineOf([key, value, isTimed ? timestampMs : 0]))
    .sort()
}

function lineOf([key, value, timestampMs]: Written): string {
  const bytes = (text: string | null) => {
    return text === null ? 'null' : JSON.stringify(Buffer.from(text, 'base64').toString('latin1'))
  }
  return `${bytes(key)}: ${bytes(value)} at ${timestampMs}`
}

function mapped<T, R>(
  all: Readonly<Record<string, T>>,
  change: (one: T, name: string) => R,
): Record<string, R> {
  const names = Object.keys(all).sort()
  return Object.fromEntries(names.map((name) => [name, change(all[name]!, name)]))
}
