/**
 * The client's cache of topic IDs and partition leaders. Nodes learn of changes at different times,
 * so a response may be older than the cache.
 *
 * Invariant: for a given topic ID, a partition's leader epoch never decreases.
 */
import { ZERO_UUID } from '../../base/wire/schema.ts'

export interface PartitionLeader {
  /** -1 if there is no leader. */
  readonly leaderId: number
  /** -1 if unknown. */
  readonly leaderEpoch: number
}

export interface TopicView {
  readonly name: string
  /** The zero UUID if the broker does not report topic IDs. */
  readonly id: string
  /** Indexed by partition. */
  readonly partitions: readonly PartitionLeader[]
  /** Monotonic time at which the metadata was received. */
  readonly learnedMs: number
}

export const NO_LEADER: PartitionLeader = { leaderId: -1, leaderEpoch: -1 }

export class TopicTable {
  readonly #topics = new Map<string, TopicView>()
  readonly #suspected = new Set<string>()

  /** Returns undefined if the topic is unknown or marked stale, and must be fetched. */
  get(name: string): TopicView | undefined {
    return this.#suspected.has(name) ? undefined : this.#topics.get(name)
  }

  /** Returns the cached topic even if it is stale. */
  peek(name: string): TopicView | undefined {
    return this.#topics.get(name)
  }

  suspect(name: string): void {
    this.#suspected.add(name)
  }

  forget(name: string): void {
    this.#topics.delete(name)
    this.#suspected.delete(name)
  }

  /** Merges a Metadata response, keeping any cached leaders that have newer epochs. */
  merge(told: TopicView): TopicView {
    const known = this.#topics.get(told.name)
    const isSame = known !== undefined && (known.id === told.id || told.id === ZERO_UUID)
    const partitions = told.partitions.map((leader, index) => {
      const before = isSame ? known.partitions[index] : undefined
      return before !== undefined && isNewer(before, leader) ? before : leader
    })
    const view = { ...told, partitions }
    this.#topics.set(told.name, view)
    this.#suspected.delete(told.name)
    return view
  }

  /** Applies a leader hint (KIP-951). Returns false if it is not newer than the cache. */
  learn(name: string, index: number, leader: PartitionLeader): boolean {
    const view = this.#topics.get(name)
    const before = view?.partitions[index]
    if (view === undefined || before === undefined || leader.leaderId < 0) return false
    if (!isNewer(leader, before)) return false
    const partitions = view.partitions.map((known, at) => (at === index ? leader : known))
    this.#topics.set(name, { ...view, partitions })
    return true
  }
}

/** Returns false if either epoch is unknown. */
function isNewer(a: PartitionLeader, b: PartitionLeader): boolean {
  return a.leaderEpoch >= 0 && b.leaderEpoch >= 0 && a.leaderEpoch > b.leaderEpoch
}
