/** Builds an image from a stored snapshot and log, committed or not, without joining the quorum. */
import { assert } from '../../../base/assert.ts'
import { decodeBatches } from '../../../base/wire/batch/records.ts'
import { endOf } from '../../../raft/messages.ts'
import type { RaftLog } from '../quorum/raft-log.ts'
import { ImageBuilder } from './apply.ts'
import { EMPTY_IMAGE, type MetadataImage } from './image.ts'
import { decodeRecord } from './records.ts'

const READ_BYTES = 1024 * 1024

export function imageOf(storage: RaftLog): MetadataImage {
  const { endOffset } = storage.state
  const builder = new ImageBuilder(EMPTY_IMAGE)
  for (const record of storage.loaded?.records ?? []) builder.replay(record)
  for (let at = storage.snapshot?.endOffset ?? 0; at < endOffset;) {
    for (const entry of storage.read(at, endOffset, READ_BYTES)) {
      assert(entry.baseOffset === at, 'entries must be contiguous')
      at = endOf(entry)
      if (entry.kind !== 'normal') continue
      for (const { value } of decodeBatches(entry.data)) {
        assert(value !== null, 'a metadata record must have a value')
        builder.replay(decodeRecord(value))
      }
    }
  }
  return builder.finish(endOffset - 1, 0).image
}

/**
 * Returns the brokers in the stored metadata if the log has a voter that is not in the
 * configuration. After a full restart, no metadata is applied until there is a leader, but electing
 * one requires the addresses of such voters.
 */
export function brokersForAddedVoters(
  storage: RaftLog,
  namedIds: readonly number[],
): MetadataImage['brokers'] | undefined {
  const { voters = [], outgoing = [] } = storage.state.memberships.at(-1)?.membership ?? {}
  const areAllNamed = [...voters, ...outgoing].every(({ nodeId }) => namedIds.includes(nodeId))
  return areAllNamed ? undefined : imageOf(storage).brokers
}
