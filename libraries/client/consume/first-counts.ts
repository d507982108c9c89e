/**
 * The partition count that each topic had when a group started at 'latest'. Partitions beyond it
 * were added later, and are read from their beginning. The count is stored in the metadata of every
 * commit, because the member that gets such a partition may have started after it was added.
 */
import type { Assigned } from '../assignor.ts'
import type { CommittedPosition } from '../group/offsets.ts'

const PREFIX = 'odradek.first.partitions='

export class FirstCounts {
  readonly #counts = new Map<string, number>()

  /** Records a count that the topic has had since the group started. */
  note(topic: string, count: number): void {
    this.#counts.set(topic, Math.min(count, this.#counts.get(topic) ?? count))
  }

  learn(committed: readonly CommittedPosition[]): void {
    for (const { topic, metadata } of committed) {
      const count = metadata?.startsWith(PREFIX)
        ? Number.parseInt(metadata.slice(PREFIX.length), 10)
        : 0
      if (Number.isInteger(count) && count > 0) this.note(topic, count)
    }
  }

  wasAdded({ topic, partition }: Assigned): boolean {
    return partition >= (this.#counts.get(topic) ?? Infinity)
  }

  /** Returns the first partitions of the topics that these partitions belong to. */
  placesOf(places: readonly Assigned[]): Assigned[] {
    return [...new Set(places.map(({ topic }) => topic))].flatMap((topic) => {
      const length = this.#counts.get(topic) ?? 0
      return Array.from({ length }, (_, partition) => ({ topic, partition }))
    })
  }

  metadataOf(topic: string): string {
    const count = this.#counts.get(topic)
    return count === undefined ? '' : `${PREFIX}${count}`
  }
}
