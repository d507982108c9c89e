/** A release of the Helm chart at one moment: its StatefulSet, its pods and their cluster. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { fileURLToPath } from 'node:url'
import { UserError } from '../../base/errors.ts'
import { PROGRAM } from '../../node/version.ts'
import { type Restarts, restartsOf } from '../client/restart-checks.ts'
import { withAnyCluster } from '../client/session.ts'
import { bytesOf, type KubernetesApi, type Pod, type StatefulSet } from './kubernetes-api.ts'
import type { NodePod } from './rollout.ts'

export const ANNOTATION = {
  /** Set by the chart: identifies the values that the StatefulSet was rendered from. */
  values: 'odradek/values',
  /** Set by the chart on pods that run no node. */
  maintenance: 'odradek/maintenance',
  /** The number of nodes when the last resize was complete. */
  members: 'odradek/members',
  /** Set to the StatefulSet's generation while an upgrade removes nodes. */
  shrinking: 'odradek/shrinking',
} as const

const REQUEST_MS = '5000'

export class Release {
  readonly set: StatefulSet
  readonly #api: KubernetesApi
  readonly #pods: readonly Pod[]

  private constructor(api: KubernetesApi, set: StatefulSet, pods: readonly Pod[]) {
    this.#api = api
    this.set = set
    this.#pods = pods
  }

  static async read(api: KubernetesApi, name: string): Promise<Release> {
    const set = await api.statefulSet(name)
    return new Release(api, set, await api.pods(set))
  }

  annotation(name: keyof typeof ANNOTATION): string | undefined {
    return this.set.metadata.annotations?.[ANNOTATION[name]]
  }

  async annotate(name: keyof typeof ANNOTATION, value: number | null): Promise<void> {
    const annotations = { [ANNOTATION[name]]: value === null ? null : String(value) }
    await this.#api.patchStatefulSet(this.set.metadata.name, { metadata: { annotations } })
  }

  get isMaintenance(): boolean {
    return ANNOTATION.maintenance in (this.set.spec.template.metadata.annotations ?? {})
  }

  get pods(): NodePod[] {
    return this.#pods.map((pod) => {
      const { name, uid, labels } = pod.metadata
      const isOutdated = labels?.['controller-revision-hash'] !== this.set.status.updateRevision
      return { name, uid, nodeId: nodeIdOf(name), isOutdated, state: stateOf(pod) }
    })
  }

  /** Each pod is addressed by its own name and port, whether it is ready or not. */
  get #bootstrap(): string {
    const domain = `${this.set.spec.serviceName}.${this.#api.namespace}.svc`
    const rank = (pod: Pod) => (stateOf(pod) === 'ready' ? 0 : 1)
    const addresses = this.#pods
      .toSorted((a, b) => rank(a) - rank(b))
      .map(({ metadata, spec }) => {
        const port = spec.containers.flatMap(({ ports = [] }) => ports).find(isKafkaPort)
        return `${metadata.name}.${domain}:${port?.containerPort}`
      })
    return addresses.join(',')
  }

  async restarts(): Promise<Restarts> {
    const commandConfig = process.env['ODRADEK_COMMAND_CONFIG']
    const access = { bootstrap: this.#bootstrap, ...(commandConfig && { commandConfig }) }
    let restarts: Restarts | undefined
    await withAnyCluster({ ...access, output: 'text', timeout: REQUEST_MS }, async (cluster) => {
      restarts = await restartsOf(cluster)
    })
    return restarts!
  }

  /** Runs an `odradek` command against the cluster. Throws UserError if it fails. */
  async run(command: string): Promise<void> {
    const words = [fileURLToPath(PROGRAM), ...command.split(' '), '-b', this.#bootstrap]
    const child = spawn(process.execPath, words, { stdio: ['ignore', 'inherit', 'inherit'] })
    const [code] = await once(child, 'exit')
    if (code !== 0) throw new UserError(`\`odradek ${command}\` failed`)
  }

  /** Expands the volumes of the first `nodes` nodes that are smaller than `size`. */
  async expandVolumes(nodes: number, size: string): Promise<void> {
    for (const { metadata, spec, status } of await this.#api.claims(this.set)) {
      const isSmaller = bytesOf(spec.resources.requests.storage) + 1 <= bytesOf(size)
      if (isSmaller && status.phase === 'Bound' && nodeIdOf(metadata.name) <= nodes) {
        await this.#api.resizeClaim(metadata.name, size)
      }
    }
  }
}

const isKafkaPort = ({ name }: { readonly name?: string }) => name === 'kafka'

/** The names of pods and of their claims end with the ordinal, which is the node ID minus 1. */
const nodeIdOf = (name: string): number => Number(name.slice(name.lastIndexOf('-') + 1)) + 1

function stateOf({ metadata, status }: Pod): NodePod['state'] {
  if (metadata.deletionTimestamp !== undefined) return 'terminating'
  const container = status.containerStatuses?.find(({ name }) => name === 'odradek')
  const isMaintenance = ANNOTATION.maintenance in (metadata.annotations ?? {})
  if (container?.state.running === undefined || isMaintenance) return 'idle'
  const isReady = status.conditions?.some((one) => one.type === 'Ready' && one.status === 'True')
  return isReady ? 'ready' : 'unready'
}
