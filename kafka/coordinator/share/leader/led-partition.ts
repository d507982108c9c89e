/**
 * A share-partition during one leader epoch of its partition. It connects the state machine to the
 * log, the share coordinator, the dead-letter topic and the requests that wait for records.
 *
 * Invariants: at most one write is in flight, and an acknowledgement succeeds only once it is
 * replicated. Changes are never rolled back: a write is repeated until it succeeds, and if it is
 * fenced, this object is closed and its successor loads the stored state.
 */
import { Backoff } from '../../../../base/backoff.ts'
import type { Clock } from '../../../../base/clock.ts'
import type { Logger } from '../../../../base/logger.ts'
import { RepeatedLine } from '../../../../base/repeated-line.ts'
import type { Flushable, Turn } from '../../../../base/turn.ts'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  errorName,
  INVALID_RECORD_STATE,
  NONE,
  NOT_LEADER_OR_FOLLOWER,
} from '../../../../base/wire/errors.ts'
import type { Failure } from '../../../api/spec.ts'
import type { DataWaiter } from '../../../broker.ts'
import { ScheduledTask, type Timers } from '../../timers.ts'
import {
  operation,
  type ShareStateClient,
  type StateOperation,
  type StateResult,
  WRITE,
} from '../operations.ts'
import type { ShareKey } from '../records.ts'
import { ACQUIRED, ARCHIVING, AVAILABLE } from '../state-batches.ts'
import type { Acknowledgement } from './acknowledgements.ts'
import { type DeadLetterTopics, DeadLetterWriter } from './dead-letters.ts'
import type { Delivery, FetchBudget, OffsetRange } from './delivery.ts'
import { loadState } from './load-state.ts'
import { LogReader, type ShareReplica } from './log-reader.ts'
import { Permits } from './permits.ts'
import type { ShareProbe } from './probe.ts'
import type { DeliverySettings } from './settings.ts'
import { SharePartition } from './share-partition.ts'

export interface LedPartitionDeps {
  readonly clock: Clock
  readonly turn: Turn
  readonly timers: Timers
  readonly logger: Logger
  readonly probe: ShareProbe
  readonly states: ShareStateClient
  readonly deadLetterTopics: DeadLetterTopics
  settingsOf(groupId: string, topic: string): DeliverySettings
  onClosed(partition: LedPartition): void
}

/** A share session that uses the partition. */
export interface RecordWaiter {
  /** Increases with each fetch on this node, so that the longest wait is served first. */
  readonly fetchNumber: number
  /** Called when the partition may have records to acquire, or has been closed. */
  onRecords(partition: LedPartition): void
}

type Member = Pick<FetchBudget, 'memberId' | 'keepsLocks'>
type Reply = (failure: Failure | undefined) => void

const RETRY_FIRST_MS = 20
const RETRY_MAX_MS = 1000
const DEAD_LETTER_RETRY_MAX_MS = 5000
/** An idle share-partition frees its cached batches after this time. */
const IDLE_MS = 5000
/** New locks are stored after this time, unless another write has carried them. */
const STORE_LOCKS_MS = 25

export const LOCKS_LOST: Failure = {
  errorCode: INVALID_RECORD_STATE,
  message: 'The member holds no records of this partition. Its leader may have changed.',
}
const LOADING: Failure = {
  errorCode: COORDINATOR_LOAD_IN_PROGRESS,
  message: 'The leader is loading the state of the share-partition.',
}
const REPLACED: Failure = {
  errorCode: NOT_LEADER_OR_FOLLOWER,
  message: 'The leader or the start offset of the share-partition has changed.',
}
const NOT_STORED: Failure = {
  errorCode: COORDINATOR_NOT_AVAILABLE,
  message: 'The share coordinator is not available. The acknowledgements may still take effect.',
}

export class LedPartition implements Flushable, DataWaiter {
  queued = false
  readonly key: ShareKey
  readonly replica: ShareReplica
  /** Why the last dead-letter write failed. Undefined after a success. */
  deadLetterFailure: Failure | undefined
  readonly #deps: LedPartitionDeps
  readonly #leaderEpoch: number
  readonly #reader: LogReader
  readonly #deadLetters: DeadLetterWriter
  readonly #settings: () => DeliverySettings
  readonly #deadline = new ScheduledTask(() => this.#expire())
  readonly #idle = new ScheduledTask(() => this.#reader.forget())
  readonly #loadPause = new ScheduledTask(() => this.#wake())
  readonly #deadLetterPause = new ScheduledTask(() => this.#requireWrite())
  readonly #lockWrite = new ScheduledTask(() => this.#state?.hasNewLocks && this.#requireWrite())
  readonly #permits: Permits
  readonly #waitingLine = new RepeatedLine()
  readonly #loadBackoff = new Backoff(RETRY_FIRST_MS, RETRY_MAX_MS)
  readonly #deadLetterBackoff = new Backoff(RETRY_FIRST_MS, DEAD_LETTER_RETRY_MAX_MS)
  #state: SharePartition | undefined
  #stateEpoch = -1
  #armedForMs = Number.POSITIVE_INFINITY
  readonly #sessions = new Set<RecordWaiter>()
  /** The acknowledgements that wait for the next write. */
  #replies: Reply[] = []
  readonly #awaitingLoad: { member: Member; all: readonly Acknowledgement[]; reply: Reply }[] = []
  #needsWrite = false
  /** True until a write confirms that the state has been neither reset nor deleted. */
  #isInDoubt = false
  #mayHaveRecords = false
  #isLoading = false
  #isWriting = false
  #isDeadLettering = false
  #isClosed = false

  constructor(deps: LedPartitionDeps, key: ShareKey, replica: ShareReplica) {
    const { groupId } = key
    this.#deps = deps
    this.key = key
    this.replica = replica
    this.#leaderEpoch = replica.leaderEpoch
    this.#settings = () => deps.settingsOf(groupId, replica.topic)
    this.#reader = new LogReader(replica, () => this.#wake())
    const { clock, deadLetterTopics: topics } = deps
    this.#deadLetters = new DeadLetterWriter({ clock, groupId, replica, topics })
    this.#permits = new Permits({
      ...deps,
      key,
      settings: this.#settings,
      wake: () => this.#wake(),
    })
    replica.reads.addDataWaiter(this)
  }

  get isClosed(): boolean {
    return this.#isClosed
  }

  /** Undefined until the state is loaded. */
  get inFlight(): SharePartition['inFlight'] | undefined {
    return this.#state?.inFlight
  }

  get losses(): SharePartition['losses'] | undefined {
    return this.#state?.losses
  }

  /** True if the group has finished every record of the log, so that only a write can add work. */
  get isDrained(): boolean {
    return (this.inFlight?.startOffset ?? -1) >= this.replica.reads.readLimit('uncommitted')
  }

  /** The error of the last acquisition's reads. */
  get readError(): number {
    return this.#reader.errorCode
  }

  /** True if the last acquisition stopped at records that are still being read. */
  get isReading(): boolean {
    return this.#reader.isPending
  }

  /**
   * Called when a session starts to use the partition. The group may have been empty, and so its
   * offsets reset, while a session of an expired member kept this state in memory.
   */
  retain(session: RecordWaiter): void {
    this.#sessions.add(session)
    if (this.#state === undefined) return
    this.#isInDoubt = true
    this.#requireWrite()
  }

  /** Called when a session that used the partition has ended. */
  release(session: RecordWaiter): void {
    this.#sessions.delete(session)
    this.#deps.turn.stores(this)
  }

  /** Releases the records that a member holds. */
  unlock(memberId: string, isOrderly: boolean): void {
    if (this.#state === undefined) return
    this.#state.releaseAll(memberId, isOrderly)
    this.#arm(this.#state)
    this.#wake()
  }

  extendLocks(memberId: string, extraMs: number): void {
    this.#state?.extendAll(memberId, extraMs)
  }

  onForgotten(memberId: string): void {
    this.#state?.onForgotten(memberId)
  }

  holdsSuspect(memberId: string): boolean {
    return this.#state?.holdsSuspect(memberId) === true
  }

  /** Estimates the bytes that could be acquired. Records that await a redelivery are enough. */
  availableBytes(): number {
    this.load()
    const flight = this.#state?.inFlight
    if (flight === undefined) return 0
    if (flight.count(AVAILABLE) > 0) return Number.POSITIVE_INFINITY
    return this.#reader.bytesFrom(flight.endOffset)
  }

  /** Returns undefined if no records can be delivered at present. */
  acquire(budget: FetchBudget): Delivery | undefined {
    this.#reader.begin(this.#settings().isolation)
    const state = this.#state
    if (state === undefined) this.load()
    // Without the lease, another leader may exist, and records may have been accepted there.
    if (state === undefined || this.#isInDoubt || !this.replica.lease.isHeld) return undefined
    if (this.#settings().isPaused) return undefined
    const { probe, timers } = this.#deps
    const { deleted } = probe
    const delivery = state.acquire(this.#reader, budget, this.#permits.available)
    this.#permits.use(delivery.count, delivery.isLimited ? state.inFlight.count(AVAILABLE) : 0)
    if (state.hasNewLocks && !this.#lockWrite.isSet) timers.set(this.#lockWrite, STORE_LOCKS_MS)
    if (probe.deleted > deleted) this.#logDeleted(probe.deleted - deleted)
    if (state.isWaitingFull) this.#logWaitingFull()
    this.#arm(state)
    if (state.hasChanges) this.#deps.turn.stores(this)
    if (delivery.acquired.length > 0 || !this.#idle.isSet) {
      timers.set(this.#idle, IDLE_MS)
    }
    return delivery.acquired.length > 0 ? delivery : undefined
  }

  /** Calls `reply`, possibly synchronously, once the acknowledgements are replicated or fail. */
  acknowledge(member: Member, all: readonly Acknowledgement[], reply: Reply): void {
    if (member.keepsLocks) this.load()
    // An unused state is unloaded again, so a retry might never find it loaded.
    if (member.keepsLocks && this.#isLoading) this.#awaitingLoad.push({ member, all, reply })
    else this.#decide(member, all, reply)
  }

  #decide(member: Member, all: readonly Acknowledgement[], reply: Reply): void {
    const state = this.#state
    const unloaded = member.keepsLocks ? LOADING : LOCKS_LOST
    const failure = state === undefined ? unloaded : state.acknowledge(member.memberId, all)
    if (state !== undefined) this.#arm(state)
    if (failure !== undefined || all.every(({ type }) => type === 'renew')) {
      reply(failure)
      return
    }
    // Mutation test: share-accept-before-write
    this.#replies.push(reply)
    this.#requireWrite()
    this.#wake()
  }

  onData(): void {
    if (this.replica.leaderEpoch !== this.#leaderEpoch) this.close()
    else if (this.#sessions.size > 0 || this.replica.reads.checkReader(-1) !== NONE) this.#wake()
  }

  /** Serves the delayed requests and starts a write, once per event loop iteration. */
  flush(): void {
    if (this.#isClosed) return
    if (this.#mayHaveRecords) {
      this.#mayHaveRecords = false
      this.#notifySessions()
    }
    const state = this.#state
    if (this.#isWriting || this.#isClosed) return
    if (state !== undefined && (state.hasChanges || this.#needsWrite)) void this.#write(state)
    else if (this.#sessions.size === 0 && !this.#isLoading) {
      const isLeading = this.replica.reads.checkReader(-1) === NONE
      const isBusy = [ACQUIRED, ARCHIVING].some((one) => (state?.inFlight.count(one) ?? 0) > 0)
      if (!isLeading || !isBusy) this.close()
    }
  }

  /** Discards the state. The locks that are stored pass to the next leader. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    // This write is fenced if the next leader has already loaded the state.
    if (this.#state?.hasNewLocks) void this.#deps.states.perform(this.#changesOf(this.#state))
    this.#state = undefined
    this.#permits.close()
    this.#deps.timers.cancel(this.#lockWrite)
    this.#reader.forget()
    this.replica.reads.removeDataWaiter(this)
    for (const task of [this.#deadline, this.#idle, this.#loadPause, this.#deadLetterPause]) {
      this.#deps.timers.cancel(task)
    }
    this.#deps.onClosed(this)
    for (const reply of this.#replies.splice(0)) reply(REPLACED)
    for (const { reply } of this.#awaitingLoad.splice(0)) reply(REPLACED)
    this.#notifySessions()
  }

  #notifySessions(): void {
    const sessions = [...this.#sessions].sort((a, b) => a.fetchNumber - b.fetchNumber)
    for (const session of sessions) session.onRecords(this)
  }

  #wake(): void {
    this.#mayHaveRecords = true
    this.#deps.turn.stores(this)
  }

  #requireWrite(): void {
    this.#needsWrite = true
    this.#deps.turn.stores(this)
  }

  #arm({ deadlineMs }: SharePartition): void {
    if (deadlineMs >= this.#armedForMs) return
    this.#armedForMs = deadlineMs
    const { timers, clock } = this.#deps
    timers.set(this.#deadline, Math.max(0, deadlineMs - clock.monotonicMs()))
  }

  #expire(): void {
    const state = this.#state!
    this.#armedForMs = Number.POSITIVE_INFINITY
    state.expire()
    this.#arm(state)
    this.#wake()
  }

  /** Starts one attempt to load a missing state. After a failure, a request starts the next one. */
  load(): void {
    if (this.#state !== undefined || this.#isLoading || this.#isClosed || this.#loadPause.isSet)
      return
    this.#isLoading = true
    const { clock, states, timers } = this.#deps
    const { key, replica } = this
    const settings = this.#settings
    void loadState({ clock, states, key, replica, settings }).then((loaded) => {
      this.#isLoading = false
      if (this.#isClosed) return
      if (loaded.errorCode === NONE) this.#onLoaded(loaded)
      else timers.set(this.#loadPause, this.#loadBackoff.next())
      for (const one of this.#awaitingLoad.splice(0)) this.#decide(one.member, one.all, one.reply)
    })
  }

  #onLoaded(loaded: StateResult): void {
    const { clock, probe } = this.#deps
    const settings = this.#settings
    this.#stateEpoch = loaded.stateEpoch
    const onDropped = (range: OffsetRange) => this.#logDropped(range)
    this.#state = new SharePartition({ clock, probe, settings, onDropped }, loaded)
    this.#arm(this.#state)
    this.#sendDeadLetters(this.#state)
    this.#wake()
  }

  #changesOf(state: SharePartition): StateOperation {
    const epochs = { stateEpoch: this.#stateEpoch, leaderEpoch: this.#leaderEpoch }
    return operation(WRITE, this.key, { ...epochs, ...state.takeChanges() })
  }

  async #write(state: SharePartition): Promise<void> {
    const { states, probe, logger } = this.#deps
    const replies = this.#replies.splice(0)
    const write = this.#changesOf(state)
    this.#isWriting = true
    this.#needsWrite = false
    let endsDoubt = this.#isInDoubt
    let { errorCode } = await states.perform(write)
    for (let tries = 1; errorCode === COORDINATOR_NOT_AVAILABLE && !this.#isClosed; tries++) {
      probe.stateWritesFailed++
      if (tries === 1) {
        logger.warn('Failed to store the state of a share-partition; still retrying', {
          event: 'share.state_write_stalled',
          ...this.#logFields(),
        })
      }
      // Stop delivering, because none of the progress would survive a failover.
      this.#isInDoubt = true
      endsDoubt = true
      for (const reply of [...replies.splice(0), ...this.#replies.splice(0)]) reply(NOT_STORED)
      errorCode = (await states.perform(write)).errorCode
    }
    this.#isWriting = false
    for (const reply of replies) reply(errorCode === NONE ? undefined : REPLACED)
    if (errorCode !== NONE) this.close()
    if (this.#isClosed) return
    if (state.onStored()) this.#mayHaveRecords = true
    if (endsDoubt) {
      this.#isInDoubt = false
      this.#mayHaveRecords = true
    }
    this.#sendDeadLetters(state)
    this.#deps.turn.stores(this)
  }

  /** Must be called while no write is in flight. */
  #sendDeadLetters(state: SharePartition): void {
    if (this.#isDeadLettering || this.#deadLetterPause.isSet) return
    const ranges = state.deadLetters()
    if (ranges.length === 0) return
    const settings = this.#settings()
    // Mutation test: share-archive-without-dead-letter
    if (settings.deadLetterTopic === '') {
      for (const { firstOffset, lastOffset } of ranges) state.archive(firstOffset, lastOffset)
      this.deadLetterFailure = undefined
      this.#wake()
      return
    }
    this.#isDeadLettering = true
    void this.#deadLetters.write(ranges, settings).then(({ written, failure }) => {
      this.#isDeadLettering = false
      if (this.#isClosed) return
      for (const offset of written) state.archive(offset, offset)
      if (failure === undefined) this.#deadLetterBackoff.reset()
      else this.#pauseDeadLetters(failure, settings)
      this.deadLetterFailure = failure
      this.#wake()
    })
  }

  #pauseDeadLetters({ errorCode, message }: Failure, settings: DeliverySettings): void {
    this.#deps.timers.set(this.#deadLetterPause, this.#deadLetterBackoff.next())
    if (message === this.deadLetterFailure?.message) return
    this.#deps.logger.warn('Failed to write to a dead-letter topic; still retrying', {
      event: 'share.dead_letter_failed',
      ...this.#logFields(),
      deadLetterTopic: settings.deadLetterTopic,
      error: errorName(errorCode),
      reason: message,
    })
  }

  #logDeleted(records: number): void {
    this.#deps.logger.warn('Records were deleted before their share group finished them', {
      event: 'share.records_deleted',
      ...this.#logFields(),
      records,
    })
  }

  #logWaitingFull(): void {
    this.#waitingLine.write(this.#deps.clock, () => {
      this.#deps.logger.warn(
        'Too many records wait for a retry or their key; later ones wait too',
        {
          event: 'share.waiting_limit_reached',
          ...this.#logFields(),
        },
      )
    })
  }

  #logDropped(range: OffsetRange): void {
    this.#deps.logger.warn('Archiving records whose last delivery was interrupted', {
      event: 'share.records_dropped',
      ...this.#logFields(),
      ...range,
    })
  }

  #logFields() {
    return { group: this.key.groupId, topic: this.replica.topic, partition: this.key.partition }
  }
}
