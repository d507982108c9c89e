/**
 * Limits the number of client connections and their creation rate, per IP address, per listener and
 * in total. The limits can change at runtime; existing connections are not affected.
 */
import type { Clock } from '../../base/clock.ts'
import { Allowance, Allowances } from '../../base/security/allowance.ts'
import type { ClientQuotas } from './quotas.ts'

export interface ConnectionLimits {
  /** `max.connections` */
  readonly connectionsMax: number
  /** `max.connections.per.ip` */
  readonly connectionsPerAddressMax: number
  /** `max.connections.per.ip.overrides` */
  readonly connectionsOfAddressMax: ReadonlyMap<string, number>
  /** `max.connection.creation.rate` */
  readonly connectionsPerSecondMax: number
}

export interface ConnectionUsage {
  readonly count: number
  readonly limit: number
  /** The address that has the most connections. */
  readonly top: { readonly address: string; readonly count: number }
}

/** The connections of the broker or of one listener, and the limits on them. */
class Scope {
  count = 0
  readonly #perAddress = new Map<string, number>()
  readonly #rate: Allowance
  #limits: ConnectionLimits | undefined

  constructor(burstMs: number) {
    this.#rate = new Allowance(1, burstMs)
  }

  set(limits: ConnectionLimits | undefined): void {
    this.#limits = limits
    this.#rate.perSecond = Math.max(1, limits?.connectionsPerSecondMax ?? 1)
  }

  isFullFor(address: string): boolean {
    if (this.#limits === undefined) return false
    const { connectionsMax, connectionsPerAddressMax, connectionsOfAddressMax } = this.#limits
    const most = connectionsOfAddressMax.get(address) ?? connectionsPerAddressMax
    return this.count >= connectionsMax || (this.#perAddress.get(address) ?? 0) >= most
  }

  usage(descriptorsMax: number): ConnectionUsage {
    let top = { address: '', count: 0 }
    for (const [address, count] of this.#perAddress) if (count > top.count) top = { address, count }
    const limit = Math.min(descriptorsMax, this.#limits?.connectionsMax ?? descriptorsMax)
    return { count: this.count, limit, top }
  }

  delayMs(nowMs: number): number {
    return this.#limits === undefined ? 0 : this.#rate.use(1, nowMs)
  }

  change(address: string, by: 1 | -1): void {
    this.count += by
    const count = (this.#perAddress.get(address) ?? 0) + by
    if (count > 0) this.#perAddress.set(address, count)
    else this.#perAddress.delete(address)
  }
}

/** Counts client connections, including those that have not completed the TLS handshake. */
export class ConnectionCounts {
  /** Number of file descriptors that clients may use, whatever `max.connections` allows. */
  descriptorsMax = Number.POSITIVE_INFINITY
  readonly #clock: Clock
  readonly #quotas: ClientQuotas
  readonly #ofAddresses: Allowances
  readonly #broker: Scope
  readonly #listeners = new Map<string, Scope>()

  constructor(clock: Clock, quotas: ClientQuotas, limits: ConnectionLimits) {
    this.#clock = clock
    this.#quotas = quotas
    const { burstMs } = quotas.options
    this.#ofAddresses = new Allowances(burstMs)
    this.#broker = new Scope(burstMs)
    this.#broker.set(limits)
  }

  /** As in Kafka, the limits of a listener apply in addition to those of the broker. */
  set(limits: ConnectionLimits, ofListeners?: ReadonlyMap<string, ConnectionLimits>): void {
    this.#broker.set(limits)
    for (const name of new Set([...this.#listeners.keys(), ...(ofListeners?.keys() ?? [])])) {
      this.#scopeOf(name).set(ofListeners?.get(name))
    }
  }

  /** True if another connection would take a file descriptor that is reserved for the logs. */
  get isOutOfDescriptors(): boolean {
    return this.#broker.count >= this.descriptorsMax
  }

  /** Describes the broker or the listener that is closest to its limit. */
  usage(): ConnectionUsage {
    return [this.#broker, ...this.#listeners.values()]
      .map((scope) => scope.usage(this.descriptorsMax))
      .reduce((most, one) => (one.count / one.limit > most.count / most.limit ? one : most))
  }

  /** Returns true if a limit of the broker, the listener or the address has been reached. */
  isFullFor(listener: string, address: string): boolean {
    return this.#broker.isFullFor(address) || this.#scopeOf(listener).isFullFor(address)
  }

  /**
   * Applies the per-address creation rate. Returns the delay before the connection is closed, or 0
   * if it is accepted.
   */
  refusedAfterMs(address: string): number {
    const match = this.#quotas.table.ofAddress(address)
    if (match === undefined) return 0
    const nowMs = this.#clock.monotonicMs()
    this.#ofAddresses.purge(nowMs)
    const waitMs = this.#ofAddresses.get(address, match.perSecond).tryToUse(1, nowMs)
    return this.#report(Math.min(waitMs, this.#quotas.options.waitMsMax))
  }

  /** Applies the broker's and the listener's creation rate. Returns the delay for the client. */
  delayMs(listener: string): number {
    const nowMs = this.#clock.monotonicMs()
    return this.#report(
      Math.max(this.#broker.delayMs(nowMs), this.#scopeOf(listener).delayMs(nowMs)),
    )
  }

  add(listener: string, address: string): void {
    this.#broker.change(address, 1)
    this.#scopeOf(listener).change(address, 1)
  }

  remove(listener: string, address: string): void {
    this.#broker.change(address, -1)
    this.#scopeOf(listener).change(address, -1)
  }

  #scopeOf(listener: string): Scope {
    const scope = this.#listeners.get(listener) ?? new Scope(this.#quotas.options.burstMs)
    this.#listeners.set(listener, scope)
    return scope
  }

  #report(waitMs: number): number {
    return this.#quotas.recordThrottle('connection', waitMs)
  }
}
