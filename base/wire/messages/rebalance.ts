/**
 * Odradek's extensions to ListPartitionReassignments and AlterPartitionReassignments, with which a
 * client plans, starts, follows and cancels a rebalance. They are tagged fields, which Kafka
 * ignores, so each response has a flag that shows that the request was understood.
 */
import { array, bool, type Infer, int16, int32, int64, string, struct } from '../schema.ts'

const REBALANCE_TAG = 10_000
const PLAN_TAG = 10_001

const move = {
  topic: string(),
  partition: int32(),
  from: array(int32()),
  /** The first replica becomes the leader. */
  to: array(int32()),
}

const plannedMove = {
  ...move,
  /** The target of the plan in progress, which keeps running while this one awaits confirmation. */
  earlierTo: array(int32(), { tag: 0 }),
}

export const includeRebalance = bool({ tag: REBALANCE_TAG })

/** The rebalance in progress. It has no moves if there is none. */
export const rebalanceStatus = struct(
  {
    isSupported: bool(),
    throttleBytesPerSecond: int64(),
    /** The number of moves in the plan, including finished ones. */
    moveCount: int32(),
    /** The unfinished moves. A move that has started is also listed as a reassignment. */
    moves: array({ ...move, hasStarted: bool() }),
    /** The nodes that are being removed, or have been. */
    leavingNodes: array(int32()),
  },
  { tag: REBALANCE_TAG },
)

/** Asks for a plan, and changes nothing. */
export const planRequest = struct(
  {
    /** `rebalance`, or `empty` to move only the replicas of `leavingNodes`. Empty for no plan. */
    goal: string(),
    leavingNodes: array(int32()),
    /** Nodes that are to receive replicas although they were being removed. */
    joiningNodes: array(int32()),
    /** Topics with fewer replicas are raised to this number. 0 raises only internal topics. */
    replicationFactor: int16(),
    /** The size of each partition, by index. */
    sizes: array({ topic: string(), sizesBytes: array(int64()) }),
    /** The free disk space of the nodes that have reported it. */
    disks: array({ nodeId: int32(), freeBytes: int64() }),
  },
  { tag: PLAN_TAG },
)

const load = struct({ replicas: int32(), leaders: int32(), sizeBytes: int64() })

export const planResponse = struct(
  {
    isSupported: bool(),
    /** The reason why there is no plan, or empty. */
    obstacle: string(),
    moves: array({ ...plannedMove, sizeBytes: int64() }),
    /** The number of moves that did not fit into one plan. */
    omittedCount: int32(),
    /** The partitions that stay on a leaving node because every other node has a replica. */
    stuck: array({ topic: string(), partitions: array(int32()) }),
    nodes: array({
      nodeId: int32(),
      rack: string(),
      state: string(),
      before: load,
      after: load,
      host: string({ tag: 0 }),
    }),
  },
  { tag: PLAN_TAG },
)

export const rebalanceChange = struct(
  {
    /** `start` replaces the plan in progress, and `cancel` ends it. Empty for neither. */
    action: string(),
    throttleBytesPerSecond: int64(),
    moves: array(plannedMove),
    /** Nodes that get no more replicas, and are unregistered once they are empty and stopped. */
    leavingNodes: array(int32()),
    joiningNodes: array(int32()),
  },
  { tag: REBALANCE_TAG },
)

export const rebalanceOutcome = struct(
  {
    isSupported: bool(),
    /** The number of moves that were queued or cancelled. */
    moveCount: int32(),
  },
  { tag: REBALANCE_TAG },
)

export type RebalanceStatus = Infer<typeof rebalanceStatus>
export type RebalancePlanRequest = Infer<typeof planRequest>
export type RebalancePlan = Infer<typeof planResponse>
export type RebalanceChange = Infer<typeof rebalanceChange>
