/**
 * The chart's operator. It replaces outdated pods when the cluster can do without them, and then
 * makes the voters, the replicas and the volumes match the size of the StatefulSet.
 */
import { rmSync, writeFileSync } from 'node:fs'
import { setTimeout as pause } from 'node:timers/promises'
import { messageOf } from '../../base/errors.ts'
import type { Logger } from '../../base/logger.ts'
import type { Restarts } from '../client/restart-checks.ts'
import type { KubernetesApi } from './kubernetes-api.ts'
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

/** Returns the next command of a resize. Nodes that the chart did not create are left alone. */
export function resizeCommand(
  { nodes, voters, members }: Size,
  { voterIds, checks }: Pick<Restarts, 'voterIds' | 'checks'>,
): string | undefined {
  const ids = Array.from({ length: Math.max(nodes, members) }, (_, at) => at + 1)
  const missing = ids.find((id) => id <= Math.min(voters, nodes) && !voterIds.includes(id))
  if (missing !== undefined) return `cluster add-voter ${missing}`
  const gone = ids.filter((id) => id > nodes && checks.has(id))
  if (gone.length > 0) return `node remove ${gone.join(' ')} --yes`
  const surplus = ids.findLast((id) => id > voters && voterIds.includes(id))
  if (surplus !== undefined) return `cluster remove-voter ${surplus}`
  return members < nodes ? `${ADD} ${ids.slice(members).join(' ')} --yes --wait` : undefined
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
    const state = `${metadata.generation} ${release.annotation('members')}`
    if (state === this.#completed) return undefined
    rmSync(readyFile, { force: true })
    const isCurrent = status.observedGeneration === metadata.generation
    if (!isCurrent || release.annotation('values') !== values) return 'the release is being updated'
    if (release.annotation('shrinking') === String(metadata.generation)) {
      return 'an upgrade is removing nodes'
    }
    if (release.annotation('members') === undefined) {
      await release.annotate('members', spec.replicas)
      return undefined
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
    const { allowsDowntime } = this.#options
    const rollout = { nodes: set.spec.replicas, pods, isMaintenance, allowsDowntime }
    const step = await nextStep(rollout, () => release.restarts().catch(messageOf))
    if (step.kind === 'done') return undefined
    if (step.kind === 'wait') return step.reason
    for (const { name, uid } of step.pods) {
      await (step.kind === 'evict' ? this.#api.evictPod(name, uid) : this.#api.deletePod(name, uid))
      this.#logger.info('Replacing a pod', { event: 'operator.replacing', pod: name })
    }
    return `stopping: ${step.pods.map(({ name }) => name).join(', ')}`
  }

  async #resize(release: Release): Promise<string | undefined> {
    const nodes = release.set.spec.replicas
    if (release.isMaintenance || nodes === 0) return undefined
    if (this.#command === undefined) {
      const members = Number(release.annotation('members'))
      const size = { nodes, members, voters: this.#options.voters }
      this.#command = resizeCommand(size, await release.restarts())
      if (this.#command === undefined) {
        if (members === nodes) return undefined
        await release.annotate('members', nodes)
        return 'completing the resize'
      }
      void this.#runCommand(release, this.#command)
    }
    return `running \`odradek ${this.#command}\``
  }

  async #runCommand(release: Release, command: string): Promise<void> {
    try {
      await release.run(command)
      if (command.startsWith(ADD)) await release.annotate('members', release.set.spec.replicas)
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
