/**
 * Checks the functions of a release against every partition, before the release has written
 * anything. A task makes the same comparison when it opens, but by then other tasks may have run.
 *
 * Invariant: this module only reads. It neither ends nor waits for the transactions of others.
 */

import type { Reason } from '../doubts.ts'
import { changelogOf } from '../graph/definition.ts'
import type { Position } from '../partition.ts'
import { committedPositions } from '../predecessors.ts'
import { type Changelog, openChangelog } from '../state/changelog.ts'
import { FirstRows } from '../state/first-rows.ts'
import { type Probe, ROWS_MAX, RowSample } from '../stores/row-sample.ts'
import type { Store } from '../stores/store.ts'
import { sourceOf } from '../stores/store-form.ts'
import type { PlacementDeps } from '../topics/placed-state.ts'
import { changedFunction, compareSample, probesOf } from './task-stores.ts'
import type { Facts } from './verdict.ts'

/** How often a partition is compared, if its owner always commits at the wrong moment. */
const ROUNDS_MAX = 20

type Deps = Omit<PlacementDeps, 'notes'>

/** One partition of a table whose rows have results in the state of other operators. */
interface Subject {
  /** The position with which the samples of the table are committed. */
  readonly position: Position
  readonly table: Store
  readonly probes: readonly Probe[]
  readonly changelog: Changelog
  readonly rows: FirstRows
}

/** Throws KafkaError or ClientError. */
export async function changedFunctions(deps: Deps, facts: Facts): Promise<Reason[]> {
  const changed: Reason[] = []
  let pending = (
    await Promise.all(facts.positions.map((one) => subjectsOf(deps, facts, one)))
  ).flat()
  const stableEnds = () => Promise.all(pending.map(({ changelog }) => changelog.stableEnd()))
  for (let round = 0; round < ROUNDS_MAX && pending.length > 0; round++) {
    // A running instance may be committing, so the samples belong to the rows at either offset.
    const before = await stableEnds()
    const committed = await committedPositions(deps.cluster, deps.app)
    const after = await stableEnds()
    const undecided: Subject[] = []
    for (const [at, subject] of pending.entries()) {
      const { topic, partition } = subject.position
      const position = committed.find((one) => one.topic === topic && one.partition === partition)
      if (position === undefined) continue
      const isDecided =
        (await compareAt(deps, subject, position, before[at]!, changed)) ||
        (await compareAt(deps, subject, position, after[at]!, changed))
      if (isDecided) subject.rows.clear()
      else undecided.push(subject)
    }
    pending = undecided
  }
  return changed
}

async function subjectsOf({ cluster, app }: Deps, facts: Facts, position: Position) {
  const { topic, partition, samples = {} } = position
  const noted = probesOf(app, topic).filter(({ probe: { name } }) => {
    return Object.hasOwn(samples, name) && samples[name]![0] > 0
  })
  const subjects: Subject[] = []
  for (const table of new Set(noted.map((one) => one.table))) {
    const { name, isCopy } = table
    const source = isCopy ? { name, changelog: changelogOf(app.name, name) } : sourceOf(table)
    if (!facts.topicIds.has(source.changelog)) continue
    const changelog = await openChangelog(cluster, source, partition)
    const probes = noted.flatMap((one) => (one.table === table ? [one.probe] : []))
    subjects.push({ position, table, probes, changelog, rows: new FirstRows(changelog, ROWS_MAX) })
  }
  return subjects
}

/** Returns false if the rows before a changelog offset are not those of the position's samples. */
async function compareAt(
  { waiter }: Deps,
  { table, probes, rows }: Subject,
  position: Position,
  end: number,
  changed: Reason[],
): Promise<boolean> {
  const entries = await rows.before(end)
  let isDecided = true
  for (const probe of probes) {
    const sample = await RowSample.load(table, probe, entries, waiter)
    const verdict = compareSample(sample, position)
    if (verdict === 'other rows') isDecided = false
    if (verdict === 'other results') changed.push(changedFunction(sample))
  }
  return isDecided
}
