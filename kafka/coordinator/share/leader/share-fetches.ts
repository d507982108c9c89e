/**
 * Serves ShareFetch and ShareAcknowledge on a partition leader, and keeps the share sessions.
 *
 * A request's acknowledgements are replicated before it acquires records. It then does not wait for
 * new records, so that the client learns the result of its acknowledgements without delay.
 */

import {
  errorName,
  INVALID_REQUEST,
  INVALID_SHARE_SESSION_EPOCH,
  NONE,
  SHARE_SESSION_LIMIT_REACHED,
  SHARE_SESSION_NOT_FOUND,
  TOPIC_AUTHORIZATION_FAILED,
} from '../../../../base/wire/errors.ts'
import type {
  ShareFetchRequest,
  ShareFetchResponse,
} from '../../../../base/wire/messages/78-share-fetch.ts'
import type {
  ShareAcknowledgeRequest,
  ShareAcknowledgeResponse,
} from '../../../../base/wire/messages/79-share-acknowledge.ts'
import type { CancelledJobs } from '../../../../base/wire/messages/shared-fields.ts'
import type { RequestContext } from '../../../api/request-context.ts'
import type { Failure } from '../../../api/spec.ts'
import type { Member, ShareFetchesPort, ShareReader } from '../../../share-ports.ts'
import type { AdmitState } from '../../../state-budget.ts'
import { ScheduledTask } from '../../timers.ts'
import { sizeOf } from '../state-batches.ts'
import { parseAcknowledgements } from './acknowledgements.ts'
import { LedPartitions, type LedPartitionsDeps } from './led-partitions.ts'
import { type Fetched, PendingFetch } from './pending-fetch.ts'
import { PartitionResults } from './responses.ts'
import { ShareSession } from './session.ts'

export interface ShareFetchesDeps extends LedPartitionsDeps {
  /** `group.share.max.share.sessions` */
  readonly sessionsMax: number
  /** `fetch.max.bytes` */
  readonly fetchBytesMax: number
  readonly admitState?: AdmitState
}

type SessionRequest = ShareFetchRequest | ShareAcknowledgeRequest

const OPEN_EPOCH = 0
const CLOSE_EPOCH = -1
const RECORD_LIMIT_MODE = 1
/** A response is built in memory, so it is kept smaller than the streamed response of a Fetch. */
const RESPONSE_BYTES_MAX = 4 * 1024 * 1024
/** A session remembers partitions that this node does not know yet, but only this many. */
const UNKNOWN_PARTITIONS_MAX = 1000
const LIMIT_DELAY_MAX_MS = 1000
/** The heap size of a partition in a session. */
const SESSION_PARTITION_BYTES = 300

export class ShareFetches implements ShareFetchesPort {
  readonly partitions: LedPartitions
  readonly #deps: ShareFetchesDeps
  readonly #sessions = new Map<string, ShareSession>()
  #fetchCount = 0

  constructor(deps: ShareFetchesDeps) {
    this.#deps = deps
    this.partitions = new LedPartitions(deps)
  }

  get sessionCount(): number {
    return this.#sessions.size
  }

  get sizeBytes(): number {
    let count = 0
    for (const { partitions } of this.#sessions.values()) count += partitions.size
    return this.partitions.sizeBytes + count * SESSION_PARTITION_BYTES
  }

  close(): void {
    this.partitions.close()
    for (const session of this.#sessions.values()) this.#end(session, true)
  }

  async fetch(
    context: RequestContext,
    request: ShareFetchRequest,
    reader: ShareReader,
  ): Promise<ShareFetchResponse | Failure> {
    const session = this.#sessionOf(context, request)
    if (!(session instanceof ShareSession)) {
      // Clients retry immediately.
      if (session.errorCode === SHARE_SESSION_LIMIT_REACHED) await this.#pause(request.maxWaitMs)
      return session
    }
    session.keepsLocks ||= request.keepsLocks
    const results = new PartitionResults(this.#deps.data, context.listener)
    const writes = this.#acknowledge(session, request, reader, results)
    const isClosing = request.shareSessionEpoch === CLOSE_EPOCH
    if (isClosing) this.#end(session, true)
    else if (!this.#updatePartitions(session, request, results)) {
      this.#end(session, true)
      const message = `The session has more than ${UNKNOWN_PARTITIONS_MAX} unknown partitions.`
      return { errorCode: INVALID_REQUEST, message }
    }
    const { epoch } = session
    if (writes.length > 0) await Promise.all(writes)
    const isCurrent = !session.isClosed && session.epoch === epoch
    if (isCurrent && !request.isRenewAck && request.maxRecords > 0) {
      const fetched = await this.#acquire(session, request, reader, writes.length > 0)
      for (const [{ key, led }, result] of fetched) {
        if (typeof result === 'number') results.of(key).fetchError = result
        else {
          results.of(key).delivery = result
          if (led === undefined) continue
          for (const range of result.acquired) led.replica.traffic.recordsOut += sizeOf(range)
          for (const batch of result.batches) led.replica.traffic.bytesOut += batch.length
        }
      }
    }
    const { keepsLocks } = session
    const response = results.toFetchResponse(this.#lockDurationMs(session))
    return { ...response, keepsLocks, cancelledJobs: this.#cancelledOf(session) }
  }

  #cancelledOf(session: ShareSession): CancelledJobs {
    return session.keepsLocks ? this.partitions.cancelledOf(session) : []
  }

  extendLocks({ groupId, memberId }: Member, extraMs: number): void {
    const session = this.#sessions.get(sessionName({ groupId, memberId }))
    if (session?.keepsLocks) session.extendLocks(extraMs)
  }

  /** A blocked member cannot reconnect, so its locks may be in partitions outside any session. */
  #extendAllLocks({ groupId, memberId }: Member, { mayRead }: ShareReader): void {
    for (const led of this.partitions.all()) {
      if (led.key.groupId === groupId && mayRead(led.key.topicId))
        led.state?.extendAll(memberId!, 0)
    }
  }

  /** A response has one lock duration, so it is the shortest among the session's topics. */
  #lockDurationMs({ groupId, topicIds }: ShareSession): number {
    let shortestMs = Number.POSITIVE_INFINITY
    for (const id of topicIds.length === 0 ? [''] : topicIds) {
      const topic = this.#deps.data.topicById(id)?.name ?? ''
      shortestMs = Math.min(shortestMs, this.#deps.settingsOf(groupId, topic).lockDurationMs)
    }
    return shortestMs
  }

  async acknowledge(
    context: RequestContext,
    request: ShareAcknowledgeRequest,
    reader: ShareReader,
  ): Promise<ShareAcknowledgeResponse | Failure> {
    if (request.extendsLocks) {
      this.#extendAllLocks(request, reader)
      return { errorCode: NONE, responses: [], nodeEndpoints: [] }
    }
    if (request.shareSessionEpoch === OPEN_EPOCH) {
      const message = 'Only a ShareFetch request can open a share session.'
      return { errorCode: INVALID_SHARE_SESSION_EPOCH, message }
    }
    const session = this.#sessionOf(context, request)
    if (!(session instanceof ShareSession)) return session
    const results = new PartitionResults(this.#deps.data, context.listener)
    for (const { topicId, partitions } of request.topics) {
      for (const { partitionIndex: partition } of partitions) results.of({ topicId, partition })
    }
    const writes = this.#acknowledge(session, request, reader, results)
    const lockDurationMs = this.#lockDurationMs(session)
    if (request.shareSessionEpoch === CLOSE_EPOCH) this.#end(session, true)
    await Promise.all(writes)
    const response = results.toAcknowledgeResponse(lockDurationMs)
    return { ...response, cancelledJobs: this.#cancelledOf(session) }
  }

  /** Returns an error message if no session may be opened. */
  #admit(context: RequestContext, { topics }: SessionRequest): string | undefined {
    if (this.#sessions.size >= this.#deps.sessionsMax)
      return 'The broker has reached group.share.max.share.sessions.'
    const count = topics.reduce((sum, { partitions }) => sum + partitions.length, 0)
    return this.#deps.admitState?.('members', context, count * SESSION_PARTITION_BYTES)
  }

  /** Finds or opens the session, and advances its epoch. */
  #sessionOf(context: RequestContext, request: SessionRequest): ShareSession | Failure {
    const groupId = request.groupId ?? ''
    const memberId = request.memberId ?? ''
    const epoch = request.shareSessionEpoch
    const name = sessionName({ groupId, memberId })
    const known = this.#sessions.get(name)
    if (known === undefined && epoch !== OPEN_EPOCH) {
      const message = `Member ${memberId} has no share session on this broker.`
      return { errorCode: SHARE_SESSION_NOT_FOUND, message }
    }
    const message = known === undefined ? this.#admit(context, request) : undefined
    if (message !== undefined) return { errorCode: SHARE_SESSION_LIMIT_REACHED, message }
    const session = known ?? new ShareSession(groupId, memberId, this.partitions)
    this.#sessions.set(name, session)
    if (epoch === OPEN_EPOCH) {
      session.delayed?.finish()
      session.restart()
    } else if (session.isFenced(context.connection)) {
      const message = 'The share session was opened on another connection.'
      return { errorCode: INVALID_SHARE_SESSION_EPOCH, message }
    } else if (epoch !== CLOSE_EPOCH && epoch !== session.epoch) {
      const message = `Expected share session epoch ${session.epoch}, but got ${epoch}.`
      return { errorCode: INVALID_SHARE_SESSION_EPOCH, message }
    }
    session.advance(context.connection, () => this.#end(session, false))
    return session
  }

  #end(session: ShareSession, isOrderly: boolean): void {
    this.#sessions.delete(sessionName(session))
    session.close(isOrderly)
  }

  /** Returns one promise for each partition with acknowledgements. */
  #acknowledge(
    session: ShareSession,
    { topics, isRenewAck }: SessionRequest,
    reader: ShareReader,
    results: PartitionResults,
  ): Promise<void>[] {
    const writes: Promise<void>[] = []
    for (const { topicId, partitions } of topics) {
      for (const { partitionIndex: partition, acknowledgementBatches: batches } of partitions) {
        if (batches.length === 0) continue
        const result = results.of({ topicId, partition })
        const entry = session.add({ topicId, partition })
        const parsed = parseAcknowledgements(batches, isRenewAck)
        const led = reader.mayRead(topicId) ? session.open(entry) : TOPIC_AUTHORIZATION_FAILED
        const write = new Promise<Failure | undefined>((resolve) => {
          if (typeof led === 'number') resolve({ errorCode: led, message: errorName(led) })
          else if (Array.isArray(parsed)) led.acknowledge(session, parsed, resolve)
          else resolve(parsed)
        })
        if (!entry.isFetched) session.forget(entry.key)
        writes.push(
          write.then((failure) => {
            result.acknowledgeFailure ??= failure
          }),
        )
      }
    }
    return writes
  }

  /** Returns false if the session has too many partitions that do not exist. */
  #updatePartitions(session: ShareSession, request: ShareFetchRequest, results: PartitionResults) {
    const before = session.partitions.size
    for (const { topicId, partitions } of request.topics) {
      for (const { partitionIndex: partition } of partitions) {
        const entry = session.add({ topicId, partition })
        entry.isFetched = true
        session.due.add(entry)
        // The response that opens a session lists all of its partitions.
        if (request.shareSessionEpoch === OPEN_EPOCH) results.of({ topicId, partition })
      }
    }
    const hasGrown = session.partitions.size > Math.max(before, UNKNOWN_PARTITIONS_MAX)
    for (const { topicId, partitions } of request.forgottenTopicsData) {
      for (const partition of partitions) {
        session.forget({ topicId, partition })?.state?.onForgotten(session.memberId)
      }
    }
    if (!hasGrown) return true
    const unknown = [...session.partitions.values()].filter(({ key: { topicId, partition } }) => {
      return partition < 0 || partition >= (this.#deps.data.topicById(topicId)?.partitionCount ?? 0)
    })
    return unknown.length <= UNKNOWN_PARTITIONS_MAX
  }

  #acquire(
    session: ShareSession,
    { maxWaitMs, minBytes, maxBytes, maxRecords, shareAcquireMode }: ShareFetchRequest,
    { mayRead, bytesMax }: ShareReader,
    isHurried: boolean,
  ): Promise<Fetched> {
    const options = {
      maxWaitMs,
      minBytes,
      maxBytes: Math.min(maxBytes, bytesMax, this.#deps.fetchBytesMax, RESPONSE_BYTES_MAX),
      // The first batch may exceed any other limit, but 0 asks for no records, as in Kafka.
      maxRecords: maxBytes > 0 ? maxRecords : 0,
      isStrict: shareAcquireMode === RECORD_LIMIT_MODE,
      isHurried,
      mayRead,
    }
    const { timers } = this.partitions
    session.fetchNumber = ++this.#fetchCount
    session.sweep(this.#deps.clock.monotonicMs(), mayRead)
    return new Promise((resolve) => new PendingFetch(session, options, timers, resolve).start())
  }

  #pause(waitMs: number): Promise<void> {
    const delayMs = Math.min(Math.max(0, waitMs), LIMIT_DELAY_MAX_MS)
    return new Promise((resolve) => this.partitions.timers.set(new ScheduledTask(resolve), delayMs))
  }
}

function sessionName({ groupId, memberId }: Member): string {
  return `${groupId?.length}:${groupId}${memberId}`
}
