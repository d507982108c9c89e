/**
 * The life cycle of this node's replicas. Each partition has one slot, whose state changes only
 * through `transition`. docs/internals/architecture.md has the diagram.
 */
import { assert } from '../../base/assert.ts'
import type { Partition } from '../../replication/partition.ts'
import type { HostedTopic } from './hosted-topic.ts'
import type { KeptLog } from './kept-log.ts'

export interface DelayedCreation {
  readonly hosted: HostedTopic
  readonly index: number
  /** The leader epoch in which the shortage was reported to the controller. */
  readonly epoch: number
}

export type Slot =
  /** No replica runs. If one is assigned, its log is being opened, is missing or has failed. */
  | { readonly state: 'vacant' }
  /** The creation of the log is retried until there are disk space and file descriptors. */
  | { readonly state: 'delayed'; readonly creation: DelayedCreation }
  | { readonly state: 'hosted'; readonly partition: Partition }
  /** The replica is closed while its log is switched to another directory. */
  | { readonly state: 'restarting'; readonly previous: Partition }
  /** The replica is closed, and a queued operation will keep or remove its log. */
  | { readonly state: 'leaving' }
  /** The partition was reassigned, and its log stays until the new replicas have its records. */
  | { readonly state: 'kept'; readonly kept: KeptLog }
  /** The partition was reassigned, and its log did not open. The next start tries again. */
  | { readonly state: 'stranded' }

export type SlotEvent =
  | { readonly type: 'delay'; readonly creation: DelayedCreation }
  | { readonly type: 'host'; readonly partition: Partition }
  | { readonly type: 'keep'; readonly kept: KeptLog }
  | { readonly type: 'restart' | 'unassign' | 'strand' | 'vacate' }

const VACANT: Slot = { state: 'vacant' }

/** Whether neither a replica nor a reassignment is responsible for the partition's log. */
export function isUnclaimed({ state }: Slot): boolean {
  return state === 'vacant' || state === 'delayed' || state === 'stranded'
}

export function canOpen(slot: Slot): boolean {
  return isUnclaimed(slot) || slot.state === 'restarting'
}

/** Returns the next state, or undefined if the event must not happen in this state. */
export function transition(slot: Slot, event: SlotEvent): Slot | undefined {
  const isHosted = slot.state === 'hosted'
  switch (event.type) {
    case 'delay':
      return canOpen(slot) ? { state: 'delayed', creation: event.creation } : undefined
    case 'host':
      return canOpen(slot) ? { state: 'hosted', partition: event.partition } : undefined
    case 'restart':
      return isHosted ? { state: 'restarting', previous: slot.partition } : undefined
    case 'unassign':
      return isHosted ? { state: 'leaving' } : undefined
    case 'keep':
      return isHosted ? undefined : { state: 'kept', kept: event.kept }
    case 'strand':
      return isUnclaimed(slot) ? { state: 'stranded' } : undefined
    case 'vacate':
      return isHosted ? undefined : VACANT
  }
}

export class ReplicaSlots {
  readonly #slots = new Map<string, Slot>()
  /** Indexes of the two states that are polled, so that a poll skips the running replicas. */
  readonly #delayed = new Map<string, DelayedCreation>()
  readonly #kept = new Map<string, KeptLog>()
  readonly delayed: ReadonlyMap<string, DelayedCreation> = this.#delayed
  readonly kept: ReadonlyMap<string, KeptLog> = this.#kept

  get(topicId: string, index: number): Slot {
    return this.#slots.get(`${topicId}/${index}`) ?? VACANT
  }

  apply(topicId: string, index: number, event: SlotEvent): Slot {
    const key = `${topicId}/${index}`
    const slot = this.#slots.get(key) ?? VACANT
    const next = transition(slot, event)
    assert(next !== undefined, `a ${slot.state} replica cannot ${event.type}`)
    if (next === VACANT) this.#slots.delete(key)
    else this.#slots.set(key, next)
    if (next.state === 'delayed') this.#delayed.set(key, next.creation)
    else this.#delayed.delete(key)
    if (next.state === 'kept') this.#kept.set(key, next.kept)
    else this.#kept.delete(key)
    return next
  }
}
