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
import { UserError } from '../../base/errors.ts'
import type { Random } from '../../base/random.ts'
import { newUuid } from '../identity/meta-properties.ts'
import { replacedVoterId } from '../identity/voter-identity.ts'
import type { MetadataImage } from '../image/image.ts'
import { type MetadataRecord, noOpRecord } from '../image/records.ts'
import { snapshotRecords } from '../image/snapshot-records.ts'
import { imageOf } from '../image/stored-image.ts'
import { UNVERIFIED } from '../partitions/partition-change.ts'
import { RaftLog, type RaftLogOptions } from './raft-log.ts'
import { takeSnapshot } from './snapshot-writer.ts'

/**
 * Derives new counter values from the time of the recovery. A later recovery is then ahead of an
 * earlier one even if its metadata does not include it, so an epoch never has two leaders and no
 * offset is committed twice. Offsets and producer IDs have 53 bits, enough for a million per second
 * until 2255. Epochs have 31 bits, enough for one election per second until 2088.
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

/** Adds `skipped` instead if the clock is wrong and gives a value that is not ahead. */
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
}

/**
 * Resolves once the recovery is durable. Throws UserError if there is no metadata to recover from,
 * and CorruptionError if the log or the stored vote is corrupt.
 */
export async function forceQuorum(options: ForcedQuorumOptions): Promise<ForcedQuorum> {
  const { nodeId, disk, directory, clock, random } = options
  const directoryId = replacedVoterId(disk, directory) ?? options.directoryId
  const storage = await RaftLog.open(options)
  try {
    const { memberships, endOffset, terms, startTerm, vote } = storage.state
    const before = memberships.at(-1)?.membership
    if (endOffset === 0 || before === undefined) {
      throw new UserError(
        `${directory} has no metadata of a cluster: recover from another node, whose directory has it`,
      )
    }
    const votersBefore = before.voters.map((voter) => voter.nodeId)
    if (options.lostIds !== undefined) refuseSecondQuorum(votersBefore, nodeId, options.lostIds)
    const self = { nodeId, directoryId }
    const image = imageOf(storage)
    const lostIds = options.lostIds ?? surelyLost(votersBefore, nodeId)
    const counters = new Counters(clock.nowMs())
    const term = counters.epoch(Math.max(vote.term, startTerm, terms.at(-1)?.term ?? 0))
    await storage.saveVote({ term, voted: self })
    const membership = { voters: [self], outgoing: [] }
    await takeSnapshot(
      storage.checkpoints,
      { endOffset: counters.number(endOffset), term, membership },
      {
        records: recoveredRecords(image, counters, {
          recoveryId: newUuid(random),
          lostIds: new Set(lostIds),
        }),
        nowMs: clock.nowMs(),
        pause: () => Promise.resolve(),
      },
    )
    await storage.beginBehindSnapshot()
    const awaitedIds = [...image.brokers.keys()]
      .filter((id) => id !== nodeId && !lostIds.includes(id))
      .sort((one, other) => one - other)
    return { votersBefore, endOffset, awaitedIds }
  } finally {
    await storage.close()
  }
}

/** A surviving majority would continue on its own, as a second cluster with the same ID. */
function refuseSecondQuorum(
  voters: readonly number[],
  nodeId: number,
  lostIds: readonly number[],
): void {
  const left = voters.filter((id) => id !== nodeId && !lostIds.includes(id))
  if (left.length * 2 <= voters.length) return
  throw new UserError(
    `the voters that are not named as lost (${left.join(', ')}) are a majority: start them, ` +
      'and nothing has to be recovered; if their disks are gone too, add them to --lost',
  )
}

/**
 * Returns the voters that must be lost. Losing a quorum takes at least half of the voters, so if
 * this node is one of at most three, it is the only survivor. Otherwise nothing can be inferred.
 */
function surelyLost(voters: readonly number[], nodeId: number): readonly number[] {
  const isOnlyOne = voters.length <= 3 && voters.includes(nodeId)
  return isOnlyOne ? voters.filter((id) => id !== nodeId) : []
}

/** Yields the image with leaders and ISRs cleared, and each counter past any value issued. */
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
