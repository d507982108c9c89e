/** Classic, consumer and share groups, and the failed jobs of queues. */
import { CHANGE, partitionIndex, planned, topicName, unreachableNodes } from './common.ts'
import { TopicRecord } from './records.ts'
import {
  bool,
  type Infer,
  int,
  int64,
  list,
  named,
  nullable,
  object,
  oneOf,
  optional,
  real,
  text,
} from './schema.ts'

export const GroupType = oneOf(['classic', 'consumer', 'share'])
export type GroupType = Infer<typeof GroupType>

const GROUP = {
  group: text(),
  type: GroupType,
  state: text("Kafka's name for the state, such as Stable or Empty."),
  coordinator: int(),
  memberCount: int(),
  topics: list(text()),
  lag: nullable(int64(), 'Unread records. Null if the lag of any partition is unknown.'),
  lagAtLeast: optional(int64('The lag in the other partitions, if that of some is unknown.')),
  lagSeconds: nullable(real(), 'The age of the oldest unread record.'),
  pausedQueues: optional(list(text(), 'The topics of a share group that are paused.')),
}

export const GroupSummary = named('GroupSummary', GROUP)
export type GroupSummary = Infer<typeof GroupSummary>

export const GroupMember = named('GroupMember', {
  memberId: text(),
  instanceId: nullable(text()),
  clientId: text(),
  host: text(),
  assignment: list(object({ topic: text(), partitions: list(int()) })),
})
export type GroupMember = Infer<typeof GroupMember>

export const GroupPartition = named('GroupPartition', {
  topic: text(),
  partition: int(),
  owners: list(text(), 'Member IDs. Only a share group has several owners for a partition.'),
  committedOffset: nullable(int64(), 'The start offset, for a share group.'),
  committedAtMs: nullable(int()),
  endOffset: nullable(int64()),
  lastStableOffset: nullable(int64(), 'Below `endOffset` while a transaction is open.'),
  lag: nullable(
    int64(),
    'Unread records before the last stable offset, unless the group is past it.',
  ),
  lagAtMost: optional(int64('The records in a partition that has no committed offset.')),
  lagSeconds: nullable(real()),
})
export type GroupPartition = Infer<typeof GroupPartition>

export const Rebalance = named('Rebalance', {
  atMs: int(),
  durationMs: nullable(int(), 'Null while the rebalance is in progress.'),
  cause: text('A stable name for the cause.'),
  reason: text("The coordinator's reason."),
  clientReason: nullable(text(), 'The reason that the client gave (KIP-800).'),
  memberId: nullable(text()),
  clientId: nullable(text()),
  host: nullable(text(), 'Null if the member has left the group.'),
})
export type Rebalance = Infer<typeof Rebalance>

export const GroupDetail = named('GroupDetail', {
  ...GROUP,
  protocolType: text(),
  assignor: text(),
  generation: int(),
  members: list(GroupMember),
  partitions: list(GroupPartition),
  rebalances: list(Rebalance, 'Newest first. A coordinator knows only those that it ran.'),
  areOffsetsUnknown: optional(bool('True if the start offsets of a share group cannot be read.')),
  deadLetterTopic: nullable(text()),
  deadLetterTopics: optional(list(text(), 'Those of all its queues, which can differ.')),
  queues: optional(list(text(), 'The topics that a share group has declared as its queues.')),
  allowed: object({ reset: bool(), delete: bool() }),
  unreachableNodes,
})
export type GroupDetail = Infer<typeof GroupDetail>

export const ResetPlan = list(text(), 'One line for each partition.', 100_000)

export const OffsetReset = named('OffsetReset', {
  ...CHANGE,
  ...planned(ResetPlan),
  blocker: nullable(text(), 'Why the reset would be rejected, such as active members.'),
  partitions: list(
    object({
      topic: text(),
      partition: int(),
      currentOffset: nullable(int64()),
      newOffset: int64(),
      startOffset: int64(),
      endOffset: int64(),
      error: nullable(text(), "Kafka's error name, if this partition was not reset."),
    }),
  ),
})
export type OffsetReset = Infer<typeof OffsetReset>

const PAUSE = {
  isPaused: bool('True if any queue of the group is paused.'),
  pausedQueues: list(text()),
}

export const Queue = named('Queue', {
  ...GROUP,
  deadLetterTopic: nullable(text()),
  ...PAUSE,
  keepsDeadLetters: nullable(bool(), 'Null if the user may not know.'),
  deadLetters: nullable(int64(), 'The records in the dead-letter topic, from all its groups.'),
  failedAtMost: nullable(int64(), 'Those records, less the ones replayed or discarded here.'),
  isFailedExact: bool('Whether `failedAtMost` is known to be the number of failed jobs.'),
})
export type Queue = Infer<typeof Queue>

export const QueueJobs = named('QueueJobs', {
  waiting: int(),
  delayed: int('The jobs that are not due yet, or wait for another attempt.'),
  running: int('The jobs that workers of `odradek/queue` have locked.'),
  failed: nullable(int(), 'The dead letters that are not replayed, with those of other queues.'),
  ...PAUSE,
})

export const QueueKeys = named('QueueKeys', {
  items: list(
    object({
      queue: text(),
      key: nullable(text(), 'Null for the jobs without a key.'),
      keyEncoding: optional(oneOf(['base64'], 'Present if the key is not UTF-8.')),
      waiting: int(),
      retrying: int('The jobs that wait for another attempt.'),
      running: int(),
    }),
  ),
  isComplete: bool('False without Read on a queue, or if its backlog could not be read in time.'),
})

/** A record of a dead-letter topic. The other fields come from its `__dlq.errors.*` headers. */
export const FailedJob = named('FailedJob', {
  record: TopicRecord,
  group: nullable(text()),
  source: nullable(object({ topic: text(), partition: int(), offset: int64() })),
  deliveryCount: nullable(int()),
  message: nullable(text()),
  isReplayed: nullable(bool(), 'Also true if it was discarded. Null if that cannot be determined.'),
})
export type FailedJob = Infer<typeof FailedJob>

const REPLAY = {
  ...CHANGE,
  jobs: list(
    object({
      partition: int('The position in the dead-letter topic.'),
      offset: int64(),
      target: nullable(object({ topic: text(), partition: int(), offset: nullable(int64()) })),
      isSkipped: bool('True if the job had already been replayed, and was left alone.'),
      isUnverified: optional(bool('True if the queue neither confirms nor refutes the letter.')),
      error: nullable(text(), 'Why this job was not replayed.'),
    }),
  ),
}

export const Replay = named('Replay', REPLAY)
export type Replay = Infer<typeof Replay>

/** The dead letters of one queue in a range of one partition. */
export const LetterRange = named('LetterRange', {
  queue: topicName,
  topic: topicName,
  partition: partitionIndex,
  fromOffset: int64(),
  toOffset: int64('Exclusive.'),
})
export type LetterRange = Infer<typeof LetterRange>

export const DiscardPlan = list(LetterRange, undefined, 5000)

export const ReplayPlan = named('ReplayPlan', {
  ranges: DiscardPlan,
  replayed: int('The jobs that earlier steps have replayed.'),
  skipped: int('The jobs that turned out to be in the queue already.'),
  failed: int('The jobs that earlier steps could not replay.'),
  firstError: nullable(text()),
})
export type ReplayPlan = Infer<typeof ReplayPlan>

/** `jobs` lists those of this step, or of the first step for a dry run. */
export const QueueReplay = named('QueueReplay', {
  ...REPLAY,
  ...planned(ReplayPlan),
  rest: optional(ReplayPlan),
  failed: int('The jobs that this and earlier steps could not replay.'),
})
export type QueueReplay = Infer<typeof QueueReplay>
