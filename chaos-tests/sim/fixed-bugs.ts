/**
 * Deliberate bugs that undo the fix of a bug which the simulation found. The test that each names,
 * or a plan in regressions/, must fail with it.
 */
import { type Bug, never, rewrite, value } from './mutations.ts'

export const FIXED_BUGS: readonly Bug[] = [
  {
    id: 'mute-added-voter',
    name: 'an added voter does not vote until it has received the change',
    file: 'raft/election.js',
    mutation: rewrite(' && @ !== @)', ')'),
    test: 'raft/election.test.js',
  },
  {
    id: 'truncate-without-epochs',
    name: 'a leader whose log has no epochs left makes its followers truncate',
    file: 'replication/leader/admission.js',
    mutation: value('false'),
    test: 'replication/deleted.test.js',
  },
  {
    id: 'full-last-replica-offline',
    name: 'the last in-sync replica goes offline when its disk is full',
    file: 'kafka/metadata/partitions/failed-replicas.js',
    mutation: never,
  },
  {
    id: 'commit-lost-assignment',
    name: 'a member commits positions of partitions that it has lost',
    file: 'libraries/client/group-member.js',
    mutation: never,
    test: 'chaos-tests/client/group-member.test.js',
  },
  {
    id: 'registration-gives-up',
    name: 'a registration is not retried when the disk of the controller is full',
    file: 'node/peers/session.js',
    mutation: never,
  },
  {
    id: 'stale-log-start',
    name: 'a leader without a lease reports its log start offset',
    file: 'replication/list-offsets.js',
    mutation: rewrite('@ || @ === @ || @ === @', '$1'),
    test: 'replication/replication.test.js',
  },
  {
    id: 'metadata-gap-is-compaction',
    name: 'a missing segment of the metadata log is taken for a compaction gap',
    file: 'storage/log/recovery/recovery-scan.js',
    mutation: never,
    test: 'kafka/metadata/quorum/raft-log.test.js',
  },
  {
    id: 'watermark-falls-on-join',
    name: 'a repaired replica lowers its high watermark when it joins the ISR',
    file: 'replication/watermark.js',
    mutation: never,
    test: 'replication/follower/divergence.test.js',
  },
  {
    id: 'second-log-on-other-disk',
    name: 'a log that cannot be opened is created again on another disk',
    file: 'storage/log/store/store.js',
    mutation: never,
    test: 'storage/log/store/found-logs.test.js',
  },
  {
    id: 'compact-misplaced-batch',
    name: 'compaction keeps a batch that a misdirected write has left',
    file: 'storage/log/compaction/cleaner.js',
    mutation: never,
    test: 'storage/log/compaction/cleaner.test.js',
  },
  {
    id: 'trust-overwritten-topic-id',
    name: 'a log is deleted because a misdirected write replaced its topic ID',
    file: 'node/replicas/disowned-logs.js',
    mutation: rewrite('@ === @ || @ === @ ?', 'true ?'),
    test: 'node/replicas/partitions.test.js',
  },
  {
    id: 'reject-straddling-batch',
    name: 'a follower cannot fetch a batch that the log start offset lies within',
    file: 'replication/leader/admission.js',
    mutation: rewrite(' && @ < @()', ''),
    test: 'replication/deleted.test.js',
  },
  {
    id: 'trust-batch-before-damage',
    name: 'a repair keeps the batches just before the corruption, which may be misplaced',
    file: 'storage/log/repair/log-repair.js',
    mutation: rewrite('@(@, @)', '$3'),
    test: 'replication/corruption.test.js',
  },
  {
    id: 'corruption-erases-epochs',
    name: 'recovery rebuilds all leader epochs from the records, even if some are corrupt',
    file: 'storage/log/recovery/recovery-scan.js',
    mutation: rewrite('(recoveryPoint)', '(0)'),
    test: 'storage/log/partition-log.test.js',
  },
  {
    id: 'unhandled-lease-failure',
    name: 'a storage failure while the controller confirms its lease is an unhandled rejection',
    file: 'node/peers/session.js',
    mutation: rewrite('.catch(', '.then('),
    test: 'node/peers/session.test.js',
  },
]
