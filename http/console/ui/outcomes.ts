/** Reports what has become of a change: started, done, failed, or nothing to do. */
import type { Change } from '../../api/common.ts'
import { call, requestErrorOf } from '../api/client.ts'
import { isRejection, refresh } from '../api/hooks.ts'
import { toast } from './dialog.tsx'

const TASK_POLL_MS = 1500

const ENDINGS = {
  done: ['Done', 'good'],
  failed: ['Failed', 'bad'],
  unknown: ['Ended', 'warn'],
} as const

/** The tasks that this tab follows. Changing the limit of a rebalance names its task again. */
const followed = new Map<string, object>()

/** For a task that the user has cancelled, whose end is no news. */
export const stopFollowing = (task: string): void => void followed.delete(task)

export function reportChange({ isApplied, summary, task }: Change, href?: string): void {
  if (!isApplied) toast(`Nothing was changed. ${summary}`, { tone: 'info' })
  else if (task === undefined) toast(`Done: ${summary}`, { href })
  else {
    toast(`Started: ${summary}`, { tone: 'info', subject: task })
    void follow(task)
  }
}

/** Outlasts a change of the page and an outage of the node. */
async function follow(task: string): Promise<void> {
  const own = {}
  followed.set(task, own)
  for (;;) {
    await new Promise((resolve) => setTimeout(resolve, TASK_POLL_MS))
    if (followed.get(task) !== own) return
    if (document.hidden) continue
    try {
      const { state, summary } = await call('task', { task })
      if (state === 'running' || followed.get(task) !== own) continue
      const [word, tone] = ENDINGS[state]
      refresh()
      return toast(`${word}: ${summary}`, { tone, stays: true, subject: task })
    } catch (thrown) {
      const error = requestErrorOf(thrown)
      if (error.status === 401) return
      if (isRejection(error)) {
        return toast(`The outcome of the change is unknown. ${error.message}`, { tone: 'warn' })
      }
    }
  }
}
