/**
 * Coverage goals: rare events that a series of seeds must reach at least once, because a test that
 * never takes a branch proves nothing about it. They are detected in the logs and in the history.
 */
import { entriesOf, type History } from '../../checkers/history.ts'
import { SPARED } from '../faults/faults.ts'
import { FAULT_NAMES } from '../runner/plan.ts'

export interface CoverageGoal {
  readonly name: string
  /** The event to look for in the logs. */
  readonly event: string
  /** Lines with this error code do not count. */
  readonly exceptCode: string | undefined
}

const of = (name: string, event: string, exceptCode?: string): CoverageGoal => ({
  name,
  event,
  exceptCode,
})

const LOGGED_GOALS: readonly CoverageGoal[] = [
  of('a controller fails over', 'controller.elected'),
  of('a broker is fenced', 'controller.broker_fenced'),
  of('a peer process exits', 'peer.process_exited'),
  of('an ISR changes', 'isr.change_proposed'),
  of('a follower cuts its log', 'log.truncated'),
  of('a torn end is cut', 'log.torn_write'),
  of('a metadata log is cut', 'raft.log_truncated'),
  of('a snapshot is written', 'metadata.snapshot_written'),
  of('a snapshot is sent', 'raft.snapshot_installed'),
  of('a log fails', 'log.offline'),
  of('a failed sync is made up for', 'log.tail_rewritten'),
  of('a disk is full', 'replica.append_rejected', 'EMFILE'),
  of('corruption is found', 'log.corrupt_range'),
  of('corruption is repaired', 'log.range_repaired'),
  of('a log is compacted', 'log.compacted'),
  of('a coordinator is loaded', 'coordinator.loaded'),
  of('a coordinator loads a snapshot', 'coordinator.snapshot_loaded'),
  of('a coordinator snapshot is discarded', 'coordinator.snapshot_discarded'),
  of('a snapshot store fails', 'coordinator.snapshot_store_failed'),
  of('a group rebalances', 'group.rebalance_started'),
  of('a member is given up', 'group.member_expired'),
  of('preferred leaders come back', 'controller.preferred_leaders_elected'),
  of('a controller is waited for', 'isr.change_timed_out'),
]

/** Goals that are detected in the history: every fault, and some client outcomes. */
const HAPPENED: readonly string[] = [
  ...FAULT_NAMES,
  'down for good',
  'stopped for good',
  'cut off for good',
  'add-voter',
  'remove-voter',
  'static member rejoined',
  'retention',
  'topic recreated',
  'transaction committed',
  'transaction aborted',
  'producer fenced',
]

/** The product's `world.maybe` points, each of which must return true at least once. */
const MAYBES: readonly string[] = [
  'log.roll',
  'log.journal',
  'log.snapshot',
  'log.hints',
  'log.cold',
  'log.read',
  'log.checkpoint',
  'raft.snapshot',
  'raft.move',
  'raft.message',
  'coordinator.batch',
  'controller.repairs',
  'session.line',
  'isr.lag',
]

/** Returns the coverage goals that one run reached. */
export function reachedIn(run: {
  readonly logs: ReadonlyMap<string, string>
  readonly maybes: readonly string[]
  readonly history: History
}): Set<string> {
  const reached = new Set<string>([...run.maybes, ...happenedIn(run.history)])
  for (const log of run.logs.values()) {
    for (const { name, event, exceptCode } of LOGGED_GOALS) {
      const except = exceptCode === undefined ? '' : `(?!.*"code":"${exceptCode}")`
      if (!reached.has(name) && new RegExp(`${event}\\b${except}`).test(log)) reached.add(name)
    }
  }
  return reached
}

function happenedIn(history: History): string[] {
  const faults = entriesOf(history, 'fault').filter(({ target }) => !target.endsWith(SPARED))
  const names: string[] = faults.map(({ name }) => name)
  if (entriesOf(history, 'trim').some(({ retentionMs }) => retentionMs !== undefined)) {
    names.push('retention')
  }
  if (entriesOf(history, 'remade').length > 1) names.push('topic recreated')
  for (const { outcome, isFenced } of entriesOf(history, 'transacted')) {
    if (outcome !== 'unknown') names.push(`transaction ${outcome}`)
    if (isFenced) names.push('producer fenced')
  }
  const ids = new Map<string, string>()
  for (const { group, generation, instance, member } of entriesOf(history, 'assign')) {
    const key = `${group}/${generation}/${instance}`
    const before = ids.get(key)
    if (instance !== undefined && before !== undefined && before !== member) {
      names.push('static member rejoined')
    }
    ids.set(key, member)
  }
  return names
}

/** Returns the coverage goals that have not been reached. */
export function missedIn(reached: ReadonlySet<string>): string[] {
  return [...LOGGED_GOALS.map(({ name }) => name), ...HAPPENED, ...MAYBES].filter(
    (name) => !reached.has(name),
  )
}
