/**
 * Enforces client quotas on this node. Each request is charged to the client's quotas. When one is
 * exceeded, the response carries a throttle time and the connection is muted for that long
 * (KIP-219).
 *
 * Invariant: clients that share a quota share one allowance, whatever their connections cache.
 */
import type { Clock } from '../../base/clock.ts'
import { type Allowance, Allowances } from '../../base/security/allowance.ts'
import { type QuotaName, QuotaTable, userOf } from '../../base/security/quotas.ts'
import type { FrameHeader } from '../../base/wire/frame.ts'
import { TextTable } from './interned.ts'

/** The throttle time is an int32 in responses. */
const WAIT_MS_MAX = 0x7fffffff

/** One percent of a second. */
const MS_PER_PERCENT = 10

export type ThrottleKind = 'produce' | 'fetch' | 'request' | 'connection'

const QUOTA_NAMES = {
  produce: 'producer_byte_rate',
  fetch: 'consumer_byte_rate',
  request: 'request_percentage',
} as const

export interface QuotaOptions {
  /** The allowed burst: `quota.window.num` - 1 windows of `quota.window.size.seconds`. */
  readonly burstMs: number
  /** Maximum throttle time for request and connection quotas: one window. */
  readonly waitMsMax: number
}

export const DEFAULT_QUOTA_OPTIONS: QuotaOptions = { burstMs: 10_000, waitMsMax: 1000 }

/** The quotas that apply to one combination of user and client ID. */
export class ClientAccount {
  readonly clientId: string
  readonly generation: number
  /** The quota that has throttled the last request, if any. */
  exceeded: QuotaName | undefined
  readonly #quotas: ClientQuotas
  readonly #clock: Clock
  readonly #produce: Allowance | undefined
  readonly #fetch: Allowance | undefined
  /** The `request_percentage` quota, in percent of this process's time. */
  readonly #request: Allowance | undefined

  constructor(
    quotas: ClientQuotas,
    clock: Clock,
    clientId: string,
    find: (name: QuotaName) => Allowance | undefined,
  ) {
    this.#quotas = quotas
    this.#clock = clock
    this.clientId = clientId
    this.generation = quotas.generation
    this.#produce = find('producer_byte_rate')
    this.#fetch = find('consumer_byte_rate')
    this.#request = find('request_percentage')
  }

  /** Runs `work` and charges its duration to the request quota. */
  timed<T>(work: () => T): T {
    if (this.#request === undefined) return work()
    const startedMs = this.#clock.monotonicMs()
    const result = work()
    const endedMs = this.#clock.monotonicMs()
    this.#request.use((endedMs - startedMs) / MS_PER_PERCENT, endedMs)
    return result
  }

  /** Returns the throttle time for the request quota used so far. */
  request(): number {
    return this.#report('request', this.#requestWaitMs())
  }

  /** Charges produced bytes and returns the throttle time. */
  produce(bytes: number): number {
    const waitMs = this.#produce?.use(bytes, this.#clock.monotonicMs()) ?? 0
    return this.#report('produce', waitMs)
  }

  /** Charges fetched bytes and returns 0 if they fit. Otherwise returns the throttle time. */
  fetch(bytes: number): number {
    // A throttled fetch returns no records, so do not charge its bytes.
    if (this.#requestWaitMs() > 0) return this.request()
    return this.#report('fetch', this.#fetch?.tryToUse(bytes, this.#clock.monotonicMs()) ?? 0)
  }

  refundFetch(bytes: number): void {
    this.#fetch?.use(-bytes, this.#clock.monotonicMs())
  }

  /** Unlike `fetch`, always charges the bytes, because their records are already acquired. */
  shareFetch(bytes: number): number {
    return this.#report('fetch', this.#fetch?.use(bytes, this.#clock.monotonicMs()) ?? 0)
  }

  #requestWaitMs(): number {
    return this.#request?.waitMs(this.#clock.monotonicMs()) ?? 0
  }

  /** Reports the longer of the byte-rate and request throttle times, as Kafka does. */
  #report(kind: 'produce' | 'fetch' | 'request', ownMs: number): number {
    const requestMs = Math.min(this.#requestWaitMs(), this.#quotas.options.waitMsMax)
    const reported = requestMs > ownMs ? 'request' : kind
    const waitMs = reported === 'request' ? requestMs : ownMs
    this.exceeded = waitMs > 0 ? QUOTA_NAMES[reported] : undefined
    return this.#quotas.recordThrottle(reported, waitMs)
  }

  /** The largest Fetch response that can be sent without throttling. */
  get fetchBytesMax(): number {
    return this.#fetch?.burst ?? Number.MAX_SAFE_INTEGER
  }
}

export class ClientQuotas {
  /** False if no client has a quota, in which case lookups are skipped. */
  isOn = false
  /** Incremented to invalidate the accounts that connections have cached. */
  generation = 0
  table = new QuotaTable([])
  /** Total throttle time imposed on clients, in seconds. */
  readonly throttledSeconds: Record<ThrottleKind, number> = {
    produce: 0,
    fetch: 0,
    request: 0,
    connection: 0,
  }
  readonly #clock: Clock
  readonly options: QuotaOptions
  readonly #allowances: Allowances
  readonly #clientIds = new TextTable()

  constructor(clock: Clock, options: QuotaOptions = DEFAULT_QUOTA_OPTIONS) {
    this.#clock = clock
    this.options = options
    this.#allowances = new Allowances(options.burstMs)
  }

  /** Replaces the quotas. Recorded usage is kept. */
  set(table: QuotaTable): void {
    this.table = table
    this.generation++
    this.isOn =
      table.has('producer_byte_rate') ||
      table.has('consumer_byte_rate') ||
      table.has('request_percentage')
  }

  /** Returns the account for a request. `known` is the connection's cached account. */
  accountOf(
    principal: string,
    header: Pick<FrameHeader, 'clientIdStart' | 'clientIdEnd'>,
    buffer: Buffer,
    known: ClientAccount | undefined,
  ): ClientAccount {
    const { clientIdStart, clientIdEnd } = header
    const clientId =
      clientIdStart < 0 ? '' : this.#clientIds.get(buffer, clientIdStart, clientIdEnd)
    const isGood = known?.generation === this.generation && known.clientId === clientId
    return isGood ? known : this.#open(principal, clientId)
  }

  #open(principal: string, clientId: string): ClientAccount {
    if (this.#allowances.purge(this.#clock.monotonicMs())) this.generation++
    const user = userOf(principal)
    return new ClientAccount(this, this.#clock, clientId, (name) => {
      const match = this.table.ofClient(name, user, clientId)
      if (match === undefined) return undefined
      return this.#allowances.get(`${name} ${match.sharedBy}`, match.perSecond)
    })
  }

  /** Records a throttle time in the metrics and returns it, capped to fit a response. */
  recordThrottle(kind: ThrottleKind, waitMs: number): number {
    if (waitMs === 0) return 0
    this.throttledSeconds[kind] += waitMs / 1000
    return Math.min(waitMs, WAIT_MS_MAX)
  }
}
