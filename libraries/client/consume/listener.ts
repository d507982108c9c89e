/**
 * Activates a subscription's claims, and tells the program when it gains and gives up partitions.
 *
 * Invariants: the callbacks run one at a time, and alternate for each partition. A claim is active
 * only between the end of its `onAssigned` and the start of its `onRevoked`.
 */
import type { Clock } from '../../../base/clock.ts'
import type { Assigned } from '../assignor.ts'
import { isAmong } from '../group/membership.ts'
import type { ConsumeOptions } from '../types.ts'
import type { Claim } from './claim.ts'

export type Callbacks = { [Name in 'onAssigned' | 'onRevoked']?: ConsumeOptions[Name] | undefined }

export interface ListenerDeps {
  readonly clock: Clock
  isOwner(): boolean
  onActivated(): void
  fail(error: unknown): void
}

export class Listener {
  /** Allows the first callback, once the program has its consumer. */
  open: () => void = () => {}
  readonly #callbacks: Callbacks
  readonly #deps: ListenerDeps
  readonly #announced = new Set<Claim>()
  /** The claims from the start of their `onAssigned` to the end of their `onRevoked`. */
  readonly #held = new Set<Claim>()
  /** When the callback that is running began. */
  busySinceMs = Number.POSITIVE_INFINITY
  #last: Promise<unknown> = new Promise<void>((resolve) => {
    this.open = resolve
  })

  constructor(callbacks: Callbacks, deps: ListenerDeps) {
    this.#callbacks = callbacks
    this.#deps = deps
  }

  /** Whether the callbacks have left the partition with the program, even if it has been lost. */
  holds(place: Assigned): boolean {
    return isAmong([...this.#held], place)
  }

  assign(claims: readonly Claim[]): void {
    const { onAssigned, onRevoked } = this.#callbacks
    if (onAssigned === undefined && onRevoked === undefined) {
      if (this.#deps.isOwner()) this.#activate(claims)
      return
    }
    void this.#enqueue(async () => {
      const added = claims.filter((one) => one.state === 'open' && !this.#announced.has(one))
      if (added.length === 0 || !this.#deps.isOwner()) return
      for (const claim of added) {
        this.#announced.add(claim)
        this.#held.add(claim)
      }
      await onAssigned?.(placesOf(added))
      this.#activate(added.filter((one) => this.#announced.has(one)))
    })
  }

  /** Never rejects. Resolves with false if `onRevoked` has failed. */
  async revoke(claims: readonly Claim[], isLost: boolean): Promise<boolean> {
    const { onRevoked } = this.#callbacks
    for (const claim of claims) claim.setActive(false)
    const removed = claims.filter((one) => this.#announced.delete(one))
    if (removed.length === 0) return true
    // The subscription does not wait forever for an earlier callback.
    const isLate = () => removed.some(({ state }) => state === 'dropped')
    const told = this.#enqueue(async () => {
      try {
        await onRevoked?.(placesOf(removed), { isLost: isLost || isLate() })
      } finally {
        for (const claim of removed) this.#held.delete(claim)
      }
    })
    return onRevoked === undefined || told
  }

  #activate(claims: readonly Claim[]): void {
    for (const claim of claims) claim.setActive(true)
    this.#deps.onActivated()
  }

  #enqueue(call: () => unknown): Promise<boolean> {
    const called = this.#last.then(async () => {
      this.busySinceMs = this.#deps.clock.monotonicMs()
      try {
        await call()
        return true
      } catch (error) {
        this.#deps.fail(error)
        return false
      } finally {
        this.busySinceMs = Number.POSITIVE_INFINITY
      }
    })
    this.#last = called
    return called
  }
}

export function placesOf(claims: readonly Claim[]) {
  return claims.map(({ topic, partition }) => ({ topic, partition }))
}
