/**
 * The rebalance in progress, as the metadata stores it. The plan is written once, and the state of
 * each move is derived from its partition, so a new controller continues where the last one
 * stopped.
 */
import { stateRecords, storedState } from '../image/cluster-state.ts'
import {
  type ConfigOverrides,
  type MetadataImage,
  type PartitionImage,
  topicById,
} from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'
import { wantedReplicas } from '../partitions/partition-change.ts'

const PLAN = 'plan'
/** Lists the nodes that are being removed. It outlives the plan that empties them. */
const NODES = 'nodes'
/** A config value holds up to 32,767 bytes. */
const CHUNK_LENGTH_MAX = 16_000

export interface Move {
  readonly topicId: string
  readonly index: number
  /** The replicas for which the move was planned. */
  readonly from: readonly number[]
  /** The first replica becomes the leader. */
  readonly to: readonly number[]
}

export interface StoredPlan {
  /** The rate at which each node may send and receive backlog. */
  readonly throttleBytesPerSecond: number
  /** By `moveKey`, in the order in which they start. */
  readonly moves: ReadonlyMap<string, Move>
}

export const moveKey = (topicId: string, index: number): string => `${topicId}/${index}`

const parsed = new WeakMap<ConfigOverrides, StoredPlan>()

/** Returns undefined if no rebalance is in progress. */
export function storedPlan(image: MetadataImage): StoredPlan | undefined {
  const values = storedState(image, PLAN)
  if (!values.has('throttle')) return undefined
  let plan = parsed.get(values)
  if (plan === undefined) {
    const moves = new Map<string, Move>()
    for (let chunk = 0; values.has(`moves.${chunk}`); chunk++) {
      for (const line of values.get(`moves.${chunk}`)!.split('\n')) {
        const [topicId = '', index, from, to] = line.split(' ')
        const move = { topicId, index: Number(index), from: idsIn(from), to: idsIn(to) }
        moves.set(moveKey(topicId, move.index), move)
      }
    }
    plan = { throttleBytesPerSecond: Number(values.get('throttle')), moves }
    parsed.set(values, plan)
  }
  return plan
}

/** Returns the records that replace the stored plan. A plan without moves is deleted. */
export function planRecords(
  image: MetadataImage,
  moves: Iterable<Move>,
  throttleBytesPerSecond: number,
): MetadataRecord[] {
  const chunks: string[] = []
  for (const { topicId, index, from, to } of moves) {
    const line = `${topicId} ${index} ${from.join()} ${to.join()}`
    const last = chunks.at(-1)
    if (last === undefined || last.length > CHUNK_LENGTH_MAX) chunks.push(line)
    else chunks[chunks.length - 1] = `${last}\n${line}`
  }
  const values = new Map(chunks.map((text, chunk) => [`moves.${chunk}`, text]))
  if (chunks.length > 0) values.set('throttle', String(throttleBytesPerSecond))
  return stateRecords(image, PLAN, values)
}

export function leavingNodes(image: MetadataImage): number[] {
  return idsIn(storedState(image, NODES).get('leaving'))
}

export function leavingRecords(image: MetadataImage, ids: readonly number[]): MetadataRecord[] {
  return stateRecords(image, NODES, new Map(ids.length === 0 ? [] : [['leaving', ids.join()]]))
}

const idsIn = (text = ''): number[] => (text === '' ? [] : text.split(',').map(Number))

/**
 * - `queued`: the reassignment has not started.
 * - `copying`: the reassignment is in progress.
 * - `copied`: the partition has its planned replicas, though perhaps not yet its planned leader.
 * - `obsolete`: the topic was deleted, or the partition was reassigned by other means.
 */
export type MoveState = 'queued' | 'copying' | 'copied' | 'obsolete'

export const partitionOf = (image: MetadataImage, move: Move): PartitionImage | undefined =>
  topicById(image, move.topicId)?.partitions[move.index]

export function stateOf({ from, to }: Move, partition: PartitionImage | undefined): MoveState {
  if (partition === undefined) return 'obsolete'
  const wanted = wantedReplicas(partition)
  if (isSameList(wanted, to)) return isReassigning(partition) ? 'copying' : 'copied'
  return isSameList(wanted, from) ? 'queued' : 'obsolete'
}

export const isReassigning = ({ addingReplicas, removingReplicas }: PartitionImage): boolean =>
  addingReplicas.length + removingReplicas.length > 0

export const isSameList = (one: readonly number[], other: readonly number[]): boolean =>
  one.length === other.length && one.every((id, at) => id === other[at])
