/**
 * The chart's hook before an upgrade or a rollback. It does what must precede the change of the
 * StatefulSet. If it fails, Helm leaves the release as it is.
 */
import { messageOf, UserError } from '../../base/errors.ts'
import { loadSettings } from '../../config/load.ts'
import { printStatus } from '../output.ts'
import { bytesOf, type KubernetesApi } from './kubernetes-api.ts'
import { Release } from './release.ts'

export interface Upgrade {
  readonly name: string
  readonly nodes: number
  readonly storageSize: string
  readonly previousStorageSize: string
  /** The properties file of the first node. */
  readonly settings: string
}

const NOT_FOUND = 404

/** Throws UserError with instructions if the upgrade cannot be done. */
export async function prepareUpgrade(api: KubernetesApi, upgrade: Upgrade): Promise<void> {
  const { name, nodes, storageSize, previousStorageSize } = upgrade
  loadSettings({ file: { path: "the nodes' settings", text: upgrade.settings } })
  const release = await Release.read(api, name).catch((error: unknown) => {
    if (error instanceof UserError && error.cause === NOT_FOUND) return undefined
    throw error
  })
  if (release === undefined) return
  if (bytesOf(storageSize) < bytesOf(previousStorageSize)) {
    const problem = `volumes cannot shrink from ${previousStorageSize} to ${storageSize}`
    throw volumeError(name, problem)
  }
  if (storageSize !== previousStorageSize) {
    await release.expandVolumes(nodes, storageSize).catch((error: unknown) => {
      throw volumeError(name, `cannot expand the volumes to ${storageSize}. ${messageOf(error)}`)
    })
  }
  const { replicas } = release.set.spec
  if (release.annotation('members') === undefined) await release.annotate('members', replicas)
  await removeNodes(release, nodes)
  // Helm cannot remove `rollingUpdate` from a StatefulSet in which Kubernetes has filled it in.
  const updateStrategy = { type: 'OnDelete', rollingUpdate: null }
  await api.patchStatefulSet(name, { spec: { updateStrategy } })
}

/** Moves the replicas and votes off the nodes whose pods the upgrade will delete. */
async function removeNodes(release: Release, nodes: number): Promise<void> {
  const { metadata, spec } = release.set
  if (nodes >= spec.replicas) return release.annotate('shrinking', null)
  await release.annotate('shrinking', metadata.generation)
  try {
    for (let id = spec.replicas; id > nodes; id--) {
      // The pod of a node that never registered may be unschedulable, for example.
      if (!(await release.restarts()).checks.has(id)) continue
      printStatus(`removing node ${id}`)
      await release.run(`node remove ${id} --yes`)
    }
  } catch (error) {
    await release.annotate('shrinking', null)
    throw new UserError(
      `cannot lower nodes from ${spec.replicas} to ${nodes}: ${messageOf(error)}. No pod was ` +
        'stopped. Fix the cause above and run the upgrade again, or keep the number of nodes ' +
        'and run `odradek cluster rebalance`',
    )
  }
}

const volumeError = (name: string, problem: string) =>
  new UserError(
    `storage.size: ${problem}. To replace the volumes instead, run \`kubectl delete statefulset ` +
      `${name} --cascade=orphan\`, which keeps the pods, and repeat the upgrade. Then follow ` +
      '"Replace a volume" in docs/operate/deploy-kubernetes.md for one node at a time',
  )
