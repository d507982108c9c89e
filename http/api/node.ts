/** The state of the serving node, and its drain. Offsets are numbers in these routes. */
import {
  anything,
  bool,
  type Infer,
  int,
  list,
  named,
  nullable,
  object,
  real,
  text,
} from './schema.ts'

export const DRAIN_HEADER = 'x-odradek-drain'
export const DRAIN_TOKEN_HEADER = 'x-odradek-drain-token'
export const DRAIN_MAX_MS = 600_000

export const Readiness = named('Readiness', {
  isReady: bool(),
  state: text('The phase of the process.'),
  status: text('Like `state`, but `fenced` for a running node that leads nothing.'),
  reasons: list(text(), 'Why the node is not ready.'),
})
export type Readiness = Infer<typeof Readiness>

export const DrainResult = named('DrainResult', {
  isDrained: bool(),
  hasSuccessor: bool('Whether another live node could take over.'),
  strandedPartitions: int('The number of partitions that have no other in-sync replica.'),
})
export type DrainResult = Infer<typeof DrainResult>

const PROBLEM = { kind: text(), resource: text(), evidence: text(), action: text() }

export const LocalHealth = named('LocalHealth', {
  isHealthy: bool(),
  nodeId: int(),
  findings: list(object({ ...PROBLEM, durationMs: int(), offsets: text() })),
  counts: anything('The number of findings by kind, including those that are not listed.'),
  warnings: list(object(PROBLEM)),
})

export const LocalCluster = named('LocalCluster', {
  clusterId: text(),
  version: text(),
  controller: int('-1 if there is none.'),
  metadataOffset: int(),
  nodes: list(
    object({
      id: int(),
      epoch: int(),
      isFenced: bool(),
      rack: nullable(text()),
      endpoints: list(object({ name: text(), host: text(), port: int() })),
    }),
  ),
})

export const LocalQuorum = named('LocalQuorum', {
  leader: int('-1 if there is none.'),
  epoch: int(),
  highWatermark: int(),
  appliedOffset: int(),
  voters: list(
    object({
      nodeId: int(),
      directoryId: text(),
      logEndOffset: nullable(int(), 'Only the leader knows the offsets of the other voters.'),
      lag: nullable(int()),
    }),
  ),
})

const TOPIC = { name: text(), id: text(), isInternal: bool() }
const HOSTED = nullable(int(), 'Null unless this node has a replica.')

export const LocalTopicSummary = named('LocalTopicSummary', { ...TOPIC, partitions: int() })

export const LocalTopic = named('LocalTopic', {
  ...TOPIC,
  partitions: list(
    object({
      index: int(),
      leader: int(),
      leaderEpoch: int(),
      replicas: list(int()),
      isr: list(int()),
      logStartOffset: HOSTED,
      highWatermark: HOSTED,
      logEndOffset: HOSTED,
      sizeBytes: HOSTED,
    }),
  ),
})

const OFFSET = {
  topic: text(),
  partition: int(),
  offset: int(),
  leaderEpoch: int(),
  metadata: text(),
  committedAtMs: int(),
}

const GROUP = {
  groupId: text(),
  kind: text(),
  state: text(),
  protocolType: text(),
  protocol: text(),
  generation: int(),
  leaderId: nullable(text()),
  coordinatorPartition: int(),
  members: list(
    object({
      memberId: text(),
      instanceId: nullable(text()),
      clientId: text(),
      clientHost: text(),
      assignment: nullable(list(object({ topic: text(), partitions: list(int()) }))),
    }),
  ),
  rebalances: list(
    object({
      reason: text(),
      memberId: nullable(text()),
      clientId: nullable(text()),
      clientReason: nullable(text()),
      atMs: int(),
      durationMs: nullable(real()),
    }),
  ),
}

export const LocalGroupSummary = named('LocalGroupSummary', {
  ...GROUP,
  offsets: list(object(OFFSET)),
})

export const LocalGroup = named('LocalGroup', {
  ...GROUP,
  offsets: list(object({ ...OFFSET, lag: nullable(int(), 'Null if no replica responded.') })),
})

const RATES = { recordsPerSecond: real(), bytesPerSecond: real() }

export const Throughput = named('Throughput', {
  total: object(RATES),
  partitions: list(object({ topic: text(), partition: int(), leader: int(), ...RATES })),
  history: list(
    object({ atMs: int(), recordsPerSecond: real(), internalRecordsPerSecond: real() }),
  ),
  unheard: list(int(), 'The nodes that did not respond. Their partitions are missing.'),
})
