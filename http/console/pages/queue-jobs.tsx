/** The job counts of a queue, and the dialogs that pause it and discard its failed jobs. */
import type { GroupDetail } from '../../api/groups.ts'
import type { ResponseOf } from '../../api/routes.ts'
import { count, lagTime } from '../format.ts'
import { ChangeButton, ChangeDialog } from '../ui/change.tsx'
import { Stat, Stats } from '../ui/layout.tsx'

type Jobs = ResponseOf<'queueJobs'>

export function QueueTotals({ group, jobs }: { group: GroupDetail; jobs: Jobs }) {
  const oldest = `Oldest unfinished: ${lagTime(group.lagSeconds)}`
  return (
    <Stats>
      <Stat
        label="Waiting"
        tone={jobs.isPaused ? 'warn' : 'plain'}
        note={jobs.isPaused ? 'Paused' : oldest}
      >
        {count(jobs.waiting)}
      </Stat>
      <Stat label="Delayed" note="Not due yet, or in a backoff">
        {count(jobs.delayed)}
      </Stat>
      <Stat label="Running" note="Locked by odradek/queue workers">
        {count(jobs.running)}
      </Stat>
      <Stat
        label="Failed"
        tone={jobs.failed ? 'bad' : 'plain'}
        note="Dead letters not replayed, of any queue"
      >
        {count(jobs.failed)}
      </Stat>
      <Stat label="Workers">{count(group.memberCount)}</Stat>
    </Stats>
  )
}

export function PauseButton({ group, jobs }: { group: string; jobs: Jobs }) {
  const verb = jobs.isPaused ? 'Resume' : 'Pause'
  const dialog = (
    <ChangeDialog
      title={`${verb} ${group}`}
      verb={verb}
      route="pauseQueue"
      request={{ group, isPaused: !jobs.isPaused }}
    >
      <p>While a queue is paused, jobs can be added and running jobs continue, but none starts.</p>
    </ChangeDialog>
  )
  return <ChangeButton label={verb} dialog={dialog} />
}

export function DiscardButton({ group, topic }: { group: string; topic: string }) {
  const dialog = (
    <ChangeDialog
      title="Discard all failed jobs"
      verb="Discard"
      route="discardJobs"
      request={{ group, topic }}
      isDestructive
    >
      <p>The jobs stay in the dead-letter topic until they expire, but no replay runs them.</p>
    </ChangeDialog>
  )
  return <ChangeButton label="Discard all" class="small" dialog={dialog} />
}
