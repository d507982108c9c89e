/**
 * A share-partition during one leader epoch of its partition. It connects the state machine to the
 * log, the share coordinator, the dead-letter topic and the requests that wait for records.
 *
 * Invariants: at most one write is in flight, and an acknowledgement succeeds only once it is
 * replicated. Changes are never rolled back: a write is repeated until it succeeds, and if it is
 * fenced, this object is closed and its successor loads the stored state. So it is if a
 * cancellation is not replicated, and no write overtakes one.
 */

import { Backoff } from '../../../../base/backoff.ts'
import type { Clock } from '../../../../base/clock.ts'
import type { LogFields, Logger } from '../../../../base/logger.ts'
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
import type { Cancellations } from '../cancellations.ts'
import {
  operation,
  type ShareStateClient,
  type StateOperation,
  type StateResult,
  WRITE,
} from '../operations.ts'
import type { ShareKey } from '../records.ts'
import { ACQUIRED, ARCHIVING } from '../state-batches.ts'
import type { Acknowledgement } from './acknowledgements.ts'
import type { ChunkCache } from './chunk-cache.ts'
import { type DeadLetterTopics, DeadLetterWriter } from './dead-letters.ts'
import type { Delivery, FetchBudget, OffsetRange } from './delivery.ts'
import { loadState } from './load-state.ts'
import { LogReader, type ShareReplica } from './log-reader.ts'
import { Permits } from './permits.ts'
import type { ShareProbe } from './probe.ts'
import type { ScanBudget } from './scan-budget.ts'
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
  readonly chunkCache: ChunkCache
  readonly scanBudget: ScanBudget
  nextWriteId(): number
  settingsOf(groupId: string, topic: string): DeliverySettings
  /** Returns undefined unless the replica leads a queue whose jobs can be cancelled. */
  cancellationsOf(replica: ShareReplica): Cancellations | undefined
  /** Called when a member may hold a cancelled record. */
  onAborting(partition: LedPartition): void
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
/** The part of a loaded state whose use needs neither a write nor a timer. */
type OpenState = Pick<
  SharePartition,
  | 'losses'
  | 'extendAll'
  | 'onForgotten'
  | 'holdsSuspect'
  | 'isWaitingFull'
  | 'isStalled'
  | 'isKeyed'
  | 'withheldCount'
  | 'firstReady'
  | 'countKeys'
  | 'stateOf'
  | 'isClearOf'
  | 'isAborting'
  | 'cancelledOf'
>
type Reply = (failure: Failure | undefined) => void

/** A load leads from `unloaded` to `delivering`, or back through `backing-off`. */
type Phase =
  | { readonly name: 'unloaded' | 'closed' }
  | { readonly name: 'loading'; readonly waiting: Parameters<LedPartition['acknowledge']>[] }
  | { readonly name: 'backing-off'; readonly retry: ScheduledTask }
  | Loaded

interface Loaded {
  /** `in-doubt` lasts until a write confirms that the state has been neither reset nor deleted. */
  name: 'delivering' | 'in-doubt'
  readonly state: SharePartition
  readonly stateEpoch: number
  readonly tasks: Record<
    'minorWrite' | 'deadline' | 'idle' | 'scan' | 'deadLetterPause',
    ScheduledTask
  >
  /** The time for which the task `deadline` is set. */
  armedForMs: number
  /** The acknowledgements of the write in flight, and those of the next one if it is required. */
  write: Reply[] | undefined
  nextWrite: Reply[] | undefined
  isDeadLettering: boolean
}

const RETRY_FIRST_MS = 20
const RETRY_MAX_MS = 1000
const DEAD_LETTER_RETRY_MAX_MS = 5000
/** An idle share-partition frees its cached batches after this time. */
const IDLE_MS = 5000
/** Minor changes are stored after this time, unless another write has carried them. */
const MINOR_WRITE_MS = 25
/** The keys of new records are read after this time, unless a fetch has needed them. */
const SCAN_AFTER_MS = 20

const LOCKS_LOST: Failure = {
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
  /** Reads the keys of records, far from where they are delivered. */
  readonly #keyReader: LogReader
  readonly #deadLetters: DeadLetterWriter
  readonly #settings: () => DeliverySettings
  readonly #permits: Permits
  readonly #waitingLine = new RepeatedLine()
  readonly #loadBackoff = new Backoff(RETRY_FIRST_MS, RETRY_MAX_MS)
  readonly #deadLetterBackoff = new Backoff(RETRY_FIRST_MS, DEAD_LETTER_RETRY_MAX_MS)
  readonly #sessions = new Set<RecordWaiter>()
  #phase: Phase = { name: 'unloaded' }
  #mayHaveRecords = false
  #cancellations: Cancellations | undefined

  constructor(deps: LedPartitionDeps, key: ShareKey, replica: ShareReplica) {
    const { groupId } = key
    this.#deps = deps
    this.key = key
    this.replica = replica
    this.#leaderEpoch = replica.leaderEpoch
    this.#settings = () => deps.settingsOf(groupId, replica.topic)
    const wake = () => this.#wake()
    this.#reader = new LogReader(replica, wake)
    this.#keyReader = new LogReader(replica, () => this.#scanSoon())
    const { clock, deadLetterTopics: topics } = deps
    this.#deadLetters = new DeadLetterWriter({ clock, groupId, replica, topics })
    this.#permits = new Permits({ ...deps, key, settings: this.#settings, wake })
    replica.reads.addDataWaiter(this)
  }

  get isClosed(): boolean {
    return this.#phase.name === 'closed'
  }

  get #loaded(): Loaded | undefined {
    return 'state' in this.#phase ? this.#phase : undefined
  }

  get state(): OpenState | undefined {
    return this.#loaded?.state
  }

  /** Undefined until the state is loaded. */
  get inFlight(): SharePartition['inFlight'] | undefined {
    return this.#loaded?.state.inFlight
  }

  /** True if the group has finished every record of the log, so that only a write can add work. */
  get isDrained(): boolean {
    return (this.inFlight?.startOffset ?? -1) >= this.replica.reads.readLimit('uncommitted')
  }

  /** The error of the last acquisition's reads. */
  get readError(): number {
    return this.#reader.errorCode || this.#keyReader.errorCode
  }

  /** True if the last acquisition stopped at records that are still being read. */
  get isReading(): boolean {
    return this.#reader.isPending || this.#keyReader.isPending
  }

  /**
   * Called when a session starts to use the partition. The group may have been empty, and so its
   * offsets reset, while a session of an expired member kept this state in memory.
   */
  retain(session: RecordWaiter): void {
    this.#sessions.add(session)
    if (this.#loaded === undefined) return
    this.#loaded.name = 'in-doubt'
    this.#requireWrite(this.#loaded)
  }

  /** Called when a session that used the partition has ended. */
  release(session: RecordWaiter): void {
    this.#sessions.delete(session)
    this.#deps.turn.stores(this)
  }

  /** Releases the records that a member holds. */
  unlock(memberId: string, isOrderly: boolean): void {
    if (this.#loaded === undefined) return
    this.#loaded.state.releaseAll(memberId, isOrderly)
    this.#arm(this.#loaded)
    this.#wake()
  }

  /** Estimates the bytes that could be acquired. Records that await a redelivery are enough. */
  availableBytes(): number {
    this.load()
    const state = this.#loaded?.state
    if (state === undefined) return 0
    if (state.readyCount > 0) return Number.POSITIVE_INFINITY
    return this.#reader.bytesFrom(state.inFlight.endOffset)
  }

  /** Returns undefined if no records can be delivered at present. */
  acquire(budget: FetchBudget): Delivery | undefined {
    const { isolation } = this.#settings()
    if (this.#loaded?.state.isKeyed) this.#reader.begin(isolation, 'turns', this.#deps.chunkCache)
    else this.#reader.begin(isolation)
    this.load()
    const phase = this.#phase
    // Without the lease, another leader may exist, and records may have been accepted there.
    if (phase.name !== 'delivering' || !this.replica.lease.isHeld) return undefined
    if (this.#settings().isPaused || !this.#knowsCancellations(phase)) return undefined
    const { state, tasks } = phase
    const { timers } = this.#deps
    this.#scanKeys(phase)
    const delivery = state.acquire(this.#reader, budget, this.#permits.available)
    this.#permits.use(delivery.count, delivery.isLimited ? state.readyCount : 0)
    if (state.isKeyed) this.#reader.forget(state.inFlight.startOffset)
    this.#storeSoon(phase)
    this.#arm(phase)
    if (state.hasChanges) this.#deps.turn.stores(this)
    if (delivery.acquired.length > 0 || !tasks.idle.isSet) timers.set(tasks.idle, IDLE_MS)
    return delivery.acquired.length > 0 ? delivery : undefined
  }

  #storeSoon({ state, tasks: { minorWrite } }: Loaded): void {
    if (state.hasMinorChanges && !minorWrite.isSet)
      this.#deps.timers.set(minorWrite, MINOR_WRITE_MS)
  }

  #scanKeys({ state }: Loaded): void {
    const { probe, clock, chunkCache } = this.#deps
    const { deleted } = probe
    const use = state.isScanFull ? 'limited-keys' : 'keys'
    this.#keyReader.begin(this.#settings().isolation, use, chunkCache)
    state.scanKeys(this.#keyReader)
    if (state.isAborting) this.#deps.onAborting(this)
    if (probe.deleted > deleted) {
      this.#warn('Records were deleted before their share group finished them', {
        event: 'share.records_deleted',
        records: probe.deleted - deleted,
      })
    }
    if (state.isWaitingFull) {
      const message = 'Too many records wait for a retry or their key; later ones wait too'
      const warn = () => this.#warn(message, { event: 'share.waiting_limit_reached' })
      this.#waitingLine.write(clock, warn)
    }
  }

  #knowsCancellations(loaded: Loaded): boolean {
    if (!loaded.state.isKeyed) return true
    const current = this.#deps.cancellationsOf(this.replica)
    if (current !== this.#cancellations && this.#cancellations?.unreplicated !== undefined) {
      // The write finds out whether the state has skipped records for nothing.
      this.#requireWrite(loaded)
      return false
    }
    this.#cancellations = current
    return current?.isComplete ?? true
  }

  /** Called when more records of these keys are cancelled, and when all cancellations are known. */
  onCancelled(keyIds: Iterable<number>): void {
    const loaded = this.#loaded
    if (loaded === undefined || !this.#knowsCancellations(loaded)) return
    loaded.state.onCancelled(keyIds)
    if (loaded.state.isAborting) this.#deps.onAborting(this)
    this.#scanSoon()
    this.#wake()
  }

  /** Keys are also read while no member fetches, so that they are in line for the next slot. */
  #scanSoon(delayMs = 0): void {
    const loaded = this.#loaded
    if (!loaded?.state.isKeyed || (delayMs > 0 && loaded.tasks.scan.isSet)) return
    this.#deps.timers.set(loaded.tasks.scan, delayMs)
  }

  /** Calls `reply`, possibly synchronously, once the acknowledgements are replicated or fail. */
  acknowledge(member: Member, all: readonly Acknowledgement[], reply: Reply): void {
    if (member.keepsLocks) this.load()
    const phase = this.#phase
    // An unused state is unloaded again, so a retry might never find it loaded.
    if (member.keepsLocks && phase.name === 'loading') phase.waiting.push([member, all, reply])
    else if ('state' in phase) this.#decide(phase, member, all, reply)
    else reply(member.keepsLocks ? LOADING : LOCKS_LOST)
  }

  #decide(loaded: Loaded, member: Member, all: readonly Acknowledgement[], reply: Reply): void {
    const failure = loaded.state.acknowledge(member.memberId, all)
    this.#arm(loaded)
    if (failure !== undefined || all.every(({ type }) => type === 'renew')) {
      reply(failure)
      return
    }
    const replies = this.#requireWrite(loaded)
    // Mutation test: share-accept-before-write
    replies.push(reply)
    this.#wake()
  }

  onData(): void {
    this.#scanSoon(SCAN_AFTER_MS)
    if (this.replica.leaderEpoch !== this.#leaderEpoch) this.close()
    else if (this.#sessions.size > 0 || this.replica.reads.checkReader(-1) !== NONE) this.#wake()
  }

  /** Serves the delayed requests and starts a write, once per event loop iteration. */
  flush(): void {
    if (this.isClosed) return
    if (this.#mayHaveRecords) {
      this.#mayHaveRecords = false
      this.#notifySessions()
    }
    const loaded = this.#loaded
    if (loaded?.write !== undefined || this.isClosed) return
    if (loaded?.state.hasChanges || loaded?.nextWrite !== undefined) void this.#write(loaded)
    else if (this.#sessions.size === 0 && this.#phase.name !== 'loading') {
      const isLeading = this.replica.reads.checkReader(-1) === NONE
      const isBusy = [ACQUIRED, ARCHIVING].some((one) => (this.inFlight?.count(one) ?? 0) > 0)
      if (isLeading && isBusy) return
      const isUnwritten = () => loaded?.state.unreserve() || loaded?.state.hasMinorChanges
      if (isLeading && loaded !== undefined && isUnwritten()) void this.#write(loaded)
      else this.close()
    }
  }

  /** Discards the state. The locks that are stored pass to the next leader. */
  close(): void {
    if (this.isClosed) return
    const { states, timers } = this.#deps
    const [phase, loaded] = [this.#phase, this.#loaded]
    this.#phase = { name: 'closed' }
    // This write is fenced if the next leader has already loaded the state.
    if (loaded?.state.hasMinorChanges && this.#cancellations?.unreplicated === undefined) {
      void states.perform(this.#changesOf(loaded))
    }
    if (loaded !== undefined) this.#deps.scanBudget.release(loaded.state)
    this.#permits.close()
    this.#reader.close()
    this.#keyReader.close()
    this.replica.reads.removeDataWaiter(this)
    for (const task of Object.values(loaded?.tasks ?? {})) timers.cancel(task)
    if (phase.name === 'backing-off') timers.cancel(phase.retry)
    this.#deps.onClosed(this)
    for (const reply of loaded?.nextWrite?.splice(0) ?? []) reply(REPLACED)
    if (phase.name === 'loading') for (const [, , reply] of phase.waiting) reply(REPLACED)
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

  #requireWrite(loaded: Loaded): Reply[] {
    loaded.nextWrite ??= []
    this.#deps.turn.stores(this)
    return loaded.nextWrite
  }

  #arm(loaded: Loaded): void {
    const { deadlineMs } = loaded.state
    if (deadlineMs >= loaded.armedForMs) return
    loaded.armedForMs = deadlineMs
    const { timers, clock } = this.#deps
    timers.set(loaded.tasks.deadline, Math.max(0, deadlineMs - clock.monotonicMs()))
  }

  /** Starts one attempt to load a missing state. After a failure, a request starts the next one. */
  load(): void {
    if (this.#phase.name !== 'unloaded') return
    this.#phase = { name: 'loading', waiting: [] }
    const { waiting } = this.#phase
    const { key, replica } = this
    void loadState({ ...this.#deps, key, replica, settings: this.#settings }).then((result) => {
      if (this.isClosed) return
      if (result.errorCode === NONE) this.#onLoaded(result)
      else this.#backOff()
      for (const request of waiting) this.acknowledge(...request)
    })
  }

  #backOff(): void {
    const retry = new ScheduledTask(() => {
      this.#phase = { name: 'unloaded' }
      this.#wake()
    })
    this.#phase = { name: 'backing-off', retry }
    this.#deps.timers.set(retry, this.#loadBackoff.next())
  }

  #onLoaded(result: StateResult): void {
    const onDropped = (range: OffsetRange) => {
      this.#warn('Archiving records whose last delivery was interrupted', {
        event: 'share.records_dropped',
        ...range,
      })
    }
    const isCancelled = (offset: number, keyId: number) =>
      this.#cancellations?.covers(offset, keyId) === true
    const own = { settings: this.#settings, onDropped, isCancelled }
    const loaded: Loaded = {
      name: 'delivering',
      state: new SharePartition({ ...this.#deps, ...own }, result),
      stateEpoch: result.stateEpoch,
      tasks: {
        minorWrite: new ScheduledTask(
          () => loaded.state.hasMinorChanges && this.#requireWrite(loaded),
        ),
        deadline: new ScheduledTask(() => {
          loaded.armedForMs = Number.POSITIVE_INFINITY
          loaded.state.expire()
          this.#arm(loaded)
          this.#wake()
        }),
        idle: new ScheduledTask(() => {
          this.#reader.forget()
          this.#keyReader.forget()
        }),
        scan: new ScheduledTask(() => {
          if (this.replica.reads.checkReader(this.#leaderEpoch) !== NONE) return
          if (!this.#knowsCancellations(loaded)) return
          this.#scanKeys(loaded)
          this.#storeSoon(loaded)
          this.#wake()
        }),
        deadLetterPause: new ScheduledTask(() => this.#requireWrite(loaded)),
      },
      armedForMs: Number.POSITIVE_INFINITY,
      write: undefined,
      nextWrite: undefined,
      isDeadLettering: false,
    }
    this.#phase = loaded
    this.#arm(loaded)
    this.#sendDeadLetters(loaded)
    this.#scanSoon()
    this.#wake()
  }

  #changesOf({ state, stateEpoch }: Loaded): StateOperation {
    const epochs = { stateEpoch, leaderEpoch: this.#leaderEpoch }
    return operation(WRITE, this.key, { ...epochs, ...state.takeChanges() })
  }

  async #write(loaded: Loaded): Promise<void> {
    const { states, probe } = this.#deps
    const replies = loaded.nextWrite ?? []
    const write = this.#changesOf(loaded)
    this.#deps.timers.cancel(loaded.tasks.minorWrite)
    loaded.write = replies
    loaded.nextWrite = undefined
    let endsDoubt = loaded.name === 'in-doubt'
    const unreplicated = this.#cancellations?.unreplicated
    const isSound = unreplicated === undefined || (await unreplicated)
    let errorCode = isSound ? (await states.perform(write)).errorCode : NOT_LEADER_OR_FOLLOWER
    for (let tries = 1; errorCode === COORDINATOR_NOT_AVAILABLE && !this.isClosed; tries++) {
      probe.stateWritesFailed++
      if (tries === 1) {
        this.#warn('Failed to store the state of a share-partition; still retrying', {
          event: 'share.state_write_stalled',
        })
      }
      // Stop delivering, because none of the progress would survive a failover.
      loaded.name = 'in-doubt'
      endsDoubt = true
      for (const reply of takeReplies(loaded)) reply(NOT_STORED)
      errorCode = (await states.perform(write)).errorCode
    }
    loaded.write = undefined
    for (const reply of replies) reply(errorCode === NONE ? undefined : REPLACED)
    if (errorCode !== NONE) this.close()
    if (this.isClosed) return
    if (loaded.state.onStored()) this.#mayHaveRecords = true
    if (endsDoubt) {
      loaded.name = 'delivering'
      this.#mayHaveRecords = true
    }
    this.#sendDeadLetters(loaded)
    this.#deps.turn.stores(this)
  }

  /** Must be called while no write is in flight. */
  #sendDeadLetters(loaded: Loaded): void {
    const { state, tasks } = loaded
    if (loaded.isDeadLettering || tasks.deadLetterPause.isSet) return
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
    loaded.isDeadLettering = true
    void this.#deadLetters.write(ranges, settings).then(({ written, failure }) => {
      loaded.isDeadLettering = false
      if (this.isClosed) return
      for (const offset of written) state.archive(offset, offset)
      if (failure === undefined) this.#deadLetterBackoff.reset()
      else this.#deps.timers.set(tasks.deadLetterPause, this.#deadLetterBackoff.next())
      if (failure !== undefined && failure.message !== this.deadLetterFailure?.message) {
        this.#warn('Failed to write to a dead-letter topic; still retrying', {
          event: 'share.dead_letter_failed',
          deadLetterTopic: settings.deadLetterTopic,
          error: errorName(failure.errorCode),
          reason: failure.message,
        })
      }
      this.deadLetterFailure = failure
      this.#wake()
    })
  }

  #warn(message: string, { event, ...more }: LogFields): void {
    const { groupId: group, partition } = this.key
    this.#deps.logger.warn(message, { event, group, topic: this.replica.topic, partition, ...more })
  }
}

function takeReplies({ write = [], nextWrite = [] }: Loaded): Reply[] {
  return [...write.splice(0), ...nextWrite.splice(0)]
}
