/**
 * After the disks of a majority are lost: makes one node that has its metadata still the only
 * voter, while it is stopped. Whatever the lost voters had decided and this log does not have is
 * gone, and what this log has counts from then on, decided or not. So it is for a person to ask
 * for.
 *
 * The metadata may be older than the records. So they do not show which replica has everything: the
 * controller asks all brokers what they have, and the replica with the newest records leads
 * (recovered-partitions.ts). And all that counts up goes on far ahead of what the lost voters can
 * have given out, and of any recovery before this one (`Counters`): offsets and terms of the
 * metadata, by which brokers are told apart, producer ids, and the epochs of leaders and
 * partitions.
 *
 * Kept: the metadata count up to one moment, when a snapshot of them is in place; a crash before it
 * leaves all as it was, after it the next start goes on from there.
 */
import { UserError } from '../base/errors.ts'
import type { Random } from '../base/random.ts'
import type { MetadataImage } from './image.ts'
import { newUuid } from './meta-properties.ts'
import { UNVERIFIED } from './partition-change.ts'
import { RaftLog, type RaftLogOptions } from './raft-log.ts'
import { type MetadataRecord, noOpRecord } from './records.ts'
import { snapshotRecords } from './snapshot-records.ts'
import { takeSnapshot } from './snapshot-writer.ts'
import { imageOf } from './stored-image.ts'
import { replacedVoterId } from './voter-identity.ts'

/**
 * Where counters go on: at the time of the recovery. A second recovery, perhaps from metadata
 * without the first one, is ahead of it then: one epoch never means two leaders, and no node
 * has committed what is still to come. Offsets and producer ids have 53 bits, enough for a million
 * in each second until 2255; epochs count elections, in 31 bits, one a second until 2088.
 */
export class Counters {
  readonly #nowMs: number

  constructor(nowMs: number) {
    this.#nowMs = nowMs
  }

  /** Offsets, and ids of producers. */
  number(before: number): number {
    return ahead(before, this.#nowMs * 1000, 10 ** 12)
  }

  /** Terms, and epochs of leaders and partitions. */
  epoch(before: number): number {
    return ahead(before, Math.floor((this.#nowMs - EPOCHS_SINCE_MS) / 1000), 10 ** 6)
  }
}

/** The first of January 2020. */
const EPOCHS_SINCE_MS = 1_577_836_800_000

/** `skipped`: where the clock is wrong, and tells nothing. */
function ahead(before: number, byTime: number, skipped: number): number {
  return byTime > before ? Math.floor(byTime) : before + skipped
}

export interface ForcedQuorumOptions extends RaftLogOptions {
  readonly nodeId: number
  /** Of the metadata directory. */
  readonly directoryId: string
  readonly random: Random
  /** Nodes whose disks are lost: what they had is not waited for. */
  readonly lostIds?: readonly number[]
}

export interface ForcedQuorum {
  /** The voters before, this node included. */
  readonly votersBefore: readonly number[]
  /** Where the metadata of this node ended. */
  readonly endOffset: number
  /** The other brokers, which are asked what they have before anything is led. */
  readonly awaitedIds: readonly number[]
}

/**
 * Durable when it resolves. Throws UserError when there is nothing to go on with, and
 * CorruptionError when the log or the vote is damaged.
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

/** Other voters that are a majority would go on by themselves, as a second cluster of this id. */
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
 * A quorum is lost only when at least half of its voters are. If this node is one of up to three,
 * it is then the only one that is left; else that is not known.
 */
function surelyLost(voters: readonly number[], nodeId: number): readonly number[] {
  const isOnlyOne = voters.length <= 3 && voters.includes(nodeId)
  return isOnlyOne ? voters.filter((id) => id !== nodeId) : []
}

/** The image without what it can't know any more, each counter behind all that was given out. */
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
  const nextProducerId = counters.number(image.nextProducerId)
  yield { type: 'ProducerIdsRecord', brokerId: -1, brokerEpoch: -1, nextProducerId }
  yield noOpRecord({ recoveryId })
}
