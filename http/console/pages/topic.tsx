/** What is in this topic? Its rate and size, with tabs for records, partitions and the rest. */
import { useSignal } from '@preact/signals'
import type { PartitionDetail, Setting, TopicDetail } from '../../api/cluster.ts'
import { useResource } from '../api/hooks.ts'
import {
  byteRate,
  bytes,
  compact,
  count,
  duration,
  parseInteger,
  plural,
  rate,
  UNKNOWN,
  ungrouped,
} from '../format.ts'
import { navigate, route } from '../location.ts'
import { href } from '../route.ts'
import { ChangeButton, ChangeDialog } from '../ui/change.tsx'
import { GroupState, HealthBadge, Replicas } from '../ui/cluster.tsx'
import { FindingsOf } from '../ui/findings.tsx'
import { Field } from '../ui/form.tsx'
import { Card, Empty, Facts, Page, Stat, Stats, Tabs } from '../ui/layout.tsx'
import { EmptyList, Freshness, Loaded } from '../ui/resource.tsx'
import { type Column, currentOrder, FilterBox, PagedTable, Table } from '../ui/table.tsx'
import { Badge, GroupLink, Text } from '../ui/text.tsx'
import { ProduceDialog } from './produce.tsx'
import { RecordsTab } from './records.tsx'

const TABS = {
  records: ['Records', RecordsTab],
  partitions: ['Partitions', PartitionsTab],
  consumers: ['Consumers', ConsumersTab],
  settings: ['Settings', SettingsTab],
} as const

export function TopicPage({ name }: { name: string }) {
  const resource = useResource('topic', { topic: name })
  const { data } = resource
  const named = route.value.path[2] ?? ''
  const current = Object.hasOwn(TABS, named) ? (named as keyof typeof TABS) : 'records'
  const Tab = TABS[current][1]
  const tabs = Object.entries(TABS).map(([path, [label]]) => {
    return { label, href: href(['topics', name, path]), isCurrent: path === current }
  })
  const actions = data && (
    <>
      <Freshness of={resource} />
      <ChangeButton
        label="Delete"
        isAllowed={data.allowed.delete}
        dialog={<DeleteTopic name={name} />}
      />
      <ChangeButton
        label="Produce"
        icon="plus"
        class="primary"
        isAllowed={data.allowed.write}
        dialog={<ProduceDialog topic={name} />}
      />
    </>
  )
  return (
    <Page
      title={name}
      parents={[['Topics', href(['topics'])]]}
      badges={data && <HealthBadge health={data.health} />}
      actions={actions}
    >
      <Loaded resource={resource}>
        {(topic) => (
          <>
            <FindingsOf topic={name} />
            <div class={current === 'records' ? 'minor' : undefined}>
              <Totals topic={topic} />
            </div>
            <Tabs label="Topic" tabs={tabs} />
            <Tab topic={topic} />
          </>
        )}
      </Loaded>
    </Page>
  )
}

/** Returns a readable form of a setting that is a time or a size. */
function readable({ name, value }: Pick<Setting, 'name' | 'value'>): string | undefined {
  if (value === null || !/^-?\d+$/.test(value) || !/\.(ms|bytes)$/.test(name)) return undefined
  const number = Number(value)
  if (number === -1 || number > Number.MAX_SAFE_INTEGER) return 'Unlimited'
  if (number <= 0) return undefined
  return name.endsWith('.ms') ? duration(number) : bytes(number)
}

function Totals({ topic }: { topic: TopicDetail }) {
  const [age, size] = ['retention.ms', 'retention.bytes'].map((name) => {
    const setting = topic.settings?.find((one) => one.name === name)
    return setting && (readable(setting) ?? setting.value)
  })
  const isCompacted = topic.offsets !== null && topic.records === null
  const isCompactedOnly = topic.cleanupPolicy === 'compact'
  const sizeLimit = !isCompactedOnly && size && size !== 'Unlimited' && `Or ${size} per partition`
  return (
    <Stats>
      <Stat
        label="Offsets"
        note={isCompacted ? 'Compaction leaves fewer records' : 'Records and markers'}
      >
        {count(topic.offsets)}
      </Stat>
      <Stat label="Size">{bytes(topic.sizeBytes)}</Stat>
      <Stat label="Records in">{rate(topic.recordsPerSecond)}</Stat>
      <Stat label="Bytes in">{byteRate(topic.bytesPerSecond)}</Stat>
      <Stat label="Partitions × replicas">
        {count(topic.partitionCount)} × {topic.replicationFactor}
      </Stat>
      <Stat label="Retention" note={sizeLimit}>
        {isCompactedOnly ? 'Compacted' : (age ?? UNKNOWN)}
      </Stat>
    </Stats>
  )
}

const PARTITION_ORDER = { sort: 'partition', order: 'asc' } as const

function PartitionsTab({ topic }: { topic: TopicDetail }) {
  const number = (label: string, sort: keyof PartitionDetail, format = count, more = '') => {
    const cell = (one: PartitionDetail) => format(one[sort] as number | string | null)
    return { label, sort, class: `number ${more}`, cell }
  }
  const columns: Column<PartitionDetail>[] = [
    {
      label: 'Partition',
      sort: 'partition',
      cell: ({ partition }) => (
        <a class="name" href={href(['topics', topic.name, 'records'], { partition })}>
          Partition {partition}
        </a>
      ),
    },
    { label: 'Health', sort: 'health', cell: ({ health }) => <HealthBadge health={health} /> },
    { label: 'Leader and replicas', cell: (one) => <Replicas of={one} /> },
    number('Start offset', 'startOffset', count, 'minor'),
    number('Last stable offset', 'lastStableOffset', count, 'minor'),
    number('End offset', 'endOffset'),
    number('Size', 'sizeBytes', bytes as typeof count, 'minor'),
    number('Records/s', 'recordsPerSecond', compact as typeof count),
  ]
  const { sort, order } = currentOrder(PARTITION_ORDER)
  const rank = (one: PartitionDetail) =>
    sort === 'health' ? Number(one.health === 'healthy') : Number(one[sort as 'partition'])
  const rows = topic.partitions.toSorted((a, b) => (rank(a) - rank(b)) * (order === 'asc' ? 1 : -1))
  const add = (
    <ChangeButton
      label="Add partitions"
      class="small"
      isAllowed={topic.allowed.alter}
      dialog={<AddPartitions topic={topic} />}
    />
  )
  return (
    <Card title={plural(topic.partitionCount, 'partition')} aside={add} isFlush>
      <PagedTable
        label="Partitions"
        columns={columns}
        rows={rows}
        keyOf={({ partition }) => partition}
        order={PARTITION_ORDER}
      />
    </Card>
  )
}

function AddPartitions({ topic }: { topic: TopicDetail }) {
  const total = useSignal(String(topic.partitionCount + 1))
  const request = { topic: topic.name, partitionCount: parseInteger(total.value)! }
  return (
    <ChangeDialog
      title={`Add partitions to ${topic.name}`}
      verb="Add"
      route="growTopic"
      request={total.value.trim() === '' ? undefined : request}
      isDestructive
    >
      <Field label="New total" value={total} />
      <p>
        Partitions cannot be removed again. Many keys will map to another partition, so their new
        records may be consumed before their old ones.
      </p>
    </ChangeDialog>
  )
}

function ConsumersTab({ topic }: { topic: TopicDetail }) {
  return (
    <Card isFlush>
      {topic.omittedConsumers !== undefined && (
        <p class="card-body">{count(topic.omittedConsumers)} further groups are not listed.</p>
      )}
      <PagedTable
        label="Consumers"
        rows={topic.consumers}
        keyOf={({ group }) => group}
        columns={[
          { label: 'Group', class: 'wide', cell: ({ group }) => <GroupLink name={group} /> },
          { label: 'State', cell: (group) => <GroupState of={group} /> },
          { label: 'Lag', class: 'number', cell: ({ lag }) => count(lag) },
        ]}
        empty={
          <EmptyList what="consumers" gathered={{ data: topic }}>
            <Empty icon="groups" title="No consumers">
              <p>No group that you may describe reads this topic.</p>
            </Empty>
          </EmptyList>
        }
      />
    </Card>
  )
}

function SettingsTab({ topic }: { topic: TopicDetail }) {
  if (topic.settings === null) {
    return (
      <Empty icon="access" title="The settings are hidden">
        <p>Viewing them requires the DescribeConfigs permission on this topic.</p>
      </Empty>
    )
  }
  const filter = (route.value.query['q'] ?? '').toLowerCase()
  const rows = topic.settings
    .filter(({ name }) => name.includes(filter))
    .sort((a, b) => Number(a.isDefault) - Number(b.isDefault))
  const changed = topic.settings.filter(({ isDefault }) => !isDefault).length
  const columns: Column<Setting>[] = [
    {
      label: 'Setting',
      class: 'wraps',
      cell: ({ name, isDefault }) => (
        <>
          <code>{name}</code> {!isDefault && <Badge tone="info">Set on the topic</Badge>}
        </>
      ),
    },
    {
      label: 'Value',
      class: 'wraps',
      cell: (setting) => (
        <span class="row">
          <Text value={setting.value ?? UNKNOWN} />
          <span class="muted">{readable(setting)}</span>
        </span>
      ),
    },
    {
      label: 'Action',
      class: 'action',
      cell: (setting) => (
        <ChangeButton
          label="Edit"
          class="small"
          isAllowed={topic.allowed.configure}
          dialog={<EditSetting topic={topic.name} setting={setting} />}
        />
      ),
    },
  ]
  return (
    <>
      <div class="toolbar">
        <FilterBox label="Filter settings" />
        <small>{plural(changed, 'setting differs', 'settings differ')} from the defaults.</small>
      </div>
      <Card isFlush>
        <Table label="Settings" columns={columns} rows={rows} keyOf={({ name }) => name} />
      </Card>
    </>
  )
}

const HINTS: Readonly<Record<string, string>> = {
  '.ms': 'Milliseconds, or a duration such as 30m, 12h or 7d.',
  '.bytes': 'Bytes, or a size such as 500MB or 10GiB.',
}

function valueText(name: string, value: string | null) {
  const plain = readable({ name, value })
  return <Text value={plain === undefined ? (value ?? UNKNOWN) : `${plain} (${value})`} />
}

function EditSetting({ topic, setting }: { topic: string; setting: Setting }) {
  const { name } = setting
  const text = useSignal(setting.value ?? '')
  const value = ungrouped(text.value) || null
  return (
    <ChangeDialog
      title={`Change ${name}`}
      verb="Save"
      route="configureTopic"
      request={value === setting.value ? undefined : { topic, settings: [{ name, value }] }}
      isDestructive={/^(retention\.|cleanup\.policy)/.test(name)}
      details={({ changes: [change] }) => (
        <Facts
          of={{
            Before: valueText(name, change!.oldValue),
            After: valueText(name, change!.newValue),
          }}
        />
      )}
    >
      <Field
        label="Value"
        value={text}
        hint={HINTS[name.slice(name.lastIndexOf('.'))]}
        placeholder="Empty restores the default"
      />
    </ChangeDialog>
  )
}

function DeleteTopic({ name }: { name: string }) {
  return (
    <ChangeDialog
      title={`Delete topic ${name}`}
      verb="Delete topic"
      route="deleteTopic"
      request={{ topic: name }}
      confirmName={name}
      isDestructive
      onDone={() => navigate(href(['topics']))}
    />
  )
}
