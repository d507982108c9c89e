/** Keeps every record that was ever written, and computes the results by brute force. */
import { NO_PRICE, ROW_COUNT, WINDOW_MS } from './program.ts'

export interface Entry {
  readonly topic: string
  readonly key: string
  readonly value: number | null
  readonly timestampMs: number
  /** Whether the current application has had the chance to read the record. */
  isRead: boolean
  /** Whether the topic has lost the record, other than by compaction. */
  isDeleted: boolean
  /** Set if an operator has skipped the record, or an error has reported its loss. */
  isLost: boolean
  /** The sums of which an error has said that they would lack the record. */
  readonly lackedBy: Set<string>
}

/** How far ahead a lookup that finds no row looks for one. */
const WAIT_MS = 1000

export class Reference {
  readonly #entries: Entry[] = []
  /** An error has said that the orders in these periods may see other rows. */
  doubtful: { readonly fromMs: number; readonly toMs: number }[] = []
  /** An error has said that the windows before this time have expired. */
  expiredMs = 0

  add(record: Pick<Entry, 'topic' | 'key' | 'value' | 'timestampMs'>): void {
    const flags = { isRead: false, isDeleted: false, isLost: false }
    this.#entries.push({ ...record, ...flags, lackedBy: new Set() })
  }

  of(...topics: string[]): Entry[] {
    return this.#entries.filter(({ topic }) => topics.includes(topic))
  }

  unread(...topics: string[]): Entry[] {
    return this.of(...topics).filter(({ isRead, isLost }) => !isRead && !isLost)
  }

  onCaughtUp(): void {
    for (const entry of this.#entries) entry.isRead = true
  }

  /** Starts over with the records that the topics still have. */
  onNewName(): void {
    for (const entry of this.#entries) {
      Object.assign(entry, { isRead: false, isLost: entry.isDeleted, lackedBy: new Set() })
    }
    this.doubtful = []
    this.expiredMs = 0
  }

  /** Returns the price of each order by its ID, or undefined if any price is allowed. */
  prices(): Map<number, number | undefined> {
    const priceOf = ({ key, timestampMs: atMs }: Entry) => {
      if (this.doubtful.some(({ fromMs, toMs }) => fromMs <= atMs && atMs < toMs)) return undefined
      const rows = this.of('prices').filter((row) => row.key === key)
      const soon = rows.filter(({ timestampMs: ms }) => atMs < ms && ms <= atMs + WAIT_MS)
      const current = rows.findLast(({ timestampMs }) => timestampMs <= atMs)
      return current?.value ?? soon.find(({ value }) => value !== null)?.value ?? NO_PRICE
    }
    return new Map(this.#kept('orders').map((order) => [order.value!, priceOf(order)]))
  }

  sums(name: string): Map<string, number> {
    const entries = this.#kept('usage').filter(({ lackedBy }) => !lackedBy.has(name))
    return totalsOf(entries.map(({ key, value }) => [key, value!]))
  }

  /** Returns the number of events by the start of their window. */
  counts(): Map<number, number> {
    const startsMs = this.#kept('events').map(({ value }) => value! - (value! % WINDOW_MS))
    return totalsOf(startsMs.filter((ms) => ms >= this.expiredMs).map((ms) => [ms, 1]))
  }

  latest(): Map<string, number> {
    return new Map(this.#kept('readings').map(({ value }) => [`row-${value! % ROW_COUNT}`, value!]))
  }

  catalog(): Map<string, unknown> {
    return rowsOf(this.of('catalog').map(({ key, value }) => [key, value]))
  }

  #kept(topic: string): Entry[] {
    return this.of(topic).filter(({ isLost }) => !isLost)
  }
}

function totalsOf<K>(pairs: readonly (readonly [K, number])[]): Map<K, number> {
  const totals = new Map<K, number>()
  for (const [key, value] of pairs) totals.set(key, (totals.get(key) ?? 0) + value)
  return totals
}

export function rowsOf(pairs: readonly (readonly [string, unknown])[]): Map<string, unknown> {
  return new Map([...new Map(pairs)].filter(([, value]) => value !== null))
}
