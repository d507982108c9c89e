/**
 * One coordinator shard: the state built from one partition's records, and that partition's only
 * writer. Operations are decided synchronously. Their records are replayed immediately and appended
 * as one batch at the end of the event loop iteration (group commit). Responses are sent once the
 * high watermark has passed their records. A term is the lifetime of one loaded state.
 *
 * Invariants: the state equals the replayed log plus the records not yet appended. A write, or a
 * read through `read`, responds only after everything it saw is replicated. If appended records are
 * lost, the whole state is dropped and reloaded.
 */
import { assert } from '../../base/assert.ts'
import { Backoff } from '../../base/backoff.ts'
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import { SlicedTasks, Slices, type Steps } from '../../base/slices.ts'
import type { Flushable, Turn } from '../../base/turn.ts'
import { BATCH_HEADER_BYTES } from '../../base/wire/batch/batch-validation.ts'
import { encodeBatch, type NewRecord } from '../../base/wire/batch/records.ts'
import {
  COORDINATOR_LOAD_IN_PROGRESS,
  COORDINATOR_NOT_AVAILABLE,
  errorName,
  KAFKA_STORAGE_ERROR,
  MESSAGE_TOO_LARGE,
  NONE,
  NOT_COORDINATOR,
  NOT_ENOUGH_REPLICAS,
  NOT_LEADER_OR_FOLLOWER,
  RECORD_LIST_TOO_LARGE,
  REQUEST_TIMED_OUT,
  UNKNOWN_SERVER_ERROR,
} from '../../base/wire/errors.ts'
import { WireError } from '../../base/wire/reader.ts'
import { encodeMarker, type Marker } from '../../storage/log/producers/transaction-index.ts'
import type { Change, Decision, OpenTransaction } from './decision.ts'
import { LoadError, loadLog } from './load.ts'
import type { CoordinatorLog } from './log.ts'
import type { CoordinatorProbe } from './probe.ts'
import { ScheduledTask, Timers } from './timers.ts'

export interface RecordBytes {
  readonly key: Buffer
  readonly value: Buffer | null
}

export interface RecordCodec<R> {
  encode(record: R): RecordBytes
  /** Returns undefined for an unknown type or version. Throws WireError for malformed bytes. */
  decode(key: Buffer, value: Buffer | null): R | undefined
}

/** The state of one type of coordinator. A new instance is created for each term. */
export interface StateMachine<R> {
  /** The estimated heap size of the state. */
  readonly sizeBytes: number
  /** The only place where durable state changes. */
  replay(record: R): void
  /** Replays a record that takes effect only when its transaction commits. */
  replayPending?(record: R, transaction: OpenTransaction): void
  /** Called when a producer's transaction ends, whether or not it wrote to this partition. */
  endTransaction?(producerId: number, isCommit: boolean): void
  /** Called once loading is complete, to start the timers. */
  activate(): void
  /** Called when the term ends. Pending requests must fail with `error`. */
  deactivate(error: number): void
}

/** The services that a shard provides to its state machine. */
export interface ShardPort<R> {
  readonly partition: number
  /** The leader epoch in which this node leads the partition. */
  readonly epoch: number
  readonly timers: Timers
  /** Applies a change that no request is waiting for, such as one from a timer. */
  apply(change: Change<R> | undefined): void
  /**
   * Applies each list of records as it is generated, in slices, and then calls `onDone`. The sweep
   * ends early with the term.
   */
  sweep(changes: Iterable<readonly R[]>, onDone?: () => void): void
}

const SWEEP_SLICE_MS = 1

/** The shards of a coordinator share these, because they load, sweep and time out together. */
export interface ShardSlices {
  readonly loads: Slices
  readonly sweeps: SlicedTasks
  readonly timers: SlicedTasks
}

export function shardSlices(clock: Clock): ShardSlices {
  return {
    loads: new Slices(clock),
    sweeps: new SlicedTasks(clock, SWEEP_SLICE_MS),
    timers: new SlicedTasks(clock),
  }
}

/** Sweeps the state after each pause of `everyMs`, until the term ends. */
export function sweepEvery<R>(
  port: ShardPort<R>,
  everyMs: number,
  changes: () => Iterable<readonly R[]>,
): void {
  const schedule = () => port.timers.set(task, everyMs)
  const task: ScheduledTask = new ScheduledTask(() => port.sweep(changes(), schedule))
  schedule()
}

export type HeapShortage = (bytes: number) => string | undefined

export interface ShardDeps<S extends StateMachine<R>, R> {
  readonly clock: Clock
  readonly turn: Turn
  readonly logger: Logger
  readonly probe: CoordinatorProbe
  readonly codec: RecordCodec<R>
  /**
   * A write that is not replicated within this time fails with COORDINATOR_NOT_AVAILABLE, although
   * its records may still be committed.
   */
  readonly appendTimeoutMs: number
  /** Fault injection hook for simulations; see `World`. */
  readonly maybe?: (name: string) => boolean
  /** Returns an error message if the heap cannot hold this many more bytes of stored state. */
  readonly heapShortage?: HeapShortage | undefined
  makeState(port: ShardPort<R>): S
  /** Called when the state is loaded, before it serves a request. */
  onActivated?(partition: number, state: S, log: CoordinatorLog): void
  /** Called before an active state is dropped. */
  onDeactivated?(partition: number): void
}

/**
 * The shard's load state. `unloaded` means that this node is not the partition's leader, and
 * `failed` means that it is the leader but cannot read the log.
 */
export type Phase = 'unloaded' | 'loading' | 'active' | 'failed'

export type ShardSize = Pick<Shard<never, never>, 'phase' | 'sizeBytes' | 'unloadedBytes'>

/** Linger time for records that no request waits for, so that they can share a batch. */
const WAIT_LIMIT_MS = 100
const RELOAD_FIRST_MS = 100
const RELOAD_MAX_MS = 5000
/** A load checks the heap whenever its state has grown by this much. */
const HEAP_CHECK_BYTES = 32 * 1024
/** Maximum record overhead beyond the key and value: six varints and no headers. */
const RECORD_OVERHEAD_BYTES = 31

interface Waiting {
  settle(error: number): void
}

interface Batch {
  readonly waiting: Waiting[]
  /** Callbacks that run on replication and have no timeout. */
  readonly replicated: (() => void)[]
  readonly deadlineMs: number
  hasReplayed: boolean
  records: number
  bytes: number
}

export class Shard<S extends StateMachine<R>, R> implements Flushable, ShardPort<R> {
  readonly partition: number
  queued = false
  #deps: ShardDeps<S, R>
  readonly #slices: ShardSlices
  #phase: Phase = 'unloaded'
  #log: CoordinatorLog | undefined
  #epoch = -1
  #state: S | undefined
  #timers: Timers
  /** Incremented for each term, so that callbacks from an earlier one are ignored. */
  #term = 0
  #records: NewRecord[] = []
  /** The batch being accumulated in `#records`. */
  #gathered: Batch | undefined
  /** Batches that are appended but not yet replicated, in log order. */
  readonly #inFlight: Batch[] = []
  #overdue: ScheduledTask
  #linger: ScheduledTask
  readonly #backoff = new Backoff(RELOAD_FIRST_MS, RELOAD_MAX_MS)
  #deferred: ((state: S) => Change<R>)[] = []
  /** The size that the state had reached when a load last ran out of heap, or 0. */
  #unloadedBytes = 0
  #checkedBytes = 0

  constructor(partition: number, deps: ShardDeps<S, R>, slices = shardSlices(deps.clock)) {
    this.#slices = slices
    this.partition = partition
    this.#deps = deps
    this.#timers = new Timers(deps.clock, slices.timers)
    this.#overdue = new ScheduledTask(() => this.#expire())
    this.#linger = new ScheduledTask(() => this.#scheduleAppend())
  }

  get phase(): Phase {
    return this.#phase
  }

  get epoch(): number {
    return this.#epoch
  }

  get timers(): Timers {
    return this.#timers
  }

  /** Undefined unless active. For reads that need not wait for replication. */
  get state(): S | undefined {
    return this.#phase === 'active' ? this.#state : undefined
  }

  /** The estimated heap size of the state, which may still be loading. */
  get sizeBytes(): number {
    return this.#state?.sizeBytes ?? 0
  }

  /** A lower bound for the size of a state that does not fit in the heap, or 0. */
  get unloadedBytes(): number {
    return this.#unloadedBytes
  }

  /** Called when this node becomes the leader. Repeating the same epoch does not reload. */
  lead(log: CoordinatorLog): void {
    assert(log.leaderEpoch >= 0, 'the leader epoch must not be negative')
    if (this.#log !== undefined) {
      if (log.leaderEpoch < this.#epoch) return
      if (log.leaderEpoch === this.#epoch && this.#phase !== 'failed') return
      this.#drop(NOT_COORDINATOR, 'unloaded')
    }
    this.#log = log
    this.#epoch = log.leaderEpoch
    this.#backoff.reset()
    this.#startLoad()
  }

  /** Called when this node is no longer the leader. */
  resign(): void {
    this.#drop(NOT_COORDINATOR, 'unloaded')
    this.#log = undefined
    this.#deferred = []
    this.#unloadedBytes = 0
  }

  /**
   * 0 if the shard serves requests, otherwise their error code. A coordinator that has probably
   * been replaced must not keep its clients from finding the new one.
   */
  get errorCode(): number {
    if (this.#phase === 'active' && this.#log!.appendError() !== NOT_LEADER_OR_FOLLOWER) return NONE
    return this.#phase === 'loading' ? COORDINATOR_LOAD_IN_PROGRESS : NOT_COORDINATOR
  }

  /** Decides now and responds once the records are replicated, or immediately if there are none. */
  perform<T>(decide: (state: S) => Decision<T, R>, reject: (error: number) => T): Promise<T> | T {
    const { errorCode } = this
    if (errorCode !== NONE) return reject(errorCode)
    const decision = decide(this.#state!)
    if (decision.records.length === 0) {
      return decision.isConfirmed === true
        ? this.read(() => decision.response, reject)
        : decision.response
    }
    return new Promise((resolve) => {
      this.#write(decision, (error) => resolve(error === NONE ? decision.response : reject(error)))
    })
  }

  /** Like `perform`, for operations that respond by callback. Calls `reject` if not active. */
  change(decide: (state: S) => Change<R>, reject: (error: number) => void): void {
    const { errorCode } = this
    if (errorCode === NONE) this.apply(decide(this.#state!))
    else reject(errorCode)
  }

  /** Reads the state, and responds once everything that the read could see is replicated. */
  read<T>(look: (state: S) => T, reject: (error: number) => T): Promise<T> | T {
    if (this.#phase !== 'active') return reject(this.errorCode)
    // The lease usually returns. After NOT_COORDINATOR, librdkafka waits for a new coordinator.
    if (!this.#log!.holdsLease) return reject(this.errorCode || COORDINATOR_LOAD_IN_PROGRESS)
    const response = look(this.#state!)
    const last = this.#gathered ?? this.#inFlight.at(-1)
    if (last === undefined) return response
    if (last.deadlineMs <= this.#deps.clock.monotonicMs()) return reject(COORDINATOR_NOT_AVAILABLE)
    this.#scheduleAppend()
    return new Promise((resolve) => {
      last.waiting.push({ settle: (error) => resolve(error === NONE ? response : reject(error)) })
    })
  }

  apply(change: Change<R> | undefined): void {
    if (change === undefined || change.records.length === 0) return
    assert(this.#phase === 'active', 'the shard must be active to change state')
    this.#write(change, () => {})
  }

  sweep(changes: Iterable<readonly R[]>, onDone?: () => void): void {
    this.#slices.sweeps.run(this.#sweepSteps(this.#term, changes, onDone))
  }

  *#sweepSteps(term: number, changes: Iterable<readonly R[]>, onDone?: () => void): Steps<void> {
    if (this.#term !== term) return
    for (const records of changes) {
      this.apply({ records, response: undefined })
      yield
      if (this.#term !== term) return
    }
    onDone?.()
  }

  /**
   * Runs `decide` now or once the shard has loaded. Drops it if the shard is unloaded or failed.
   */
  defer(decide: (state: S) => Change<R>): void {
    if (this.#phase === 'active') this.apply(decide(this.#state!))
    else if (this.#phase === 'loading') this.#deferred.push(decide)
  }

  #write<T>(decision: Decision<T, R>, done: (error: number) => void): void {
    const log = this.#log
    assert(log !== undefined && decision.records.length > 0, 'a write requires a log and records')
    const encoded = decision.records.map((record) => this.#deps.codec.encode(record))
    const logError =
      log.appendError() === NONE ? sizeError(decision, encoded, log) : log.appendError()
    if (logError !== NONE) {
      const error = coordinatorError(logError)
      const isExcess = logError === MESSAGE_TOO_LARGE || logError === RECORD_LIST_TOO_LARGE
      const excess = { bytes: BATCH_HEADER_BYTES + sum(encoded), limitBytes: log.maxBatchBytes }
      this.#deps.probe.appendsFailed++
      this.apply(decision.settled?.(error, isExcess ? excess : undefined))
      done(error)
      return
    }
    const nowMs = this.#deps.clock.nowMs()
    if (decision.transaction !== undefined) {
      this.#writeInTransaction(decision, encoded, done)
      return
    }
    const isReplayed = decision.isReplayed !== false
    const term = this.#term
    if (isAtomic(decision)) this.#appendIfFull(sum(encoded), log)
    for (let i = 0; i < encoded.length; i++) {
      this.#appendIfFull(sizeOf(encoded[i]!), log)
      // Appending a full batch failed and dropped the state on which this decision was based.
      if (this.#term !== term) {
        done(NOT_COORDINATOR)
        return
      }
      this.#gather(encoded[i]!, nowMs, isReplayed)
      if (isReplayed) this.#state!.replay(decision.records[i]!)
    }
    if (decision.isPatient !== true) this.#scheduleAppend()
    else if (!this.queued && !this.#linger.isSet) this.#timers.set(this.#linger, WAIT_LIMIT_MS)
    if (decision.replicated !== undefined) this.#gathered!.replicated.push(decision.replicated)
    this.#gathered!.waiting.push({
      settle: (error) => {
        if (this.#term === term) this.apply(decision.settled?.(error))
        done(error)
      },
    })
  }

  #writeInTransaction<T>(
    { records, transaction }: Decision<T, R>,
    encoded: readonly RecordBytes[],
    done: (error: number) => void,
  ): void {
    const timestampMs = this.#deps.clock.nowMs()
    const batch = encodeBatch(
      encoded.map(({ key, value }) => ({ timestampMs, key, value })),
      { ...transaction, isTransactional: true },
    )
    const replay = (state: S) => {
      for (const record of records) state.replayPending?.(record, transaction!)
    }
    this.#appendAlone(batch, { records: records.length, replay, done })
  }

  /** Writes a transaction marker. Resolves with 0 once it is replicated. */
  endTransaction(marker: Marker): Promise<number> {
    return new Promise((resolve) => {
      if (this.#phase !== 'active') {
        resolve(this.errorCode)
        return
      }
      const logError = this.#log!.appendError()
      if (logError !== NONE) {
        resolve(coordinatorError(logError))
        return
      }
      const replay = (state: S) => state.endTransaction?.(marker.producerId, !marker.isAbort)
      this.#appendAlone(encodeMarker(marker), { records: 1, replay, done: resolve })
    })
  }

  /** Appends a batch now, after any accumulated records. Replays it only if the log accepts it. */
  #appendAlone(
    bytes: Buffer,
    {
      records,
      replay,
      done,
    }: { records: number; replay: (state: S) => void; done: (error: number) => void },
  ): void {
    const term = this.#term
    const log = this.#log!
    if (this.#gathered !== undefined) this.#append(log)
    if (this.#term !== term) {
      done(NOT_COORDINATOR)
      return
    }
    const { probe, clock, appendTimeoutMs } = this.#deps
    const { error, lastOffset } = log.append(bytes)
    if (error !== NONE) {
      probe.appendsFailed++
      done(coordinatorError(error))
      return
    }
    replay(this.#state!)
    const batch: Batch = {
      waiting: [{ settle: done }],
      replicated: [],
      deadlineMs: clock.monotonicMs() + appendTimeoutMs,
      hasReplayed: true,
      records,
      bytes: bytes.length,
    }
    this.#inFlight.push(batch)
    this.#await(batch, lastOffset, log)
  }

  #gather(record: RecordBytes, nowMs: number, isReplayed: boolean): void {
    assert(this.#phase === 'active', 'the shard must be active to write')
    if (this.#gathered === undefined) {
      const deadlineMs = this.#deps.clock.monotonicMs() + this.#deps.appendTimeoutMs
      const counts = { hasReplayed: false, records: 0, bytes: 0 }
      this.#gathered = { waiting: [], replicated: [], deadlineMs, ...counts }
    }
    this.#records.push({ timestampMs: nowMs, key: record.key, value: record.value })
    this.#gathered.bytes += sizeOf(record)
    this.#gathered.records++
    if (isReplayed) this.#gathered.hasReplayed = true
  }

  /** Appends the accumulated batch if another `bytes` would not fit in it. */
  #appendIfFull(bytes: number, log: CoordinatorLog): void {
    const gathered = this.#gathered
    if (gathered === undefined) return
    const isFull = BATCH_HEADER_BYTES + gathered.bytes + bytes > log.maxBatchBytes
    if (isFull || this.#deps.maybe?.('coordinator.batch') === true) this.#append(log)
  }

  /** Schedules the accumulated batch for the end of this event loop iteration. */
  #scheduleAppend(): void {
    if (this.#gathered !== undefined && !this.queued) this.#deps.turn.stores(this)
  }

  /** Called at the end of the event loop iteration. */
  flush(): void {
    if (this.#gathered !== undefined) this.#append(this.#log!)
  }

  #append(log: CoordinatorLog): void {
    const batch = this.#gathered!
    assert(this.#records.length === batch.records, 'the batch must hold all accumulated records')
    const encoded = encodeBatch(this.#records)
    assert(encoded.length <= log.maxBatchBytes, 'the batch must not exceed maxBatchBytes')
    this.#gathered = undefined
    this.#records = []
    const { error, lastOffset } = log.append(encoded)
    this.#inFlight.push(batch)
    if (error !== NONE) {
      this.#lose(batch, error)
      return
    }
    assert(lastOffset + 1 === log.logEndOffset, 'the shard must be the only writer of its log')
    // Mutation test: ack-unreplicated-commit
    this.#await(batch, lastOffset, log)
  }

  #await(batch: Batch, lastOffset: number, log: CoordinatorLog): void {
    const term = this.#term
    if (!this.#overdue.isSet) this.#timers.set(this.#overdue, this.#deps.appendTimeoutMs)
    log.whenReplicated(lastOffset, (error) => {
      if (this.#term !== term) return
      if (error !== NONE) {
        this.#lose(batch, error)
        return
      }
      this.#backoff.reset()
      // Replication callbacks arrive in log order and rejected batches have been removed from the
      // list, so this batch must be the first.
      assert(this.#inFlight[0] === batch, 'batches must be replicated in order')
      this.#inFlight.shift()
      for (const waiting of batch.waiting.splice(0)) waiting.settle(NONE)
      for (const act of batch.replicated) act()
    })
  }

  #expire(): void {
    const nowMs = this.#deps.clock.monotonicMs()
    for (const batch of this.#inFlight) {
      if (batch.deadlineMs > nowMs) {
        this.#timers.set(this.#overdue, batch.deadlineMs - nowMs)
        return
      }
      const error = this.errorCode || coordinatorError(REQUEST_TIMED_OUT)
      for (const waiting of batch.waiting.splice(0)) waiting.settle(error)
    }
  }

  /** Handles a lost batch, reloading from the log if the state may include its records. */
  #lose(batch: Batch, error: number): void {
    const { probe, logger } = this.#deps
    probe.appendsFailed++
    const isLed = error !== NOT_LEADER_OR_FOLLOWER
    // After a leader change, the clients retry with the next coordinator.
    if (isLed) {
      logger.warn('Coordinator records were lost before they were replicated', {
        event: 'coordinator.records_lost',
        partition: this.partition,
        error: errorName(error),
      })
    }
    const at = this.#inFlight.indexOf(batch)
    assert(at >= 0, 'a lost batch must be in flight')
    if (isLed && !batch.hasReplayed && at === this.#inFlight.length - 1) {
      this.#inFlight.pop()
      for (const waiting of batch.waiting.splice(0)) waiting.settle(coordinatorError(error))
      return
    }
    this.#drop(coordinatorError(error), isLed ? 'loading' : 'unloaded')
    if (isLed) this.#reload()
  }

  /** Ends the term: fails all pending requests and discards the state. */
  #drop(error: number, phase: 'unloaded' | 'loading'): void {
    if (this.#phase === 'active') this.#deps.onDeactivated?.(this.partition)
    this.#term++
    this.#phase = phase
    const lost = [...this.#inFlight.splice(0), this.#gathered]
    this.#gathered = undefined
    this.#records = []
    for (const batch of lost) for (const waiting of batch?.waiting ?? []) waiting.settle(error)
    this.#timers.close()
    this.#timers = new Timers(this.#deps.clock, this.#slices.timers)
    this.#overdue = new ScheduledTask(() => this.#expire())
    this.#linger = new ScheduledTask(() => this.#scheduleAppend())
    const state = this.#state
    this.#state = undefined
    state?.deactivate(NOT_COORDINATOR)
  }

  /** Reloads with backoff. Otherwise, on a full disk, every commit would reload the whole log. */
  #reload(): void {
    this.#timers.set(new ScheduledTask(() => this.#startLoad()), this.#backoff.next())
  }

  #startLoad(): void {
    assert(
      this.#state === undefined && this.#inFlight.length === 0,
      'a load must start with no state',
    )
    if (this.#unloadedBytes > 0 && this.#deps.heapShortage?.(this.#unloadedBytes) !== undefined) {
      this.#abandonLoad()
      return
    }
    this.#checkedBytes = 0
    this.#phase = 'loading'
    this.#state = this.#deps.makeState(this)
    const term = ++this.#term
    const log = this.#log!
    const startedMs = this.#deps.clock.monotonicMs()
    loadLog({
      log,
      clock: this.#deps.clock,
      slices: this.#slices.loads,
      isWanted: () => this.#term === term,
      replay: (key, value, transaction) => this.#replay(key, value, transaction),
      endTransaction: (producerId, isCommit) => {
        this.#state!.endTransaction?.(producerId, isCommit)
      },
      forget: () => {
        this.#state = this.#deps.makeState(this)
      },
    }).then(
      (records) => {
        if (this.#term === term) this.#awaitEnd(records, startedMs)
      },
      (error: unknown) => {
        if (this.#term === term) this.#failLoad(error)
      },
    )
  }

  #replay(key: Buffer, value: Buffer | null, transaction: OpenTransaction | undefined): void {
    let record: R | undefined
    try {
      record = this.#deps.codec.decode(key, value)
    } catch (error) {
      if (!(error instanceof WireError)) throw error
      this.#deps.logger.error('Skipping a malformed coordinator record', {
        event: 'coordinator.record_skipped',
        partition: this.partition,
        error: error.message,
      })
    }
    if (record === undefined) return
    if (transaction === undefined) this.#state!.replay(record)
    else this.#state!.replayPending?.(record, transaction)
    if (this.sizeBytes >= this.#checkedBytes + HEAP_CHECK_BYTES) this.#checkHeap()
  }

  /** Fails the load before V8 would end the process. */
  #checkHeap(): void {
    this.#checkedBytes = this.sizeBytes
    if (this.#deps.heapShortage?.(0) === undefined) return
    this.#unloadedBytes = this.sizeBytes + HEAP_CHECK_BYTES
    throw new LoadError(this.#deps.heapShortage(0))
  }

  /**
   * Waits for the high watermark to reach the log end, so that no client sees unreplicated state.
   */
  #awaitEnd(records: number, startedMs: number): void {
    const log = this.#log!
    const term = this.#term
    if (log.logEndOffset === log.logStartOffset) {
      this.#activate(records, startedMs)
      return
    }
    log.whenReplicated(log.logEndOffset - 1, (error) => {
      if (this.#term !== term) return
      if (error === NONE) this.#activate(records, startedMs)
      else if (error === NOT_LEADER_OR_FOLLOWER) this.#abandonLoad()
      else
        this.#failLoad(new LoadError(`the end of the log was not replicated (${errorName(error)})`))
    })
  }

  #activate(records: number, startedMs: number): void {
    const { probe, clock, logger } = this.#deps
    const seconds = (clock.monotonicMs() - startedMs) / 1000
    assert(
      this.#phase === 'loading' && this.#state !== undefined,
      'the shard must have finished loading',
    )
    this.#phase = 'active'
    this.#unloadedBytes = 0
    probe.loadSeconds.observe(seconds)
    logger.debug('Finished loading coordinator partition', {
      event: 'coordinator.loaded',
      partition: this.partition,
      records,
      seconds,
    })
    this.#deps.onActivated?.(this.partition, this.#state, this.#log!)
    this.#state.activate()
    for (const decide of this.#deferred.splice(0)) this.defer(decide)
  }

  #failLoad(error: unknown): void {
    if (!(error instanceof LoadError)) throw error
    this.#deps.probe.loadsFailed++
    this.#deps.logger.error('Failed to load coordinator partition', {
      event: 'coordinator.load_failed',
      partition: this.partition,
      error: error.message,
    })
    this.#abandonLoad()
  }

  #abandonLoad(): void {
    this.#term++
    this.#phase = 'failed'
    this.#state = undefined
    this.#reload()
  }
}

function sizeOf(record: RecordBytes): number {
  return RECORD_OVERHEAD_BYTES + record.key.length + (record.value?.length ?? 0)
}

function sum(records: readonly RecordBytes[]): number {
  return records.reduce((bytes, record) => bytes + sizeOf(record), 0)
}

function sizeError<R>(
  decision: Decision<unknown, R>,
  encoded: readonly RecordBytes[],
  log: CoordinatorLog,
): number {
  const limit = log.maxBatchBytes - BATCH_HEADER_BYTES
  if (encoded.some((record) => sizeOf(record) > limit)) return MESSAGE_TOO_LARGE
  return isAtomic(decision) && sum(encoded) > limit ? RECORD_LIST_TOO_LARGE : NONE
}

/**
 * Whether the records of a decision must be written in one batch, so that all or none are stored.
 */
function isAtomic<R>(decision: Decision<unknown, R>): boolean {
  const { isAtomic = false, isReplayed = true, transaction } = decision
  return isAtomic || !isReplayed || transaction !== undefined
}

/** Maps a log error to the error code that a coordinator's clients expect. */
function coordinatorError(error: number): number {
  switch (error) {
    case NOT_LEADER_OR_FOLLOWER:
    case KAFKA_STORAGE_ERROR:
      return NOT_COORDINATOR
    case NOT_ENOUGH_REPLICAS:
    case REQUEST_TIMED_OUT:
      return COORDINATOR_NOT_AVAILABLE
    case MESSAGE_TOO_LARGE:
    case RECORD_LIST_TOO_LARGE:
      return UNKNOWN_SERVER_ERROR
    default:
      return error
  }
}
