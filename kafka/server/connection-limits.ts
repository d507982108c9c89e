/**
 * Limits the number of client connections and their creation rate, per IP address and in total. The
 * limits can change at runtime; existing connections are not affected.
 */
import type { Clock, Timer } from '../../base/clock.ts'
import type { Connection, ConnectionHandler } from '../../base/network.ts'
import { Allowance, Allowances } from '../../security/allowance.ts'
import type { ManagedConnection } from './managed-connection.ts'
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

export class ConnectionCounts {
  /** Number of file descriptors that clients may use, whatever `max.connections` allows. */
  descriptorsMax = Number.POSITIVE_INFINITY
  readonly #clock: Clock
  readonly #quotas: ClientQuotas
  readonly #perAddress = new Map<string, number>()
  readonly #ofAddresses: Allowances
  readonly #ofAll: Allowance
  #limits: ConnectionLimits
  #count = 0

  constructor(clock: Clock, quotas: ClientQuotas, limits: ConnectionLimits) {
    this.#clock = clock
    this.#quotas = quotas
    this.#limits = limits
    const { burstMs } = quotas.options
    this.#ofAddresses = new Allowances(burstMs)
    this.#ofAll = new Allowance(Math.max(1, limits.connectionsPerSecondMax), burstMs)
  }

  set(limits: ConnectionLimits): void {
    this.#limits = limits
    this.#ofAll.perSecond = Math.max(1, limits.connectionsPerSecondMax)
  }

  /** Another connection would take a file descriptor that is reserved for the logs. */
  get isOutOfDescriptors(): boolean {
    return this.#count >= this.descriptorsMax
  }

  /** Returns true if the total limit or the address's limit has been reached. */
  isFullFor(address: string): boolean {
    const { connectionsMax, connectionsPerAddressMax, connectionsOfAddressMax } = this.#limits
    const most = connectionsOfAddressMax.get(address) ?? connectionsPerAddressMax
    return this.#count >= connectionsMax || (this.#perAddress.get(address) ?? 0) >= most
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
    return this.#said(Math.min(waitMs, this.#quotas.options.waitMsMax))
  }

  /** Counts a new connection. Returns how long to mute it for the broker-wide creation rate. */
  add(address: string): number {
    this.#count++
    this.#perAddress.set(address, (this.#perAddress.get(address) ?? 0) + 1)
    return this.#said(this.#ofAll.use(1, this.#clock.monotonicMs()))
  }

  remove(address: string): void {
    this.#count--
    const left = this.#perAddress.get(address)! - 1
    if (left > 0) this.#perAddress.set(address, left)
    else this.#perAddress.delete(address)
  }

  #said(waitMs: number): number {
    return this.#quotas.said('connection', waitMs)
  }
}

/** A rejected connection that is closed after a delay, so that fast retries gain nothing. */
export class RefusedConnection implements ConnectionHandler, ManagedConnection {
  readonly #connection: Connection
  readonly #timer: Timer
  readonly #onGone: (connection: ManagedConnection) => void

  constructor(options: {
    connection: Connection
    clock: Clock
    waitMs: number
    onGone: (connection: ManagedConnection) => void
  }) {
    const { connection, clock, waitMs } = options
    this.#connection = connection
    this.#onGone = options.onGone
    connection.pause()
    this.#timer = clock.after(waitMs, () => connection.destroy())
  }

  onBytes(): void {}
  onDrain(): void {}

  onClose(): void {
    this.#timer.cancel()
    this.#onGone(this)
  }

  throttle(): void {}
  sweep(): void {}

  drain(): void {
    this.#connection.destroy()
  }

  close(): void {
    this.#connection.destroy()
  }
}
