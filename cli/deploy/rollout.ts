/**
 * Decides which pods to replace next. The StatefulSet does not do this itself (`OnDelete`), because
 * it would stop a node without asking whether the cluster can do without it.
 *
 * A preStop hook could delay a deletion only for the grace period, and a check before the upgrade
 * would miss a pod that fails during it. A Job would not run for `kubectl rollout restart`.
 */
import { type Restarts, riskOf } from '../client/restart-checks.ts'

export interface NodePod {
  readonly name: string
  readonly uid: string
  readonly nodeId: number
  /** Whether the pod was created from an earlier template. */
  readonly isOutdated: boolean
  /** `idle` means that no node runs in the pod: it is pending, has crashed or is in maintenance. */
  readonly state: 'idle' | 'unready' | 'ready' | 'terminating'
}

export interface Rollout {
  readonly nodes: number
  /** The number of voters that the cluster is meant to have. */
  readonly voters: number
  readonly pods: readonly NodePod[]
  readonly isMaintenance: boolean
  readonly allowsDowntime: boolean
}

export type Step =
  | { readonly kind: 'done' }
  | { readonly kind: 'wait'; readonly reason: string }
  | { readonly kind: 'delete' | 'evict'; readonly pods: readonly NodePod[] }

/** The result of the restart check, or the reason why there is none. */
type Checked = Restarts | string

/** A smaller quorum cannot survive the restart of a voter, so waiting would not help. */
const VOTERS_MIN = 3
const OVERRIDE = 'To proceed with downtime, set rollout.allowDowntime=true'

const wait = (reason: string): Step => ({ kind: 'wait', reason })
const names = (pods: readonly NodePod[]) => pods.map(({ name }) => name).join(', ')

/** Calls `check` only if a running node might have to be stopped. */
export async function nextStep(rollout: Rollout, check: () => Promise<Checked>): Promise<Step> {
  const { nodes, pods, isMaintenance } = rollout
  const outdated = pods.filter((pod) => pod.isOutdated && pod.state !== 'terminating')
  const free = isMaintenance ? outdated : outdated.filter(({ state }) => state === 'idle')
  if (free.length > 0) return { kind: 'delete', pods: free }
  const terminating = pods.filter(({ state }) => state === 'terminating')
  if (terminating.length > 0) return wait(`stopping: ${names(terminating)}`)
  if (pods.length !== nodes) return wait(`${pods.length} of ${nodes} pods exist`)
  if (isMaintenance) return { kind: 'done' }

  const unready = pods.filter(({ state }) => state !== 'ready')
  // The update may be what an unready pod needs. If it already has it, the update may be the cause.
  const candidates = unready.length > 0 ? outdated.filter((pod) => unready.includes(pod)) : outdated
  if (candidates.length > 0) return choose(rollout, candidates, await check())
  return unready.length > 0 ? wait(`not ready: ${names(unready)}`) : { kind: 'done' }
}

function choose(rollout: Rollout, candidates: readonly NodePod[], checked: Checked): Step {
  const kind = candidates[0]!.state === 'ready' ? 'evict' : 'delete'
  if (typeof checked === 'string') {
    const isDown = rollout.pods.every(({ state }) => state !== 'ready')
    if (isDown) return { kind, pods: candidates }
    if (rollout.allowsDowntime) return { kind, pods: candidates.slice(-1) }
    return wait(`cannot check whether a node can be restarted: ${checked}. ${OVERRIDE}`)
  }
  // The operator adds voters only while all pods are ready, and no pod may stop while it does.
  if (kind === 'evict' && checked.voterIds.length < rollout.voters && !rollout.allowsDowntime) {
    return wait(
      `the quorum has ${checked.voterIds.length} of ${rollout.voters} voters. ${OVERRIDE}`,
    )
  }
  // The controller goes last, so that the quorum changes its leader only once.
  const rank = ({ nodeId }: NodePod) => (nodeId === checked.leaderId ? 0 : nodeId)
  const ordered = candidates.toSorted((a, b) => rank(b) - rank(a))
  const isUnavoidable = ({ nodeId, state }: NodePod) => {
    if (checked.voterIds.length >= VOTERS_MIN || !checked.voterIds.includes(nodeId)) return false
    // Other nodes can take over the partitions, although they cannot keep the quorum working.
    const isNeeded = state === 'ready' && checked.checks.get(nodeId)?.affectedCount !== 0
    return rollout.nodes === 1 || !isNeeded
  }
  const pod =
    ordered.find(({ nodeId }) => riskOf(checked, nodeId) === undefined) ??
    ordered.find((one) => rollout.allowsDowntime || isUnavoidable(one))
  if (pod !== undefined) return { kind, pods: [pod] }
  const { name, nodeId } = ordered[0]!
  return wait(`${name} must keep running. ${riskOf(checked, nodeId)} ${OVERRIDE}`)
}
