/** Merges the events of all nodes into one timeline. */

import { durationText, nameText } from '../../base/units.ts'
import type { RebalanceEntry } from '../../kafka/coordinator/group/rebalance-history.ts'
import { detailsOf, visible } from '../../node/health/findings/visibility.ts'
import { type Authorship, withAuthor } from '../../node/timeline/authors.ts'
import type { EventLog, Step } from '../../node/timeline/event-log.ts'
import { FILTERS } from '../../node/timeline/metadata-events.ts'
import { causeText } from '../../node/timeline/rebalance-causes.ts'
import type { Timeline, TimelineEvent } from '../api/diagnosis.ts'
import type { RequestOf } from '../api/routes.ts'
import { type NodeQuery, nodeUnion, type UserCluster } from '../cluster/user-cluster.ts'

const LIMIT_DEFAULT = 100

type Request = RequestOf<'timeline'>

interface NodeEvents {
  /** Not filtered by time, because another node may have seen the same change earlier. */
  readonly steps: readonly Step<TimelineEvent>[]
  /** The newest of the events that only this node knows. */
  readonly own: readonly TimelineEvent[]
  /** Only for a user who may describe the cluster. */
  readonly authorships?: readonly Authorship[]
  readonly sinceMs: number
}

export type TimelineQuery = NodeQuery<Request, NodeEvents>

export const timelineQuery = (log: EventLog): TimelineQuery => ({
  name: 'timeline-events',
  async answer(request, node, permissions) {
    const isWanted = ({ category, subject, covers }: TimelineEvent) =>
      (!request.categories?.length || request.categories.includes(category)) &&
      FILTERS.every(
        (field) => covers?.includes(field) || subject[field] === (request[field] ?? subject[field]),
      )
    let own = visible<TimelineEvent>([...log.own, ...log.admin], permissions).filter(isWanted)
    let { sinceMs } = log
    if (!request.categories?.length || request.categories.includes('rebalance')) {
      const { entries, droppedUntilMs } = node.groups.pastRebalances
      const past = entries.filter(({ groupId }) => permissions.allows('describe', 'group', groupId))
      own.push(...past.map((one) => rebalanceOf(one.groupId, one, 'unknown')).filter(isWanted))
      sinceMs = Math.max(sinceMs, droppedUntilMs)
      await node.census.each(({ groupId }) => {
        if (groupId !== (request.group ?? groupId)) return
        const group =
          permissions.allows('describe', 'group', groupId) && node.groups.groupSnapshot(groupId)
        const rebalances = group ? group.rebalances : []
        own.push(...rebalances.map((one) => rebalanceOf(groupId, one)).filter(isWanted))
        if (own.length > 2 * (request.limit ?? LIMIT_DEFAULT)) own = newest(own, request).reverse()
      })
    }
    return {
      steps: log.steps.map((step) => ({
        ...step,
        events: visible<TimelineEvent>(step.events, permissions).filter(isWanted),
      })),
      own: newest(own, request).reverse(),
      authorships: permissions.allows('describe', 'cluster') ? log.authorships : [],
      sinceMs,
    }
  },
})

export async function timelineOf(
  cluster: UserCluster,
  query: TimelineQuery,
  request: Request,
): Promise<Timeline> {
  const { results } = await cluster.askAll(query, request)
  // A node that is down has taken the events that only it knew with it.
  const unreachableNodes = nodeUnion(
    [...cluster.image.brokers.keys()].filter((id) => !results.has(id)),
  )
  const reports = [...results.values()]
  const shared = mergeSteps(reports.flatMap(({ steps }) => steps))
  const events = newest([...shared, ...reports.flatMap(({ own }) => own)], request)
  const { limit = LIMIT_DEFAULT } = request
  const authorships = reports.flatMap((report) => report.authorships ?? [])
  return {
    events: events.slice(0, limit).map((event) => withAuthor(event, authorships)),
    hasMore: events.length > limit,
    sinceMs: Math.min(cluster.clock.nowMs(), ...reports.map(({ sinceMs }) => sinceMs)),
    completeSinceMs:
      unreachableNodes.length > 0 ? null : Math.max(0, ...reports.map(({ sinceMs }) => sinceMs)),
    unreachableNodes,
  }
}

/**
 * Takes each range of the metadata log from the node that applied it first. A node that was paused
 * or isolated therefore contributes no late copies, and a restarted node leaves no gap.
 */
export function mergeSteps<E>(steps: readonly Step<E>[]): E[] {
  const events: E[] = []
  let offset = Number.NEGATIVE_INFINITY
  for (const step of steps.toSorted((a, b) => a.fromOffset - b.fromOffset || a.atMs - b.atMs)) {
    if (step.fromOffset < offset) continue
    events.push(...step.events)
    offset = step.toOffset
  }
  return events
}

/** Takes events in the order in which they happened. Returns one more than the limit, if it can. */
function newest(events: readonly TimelineEvent[], request: Request): TimelineEvent[] {
  const { fromMs = 0, toMs = Number.POSITIVE_INFINITY, limit = LIMIT_DEFAULT } = request
  return events
    .filter(({ atMs }) => atMs >= fromMs && atMs < toMs)
    .reverse()
    .sort((a, b) => b.atMs - a.atMs)
    .slice(0, limit + 1)
}

/** `unfinished` stands for the duration of a rebalance whose end this node has not seen. */
function rebalanceOf(
  group: string,
  entry: RebalanceEntry,
  unfinished = 'in progress',
): TimelineEvent {
  const { atMs, reason, memberId, clientId, clientReason, durationMs } = entry
  return {
    atMs,
    category: 'rebalance',
    event: 'group.rebalanced',
    severity: reason.endsWith('-expired') ? 'warning' : 'info',
    summary: `Group ${nameText(group)} rebalanced because ${causeText(reason)}`,
    subject: { group },
    details: detailsOf({
      Member: memberId,
      'Client ID': clientId,
      "Client's reason": clientReason,
      Duration: durationMs === null ? unfinished : durationText(durationMs),
    }),
  }
}
