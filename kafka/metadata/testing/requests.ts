/** Completes requests that tests pass to the controller without encoding them. */
import type {
  RebalanceChange,
  RebalancePlanRequest,
} from '../../../base/wire/messages/rebalance.ts'

const nodes = { leavingNodes: [], joiningNodes: [] }
const rebalance: RebalanceChange = { ...nodes, action: '', throttleBytesPerSecond: 0, moves: [] }
const plan: RebalancePlanRequest = {
  ...nodes,
  goal: '',
  replicationFactor: 0,
  sizes: [],
  disks: [],
}

/** The extensions of AlterPartitionReassignments, as a Kafka client leaves them. */
export const NO_REBALANCE = { rebalance }
/** The same for ListPartitionReassignments. */
export const NO_PLAN_REQUEST = { includeRebalance: false, plan }
