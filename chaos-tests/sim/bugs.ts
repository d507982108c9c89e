/**
 * Deliberate bugs, which show that the tests can fail. Each changes one marked statement of the
 * compiled product (see mutations.ts), and must be found by the simulation or by the test that it
 * names. `npm run chaos:bugs` applies them to a copy of the build, one at a time.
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
import { always, type Mutation, never, omit, replaceWith, rewrite, value } from './mutations.ts'
import type { FaultName } from './runner/plan.ts'

export interface Bug {
  /** The ID in the `// Mutation test:` comment above the statement. */
  readonly id: string
  readonly name: string
  /** The module, relative to dist/. */
  readonly file: string
  readonly mutation: Mutation
  /** Another module that defines names which the mutation uses. */
  readonly namesFrom?: string
  /** The faults that expose the bug. Defaults to all faults. */
  readonly faults?: readonly FaultName[]
  /** The cluster size that exposes the bug. Defaults to three. */
  readonly nodes?: number
  /** A test, relative to dist/, that must fail. If it is set, the simulation is not run. */
  readonly test?: string
}

const DISKS = 'node/replicas/disks.test.js'
const POWER: readonly FaultName[] = ['power-loss', 'power-loss-all', 'kill', 'reset']
const FAILOVER: readonly FaultName[] = ['kill', 'restart', 'isolate', 'cut', 'pause', 'power-loss']
const RECOVERY = 'chaos-tests/sim/scenarios/recovery.test.js'
const DIRECTORIES = 'chaos-tests/sim/scenarios/directories.test.js'
const CLOCKS = 'chaos-tests/sim/scenarios/clocks.test.js'
const TOMBSTONES = 'replication/tombstones.test.js'
const MODEL = 'metadata/controller/controller-model.test.js'
const CORRUPTION = 'chaos-tests/sim/scenarios/corruption.test.js'
const JOURNAL = 'log/journal/journal.test.js'
const OBJECTION = 'replication/follower/objection.test.js'

export const BUGS: readonly Bug[] = [
  {
    id: 'ack-before-fsync',
    name: 'records are acknowledged before they are fsynced',
    file: 'replication/partition.js',
    mutation: rewrite("@ === 'group' ? @ : @", '$3'),
    faults: POWER,
  },
  {
    id: 'watermark-ignores-followers',
    name: 'the high watermark does not wait for the followers',
    file: 'replication/leader/leader.js',
    mutation: never,
    faults: FAILOVER,
  },
  {
    id: 'skip-epoch-check',
    name: 'a follower is admitted without comparing leader epochs',
    file: 'replication/leader/admission.js',
    mutation: never,
    faults: FAILOVER,
  },
  {
    id: 'ignore-min-isr',
    name: 'the high watermark advances below min.insync.replicas',
    file: 'replication/leader/leader.js',
    mutation: never,
    faults: FAILOVER,
  },
  {
    id: 'read-uncommitted-tail',
    name: 'consumers read past the high watermark',
    file: 'replication/partition.js',
    mutation: value('this.log.logEndOffset'),
    faults: FAILOVER,
  },
  {
    id: 'lease-never-expires',
    name: 'an isolated leader serves forever',
    file: 'replication/partition.js',
    mutation: value('true'),
    faults: ['isolate', 'pause', 'isolate-one-way'],
  },
  {
    id: 'early-isr-join',
    name: 'a follower joins the ISR before it has caught up',
    file: 'replication/leader/leader.js',
    mutation: rewrite('@ >= @ &&', ''),
    faults: ['isolate', 'bandwidth', 'slow-links'],
  },
  {
    id: 'no-deduplication',
    name: 'retried batches are not deduplicated',
    file: 'log/appender.js',
    mutation: rewrite(
      'const @ = @ ? @(@) : undefined',
      'if ($2) return true; const $1 = undefined',
    ),
    faults: ['reset', 'reset-all', 'cut-client', 'kill'],
  },
  {
    id: 'vote-twice',
    name: 'a voter votes twice in one term',
    file: 'raft/election.js',
    mutation: never,
    faults: ['isolate', 'cut', 'split', 'kill-all', 'loss'],
  },
  {
    id: 'vote-for-shorter-log',
    name: 'a voter votes for a shorter log',
    file: 'raft/election.js',
    mutation: never,
    faults: FAILOVER,
  },
  {
    id: 'count-volatile-vote',
    name: 'a vote counts before it is durable',
    file: 'raft/election.js',
    mutation: value('true'),
    faults: POWER,
    nodes: 1,
  },
  {
    id: 'ack-volatile-metadata',
    name: 'metadata is acknowledged before it is durable',
    file: 'raft/follower.js',
    mutation: rewrite('Math.min(@, @)', 'Math.min($1, log.endOffset)'),
    faults: POWER,
  },
  {
    id: 'keep-conflicting-entries',
    name: 'a Raft follower keeps entries that conflict with its leader',
    file: 'raft/entries.js',
    mutation: rewrite(' && @(@) === @', ''),
    faults: ['isolate', 'split'],
  },
  {
    id: 'forget-failed-fsync',
    name: 'a failed fsync is forgotten after a restart',
    file: 'log/recovery/failed-sync.js',
    mutation: never,
    faults: ['sync-error', 'power-loss-all', 'kill-all'],
    nodes: 1,
  },
  {
    id: 'hide-truncation',
    name: 'a truncation at startup is not reported to the controller',
    file: 'metadata/partitions/replica-facts.js',
    mutation: rewrite('@ ? ', 'false ? '),
    faults: ['flip', 'kill', 'kill-all', 'power-loss-all'],
  },
  {
    id: 'missing-log-leads',
    name: 'a replica whose directory is missing may lead',
    file: 'metadata/partitions/replica-facts.js',
    mutation: never,
    test: DISKS,
  },
  {
    id: 'short-log-leads',
    name: 'a log that is shorter than it was may lead',
    file: 'metadata/partitions/replica-facts.js',
    mutation: rewrite(' || @)', ')'),
    test: 'metadata/partitions/replica-facts.test.js',
  },
  {
    id: 'stale-disk-leads',
    name: 'a replica on a restored old disk may lead',
    file: 'metadata/partitions/replica-facts.js',
    mutation: never,
    test: 'metadata/partitions/replica-facts.test.js',
  },
  {
    id: 'first-copy-wins',
    name: 'the first of two copies of a log is used instead of the newest',
    file: 'log/store/found-logs.js',
    mutation: rewrite('? @ : @)', '? $2 : $2)'),
    test: DISKS,
  },
  {
    id: 'reuse-generation',
    name: 'a group generation is used twice',
    file: 'coordinator/group/classic-group.js',
    mutation: rewrite('@++', '$1 = Math.max($1, 1)'),
    faults: ['client-crash', 'client-pause', 'reset'],
  },
  {
    id: 'stale-member-commits',
    name: 'a member of an earlier generation may commit offsets',
    file: 'coordinator/group/membership.js',
    mutation: rewrite('const @ = @(@, @)', 'if (!$3.members.has($4.memberId)) return NONE; $&'),
    faults: ['client-pause'],
  },
  {
    id: 'ignore-fsync-error',
    name: 'a failed fsync is ignored',
    file: 'log/syncer.js',
    mutation: replaceWith('try { $& } catch {}'),
    faults: ['sync-error', 'power-loss-all', 'kill-all'],
  },
  {
    id: 'skip-directory-fsync',
    name: 'the directory is not fsynced after a segment is created',
    file: 'log/syncer.js',
    mutation: never,
    faults: POWER,
  },
  {
    id: 'reuse-offsets',
    name: 'a log ends at its recovery point after a crash, and offsets are reused',
    file: 'log/recovery/recovery-scan.js',
    mutation: rewrite('@ = @', '$1 = Math.min($2, recoveryPoint)'),
    faults: POWER,
  },
  {
    id: 'forget-sequences',
    name: 'recovery forgets producer sequences',
    file: 'log/recovery/recovery-scan.js',
    mutation: value('undefined'),
    faults: ['kill', 'kill-all', 'reset', 'reset-all'],
  },
  {
    id: 'forget-epochs',
    name: 'recovery forgets leader epochs',
    file: 'log/recovery/recovery-scan.js',
    mutation: omit,
    faults: FAILOVER,
  },
  {
    id: 'serve-corrupt-batch',
    name: 'corrupt records are served',
    file: 'log/reader.js',
    mutation: value('false'),
    faults: ['flip', 'client-crash'],
  },
  {
    id: 'truncate-to-watermark',
    name: 'a follower truncates to its high watermark',
    file: 'replication/follower/follower.js',
    mutation: rewrite('(@));', '(this.partition.highWatermark));'),
    namesFrom: 'replication/partition.js',
    faults: ['kill-all', 'power-loss-all', 'jitter'],
  },
  {
    id: 'admit-stale-epoch',
    name: 'a follower of an earlier leader epoch is admitted',
    file: 'replication/leader/admission.js',
    mutation: never,
    faults: FAILOVER,
  },
  {
    id: 'new-leader-exposes-tail',
    name: 'a new leader exposes its uncommitted records',
    file: 'replication/partition.js',
    mutation: replaceWith('this.watermark.raise(this.log.logEndOffset);'),
    faults: FAILOVER,
  },
  {
    id: 'ack-without-followers',
    name: 'acks=all does not wait for the followers',
    file: 'replication/partition.js',
    mutation: value('true'),
    faults: FAILOVER,
  },
  {
    id: 'unclean-election',
    name: 'any live replica may be elected',
    file: 'metadata/partitions/partition-change.js',
    mutation: never,
    faults: ['kill', 'kill-all', 'power-loss', 'isolate'],
  },
  {
    id: 'early-reassignment-end',
    name: 'a reassignment completes before all target replicas are in sync',
    file: 'metadata/partitions/partition-change.js',
    mutation: rewrite('.every(', '.some('),
    test: MODEL,
  },
  {
    id: 'redirect-drops-replicas',
    name: 'a changed reassignment drops the replicas that it had added',
    file: 'metadata/partitions/partition-change.js',
    mutation: rewrite('@ = [...@, ...@]', '$3 = $3.filter((id) => settled.includes(id)); $&'),
    test: MODEL,
  },
  {
    id: 'cancel-drops-complete',
    name: 'a cancelled reassignment drops complete replicas',
    file: 'metadata/partitions/partition-change.js',
    mutation: rewrite('!@(@) && @(@)', '!wanted.includes($2)'),
    test: 'metadata/partitions/partition-change.test.js',
  },
  {
    id: 'cancel-below-min-isr',
    name: 'a cancelled reassignment drops a partial copy although the ISR is too small',
    file: 'metadata/partitions/partition-change.js',
    mutation: never,
    test: 'metadata/partitions/partition-change.test.js',
  },
  {
    id: 'cancel-without-complete',
    name: 'a reassignment is cancelled although no original replica is complete',
    file: 'metadata/partitions/reassignments.js',
    mutation: never,
    test: 'metadata/partitions/reassignments.test.js',
  },
  {
    id: 'adding-replica-leads',
    name: 'a replica that is still being added leads without an explicit election',
    file: 'metadata/partitions/partition-change.js',
    mutation: rewrite(" || @ !== 'unclean'", ''),
    test: 'metadata/partitions/partition-change.test.js',
  },
  {
    id: 'delete-moved-log',
    name: 'a reassigned log is deleted immediately',
    file: 'node/replicas/disowned-logs.js',
    mutation: always,
    test: 'node/replicas/partitions.test.js',
  },
  {
    id: 'delete-before-in-sync',
    name: 'a reassigned log is deleted before all new replicas are in sync',
    file: 'node/replicas/disowned-logs.js',
    mutation: rewrite(' && @ === @', ''),
    test: 'node/replicas/partitions.test.js',
  },
  {
    id: 'delete-diverged-log',
    name: 'a reassigned log is deleted although the leader has different records',
    file: 'node/replicas/disowned-logs.js',
    mutation: never,
    test: 'node/replicas/partitions.test.js',
  },
  {
    id: 'unknown-topic-deleted',
    name: 'a topic that is missing from the metadata counts as deleted',
    file: 'node/replicas/disowned-logs.js',
    mutation: value('true'),
    test: 'node/replicas/partitions.test.js',
  },
  {
    id: 'elect-before-reports',
    name: 'cluster recovery elects leaders before all replicas have reported',
    file: 'metadata/partitions/recovered-partitions.js',
    mutation: never,
    test: RECOVERY,
  },
  {
    id: 'reuse-producer-ids',
    name: 'cluster recovery reuses the producer IDs of old metadata',
    file: 'metadata/quorum/forced-quorum.js',
    mutation: rewrite('= @(@)', '= $2'),
    test: RECOVERY,
  },
  {
    id: 'search-one-directory',
    name: 'the metadata log is searched for in only one directory',
    file: 'metadata/identity/metadata-location.js',
    mutation: rewrite('const [@ = @] = @', 'const $1 = $2'),
    test: DIRECTORIES,
  },
  {
    id: 'wiped-voter-bootstraps',
    name: 'a voter that lost its metadata helps to bootstrap a new cluster',
    file: 'raft/election.js',
    mutation: never,
    test: DIRECTORIES,
  },
  {
    id: 'empty-disk-stays-in-isr',
    name: 'a replica with an empty disk stays in the ISR',
    file: 'metadata/brokers/broker-registrations.js',
    mutation: rewrite('return { @: @, @ }', 'return undefined'),
    faults: ['wipe'],
  },
  {
    id: 'shrink-isr-early',
    name: 'a replica stops counting before its removal from the ISR is committed',
    file: 'replication/leader/isr.js',
    mutation: rewrite('@.includes(@) || @?.includes(@) === true', '($3 ?? $1).includes($2)'),
    faults: ['cut', 'cut-one-way'],
  },
  {
    id: 'send-before-vote-durable',
    name: 'Raft messages are sent before the vote is durable',
    file: 'raft/core.js',
    mutation: never,
    faults: POWER,
  },
  {
    id: 'ignore-leader-lease',
    name: 'any candidate may start a term while the leader is alive',
    file: 'raft/election.js',
    mutation: never,
    faults: ['isolate-one-way', 'cut-one-way', 'cut'],
  },
  {
    id: 'one-vote-wins',
    name: 'one vote is a majority',
    file: 'raft/quorum.js',
    mutation: rewrite('@ >= @', '$1 >= 1'),
    faults: ['isolate', 'split', 'cut'],
  },
  {
    id: 'ack-unreplicated-commit',
    name: 'an offset commit is acknowledged before it is replicated',
    file: 'coordinator/shard.js',
    mutation: replaceWith('$& for (const one of batch.waiting.splice(0)) one.settle(0);'),
    faults: ['isolate'],
  },
  {
    id: 'load-skips-last-commit',
    name: 'a new coordinator does not load the newest commit',
    file: 'coordinator/load.js',
    mutation: rewrite('= @', '= Math.max(log.logStartOffset, $1 - 1)'),
    faults: ['kill', 'restart', 'client-crash'],
  },
  {
    id: 'compact-newest-record',
    name: 'compaction removes the newest record of a key',
    file: 'log/compaction/batch-cleaner.js',
    mutation: rewrite(' < ', ' <= '),
    faults: ['kill'],
  },
  {
    id: 'drop-fresh-tombstone',
    name: 'compaction removes a tombstone on its first pass',
    file: 'log/compaction/batch-cleaner.js',
    mutation: never,
    faults: ['kill'],
  },
  {
    id: 'compact-truncated-log',
    name: 'compaction completes in a log that was truncated meanwhile',
    file: 'log/log-work.js',
    mutation: rewrite('@ === @', 'true'),
    test: 'log/model.test.js',
  },
  {
    id: 'drop-tombstones-early',
    name: 'tombstones are removed while a replica is offline',
    file: 'log/compaction/cleaner.js',
    mutation: rewrite('@ ? @ : @ - @', '$2'),
    test: TOMBSTONES,
  },
  {
    id: 'forget-removed-tombstones',
    name: 'compaction does not record that it removed tombstones',
    file: 'log/compaction/replacement.js',
    mutation: rewrite('(@)', '(0)'),
    test: 'log/model.test.js',
  },
  {
    id: 'resume-past-tombstones',
    name: 'a follower resumes although it has missed removed tombstones',
    file: 'replication/follower/follower.js',
    mutation: always,
    test: TOMBSTONES,
  },
  {
    id: 'truncate-compacted-log',
    name: 'a compacted log is truncated like any other',
    file: 'replication/follower/truncation.js',
    mutation: value('false'),
    test: TOMBSTONES,
  },
  {
    id: 'case-insensitive-removal',
    name: 'the directory of a deleted topic is matched in any letter case',
    file: 'log/store/removals.js',
    mutation: rewrite('@.list(@).some((@) => @ === @)', '$1.exists($2 + "/" + $5)'),
    test: 'log/store/store.test.js',
  },
  {
    id: 'grow-offsets-topic',
    name: 'partitions can be added to __consumer_offsets',
    file: 'metadata/topics/topic-changes.js',
    mutation: never,
    test: 'metadata/controller/controller.test.js',
  },
  {
    id: 'retention-by-local-clock',
    name: 'retention uses the clock of each node',
    file: 'node/node.js',
    mutation: rewrite('() => @()', '() => this.#deps.world.clock.nowMs()'),
    test: CLOCKS,
  },
  {
    id: 'expiry-by-local-clock',
    namesFrom: 'base/real/clock.js',
    name: 'committed offsets expire by the clock of their coordinator',
    file: 'node/coordination/coordinators.js',
    mutation: value('() => world.clock.nowMs()'),
    test: CLOCKS,
  },
  {
    id: 'trust-clock-jump',
    name: 'a clock jump is trusted immediately',
    file: 'node/peers/cluster-time.js',
    mutation: value('true'),
    test: 'node/peers/cluster-time.test.js',
  },
  {
    id: 'ack-volatile-deletion',
    name: 'DeleteRecords is acknowledged before it is durable',
    file: 'log/partition-log.js',
    mutation: value('this.#state.logStartOffset'),
    faults: ['power-loss-all', 'kill-all'],
  },
  {
    id: 'accept-sequence-gap',
    name: 'a gap in producer sequences is accepted',
    file: 'log/producers/producer-state.js',
    mutation: never,
    faults: ['reset', 'reset-all', 'late-replay'],
  },
  {
    id: 'leak-timer',
    name: 'a timer outlives its node',
    file: 'node/replicas/partitions.js',
    mutation: omit,
    faults: ['restart'],
  },
  {
    id: 'truncate-without-objection',
    name: 'a follower truncates committed records that its leader lacks',
    file: 'replication/follower/truncation.js',
    mutation: never,
    test: OBJECTION,
  },
  {
    id: 'truncate-without-copy',
    name: 'committed records are truncated without a quarantine copy',
    file: 'replication/follower/objection.js',
    mutation: always,
    test: OBJECTION,
  },
  {
    id: 'repair-before-comparing',
    name: 'a follower discards records before its leader has shown that it has them',
    file: 'replication/follower/fetcher.js',
    mutation: rewrite(' && @', ''),
    test: OBJECTION,
  },
  {
    id: 'missing-segment-is-gap',
    name: 'a missing segment is taken for a compaction gap',
    file: 'log/repair/missing-segments.js',
    mutation: always,
    test: CORRUPTION,
  },
  {
    id: 'corruption-is-torn-write',
    name: 'corruption after the recovery point is taken for a torn write',
    file: 'log/repair/torn-write.js',
    mutation: value('true'),
    test: CORRUPTION,
  },
  {
    id: 'keep-stale-producer-state',
    name: 'producer state is not rebuilt after a repair',
    file: 'log/repair/log-repair.js',
    mutation: never,
    test: CORRUPTION,
  },
  {
    id: 'never-hand-over',
    name: 'the first leader after a full outage ignores longer logs',
    file: 'replication/partition.js',
    mutation: rewrite('@(@, @) ?', 'false ?'),
    test: OBJECTION,
  },
  {
    id: 'ack-before-replicas-return',
    name: 'the first leader after a crash acknowledges before the others return',
    file: 'replication/leader/handover.js',
    mutation: never,
    test: OBJECTION,
  },
  {
    id: 'reassign-to-silent-node',
    name: 'a reassignment completes on a node that has stopped responding',
    file: 'metadata/controller/controller.js',
    mutation: rewrite('(@(@, @))', '([])'),
    test: 'chaos-tests/sim/scenarios/reassignment.test.js',
  },
  {
    id: 'stale-disk-generation',
    name: 'a node stops without incrementing its disk generation',
    file: 'node/replicas/disk-generations.js',
    mutation: omit,
    test: DIRECTORIES,
  },
  {
    id: 'fence-one-by-one',
    name: 'of two brokers that died together, one counts as the last complete replica',
    file: 'metadata/brokers/broker-sessions.js',
    mutation: always,
    test: 'metadata/brokers/broker-sessions.test.js',
  },
  {
    id: 'hand-over-to-diverged',
    name: 'a leader hands over to a log that lacks some of its records',
    file: 'node/replicas/leader-handover.js',
    mutation: value('true'),
    test: 'node/replicas/leader-handover.test.js',
  },
  {
    id: 'trust-stale-objection',
    name: 'the objection of a replica that is out of date is accepted',
    file: 'metadata/partitions/leader-objections.js',
    mutation: never,
    test: 'metadata/partitions/leader-objections.test.js',
  },
  {
    id: 'hide-aborted-transactions',
    name: 'consumers are not told which transactions were aborted',
    file: 'kafka/server/fetch/fetch-response.js',
    mutation: value('[]'),
    faults: FAILOVER,
  },
  {
    id: 'accept-late-request',
    name: 'a late EndTxn ends the next transaction',
    file: 'coordinator/late-requests.js',
    mutation: rewrite('@ < @', 'false'),
    faults: FAILOVER,
  },
  {
    id: 'accept-after-move',
    name: 'a late request is applied after the coordinator has moved away and back',
    file: 'coordinator/late-requests.js',
    mutation: rewrite('@(@, @)', 'false'),
    test: 'chaos-tests/sim/scenarios/transaction-edges.test.js',
  },
  {
    id: 'accept-late-marker',
    name: 'a late marker ends the next transaction',
    file: 'node/coordination/transaction-calls.js',
    mutation: never,
    faults: FAILOVER,
  },
  {
    id: 'accept-old-leader-marker',
    name: 'a marker that was sent to an earlier leader ends the next transaction',
    file: 'node/coordination/transaction-calls.js',
    mutation: value('false'),
    test: 'node/coordination/transaction-calls.test.js',
  },
  {
    id: 'forget-open-transaction',
    name: 'InitProducerId forgets the open transaction of the previous producer',
    file: 'coordinator/transaction/transactions.js',
    mutation: omit,
    faults: FAILOVER,
  },
  {
    id: 'fenced-producer-ends',
    name: 'a fenced producer ends the transaction of its successor',
    file: 'coordinator/transaction/transactions.js',
    mutation: rewrite('@ !== @ || ', ''),
    faults: FAILOVER,
  },
  {
    id: 'skip-journal-fsync',
    name: 'the journal is not fsynced',
    file: 'log/journal/generation.js',
    mutation: never,
    faults: POWER,
  },
  {
    id: 'ack-before-journal',
    name: 'records are acknowledged before their journal frame is durable',
    file: 'log/syncer.js',
    mutation: rewrite('return @?.then(', 'return ($1 && (async () => true)())?.then('),
    faults: POWER,
  },
  {
    id: 'skip-checkpoint-fsync',
    name: 'a checkpoint of the journal does not fsync the segments',
    file: 'log/journal/journal.js',
    mutation: never,
    test: JOURNAL,
  },
  {
    id: 'skip-replay-fsync',
    name: 'replayed journal entries are not fsynced',
    file: 'log/journal/replay.js',
    mutation: omit,
    test: JOURNAL,
  },
  {
    id: 'replay-released-entries',
    name: 'the journal replays entries of a released log',
    file: 'log/journal/replay.js',
    mutation: never,
    test: JOURNAL,
  },
  {
    id: 'hide-journal-loss',
    name: 'a corrupt journal is treated as complete',
    file: 'log/journal/replay.js',
    mutation: value('false'),
    test: JOURNAL,
  },
  {
    id: 'truncate-in-journal',
    name: 'a log is truncated without leaving the journal',
    file: 'log/log-work.js',
    mutation: omit,
    test: JOURNAL,
  },
  {
    id: 'replace-in-journal',
    name: 'a segment is compacted without leaving the journal',
    file: 'log/log-work.js',
    mutation: never,
    test: 'log/store/store-model.test.js',
  },
  {
    id: 'recreate-in-journal',
    name: 'a new log inherits the journal entries of a deleted one',
    file: 'log/store/log-directory.js',
    mutation: omit,
    test: JOURNAL,
  },
]
