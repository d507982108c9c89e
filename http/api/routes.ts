/**
 * The route table of the HTTP API. It drives routing, validation and the OpenAPI document, and
 * gives clients their types.
 *
 * A request is one object. The fields that the path names in braces go into the path. The others go
 * into the query string of a GET request, with lists separated by commas, or else into a JSON body.
 * Outside the local routes, a group ID is not part of a path, because it may be empty or `..`.
 *
 * A route with `events` responds with server-sent events, each with JSON data. Any stream may also
 * send `heartbeat`, and may end with a `failure` event that holds an ApiError.
 */

import { AccessDecision, Acl, AclOperation, AclResource, Quota, User } from './access.ts'
import { Backups } from './backups.ts'
import {
  ClusterRebalance,
  Nodes,
  Overview,
  RebalancePlan,
  SettingsChange,
  TopicDetail,
  TopicSummary,
  Transaction,
} from './cluster.ts'
import {
  CHANGE,
  Change,
  Connection,
  dryRun,
  groupId,
  nodeId,
  PAGING,
  partitionIndex,
  planned,
  Task,
  topicName,
  total,
  unreachableNodes,
} from './common.ts'
import { FaultAction, Faults, Findings, LagTrend, Timeline, TimelineCategory } from './diagnosis.ts'
import {
  DiscardPlan,
  FailedJob,
  GroupDetail,
  GroupSummary,
  GroupType,
  OffsetReset,
  Queue,
  QueueJobs,
  QueueKeys,
  QueueReplay,
  Replay,
  ReplayPlan,
  ResetPlan,
} from './groups.ts'
import { Mirror } from './mirror.ts'
import {
  DRAIN_HEADER,
  DRAIN_MAX_MS,
  DrainResult,
  LocalCluster,
  LocalGroup,
  LocalGroupSummary,
  LocalHealth,
  LocalQuorum,
  LocalTopic,
  LocalTopicSummary,
  Readiness,
  Throughput,
} from './node.ts'
import {
  DECODERS,
  NewRecord,
  RECORD_LIMIT,
  RecordStory,
  ScanEnd,
  ScanProgress,
  SELECTION,
  START,
  TopicRecord,
  times,
} from './records.ts'
import {
  anything,
  between,
  bool,
  type Fields,
  type Infer,
  int,
  int64,
  list,
  nullable,
  object,
  oneOf,
  optional,
  type Schema,
  text,
} from './schema.ts'
import { Session } from './session.ts'
import { SubjectDetail, SubjectSummary, Template } from './subjects.ts'

export const API_PREFIX = '/api/v1/'

export interface Route {
  readonly method: 'GET' | 'POST' | 'DELETE'
  /** Relative to `API_PREFIX`, unless it starts with a slash. */
  readonly path: string
  readonly summary: string
  /** The capabilities that the route needs. A `public` route works without logging in. */
  readonly needs?: readonly ('public' | 'records' | 'changes' | 'faults' | 'drain')[]
  /** Set if a monitoring address serves the route too. */
  readonly scope?: 'metrics' | 'probes'
  /**
   * Whether the route concerns only the serving node. Reading such a route needs Describe on the
   * cluster, and ignores the query string.
   */
  readonly isLocal?: boolean
  readonly request: Schema<object>
  /** The header that carries each request field. Such a request has no body. */
  readonly headers?: Readonly<Record<string, string>>
  /** A route has exactly one of `response`, `events`, `download` and `document`. */
  readonly response?: Schema
  readonly events?: Fields
  /** The media type of an attachment. */
  readonly download?: string
  /** The media type of a response that is not JSON. */
  readonly document?: string
  /** The status of a response whose boolean field is false. */
  readonly unless?: { readonly field: string; readonly status: number }
}

export const urlPathOf = ({ path }: Route): string => (path[0] === '/' ? path : API_PREFIX + path)

const NOTHING = object({})
const WHOLE_RECORD = object({
  topic: topicName,
  partition: partitionIndex,
  offset: int64(),
  ...DECODERS,
  payloadBytesMax: optional(between(0, 2 ** 31 - 1, 'A larger payload is shown as in a list.')),
})
const OVERVIEW = object({
  partitionsMax: optional(between(0, 10_000, 'The default is 500.')),
})
const SETTINGS = list(
  object({
    name: text(),
    value: nullable(text(), 'Null restores the default. Accepts `7d` or `10GB`.'),
  }),
  undefined,
  1000,
)

const TOPIC_PLAN = planned(object({ topicId: text() }))
const PRODUCE_PLAN = planned(object({ partition: partitionIndex }))
const QUEUE_PLAN = planned(list(text(), 'The IDs of the topics.', 10_000))
const PAUSE_PLAN = planned(list(topicName, 'The queues.', 10_000))
const CANCEL_PLAN = planned(list(int64(), 'For a key, the end of each partition.', 100_000))

const SESSION_ROUTES = {
  session: {
    method: 'GET',
    path: 'session',
    summary: "Get the caller's identity and the enabled features",
    needs: ['public'],
    request: NOTHING,
    response: Session,
  },
  login: {
    method: 'POST',
    path: 'session',
    summary: 'Log in with a user name and password, or with a token',
    needs: ['public'],
    request: object({
      username: optional(text(undefined, 1024)),
      password: optional(text(undefined, 4096)),
      token: optional(text(undefined, 65_536)),
    }),
    response: Session,
  },
  logout: {
    method: 'DELETE',
    path: 'session',
    summary: 'Log out',
    needs: ['public'],
    request: object({
      everywhere: optional(bool("Ends all of the user's sessions on all nodes.")),
    }),
    response: Session,
  },
} as const

const local = <const P extends string, S extends Schema>(path: P, summary: string, response: S) =>
  ({ method: 'GET', path, summary, isLocal: true, request: NOTHING, response }) as const

const scrape = <const P extends string>(path: P, summary: string) =>
  ({
    method: 'GET',
    path,
    summary,
    isLocal: true,
    scope: 'metrics',
    request: object({ accept: optional(text('Selects OpenMetrics if it names that format.')) }),
    headers: { accept: 'accept' },
    document: 'text/plain',
  }) as const

const PROBE = { needs: ['public'], scope: 'probes' } as const

const NODE_ROUTES = {
  liveness: {
    ...local('/livez', 'Check that the process responds', object({ status: oneOf(['live']) })),
    ...PROBE,
  },
  readiness: {
    ...local('/readyz', 'Check that the node serves clients and is in sync', Readiness),
    ...PROBE,
    unless: { field: 'isReady', status: 503 },
  },
  metrics: scrape('/metrics', 'Get the metrics of this node'),
  kafkaMetrics: scrape('/metrics/kafka', "Get the metrics under the names of Kafka's exporters"),
  scrapeTargets: {
    ...local(
      '/metrics/targets',
      'List the nodes for the HTTP service discovery of Prometheus',
      list(object({ targets: list(text()), labels: object({ cluster: text() }) })),
    ),
    scope: 'metrics',
  },
  monitoredFindings: {
    ...local('/metrics/findings', 'List the problems of the cluster, without details', Findings),
    scope: 'metrics',
  },
  monitoredThroughput: {
    ...local('/metrics/throughput', 'Get the inbound rates, as a scraper may', Throughput),
    scope: 'metrics',
  },
  openApi: {
    ...local('openapi.json', 'Get this document', anything('An OpenAPI 3.1 document.')),
    needs: ['public'],
  },
  localHealth: local('health', 'Get the health findings of this node', LocalHealth),
  localCluster: local('cluster', 'List the nodes that this node knows', LocalCluster),
  localQuorum: local('quorum', 'Describe the metadata quorum as this node sees it', LocalQuorum),
  localConfig: local('config', 'Get the static settings', anything('The values by name.')),
  localTopics: local('topics', 'List the topics that this node knows', list(LocalTopicSummary)),
  localTopic: {
    ...local('topics/{topic}', "Describe a topic, with this node's replicas", LocalTopic),
    request: object({ topic: text() }),
  },
  localGroups: local('groups', 'List the groups of this coordinator', list(LocalGroupSummary)),
  localGroup: {
    ...local('groups/{group}', 'Describe a group that this node coordinates', LocalGroup),
    request: object({ group: groupId }),
  },
  throughput: local('throughput', 'Get the inbound rates of all partitions', Throughput),
  drain: {
    method: 'POST',
    path: 'drain',
    summary: 'Move all leadership away from this node. The request must come from its machine',
    isLocal: true,
    needs: ['drain'],
    request: object({ timeoutMs: between(1, DRAIN_MAX_MS) }),
    headers: { timeoutMs: DRAIN_HEADER },
    response: DrainResult,
    unless: { field: 'isDrained', status: 504 },
  },
} as const

const CLUSTER_ROUTES = {
  overview: {
    method: 'GET',
    path: 'cluster/overview',
    summary: 'Get the nodes, the throughput and the placement of partitions',
    request: OVERVIEW,
    response: Overview,
  },
  live: {
    method: 'GET',
    path: 'cluster/live',
    summary: 'Stream the overview once per second',
    request: OVERVIEW,
    events: { overview: Overview },
  },
  nodes: {
    method: 'GET',
    path: 'cluster/nodes',
    summary: 'Describe the nodes, and whether each can be restarted safely',
    request: NOTHING,
    response: Nodes,
  },
  rebalanceCluster: {
    method: 'POST',
    path: 'cluster/rebalance',
    summary: 'Even out replicas, leaders and disk usage',
    needs: ['changes'],
    request: object({
      throttleBytesPerSecond: optional(
        between(1000, 2 ** 40, 'The default is 10 MB for each node.'),
      ),
      ...planned(RebalancePlan),
      dryRun,
    }),
    response: ClusterRebalance,
  },
  cancelRebalance: {
    method: 'DELETE',
    path: 'cluster/rebalance',
    summary: 'Cancel the rebalance in progress',
    needs: ['changes'],
    request: object({ dryRun }),
    response: Change,
  },
  backups: {
    method: 'GET',
    path: 'cluster/backups',
    summary: 'List the backups of this cluster',
    request: object({}),
    response: Backups,
  },
  startBackup: {
    method: 'POST',
    path: 'cluster/backups',
    summary: 'Start a backup, without waiting for it',
    needs: ['changes'],
    request: object({ dryRun }),
    response: Change,
  },
  task: {
    method: 'GET',
    path: 'cluster/task',
    summary: 'Get the outcome of a backup or a rebalance that was started',
    request: object({ task: text('From the response to the change.', 100) }),
    response: Task,
  },
  connection: {
    method: 'GET',
    path: 'cluster/connection',
    summary: 'Get the options with which an `odradek` command reaches this cluster',
    request: NOTHING,
    response: Connection,
  },
  mirror: {
    method: 'GET',
    path: 'cluster/mirror',
    summary: 'Describe the lag and the problems of the mirror',
    request: object({}),
    response: Mirror,
  },
  transactions: {
    method: 'GET',
    path: 'cluster/transactions',
    summary: 'List the open transactions, oldest first',
    request: object(PAGING),
    response: object({
      items: list(Transaction),
      total,
      blockedGroups: list(
        text(),
        'The groups that wait for any transaction older than 3 s, even one that is not listed.',
      ),
      unreachableNodes,
    }),
  },
  abortTransaction: {
    method: 'POST',
    path: 'cluster/transactions/abort',
    summary: 'Abort the open transaction of a producer',
    needs: ['changes'],
    request: object({
      producerId: int64(),
      hanging: optional(
        bool('True selects only a hanging transaction, and false only one with a coordinator.'),
      ),
      startedAtMs: optional(int('Rejects the request if the producer has begun another one.')),
      dryRun,
    }),
    response: Change,
  },
} as const

const TOPIC_ROUTES = {
  topics: {
    method: 'GET',
    path: 'cluster/topics',
    summary: 'List topics',
    request: object({
      ...PAGING,
      sort: optional(
        oneOf(['name', 'partitionCount', 'records', 'offsets', 'sizeBytes', 'recordsPerSecond']),
      ),
      internal: optional(bool('Includes internal topics.')),
    }),
    response: object({ items: list(TopicSummary), total, unreachableNodes }),
  },
  topic: {
    method: 'GET',
    path: 'cluster/topics/{topic}',
    summary: 'Describe a topic',
    request: object({ topic: topicName }),
    response: TopicDetail,
  },
  createTopic: {
    method: 'POST',
    path: 'cluster/topics',
    summary: 'Create a topic',
    needs: ['changes'],
    request: object({
      topic: topicName,
      partitionCount: optional(between(1, 2 ** 31 - 1)),
      replicationFactor: optional(between(1, 32_767)),
      settings: optional(SETTINGS),
      dryRun,
    }),
    response: Change,
  },
  configureTopic: {
    method: 'POST',
    path: 'cluster/topics/{topic}/settings',
    summary: 'Change the settings of a topic',
    needs: ['changes'],
    request: object({ topic: topicName, settings: SETTINGS, dryRun }),
    response: SettingsChange,
  },
  growTopic: {
    method: 'POST',
    path: 'cluster/topics/{topic}/partitions',
    summary: 'Add partitions to a topic',
    needs: ['changes'],
    request: object({
      topic: topicName,
      partitionCount: between(1, 2 ** 31 - 1, 'The new total.'),
      dryRun,
    }),
    response: Change,
  },
  deleteTopic: {
    method: 'DELETE',
    path: 'cluster/topics/{topic}',
    summary: 'Delete a topic and its records',
    needs: ['changes'],
    request: object({ topic: topicName, ...TOPIC_PLAN, dryRun }),
    response: object({ ...CHANGE, ...TOPIC_PLAN }),
  },
} as const

const TAIL = {
  method: 'GET',
  path: 'cluster/topics/{topic}/tail',
  summary: 'Stream new records as they arrive',
  needs: ['records'],
  request: object({ ...SELECTION, cursor: optional(text('From the last `position` event.')) }),
  events: {
    ready: NOTHING,
    position: object({ cursor: text('Resumes the tail, which may repeat the last records.') }),
    records: list(TopicRecord),
    unavailable: object({
      partitions: list(int(), 'The partitions that cannot be read now. Sent when they change.'),
    }),
    unexamined: object({ records: int('More records that the filter could not examine.') }),
    skipped: object({ offsets: int64('How far the tail skipped ahead after falling behind.') }),
  },
} as const

const RECORD_ROUTES = {
  records: {
    method: 'GET',
    path: 'cluster/topics/{topic}/records',
    summary: 'Read a page of records',
    needs: ['records'],
    request: object({ ...SELECTION, ...START, limit: RECORD_LIMIT }),
    response: object({ records: list(TopicRecord), end: ScanEnd }),
  },
  search: {
    method: 'GET',
    path: 'cluster/topics/{topic}/search',
    summary: 'Stream the records that match a filter, with the progress of the search',
    needs: ['records'],
    request: object({ ...SELECTION, ...START, limit: RECORD_LIMIT }),
    events: { records: list(TopicRecord), progress: ScanProgress, end: ScanEnd },
  },
  tail: TAIL,
  tailByPost: {
    ...TAIL,
    method: 'POST',
    summary: 'Stream new records, from a cursor that may be too long for a URL',
  },
  exportRecords: {
    method: 'GET',
    path: 'cluster/topics/{topic}/export',
    summary: 'Download records as JSON lines, in log order and with their original bytes',
    needs: ['records'],
    request: object({
      ...SELECTION,
      ...START,
      limit: optional(between(1, 1_000_000, 'The default is all records.')),
    }),
    download: 'application/x-ndjson',
  },
  record: {
    method: 'GET',
    path: 'cluster/topics/{topic}/records/{partition}/{offset}',
    summary: 'Read one record in full',
    needs: ['records'],
    request: WHOLE_RECORD,
    response: TopicRecord,
  },
  recordStory: {
    method: 'GET',
    path: 'cluster/topics/{topic}/records/{partition}/{offset}/story',
    summary: 'Read one record with its replicas, transaction, consumers and retention',
    needs: ['records'],
    request: WHOLE_RECORD,
    response: RecordStory,
  },
  produce: {
    method: 'POST',
    path: 'cluster/topics/{topic}/records',
    summary: 'Produce one record with acks=all',
    needs: ['changes'],
    request: object({ topic: topicName, record: NewRecord, ...PRODUCE_PLAN, dryRun }),
    response: object({
      ...CHANGE,
      ...PRODUCE_PLAN,
      partition: nullable(int(), 'A tombstone goes to all partitions with its key, if any has it.'),
      offset: nullable(int64()),
    }),
  },
} as const

const jobKey = optional(text('Selects the jobs with this key only.', 500))
const LETTER = object({ partition: partitionIndex, offset: int64() })
const FAILED_JOBS = {
  group: groupId,
  key: jobKey,
  topic: optional(text('Selects the jobs in this dead-letter topic only.', 249)),
}
const REPLAY_OPTIONS = {
  allowUnverified: optional(bool('Also replay letters that cannot be verified.')),
}

const GROUP_ROUTES = {
  groups: {
    method: 'GET',
    path: 'cluster/groups',
    summary: 'List groups with their lag',
    request: object({
      ...PAGING,
      sort: optional(oneOf(['group', 'state', 'memberCount', 'lag'])),
      type: optional(GroupType),
      topic: optional(topicName),
    }),
    response: object({ items: list(GroupSummary), total, unreachableNodes }),
  },
  group: {
    method: 'GET',
    path: 'cluster/group',
    summary: 'Describe a group: its members, lag and rebalances',
    request: object({ group: groupId }),
    response: GroupDetail,
  },
  resetOffsets: {
    method: 'POST',
    path: 'cluster/group/reset',
    summary: 'Reset the offsets of a group that has no members',
    needs: ['changes'],
    request: object({
      group: groupId,
      topic: optional(text('The default is every topic for which the group has offsets.', 249)),
      partitions: optional(list(partitionIndex, undefined, 100_000)),
      to: oneOf(['earliest', 'latest', 'offset', 'timestamp', 'shift']),
      value: optional(int64('The offset, the time in milliseconds, or the signed distance.')),
      ...planned(ResetPlan),
      dryRun,
    }),
    response: OffsetReset,
  },
  deleteGroup: {
    method: 'DELETE',
    path: 'cluster/group',
    summary: 'Delete a group that has no members',
    needs: ['changes'],
    request: object({ group: groupId, dryRun }),
    response: Change,
  },
  queues: {
    method: 'GET',
    path: 'cluster/queues',
    summary: 'List share groups with their dead-letter topics',
    request: object(PAGING),
    response: object({ items: list(Queue), total, unreachableNodes }),
  },
  queueJobs: {
    method: 'GET',
    path: 'cluster/queues/{group}',
    summary: "Count the jobs of a share group's queues",
    request: object({ group: groupId }),
    response: QueueJobs,
  },
  deleteQueue: {
    method: 'DELETE',
    path: 'cluster/queues/{group}',
    summary: 'Delete a share group that has no members, with its queues and their jobs',
    needs: ['changes'],
    request: object({ group: groupId, ...QUEUE_PLAN, dryRun }),
    response: object({ ...CHANGE, ...QUEUE_PLAN }),
  },
  queueKeys: {
    method: 'GET',
    path: 'cluster/queues/{group}/keys',
    summary: "List the keys with the longest backlogs in a share group's queues",
    request: object({ group: groupId }),
    response: QueueKeys,
  },
  pauseQueue: {
    method: 'POST',
    path: 'cluster/queues/{group}/pause',
    summary: "Pause or resume the delivery of a share group's jobs",
    needs: ['changes'],
    request: object({ group: groupId, isPaused: bool(), ...PAUSE_PLAN, dryRun }),
    response: object({ ...CHANGE, ...PAUSE_PLAN }),
  },
  cancelJobs: {
    method: 'POST',
    path: 'cluster/topics/{topic}/cancel-jobs',
    summary: 'Cancel the unfinished job of a queue that has an ID, or all that have a key',
    needs: ['changes'],
    request: object({
      topic: topicName,
      id: optional(text('Selects the job with this ID.', 250)),
      key: jobKey,
      ...CANCEL_PLAN,
      dryRun,
    }),
    response: object({
      ...CHANGE,
      removed: int('The jobs that were delayed, waiting or between two attempts.'),
      aborted: int('The jobs that were running.'),
      ...CANCEL_PLAN,
    }),
  },
  discardJobs: {
    method: 'POST',
    path: 'cluster/queues/{group}/discard',
    summary: "Mark a share group's failed jobs, or one of them, so that no replay runs them",
    needs: ['changes'],
    request: object({ ...FAILED_JOBS, job: optional(LETTER), ...planned(DiscardPlan), dryRun }),
    response: object({ ...CHANGE, ...planned(DiscardPlan) }),
  },
  replayQueue: {
    method: 'POST',
    path: 'cluster/queues/{group}/replay',
    summary: "Replay a share group's failed jobs in log order, in steps",
    needs: ['records', 'changes'],
    request: object({
      ...FAILED_JOBS,
      limit: optional(between(1, 10_000, 'The default is all failed jobs.')),
      ...REPLAY_OPTIONS,
      ...planned(ReplayPlan),
      dryRun,
    }),
    response: QueueReplay,
  },
  failedJobs: {
    method: 'GET',
    path: 'cluster/topics/{topic}/failed-jobs',
    summary: 'Read the jobs in a dead-letter topic, newest first by default',
    needs: ['records'],
    request: object({
      topic: topicName,
      group: optional(groupId),
      key: jobKey,
      pending: optional(bool('Leaves out the jobs that have been replayed or discarded.')),
      from: optional(oneOf(['newest', 'oldest'])),
      cursor: START.cursor,
      times,
      limit: RECORD_LIMIT,
    }),
    response: object({ jobs: list(FailedJob), end: ScanEnd }),
  },
  replayJobs: {
    method: 'POST',
    path: 'cluster/topics/{topic}/failed-jobs/replay',
    summary: 'Produce jobs of a dead-letter topic to their queues again',
    needs: ['records', 'changes'],
    request: object({
      topic: topicName,
      jobs: list(LETTER, undefined, 100),
      ...REPLAY_OPTIONS,
      dryRun,
    }),
    response: Replay,
  },
} as const

const SCHEMA_ROUTES = {
  subjects: {
    method: 'GET',
    path: 'cluster/subjects',
    summary: 'List the subjects of the schema registry',
    request: object({
      ...PAGING,
      limit: optional(between(1, 100, 'The maximum number of items. The default is 100.')),
    }),
    response: object({ items: list(SubjectSummary), total }),
  },
  subject: {
    method: 'GET',
    path: 'cluster/subject',
    summary: 'Describe a subject, with one version and another to compare it with',
    request: object({
      subject: text('The name of the subject.', 1024),
      version: optional(between(1, 2 ** 31 - 1, 'The default is the latest version.')),
      base: optional(between(1, 2 ** 31 - 1, 'The default is the version before `version`.')),
    }),
    response: SubjectDetail,
  },
  templates: {
    method: 'GET',
    path: 'cluster/topics/{topic}/templates',
    summary: 'List a JSON template for each type of key and value that has a schema',
    request: object({ topic: topicName }),
    response: object({ items: list(Template) }),
  },
} as const

const ACCESS_ROUTES = {
  users: {
    method: 'GET',
    path: 'cluster/users',
    summary: 'List the users that have SCRAM credentials',
    request: object(PAGING),
    response: object({ items: list(User), total }),
  },
  acls: {
    method: 'GET',
    path: 'cluster/acls',
    summary: 'List ACLs. A search finds all that apply to a principal or a resource',
    request: object(PAGING),
    response: object({ items: list(Acl), total, isEnabled: bool('Whether ACLs are enforced.') }),
  },
  quotas: {
    method: 'GET',
    path: 'cluster/quotas',
    summary: 'List client quotas',
    request: object(PAGING),
    response: object({ items: list(Quota), total }),
  },
  explainAccess: {
    method: 'GET',
    path: 'cluster/acls/explain',
    summary: 'Find the ACL that decides a request',
    request: object({
      principal: optional(text('Such as `User:alice`. The default is the caller.', 1024)),
      host: optional(text("The client's IP address. The default is the caller's.", 64)),
      operation: AclOperation,
      resource: AclResource,
      name: optional(text('Required unless the resource is the cluster.', 32_767)),
    }),
    response: AccessDecision,
  },
} as const

const DIAGNOSIS_ROUTES = {
  findings: {
    method: 'GET',
    path: 'cluster/findings',
    summary: 'List the problems of the cluster, with evidence and advice',
    request: object({
      group: optional(text('Lists only the findings about this group.')),
      topic: optional(text('Lists only the findings about this topic.')),
    }),
    response: Findings,
  },
  timeline: {
    method: 'GET',
    path: 'cluster/timeline',
    summary: 'List elections, ISR changes, restarts, rebalances and admin changes',
    request: object({
      fromMs: optional(int()),
      toMs: optional(int('Exclusive.')),
      categories: optional(list(TimelineCategory)),
      node: optional(nodeId),
      topic: optional(topicName),
      group: optional(groupId),
      limit: PAGING.limit,
    }),
    response: Timeline,
  },
  lagTrend: {
    method: 'GET',
    path: 'cluster/group/trend',
    summary: 'Get the recent lag of a group, and the time it needs to catch up',
    request: object({ group: groupId }),
    response: LagTrend,
  },
  faults: {
    method: 'GET',
    path: 'dev/faults',
    summary: 'List the nodes of `odradek dev` and the faults that can be injected',
    needs: ['faults'],
    request: NOTHING,
    response: Faults,
  },
  injectFault: {
    method: 'POST',
    path: 'dev/faults',
    summary: 'Kill, pause or isolate a node of `odradek dev`, or undo that',
    needs: ['faults', 'changes'],
    request: object({ node: nodeId, action: FaultAction, dryRun }),
    response: Change,
  },
} as const

export const ROUTES = {
  ...SESSION_ROUTES,
  ...NODE_ROUTES,
  ...CLUSTER_ROUTES,
  ...TOPIC_ROUTES,
  ...RECORD_ROUTES,
  ...GROUP_ROUTES,
  ...SCHEMA_ROUTES,
  ...ACCESS_ROUTES,
  ...DIAGNOSIS_ROUTES,
} as const satisfies Readonly<Record<string, Route>>

export type Routes = typeof ROUTES
export type RouteName = keyof Routes

export type RequestOf<N extends RouteName> = Infer<Routes[N]['request']>

export type ResponseOf<N extends RouteName> = Routes[N] extends { response: infer S }
  ? Infer<S>
  : never

/** The data of each event of a stream, by event name. */
export type EventsOf<N extends RouteName> = Routes[N] extends { events: infer E }
  ? { [K in keyof E]: Infer<E[K]> }
  : never
