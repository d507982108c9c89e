/** Findings, the timeline, the lag trend and fault injection. */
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

/** The resources that a finding or an event concerns, for links. */
export const Subject = named('Subject', {
  node: optional(int()),
  topic: optional(text()),
  partition: optional(int()),
  offset: optional(int64()),
  group: optional(text()),
  transactionalId: optional(text()),
  clientHost: optional(text()),
})
export type Subject = Infer<typeof Subject>

export const Severity = oneOf(['critical', 'warning', 'info'])
export type Severity = Infer<typeof Severity>

export const Finding = named('Finding', {
  kind: text('A stable name, such as `stuck-consumer` or `disk-full`.'),
  severity: Severity,
  title: text('The problem, in one line.'),
  resource: text('A partition (`orders-0`), a group, a directory or a node (`node-2`).'),
  subject: Subject,
  conditions: optional(
    list(
      text(),
      '`low` or `forecast` for a disk, `uncommitted` for a stuck consumer, `stopped` for a ' +
        'stale one, and the cause of rejected requests.',
    ),
  ),
  topics: optional(list(text(), 'For offline partitions: their topics.')),
  risk: optional(oneOf(['records', 'availability'], 'What too few replicas put at risk.')),
  evidence: text('What was observed.'),
  action: text('What to do about it.'),
  details: list(object({ label: text(), value: text() })),
  durationMs: int('How long the problem has lasted.'),
  runbook: nullable(text(), 'A section of the manual, such as `operate/runbooks.md#diskfull`.'),
  causeNode: optional(int('The failed node that explains this finding, and precedes it.')),
  consequences: optional(
    list(
      object({ kind: text(), severity: Severity, summary: text() }),
      'For a failed node: the findings that name it as `causeNode`, summarized by kind.',
    ),
  ),
})
export type Finding = Infer<typeof Finding>

export const Findings = named('Findings', {
  verdict: object({
    status: oneOf(['healthy', 'warning', 'degraded']),
    summary: text('Completes the sentence "The cluster is".'),
    isComplete: bool('False without Describe on the cluster, which hides most findings.'),
  }),
  findings: list(Finding, 'Failed nodes and their consequences, then the rest by harm.'),
  unknown: list(
    object({ kind: text(), reason: text() }),
    'The rules that cannot decide yet, for example because they have too little history.',
  ),
  unreachableNodes: list(int()),
  sampledAtMs: int(),
})
export type Findings = Infer<typeof Findings>

export const TimelineCategory = oneOf(['election', 'isr', 'node', 'rebalance', 'admin', 'finding'])
export type TimelineCategory = Infer<typeof TimelineCategory>

export const TimelineEvent = named('TimelineEvent', {
  atMs: int(),
  category: TimelineCategory,
  event: text('A stable name, such as `partition.leader_changed`.'),
  severity: Severity,
  summary: text(),
  subject: Subject,
  covers: optional(
    list(
      oneOf(['node', 'topic', 'group']),
      'The event sums up several of these, so it passes any filter for one.',
    ),
  ),
  details: list(object({ label: text(), value: text() })),
})
export type TimelineEvent = Infer<typeof TimelineEvent>

export const Timeline = named('Timeline', {
  events: list(TimelineEvent, 'The newest event comes first.'),
  hasMore: bool('Whether older events match. Request them with `toMs`.'),
  sinceMs: int('Events before this time are not known.'),
  completeSinceMs: nullable(
    int(),
    'Before this time, the events that only one node knows may be missing. Null if a node is down.',
  ),
  unreachableNodes: list(int()),
})
export type Timeline = Infer<typeof Timeline>

export const LagTrend = named('LagTrend', {
  verdict: oneOf([
    'unknown',
    'caught-up',
    'catching-up',
    'steady',
    'falling-behind',
    'stuck',
    'stopped',
  ]),
  samples: list(object({ atMs: int(), lag: nullable(int64()) }), 'The oldest sample comes first.'),
  droppedTopics: optional(list(text(), 'Left out, because no member subscribes to them.')),
  producedPerSecond: nullable(real()),
  consumedPerSecond: nullable(real()),
  catchUpSeconds: nullable(real(), 'Null unless the lag is shrinking.'),
})
export type LagTrend = Infer<typeof LagTrend>

export const FaultAction = oneOf(['kill', 'restart', 'pause', 'resume', 'isolate', 'reconnect'])
export type FaultAction = Infer<typeof FaultAction>

export const LossProbe = named('LossProbe', {
  topic: text('The topic that the probe creates, and deletes when it finishes.'),
  isRunning: bool(),
  acknowledged: int('The records that were written with acks=all and acknowledged.'),
  readBack: int('The acknowledged records that the latest reading of the whole topic found.'),
  lost: nullable(
    int(),
    'The acknowledged records that this reading passed without finding. Null before a reading.',
  ),
  failed: int('The records that were not acknowledged in time, which do not count as lost.'),
  problem: nullable(text(), 'Why the probe cannot write or read, or why its count is incomplete.'),
})
export type LossProbe = Infer<typeof LossProbe>

export const Faults = named('Faults', {
  probe: nullable(LossProbe, 'The latest check for lost records. A fault starts one.'),
  nodes: list(
    object({
      id: int(),
      state: oneOf(['running', 'killed', 'paused', 'isolated']),
      actions: list(FaultAction, 'The actions that are possible in this state.'),
      consoleUrl: nullable(text(), "The address of the node's own console."),
    }),
  ),
})
export type Faults = Infer<typeof Faults>
