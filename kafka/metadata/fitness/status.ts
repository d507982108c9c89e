/** The status of a node, as metrics, probes, commands and the console show it. */

export type NodePhase = 'starting' | 'running' | 'draining' | 'stopped'
export type NodeStatus = NodePhase | 'fenced'

/** `broker` is the node's registration. Only the node itself knows the phase of its process. */
export function statusOf(
  broker: { readonly isFenced: boolean } | undefined,
  phase: NodePhase = 'running',
): NodeStatus {
  return phase === 'running' && broker?.isFenced !== false ? 'fenced' : phase
}
