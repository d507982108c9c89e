/** The jobs of a queue that ended in its dead-letter topic, and their replay or discard. */
import { useSignal } from '@preact/signals'
import { useState } from 'preact/hooks'
import { plainTextOf } from '../../api/display.ts'
import type { FailedJob, GroupDetail, QueueReplay, Replay } from '../../api/groups.ts'
import type { RequestOf } from '../../api/routes.ts'
import { useResource } from '../api/hooks.ts'
import { count, plural, UNKNOWN } from '../format.ts'
import { hrefWith, route } from '../location.ts'
import { ChangeButton, ChangeDialog } from '../ui/change.tsx'
import { Choice } from '../ui/form.tsx'
import { Card, Empty } from '../ui/layout.tsx'
import { PayloadLine } from '../ui/payload.tsx'
import { Loaded } from '../ui/resource.tsx'
import { type Column, FilterBox, PAGE_SIZE, QueryToggle, Table } from '../ui/table.tsx'
import { recordHref, Text, Time, TopicLink } from '../ui/text.tsx'

const OLDEST_JOBS = 100

/** The failed jobs of a group in one dead-letter topic, or only those with one key. */
interface Selection {
  readonly group: string
  readonly topic: string
  readonly key: string | undefined
}

const keyOf = ({ record }: FailedJob) => `${record.partition} ${record.offset}`
const unreplayed = (jobs: readonly FailedJob[]) => jobs.filter(({ isReplayed }) => !isReplayed)

export function FailedJobsTab({ group }: { group: GroupDetail }) {
  const topics = group.deadLetterTopics ?? (group.deadLetterTopic ? [group.deadLetterTopic] : [])
  const { q: key, handled } = route.value.query
  if (topics.length > 0) {
    return (
      <>
        <div class="toolbar">
          <FilterBox label="Exact key" />
          <QueryToggle name="handled" label="Show replayed and discarded jobs" />
        </div>
        {topics.map((topic) => (
          <FailedJobs
            key={JSON.stringify([topic, key, handled])}
            selection={{ group: group.group, topic, key }}
            isPending={handled !== 'true'}
          />
        ))}
      </>
    )
  }
  return (
    <Card isFlush>
      <Empty icon="queues" title="No dead-letter topic that you may describe">
        <p>
          Set <code>errors.deadletterqueue.topic.name</code> on this group to keep the jobs that are
          rejected or that run out of attempts.
        </p>
      </Empty>
    </Card>
  )
}

function KeyCell({ record: { key } }: FailedJob) {
  const text = key && plainTextOf(key)
  if (!text) return <PayloadLine payload={key} />
  return (
    <a href={hrefWith({ q: text })} title="Show only the jobs with this key">
      <Text value={text} />
    </a>
  )
}

function columnsOf({ group, topic }: Selection): Column<FailedJob>[] {
  return [
    {
      label: 'Failed at',
      cell: ({ record }) => (
        <a href={recordHref(topic, record.partition, record.offset)}>
          <Time ms={Number(record.timestampMs)} />
        </a>
      ),
    },
    {
      label: 'Job',
      class: 'minor',
      cell: ({ source }) =>
        source === null ? (
          UNKNOWN
        ) : (
          <a href={recordHref(source.topic, source.partition, source.offset)}>
            <Text value={`${source.topic}-${source.partition} · ${source.offset}`} />
          </a>
        ),
    },
    { label: 'Key', class: 'clipped', cell: (job) => <KeyCell {...job} /> },
    {
      label: 'Value',
      class: 'clipped minor',
      cell: (job) => <PayloadLine payload={job.record.value} />,
    },
    { label: 'Reason', class: 'wide', cell: ({ message }) => <Text value={message ?? UNKNOWN} /> },
    { label: 'Attempts', class: 'number minor', cell: (job) => count(job.deliveryCount) },
    {
      label: 'Action',
      class: 'action',
      cell: ({ isReplayed, record: { partition, offset } }) =>
        isReplayed ? (
          <span class="muted">Replayed or discarded</span>
        ) : (
          <>
            <ChangeButton
              label="Replay"
              class="small"
              dialog={<ReplayOne topic={topic} jobs={[{ partition, offset }]} />}
            />{' '}
            <ChangeButton
              label="Discard"
              class="small"
              dialog={<Discard request={{ group, topic, job: { partition, offset } }} />}
            />
          </>
        ),
    },
  ]
}

function FailedJobs({ selection, isPending }: { selection: Selection; isPending: boolean }) {
  const { topic, key } = selection
  const [cursor, setCursor] = useState<string | undefined>(undefined)
  const request = {
    ...selection,
    pending: isPending,
    cursor,
    limit: PAGE_SIZE,
    times: 'iso',
  } as const
  const resource = useResource('failedJobs', request, 5000)
  const extent = key === undefined ? 'all' : 'this key'
  return (
    <Loaded resource={resource}>
      {({ jobs, end }) => (
        <Card
          title="Failed jobs"
          aside={
            <>
              <span>
                Kept in <TopicLink name={topic} />
              </span>
              {(unreplayed(jobs).length > 1 || cursor !== undefined || end.cursor !== null) && (
                <ChangeButton
                  label="Replay oldest first"
                  class="small"
                  dialog={<ReplayQueue request={{ ...selection, limit: OLDEST_JOBS }} />}
                />
              )}
              {(jobs.length > 0 || cursor !== undefined || end.cursor !== null) && (
                <>
                  <ChangeButton
                    label={`Replay ${extent}`}
                    class="small"
                    dialog={<ReplayQueue request={selection} />}
                  />
                  <ChangeButton
                    label={`Discard ${extent}`}
                    class="small"
                    dialog={<Discard request={selection} />}
                  />
                </>
              )}
            </>
          }
          isFlush
        >
          <Table
            label="Failed jobs"
            columns={columnsOf(selection)}
            rows={jobs}
            keyOf={keyOf}
            empty={
              <Empty
                icon="good"
                title={
                  end.cursor
                    ? 'None found so far'
                    : `No failed jobs${key === undefined ? '' : ' with this key'}`
                }
              />
            }
          />
          {(cursor !== undefined || end.cursor !== null) && (
            <div class="pager">
              <span>{end.failures.length > 0 && 'Some partitions could not be read.'}</span>
              <button type="button" disabled={!cursor} onClick={() => setCursor(undefined)}>
                Newest
              </button>
              <button type="button" disabled={!end.cursor} onClick={() => setCursor(end.cursor!)}>
                Older
              </button>
            </div>
          )}
        </Card>
      )}
    </Loaded>
  )
}

function failuresOf({ jobs, isApplied }: Replay): string | undefined {
  const failed = jobs.filter(({ error }) => error !== null)
  if (failed.length === 0) return undefined
  const outcome = isApplied ? 'had an error' : 'cannot be replayed'
  return `${failed.length} of ${plural(jobs.length, 'job')} ${outcome}: ${failed[0]!.error}`
}

/** A forged letter must not keep the others from being replayed. */
const canProceed = ({ jobs, isApplied }: Replay) =>
  !isApplied && jobs.some(({ target }) => target !== null)

/** The choices that a preview may call for. */
function useReplayChoices() {
  const unverified = useSignal<'Skip' | 'Replay'>('Skip')
  const details = (result: Replay) => (
    <>
      {canProceed(result) && <Text value={failuresOf(result) ?? ''} />}
      {result.jobs.some(({ isUnverified }) => isUnverified) && (
        <Choice
          label="Unverified jobs, which may be forged"
          value={unverified}
          options={['Skip', 'Replay']}
        />
      )}
    </>
  )
  return { options: { allowUnverified: unverified.value === 'Replay' }, details }
}

const EXPLANATION = <p>Each job is added to its queue again, and is marked as replayed.</p>

function problemOf({ rest, failed, summary }: QueueReplay): string | undefined {
  return rest === undefined && failed > 0 ? summary : undefined
}

function ReplayQueue({ request }: { request: RequestOf<'replayQueue'> }) {
  const { options, details } = useReplayChoices()
  return (
    <ChangeDialog
      title={request.limit === undefined ? 'Replay failed jobs' : 'Replay the oldest failed jobs'}
      verb="Replay"
      route="replayQueue"
      request={{ ...request, ...options }}
      details={details}
      problemOf={problemOf}
    >
      {EXPLANATION}
    </ChangeDialog>
  )
}

function ReplayOne({ topic, jobs }: RequestOf<'replayJobs'>) {
  const { options, details } = useReplayChoices()
  return (
    <ChangeDialog
      title="Replay this job"
      verb="Replay"
      route="replayJobs"
      request={{ topic, jobs, ...options }}
      details={details}
      problemOf={failuresOf}
    >
      {EXPLANATION}
    </ChangeDialog>
  )
}

function Discard({ request }: { request: RequestOf<'discardJobs'> }) {
  return (
    <ChangeDialog
      title={request.job ? 'Discard this job' : 'Discard failed jobs'}
      verb="Discard"
      route="discardJobs"
      request={request}
      isDestructive
    >
      <p>A discarded job stays in the dead-letter topic until it expires, but no replay runs it.</p>
    </ChangeDialog>
  )
}
