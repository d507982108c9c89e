/**
 * The partitions of an instance. Each is `take`n from the group, opened once its state is restored,
 * and finally `release`d (drained, committed and dropped) or lost. The others continue meanwhile.
 *
 * Invariant: a partition is opened at the group's committed offset, with the state at that offset.
 */

import { within } from '../../../base/clock.ts'
import type { Holder } from '../../client/group/membership.ts'
import { lostTopic } from '../error-messages.ts'
import { DRAIN_MS_MAX } from '../flow/calls/lanes.ts'
import { expireCopy } from '../flow/windows/windowed-state.ts'
import { hasState, inputsOf, startAtOf } from '../graph/definition.ts'
import { topicsOf } from '../graph/graph.ts'
import { internalTopicsOf } from '../graph/topics.ts'
import { migrate } from '../migrations/migrate.ts'
import { checkRounded } from '../migrations/rounded-state.ts'
import { progressIn } from '../offset-metadata.ts'
import { keyOf, type Output, type Position, type TopicPartition } from '../partition.ts'
import { committedPositions } from '../predecessors.ts'
import { type Found, recreatedInput } from '../release/checkpoints.ts'
import { loadStores, type StoreAccess } from '../release/task-stores.ts'
import { type Changelog, isEmpty, openChangelog } from '../state/changelog.ts'
import type { StoreSource } from '../state/committed-store.ts'
import { StateDirectories } from '../state/state-directories.ts'
import { StoreCopies } from '../state/store-copies.ts'
import { StoreOpener } from '../state/store-opener.ts'
import { StateError } from '../state-error.ts'
import { querySourceOf } from '../stores/foreign-records.ts'
import type { Remote } from '../tasks/queries.ts'
import { TopicIds } from '../topics/topic-ids.ts'
import { AGAIN_MS, type CommitListener, CommitLoop } from './commit-loop.ts'
import { Fetcher } from './fetcher.ts'
import { Membership } from './membership.ts'
import type { RunContext } from './run-context.ts'

/** How long a drain waits for one call. */
const DRAIN_MS = 3000
/** Thrown to end the migration of a partition that this instance no longer has. */
const UNWANTED = Symbol('unwanted')

export class Assignment implements Holder, CommitListener {
  readonly membership: Membership
  readonly fetcher: Fetcher
  readonly commits: CommitLoop
  readonly opener: StoreOpener
  /** Whether the instance is resetting to its committed offsets and discarding work in progress. */
  isResetting = false
  readonly #run: RunContext
  readonly #copies: StoreCopies
  readonly #topicIds: TopicIds
  /** The unclaimed partitions whose committed offsets may belong to an earlier topic. */
  readonly #recreated = new Set<string>()
  /** A token for each partition being opened. Removing or replacing it cancels the opening. */
  readonly #tickets = new Map<string, object>()
  /** The latest opening of each partition. Openings run in sequence, or they would conflict. */
  readonly #openings = new Map<string, Promise<void>>()

  constructor(run: RunContext) {
    const { cluster, app, options } = run
    const { clock } = cluster
    const { kv, ...disk } = options.disk
    this.#run = run
    const topics = hasState(app) ? [...inputsOf(app), ...internalTopicsOf(app)] : []
    this.#topicIds = new TopicIds(cluster, topics)
    this.fetcher = new Fetcher(run, {
      onFetched: () => this.#checkTopicIds(),
      onOvertaken: () => this.reset(),
      onPartitions: () => this.onPartitions(),
    })
    this.membership = new Membership(run, this)
    this.opener = new StoreOpener({
      clock,
      kv,
      places: new StateDirectories({ ...disk, clock, app: app.name }),
      changelog: (source, partition) => this.#changelog(source, partition),
      log: options.log,
      onLost: () => {
        this.#copies.clear()
        this.reset()
      },
    })
    this.#copies = new StoreCopies({
      clock,
      changelog: (source, partition) => this.#changelog(source, partition),
      open: (source, partition, end) => this.opener.open(source, partition, end),
    })
    this.commits = new CommitLoop(run, this.membership, this)
  }

  /** Opens each partition once its state is restored, while the others continue to be processed. */
  take(places: readonly TopicPartition[]): void {
    this.#topicIds.remember()
    const ticket = {}
    for (const place of places) this.#tickets.set(keyOf(place), ticket)
    const found = this.#run.withRetries(async () => {
      const { topics, checkpoints } = this.#run
      await this.#run.topology.checkCurrent(places)
      // Another instance can have discovered a new partition first.
      if (!places.every((place) => topics.knows(place)) && (await topics.check()))
        this.#run.tasks.tick()
      return checkpoints.positions(() => this.membership.member.committed(places))
    })
    for (const place of places) {
      const before = this.#openings.get(keyOf(place))
      const opening = Promise.all([found, before]).then(([positions]) => {
        const position = positions.find((one) => keyOf(one) === keyOf(place))
        return position === undefined ? undefined : this.#open(position, ticket)
      })
      this.#openings.set(keyOf(place), opening)
      opening.catch((error) => {
        if (this.#run.phase.name === 'running') this.fail(error)
      })
    }
  }

  whenOpen(): Promise<unknown> {
    return Promise.all(this.#openings.values())
  }

  async #open(found: Found, ticket: object): Promise<void> {
    const isWanted = () => this.#tickets.get(keyOf(found)) === ticket && !this.#run.isClosed
    if (!isWanted()) return
    const loaded = await this.#run
      .withRetries(() => this.#load(found, isWanted))
      .catch((error: unknown) => (error === UNWANTED ? undefined : Promise.reject(error)))
    if (loaded === undefined) return
    const { position, stores } = loaded
    if (!isWanted()) {
      for (const { committed } of stores.values()) void committed.close()
      return
    }
    this.#tickets.delete(keyOf(found))
    this.#run.tasks.open(position, stores)
    this.fetcher.wake()
    this.commits.add(position, found.offset)
  }

  /** Determines a partition's starting offset, and migrates and restores its state stores. */
  async #load(found: Found, isWanted: () => boolean) {
    const { topics, topology, options, tasks, app, checkpoints } = this.#run
    const { topic, partition } = found
    // A coordinator can offer the log start offset for an added partition, which would hide a gap.
    const isUnread =
      this.#recreated.has(keyOf(found)) || (topology.wasAdded(found) && checkpoints.isUnread(found))
    const { offset, metadata } = isUnread ? { offset: 0, metadata: '' } : found
    const startAt = topology.wasAdded(found) ? 'earliest' : startAtOf(app, topic)
    const from = offset ?? (await this.fetcher.startOf(found, startAt))
    const position = { topic, partition, offset: from, ...progressIn(metadata) }
    const access: StoreAccess = {
      open: (source, at, end) => this.opener.open(source, at, end),
      backupOf: (store) => topics.backupOf(store),
      rowBytesMax: topics.rowBytesMax,
      topology: topology.topology,
      log: options.log,
      waiter: tasks.waiter,
      topologyKeys: () => topology.refresh(),
      onBuilt: (name) => topology.checkFollowed(name, position),
      isCompacted: (name) => topics.isCompacted(name),
      mayLackTombstones: (source, at) => this.#mayLackTombstones(source, at),
      isEmpty: async (source, at) => isEmpty(await this.#changelog(source, at)),
    }
    const commit = async (outputs: readonly Output[]) => {
      const ends = await this.commits.commitUnopened(outputs, position, isWanted)
      if (ends === undefined) throw UNWANTED
      return ends
    }
    const migrated = await migrate({ ...access, commit }, app, position)
    return checkRounded(access, app, migrated, await loadStores(access, app, migrated))
  }

  async #mayLackTombstones(source: StoreSource, position: Position): Promise<boolean> {
    const { partition, offset, reachedMs = -1 } = position
    if (!this.#run.topics.isCompacted(source.changelog)) return false
    const topic = await this.#changelog(source, partition)
    if ((await topic.end()) <= offset) return false
    const isOld = this.#run.cluster.clock.nowMs() - reachedMs > (await topic.copyAgeMsMax())
    // A topic that once had retention lacks rows that were never deleted.
    return isOld && (await topic.start()) === 0
  }

  onPartitions(): void {
    this.#run.tasks.tick()
    this.membership.member.onPartitions()
  }

  onClaimed(place: TopicPartition): void {
    this.#recreated.delete(keyOf(place))
  }

  onCommitted(): Promise<void> {
    return this.opener.whenWritable()
  }

  async release(places: readonly TopicPartition[]): Promise<void> {
    for (const place of places) {
      this.#tickets.delete(keyOf(place))
      this.#recreated.delete(keyOf(place))
      this.fetcher.leaving.add(keyOf(place))
    }
    const open = places.filter((place) => this.#run.tasks.partition(place) !== undefined)
    if (open.length > 0) {
      await this.drain(open)
      await this.commits.commitAll(() => this.commits.drop(open))
    }
    // A migration may be committing for a partition that is not open yet.
    if (open.length < places.length) await this.commits.ended
    for (const place of places) this.fetcher.leaving.delete(keyOf(place))
  }

  /** Waits for a drain, and for the fetch loop, as long as the partitions keep starting calls. */
  async drain(places: readonly TopicPartition[], fetching?: Promise<void>): Promise<void> {
    const { cluster, tasks, app, options } = this.#run
    const { clock } = cluster
    const endMs = clock.monotonicMs() + DRAIN_MS_MAX
    let isDone = false
    const done = Promise.all([fetching, this.#finish(places)]).then(() => {
      isDone = true
    })
    for (let leftMs = DRAIN_MS; leftMs > 0 && !isDone;) {
      await within(clock, leftMs, done)
      leftMs = Math.min(endMs, tasks.lastStartMs(places) + DRAIN_MS) - clock.monotonicMs()
    }
    if (isDone || tasks.lastStartMs(places) === -Infinity) return
    const text = `aborting the calls of ${app.name} that are still running`
    options.log(`${text}; they and those of later records will be repeated`, {
      event: 'streams.handlers_aborted',
    })
  }

  /** Stops processing partitions, and finishes their calls, including those that commits cause. */
  async #finish(places: readonly TopicPartition[]): Promise<void> {
    const { cluster, tasks } = this.#run
    const untilMs = cluster.clock.monotonicMs() + DRAIN_MS
    await tasks.finish(places)
    if (!tasks.hasLateCalls) return
    do {
      await this.commits.commitAll()
      await cluster.pause(AGAIN_MS)
    } while (tasks.isDraining(places) && cluster.clock.monotonicMs() < untilMs)
  }

  /** The tasks keep their state and their results, because the instance may still own them. */
  onLease(isHeld: boolean): void {
    if (isHeld || this.#run.tasks.partitions.length === 0) return
    this.#run.tasks.calls.interrupt()
    const text = `the session of ${this.#run.app.name} has expired; its handlers wait for the group`
    this.#run.options.log(text, { event: 'streams.suspended' })
  }

  lose(): void {
    this.#tickets.clear()
    this.commits.dropAll()
  }

  fail(error: unknown): void {
    void this.#run.fail(error)
  }

  /**
   * Resets to the group's committed offsets. This is needed when the outcome of the last commit is
   * unknown, or when the disk has lost the state on which the results were based.
   */
  reset(): void {
    this.lose()
    if (this.isResetting) return
    this.isResetting = true
    // The commit in progress may still succeed, so read the group's offsets only after it ends.
    void this.commits.ended.then(() => {
      this.isResetting = false
      if (!this.#run.isClosed) this.take(this.membership.assignment)
    })
  }

  /** Reads the topic of a table again if it was recreated, and throws UserError for any other. */
  #checkTopicIds(): void {
    const { app } = this.#run
    for (const topic of this.#topicIds.takeRecreated()) {
      const isInternal = internalTopicsOf(app).includes(topic)
      if (isInternal || app.flow.sourcesOf(topic).some(({ store }) => store === undefined)) {
        this.lose()
        throw new StateError((isInternal ? lostTopic : recreatedInput)(app.name, topic).text)
      }
      for (const one of this.#run.tasks.partitions)
        if (one.topic === topic) this.#recreated.add(keyOf(one))
      this.#copies.clear()
      this.reset()
    }
  }

  #changelog(source: StoreSource, partition: number): Promise<Changelog> {
    const { app, cluster } = this.#run
    const owner = app.flow.nodes.find(({ store }) => store?.name === source.name)
    return openChangelog(cluster, source, partition, async () => {
      // A query must not end the transaction of the store's owner, so its copy waits for that.
      if (owner === undefined) return
      const inputs = topicsOf(app.flow.partOf(owner))
      const positions = await committedPositions(cluster, app)
      const own = positions.filter(
        (one) => one.partition === partition && inputs.includes(one.topic),
      )
      await this.membership.fence.onHeldUp(own.map(({ metadata }) => metadata))
    })
  }

  readonly remote: Remote = async (store, partition) => {
    const changelog = store.isCopy ? this.#run.topics.backupOf(store) : undefined
    if (changelog !== undefined)
      return this.#copies.rowsOf({ name: store.name, changelog }, partition)
    const source = querySourceOf(store, this.#run.tasks.waiter)
    const rows = await this.#copies.rowsOf(source, partition)
    expireCopy(store, rows)
    return rows
  }
}
