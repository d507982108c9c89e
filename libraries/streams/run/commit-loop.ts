/**
 * Commits the finished work of an instance, one commit at a time. Each claims the new partitions,
 * gathers the results, and passes them to the committer.
 */

import type { Timer } from '../../../base/clock.ts'
import { commandOf } from '../../../base/shell-command.ts'
import { keyOf, type Output, type Position, type TopicPartition } from '../partition.ts'
import { AtLeastOnce, type Committer, ExactlyOnce } from './committer.ts'
import type { Membership } from './membership.ts'
import { Purge } from './purge.ts'
import type { RunContext } from './run-context.ts'

export interface CommitListener {
  onClaimed(place: TopicPartition): void
  /** The next commit waits for the returned promise. */
  onCommitted(): Promise<void>
  /** Drops all partitions. `reset` then opens them again at their committed offsets. */
  lose(): void
  reset(): void
}

/** Results being committed. They are held until that succeeds, as they cannot be taken again. */
interface Results {
  outputs: readonly Output[]
  readonly positions: readonly Position[]
  /** The offset after the last record written to each partition, keyed by `topic/partition`. */
  readonly ends: Map<string, number>
  readonly committed: () => void
}

/** The backoff before retrying a commit that was rejected during a rebalance. */
export const AGAIN_MS = 20
/**
 * Handlers that block between the requests of a transaction can make it time out. After a commit
 * this slow, no handler is started during the next UNDISTURBED_COMMITS commits.
 */
const SLOW_COMMIT_MS = 5000
const UNDISTURBED_COMMITS = 20
/** A commit that is still in progress after this long is logged. */
const LOGGED_COMMIT_MS = 10_000

export class CommitLoop {
  readonly committer: Committer
  /** Resolves when the commits that have been requested so far have ended. */
  ended: Promise<void> = Promise.resolve()
  readonly #run: RunContext
  readonly #membership: Membership
  readonly #listener: CommitListener
  readonly #purge: Purge
  /** The last known committed offset of each partition, or undefined if it has none. */
  readonly #groupOffsets = new Map<string, number | undefined>()
  /** Partitions that are open but for which this instance has not yet committed an offset. */
  #unclaimed: Position[] = []
  #scheduled: { readonly timer: Timer; readonly delayMs: number } | undefined
  /** The callbacks of the commit that is queued after the one in progress, if there is one. */
  #nextCommit: ((isCommitted: boolean) => void)[] | undefined
  #results: Results | undefined
  #undisturbedLeft = 0
  /** Whether handlers are paused until the pending results are committed or discarded. */
  #isHolding = false

  constructor(run: RunContext, membership: Membership, listener: CommitListener) {
    const { app, options } = run
    const { member, identity } = membership
    this.#run = run
    this.#membership = membership
    this.#listener = listener
    this.#purge = new Purge(run)
    this.committer =
      options.guarantee === 'exactly-once'
        ? new ExactlyOnce(run, member, `${app.name}-${identity.id}`)
        : new AtLeastOnce(run, member)
  }

  add(position: Position, groupOffset: number | undefined): void {
    this.#groupOffsets.set(keyOf(position), groupOffset)
    this.#unclaimed.push(this.#run.topology.noted(position))
    this.schedule()
  }

  /** Drops partitions and their tasks. Nothing more is gathered from them. */
  drop(places: readonly TopicPartition[]): void {
    for (const place of places) {
      this.#run.tasks.drop(place)
      this.#groupOffsets.delete(keyOf(place))
    }
    const dropped = new Set(places.map(keyOf))
    this.#unclaimed = this.#unclaimed.filter((one) => !dropped.has(keyOf(one)))
  }

  /** Also discards the results that have not been committed. */
  dropAll(): void {
    this.#results = undefined
    this.drop(this.#run.tasks.partitions)
  }

  schedule(isUrgent = false): void {
    if (isUrgent && this.#scheduled?.delayMs !== 0) this.#commitAfter(0)
    else if (this.#scheduled === undefined) this.#commitAfter(this.#run.options.commitEveryMs)
  }

  unschedule(): void {
    this.#scheduled?.timer.cancel()
  }

  #commitAfter(delayMs: number): void {
    this.unschedule()
    if (this.#run.isClosed) return
    const timer = this.#run.cluster.clock.after(delayMs, () => {
      this.#scheduled = undefined
      void this.#commit()
    })
    this.#scheduled = { timer, delayMs }
  }

  /** Commits all finished work, retrying through rebalances. `then` runs before the next commit. */
  async commitAll(then?: () => void): Promise<void> {
    for (let isDone = false; !isDone;) {
      await this.#commit((isCommitted) => {
        isDone = isCommitted || this.#membership.isLost || this.#run.cluster.isClosed
        if (isDone) then?.()
      })
      if (!isDone) await this.#run.cluster.pause(AGAIN_MS)
    }
  }

  /**
   * Commits records for a partition that is not open yet, between the other commits. It retries
   * through rebalances, so repeating the records must be harmless. Returns the offsets after them,
   * or undefined once the partition is no longer wanted.
   */
  async commitUnopened(
    outputs: readonly Output[],
    position: Position,
    isWanted: () => boolean,
  ): Promise<ReadonlyMap<string, number> | undefined> {
    const ends = new Map<string, number>()
    const isOwner = () => isWanted() && this.#membership.member.lease.isHeld()
    while (isWanted()) {
      const attempt = this.ended.then(async () => {
        if (!isOwner() || !(await this.committer.claim([position])) || !isOwner()) return false
        return (await this.committer.commit(outputs, [position], ends)) === 'committed'
      })
      this.ended = Promise.allSettled([attempt]).then(() => {})
      if (await attempt) return ends
      await this.#run.cluster.pause(AGAIN_MS)
    }
    return undefined
  }

  /** Commits the work finished so far. `then` runs before the next commit. Never rejects. */
  #commit(then?: (isCommitted: boolean) => void): Promise<void> {
    if (this.#nextCommit === undefined) {
      this.ended = this.ended.then(() => this.#commitNext())
      this.#nextCommit = []
    }
    if (then !== undefined) this.#nextCommit.push(then)
    return this.ended
  }

  async #commitNext(): Promise<void> {
    const after = this.#nextCommit!
    this.#nextCommit = undefined
    let isCommitted = true
    try {
      isCommitted = await this.#commitOnce()
    } catch (error) {
      this.#listener.lose()
      await this.#run.fail(error)
    }
    for (const one of after) one(isCommitted)
    if (!isCommitted) this.#commitAfter(AGAIN_MS)
    if (!this.#isHolding || this.#results !== undefined) return
    this.#isHolding = false
    this.#run.tasks.resume()
  }

  #holdFunctions(): void {
    if (this.#undisturbedLeft === 0 || this.#isHolding) return
    this.#undisturbedLeft--
    this.#isHolding = true
    this.#run.tasks.pause()
  }

  /** Returns false if another commit is needed, because this one was rejected. */
  async #commitOnce(): Promise<boolean> {
    const { tasks, cluster, stats } = this.#run
    const { isLost, member } = this.#membership
    const isSuspended = !member.lease.isHeld() && tasks.partitions.length > 0
    if (isLost || isSuspended || !(await this.#claim())) return false
    this.#results ??= this.#gather()
    const results = this.#results
    if (results === undefined) return true
    const { outputs, positions, ends } = results
    const written = this.#run.topology.firstWritten(outputs)
    if (written !== undefined) {
      await this.#run.withRetries(() => this.#run.topology.noteWritten(written))
      return false
    }
    const startedMs = cluster.clock.monotonicMs()
    this.#holdFunctions()
    const slow = cluster.clock.after(LOGGED_COMMIT_MS, () => this.#logSlowCommit(outputs))
    const outcome = await this.committer
      .commit(outputs, positions, ends)
      .finally(() => slow.cancel())
    const tookMs = cluster.clock.monotonicMs() - startedMs
    if (tookMs >= SLOW_COMMIT_MS) this.#undisturbedLeft = UNDISTURBED_COMMITS
    stats.commits.add(outcome)
    // The partitions were lost during the commit.
    if (results !== this.#results) return false
    if (outcome === 'undone') this.#listener.reset()
    if (outcome === 'refused') results.outputs = []
    if (outcome === 'refused' || outcome === 'committed') this.#onWritten(outputs)
    if (outcome !== 'committed') return false
    stats.commitSeconds.observe(tookMs / 1000)
    this.#results = undefined
    results.committed()
    for (const position of positions) this.#groupOffsets.set(keyOf(position), position.offset)
    this.#run.checkpoints.onCommitted(positions)
    this.#purge.onCommitted(positions)
    await this.#listener.onCommitted()
    return true
  }

  #onWritten(outputs: readonly Output[]): void {
    for (const { topic, isWatermark } of outputs) {
      if (isWatermark !== true) this.#run.stats.recordsOut.add(topic)
    }
  }

  #logSlowCommit(outputs: readonly Output[]): void {
    const { options, cluster, app } = this.#run
    const missing = outputs.find(({ topic }) => cluster.known(topic) === undefined)?.topic
    const create = missing && commandOf('npx odradek topic create', [missing])
    const advice = missing
      ? `if the topic ${missing} does not exist, run ${create}`
      : 'check the health of the brokers'
    const text = `a commit of ${app.name} has been waiting for ${LOGGED_COMMIT_MS / 1000} s`
    options.log(`${text}; ${advice}`, {
      event: 'streams.commit_slow',
      durationMs: LOGGED_COMMIT_MS,
    })
  }

  /** Claims partitions before their first transaction, so that a successor knows whom to fence. */
  async #claim(): Promise<boolean> {
    const positions = this.#unclaimed
    if (positions.length === 0) return true
    if (!(await this.committer.claim(positions)) || this.#membership.isLost) return false
    const claimed = new Set(positions)
    this.#unclaimed = this.#unclaimed.filter((one) => !claimed.has(one))
    for (const one of positions) {
      this.#groupOffsets.set(keyOf(one), one.offset)
      this.#listener.onClaimed(one)
    }
    return true
  }

  #gather(): Results | undefined {
    const batch = this.#run.tasks.take()
    const made = new Set(batch?.positions.map(keyOf))
    const positions = this.#run.tasks.partitions
      .map(({ committed }) => this.#run.topology.noted(committed))
      .filter((one) => {
        const hasMoved = one.offset !== this.#groupOffsets.get(keyOf(one))
        return made.has(keyOf(one)) || hasMoved || this.#run.checkpoints.isDue(one)
      })
    if (positions.length === 0) return undefined
    const ends = new Map<string, number>()
    const committed = () => batch?.committed((place) => ends.get(keyOf(place)))
    return { outputs: batch?.outputs ?? [], positions, ends, committed }
  }
}
