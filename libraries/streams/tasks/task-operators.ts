/** Opens the operators of a task, and connects them within and across its stages. */

import type { ProducerRecord } from '../../client/producer-record.ts'
import { ROW_CHANGES, type RowChange } from '../flow/tables/table.ts'
import { eagerPortOf, joined } from '../flow/updates.ts'
import type { Forward, Keeper, LoadedStore, Node, TaskContext } from '../graph/graph.ts'
import { partitionBy } from '../graph/partitioners.ts'
import { historiesOf, isUnordered, pendingFor } from '../graph/stages.ts'
import type { CommittedStore } from '../state/committed-store.ts'
import { MemoryStore } from '../state/memory-store.ts'
import { SortedKeys } from '../state/sorted-keys.ts'
import { type Entry, entryCodec } from '../stores/pending.ts'
import type { Store } from '../stores/store.ts'
import { isAheadOfClock } from '../time/partition-clock.ts'
import { END, earlier, Moment, type ProgressMs } from '../time/stamp.ts'
import { withLoopStamp, withStamp } from '../time/stamp-headers.ts'
import { OperatorClock } from './clock.ts'
import { FirstBacklog } from './first-backlog.ts'
import type { Input } from './input.ts'
import type { Lane } from './lane.ts'
import { finderOf } from './lookups.ts'
import { History, Waiting } from './pending-stores.ts'
import type { Plan } from './plan.ts'
import { irrevocable, type Steps } from './steps.ts'
import type { TimeDeps } from './task-time.ts'
import { unorderedError } from './unordered.ts'

export interface OperatorsDeps extends TimeDeps {
  readonly app: string
  readonly isEager: boolean
  /** False in the test driver, where a miss does not wait for the clock to advance. */
  readonly looksAhead?: boolean
  readonly global: (store: Store) => CommittedStore
}

/** The task in which the operators run. */
export interface Host {
  readonly plan: Plan
  readonly partition: number
  readonly steps: Steps
  readonly lanes: ReadonlyMap<number, Lane>
  readonly loaded: ReadonlyMap<string, LoadedStore>
  readonly inputs: readonly Input[]
  /** Stops the application without another commit. */
  fail(error: Error): void
}

/** How long a table with `time` keeps the rows that no record has passed. */
const UNREAD_HISTORY_MS = 3_600_000

export class Operators {
  readonly keepers = new Map<Node, Keeper>()
  readonly firstBacklog: FirstBacklog
  readonly #host: Host
  readonly #deps: OperatorsDeps
  readonly #opened = new Map<Node, Forward>()
  /** The tables that an operator in a later stage reads. */
  readonly #histories = new Map<Node, { readonly history: History; readonly readers: Node[] }>()
  /** When the current change of a table with `time` takes effect. */
  #changeMs: ProgressMs = -1

  constructor(host: Host, deps: OperatorsDeps) {
    this.#host = host
    this.#deps = deps
    const { part, stageOf } = host.plan
    this.firstBacklog = new FirstBacklog(part.stores, host.loaded, this.#rowOf)
    for (const node of part.nodes) {
      if (node.pending === undefined) continue
      const Kind = node.pending.table === undefined ? Waiting : History
      this.keepers.set(node, new Kind(node.store!, host.loaded.get(node.name!)!, host.steps.undo))
    }
    for (const reader of part.nodes) {
      for (const table of historiesOf(reader)) {
        const [own, other] = [stageOf(reader), stageOf(table)]
        if (own.lane !== other.lane || own.depth !== other.depth) this.#follow(table, reader)
      }
    }
    for (const node of part.nodes) this.entranceOf(node)
  }

  /** Opens downstream operators first, so that no record is emitted into a closed one. */
  entranceOf(node: Node): Forward {
    const known = this.#opened.get(node)
    if (known !== undefined) return known
    const plan = this.#host.plan.clocks.find((one) => one.node === node)
    const clock = plan && new OperatorClock(plan)
    const forward = node.open(this.#contextOf(node, clock), (port) => {
      const all = this.#connect(node, port)
      const emitsLater = port !== ROW_CHANGES && (node.store ?? node.calls) !== undefined
      return all && emitsLater ? this.#host.steps.isolated(node, port, all, clock) : all
    })
    if (clock !== undefined) {
      clock.keeper = this.keepers.get(node)!
      this.#stageOf(node).clocks.push(clock)
    }
    this.#opened.set(node, forward)
    return forward
  }

  /** Forgets the earlier rows that no reader needs any more. No call may be in progress. */
  trimHistories(): void {
    const { lanes, plan, steps } = this.#host
    steps.undo.begin()
    for (const [table, { history, readers }] of this.#histories) {
      const lastLane = Math.max(...readers.map((reader) => plan.stageOf(reader).lane))
      const lane = lanes.get(lastLane)!
      if (lastLane === plan.stageOf(table).lane) history.clear()
      else if (!isUnordered(table)) history.trim((seenMs) => lane.bound(seenMs))
      else {
        // Such a table is read ahead of the stream, whose records may not even be written yet.
        const keptFromMs = this.#deps.wallClock.nowMs() - UNREAD_HISTORY_MS
        // The next change of a key must also find those that are still waiting.
        const waiting = [...lanes.values()].flatMap((one) => one.waiting)
        const first = waiting.map(({ moment }) => moment ?? END).reduce(earlier, END)
        history.trim((seenMs) =>
          earlier(first, seenMs < keptFromMs ? lane.bound(seenMs) : lane.done),
        )
      }
    }
  }

  /** Returns the changes of a table that an operator is still going to receive. */
  waitingFor(table: Node, taker: Node): Iterable<Entry> {
    const { part, stageOf } = this.#host.plan
    const store = pendingFor(part.nodes, stageOf(taker).lane, { node: table, port: ROW_CHANGES })
    return store === undefined ? [] : (this.keepers.get(store) as Waiting).entries()
  }

  /**
   * Passes a table's changes to an operator, when a failure can no longer undo them. The operator
   * then fails alone, so that the others miss no change, and the row counts as absent for it. A
   * join would still read the row for its later results, so its failure stops the application.
   */
  follower(table: Node, taker: Node): Forward {
    const forward = this.entranceOf(taker)
    if (taker.kind.startsWith('table ') && taker.reads !== undefined) {
      return this.#host.steps.alone(table, irrevocable(table, taker, forward))
    }
    return this.#host.steps.alone(table, forward, (key, change, timestampMs) => {
      const { before } = change as RowChange
      forward(key, { before, after: undefined } satisfies RowChange, timestampMs)
    })
  }

  #stageOf(node: Node) {
    const { lane, depth } = this.#host.plan.stageOf(node)
    return this.#host.lanes.get(lane)!.stage(depth)
  }

  /** Keeps a table's earlier rows. They need a store only if they can outlast a commit. */
  #follow(table: Node, reader: Node): void {
    const { plan, steps } = this.#host
    if (!this.#histories.has(table)) {
      const stored = pendingFor(plan.part.nodes, 0, table)
      const store = { ...table.store!, kind: 'pending', value: entryCodec() } as const
      const loaded = { committed: new MemoryStore(), index: new SortedKeys() }
      const history = stored ? this.keepers.get(stored) : new History(store, loaded, steps.undo)
      this.#histories.set(table, { history: history as History, readers: [] })
    }
    this.#histories.get(table)!.readers.push(reader)
  }

  /** Returns the function that passes the records of an output to the operators that take them. */
  #connect(node: Node, port: string): Forward | undefined {
    const { flow, stageOf } = this.#host.plan
    const own = stageOf(node)
    // Merging two `updates()` streams of one table delivers each record twice.
    const takers = flow.takers(node).filter((taker) => {
      const isEager = this.#deps.isEager && stageOf(taker.node).lane === own.lane
      return (isEager ? eagerPortOf(taker.edge) : taker.edge.port) === port
    })
    takers.sort((a, b) => (a.edge.serial ?? 0) - (b.edge.serial ?? 0))
    const direct: Forward[] = []
    const lanes = new Map<number, Map<number, Forward[]>>()
    for (const { node: taker } of takers) {
      const { lane, depth } = stageOf(taker)
      const depths = lanes.get(lane) ?? new Map<number, Forward[]>()
      const isFinal = node.isIsolated === true || lane !== own.lane || depth !== own.depth
      const entrance =
        port === ROW_CHANGES && isFinal ? this.follower(node, taker) : this.entranceOf(taker)
      lanes.set(lane, depths.set(depth, [...(depths.get(depth) ?? []), entrance]))
    }
    // A record takes the direct way to a later lane before any way through a topic.
    for (const [lane, depths] of [...lanes].sort(([a], [b]) => b - a)) {
      const arrivalDepth = lane === own.lane ? own.depth : 0
      const entrances = [...depths].map(([depth, all]) => {
        const forward = joined(all)!
        return depth === arrivalDepth ? forward : this.#toStage(node, lane, depth, forward)
      })
      if (lane === own.lane) direct.push(...entrances)
      else direct.push(this.#toLane(node, port, lane, joined(entrances)!))
    }
    return joined(direct)
  }

  #toStage(from: Node, lane: number, depth: number, forward: Forward): Forward {
    const { steps, lanes } = this.#host
    const { inbox } = lanes.get(lane)!.stage(depth)
    return (key, value, timestampMs) => {
      const { headers, origin } = steps
      const row = { key, value, timestampMs, headers }
      const work = () => steps.deliver(from, forward, row, origin)
      const moment = steps.moment.continued()
      steps.onSuccess(() => inbox.push({ moment, work }))
    }
  }

  #toLane(from: Node, port: string, lane: number, forward: Forward): Forward {
    const { steps, lanes, plan } = this.#host
    const waiting = this.keepers.get(
      pendingFor(plan.part.nodes, lane, { node: from, port })!,
    ) as Waiting
    waiting.onRecord = (entry) => steps.deliver(from, forward, entry, undefined)
    lanes.get(lane)!.waiting.push(waiting)
    // The output 'results' has the updates that a commit causes.
    const hasOwnTime = isUnordered(from) && port !== 'results'
    const input = lanes.get(plan.stageOf(from).lane)!.inputs.find((one) => one.nodes.includes(from))
    if (hasOwnTime) waiting.isEarly = ({ ms }) => input!.isEarly(ms)
    return (key, value, timestampMs) => {
      const moment = steps.moment.continued()
      const stamp = { ms: hasOwnTime ? this.#changeMs : moment.ms, tie: moment.tie }
      waiting.add(stamp, { key, value, timestampMs, headers: steps.headers, seenMs: moment.seenMs })
    }
  }

  #contextOf(node: Node, clock: OperatorClock | undefined): TaskContext {
    const { steps, plan, partition, loaded } = this.#host
    const { flow } = plan
    const written = flow.writtenBy(node)
    const isOrdered =
      written.length > 0 || flow.takers(node).some((one) => flow.needsOrder(one.node))
    const history = this.#historyOf(node)
    const rows = { firstBacklog: this.firstBacklog, rowOf: this.#rowOf, historyOf: this.#historyOf }
    const sentTo = new Set<string>()
    return {
      partition,
      undo: steps.undo,
      isEager: this.#deps.isEager,
      calls: steps.callsOf(node, isOrdered ? this.#stageOf(node) : undefined, clock),
      // A record without a stamp may have been written before the results that are due by its time.
      eventMs: () => (steps.moment.tie === '' ? -1 : clock!.eventMsAt(steps.moment)),
      horizonMs: () =>
        clock!.plan.eventMsAt(this.#host.lanes.get(plan.stageOf(node).lane)!.passedMs),
      isOutlier: (ms) => isAheadOfClock(ms, steps.moment.ms),
      momentOf: (dueMs) => {
        const { ms, tie } = clock!.stampOf(dueMs)
        return new Moment(ms, tie, clock!.instant.seenMs)
      },
      headers: () => steps.headers,
      valueBytes: () => steps.input?.record.valueBytes,
      send: (topic, record) => {
        const placed = node.sink?.isOwn ? this.#placed(topic, record) : record
        const isStamped = written.length > 0
        steps.send(topic, isStamped ? this.#stamped(node, topic, placed, steps.moment) : placed)
      },
      stamped: (topic, record, moment) => {
        const error = sentTo.has(topic) ? undefined : unorderedError(flow, node, topic)
        if (error !== undefined) this.#host.fail(error)
        sentTo.add(topic)
        return written.includes(topic) ? this.#stamped(node, topic, record, moment) : record
      },
      load: (store) => loaded.get(store.name)!,
      keep: (keeper, owner = node) => this.keepers.set(owner, keeper),
      rowOf: this.#rowOf,
      beforeChange:
        history &&
        ((key, row, timestampMs, next) => {
          const { ms, tie, seenMs } = steps.moment
          if (!isUnordered(node)) history.add({ ms, tie }, seenMs, key, row)
          else {
            const { isBackdated } = node.source!
            const isFirst = isBackdated && row.value === undefined && !history.hasDeletion(key)
            if (isBackdated && next === undefined) history.addDeletion(timestampMs, seenMs, key)
            // The history may have forgotten the previous change, but the row has its time.
            const stamp = { ms: isFirst ? 0 : Math.max(timestampMs, row.timestampMs), tie }
            this.#changeMs = history.add(stamp, seenMs, key, row)
          }
        }),
      drop: (reason) => steps.drop(node, reason),
      finder: (waitMs) => finderOf({ ...this.#deps, ...this.#host, ...rows }, node, waitMs),
      ifFailed: (...recoveries) => steps.ifFailed(recoveries),
    }
  }

  readonly #historyOf = (table: Node) => this.#histories.get(table)?.history

  readonly #rowOf: TaskContext['rowOf'] = (table, key, at = this.#host.steps.moment) => {
    const history = this.#histories.size === 0 ? undefined : this.#historyOf(table)
    return history?.find(key, at) ?? this.keepers.get(table)!.row!(key)
  }

  #stamped(node: Node, topic: string, record: ProducerRecord, cause: Moment): ProducerRecord {
    const moment = cause.deferred()
    this.#deps.onWanted(moment.seenMs)
    if (node.sink?.isOwn === true) return withStamp(record, moment)
    return withLoopStamp(record, { app: this.#deps.app, topic }, moment)
  }

  /** Partitions a record of a repartition topic like the topics that it will be joined with. */
  #placed(topic: string, record: ProducerRecord): ProducerRecord {
    const partitioner = this.#deps.topics.partitionerOf(topic)
    if (partitioner === 'java' || record.key == null) return record
    const partition = partitionBy(partitioner, record.key, this.#deps.topics.partitionCount(topic))
    return { ...record, partition }
  }
}
