/** odradek cluster: its own commands info, health and quorum, and those of the other files. */

import type { Command } from 'commander'
import { messageOf, UserError } from '../../../base/errors.ts'
import { statusOf } from '../../../kafka/metadata/fitness/status.ts'
import { partitionHealth } from '../../../libraries/client/admin/replicas.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { type NodeView, viewAt } from '../../../libraries/client/majority.ts'
import { ofKind, severityOf } from '../../../node/health/findings/catalogue.ts'
import type { Verdict } from '../../../node/health/verdict.ts'
import { NO_CONTROLLER, verdictOf } from '../../../node/health/verdict.ts'
import { brokersOf, respondingFenced } from '../../client/brokers.ts'
import {
  type ClusterWarning,
  healthOfNode,
  healthOfUnlistedNode,
  type NodeFinding,
  type NodeHealth,
} from '../../client/node-health.ts'
import { quorumOf } from '../../client/quorum.ts'
import {
  EXIT,
  rejectedCertificate,
  type SharedOptions,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { addInitCommand } from '../../deploy/init/init.ts'
import { type Format, isText, print, printResult, printRows, printStatus } from '../../output.ts'
import { addRebalanceCommand } from '../placement/rebalance.ts'
import { addVoterCommands } from '../placement/voter.ts'
import { addClaimStoreCommand } from './claim-store.ts'
import { addFeatureCommands } from './features.ts'
import { addRecoverCommand } from './recover.ts'
import { addSettingsCommands } from './settings.ts'
import { addVerifyCommand } from './verify.ts'

const WATCH_MS = 1000
/** A member of the quorum that the leader has not heard for this long is shown as down. */
const SILENT_MS = 3000

export function addClusterCommands(program: Command): void {
  const group = program
    .command('cluster')
    .description('Prepare, inspect and rebalance a cluster, and manage its settings and quorum')
  addInitCommand(group)
  withSharedOptions(
    group.command('info').description('Show the cluster ID and the brokers'),
  ).action((options: SharedOptions) => withCluster(options, info))
  withSharedOptions(
    group
      .command('health')
      .description('Check that clients can write, read and commit; exit code 7 if not'),
  )
    .option('--watch', 'Keep checking, and print each change')
    .option('--exit-when-healthy', 'Wait until the cluster is healthy')
    .action((options: SharedOptions & WatchOptions) =>
      withCluster(options, (cluster, format) => watchHealth(cluster, format, options)),
    )
  withSharedOptions(
    group
      .command('quorum')
      .description('Show the leader (the controller), voters and observers of the metadata quorum'),
  ).action((options: SharedOptions) => withCluster(options, quorum))
  addSettingsCommands(group)
  addVerifyCommand(group)
  addRebalanceCommand(group)
  addFeatureCommands(group)
  addVoterCommands(group)
  addRecoverCommand(group)
  addClaimStoreCommand(group)
}

interface WatchOptions {
  readonly watch?: boolean
  readonly exitWhenHealthy?: boolean
}

async function info(cluster: Cluster, format: Format): Promise<void> {
  const response = await brokersOf(cluster)
  // Every node names itself as the controller, so only `cluster quorum` can show the real one.
  printStatus(`cluster ${response.clusterId}`)
  printRows(
    response.brokers.map((one) => ({
      node: one.brokerId,
      address: `${one.host}:${one.port}`,
      rack: one.rack,
      isFenced: one.isFenced,
    })),
    [
      { title: 'NODE', value: (row) => row.node },
      { title: 'KAFKA', value: (row) => row.address },
      { title: 'RACK', value: (row) => row.rack ?? '-' },
      { title: 'STATE', value: (row) => statusOf(row) },
    ],
    format,
  )
}

/**
 * Reports the cluster of each bootstrap address if they differ. Otherwise the health check would
 * describe whichever cluster responded first. Addresses that do not respond are ignored.
 */
async function mixedClusters({ deps, options }: Cluster): Promise<string[]> {
  if (options.bootstrap.length < 2) return []
  const ask = async (address: string) => {
    const view = await viewAt(deps, options, address)
    return view && { ...view, address }
  }
  const responses = await Promise.all(options.bootstrap.map(ask))
  const heard = responses.filter((one) => one !== undefined)
  if (new Set(heard.map(({ clusterId }) => clusterId)).size < 2) return rivalQuorums(heard)
  const which = heard.map(({ address, clusterId }) => `${address} to ${clusterId}`).join(', ')
  return [`the addresses belong to different clusters: ${which}`]
}

/** A recovery that was forced beside a working quorum leaves two controllers for one cluster ID. */
function rivalQuorums(views: readonly (NodeView & { readonly address: string })[]): string[] {
  const led = views.filter(({ controllerId, history }) => controllerId >= 0 && history !== '')
  const sides = [...new Set(led.map(({ history }) => history))].map((history) =>
    led.flatMap((view) => (view.history === history ? [view.address] : [])).join(', '),
  )
  if (sides.length < 2) return []
  return [
    `these addresses belong to separate quorums: ${sides.join(' and ')}. Stop the nodes of the ` +
      'one that `odradek cluster recover` created, and start them with empty data directories',
  ]
}

export interface ClusterHealth {
  readonly isHealthy: boolean
  /** One short phrase for each kind of problem. */
  readonly problems: readonly string[]
  readonly findings: readonly NodeFinding[]
  /** Ways in which a cluster that works could be safer or more even. */
  readonly warnings: readonly ClusterWarning[]
  readonly nodes: readonly Omit<NodeHealth, 'findings' | 'warnings'>[]
  /** What only the text output needs. */
  readonly text: { readonly problems: readonly string[]; readonly isLeaderless?: boolean }
  readonly verdict: Verdict
}

const FAILED: readonly NodeHealth['status'][] = ['isolated', 'fenced', 'unreachable']

function unhealthy(problems: readonly string[]): ClusterHealth {
  const verdict = verdictOf([ofKind('node-unreachable')])
  return {
    isHealthy: false,
    problems,
    findings: [],
    warnings: [],
    nodes: [],
    text: { problems },
    verdict,
  }
}

/** Combines the metadata with what each node observes. */
export async function healthOf(cluster: Cluster): Promise<ClusterHealth> {
  const mixed = await mixedClusters(cluster)
  // Any further result would describe only one of the clusters, without saying which.
  if (mixed.length > 0) return unhealthy(mixed)
  const { brokers, controllerId, unlistedNodes } = await brokersOf(cluster)
  const responding = respondingFenced(cluster, controllerId < 0 ? [] : brokers)
  const checked = brokers.map(async (broker): Promise<NodeHealth> => {
    const status = broker.isFenced ? (await responding).get(broker.brokerId) : undefined
    if (status === undefined) return healthOfNode(cluster, broker)
    // A fenced node may be the controller, or know why its links fail, but it leads no partitions.
    const own = await healthOfNode(cluster, { ...broker, isFenced: false })
    // Unless it is isolated, the other ends report its links too.
    const findings = own.findings.filter(
      ({ kind }) =>
        kind !== 'partition-not-writable' && (kind !== 'link-down' || status === 'isolated'),
    )
    const findingCount = own.findingCount - own.findings.length + findings.length
    return { ...own, findings, findingCount, status }
  })
  const nodes = [...(await Promise.all(checked)), ...unlistedNodes.map(healthOfUnlistedNode)]
  const findings = nodes.flatMap((one) => one.findings)
  const kinds = [...new Set(findings.map(({ kind }) => kind))]
  const asked = brokers.flatMap(({ brokerId, isFenced }) => (isFenced ? [] : [brokerId]))
  const isLeaderless = controllerId < 0
  const ofNodes = (prefix: string) => {
    const [reach = ''] = listed(' that these nodes can reach', asked, prefix)
    return [
      ...(isLeaderless ? [`the metadata quorum has no leader${reach}`] : []),
      ...listed('nodes cut off from the quorum', idsOf(nodes, 'isolated'), prefix),
      ...listed('fenced nodes', idsOf(nodes, 'fenced'), prefix),
      ...listed('unreachable nodes', idsOf(nodes, 'unreachable'), prefix),
    ]
  }
  // Without a controller, the metadata of the partitions is out of date.
  const partitions = isLeaderless ? undefined : await partitionHealth(remoteRequests(cluster))
  const { total = 0, offline = [], underReplicated = [] } = partitions ?? {}
  const ofPartitions = ({ length }: readonly unknown[], state: string) =>
    length > 0 ? [`${length} of ${total} partitions ${state}`] : []
  const others = [
    ...nodes.flatMap(({ rejection }) => rejection ?? []),
    ...ofPartitions(offline, 'have no leader'),
    ...ofPartitions(underReplicated, 'are under-replicated'),
    ...(kinds.length > 0 ? [`nodes report ${kinds.join(', ')}`] : []),
  ]
  const warnings = nodes.flatMap((one) => one.warnings ?? [])
  const verdict = verdictOf([
    ...(isLeaderless ? [NO_CONTROLLER] : []),
    ...nodes.flatMap(({ status }) => (FAILED.includes(status) ? ofKind('node-down') : [])),
    ...offline.map(() => ofKind('offline-partitions')),
    ...underReplicated.map(() => ofKind('under-replicated-partitions')),
    ...kinds.map((kind) => ({ kind, severity: 'critical' as const })),
    ...warnings.map(({ kind, risk }) => ({ kind, risk, severity: severityOf(kind) })),
  ])
  return {
    isHealthy: verdict.status !== 'degraded',
    problems: [...ofNodes(''), ...others],
    findings,
    warnings: warnings.map(({ risk: _, ...warning }) => warning),
    nodes: nodes.map(({ node, status, findingCount }) => ({ node, status, findingCount })),
    text: { problems: [...ofNodes('node '), ...others], isLeaderless },
    verdict,
  }
}

function idsOf(nodes: ClusterHealth['nodes'], status: NodeHealth['status']): number[] {
  return nodes.flatMap((one) => (one.status === status ? [one.node] : []))
}

/** A reader would take `nodes: 2` for a count. Scripts get the plain IDs in JSON. */
function listed(label: string, ids: readonly number[], prefix = 'node '): string[] {
  return ids.length === 0 ? [] : [`${label}: ${ids.map((id) => prefix + id).join(', ')}`]
}

/** The first line of the output. It is `healthy` only if every node was checked. */
export function summaryOf({ verdict, text, nodes }: ClusterHealth): string {
  const gaps = [
    ...listed('nodes not checked (they do not have this listener)', idsOf(nodes, 'no-listener')),
    ...listed('nodes not checked (they report no findings)', idsOf(nodes, 'unsupported')),
    ...listed('nodes not checked (needs Describe on the cluster)', idsOf(nodes, 'denied')),
  ]
  if (verdict.status === 'degraded') return [...text.problems, ...gaps].join('; ')
  const isUncertain = verdict.status === 'healthy' && gaps.length > 0
  return [isUncertain ? 'no problems found' : verdict.summary, ...gaps].join('; ')
}

function printHealth(health: ClusterHealth, format: Format): void {
  const { text, ...data } = health
  if (!isText(format)) {
    printResult(data, format, '')
    return
  }
  print(summaryOf(health))
  for (const { node, kind, resource, durationMs, evidence, action } of health.findings) {
    print(`\n${kind}: ${resource} (seen by node ${node} for ${Math.round(durationMs / 1000)} s)`)
    print(`  ${evidence}\n  ${action}`)
  }
  const total = health.nodes.reduce((sum, { findingCount }) => sum + findingCount, 0)
  const omitted = total - health.findings.length
  if (omitted > 0) print(`\n${omitted} more findings of these kinds are not listed.`)
  const silent = idsOf(health.nodes, 'unreachable').join(', ')
  if (silent !== '' && text.isLeaderless) {
    print(
      `\nThe nodes that did not respond (IDs: ${silent}) may still have a working quorum. ` +
        'Before you change anything, check whether they are running, and run this ' +
        'command on one of them.',
    )
  }
  for (const { kind, evidence, action } of health.warnings) {
    printStatus(`\nwarning: ${kind}\n  ${evidence}\n  ${action}`)
  }
}

async function watchHealth(cluster: Cluster, format: Format, options: WatchOptions): Promise<void> {
  const isOnce = options.watch !== true && options.exitWhenHealthy !== true
  let last: string | undefined
  for (;;) {
    let health: ClusterHealth
    try {
      health = await healthOf(cluster)
    } catch (error) {
      // While watching, an unreachable cluster is a state to report, not a reason to exit.
      if (isOnce) throw error
      health = unhealthy([rejectedCertificate(error) ?? messageOf(error)])
    }
    // Durations and evidence change constantly, so they do not count as a change.
    const keys = health.findings.map(({ node, kind, resource }) => `${node} ${kind} ${resource}`)
    const state = [summaryOf(health), ...keys].join('\n')
    if (state !== last) printHealth(health, format)
    last = state
    if (health.isHealthy && (isOnce || options.exitWhenHealthy === true)) {
      if (idsOf(health.nodes, 'denied').length === 0) return
      const text = 'cannot check the nodes; the user needs Describe on the cluster'
      throw new UserError(text, EXIT.denied)
    }
    if (isOnce) throw new UserError('the cluster is not healthy', EXIT.unhealthy)
    await cluster.pause(WATCH_MS)
  }
}

async function quorum(cluster: Cluster, format: Format): Promise<void> {
  const state = await quorumOf(cluster)
  const { leaderId, leaderEpoch, highWatermark, currentVoters, observers } = state
  const end = currentVoters.find((one) => one.replicaId === leaderId)?.logEndOffset ?? highWatermark
  printStatus(`leader ${leaderId}  epoch ${leaderEpoch}  high watermark ${highWatermark}`)
  const nowMs = Math.max(...currentVoters.map((one) => one.lastFetchTimestamp))
  const rowOf = (one: (typeof currentVoters)[number], role: string) => ({
    node: one.replicaId,
    role: one.replicaId === leaderId ? 'leader' : role,
    logEndOffset: one.logEndOffset,
    lag: Math.max(0, end - one.logEndOffset),
    directoryId: one.replicaDirectoryId,
    state: one.replicaId === leaderId || nowMs - one.lastFetchTimestamp < SILENT_MS ? 'up' : 'down',
  })
  printRows(
    [
      ...currentVoters.map((one) => rowOf(one, 'voter')),
      ...observers.map((one) => rowOf(one, 'observer')),
    ],
    [
      { title: 'NODE', value: (row) => row.node },
      { title: 'ROLE', value: (row) => row.role },
      { title: 'LOG END', value: (row) => row.logEndOffset },
      { title: 'LAG', value: (row) => row.lag },
      { title: 'DIRECTORY', value: (row) => row.directoryId, isWide: true },
      { title: 'STATE', value: (row) => row.state },
    ],
    format,
  )
}
