/**
 * Remembers where OffsetFetch has moved a group past deleted records, until the health monitor has
 * seen it. The group's next commit leaves no other trace of the loss.
 */
import type { Logger } from '../../../base/logger.ts'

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

  constructor(logger: Logger) {
    this.#logger = logger
  }

  add(group: string, skips: readonly Skip[]): void {
    for (const skip of skips) {
      const own = this.#groups.getOrInsertComputed(group, () => new Map())
      own.set(`${skip.topic}/${skip.partition}`, skip)
      const message = 'A group continues after offsets that were deleted before it had read them'
      this.#logger.warn(message, { event: 'group.offsets_skipped', group, ...skip })
    }
    if (this.#groups.size > GROUPS_MAX) this.#groups.delete(this.#groups.keys().next().value!)
  }

  take(group: string): Skip[] {
    const skips = [...(this.#groups.get(group)?.values() ?? [])]
    this.#groups.delete(group)
    return skips
  }
}
