/**
 * Keeps a fetch session subscribed to its partitions, so that a fetch evaluates only those that may
 * have something to report.
 *
 * Invariant: a row that is not due had nothing to report when it was last evaluated, and neither
 * its partition nor the client has signalled a change since.
 */

import type { DataWaiter, PartitionPort } from '../../broker.ts'
import type { ClientPermissions } from '../../client-permissions.ts'
import { type FetchEntries, NO_ROW } from './fetch-entries.ts'

/** All rows are evaluated this often, for what changes silently: leases, retention and racks. */
export const SWEEP_MS = 500

/** The parameters of a fetch that can change the result for any row. */
export interface Viewpoint {
  readonly isolation: string
  readonly rack: string
  readonly permissions: ClientPermissions
}

class WatchedRow implements DataWaiter {
  readonly row: number
  isDue = false
  #partition: PartitionPort | undefined = undefined
  readonly #watch: SessionWatch

  constructor(watch: SessionWatch, row: number) {
    this.#watch = watch
    this.row = row
  }

  follow(partition: PartitionPort | undefined): void {
    if (partition === this.#partition) return
    this.#partition?.reads.removeDataWaiter(this)
    this.#partition = partition
    partition?.reads.addDataWaiter(this)
  }

  onData(): void {
    const { waiter } = this.#watch
    // A session whose client has gone must not cost anything on later writes.
    if (this.isDue && waiter === undefined) this.follow(undefined)
    this.#watch.mark(this.row)
    waiter?.onData()
  }
}

export class SessionWatch {
  /** The session's delayed fetch. */
  waiter: DataWaiter | undefined = undefined
  readonly #entries: FetchEntries
  /** Only the rows of hosted partitions are watched. All others have an error, and stay due. */
  readonly #watched = new Map<number, WatchedRow>()
  #due: number[] = []
  #sweepAtMs = Number.NEGATIVE_INFINITY
  #viewpoint: Viewpoint | undefined = undefined
  #aclEpoch: number | undefined = undefined
  readonly #byRank = (one: number, other: number): number =>
    this.#entries.rankOf(one) - this.#entries.rankOf(other)

  constructor(entries: FetchEntries) {
    this.#entries = entries
  }

  /** Makes a row due that has been evaluated before. */
  mark(row: number): void {
    const watched = this.#watched.get(row)
    if (watched === undefined || watched.isDue) return
    watched.isDue = true
    this.#due.push(row)
  }

  add(row: number): void {
    this.#due.push(row)
  }

  remove(row: number): void {
    this.#watched.get(row)?.follow(undefined)
    this.#watched.delete(row)
  }

  /** Returns the rows to evaluate, in the session's order. Each must be passed to `settle`. */
  take(viewpoint: Viewpoint, nowMs: number): number[] {
    const last = this.#viewpoint
    const { isolation, rack, permissions } = viewpoint
    const aclEpoch = permissions.epoch?.()
    const isSame =
      last?.permissions === permissions &&
      last.isolation === isolation &&
      last.rack === rack &&
      this.#aclEpoch === aclEpoch
    const entries = this.#entries
    const due = this.#due
    this.#due = []
    if (isSame && nowMs < this.#sweepAtMs) {
      due.sort(this.#byRank)
      while (due.length > 0 && !entries.has(due.at(-1)!)) due.pop()
      return due
    }
    this.#viewpoint = viewpoint
    this.#aclEpoch = aclEpoch
    this.#sweepAtMs = nowMs + SWEEP_MS
    due.length = 0
    for (let row = entries.first; row !== NO_ROW; row = entries.after(row)) due.push(row)
    return due
  }

  /** Records the result of an evaluation. A row stays due until it has nothing to report. */
  settle(row: number, partition: PartitionPort | undefined, isDue: boolean): void {
    if (isDue) this.#due.push(row)
    let watched = this.#watched.get(row)
    if (watched === undefined) {
      if (partition === undefined) return
      watched = new WatchedRow(this, row)
      this.#watched.set(row, watched)
    }
    watched.isDue = isDue
    watched.follow(partition)
  }

  /** Ends all subscriptions. The next fetch evaluates every row. */
  clear(): void {
    for (const watched of this.#watched.values()) watched.follow(undefined)
    this.#watched.clear()
    this.#due = []
    this.#viewpoint = undefined
  }
}
