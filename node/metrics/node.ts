/** Node-level metrics: identity, runtime, and the node's role in the cluster. */

import { getHeapStatistics } from 'node:v8'
import { REVISION, VERSION } from '../version.ts'
import { type Family, labelled, ofController, secondsOf, single } from './source.ts'

/** No node is ever `recovering`. The series remains for the queries that name it. */
const STATES = ['starting', 'recovering', 'fenced', 'running', 'draining']

const IDENTITY: readonly Family[] = [
  {
    name: 'odradek_build_info',
    type: 'gauge',
    help: 'Odradek version, Git revision and Node.js version, as labels. The value is always 1.',
    collect(_source, emit) {
      emit({ version: VERSION, revision: REVISION, node_version: process.versions.node }, 1)
    },
  },
  {
    name: 'odradek_node_info',
    type: 'gauge',
    help: 'Node ID, cluster ID, rack and roles of this node, as labels. The value is always 1.',
    collect({ node: { settings, identity } }, emit) {
      const labels = {
        node_id: String(settings.nodeId),
        cluster_id: identity.clusterId,
        rack: settings.optionalText('broker.rack') ?? '',
        roles: settings.list('process.roles').join(','),
      }
      emit(labels, 1)
    },
  },
  {
    name: 'odradek_node_state',
    type: 'gauge',
    help: 'Lifecycle state of this node: 1 for the current state and 0 for the others.',
    collect({ node }, emit) {
      for (const state of STATES) emit({ state }, node.state === state ? 1 : 0)
    },
  },
]

const WORKERS: readonly Family[] = [
  single(
    'odradek_heap_limit_bytes',
    'gauge',
    'V8 heap size limit in bytes.',
    () => getHeapStatistics().heap_size_limit,
  ),
  {
    name: 'odradek_client_state_bytes',
    type: 'gauge',
    help:
      'Estimated memory for the state of clients, by kind. It includes the coordinators that ' +
      'this node would take over from a failed node.',
    collect({ node }, emit) {
      const { bytesByKind } = node.clientState.usage()
      for (const [kind, bytes] of Object.entries(bytesByKind)) emit({ kind }, bytes)
    },
  },
  single(
    'odradek_client_state_limit_bytes',
    'gauge',
    'The memory budget for the state of clients (client.state.max.bytes).',
    ({ node }) => node.clientState.usage().limitBytes,
  ),
  {
    name: 'odradek_worker_busy_ratio',
    type: 'gauge',
    help:
      'Utilization of the thread since the last scrape, from 0 to 1. The event loop is `main`, ' +
      'and the network threads are `network-0` and so on.',
    collect(source, emit) {
      for (const [at, ratio] of source.busyRatios().entries())
        emit({ worker: at === 0 ? 'main' : `network-${at - 1}` }, ratio)
    },
  },
]

const CLOCK: readonly Family[] = [
  single(
    'odradek_certificate_expiry_timestamp_seconds',
    'gauge',
    'Earliest expiry time of the TLS certificate of this node and of the CAs that it relies ' +
      'on, as a Unix timestamp. Absent if the node has no certificate.',
    (source) => secondsOf(source.certificateEndsMs()),
  ),
  single(
    'odradek_clock_ahead_seconds',
    'gauge',
    'Clock skew: how far the wall clock of this node is ahead of the time that the nodes ' +
      'agree on. Negative if it is behind, and 0 if unknown.',
    ({ node }) => node.member.mesh.time.aheadMs / 1000,
  ),
]

/** The state of the metadata log. Metrics of the Raft protocol itself are in raft.ts. */
const METADATA: readonly Family[] = [
  single(
    'odradek_raft_term',
    'gauge',
    'Current Raft term (leader epoch) of the metadata quorum.',
    ({ node }) => node.quorum.leaderEpoch,
  ),
  single(
    'odradek_raft_leader_id',
    'gauge',
    'Node ID of the leader of the metadata quorum, or -1 if unknown.',
    ({ node }) => node.quorum.leaderId,
  ),
  single(
    'odradek_raft_last_index',
    'gauge',
    'Last offset of the metadata log on this node.',
    ({ node }) => node.quorum.nextOffset - 1,
  ),
  single(
    'odradek_raft_commit_index',
    'gauge',
    'Last offset of the metadata log that this node knows to be committed.',
    ({ node }) => node.quorum.highWatermark - 1,
  ),
  single(
    'odradek_raft_applied_index',
    'gauge',
    'Last offset of the metadata log that this node has applied.',
    ({ node }) => node.partitions.image.offset,
  ),
  single(
    'odradek_metadata_lag_entries',
    'gauge',
    'Number of committed metadata log entries that this node has not applied yet.',
    ({ node }) => Math.max(0, node.quorum.highWatermark - 1 - node.partitions.image.offset),
  ),
]

/** Controller metrics. Only the active controller reports the cluster-wide values. */
const CONTROLLER: readonly Family[] = [
  single(
    'odradek_controller_active',
    'gauge',
    '1 if this node is the active controller, otherwise 0.',
    (source) => (source.isController ? 1 : 0),
  ),
  {
    name: 'odradek_controller_nodes',
    type: 'gauge',
    help: 'Number of nodes in the cluster, by state. Only the active controller reports this.',
    collect(source, emit) {
      if (!source.isController) return
      const counts = { active: 0, fenced: 0, draining: 0 }
      for (const broker of source.node.partitions.image.brokers.values()) {
        if (broker.isFenced) counts.fenced++
        else if (broker.isInControlledShutdown) counts.draining++
        else counts.active++
      }
      for (const [state, count] of Object.entries(counts)) emit({ state }, count)
    },
  },
  ofController(
    'odradek_controller_topics',
    'Number of topics in the cluster. Only the active controller reports this.',
    (source) => source.node.partitions.image.topics.size,
  ),
  ofController(
    'odradek_controller_partitions',
    'Number of partitions in the cluster. Only the active controller reports this.',
    (source) => source.node.partitions.image.partitionCount,
  ),
  ofController(
    'odradek_controller_offline_partitions',
    'Number of partitions without a leader. Only the active controller reports this.',
    ({ counts }) => counts.offline.length,
  ),
]

const DISKS: readonly Family[] = [
  ofDisk(
    'odradek_disk_size_bytes',
    'Size of the file system that holds a log directory.',
    'sizeBytes',
  ),
  ofDisk(
    'odradek_disk_free_bytes',
    'Free space on the file system that holds a log directory.',
    'freeBytes',
  ),
  {
    name: 'odradek_disk_readonly',
    type: 'gauge',
    help: '1 if a log in this directory is offline after a storage failure, otherwise 0.',
    collect(source, emit) {
      const failed = source.replicas.failedLogs
      for (const dir of source.node.settings.logDirectories) {
        emit({ dir }, Number(failed.some((path) => path.startsWith(`${dir}/`))))
      }
    },
  },
]

export const NODE_FAMILIES: readonly Family[] = [
  ...IDENTITY,
  ...WORKERS,
  ...CLOCK,
  ...METADATA,
  ...CONTROLLER,
  ...DISKS,
]

function ofDisk(name: string, help: string, field: 'sizeBytes' | 'freeBytes'): Family {
  return labelled(name, 'gauge', help, 'dir', ({ node }) =>
    node.settings.logDirectories.map((dir) => [dir, node.health.spaces.get(dir)?.[field]]),
  )
}
