/** The jobs of a queue that ended in its dead-letter topic, and their replay. */
import { useSignal } from '@preact/signals'
import { useEffect, useState } from 'preact/hooks'
import type { FailedJob, GroupDetail, Replay } from '../../api/groups.ts'
import type { RequestOf, ResponseOf } from '../../api/routes.ts'
import { call, type RequestError, requestErrorOf } from '../api/client.ts'
import { useResource } from '../api/hooks.ts'
import { count, plural, UNKNOWN } from '../format.ts'
import { ChangeButton, ChangeDialog } from '../ui/change.tsx'
import { Dialog } from '../ui/dialog.tsx'
import { Choice } from '../ui/form.tsx'
import { Card, Empty } from '../ui/layout.tsx'
import { PayloadLine } from '../ui/payload.tsx'
import { Failure, Loaded } from '../ui/resource.tsx'
import { type Column, PAGE_SIZE, Table } from '../ui/table.tsx'
import { recordHref, Text, Time, TopicLink } from '../ui/text.tsx'
import { DiscardButton } from './queue-jobs.tsx'

const REPLAY_JOBS_MAX = 100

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
          <span class="muted">Replayed</span>
        ) : (
          <ChangeButton
            label="Replay"
            class="small"
            dialog={<ReplayDialog topic={topic} jobs={[job]} />}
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
                  dialog={<ReplayOldest topic={topic} group={group} />}
                />
              )}
              {jobs.length > 0 && (
                <>
                  <ChangeButton
                    label="Replay all"
                    class="small"
                    dialog={<ReplayAll topic={topic} group={group} />}
                  />
                  <DiscardButton group={group} />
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

async function oldestUnreplayed(topic: string, group: string): Promise<FailedJob[]> {
  const found: FailedJob[] = []
  let start: { from: 'oldest' } | { cursor: string } = { from: 'oldest' }
  for (;;) {
    const { jobs, end }: ResponseOf<'failedJobs'> = await call('failedJobs', {
      topic,
      group,
      limit: REPLAY_JOBS_MAX,
      ...start,
    })
    found.push(...unreplayed(jobs))
    const isDone = found.length >= REPLAY_JOBS_MAX || end.cursor === null || end.reason === 'end'
    if (isDone) return found.slice(0, REPLAY_JOBS_MAX)
    start = { cursor: end.cursor! }
  }
}

/** Starts at the oldest job whichever page is shown, so that successive replays keep log order. */
function ReplayOldest({ topic, group }: { topic: string; group: string }) {
  const [jobs, setJobs] = useState<FailedJob[] | undefined>(undefined)
  const [error, setError] = useState<RequestError | undefined>(undefined)
  useEffect(() => {
    oldestUnreplayed(topic, group).then(setJobs, (thrown) => setError(requestErrorOf(thrown)))
  }, [topic, group])
  if (jobs?.length) return <ReplayDialog topic={topic} jobs={jobs} />
  const status = jobs ? 'Found no job that has not been replayed.' : 'Finding the oldest jobs…'
  return (
    <Dialog title="Replay jobs">
      <div class="dialog-body">{error ? <Failure error={error} /> : status}</div>
    </Dialog>
  )
}

/** Replays in log order, and leaves out the jobs that fail again meanwhile. */
async function replayAll(topic: string, group: string, onStatus: (text: string) => void) {
  const found: FailedJob[] = []
  for (let start: { from: 'oldest' } | { cursor: string } | null = { from: 'oldest' }; start; ) {
    const request: RequestOf<'failedJobs'> = { topic, group, limit: REPLAY_JOBS_MAX, ...start }
    const { jobs, end }: ResponseOf<'failedJobs'> = await call('failedJobs', request)
    found.push(...unreplayed(jobs))
    start = end.cursor === null || end.reason === 'end' ? null : { cursor: end.cursor }
  }
  let replayed = 0
  for (let at = 0; at < found.length; at += REPLAY_JOBS_MAX) {
    const jobs = found
      .slice(at, at + REPLAY_JOBS_MAX)
      .map(({ record: { partition, offset } }) => ({ partition, offset }))
    const result = await call('replayJobs', { topic, jobs })
    const refused = result.jobs.find(({ needsAllGroups }) => needsAllGroups)
    if (refused) return onStatus(`Replayed ${plural(replayed, 'job')}. ${refused.error}.`)
    replayed += result.jobs.filter(({ target }) => target !== null).length
    onStatus(`Replayed ${replayed} of ${plural(found.length, 'job')}…`)
  }
  const rest =
    replayed < found.length ? ' Replay the others singly to see why they were skipped.' : ''
  onStatus(`Replayed ${replayed} of ${plural(found.length, 'job')}.${rest}`)
}

function ReplayAll({ topic, group }: { topic: string; group: string }) {
  const [status, setStatus] = useState<string | undefined>(undefined)
  const [error, setError] = useState<RequestError | undefined>(undefined)
  const start = () => {
    setStatus('Finding the jobs…')
    replayAll(topic, group, setStatus).catch((thrown) => setError(requestErrorOf(thrown)))
  }
  return (
    <Dialog title="Replay all failed jobs">
      <div class="dialog-body">
        <p role="status">{status ?? 'Each job is added to its queue again, oldest first.'}</p>
        {error && <Failure error={error} />}
        {status === undefined && (
          <button type="button" onClick={start}>
            Replay all
          </button>
        )}
      </div>
    </Dialog>
  )
}

function ReplayDialog({ topic, jobs }: { topic: string; jobs: readonly FailedJob[] }) {
  const positions = jobs.map(({ record: { partition, offset } }) => ({ partition, offset }))
  const unverified = useSignal<'Skip' | 'Replay'>('Skip')
  const reach = useSignal<'Own group' | 'All groups'>('Own group')
  const allGroups = reach.value === 'All groups'
  const details = (result: Replay) => (
    <>
      {(allGroups || result.jobs.some(({ needsAllGroups }) => needsAllGroups)) && (
        <Choice label="Deliver the jobs to" value={reach} options={['Own group', 'All groups']} />
      )}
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
  return (
    <ChangeDialog
      title={`Replay ${plural(jobs.length, 'job')}`}
      verb="Replay"
      route="replayJobs"
      request={{
        topic,
        jobs: positions,
        allGroups,
        allowUnverified: unverified.value === 'Replay',
      }}
      details={details}
      problemOf={(result) => (canProceed(result) ? undefined : failuresOf(result))}
    >
      <p>
        Each job is produced to its original topic again. It stays in the dead-letter topic, and is
        marked as replayed.
        {jobs.length === REPLAY_JOBS_MAX && ' Repeat this for any later jobs.'}
      </p>
    </ChangeDialog>
  )
}
