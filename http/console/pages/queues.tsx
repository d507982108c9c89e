/** The list of queues, which are share groups. */
import type { Queue } from '../../api/groups.ts'
import { useResource } from '../api/hooks.ts'
import { count, lagTime } from '../format.ts'
import { href } from '../route.ts'
import { GroupState } from '../ui/cluster.tsx'
import { FindingBadge } from '../ui/findings.tsx'
import { useBlockedGroups } from '../ui/held-back.ts'
import { Empty, Page } from '../ui/layout.tsx'
import { EmptyList, Freshness, LoadedList, paging } from '../ui/resource.tsx'
import { type Column, FilterBox } from '../ui/table.tsx'
import { Badge, GroupLink } from '../ui/text.tsx'
import { TopicLinks } from './groups.tsx'

const UPPER_BOUND =
  'The records in the dead-letter topic that are not replayed or discarded, of any queue'

const columnsOf = (blocked: readonly string[]): readonly Column<Queue>[] => [
  {
    label: 'Queue',
    class: 'wide',
    cell: ({ group }) => (
      <span class="row">
        <GroupLink name={group} />
        {blocked.includes(group) && <Badge tone="warn">Blocked by a transaction</Badge>}
        <FindingBadge matches={({ subject }) => subject.group === group} />
      </span>
    ),
  },
  { label: 'State', class: 'wraps', cell: (group) => <GroupState of={group} /> },
  { label: 'Topics', class: 'wide minor', cell: ({ topics }) => <TopicLinks topics={topics} /> },
  { label: 'Workers', class: 'number minor', cell: ({ memberCount }) => count(memberCount) },
  { label: 'Unfinished', class: 'number', cell: ({ lag }) => count(lag) },
  { label: 'Oldest job', class: 'number minor', cell: ({ lagSeconds }) => lagTime(lagSeconds) },
  {
    label: 'Dead letters',
    class: 'number',
    cell: ({ group, keepsDeadLetters, failedAtMost, isFailedExact }) =>
      !keepsDeadLetters ? (
        <span class="muted">{keepsDeadLetters === null ? 'Unknown' : 'Not kept'}</span>
      ) : (
        <a href={href(['groups', group, 'failed'])} title={isFailedExact ? undefined : UPPER_BOUND}>
          {Number(failedAtMost) > 0 && !isFailedExact
            ? `≤ ${count(failedAtMost)}`
            : count(failedAtMost)}
        </a>
      ),
  },
]

export function QueuesPage() {
  const queues = useResource('queues', paging())
  const blocked = useBlockedGroups()
  const empty = (
    <EmptyList what="queues" gathered={queues}>
      <Empty icon="queues" title="No queues yet">
        <p>
          A queue is a share group: its workers take jobs from the same partitions and acknowledge
          each one. It appears here when a share consumer joins it.
        </p>
      </Empty>
    </EmptyList>
  )
  return (
    <Page hasTotals title="Queues" actions={<Freshness of={queues} />}>
      <div class="toolbar">
        <FilterBox label="Filter queues" />
      </div>
      <LoadedList
        resource={queues}
        label="Queues"
        columns={columnsOf(blocked)}
        keyOf={({ group }) => group}
        empty={empty}
      />
    </Page>
  )
}
