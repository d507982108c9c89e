/**
 * The nodes that the controller has demoted, because they are slow or outside the connected
 * majority. A demoted node leads a partition only if no other in-sync replica can, and is in an ISR
 * only if `min.insync.replicas` needs it.
 */
import type { LinkFailure } from '../fitness/connectivity.ts'
import { stateRecords, storedState } from './cluster-state.ts'
import type { MetadataImage } from './image.ts'
import type { MetadataRecord } from './records.ts'

/** These names are an interface: they appear in JSON and in metric labels. */
export type SlowCause = 'disk' | 'link' | 'cpu'

export interface SlowPart {
  readonly cause: SlowCause
  /** The directory of a slow disk, or the node at the other end of a slow link. */
  readonly where: string
  readonly delayMs: number
  /** The same delay on the other nodes. */
  readonly peerMs: number
  readonly failure?: undefined
}

export type Demotion = (SlowPart | { readonly cause: 'link'; readonly failure: LinkFailure }) & {
  /** A demotion ends with the registration that it names, so a restart ends it. */
  readonly brokerEpoch: number
  /** How long the node must be well before it returns. */
  readonly probationMs: number
}

export type Demotions = ReadonlyMap<number, Demotion>

const RESOURCE = 'demoted'
const NOBODY: Demotions = new Map()
const parsed = new WeakMap<MetadataImage, Demotions>()

/** Returns the demotions that are in effect, by node ID. */
export function demotedNodes(image: MetadataImage): Demotions {
  const stored = storedState(image, RESOURCE)
  if (stored.size === 0) return NOBODY
  let demotions = parsed.get(image)
  if (demotions === undefined) {
    const all = [...stored].map(([id, text]) => [Number(id), JSON.parse(text) as Demotion] as const)
    const current = all.filter(([id, one]) => image.brokers.get(id)?.epoch === one.brokerEpoch)
    demotions = new Map(current)
    parsed.set(image, demotions)
  }
  return demotions
}

/** Returns the records that replace all demotions. */
export function demotionRecords(image: MetadataImage, demotions: Demotions): MetadataRecord[] {
  const values = [...demotions].map(([id, one]) => [String(id), JSON.stringify(one)] as const)
  return stateRecords(image, RESOURCE, new Map(values))
}

export function otherEnd({ from, to }: LinkFailure, nodeId: number): number {
  return from === nodeId ? to : from
}
