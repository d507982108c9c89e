/**
 * An application at work: reads its share of the partitions, lets the engine run its functions, and
 * commits what they made. All of that goes on while the group changes; what moves to another
 * process is finished, committed and dropped.
 *
 * Invariant: a partition is opened where the group has committed, with the state as of there.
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
import type { Queries } from './flow/queries.ts'
import { Identity } from './identity.ts'
import { type Holder, Membership } from './membership.ts'
import { Figures, familiesOf } from './metrics.ts'
import type { Output } from './partition.ts'
import { committersOf } from './predecessors.ts'
import { Purge } from './purge.ts'
import { outageSentence, withSentence } from './sentences.ts'
import { TopicChangelog } from './state/changelog.ts'
import { Places } from './state/places.ts'
import { StoreOpener } from './state/store-opener.ts'
import type { Definition } from './step.ts'
import { TopicWatch } from './topic-watch.ts'
import { loadStores } from './topics.ts'
import { blockSentence } from './watchdog/monitor.ts'
import type { Watchdog } from './watchdog/watchdog.ts'
import { type OpenPartition, type Stores, Work } from './work.ts'

export interface RunOptions {
  readonly guarantee: 'exactly-once' | 'at-least-once'
  readonly commitEveryMs: number
  readonly sessionTimeoutMs: number
  readonly say: (line: string) => void
  readonly disk: StateDisk
  /** None in simulations, where nothing blocks. */
  readonly watchdog?: Watchdog
}

/** Where state is kept: see Places. */
export interface StateDisk {
  readonly disk: Disk
  readonly kv: KvStores
  readonly random: Random
  readonly root: string
  /** The name of this machine. */
  readonly host: string
}

/** What is being committed, until it is: what was taken of the work can't be taken again. */
interface Results {
  outputs: readonly Output[]
  readonly positions: readonly Position[]
  /** By `topic/partition`: the offset after the last record that was written there. */
  readonly ends: Map<string, number>
  /** There is more to commit at once. */
  readonly isCut: boolean
  readonly committed: () => void
}

interface Commit {
  readonly ended: Promise<void>
  /** Called before the next one. */
  readonly after: ((isCommitted: boolean) => void)[]
}

type Position = Place & { readonly offset: number }

/** Short: what one broker has waits for the answers of all. */
const POLL_MS = 50
/** From then on nothing more is read of a partition until something was committed. */
const PARTITION_RECORDS_MAX = 10_000
const FULL_PAUSE_MS = 10
/** Ten thousand small records: what one answer brings lies in memory, many times as large. */
const PARTITION_BYTES = 256 * 1024
/** In one turn of the event loop: heartbeats and commits come in between. */
const TURN_MS = 10
const RECORDS_BETWEEN_LOOKS = 32
/** Before what was refused while the group changed is committed again. */
const AGAIN_MS = 20
/** How long functions may finish before their partitions may go to others. */
const DRAIN_MS = 3000
const LAST_COMMIT_MS = 5000
/**
 * Functions that block between the requests of a transaction keep it from ending in time. After a
 * commit this slow, no function begins during the next ones.
 */
const SLOW_COMMIT_MS = 5000
const UNDISTURBED_COMMITS = 20
/** So long without brokers are waited for in silence, and then at all. */
const QUIET_MS = 5000
const OUTAGE_MS_MAX = 300_000
/** How often it is looked whether topics have changed. */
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
  readonly #figures = new Figures()
  #metrics: PrometheusMetrics | undefined
  readonly #outageLine = new RepeatedLine()
  /** What the group has, as far as is known; undefined: nothing yet. */
  readonly #groupOffsets = new Map<string, number | undefined>()
  /**
   * This process's partitions until they are open; a ticket that is gone, or another, ends that.
   */
  readonly #tickets = new Map<string, object>()
  /** The last opening of each, since two at a time would take each other's place. */
  readonly #openings = new Map<string, Promise<void>>()
  /** Opened, and not yet committed by this process. */
  #unclaimed: Position[] = []
  /** They will be others': nothing more of them is read. */
  readonly #leaving = new Set<string>()
  /** Which partitions the consumer reads. */
  readonly #reading = new Map<string, OpenPartition>()
  /** Ends the rest of a reader that had nothing to read. */
  #onOpened: (() => void) | undefined
  #commitTimer: Timer | undefined
  #committing: Promise<void> = Promise.resolve()
  /** The one that comes after the one under way, if anybody wants it. */
  #nextCommit: Commit | undefined
  #results: Results | undefined
  #undisturbedLeft = 0
  /** No function begins until the results at hand are committed, or given up. */
  #isHolding = false
  /** Nothing that is still under way counts. */
  #isAnew = false
  /** Until then `start` throws what fails. */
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
        this.#figures.dropped.add(`${node.name ?? node.kind} ${reason}`)
      },
      partitionCount: (topic) => cluster.known(topic)?.partitions.length ?? 0,
      say: options.say,
      onFinished: () => this.#scheduleCommit(),
      onFailure: (error) => {
        // What a function was told of its state may be the reason, and does not count.
        if (!this.#isAnew) this.#fail(error)
      },
    })
    this.#purge = new Purge(cluster, app)
    this.#topics = new TopicWatch(cluster, app)
    this.#consumer = new Consumer(cluster, {
      startAt: 'earliest',
      isolation: 'committed',
      maxWaitMs: POLL_MS,
      patienceMs: QUIET_MS,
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
        patienceMs: OUTAGE_MS_MAX,
        onJoined: () => {
          this.#figures.rebalances++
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
      places: new Places({ ...disk, clock, app: this.#app.name }),
      changelog: (source, partition) => {
        const place = { store: source.name, partition }
        return TopicChangelog.open(this.#cluster, source, partition, async () => {
          await this.#membership.fence.onHeldUp(await committersOf(this.#cluster, this.#app, place))
        })
      },
      say: this.#options.say,
      onLost: () => this.#beginAnew(),
    })
  }

  get queries(): Queries {
    return this.#work.queries
  }

  /** In the text format of Prometheus. */
  async metrics(): Promise<string> {
    this.#metrics ??= this.#makeMetrics()
    const page = await this.#metrics.render('prometheus')
    return Buffer.concat(page).toString()
  }

  #makeMetrics(): PrometheusMetrics {
    const metrics = new PrometheusMetrics(this.#cluster.clock, { hasProcess: false })
    for (const family of familiesOf(this.#app.name, this.#figures, () => this.#work)) {
      metrics.register(family)
    }
    return metrics
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Resolves when the application is closed; rejects when it had to end. */
  get finished(): Promise<void> {
    return this.#finished
  }

  /** Resolves when this process has its share. Throws errors with a sentence. */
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
      this.#figures.lastBlock = block
      this.#options.say(blockSentence(this.#app.name, block))
    })
  }

  /** Commits what is finished, and leaves the rest to others, or to the next start. */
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
    // Brokers that are gone keep nobody: what is not committed is done again.
    await this.#atMost(LAST_COMMIT_MS, this.#commitAll())
    await this.end()
  }

  /** At once: nothing more is committed. */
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
    // What was finished before it is committed all the same.
    this.#closing = this.#close()
      .catch(() => this.end())
      .then(() => this.#settle!.reject(error))
  }

  /** For the membership: a failure that nothing mends. */
  fail(error: unknown): void {
    void withSentence(error, this.#cluster, this.#app).then((said) => this.#fail(said))
  }

  async #watchTopics(): Promise<void> {
    try {
      for (;;) {
        await this.#cluster.pause(TOPICS_EVERY_MS)
        if (this.#isClosed) return
        const isOther = await this.#patiently(() => this.#topics.look())
        if (isOther) this.#membership.member.onPartitions()
      }
    } catch (error) {
      if (!this.#isClosed) this.fail(error)
    }
  }

  async #read(): Promise<void> {
    while (!this.#isClosed) {
      try {
        await this.#patiently(async () => {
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

  /** Until it works, or brokers were gone for minutes. */
  async #patiently<T>(attempt: () => Promise<T>): Promise<T> {
    let failingSinceMs: number | undefined
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        const nowMs = this.#cluster.clock.monotonicMs()
        failingSinceMs ??= nowMs
        const isOver = this.#isClosed || nowMs - failingSinceMs > OUTAGE_MS_MAX
        if (isOver || !isTransient(error)) throw error
        this.#outageLine.say(this.#cluster.clock, () => {
          this.#options.say(outageSentence(this.#cluster, error))
        })
        await this.#cluster.pause(FULL_PAUSE_MS)
      }
    }
  }

  /** Has the consumer read the partitions that have room. False when none has. */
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
          // What was read of it before it was opened says nothing about it.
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

  /**
   * Records of partitions that were dropped, or opened anew, since they were asked for are none.
   */
  async #take(fetched: readonly FetchedBatches[]): Promise<void> {
    for (const batches of fetched) {
      if (!this.#isRead(batches)) continue
      this.#rewindBefore(batches)
      if (this.#work.isFlowing(batches)) {
        this.#figures.recordsIn.add(batches.topic, this.#work.addBatches(batches))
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

  /** Those of one partition: functions begin at once. */
  async #takeRecords(records: readonly ConsumedRecord[]): Promise<void> {
    const { clock } = this.#cluster
    let untilMs = clock.monotonicMs() + TURN_MS
    for (const [at, record] of records.entries()) {
      if (at % RECORDS_BETWEEN_LOOKS === 0 && clock.monotonicMs() > untilMs) {
        this.#scheduleCommit()
        await new Promise<void>((resolve) => clock.soon(resolve))
        untilMs = clock.monotonicMs() + TURN_MS
      }
      if (!this.#isRead(record)) return
      this.#figures.recordsIn.add(record.topic)
      this.#work.addRecord(record)
    }
  }

  /** The log parted from what was read, or the topic was made anew: it is read from there again. */
  #rewindBefore({ topic, partition, fromOffset: offset }: FetchedBatches): void {
    const place = { topic, partition }
    if (offset >= this.#work.partition(place)!.readTo) return
    this.#options.say(
      `${topic}-${partition} has other records than were read before, from offset ${offset} on: ` +
        'they are processed too',
    )
    this.#work.rewind(place, offset)
    this.#reading.set(keyOf(place), this.#work.partition(place)!)
  }

  /** Opens partitions once their state is read: each by itself, while others are at work. */
  take(places: readonly Place[]): void {
    const ticket = {}
    for (const place of places) this.#tickets.set(keyOf(place), ticket)
    const found = this.#patiently(() => this.#membership.member.committed(places))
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
    const { position, stores } = await this.#patiently(() => this.#load(found))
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
      // One that is processed together with another may be gone already.
      if (this.#work.partition(place) !== undefined) this.#work.drop(place)
      this.#groupOffsets.delete(keyOf(place))
    }
    const dropped = new Set(places.map(keyOf))
    this.#unclaimed = this.#unclaimed.filter((one) => !dropped.has(keyOf(one)))
  }

  /** Where a partition begins, and with which state. */
  async #load({ topic, partition, offset }: CommittedPosition) {
    // Another process has heard of it first.
    if (!this.#topics.knows({ topic, partition })) await this.#topics.look()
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

  /**
   * All that is finished, also when the group changes meanwhile. `then` comes before the next one.
   */
  async #commitAll(then?: () => void): Promise<void> {
    for (let isDone = false; !isDone; ) {
      await this.#commit((isCommitted) => {
        isDone = isCommitted || this.#membership.isLost || this.#cluster.isClosed
        if (isDone) then?.()
      })
      if (!isDone) await this.#cluster.pause(AGAIN_MS)
    }
  }

  /** Of all that is finished by now; `then` comes before the next one. Never rejects. */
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
      this.#fail(await withSentence(error, this.#cluster, this.#app))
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

  /** False: another commit has to follow, for what was refused or what is left. */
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
    this.#figures.commits.add(outcome)
    // Others have it by now.
    if (results !== this.#results) return false
    if (outcome === 'undone') this.#beginAnew()
    if (outcome === 'refused') results.outputs = []
    if (outcome === 'refused' || outcome === 'committed') {
      for (const { topic } of outputs) this.#figures.recordsOut.add(topic)
    }
    if (outcome !== 'committed') return false
    this.#figures.commitSeconds.observe(tookMs / 1000)
    this.#results = undefined
    results.committed()
    for (const position of positions) this.#know(position, position.offset)
    this.#purge.onCommitted(positions)
    await this.#opener.room()
    return !results.isCut
  }

  /** Before the first transaction of a partition: whoever takes it over knows whose that may be. */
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
    const { outputs = [], isCut = false } = batch ?? {}
    return { outputs, positions, ends, isCut, committed }
  }

  /**
   * From what the group has: nobody else knows whether the last results count, or the disk has lost
   * what they were made of.
   */
  #beginAnew(): void {
    this.lose()
    if (this.#isAnew) return
    this.#isAnew = true
    // What is being committed may count all the same: the group tells afterwards.
    void this.#committing.then(() => {
      this.#isAnew = false
      if (!this.#isClosed) this.take(this.#membership.share)
    })
  }

  #know(place: Place, offset: number | undefined): void {
    this.#groupOffsets.set(keyOf(place), offset)
  }
}

const keyOf = ({ topic, partition }: Place): string => `${topic}/${partition}`

const nameOf = ({ topic, index }: OpenPartition): string => `${topic}/${index}`

/** Those of a partition that is another process's by now. */
function closeStores(stores: Stores): void {
  for (const store of stores.values()) {
    void ('committed' in store ? store.committed : store).close()
  }
}
