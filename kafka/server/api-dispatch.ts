/**
 * Dispatches all APIs except Produce and Fetch. Requests are decoded to objects and handled by
 * ordinary async code. That costs a promise and a few objects per request, but keeps the handlers
 * readable.
 */

import type { Clock } from '../../base/clock.ts'
import { Slices } from '../../base/slices.ts'
import { UNSUPPORTED_VERSION } from '../../base/wire/errors.ts'
import { FrameHeader, responseHeaderBytes, writeResponseHeader } from '../../base/wire/frame.ts'
import { GatheringWriter } from '../../base/wire/writer.ts'
import { softwareOf } from '../api/18-api-versions.ts'
import { queueJobs } from '../api/1000-queue-jobs.ts'
import { describeBackups } from '../api/1001-describe-backups.ts'
import { startBackupJob } from '../api/1002-start-backup-job.ts'
import { describeMirror } from '../api/1003-describe-mirror.ts'
import { alterMirror } from '../api/1004-alter-mirror.ts'
import type { Api, HandlerContext } from '../api/define.ts'
import { noteIfOutdated } from '../api/leaders.ts'
import { registry } from '../api/registry.ts'
import { nameWorkCounter } from '../api/request-limits.ts'
import { telemetryApis } from '../api/telemetry-apis.ts'
import type { Broker } from '../broker.ts'
import { passAndAudit } from '../gate.ts'
import { Unavailable } from '../unavailable.ts'
import type { ConnectedClient } from './connected-client.ts'
import type { MemoryAccountant } from './memory.ts'
import { handleInPortions, needsPortions } from './portions.ts'
import { eachError, isRejection } from './response-errors.ts'
import { Chunk } from './response-writer.ts'
import { API_VERSIONS, type Ticket } from './ticket.ts'

/**
 * Sees the authorized part of a request before it is handled. It may return a function, which gets
 * the response. Neither may keep the messages, whose buffers are reused.
 */
export type RequestObserver = (
  context: HandlerContext,
  request: unknown,
) => ((response: unknown) => void) | undefined

export class SlowRequests {
  observer: RequestObserver | undefined
  readonly #broker: Broker
  readonly #clock: Clock
  readonly #memory: MemoryAccountant
  readonly #registered: readonly Api[]
  readonly #apis: (Api | undefined)[] = []

  constructor(broker: Broker, clock: Clock, memory: MemoryAccountant, apis = apisOf(broker)) {
    this.#broker = broker
    this.#clock = clock
    this.#memory = memory
    this.#registered = apis
    for (const api of apis) this.#apis[api.key] = api
  }

  get apis(): readonly Api[] {
    return this.#registered
  }

  find(apiKey: number): Api | undefined {
    return apiKey < 0 ? undefined : this.#apis[apiKey]
  }

  /**
   * Handles the request in `frame`, which includes the header and now belongs to the handler, and
   * completes the ticket. Throws WireError if the request is malformed.
   */
  serve(api: Api, ticket: Ticket, frame: Buffer, client: ConnectedClient): void {
    const run = this.prepare(api, ticket, frame, client)
    let running: Promise<void> | undefined
    try {
      running = run()
    } catch (error) {
      client.onFailed(ticket, error)
    }
    if (running === undefined) {
      ticket.done()
      return
    }
    const { length } = frame
    const end = () => {
      this.#memory.release(length)
      ticket.done()
    }
    this.#memory.take(length)
    running.then(end, (error: unknown) => {
      client.onFailed(ticket, error)
      end()
    })
  }

  /** Decodes a request. The returned function handles it and puts the response in the ticket. */
  prepare(
    api: Api,
    ticket: Ticket,
    frame: Buffer,
    client: ConnectedClient,
  ): () => Promise<void> | undefined {
    const version = ticket.apiVersion
    if (!api.serves(version)) return () => refuseVersion(api, ticket)
    const header = new FrameHeader()
    header.parse(frame, 0, frame.length)
    const clientId = header.clientId(frame)
    if (api.isFlexible(version)) header.skipTags(frame, frame.length)
    let longestTextBytes = 0
    const request = api
      .requestCodec(version)
      .decodeRequest(frame, header.position, frame.length, (_, bytes) => {
        longestTextBytes = bytes
      })
    const isLong = needsPortions(api, request, frame.length)
    if (!isLong) nameWorkCounter()(request, longestTextBytes)
    if (api.key === API_VERSIONS) client.onSoftware(softwareOf(request))
    const context: HandlerContext = {
      clientId,
      clientHost: client.clientHost,
      remote: client.remote,
      software: client.software,
      listener: client.listener,
      principal: client.principal,
      apiKey: api.key,
      apiVersion: version,
      connectionId: client.connectionId,
      connection: client.requestConnection,
      nowMs: () => this.#clock.nowMs(),
      broker: this.#broker,
      apis: this.#registered,
      permissions: client.permissions,
      reauthentication: client.reauthentication,
      fetchQuota: client.account,
    }
    const clock = this.#clock
    const give = (value: unknown) => {
      const parts = encodeParts(api, ticket, value)
      if (ticket.error !== 0) ticket.resource = ownerOf(request)
      if (parts.length > 1)
        return concatInSlices(clock, parts).then((whole) => store(ticket, whole))
      store(ticket, parts[0]!)
      return undefined
    }
    const handle = (allowed: unknown) => {
      const onResponse = this.observer?.(context, allowed)
      const response = api.handle!(context, allowed)
      if (!(response instanceof Promise)) {
        onResponse?.(response)
        return response
      }
      // A rejection is handled below.
      if (onResponse !== undefined) response.then(onResponse, () => {})
      return response.catch((error: unknown) => {
        if (!(error instanceof Unavailable) || api.errorResponse === undefined) throw error
        noteIfOutdated(context)
        const { errorCode, message } = error
        const failure = { errorCode: api.unavailableCode ?? errorCode, message }
        return api.errorResponse(context, allowed, failure)
      })
    }
    const authorized = (part: unknown) => passAndAudit(api, context, part, handle)
    return () => {
      const response = isLong
        ? handleInPortions(api, context, request, { clock, longestTextBytes, handle: authorized })
        : authorized(request)
      return response instanceof Promise ? response.then(give) : give(response)
    }
  }
}

type Services = Partial<Record<'telemetry' | 'queues' | 'backups' | 'mirror', unknown>>

export function apisOf({ telemetry, queues, backups, mirror }: Services): readonly Api[] {
  const optional = [
    ...(telemetry ? telemetryApis : []),
    ...(queues ? [queueJobs] : []),
    ...(backups ? [describeBackups, startBackupJob] : []),
    ...(mirror ? [describeMirror, alterMirror] : []),
  ]
  return [...registry, ...optional].sort((a, b) => a.key - b.key)
}

/** Responds to an unsupported version of ApiVersions in v0, with the supported range (KIP-511). */
function refuseVersion(api: Api, ticket: Ticket): undefined {
  ticket.apiVersion = 0
  const [minVersion, maxVersion] = api.advertised
  const apiKeys = [{ apiKey: api.key, minVersion, maxVersion }]
  encode(api, ticket, { errorCode: UNSUPPORTED_VERSION, apiKeys })
}

/** Encodes a short response into the ticket. */
export function encode(api: Api, ticket: Ticket, value: unknown): void {
  store(ticket, Buffer.concat(encodeParts(api, ticket, value)))
}

function store(ticket: Ticket, response: Buffer): void {
  ticket.chunk = new Chunk(response, undefined)
  ticket.start = 0
  ticket.end = response.length
}

const sizeOf = (parts: readonly Buffer[]) => parts.reduce((sum, part) => sum + part.length, 0)

async function concatInSlices(clock: Clock, parts: readonly Buffer[]): Promise<Buffer> {
  const whole = Buffer.allocUnsafe(sizeOf(parts))
  let position = 0
  await new Slices(clock).each(parts, (part) => {
    position += part.copy(whole, position)
  })
  return whole
}

/** Encodes a response with the longer of the local and controller throttle times. */
function encodeParts(api: Api, ticket: Ticket, value: unknown): Buffer[] {
  const { apiVersion, correlationId } = ticket
  const headerVersion = api.responseHeaderVersion(apiVersion)
  const headerBytes = responseHeaderBytes(headerVersion)
  const writer = new GatheringWriter()
  writer.reserve(headerBytes)
  writer.position = headerBytes
  const { throttleTimeMs = 0 } = value as { throttleTimeMs?: number }
  const isOwn = ticket.throttleMs > throttleTimeMs
  if (!isOwn) ticket.throttleMs = throttleTimeMs
  const answered = isOwn ? { ...(value as object), throttleTimeMs: ticket.throttleMs } : value
  try {
    api.responseCodec(apiVersion).write(writer, answered as never)
  } catch (error) {
    // Responses echo client input, so even a failed assertion must only close the connection.
    throw new Error(`failed to encode the ${api.name} response: ${error}`, { cause: error })
  }
  const parts = [...writer.parts, writer.finish()]
  writeResponseHeader(parts[0]!, 0, sizeOf(parts) - headerBytes, correlationId, headerVersion)
  const { errorCode } = value as { errorCode?: unknown }
  if (typeof errorCode === 'number') ticket.error = errorCode
  eachError(value as Record<string, unknown>, (error, topic) => {
    if (isRejection(error, api.name)) ticket.noteError(error, topic)
    else ticket.noteFailure(error, topic)
  })
  return parts
}

/** Returns the transactional ID or the group on whose behalf a request was sent. */
function ownerOf(request: unknown): Ticket['resource'] {
  const fields = request as Record<string, string | null | undefined>
  const id = fields['transactionalId'] || fields['v3AndBelowTransactionalId']
  if (id) return { on: 'transactionalId', name: id }
  return fields['groupId'] ? { on: 'group', name: fields['groupId'] } : undefined
}
