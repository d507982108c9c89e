/** Remembers losses for a while after the last one, so that a loss does not look like recovery. */
import { MINUTE_MS } from './series.ts'

export const REMEMBERED_MS = 5 * MINUTE_MS

export interface Place {
  readonly topic: string
  readonly group?: string
}

export interface RecentCount extends Place {
  readonly count: number
  readonly lastMs: number
}

export class RecentCounts {
  readonly #counts = new Map<string, RecentCount>()

  /** A count of 0 keeps the place remembered. */
  add(place: Place, count: number, atMs: number): void {
    const key = `${place.topic} ${place.group ?? ''}`
    const before = this.#counts.get(key)?.count ?? 0
    this.#counts.set(key, { ...place, count: before + count, lastMs: atMs })
  }

  list(atMs: number): RecentCount[] {
    for (const [key, { lastMs }] of this.#counts) {
      if (atMs - lastMs >= REMEMBERED_MS) this.#counts.delete(key)
    }
    return [...this.#counts.values()]
  }
}
