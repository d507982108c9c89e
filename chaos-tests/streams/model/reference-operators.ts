/** The operators of the reference interpreter on streams and tables. */
import type {
  TimeWindows,
  Windowed,
  Windows,
} from '../../../libraries/streams/flow/windows/windows.ts'
import { byText, idOf, type Link, type Push, Vertex } from './reference-graph.ts'
import { type Fold, joinWindows, windowsOf } from './reference-windows.ts'

type Change<R = unknown> = (value: never, key: never, record: { timestampMs: number }) => R
type Combine = (a: never, b: never, key: never) => unknown
const call = <R>(f: (...all: never[]) => R, ...all: unknown[]): R => f(...(all as never[]))

interface Row {
  readonly value: unknown
  readonly timestampMs: number
}

/** Names the topic to which a handler sends. The library would reject another string key. */
export const LOOP = Symbol('loop')

interface Handler {
  readonly [LOOP]?: string
  readonly ttl?: number
  readonly onTimer?: (context: never) => unknown
}

interface Windowing {
  aggregate(name: string, fold: Fold): object
  count(name: string): object
  countDistinct(name: string, by: Change): object
}

const COUNT: Fold = {
  init: () => 0,
  add: (n) => Number(n) + 1,
  merge: (a, b) => Number(a) + Number(b),
}

export class Stream extends Vertex {
  /** Adds an operator, which passes its results to `out`. */
  pipe(make: (out: Push) => Push, ...links: Link[]): Stream {
    const next = new Stream(this.flow, [{ from: this }, ...links])
    this.take(make(next.push))
    return next
  }

  flatMap(change: Change<Iterable<unknown>>): Stream {
    return this.pipe((out) => (key, value, timestampMs) => {
      for (const one of call(change, value, key, { timestampMs })) out(key, one, timestampMs)
    })
  }

  map(change: Change): Stream {
    return this.flatMap((...all) => [change(...all)])
  }

  filter(keep: Change<boolean>): Stream {
    return this.flatMap((...all) => (keep(...all) ? [all[0]] : []))
  }

  merge(other: Stream): Stream {
    const merged = new Stream(this.flow, [{ from: this }, { from: other }])
    // A record that reaches an operator both directly and through a topic takes the direct way
    // first, in a step of its own.
    const alone: Push = (...record) =>
      this.flow.proceed(() => this.flow.step(() => merged.push(...record)))
    this.take(other.isFedBy(this) ? alone : merged.push, true)
    other.take(merged.push)
    return merged
  }

  keyBy(_: string, keyOf: Change): Stream {
    return this.#inFurtherStep(keyOf)
  }

  #inFurtherStep(keyOf: Change): Stream {
    const next = new Stream(this.flow, [{ from: this }])
    this.take((key, value, timestampMs) => {
      const newKey = call(keyOf, value, key, { timestampMs })
      this.flow.defer(() => this.flow.step(() => next.push(newKey, value, timestampMs)))
    })
    return next
  }

  /** The interpreter's calls return their result at once. */
  mapAsync(_: string, change: Change): Stream {
    return this.#inFurtherStep((_, key) => key).map(change)
  }

  to({ name }: { name: string }, keyOf: Change = (_, key) => key): void {
    const write = this.flow.writerOf(name, this)
    this.take((key, value, timestampMs) => write(call(keyOf, value, key), value, timestampMs))
  }

  leftLookup(table: Table, join: Combine): Stream {
    this.flow.readTables.push(table)
    const make = (out: Push): Push => {
      return (key, value, timestampMs) => {
        out(key, call(join, value, table.rowOf(key)?.value ?? undefined, key), timestampMs)
      }
    }
    return this.pipe(make, { from: table, isRead: true })
  }

  aggregate(_: string, { init, add }: Fold): Table {
    const table = new Table(this.flow, [{ from: this }])
    this.take((key, value, timestampMs) => {
      const row = table.rowOf(key)
      const sum = add(row === undefined ? init() : row.value, value, key)
      table.set(key, sum, Math.max(timestampMs, this.flow.inherited(row?.timestampMs)))
    })
    return table
  }

  window(windows: Windows): Windowing {
    const aggregate = (name: string, fold: Fold) => {
      const ports = windowsOf(this, name, windows, fold, (links) => new Stream(this.flow, links))
      const top = (own: string, count: number, score: (value: unknown) => number) => {
        return ports.final.#top(own, count, score)
      }
      return { updates: () => ports.updates, final: () => ports.final, top }
    }
    const countDistinct = (name: string, by: Change) => {
      const { sizeMs, graceMs } = windows as TimeWindows
      const untilMs = (ms: number) => ms - (ms % sizeMs) + sizeMs + graceMs
      const inWindow: Change = (...all) => [by(...all), untilMs(all[2].timestampMs)]
      return this.#distinct(`${name}-seen`, inWindow, untilMs).window(windows).count(name)
    }
    return { aggregate, count: (name: string) => aggregate(name, COUNT), countDistinct }
  }

  #top(name: string, count: number, score: (value: unknown) => number): Stream {
    const windows = new Map<string, readonly { key: unknown; value: unknown }[]>()
    const best = this.pipe(() => (given, value) => {
      const { key, ...window } = given as Windowed<unknown>
      this.flow.set(windows, idOf(window), [...(windows.get(idOf(window)) ?? []), { key, value }])
    })
    const pass = (eventMs: number) => {
      for (const [id, rows] of [...windows]) {
        const window = JSON.parse(id) as Windowed<never>
        if (window.startMs >= eventMs) continue
        windows.delete(id)
        const sorted = rows.toSorted((a, b) => score(b.value) - score(a.value))
        this.flow.step(() => best.push(window, sorted.slice(0, count), window.startMs))
      }
    }
    this.flow.timed.push({ name, vertex: best, pass })
    return new Stream(this.flow, [{ from: best }]).#after(best)
  }

  #after(other: Vertex): Stream {
    other.take(this.push)
    return this
  }

  distinct(name: string, { by, within }: { by: Change; within?: number }): Stream {
    const untilMs = within === undefined ? undefined : (ms: number) => ms + within
    return this.#distinct(name, by, untilMs, true)
  }

  #distinct(
    name: string,
    by: Change,
    untilMs: ((timestampMs: number) => number) | undefined,
    isFromClock = false,
  ): Stream {
    const seen = new Map<string, number>()
    const dueMsOf = (timestampMs: number) => untilMs?.(timestampMs) ?? Infinity
    let nowMs = -1
    const first = this.filter((value, key, record) => {
      const id = idOf([key, by(value, key, record)])
      const seenMs = seen.get(id)
      const fromMs = Math.max(record.timestampMs, isFromClock ? nowMs : 0)
      // An outlier hides only the records that are near it.
      const isNear = this.flow.inherited(seenMs) === seenMs || seenMs! <= dueMsOf(fromMs)
      if (seenMs !== undefined && dueMsOf(seenMs) > nowMs && isNear) return false
      // A record that is too late to hide others does not replace an outlier.
      if (dueMsOf(fromMs) > nowMs) this.flow.set(seen, id, fromMs)
      return true
    })
    const pass = (eventMs: number) => {
      nowMs = eventMs
    }
    if (untilMs !== undefined) this.flow.timed.push({ name, vertex: first, pass })
    return new Stream(this.flow, [{ from: first }]).#after(first)
  }

  join(name: string, other: Stream, window: never, join: Combine): Stream {
    return this.#join(name, other, window, join, [])
  }

  leftJoin(name: string, other: Stream, window: never, join: Combine): Stream {
    return this.#join(name, other, window, join, [0])
  }

  outerJoin(name: string, other: Stream, window: never, join: Combine): Stream {
    return this.#join(name, other, window, join, [0, 1])
  }

  #join(name: string, other: Stream, window: never, join: Combine, outer: number[]): Stream {
    const pairs = joinWindows(
      [this, other],
      name,
      window,
      outer,
      (links) => new Stream(this.flow, links),
    )
    return pairs.map(([a, b]: never[], key) => join(a!, b!, key))
  }

  each(name: string, { ttl = Infinity, onTimer, [LOOP]: loop }: Handler, run: Combine): Stream {
    const { flow } = this
    const own = new Vertex(flow, [{ from: this }])
    const emitted = new Stream(flow, [{ from: own }])
    const keys = new Map<
      string,
      { key: unknown; state?: unknown; setMs: number; dueMs?: number | undefined }
    >()
    const send = loop === undefined ? undefined : flow.writerOf(loop, own)
    let nowMs = -1
    const attempt = (key: unknown, timestampMs: number, use: (context: unknown) => unknown) => {
      const entry = { key, setMs: -1, ...keys.get(idOf(key)) }
      const context = {
        key,
        timestampMs,
        state: {
          get: () => entry.state,
          set: (state: unknown) =>
            Object.assign(entry, {
              state,
              setMs: Math.max(flow.inherited(entry.setMs), timestampMs),
            }),
          delete: () => Object.assign(entry, { state: undefined, setMs: -1 }),
        },
        timer: {
          at: (dueMs: number) => Object.assign(entry, { dueMs }),
          cancel: () => Object.assign(entry, { dueMs: undefined }),
        },
        emit: (value: unknown) =>
          flow.defer(() => flow.step(() => emitted.push(key, value, timestampMs))),
        send: (_: unknown, to: unknown, value: unknown) => send!(to, value, timestampMs),
      }
      flow.step(() => {
        use(context)
        flow.set(keys, idOf(key), entry)
      })
    }
    const settle = () => {
      for (;;) {
        const dues = [...keys].map(([id, entry]) => {
          const expiryMs = entry.state === undefined ? Infinity : entry.setMs + ttl
          return { id, entry, atMs: Math.min(entry.dueMs ?? Infinity, expiryMs) }
        })
        const [{ entry, atMs = Infinity } = {}] = dues.sort(
          (a, b) => a.atMs - b.atMs || byText(a.id, b.id),
        )
        if (entry === undefined || atMs > nowMs) return
        if (entry.dueMs !== atMs) Object.assign(entry, { state: undefined, setMs: -1 })
        else {
          entry.dueMs = undefined
          attempt(entry.key, atMs, (context) => call(onTimer!, context))
        }
      }
    }
    this.take((key, value, timestampMs) => {
      flow.defer(() => {
        attempt(key, timestampMs, (context) => call(run, value, context))
        settle()
      })
    })
    const pass = (eventMs: number) => {
      nowMs = eventMs
      settle()
    }
    if (onTimer !== undefined || ttl !== Infinity) flow.timed.push({ name, vertex: own, pass })
    return emitted
  }
}

/** A table passes on its changes as `[before, after]`. */
export class Table extends Vertex {
  readonly #rows = new Map<string, Row & { readonly key: unknown }>()
  /**
   * Whether a change stands even if an operator fails for it. The row is then absent for that one.
   */
  isFinal = false

  rowOf(key: unknown): Row | undefined {
    return this.#rows.get(idOf(key))
  }

  override take(taker: Push): void {
    super.take((key, change, timestampMs) => {
      const run = (values: unknown) => () => taker(key, values, timestampMs)
      if (!this.isFinal) run(change)()
      else if (!this.flow.isolated(run(change)))
        this.flow.isolated(run([(change as unknown[])[0], undefined]), true)
    })
  }

  static of(stream: Stream): Table {
    const table = new Table(stream.flow, [{ from: stream }])
    stream.take((key, value, timestampMs) => table.set(key, value ?? undefined, timestampMs))
    return table
  }

  set(key: unknown, value: unknown, timestampMs: number): void {
    const before = this.#rows.get(idOf(key))?.value
    this.flow.set(
      this.#rows,
      idOf(key),
      value === undefined ? undefined : { key, value, timestampMs },
    )
    this.push(key, [before, value], timestampMs)
  }

  #changes(): Stream {
    const changes = new Stream(this.flow, [{ from: this }])
    this.take(changes.push)
    return changes
  }

  updates(): Stream {
    const updates = new Stream(this.flow, [{ from: this }])
    super.take((key, change, timestampMs) => {
      const push = () => updates.push(key, (change as unknown[])[1] ?? null, timestampMs)
      if (this.isFinal) this.flow.isolated(push)
      else push()
    })
    return updates
  }

  /** Sets a row, unless there is none before or after. */
  #follow(key: unknown, value: unknown, timestampMs: number): void {
    if (value !== undefined || this.rowOf(key) !== undefined) this.set(key, value, timestampMs)
  }

  map(_: string, change: (value: never) => unknown): Table {
    const mapped = new Table(this.flow, [{ from: this }])
    this.#changes().take((key, values, timestampMs) => {
      const [, after] = values as unknown[]
      mapped.#follow(key, after === undefined ? after : call(change, after), timestampMs)
    })
    return mapped
  }

  filter(name: string, keep: (value: never) => boolean): Table {
    return this.map(name, (value) => (keep(value) ? value : undefined))
  }

  expire(name: string, ttlMs: number): Table {
    const own = new Vertex(this.flow, [{ from: this }])
    const kept = new Table(this.flow, [{ from: own }])
    const due = new Map<string, number>()
    let nowMs = -1
    this.take((key, values, timestampMs) => {
      // An old timestamp does not shorten the life of a row.
      const beforeMs = this.flow.inherited((due.get(idOf(key)) ?? 0) - ttlMs)
      const dueMs = Math.max(timestampMs, beforeMs) + ttlMs
      const after = dueMs > nowMs ? (values as unknown[])[1] : undefined
      this.flow.set(due, idOf(key), after === undefined ? after : dueMs)
      kept.#follow(key, after, timestampMs)
    })
    const pass = (eventMs: number) => {
      nowMs = eventMs
      for (const [key, dueMs] of [...due].sort(([a, x], [b, y]) => x - y || byText(a, b))) {
        if (dueMs <= nowMs && due.delete(key))
          this.flow.step(() => kept.#follow(key, undefined, dueMs))
      }
    }
    this.flow.timed.push({ name: `${name}-expiry`, vertex: own, pass })
    return kept
  }

  join(_: string, other: Table, join: Combine): Table {
    return this.#join(other, join, (left, right) => left && right)
  }

  leftJoin(_: string, other: Table, join: Combine): Table {
    return this.#join(other, join, (left) => left)
  }

  outerJoin(_: string, other: Table, join: Combine): Table {
    return this.#join(other, join, (left, right) => left || right)
  }

  #join(other: Table, join: Combine, hasRow: (left: boolean, right: boolean) => boolean): Table {
    const joined = new Table(this.flow, [{ from: this }, { from: other }])
    const update: Push = (key, _, timestampMs) => {
      const [left, right] = [this.rowOf(key)?.value, other.rowOf(key)?.value]
      const value = hasRow(left !== undefined, right !== undefined)
        ? call(join, left, right)
        : undefined
      joined.#follow(key, value, timestampMs)
    }
    this.flow.readTables.push(this, other)
    const noted: Push = (...change) => {
      try {
        update(...change)
      } catch (error) {
        this.flow.hasFailedJoin = true
        throw error
      }
    }
    for (const side of [this, other]) side.take(noted)
    return joined
  }

  /** A row whose aggregation fails counts as absent. */
  groupBy(_: string, keyOf: (value: never) => unknown) {
    const { flow } = this
    const aggregate = (__: string, fold: Fold & { subtract: Combine }) => {
      const sums = new Table(flow, [{ from: this }])
      sums.isFinal = true
      const skipped = new Map<string, true>()
      const apply = (group: unknown, before: unknown, after: unknown, timestampMs: number) => {
        if (before === undefined && after === undefined) return
        const row = sums.rowOf(group)
        let sum = before === undefined ? row?.value : call(fold.subtract, row?.value, before)
        if (after !== undefined) sum = fold.add(sum ?? fold.init(), after, group)
        const atMs = Math.max(timestampMs, flow.inherited(row?.timestampMs))
        flow.set(sums.#rows, idOf(group), { key: group, value: sum, timestampMs: atMs })
        sums.push(group, [row?.value, sum], atMs)
      }
      this.take((key, change, timestampMs) => {
        const values = change as unknown[]
        const groupOf = (value: unknown) => (value === undefined ? value : call(keyOf, value))
        const to = groupOf(values[1])
        let from: unknown
        flow.isolated(() => (from = groupOf(values[0])), true)
        for (const group of new Set([from, to].filter((one) => one !== undefined))) {
          flow.defer(() => {
            const before = group === from && !skipped.delete(idOf(key)) ? values[0] : undefined
            const skip = () => {
              skipped.set(idOf(key), true)
              apply(group, before, undefined, timestampMs)
            }
            flow.step(
              () => apply(group, before, group === to ? values[1] : undefined, timestampMs),
              skip,
            )
          })
        }
      })
      return sums
    }
    return { aggregate }
  }

  joinBy(_: string, other: Table, keyOf: (value: never) => unknown, join: Combine): Table {
    return this.#joinBy(other, keyOf, join, false)
  }

  leftJoinBy(_: string, other: Table, keyOf: (value: never) => unknown, join: Combine): Table {
    return this.#joinBy(other, keyOf, join, true)
  }

  #joinBy(other: Table, keyOf: (value: never) => unknown, join: Combine, isLeft: boolean): Table {
    const { flow } = this
    const links = [this, other].map((from): Link => ({ from }))
    const joined = new Table(flow, links)
    flow.readTables.push(this, other)
    const update = (key: unknown, value: unknown, row: unknown, timestampMs: number) => {
      const hasResult = value !== undefined && (isLeft || row !== undefined)
      const set = () => joined.set(key, hasResult ? call(join, value, row) : undefined, timestampMs)
      flow.defer(() => {
        // A later change in the same step supersedes this one.
        if (this.rowOf(key)?.value === value && (hasResult || joined.rowOf(key))) flow.step(set)
      })
    }
    this.take((key, change, timestampMs) => {
      const [before, after] = change as unknown[]
      const row = other.rowOf(call(keyOf, after ?? before ?? null))
      const isRowRead =
        row !== undefined && (after !== undefined || (!isLeft && before !== undefined))
      update(
        key,
        after,
        row?.value,
        Math.max(timestampMs, isRowRead ? flow.inherited(row.timestampMs) : 0),
      )
    })
    other.take((foreignKey, change, timestampMs) => {
      for (const [, { key, value }] of [...this.#rows].sort(([a], [b]) => byText(a, b))) {
        if (call(keyOf, value) === foreignKey)
          update(key, value, (change as unknown[])[1], timestampMs)
      }
    })
    return joined
  }
}
