/** Whatever happens to a deployment, the application gives the results of brute force or stops. */
import assert from 'node:assert/strict'
import { seeds, shortOrLong } from '../../base/testing/test-run.ts'
import type { Cause } from './history/deployment.ts'
import { type History, historyOf, playHistory } from './history/play.ts'
import { LOOKUPS } from './history/program.ts'

const BACK = ['deploy the previous version'] as const

/** The histories that have had wrong results or needless stops, with the stops that they need. */
const KNOWN: Record<string, History & { readonly stops: readonly Cause[] }> = {
  'keeps the changes of a table when a backlog is skipped': {
    features: ['billing'],
    steps: [['skip to the end']],
    stops: [],
  },
  'does not continue a sum that a rollback has interrupted': {
    features: ['sums'],
    steps: [['add a sum'], ['traffic'], BACK, ['traffic'], BACK, ['traffic']],
    stops: ['new sum', 'returned sum'],
  },
  'finds the rows of a fast host, live and in a backlog': {
    features: ['billing'],
    steps: [['write from a fast host'], ['pause', 'write from a fast host']],
    stops: [],
  },
  ...Object.fromEntries(
    shortOrLong([], LOOKUPS.slice(1)).map((lookup) => [
      `finds the rows of a fast host with the lookup '${lookup}'`,
      { features: ['billing'], lookup, steps: [['write from a fast host']], stops: [] },
    ]),
  ),
  'stops after each pause in which compaction has removed rows': {
    features: ['billing'],
    steps: [['compact during a pause'], ['pause', 'traffic'], ['compact during a pause']],
    stops: ['compacted rows', 'compacted rows'],
  },
  'counts the punctual events after those of a fast device in a replay': {
    features: ['windows'],
    steps: [['pause', 'upload from a fast device']],
    stops: [],
  },
  'rejects a query for windows that have expired': {
    features: ['windows'],
    steps: [['let a week pass']],
    stops: ['expired windows'],
  },
  'needs sendsTo for a table that a handler writes': {
    features: ['relay'],
    steps: [['pause', 'traffic', 'traffic'], ['lose the local state']],
    stops: ['undeclared send'],
  },
  'erases a row from the copy of a compacted topic': {
    features: ['copy'],
    steps: [['compact during a pause']],
    stops: ['dropped tombstones'],
  },
  'reports deleted input together with the other reasons, also before a start': {
    features: ['sums'],
    steps: [['add a sum after retention has deleted unread input']],
    stops: ['new sum', 'deleted records'],
  },
  'continues if retention has deleted only an aborted transaction': {
    features: ['sums'],
    steps: [['abort a transaction, which retention deletes'], ['traffic']],
    stops: [],
  },
}

describe('a stream application', () => {
  for (const [name, history] of Object.entries(KNOWN)) {
    it(name, async () => {
      const stops = await playHistory(1, history)
      assert.deepEqual(
        stops.filter((cause) => cause !== 'other version'),
        history.stops,
      )
    })
  }

  for (const seed of seeds(shortOrLong(1, 60), 1)) {
    it(`is right or stops for a reason in the history of seed ${seed}`, async () => {
      await playHistory(seed, historyOf(seed))
    })
  }
})
