/**
 * Divides a limited resource among accounts. When it is used up, a newcomer takes from the account
 * that holds the most, so no user, and no group of users, can lock out another.
 */
import { HttpError } from './errors.ts'

export interface ShareLimits {
  /** A plural noun for error messages, such as `open streams`. */
  readonly unit: string
  readonly total: number
  readonly perAccount: number
  /** Whether the largest holder replaces its own oldest lease instead of being rejected. */
  readonly isCache?: boolean
}

interface Lease {
  readonly amount: number
  revoke(reason: HttpError): void
}

interface Holding {
  amount: number
  /** Oldest first. */
  readonly leases: Set<Lease>
}

export const tooMany = (message: string): HttpError =>
  new HttpError(429, 'TOO_MANY_REQUESTS', message)

export class FairShares {
  readonly #limits: ShareLimits
  readonly #holdings = new Map<string, Holding>()
  #total = 0

  constructor(limits: ShareLimits) {
    this.#limits = limits
  }

  /**
   * Returns a function that gives the amount back, or throws HttpError. `revoke` must make the
   * holder stop. An account that holds nothing is always served, whatever the amount.
   */
  take(account: string, revoke: Lease['revoke'], amount = 1): () => void {
    const { unit, total, perAccount, isCache } = this.#limits
    const own = this.#holdings.get(account) ?? { amount: 0, leases: new Set() }
    if (own.amount > 0 && own.amount + amount > perAccount) {
      throw tooMany(`This user has reached the limit of ${perAccount} ${unit} on this node`)
    }
    while (this.#total > 0 && this.#total + amount > total) {
      const [name, largest] = [...this.#holdings].reduce((a, b) =>
        b[1].amount > a[1].amount ? b : a,
      )
      const full = tooMany(`This node has reached its limit of ${total} ${unit}; try again`)
      if (!isCache && own.amount > 0 && largest.amount <= own.amount + amount) throw full
      const [oldest] = largest.leases
      this.#release(name, oldest!)
      oldest!.revoke(full)
    }
    const lease = { amount, revoke }
    own.leases.add(lease)
    own.amount += amount
    this.#total += amount
    this.#holdings.set(account, own)
    return () => this.#release(account, lease)
  }

  #release(account: string, lease: Lease): void {
    const holding = this.#holdings.get(account)
    if (!holding?.leases.delete(lease)) return
    holding.amount -= lease.amount
    this.#total -= lease.amount
    if (holding.leases.size === 0) this.#holdings.delete(account)
  }
}

/** Runs a limited number of tasks for each key. The others wait, in the order of their arrival. */
export class Lanes {
  readonly #width: number
  readonly #lanes = new Map<string, { running: number; readonly waiting: (() => void)[] }>()

  constructor(width: number) {
    this.#width = width
  }

  waiting(key: string): number {
    return this.#lanes.get(key)?.waiting.length ?? 0
  }

  async run<T>(key: string, task: () => Promise<T>): Promise<T> {
    const lane = this.#lanes.getOrInsertComputed(key, () => ({ running: 0, waiting: [] }))
    if (lane.running < this.#width) lane.running++
    else await new Promise<void>((resolve) => lane.waiting.push(resolve))
    try {
      return await task()
    } finally {
      const next = lane.waiting.shift()
      if (next !== undefined) next()
      else if (--lane.running === 0) this.#lanes.delete(key)
    }
  }
}
