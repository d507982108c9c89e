/** Gathers the findings of all nodes, and adds the details that depend on the user. */

import { durationText } from '../../base/units.ts'
import { MAX_WAIT_DEFAULT_MS } from '../../kafka/config/group-settings.ts'
import { rankOf } from '../../node/health/findings/catalogue.ts'
import { detailsOf, visible } from '../../node/health/findings/visibility.ts'
import { availabilityFindings } from '../../node/health/rules/availability.ts'
import { groupedByCause } from '../../node/health/rules/causes.ts'
import { DISK_HISTORY_MIN_MS } from '../../node/health/rules/disk-filling.ts'
import { MINUTE_MS } from '../../node/health/samples/series.ts'
import { HOT_MINUTES } from '../../node/health/samples/traffic.ts'
import type { TrendMonitor } from '../../node/health/trend-monitor.ts'
import type { Judged } from '../../node/health/verdict.ts'
import { NO_CONTROLLER, verdictOf } from '../../node/health/verdict.ts'
import { isRunning } from '../../node/node-view.ts'
import type { Finding, Findings } from '../api/diagnosis.ts'
import type { RequestOf } from '../api/routes.ts'
import { compare } from '../cluster/lists.ts'
import { listTransactions } from '../cluster/transactions.ts'
import type { NodeQuery } from '../cluster/user-cluster.ts'
import { nodeUnion } from '../cluster/user-cluster.ts'
import type { ApiContext } from '../server/handlers.ts'
import type { FrequentKeys } from './frequent-keys.ts'
import { hangingTransaction, STALL_KIND, type Stall, stallsOf } from './hanging-transaction.ts'

const SEVERITIES = ['critical', 'warning', 'info']
/** Keys are sampled for this many hot partitions, which bounds the reads of one request. */
const KEY_SAMPLES_MAX = 3
/** Bounds a response. A request for one group or topic finds the remaining findings. */
const LISTED_MAX = 1000
const HISTORY_NEEDED_MS = {
  'stuck-consumer': MAX_WAIT_DEFAULT_MS,
  'hot-partition': HOT_MINUTES * MINUTE_MS,
  'disk-filling': DISK_HISTORY_MIN_MS,
}

type Filter = RequestOf<'findings'>

interface NodeReport {
  /** One of each sort of finding, including hidden ones. It needs Describe on the cluster. */
  readonly judged: readonly Judged[]
  readonly findings: readonly Finding[]
  /** The number of findings that are not listed, by kind. */
  readonly omitted: Readonly<Record<string, number>>
  readonly stalls: readonly Stall[]
  readonly historyMs: number
}

export class ClusterFindings {
  readonly reportQuery: NodeQuery<Filter, NodeReport>
  readonly #trends: TrendMonitor
  readonly #keys: FrequentKeys

  constructor(trends: TrendMonitor, keys: FrequentKeys) {
    this.#trends = trends
    this.#keys = keys
    this.reportQuery = {
      name: 'diagnosis-report',
      async answer(filter, node, permissions) {
        await node.health.refresh()
        const all = [...node.health.findings(), ...trends.findings()]
        const others = all.filter(({ kind }) => kind !== STALL_KIND)
        return {
          ...limited(visible<Finding>(others, permissions), filter),
          judged: permissions.allows('describe', 'cluster') ? sortsOf(all) : [],
          stalls: stallsOf(all, node, permissions),
          historyMs: trends.historyMs,
        }
      },
    }
  }

  async gather(filter: Filter, context: ApiContext): Promise<Findings> {
    const { cluster } = context
    const { image, node, permissions } = cluster
    // A drained node still raises alerts, and may be the controller.
    const asked = [...image.brokers.values()].filter(
      (one) => !one.isFenced || isRunning(node, one.id),
    )
    const { results } = await cluster.askAll(
      this.reportQuery,
      filter,
      asked.map(({ id }) => id),
    )
    const unreachableNodes = nodeUnion(
      asked.flatMap(({ id, isFenced }) => (isFenced || results.has(id) ? [] : id)),
    )
    const reports = [...results.values()]
    const stalls = reports.flatMap((report) => report.stalls)
    const [reported, transactions] = await Promise.all([
      this.#withKeys(withoutRepeatedLinks(reports.flatMap((report) => report.findings)), context),
      stalls.length === 0 ? undefined : listTransactions({ limit: 10_000 }, context),
    ])
    const availability = this.#trends.availability(unreachableNodes)
    const shown = [
      ...availabilityFindings(availability, (topic) =>
        permissions.allows('describe', 'topic', topic),
      ),
      ...reported,
      ...stalls.map((stall) => hangingTransaction(stall, transactions?.items ?? [])),
    ]
    const { findings: listed, omitted } = limited(shown, filter)
    const voters = node.quorum.voters.map(({ nodeId }) => nodeId)
    const findings = groupedByCause(listed, { image, voters })
    const isComplete = permissions.allows('describe', 'cluster')
    const hidden = [
      ...reports.flatMap((report) => report.judged),
      ...availabilityFindings(availability, () => isComplete),
    ]
    return {
      verdict: {
        ...verdictOf([...shown, ...hidden, ...(node.quorum.leaderId < 0 ? [NO_CONTROLLER] : [])]),
        isComplete,
      },
      findings: findings.map((finding, at) => {
        const { kind } = finding
        if (findings.findLastIndex((one) => one.kind === kind) !== at) return finding
        const count = reports.reduce(
          (sum, one) => sum + (one.omitted[kind] ?? 0),
          omitted[kind] ?? 0,
        )
        const more = detailsOf({ 'Similar findings that are not listed': count || null })
        return { ...finding, details: [...finding.details, ...more] }
      }),
      unknown: shortHistories(results),
      unreachableNodes,
      sampledAtMs: cluster.clock.nowMs(),
    }
  }

  async #withKeys(findings: Finding[], context: ApiContext): Promise<Finding[]> {
    const hot = [...findings.entries()].filter(([, { kind }]) => kind === 'hot-partition')
    for (const [at, finding] of hot.slice(0, KEY_SAMPLES_MAX)) {
      const { subject, details } = finding
      const keys = await this.#keys.describe(subject.topic!, subject.partition!, context)
      findings[at] = { ...finding, details: [...details, ...detailsOf({ 'Frequent keys': keys })] }
    }
    return findings
  }
}

/** Both ends report the link of a fenced node. */
function withoutRepeatedLinks(findings: readonly Finding[]): Finding[] {
  const keyOf = (one: Finding) => (one.kind === 'link-down' ? one.resource : one)
  return [...new Map(findings.map((one) => [keyOf(one), one])).values()]
}

function sortsOf(findings: readonly Judged[]): Judged[] {
  const sorts = findings.map(({ kind, severity, risk }) => ({ kind, severity, risk }))
  return [...new Map(sorts.map((one) => [JSON.stringify(one), one])).values()]
}

/** Sorts the findings that match by harm, and keeps a limited number of each kind. */
function limited(
  all: readonly Finding[],
  { group, topic }: Filter,
): Pick<NodeReport, 'findings' | 'omitted'> {
  const matches = ({ subject, topics }: Finding) =>
    (group === undefined || subject.group === group) &&
    (topic === undefined || (topics ?? [subject.topic]).includes(topic))
  const sorted = all
    .filter(matches)
    .sort(
      (a, b) =>
        rankOf(a) - rankOf(b) ||
        SEVERITIES.indexOf(a.severity) - SEVERITIES.indexOf(b.severity) ||
        compare(a.title, b.title),
    )
  const counts: Record<string, number> = {}
  const omitted: Record<string, number> = {}
  const findings = sorted.filter(({ kind }) => {
    counts[kind] = (counts[kind] ?? 0) + 1
    if (counts[kind] > LISTED_MAX) omitted[kind] = counts[kind] - LISTED_MAX
    return counts[kind] <= LISTED_MAX
  })
  return { findings, omitted }
}

function shortHistories(reports: ReadonlyMap<number, NodeReport>): Findings['unknown'] {
  return Object.entries(HISTORY_NEEDED_MS).flatMap(([kind, neededMs]) => {
    const ids = [...reports].filter(([, one]) => one.historyMs < neededMs).map(([id]) => id)
    if (ids.length === 0) return []
    const nodes = ids.length === 1 ? `Node ${ids[0]} has` : `Nodes ${ids.join(', ')} have`
    return [{ kind, reason: `${nodes} less than ${durationText(neededMs)} of samples.` }]
  })
}
