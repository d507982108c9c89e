/** Operators that remember a key until a deadline in event time: `distinct` and `expire`. */
import { bytesOf } from '../../../../base/byte-text.ts'
import { upstreamOf } from '../../graph/dataflow.ts'
import type { Edge, Node, TaskContext } from '../../graph/graph.ts'
import { isUnordered } from '../../graph/stages.ts'
import { dueText, indexPrefix, TIME_BYTES, timeAt } from '../../state/layout.ts'
import type { Store } from '../../stores/store.ts'
import { IndexedStore } from '../indexed-store.ts'
import { type RecordFunction, textOfIdentity } from '../operators.ts'
import { RESULTS_PER_STEP } from '../windows/window-clock.ts'
import type { RowChange } from './table.ts'

const NEVER = Number.MAX_SAFE_INTEGER

/**
 * Returns the definition of a store whose entries have deadlines. These are computed from the
 * entries' timestamps, so that a release can change them.
 */
export function withDeadlines(store: Store, untilMs: (timestampMs: number) => number): Store {
  return { ...store, isPlaced: false, dueMsOf: ({ timestampMs }) => untilMs(timestampMs) }
}

/** The index holds `deadline id` for each entry that has a deadline. */
class Deadlines extends IndexedStore {
  readonly #onDue: (id: string, dueMs: number) => void
  readonly #dueMsOf: Store['dueMsOf']

  constructor(task: TaskContext, store: Store, onDue: (id: string, dueMs: number) => void) {
    super(store, task.load(store), task.undo)
    this.#onDue = onDue
    this.#dueMsOf = store.dueMsOf
  }

  get(id: string): number | undefined {
    const { value, timestampMs } = this.cells.at(id, undefined, false)
    return value === undefined ? undefined : (this.#dueMsOf?.({ value: '', timestampMs }) ?? NEVER)
  }

  set(id: string, dueMs: number | undefined, timestampMs: number): void {
    const beforeMs = this.get(id)
    if (beforeMs === dueMs) return
    if (beforeMs !== undefined) this.index.delete(dueText(beforeMs) + id)
    if (dueMs !== undefined && dueMs !== NEVER) this.index.add(dueText(dueMs) + id)
    this.cells.set(this.cells.at(id, undefined, false), dueMs, timestampMs)
  }

  dueMs(): number {
    const first = this.index.keys.first()
    return first === undefined ? Number.POSITIVE_INFINITY : timeAt(first, 0)
  }

  pass(toMs: number): void {
    for (let count = 0; count < RESULTS_PER_STEP && this.dueMs() <= toMs; count++) {
      const first = this.index.keys.first()!
      const [id, dueMs] = [first.slice(TIME_BYTES), timeAt(first, 0)]
      this.set(id, undefined, dueMs)
      this.#onDue(id, dueMs)
    }
  }
}

export interface Distinct {
  /** Returns what makes two records of a key equal. By default, the key alone does. */
  readonly by: RecordFunction<unknown> | undefined
  /** Returns when a record stops hiding equal ones. Undefined means never. */
  readonly untilMs: ((timestampMs: number) => number) | undefined
  /** The grace of the windows, if each has its own records. Their deadlines tell them apart. */
  readonly graceMs?: number
}

/** Creates a node that passes on only the first of equal records. */
export function distinct(input: Edge, store: Store, { by, untilMs, graceMs }: Distinct): Node {
  return {
    kind: 'distinct',
    name: store.name,
    inputs: [input],
    store,
    ...(untilMs !== undefined && { timing: { graceMs: graceMs ?? 0, outputs: {} } }),
    open(task, out) {
      const seen = new Deadlines(task, store, () => {})
      const forward = out('results')
      task.keep(seen)
      return (key, value, timestampMs) => {
        if (value === null) return task.drop('null_value')
        const info = { timestampMs, headers: task.headers() }
        const identity = by === undefined ? '' : textOfIdentity(by(value, key, info), store.name)
        const nowMs = untilMs === undefined ? -1 : task.eventMs()
        // An old record hides its duplicates for as long as a punctual one does.
        const fromMs = graceMs === undefined ? Math.max(timestampMs, nowMs) : timestampMs
        const dueMs = untilMs?.(fromMs) ?? NEVER
        const scope = (graceMs === undefined ? '' : dueText(dueMs)) + identity
        const id = indexPrefix(seen.cells.textOf(key)) + scope
        if ((seen.get(id) ?? -Infinity) > nowMs) {
          // An outlier hides only the records that are near it.
          const seenMs = seen.cells.at(id, undefined, false).timestampMs
          if (seenMs <= dueMs || !task.isOutlier(seenMs)) return
        }
        if (dueMs > nowMs) seen.set(id, dueMs, fromMs)
        forward?.(key, value, timestampMs)
      }
    },
  }
}

/** Creates a node that passes on the changes of a table, and deletes rows that have not changed. */
export function expiry(changes: Edge, store: Store, ttlMs: number): Node {
  // In a table with `time`, an old row is also processed at its old time.
  const hasOwnTime = upstreamOf([changes.node]).some(isUnordered)
  return {
    kind: 'expiry',
    name: store.name,
    inputs: [changes],
    store,
    timing: { outputs: { expired: (eventMs) => eventMs } },
    open(task, out) {
      const [forward, expired] = [out('results')!, out('expired')!]
      const gone: RowChange = { before: undefined, after: undefined }
      const deadlines = new Deadlines(task, store, (id, dueMs) => {
        expired(store.key.decode(bytesOf(id)), gone, dueMs, dueText(dueMs) + id)
      })
      task.keep(deadlines)
      return (key, change, timestampMs) => {
        const [id, nowMs] = [deadlines.cells.textOf(key), task.eventMs()]
        // An old timestamp does not shorten the life of a row.
        const beforeMs = (deadlines.get(id) ?? -1) - ttlMs
        const isInherited = hasOwnTime || !task.isOutlier(beforeMs)
        // Mutation test: streams-expire-early
        const changedMs = Math.max(timestampMs, isInherited ? beforeMs : -1)
        const { after } = change as RowChange
        const isKept = after !== undefined && changedMs + ttlMs > nowMs
        deadlines.set(id, isKept ? changedMs + ttlMs : undefined, changedMs)
        forward(key, isKept ? change : gone, timestampMs)
      }
    },
  }
}
