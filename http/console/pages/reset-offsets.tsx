/** The dialog that resets the offsets of a group, with a preview of each partition. */
import { useSignal } from '@preact/signals'
import type { GroupDetail, OffsetReset } from '../../api/groups.ts'
import type { RequestOf } from '../../api/routes.ts'
import { count, plural, ungrouped } from '../format.ts'
import { ChangeDialog } from '../ui/change.tsx'
import { Choice, Field, type Options, TimeField } from '../ui/form.tsx'
import { type Column, Table } from '../ui/table.tsx'
import { Badge } from '../ui/text.tsx'

type Target = RequestOf<'resetOffsets'>['to']
type Row = OffsetReset['partitions'][number]

const PREVIEW_ROWS_MAX = 200

const TARGETS: Options<Target> = [
  ['earliest', 'The earliest offset'],
  ['latest', 'The latest offset'],
  ['timestamp', 'A time'],
  ['offset', 'An offset'],
  ['shift', 'A distance from the current offset'],
]

function effectOf({ currentOffset, newOffset, error }: Row) {
  if (error !== null) return <Badge tone="bad">{error}</Badge>
  if (currentOffset === null) return 'First offset'
  const distance = BigInt(newOffset) - BigInt(currentOffset)
  if (distance === 0n) return 'No change'
  return distance > 0n ? `Skips ${count(distance)}` : `Rereads ${count(-distance)}`
}

const COLUMNS: readonly Column<Row>[] = [
  { label: 'Partition', class: 'wide', cell: ({ topic, partition }) => `${topic}-${partition}` },
  { label: 'Current', class: 'number', cell: ({ currentOffset }) => count(currentOffset) },
  { label: 'New', class: 'number', cell: ({ newOffset }) => count(newOffset) },
  { label: 'Effect', class: 'number', cell: effectOf },
]

function problemOf({ blocker, partitions }: OffsetReset): string | undefined {
  const failed = partitions.filter(({ error }) => error !== null).length
  return blocker ?? (failed > 0 ? `${plural(failed, 'partition')} cannot be reset.` : undefined)
}

export function ResetOffsets({ group }: { group: GroupDetail }) {
  const to = useSignal<Target>('earliest')
  const topic = useSignal('')
  const partitions = useSignal('')
  const number = useSignal('')
  const timeMs = useSignal<number | undefined>(undefined)
  const isNumeric = to.value === 'offset' || to.value === 'shift'
  const isTimed = to.value === 'timestamp'
  const value = isNumeric
    ? ungrouped(number.value)
    : isTimed
      ? String(timeMs.value ?? '')
      : undefined
  const chosen = topic.value === '' ? [] : partitions.value.split(/[ ,]+/).filter(Boolean)
  const request = {
    group: group.group,
    topic: topic.value || undefined,
    partitions: chosen.length === 0 ? undefined : chosen.map(Number),
    to: to.value,
    value,
  }
  const setTime = (ms: number | undefined) => {
    timeMs.value = ms
  }
  return (
    <ChangeDialog
      title={`Reset the offsets of ${group.group}`}
      verb="Reset offsets"
      route="resetOffsets"
      request={value === '' || value === '-' ? undefined : request}
      isDestructive
      problemOf={problemOf}
      details={(result) => (
        <>
          <Table
            label="Preview"
            columns={COLUMNS}
            rows={result.partitions.slice(0, PREVIEW_ROWS_MAX)}
            keyOf={(row) => `${row.topic} ${row.partition}`}
          />
          {result.partitions.length > PREVIEW_ROWS_MAX && (
            <small>
              and {result.partitions.length - PREVIEW_ROWS_MAX} more, which are reset too
            </small>
          )}
        </>
      )}
    >
      <div class="fields">
        <Choice label="Reset to" value={to} options={TARGETS} />
        {isNumeric && <Field label={to.value === 'shift' ? 'Distance' : 'Offset'} value={number} />}
        {isTimed && <TimeField label="Time" ms={timeMs.value} onChange={setTime} />}
      </div>
      <div class="fields">
        <Choice label="Topic" value={topic} options={[['', 'All topics'], ...group.topics]} />
        {topic.value !== '' && <Field label="Partitions" value={partitions} placeholder="All" />}
      </div>
    </ChangeDialog>
  )
}
