/**
 * The lag of the share groups that this node coordinates. It comes from the share coordinator and
 * the partition leaders, so it is known even while a group has no members.
 */
import type { Clock } from '../../base/clock.ts'
import type { SharePosition } from '../../kafka/coordinator/group/share/share-offsets.ts'

export interface ShareLagsDeps {
  readonly clock: Clock
  groupIds(): readonly string[]
  positions(groupId: string): Promise<readonly SharePosition[]>
}

/** A scrape uses the previous measurement if the next one takes longer than this. */
const TIMEOUT_MS = 2000
const CONCURRENT_GROUPS = 32

export class ShareLags {
  readonly #deps: ShareLagsDeps
  readonly #measured = new Map<string, readonly SharePosition[]>()
  #measuring: Promise<void> | undefined

  constructor(deps: ShareLagsDeps) {
    this.#deps = deps
  }

  /** The partitions with a known lag, by group. */
  get measured(): ReadonlyMap<string, readonly SharePosition[]> {
    return this.#measured
  }

  async refresh(): Promise<void> {
    this.#measuring ??= this.#measure().finally(() => {
      this.#measuring = undefined
    })
    const measuring = this.#measuring
    await new Promise<void>((resolve, reject) => {
      const timer = this.#deps.clock.after(TIMEOUT_MS, resolve)
      void measuring.then(resolve, reject).finally(() => timer.cancel())
    })
  }

  async #measure(): Promise<void> {
    const groupIds = this.#deps.groupIds()
    const current = new Set(groupIds)
    for (const id of this.#measured.keys()) if (!current.has(id)) this.#measured.delete(id)
    for (let at = 0; at < groupIds.length; at += CONCURRENT_GROUPS) {
      await Promise.all(groupIds.slice(at, at + CONCURRENT_GROUPS).map((id) => this.#update(id)))
    }
  }

  async #update(groupId: string): Promise<void> {
    const positions = await this.#deps.positions(groupId)
    const keyOf = ({ topicId, partition }: SharePosition) => `${topicId}:${partition}`
    const before = new Map(this.#measured.get(groupId)?.map((one) => [keyOf(one), one]))
    // An offline partition keeps its last measurement, so that an outage does not lower the lag.
    const known = positions.flatMap((one) => (one.lag >= 0 ? one : (before.get(keyOf(one)) ?? [])))
    this.#measured.set(groupId, known)
  }
}
