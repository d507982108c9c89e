/** Server options, with the corresponding Kafka setting where there is one. */
import { FORWARD_BYTES_MAX } from '../../base/size-limits.ts'
import type { ConnectionLimits } from './connection-limits.ts'
import { DEFAULT_QUOTA_OPTIONS, type QuotaOptions } from './quotas.ts'

export interface ServerOptions extends ConnectionLimits {
  /** `socket.request.max.bytes` */
  readonly requestBytesMax: number
  /** For requests other than Produce, which decode to far larger objects and may be forwarded. */
  readonly otherRequestBytesMax: number
  /** `connections.max.idle.ms` */
  readonly idleMs: number
  /** `quota.window.num`, `quota.window.size.seconds` */
  readonly quotas: QuotaOptions
  /** Backpressure: a connection is not read while it has this many in-flight requests. */
  readonly unansweredMax: number
  /**
   * Backpressure: a connection is not read while its pending responses, plus the heap used by its
   * in-flight fetches, exceed this size.
   */
  readonly waitingResponseBytesMax: number
  /** A client that stops reading, or stops mid-request, is disconnected after this time. */
  readonly stallMs: number
  /** `connection.failed.authentication.delay.ms` */
  readonly failedLoginDelayMs: number
  /** `connections.max.reauth.ms`. With 0, a session lasts as long as its connection. */
  readonly sessionMsMax: number
  /** Memory budget for the frames and responses of all connections. */
  readonly memoryBytes: number
  /** `max.incremental.fetch.session.cache.slots` */
  readonly fetchSessionsMax: number
  /** A fetch session that has been idle for this long may be evicted. */
  readonly fetchSessionIdleMs: number
  /** `fetch.max.bytes` */
  readonly fetchBytesMax: number
  /** Time allowed for pending responses to be sent during shutdown. */
  readonly drainMs: number
  /** Overwrites returned buffers, so that tests detect a use after free. */
  readonly poisonsBuffers: boolean
}

export const DEFAULT_SERVER_OPTIONS: ServerOptions = {
  requestBytesMax: 104_857_600,
  otherRequestBytesMax: FORWARD_BYTES_MAX,
  idleMs: 600_000,
  connectionsMax: 2_147_483_647,
  connectionsPerAddressMax: 2_147_483_647,
  connectionsOfAddressMax: new Map(),
  connectionsPerSecondMax: 2_147_483_647,
  quotas: DEFAULT_QUOTA_OPTIONS,
  unansweredMax: 100,
  waitingResponseBytesMax: 4 * 1024 * 1024,
  stallMs: 60_000,
  failedLoginDelayMs: 100,
  sessionMsMax: 0,
  memoryBytes: 256 * 1024 * 1024,
  fetchSessionsMax: 1000,
  fetchSessionIdleMs: 120_000,
  fetchBytesMax: 57_671_680,
  drainMs: 5000,
  poisonsBuffers: false,
}
