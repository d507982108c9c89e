/**
 * Remembers where OffsetFetch has moved a group past deleted records, until the health monitor has
 * seen it. The group's next commit leaves no other trace of the loss.
 */
import type { Logger } from '../../../base/logger.ts'
import type { GroupPositions } from './added-partitions.ts'

export interface Skip {
  readonly topic: string
  readonly partition: number
  /** The committed offset, and the log start offset that the consumer got instead. */
  readonly offset: number
  readonly startOffset: number
}

/** A node without a monitor never takes the skips. */
const GROUPS_MAX = 1000

export class SkippedRecords {
  readonly #logger: Logger
  readonly #groups = new Map<string, Map<string, Skip>>()
  readonly #offered = new Map<string, Map<string, Skip>>()

  constructor(logger: Logger) {
    this.#logger = logger
  }

  add(group: string, skips: readonly Skip[]): void {
    remember(this.#groups, group, skips)
    for (const skip of skips) {
      const message = 'A group continues after offsets that were deleted before it had read them'
      this.#logger.warn(message, { event: 'group.offsets_skipped', group, ...skip })
    }
  }

  /**
   * For a group without members, the request may be a lag exporter's, or that of a consumer that
   * assigns its partitions by hand. The skips count only once a commit follows.
   */
  offer(group: string, skips: readonly Skip[]): void {
    remember(this.#offered, group, skips)
  }

  /** `stored` returns the group's offsets before this commit. */
  onCommit(group: string, stored: () => GroupPositions): void {
    const offered = this.#offered.get(group)
    if (offered === undefined) return
    this.#offered.delete(group)
    const positions = stored()
    const isCurrent = ({ topic, partition, offset }: Skip) =>
      positions.get(topic)?.get(partition)?.offset === offset
    this.add(group, [...offered.values()].filter(isCurrent))
  }

  take(group: string): Skip[] {
    const skips = [...(this.#groups.get(group)?.values() ?? [])]
    this.#groups.delete(group)
    return skips
  }
}

function remember(groups: Map<string, Map<string, Skip>>, group: string, skips: readonly Skip[]) {
  for (const skip of skips)
    groups.getOrInsertComputed(group, () => new Map()).set(`${skip.topic}/${skip.partition}`, skip)
  if (groups.size > GROUPS_MAX) groups.delete(groups.keys().next().value!)
}
