/** The jobs of a queue that ended in its dead-letter topic, and their replay. */
import { useSignal } from '@preact/signals'
import { useState } from 'preact/hooks'
import type { FailedJob, GroupDetail, QueueReplay, Replay } from '../../api/groups.ts'
import { useResource } from '../api/hooks.ts'
import { count, plural, UNKNOWN } from '../format.ts'
import { ChangeButton, ChangeDialog } from '../ui/change.tsx'
import { Choice } from '../ui/form.tsx'
import { Card, Empty } from '../ui/layout.tsx'
import { PayloadLine } from '../ui/payload.tsx'
import { Loaded } from '../ui/resource.tsx'
import { type Column, PAGE_SIZE, Table } from '../ui/table.tsx'
import { recordHref, Text, Time, TopicLink } from '../ui/text.tsx'
import { DiscardButton } from './queue-jobs.tsx'

const OLDEST_JOBS = 100

const keyOf = ({ record }: FailedJob) => `${record.partition} ${record.offset}`
const unreplayed = (jobs: readonly FailedJob[]) => jobs.filter(({ isReplayed }) => !isReplayed)

export function FailedJobsTab({ group }: { group: GroupDetail }) {
  const topics = group.deadLetterTopics ?? (group.deadLetterTopic ? [group.deadLetterTopic] : [])
  if (topics.length > 0) {
    return (
      <>
        {topics.map((topic) => (
          <FailedJobs key={topic} group={group.group} topic={topic} />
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

function columnsOf(topic: string): Column<FailedJob>[] {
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
      cell: ({ source }) =>
        source === null ? (
          UNKNOWN
        ) : (
          <a href={recordHref(source.topic, source.partition, source.offset)}>
            <Text value={`${source.topic}-${source.partition} · ${source.offset}`} />
          </a>
        ),
    },
    {
      label: 'Value',
      class: 'clipped minor',
      cell: (job) => <PayloadLine payload={job.record.value} />,
    },
    { label: 'Reason', class: 'wide', cell: ({ message }) => <Text value={message ?? UNKNOWN} /> },
    { label: 'Attempts', class: 'number minor', cell: (job) => count(job.deliveryCount) },
    {
      label: 'Action',
      class: 'number',
      cell: (job) =>
        job.isReplayed ? (
          <span class="muted">Replayed or discarded</span>
        ) : (
          <ChangeButton
            label="Replay"
            class="small"
            dialog={<ReplayOne topic={topic} job={job} />}
          />
        ),
    },
  ]
}

function FailedJobs({ group, topic }: { group: string; topic: string }) {
  const [cursor, setCursor] = useState<string | undefined>(undefined)
  const request = { topic, group, cursor, limit: PAGE_SIZE, times: 'iso' } as const
  const resource = useResource('failedJobs', request, 5000)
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
                  dialog={<ReplayQueue topic={topic} group={group} limit={OLDEST_JOBS} />}
                />
              )}
              {jobs.length > 0 && (
                <>
                  <ChangeButton
                    label="Replay all"
                    class="small"
                    dialog={<ReplayQueue topic={topic} group={group} />}
                  />
                  <DiscardButton group={group} topic={topic} />
                </>
              )}
            </>
          }
          isFlush
        >
          <Table
            label="Failed jobs"
            columns={columnsOf(topic)}
            rows={jobs}
            keyOf={keyOf}
            empty={
              <Empty icon="good" title={end.cursor ? 'None found so far' : 'No failed jobs'} />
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

function ReplayQueue(request: { topic: string; group: string; limit?: number }) {
  const { options, details } = useReplayChoices()
  const { topic, group, limit } = request
  return (
    <ChangeDialog
      title={limit === undefined ? 'Replay all failed jobs' : 'Replay the oldest failed jobs'}
      verb="Replay"
      route="replayQueue"
      request={{ topic, group, limit, ...options }}
      details={details}
      problemOf={problemOf}
    >
      {EXPLANATION}
    </ChangeDialog>
  )
}

function ReplayOne({ topic, job }: { topic: string; job: FailedJob }) {
  const { options, details } = useReplayChoices()
  const { partition, offset } = job.record
  return (
    <ChangeDialog
      title="Replay this job"
      verb="Replay"
      route="replayJobs"
      request={{ topic, jobs: [{ partition, offset }], ...options }}
      details={details}
      problemOf={failuresOf}
    >
      {EXPLANATION}
    </ChangeDialog>
  )
}
