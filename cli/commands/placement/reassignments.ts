/** Lists partition reassignments in progress and the replicas that each is waiting for. */

import { reassignments } from '../../../libraries/client/admin/replicas.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'

export interface Move {
  readonly topic: string
  readonly partition: number
  readonly replicas: readonly number[]
  readonly adding: readonly number[]
  readonly removing: readonly number[]
  /** The replicas that are out of sync or offline. No replica is removed until they catch up. */
  readonly waitsFor: readonly number[]
  /** The replicas in `waitsFor` whose node is down or whose disk has failed. */
  readonly away: readonly number[]
}

/** Lists the reassignments of one topic, or of all topics. */
export async function movesOf(
  cluster: Cluster,
  topic?: string,
  timeoutMs = cluster.options.timeoutMs,
): Promise<Move[]> {
  const all = await reassignments(remoteRequests(cluster), timeoutMs)
  const moves = all.filter((move) => move.topic === (topic ?? move.topic))
  if (moves.length === 0) return []
  const { topics } = await cluster.metadata([...new Set(moves.map((move) => move.topic))])
  const states = new Map(topics.map(({ name, partitions }) => [name, partitions]))
  return moves.map((move) => {
    const state = states.get(move.topic)?.find((one) => one.partitionIndex === move.partition)
    const offline = new Set(state?.offlineReplicas)
    const inSync = new Set([...(state?.isrNodes ?? [])].filter((id) => !offline.has(id)))
    const staying = move.replicas.filter((id) => !move.removing.includes(id))
    const wanted = move.removing.length === 0 ? move.adding : staying
    const waitsFor = wanted.filter((id) => !inSync.has(id))
    return { ...move, waitsFor, away: waitsFor.filter((id) => offline.has(id)) }
  })
}

/** Formats the replicas that a reassignment is waiting for, such as '2, 4 (offline)'. */
export function awaited({ waitsFor, away }: Move): string {
  return waitsFor.map((id) => (away.includes(id) ? `${id} (offline)` : `${id}`)).join(', ')
}

/** Describes the remaining steps, as the end of a sentence whose subject is the partition. */
export function progressOf(move: Move): string {
  const { removing, waitsFor } = move
  const going = removing.length === 0 ? '' : `; ${removing.join(', ')} will then be removed`
  return waitsFor.length === 0
    ? `is about to complete its reassignment${going}`
    : `is waiting for ${awaited(move)} to catch up${going}`
}
