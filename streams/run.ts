/**
 * The runtime of an application instance: it fetches the assigned partitions, processes their
 * records and commits the results. Processing continues during a rebalance; partitions that move to
 * another instance are finished, committed and dropped.
 *
 * Invariant: a partition is opened at the group's committed offset, with the state at that offset.
 */

import type { Timer } from '../base/clock.ts'
import type { Disk } from '../base/disk.ts'
import type { KvStores } from '../base/kv.ts'
import type { Random } from '../base/random.ts'
import { PrometheusMetrics } from '../base/real/exposition.ts'
import { RepeatedLine } from '../base/repeated-line.ts'
import type { Cluster } from '../kafka/client/cluster.ts'
import { Consumer } from '../kafka/client/consumer.ts'
import {
  type ConsumedRecord,
  type FetchedBatches,
  recordsOf,
} from '../kafka/client/fetched-batches.ts'
import type { CommittedPosition } from '../kafka/client/group-member.ts'
import { isTransient } from '../kafka/client/retry.ts'
import { AtLeastOnce, type Committer, ExactlyOnce } from './committer.ts'
import type { Place } from './engine.ts'
import { outageMessage, withExplanation } from './error-messages.ts'
import type { Queries } from './flow/queries.ts'
import { Identity } from './identity.ts'
import type { Log } from './log.ts'
import { type Holder, Membership } from './membership.ts'
import { AppMetrics, familiesOf } from './metrics.ts'
import type { Output } from './partition.ts'
import { committersOf } from './predecessors.ts'
import { Purge } from './purge.ts'
import { TopicChangelog } from './state/changelog.ts'
import { StateDirectories } from './state/state-directories.ts'
import { StoreOpener } from './state/store-opener.ts'
import type { Definition } from './step.ts'
import { loadStores } from './topic-setup.ts'
import { TopicWatch } from './topic-watch.ts'
import { blockMessage } from './watchdog/monitor.ts'
import type { Watchdog } from './watchdog/watchdog.ts'
import { type OpenPartition, type Stores, Work } from './work.ts'

export interface RunOptions {
  readonly guarantee: 'exactly-once' | 'at-least-once'
  readonly commitEveryMs: number
  readonly sessionTimeoutMs: number
  readonly log: Log
  readonly disk: StateDisk
  /** Absent in simulations, where the event loop never blocks. */
  readonly watchdog?: Watchdog
}

/** The location of local state. See `StateDirectories` for the directory layout. */
export interface StateDisk {
  readonly disk: Disk
  readonly kv: KvStores
  readonly random: Random
  readonly root: string
  /** The host name. */
  readonly host: string
}

/** Results being committed. They are held until that succeeds, as they cannot be taken again. */
interface Results {
  outputs: readonly Output[]
  readonly positions: readonly Position[]
  /** The offset after the last record written to each partition, keyed by `topic/partition`. */
  readonly ends: Map<string, number>
  /** Whether more results are ready, so that another commit should follow immediately. */
  readonly hasMore: boolean
  readonly committed: () => void
}

interface Commit {
  readonly ended: Promise<void>
  /** Callbacks that run after this commit and before the next one starts. */
  readonly after: ((isCommitted: boolean) => void)[]
}

type Position = Place & { readonly offset: number }

/** Kept short, because a poll returns no records until every broker has responded. */
const POLL_MS = 50
/** Backpressure: with this many pending records, a partition is not fetched until a commit. */
const PARTITION_RECORDS_MAX = 10_000
const FULL_PAUSE_MS = 10
/** The fetch size per partition: about 10,000 small records, which grow many times in memory. */
const PARTITION_BYTES = 256 * 1024
/** The processing time per turn of the event loop. Heartbeats and commits run between turns. */
const TURN_MS = 10
const RECORDS_BETWEEN_CLOCK_READS = 32
/** The backoff before retrying a commit that was rejected during a rebalance. */
const AGAIN_MS = 20
/** How long running handlers may take to finish before their partitions are released. */
const DRAIN_MS = 3000
const LAST_COMMIT_MS = 5000
/**
 * Handlers that block between the requests of a transaction can make it time out. After a commit
 * this slow, no handler is started during the next UNDISTURBED_COMMITS commits.
 */
const SLOW_COMMIT_MS = 5000
const UNDISTURBED_COMMITS = 20
/** How long a broker outage lasts before it is logged, and before the application fails. */
const QUIET_MS = 5000
const OUTAGE_MS_MAX = 300_000
/** The interval between checks for changes to the input topics. */
const TOPICS_EVERY_MS = 30_000

export class Run implements Holder {
  readonly #cluster: Cluster
  readonly #app: Definition
  readonly #options: RunOptions
  readonly #work: Work
  readonly #consumer: Consumer
  readonly #topics: TopicWatch
  readonly #identity: Identity
  readonly #membership: Membership
  readonly #committer: Committer
  readonly #purge: Purge
  readonly #opener: StoreOpener
  readonly #stats = new AppMetrics()
  #metrics: PrometheusMetrics | undefined
  readonly #outageLine = new RepeatedLine()
  /** The last known committed offset of each partition, or undefined if it has none. */
  readonly #groupOffsets = new Map<string, number | undefined>()
  /** A token for each partition being opened. Removing or replacing it cancels the opening. */
  readonly #tickets = new Map<string, object>()
  /** The latest opening of each partition. Openings run in sequence, or they would conflict. */
  readonly #openings = new Map<string, Promise<void>>()
  /** Partitions that are open but for which this instance has not yet committed an offset. */
  #unclaimed: Position[] = []
  /** Partitions that are being revoked and are no longer fetched. */
  readonly #leaving = new Set<string>()
  /** The partitions that the consumer is fetching. */
  readonly #reading = new Map<string, OpenPartition>()
  /** Wakes the fetch loop when it is waiting for a partition to open. */
  #onOpened: (() => void) | undefined
  #commitTimer: Timer | undefined
  #committing: Promise<void> = Promise.resolve()
  /** The commit queued after the one in progress, if one has been requested. */
  #nextCommit: Commit | undefined
  #results: Results | undefined
  #undisturbedLeft = 0
  /** Whether handlers are paused until the pending results are committed or discarded. */
  #isHolding = false
  /** Whether the instance is resetting to its committed offsets and discarding work in progress. */
  #isResetting = false
  /** Until this is set, failures are thrown from `start`. */
  #isStarted = false
  #isClosed = false
  #reader: Promise<void> | undefined
  #closing: Promise<void> | undefined
  readonly #finished: Promise<void>
  #settle: { resolve: () => void; reject: (error: unknown) => void } | undefined

  constructor(cluster: Cluster, app: Definition, options: RunOptions) {
    this.#cluster = cluster
    this.#app = app
    this.#options = options
    this.#work = new Work(app, {
      clock: cluster.clock,
      isEager: false,
      onDrop: (node, reason) => {
        this.#stats.dropped.add(`${node.name ?? node.kind} ${reason}`)
      },
      partitionCount: (topic) => cluster.known(topic)?.partitions.length ?? 0,
      log: options.log,
      onFinished: () => this.#scheduleCommit(),
      onFailure: (error) => {
        // During a reset, the failure may come from state that is being discarded.
        if (!this.#isResetting) this.#fail(error)
      },
    })
    this.#purge = new Purge(cluster, app)
    this.#topics = new TopicWatch(cluster, app)
    this.#consumer = new Consumer(cluster, {
      startAt: 'earliest',
      isolation: 'committed',
      maxWaitMs: POLL_MS,
      retryTimeoutMs: QUIET_MS,
      partitionBytes: PARTITION_BYTES,
      lane: 'records',
    })
    this.#identity = new Identity({ ...options.disk, app: app.name })
    const ids = { group: app.name, transactionalId: `${app.name}-${this.#identity.id}` }
    this.#membership = new Membership(
      cluster,
      app,
      {
        ...options,
        identity: this.#identity,
        retryTimeoutMs: OUTAGE_MS_MAX,
        onJoined: () => {
          this.#stats.rebalances++
          options.watchdog?.onJoined(this.#membership.member.identity)
        },
      },
      this,
    )
    const { member } = this.#membership
    this.#opener = this.#makeOpener()
    this.#committer =
      options.guarantee === 'exactly-once'
        ? new ExactlyOnce(cluster, member, ids)
        : new AtLeastOnce(cluster, member)
    this.#finished = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject }
    })
  }

  #makeOpener(): StoreOpener {
    const { clock } = this.#cluster
    const { kv, ...disk } = this.#options.disk
    return new StoreOpener({
      clock,
      kv,
      places: new StateDirectories({ ...disk, clock, app: this.#app.name }),
      changelog: (source, partition) => {
        const place = { store: source.name, partition }
        return TopicChangelog.open(this.#cluster, source, partition, async () => {
          await this.#membership.fence.onHeldUp(await committersOf(this.#cluster, this.#app, place))
        })
      },
      log: this.#options.log,
      onLost: () => this.#reset(),
    })
  }

  get queries(): Queries {
    return this.#work.queries
  }

  /** Renders the metrics in the Prometheus text format. */
  async metrics(): Promise<string> {
    this.#metrics ??= this.#makeMetrics()
    const page = await this.#metrics.render('prometheus')
    return Buffer.concat(page).toString()
  }

  #makeMetrics(): PrometheusMetrics {
    const metrics = new PrometheusMetrics(this.#cluster.clock, { hasProcess: false })
    for (const family of familiesOf(this.#app.name, this.#stats, () => this.#work)) {
      metrics.register(family)
    }
    return metrics
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Resolves when the application is closed, and rejects if it stops because of an error. */
  get finished(): Promise<void> {
    return this.#finished
  }

  /** Resolves when this instance has its assignment. Errors have messages meant for the user. */
  async start(): Promise<void> {
    await this.#topics.prepare()
    this.#startWatchdog()
    await this.#committer.open()
    this.#reader = this.#read()
    await this.#membership.start()
    await Promise.all(this.#openings.values())
    this.#isStarted = true
    void this.#watchTopics()
  }

  #startWatchdog(): void {
    if (this.#isClosed) return
    this.#options.watchdog?.start(this.#work.activity, (block) => {
      this.#stats.lastBlock = block
      this.#options.log(blockMessage(this.#app.name, block), {
        event: 'streams.event_loop_blocked',
        durationMs: block.forMs,
      })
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
    this.#membership.stop()
    this.#work.pause()
    await this.#atMost(DRAIN_MS, Promise.all([this.#reader, this.#work.idle()]))
    // Do not wait long for unreachable brokers: uncommitted records are processed again.
    await this.#atMost(LAST_COMMIT_MS, this.#commitAll())
    await this.end()
  }

  /** Stops immediately, without committing anything more. */
  async end(): Promise<void> {
    this.#isClosed = true
    this.#commitTimer?.cancel()
    this.#work.close()
    await Promise.all([
      this.#membership.leave(),
      this.#opener.close(),
      this.#options.watchdog?.close(),
    ])
    await this.#cluster.close()
    await this.#identity.release()
  }

  #fail(error: unknown): void {
    if (this.#closing !== undefined) return
    // Work that finished before the failure is still committed.
    this.#closing = this.#close()
      .catch(() => this.end())
      .then(() => this.#settle!.reject(error))
  }

  /** Called by the membership on an unrecoverable error. */
  fail(error: unknown): void {
    void withExplanation(error, this.#cluster, this.#app).then((explained) => this.#fail(explained))
  }

  async #watchTopics(): Promise<void> {
    try {
      for (;;) {
        await this.#cluster.pause(TOPICS_EVERY_MS)
        if (this.#isClosed) return
        const isOther = await this.#withRetries(() => this.#topics.check())
        if (isOther) this.#membership.member.onPartitions()
      }
    } catch (error) {
      if (!this.#isClosed) this.fail(error)
    }
  }

  async #read(): Promise<void> {
    while (!this.#isClosed) {
      try {
        await this.#withRetries(async () => {
          if (this.#work.partitions.length === 0) await this.#untilOpened()
          else if (await this.#point()) await this.#take(await this.#consumer.pollBatches())
          else await this.#cluster.pause(FULL_PAUSE_MS)
        })
      } catch (error) {
        this.fail(error)
        return
      }
    }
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
        if (isOver || !isTransient(error)) throw error
        this.#outageLine.write(this.#cluster.clock, () => {
          this.#options.log(outageMessage(this.#cluster, error), {
            event: 'streams.brokers_unavailable',
          })
        })
        await this.#cluster.pause(FULL_PAUSE_MS)
      }
    }
  }

  /** Assigns the consumer the partitions that are not full. Returns false if there are none. */
  async #point(): Promise<boolean> {
    const open = this.#work.partitions.filter((one) => {
      return one.size < PARTITION_RECORDS_MAX && !this.#leaving.has(nameOf(one))
    })
    const isSame =
      open.length === this.#reading.size &&
      open.every((one) => this.#reading.get(nameOf(one)) === one)
    if (!isSame) {
      const epochs = new Map(
        this.#consumer.positions().map((one) => [`${one.topic}/${one.partition}`, one.epoch]),
      )
      await this.#consumer.assign(
        open.map((one) => {
          // A leader epoch seen before the partition was reopened no longer applies.
          const isRead = this.#reading.get(nameOf(one)) === one
          const epoch = isRead ? epochs.get(nameOf(one)) : undefined
          return { topic: one.topic, partition: one.index, offset: one.readTo, epoch }
        }),
      )
      this.#reading.clear()
      for (const one of open) this.#reading.set(nameOf(one), one)
    }
    return open.length > 0
  }

  /** Queues fetched records, ignoring partitions dropped or reopened since the fetch was sent. */
  async #take(fetched: readonly FetchedBatches[]): Promise<void> {
    for (const batches of fetched) {
      if (!this.#isRead(batches)) continue
      this.#rewindBefore(batches)
      if (this.#work.isFlowing(batches)) {
        this.#stats.recordsIn.add(batches.topic, this.#work.addBatches(batches))
      } else {
        await this.#takeRecords(recordsOf(batches))
      }
    }
    for (const position of this.#consumer.positions()) {
      if (!this.#isRead(position)) continue
      this.#work.partition(position)!.passTo(position.offset, position.endOffset)
    }
    this.#scheduleCommit()
  }

  #isRead(place: Place): boolean {
    const known = this.#work.partition(place)
    const isSame = known !== undefined && known === this.#reading.get(keyOf(place))
    return isSame && !this.#leaving.has(keyOf(place))
  }

  /** Passes the records of one partition to the handlers, which start immediately. */
  async #takeRecords(records: readonly ConsumedRecord[]): Promise<void> {
    const { clock } = this.#cluster
    let untilMs = clock.monotonicMs() + TURN_MS
    for (const [at, record] of records.entries()) {
      if (at % RECORDS_BETWEEN_CLOCK_READS === 0 && clock.monotonicMs() > untilMs) {
        this.#scheduleCommit()
        await new Promise<void>((resolve) => clock.soon(resolve))
        untilMs = clock.monotonicMs() + TURN_MS
      }
      if (!this.#isRead(record)) return
      this.#stats.recordsIn.add(record.topic)
      this.#work.addRecord(record)
    }
  }

  /** Rewinds a partition if its log diverged from what was fetched or the topic was recreated. */
  #rewindBefore({ topic, partition, fromOffset: offset }: FetchedBatches): void {
    const place = { topic, partition }
    if (offset >= this.#work.partition(place)!.readTo) return
    this.#options.log(
      `${topic}-${partition} was truncated or recreated; ` +
        `processing its new records from offset ${offset}`,
      { event: 'streams.partition_rewound', topic, partition, offset },
    )
    this.#work.rewind(place, offset)
    this.#reading.set(keyOf(place), this.#work.partition(place)!)
  }

  /** Opens each partition once its state is restored, while the others continue to be processed. */
  take(places: readonly Place[]): void {
    const ticket = {}
    for (const place of places) this.#tickets.set(keyOf(place), ticket)
    const found = this.#withRetries(() => this.#membership.member.committed(places))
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
      closeStores(stores)
      return
    }
    this.#tickets.delete(keyOf(found))
    this.#work.open(position, stores)
    this.#know(position, found.offset)
    this.#unclaimed.push(position)
    this.#onOpened?.()
    this.#scheduleCommit()
  }

  async release(places: readonly Place[]): Promise<void> {
    for (const place of places) {
      this.#tickets.delete(keyOf(place))
      this.#leaving.add(keyOf(place))
    }
    const open = places.filter((place) => this.#work.partition(place) !== undefined)
    if (open.length > 0) {
      await this.#atMost(DRAIN_MS, this.#work.finish(open))
      await this.#commitAll(() => this.#drop(open))
    }
    for (const place of places) this.#leaving.delete(keyOf(place))
  }

  lose(): void {
    this.#tickets.clear()
    this.#results = undefined
    this.#drop(this.#work.partitions.map(({ topic, index }) => ({ topic, partition: index })))
  }

  #drop(places: readonly Place[]): void {
    for (const place of places) {
      // The partition may already have been dropped with another one of the same task.
      if (this.#work.partition(place) !== undefined) this.#work.drop(place)
      this.#groupOffsets.delete(keyOf(place))
    }
    const dropped = new Set(places.map(keyOf))
    this.#unclaimed = this.#unclaimed.filter((one) => !dropped.has(keyOf(one)))
  }

  /** Determines a partition's starting offset and restores its state stores. */
  async #load({ topic, partition, offset }: CommittedPosition) {
    // Another instance discovered this new partition first.
    if (!this.#topics.knows({ topic, partition })) await this.#topics.check()
    const from = offset ?? (await this.#consumer.offset(topic, partition, 'earliest'))
    const position = { topic, partition, offset: from }
    return { position, stores: await loadStores(this.#opener, this.#app, position) }
  }

  async #atMost(limitMs: number, done: Promise<unknown>): Promise<void> {
    let timer: Timer | undefined
    const limit = new Promise<void>((resolve) => {
      timer = this.#cluster.clock.after(limitMs, resolve)
    })
    await Promise.race([done, limit])
    timer?.cancel()
  }

  #scheduleCommit(): void {
    if (this.#commitTimer === undefined) this.#commitAfter(this.#options.commitEveryMs)
  }

  #commitAfter(delayMs: number): void {
    this.#commitTimer?.cancel()
    if (this.#isClosed) return
    this.#commitTimer = this.#cluster.clock.after(delayMs, () => {
      this.#commitTimer = undefined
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
    if (!this.#isHolding || this.#results !== undefined || this.#isClosed) return
    this.#isHolding = false
    this.#work.resume()
  }

  #holdFunctions(): void {
    if (this.#undisturbedLeft === 0 || this.#isHolding) return
    this.#undisturbedLeft--
    this.#isHolding = true
    this.#work.pause()
  }

  /** Returns false if another commit is needed, because this one was rejected or work remains. */
  async #commitOnce(): Promise<boolean> {
    if (this.#membership.isLost || !(await this.#claim())) return false
    this.#results ??= this.#gather()
    const results = this.#results
    if (results === undefined) return true
    const { outputs, positions, ends } = results
    const startedMs = this.#cluster.clock.monotonicMs()
    this.#holdFunctions()
    const outcome = await this.#committer.commit(outputs, positions, ends)
    const tookMs = this.#cluster.clock.monotonicMs() - startedMs
    if (tookMs >= SLOW_COMMIT_MS) this.#undisturbedLeft = UNDISTURBED_COMMITS
    this.#stats.commits.add(outcome)
    // The partitions were lost during the commit.
    if (results !== this.#results) return false
    if (outcome === 'undone') this.#reset()
    if (outcome === 'refused') results.outputs = []
    if (outcome === 'refused' || outcome === 'committed') {
      for (const { topic } of outputs) this.#stats.recordsOut.add(topic)
    }
    if (outcome !== 'committed') return false
    this.#stats.commitSeconds.observe(tookMs / 1000)
    this.#results = undefined
    results.committed()
    for (const position of positions) this.#know(position, position.offset)
    this.#purge.onCommitted(positions)
    await this.#opener.whenWritable()
    return !results.hasMore
  }

  /** Claims partitions before their first transaction, so that a successor knows whom to fence. */
  async #claim(): Promise<boolean> {
    const positions = this.#unclaimed
    if (positions.length === 0) return true
    if (!(await this.#committer.claim(positions)) || this.#membership.isLost) return false
    const claimed = new Set(positions)
    this.#unclaimed = this.#unclaimed.filter((one) => !claimed.has(one))
    for (const one of positions) this.#know(one, one.offset)
    return true
  }

  #gather(): Results | undefined {
    const batch = this.#work.take()
    const made = new Set(batch?.positions.map(keyOf))
    const positions = this.#work.partitions
      .map(({ topic, index, committedTo }) => ({ topic, partition: index, offset: committedTo }))
      .filter((place) => {
        return made.has(keyOf(place)) || place.offset !== this.#groupOffsets.get(keyOf(place))
      })
    if (positions.length === 0) return undefined
    const ends = new Map<string, number>()
    const committed = () => batch?.committed((place) => ends.get(keyOf(place)))
    const { outputs = [], hasMore = false } = batch ?? {}
    return { outputs, positions, ends, hasMore, committed }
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

  #know(place: Place, offset: number | undefined): void {
    this.#groupOffsets.set(keyOf(place), offset)
  }
}

const keyOf = ({ topic, partition }: Place): string => `${topic}/${partition}`

const nameOf = ({ topic, index }: OpenPartition): string => `${topic}/${index}`

/** Closes the stores of a partition that is no longer assigned to this instance. */
function closeStores(stores: Stores): void {
  for (const store of stores.values()) {
    void ('committed' in store ? store.committed : store).close()
  }
}
