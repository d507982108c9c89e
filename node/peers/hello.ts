/**
 * Node identity and the compatibility check between two nodes. Each side checks the other's hello,
 * so both know why a stream was rejected.
 */
import { type LinkCause, RpcError, type RpcIdentity } from '../../base/rpc.ts'
import { SUPPORTED_FEATURES } from '../../kafka/metadata/image/features.ts'
import type { Hello } from '../../proto/generated/messages.ts'
import { OLDEST_PEER, VERSION } from '../version.ts'

/** Supported versions of the .proto files. Raise the minimum when dropping old releases. */
const PROTOCOL_VERSIONS: readonly [min: number, max: number] = [2, 2]

export const ANY_NODE = -1

/** The identity that this node sends in its hello. */
export interface SelfIdentity {
  readonly nodeId: number
  /** The ID of the directory that holds the metadata log. */
  readonly directoryId: string
  /** Changes on every start. */
  readonly incarnationId: string
  /** Returns undefined until the cluster has an ID. */
  readonly clusterId: () => string | undefined
  /** The IDs in `controller.quorum.voters`, if it is set. */
  readonly voterIds?: readonly number[]
  /** Whether the node has no metadata yet. Defaults to whether it has no cluster ID. */
  readonly isNew?: () => boolean
}

/** The identity that the remote node sent in its hello. */
export interface RemoteNode {
  readonly nodeId: number
  readonly directoryId: string
  readonly incarnationId: string
  readonly softwareVersion: string
  /** Undefined if the node does not know its cluster ID yet. */
  readonly clusterId: string | undefined
  readonly voterIds: readonly number[]
}

/** `toNodeId` is the expected remote node. `refusal` is the reason, if we reject the stream. */
export function helloOf(self: SelfIdentity, toNodeId: number, refusal?: RpcError): Hello {
  const [protocolMin, protocolMax] = PROTOCOL_VERSIONS
  const [metadataVersionMin, metadataVersionMax] = metadataVersions()
  return {
    clusterId: self.clusterId() ?? '',
    nodeId: self.nodeId,
    directoryId: self.directoryId,
    incarnationId: self.incarnationId,
    softwareVersion: VERSION,
    protocolMin,
    protocolMax,
    metadataVersionMin,
    metadataVersionMax,
    toNodeId,
    refusal: refusal?.message ?? '',
    ...(refusal && { refusalCause: refusal.linkCause }),
    voterIds: self.voterIds ?? [],
    isNew: isNew(self),
  }
}

const isNew = (self: SelfIdentity): boolean => self.isNew?.() ?? self.clusterId() === undefined

export function remoteOf(hello: Hello): RemoteNode {
  const { nodeId, directoryId, incarnationId, softwareVersion, clusterId, voterIds } = hello
  return {
    nodeId,
    directoryId,
    incarnationId,
    softwareVersion,
    clusterId: clusterId === '' ? undefined : clusterId,
    voterIds,
  }
}

/**
 * Returns an error message if two nodes list different voters. A voter that is about to be added
 * lists itself while the others do not, which is allowed in an existing cluster (`isBootstrapped`).
 */
export function voterMismatch(
  self: SelfIdentity,
  remote: Pick<RemoteNode, 'nodeId' | 'voterIds'>,
  isBootstrapped: boolean,
): string | undefined {
  const own = [...(self.voterIds ?? [])].sort((a, b) => a - b)
  const other = [...remote.voterIds].sort((a, b) => a - b)
  if (own.length === 0 || other.length === 0) return undefined
  const isThird = (id: number) => !isBootstrapped || (id !== self.nodeId && id !== remote.nodeId)
  if (own.filter(isThird).join() === other.filter(isThird).join()) return undefined
  return (
    `node ${remote.nodeId} lists the voters ${other.join(', ')}, but node ${self.nodeId} lists ` +
    `${own.join(', ')}: set controller.quorum.voters to the same value on all nodes`
  )
}

/** The expected identity of the remote node, which its hello message is checked against. */
export interface Expectation {
  /** The node that was called. If absent, any node is accepted. */
  readonly nodeId?: number
  /** The authenticated identity; undefined on an unauthenticated connection. */
  readonly identity?: RpcIdentity | undefined
}

/** Returns the reason to reject the sender of this hello, or undefined to accept it. */
export function rejectionOf(self: SelfIdentity, hello: Hello, { nodeId, identity }: Expectation) {
  return (
    denied(incompatibility(self, hello)) ??
    denied(identity && wrongCertificate(self, hello, identity), 'tls') ??
    denied(misconfiguration(self, hello, nodeId))
  )
}

export function denied(reason: string | undefined, linkCause?: LinkCause): RpcError | undefined {
  return reason === undefined ? undefined : new RpcError('denied', reason, { linkCause })
}

function incompatibility(self: SelfIdentity, hello: Hello): string | undefined {
  const clusterId = self.clusterId()
  const who = `node ${hello.nodeId}`
  if (hello.protocolMin > PROTOCOL_VERSIONS[1] || hello.protocolMax < PROTOCOL_VERSIONS[0]) {
    return (
      `${who} runs ${hello.softwareVersion}, which supports inter-node protocol versions ` +
      `${hello.protocolMin} to ${hello.protocolMax}, but node ${self.nodeId} runs ` +
      `${VERSION}, which supports ${PROTOCOL_VERSIONS[0]} to ${PROTOCOL_VERSIONS[1]}: ` +
      'upgrade the older node'
    )
  }
  if (hello.softwareVersion.localeCompare(OLDEST_PEER, 'en', { numeric: true }) < 0) {
    return (
      `${who} runs ${hello.softwareVersion}, which cannot run beside ${VERSION}: upgrade the ` +
      `older node to ${OLDEST_PEER} first, or stop all nodes and upgrade them together`
    )
  }
  if (clusterId !== undefined && hello.clusterId !== '' && clusterId !== hello.clusterId) {
    return (
      `${who} belongs to cluster ${hello.clusterId}, but node ${self.nodeId} belongs to ` +
      `cluster ${clusterId}: check controller.quorum.voters and the data directories of both nodes`
    )
  }
  return undefined
}

function wrongCertificate(self: SelfIdentity, hello: Hello, identity: RpcIdentity) {
  const clusterId = self.clusterId() ?? identity.clusterId
  const impersonation = certificateMismatch(identity, hello.nodeId)
  if (impersonation !== undefined || identity.clusterId === clusterId) return impersonation
  return (
    `the certificate of node ${hello.nodeId} is for cluster ${identity.clusterId}, but node ` +
    `${self.nodeId} belongs to cluster ${clusterId}: issue certificates for this cluster`
  )
}

function misconfiguration(self: SelfIdentity, hello: Hello, expectedId = ANY_NODE) {
  const who = `node ${hello.nodeId}`
  if (hello.nodeId === self.nodeId) {
    return `two nodes have node.id=${self.nodeId}: change one of them`
  }
  if (expectedId !== ANY_NODE && hello.nodeId !== expectedId) {
    return (
      `expected node ${expectedId} at this address, but found ${who}: correct ` +
      'controller.quorum.voters'
    )
  }
  if (hello.toNodeId !== ANY_NODE && hello.toNodeId !== self.nodeId) {
    return (
      `${who} expected node ${hello.toNodeId} at this address, but found node ${self.nodeId}: ` +
      'correct controller.quorum.voters'
    )
  }
  // Two new nodes must list the same voters. Otherwise they could bootstrap two clusters, or the
  // voter set would depend on which node is elected first.
  const mismatch = isNew(self) && hello.isNew ? voterMismatch(self, hello, false) : undefined
  return mismatch ?? metadataVersionMismatch(self, hello)
}

/** Returns an error message unless the certificate is that of the node that the hello names. */
export function certificateMismatch(
  identity: RpcIdentity,
  nodeId: number | undefined,
): string | undefined {
  if (nodeId === identity.nodeId) return undefined
  if (nodeId === undefined) return `the request of node ${identity.nodeId} has no handshake`
  return (
    `node ${nodeId} presented the certificate of node ${identity.nodeId}: give each node its own ` +
    'certificate'
  )
}

function metadataVersionMismatch(self: SelfIdentity, hello: Hello): string | undefined {
  const [min, max] = metadataVersions()
  const { metadataVersionMin, metadataVersionMax } = hello
  if (metadataVersionMin <= max && metadataVersionMax >= min) return undefined
  return (
    `node ${hello.nodeId} supports metadata.version ${metadataVersionMin} to ` +
    `${metadataVersionMax}, but node ${self.nodeId} supports ${min} to ${max}: upgrade ` +
    'the older node'
  )
}

function metadataVersions(): [min: number, max: number] {
  const feature = SUPPORTED_FEATURES.find(({ name }) => name === 'metadata.version')
  return [feature?.minVersion ?? 0, feature?.maxVersion ?? 0]
}
