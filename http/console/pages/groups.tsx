/** The list of groups. */
import type { GroupSummary } from '../../api/groups.ts'
import { useResource } from '../api/hooks.ts'
import { count, lagCount, lagTime } from '../format.ts'
import { GroupState } from '../ui/cluster.tsx'
import { FindingBadge } from '../ui/findings.tsx'
import { useBlockedGroups } from '../ui/held-back.ts'
import { Empty, Page } from '../ui/layout.tsx'
import { EmptyList, Freshness, LoadedList, ordering, paging } from '../ui/resource.tsx'
import { type Column, FilterBox } from '../ui/table.tsx'
import { Badge, GroupLink, TopicLink } from '../ui/text.tsx'

const ORDER = { sort: 'group', order: 'asc' } as const
const TOPICS_SHOWN = 3

export function TopicLinks({ topics }: { topics: readonly string[] }) {
  return (
    <span class="row quiet">
      {topics.slice(0, TOPICS_SHOWN).map((name) => (
        <TopicLink key={name} name={name} />
      ))}
      {topics.length > TOPICS_SHOWN && <small>and {topics.length - TOPICS_SHOWN} more</small>}
    </span>
  )
}

const columnsOf = (blocked: readonly string[]): readonly Column<GroupSummary>[] => [
  {
    label: 'Group',
    sort: 'group',
    class: 'wide',
    cell: ({ group, type }) => (
      <span class="row">
        <GroupLink name={group} />
        {type === 'share' && <Badge>Queue</Badge>}
        {blocked.includes(group) && <Badge tone="warn">Blocked by a transaction</Badge>}
        <FindingBadge matches={({ subject }) => subject.group === group} />
      </span>
    ),
  },
  { label: 'State', sort: 'state', class: 'wraps', cell: (group) => <GroupState of={group} /> },
  { label: 'Topics', class: 'wide minor', cell: ({ topics }) => <TopicLinks topics={topics} /> },
  {
    label: 'Members',
    sort: 'memberCount',
    class: 'number minor',
    cell: ({ memberCount }) => count(memberCount),
  },
  { label: 'Lag', sort: 'lag', class: 'number', cell: lagCount },
  { label: 'Behind by', class: 'number minor', cell: ({ lagSeconds }) => lagTime(lagSeconds) },
]

export function GroupsPage() {
  const groups = useResource('groups', { ...paging(), ...ordering(ORDER) })
  const blocked = useBlockedGroups()
  const empty = (
    <EmptyList what="groups" gathered={groups}>
      <Empty icon="groups" title="No groups yet">
        <p>
          A group appears when a consumer joins it or commits an offset. Only groups you may
          describe are listed.
        </p>
      </Empty>
    </EmptyList>
  )
  return (
    <Page hasTotals title="Groups" actions={<Freshness of={groups} />}>
      <div class="toolbar">
        <FilterBox label="Filter groups" />
      </div>
      <LoadedList
        resource={groups}
        label="Groups"
        columns={columnsOf(blocked)}
        keyOf={({ group }) => group}
        order={ORDER}
        empty={empty}
      />
    </Page>
  )
}
