/**
 * Node identity and the compatibility check between two nodes. Each side checks the other's hello,
 * so both know why a stream was rejected.
 */
import type { RpcIdentity } from '../../base/rpc.ts'
import { SUPPORTED_FEATURES } from '../../metadata/image/features.ts'
import type { Hello } from '../../proto/generated/messages.ts'
import { VERSION } from '../version.ts'

/** Supported versions of the .proto files. Raise the minimum when dropping old releases. */
export const PROTOCOL_VERSIONS: readonly [min: number, max: number] = [1, 2]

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
  /** The highest version of the inter-node protocol that the node supports. */
  readonly protocolMax: number
}

/** `toNodeId` is the expected remote node. `refusal` is the reason, if we reject the stream. */
export function helloOf(self: SelfIdentity, toNodeId: number, refusal = ''): Hello {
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
    refusal,
    voterIds: self.voterIds ?? [],
    isNew: isNew(self),
  }
}

const isNew = (self: SelfIdentity): boolean => self.isNew?.() ?? self.clusterId() === undefined

export function remoteOf(hello: Hello): RemoteNode {
  const { nodeId, directoryId, incarnationId, softwareVersion, clusterId, voterIds } = hello
  return {
    protocolMax: hello.protocolMax,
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
 * lists itself while the others do not, which is allowed in an existing cluster (`isFounded`).
 */
export function voterDispute(
  self: SelfIdentity,
  remote: Pick<RemoteNode, 'nodeId' | 'voterIds'>,
  isFounded: boolean,
): string | undefined {
  const own = [...(self.voterIds ?? [])].sort((a, b) => a - b)
  const other = [...remote.voterIds].sort((a, b) => a - b)
  if (own.length === 0 || other.length === 0) return undefined
  const isThird = (id: number) => !isFounded || (id !== self.nodeId && id !== remote.nodeId)
  if (own.filter(isThird).join() === other.filter(isThird).join()) return undefined
  return (
    `node ${remote.nodeId} lists the voters ${other.join(', ')}, node ${self.nodeId} ` +
    `${own.join(', ')}: make controller.quorum.voters the same`
  )
}

/** What is known about the remote node before its hello arrives. */
export interface Expectation {
  /** The node that was called. If absent, any node is accepted. */
  readonly nodeId?: number
  /** The authenticated identity; undefined on an unauthenticated connection. */
  readonly identity?: RpcIdentity | undefined
}

/** Returns the reason to reject the sender of this hello, or undefined to accept it. */
export function refusalOf(
  self: SelfIdentity,
  hello: Hello,
  expected: Expectation,
): string | undefined {
  const { nodeId: expectedId = ANY_NODE, identity } = expected
  const clusterId = self.clusterId()
  const who = `node ${hello.nodeId}`
  if (hello.protocolMin > PROTOCOL_VERSIONS[1] || hello.protocolMax < PROTOCOL_VERSIONS[0]) {
    return (
      `${who} runs ${hello.softwareVersion}, which speaks versions ${hello.protocolMin} to ` +
      `${hello.protocolMax} of the protocol between nodes; node ${self.nodeId} runs ${VERSION} ` +
      `and speaks ${PROTOCOL_VERSIONS[0]} to ${PROTOCOL_VERSIONS[1]}: upgrade the older one`
    )
  }
  if (clusterId !== undefined && hello.clusterId !== '' && clusterId !== hello.clusterId) {
    return (
      `${who} is of cluster ${hello.clusterId}, node ${self.nodeId} of cluster ${clusterId}: ` +
      'correct controller.quorum.voters, or the directories of one of them'
    )
  }
  if (identity !== undefined && identity.nodeId !== hello.nodeId) {
    return `${who} has the certificate of node ${identity.nodeId}: give each node its own`
  }
  if (identity !== undefined && clusterId !== undefined && identity.clusterId !== clusterId) {
    return (
      `the certificate of ${who} is of cluster ${identity.clusterId}, node ${self.nodeId} of ` +
      `cluster ${clusterId}: make certificates for this cluster`
    )
  }
  if (hello.nodeId === self.nodeId) {
    return `two nodes have node.id=${self.nodeId}: change one of them`
  }
  if (expectedId !== ANY_NODE && hello.nodeId !== expectedId) {
    return `node ${expectedId} was called, and ${who} answered: correct controller.quorum.voters`
  }
  if (hello.toNodeId !== ANY_NODE && hello.toNodeId !== self.nodeId) {
    return (
      `${who} called node ${hello.toNodeId}, and node ${self.nodeId} answered: ` +
      'correct controller.quorum.voters'
    )
  }
  // Different voter lists would bootstrap two clusters, or leave the voter set to chance.
  const dispute = isNew(self) && hello.isNew ? voterDispute(self, hello, false) : undefined
  return dispute ?? metadataRefusal(self, hello)
}

function metadataRefusal(self: SelfIdentity, hello: Hello): string | undefined {
  const [min, max] = metadataVersions()
  const { metadataVersionMin, metadataVersionMax } = hello
  if (metadataVersionMin <= max && metadataVersionMax >= min) return undefined
  return (
    `node ${hello.nodeId} knows metadata.version ${metadataVersionMin} to ${metadataVersionMax}, ` +
    `node ${self.nodeId} ${min} to ${max}: upgrade the older one`
  )
}

function metadataVersions(): [min: number, max: number] {
  const feature = SUPPORTED_FEATURES.find(({ name }) => name === 'metadata.version')
  return [feature?.minVersion ?? 0, feature?.maxVersion ?? 0]
}
