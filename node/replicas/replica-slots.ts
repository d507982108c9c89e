/**
 * The life cycle of this node's replicas. Each partition has one slot. `transition` decides its
 * next state and the effects, which `Partitions` carries out. See docs/internals/architecture.md.
 */

import { assert } from '../../base/assert.ts'
import type { StorageError } from '../../base/errors.ts'
import type { PartitionImage } from '../../kafka/metadata/image/image.ts'
import type { Partition } from '../../replication/partition.ts'
import type { HostedTopic } from './hosted-topic.ts'
import type { KeptLog } from './kept-log.ts'

export interface DelayedCreation {
  readonly hosted: HostedTopic
  readonly index: number
  /** The leader epoch in which the shortage was reported to the controller. */
  readonly epoch: number
}

/** `name-taken`: the log on disk belongs to another topic with the same name. */
export type Obstacle = 'name-taken' | 'missing' | 'failed'

export type Slot =
  | { readonly state: 'unassigned' | 'opening' }
  /** The next change to the partition starts another attempt to open its log. */
  | { readonly state: 'offline'; readonly obstacle: Obstacle }
  /** The creation of the log is retried until there are disk space and file descriptors. */
  | { readonly state: 'delayed'; readonly creation: DelayedCreation }
  | { readonly state: 'hosted'; readonly partition: Partition }
  /** The replica is closed while its log is switched to another directory. */
  | { readonly state: 'restarting'; readonly previous: Partition }
  /** The replica is closed, and a queued operation will keep or remove its log. */
  | { readonly state: 'leaving' }
  /** The partition was reassigned, and its log stays until the new replicas have its records. */
  | { readonly state: 'kept'; readonly kept: KeptLog }
  /** A reassigned log did not open at startup. Assigning it back does not end this by itself. */
  | { readonly state: 'stranded' }

export type SlotEvent =
  | { type: 'assign' | 'unassign'; image: PartitionImage }
  /** Ends the attempt that `open` began. `retried` is the delayed creation that caused it. */
  | { type: 'settle'; obstacle: Obstacle | undefined; retried?: DelayedCreation | undefined }
  | { type: 'delay'; creation: DelayedCreation; error: StorageError }
  | { type: 'host'; partition: Partition }
  | { type: 'open' | 'restart' | 'remove-topic' }
  /** `DisownedLogs` sends these after its own decisions, so they must have no effects. */
  | { type: 'keep'; kept: KeptLog }
  | { type: 'strand' | 'vacate' }

export type Effect =
  | { type: 'queue-open' | 'reinstate-log' }
  | { type: 'update' | 'leave'; partition: Partition; image: PartitionImage }
  | { type: 'close'; partition: Partition }
  | { type: 'log-shortage'; error: StorageError }
  | { type: 'report-shortage'; leaderEpoch: number }

const UNASSIGNED: Slot = { state: 'unassigned' }
const OPENING: Slot = { state: 'opening' }
const isVacant = ({ state }: Slot) => ['unassigned', 'opening', 'offline'].includes(state)

/** Whether neither a replica nor a reassignment is responsible for the partition's log. */
export function isUnclaimed(slot: Slot): boolean {
  return isVacant(slot) || slot.state === 'delayed' || slot.state === 'stranded'
}

export function canOpen(slot: Slot): boolean {
  return isUnclaimed(slot) || slot.state === 'restarting'
}

/** Returns the next state and the effects, or undefined if the event must not happen now. */
export function transition(slot: Slot, event: SlotEvent): [Slot, ...Effect[]] | undefined {
  const partition = slot.state === 'hosted' ? slot.partition : undefined
  const delayed = slot.state === 'delayed' ? slot.creation : undefined
  switch (event.type) {
    case 'assign':
      if (partition) return [slot, { type: 'update', partition, image: event.image }]
      return [isVacant(slot) ? OPENING : slot, { type: 'queue-open' }]
    case 'open':
      if (slot.state === 'kept') return [OPENING, { type: 'reinstate-log' }]
      return [isVacant(slot) ? OPENING : slot]
    case 'host':
      return canOpen(slot) ? [{ state: 'hosted', partition: event.partition }] : undefined
    case 'delay': {
      const { creation, error } = event
      const effects: Effect[] = delayed ? [] : [{ type: 'log-shortage', error }]
      const leaderEpoch = creation.epoch
      if (delayed?.epoch !== leaderEpoch) effects.push({ type: 'report-shortage', leaderEpoch })
      return canOpen(slot) ? [{ state: 'delayed', creation }, ...effects] : undefined
    }
    case 'settle': {
      // A retry that has met another shortage has replaced the creation, which must then stay.
      const isLastRetry = delayed !== undefined && delayed === event.retried
      if (slot.state !== 'opening' && slot.state !== 'restarting' && !isLastRetry) return [slot]
      return [event.obstacle ? { state: 'offline', obstacle: event.obstacle } : UNASSIGNED]
    }
    case 'restart':
      if (!partition) return undefined
      return [
        { state: 'restarting', previous: partition },
        { type: 'close', partition },
      ]
    case 'unassign':
      if (!partition) return [isVacant(slot) ? UNASSIGNED : slot]
      return [{ state: 'leaving' }, { type: 'leave', partition, image: event.image }]
    case 'remove-topic':
      if (!partition) return [isVacant(slot) ? UNASSIGNED : slot]
      return [{ state: 'leaving' }, { type: 'close', partition }]
    case 'keep':
      return partition ? undefined : [{ state: 'kept', kept: event.kept }]
    case 'strand':
      return isUnclaimed(slot) ? [{ state: 'stranded' }] : undefined
    case 'vacate':
      return partition ? undefined : [UNASSIGNED]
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
    return this.#slots.get(`${topicId}/${index}`) ?? UNASSIGNED
  }

  apply(topicId: string, index: number, event: SlotEvent): Effect[] {
    const key = `${topicId}/${index}`
    const slot = this.#slots.get(key) ?? UNASSIGNED
    const [next, ...effects] = transition(slot, event) ?? []
    if (next === slot) return effects
    assert(next !== undefined, `a ${slot.state} replica cannot ${event.type}`)
    if (next === UNASSIGNED) this.#slots.delete(key)
    else this.#slots.set(key, next)
    if (next.state === 'delayed') this.#delayed.set(key, next.creation)
    else this.#delayed.delete(key)
    if (next.state === 'kept') this.#kept.set(key, next.kept)
    else this.#kept.delete(key)
    return effects
  }
}
