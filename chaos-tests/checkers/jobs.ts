/** Checks that a queue delivers its jobs at least once. */
import { entriesOf, type History, type Violation } from './history.ts'

export function lostJobs(history: History): Violation[] {
  return entriesOf(history, 'job')
    .filter(({ outcome, runs }) => outcome === 'ok' && runs === 0)
    .map(({ value, endMs }) => ({
      checker: 'lost-job',
      message: `the job ${value} was added at ${Math.round(endMs!)} ms, but never ran`,
    }))
}
