/** Measures what a rebalance still has to copy, and finds the nodes that it waits for. */
import { commandOf } from '../../../base/shell-command.ts'
import { bytesText, counted } from '../../../base/units.ts'
import type { RebalanceStatus } from '../../../base/wire/messages/rebalance.ts'
import { diskUsage } from './rebalance.ts'
import type { AdminRequests } from './requests.ts'
import { readMetadata } from './topics.ts'

export interface Copy {
  readonly from: number
  readonly to: number
  readonly bytes: number
}

export interface RemainingWork {
  readonly copies: readonly Copy[]
  /** Such as `3 of 5 moves done, 12 MB to copy`. */
  readonly progress: string
  /** Set if a move needs a node that is down. */
  readonly obstacle: string | undefined
  /** The nodes that are down, if every move has started but has no leader to copy from. */
  readonly strandedOn: readonly number[]
}

export const totalBytes = (copies: readonly Copy[]): number =>
  copies.reduce((sum, { bytes }) => sum + bytes, 0)

export async function remainingWork(
  requests: AdminRequests,
  { moves, moveCount }: RebalanceStatus,
): Promise<RemainingWork> {
  const { replicas } = await diskUsage(requests)
  const names = [...new Set(moves.map(({ topic }) => topic))]
  const { brokers, topics } = await requests.retried(() => readMetadata(requests, names))
  const leaders = new Map(
    topics.flatMap(({ name, partitions }) =>
      partitions.map((one) => [`${name}:${one.partitionIndex}`, one.leaderId] as const),
    ),
  )
  const leaderOf = ({ topic, partition }: (typeof moves)[number]) =>
    leaders.get(`${topic}:${partition}`)
  const live = new Set(brokers.map(({ nodeId }) => nodeId))
  const down = (ids: readonly number[]) =>
    [...new Set(ids)].filter((id) => !live.has(id)).sort((a, b) => a - b)
  const isStranded = moves.every((move) => move.hasStarted && (leaderOf(move) ?? 0) < 0)
  const strandedOn = isStranded ? down(moves.flatMap(({ from }) => from)) : []
  const copies = moves.flatMap((move): Copy[] => {
    const sizes = replicas.get(move.topic)?.[move.partition] ?? new Map<number, number>()
    const from = leaderOf(move) ?? move.from[0]!
    const missingOn = (id: number) => Math.max(0, (sizes.get(from) ?? 0) - (sizes.get(id) ?? 0))
    const added = move.to.filter((id) => !move.from.includes(id))
    return added.map((to) => ({ from, to, bytes: missingOn(to) }))
  })
  const done = `${moveCount - moves.length} of ${counted(moveCount, 'move')} done`
  const downIds = down(moves.flatMap(({ to }) => to))
  let obstacle: string | undefined
  if (strandedOn.length > 0) {
    obstacle =
      `${counted(moves.length, 'partition')} cannot be copied without a leader; start the nodes ` +
      `that are down (${strandedOn.join(', ')}). If their disks are permanently lost, ` +
      `\`${commandOf('odradek partition elect --unclean --lost', [strandedOn.join(',')])}\` ` +
      'brings the partitions back without their records'
  } else if (downIds.length > 0) obstacle = `waiting for nodes that are down: ${downIds.join(', ')}`
  const progress = `${done}, ${bytesText(totalBytes(copies))} to copy`
  return { copies, progress, obstacle, strandedOn }
}
