/**
 * Deliberate bugs, which show that the tests can fail. Each changes one marked statement of the
 * product (see mutations.ts), and must be caught by the test that it names or by a stored plan.
 * `mutate.ts` applies them one at a time.
 *
 * These bugs are not listed, because a second mechanism makes each of them harmless:
 * - Committing entries of earlier terms by counting replicas: a leader's first entry is sent with
 *   them.
 * - An ISR change requested before a restart: its broker epochs are rejected.
 * - A Raft follower that commits beyond what it has compared: both sides search for the last
 *   matching entry (`lastAtOrBelow`), so the leader's first append starts where the logs diverge.
 * - A recovery that elects the shorter of two logs: the replica with the longer log objects and
 *   becomes the leader.
 */
import { COORDINATOR_BUGS } from './bugs/coordinator.ts'
import { FIXED_BUGS } from './bugs/fixed.ts'
import { METADATA_BUGS } from './bugs/metadata.ts'
import { MIRROR_BUGS } from './bugs/mirror.ts'
import { REPLICATION_BUGS } from './bugs/replication.ts'
import { STORAGE_BUGS } from './bugs/storage.ts'
import { STREAMS_BUGS } from './bugs/streams.ts'
import type { Bug } from './mutations.ts'

export const BUGS: readonly Bug[] = [
  ...STREAMS_BUGS,
  ...MIRROR_BUGS,
  ...STORAGE_BUGS,
  ...METADATA_BUGS,
  ...COORDINATOR_BUGS,
  ...REPLICATION_BUGS,
  ...FIXED_BUGS,
]
