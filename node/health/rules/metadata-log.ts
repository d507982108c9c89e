/** The rule for a metadata log that does not advance. */

import type { RaftQuorum } from '../../../kafka/metadata/quorum/raft-quorum.ts'
import type { ClusterMember } from '../../cluster-member.ts'
import type { Symptom } from '../findings/finding.ts'
import { STALL_MS } from '../samples/series.ts'
import { describeFailure } from './links.ts'

/**
 * How long a follower's metadata log may stall before it is reported. The limit allows for
 * installing a snapshot, during which the offset does not advance.
 */
const FOLLOWER_STALL_MS = 15_000

export function* metadataSymptoms(
  nodeId: number,
  { quorum, mesh }: ClusterMember,
): Generator<Symptom> {
  const { leaderId, highWatermark, nextOffset } = quorum
  const stalled = { kind: 'metadata-log-stalled', position: highWatermark } as const
  const own = { ...stalled, resource: { node: nodeId }, graceMs: STALL_MS }
  if (leaderId < 0) {
    yield {
      ...own,
      explain: () => ({
        evidence: [
          'The node does not know of an active controller; ' +
            `its metadata ends at offset ${highWatermark}.`,
          ...mesh.peers.reports.ownFailures().map(describeFailure),
        ].join(' '),
        action: 'Check that this node can reach the voters, and start them if most are stopped.',
      }),
    }
  } else if (nextOffset > highWatermark) {
    yield {
      ...own,
      explain: () => ({
        evidence:
          `The metadata log ends at offset ${nextOffset}, but is committed and applied only up ` +
          `to ${highWatermark}.`,
        action:
          'Run `odradek cluster quorum`, and check the disks and logs of the voters that lag.',
      }),
    }
  }
  if (leaderId !== nodeId) return
  // The leader checks its followers, because a follower that receives heartbeats but no entries
  // cannot tell that it is behind.
  for (const [id, endOffset] of followerOffsets(quorum)) {
    const isServing = quorum.image.brokers.get(id)?.isFenced === false
    if (id === nodeId || !isServing || endOffset < 0 || endOffset >= highWatermark) continue
    yield {
      ...stalled,
      resource: { node: id },
      graceMs: FOLLOWER_STALL_MS,
      position: endOffset,
      explain: () => ({
        evidence:
          `Node ${id} serves clients, but its metadata log stays at offset ${endOffset} while ` +
          `${highWatermark} is committed.`,
        action: `Check the metadata disk and the log of node ${id}.`,
      }),
    }
  }
}

/**
 * Returns each node's metadata log end offset. A node whose disk was replaced is listed once per
 * directory ID, and its highest offset is the current one.
 */
function followerOffsets(quorum: RaftQuorum): Map<number, number> {
  const { voters, observers } = quorum.describe()
  const offsets = new Map<number, number>()
  for (const { nodeId, logEndOffset } of [...voters, ...observers]) {
    offsets.set(nodeId, Math.max(logEndOffset, offsets.get(nodeId) ?? -1))
  }
  return offsets
}
