/** The interface between a chaos run and the faults that it injects into real nodes. */
import type { SimRandom } from '../../base/sim/random.ts'
import type { LinkMesh } from '../../tools/rig/link-mesh.ts'
import type { ServerProcess } from '../../tools/rig/processes.ts'
import type { Ability, LoopDisk } from './machine.ts'

/** The cluster and the helpers available to a fault. */
export interface Stage {
  readonly nodes: readonly ServerProcess[]
  readonly mesh: LinkMesh
  readonly random: SimRandom
  /** Returns the node's loop device, or undefined if no selected fault needs one. */
  diskOf(node: ServerProcess): LoopDisk | undefined
  /** Picks a node by its current role, such as leader or controller. */
  target(): Promise<ServerProcess>
  /**
   * A fault calls `begins` and `ends` to mark its start and end. If it does not, the fault is
   * recorded as lasting for the whole `inflict` call.
   */
  begins(): void
  ends(): void
  /** Adds a note to the run's fault schedule. */
  note(what: string): void
}

export interface ClusterFault {
  readonly name: string
  readonly about: string
  /** The capability that a tier 1 fault requires of the machine. */
  readonly needs?: Ability
  /** True if writes may stop during the fault, however many nodes the cluster has. */
  readonly isOutage?: boolean
  readonly inflict: (stage: Stage) => Promise<void>
}

/** Durations below, at and above the timeout after which an unresponsive node is fenced. */
export const SILENCES_MS = [300, 1000, 2000, 5000]
export const SLOW_MS = 3000

export const idOf = (stage: Stage, node: ServerProcess): number => stage.nodes.indexOf(node) + 1

/** Restarts the node if the fault terminated it. */
export async function ensureRunning(node: ServerProcess): Promise<void> {
  if (!node.isRunning) await node.start()
}
