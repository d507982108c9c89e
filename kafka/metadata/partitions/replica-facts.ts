/**
 * Derives the state of a node's replicas from its disks and the metadata. These pure functions are
 * shared by the node (node/replicas/replica-evidence.ts) and the controller's model test.
 */
import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { PartitionImage } from '../image/image.ts'
import { LOST_DIRECTORY } from './cluster-rules.ts'
import { isCounted, type PartitionRules, type PartitionTarget } from './partition-change.ts'
import type { ReplicaState } from './replica-apis.ts'

export interface NodeFacts {
  readonly nodeId: number
  /** IDs of the node's log directories. */
  readonly directoryIds: ReadonlySet<string>
  /** IDs of directories that are missing, or that are older than the node's last run. */
  readonly suspectIds: ReadonlySet<string>
}

export interface LogFacts {
  /** The directory that holds the log. */
  readonly directoryId: string
  /** The directory is older than the node's last run. */
  readonly isOld: boolean
  /** The node's last run did not have this directory. */
  readonly wasAbsent: boolean
  /** The log ends before an offset that was known to be committed. */
  readonly isShort: boolean
  /** The log was truncated at a torn write, or contains corrupt records. */
  readonly isCut: boolean
}

/** Returns the replica's directory according to the metadata, or undefined if unknown. */
export function knownDirectory(partition: PartitionImage, nodeId: number): string | undefined {
  const id = partition.directories[partition.replicas.indexOf(nodeId)]
  return id === undefined || id === ZERO_UUID || id === LOST_DIRECTORY ? undefined : id
}

/** Whether the metadata shows the replica as failed. */
export function isOffline(partition: PartitionImage, nodeId: number): boolean {
  return partition.directories[partition.replicas.indexOf(nodeId)] === LOST_DIRECTORY
}

/** The change that brings a replica online, so that an operator can force its election. */
export function revival(
  partition: PartitionImage,
  nodeId: number,
  rules: PartitionRules,
): PartitionTarget {
  if (!isOffline(partition, nodeId)) return {}
  return { directories: new Map([[nodeId, rules.directoryOf(nodeId)]]) }
}

/**
 * Returns true if a replica that has no log on disk has lost one that the metadata relies on.
 * `isRemembered` is true if the checkpoint files list the log.
 */
export function isLogGone(
  partition: PartitionImage,
  { nodeId, directoryIds, suspectIds }: NodeFacts,
  isRemembered: boolean,
): boolean {
  if (!isCounted(partition, nodeId)) return false
  const known = knownDirectory(partition, nodeId)
  // Mutation test: missing-log-leads
  if (isRemembered) return true
  // The log may have been in any suspect directory, even if the metadata names another one: a move
  // between directories is reported only after the replica has resumed.
  if (suspectIds.size > 0) return true
  return known !== undefined && !directoryIds.has(known)
}

export function stateOfLog(
  partition: PartitionImage,
  { nodeId, directoryIds }: NodeFacts,
  log: LogFacts,
): ReplicaState {
  if (!isCounted(partition, nodeId)) return 'whole'
  const known = knownDirectory(partition, nodeId)
  // The partition had no leader while the directory was absent, so this log is complete.
  const wasAwaited = log.wasAbsent && known === log.directoryId
  // Mutation test: stale-disk-leads
  if (log.isOld && !wasAwaited) return 'short'
  // The metadata expects the log in a missing directory, so this may be an outdated copy.
  const isOther = known !== undefined && !directoryIds.has(known)
  // Mutation test: short-log-leads
  if ((isOther && partition.replicas.length > 1) || log.isShort) return 'short'
  // Mutation test: hide-truncation
  return log.isCut ? 'cut' : 'whole'
}
