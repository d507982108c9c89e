/** The job counts and keys of a queue, and the dialogs that pause it and cancel its jobs. */
import { useSignal } from '@preact/signals'
import type { GroupDetail } from '../../api/groups.ts'
import type { ResponseOf } from '../../api/routes.ts'
import { useResource } from '../api/hooks.ts'
import { count, lagTime } from '../format.ts'
import { ChangeButton, ChangeDialog } from '../ui/change.tsx'
import { pausedText } from '../ui/cluster.tsx'
import { Choice, Field } from '../ui/form.tsx'
import { Card, Empty, Stat, Stats } from '../ui/layout.tsx'
import { Loaded } from '../ui/resource.tsx'
import { type Column, PagedTable } from '../ui/table.tsx'
import { Text, TopicLink } from '../ui/text.tsx'

type Jobs = ResponseOf<'queueJobs'>

export function QueueTotals({ group, jobs }: { group: GroupDetail; jobs: Jobs }) {
  const isPaused = Boolean(group.pausedQueues?.length)
  const oldest = `Oldest unfinished: ${lagTime(group.lagSeconds)}`
  return (
    <Stats>
      <Stat
        label="Waiting"
        tone={isPaused ? 'warn' : 'plain'}
        note={isPaused ? <Text value={pausedText(group)} /> : oldest}
      >
        {count(jobs.waiting)}
      </Stat>
      <Stat label="Delayed" note="Not due yet, or in a backoff">
        {count(jobs.delayed)}
      </Stat>
      <Stat label="Running" note="Locked by odradek/queue workers">
        {count(jobs.running)}
      </Stat>
      <Stat label="Failed" tone={jobs.failed ? 'bad' : 'plain'} note="Not replayed or discarded">
        {count(jobs.failed)}
      </Stat>
      <Stat label="Workers">{count(group.memberCount)}</Stat>
    </Stats>
  )
}

/** Without workers, each request makes the leaders read the backlog. */
const KEYS_POLL_MS = 15_000

const KEY_COLUMNS: readonly Column<ResponseOf<'queueKeys'>['items'][number]>[] = [
  {
    label: 'Key',
    class: 'wide',
    cell: ({ key, keyEncoding }) =>
      key === null ? (
        <span class="muted">No key</span>
      ) : (
        <Text value={keyEncoding ? `${keyEncoding}:${key}` : key} />
      ),
  },
  { label: 'Queue', class: 'minor', cell: ({ queue }) => <TopicLink name={queue} /> },
  { label: 'Waiting', class: 'number', cell: ({ waiting }) => count(waiting) },
  { label: 'Retrying', class: 'number', cell: ({ retrying }) => count(retrying) },
  { label: 'Running', class: 'number', cell: ({ running }) => count(running) },
  {
    label: 'Actions',
    cell: ({ queue, key, keyEncoding }) =>
      key !== null && !keyEncoding && <CancelButton queues={[queue]} jobKey={key} />,
  },
]

export function KeysTab({ group }: { group: GroupDetail }) {
  const resource = useResource('queueKeys', { group: group.group }, KEYS_POLL_MS)
  return (
    <Loaded resource={resource}>
      {({ items, isComplete }) => (
        <Card
          title="Longest backlogs"
          aside={isComplete ? undefined : 'Only some jobs could be read'}
          isFlush
        >
          <PagedTable
            label="Keys"
            columns={KEY_COLUMNS}
            rows={items}
            keyOf={({ queue, key, keyEncoding }) => JSON.stringify([queue, key, keyEncoding])}
            empty={
              <Empty icon="queues" title="No keys to show">
                <p>
                  {isComplete
                    ? 'All jobs that are due have finished.'
                    : 'Listing keys needs the Read permission on the queue.'}
                </p>
              </Empty>
            }
          />
        </Card>
      )}
    </Loaded>
  )
}

interface CancelProps {
  readonly queues: readonly string[]
  readonly jobKey?: string
}

export function CancelButton(props: CancelProps) {
  return <ChangeButton label="Cancel jobs" dialog={<CancelJobs {...props} />} />
}

const SELECTIONS = [
  ['key', 'All unfinished jobs with a key'],
  ['id', 'The job with an ID'],
] as const

function CancelJobs({ queues, jobKey }: CancelProps) {
  const topic = useSignal(queues[0]!)
  const by = useSignal<'key' | 'id'>('key')
  const text = useSignal(jobKey ?? '')
  const isComplete = text.value !== '' || (by.value === 'key' && jobKey === '')
  return (
    <ChangeDialog
      title="Cancel jobs"
      verb="Cancel these jobs"
      route="cancelJobs"
      request={isComplete ? { topic: topic.value, [by.value]: text.value } : undefined}
      isDestructive
    >
      {queues.length > 1 && <Choice label="Queue" value={topic} options={queues} />}
      <Choice label="What to cancel" value={by} options={SELECTIONS} />
      <Field label={by.value === 'key' ? 'Key' : 'ID'} value={text} isRequired={!isComplete} />
      <p>A waiting job never starts, and a running one is aborted. No replay brings them back.</p>
    </ChangeDialog>
  )
}

export function PauseButtons({ group }: { group: GroupDetail }) {
  const paused = group.pausedQueues?.length ?? 0
  return (
    <>
      {paused < group.topics.length && <PauseButton group={group.group} verb="Pause" />}
      {paused > 0 && <PauseButton group={group.group} verb="Resume" />}
    </>
  )
}

function PauseButton({ group, verb }: { group: string; verb: 'Pause' | 'Resume' }) {
  const dialog = (
    <ChangeDialog
      title={`${verb} ${group}`}
      verb={verb}
      route="pauseQueue"
      request={{ group, isPaused: verb === 'Pause' }}
    >
      <p>While a queue is paused, jobs can be added and running jobs continue, but none starts.</p>
    </ChangeDialog>
  )
  return <ChangeButton label={verb} dialog={dialog} />
}
