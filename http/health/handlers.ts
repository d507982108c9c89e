/** Starts sampling, and provides the routes for findings, the lag trend and the timeline. */

import { partitionOf } from '../../base/wire/coordinator-partition.ts'
import { GROUP_ID_NOT_FOUND } from '../../base/wire/errors.ts'
import type { World } from '../../base/world.ts'
import { HANGING_TRANSACTION } from '../../node/health/findings/catalogue.ts'
import { NO_TREND } from '../../node/health/samples/lag-trend.ts'
import { HEALTH_KINDS, TrendMonitor } from '../../node/health/trend-monitor.ts'
import type { Node } from '../../node/node.ts'
import type { Finding, LagTrend } from '../api/diagnosis.ts'
import { GROUP_DETAIL } from '../cluster/group-queries.ts'
import { type NodeQuery, OFFSETS_TOPIC, serveQueries } from '../cluster/user-cluster.ts'
import type { RecordReader } from '../records/record-reader.ts'
import { expectPermission, kafkaError, unreachable } from '../server/errors.ts'
import type { Handlers } from '../server/handlers.ts'
import { ClusterFindings } from './findings.ts'
import { FrequentKeys } from './frequent-keys.ts'
import { timelineOf, timelineQuery } from './timeline.ts'

export interface Diagnosis {
  readonly handlers: Required<
    Pick<Handlers, 'findings' | 'monitoredFindings' | 'timeline' | 'lagTrend'>
  >
  close(): void
}

export function startDiagnosis(node: Node, world: World, reader: RecordReader): Diagnosis {
  const trends = new TrendMonitor(node, world)
  node.health.trends = trends
  const findings = new ClusterFindings(trends, new FrequentKeys(reader))
  const events = timelineQuery(trends.events)
  const trend: NodeQuery<{ readonly group: string }, LagTrend> = {
    name: 'lag-trend',
    async answer({ group }, node, permissions, cluster) {
      if (!permissions.allows('describe', 'group', group)) return NO_TREND
      const isVisible = (topic: string) => permissions.allows('describe', 'topic', topic)
      const found = trends.groups.trend(group, isVisible)
      if (!['caught-up', 'catching-up', 'steady'].includes(found.verdict)) return found
      // The samples cover only committed offsets, which cannot show that all is well.
      const now = await GROUP_DETAIL.answer({ group }, node, permissions, cluster)
      const isKnown = typeof now === 'object' && now.lag !== null
      return isKnown ? found : { ...found, verdict: 'unknown', catchUpSeconds: null }
    },
  }
  serveQueries(node, [findings.reportQuery, events, trend])
  return {
    handlers: {
      findings: (request, context) => findings.gather(request, context),
      async monitoredFindings(_request, context) {
        const all = await findings.gather({}, { ...context, showsRecords: false })
        return { ...all, findings: all.findings.map(asMonitored) }
      },
      timeline: (request, { cluster }) => timelineOf(cluster, events, request),
      async lagTrend({ group }, { cluster }) {
        expectPermission(cluster.permissions, 'describe', 'group', group)
        const count = cluster.image.topics.get(OFFSETS_TOPIC)?.partitions.length
        if (count === undefined)
          throw kafkaError(GROUP_ID_NOT_FOUND, `Group ${group} does not exist`)
        const coordinator = cluster.leader(OFFSETS_TOPIC, partitionOf(group, count))
        const found = await cluster.ask(coordinator, trend, { group })
        if (found === undefined) throw unreachable(coordinator)
        return found
      },
    },
    close: () => trends.close(),
  }
}

/**
 * Removes the names that the metrics do not reveal. Details contain record keys and members, and
 * the text of a health finding quotes transactional IDs, buckets and the errors of other systems.
 */
function asMonitored(finding: Finding): Finding {
  const { transactionalId: _, ...subject } = finding.subject
  const shown = { ...finding, subject, details: [] }
  if (finding.kind !== HANGING_TRANSACTION && !HEALTH_KINDS.includes(finding.kind)) return shown
  return {
    ...shown,
    evidence: '',
    action: 'Run `odradek doctor FILE.properties` on a node for the evidence.',
  }
}
