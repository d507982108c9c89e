/**
 * A cluster of server processes, each with its own ports and directory. Every node is both a broker
 * and a controller.
 */

import { freePorts } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { LinkMesh } from './link-mesh.ts'
import { type ServerOptions, ServerProcess, temporaryDirectory } from './processes.ts'

export interface GroupOptions extends Omit<ServerOptions, 'directory' | 'ports'> {
  readonly count: number
  /** Routes the connections between nodes through fault-injecting proxies. */
  readonly isLinked?: boolean
  /** Environment of each node, which depends on its directory. */
  readonly environmentOf?: (directory: string) => Readonly<Record<string, string>>
  /** Returns further settings for the node at this index. */
  readonly propertiesOf?: (
    at: number,
    ports: ServerProcess['ports'],
  ) => Readonly<Record<string, string>>
}

const PORTS_OF_A_NODE = 3
const POLL_MS = 50

export class ServerGroup {
  /** The nodes in order of their IDs, so node 1 is at index 0. */
  readonly nodes: readonly ServerProcess[]

  /** The proxies. Defined only with `isLinked`. */
  readonly mesh: LinkMesh | undefined

  private constructor(nodes: readonly ServerProcess[], mesh: LinkMesh | undefined) {
    this.nodes = nodes
    this.mesh = mesh
  }

  /** Allocates ports and builds the settings without starting the nodes. */
  static async prepare(options: GroupOptions): Promise<ServerGroup> {
    const { count } = options
    const free = await freePorts(PORTS_OF_A_NODE * count)
    const ports = Array.from({ length: count }, (_, at) => ({
      kafka: free[3 * at]!,
      controller: free[3 * at + 1]!,
      http: free[3 * at + 2]!,
    }))
    const mesh = options.isLinked === true ? await LinkMesh.open(ports) : undefined
    const portOf = (from: number, to: number) =>
      from === to || mesh === undefined ? ports[to - 1]!.controller : mesh.between(from, to).port
    const votersOf = (from: number) =>
      ports.map((_, at) => `${at + 1}@127.0.0.1:${portOf(from, at + 1)}`).join(',')
    const replicas = String(Math.min(3, count))
    const majority = String(Math.min(2, count))
    return new ServerGroup(
      ports.map((own, at) => {
        const properties = {
          'node.id': String(at + 1),
          'controller.quorum.voters': votersOf(at + 1),
          'default.replication.factor': replicas,
          'min.insync.replicas': majority,
          'offsets.topic.replication.factor': replicas,
          'transaction.state.log.replication.factor': replicas,
          'transaction.state.log.min.isr': majority,
          ...(options.peer === 'kafka'
            ? {
                'share.coordinator.state.topic.replication.factor': replicas,
                'share.coordinator.state.topic.min.isr': majority,
              }
            : {}),
          ...options.properties,
          ...options.propertiesOf?.(at, own),
        }
        const directory = temporaryDirectory(options.peer)
        const environment = { ...options.environment, ...options.environmentOf?.(directory) }
        return new ServerProcess({ ...options, properties, directory, environment }, own)
      }),
      mesh,
    )
  }

  static async start(options: GroupOptions): Promise<ServerGroup> {
    const group = await ServerGroup.prepare(options)
    await group.start()
    return group
  }

  get bootstrap(): string {
    return this.nodes.map((node) => node.bootstrap).join(',')
  }

  /** Starts all nodes concurrently and waits until they are ready. */
  async start(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.start()))
  }

  async stop(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.stop()))
  }

  /** Stops the servers and removes their directories. */
  async remove(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.remove())).finally(() => this.mesh?.close())
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.remove()
  }
}

/** Waits until all partitions of the topics (null for all topics) have a leader and a full ISR. */
export async function waitUntilInSync(
  cluster: Cluster,
  names: readonly string[] | null,
  limitMs: number,
): Promise<void> {
  const options = { timeoutMs: limitMs, intervalMs: POLL_MS }
  await until('all replicas are in sync', () => isInSync(cluster, names), options)
}

async function isInSync(cluster: Cluster, names: readonly string[] | null): Promise<boolean> {
  try {
    const { topics } = await cluster.metadata(names)
    const partitions = topics.flatMap((topic) => topic.partitions)
    return partitions.every((one) => {
      return one.leaderId >= 0 && one.isrNodes.length === one.replicaNodes.length
    })
  } catch {
    return false // the request went to a node that is down
  }
}
