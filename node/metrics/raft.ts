/** Metrics for the metadata quorum's Raft group, elections, and RPCs between nodes. */

import type { Family, Source } from './source.ts'
import { labelled, single } from './source.ts'

const RPC: readonly Family[] = [
  {
    name: 'odradek_rpc_client_seconds',
    type: 'histogram',
    help: 'Latency of RPCs to other nodes, including failed ones, by method and peer.',
    collect({ node }, emit) {
      for (const { method, peer, seconds } of node.member.mesh.peers.probe.calls()) {
        emit({ method, peer: String(peer) }, seconds)
      }
    },
  },
  {
    name: 'odradek_rpc_errors_total',
    type: 'counter',
    help: 'RPCs and streams to other nodes that failed, by method, peer and error code.',
    collect({ node }, emit) {
      for (const { method, peer, code, count } of node.member.mesh.peers.probe.errors()) {
        emit({ method, peer: String(peer), code }, count)
      }
    },
  },
]

export const RAFT_FAMILIES: readonly Family[] = [
  ...RPC,
  labelled(
    'odradek_leader_elections_total',
    'counter',
    'Partition leader elections performed by this node as the controller, by type. ' +
      'Unclean elections can lose records.',
    'type',
    ({ node }) => Object.entries(node.elections),
  ),
  counted(
    'odradek_raft_leader_changes_total',
    'Leader changes of the metadata quorum observed by this node.',
    ({ node }) => node.raftProbe.leaderChanges,
  ),
  counted(
    'odradek_raft_campaigns_total',
    'Raft elections started by this node, not counting pre-votes.',
    ({ node }) => node.raftProbe.elections,
  ),
  {
    name: 'odradek_raft_elections_total',
    type: 'counter',
    help: 'Raft elections and failed pre-votes in which this node was the candidate, by result.',
    collect({ node: { raftProbe } }, emit) {
      const { lost, timeout, preVoteDenied } = raftProbe.endings
      emit({ result: 'won' }, raftProbe.electionsWon)
      emit({ result: 'lost' }, lost)
      emit({ result: 'timeout' }, timeout)
      emit({ result: 'prevote_denied' }, preVoteDenied)
    },
  },
  {
    name: 'odradek_raft_proposal_seconds',
    type: 'histogram',
    help:
      'Time from proposing a metadata change until it is applied, measured on the quorum ' +
      'leader.',
    collect: ({ node }, emit) => emit({ result: 'applied' }, node.raftProbe.commitSeconds),
  },
  counted(
    'odradek_raft_proposals_refused_total',
    'Metadata proposals rejected because this node was not the leader or had too many ' +
      'pending proposals.',
    ({ node }) => node.raftProbe.proposalsRefused,
  ),
  {
    name: 'odradek_raft_snapshots_total',
    type: 'counter',
    help: 'Metadata snapshots that this node has taken, sent or installed.',
    collect({ node: { raftProbe } }, emit) {
      emit({ direction: 'taken' }, raftProbe.snapshotsTaken)
      emit({ direction: 'sent' }, raftProbe.snapshotsSent)
      emit({ direction: 'installed' }, raftProbe.snapshotsInstalled)
    },
  },
  {
    name: 'odradek_raft_snapshot_size_bytes',
    type: 'gauge',
    help: 'Size of the latest metadata snapshot on this node, or 0 if there is none.',
    collect: ({ node }, emit) => emit({}, node.raftProbe.snapshotSizeBytes),
  },
  {
    name: 'odradek_raft_fsync_seconds',
    type: 'histogram',
    help: 'Duration of an fsync of the metadata log on this node.',
    collect: ({ node }, emit) => emit({}, node.raftProbe.syncSeconds),
  },
  labelled(
    'odradek_raft_peer_rtt_seconds',
    'histogram',
    'Round-trip time of Raft heartbeats from the quorum leader, by peer.',
    'peer',
    ({ node }) => node.raftProbe.roundTrips,
  ),
  {
    name: 'odradek_raft_messages_total',
    type: 'counter',
    help: 'Raft messages sent, received, or dropped because the message queue was full.',
    collect({ node: { raftProbe } }, emit) {
      emit({ direction: 'sent' }, raftProbe.messagesSent)
      emit({ direction: 'received' }, raftProbe.messagesReceived)
      emit({ direction: 'dropped' }, raftProbe.messagesDropped)
    },
  },
  counted(
    'odradek_raft_appended_bytes_total',
    'Bytes appended to the metadata log on this node.',
    ({ node }) => node.raftProbe.appendedBytes,
  ),
]

function counted(name: string, help: string, read: (source: Source) => number): Family {
  return single(name, 'counter', help, read)
}
