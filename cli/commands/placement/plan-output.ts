/** Prints a rebalance plan: its moves, its bytes and the resulting spread. */

import { bytesText, counted, durationText } from '../../../base/units.ts'
import type { RebalancePlan } from '../../../base/wire/messages/rebalance.ts'
import { type Copy, totalBytes } from '../../../libraries/client/admin/rebalance-progress.ts'
import { type Format, isText, print, printResult, printRows, printStatus } from '../../output.ts'

/** `-o wide` lists all moves. */
const LISTED_MOVES_MAX = 20

/** A backlog that one node sends to another. */
/** The busiest sender or receiver determines how long the copies take. */
export function copyTimeMs(copies: readonly Copy[], bytesPerSecond: number): number {
  const loads = new Map<string, number>()
  for (const { from, to, bytes } of copies) {
    for (const key of [`from ${from}`, `to ${to}`]) loads.set(key, (loads.get(key) ?? 0) + bytes)
  }
  return (Math.max(0, ...loads.values()) / bytesPerSecond) * 1000
}

export const throttleText = (bytesPerSecond: number): string =>
  bytesPerSecond === Number.MAX_SAFE_INTEGER
    ? 'without a throttle'
    : `with a throttle of ${bytesText(bytesPerSecond)}/s per node`

/** A move without a copy changes the leader, removes a replica or withdraws an earlier move. */
const isCopied = ({ from, to }: RebalancePlan['moves'][number]): boolean =>
  to.some((id) => !from.includes(id))

export function printPlan(plan: RebalancePlan, bytesPerSecond: number, format: Format): void {
  const { nodes, omittedCount } = plan
  const moves = plan.moves.map(({ earlierTo: _, ...move }) => move)
  if (isText(format)) printTables(plan, format)
  else printResult({ moves, nodes }, format, '')
  if (moves.length === 0) return
  const copies = moves.flatMap(({ from, to, sizeBytes: bytes }) =>
    to.filter((id) => !from.includes(id)).map((id) => ({ from: from[0]!, to: id, bytes })),
  )
  const timeMs = copyTimeMs(copies, bytesPerSecond)
  const time = timeMs < 1000 ? '' : `, about ${durationText(timeMs)}`
  const withoutCopy = plan.moves.filter((move) => !isCopied(move)).length
  printStatus(
    `${counted(moves.length, 'move')}: ${counted(copies.length, 'replica')} to copy ` +
      `(${bytesText(totalBytes(copies))} ${throttleText(bytesPerSecond)}${time}), ` +
      `and ${counted(withoutCopy, 'move')} without a copy`,
  )
  if (omittedCount > 0) {
    printStatus(`${omittedCount} more moves do not fit into one plan; run the command again later`)
  }
}

function printTables({ moves, nodes }: RebalancePlan, format: Format): void {
  const listed = format === 'wide' ? moves : moves.slice(0, LISTED_MOVES_MAX)
  if (listed.length > 0) {
    printRows(
      listed,
      [
        { title: 'PARTITION', value: (move) => `${move.topic}:${move.partition}` },
        { title: 'FROM', value: (move) => move.from.join(',') },
        { title: 'TO', value: (move) => move.to.join(',') },
        { title: 'COPY', value: (move) => (isCopied(move) ? bytesText(move.sizeBytes) : '-') },
      ],
      format,
    )
    const hidden = moves.length - listed.length
    print(hidden > 0 ? `... and ${hidden} more, which -o wide lists\n` : '')
  }
  const change = (before: string | number, after: string | number) =>
    before === after ? before : `${before} -> ${after}`
  printRows(
    nodes,
    [
      { title: 'NODE', value: (node) => node.nodeId },
      { title: 'RACK', value: (node) => node.rack || '-' },
      { title: 'STATE', value: (node) => node.state },
      { title: 'REPLICAS', value: ({ before, after }) => change(before.replicas, after.replicas) },
      { title: 'LEADERS', value: ({ before, after }) => change(before.leaders, after.leaders) },
      {
        title: 'DISK',
        value: ({ before, after }) =>
          change(bytesText(before.sizeBytes), bytesText(after.sizeBytes)),
      },
    ],
    format,
  )
}
