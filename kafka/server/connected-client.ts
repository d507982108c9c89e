/**
 * The client at the other end of a connection: who it is, which quotas it is charged to, and the
 * accounting of its rejections. Handlers and coordinators may keep these objects, so neither refers
 * to a connection that has closed.
 */
import { AssertionFailed } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import { stackOf } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { Connection } from '../../base/network.ts'
import type { Subject } from '../../base/security/authorizer.ts'
import { errorName } from '../../base/wire/errors.ts'
import type { FrameHeader } from '../../base/wire/frame.ts'
import { VERIFY_PREFIX } from '../../base/wire/topic-names.ts'
import type { RequestConnection, RequestContext } from '../api/define.ts'
import { ANONYMOUS, type ClientPermissions, DENY_ALL } from '../client-permissions.ts'
import { AuthenticationUnavailable, logUnavailable, type SaslSession } from './auth/sasl-session.ts'
import type { CloseReason, ManagedConnection } from './managed-connection.ts'
import type { Misdirected } from './misdirected.ts'
import type { ServerProbe } from './probe.ts'
import type { ClientAccount, ClientQuotas } from './quotas.ts'
import { MISSING_TOPIC, type Rejection } from './rejections.ts'
import { isMissingTopic, isRejection } from './response-errors.ts'
import { API_VERSIONS, type Ticket } from './ticket.ts'

/** A command may look at a node without a controller, but a client that asks this much is stuck. */
const OUTDATED_COUNT = 3
const OUTDATED_FOR_MS = 1000
/** A quota that only smooths bursts does no harm. */
const THROTTLE_GAP_MS = 15_000
/** A client that asks for a missing topic less often than this is not waiting for it. */
const MISSING_TOPIC_GAP_MS = 90_000
const CLIENT_ID_BYTES_MAX = 200

/** A connection that the server has accepted. */
export interface Arrival {
  readonly connectionId: number
  readonly listener: string
  readonly connection: Connection
  /** Absent if the client has not authenticated. */
  readonly principal?: string | undefined
  readonly session?: SaslSession
  onGone(): void
}

export interface ClientDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly probe: ServerProbe
  readonly misdirected: Misdirected
  readonly quotas: ClientQuotas
  permissionsOf(client: Subject): ClientPermissions
}

export class ConnectionHandle implements RequestConnection {
  readonly openedMs: number
  firstUsedMs = Number.POSITIVE_INFINITY
  readonly #clock: Clock
  #target: ManagedConnection | undefined
  #listeners: Set<(isClosed: boolean) => void> | undefined
  #outdated: { readonly sinceMs: number; count: number } | undefined

  constructor(target: ManagedConnection, clock: Clock) {
    this.#target = target
    this.#clock = clock
    this.openedMs = clock.monotonicMs()
  }

  get isOpen(): boolean {
    return this.#target !== undefined
  }

  closeAfterLateRequest(): void {
    this.#target?.drain('late_request')
  }

  noteOutdated(isLast: boolean): void {
    const nowMs = this.#clock.monotonicMs()
    this.#outdated ??= { sinceMs: nowMs, count: 0 }
    const isStuck =
      ++this.#outdated.count >= OUTDATED_COUNT && nowMs - this.#outdated.sinceMs >= OUTDATED_FOR_MS
    if (isLast || isStuck) this.#target?.drain('no_controller')
  }

  abandon(): void {
    this.#target?.close('no_controller')
  }

  watch(listener: (isClosed: boolean) => void): () => void {
    this.#listeners ??= new Set()
    this.#listeners.add(listener)
    return () => this.#listeners?.delete(listener)
  }

  notify(isClosed: boolean): void {
    if (isClosed) this.#target = undefined
    for (const listener of [...(this.#listeners ?? [])]) listener(isClosed)
  }
}

export class ConnectedClient {
  readonly connectionId: number
  readonly listener: string
  readonly clientHost: string
  readonly remote: string
  readonly principal: string
  readonly permissions: ClientPermissions
  readonly reauthentication: SaslSession | undefined
  readonly requestConnection: ConnectionHandle | undefined
  software: RequestContext['software'] = undefined
  /** The account of the latest request. Undefined while no client has a quota. */
  account: ClientAccount | undefined = undefined
  readonly #deps: ClientDeps
  #softwareRow: string | undefined
  /** The client ID of the first request. */
  #clientId: string | undefined
  #isVerifier = false

  /** `handle` is absent for a client that has yet to authenticate. */
  constructor(deps: ClientDeps, arrival: Arrival, handle?: ConnectionHandle) {
    this.#deps = deps
    this.connectionId = arrival.connectionId
    this.listener = arrival.listener
    this.clientHost = arrival.connection.remoteAddress
    this.remote = arrival.connection.remote
    this.principal = arrival.principal ?? ANONYMOUS
    const subject = { principal: this.principal, host: this.clientHost }
    this.permissions = handle === undefined ? DENY_ALL : deps.permissionsOf(subject)
    this.reauthentication = arrival.session
    this.requestConnection = handle
    if (handle !== undefined) deps.probe.onOpened(this.listener)
  }

  onRequest(header: FrameHeader, frame: Buffer, receivedMs: number): void {
    const { probe, quotas } = this.#deps
    const { apiKey, clientIdStart, clientIdEnd } = header
    if (this.#clientId === undefined) {
      const end = Math.min(clientIdEnd, clientIdStart + CLIENT_ID_BYTES_MAX)
      this.#clientId = frame.toString('utf8', clientIdStart, end)
      this.#isVerifier = this.#clientId.startsWith(VERIFY_PREFIX)
    }
    const handle = this.requestConnection
    if (handle === undefined) return
    if (apiKey !== API_VERSIONS && handle.firstUsedMs > receivedMs) handle.firstUsedMs = receivedMs
    const counters = probe.apis[apiKey]
    if (counters !== undefined && !this.#isVerifier) counters.fromApplications++
    this.account = quotas.isOn
      ? quotas.accountOf(this.principal, header, frame, this.account)
      : undefined
  }

  onSoftware(software: RequestContext['software']): void {
    if (software === undefined || this.software !== undefined) return
    this.software = software
    if (!this.requestConnection?.isOpen) return
    this.#softwareRow = this.#deps.probe.onSoftware(software.name, software.version)
  }

  onThrottled(throttleMs: number): void {
    const cause = this.account?.exceeded ?? 'THROTTLING_QUOTA_EXCEEDED'
    this.noteRejection({ cause, throttleMs, gapMs: THROTTLE_GAP_MS })
  }

  onResponse({ error: firstError, failures, apiKey, resource: owner }: Ticket): void {
    if (firstError !== 0) this.#deps.misdirected.look(firstError, apiKey, this.remote)
    if (failures === undefined) return
    const counters = this.#deps.probe.apis[apiKey]!
    const api = counters.name
    let isCounted = false
    for (const { error, topic } of failures) {
      const isLookup = api === 'Metadata' && isMissingTopic(error)
      if (!isLookup && !isRejection(error, api)) continue
      const cause = isLookup ? MISSING_TOPIC : errorName(error)
      const denial = cause.endsWith('_AUTHORIZATION_FAILED')
        ? this.permissions.lastDenial
        : undefined
      const named = topic ? ({ on: 'topic', name: topic } as const) : undefined
      const resource = cause.includes('TOPIC') ? (named ?? denial) : (denial ?? owner ?? named)
      const gapMs = isLookup ? MISSING_TOPIC_GAP_MS : undefined
      const rejection = { cause, api, resource, operation: denial?.to, gapMs }
      if (this.noteRejection(rejection) && !isLookup) isCounted = true
    }
    if (isCounted) counters.rejected++
  }

  /** Returns false if the rejection is expected. */
  noteRejection(rejection: Omit<Rejection, 'host'>): boolean {
    const { probe, clock } = this.#deps
    const principal = this.principal === ANONYMOUS ? undefined : this.principal
    const client = { principal, clientId: this.#clientId, host: this.clientHost }
    return probe.rejections.add({ ...rejection, ...client }, clock.monotonicMs())
  }

  /** Reports that the connection is being closed because of a fault. */
  onRejected(closeReason: CloseReason, message: string, fields?: Record<string, unknown>): void {
    const { remote, listener } = this
    // Port scanners and health checks send no valid request at all.
    if (this.#clientId !== undefined && this.requestConnection !== undefined) {
      if (closeReason === 'malformed') this.noteRejection({ cause: 'INVALID_REQUEST' })
      if (closeReason === 'unsupported') this.noteRejection({ cause: 'UNSUPPORTED_VERSION' })
    }
    this.#deps.logger.warn(`Connection closed: ${message}`, {
      event: 'connection.closed',
      closeReason,
      remote,
      listener,
      ...fields,
    })
  }

  /** An exception from a handler is a bug, so the connection is closed without a response. */
  onFailed({ owner, apiKey, apiVersion }: Ticket, error: unknown): void {
    if (error instanceof AssertionFailed) throw error
    const { logger } = this.#deps
    if (error instanceof AuthenticationUnavailable) {
      logUnavailable(logger, this.remote, error.message)
      owner?.close('limit')
      return
    }
    logger.error('Unexpected error while handling a request', {
      event: 'request.failed',
      remote: this.remote,
      apiKey,
      apiVersion,
      error: stackOf(error),
    })
    owner?.close('failed')
  }

  onClosed(reason: CloseReason): void {
    if (this.#softwareRow !== undefined) this.#deps.probe.onSoftwareGone(this.#softwareRow)
    this.#deps.probe.onClosed(this.listener, reason)
  }
}
