/** Why is my consumer behind? The lag of a group, its trend, its members and its rebalances. */
import { useSignal } from '@preact/signals'
import type { LagTrend } from '../../api/diagnosis.ts'
import type { GroupDetail, GroupMember, GroupPartition, Rebalance } from '../../api/groups.ts'
import { type Resource, useResource } from '../api/hooks.ts'
import { session } from '../api/session.ts'
import { compact, count, duration, lagCount, lagTime, plural, rate, UNKNOWN } from '../format.ts'
import { navigate, route } from '../location.ts'
import { href } from '../route.ts'
import { ChangeButton, ChangeDialog } from '../ui/change.tsx'
import { Chart } from '../ui/chart.tsx'
import { GroupState } from '../ui/cluster.tsx'
import { FindingsOf, findings } from '../ui/findings.tsx'
import { Choice } from '../ui/form.tsx'
import { useHeldBack } from '../ui/held-back.ts'
import { Card, Empty, Meter, Notice, Page, Stat, Stats, Tabs } from '../ui/layout.tsx'
import { Freshness, Loaded, sentence } from '../ui/resource.tsx'
import { type Column, currentOrder, PagedTable } from '../ui/table.tsx'
import { Ago, NodeLink, Text, Time, type Tone, TopicLink } from '../ui/text.tsx'
import { FailedJobsTab } from './failed-jobs.tsx'
import { CancelButton, KeysTab, PauseButtons, QueueTotals } from './queue-jobs.tsx'
import { ResetOffsets } from './reset-offsets.tsx'

const TREND_POLL_MS = 5000

const TABS = {
  partitions: ['Partitions', PartitionsTab],
  members: ['Members', MembersTab],
  rebalances: ['Rebalances', RebalancesTab],
  keys: ['Keys', KeysTab],
  failed: ['Failed jobs', FailedJobsTab],
} as const

export function GroupPage({ name }: { name: string }) {
  const resource = useResource('group', { group: name })
  const { data } = resource
  const trend = useResource('lagTrend', data && { group: name }, TREND_POLL_MS)
  const blocked = useHeldBack(data?.partitions ?? []).filter(isWaiting)
  const isQueue = data?.type === 'share'
  const jobs = useResource('queueJobs', isQueue ? { group: name } : undefined, TREND_POLL_MS).data
  const named = route.value.path[2] ?? ''
  const current = Object.hasOwn(TABS, named) ? (named as keyof typeof TABS) : 'partitions'
  const Tab = TABS[current][1]
  const tabs = Object.entries(TABS)
    .filter(([path]) => isQueue || (path !== 'keys' && path !== 'failed'))
    .map(([path, [label]]) => {
      return { label, href: href(['groups', name, path]), isCurrent: path === current }
    })
  const actions = data && (
    <>
      <Freshness of={resource} />
      {isQueue && <PauseButtons group={data} />}
      {isQueue && data.topics.length > 0 && <CancelButton queues={data.topics} />}
      <ChangeButton
        label="Delete"
        isAllowed={data.allowed.delete}
        dialog={<DeleteGroup group={data} />}
      />
      <ChangeButton
        label="Reset offsets"
        isAllowed={data.allowed.reset}
        dialog={<ResetOffsets group={data} />}
      />
    </>
  )
  return (
    <Page
      title={name}
      parents={[isQueue ? ['Queues', href(['queues'])] : ['Groups', href(['groups'])]]}
      badges={data && <GroupState of={data} />}
      actions={actions}
      hasTotals
    >
      <Loaded resource={resource}>
        {(group) => (
          <>
            <FindingsOf group={name} />
            <Uncommitted group={group} />
            <Blocked partitions={blocked} />
            {jobs && !group.areOffsetsUnknown ? (
              <QueueTotals group={group} jobs={jobs} />
            ) : (
              <Totals
                group={group}
                trend={trend.error ? undefined : trend.data}
                isBlocked={blocked.length > 0}
              />
            )}
            <LagChart
              trend={trend}
              isPartial={!group.areOffsetsUnknown && group.partitions.some((one) => one.lagAtMost)}
            />
            <Tabs label="Group" tabs={tabs} />
            <Tab group={group} />
          </>
        )}
      </Loaded>
    </Page>
  )
}

const VERDICTS: Readonly<Record<LagTrend['verdict'], readonly [Tone, string]>> = {
  unknown: ['plain', 'Unknown'],
  'caught-up': ['good', 'Caught up'],
  'catching-up': ['good', 'Catching up'],
  steady: ['plain', 'Steady'],
  'falling-behind': ['warn', 'Falling behind'],
  stuck: ['bad', 'Stuck'],
  stopped: ['warn', 'Stopped'],
}

/** Without a commit, the broker cannot know where the consumer started or how far it has read. */
function Uncommitted({ group }: { group: GroupDetail }) {
  const uncommitted = group.partitions.filter(({ lagAtMost }) => lagAtMost !== undefined)
  if (uncommitted.length === 0 || group.areOffsetsUnknown) return null
  const records = uncommitted.reduce((sum, { lagAtMost }) => sum + Number(lagAtMost), 0)
  const extent = plural(uncommitted.length, 'partition')
  return (
    <Notice tone="warn" title={`No offset is committed in ${extent}, so the lag is unknown`}>
      Up to {plural(records, 'record')} may be unread there. The consumer may be failing on its
      first record, may have started at the end, or may not commit offsets.
    </Notice>
  )
}

/** A group that is past the last stable offset reads uncommitted records, and does not wait. */
const isWaiting = ({ lag, owners, committedOffset, lastStableOffset }: GroupPartition) =>
  committedOffset === null
    ? owners.length > 0 || lag === '0'
    : lag === '0' && Number(committedOffset) <= Number(lastStableOffset)

function Blocked({ partitions }: { partitions: readonly GroupPartition[] }) {
  if (partitions.length === 0) return null
  const offsets = partitions.reduce(
    (sum, one) => sum + Number(one.endOffset) - Number(one.lastStableOffset),
    0,
  )
  const extent = plural(partitions.length, 'partition')
  return (
    <Notice tone="warn" title={`An open transaction blocks this group in ${extent}`}>
      It holds back {plural(offsets, 'record')} from read_committed consumers, which the lag does
      not include. <a href={href(['transactions'])}>See the open transactions</a>
    </Notice>
  )
}

const whyNoPartitions = ({ areOffsetsUnknown }: GroupDetail): string =>
  areOffsetsUnknown ? 'The offsets cannot be read' : 'This group has no assignments or offsets'

/** The lag includes such a topic until its offsets are deleted. */
const droppedNote = ({ droppedTopics = [] }: LagTrend): string | false =>
  droppedTopics.length > 0 && `Without ${droppedTopics.join(', ')}, which it no longer reads`

function trendNote({ verdict, catchUpSeconds }: LagTrend, group: GroupDetail): string | undefined {
  if (group.areOffsetsUnknown) return 'The offsets cannot be read'
  if (group.partitions.every((one) => one.committedOffset === null)) return 'No committed offsets'
  if (verdict === 'stopped') return 'The group has no members'
  if (verdict === 'unknown') return group.lag === null ? 'The lag is unknown' : 'Too little history'
  if (verdict === 'caught-up' && session.value?.isRestricted) return 'In your topics only'
  return catchUpSeconds === null ? undefined : `Caught up in ${lagTime(catchUpSeconds)}`
}

function Totals(props: { group: GroupDetail; trend: LagTrend | undefined; isBlocked: boolean }) {
  const { group, trend, isBlocked } = props
  const hasLoss = findings.value.data?.findings.some(
    ({ kind, subject }) => kind === 'unread-records-deleted' && subject.group === group.group,
  )
  const [tone, verdict] =
    hasLoss || (isBlocked && ['caught-up', 'unknown'].includes(trend?.verdict ?? 'unknown'))
      ? (['warn', hasLoss ? 'Missed records' : 'Blocked'] as const)
      : VERDICTS[group.areOffsetsUnknown ? 'unknown' : (trend?.verdict ?? 'unknown')]
  const produced = `Produced: ${rate(trend?.producedPerSecond)}`
  return (
    <Stats>
      <Stat label="Lag" note="Unread records">
        {lagCount(group)}
      </Stat>
      <Stat label="Behind by" note="Oldest unread record">
        {lagTime(group.lagSeconds)}
      </Stat>
      <Stat
        label="Trend"
        tone={tone}
        note={trend && (droppedNote(trend) || trendNote(trend, group))}
      >
        {verdict}
      </Stat>
      <Stat label="Consumed" note={produced}>
        {rate(trend?.consumedPerSecond)}
      </Stat>
      <Stat
        label="Members"
        note={
          <>
            Coordinator: <NodeLink id={group.coordinator} />
          </>
        }
      >
        {count(group.memberCount)}
      </Stat>
    </Stats>
  )
}

function LagChart({ trend, isPartial }: { trend: Resource<LagTrend>; isPartial: boolean }) {
  const samples = trend.data?.samples ?? []
  if (samples.length < 2) return null
  const values = samples.map(({ lag }) => (lag === null ? null : Number(lag)))
  return (
    <Card
      title="Lag over time"
      aside={isPartial ? 'Only partitions with a committed offset' : droppedNote(trend.data!)}
    >
      <Chart
        label="Lag over time"
        timesMs={samples.map(({ atMs }) => atMs)}
        series={[{ label: 'Unread records', colour: 'accent', values }]}
        format={compact}
        height={130}
      />
    </Card>
  )
}

function Client({ clientId, host }: { clientId: string | null; host: string | null }) {
  return (
    <>
      <Text value={clientId ?? UNKNOWN} />{' '}
      <small>
        <Text value={host ?? ''} />
      </small>
    </>
  )
}

const PARTITION_ORDER = { sort: 'partition', order: 'asc' } as const

function PartitionsTab({ group }: { group: GroupDetail }) {
  const members = new Map(group.members.map((member) => [member.memberId, member]))
  const lagMax = group.partitions.reduce((max, { lag }) => Math.max(max, Number(lag)), 1)
  const owner = ({ owners }: GroupPartition) => {
    if (owners.length > 1) return `${owners.length} members`
    const member = members.get(owners[0] ?? '')
    return member ? <Client {...member} /> : <span class="muted">Unassigned</span>
  }
  const next = ({ topic, partition, committedOffset: at }: GroupPartition) => {
    const target = href(['topics', topic, 'records'], { partition, from: 'offset', at: at ?? 0 })
    return at === null ? (
      UNKNOWN
    ) : (
      <a href={target} title="Read from here">
        {count(at)}
      </a>
    )
  }
  const columns: Column<GroupPartition>[] = [
    {
      label: 'Partition',
      sort: 'partition',
      cell: ({ topic, partition }) => (
        <>
          <TopicLink name={topic} /> <span class="muted">· {partition}</span>
        </>
      ),
    },
    { label: 'Owner', class: 'wide minor', cell: owner },
    { label: 'Committed', class: 'number', cell: next },
    { label: 'End', class: 'number minor', cell: ({ endOffset }) => count(endOffset) },
    {
      label: 'Lag',
      sort: 'lag',
      class: 'number',
      cell: ({ lag, lagAtMost }) => (
        <span class="gauge">
          {lagAtMost === undefined ? count(lag) : `≤ ${count(lagAtMost)}`}
          <Meter fraction={Number(lag) / lagMax} />
        </span>
      ),
    },
    { label: 'Behind by', class: 'number minor', cell: ({ lagSeconds }) => lagTime(lagSeconds) },
    {
      label: 'Last commit',
      class: 'number minor',
      cell: ({ committedAtMs: ms }) => (ms === null ? UNKNOWN : <Ago ms={ms} />),
    },
  ]
  return (
    <Card isFlush>
      <PagedTable
        label="Partitions"
        columns={columns}
        rows={sorted(group.partitions)}
        keyOf={({ topic, partition }) => `${topic} ${partition}`}
        order={PARTITION_ORDER}
        empty={<Empty icon="topics" title={whyNoPartitions(group)} />}
      />
    </Card>
  )
}

function sorted(partitions: readonly GroupPartition[]): readonly GroupPartition[] {
  const { sort, order } = currentOrder(PARTITION_ORDER)
  const rows =
    sort === 'lag' ? partitions.toSorted((a, b) => Number(a.lag) - Number(b.lag)) : partitions
  return order === 'asc' ? rows : rows.toReversed()
}

const MEMBER_COLUMNS: readonly Column<GroupMember>[] = [
  { label: 'Client', class: 'wide', cell: (member) => <Client {...member} /> },
  {
    label: 'Member ID',
    class: 'wide minor mono',
    cell: ({ memberId, instanceId }) => (
      <Text value={instanceId === null ? memberId : `${memberId} (static: ${instanceId})`} />
    ),
  },
  {
    label: 'Assignment',
    class: 'wide',
    cell: ({ assignment }) =>
      assignment.length === 0 ? (
        <span class="muted">No partitions</span>
      ) : (
        assignment.map(({ topic, partitions }) => (
          <p key={topic}>
            <TopicLink name={topic} /> <span class="muted">· {partitions.join(', ')}</span>
          </p>
        ))
      ),
  },
]

function MembersTab({ group }: { group: GroupDetail }) {
  const { type, assignor, generation } = group
  const protocol = `Protocol: ${type} · Assignor: ${assignor || UNKNOWN} · Epoch ${generation}`
  return (
    <Card title="Members" aside={<Text value={protocol} />} isFlush>
      <PagedTable
        label="Members"
        columns={MEMBER_COLUMNS}
        rows={group.members}
        keyOf={({ memberId }) => memberId}
        empty={
          <Empty icon="groups" title="No members">
            <p>No consumer is running. The next one to join continues at the committed offsets.</p>
          </Empty>
        }
      />
    </Card>
  )
}

const REBALANCE_COLUMNS: readonly Column<Rebalance>[] = [
  { label: 'Time', cell: ({ atMs }) => <Time ms={atMs} /> },
  {
    label: 'Why',
    class: 'wide',
    cell: ({ reason, clientReason }) => (
      <>
        <Text value={sentence(reason)} />
        {clientReason && (
          <p class="muted">
            The client said: <Text value={clientReason} />
          </p>
        )}
      </>
    ),
  },
  { label: 'Member', class: 'wide', cell: (one) => <Client {...one} /> },
  {
    label: 'Took',
    class: 'number minor',
    cell: ({ durationMs }) => (durationMs === null ? 'In progress' : duration(durationMs)),
  },
]

function RebalancesTab({ group }: { group: GroupDetail }) {
  const link = <a href={href(['timeline'])}>Compare with elections and restarts</a>
  return (
    <Card title="Why the group rebalanced" aside={link} isFlush>
      <PagedTable
        label="Rebalances"
        columns={REBALANCE_COLUMNS}
        rows={group.rebalances}
        keyOf={({ atMs, cause, memberId }) => `${atMs} ${cause} ${memberId}`}
        empty={
          <Empty icon="timeline" title="No rebalances">
            <p>
              The group has not rebalanced since node {group.coordinator} became its coordinator.
            </p>
          </Empty>
        }
      />
    </Card>
  )
}

/** Deleting only the group of a queue would keep its jobs, and forget which have finished. */
function DeleteGroup({ group: { group, queues = [] } }: { group: GroupDetail }) {
  const extent = useSignal(queues.length > 0 ? 'queue' : 'group')
  const isQueue = extent.value === 'queue'
  return (
    <ChangeDialog
      title={`Delete ${extent.value} ${group}`}
      verb={`Delete ${extent.value}`}
      route={isQueue ? 'deleteQueue' : 'deleteGroup'}
      request={{ group }}
      confirmName={group}
      isDestructive
      onDone={() => navigate(href([queues.length > 0 ? 'queues' : 'groups']))}
    >
      {queues.length > 0 && (
        <Choice
          label="What to delete"
          value={extent}
          options={[
            ['queue', 'The queue and its jobs'],
            ['group', 'Only the group of its workers'],
          ]}
        />
      )}
    </ChangeDialog>
  )
}
