/**
 * Divides the process's limit on file descriptors, so that client connections cannot use up the
 * descriptors that the logs and the connections between nodes need.
 */
import { OPEN_FILES_MAX } from '../storage/log/files/shared-resources.ts'

/**
 * Descriptors reserved for indexes, checkpoints, unsynced segments, state stores, connections to
 * other nodes and HTTP.
 */
const OTHER_FILES_MAX = 4096

export interface DescriptorBudget {
  /** Number of segment files that are kept open. */
  readonly logFiles: number
  readonly clientConnections: number
}

/**
 * Clients get at least half of the limit. `limit` is undefined if the system does not report one.
 */
export function descriptorBudget(limit = Number.POSITIVE_INFINITY): DescriptorBudget {
  const quarter = Math.max(1, Math.floor(limit / 4))
  const logFiles = Math.min(OPEN_FILES_MAX, quarter)
  return { logFiles, clientConnections: limit - logFiles - Math.min(OTHER_FILES_MAX, quarter) }
}
