/** A release of the Helm chart at one moment: its StatefulSet, its pods and their cluster. */
import { bytesOf, type KubernetesApi, type Pod, type StatefulSet } from './kubernetes-api.ts'
import { MAINTENANCE, nodeIdOf, PodCluster, stateOf } from './pod-cluster.ts'
import type { NodePod } from './rollout.ts'

export const ANNOTATION = {
  /** Set by the chart: identifies the values that the StatefulSet was rendered from. */
  values: 'odradek/values',
  /** The number of nodes when the last resize was complete. */
  members: 'odradek/members',
  /** Set to the StatefulSet's generation while an upgrade removes nodes. */
  shrinking: 'odradek/shrinking',
} as const

export class Release {
  readonly set: StatefulSet
  readonly cluster: PodCluster
  readonly #api: KubernetesApi
  readonly #pods: readonly Pod[]

  private constructor(api: KubernetesApi, set: StatefulSet, pods: readonly Pod[]) {
    this.#api = api
    this.set = set
    this.#pods = pods
    this.cluster = new PodCluster(set.metadata.name, api.namespace, pods)
  }

  static async read(api: KubernetesApi, name: string): Promise<Release> {
    const set = await api.statefulSet(name)
    // While surplus pods are stopping, any of their ordinals may be missing already.
    const count = set.status.replicas > set.spec.replicas ? undefined : set.spec.replicas
    return new Release(api, set, await api.pods(name, count))
  }

  annotation(name: keyof typeof ANNOTATION): string | undefined {
    return this.set.metadata.annotations?.[ANNOTATION[name]]
  }

  async annotate(name: keyof typeof ANNOTATION, value: number | null): Promise<void> {
    const annotations = { [ANNOTATION[name]]: value === null ? null : String(value) }
    await this.#api.patchStatefulSet(this.set.metadata.name, { metadata: { annotations } })
  }

  get isMaintenance(): boolean {
    return MAINTENANCE in (this.set.spec.template.metadata.annotations ?? {})
  }

  get pods(): NodePod[] {
    return this.#pods.map((pod) => {
      const { name, uid, labels } = pod.metadata
      const isOutdated = labels?.['controller-revision-hash'] !== this.set.status.updateRevision
      return { name, uid, nodeId: nodeIdOf(name), isOutdated, state: stateOf(pod) }
    })
  }

  /** Expands the volumes of the first `nodes` nodes that are smaller than `size`. */
  async expandVolumes(nodes: number, size: string): Promise<void> {
    for (const { metadata, spec, status } of await this.#api.claims(
      this.set.metadata.name,
      nodes,
    )) {
      const isSmaller = bytesOf(spec.resources.requests.storage) + 1 <= bytesOf(size)
      if (isSmaller && status.phase === 'Bound') {
        await this.#api.resizeClaim(metadata.name, size)
      }
    }
  }
}
