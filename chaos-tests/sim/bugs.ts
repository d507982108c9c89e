/**
 * Deliberate bugs: each is one change to one line of the compiled product, and simulation has to
 * find it, or the test that it names. `npm run chaos:bugs` makes them in a copy, one at a time, and counts the seeds.
 *
 * Not here, since another rule catches them and nobody is harmed:
 * - entries of earlier terms committed by counting: a leader's first entry goes out with them;
 * - an ISR asked for in an earlier life: the broker epochs in it are refused;
 * - a follower of the metadata that commits beyond what it has compared: both sides look for the
 *   last entry that fits (`lastAtOrBelow`), so what a leader sends first begins where the logs part,
 *   and cuts all the rest;
 * - a recovery that elects the shorter of two logs: the longer one objects, and leads.
 */
import type { FaultName } from './runner/plan.ts'

export interface Bug {
  readonly name: string
  /** Below dist/. */
  readonly file: string
  /** Stands in the file exactly once; else the table is out of date, and the run says so. */
  readonly find: string
  readonly replace: string
  /** Faults that bring it out; all, when absent. */
  readonly faults?: readonly FaultName[]
  /** Of the cluster that brings it out; three, when absent. */
  readonly nodes?: number
  /** Below dist/: a test that has to fail. Simulation is not asked then. */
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
const OBJECTION = 'replication/follower/objection.test.js'

export const BUGS: readonly Bug[] = [
  {
    name: 'acknowledge before the sync',
    file: 'replication/partition.js',
    find: "return this.log.config.flush === 'group' ? this.log.syncedOffset : this.log.writtenOffset",
    replace: 'return this.log.writtenOffset',
    faults: POWER,
  },
  {
    name: 'the watermark waits for nobody',
    file: 'replication/leader/leader.js',
    find: 'if (remote.position < lowest && this.isr.counts(remote.nodeId))',
    replace: 'if (false)',
    faults: FAILOVER,
  },
  {
    name: 'a follower is admitted without a look at its epochs',
    file: 'replication/leader/admission.js',
    find: 'if (epoch < lastEpoch || endOffset < fetchOffset)',
    replace: 'if (false)',
    faults: FAILOVER,
  },
  {
    name: 'the watermark moves with too few in sync',
    file: 'replication/leader/leader.js',
    find: 'if (this.isr.committed.length < minIsr)',
    replace: 'if (false)',
    faults: FAILOVER,
  },
  {
    name: 'readers see what is not committed',
    file: 'replication/partition.js',
    find: "return isolation === 'committed' ? this.lastStableOffset : this.highWatermark",
    replace: 'return this.log.logEndOffset',
    faults: FAILOVER,
  },
  {
    name: 'a leader that was cut off answers for ever',
    file: 'replication/partition.js',
    find: 'return clock.monotonicMs() < leaseUntilMs()',
    replace: 'return true',
    faults: ['isolate', 'pause', 'isolate-one-way'],
  },
  {
    name: 'a follower joins the ISR before it has caught up',
    file: 'replication/leader/leader.js',
    find: 'remote.position >= this.#led.highWatermark &&',
    replace: '',
    faults: ['isolate', 'bandwidth', 'slow-links'],
  },
  {
    name: 'retries are not recognised',
    file: 'log/appender.js',
    find: 'const duplicate = isClient ? producers.findDuplicate(batch) : undefined',
    replace: 'if (isClient) return true; const duplicate = undefined',
    faults: ['reset', 'reset-all', 'cut-client', 'kill'],
  },
  {
    name: 'two votes in a term',
    file: 'raft/election.js',
    find: 'if (!isSame)',
    replace: 'if (false)',
    faults: ['isolate', 'cut', 'split', 'kill-all', 'loss'],
  },
  {
    name: 'a vote for a shorter log',
    file: 'raft/election.js',
    find: 'if (!isAtLeastAsLong(message, log.lastTerm, log.endOffset))',
    replace: 'if (false)',
    faults: FAILOVER,
  },
  {
    name: 'a vote counts before it is durable',
    file: 'raft/election.js',
    find: 'return this.isPreVote || isVoteDurable ? true : undefined',
    replace: 'return true',
    faults: POWER,
    nodes: 1,
  },
  {
    name: 'metadata is acknowledged before it is durable',
    file: 'raft/follower.js',
    find: 'const match = Math.min(this.#verifiedEnd, log.durableEnd)',
    replace: 'const match = Math.min(this.#verifiedEnd, log.endOffset)',
    faults: POWER,
  },
  {
    name: 'a follower keeps entries that its leader has otherwise',
    file: 'raft/entries.js',
    find: 'if (end <= this.endOffset && this.termAt(end) === entry.term)',
    replace: 'if (end <= this.endOffset)',
    faults: ['isolate', 'split'],
  },
  {
    name: 'a failed sync is forgotten over a restart',
    file: 'log/recovery/failed-sync.js',
    find: 'if (disk.exists(file.path)) {',
    replace: 'if (false) {',
    faults: ['sync-error', 'power-loss-all', 'kill-all'],
    nodes: 1,
  },
  {
    name: 'what a start cut off is not told to the controller',
    file: 'metadata/partitions/replica-facts.js',
    find: "return log.isCut ? 'cut' : 'whole';",
    replace: "return 'whole';",
    faults: ['flip', 'kill', 'kill-all', 'power-loss-all'],
  },
  {
    name: 'a log whose folder is gone is made anew, and may lead',
    file: 'metadata/partitions/replica-facts.js',
    find: 'if (isRemembered)',
    replace: 'if (false)',
    test: DISKS,
  },
  {
    name: 'a log that is shorter than it was may lead',
    file: 'metadata/partitions/replica-facts.js',
    find: '|| log.isShort)',
    replace: ')',
    test: 'metadata/partitions/replica-facts.test.js',
  },
  {
    name: 'an older copy of a disk may lead',
    file: 'metadata/partitions/replica-facts.js',
    find: 'if (log.isOld && !wasAwaited)',
    replace: 'if (false)',
    test: 'metadata/partitions/replica-facts.test.js',
  },
  {
    name: 'of two copies of a log the first one counts',
    file: 'log/store/found-logs.js',
    find: 'isAbove(one.ranks, best.ranks) ? one : best',
    replace: 'best',
    test: DISKS,
  },
  {
    name: 'a generation is given twice',
    file: 'coordinator/group/classic-group.js',
    find: 'this.generation++',
    replace: 'this.generation = Math.max(this.generation, 1)',
    faults: ['client-crash', 'client-pause', 'reset'],
  },
  {
    name: 'whoever was a member may commit',
    file: 'coordinator/group/membership.js',
    find: 'const error = checkClaim(group, claim);',
    replace:
      'if (!group.members.has(claim.memberId)) return NONE; const error = checkClaim(group, claim);',
    faults: ['client-pause'],
  },
  {
    name: 'a failed sync is ignored',
    file: 'log/syncer.js',
    find: 'await file.sync();',
    replace: 'try { await file.sync() } catch {}',
    faults: ['sync-error', 'power-loss-all', 'kill-all'],
  },
  {
    name: 'names of new segments are not synced',
    file: 'log/syncer.js',
    find: 'work.push(state.settleNames())',
    replace: 'state.isDirectoryDirty = false',
    faults: POWER,
  },
  {
    name: 'a log ends at its recovery point after a crash, and offsets are given again',
    file: 'log/recovery/recovery-scan.js',
    find: 'state.logEndOffset = end;',
    replace: 'state.logEndOffset = Math.min(end, recoveryPoint);',
    faults: POWER,
  },
  {
    name: 'a start forgets the sequences of producers',
    file: 'log/recovery/recovery-scan.js',
    find: 'const aborted = replayBatch(',
    replace: 'const aborted = undefined; if (false) replayBatch(',
    faults: ['kill', 'kill-all', 'reset', 'reset-all'],
  },
  {
    name: 'a start forgets the leader epochs',
    file: 'log/recovery/recovery-scan.js',
    find: 'epochs.assign(leaderEpochAt(buffer, at), baseOffset);',
    replace: '',
    faults: FAILOVER,
  },
  {
    name: 'damaged records are served',
    file: 'log/reader.js',
    find: 'if (crc32c(source, at + ATTRIBUTES_AT, at + size) !== crcAt(source, at)) {',
    replace: 'if (false) {',
    faults: ['flip', 'client-crash'],
  },
  {
    name: 'a follower cuts its log at the watermark',
    file: 'replication/follower/follower.js',
    find: 'this.#cut(() => this.partition.end.cut(target));',
    replace: 'this.#cut(() => this.partition.end.cut(this.partition.highWatermark));',
    faults: ['kill-all', 'power-loss-all', 'jitter'],
  },
  {
    name: 'a follower of an earlier epoch is admitted',
    file: 'replication/leader/admission.js',
    find: 'if (subscribe.leaderEpoch < leaderEpoch)',
    replace: 'if (false)',
    faults: FAILOVER,
  },
  {
    name: 'a new leader shows all that it has',
    file: 'replication/partition.js',
    find: 'this.watermark.lead(this.log.logEndOffset);',
    replace: 'this.watermark.raise(this.log.logEndOffset);',
    faults: FAILOVER,
  },
  {
    name: 'an acknowledgement does not wait for the followers',
    file: 'replication/partition.js',
    find: 'return lastOffset < this.highWatermark;',
    replace: 'return true;',
    faults: FAILOVER,
  },
  {
    name: 'whoever is alive may lead',
    file: 'metadata/partitions/partition-change.js',
    find: "if (!this.#rules.isUncleanAllowed && this.#target.election !== 'unclean')",
    replace: 'if (false)',
    faults: ['kill', 'kill-all', 'power-loss', 'isolate'],
  },
  {
    name: 'a move ends before all that are wanted are in sync',
    file: 'metadata/partitions/partition-change.js',
    find: 'if (!awaitedReplicas(moving).every(isInSync))',
    replace: 'if (!awaitedReplicas(moving).some(isInSync))',
    test: MODEL,
  },
  {
    name: 'a move that goes elsewhere drops what the one before had added',
    file: 'metadata/partitions/partition-change.js',
    find: 'this.#replicas = [...wanted, ...this.#removing];',
    replace:
      'this.#removing = this.#removing.filter((id) => settled.includes(id)); this.#replicas = [...wanted, ...this.#removing];',
    test: MODEL,
  },
  {
    name: 'a cancel drops replicas that have everything',
    file: 'metadata/partitions/partition-change.js',
    find: '!whole.has(id) && this.#isActive(id)',
    replace: '!wanted.includes(id)',
    test: 'metadata/partitions/partition-change.test.js',
  },
  {
    name: 'a cancel drops half a copy though too few others are in sync',
    file: 'metadata/partitions/partition-change.js',
    find: 'if (inSync.length < Math.min(this.#rules.minInsyncReplicas, wanted.length))',
    replace: 'if (false)',
    test: 'metadata/partitions/partition-change.test.js',
  },
  {
    name: 'a cancel is taken though none of the replicas before has everything',
    file: 'metadata/partitions/reassignments.js',
    find: 'if (!hasAll && !rules.isUncleanAllowed)',
    replace: 'if (false)',
    test: 'metadata/partitions/reassignments.test.js',
  },
  {
    name: 'a replica that a move is adding leads without being asked for',
    file: 'metadata/partitions/partition-change.js',
    find: "if (settled !== undefined || this.#target.election !== 'unclean')",
    replace: 'if (settled !== undefined)',
    test: 'metadata/partitions/partition-change.test.js',
  },
  {
    name: 'a moved log is deleted at once',
    file: 'node/replicas/disowned-logs.js',
    find: 'if (endOffset <= logStartOffset)',
    replace: 'if (true)',
    test: 'node/replicas/partitions.test.js',
  },
  {
    name: 'a moved log is deleted before all new replicas are in sync',
    file: 'node/replicas/disowned-logs.js',
    find: 'isSettled && isr.length === replicas.length',
    replace: 'isSettled',
    test: 'node/replicas/partitions.test.js',
  },
  {
    name: 'a moved log is deleted though its leader has other records',
    file: 'node/replicas/disowned-logs.js',
    find: 'if (!isSame && !(isSuccessor && leader.endOffset >= kept.committedEnd))',
    replace: 'if (false)',
    test: 'node/replicas/partitions.test.js',
  },
  {
    name: 'a topic that the metadata do not know counts as deleted',
    file: 'node/replicas/disowned-logs.js',
    find: 'this.#deleted.ids.has(topicId)',
    replace: 'true',
    test: 'node/replicas/partitions.test.js',
  },
  {
    name: 'a recovery elects leaders before all have said what they have',
    file: 'metadata/partitions/recovered-partitions.js',
    find: 'if (!this.#isKnown(view.image, topic, partition))',
    replace: 'if (false)',
    test: RECOVERY,
  },
  {
    name: 'a recovery goes on with the producer ids of old metadata',
    file: 'metadata/quorum/forced-quorum.js',
    find: 'counters.number(image.nextProducerId)',
    replace: 'image.nextProducerId',
    test: RECOVERY,
  },
  {
    name: 'the metadata log is looked for in one directory',
    file: 'metadata/identity/metadata-location.js',
    find: 'const [first = wanted] = places;',
    replace: 'const first = wanted;',
    test: DIRECTORIES,
  },
  {
    name: 'a node that has lost its metadata helps to found a cluster',
    file: 'raft/election.js',
    find: 'if (state.hadRecords && message.endOffset === 0)',
    replace: 'if (false)',
    test: DIRECTORIES,
  },
  {
    name: 'a replica with an empty disk stays in the ISR',
    file: 'metadata/brokers/broker-registrations.js',
    find: 'return { lost: self, directories };',
    replace: 'return undefined;',
    faults: ['wipe'],
  },
  {
    name: 'a replica that is about to leave counts no more',
    file: 'replication/leader/isr.js',
    find: 'return this.#committed.includes(nodeId) || this.#proposed?.includes(nodeId) === true',
    replace: 'return (this.#proposed ?? this.#committed).includes(nodeId)',
    faults: ['cut', 'cut-one-way'],
  },
  {
    name: 'messages leave before the vote is durable',
    file: 'raft/core.js',
    find: 'if (!state.isVoteDurable)\n            return [];',
    replace: '',
    faults: POWER,
  },
  {
    name: 'a leader is not asked for its lease: whoever wants may begin a term',
    file: 'raft/election.js',
    find: 'if (!message.isTransfer && (isLeading || state.isInLease))',
    replace: 'if (false)',
    faults: ['isolate-one-way', 'cut-one-way', 'cut'],
  },
  {
    name: 'one vote is a majority',
    file: 'raft/quorum.js',
    find: 'if (granted >= needed)',
    replace: 'if (granted >= 1)',
    faults: ['isolate', 'split', 'cut'],
  },
  {
    name: 'a commit is answered before it is replicated',
    file: 'coordinator/shard.js',
    find: 'probe.recordsAppended += batch.records;',
    replace:
      'probe.recordsAppended += batch.records; for (const waiting of batch.waiting.splice(0)) waiting.settle(0);',
    faults: ['isolate'],
  },
  {
    name: 'a coordinator that moves leaves out the newest commit',
    file: 'coordinator/load.js',
    find: 'const endOffset = log.logEndOffset;',
    replace: 'const endOffset = Math.max(log.logStartOffset, log.logEndOffset - 1);',
    faults: ['kill', 'restart', 'client-crash'],
  },
  {
    name: 'compaction drops the newest row of a key',
    file: 'log/compaction/batch-cleaner.js',
    find: 'if (offset < map.get(key))',
    replace: 'if (offset <= map.get(key))',
    faults: ['kill'],
  },
  {
    name: 'compaction drops a deletion at first sight',
    file: 'log/compaction/batch-cleaner.js',
    find: 'if (horizon === undefined || deletionsNowMs < horizon)',
    replace: 'if (false)',
    faults: ['kill'],
  },
  {
    name: 'compaction goes on in a log that was cut under it',
    file: 'log/log-work.js',
    find: 'const isAsRead = this.#state.cuts === cuts',
    replace: 'const isAsRead = true',
    test: 'log/model.test.js',
  },
  {
    name: 'tombstones go while a replica is away',
    file: 'log/compaction/cleaner.js',
    find: 'this.#dropsTombstones ? nowMs : nowMs - HELD_MS_MAX',
    replace: 'nowMs',
    test: TOMBSTONES,
  },
  {
    name: 'compaction does not remember that it took tombstones',
    file: 'log/compaction/replacement.js',
    find: 'state.tombstones.raise(cleaned.deletionsGoneTo)',
    replace: 'state.tombstones.raise(0)',
    test: 'log/model.test.js',
  },
  {
    name: 'a replica goes on behind deletions that are gone',
    file: 'replication/follower/follower.js',
    find: 'log.logEndOffset >= from || log.tombstonesFrom >= from',
    replace: 'true',
    test: TOMBSTONES,
  },
  {
    name: 'a compacted log is cut like any other',
    file: 'replication/follower/truncation.js',
    find: 'isCommitted && log.config.isCompacted',
    replace: 'false',
    test: TOMBSTONES,
  },
  {
    name: 'the folder of a deleted topic is looked for in any letter case',
    file: 'log/store/removals.js',
    find: 'disk.list(path).some((entry) => entry.name === name)',
    replace: "disk.exists(path + '/' + name)",
    test: 'log/store/store.test.js',
  },
  {
    name: 'the topic of groups gets more partitions',
    file: 'metadata/topics/topic-changes.js',
    find: 'if (INTERNAL_TOPICS.has(growth.name))',
    replace: 'if (false)',
    test: 'metadata/controller/controller.test.js',
  },
  {
    name: 'records expire by the clock of each node',
    file: 'node/node.js',
    find: 'expiryTimeMs: () => member.mesh.time.nowMs()',
    replace: 'expiryTimeMs: () => this.#deps.world.clock.nowMs()',
    test: CLOCKS,
  },
  {
    name: 'committed offsets expire by the clock of their coordinator',
    file: 'node/coordination/coordinators.js',
    find: 'const expiryMs = () => member.mesh.time.expiryMs()',
    replace: 'const expiryMs = () => world.clock.nowMs()',
    test: CLOCKS,
  },
  {
    name: 'a clock that has leaped is believed at once',
    file: 'node/peers/cluster-time.js',
    find: 'return nowMs - this.#leapedMs >= LEAP_WAIT_MS',
    replace: 'return true',
    test: 'node/peers/cluster-time.test.js',
  },
  {
    name: 'a deletion of records is answered before it is durable',
    file: 'log/partition-log.js',
    find: 'return this.#state.savedLogStart;',
    replace: 'return this.#state.logStartOffset;',
    faults: ['power-loss-all', 'kill-all'],
  },
  {
    name: 'a gap in the sequences of a producer is taken',
    file: 'log/producers/producer-state.js',
    find: 'if (batch.baseSequence !== expected)',
    replace: 'if (false)',
    faults: ['reset', 'reset-all', 'late-replay'],
  },
  {
    name: 'a timer outlives its node',
    file: 'node/replicas/partitions.js',
    find: 'this.#watched.close();',
    replace: '',
    faults: ['restart'],
  },
  {
    name: 'a follower cuts committed records when its leader lacks them',
    file: 'replication/follower/truncation.js',
    find: 'if (isCommitted && !(await this.#objection.allowsCut(from)))',
    replace: 'if (false)',
    test: OBJECTION,
  },
  {
    name: 'committed records are cut without a copy',
    file: 'replication/follower/objection.js',
    find: 'if (from >= log.logEndOffset)',
    replace: 'if (true)',
    test: OBJECTION,
  },
  {
    name: 'a replica drops what it mends before its leader has shown that it has that',
    file: 'replication/follower/fetcher.js',
    find: 'if (isToBeMended && followed.isCompared)',
    replace: 'if (isToBeMended)',
    test: OBJECTION,
  },
  {
    name: 'a missing segment is taken for a compaction gap',
    file: 'log/repair/missing-segments.js',
    find: 'if (sums.nextOffset >= nextOffset)',
    replace: 'if (true)',
    test: CORRUPTION,
  },
  {
    name: 'corruption after the recovery point is taken for a torn write',
    file: 'log/repair/torn-write.js',
    find: 'return hasUnwrittenSector(bytes.subarray(0, length), end)',
    replace: 'return true',
    test: CORRUPTION,
  },
  {
    name: 'producer state is not derived again after a repair',
    file: 'log/repair/log-repair.js',
    find: 'if (isStale)',
    replace: 'if (false)',
    test: CORRUPTION,
  },
  {
    name: 'the first leader after all nodes were down keeps the lead, whatever others have',
    file: 'replication/partition.js',
    find: "return this.#yielding.mustWait(followerId, subscribe) ? { kind: 'later' } : admission;",
    replace: 'return admission;',
    test: OBJECTION,
  },
  {
    name: 'the first leader after a crash acknowledges before the others are back',
    file: 'replication/partition.js',
    find: 'this.#yielding.holdsWrites(this.#deps.clock)',
    replace: 'this.#yielding.isUnderWay',
    test: OBJECTION,
  },
  {
    name: 'a move ends at once on a node that has fallen silent',
    file: 'metadata/controller/controller.js',
    find: 'remainingNodes(this.#deps.quorum.image, request)',
    replace: '[]',
    test: 'chaos-tests/sim/scenarios/reassignment.test.js',
  },
  {
    name: 'a node that stops leaves its disks as they were counted last',
    file: 'node/replicas/disk-generations.js',
    find: 'await Promise.race([this.#countOn(), this.#limit()]);',
    replace: '',
    test: DIRECTORIES,
  },
  {
    name: 'of two brokers that died together one counts as the last with everything',
    file: 'metadata/brokers/broker-sessions.js',
    find: 'if (unsure.size === 0)',
    replace: 'if (true)',
    test: 'metadata/brokers/broker-sessions.test.js',
  },
  {
    name: 'a leader gives way to a log that lacks some of its own records',
    file: 'node/replicas/leader-handover.js',
    find: 'const isSameEpoch = latestEpoch < 0 || other.epoch === latestEpoch;',
    replace: 'const isSameEpoch = true;',
    test: 'node/replicas/leader-handover.test.js',
  },
  {
    name: 'a leader goes by the word of a replica that others went on without',
    file: 'metadata/partitions/leader-objections.js',
    find: 'if (refusal !== NONE)',
    replace: 'if (false)',
    test: 'metadata/partitions/leader-objections.test.js',
  },
  {
    name: 'readers are not told which transactions were aborted',
    file: 'kafka/server/fetch/fetch-response.js',
    find: 'entry.partition.abortedTransactions(entry.fetchOffset, nextOffset)',
    replace: '[]',
    faults: FAILOVER,
  },
  {
    name: 'the end of a transaction that comes late ends the next one',
    file: 'coordinator/late-requests.js',
    find: 'connectionId < newestId',
    replace: 'false',
    faults: FAILOVER,
  },
  {
    name: 'a late request is applied after the coordinator has moved away and back',
    file: 'coordinator/late-requests.js',
    find: 'mayPredate(connection, overtaken)',
    replace: 'false',
    test: 'chaos-tests/sim/scenarios/transaction-edges.test.js',
  },
  {
    name: 'a marker that comes late ends the next transaction',
    file: 'node/coordination/transaction-calls.js',
    find: 'if (sequence > 0 && this.#isLate(hello, sequence))',
    replace: 'if (false)',
    faults: FAILOVER,
  },
  {
    name: 'a marker that was sent to an earlier leader ends the next transaction',
    file: 'node/coordination/transaction-calls.js',
    find: '.leaderEpoch !== leaderEpochs[i]',
    replace: '.leaderEpoch < -1',
    test: 'node/coordination/transaction-calls.test.js',
  },
  {
    name: 'what a producer had open is forgotten when it begins anew',
    file: 'coordinator/transaction/transactions.js',
    find: 'return { ...this.#fence(transactionalId, found, reason), response: CONCURRENT };',
    replace: '',
    faults: FAILOVER,
  },
  {
    name: 'a producer that was fenced ends the transaction of the next one',
    file: 'coordinator/transaction/transactions.js',
    find: 'if (found.epoch !== claim.producerEpoch || found.epoch === EPOCH_MAX)',
    replace: 'if (found.epoch === EPOCH_MAX)',
    faults: FAILOVER,
  },
]
