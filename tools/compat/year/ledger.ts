/** Compares what one application sent, what the brokers stored, and what its consumer read. */
import type { YearClient } from './clients.ts'

export type ProblemKind = 'failed' | 'lost' | 'repeated' | 'reordered' | 'skipped' | 'stopped'

export interface Problem {
  readonly kind: ProblemKind
  readonly detail: string
}

export interface Stored {
  /** The topic and the partition, such as `orders 0`. */
  readonly partition: string
  readonly offset: number
  /** The result of `Ledger.send`, or null for a record of the operator. */
  readonly id: number | null
}

interface Send {
  readonly call: number
  /** The latest call that had begun when the outcome arrived. */
  settledInCall?: number
  isAcked?: boolean
}

export class Ledger {
  readonly #client: Pick<YearClient, 'racesCalls'>
  /** The sends by ID. IDs rise in the order of the calls. */
  readonly #sends: Send[] = []
  readonly #stored = new Map<string, Stored[]>()
  readonly #storedIds = new Set<number>()
  readonly #read = new Map<string, Set<number>>()
  /** The offset in each partition below which the reads have been checked. */
  readonly #checkedReads = new Map<string, number>()
  #checkedSends = 0
  #calls = 0
  readonly #problems: Problem[] = []

  constructor(client: Pick<YearClient, 'racesCalls'>) {
    this.#client = client
  }

  get unsettledCount(): number {
    return this.#sends.filter(({ isAcked }) => isAcked === undefined).length
  }

  /** Notes a call with `count` records, and returns their IDs. */
  send(count: number): number[] {
    const call = ++this.#calls
    return Array.from({ length: count }, () => this.#sends.push({ call }) - 1)
  }

  settle(id: number, failure?: string): void {
    Object.assign(this.#sends[id]!, { isAcked: failure === undefined, settledInCall: this.#calls })
    if (failure !== undefined) this.report('failed', `record ${id}: ${failure}`)
  }

  read(partition: string, offset: number): void {
    this.#read.getOrInsert(partition, new Set()).add(offset)
  }

  /** Checks whether the consumer has read this offset or a later one. */
  hasReached(partition: string, offset: number): boolean {
    return Math.max(...(this.#read.get(partition) ?? [])) >= offset
  }

  firstRead(partition: string): number {
    return Math.min(...(this.#read.get(partition) ?? []))
  }

  report(kind: ProblemKind, detail: string): void {
    this.#problems.push({ kind, detail })
  }

  /** Checks the records that are new in the logs, after all sends have settled. */
  checkStored(records: Iterable<Stored>): void {
    for (const record of records) {
      const log = this.#stored.getOrInsert(record.partition, [])
      const { id, offset } = record
      if (id === null || offset <= (log.at(-1)?.offset ?? -1)) continue
      if (this.#storedIds.has(id)) {
        this.report('repeated', describe(record))
      } else if (this.#sends[id]!.isAcked) {
        const later = log.find((other) => this.#mustPrecede(id, other.id!))
        if (later) this.report('reordered', `${describe(record)} follows ${describe(later)}`)
      }
      this.#storedIds.add(id)
      log.push(record)
    }
    for (; this.#checkedSends < this.#sends.length; this.#checkedSends++) {
      const id = this.#checkedSends
      if (this.#sends[id]!.isAcked && !this.#storedIds.has(id)) this.report('lost', `record ${id}`)
    }
  }

  /** Checks that the consumer has read the offsets from `start` to `end`, which it has reached. */
  checkRead(partition: string, start: number, end: number): void {
    const first = Math.max(start, this.#checkedReads.get(partition) ?? 0)
    for (let offset = first; offset < end; offset++) {
      if (!this.#read.get(partition)?.has(offset)) this.report('skipped', `${partition} ${offset}`)
    }
    this.#checkedReads.set(partition, Math.max(first, end))
  }

  /** Returns the problems since the last call. */
  takeProblems(): Problem[] {
    return this.#problems.splice(0)
  }

  #mustPrecede(id: number, otherId: number): boolean {
    if (id > otherId) return false
    const [send, other] = [this.#sends[id]!, this.#sends[otherId]!]
    return !this.#client.racesCalls || send.call === other.call || send.settledInCall! < other.call
  }
}

const describe = ({ id, partition, offset }: Stored) => `record ${id} at ${partition} ${offset}`
