/** Starts the nodes for a client's own suite, with the ports and settings that it expects. */
import { freePorts } from '../../../base/testing/free-ports.ts'
import { type Peer, type Ports, ServerProcess } from '../../rig/processes.ts'
import type { Suite } from './suite.ts'

export interface NodesOptions {
  readonly nodes: number
  readonly peer: Peer
  readonly kafkaLibs: string | undefined
}

/** Starts the cluster, and a standalone node if the suite needs one. */
export async function startNodes(suite: Suite, options: NodesOptions): Promise<ServerProcess[]> {
  const { nodes, peer, kafkaLibs } = options
  const singles = suite.singlePort === undefined ? 0 : 1
  const free = await freePorts(3 * (nodes + singles))
  const portsOf = (at: number, kafka: number | undefined): Ports => ({
    kafka: kafka ?? free[3 * at]!,
    controller: free[3 * at + 1]!,
    http: free[3 * at + 2]!,
  })
  const clusters = [Array.from({ length: nodes }, (_, at) => portsOf(at, suite.ports?.[at]))]
  if (suite.singlePort !== undefined) clusters.push([portsOf(nodes, suite.singlePort)])
  const libs = kafkaLibs === undefined ? {} : { kafkaLibs }
  const servers = clusters.flatMap((cluster) =>
    cluster.map((own, at) => {
      const properties = propertiesOf(suite, cluster, at)
      return new ServerProcess({ peer, properties, ...libs }, own)
    }),
  )
  await Promise.all(servers.map((server) => server.start()))
  return servers
}

function propertiesOf(suite: Suite, cluster: readonly Ports[], at: number) {
  const firstId = suite.firstNodeId ?? 1
  const voters = cluster.map(({ controller }, k) => `${firstId + k}@127.0.0.1:${controller}`)
  const replicas = String(Math.min(3, cluster.length))
  const majority = String(Math.min(2, cluster.length))
  const port = suite.advertisedPorts?.[at] ?? cluster[at]!.kafka
  return {
    'node.id': String(firstId + at),
    'advertised.listeners': `PLAINTEXT://localhost:${port}`,
    'controller.quorum.voters': voters.join(','),
    'group.initial.rebalance.delay.ms': '0',
    'offsets.topic.num.partitions': '8',
    'offsets.topic.replication.factor': replicas,
    'transaction.state.log.replication.factor': replicas,
    'transaction.state.log.min.isr': majority,
    'default.replication.factor': replicas,
    'min.insync.replicas': '1',
    ...suite.properties,
    ...suite.propertiesOf?.(at),
    ...(cluster.length === 1 ? { 'default.replication.factor': '1' } : {}),
  }
}
