/**
 * Handles Fetch, v4 to v18, with or without a session. A fetch is served immediately or delayed
 * until there is enough data, as in Kafka's fetch purgatory.
 *
 * There is no zero-copy transfer as in Kafka, because Node has no sendfile for sockets. Batches are
 * read into buffers and written to the socket without being decoded.
 *
 * Invariants: a delayed fetch has a deadline, and waits on its session or else on each of its
 * partitions. Both are removed however it ends. It is re-evaluated at most once per event loop
 * iteration.
 */
import { assert } from '../../../base/assert.ts'
import type { Clock } from '../../../base/clock.ts'
import { CorruptionError, StorageError } from '../../../base/errors.ts'
import type { Flushable, Turn } from '../../../base/turn.ts'
import {
  FETCH_SESSION_ID_NOT_FOUND,
  FETCH_SESSION_TOPIC_ID_ERROR,
  INVALID_FETCH_SESSION_EPOCH,
  TOPIC_AUTHORIZATION_FAILED,
} from '../../../base/wire/errors.ts'
import { EMPTY_ARRAY, type Reader } from '../../../base/wire/reader.ts'
import type { DataPort, DataWaiter, Isolation, PartitionPort } from '../../broker.ts'
import { DENY_ALL } from '../../client-permissions.ts'
import type { DeadlineWheel } from '../deadlines.ts'
import { LeaderHints } from '../leader-hints.ts'
import type { ConnectionBufferPool, MemoryWaiter } from '../memory.ts'
import type { ServerProbe } from '../probe.ts'
import type { HotRequest } from '../produce/produce.ts'
import type { ClientAccount } from '../quotas.ts'
import { ResponseWriter } from '../response-writer.ts'
import { FETCH, Ticket, type TicketOwner } from '../ticket.ts'
import { ChunkedResponse, PARTED_FROM_BYTES, type PartedRecords } from './chunked-response.ts'
import type { ColdReads } from './cold-reads.ts'
import { FetchEntries, FetchEntry } from './fetch-entries.ts'
import { FetchPlanner, KEPT_ENTRIES, type PlanLimits } from './fetch-plan.ts'
import { FetchRequest, type PartitionSink } from './fetch-request.ts'
import { FetchEncoder, type ResponseFrame } from './fetch-response.ts'
import {
  type FetchSession,
  type FetchSessionCache,
  FINAL_EPOCH,
  INITIAL_EPOCH,
  NO_SESSION,
  nextEpoch,
  type SessionUser,
} from './fetch-session.ts'
import type { SharedReads } from './shared-reads.ts'

/** A recycled ticket keeps its entry arrays up to this capacity. */
const KEPT_ENTRIES_MAX = 64

/** The callbacks from a fetch ticket to its handler. */
export interface FetchTicketListener {
  /** Schedules a delayed fetch for re-evaluation. */
  scheduleRecheck(ticket: FetchTicket): void
  onSuperseded(ticket: FetchTicket): void
  /** Called when the connection has closed. */
  onAbandoned(ticket: FetchTicket): void
  onRecycled(ticket: FetchTicket): void
}

/**
 * What a fetch is waiting for:
 * - `ready`: nothing, because it is being evaluated or has ended.
 * - `delayed`: more records, or its deadline.
 * - `memory`: memory for its response.
 * - `reading`: the disk or the socket. Its response has begun, so it is not evaluated again.
 */
type Phase = 'ready' | 'delayed' | 'memory' | 'reading'

/** The state of an in-flight fetch: its parameters and what it is waiting for. */
class FetchTicket extends Ticket implements DataWaiter, MemoryWaiter, SessionUser, PartitionSink {
  readonly #handler: FetchTicketListener
  /** The request's entries when it has no session. */
  own = new FetchEntries()
  /** The partitions on which the fetch is waiting for data. */
  waitsOn: readonly PartitionPort[] = EMPTY_ARRAY
  session: FetchSession | undefined
  /** The session's epoch after this request was accepted. A newer request advances the epoch. */
  sessionEpoch = 0
  isFull = true
  usesTopicIds = false
  isolation: Isolation = 'uncommitted'
  rack = ''
  permissions = DENY_ALL
  refusal = 0
  maxBytes = 0
  minBytes = 0
  waitsUntilMs = 0
  phase: Phase = 'ready'
  /** True while queued for re-evaluation, which can outlast the fetch. */
  isListed = false
  /** The lookups on the thread pool that the fetch is waiting for, whatever its deadline. */
  lookups: Promise<unknown> | undefined = undefined
  lookupRounds = 0
  /** Set while the response is streamed in parts. */
  parted: ChunkedResponse | undefined = undefined
  /** True once the fetch must stop waiting and return whatever is available. */
  isDue = false
  /** The client's quota account, or undefined if no quotas are configured. */
  account: ClientAccount | undefined = undefined
  /** The planned size, which the quota is charged until the real one is known. */
  chargedBytes = 0

  constructor(handler: FetchTicketListener) {
    super()
    this.#handler = handler
  }

  get entries(): FetchEntries {
    return this.session?.entries ?? this.own
  }

  addPartition(
    topicKey: string,
    index: number,
    leaderEpoch: number,
    fetchOffset: number,
    lastFetchedEpoch: number,
    maxBytes: number,
  ): void {
    const row = this.session?.open(topicKey, index) ?? this.own.add(topicKey, index)
    this.entries.ask(row, leaderEpoch, fetchOffset, lastFetchedEpoch, maxBytes)
  }

  /** Joins a new session, which has taken ownership of this ticket's entries. */
  join(session: FetchSession): void {
    this.session = session
    this.own = new FetchEntries()
    session.user = this
    this.sessionEpoch = session.epoch
  }

  onData(): void {
    this.#handler.scheduleRecheck(this)
  }

  onMemory(): void {
    this.#handler.scheduleRecheck(this)
  }

  override onDeadline(): void {
    this.hurry()
  }

  override hurry(): void {
    this.isDue = true
    this.#handler.scheduleRecheck(this)
  }

  override onWritable(): void {
    this.parted?.onWritable()
  }

  onSuperseded(): void {
    this.#handler.onSuperseded(this)
  }

  override onAbandon(): void {
    this.#handler.onAbandoned(this)
  }

  override onRecycled(): void {
    if (this.own.capacity > KEPT_ENTRIES_MAX) this.own = new FetchEntries()
    else this.own.clear()
    this.session = undefined
    this.#handler.onRecycled(this)
  }
}

/** Responses up to this size share a chunk. */
const SMALL_BYTES = 4096
/** Under memory pressure, a response shrinks to this size before it waits for memory. */
const SHORT_BYTES = 64 * 1024
const UNSTREAMED_BYTES_MAX = 8 * 1024 * 1024
/** After a read fails mid-response, the partition's records are not streamed for this long. */
const STREAM_BACKOFF_MS = 60_000
/** Consumers can displace the lookups of one another, so a fetch waits only this often. */
const LOOKUP_ROUNDS_MAX = 8
const FREE_TICKETS_MAX = 1024
/** Estimated heap use per partition of an in-flight request. */
const ENTRY_BYTES = 96

/** Writes the partition at position `i` of a response. Returns true if it has records. */
type WriteEntry = (to: FetchEncoder, frame: ResponseFrame, entry: FetchEntry, i: number) => boolean
const writeWithRecords: WriteEntry = (to, frame, entry) => to.partition(frame, entry) > 0

export interface FetchDeps {
  readonly data: DataPort
  readonly clock: Clock
  readonly turn: Turn
  readonly pool: ConnectionBufferPool
  readonly coldReads: ColdReads
  readonly sharedReads: SharedReads
  readonly probe: ServerProbe
  readonly wheel: DeadlineWheel
  readonly sessions: FetchSessionCache
  /** The shared writer for small responses. */
  readonly writer: ResponseWriter
  readonly responseBytesMax: number
  readonly fetchBytesMax: number
}

export class FetchHandler implements Flushable, FetchTicketListener {
  queued = false
  readonly #deps: FetchDeps
  readonly #request = new FetchRequest()
  readonly #planner: FetchPlanner
  readonly #encoder: FetchEncoder
  readonly #streamFailedAtMs = new WeakMap<PartitionPort, number>()
  readonly #free: FetchTicket[] = []
  #listed: FetchTicket[] = []
  /** Number of fetches waiting for memory. */
  #memoryWaiterCount = 0

  constructor(deps: FetchDeps) {
    this.#deps = deps
    this.#planner = new FetchPlanner(deps.data)
    this.#encoder = new FetchEncoder(deps.writer, new LeaderHints(deps.data))
  }

  /** `reader` must be positioned after the header. Throws WireError before changing any state. */
  accept(owner: TicketOwner, hot: HotRequest, reader: Reader): void {
    const { permissions, account } = owner.client
    const request = this.#request
    request.check(reader, hot.apiVersion)
    const ticket = this.#free.pop() ?? new FetchTicket(this)
    ticket.open(owner, FETCH, hot.apiVersion, hot.correlationId)
    ticket.receivedMs = hot.receivedMs
    ticket.requestBytes = hot.requestBytes
    ticket.heapBytes = request.partitionCount * ENTRY_BYTES
    ticket.permissions = permissions
    ticket.isFull = false
    ticket.usesTopicIds = request.usesTopicIds
    ticket.isolation = request.isCommitted ? 'committed' : 'uncommitted'
    ticket.rack = request.rack
    ticket.maxBytes = Math.min(Math.max(0, request.maxBytes), this.#deps.fetchBytesMax)
    ticket.account = account
    if (account !== undefined) ticket.maxBytes = Math.min(ticket.maxBytes, account.fetchBytesMax)
    ticket.minBytes = Math.min(request.minBytes, ticket.maxBytes)
    ticket.waitsUntilMs = hot.receivedMs + Math.max(0, request.maxWaitMs)
    ticket.isDue = request.maxWaitMs <= 0
    // Followers use the inter-node network, so reject replica fetches here (CVE-2018-1288).
    ticket.refusal = request.replicaId >= 0 ? TOPIC_AUTHORIZATION_FAILED : 0
    owner.accept(ticket)
    const error =
      ticket.refusal === 0 ? this.#openSession(ticket, reader) : this.#noSession(ticket, reader)
    if (error !== 0) this.#respondWithError(ticket, error)
    else this.#evaluate(ticket)
    if (this.#deps.probe.timesPhases()) ticket.localMs = this.#deps.clock.monotonicMs()
  }

  #noSession(ticket: FetchTicket, reader: Reader): number {
    ticket.own.expected = this.#request.partitionCount
    this.#request.readPartitions(reader, ticket)
    return 0
  }

  /** Finds the request's session or prepares a new one (KIP-227). Returns a top-level error. */
  #openSession(ticket: FetchTicket, reader: Reader): number {
    const request = this.#request
    const { sessions } = this.#deps
    const { sessionId, sessionEpoch } = request
    if (sessionEpoch === INITIAL_EPOCH || sessionEpoch === FINAL_EPOCH) {
      if (sessionId !== NO_SESSION) this.#endSession(sessionId)
      ticket.isFull = sessionEpoch === INITIAL_EPOCH
      return this.#noSession(ticket, reader)
    }
    const session = sessions.get(sessionId)
    if (session === undefined) return FETCH_SESSION_ID_NOT_FOUND
    if (session.epoch !== sessionEpoch) return INVALID_FETCH_SESSION_EPOCH
    if (session.usesTopicIds !== request.usesTopicIds) return FETCH_SESSION_TOPIC_ID_ERROR
    if (session.user !== undefined) {
      // A client must wait for a response before sending the next request of a session. This one
      // did not, and the entries are still in use, so end the session for both requests.
      this.#endSession(sessionId)
      return INVALID_FETCH_SESSION_EPOCH
    }
    const before = session.entries.size
    ticket.session = session
    session.entries.expected = request.partitionCount
    request.readPartitions(reader, ticket)
    request.readForgotten(reader, (topicKey, index) => session.forget(topicKey, index))
    sessions.onResized(session, before)
    if (sessions.get(sessionId) === undefined) {
      ticket.session = undefined
      return FETCH_SESSION_ID_NOT_FOUND
    }
    if (session.entries.size === 0) {
      // Close the session, since it has no partitions left.
      sessions.remove(sessionId)
      ticket.session = undefined
      return 0
    }
    session.usedMs = ticket.receivedMs
    session.epoch = nextEpoch(session.epoch)
    session.user = ticket
    ticket.sessionEpoch = session.epoch
    return 0
  }

  #endSession(sessionId: number): void {
    const session = this.#deps.sessions.get(sessionId)
    if (session === undefined) return
    this.#deps.sessions.remove(sessionId)
    session.user?.onSuperseded()
  }

  /** Schedules a delayed fetch for re-evaluation at the end of this event loop iteration. */
  scheduleRecheck(ticket: FetchTicket): void {
    if (ticket.isListed || ticket.isDone || ticket.phase === 'reading') return
    ticket.isListed = true
    this.#listed.push(ticket)
    if (!this.queued) this.#deps.turn.connections(this)
  }

  flush(): void {
    const listed = this.#listed
    this.#listed = []
    for (const ticket of listed) {
      ticket.isListed = false
      if (ticket.isDone || ticket.isAbandoned || ticket.phase === 'reading') continue
      if (ticket.account === undefined) this.#evaluate(ticket)
      else ticket.account.timed(() => this.#evaluate(ticket))
    }
  }

  onSuperseded(ticket: FetchTicket): void {
    if (!ticket.isDone && ticket.phase !== 'reading')
      this.#respondWithError(ticket, INVALID_FETCH_SESSION_EPOCH)
  }

  /** Called when the connection has closed. */
  onAbandoned(ticket: FetchTicket): void {
    if (ticket.session?.user === ticket) ticket.session.watch?.clear()
    if (ticket.phase === 'reading') {
      ticket.parted?.proceed()
      return // the ticket completes when the read does
    }
    this.#enter(ticket, 'ready')
    this.#finish(ticket)
  }

  onRecycled(ticket: FetchTicket): void {
    assert(ticket.phase === 'ready', 'the fetch is no longer waiting')
    if (ticket.isListed) return // still queued for re-evaluation, so it cannot be reused
    if (this.#free.length < FREE_TICKETS_MAX) this.#free.push(ticket)
  }

  #evaluate(ticket: FetchTicket): void {
    if (ticket.lookups !== undefined) return
    this.#decide(ticket)
    this.#planner.forget()
  }

  /** Responds if there is enough data or a reason not to wait. Otherwise delays the fetch. */
  #decide(ticket: FetchTicket): void {
    const planner = this.#planner
    const limits = {
      usesTopicIds: ticket.usesTopicIds,
      isolation: ticket.isolation,
      rack: ticket.rack,
      listener: ticket.owner!.client.listener,
      maxBytes: ticket.maxBytes,
      isIncremental: ticket.session !== undefined,
      watch: ticket.session?.watch,
      nowMs: this.#deps.clock.monotonicMs(),
      refusal: ticket.refusal,
      permissions: ticket.permissions,
    }
    planner.plan(ticket.entries, limits, ticket.lookupRounds < LOOKUP_ROUNDS_MAX)
    if (planner.lookups.length > 0) {
      this.#awaitLookups(ticket)
      return
    }
    const isEnough = planner.recordBytes >= ticket.minBytes || planner.isUrgent
    if (!ticket.isDue && !isEnough && ticket.entries.size > 0) {
      if (ticket.phase !== 'delayed') this.#enter(ticket, 'delayed')
      return
    }
    const { memory } = this.#deps.pool
    // Keep responses small while other fetches are waiting for memory.
    const isCrowded = this.#memoryWaiterCount > (ticket.phase === 'memory' ? 1 : 0)
    const isTooMuch = () => isCrowded || !memory.canHoldUnchunked(planner.responseBytes)
    while (limits.maxBytes > SHORT_BYTES && isTooMuch()) {
      limits.maxBytes = Math.max(SHORT_BYTES, Math.floor(limits.maxBytes / 2))
      planner.plan(ticket.entries, limits)
    }
    if (planner.responseBytes > SMALL_BYTES && !memory.canHoldResponse(planner.responseBytes)) {
      this.#enter(ticket, 'memory')
      return
    }
    this.#enter(ticket, 'ready')
    if (ticket.account !== undefined && this.#isThrottled(ticket, ticket.account)) return
    // Plan again if creating the session removed duplicate partitions.
    if (this.#beginSession(ticket)) planner.plan(ticket.entries, limits)
    if (this.#respondInParts(ticket, limits)) return
    // A rejection here is a bug, and is left unhandled so that it terminates the process.
    if (planner.isCold) void this.#read(ticket, limits)
    else this.#respond(ticket, limits)
  }

  #awaitLookups(ticket: FetchTicket): void {
    const lookups = Promise.all(this.#planner.lookups)
    ticket.lookups = lookups
    ticket.lookupRounds++
    void lookups.then(() => {
      if (ticket.lookups !== lookups) return // The fetch has ended.
      ticket.lookups = undefined
      this.scheduleRecheck(ticket)
    })
  }

  /** Sends an empty response with a throttle time if the fetch exceeds the quota (KIP-219). */
  #isThrottled(ticket: FetchTicket, account: ClientAccount): boolean {
    const waitMs = account.fetch(this.#planner.responseBytes)
    ticket.chargedBytes = waitMs === 0 ? this.#planner.responseBytes : 0
    if (waitMs === 0) return false
    this.#respondEmpty(ticket, { ...this.#frame(ticket), throttleMs: waitMs })
    ticket.owner!.throttle(waitMs)
    return true
  }

  /** Creates the session for a full fetch. Returns true if that removed duplicate partitions. */
  #beginSession(ticket: FetchTicket): boolean {
    if (!ticket.isFull || ticket.session !== undefined) return false
    const { sessions, clock } = this.#deps
    const { size } = ticket.own
    const session = sessions.create(ticket.own, ticket.usesTopicIds, clock.monotonicMs())
    if (session === undefined) return false
    ticket.join(session)
    return session.entries.size < size
  }

  /** Ends the wait of the present phase, and starts that of the next. */
  #enter(ticket: FetchTicket, phase: Phase): void {
    const { memory } = this.#deps.pool
    if (ticket.phase === 'delayed') this.#endDelay(ticket)
    else if (ticket.phase === 'memory') {
      this.#memoryWaiterCount--
      memory.forget(ticket)
    }
    ticket.phase = phase
    if (phase === 'delayed') this.#beginDelay(ticket)
    else if (phase === 'memory') {
      this.#memoryWaiterCount++
      memory.wait(ticket)
    } else if (phase === 'reading') ticket.owner!.onPlanned(ticket)
  }

  #beginDelay(ticket: FetchTicket): void {
    this.#deps.probe.waitingFetches++
    ticket.allowedWaitMs = ticket.waitsUntilMs - ticket.receivedMs
    this.#deps.wheel.add(ticket, ticket.waitsUntilMs)
    const watch = ticket.session?.watch
    if (watch !== undefined) {
      watch.waiter = ticket
      return
    }
    const partitions = this.#planner.partitionsOf(ticket.entries, ticket.usesTopicIds)
    // An indexed loop avoids an iterator allocation per element.
    for (let i = 0; i < partitions.length; i++) partitions[i]!.reads.addDataWaiter(ticket)
    ticket.waitsOn = partitions
  }

  #endDelay(ticket: FetchTicket): void {
    this.#deps.probe.waitingFetches--
    const { waitsOn, session } = ticket
    if (session?.watch !== undefined) session.watch.waiter = undefined
    for (let i = 0; i < waitsOn.length; i++) waitsOn[i]!.reads.removeDataWaiter(ticket)
    ticket.waitsOn = EMPTY_ARRAY
    this.#deps.wheel.remove(ticket)
  }

  /** `error` is the top-level error code. */
  #frame(ticket: FetchTicket, error = 0): ResponseFrame {
    return {
      version: ticket.apiVersion,
      correlationId: ticket.correlationId,
      listener: ticket.owner!.client.listener,
      isolation: ticket.isolation,
      mayFollow: ticket.rack !== '',
      error,
      sessionId: error === 0 ? (ticket.session?.id ?? NO_SESSION) : NO_SESSION,
      throttleMs: 0,
      ticket,
    }
  }

  #respond(ticket: FetchTicket, limits: PlanLimits): void {
    const { responseBytes } = this.#planner
    const isSmall = responseBytes <= SMALL_BYTES
    const encoder = isSmall ? this.#encoder : this.#largeEncoder(responseBytes)
    this.#encode(ticket, limits, encoder, writeWithRecords)
    if (!isSmall) encoder.writer.close()
    this.#finish(ticket)
  }

  /** Starts a streamed response. Returns false if the response must be built in one piece. */
  #respondInParts(ticket: FetchTicket, limits: PlanLimits): boolean {
    const planner = this.#planner
    const { included } = planner
    if (planner.recordBytes < PARTED_FROM_BYTES || included.count > KEPT_ENTRIES) return false
    const promised = this.#recordSizes(ticket, limits)
    if (promised === undefined) return false
    const { clock, pool, coldReads, sharedReads } = this.#deps
    const records: PartedRecords[] = []
    this.#encode(ticket, limits, this.#encoder, (encoder, frame, entry, i) => {
      const { partition, plan, limitOffset, wantedBytes } = entry
      const range = { partition: partition!, plan: plan!, limitOffset, sizeBytes: promised[i]! }
      const ahead = range.sizeBytes > 0 ? coldReads.take(range) : undefined
      if (ahead !== undefined) range.sizeBytes = ahead.range.sizeBytes
      const at = encoder.withoutRecords(frame, entry, range.sizeBytes)
      if (at === -1) return false
      records.push({ ...range, wantedBytes, ahead, at })
      entry.plan = undefined // the later read owns the plan, and the entry is reused
      return true
    })
    const parted = new ChunkedResponse({
      clock,
      pool,
      coldReads,
      sharedReads,
      owner: ticket.owner!,
      ticket,
      records,
      onUnreadable: (partition) => this.#streamFailedAtMs.set(partition, clock.monotonicMs()),
      onEnd: (isWhole) => this.#endParts(ticket, isWhole),
    })
    if (!parted.prepare()) {
      ticket.dropChunk()
      planner.plan(ticket.entries, limits)
      return false
    }
    ticket.parted = parted
    ticket.partedBytes = parted.sizeBytes
    ticket.plannedBytes = parted.sizeBytes
    this.#enter(ticket, 'reading')
    parted.proceed()
    return true
  }

  /** Encodes the planned response into the ticket. `#read` is the asynchronous counterpart. */
  #encode(ticket: FetchTicket, limits: PlanLimits, encoder: FetchEncoder, write: WriteEntry): void {
    const { included } = this.#planner
    const frame = this.#frame(ticket)
    encoder.begin(frame, included.topicCount)
    for (let i = 0; i < included.count; i++) {
      encoder.enterTopic(included, i)
      const entry = this.#planner.entryAt(i, limits)
      const hasRecords = write(encoder, frame, entry, i)
      const row = included.rowAt(i)
      included.entries.remember(row, entry)
      if (hasRecords) ticket.session?.entries.moveToEnd(row)
    }
    encoder.end(frame, included.topicCount)
    encoder.writer.finish(ticket)
  }

  /** Returns each partition's exact record size, or undefined if a size requires reading first. */
  #recordSizes(ticket: FetchTicket, limits: PlanLimits): number[] | undefined {
    const promised: number[] = []
    for (let i = 0; i < this.#planner.included.count; i++) {
      const entry = this.#planner.entryAt(i, limits)
      // Sizing a small piece of old records opens its index, which costs more than streaming saves.
      const isReadAhead = entry.wantedBytes > 0 && entry.plan!.cachedBytes > 0
      if (isReadAhead && this.#planner.recordBytes <= UNSTREAMED_BYTES_MAX) return undefined
      const bytes = entry.wantedBytes > 0 ? this.#wholeBytes(entry) : 0
      if (entry.wantedBytes > 0 && bytes === 0) return undefined
      if (bytes > 0 && ticket.isolation === 'committed' && mayHaveAborted(entry)) return undefined
      promised.push(bytes)
    }
    return promised
  }

  /** Returns the size of the whole batches to send, or 0 if it is unknown before reading. */
  #wholeBytes({ partition, plan, limitOffset, wantedBytes }: FetchEntry): number {
    const tornAtMs = this.#streamFailedAtMs.get(partition!)
    if (tornAtMs !== undefined && this.#deps.clock.monotonicMs() - tornAtMs < STREAM_BACKOFF_MS)
      return 0
    return Math.max(0, partition!.reads.wholeBytes(plan!, limitOffset, wantedBytes))
  }

  #endParts(ticket: FetchTicket, isWhole: boolean): void {
    this.#enter(ticket, 'ready')
    ticket.parted = undefined
    ticket.dropChunk()
    // Closing the connection abandons this ticket, which completes it.
    if (isWhole || ticket.isAbandoned) this.#finish(ticket)
    else ticket.owner!.reject('failed', 'failed to read records for a partly sent response')
  }

  #largeEncoder(responseBytes: number): FetchEncoder {
    const { pool, data, responseBytesMax } = this.#deps
    return new FetchEncoder(
      new ResponseWriter(pool, responseBytesMax, responseBytes),
      new LeaderHints(data),
    )
  }

  /** Builds a response asynchronously, because some records are not in the page cache. */
  async #read(ticket: FetchTicket, limits: PlanLimits): Promise<void> {
    ticket.plannedBytes = this.#planner.responseBytes
    this.#enter(ticket, 'reading')
    const included = this.#planner.included.copy()
    const encoder = this.#largeEncoder(this.#planner.responseBytes)
    const frame = this.#frame(ticket)
    const { session } = ticket
    const isWanted = () =>
      !ticket.isAbandoned && (session === undefined || session.epoch === ticket.sessionEpoch)
    encoder.begin(frame, included.topicCount)
    const moved: number[] = []
    const entry = new FetchEntry()
    for (let i = 0; i < included.count && isWanted(); i++) {
      encoder.enterTopic(included, i)
      // The plan may be out of date after the previous read.
      this.#planner.loadEntry(included, i, limits, entry)
      const bytes = await encoder.partitionCold(frame, entry, isWanted)
      if (!isWanted()) break
      included.entries.remember(included.rowAt(i), entry)
      if (bytes > 0) moved.push(included.rowAt(i))
    }
    this.#enter(ticket, 'ready')
    if (isWanted()) {
      if (session !== undefined) for (const row of moved) session.entries.moveToEnd(row)
      encoder.end(frame, included.topicCount)
      encoder.writer.finish(ticket)
    } else encoder.writer.abandon()
    encoder.writer.close()
    if (isWanted() || ticket.isAbandoned) this.#finish(ticket)
    else this.#respondWithError(ticket, INVALID_FETCH_SESSION_EPOCH)
  }

  /** Responds with a top-level error and no topics. */
  #respondWithError(ticket: FetchTicket, error: number): void {
    this.#respondEmpty(ticket, this.#frame(ticket, error))
  }

  #respondEmpty(ticket: FetchTicket, frame: ResponseFrame): void {
    this.#enter(ticket, 'ready')
    this.#encoder.begin(frame, 0)
    this.#encoder.end(frame, 0)
    ticket.noteError(frame.error)
    this.#encoder.writer.finish(ticket)
    this.#finish(ticket)
  }

  #finish(ticket: FetchTicket): void {
    const { session } = ticket
    if (session?.user === ticket) session.user = undefined
    ticket.lookups = undefined
    ticket.lookupRounds = 0
    const sentBytes = ticket.chunk === undefined ? ticket.partedBytes : ticket.end - ticket.start
    if (ticket.chargedBytes > sentBytes)
      ticket.account!.refundFetch(ticket.chargedBytes - sentBytes)
    ticket.chargedBytes = 0
    ticket.done()
  }
}

/**
 * Returns true if the range may contain aborted transactions. An unreadable transaction index
 * counts as true; the error is reported later, when the response is written.
 */
function mayHaveAborted({ partition, fetchOffset, limitOffset }: FetchEntry): boolean {
  try {
    return partition!.reads.abortedTransactions(fetchOffset, limitOffset, 1).length > 0
  } catch (error) {
    if (error instanceof CorruptionError || error instanceof StorageError) return true
    throw error
  }
}
