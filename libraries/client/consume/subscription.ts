/**
 * The consumer loop. It keeps a claim for each partition that it reads, with or without a group,
 * fetches ahead into the claims, and commits their positions. A `Dispatcher` or `recordBatches`
 * takes the records out.
 *
 * Invariant: it ends only through `close` or `fail`, and both settle `done`.
 */
import { within } from '../../../base/clock.ts'
import { messageOf, UserError } from '../../../base/errors.ts'
import { RepeatedLine } from '../../../base/repeated-line.ts'
import {
  OFFSET_METADATA_TOO_LARGE,
  OFFSET_OUT_OF_RANGE,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { Assigned } from '../assignor.ts'
import type { Cluster } from '../cluster.ts'
import { hasCode, KafkaError } from '../errors.ts'
import { Fetcher, type Truncation } from '../fetcher.ts'
import { type Holder, isAmong, type Membership } from '../group/membership.ts'
import type { Commit, CommittedPosition } from '../group/offsets.ts'
import { publishCommits } from '../observe/channels.ts'
import type { Log } from '../observe/log.ts'
import type { OffsetSpec } from '../options/values.ts'
import { isTransient, persist } from '../retry.ts'
import type { TopicView } from '../topic-table.ts'
import type { ConsumerHealth } from '../types.ts'
import { Claim } from './claim.ts'
import { finishedIn, withFinished } from './finished-offsets.ts'
import { FirstCounts } from './first-counts.ts'
import { describeJump, gapError } from './gaps.ts'
import { type Callbacks, Listener } from './listener.ts'

export interface SubscriptionOptions {
  readonly topics: readonly string[]
  /** Without a group, the partitions to read. Default: all, including those that are added. */
  readonly partitions?: readonly number[] | undefined
  /** Where a partition without a committed offset starts. One that is added later is read whole. */
  readonly from: OffsetSpec
  /** By partition, the places that replace `from`. */
  readonly resumed?: readonly OffsetSpec[] | undefined
  readonly until?: OffsetSpec | undefined
  /** Called with each topic's first metadata. An error fails the start. */
  readonly onTopic?: (view: TopicView) => void
  readonly isolation: 'committed' | 'uncommitted'
  /** Whether to continue after records that were deleted before they were read. */
  readonly skipGaps: boolean
  /** Completes the error for such records, after "To go on without them, ". */
  readonly gapRemedy: string
  readonly rack?: string | undefined
  readonly group?: GroupPlan | undefined
  /** How long running handlers may delay a revocation or `close`. */
  readonly drainTimeoutMs: number
  /** If true, outages are logged and outlasted. Otherwise they fail after the client's timeout. */
  readonly outlastsOutages: boolean
  readonly callbacks?: Callbacks
  readonly log: Log
}

export interface GroupPlan {
  readonly name: string
  readonly commitEveryMs: number
  /** Joins the group. `onMember` must be called before the holder is. */
  join(
    holder: Holder,
    onMember: (one: Membership) => void,
    onOutage?: (error: unknown) => void,
  ): Promise<void>
  /** Called when the subscription has left the group. */
  onLeft?(): unknown
}

/**
 * Backpressure: a claim is not fetched while it holds its share of this. Batches can exceed the
 * shares, so nothing is fetched while the claims hold this much together, unless a handler is idle.
 * Each handler can thus add one fetch. The fetches in flight add up to `POLL_BYTES`.
 */
const BUFFER_BYTES = 24 * 1024 * 1024
const POLL_BYTES = 8 * 1024 * 1024
/** Paused claims must not hold up the others, so they have a limit of their own. */
const PAUSED_BYTES = 8 * 1024 * 1024
const CLAIM_BYTES_MAX = 4 * 1024 * 1024
const PARTITIONS_EVERY_MS = 5000
/** How long `start` waits for the position of a partition that is offline. */
const OPEN_MS = 5000
const LAST_COMMIT_MS = 5000
const ON_REVOKED_MS = 15_000
/** A failure or a late heartbeat affects the health only after this long, unlike a failover. */
const UNHEALTHY_MS = 5000
/** A date that is at most this far ahead means the present. */
const CLOCK_SKEW_MS = 100

type Change = 'assigned' | 'revoked' | 'lost' | 'suspended' | 'resumed'

export class Subscription {
  /** Resolves after `close`, and rejects with the error that was passed to `fail`. */
  readonly done: Promise<void>
  claims: readonly Claim[] = []
  membership: Membership | undefined
  readonly listener: Listener
  /** Called when a claim may have records to take, has changed its state, or has ended. */
  onChange: () => void = () => {}
  /** Set by the dispatcher when a handler is free and no fetched record can start. */
  hasIdleHandler = false
  readonly #cluster: Cluster
  readonly #options: SubscriptionOptions
  readonly #fetcher: Fetcher
  /** Looks up offsets and times, which may lie behind an open transaction. */
  readonly #wholeLog: Fetcher
  /** The size of the claims that are not paused. */
  #heldBytes = 0
  readonly #byName = new Map<string, Claim>()
  /** The claims that the fetcher has, each with its serial at that time. */
  #fetched = new Map<string, { readonly claim: Claim; readonly serial: number }>()
  #mustReassign = false
  /** The partition counts, and where `from` and `until` were, when the subscription started. */
  readonly #counts = new Map<string, number>()
  /** The IDs of the topics whose commits may list finished records. */
  readonly #topicIds = new Map<string, string>()
  readonly #firstCounts = new FirstCounts()
  readonly #starts = new Map<string, Promise<number>>()
  readonly #ends = new Map<string, Promise<number>>()
  /** The lookups of positions, each with the time at which it began. */
  readonly #openings = new Map<Promise<void>, number>()
  /** The latest seek of each claim, which has no position to commit until that has ended. */
  readonly #moves = new WeakMap<Claim, Promise<void>>()
  readonly #pauses: {
    isPaused: boolean
    topic: string | undefined
    partition: number | undefined
  }[] = []
  readonly #outageLine = new RepeatedLine()
  #committing: Promise<unknown> = Promise.resolve()
  #closing: Promise<void> | undefined
  #failure: { readonly error: unknown } | undefined
  #settle: { resolve: () => void; reject: (error: unknown) => void } | undefined

  /** The subscription closes `cluster` when it ends. */
  constructor(cluster: Cluster, options: SubscriptionOptions) {
    this.#cluster = cluster
    this.#options = options
    this.listener = new Listener(options.callbacks ?? {}, {
      clock: cluster.clock,
      isOwner: () => this.isOwner(),
      onActivated: () => this.onChange(),
      fail: (error) => this.fail(error),
    })
    this.#wholeLog = new Fetcher(cluster, { startAt: 'earliest' })
    this.#fetcher = new Fetcher(cluster, {
      pollBytes: POLL_BYTES,
      startAt: 'earliest',
      isolation: options.isolation,
      ...(options.rack !== undefined && { rack: options.rack }),
      isFull: ({ name }) =>
        (this.#heldBytes >= BUFFER_BYTES && !this.hasIdleHandler) ||
        (this.#byName.get(name)?.sizeBytes ?? 0) >= this.#claimBytes,
      onReset: (reset) => this.#onJump(reset),
      onTruncation: (truncation) => this.#onJump(truncation),
      onStalled: (error) => this.#onOutage(error),
    })
    this.done = new Promise((resolve, reject) => {
      this.#settle = { resolve, reject }
    })
    // Errors before `start` has returned are thrown from there.
    this.done.catch(() => {})
  }

  get isClosing(): boolean {
    return this.#closing !== undefined
  }

  /** False while other members may have the partitions. The claims are then inactive. */
  isOwner(nowMs?: number): boolean {
    return this.membership?.lease.isHeld(nowMs) ?? true
  }

  health(): ConsumerHealth {
    const unready = (status: ConsumerHealth['status'], reason: string) => {
      return { isReady: false, status, reason }
    }
    if (this.#failure !== undefined) return unready('failed', messageOf(this.#failure.error))
    if (this.isClosing) return unready('closed', 'the consumer has been closed')
    const { lease, heartbeatMs } = this.membership!
    const lateMs = this.#cluster.clock.monotonicMs() - UNHEALTHY_MS
    if (!lease.isHeld() || lease.renewedMs + heartbeatMs < lateMs) {
      const text = `the coordinator of group ${this.#options.group!.name} has not confirmed`
      return unready('disconnected', `${text} the consumer's membership`)
    }
    const failing = this.#fetcher.failingSince(lateMs)
    if (failing.length > 0) return unready('stalled', `cannot fetch ${failing.join(', ')}`)
    if (this.#openings.values().some((sinceMs) => sinceMs < lateMs))
      return unready('stalled', 'cannot look up the offsets at which to start')
    if (this.listener.busySinceMs < lateMs)
      return unready('stalled', 'onAssigned or onRevoked has not finished')
    return { isReady: true, status: 'running' }
  }

  get #claimBytes(): number {
    return Math.min(BUFFER_BYTES / this.claims.length, CLAIM_BYTES_MAX)
  }

  claimOf(place: Assigned): Claim | undefined {
    return this.#byName.get(nameOf(place))
  }

  /** Resolves when the first partitions have their positions. On an error, it closes and throws. */
  async start(): Promise<void> {
    const { group, outlastsOutages } = this.#options
    const limitMs = outlastsOutages ? OPEN_MS : Infinity
    if (this.isClosing) return this.done
    try {
      const places = await this.#findPartitions()
      await within(
        this.#cluster.clock,
        limitMs,
        Promise.all([...this.#starts.values(), ...this.#ends.values()]),
      )
      if (group === undefined) this.#take(places)
      else if (!this.isClosing) await this.#join(group)
      await within(this.#cluster.clock, limitMs, Promise.all(this.#openings.keys()))
    } catch (error) {
      this.#failUnlessClosing(error)
    }
    if (this.isClosing) return this.done
    this.#repeat(0, () => this.#fetch())
    this.#repeat(PARTITIONS_EVERY_MS, () => this.#checkPartitions())
    if (group === undefined) return
    // A process that is killed during a long drain must not lose what it has finished meanwhile.
    const isNeeded = () => !this.isClosing || this.claims.some(({ running }) => running > 0)
    this.#repeat(group.commitEveryMs, () => this.#commit(this.claims), isNeeded)
  }

  /** Waits for running work, commits, leaves the group and disconnects. Never rejects. */
  close(): Promise<void> {
    this.#closing ??= Promise.resolve().then(() => this.#close())
    for (const claim of this.claims) void claim.drain()
    return this.#closing
  }

  /** Closes the subscription without starting more work, and rejects `done`. */
  fail(error: unknown): void {
    this.#failure ??= { error }
    for (const claim of this.claims) claim.halt()
    void this.close()
  }

  /** Applies to the matching partitions, also when they are assigned later. */
  setPaused(isPaused: boolean, topic?: string, partition?: number): void {
    const rule = { isPaused, topic, partition }
    const kept = this.#pauses.splice(0).filter((earlier) => !covers(rule, earlier))
    this.#pauses.push(...kept, rule)
    for (const claim of this.claims) if (covers(rule, claim)) claim.isPaused = isPaused
    this.#onClaimsChanged()
  }

  /**
   * A program cannot know that a partition is being revoked before it is told, so it may seek until
   * then. That has no effect if the partition has been handed over.
   */
  async seek(place: Assigned, to: OffsetSpec): Promise<void> {
    const claim = this.claimOf(place)
    if (claim?.state !== 'open' && !claim?.isActive && !this.listener.holds(place)) {
      const text = `cannot seek in ${place.topic}-${place.partition}`
      throw new UserError(`${text}, which this consumer does not have`, 1, { code: 'conflict' })
    }
    if (claim === undefined) return
    const moved = this.#move(claim, to)
    this.#moves.set(claim, moved)
    await moved
  }

  /** No record of the claim starts between the call and the move. */
  async #move(claim: Claim, place: OffsetSpec): Promise<void> {
    const { position } = claim
    claim.moveTo(undefined)
    const { serial } = claim
    this.#onClaimsChanged()
    try {
      const offset = await this.#offsetOf(claim, place)
      if (typeof place === 'object' && 'offset' in place && place.offset > offset) {
        const text = `cannot seek to offset ${place.offset} of ${claim.topic}-${claim.partition}`
        throw new KafkaError(OFFSET_OUT_OF_RANGE, `${text}, which ends at ${offset}`, true)
      }
      if (claim.serial !== serial) return
      claim.moveTo(offset)
      if (isFromFirst(place)) claim.firstOffset = offset
    } catch (error) {
      // Closing the subscription fails the lookup.
      if (claim.state === 'dropped') return
      if (claim.serial === serial) claim.moveTo(position)
      if (claim.fetchOffset === undefined) this.#open([claim])
      throw error
    } finally {
      this.#onClaimsChanged()
    }
  }

  /**
   * Resolves when no earlier commit of this subscription can still arrive. Throws if the topic has
   * been recreated.
   */
  async prepareCommit(topic: string): Promise<void> {
    await Promise.all([this.#committing, this.#checkTopic(topic)])
  }

  commitOf({ topic, partition, fetchOffset, epoch }: Claim, offset: number): Required<Commit> {
    const metadata = this.#firstCounts.metadataOf(topic)
    return { topic, partition, offset, epoch: offset === fetchOffset ? epoch : -1, metadata }
  }

  /** Commits name their topics, so an offset would otherwise apply to a recreated topic. */
  async #checkTopic(topic: string): Promise<void> {
    const deadlineMs = this.#cluster.clock.monotonicMs() + this.#cluster.options.timeoutMs
    await persist(this.#cluster, deadlineMs, () => this.#cluster.refresh(topic))
  }

  async #findPartitions(): Promise<Assigned[]> {
    const { topics, partitions, from, until } = this.#options
    const places: Assigned[] = []
    const deadlineMs = this.#cluster.clock.monotonicMs() + this.#cluster.options.timeoutMs
    for (const topic of topics) {
      const view = await persist(this.#cluster, deadlineMs, () => this.#cluster.refresh(topic))
      this.#cluster.pin(view)
      this.#options.onTopic?.(view)
      if (view.id !== ZERO_UUID) this.#topicIds.set(topic, view.id)
      this.#counts.set(topic, view.partitions.length)
      if (from === 'latest') this.#firstCounts.note(topic, view.partitions.length)
      for (const partition of partitions ?? view.partitions.keys()) {
        if (partition < view.partitions.length) places.push({ topic, partition })
        else
          throw new KafkaError(
            UNKNOWN_TOPIC_OR_PARTITION,
            `partition ${topic}-${partition} does not exist`,
            true,
          )
      }
    }
    for (const place of places) {
      const start = this.#fromOf(place)
      if (start !== 'earliest') this.#starts.set(nameOf(place), this.#offsetOf(place, start))
      if (until !== undefined) this.#ends.set(nameOf(place), this.#endOf(place, until))
    }
    return places
  }

  #fromOf({ partition }: Assigned): OffsetSpec {
    return this.#options.resumed?.[partition] ?? this.#options.from
  }

  /** 'latest' includes every acknowledged record, so it may lie behind an open transaction. */
  async #endOf(place: Assigned, until: OffsetSpec): Promise<number> {
    if (until === 'latest')
      return this.#retried(() => this.#wholeLog.offset(place.topic, place.partition, until))
    return typeof until === 'object' && 'offset' in until
      ? until.offset
      : this.#offsetOf(place, until)
  }

  /** Returns an offset from the start to the end of the partition. */
  async #offsetOf({ topic, partition }: Assigned, place: OffsetSpec): Promise<number> {
    const lookup = typeof place === 'string' ? this.#fetcher : this.#wholeLog
    const at = (time: 'earliest' | 'latest' | number) => {
      return this.#retried(() => lookup.offset(topic, partition, time))
    }
    if (typeof place === 'string') return at(place)
    const end = await at('latest')
    if ('offset' in place) {
      const start = await at('earliest')
      const gap = { topic, partition, fromOffset: place.offset, toOffset: start }
      if (place.offset < start && !this.#options.skipGaps)
        throw gapError(gap, "start at 'earliest'")
      if (place.offset < start) this.#logJump(gap)
      return Math.min(Math.max(place.offset, start), end)
    }
    const offset = await at(place.timeMs)
    if (offset >= 0) return Math.min(offset, end)
    const aheadMs = place.timeMs - this.#cluster.clock.nowMs()
    if (aheadMs <= CLOCK_SKEW_MS) return end
    const text = `the date is ${Math.round(aheadMs / 1000)} s in the future`
    throw new UserError(`${text}, so it has no offset in ${topic}-${partition} yet`)
  }

  #join(group: GroupPlan): Promise<void> {
    const holder: Holder = {
      take: (places) => this.#take(places),
      release: (places) =>
        this.#release(
          this.claims.filter((one) => isAmong(places, one)),
          'revoked',
        ),
      lose: () => this.#drop(this.claims, 'lost'),
      onLease: (isHeld) => this.#onLease(isHeld),
      fail: (error) => this.fail(error),
    }
    const onMember = (membership: Membership) => {
      this.membership = membership
    }
    const onOutage = (error: unknown) => this.#onOutage(error)
    return group.join(holder, onMember, this.#options.outlastsOutages ? onOutage : undefined)
  }

  /** The claims keep their records and positions, because the member may still own them. */
  #onLease(isHeld: boolean): void {
    if (this.claims.length === 0) return
    if (isHeld) this.listener.assign(this.claims)
    else void this.listener.revoke(this.claims, true)
    this.#logClaims(isHeld ? 'resumed' : 'suspended', this.claims)
    this.onChange()
  }

  #take(places: readonly Assigned[]): void {
    if (this.isClosing || places.length === 0) return
    const claims = places.map(({ topic, partition }) => {
      const claim = new Claim(topic, partition, this.#onRoom)
      const from = this.#fromOf(claim)
      if (typeof from === 'object' && 'offset' in from) claim.fromOffset = from.offset
      claim.isPaused = this.#pauses.findLast((rule) => covers(rule, claim))?.isPaused ?? false
      this.#byName.set(nameOf(claim), claim)
      return claim
    })
    this.claims = [...this.#byName.values()]
    this.#logClaims('assigned', claims)
    this.#open(claims)
    this.listener.assign(claims)
  }

  readonly #onRoom = ({ sizeBytes }: Claim, freedBytes: number): void => {
    const wasFull = this.#heldBytes >= BUFFER_BYTES || sizeBytes + freedBytes >= this.#claimBytes
    this.#heldBytes -= freedBytes
    if (wasFull) this.#fetcher.wake()
  }

  #measureClaims(): void {
    let pausedBytes = 0
    this.#heldBytes = 0
    for (const claim of this.claims) {
      if (claim.isPaused && pausedBytes + claim.sizeBytes > PAUSED_BYTES) claim.discardUnread()
      if (claim.isPaused) pausedBytes += claim.sizeBytes
      else this.#heldBytes += claim.sizeBytes
    }
  }

  #open(claims: readonly Claim[]): void {
    const opening = this.#position(claims)
      .catch((error) => this.#failUnlessClosing(error))
      .finally(() => this.#openings.delete(opening))
    this.#openings.set(opening, this.#cluster.clock.monotonicMs())
  }

  async #position(claims: readonly Claim[]): Promise<void> {
    const serials = claims.map(({ serial }) => serial)
    const found = new Map((await this.#committed(claims)).map((one) => [nameOf(one), one]))
    await Promise.all(
      claims.map(async (claim, at) => {
        const name = nameOf(claim)
        const { offset, epoch, metadata = '' } = found.get(name) ?? {}
        const first = this.#firstCounts.wasAdded(claim) ? undefined : this.#starts.get(name)
        const start = offset ?? (await (first ?? this.#offsetOf(claim, 'earliest')))
        if (this.#options.until !== undefined) claim.untilOffset = (await this.#ends.get(name)) ?? 0
        if (claim.serial !== serials[at]) return
        const finished = finishedIn(metadata, this.#topicIds.get(claim.topic), start)
        claim.committedOffset = offset
        claim.committedList = finished && metadata
        claim.moveTo(start, epoch, finished)
        if (offset === undefined && (first === undefined || isFromFirst(this.#fromOf(claim))))
          claim.firstOffset = start
        this.#onClaimsChanged()
      }),
    )
    // Otherwise the next owner would start at a later end of the partition, and skip records.
    if (this.#options.from === 'latest') await this.#retried(() => this.#commit(claims))
  }

  /** If a claim has no offset, those of the other partitions tell whether it was added later. */
  async #committed(claims: readonly Claim[]): Promise<CommittedPosition[]> {
    const { membership } = this
    if (membership === undefined) return []
    const own = await this.#retried(() => membership.committed(claims))
    if (this.#options.from !== 'latest') return own
    const others = this.#firstCounts.placesOf(own.filter(({ offset }) => offset === undefined))
    const more = others.length === 0 ? [] : await this.#retried(() => membership.committed(others))
    this.#firstCounts.learn([...own, ...more])
    return own
  }

  /** Whether a commit can list the claim's finished records, so that none is repeated. */
  #canList(claim: Claim): boolean {
    if (!this.#topicIds.has(claim.topic)) return false
    return claim.finished === undefined || this.#listOf(claim) !== undefined
  }

  /** Returns the metadata that lists a claim's finished records, if it has any and they fit. */
  #listOf({ topic, position, finished }: Claim): string | undefined {
    const topicId = this.#topicIds.get(topic)
    if (finished === undefined || topicId === undefined) return undefined
    return withFinished(this.#firstCounts.metadataOf(topic), topicId, position!, finished)
  }

  async #release(claims: readonly Claim[], reason?: 'revoked'): Promise<void> {
    const { drainTimeoutMs, log } = this.#options
    const drained = Promise.all(claims.map((claim) => claim.drain()))
    this.#onClaimsChanged()
    await within(this.#cluster.clock, drainTimeoutMs, drained)
    for (const claim of claims) claim.halt()
    for (const { topic, partition } of claims.filter(
      (one) => one.running > 0 && one.state !== 'dropped',
    )) {
      const text = `aborting the handlers of ${topic}-${partition} after ${drainTimeoutMs} ms`
      log(text, { event: 'client.handlers_aborted', topic, partition })
    }
    for (const claim of claims) {
      const { topic, partition, position: offset, overtakenTo } = claim
      if (overtakenTo === undefined || this.#canList(claim)) continue
      const text = `${topic}-${partition} offset ${offset} is unfinished`
      const fields = { event: 'client.records_repeated', topic, partition, offset }
      log(`${text}, so the records up to offset ${overtakenTo} will run again`, fields)
    }
    let isFlushed = false
    const told = this.listener.revoke(claims, false).then((isDone) => {
      isFlushed = isDone
    })
    this.onChange()
    await within(this.#cluster.clock, ON_REVOKED_MS, told)
    // The program may not have stored its results, so the next owner repeats the records.
    if (!isFlushed) {
      const text = 'onRevoked has not succeeded, so the last records will be repeated'
      log(text, { event: 'client.commit_failed', group: this.#options.group?.name })
      return this.#drop(claims, reason)
    }
    const moves = claims.flatMap((claim) => this.#moves.get(claim) ?? [])
    if (moves.length > 0)
      await within(this.#cluster.clock, LAST_COMMIT_MS, Promise.allSettled(moves))
    const committed = this.#commit(claims).catch((error) => {
      if (!isTransient(error)) this.fail(error)
    })
    await within(this.#cluster.clock, LAST_COMMIT_MS, committed)
    if (this.#uncommitted(claims).length > 0 && this.#failure === undefined) {
      const group = this.#options.group?.name
      const text = `failed to commit the offsets of group ${group}; records will be repeated`
      log(text, { event: 'client.commit_failed', group })
    }
    this.#drop(claims, reason)
  }

  #drop(claims: readonly Claim[], reason?: 'revoked' | 'lost'): void {
    const held = claims.filter(({ state }) => state !== 'dropped')
    void this.listener.revoke(held, true)
    for (const claim of held) {
      claim.drop()
      this.#byName.delete(nameOf(claim))
    }
    this.claims = [...this.#byName.values()]
    if (reason !== undefined && held.length > 0) this.#logClaims(reason, held)
    this.#onClaimsChanged()
  }

  #onClaimsChanged(): void {
    this.#mustReassign = true
    this.#fetcher.wake()
    this.onChange()
  }

  /** Polls once. The fetcher's assignment changes only here, between polls. */
  async #fetch(): Promise<void> {
    this.#measureClaims()
    if (this.#mustReassign) {
      this.#mustReassign = false
      const claims = this.claims.filter(({ needsFetching }) => needsFetching)
      this.#fetched = new Map(
        claims.map((claim) => [nameOf(claim), { claim, serial: claim.serial }]),
      )
      await this.#fetcher.assign(
        claims.map(({ topic, partition, fetchOffset, epoch }) => ({
          topic,
          partition,
          offset: fetchOffset,
          epoch,
        })),
      )
    }
    for (const batches of await this.#fetcher.pollBatches()) {
      this.hasIdleHandler = false
      this.#fetchedClaim(batches)?.add(batches)
    }
    for (const position of this.#fetcher.activePositions()) {
      const claim = this.#fetchedClaim(position)
      if (claim === undefined) continue
      claim.fetchOffset = Math.min(position.offset, claim.untilOffset)
      claim.epoch = claim.fetchOffset === position.offset ? position.epoch : -1
      if (!claim.needsFetching) this.#mustReassign = true
    }
    for (const claim of this.claims) if (claim.gapEnd !== undefined) this.#checkGap(claim)
    this.onChange()
  }

  /** The fetched records are finished first, and a program can still seek in `onAssigned`. */
  #checkGap(claim: Claim): void {
    if (!claim.isEmpty || !claim.mayRun || claim.state !== 'open') return
    const { topic, partition, fetchOffset, gapEnd } = claim
    const gap = { topic, partition, fromOffset: fetchOffset!, toOffset: gapEnd! }
    this.fail(gapError(gap, this.#options.gapRemedy))
  }

  /** Returns undefined if the claim has moved or ended since the fetcher got it. */
  #fetchedClaim(place: Assigned): Claim | undefined {
    const fetched = this.#fetched.get(nameOf(place))
    return fetched?.claim.serial === fetched?.serial ? fetched?.claim : undefined
  }

  /** Called when the fetcher's position is not in the log any more. */
  #onJump(jump: Truncation): void {
    const claim = this.#fetchedClaim(jump)
    if (claim === undefined) return
    const { fromOffset, toOffset } = jump
    if (toOffset <= fromOffset) {
      this.#logJump(jump)
      claim.moveTo(Math.min(toOffset, claim.position ?? toOffset))
    } else if (fromOffset === claim.firstOffset && claim.committedOffset === undefined) {
      // The log has only moved on between the lookup and the first fetch.
      claim.firstOffset = toOffset
      return
    } else if (this.#options.skipGaps) {
      this.#logJump(jump)
      return
    } else {
      claim.gapEnd = toOffset
      this.#fetched.delete(nameOf(claim))
    }
    this.#onClaimsChanged()
  }

  #logJump(jump: Truncation): void {
    const text = `${describeJump(jump)}; continuing at ${jump.toOffset}`
    this.#options.log(text, { event: 'client.offset_reset', ...jump })
  }

  async #checkPartitions(): Promise<void> {
    const { topics, partitions, until } = this.#options
    const takesAdded = this.membership === undefined && (partitions ?? until) === undefined
    for (const topic of topics) {
      // This also notices a deleted topic, whose partitions a group would just revoke.
      const all = [...(await this.#cluster.refresh(topic)).partitions.keys()]
      const known = this.#counts.get(topic)!
      this.#counts.set(topic, Math.max(known, all.length))
      if (takesAdded) this.#take(all.slice(known).map((partition) => ({ topic, partition })))
    }
    await this.membership?.checkPartitions()
  }

  #uncommitted(claims: readonly Claim[]) {
    if (this.membership === undefined) return []
    return claims.flatMap((claim) => {
      const { position: offset } = claim
      if (offset === undefined || offset < claim.floorOffset) return []
      const list = this.#listOf(claim)
      if (offset === claim.committedOffset && list === claim.committedList) return []
      return [{ claim, list, ...this.commitOf(claim, offset), ...(list && { metadata: list }) }]
    })
  }

  /** Commits run one at a time, so that an earlier one cannot overwrite a later one. */
  #commit(claims: readonly Claim[]): Promise<void> {
    const committed = this.#committing.then(async () => {
      const topics = [...new Set(this.#uncommitted(claims).map(({ topic }) => topic))]
      const checks = await Promise.allSettled(topics.map((topic) => this.#checkTopic(topic)))
      // A deleted topic must not cost the other topics their progress.
      const intact = new Set(topics.filter((_, at) => checks[at]!.status === 'fulfilled'))
      await this.#send(claims.filter(({ topic }) => intact.has(topic)))
      for (const check of checks) if (check.status === 'rejected') throw check.reason
    })
    this.#committing = committed.catch(() => {})
    return committed
  }

  async #send(claims: readonly Claim[]): Promise<void> {
    const positions = this.#uncommitted(claims)
    try {
      if (positions.length === 0 || !(await this.membership!.commit(positions))) return
    } catch (error) {
      if (!hasCode(error, [OFFSET_METADATA_TOO_LARGE]) || this.#topicIds.size === 0) throw error
      // The brokers have a lower limit than the default.
      this.#topicIds.clear()
      return this.#send(claims)
    }
    for (const { claim, offset, list } of positions) {
      claim.committedOffset = offset
      claim.committedList = list
    }
    publishCommits(this.#cluster.options.clientId, this.#options.group!.name, positions)
  }

  async #close(): Promise<void> {
    this.membership?.stop()
    await this.#release(this.claims)
    await this.membership?.leave().catch(() => {})
    await Promise.all([this.#cluster.close(), this.#options.group?.onLeft?.()])
    if (this.#failure === undefined) this.#settle!.resolve()
    else this.#settle!.reject(this.#failure.error)
    this.onChange()
  }

  /** Repeats an operation, with a pause before each run, by default until closing begins. */
  #repeat(pauseMs: number, operation: () => Promise<void>, isNeeded = () => !this.isClosing): void {
    const run = async () => {
      while (isNeeded()) {
        if (pauseMs > 0) await this.#cluster.pause(pauseMs)
        if (isNeeded()) await this.#retried(operation)
      }
    }
    run().catch((error) => this.#failUnlessClosing(error))
  }

  #retried<T>(attempt: () => Promise<T>): Promise<T> {
    const deadlineMs = this.#options.outlastsOutages ? Infinity : 0
    return persist(this.#cluster, deadlineMs, attempt, (error) => this.#onOutage(error))
  }

  /** Closing the connections fails the requests in flight, which is not an error. */
  #failUnlessClosing(error: unknown): void {
    if (!this.isClosing) this.fail(error)
  }

  #onOutage(error: unknown): void {
    if (this.isClosing) return
    const { log, topics, group } = this.#options
    this.#outageLine.write(this.#cluster.clock, () => {
      const text = `the consumer of ${topics.join(', ')} is waiting for the brokers`
      log(`${text} (${messageOf(error)})`, {
        event: 'client.brokers_unavailable',
        group: group?.name,
        error,
      })
    })
  }

  #logClaims(change: Change, claims: readonly Claim[]): void {
    const group = this.#options.group?.name
    if (group === undefined) return
    const partitions = claims.map(({ topic, partition }) => `${topic}-${partition}`)
    const { protocol } = this.membership!
    const why = change === 'suspended' ? ', whose session has expired' : ''
    const text = `partitions ${change} in group ${group}${why}: ${partitions.join(', ')}`
    this.#options.log(text, { event: `client.${change}`, group, protocol, partitions })
  }
}

function nameOf({ topic, partition }: Assigned): string {
  return `${topic}/${partition}`
}

const isFromFirst = (place: OffsetSpec): boolean =>
  place === 'earliest' || (typeof place === 'object' && 'timeMs' in place)

interface Selection {
  readonly topic: string | undefined
  readonly partition: number | undefined
}

function covers(rule: Selection, { topic, partition }: Selection): boolean {
  return (rule.topic ?? topic) === topic && (rule.partition ?? partition) === partition
}
