/**
 * Runs a handler on the records of a subscription, with bounded concurrency, retries, a timeout and
 * dead letters. Records are decoded only when a handler is free for them.
 *
 * Invariant: records with the same key, and batches of the same partition, start in offset order,
 * each after the one before it has finished. Only a failure of the record itself is dead-lettered.
 */
import type { Clock, Timer } from '../../../base/clock.ts'
import { messageOf } from '../../../base/errors.ts'
import { ProcessingError } from '../errors.ts'
import type { ConsumedRecord } from '../fetched-batches.ts'
import type { Log } from '../observe/log.ts'
import { isObserved, isPromise, type Observer, observed } from '../observe/observed.ts'
import { burstMaxOf, DRAIN_PART, ESTIMATE_DECAY, type KeyPace, nextPace } from '../read-ahead.ts'
import { attemptDelayMs, faultOf } from '../retry.ts'
import { NotReadyError, whenReady } from '../topics/codec.ts'
import type { Topic } from '../topics/topic.ts'
import { Attempt, handlerScope } from './attempt.ts'
import type { Claim, Ticket } from './claim.ts'
import { Item } from './decode.ts'
import { BATCH_BYTES_MAX } from './record-batches.ts'
import type { Subscription } from './subscription.ts'

export interface DispatcherOptions {
  readonly topics: ReadonlyMap<string, Topic<unknown, unknown>>
  readonly concurrency: number
  readonly attempts: number
  readonly timeoutMs: number
  /** How long a handler that has timed out gets to end, before its records move on without it. */
  readonly closeTimeoutMs: number
  /** Returns true if a connection that handlers send on has failed since this monotonic time. */
  readonly hadOutage: (sinceMs: number) => boolean
  /** Returns when the oldest unanswered request on those connections was sent. */
  readonly waitingSinceMs: () => number
  /** If set, the handler receives up to this many records of one partition. */
  readonly batchRecords: number | undefined
  readonly handle: (items: readonly Item[], claim: Claim, context: Attempt) => unknown
  /** Writes a record that has failed for good to the dead-letter topic. */
  readonly deadLetter:
    | ((record: ConsumedRecord, error: ProcessingError, attempts: number) => Promise<void>)
    | undefined
  readonly observer: Observer
  readonly log: Log
}

/** A record or a batch, from when it is read until it ends. */
interface Job {
  readonly claim: Claim
  readonly queue: Queue
  readonly ticket: Ticket
  /** The record's key, if later records with that key must wait for it. */
  readonly lane: Lane | undefined
  items: Item[]
  /** The other records of a failed batch, which are being tried one at a time. */
  rest: Item[] | undefined
  attempts: number
  /** The attempts that failed because of an outage, which do not count against the limit. */
  outages: number
  /** Set while the handler runs. The outcome of any other attempt is ignored. */
  context: Attempt | undefined
  /** Set when the running attempt has timed out, or the consumer has lost its partition. */
  timeout: Error | undefined
  /** The attempt was aborted because of other transactions or a broker, and not its record. */
  wasDelayed: boolean
  /** When the job, and its latest attempt, started. */
  startMs: number
  sinceMs: number
  backoff: Timer | undefined
  /** The job's index among the pending jobs, or -1. */
  pendingAt: number
}

/** A key that has a running or ready job. */
interface Lane {
  readonly key: string
  /** The jobs behind that one. */
  waiting: Job[] | undefined
  /** How long the key's jobs have recently taken. */
  pace: KeyPace | undefined
  /** Whether the key returns after its first run of records. Undefined while that run is short. */
  isHot: boolean | undefined
}

/** The jobs of one claim that have been read and not started. */
interface Queue {
  readonly serial: number
  readonly ready: Job[]
  readonly lanes: Map<string, Lane>
  /** The lane of the last record that was read, and how many records in a row it has received. */
  lastLane: Lane | undefined
  burstLength: number
  waiting: number
}

/** How many records of a partition may wait for their keys, for each unit of concurrency. */
const AHEAD_PER_HANDLER = 16
/** Outside a burst, a drain allows at least this long for each job. */
const JOB_MS_MIN = 1500
/** After starting handlers for this long, yield to the event loop for heartbeats and fetches. */
const TURN_MS_MAX = 20
const SWEEP_MS_MAX = 1000
/** An outage concerns an attempt if one of its calls takes this part of its timeout. */
const OWN_DELAY = 0.1

export class Dispatcher {
  readonly #subscription: Subscription
  readonly #options: DispatcherOptions
  readonly #clock: Clock
  /** Handlers run in the asynchronous context in which the consumer was started. */
  readonly #scope = handlerScope()
  readonly #queues = new WeakMap<Claim, Queue>()
  /**
   * The jobs that await their handler, a backoff or a dead letter. A Set would allocate a table
   * for every few records, and V8 frees those only in a full garbage collection.
   */
  readonly #pending: Job[] = []
  #running = 0
  /** How long jobs with a key have recently taken. */
  #jobMs: number | undefined
  #isPumping = false
  /** The claim that is served first. It changes with every turn of the event loop. */
  #cursor = 0
  #turnStartMs: number | undefined
  #sweep: Timer | undefined

  constructor(subscription: Subscription, options: DispatcherOptions) {
    this.#subscription = subscription
    this.#options = options
    this.#clock = options.observer.clock
  }

  /** The first handler runs in a later turn, when the caller has its consumer. */
  start(): void {
    this.#clock.soon(() => {
      this.#subscription.onChange = () => this.#onChange()
      this.#subscription.listener.open()
      this.#pump()
    })
  }

  #onChange(): void {
    for (const job of [...this.#pending]) {
      if (job.pendingAt === -1) continue
      const { claim, context, backoff } = job
      if (!claim.isActive && context !== undefined) this.#interrupt(job)
      if (backoff !== undefined && !this.#mayRetry(job)) {
        backoff.cancel()
        this.#end(job, false)
      }
    }
    if (this.#subscription.isClosing && this.#subscription.claims.length === 0)
      this.#sweep?.cancel()
    // This may be called from inside `resume` or `seek`, where no handler should run.
    else queueMicrotask(() => this.#pump())
  }

  /** The slot stays taken until the handler returns or times out. */
  #interrupt(job: Job): void {
    if (job.timeout !== undefined) return
    job.timeout = new DOMException('the consumer has given up the partition', 'AbortError')
    job.wasDelayed = true
    job.context!.abort(job.timeout)
  }

  #pump(): void {
    if (this.#isPumping) return
    this.#isPumping = true
    try {
      while (this.#running < this.#options.concurrency) {
        const nowMs = this.#clock.monotonicMs()
        if (nowMs - (this.#turnStartMs ?? nowMs) > TURN_MS_MAX) break
        if (!this.#subscription.isOwner(nowMs)) break
        const job = this.#nextJob()
        this.#subscription.hasIdleHandler = job === undefined
        if (job === undefined) break
        if (this.#turnStartMs === undefined) this.#beginTurn(nowMs)
        this.#running++
        job.claim.start(job.ticket)
        job.startMs = nowMs
        this.#attempt(job, nowMs)
      }
    } catch (error) {
      this.#subscription.fail(error)
    } finally {
      this.#isPumping = false
    }
  }

  #beginTurn(nowMs: number): void {
    this.#turnStartMs = nowMs
    this.#clock.soon(() => {
      this.#turnStartMs = undefined
      this.#cursor++
      this.#pump()
    })
  }

  #nextJob(): Job | undefined {
    const { claims } = this.#subscription
    for (let left = claims.length; left > 0; left--, this.#cursor++) {
      this.#cursor %= claims.length
      const claim = claims[this.#cursor]!
      if (claim.isEmpty) continue
      const queue = this.#queueOf(claim)
      const at =
        queue.ready.length === 0
          ? -1
          : queue.ready.findIndex(({ ticket }) => claim.canStart(ticket))
      if (at !== -1) {
        queue.waiting--
        return queue.ready.splice(at, 1)[0]
      }
      if (!claim.canRead) continue
      const { batchRecords } = this.#options
      const job = batchRecords
        ? this.#readBatch(claim, queue, batchRecords)
        : this.#readRecord(claim, queue)
      if (job !== undefined) return job
    }
    return undefined
  }

  #queueOf(claim: Claim): Queue {
    let queue = this.#queues.get(claim)
    if (queue?.serial !== claim.serial) {
      queue = {
        serial: claim.serial,
        ready: [],
        lanes: new Map(),
        lastLane: undefined,
        burstLength: 0,
        waiting: 0,
      }
      this.#queues.set(claim, queue)
    }
    return queue
  }

  /** Returns the next record whose key is free. Those before it wait behind their keys. */
  #readRecord(claim: Claim, queue: Queue): Job | undefined {
    const { concurrency, topics } = this.#options
    while (queue.waiting === 0 || this.#canDrain(claim, queue)) {
      const reader = claim.next()
      if (reader === undefined) break
      const { bytes, keyStart, keyLength } = reader
      const item = new Item(reader, topics.get(claim.topic)!, claim.partition)
      if (concurrency === 1 || keyLength === -1) return newJob(claim, queue, item, undefined)
      const key = bytes.toString('latin1', keyStart, keyStart + keyLength)
      const busy = queue.lanes.get(key)
      const job = newJob(claim, queue, item, busy ?? newLane(key))
      queue.burstLength = queue.lastLane === job.lane ? queue.burstLength + 1 : 1
      queue.lastLane = job.lane
      if (busy === undefined) {
        queue.lanes.set(key, job.lane!)
        return job
      }
      busy.waiting ??= []
      busy.waiting.push(job)
      queue.waiting++
    }
    return undefined
  }

  /**
   * Starting a record obliges a drain to run all that wait before it, because programs rely on
   * that. So reading stops while those of one key, or all together, would take too long.
   */
  #canDrain(claim: Claim, { waiting, lastLane, burstLength }: Queue): boolean {
    const { concurrency, closeTimeoutMs } = this.#options
    if (waiting >= concurrency * AHEAD_PER_HANDLER) return false
    const drainMs = closeTimeoutMs * DRAIN_PART
    const jobMs = this.#jobMs ?? 0
    const depth = lastLane?.waiting?.length ?? 0
    const pace = lastLane?.pace
    if (lastLane && depth > drainMs / Math.max(JOB_MS_MIN, jobMs, pace?.callMs ?? 0)) {
      const burst = { depth, burstLength, pace }
      if (depth > burstMaxOf(burst, this.#jobMs, concurrency, closeTimeoutMs)) return false
      lastLane.isHot ??= claim.recurs(lastLane.key)
      if (lastLane.isHot) return false
    }
    const { claims } = this.#subscription
    const waitingMax = (concurrency * drainMs) / jobMs
    if (waiting * claims.length <= waitingMax) return true
    return claims.reduce((sum, one) => sum + this.#queueOf(one).waiting, 0) <= waitingMax
  }

  /** A record that cannot be decoded ends the batch, and forms a job of its own after it. */
  #readBatch(claim: Claim, queue: Queue, countMax: number): Job | undefined {
    if (claim.running > 0) return undefined
    const topic = this.#options.topics.get(claim.topic)!
    let job: Job | undefined
    for (let sizeBytes = 0; (job?.items.length ?? 0) < countMax && sizeBytes < BATCH_BYTES_MAX;) {
      const reader = claim.next()
      if (reader === undefined) break
      sizeBytes += reader.sizeBytes
      const item = new Item(reader, topic, claim.partition)
      if (job === undefined) job = newJob(claim, queue, item, newLane(''))
      else if (item.error === undefined) job.items.push(item)
      else {
        job.lane!.waiting = [newJob(claim, queue, item, job.lane)]
        queue.waiting++
      }
      if (item.error !== undefined) break
    }
    return job
  }

  #attempt(job: Job, nowMs: number): void {
    const { handle, observer, timeoutMs } = this.#options
    const { items, claim } = job
    if (items[0]!.error instanceof NotReadyError) {
      this.#awaitCodec(job).catch((error: unknown) => this.#subscription.fail(error))
      return
    }
    if (items[0]!.error !== undefined) {
      this.#giveUp(job, items[0]!.error)
      return
    }
    const context = new Attempt(++job.attempts)
    job.timeout = undefined
    job.wasDelayed = false
    job.context = context
    job.sinceMs = nowMs
    let result: unknown
    try {
      const call = () => handle(items, claim, context)
      const run = isObserved(observer) ? () => observed(observer, items[0]!, items, call) : call
      result = context.run(this.#scope, run)
    } catch (error) {
      context.hasEnded = true
      this.#onFailure(job, error)
      return
    }
    if (!isPromise(result)) {
      context.hasEnded = true
      this.#onSuccess(job)
      return
    }
    this.#addPending(job)
    // The handler may have made the consumer notice that its lease has expired.
    if (!claim.isActive) this.#interrupt(job)
    this.#sweep ??= this.#clock.after(Math.min(timeoutMs, SWEEP_MS_MAX), () => this.#expire())
    result.then(
      () => {
        context.hasEnded = true
        if (job.context !== context) return
        // A handler may return early because its signal was aborted.
        const isWhole =
          job.timeout === undefined || !(context.isAbortable || isTimeout(job.timeout))
        if (isWhole) this.#onSuccess(job)
        else this.#onFailure(job, job.timeout)
      },
      (error: unknown) => {
        context.hasEnded = true
        if (job.context === context) this.#onFailure(job, error)
      },
    )
  }

  /** The job waits as in a backoff, and keeps its slot and its key. No attempt is counted. */
  async #awaitCodec(job: Job): Promise<void> {
    const { log } = this.#options
    const item = job.items[0]!
    const { topic, partition } = item
    let isWanted = true
    job.backoff = {
      cancel: () => {
        isWanted = false
      },
    }
    this.#addPending(job)
    await whenReady(
      () => {
        item.decode()
        if (item.error instanceof NotReadyError) throw item.error
      },
      () => isWanted,
      (reason) => log(reason, { event: 'client.codec_waiting', topic, partition }),
    )
    if (!isWanted) return
    job.backoff = undefined
    this.#attemptAgain(job)
  }

  /** One timer checks all attempts, because a timer for each would cost more than a handler. */
  #expire(): void {
    const { timeoutMs, closeTimeoutMs } = this.#options
    const nowMs = this.#clock.monotonicMs()
    let dueMs = nowMs + Math.min(timeoutMs, SWEEP_MS_MAX)
    for (const job of [...this.#pending]) {
      if (job.context === undefined) continue
      let endMs = job.sinceMs + timeoutMs
      if (job.timeout !== undefined) {
        // A handler cannot end while an outage holds up its send.
        const isHeld = job.wasDelayed || this.#options.hadOutage(job.sinceMs)
        const heldMs = isHeld ? job.context.lastCallMs(nowMs) + SWEEP_MS_MAX : 0
        endMs = Math.max(endMs, heldMs) + closeTimeoutMs
      }
      if (nowMs < endMs) dueMs = Math.min(dueMs, endMs)
      else if (job.timeout === undefined) this.#timeOut(job)
      else {
        const { topic, partition, offset } = job.items[0]!
        const where = `${topic}-${partition} offset ${offset}`
        const text =
          `the handler at ${where} is still running ${closeTimeoutMs} ms after its timeout, and ` +
          'another call must not overlap it; pass its signal to slow calls, or raise timeout'
        job.context.abandon(job.timeout)
        job.context = undefined
        this.#stop(job, new ProcessingError(text, { topic, partition, offset }, job.timeout))
      }
    }
    this.#sweep =
      this.#pending.length === 0
        ? undefined
        : this.#clock.after(dueMs - nowMs, () => this.#expire())
  }

  /** The job keeps its key until the handler ends, unless the consumer stops anyway. */
  #timeOut(job: Job): void {
    const text = `the handler did not end in ${this.#options.timeoutMs} ms`
    job.timeout = new DOMException(text, 'TimeoutError')
    job.wasDelayed = this.#wasDelayed(job.context!, job.sinceMs)
    job.context!.abort(job.timeout)
    if (!this.#canContinue(job) && !job.wasDelayed) this.#onFailure(job, job.timeout)
  }

  /** Whether the client, and not the record, is to blame for a timeout. */
  #wasDelayed(attempt: Attempt, sinceMs: number): boolean {
    const { timeoutMs, hadOutage, waitingSinceMs } = this.#options
    const nowMs = this.#clock.monotonicMs()
    const { queuedMs, queuedSinceMs = nowMs } = attempt
    if (queuedMs + nowMs - queuedSinceMs > timeoutMs / 2) return true
    if (!hadOutage(sinceMs) && nowMs - waitingSinceMs() <= timeoutMs / 2) return false
    return attempt.longestCallMs(nowMs) > timeoutMs * OWN_DELAY
  }

  #canContinue(job: Job): boolean {
    const { attempts, deadLetter } = this.#options
    return job.attempts - job.outages < attempts || deadLetter !== undefined
  }

  #onSuccess(job: Job): void {
    job.context = undefined
    const next = job.rest?.shift()
    if (next === undefined) this.#end(job, true)
    else {
      job.items = [next]
      job.ticket.offset = next.offset
      this.#retryAfter(job, 0)
    }
  }

  /** A commit that has begun decides whether the records are finished, so it is awaited. */
  #onFailure(job: Job, thrown: unknown): void {
    const context = job.context!
    job.context = undefined
    const cause = faultOf(thrown) === 'record' ? (job.timeout ?? thrown) : thrown
    context.abandon(cause)
    // A transaction has a timeout of its own.
    if (job.timeout === undefined && isTimeout(cause))
      job.wasDelayed = this.#wasDelayed(context, job.sinceMs)
    if (context.commit === undefined) this.#recover(job, cause, false)
    else {
      context.commit
        .then(
          () => this.#recover(job, cause, true),
          (error: unknown) => this.#recover(job, error, false),
        )
        .catch((error) => this.#subscription.fail(error))
    }
  }

  #recover(job: Job, cause: unknown, isCommitted: boolean): void {
    const { attempts, deadLetter, log } = this.#options
    const { items, claim } = job
    if (job.ticket.serial !== claim.serial) {
      this.#end(job, false)
      return
    }
    const { topic, partition, offset } = items[0]!
    const at = { topic, partition, offset }
    const offsets =
      items.length === 1 ? `offset ${offset}` : `offsets ${offset} to ${items.at(-1)!.offset}`
    const where = `${topic}-${partition} ${offsets}`
    const often = job.attempts === 1 || job.rest ? '' : ` ${job.attempts} times`
    const text = `the handler failed${often} at ${where}: ${messageOf(cause)}`
    const fault =
      job.wasDelayed && (isTimeout(cause) || cause === job.timeout) ? 'outage' : faultOf(cause)
    const fields = { event: 'client.handler_failed', ...at, error: cause }
    if (fault === 'outage') job.outages++
    if (isCommitted && this.#canContinue(job)) {
      log(`${text}; continuing, because its transaction has committed`, fields)
      this.#onSuccess(job)
    } else if (fault === 'outage' || job.attempts - job.outages < attempts) {
      if (claim.isActive) log(`${text}; retrying`, fields)
      this.#retryAfter(job, attemptDelayMs(job.attempts))
    } else if (fault === 'client') this.#stop(job, new ProcessingError(text, at, cause))
    else if (deadLetter !== undefined && items.length > 1) {
      // Only the records that also fail alone are dead-lettered.
      job.rest = items
      this.#onSuccess(job)
    } else this.#giveUp(job, new ProcessingError(text, at, cause))
  }

  #mayRetry({ claim, ticket }: Job): boolean {
    return claim.state === 'open' && ticket.serial === claim.serial
  }

  /** A claim that is being released leaves the retry to the partition's next owner. */
  #retryAfter(job: Job, delayMs: number, retry = () => this.#attemptAgain(job)): void {
    if (!this.#mayRetry(job)) {
      this.#end(job, false)
      return
    }
    this.#addPending(job)
    job.backoff = this.#clock.after(delayMs, () => {
      job.backoff = undefined
      retry()
    })
  }

  /** The job of a paused or inactive claim gives up its slot, and is the first to start later. */
  #attemptAgain(job: Job): void {
    const { claim, queue, items } = job
    // The last attempt may have changed its records. A batch has only records that can be decoded.
    for (const item of items) item.decode()
    if (items.length > 1 && items.some(({ error }) => error !== undefined))
      job.rest = items.splice(1)
    if (this.#subscription.isOwner() && claim.mayRun) {
      this.#attempt(job, this.#clock.monotonicMs())
      return
    }
    this.#removePending(job)
    this.#running--
    claim.running--
    queue.ready.unshift(job)
    queue.waiting++
    this.#pump()
  }

  #giveUp(job: Job, error: ProcessingError, failures = 0): void {
    const { deadLetter, log } = this.#options
    const onError = (cause: unknown) => {
      if (faultOf(cause) !== 'outage') {
        const text = `${error.message}; its dead letter could not be written: ${messageOf(cause)}`
        return this.#stop(job, new ProcessingError(text, error, cause, error.code))
      }
      const text = `waiting for the brokers to accept a dead letter (${messageOf(cause)})`
      log(text, { event: 'client.brokers_unavailable', error: cause })
      this.#retryAfter(job, attemptDelayMs(failures + 1), () =>
        this.#giveUp(job, error, failures + 1),
      )
    }
    if (deadLetter === undefined) this.#stop(job, error)
    else
      deadLetter(job.items[0]!.raw, error, job.attempts || 1).then(
        () => this.#onSuccess(job),
        onError,
      )
  }

  #addPending(job: Job): void {
    if (job.pendingAt === -1) job.pendingAt = this.#pending.push(job) - 1
  }

  #removePending(job: Job): void {
    if (job.pendingAt === -1) return
    const last = this.#pending.pop()!
    if (last !== job) {
      this.#pending[job.pendingAt] = last
      last.pendingAt = job.pendingAt
    }
    job.pendingAt = -1
  }

  #stop(job: Job, error: unknown): void {
    this.#subscription.fail(error)
    this.#end(job, false)
  }

  #end(job: Job, isFinished: boolean): void {
    const { queue, lane } = job
    this.#removePending(job)
    this.#running--
    if (lane !== undefined && isFinished) {
      const tookMs = this.#clock.monotonicMs() - job.startMs
      this.#jobMs = (this.#jobMs ?? tookMs) * ESTIMATE_DECAY + tookMs * (1 - ESTIMATE_DECAY)
      lane.pace = nextPace(lane.pace, tookMs)
      const next = lane.waiting?.shift()
      if (next === undefined) queue.lanes.delete(lane.key)
      else queue.ready.push(next)
    }
    job.claim.end(job.ticket, isFinished)
    this.#pump()
  }
}

function isTimeout(error: unknown): boolean {
  return (error as Error | undefined)?.name === 'TimeoutError'
}

function newLane(key: string): Lane {
  return { key, waiting: undefined, pace: undefined, isHot: undefined }
}

function newJob(claim: Claim, queue: Queue, item: Item, lane: Lane | undefined): Job {
  return {
    claim,
    queue,
    ticket: claim.ticket(item.offset),
    lane,
    items: [item],
    rest: undefined,
    attempts: 0,
    outages: 0,
    context: undefined,
    timeout: undefined,
    wasDelayed: false,
    startMs: 0,
    sinceMs: 0,
    backoff: undefined,
    pendingAt: -1,
  }
}
