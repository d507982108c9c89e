/** Metrics for partition replication and for the metadata quorum. */

import { walk } from '../../base/slices.ts'
import { type Family, labelled, type Source, single } from './source.ts'

const REPLICAS: readonly Family[] = [
  {
    name: 'odradek_replica_lag_records',
    type: 'gauge',
    help: 'Number of records by which the follower lags behind the leader.',
    collect(source, emit) {
      if (source.level !== 'partition') return
      return walk(source.replicas.led, ({ topic, index, leader, logEndOffset }) => {
        for (const { nodeId, position } of leader?.remotes ?? []) {
          // The lag is unknown until the follower has reported its position.
          if (position < 0) continue
          const labels = { topic, partition: String(index), follower: String(nodeId) }
          emit(labels, Math.max(0, logEndOffset - position))
        }
      })
    },
  },
  {
    name: 'odradek_replica_lag_seconds',
    type: 'gauge',
    help:
      'Time since the follower was last caught up; the maximum over the partitions led by ' +
      'this node.',
    *collect(source, emit) {
      const nowMs = source.clock.monotonicMs()
      const longest = new Map<number, number>()
      yield* walk(source.replicas.led, ({ leader }) => {
        for (const { nodeId, isAtEnd, caughtUpMs } of leader?.remotes ?? []) {
          const lagMs = isAtEnd ? 0 : Math.max(0, nowMs - caughtUpMs)
          longest.set(nodeId, Math.max(longest.get(nodeId) ?? 0, lagMs))
        }
      })
      for (const [nodeId, lagMs] of longest) emit({ follower: String(nodeId) }, lagMs / 1000)
    },
  },
  {
    name: 'odradek_replication_bytes_total',
    type: 'counter',
    help: 'Replication bytes sent to followers or received from leaders, by peer.',
    collect({ node: { replicationProbe: probe } }, emit) {
      for (const [peer, bytes] of probe.sentBytes) {
        emit({ peer: String(peer), direction: 'sent' }, bytes)
      }
      for (const [peer, bytes] of probe.receivedBytes) {
        emit({ peer: String(peer), direction: 'received' }, bytes)
      }
    },
  },
  {
    name: 'odradek_isr_changes_total',
    type: 'counter',
    help: 'ISR shrinks and expansions proposed by partition leaders on this node.',
    collect({ node: { replicationProbe: probe } }, emit) {
      emit({ change: 'shrink' }, probe.isrShrinks)
      emit({ change: 'expand' }, probe.isrExpansions)
    },
  },
  single(
    'odradek_replica_truncations_total',
    'counter',
    'Log truncations by followers on this node to match their leader.',
    ({ node }) => node.replicationProbe.truncations,
  ),
  single(
    'odradek_leader_objections_total',
    'counter',
    'Reports from followers on this node to the controller that their leader is missing ' +
      'committed records.',
    ({ node }) => node.replicationProbe.objections,
  ),
  single(
    'odradek_replica_copies_aside_total',
    'counter',
    'Truncations on this node that removed committed records missing from the leader. A ' +
      'copy of the records is quarantined first.',
    ({ node }) => node.replicationProbe.quarantineCopies,
  ),
  single(
    'odradek_replicas_without_room',
    'gauge',
    'Number of replicas that cannot follow their leader until there is disk space to ' +
      'quarantine committed records before truncation.',
    ({ replicas }) => replicas.doubts.get('quarantine-blocked')!,
  ),
  labelled(
    'odradek_replicas_in_doubt',
    'gauge',
    'Number of replicas on this node whose integrity is in doubt, by kind of doubt. Each kind ' +
      'has an automatic remedy, except for storage-failed and missing-log.',
    'kind',
    ({ replicas }) => replicas.doubts,
  ),
  single(
    'odradek_replica_fetch_errors_total',
    'counter',
    'Replication errors encountered by followers on this node.',
    ({ node }) => node.replicationProbe.fetchErrors,
  ),
]

const RAFT_STATES = ['follower', 'candidate', 'precandidate', 'leader', 'observer'] as const

const QUORUM: readonly Family[] = [
  {
    name: 'odradek_raft_state',
    type: 'gauge',
    help: 'Role of this node in the metadata quorum: 1 for the current role and 0 for the others.',
    collect(source, emit) {
      const state = raftState(source)
      for (const one of RAFT_STATES) {
        emit({ state: one }, one === state ? 1 : 0)
      }
    },
  },
  single(
    'odradek_raft_voters',
    'gauge',
    'Number of voters in the metadata quorum, as known to this node.',
    ({ node }) => node.quorum.voters.length,
  ),
  {
    name: 'odradek_raft_peer_lag_entries',
    type: 'gauge',
    help:
      'Number of metadata log entries by which the voter lags behind the leader. Only the ' +
      'quorum leader reports this.',
    collect(source, emit) {
      if (!source.isController) return
      const { quorum, settings } = source.node
      for (const { nodeId, logEndOffset } of quorum.voters) {
        if (nodeId === settings.nodeId || logEndOffset < 0) continue
        emit({ peer: String(nodeId) }, Math.max(0, quorum.nextOffset - logEndOffset))
      }
    },
  },
]

export const REPLICATION_FAMILIES: readonly Family[] = [...REPLICAS, ...QUORUM]

function raftState({ node: { quorum, settings } }: Source): (typeof RAFT_STATES)[number] {
  const isVoter = quorum.voters.some(({ nodeId }) => nodeId === settings.nodeId)
  return isVoter || quorum.role !== 'follower' ? quorum.role : 'observer'
}
