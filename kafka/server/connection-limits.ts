/**
 * How many connections clients may have, and how fast they may open them: of each address and in
 * all. All of it may change while the node runs; connections that are there stay.
 */
import type { Clock, Timer } from '../../base/clock.ts'
import type { Connection, ConnectionHandler } from '../../base/network.ts'
import { Allowance, Allowances } from '../../security/allowance.ts'
import type { Served } from './login.ts'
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

  /** There is no room for another one. */
  isFullFor(address: string): boolean {
    const { connectionsMax, connectionsPerAddressMax, connectionsOfAddressMax } = this.#limits
    const most = connectionsOfAddressMax.get(address) ?? connectionsPerAddressMax
    return this.#count >= connectionsMax || (this.#perAddress.get(address) ?? 0) >= most
  }

  /** How long a new one is kept waiting before it is refused, as its address opens too many; 0: it is not. */
  refusedAfterMs(address: string): number {
    const match = this.#quotas.table.ofAddress(address)
    if (match === undefined) return 0
    const nowMs = this.#clock.monotonicMs()
    this.#ofAddresses.purge(nowMs)
    const waitMs = this.#ofAddresses.get(address, match.perSecond).tryToUse(1, nowMs)
    return this.#said(Math.min(waitMs, this.#quotas.options.waitMsMax))
  }

  /** Returns for how long nothing is read from it, as clients open too many. */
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

/** A connection that is refused after a while: who tries again at once gains nothing. */
export class RefusedConnection implements ConnectionHandler, Served {
  readonly #connection: Connection
  readonly #timer: Timer
  readonly #onGone: (connection: Served) => void

  constructor(options: {
    connection: Connection
    clock: Clock
    waitMs: number
    onGone: (connection: Served) => void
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
