/** Describes the cluster's nodes, and changes which of them are registered and vote. */
import { BROKER_ID_NOT_REGISTERED } from '../../../base/wire/errors.ts'
import { findCoordinator } from '../../../base/wire/messages/10-find-coordinator.ts'
import { describeCluster } from '../../../base/wire/messages/60-describe-cluster.ts'
import { unregisterBroker } from '../../../base/wire/messages/64-unregister-broker.ts'
import { addRaftVoter } from '../../../base/wire/messages/80-add-raft-voter.ts'
import { removeRaftVoter } from '../../../base/wire/messages/81-remove-raft-voter.ts'
import type { Infer } from '../../../base/wire/schema.ts'
import type { Cluster } from '../cluster.ts'
import type { BrokerConnection } from '../connection.ts'
import { ClientError, check, hasCode } from '../errors.ts'
import { type AdminRequests, ask, succeeded } from './requests.ts'

const BROKERS = 1
/** The client allows one second for the first connection attempt, and doubles that each time. */
const HEALTH_ATTEMPTS = 3

export type ClusterDescription = Infer<typeof describeCluster.response>

export interface Voter {
  readonly voterId: number
  readonly voterDirectoryId: string
}

/** Lists all nodes, including fenced ones and those that lack the client's listener. */
export async function describeNodes(requests: AdminRequests): Promise<ClusterDescription> {
  const body = {
    includeClusterAuthorizedOperations: false,
    endpointType: BROKERS,
    includeFencedBrokers: true,
    includeUnlistedNodes: true,
  }
  return succeeded(await requests.send({ to: 'any', api: describeCluster, body }), 'cluster')
}

/** Describes the cluster as the node at the other end of the connection sees it. */
export function describeClusterOn(
  connection: BrokerConnection,
  timeoutMs: number,
): Promise<ClusterDescription> {
  const body = { includeClusterAuthorizedOperations: false }
  return connection.request(describeCluster, body, timeoutMs)
}

/** Asks one node for the coordinators of several groups or transactional IDs. */
export async function findCoordinators(
  cluster: Cluster,
  nodeId: number,
  keyType: number,
  coordinatorKeys: string[],
): Promise<Infer<typeof findCoordinator.response>['coordinators']> {
  const body = { keyType, coordinatorKeys }
  const { coordinators } = await cluster.request(nodeId, findCoordinator, body)
  for (const { errorCode, key } of coordinators) check(errorCode, `coordinator of ${key}`)
  return coordinators
}

/** Asks the node at an address for its health findings. Returns undefined if it is silent. */
export async function describeHealth(
  cluster: Cluster,
  node: { readonly nodeId: number; readonly host: string; readonly port: number },
  timeoutMs: number,
  onFailure?: (error: ClientError) => void,
): Promise<ClusterDescription | undefined> {
  const { clock } = cluster
  const deadlineMs = clock.monotonicMs() + timeoutMs
  const request = { includeClusterAuthorizedOperations: false, includeHealth: true }
  for (let attempt = 0; attempt < HEALTH_ATTEMPTS && clock.monotonicMs() < deadlineMs; attempt++) {
    cluster.learnNode(node)
    try {
      return await cluster.request(node.nodeId, describeCluster, request, timeoutMs)
    } catch (error) {
      if (!(error instanceof ClientError) || error.code === 'denied') throw error
      onFailure?.(error)
    }
  }
  return undefined
}

export async function unregisterNode(requests: AdminRequests, brokerId: number): Promise<void> {
  const request = { to: 'controller', api: unregisterBroker, body: { brokerId } } as const
  try {
    await ask(requests, request, (response) => succeeded(response, `node ${brokerId}`))
  } catch (error) {
    // The controller unregisters a removed node by itself, and may have been faster.
    if (!hasCode(error, [BROKER_ID_NOT_REGISTERED])) throw error
  }
}

export async function addVoter(requests: AdminRequests, voter: Voter): Promise<void> {
  const { timeoutMs } = requests
  // The other nodes get the address of a new voter from its registration.
  const body = { ...voter, clusterId: null, timeoutMs, listeners: [], ackWhenCommitted: true }
  await ask(requests, { to: 'controller', api: addRaftVoter, body }, (response) =>
    succeeded(response, `voter ${voter.voterId}`),
  )
}

export async function removeVoter(requests: AdminRequests, voter: Voter): Promise<void> {
  const body = { ...voter, clusterId: null }
  await ask(requests, { to: 'controller', api: removeRaftVoter, body }, (response) =>
    succeeded(response, `voter ${voter.voterId}`),
  )
}
