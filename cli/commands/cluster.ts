/** odradek cluster info|health|quorum|features|finalize|add-voter|remove-voter|recover */
import type { Command } from 'commander'
import { hostPort } from '../../base/address.ts'
import { messageOf, UserError } from '../../base/errors.ts'
import { Cluster, check } from '../../client/cluster.ts'
import { describeCluster } from '../../kafka/api/60-describe-cluster.ts'
import {
  healthOfNode,
  healthOfUnlistedNode,
  type NodeFinding,
  type NodeHealth,
} from '../client/node-health.ts'
import { quorumOf } from '../client/quorum.ts'
import { EXIT, type SharedOptions, withCluster, withSharedOptions } from '../client/session.ts'
import { type Format, print, printRows, printStatus, yamlOf } from '../output.ts'
import { addFeatureCommands } from './features.ts'
import { addRecoverCommand } from './recover.ts'
import { addVoterCommands } from './voter.ts'

const BROKERS = 1
const WATCH_MS = 1000
/** How long each bootstrap address may take to report its cluster ID. */
const ADDRESS_TIMEOUT_MS = 2000

export function addClusterCommands(program: Command): void {
  const group = program
    .command('cluster')
    .description('Inspect the cluster, and manage its features and metadata quorum')
  withSharedOptions(
    group.command('info').description('Show the cluster ID, the controller and the brokers'),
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
      .description('Show the leader, voters and observers of the metadata quorum, with their lag'),
  ).action((options: SharedOptions) => withCluster(options, quorum))
  addFeatureCommands(group)
  addVoterCommands(group)
  addRecoverCommand(group)
}

interface WatchOptions {
  readonly watch?: boolean
  readonly exitWhenHealthy?: boolean
}

/**
 * Returns the cluster ID and all brokers, including fenced ones. Without a controller, dead brokers
 * are not fenced, so each broker is then contacted directly.
 */
export async function brokersOf(cluster: Cluster) {
  const response = await describe(cluster)
  if (response.controllerId >= 0) return response
  const brokers = await Promise.all(
    [...response.brokers].map(async (one) => {
      return { ...one, isFenced: one.isFenced || !(await isReachable(cluster, hostPort(one))) }
    }),
  )
  return { ...response, brokers }
}

async function isReachable({ deps, options }: Cluster, address: string): Promise<boolean> {
  const timeoutMs = Math.min(options.timeoutMs, ADDRESS_TIMEOUT_MS)
  const alone = new Cluster(deps, { ...options, bootstrap: [address], timeoutMs })
  try {
    await alone.any()
    return true
  } catch {
    return false
  } finally {
    await alone.close()
  }
}

async function describe(cluster: Cluster) {
  const response = await cluster.request(undefined, describeCluster, {
    includeClusterAuthorizedOperations: false,
    endpointType: BROKERS,
    includeFencedBrokers: true,
    includeUnlistedNodes: true,
  })
  check(response.errorCode, response.errorMessage ?? 'cluster')
  return response
}

async function info(cluster: Cluster, format: Format): Promise<void> {
  const response = await brokersOf(cluster)
  printStatus(`cluster ${response.clusterId}  controller ${response.controllerId}`)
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
      { title: 'STATE', value: (row) => (row.isFenced ? 'fenced' : 'running') },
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
    const timeoutMs = Math.min(options.timeoutMs, ADDRESS_TIMEOUT_MS)
    const alone = new Cluster(deps, { ...options, bootstrap: [address], timeoutMs })
    try {
      return { address, clusterId: (await describe(alone)).clusterId }
    } catch {
      return undefined
    } finally {
      await alone.close()
    }
  }
  const responses = await Promise.all(options.bootstrap.map(ask))
  const heard = responses.filter((one) => one !== undefined)
  if (new Set(heard.map(({ clusterId }) => clusterId)).size < 2) return []
  const which = heard.map(({ address, clusterId }) => `${address} to ${clusterId}`).join(', ')
  return [`the addresses belong to different clusters: ${which}`]
}

export interface ClusterHealth {
  readonly isHealthy: boolean
  /** One short phrase for each kind of problem. */
  readonly problems: readonly string[]
  readonly findings: readonly NodeFinding[]
  readonly nodes: readonly Omit<NodeHealth, 'findings'>[]
}

function unhealthy(problems: readonly string[]): ClusterHealth {
  return { isHealthy: false, problems, findings: [], nodes: [] }
}

/** Combines the metadata with what each node observes. */
export async function healthOf(cluster: Cluster): Promise<ClusterHealth> {
  const mixed = await mixedClusters(cluster)
  // Any further result would describe only one of the clusters, without saying which.
  if (mixed.length > 0) return unhealthy(mixed)
  const { brokers, controllerId, unlistedNodes } = await brokersOf(cluster)
  const { topics } = await cluster.metadata(null)
  const nodes = await Promise.all(brokers.map((broker) => healthOfNode(cluster, broker)))
  nodes.push(...unlistedNodes.map(healthOfUnlistedNode))
  const partitions = topics.flatMap((topic) => topic.partitions)
  const offline = partitions.filter((one) => one.leaderId < 0).length
  const behind = partitions.filter((one) => one.isrNodes.length < one.replicaNodes.length).length
  const silent = idsOf(nodes, 'unreachable')
  const findings = nodes.flatMap((one) => one.findings)
  const kinds = [...new Set(findings.map(({ kind }) => kind))]
  const problems = [
    ...(controllerId < 0 ? ['the metadata quorum has no leader'] : []),
    ...(silent !== '' ? [`unreachable nodes: ${silent}`] : []),
    ...(offline > 0 ? [`${offline} of ${partitions.length} partitions have no leader`] : []),
    ...(behind > 0 ? [`${behind} of ${partitions.length} partitions are under-replicated`] : []),
    ...(kinds.length > 0 ? [`nodes report ${kinds.join(', ')}`] : []),
  ]
  return {
    isHealthy: problems.length === 0,
    problems,
    findings,
    nodes: nodes.map(({ node, status, findingCount }) => ({ node, status, findingCount })),
  }
}

function idsOf(nodes: ClusterHealth['nodes'], status: NodeHealth['status']): string {
  return nodes.flatMap((one) => (one.status === status ? [one.node] : [])).join(', ')
}

/** The first line of the output. It is `healthy` only if every node was checked. */
export function summaryOf({ isHealthy, problems, nodes }: ClusterHealth): string {
  const old = idsOf(nodes, 'unsupported')
  const denied = idsOf(nodes, 'denied')
  const unlisted = idsOf(nodes, 'no-listener')
  const gaps = [
    ...(unlisted !== '' ? [`nodes not checked (they do not have this listener): ${unlisted}`] : []),
    ...(old !== '' ? [`nodes not checked (their release reports no findings): ${old}`] : []),
    ...(denied !== '' ? [`nodes not checked (needs Describe on the cluster): ${denied}`] : []),
  ]
  if (!isHealthy) return [...problems, ...gaps].join('; ')
  return gaps.length === 0 ? 'healthy' : ['no problems found', ...gaps].join('; ')
}

function printHealth(health: ClusterHealth, format: Format): void {
  if (format === 'json') print(JSON.stringify(health, null, 2))
  else if (format === 'ndjson') print(JSON.stringify(health))
  else if (format === 'yaml') print(yamlOf(health, '').join('\n'))
  else {
    print(summaryOf(health))
    for (const { node, kind, resource, durationMs, evidence, action } of health.findings) {
      print(`\n${kind}: ${resource} (seen by node ${node} for ${Math.round(durationMs / 1000)} s)`)
      print(`  ${evidence}\n  ${action}`)
    }
    const total = health.nodes.reduce((sum, { findingCount }) => sum + findingCount, 0)
    const omitted = total - health.findings.length
    if (omitted > 0) print(`\n${omitted} more findings of these kinds are not listed.`)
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
      health = unhealthy([messageOf(error)])
    }
    // Durations and evidence change constantly, so they do not count as a change.
    const keys = health.findings.map(({ node, kind, resource }) => `${node} ${kind} ${resource}`)
    const state = [summaryOf(health), ...keys].join('\n')
    if (state !== last) printHealth(health, format)
    last = state
    if (health.isHealthy && (isOnce || options.exitWhenHealthy === true)) return
    if (isOnce) throw new UserError('the cluster is not healthy', EXIT.unhealthy)
    await cluster.pause(WATCH_MS)
  }
}

async function quorum(cluster: Cluster, format: Format): Promise<void> {
  const state = await quorumOf(cluster)
  const { leaderId, leaderEpoch, highWatermark, currentVoters, observers } = state
  const end = currentVoters.find((one) => one.replicaId === leaderId)?.logEndOffset ?? highWatermark
  printStatus(`leader ${leaderId}  epoch ${leaderEpoch}  high watermark ${highWatermark}`)
  const rowOf = (one: (typeof currentVoters)[number], role: string) => ({
    node: one.replicaId,
    role: one.replicaId === leaderId ? 'leader' : role,
    logEndOffset: one.logEndOffset,
    lag: Math.max(0, end - one.logEndOffset),
    directoryId: one.replicaDirectoryId,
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
    ],
    format,
  )
}
