/**
 * The chart's operator. It replaces outdated pods when the cluster can do without them, and
 * makes the voters, the replicas and the volumes match the size of the StatefulSet.
 */

import { rmSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { messageOf } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import { commandOf } from '../../base/shell-command.ts'
import type { KubernetesApi } from './kubernetes-api.ts'
import { type Membership, surplusNodes } from './pod-cluster.ts'
import { Release } from './release.ts'
import { nextStep } from './rollout.ts'

export interface OperatorOptions {
  /** The name of the StatefulSet. */
  readonly name: string
  /** The checksum of the values that the other options come from. */
  readonly values: string
  readonly voters: number
  readonly storageSize: string
  readonly allowsDowntime: boolean
  /** Exists once a change is complete. The readiness probe checks it, so `--wait` waits for it. */
  readonly readyFile: string
}

export interface Size {
  readonly nodes: number
  readonly voters: number
  /** The number of nodes when the last resize was complete. */
  readonly members: number
}

const POLL_MS = 2000
const RETRY_MS = 10_000
const ADD = 'node add'
const ADD_VOTER = 'cluster add-voter'
const REMOVE = 'node remove'

/** Returns the next command of a resize. Nodes that the chart did not create are left alone. */
export function resizeCommand(
  { nodes, voters, members }: Size,
  cluster: Membership,
): string | undefined {
  const { voterIds, leavingIds } = cluster
  const ids = Array.from({ length: nodes }, (_, at) => at + 1)
  const missing = ids.find((id) => id <= voters && !voterIds.includes(id))
  if (missing !== undefined) return `${ADD_VOTER} ${missing}`
  const joining = ids.filter((id) => id > members || leavingIds.includes(id))
  if (joining.length > 0) return `${ADD} ${joining.join(' ')} --yes --wait`
  const gone = surplusNodes(nodes, members, cluster)
  if (gone.length > 0) return `${REMOVE} ${gone.join(' ')} --yes`
  const surplus = ids.findLast((id) => id > voters && voterIds.includes(id))
  return surplus === undefined ? undefined : `cluster remove-voter ${surplus}`
}

/** A new StatefulSet has no record of its members, so the nodes that have replicas count. */
function membersOf(nodes: number, { ownIds, usedIds }: Membership): number {
  const used = ownIds.filter((id) => usedIds.includes(id))
  return used.length === 0 ? nodes : Math.max(...used)
}

export class Operator {
  readonly #api: KubernetesApi
  readonly #logger: Logger
  readonly #options: OperatorOptions
  /** The state of the StatefulSet when its last change was complete. */
  #completed = ''
  /** The resize command that is running. It can take hours, so rollouts continue meanwhile. */
  #command: string | undefined
  #lastReason = ''

  constructor(api: KubernetesApi, logger: Logger, options: OperatorOptions) {
    this.#api = api
    this.#logger = logger
    this.#options = options
  }

  async run(): Promise<never> {
    for (;;) {
      const reason = await this.#reconcile().catch(messageOf)
      if (reason !== undefined && reason !== this.#lastReason) {
        this.#logger.info('Waiting', { event: 'operator.waiting', reason })
      }
      this.#lastReason = reason ?? ''
      await pause(POLL_MS)
    }
  }

  /** Takes at most one step. Returns what it is waiting for, if anything. */
  async #reconcile(): Promise<string | undefined> {
    const { name, values, readyFile, storageSize } = this.#options
    const release = await Release.read(this.#api, name)
    const { metadata, spec, status } = release.set
    const annotations = [release.annotation('members'), release.annotation('shrinking')]
    const state = [metadata.generation, ...annotations].join()
    if (state === this.#completed) return undefined
    this.#completed = ''
    rmSync(readyFile, { force: true })
    const isCurrent = status.observedGeneration === metadata.generation
    if (!isCurrent || release.annotation('values') !== values) return 'the release is being updated'
    if (release.annotation('shrinking') === String(metadata.generation)) {
      return 'an upgrade is removing nodes'
    }
    const reason = (await this.#roll(release)) ?? (await this.#resize(release))
    if (reason !== undefined) return reason
    // New pods get volumes of the size that the StatefulSet was created with.
    await release.expandVolumes(spec.replicas, storageSize)
    this.#completed = state
    writeFileSync(readyFile, '')
    this.#logger.info('The cluster is up to date', { event: 'operator.complete' })
    return undefined
  }

  async #roll(release: Release): Promise<string | undefined> {
    const { pods, isMaintenance, set } = release
    const { allowsDowntime, voters } = this.#options
    const rollout = { nodes: set.spec.replicas, voters, pods, isMaintenance, allowsDowntime }
    const step = await nextStep(rollout, () => release.cluster.restarts().catch(messageOf))
    if (step.kind === 'done') return undefined
    if (step.kind === 'wait') {
      // More voters and replicas may be what the rollout is waiting for.
      const isReady = pods.length === rollout.nodes && pods.every(({ state }) => state === 'ready')
      const growing = isReady ? await this.#resize(release, true).catch(() => undefined) : undefined
      return growing ?? step.reason
    }
    for (const { name, uid } of step.pods) {
      await (step.kind === 'evict' ? this.#api.evictPod(name, uid) : this.#api.deletePod(name, uid))
      this.#logger.info('Replacing a pod', { event: 'operator.replacing', pod: name })
    }
    return `stopping: ${step.pods.map(({ name }) => name).join(', ')}`
  }

  async #resize(release: Release, onlyGrows = false): Promise<string | undefined> {
    const nodes = release.set.spec.replicas
    if (release.isMaintenance || nodes === 0) return undefined
    if (this.#command === undefined) {
      const cluster = await release.cluster.membership()
      const recorded = release.annotation('members')
      if (recorded === undefined) {
        await release.annotate('members', membersOf(nodes, cluster))
        return 'recording the size of the cluster'
      }
      const members = Number(recorded)
      const command = resizeCommand({ nodes, members, voters: this.#options.voters }, cluster)
      if (onlyGrows && ![ADD, ADD_VOTER].some((one) => command?.startsWith(one))) return undefined
      if (command === undefined) {
        if (members === nodes) return undefined
        await release.annotate('members', nodes)
        return 'completing the resize'
      }
      this.#command = command
      void this.#runCommand(release, command)
    }
    return `running \`${commandOf(`odradek ${this.#command}`, [])}\``
  }

  async #runCommand(release: Release, command: string): Promise<void> {
    try {
      await release.cluster.run(command)
      if ([ADD, REMOVE].some((one) => command.startsWith(one))) {
        await release.annotate('members', release.set.spec.replicas)
      }
    } catch (error) {
      this.#logger.warn('A step of the resize failed, and will be retried', {
        event: 'operator.resize_failed',
        error: messageOf(error),
      })
      await pause(RETRY_MS)
    }
    this.#command = undefined
  }
}
