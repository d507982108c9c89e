/**
 * Without `offsets.retention.minutes`, no group expires by age. A group that has been unused for
 * seven days is no longer monitored, and such groups may take a tenth of the node's memory budget.
 * Beyond that, those that have been unused longest are deleted (decision 58).
 */
import type { Clock, Timer } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import { backgroundSlices } from '../../../base/slices.ts'
import { NONE } from '../../../base/wire/errors.ts'
import type { Group } from './group.ts'
import type { Groups } from './groups.ts'

const BUDGET_SHARE = 0.1
const DELETIONS_IN_FLIGHT_MAX = 200

export interface UnusedGroupsDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly checkMs: number
  /** The value of `client.state.max.bytes` on this node. */
  budgetBytes(): number
  shards(): Iterable<{ readonly state: Groups | undefined }>
  /** Decides synchronously, and resolves with an error code. */
  deleteGroup(groupId: string): Promise<number>
}

interface UnusedGroup {
  readonly shard: { readonly state: Groups | undefined }
  readonly groupId: string
  readonly sinceMs: number
  readonly sizeBytes: number
}

/** Enforces the limit across all shards of a node. */
export class UnusedGroups {
  readonly #deps: UnusedGroupsDeps
  #timer: Timer | undefined
  #isClosed = false

  constructor(deps: UnusedGroupsDeps) {
    this.#deps = deps
  }

  /** Starts the periodic check, unless it is already running. */
  start(): void {
    if (this.#isClosed) return
    this.#timer ??= this.#deps.clock.after(this.#deps.checkMs, () => void this.#check())
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  async #check(): Promise<void> {
    const excess = await this.#findExcess()
    const slices = backgroundSlices(this.#deps.clock)
    for (let at = 0; at < excess.length && !this.#isClosed; at += DELETIONS_IN_FLIGHT_MAX) {
      const deletions: Promise<void>[] = []
      const some = excess.slice(at, at + DELETIONS_IN_FLIGHT_MAX)
      await slices.each(some, (one) => deletions.push(this.#delete(one)))
      await Promise.all(deletions)
    }
    this.#timer = undefined
    this.start()
  }

  /** Returns the groups that do not fit, oldest first. */
  async #findExcess(): Promise<UnusedGroup[]> {
    const { clock, shards, budgetBytes } = this.#deps
    const slices = backgroundSlices(clock)
    const found: UnusedGroup[] = []
    let totalBytes = 0
    for (const shard of [...shards()]) {
      const groups = shard.state
      if (groups === undefined) continue
      await slices.each(groups.all(), (group) => {
        const sinceMs = deletableSinceMs(groups, group)
        if (sinceMs === undefined) return
        const sizeBytes = groups.sizeOf(group)
        found.push({ shard, groupId: group.groupId, sinceMs, sizeBytes })
        totalBytes += sizeBytes
      })
    }
    const limitBytes = BUDGET_SHARE * budgetBytes()
    if (totalBytes <= limitBytes) return []
    found.sort((a, b) => a.sinceMs - b.sinceMs)
    let count = 0
    while (totalBytes > limitBytes) totalBytes -= found[count++]!.sizeBytes
    return found.slice(0, count)
  }

  async #delete({ shard, groupId, sinceMs }: UnusedGroup): Promise<void> {
    const group = shard.state?.get(groupId)
    // A client may have used the group since the scan.
    if (group === undefined || deletableSinceMs(shard.state!, group) !== sinceMs) return
    if ((await this.#deps.deleteGroup(groupId)) !== NONE) return
    this.#deps.logger.info('Deleted the oldest unused group to stay within the memory budget', {
      event: 'group.unused_deleted',
      group: groupId,
      unusedSinceMs: sinceMs,
    })
  }
}

/** A retention time that a client has sent with its commit takes precedence. */
function deletableSinceMs(groups: Groups, group: Group): number | undefined {
  const sinceMs = groups.unusedSinceMs(group)
  if (sinceMs === undefined) return undefined
  for (const offsets of groups.offsets.of(group.groupId).values()) {
    if (offsets.hasOwnRetention) return undefined
  }
  return sinceMs
}
