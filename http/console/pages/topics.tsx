/** The list of topics. */
import { useSignal } from '@preact/signals'
import type { TopicSummary } from '../../api/cluster.ts'
import { useResource } from '../api/hooks.ts'
import { bytes, compact, count, pairsOf, parseInteger, ungrouped } from '../format.ts'
import { navigate, route } from '../location.ts'
import { href } from '../route.ts'
import { ChangeButton, ChangeDialog } from '../ui/change.tsx'
import { HealthBadge } from '../ui/cluster.tsx'
import { FindingBadge } from '../ui/findings.tsx'
import { Field } from '../ui/form.tsx'
import { Empty, Page } from '../ui/layout.tsx'
import { EmptyList, Freshness, LoadedList, ordering, paging } from '../ui/resource.tsx'
import { type Column, FilterBox, QueryToggle } from '../ui/table.tsx'
import { Badge, TopicLink } from '../ui/text.tsx'

const ORDER = { sort: 'name', order: 'asc' } as const

const COLUMNS: readonly Column<TopicSummary>[] = [
  {
    label: 'Topic',
    sort: 'name',
    class: 'wide',
    cell: ({ name, isInternal, cleanupPolicy }) => (
      <span class="row">
        <TopicLink name={name} />
        {isInternal && <Badge>Internal</Badge>}
        {cleanupPolicy?.includes('compact') && <Badge>Compacted</Badge>}
        <FindingBadge matches={({ subject }) => subject.topic === name && !subject.group} />
      </span>
    ),
  },
  { label: 'Health', cell: ({ health }) => <HealthBadge health={health} /> },
  {
    label: 'Partitions',
    sort: 'partitionCount',
    class: 'number minor',
    cell: (topic) => count(topic.partitionCount),
  },
  { label: 'Replicas', class: 'number minor', cell: (topic) => topic.replicationFactor },
  { label: 'Offsets', sort: 'offsets', class: 'number', cell: (topic) => count(topic.offsets) },
  {
    label: 'Size',
    sort: 'sizeBytes',
    class: 'number minor',
    cell: (topic) => bytes(topic.sizeBytes),
  },
  {
    label: 'Records/s',
    sort: 'recordsPerSecond',
    class: 'number minor',
    cell: (topic) => compact(topic.recordsPerSecond),
  },
]

export function TopicsPage() {
  const internal = route.value.query['internal'] === 'true'
  const topics = useResource('topics', { ...paging(), ...ordering(ORDER), internal })
  const actions = (
    <>
      <Freshness of={topics} />
      <ChangeButton label="Create topic" icon="plus" class="primary" dialog={<CreateTopic />} />
    </>
  )
  const empty = (
    <EmptyList what="topics">
      <Empty icon="topics" title="No topics yet">
        <p>Create one here or with any Kafka client. Only topics you may describe are listed.</p>
      </Empty>
    </EmptyList>
  )
  return (
    <Page hasTotals title="Topics" actions={actions}>
      <div class="toolbar">
        <FilterBox label="Filter topics" />
        <QueryToggle name="internal" label="Show internal topics" />
      </div>
      <LoadedList
        resource={topics}
        label="Topics"
        columns={COLUMNS}
        keyOf={({ name }) => name}
        order={ORDER}
        empty={empty}
      />
    </Page>
  )
}

function CreateTopic() {
  const name = useSignal('')
  const partitions = useSignal('')
  const replicas = useSignal('')
  const settings = useSignal('')
  const request = {
    topic: name.value.trim(),
    partitionCount: parseInteger(partitions.value),
    replicationFactor: parseInteger(replicas.value),
    settings: pairsOf(settings.value).map(({ name, value }) => ({
      name,
      value: ungrouped(value ?? ''),
    })),
  }
  return (
    <ChangeDialog
      title="Create a topic"
      verb="Create"
      route="createTopic"
      request={request.topic === '' ? undefined : request}
      onDone={() => navigate(href(['topics', request.topic]))}
    >
      <Field label="Name" value={name} />
      <div class="fields">
        <Field label="Partitions" value={partitions} placeholder="Default" />
        <Field label="Replication factor" value={replicas} placeholder="Default" />
      </div>
      <Field
        label="Settings"
        type="lines"
        value={settings}
        placeholder="cleanup.policy=compact"
        hint="One name=value per line."
      />
    </ChangeDialog>
  )
}
