/** The cluster that runs in the pods of a release. It can outlive their StatefulSet. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { UserError } from '../../base/errors.ts'
import { commandOf } from '../../base/shell-command.ts'
import { rebalanceStatus } from '../../libraries/client/admin/rebalance.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { PROGRAM } from '../../node/version.ts'
import { brokersOf } from '../client/brokers.ts'
import { quorumOf } from '../client/quorum.ts'
import { type Restarts, restartsOf } from '../client/restart-checks.ts'
import { withAnyCluster } from '../client/session.ts'
import type { Pod } from './kubernetes-api.ts'
import type { NodePod } from './rollout.ts'

/** The annotation that the chart sets on pods that run no node. */
export const MAINTENANCE = 'odradek/maintenance'
const REQUEST_MS = '5000'

export interface Membership {
  readonly voterIds: readonly number[]
  /** The registered nodes that the chart created, whether their pods still exist or not. */
  readonly ownIds: readonly number[]
  /** The nodes whose removal has started, and that get no replicas. */
  readonly leavingIds: readonly number[]
  /** The nodes that have replicas. */
  readonly usedIds: readonly number[]
}

/** Returns the chart's nodes that must leave when it goes from `before` nodes to `nodes`. */
export function surplusNodes(nodes: number, before: number, cluster: Membership): number[] {
  const others = [...cluster.voterIds, ...cluster.usedIds].filter((id) => id <= before)
  return [...new Set([...cluster.ownIds, ...others])]
    .filter((id) => id > nodes)
    .sort((a, b) => a - b)
}

export class PodCluster {
  readonly #name: string
  readonly #domain: string
  readonly #pods: readonly Pod[]

  constructor(name: string, namespace: string, pods: readonly Pod[]) {
    this.#name = name
    this.#domain = `${name}-nodes.${namespace}.svc`
    this.#pods = pods
  }

  restarts(): Promise<Restarts> {
    return this.#ask(restartsOf)
  }

  membership(): Promise<Membership> {
    return this.#ask(async (cluster) => {
      const { currentVoters } = await quorumOf(cluster)
      const { brokers } = await brokersOf(cluster)
      const { topics } = await cluster.metadata(null)
      const replicas = topics.flatMap((one) => one.partitions).flatMap((one) => one.replicaNodes)
      return {
        voterIds: currentVoters.map(({ replicaId }) => replicaId),
        ownIds: brokers
          .filter(({ brokerId, host }) => host === `${this.#name}-${brokerId - 1}.${this.#domain}`)
          .map(({ brokerId }) => brokerId),
        leavingIds: (await rebalanceStatus(remoteRequests(cluster))).leavingNodes,
        usedIds: [...new Set(replicas)],
      }
    })
  }

  /** Runs an `odradek` command against the cluster. Throws UserError if it fails. */
  async run(command: string): Promise<void> {
    const words = [fileURLToPath(PROGRAM), ...command.split(' '), '-b', this.#bootstrap]
    const child = spawn(process.execPath, words, { stdio: ['ignore', 'inherit', 'inherit'] })
    const [code] = await once(child, 'exit')
    if (code !== 0) throw new UserError(`\`${commandOf(`odradek ${command}`, [])}\` failed`)
  }

  async #ask<T>(question: (cluster: Cluster) => Promise<T>): Promise<T> {
    const commandConfig = process.env['ODRADEK_COMMAND_CONFIG']
    const access = { bootstrap: this.#bootstrap, ...(commandConfig && { commandConfig }) }
    let result: T | undefined
    await withAnyCluster({ ...access, output: 'text', timeout: REQUEST_MS }, async (cluster) => {
      result = await question(cluster)
    })
    return result!
  }

  /** Each pod is addressed by its own name and port, whether it is ready or not. */
  get #bootstrap(): string {
    const rank = (pod: Pod) => (stateOf(pod) === 'ready' ? 0 : 1)
    const addresses = this.#pods
      .toSorted((a, b) => rank(a) - rank(b))
      .map(({ metadata, spec }) => {
        const port = spec.containers.flatMap(({ ports = [] }) => ports).find(isKafkaPort)
        return `${metadata.name}.${this.#domain}:${port?.containerPort}`
      })
    return addresses.join(',')
  }
}

const isKafkaPort = ({ name }: { readonly name?: string }) => name === 'kafka'

/** The names of pods and of their claims end with the ordinal, which is the node ID minus 1. */
export const nodeIdOf = (name: string): number => Number(name.slice(name.lastIndexOf('-') + 1)) + 1

export function stateOf({ metadata, status }: Pod): NodePod['state'] {
  if (metadata.deletionTimestamp !== undefined) return 'terminating'
  const container = status.containerStatuses?.find(({ name }) => name === 'odradek')
  const isMaintenance = MAINTENANCE in (metadata.annotations ?? {})
  if (container?.state.running === undefined || isMaintenance) return 'idle'
  const isReady = status.conditions?.some((one) => one.type === 'Ready' && one.status === 'True')
  return isReady ? 'ready' : 'unready'
}
