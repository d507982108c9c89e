/**
 * Recovers from the loss of a majority of voters by making one stopped node, which still has its
 * metadata log, the only voter. Committed records that are missing from this log are lost, and
 * uncommitted records in it take effect. For that reason, only an operator can request it.
 *
 * The metadata may be older than the partition data, so it cannot show which replica is complete.
 * The controller asks all brokers for their log end offsets and elects the replica with the newest
 * records (see recovered-partitions.ts). All counters jump far beyond any value that the lost
 * voters or an earlier recovery could have issued (see `Counters`): metadata offsets (and so broker
 * epochs), terms, producer IDs, leader epochs and partition epochs.
 *
 * Invariant: the recovery takes effect atomically when its snapshot is installed. A crash before
 * that leaves the metadata unchanged. After it, the next start continues from the snapshot.
 */
import { UserError } from '../../../base/errors.ts'
import type { Random } from '../../../base/random.ts'
import { newUuid } from '../identity/meta-properties.ts'
import { quarantineVote, replacedVoterId, writeVoterId } from '../identity/voter-identity.ts'
import type { MetadataImage } from '../image/image.ts'
import { type MetadataRecord, noOpRecord } from '../image/records.ts'
import { snapshotRecords } from '../image/snapshot-records.ts'
import { imageOf } from '../image/stored-image.ts'
import { UNVERIFIED } from '../partitions/partition-change.ts'
import { RaftLog, type RaftLogOptions } from './raft-log.ts'
import { segmentName, stageLog, swapLog } from './repair/log-files.ts'
import { formatRanges, type OffsetRange } from './repair/merge.ts'
import { finishRepair } from './repair/metadata-log-repair.ts'
import { type SalvagedMetadata, salvageMetadata } from './repair/metadata-salvage.ts'
import { checkpointName } from './snapshot-files.ts'
import { snapshotBatches, takeSnapshot } from './snapshot-writer.ts'

/**
 * Derives new counter values from the time of the recovery. The values of a later recovery are then
 * higher than those of an earlier one, even if it starts from metadata that predates the earlier
 * one, so an epoch never has two leaders and no offset is committed twice. Offsets and producer IDs
 * have 53 bits, enough for a million per second until 2255. Epochs have 31 bits, enough for one
 * election per second until 2088.
 */
export class Counters {
  readonly #nowMs: number

  constructor(nowMs: number) {
    this.#nowMs = nowMs
  }

  /** Advances an offset or a producer ID. */
  number(before: number): number {
    return ahead(before, this.#nowMs * 1000, 10 ** 12)
  }

  /** Advances a term, a leader epoch or a partition epoch. */
  epoch(before: number): number {
    return ahead(before, Math.floor((this.#nowMs - EPOCHS_SINCE_MS) / 1000), 10 ** 6)
  }
}

/** 2020-01-01T00:00:00Z. */
const EPOCHS_SINCE_MS = 1_577_836_800_000

/**
 * Returns the value derived from the clock. If the clock is wrong and that value is not above
 * `before`, returns `before` plus `skipped` instead.
 */
function ahead(before: number, byTime: number, skipped: number): number {
  return byTime > before ? Math.floor(byTime) : before + skipped
}

export interface ForcedQuorumOptions extends RaftLogOptions {
  readonly nodeId: number
  /** The ID of the metadata directory. */
  readonly directoryId: string
  readonly random: Random
  /** Nodes whose disks are lost. The recovery does not wait for their replicas. */
  readonly lostIds?: readonly number[]
}

export interface ForcedQuorum {
  /** The previous voters, including this node. */
  readonly votersBefore: readonly number[]
  /** End offset of this node's metadata log before the recovery. */
  readonly endOffset: number
  /** The other brokers, which are asked for their log end offsets before leaders are elected. */
  readonly awaitedIds: readonly number[]
  /** True if the metadata came from a corrupt or quarantined log. */
  readonly isSalvaged: boolean
  /** Corrupt or missing offsets, whose changes were skipped. */
  readonly lost: readonly OffsetRange[]
}

/**
 * Resolves once the recovery is durable. A corrupt or quarantined log is used as far as it is
 * intact. Throws UserError if there is no metadata to recover from.
 */
export async function forceQuorum(options: ForcedQuorumOptions): Promise<ForcedQuorum> {
  const { disk, directory } = options
  const directoryId = replacedVoterId(disk, directory) ?? options.directoryId
  await finishRepair(disk, directory)
  const salvaged = salvageMetadata(disk, directory)
  if (salvaged !== undefined) return forceFromSalvaged(options, directoryId, salvaged)
  const storage = await RaftLog.open(options)
  try {
    const { memberships, endOffset, terms, startTerm, vote } = storage.state
    const { id, content, outcome } = planRecovery(options, directoryId, {
      image: imageOf(storage),
      membership: memberships.at(-1)?.membership,
      term: Math.max(vote.term, startTerm, terms.at(-1)?.term ?? 0),
      endOffset,
      lost: [],
      isSalvaged: false,
    })
    await storage.saveVote({ term: id.term, voted: id.membership.voters[0] })
    await takeSnapshot(storage.checkpoints, id, { ...content, pause: () => Promise.resolve() })
    await storage.restartAfterSnapshot()
    return outcome
  } finally {
    await storage.close()
  }
}

/** Writes the snapshot into a new log, because the old one cannot be opened. */
async function forceFromSalvaged(
  options: ForcedQuorumOptions,
  oldDirectoryId: string,
  salvaged: SalvagedMetadata,
): Promise<ForcedQuorum> {
  const { disk, directory, random } = options
  const { voteTerm, image, lost } = salvaged
  if (image.clusterId === undefined && lost.length > 0) {
    throw new UserError(
      `${directory} has lost metadata offsets ${formatRanges(lost)}, which include the creation ` +
        'of the cluster: recover from another node, or restore a backup',
    )
  }
  const directoryId = voteTerm === undefined ? newUuid(random) : oldDirectoryId
  const term = Math.max(salvaged.term, voteTerm ?? 0)
  const { id, content, outcome } = planRecovery(options, directoryId, {
    ...salvaged,
    term,
    isSalvaged: true,
  })
  if (voteTerm === undefined) {
    await writeVoterId(disk, directory, directoryId)
    await quarantineVote(disk, directory)
  }
  const files = new Map([
    [checkpointName(id.endOffset, id.term), Buffer.concat([...snapshotBatches(id, content)])],
    [segmentName(id.endOffset), Buffer.alloc(0)],
  ])
  await stageLog(disk, directory, files)
  await swapLog(disk, directory, id.endOffset)
  return outcome
}

/** Returns the snapshot that makes this node the only voter. Throws UserError. */
function planRecovery(
  options: ForcedQuorumOptions,
  directoryId: string,
  source: Omit<SalvagedMetadata, 'voteTerm'> & { readonly isSalvaged: boolean },
) {
  const { image, membership, term, endOffset, lost, isSalvaged } = source
  const { nodeId, directory, clock, random } = options
  if (endOffset === 0 || (membership === undefined && lost.length === 0)) {
    throw new UserError(`${directory} has no cluster metadata: run the recovery on another node`)
  }
  const votersBefore = membership?.voters.map((voter) => voter.nodeId) ?? []
  if (options.lostIds !== undefined) rejectSecondQuorum(votersBefore, nodeId, options.lostIds)
  // Assume no voter is lost when recovering from corruption. The other voters may be unable to
  // start for the same reason while still having all their partition logs.
  const lostIds = options.lostIds ?? (isSalvaged ? [] : surelyLost(votersBefore, nodeId))
  const counters = new Counters(clock.nowMs())
  const recovery = { recoveryId: newUuid(random), lostIds: new Set(lostIds) }
  const awaitedIds = [...image.brokers.keys()]
    .filter((id) => id !== nodeId && !lostIds.includes(id))
    .sort((one, other) => one - other)
  return {
    id: {
      endOffset: counters.number(endOffset),
      term: counters.epoch(term),
      membership: { voters: [{ nodeId, directoryId }], outgoing: [] },
    },
    content: { records: recoveredRecords(image, counters, recovery), nowMs: clock.nowMs() },
    outcome: { votersBefore, endOffset, awaitedIds, lost, isSalvaged },
  }
}

/**
 * Throws UserError if the other surviving voters are a majority. They would continue on their own,
 * as a second cluster with the same ID.
 */
function rejectSecondQuorum(
  voters: readonly number[],
  nodeId: number,
  lostIds: readonly number[],
): void {
  const left = voters.filter((id) => id !== nodeId && !lostIds.includes(id))
  if (left.length * 2 <= voters.length) return
  throw new UserError(
    `the voters that are not listed in --lost (${left.join(', ')}) are a majority: start them ` +
      'instead of recovering, or add them to --lost if their disks are lost too',
  )
}

/**
 * Returns the voters that can be assumed lost. Losing the quorum takes at least half of the voters,
 * so if this node is one of at most three, it is the only survivor. With more voters, nothing can
 * be inferred.
 */
function surelyLost(voters: readonly number[], nodeId: number): readonly number[] {
  const isOnlyOne = voters.length <= 3 && voters.includes(nodeId)
  return isOnlyOne ? voters.filter((id) => id !== nodeId) : []
}

/**
 * Yields the snapshot records of the image, with leaders and ISRs cleared and every counter
 * advanced past any value that may have been issued.
 */
function* recoveredRecords(
  image: MetadataImage,
  counters: Counters,
  { recoveryId, lostIds }: { readonly recoveryId: string; readonly lostIds: ReadonlySet<number> },
): Generator<MetadataRecord> {
  for (const record of snapshotRecords(image)) {
    if (record.type === 'RegisterBrokerRecord') {
      if (lostIds.has(record.brokerId)) continue
      yield { ...record, fenced: true, inControlledShutdown: false }
    } else if (record.type === 'PartitionRecord') {
      yield {
        ...record,
        leader: -1,
        leaderEpoch: counters.epoch(record.leaderEpoch),
        partitionEpoch: counters.epoch(record.partitionEpoch),
        leaderRecoveryState: UNVERIFIED,
        isr: [],
        eligibleLeaderReplicas: null,
        lastKnownElr: null,
      }
    } else if (record.type !== 'ProducerIdsRecord') yield record
  }
  // Mutation test: reuse-producer-ids
  const nextProducerId = counters.number(image.nextProducerId)
  yield { type: 'ProducerIdsRecord', brokerId: -1, brokerEpoch: -1, nextProducerId }
  yield noOpRecord({ recoveryId })
}
