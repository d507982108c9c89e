/** The call with which a node asks another for its view of the quorum, or awaits its metadata. */
import { statusRequest, statusResponse } from '../../proto/codecs.ts'
import type { StatusRequest, StatusResponse } from '../../proto/generated/messages.ts'
import { CLUSTER_STATUS } from '../../proto/methods.ts'
import { unlessFailed } from './call-route.ts'
import { helloOf, type SelfIdentity } from './hello.ts'
import type { Peers } from './peers.ts'

export interface StatusDeps {
  readonly self: SelfIdentity
  readonly peers: Pick<Peers, 'peer' | 'states'>
}

const PROPAGATION_MS = 100

/** Returns undefined if the node does not respond. */
export function askStatus(
  { self, peers }: StatusDeps,
  nodeId: number,
  request: Partial<StatusRequest>,
  timeoutMs: number,
): Promise<StatusResponse | undefined> {
  const bytes = statusRequest.encode({ ...request, hello: helloOf(self, nodeId) })
  return unlessFailed(async () =>
    statusResponse.decode(await peers.peer(nodeId).call(CLUSTER_STATUS, bytes, timeoutMs)),
  )
}

/**
 * Waits until all reachable nodes have applied a metadata change, so that a client sees it on
 * whichever node it asks next. The wait is bounded: a slow or dead node only delays the response.
 */
export async function whenPropagated(deps: StatusDeps, appliedOffset: number): Promise<void> {
  const request = { appliedOffset, withinMs: PROPAGATION_MS }
  const nodes = deps.peers.states().filter(({ isUp }) => isUp)
  await Promise.all(nodes.map(({ nodeId }) => askStatus(deps, nodeId, request, PROPAGATION_MS)))
}
