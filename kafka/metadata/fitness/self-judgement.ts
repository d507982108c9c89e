/** What a node decides about itself when the controller's verdict cannot reach it. */
import { CUT_OFF_AFTER_MS, HANG_MS } from '../../../base/timings.ts'
import type { ControllerContact } from '../../control.ts'
import { demotedNodes } from '../image/demoted-nodes.ts'
import type { MetadataImage } from '../image/image.ts'

/** A node is `unreachable` if the link to it fails, although it may be running. */
export type PeerContact = 'connected' | 'connecting' | 'unreachable' | 'exited'

/** `silentMs` is the time for which no controller has responded to this node's heartbeats. */
export function judgeContact(
  silentMs: number,
  quorum: { readonly leaderId: number; readonly voters: readonly { readonly nodeId: number }[] },
  contactWith: (nodeId: number) => PeerContact,
): ControllerContact {
  // A controller that is merely slow is as slow for every other node.
  if (silentMs < CUT_OFF_AFTER_MS || contactWith(quorum.leaderId) === 'connected') return 'current'
  const voters = quorum.voters.map(({ nodeId }) => contactWith(nodeId))
  const mayHaveMajority = 2 * voters.filter((one) => one === 'exited').length < voters.length
  return mayHaveMajority && voters.includes('unreachable') ? 'cut-off' : 'no-quorum'
}

/**
 * Whether a node is too slow to follow the metadata, and should leave its clients to other nodes.
 * It would name itself as the leader of partitions that have moved, and leave their writes waiting.
 */
export function isStale(
  nodeId: number,
  image: MetadataImage,
  { leaseExpiredMs, diskWaitMs }: Readonly<Record<'leaseExpiredMs' | 'diskWaitMs', number>>,
): boolean {
  // A hung disk may never recover, so its node gives way as a dead one would.
  if (diskWaitMs >= HANG_MS) return leaseExpiredMs > 0
  if (leaseExpiredMs <= HANG_MS) return false
  // Commands need a node whose links have failed, and clients need a partition's only replica.
  if (demotedNodes(image).get(nodeId)?.failure !== undefined) return false
  return !image.topics
    .values()
    .some(({ partitions }) => partitions.some(({ isr }) => isr.length === 1 && isr[0] === nodeId))
}
