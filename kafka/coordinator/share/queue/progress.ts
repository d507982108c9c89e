/** How far the share groups of a queue have got in one partition, by their stored state. */

import { GROUP_ID_NOT_FOUND, NONE } from '../../../../base/wire/errors.ts'
import { NO_POSITION } from '../key-positions.ts'
import {
  NO_START_OFFSET,
  operation,
  type ShareStateClient,
  type StateResult,
  SUMMARIZE,
} from '../operations.ts'
import type { ShareKey } from '../records.ts'
import { AVAILABLE, indexOfOffset, isFinished, type StateBatch, sizeOf } from '../state-batches.ts'
import type { JobFilter } from './held-bytes.ts'

interface GroupState extends Pick<StateResult, 'startOffset' | 'batches' | 'keyStates'> {
  readonly groupId?: string
  /** True if the group is known to be paused or without workers. */
  readonly isStopped?: boolean
  /** The positions of `keyStates` by key ID, once they have been needed. */
  positions?: Map<number, number>
}

export class Progress {
  readonly #groups: readonly GroupState[]

  constructor(groups: readonly GroupState[]) {
    this.#groups = groups
  }

  /**
   * Leaves out a group that has been deleted or has never fetched from the topic, so that only a
   * reader of a topic can hold its retention. Returns undefined if a coordinator is unavailable.
   */
  static async read(
    states: ShareStateClient,
    keys: readonly ShareKey[],
    wantsBatches: boolean,
  ): Promise<Progress | undefined> {
    let isKnown = true
    const started = async (key: ShareKey) => {
      const state = await states.perform(operation(SUMMARIZE, key, { wantsBatches }))
      isKnown &&= state.errorCode === NONE || state.errorCode === GROUP_ID_NOT_FOUND
      return state.startOffset === NO_START_OFFSET ? undefined : state
    }
    const groups = await Promise.all(
      keys.map(async (key): Promise<GroupState[]> => {
        const own = await started(key)
        const { groupId } = key
        if (own !== undefined) return [{ ...own, groupId }]
        const first = key.partition > 0 && (await started({ ...key, partition: 0 }))
        return first ? [{ startOffset: 0, batches: [], keyStates: [], groupId }] : []
      }),
    )
    return isKnown ? new Progress(groups.flat()) : undefined
  }

  get groupIds(): string[] {
    return this.#groups.flatMap(({ groupId }) => groupId ?? [])
  }

  get hasGroups(): boolean {
    return this.#groups.length > 0
  }

  /** All groups have finished the records below this offset. */
  get startOffset(): number {
    return this.hasGroups ? Math.min(...this.#groups.map((one) => one.startOffset)) : 0
  }

  /** The group with the lowest start offset. */
  get slowestGroup(): string | undefined {
    const { startOffset } = this
    return this.#groups.find((one) => one.startOffset === startOffset)?.groupId
  }

  /** Whether there are groups, and all of them have finished the record, which has this key. */
  isFinished(offset: number, keyId: number): boolean {
    for (const group of this.#groups) if (!hasFinished(group, offset, keyId)) return false
    return this.hasGroups
  }

  /**
   * Whether there are groups, and all of them have finished the records of a key below an offset.
   * Stored batches have no keys, so `isClear` must confirm that a group has no such record open.
   */
  hasPassed(keyId: number, offset: number, isClear: (groupId: string) => boolean): boolean {
    const hasPassed = (group: GroupState) => {
      if (offset <= group.startOffset) return true
      const position = positionOf(group, keyId)
      const isPast = position === NO_POSITION || position >= offset
      return offset <= (group.keyStates[0]?.frontier ?? 0) && isPast && isClear(group.groupId!)
    }
    return this.hasGroups && this.#groups.every(hasPassed)
  }

  /** Returns the progress of each group alone. */
  get ofEach(): Progress[] {
    return this.#groups.map((group) => new Progress([group]))
  }

  get filter(): JobFilter {
    return {
      stateOf: (fromOffset, toOffset) => {
        const groups = this.#groups
        if (!this.hasGroups || groups.some((one) => fromOffset >= finishedEndOf(one))) {
          return 'unfinished'
        }
        const isOver = groups.every((one) => hasFinishedAll(one, fromOffset, toOffset))
        return isOver ? 'finished' : undefined
      },
      unfinishedIn: (batch) => {
        const { offsets, ids } = batch.keys()
        return Array.from(offsets).filter((offset, at) => !this.isFinished(offset, ids[at]!))
      },
    }
  }

  /** A job holds its ID until one group, and every group that is running, has finished it. */
  isIdFree(offset: number, keyId: number): boolean {
    let isFinished = false
    for (const group of this.#groups) {
      if (hasFinished(group, offset, keyId)) isFinished = true
      else if (!group.isStopped) return false
    }
    return isFinished
  }

  /** Adds which groups are stopped, if there are several. Returns undefined if that is unknown. */
  async withStopped(
    isRunning: (groupId: string) => Promise<boolean | undefined>,
  ): Promise<Progress | undefined> {
    if (this.#groups.length < 2) return this
    const running = await Promise.all(this.#groups.map(({ groupId }) => isRunning(groupId!)))
    if (running.includes(undefined)) return undefined
    return new Progress(this.#groups.map((one, at) => ({ ...one, isStopped: !running[at] })))
  }

  /** Returns what the first group is doing with an unfinished record. */
  stateOf(offset: number, nowMs: number): 'waiting' | 'running' | 'retrying' {
    const batch = batchAt(this.#groups[0]?.batches ?? [], offset)
    if (batch?.deliveryState !== AVAILABLE) return 'waiting'
    return batch.holder !== '' ? 'running' : batch.dueMs > nowMs ? 'retrying' : 'waiting'
  }

  /** The unfinished records of the first group that `countUnfinished` leaves out. */
  get waitingCount(): number {
    return this.#groups[0]?.keyStates[0]?.waitingCount ?? 0
  }

  /** Counts the offsets in [fromOffset, toOffset) that the first group has not finished. */
  countUnfinished(fromOffset: number, toOffset: number): number {
    const { startOffset = 0, batches = [], keyStates: [keys] = [] } = this.#groups[0] ?? {}
    const from = Math.max(fromOffset, startOffset)
    // With key positions, the batches are the unfinished offsets below `countedTo`.
    let count = Math.max(0, toOffset - Math.max(from, keys?.countedTo ?? 0))
    for (let i = indexOfOffset(batches, from); from < toOffset && i < batches.length; i++) {
      const { firstOffset, lastOffset, deliveryState } = batches[i]!
      if (firstOffset >= toOffset) break
      const overlap = Math.min(lastOffset + 1, toOffset) - Math.max(firstOffset, from)
      if (keys !== undefined) count += overlap
      else if (isFinished(deliveryState)) count -= overlap
    }
    return count
  }

  /** Counts the records of the first group that are locked, and that wait for another attempt. */
  countInFlight(nowMs: number): { running: number; retrying: number } {
    const counts = { running: 0, retrying: 0 }
    for (const batch of this.#groups[0]?.batches ?? []) {
      if (batch.deliveryState !== AVAILABLE) continue
      if (batch.holder !== '') counts.running += sizeOf(batch)
      else if (batch.dueMs > nowMs) counts.retrying += sizeOf(batch)
    }
    return counts
  }
}

function batchAt(batches: readonly StateBatch[], offset: number): StateBatch | undefined {
  const batch = batches[indexOfOffset(batches, offset)]
  return batch !== undefined && batch.firstOffset <= offset ? batch : undefined
}

/** The group has finished no record from this offset on. */
function finishedEndOf({ startOffset, batches, keyStates: [keys] }: GroupState): number {
  return Math.max(startOffset, keys?.frontier ?? (batches.at(-1)?.lastOffset ?? -1) + 1)
}

/** May be false although the group has finished all of [fromOffset, toOffset). */
function hasFinishedAll(group: GroupState, fromOffset: number, toOffset: number): boolean {
  const { startOffset, batches, keyStates } = group
  if (toOffset <= startOffset) return true
  if (keyStates[0] === undefined || toOffset > keyStates[0].frontier) return false
  const next = batches[indexOfOffset(batches, fromOffset)]
  const isPast = (offset = NO_POSITION) => offset === NO_POSITION || offset >= toOffset
  return isPast(next?.firstOffset) && keyStates[0].keys.every(({ position }) => isPast(position))
}

function hasFinished(group: GroupState, offset: number, keyId: number): boolean {
  if (offset < group.startOffset) return true
  const batch = batchAt(group.batches, offset)
  if (batch !== undefined) return isFinished(batch.deliveryState)
  const [state] = group.keyStates
  if (state === undefined || offset >= state.frontier) return false
  const position = positionOf(group, keyId)
  return position === NO_POSITION || offset < position
}

function positionOf(group: GroupState, keyId: number): number {
  group.positions ??= new Map(group.keyStates[0]?.keys.map((key) => [key.keyId, key.position]))
  return group.positions.get(keyId) ?? NO_POSITION
}
