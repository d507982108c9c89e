/**
 * Keeps two versions from running together if their operators with state or their repartition
 * topics differ. The group assigns only topics, so one version would process records that the
 * other's state needs, both would write the same store, or one would fill a topic that no one
 * reads.
 */
import { describeGroup } from '../../client/admin/groups.ts'
import { remoteRequests } from '../../client/admin/requests.ts'
import { conflict } from '../../client/admin/stream-apps.ts'
import { isRepartitionTopic, isTable } from '../../client/admin/stream-topics.ts'
import type { Cluster } from '../../client/cluster.ts'
import type { Log } from '../../client/observe/log.ts'
import { type Definition, inputsOf } from '../graph/definition.ts'
import { PENDING_FORM } from '../stores/store-form.ts'
import type { OperatorState, Topology } from './topology.ts'

const POLL_MS = 500
/** Allows for the coordinator to notice that the session of a crashed process has expired. */
const EXPIRY_MS = 5000

type Read = { readonly topic: string }

export interface HandoverOptions {
  readonly sessionTimeoutMs: number
  readonly log: Log
}

export interface Handover extends HandoverOptions {
  /** The partitions in which the application has offsets. */
  readonly positions: readonly Read[]
  /** Returns the operators in which the group's members may differ from this version. */
  changed(): Promise<string[]>
}

/** Waits until the group has no member of such a version. Throws UserError if one stays. */
export async function awaitHandover(cluster: Cluster, app: Definition, handover: Handover) {
  const { positions, sessionTimeoutMs, log } = handover
  if (positions.length === 0) return
  const deadlineMs = cluster.clock.monotonicMs() + sessionTimeoutMs + EXPIRY_MS
  for (let round = 0; ; round++) {
    const { state, members } = await describeGroup(remoteRequests(cluster), app.name)
    if (members.length === 0) return
    // During a rebalance, only the offsets tell what the members may read.
    const read = state === 'Stable' ? members.flatMap(({ assignment }) => assignment) : positions
    const operators = await handover.changed()
    const changed = [...operators, ...changedTopics(app, read)]
    if (changed.length === 0) return
    const text = `this version of the program adds, removes or moves ${changed.join(' and ')}`
    if (cluster.clock.monotonicMs() >= deadlineMs && (state === 'Stable' || operators.length > 0)) {
      throw conflict(
        `${text}, so it cannot run beside the last one. Stop all processes of ${app.name}, ` +
          'and then start this version',
      )
    }
    const fields = { event: 'streams.waiting_for_assignment' }
    if (round === 0) log(`${text}, so it waits for the processes of the last one to stop`, fields)
    await cluster.pause(POLL_MS)
  }
}

function changedTopics(app: Definition, read: readonly Read[]): string[] {
  const ownOf = (all: string[]) => new Set(all.filter((one) => isRepartitionTopic(app.name, one)))
  return [...ownOf(read.map(({ topic }) => topic)).symmetricDifference(ownOf(inputsOf(app)))]
}

/**
 * Returns the operators that only one of two versions has although both read their input, and
 * those that are fed from other topics. Tables and pending records survive a change of owner.
 */
export function changedOperators(
  stored: Topology,
  next: Topology,
  read: readonly Read[],
): string[] {
  const isRead = (topic: string) => read.some((one) => one.topic === topic)
  const isChanged = (own: OperatorState, before: OperatorState | undefined) => {
    if (own.keys === '' || own.partitionCount || isTable(own.form) || own.form === PENDING_FORM)
      return false
    if (before === undefined || before.isRemoved)
      return !own.isRemoved && (own.sources ?? []).some(isRead)
    if (own.isRemoved) return !own.isUpToDate
    return !before.keys.split(', ').some((topic) => own.keys.split(', ').includes(topic))
  }
  return Object.keys(next).filter((name) => isChanged(next[name]!, stored[name]))
}
