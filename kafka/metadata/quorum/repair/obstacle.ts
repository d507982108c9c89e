/** Explains why a metadata log cannot be repaired, and what the operator can do about it. */
import { QUORUM_STATE } from '../quorum-state.ts'
import { METADATA_LOG } from '../raft-log.ts'
import type { LogCopy } from './log-copy.ts'
import { QUARANTINED_LOG } from './log-files.ts'
import { compare, formatRanges, hasKnownMajority, type MergedCopies } from './merge.ts'

const RECOVER = '"odradek cluster recover"'

export interface Obstacle {
  readonly cause: 'entries_lost' | 'end_unknown' | 'vote_lost' | 'quorum_lost'
  /** The offsets that none of the available copies has intact. */
  readonly offsets: string
  /** The node from which the operator should recover the quorum. */
  readonly recoverOn?: number
  readonly problem: string
  readonly remedy: string
}

export interface RepairView {
  readonly own: LogCopy
  readonly merged: MergedCopies
  /** The current logs of this node and of those that have responded, by node ID. */
  readonly logs: ReadonlyMap<number, LogCopy>
  /** The nodes that have not responded. */
  readonly silentIds: readonly number[]
}

export function findObstacle(view: RepairView): Obstacle {
  const { own, merged, logs, silentIds } = view
  const best = merged.best()
  // The node's own log may end in entries that another copy has, but that it cannot accept yet.
  const missing = merged
    .salvage(own)
    .lost.filter(({ toOffset }) => toOffset > best.endOffset)
    .map((range) => ({ ...range, fromOffset: Math.max(range.fromOffset, best.endOffset) }))
  const offsets = formatRanges(missing)
  const start = `start the nodes that have not responded (${silentIds.join(', ')})`
  const remedy =
    silentIds.length > 0
      ? `${start}; only if their disks are lost, use ${RECOVER}`
      : `restore a backup, or use ${RECOVER} to accept the loss`
  if (missing.length > 0) {
    const problem = `no intact copy of metadata offsets ${offsets} was found`
    return { cause: 'entries_lost', offsets, problem, remedy }
  }
  const hasLostVote = (id: number) => logs.has(id) && logs.get(id)!.voteTerm === undefined
  if (best.membership !== undefined && !hasKnownMajority(best.membership, hasLostVote)) {
    const obstacle = lostQuorum(view, [...logs.keys()].filter(hasLostVote))
    return silentIds.length > 0 ? { ...obstacle, remedy } : obstacle
  }
  if (own.voteTerm === undefined) {
    const problem = `${QUORUM_STATE} is corrupt or missing, so the other voters must elect a leader`
    const check = 'check the logs of the other voters for what keeps them from doing so'
    return { cause: 'vote_lost', offsets, problem, remedy: silentIds.length > 0 ? remedy : check }
  }
  const problem =
    'the end of the metadata log is unknown, and the logs of all other voters are needed to ' +
    'prove that no committed change is missing'
  return { cause: 'end_unknown', offsets, problem, remedy }
}

/**
 * Recovery on a node with an intact log would assume that the other voters have lost their disks,
 * so the node to recover from is one of those that lost their vote.
 */
function lostQuorum({ merged, logs }: RepairView, lostIds: readonly number[]): Obstacle {
  const last = (id: number) => merged.last(logs.get(id)!)
  const newestOf = (ids: readonly number[]) =>
    ids.toSorted((one, other) => compare(last(other), last(one)) || one - other)[0]!
  const recoverOn = newestOf(lostIds)
  const newest = newestOf([...logs.keys()])
  const copy =
    compare(last(newest), last(recoverOn)) > 0
      ? `copy ${METADATA_LOG} of node ${newest} to ${QUARANTINED_LOG}.node${newest} on node ` +
        `${recoverOn}, `
      : ''
  const nodes = lostIds.toSorted((one, other) => one - other).join(', ')
  return {
    cause: 'quorum_lost',
    offsets: '',
    recoverOn,
    problem:
      `${QUORUM_STATE} is corrupt or missing on too many voters (nodes ${nodes}); no entry is ` +
      'known to be lost, but only that file can prove that a log is complete',
    remedy: `stop all nodes, ${copy}then run ${RECOVER} on node ${recoverOn}`,
  }
}
