/**
 * The life cycle of an application instance; see `Phase`. While it runs, the fetch loop feeds the
 * tasks of its `Assignment`, and the commit loop writes their results. `TableReader` follows the
 * global tables. The other loops keep no state: they poll for what the tasks need to know.
 */

import { within } from '../../../base/clock.ts'
import { messageOf } from '../../../base/errors.ts'
import { PrometheusMetrics } from '../../../base/real/exposition.ts'
import { RepeatedLine } from '../../../base/repeated-line.ts'
import type { Cluster } from '../../client/cluster.ts'
import { isTransient } from '../../client/retry.ts'
import { TableReader } from '../../client/table/table-reader.ts'
import { isUnknownTopic, missingInput, withExplanation } from '../error-messages.ts'
import type { Definition } from '../graph/definition.ts'
import { committedPositions } from '../predecessors.ts'
import { Checkpoints } from '../release/checkpoints.ts'
import { isDrained } from '../release/facts.ts'
import { outlineOf } from '../release/outline.ts'
import { StoredTopology } from '../release/stored-topology.ts'
import type { AppHealth } from '../running.ts'
import { StateError } from '../state-error.ts'
import { SchemaWaiter } from '../stores/schema-codecs.ts'
import type { Queries, Remote } from '../tasks/queries.ts'
import { Tasks } from '../tasks/task-manager.ts'
import { Spill } from '../time/spill.ts'
import { ClusterTopics } from '../topics/cluster-topics.ts'
import { TopicIds } from '../topics/topic-ids.ts'
import { Assignment } from './assignment.ts'
import { AppMetrics, familiesOf } from './metrics.ts'
import {
  OUTAGE_MS_MAX,
  type Phase,
  QUIET_MS,
  type RunContext,
  type RunOptions,
} from './run-context.ts'

const RETRY_MS = 10
const LAST_COMMIT_MS = 5000
/** The interval between checks for changes to the input topics. */
const TOPICS_EVERY_MS = 30_000
/** The interval between looks at a topic whose partitioner is needed but not yet known. */
const PARTITIONER_EVERY_MS = 1000
/** The intervals between reads of the positions that the group has committed. */
const REPORTS_EVERY_MS = 200
const TIMES_EVERY_MS = 1000

export class Run implements RunContext {
  /** Resolves when the application is closed, and rejects if it stops because of an error. */
  readonly finished: Promise<void>
  readonly cluster: Cluster
  readonly app: Definition
  readonly options: RunOptions
  readonly tasks: Tasks
  readonly topics: ClusterTopics
  readonly topology: StoredTopology
  readonly checkpoints: Checkpoints
  readonly stats = new AppMetrics()
  phase: Phase = { name: 'created' }
  readonly #assignment: Assignment
  readonly #outageLine = new RepeatedLine()
  #fetching: Promise<void> | undefined
  #closing: Promise<void> | undefined
  #settle: { resolve: () => void; reject: (error: unknown) => void } | undefined

  constructor(cluster: Cluster, program: Definition, options: RunOptions) {
    const app = { ...program, consent: { spent: [], used: new Set<string>() } }
    this.cluster = cluster
    this.app = app
    this.options = options
    this.checkpoints = new Checkpoints(cluster, outlineOf(app))
    this.topology = new StoredTopology(cluster, app)
    const waiter = new SchemaWaiter(options.log)
    this.topics = new ClusterTopics({ cluster, app, notes: this.topology, waiter })
    this.tasks = this.#makeTasks(waiter)
    this.#assignment = new Assignment(this)
    this.finished = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject }
    })
    // A task can fail during the start, before the caller has this promise.
    this.finished.catch(() => {})
  }

  #makeTasks(waiter: SchemaWaiter): Tasks {
    const { log, disk, tracer } = this.options
    const { name } = this.app
    return new Tasks(this.app, {
      observer: { clock: this.cluster.clock, clientId: name, group: name, tracer },
      spill: new Spill({ ...disk, log, directory: `${disk.root}/${this.app.name}` }),
      clock: this.cluster.clock,
      topics: this.topics,
      waiter,
      isEager: false,
      mayCommitInPart: this.options.guarantee === 'at-least-once',
      isOwner: () => this.#assignment.membership.member.lease.isHeld(),
      commitEveryMs: this.options.commitEveryMs,
      log,
      onFinished: (isUrgent) => this.#assignment.commits.schedule(isUrgent),
      onFailure: (error) => {
        // During a reset, the failure may come from state that is being discarded.
        if (!this.#assignment.isResetting) this.#fail(error)
      },
      onReset: () => this.#assignment.reset(),
    })
  }

  readonly remote: Remote = (store, partition) => this.#assignment.remote(store, partition)

  get queries(): Queries {
    return this.tasks.queries
  }

  /** Renders the metrics in the Prometheus text format. */
  async metrics(): Promise<string> {
    const metrics = new PrometheusMetrics(this.cluster.clock, { hasProcess: false })
    for (const family of familiesOf(this.app.name, this.stats, this.tasks)) metrics.register(family)
    return Buffer.concat(await metrics.render('prometheus')).toString()
  }

  health(): AppHealth {
    const { phase } = this
    if (phase.name === 'failed') return { isReady: false, status: 'failed', reason: phase.reason }
    if (phase.name === 'closed') return { isReady: false, status: 'closed' }
    if (this.tasks.partitions.length > 0 && !this.#assignment.membership.member.lease.isHeld()) {
      return { isReady: false, status: 'disconnected', reason: 'the group session has expired' }
    }
    return { isReady: true, status: 'running' }
  }

  get isClosed(): boolean {
    return this.phase.name === 'closed' || this.phase.name === 'failed'
  }

  #enter(phase: Phase): void {
    if (!this.isClosed) this.phase = phase
  }

  /** Checks and creates the topics. It may be repeated after an error. */
  async prepare(): Promise<void> {
    await this.#advised(this.topology.admit(this.tasks.waiter, this.checkpoints, this.options))
    await this.#advised(this.topics.prepare())
    this.#enter({ name: 'starting' })
  }

  /** Resolves when the assigned state is restored. Errors have messages meant for the user. */
  async start(): Promise<void> {
    const { commits, fetcher, membership } = this.#assignment
    if (this.phase.name === 'created') await this.prepare()
    await this.#readGlobals()
    await this.withRetries(() => this.#learnKeys())
    if (this.options.isDraining === true) await this.#stopClock()
    await commits.committer.open()
    await membership.start()
    await this.#advised(this.#assignment.whenOpen())
    if (!this.isClosed) await this.withRetries(() => this.topology.confirm())
    this.#enter({ name: 'running' })
    if (this.isClosed) return
    // Processing begins last, so that a `watch()` right after the start misses no change.
    this.tasks.startTicking()
    this.#fetching = this.#repeat(async () => {
      if (await fetcher.fetch()) commits.schedule()
    })
    void this.#repeat(() => this.#checkTopics(), TOPICS_EVERY_MS)
    if (this.options.isDraining === true) void this.#repeat(() => this.#closeIfDrained())
    void this.#repeat(() => this.#watchPositions())
    void this.#repeat(async () => {
      if (this.topics.isUndecided) await this.topics.readPartitioners()
    }, PARTITIONER_EVERY_MS)
  }

  async #advised(step: Promise<unknown>): Promise<void> {
    await step.catch(async (error: unknown) => {
      throw await StateError.advised(error, this.cluster, this.app.name)
    })
  }

  /** Lets every partition reach the time of the most advanced one, which releases all records. */
  async #stopClock(): Promise<void> {
    const positions = await committedPositions(this.cluster, this.app)
    const timesMs = positions.map(({ timeMs = 0, reachedMs = 0 }) => Math.max(timeMs, reachedMs))
    this.tasks.untilMs = Math.max(0, ...timesMs)
  }

  async #closeIfDrained(): Promise<void> {
    const { progressCount } = this.tasks
    await this.cluster.pause(TIMES_EVERY_MS)
    const { untilMs, partitions } = this.tasks
    const isAtEnd = partitions.every((one) => one.isCaughtUp || (one.moment?.ms ?? -1) > untilMs)
    if (this.isClosed || !isAtEnd || !(await isDrained(this.cluster, this.app))) return
    if (this.tasks.progressCount === progressCount && !this.tasks.calls.isBusy) void this.close()
  }

  /** Reads how far the other instances have come, if a task depends on that. */
  async #watchPositions(): Promise<void> {
    await this.cluster.pause(this.tasks.watches === 'reports' ? REPORTS_EVERY_MS : TIMES_EVERY_MS)
    if (this.isClosed || this.tasks.watches === undefined) return
    this.tasks.observe(await committedPositions(this.cluster, this.app))
  }

  /** Reads the global tables to their end, and then keeps them up to date in the background. */
  async #readGlobals(): Promise<void> {
    if (this.app.globals.length === 0) return
    const { globals } = this.tasks
    const ids = new TopicIds(this.cluster, globals.topics)
    const reader = new TableReader(this.cluster, {
      topics: globals.topics,
      what: 'a global table',
      retryTimeoutMs: QUIET_MS,
      lane: 'global',
      async apply(records) {
        for (const topic of ids.takeRecreated()) await globals.clear(topic)
        await globals.apply(records)
      },
    })
    await this.withRetries(() => reader.catchUp())
    globals.onCaughtUp()
    void this.#repeat(async () => {
      if (await reader.poll()) this.tasks.wake()
    })
  }

  /** Repeats an operation until the application closes. An error stops the application. */
  async #repeat(operation: () => Promise<void>, pauseMs = 0): Promise<void> {
    try {
      while (!this.isClosed) {
        if (pauseMs > 0) await this.cluster.pause(pauseMs)
        if (!this.isClosed) await this.withRetries(operation)
      }
    } catch (error) {
      if (!this.isClosed) void this.fail(error)
    }
  }

  /** Commits finished work and leaves the rest to other instances or to the next start. */
  close(): Promise<void> {
    this.#closing ??= this.#close().then(() => this.#settle!.resolve())
    return this.#closing
  }

  /** The cluster stays open until `lookUp` has finished. */
  async #close(lookUp?: Promise<unknown>): Promise<void> {
    this.#enter({ name: 'closed' })
    this.#assignment.fetcher.wake()
    this.tasks.waiter.close()
    this.#assignment.membership.stop()
    await this.#assignment.drain(this.tasks.partitions, this.#fetching)
    // Do not wait long for unreachable brokers: uncommitted records are processed again.
    await within(this.cluster.clock, LAST_COMMIT_MS, this.#assignment.commits.commitAll())
    if (lookUp !== undefined) await within(this.cluster.clock, LAST_COMMIT_MS, lookUp)
    await this.end()
  }

  /** Stops immediately, without committing anything more. */
  async end(): Promise<void> {
    const { commits, membership, opener } = this.#assignment
    this.#enter({ name: 'closed' })
    commits.unschedule()
    this.tasks.close()
    await Promise.all([membership.leave(), opener.close(), membership.keeper?.close()])
    await this.cluster.close()
    await membership.identity.release()
  }

  #fail(error: unknown): void {
    // Closing makes the requests in flight fail, also after a start that was rejected.
    if (this.isClosed) return
    this.#enter({ name: 'failed', reason: messageOf(error) })
    const advised = StateError.advised(error, this.cluster, this.app.name)
    // Work that finished before the failure is still committed.
    this.#closing = this.#close(advised)
      .catch(() => this.end())
      .then(async () => this.#settle!.reject(await advised))
  }

  async fail(error: unknown): Promise<void> {
    this.#fail(await withExplanation(error, this.cluster, this.app))
  }

  async #checkTopics(): Promise<void> {
    if (await this.topics.check()) this.#assignment.onPartitions()
    await this.#learnKeys()
  }

  async #learnKeys(): Promise<void> {
    if (this.tasks.keyChecks.size === 0) return
    this.tasks.learnKeys(await committedPositions(this.cluster, this.app))
  }

  async withRetries<T>(attempt: () => Promise<T>): Promise<T> {
    let failingSinceMs: number | undefined
    for (;;) {
      try {
        return await attempt()
      } catch (error) {
        const nowMs = this.cluster.clock.monotonicMs()
        failingSinceMs ??= nowMs
        const isOver = this.isClosed || nowMs - failingSinceMs > OUTAGE_MS_MAX
        if (isOver) throw error
        if (isTransient(error)) this.#logOutage(error)
        else if (isUnknownTopic(error) && nowMs - failingSinceMs < QUIET_MS) {
          // The topic may have been recreated since the request.
          const missing = await missingInput(this.cluster, this.app)
          if (missing !== undefined) throw missing
        } else throw error
        await this.cluster.pause(RETRY_MS)
      }
    }
  }

  #logOutage(error: unknown): void {
    const at = this.cluster.options.bootstrap.join(',')
    const text = `the brokers at ${at} are not responding (${messageOf(error)}); retrying`
    const write = () => this.options.log(text, { event: 'streams.brokers_unavailable' })
    this.#outageLine.write(this.cluster.clock, write)
  }
}
