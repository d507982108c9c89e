/**
 * Finds strays: records that miss the state of their key, because it is in another partition or has
 * its properties in another order. Each stray is a wrong result, and is logged. If strays are
 * common, the cause is a producer's partitioner or encoding, and the application stops.
 */
import { bytesOf } from '../../../base/byte-text.ts'
import { messageOf, UserError } from '../../../base/errors.ts'
import type { Keeper, Node, TaskContext } from '../graph/graph.ts'
import type { CommittedStore } from '../state/committed-store.ts'
import { hasPlainKeys } from '../stores/store.ts'
import type { EventMs } from '../time/stamp.ts'
import { CoPartitioning, type PlacementFacts, REMEDY, Sampler } from './co-partitioning.ts'
import type { Input } from './input.ts'
import type { Remote } from './queries.ts'

/** The application stops if this fraction of the recent keys are strays, and this many more. */
const STRAY_FRACTION = 1 / 4
const STRAYS_MARGIN = 2
const RECENT_KEYS = 1000
/** Samples become rarer with each such number of partitions that they have to search. */
const PARTITIONS_PER_COST = 8
const KEY_CHARACTERS_MAX = 200
const REPLACING = ['table', 'each']

/** A task of the sub-topology in this process. */
export interface Sibling {
  readonly partition: number
  readonly inputs: readonly Input[]
  keeperOf(node: Node): Keeper | undefined
  stop(error: Error, isConsistent: boolean): void
}

export interface StraysDeps {
  readonly app: string
  readonly facts: PlacementFacts
  readonly warn: TaskContext['warn']
  readonly siblings: () => readonly Sibling[]
  readonly remote: Remote | undefined
}

/** A record that reads the state of its key. */
export interface Read {
  /** The operator that has the record, and the one that has the state. */
  readonly reader: Node
  readonly owner: Node
  /** Whether the state may be split on purpose, because its results are repartitioned. */
  readonly isPartial: boolean
  readonly partition: number
  readonly keyText: string
  readonly scope: string | undefined
  readonly timestampMs: EventMs
  /** The input record, if the read belongs to one. */
  readonly topic: string | undefined
  readonly offset: number
}

/** One partition of the state. `stateMs` is like that of a keeper. */
interface Place {
  readonly partition: number
  /** Whether the partition has had all of its records up to the time of the read. */
  readonly isUpToDate: boolean
  stateMs(owner: Node, keyText: string): EventMs
}

/** Counts the strays among the distinct keys that have had state somewhere. */
class Tally {
  readonly sampler = new Sampler()
  #checkedCount = 0
  #strayCount = 0
  readonly #checked = new Set<string>()
  readonly #strays = new Set<string>()

  get strayCount(): number {
    return this.#strayCount
  }

  /**
   * Returns true if the key is a stray, and strays are common. `coverage` is the fraction of the
   * partitions that were searched, and thus of the strays that can be found.
   */
  add(text: string, isStray: boolean, coverage: number): boolean {
    if (!this.#checked.has(text) && ++this.#checkedCount >= RECENT_KEYS) this.#forget()
    this.#checked.add(text)
    if (!isStray) return false
    if (!this.#strays.has(text)) this.#strayCount++
    this.#strays.add(text)
    const keyCount = this.#strayCount + coverage * (this.#checkedCount - this.#strayCount)
    return this.#strayCount >= STRAY_FRACTION * keyCount + STRAYS_MARGIN
  }

  #forget(): void {
    this.#checkedCount /= 2
    this.#strayCount /= 2
    this.#checked.clear()
    this.#strays.clear()
  }
}

export class Strays {
  readonly keys: CoPartitioning
  readonly #deps: StraysDeps
  readonly #tallies = new Map<Node, Map<Node, Tally>>()
  /**
   * The reads that wait for a copy of another process's partition, with the time of their state.
   */
  readonly #waiting: (readonly [Read, ownMs: EventMs])[] = []
  #isCopying = false
  /** The partitions that are copied. They stay the same, because each copy has to be restored. */
  #copied: number[] = []

  constructor(deps: StraysDeps) {
    this.#deps = deps
    this.keys = new CoPartitioning(deps.facts, deps.warn, () => deps.siblings().length)
  }

  /** Counts a read, and returns whether to check it. */
  isSampled(reader: Node, owner: Node, partition: number): boolean {
    const cost = Math.ceil(this.#deps.siblings().length / PARTITIONS_PER_COST)
    return this.#tallyOf(reader, owner).sampler.next(partition, cost)
  }

  check(read: Read): void {
    const places = this.#deps.siblings().map((task) => placeOf(task, read))
    const own = places.find(({ partition }) => partition === read.partition)
    // A handler can still be running when its task has been dropped.
    if (own === undefined) return
    const ownMs = own.stateMs(read.owner, read.keyText)
    const found = this.#search(read, ownMs, places)
    if (found === undefined && this.#needsCopies(read, places.length)) {
      if (this.#waiting.length < RECENT_KEYS) this.#waiting.push([read, ownMs])
      if (!this.#isCopying) void this.#searchCopies()
    } else this.#judge(read, ownMs, found)
  }

  #needsCopies({ reader, owner }: Read, ownCount: number): boolean {
    if (!this.keys.isMixed || reader.source !== undefined) return false
    return hasPlainKeys(owner.store!) && ownCount < this.#partitionCountOf(owner)
  }

  /**
   * Chooses up to two partitions of other processes. CRC-32 is linear, so another key encoding can
   * swap the keys of two partitions. The one in which this process's keys belong is thus the first.
   */
  #partitionsToCopy(count: number): number[] {
    const own = this.#deps.siblings().map(({ partition }) => partition)
    const isOther = (partition: number) => !own.includes(partition)
    if (this.#copied.length === 0 || !this.#copied.every(isOther)) {
      const next = own.map((partition) => (partition + 1) % count)
      const chosen = [this.keys.homes.find(isOther), next.find(isOther)]
      this.#copied = [...new Set(chosen)].filter((partition) => partition !== undefined)
    }
    return this.#copied
  }

  #partitionCountOf({ store }: Node): number {
    return this.#deps.facts.partitionCount(store!.changelog)
  }

  /** Returns where the state is that a read has missed, if there is any. */
  #search(read: Read, ownMs: EventMs, places: readonly Place[]): string | undefined {
    const { reader, owner, keyText, timestampMs } = read
    const tables = joinedBy(reader)
    // Rows and the state of a handler replace older ones, whereas other state adds up.
    const isReplaced = reader.reads?.includes(owner) || REPLACING.includes(owner.kind)
    for (const text of [keyText, ...this.keys.orders.othersOf(keyText)]) {
      for (const { partition, isUpToDate, stateMs } of places) {
        if (partition === read.partition && text === keyText) continue
        const otherMs = stateMs(owner, text)
        if (otherMs < 0) continue
        if (isReplaced && (!isUpToDate || otherMs <= ownMs || otherMs > timestampMs)) continue
        // Tables that are joined and written again elsewhere cannot both move at the same time.
        if (tables.length > 0 && tables.every((one) => stateMs(one, text) >= 0)) continue
        return text === keyText ? `in partition ${partition}` : `as ${quoted(text)}`
      }
    }
    return undefined
  }

  async #searchCopies(): Promise<void> {
    const { remote, warn } = this.#deps
    this.#isCopying = true
    try {
      while (remote !== undefined && this.#waiting.length > 0) {
        const reads = this.#waiting.splice(0)
        const owners = new Set(reads.flatMap(([{ reader, owner }]) => [owner, ...joinedBy(reader)]))
        const count = this.#partitionCountOf(reads[0]![0].owner)
        const places: Place[] = []
        for (const partition of this.#partitionsToCopy(count)) {
          const copies = new Map<Node, CommittedStore>()
          for (const one of owners) copies.set(one, await remote(one.store!, partition))
          const stateMs: Place['stateMs'] = (one, text) => {
            return copies.get(one)!.get(text)?.timestampMs ?? -1
          }
          places.push({ partition, isUpToDate: true, stateMs })
        }
        for (const [read, ownMs] of reads) {
          this.#judge(read, ownMs, this.#search(read, ownMs, places))
        }
      }
    } catch (error) {
      warn(`cannot search another partition for keys that may be misplaced: ${messageOf(error)}`, {
        event: 'streams.key_misplaced',
      })
    }
    this.#isCopying = false
  }

  #judge(read: Read, ownMs: EventMs, found: string | undefined): void {
    if (found === undefined && ownMs < 0) return
    const { reader, owner, keyText, partition, topic, offset } = read
    const tally = this.#tallyOf(reader, owner)
    const ownCount = this.#deps.siblings().length
    const searchedCount = ownCount + (this.#needsCopies(read, ownCount) ? this.#copied.length : 0)
    const coverage = Math.min(1, searchedCount / this.#partitionCountOf(owner))
    const countBefore = tally.strayCount
    const isCommon = tally.add(keyText, found !== undefined, coverage)
    if (found === undefined) return
    const where = topic ? `${topic}-${partition} offset ${offset}` : `partition ${partition}`
    const text = `the key ${quoted(keyText)} in ${where}`
    const fields = { event: 'streams.key_misplaced', topic, partition, offset }
    const isRow = reader.source !== undefined
    const line = isRow
      ? `${text} does not replace the row that ${owner.name} has ${found}`
      : `${text} is not co-partitioned with ${owner.name}, which has it ${found}`
    // A row that moves is how a table is repaired.
    if (isRow || read.isPartial) {
      if (countBefore === 0) this.#deps.warn(line, fields)
      return
    }
    // Mutation test: streams-ignore-stray
    if (isCommon) this.#stop(new UserError(`${this.#deps.app}: ${line}; ${REMEDY}`))
    else this.#deps.warn(line, fields)
  }

  /** The uncommitted results of every partition can be wrong, so they are discarded. */
  #stop(error: Error): void {
    for (const task of this.#deps.siblings()) task.stop(error, false)
  }

  #tallyOf(reader: Node, owner: Node): Tally {
    const all = this.#tallies.get(reader) ?? this.#tallies.set(reader, new Map()).get(reader)!
    return all.get(owner) ?? all.set(owner, new Tally()).get(owner)!
  }
}

const joinedBy = ({ reads = [] }: Node) => (reads.length > 1 ? reads : [])

function placeOf(task: Sibling, { timestampMs, scope }: Read): Place {
  return {
    partition: task.partition,
    isUpToDate: task.inputs.every(({ isOwn, moment, isCaughtUp }) => {
      return isOwn || (moment === undefined ? isCaughtUp : moment.ms >= timestampMs)
    }),
    stateMs: (owner, keyText) => task.keeperOf(owner)?.stateMs?.(keyText, timestampMs, scope) ?? -1,
  }
}

function quoted(keyText: string): string {
  return bytesOf(keyText).toString('utf8', 0, KEY_CHARACTERS_MAX)
}
