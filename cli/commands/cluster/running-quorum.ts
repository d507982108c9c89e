/**
 * Looks for a metadata quorum that still works. Forcing a new one beside it would split the cluster
 * in two, and one of them would later lose everything that it had acknowledged.
 */
import { hostPort } from '../../../base/address.ts'
import { UserError } from '../../../base/errors.ts'
import { SILENT } from '../../../base/logger.ts'
import { realClock } from '../../../base/real/clock.ts'
import { realNames } from '../../../base/real/names.ts'
import { type Rpc, RpcError } from '../../../base/rpc.ts'
import type { Settings } from '../../../kafka/config/settings.ts'
import type { Stored } from '../../../kafka/metadata/identity/metadata-location.ts'
import { viewAt } from '../../../libraries/client/majority.ts'
import { peerAddresses } from '../../../node/peers/addresses.ts'
import { ANY_NODE, helloOf } from '../../../node/peers/hello.ts'
import type { PeerAddress } from '../../../node/peers/link.ts'
import { ProtocolError, statusRequest, statusResponse } from '../../../proto/codecs.ts'
import type { StatusResponse } from '../../../proto/generated/messages.ts'
import { CLUSTER_STATUS } from '../../../proto/methods.ts'
import { accessOf } from '../../client/client-properties.ts'
import { connectError } from '../../client/ports.ts'
import { transportsOf } from '../../server/transports.ts'

const TIMEOUT_MS = 3000

export interface StoppedNode {
  readonly settings: Settings
  readonly clusterId: string | undefined
  readonly directoryId: string
  readonly stored: Pick<Stored, 'image' | 'voters'>
}

/**
 * Throws UserError if the other nodes have a quorum, or would have one if this node started.
 * Returns the other voters about which nothing could be learned.
 */
export async function expectQuorumLost(
  node: StoppedNode,
  commandConfig: string | undefined,
): Promise<number[]> {
  const { settings, stored } = node
  const [statuses, seenByClients] = await Promise.all([
    statusesOf(node),
    nodesWithController(node, commandConfig),
  ])
  const led = [...statuses].flatMap(([id, { leaderId }]) => (leaderId >= 0 ? [id] : []))
  const working = [...new Set([...led, ...seenByClients])].sort((a, b) => a - b)
  if (working.length > 0) {
    throw new UserError(
      `the metadata quorum is working, as reported by these nodes: ${working.join(', ')}. No ` +
        `recovery is needed, and nothing was changed. Start node ${settings.nodeId} as it is, ` +
        'and check the network between it and the others',
    )
  }
  const intact = [...statuses].flatMap(([id, { hello, logEndOffset }]) => {
    const directoryId = stored.voters.get(id)
    return logEndOffset > 0 && hello?.directoryId === directoryId ? [id] : []
  })
  const ownVote = stored.voters.has(settings.nodeId) ? 1 : 0
  if (intact.length > 0 && intact.length + ownVote > stored.voters.size / 2) {
    throw new UserError(
      `these voters are running and have their metadata: ${intact.join(', ')}. Start node ` +
        `${settings.nodeId} as it is, which restores the majority without any loss. If it cannot ` +
        'join them, stop all nodes before you recover',
    )
  }
  return [...stored.voters.keys()].filter((id) => id !== settings.nodeId && !statuses.has(id))
}

/** Asks the other nodes of this cluster on their controller listeners. */
async function statusesOf(node: StoppedNode): Promise<Map<number, StatusResponse>> {
  const { settings, stored } = node
  const listeners = settings.list('controller.listener.names')
  // A voter that has been replaced runs at its registered address, not at the configured one.
  const addresses = [settings.voters, []]
    .flatMap((voters) => [...peerAddresses(voters, stored.image, listeners)])
    .filter(([id]) => id !== settings.nodeId)
  const statuses = new Map<number, StatusResponse>()
  if (addresses.length === 0) return statuses
  const { rpc } = transportsOf(settings, SILENT)
  const ask = async ([id, address]: [number, PeerAddress]) => {
    // A gRPC channel cannot abandon a connection attempt, which would keep the command running.
    if ((await connectError(address, TIMEOUT_MS)) !== undefined) return
    const status = await statusAt(rpc, address, node)
    if (status?.hello?.nodeId === id && status.hello.clusterId === node.clusterId)
      statuses.set(id, status)
  }
  await Promise.all(addresses.map(ask))
  return statuses
}

async function statusAt(rpc: Rpc, address: PeerAddress, node: StoppedNode) {
  const { settings, clusterId, directoryId } = node
  const self = {
    nodeId: settings.nodeId,
    directoryId,
    incarnationId: '',
    clusterId: () => clusterId,
  }
  const request = statusRequest.encode({ hello: helloOf(self, ANY_NODE) })
  // A call does not wait for a slow lookup, which must not hide a running node.
  await realNames.lookup(address.host).catch(() => {})
  const peer = rpc.peer(address)
  try {
    return statusResponse.decode(await peer.call(CLUSTER_STATUS, request, TIMEOUT_MS))
  } catch (error) {
    if (error instanceof RpcError || error instanceof ProtocolError) return undefined
    throw error
  } finally {
    peer.close()
  }
}

/** Asks on the client listeners too, since a firewall may block only the controller listeners. */
async function nodesWithController(
  { settings, clusterId, stored }: StoppedNode,
  commandConfig: string | undefined,
): Promise<number[]> {
  const { network, login } = accessOf(commandConfig)
  const options = { login, bootstrap: [], clientId: 'odradek-cli', timeoutMs: TIMEOUT_MS }
  const internal = settings.list('controller.listener.names')
  const others = [...stored.image.brokers.values()].filter(({ id }) => id !== settings.nodeId)
  const asked = others.flatMap(({ id, endpoints }) =>
    endpoints
      .filter(({ name }) => !internal.includes(name))
      .map(async (endpoint) => {
        const deps = { network, clock: realClock }
        const view = await viewAt(deps, options, hostPort(endpoint), TIMEOUT_MS)
        return view !== undefined && view.clusterId === clusterId && view.controllerId >= 0
          ? [id]
          : []
      }),
  )
  return (await Promise.all(asked)).flat()
}
