/** The highest API versions that clients of older Apache Kafka releases support, by API key. */
import type { NewestVersions } from '../../../libraries/client/connection.ts'

const PRODUCE = 0
const FETCH = 1
const LIST_OFFSETS = 2
const METADATA = 3
const OFFSET_COMMIT = 8
const OFFSET_FETCH = 9
const FIND_COORDINATOR = 10
const JOIN_GROUP = 11
const HEARTBEAT = 12
const LEAVE_GROUP = 13
const SYNC_GROUP = 14
const INIT_PRODUCER_ID = 22
const OFFSET_FOR_LEADER_EPOCH = 23
const UNKNOWN = -1

export type Release = '1.1' | '2.4'

export const RELEASES: Readonly<Record<Release, NewestVersions>> = {
  // Kafka 1.1 sends no leader epochs in requests (KIP-320), and joins a group without first
  // obtaining a member ID (KIP-394).
  '1.1': new Map([
    [PRODUCE, 5],
    [FETCH, 7],
    [LIST_OFFSETS, 2],
    [METADATA, 5],
    [OFFSET_COMMIT, 3],
    [OFFSET_FETCH, 3],
    [FIND_COORDINATOR, 1],
    [JOIN_GROUP, 2],
    [HEARTBEAT, 1],
    [LEAVE_GROUP, 1],
    [SYNC_GROUP, 1],
    [INIT_PRODUCER_ID, 0],
    [OFFSET_FOR_LEADER_EPOCH, UNKNOWN],
  ]),
  // Predates topic IDs (KIP-516) and most flexible versions (KIP-482).
  '2.4': new Map([
    [PRODUCE, 8],
    [FETCH, 11],
    [LIST_OFFSETS, 5],
    [METADATA, 9],
    [OFFSET_COMMIT, 8],
    [OFFSET_FETCH, 6],
    [FIND_COORDINATOR, 3],
    [JOIN_GROUP, 6],
    [HEARTBEAT, 4],
    [LEAVE_GROUP, 4],
    [SYNC_GROUP, 4],
    [INIT_PRODUCER_ID, 2],
    [OFFSET_FOR_LEADER_EPOCH, 3],
  ]),
}
