/**
 * Waits until all reachable nodes have applied a metadata change, so that a client sees it on
 * whichever node it asks next. The wait is bounded: a slow or dead node only delays the response.
 */
import { RpcError } from '../../base/rpc.ts'
import { statusRequest } from '../../proto/codecs.ts'
import { CLUSTER_STATUS } from '../../proto/methods.ts'
import { helloOf, type SelfIdentity } from './hello.ts'
import type { Peers } from './peers.ts'

export interface PropagationDeps {
  readonly self: SelfIdentity
  readonly peers: Pick<Peers, 'peer' | 'states'>
}

const WITHIN_MS = 100

/** Resolves when all have applied `offset`, or after 100 ms. Ignores RPC errors. */
export async function whenPropagated(deps: PropagationDeps, offset: number): Promise<void> {
  const nodes = deps.peers.states().filter(({ isUp }) => isUp)
  await Promise.all(nodes.map(({ nodeId }) => whenApplied(deps, nodeId, offset)))
}

async function whenApplied(
  { self, peers }: PropagationDeps,
  nodeId: number,
  appliedOffset: number,
): Promise<void> {
  const hello = helloOf(self, nodeId)
  const request = statusRequest.encode({ hello, appliedOffset, withinMs: WITHIN_MS })
  try {
    await peers.peer(nodeId).call(CLUSTER_STATUS, request, WITHIN_MS)
  } catch (error) {
    if (!(error instanceof RpcError)) throw error
  }
}
