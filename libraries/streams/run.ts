/**
 * The runtime of an application instance: it fetches the assigned partitions, processes their
 * records and commits the results. Processing continues during a rebalance; partitions that move to
 * another instance are finished, committed and dropped.
 *
 * Invariant: a partition is opened at the group's committed offset, with the state at that offset.
 */

import type { Timer } from '../../base/clock.ts'
import type { Disk } from '../../base/disk.ts'
import { messageOf } from '../../base/errors.ts'
import type { KvStores } from '../../base/kv.ts'
import type { Random } from '../../base/random.ts'
import { PrometheusMetrics } from '../../base/real/exposition.ts'
import { RepeatedLine } from '../../base/repeated-line.ts'
import { ExpiredRecords } from '../client/admin/expired-records.ts'
import type { Cluster } from '../client/cluster.ts'
import type { Holder } from '../client/group/membership.ts'
import type { CommittedPosition } from '../client/group-member.ts'
import type { KeepAlive, KeepAliveOptions } from '../client/keep-alive/keep-alive.ts'
import { blockMessage } from '../client/keep-alive/monitor.ts'
import type { Log } from '../client/observe/log.ts'
import type { Tracer } from '../client/observe/tracing.ts'
import { isTransient } from '../client/retry.ts'
import { within } from '../client/within.ts'
import { AtLeastOnce, type Committer, ExactlyOnce } from './committer.ts'
import {
  isUnknownTopic,
  logRecreated,
  missingInput,
  outageMessage,
  slowCommitMessage,
  withExplanation,
} from './error-messages.ts'
import { Fetcher } from './fetcher.ts'
import { DRAIN_MS_MAX } from './flow/calls/lanes.ts'
import { expireCopy } from './flow/windows/windowed-state.ts'
import { GlobalReader } from './global-reader.ts'
import type { Definition } from './graph/definition.ts'
import { Identity } from './identity.ts'
import { Membership } from './membership.ts'
import { AppMetrics, familiesOf } from './metrics.ts'
import { progressIn } from './offset-metadata.ts'
import { keyOf, type Output, type Position, type TopicPartition } from './partition.ts'
import { committedPositions, committersOf } from './predecessors.ts'
import { Purge } from './purge.ts'
import type { AppHealth } from './running.ts'
import { type Changelog, isEmpty, TopicChangelog } from './state/changelog.ts'
import type { StoreSource } from './state/committed-store.ts'
import { StateDirectories } from './state/state-directories.ts'
import { StoreCopies } from './state/store-copies.ts'
import { StoreOpener } from './state/store-opener.ts'
import { StoredTopology } from './stored-topology.ts'
import { querySourceOf } from './stores/foreign-records.ts'
import { loadStores, type StoreAccess } from './task-stores.ts'
import type { Queries, Remote } from './tasks/queries.ts'
import { Tasks } from './tasks/task-manager.ts'
import { Spill } from './time/spill.ts'
import { TopicIds, TopicWatch } from './topic-watch.ts'

export interface RunOptions {
  readonly guarantee: 'exactly-once' | 'at-least-once'
  readonly commitEveryMs: number
  readonly sessionTimeoutMs: number
  readonly log: Log
  readonly tracer?: Tracer | undefined
  readonly disk: StateDisk
  /** See `StartOptions.drain`. */
  readonly isDraining?: boolean
  /** Absent in simulations, where the event loop never blocks. */
  readonly keepAlive?: (options: KeepAliveOptions) => KeepAlive
}

/** The location of local state. See `StateDirectories` for the directory layout. */
export interface StateDisk {
  readonly disk: Disk
  readonly kv: KvStores
  readonly random: Random
  readonly root: string
  /** The host name. */
  readonly host: string
  /** Replaces the default limit on the memory of the sort buffers. */
  readonly sortBytes?: number | undefined
}

/** Results being committed. They are held until that succeeds, as they cannot be taken again. */
interface Results {
  outputs: readonly Output[]
  readonly positions: readonly Position[]
  /** The offset after the last record written to each partition, keyed by `topic/partition`. */
  readonly ends: Map<string, number>
  readonly committed: () => void
}

interface Commit {
  readonly ended: Promise<void>
  /** Callbacks that run after this commit and before the next one starts. */
  readonly after: ((isCommitted: boolean) => void)[]
}

const FULL_PAUSE_MS = 10
/** The backoff before retrying a commit that was rejected during a rebalance. */
const AGAIN_MS = 20
/** How long a drain waits for one call. */
const DRAIN_MS = 3000
const LAST_COMMIT_MS = 5000
/**
 * Handlers that block between the requests of a transaction can make it time out. After a commit
 * this slow, no handler is started during the next UNDISTURBED_COMMITS commits.
 */
const SLOW_COMMIT_MS = 5000
const UNDISTURBED_COMMITS = 20
/** A commit that is still in progress after this long is logged. */
const LOGGED_COMMIT_MS = 10_000
/** How long a broker outage lasts before it is logged, and before the application fails. */
const QUIET_MS = 5000
const OUTAGE_MS_MAX = 300_000
/** The interval between checks for changes to the input topics. */
const TOPICS_EVERY_MS = 30_000
/** The interval between looks at a topic whose partitioner is needed but not yet known. */
const PARTITIONER_EVERY_MS = 1000
/** The intervals between reads of the positions that the group has committed. */
const REPORTS_EVERY_MS = 200
const TIMES_EVERY_MS = 1000

export class Run implements Holder {
  /** Resolves when the application is closed, and rejects if it stops because of an error. */
  readonly finished: Promise<void>
  readonly #cluster: Cluster
  readonly #app: Definition
  readonly #options: RunOptions
  readonly #tasks: Tasks
  readonly #fetcher: Fetcher
  readonly #topics: TopicWatch
  readonly #topology: StoredTopology
  readonly #tableIds: TopicIds
  /** The unclaimed partitions whose committed offsets may belong to an earlier topic. */
  readonly #recreated = new Set<string>()
  readonly #identity: Identity
  readonly #membership: Membership
  readonly #keeper: KeepAlive | undefined
  readonly #committer: Committer
  readonly #purge: Purge
  readonly #expired: ExpiredRecords
  readonly #opener: StoreOpener
  readonly #copies: StoreCopies
  readonly #stats = new AppMetrics()
  readonly #outageLine = new RepeatedLine()
  /** The last known committed offset of each partition, or undefined if it has none. */
  readonly #groupOffsets = new Map<string, number | undefined>()
  /** A token for each partition being opened. Removing or replacing it cancels the opening. */
  readonly #tickets = new Map<string, object>()
  /** The latest opening of each partition. Openings run in sequence, or they would conflict. */
  readonly #openings = new Map<string, Promise<void>>()
  /** Partitions that are open but for which this instance has not yet committed an offset. */
  #unclaimed: Position[] = []
  /** Wakes the fetch loop when it is waiting for a partition to open. */
  #onOpened: (() => void) | undefined
  #commitTimer: Timer | undefined
  /** Whether the commit timer is set to fire immediately. */
  #isCommitUrgent = false
  #committing: Promise<void> = Promise.resolve()
  /** The commit queued after the one in progress, if one has been requested. */
  #nextCommit: Commit | undefined
  #results: Results | undefined
  #undisturbedLeft = 0
  /** Whether handlers are paused until the pending results are committed or discarded. */
  #isHolding = false
  /** Whether the instance is resetting to its committed offsets and discarding work in progress. */
  #isResetting = false
  #isPrepared = false
  /** Until this is set, failures are thrown from `start`. */
  #isStarted = false
  #isClosed = false
  #failure: string | undefined
  #reader: Promise<void> | undefined
  #closing: Promise<void> | undefined
  #settle: { resolve: () => void; reject: (error: unknown) => void } | undefined

  constructor(cluster: Cluster, app: Definition, options: RunOptions) {
    this.#cluster = cluster
    this.#app = app
    this.#options = options
    this.#topology = new StoredTopology(cluster, app, options.log)
    this.#topics = new TopicWatch(cluster, app, this.#topology, options.log)
    const tables = app.parts.flatMap(({ sources }) => sources.flatMap(({ store }) => store ?? []))
    this.#tableIds = new TopicIds(
      cluster,
      tables.map(({ changelog }) => changelog),
    )
    this.#tasks = this.#makeTasks()
    this.#purge = new Purge(cluster, app, this.#tasks, options.log)
    this.#expired = new ExpiredRecords(cluster, (line, topic) => {
      options.log(line, { event: 'streams.results_expired', topic })
    })
    this.#fetcher = new Fetcher(cluster, this.#tasks, {
      retryTimeoutMs: QUIET_MS,
      log: options.log,
      onRecords: (topic, count) => this.#stats.recordsIn.add(topic, count),
      prepare: (fetched) => {
        this.#reloadRecreatedTables()
        return this.#withRetries(() => this.#topics.facts.prepare(fetched))
      },
    })
    this.#identity = new Identity({ ...options.disk, app: app.name })
    const ids = { group: app.name, transactionalId: `${app.name}-${this.#identity.id}` }
    this.#keeper = this.#makeKeeper()
    this.#membership = new Membership(
      cluster,
      app,
      {
        ...options,
        identity: this.#identity,
        retryTimeoutMs: OUTAGE_MS_MAX,
        keeper: this.#keeper,
        onJoined: () => this.#stats.rebalances++,
      },
      this,
    )
    const { member } = this.#membership
    this.#opener = this.#makeOpener()
    this.#copies = new StoreCopies({
      clock: cluster.clock,
      changelog: (source, partition) => this.#changelog(source, partition),
      open: (source, partition, end) => this.#opener.open(source, partition, end),
    })
    this.#committer =
      options.guarantee === 'exactly-once'
        ? new ExactlyOnce(cluster, member, ids, options.log)
        : new AtLeastOnce(cluster, member, app)
    this.finished = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject }
    })
    // A task can fail during the start, before the caller has this promise.
    this.finished.catch(() => {})
  }

  #makeTasks(): Tasks {
    const { log, disk, tracer } = this.#options
    const { name } = this.#app
    return new Tasks(this.#app, {
      observer: { clock: this.#cluster.clock, clientId: name, group: name, tracer },
      spill: new Spill({ ...disk, log, directory: `${disk.root}/${this.#app.name}` }),
      clock: this.#cluster.clock,
      topics: this.#topics.facts,
      isEager: false,
      mayCommitInPart: this.#options.guarantee === 'at-least-once',
      groupReports: () => this.#membership.groupReports,
      isOwner: () => this.#membership.member.lease.isHeld(),
      commitEveryMs: this.#options.commitEveryMs,
      log,
      onFinished: (isUrgent) => this.#scheduleCommit(isUrgent),
      onFailure: (error) => {
        // During a reset, the failure may come from state that is being discarded.
        if (!this.#isResetting) this.#fail(error)
      },
      onReset: () => this.#reset(),
    })
  }

  #reloadRecreatedTables(): void {
    for (const topic of this.#tableIds.takeRecreated()) {
      logRecreated(this.#options.log, this.#app, topic)
      for (const one of this.#tasks.partitions)
        if (one.topic === topic) this.#recreated.add(keyOf(one))
      this.#copies.clear()
      this.#reset()
    }
  }

  #makeOpener(): StoreOpener {
    const { clock } = this.#cluster
    const { kv, ...disk } = this.#options.disk
    return new StoreOpener({
      clock,
      kv,
      places: new StateDirectories({ ...disk, clock, app: this.#app.name }),
      changelog: (source, partition) => this.#changelog(source, partition),
      log: this.#options.log,
      onLost: () => {
        this.#copies.clear()
        this.#reset()
      },
    })
  }

  #changelog(source: StoreSource, partition: number): Promise<Changelog> {
    const place = { store: source.name, partition }
    const isOwned = this.#app.parts.some(({ stores }) =>
      stores.some(({ store }) => store!.name === source.name),
    )
    return TopicChangelog.open(this.#cluster, source, partition, async () => {
      // A query must not end the transaction of the store's owner, so its copy waits for that.
      if (isOwned)
        await this.#membership.fence.onHeldUp(await committersOf(this.#cluster, this.#app, place))
    })
  }

  readonly remote: Remote = async (store, partition) => {
    const changelog = store.isCopy ? this.#topics.facts.backupOf(store) : undefined
    if (changelog !== undefined)
      return this.#copies.rowsOf({ name: store.name, changelog }, partition)
    const source = querySourceOf(store, this.#tasks.waiter)
    const rows = await this.#copies.rowsOf(source, partition)
    expireCopy(store, rows)
    return rows
  }

  get queries(): Queries {
    return this.#tasks.queries
  }

  /** Renders the metrics in the Prometheus text format. */
  async metrics(): Promise<string> {
    const metrics = new PrometheusMetrics(this.#cluster.clock, { hasProcess: false })
    for (const family of familiesOf(this.#app.name, this.#stats, () => this.#tasks)) {
      metrics.register(family)
    }
    return Buffer.concat(await metrics.render('prometheus')).toString()
  }

  health(): AppHealth {
    if (this.#failure !== undefined)
      return { isReady: false, status: 'failed', reason: this.#failure }
    if (this.#isClosed) return { isReady: false, status: 'closed' }
    if (this.#tasks.partitions.length > 0 && !this.#membership.member.lease.isHeld()) {
      return { isReady: false, status: 'disconnected', reason: 'the group session has expired' }
    }
    const problems = [...this.#tasks.keyChecks.values()].flatMap(({ problem }) => problem ?? [])
    if (problems.length === 0) return { isReady: true, status: 'running' }
    return { isReady: true, status: 'degraded', reason: problems.join('\n') }
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Checks and creates the topics, unless that is done. It may be repeated after an error. */
  async prepare(): Promise<void> {
    if (this.#isPrepared) return
    await this.#topology.check(this.#tasks.waiter)
    await this.#topics.prepare()
    this.#isPrepared = true
  }

  /** Resolves when the assigned state is restored. Errors have messages meant for the user. */
  async start(): Promise<void> {
    await this.prepare()
    await this.#readGlobals()
    await this.#withRetries(() => this.#learnKeys())
    if (this.#options.isDraining === true) await this.#stopClock()
    await this.#committer.open()
    await this.#membership.start()
    await Promise.all(this.#openings.values())
    if (!this.#isClosed) await this.#withRetries(() => this.#topology.confirm())
    this.#isStarted = true
    if (this.#isClosed) return
    // Processing begins last, so that a `watch()` right after the start misses no change.
    this.#tasks.startTicking()
    this.#reader = this.#repeat(() => this.#read())
    void this.#repeat(() => this.#checkTopics(), TOPICS_EVERY_MS)
    if (this.#options.isDraining === true) void this.#repeat(() => this.#closeIfDrained())
    void this.#repeat(() => this.#watchPositions())
    void this.#repeat(async () => {
      if (this.#topics.facts.isUndecided) await this.#topics.facts.readPartitioners()
    }, PARTITIONER_EVERY_MS)
  }

  /** Lets every partition reach the time of the most advanced one, which releases all records. */
  async #stopClock(): Promise<void> {
    const positions = await committedPositions(this.#cluster, this.#app)
    this.#tasks.untilMs = Math.max(
      0,
      ...positions.map(({ timeMs = 0, reachedMs = 0 }) => Math.max(timeMs, reachedMs)),
    )
  }

  async #closeIfDrained(): Promise<void> {
    const { progressCount } = this.#tasks
    await this.#cluster.pause(TIMES_EVERY_MS)
    const { untilMs, partitions } = this.#tasks
    const isAtEnd = partitions.every((one) => one.isCaughtUp || (one.moment?.ms ?? -1) > untilMs)
    if (this.#isClosed || !isAtEnd || !(await this.#topology.isDrained())) return
    if (this.#tasks.progressCount === progressCount && !this.#tasks.calls.isBusy) void this.close()
  }

  /** Reads how far the other instances have come, if a task depends on that. */
  async #watchPositions(): Promise<void> {
    await this.#cluster.pause(this.#tasks.watches === 'reports' ? REPORTS_EVERY_MS : TIMES_EVERY_MS)
    if (this.#isClosed || this.#tasks.watches === undefined) return
    this.#tasks.observe(await committedPositions(this.#cluster, this.#app))
  }

  /** Reads the global tables to their end, and then keeps them up to date in the background. */
  async #readGlobals(): Promise<void> {
    if (this.#app.globals.length === 0) return
    const reader = new GlobalReader(
      this.#cluster,
      this.#tasks.globals,
      QUIET_MS,
      (topic, count) => {
        if (!this.#topics.facts.isCompacted(topic)) this.#tasks.drops.add(topic, 'retention', count)
      },
    )
    await this.#withRetries(() => reader.catchUp())
    this.#tasks.globals.onCaughtUp()
    void this.#repeat(async () => {
      if (await reader.poll()) this.#tasks.wake()
    })
  }

  /** Repeats an operation until the application closes. An error stops the application. */
  async #repeat(operation: () => Promise<void>, pauseMs = 0): Promise<void> {
    try {
      while (!this.#isClosed) {
        if (pauseMs > 0) await this.#cluster.pause(pauseMs)
        if (!this.#isClosed) await this.#withRetries(operation)
      }
    } catch (error) {
      if (!this.#isClosed) this.fail(error)
    }
  }

  #makeKeeper(): KeepAlive | undefined {
    const { name } = this.#app
    const { keepAlive, sessionTimeoutMs, log } = this.#options
    return keepAlive?.({
      name,
      sessionTimeoutMs,
      activity: this.#tasks.activity,
      onBlock: (block) => {
        this.#stats.lastBlock = block
        const fields = { event: 'streams.event_loop_blocked', durationMs: block.forMs }
        log(blockMessage(name, block), fields)
      },
      onFailure: (error) =>
        log(
          `${name} could not start its heartbeat thread (${String(error)}); it will lose its ` +
            'partitions if a handler blocks for longer than sessionTimeout',
          { event: 'streams.heartbeat_thread_failed', error: String(error) },
        ),
    })
  }

  /** Commits finished work and leaves the rest to other instances or to the next start. */
  close(): Promise<void> {
    this.#closing ??= this.#close().then(() => this.#settle!.resolve())
    return this.#closing
  }

  async #close(): Promise<void> {
    this.#isClosed = true
    this.#onOpened?.()
    this.#tasks.waiter.close()
    this.#membership.stop()
    const open = this.#tasks.partitions
    await this.#whileCalling(open, Promise.all([this.#reader, this.#drain(open)]))
    // Do not wait long for unreachable brokers: uncommitted records are processed again.
    await within(this.#cluster.clock, LAST_COMMIT_MS, this.#commitAll())
    await this.end()
  }

  /** Stops processing partitions, and finishes their calls, including those that commits cause. */
  async #drain(places: readonly TopicPartition[]): Promise<void> {
    const untilMs = this.#cluster.clock.monotonicMs() + DRAIN_MS
    await this.#tasks.finish(places)
    if (!this.#tasks.hasLateCalls) return
    do {
      await this.#commitAll()
      await this.#cluster.pause(AGAIN_MS)
    } while (this.#tasks.isDraining(places) && this.#cluster.clock.monotonicMs() < untilMs)
  }

  /** Waits for a drain as long as the partitions keep starting calls. */
  async #whileCalling(places: readonly TopicPartition[], drain: Promise<unknown>): Promise<void> {
    const { clock } = this.#cluster
    const endMs = clock.monotonicMs() + DRAIN_MS_MAX
    let isDone = false
    const done = drain.then(() => {
      isDone = true
    })
    for (let leftMs = DRAIN_MS; leftMs > 0 && !isDone; ) {
      await within(this.#cluster.clock, leftMs, done)
      leftMs = Math.min(endMs, this.#tasks.lastStartMs(places) + DRAIN_MS) - clock.monotonicMs()
    }
    if (isDone || this.#tasks.lastStartMs(places) === -Infinity) return
    const text = `aborting the calls of ${this.#app.name} that are still running`
    this.#options.log(`${text}; they and those of later records will be repeated`, {
      event: 'streams.handlers_aborted',
    })
  }

  /** Stops immediately, without committing anything more. */
  async end(): Promise<void> {
    this.#isClosed = true
    this.#commitTimer?.cancel()
    this.#tasks.close()
    await Promise.all([this.#membership.leave(), this.#opener.close(), this.#keeper?.close()])
    await this.#cluster.close()
    await this.#identity.release()
  }

  #fail(error: unknown): void {
    // Closing makes the requests in flight fail, also after a start that was rejected.
    if (this.#isClosed) return
    this.#failure = messageOf(error)
    // Work that finished before the failure is still committed.
    this.#closing = this.#close()
      .catch(() => this.end())
      .then(() => this.#settle!.reject(error))
  }

  /** Called by the membership on an unrecoverable error. */
  fail(error: unknown): void {
    void withExplanation(error, this.#cluster, this.#app).then((explained) => this.#fail(explained))
  }

  async #checkTopics(): Promise<void> {
    if (await this.#topics.check()) this.#membership.member.onPartitions()
    await this.#learnKeys()
  }

  async #learnKeys(): Promise<void> {
    if (this.#tasks.keyChecks.size === 0) return
    this.#tasks.learnKeys(await committedPositions(this.#cluster, this.#app))
  }

  async #read(): Promise<void> {
    if (this.#tasks.partitions.length === 0) await this.#untilOpened()
    else if (await this.#fetcher.fetch()) this.#scheduleCommit()
    else await this.#cluster.pause(FULL_PAUSE_MS)
  }

  #untilOpened(): Promise<void> {
    return new Promise((resolve) => {
      this.#onOpened = resolve
    })
  }

  /** Retries an operation until it succeeds or the brokers have been unreachable for minutes. */
  async #withRetries<T>(attempt: () => Promise<T>): Promise<T> {
    let failingSinceMs: number | undefined
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        const nowMs = this.#cluster.clock.monotonicMs()
        failingSinceMs ??= nowMs
        const isOver = this.#isClosed || nowMs - failingSinceMs > OUTAGE_MS_MAX
        if (isOver) throw error
        if (isTransient(error)) this.#logOutage(error)
        else if (isUnknownTopic(error) && nowMs - failingSinceMs < QUIET_MS) {
          // The topic may have been recreated since the request.
          const missing = await missingInput(this.#cluster, this.#app)
          if (missing !== undefined) throw missing
        } else throw error
        await this.#cluster.pause(FULL_PAUSE_MS)
      }
    }
  }

  #logOutage(error: unknown): void {
    const fields = { event: 'streams.brokers_unavailable' }
    const write = () => this.#options.log(outageMessage(this.#cluster, error), fields)
    this.#outageLine.write(this.#cluster.clock, write)
  }

  /** Opens each partition once its state is restored, while the others continue to be processed. */
  take(places: readonly TopicPartition[]): void {
    const ticket = {}
    for (const place of places) this.#tickets.set(keyOf(place), ticket)
    const found = this.#withRetries(async () => {
      const positions = await this.#membership.member.committed(places)
      for (const { metadata } of positions) this.#tasks.learn(progressIn(metadata))
      return positions
    })
    for (const place of places) {
      const before = this.#openings.get(keyOf(place))
      const opening = Promise.all([found, before]).then(([positions]) => {
        const position = positions.find((one) => keyOf(one) === keyOf(place))
        return position === undefined ? undefined : this.#open(position, ticket)
      })
      this.#openings.set(keyOf(place), opening)
      opening.catch((error) => {
        if (this.#isStarted && !this.#isClosed) this.fail(error)
      })
    }
  }

  async #open(found: CommittedPosition, ticket: object): Promise<void> {
    const isWanted = () => this.#tickets.get(keyOf(found)) === ticket && !this.#isClosed
    if (!isWanted()) return
    const { position, stores } = await this.#withRetries(() => this.#load(found))
    if (!isWanted()) {
      for (const { committed } of stores.values()) void committed.close()
      return
    }
    this.#tickets.delete(keyOf(found))
    this.#tasks.open(position, stores)
    this.#groupOffsets.set(keyOf(position), found.offset)
    this.#unclaimed.push(this.#topology.noted(position))
    this.#onOpened?.()
    this.#scheduleCommit()
  }

  async release(places: readonly TopicPartition[]): Promise<void> {
    for (const place of places) {
      this.#tickets.delete(keyOf(place))
      this.#recreated.delete(keyOf(place))
      this.#fetcher.leaving.add(keyOf(place))
    }
    const open = places.filter((place) => this.#tasks.partition(place) !== undefined)
    if (open.length > 0) {
      await this.#whileCalling(open, this.#drain(open))
      await this.#commitAll(() => this.#drop(open))
    }
    for (const place of places) this.#fetcher.leaving.delete(keyOf(place))
  }

  /** The tasks keep their state and their results, because the instance may still own them. */
  onLease(isHeld: boolean): void {
    if (isHeld || this.#tasks.partitions.length === 0) return
    this.#tasks.calls.interrupt()
    const text = `the session of ${this.#app.name} has expired; its handlers wait for the group`
    this.#options.log(text, { event: 'streams.suspended' })
  }

  lose(): void {
    this.#tickets.clear()
    this.#results = undefined
    this.#drop(this.#tasks.partitions)
  }

  #drop(places: readonly TopicPartition[]): void {
    for (const place of places) {
      this.#tasks.drop(place)
      this.#groupOffsets.delete(keyOf(place))
    }
    const dropped = new Set(places.map(keyOf))
    this.#unclaimed = this.#unclaimed.filter((one) => !dropped.has(keyOf(one)))
  }

  /** Determines a partition's starting offset and restores its state stores. */
  async #load(found: CommittedPosition) {
    const { topic, partition } = found
    const { offset, metadata } = this.#recreated.has(keyOf(found))
      ? { offset: 0, metadata: '' }
      : found
    // Another instance discovered this new partition first.
    if (!this.#topics.knows({ topic, partition })) await this.#topics.check()
    const isAdded = this.#topics.isAdded({ topic, partition })
    const startAt = isAdded ? 'earliest' : this.#topology.startOf({ topic, partition })
    const from = offset ?? (await this.#fetcher.startOf({ topic, partition }, startAt))
    const position = { topic, partition, offset: from, ...progressIn(metadata) }
    const { facts } = this.#topics
    const access: StoreAccess = {
      open: (source, at, end) => this.#opener.open(source, at, end),
      backupOf: (store) => facts.backupOf(store),
      rowBytesMax: facts.rowBytesMax,
      topology: this.#topology.topology,
      log: this.#options.log,
      waiter: this.#tasks.waiter,
      topologyKeys: () => this.#topology.read(),
      onBuilt: (name) => this.#topology.checkFollowed(name, position),
      isCompacted: (name) => facts.isCompacted(name),
      isEmpty: async (source, at) => isEmpty(await this.#changelog(source, at)),
    }
    return { position, stores: await loadStores(access, this.#app, position) }
  }

  #scheduleCommit(isUrgent = false): void {
    if (isUrgent && !this.#isCommitUrgent) this.#commitAfter(0)
    else if (this.#commitTimer === undefined) this.#commitAfter(this.#options.commitEveryMs)
  }

  #commitAfter(delayMs: number): void {
    this.#commitTimer?.cancel()
    this.#isCommitUrgent = delayMs === 0
    if (this.#isClosed) return
    this.#commitTimer = this.#cluster.clock.after(delayMs, () => {
      this.#commitTimer = undefined
      this.#isCommitUrgent = false
      void this.#commit()
    })
  }

  /** Commits all finished work, retrying through rebalances. `then` runs before the next commit. */
  async #commitAll(then?: () => void): Promise<void> {
    for (let isDone = false; !isDone; ) {
      await this.#commit((isCommitted) => {
        isDone = isCommitted || this.#membership.isLost || this.#cluster.isClosed
        if (isDone) then?.()
      })
      if (!isDone) await this.#cluster.pause(AGAIN_MS)
    }
  }

  /** Commits the work finished so far. `then` runs before the next commit. Never rejects. */
  #commit(then?: (isCommitted: boolean) => void): Promise<void> {
    if (this.#nextCommit === undefined) {
      const ended = this.#committing.then(() => this.#commitNext())
      this.#committing = ended
      this.#nextCommit = { ended, after: [] }
    }
    if (then !== undefined) this.#nextCommit.after.push(then)
    return this.#nextCommit.ended
  }

  async #commitNext(): Promise<void> {
    const { after } = this.#nextCommit!
    this.#nextCommit = undefined
    let isCommitted = true
    try {
      isCommitted = await this.#commitOnce()
    } catch (error) {
      this.lose()
      this.#fail(await withExplanation(error, this.#cluster, this.#app))
    }
    for (const one of after) one(isCommitted)
    if (!isCommitted) this.#commitAfter(AGAIN_MS)
    if (!this.#isHolding || this.#results !== undefined) return
    this.#isHolding = false
    this.#tasks.resume()
  }

  #holdFunctions(): void {
    if (this.#undisturbedLeft === 0 || this.#isHolding) return
    this.#undisturbedLeft--
    this.#isHolding = true
    this.#tasks.pause()
  }

  /** Returns false if another commit is needed, because this one was rejected. */
  async #commitOnce(): Promise<boolean> {
    const { isLost, member } = this.#membership
    const isSuspended = !member.lease.isHeld() && this.#tasks.partitions.length > 0
    if (isLost || isSuspended || !(await this.#claim())) return false
    this.#results ??= this.#gather()
    const results = this.#results
    if (results === undefined) return true
    const { outputs, positions, ends } = results
    const startedMs = this.#cluster.clock.monotonicMs()
    this.#holdFunctions()
    const slow = this.#cluster.clock.after(LOGGED_COMMIT_MS, () => this.#logSlowCommit(outputs))
    const outcome = await this.#committer
      .commit(outputs, positions, ends)
      .catch((error: unknown) => {
        if (this.#topics.facts.limitRows(error, outputs)) return 'undone' as const
        throw error
      })
      .finally(() => slow.cancel())
    const tookMs = this.#cluster.clock.monotonicMs() - startedMs
    if (tookMs >= SLOW_COMMIT_MS) this.#undisturbedLeft = UNDISTURBED_COMMITS
    this.#stats.commits.add(outcome)
    // The partitions were lost during the commit.
    if (results !== this.#results) return false
    if (outcome === 'undone') this.#reset()
    if (outcome === 'refused') results.outputs = []
    if (outcome === 'refused' || outcome === 'committed') this.#onWritten(outputs)
    if (outcome !== 'committed') return false
    this.#stats.commitSeconds.observe(tookMs / 1000)
    this.#results = undefined
    results.committed()
    for (const position of positions) this.#groupOffsets.set(keyOf(position), position.offset)
    this.#purge.onCommitted(positions)
    await this.#opener.whenWritable()
    return true
  }

  #onWritten(outputs: readonly Output[]): void {
    const oldestMs = new Map<string, number>()
    for (const { topic, record, isWatermark } of outputs) {
      if (isWatermark === true) continue
      this.#stats.recordsOut.add(topic)
      const { timestampMs = Infinity } = record
      if (timestampMs < (oldestMs.get(topic) ?? Infinity)) oldestMs.set(topic, timestampMs)
    }
    for (const [topic, timestampMs] of oldestMs) void this.#expired.check(topic, timestampMs)
  }

  #logSlowCommit(outputs: readonly Output[]): void {
    const topics = new Set(outputs.map(({ topic }) => topic))
    this.#options.log(slowCommitMessage(this.#cluster, this.#app, topics, LOGGED_COMMIT_MS), {
      event: 'streams.commit_slow',
      durationMs: LOGGED_COMMIT_MS,
    })
  }

  /** Claims partitions before their first transaction, so that a successor knows whom to fence. */
  async #claim(): Promise<boolean> {
    const positions = this.#unclaimed
    if (positions.length === 0) return true
    if (!(await this.#committer.claim(positions)) || this.#membership.isLost) return false
    const claimed = new Set(positions)
    this.#unclaimed = this.#unclaimed.filter((one) => !claimed.has(one))
    for (const one of positions) {
      this.#groupOffsets.set(keyOf(one), one.offset)
      this.#recreated.delete(keyOf(one))
    }
    return true
  }

  #gather(): Results | undefined {
    const batch = this.#tasks.take()
    const made = new Set(batch?.positions.map(keyOf))
    const positions = this.#tasks.partitions
      .map(({ committed }) => this.#topology.noted(committed))
      .filter((place) => {
        return made.has(keyOf(place)) || place.offset !== this.#groupOffsets.get(keyOf(place))
      })
    if (positions.length === 0) return undefined
    const ends = new Map<string, number>()
    const committed = () => batch?.committed((place) => ends.get(keyOf(place)))
    return { outputs: batch?.outputs ?? [], positions, ends, committed }
  }

  /**
   * Resets to the group's committed offsets. This is needed when the outcome of the last commit is
   * unknown, or when the disk has lost the state on which the results were based.
   */
  #reset(): void {
    this.lose()
    if (this.#isResetting) return
    this.#isResetting = true
    // The commit in progress may still succeed, so read the group's offsets only after it ends.
    void this.#committing.then(() => {
      this.#isResetting = false
      if (!this.#isClosed) this.take(this.#membership.assignment)
    })
  }
}
