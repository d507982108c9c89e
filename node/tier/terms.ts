/**
 * Presents a leading replica to the code in `storage/tier/`, and sends its proposals to the
 * controller.
 */

import { messageOf, StorageError } from '../../base/errors.ts'
import { errorName, NONE } from '../../base/wire/errors.ts'
import type { ControllerPort } from '../../kafka/control.ts'
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'
import { NotLeaderError } from '../../kafka/metadata/quorum/quorum.ts'
import { changeTier, finishRestore } from '../../kafka/metadata/tier/tier-changes.ts'
import { Unavailable } from '../../kafka/unavailable.ts'
import type { Partition } from '../../replication/partition.ts'
import type { AppendMark, CorruptRange } from '../../storage/log/partition-log.ts'
import type { RestoredTerm } from '../../storage/tier/backup/restore.ts'
import type { Scrubber } from '../../storage/tier/scrubber.ts'
import type { TierChange } from '../../storage/tier/tiering.ts'
import { checkCurrent, Superseded } from '../../storage/tier/upload.ts'
import { ForwardFailure } from '../peers/controller-client.ts'

const COMMIT_TIMEOUT_MS = 30_000

export interface TermDeps {
  readonly nodeId: number
  readonly controller: ControllerPort
  image(): MetadataImage
  brokerEpoch(): number
}

export class LeaderTerm implements RestoredTerm {
  readonly topic: string
  readonly topicId: string
  readonly index: number
  readonly leaderEpoch: number
  readonly log: Partition['log']
  readonly #partition: Partition
  readonly #deps: TermDeps

  constructor(partition: Partition, deps: TermDeps) {
    this.topic = partition.topic
    this.topicId = partition.topicId
    this.index = partition.index
    this.leaderEpoch = partition.leaderEpoch
    this.log = partition.log
    this.#partition = partition
    this.#deps = deps
  }

  isCurrent(): boolean {
    const { state, leaderEpoch } = this.#partition
    return state === 'leading' && leaderEpoch === this.leaderEpoch && !this.log.isClosed
  }

  highWatermark(): number {
    return this.#partition.highWatermark
  }

  lastStableOffset(): number {
    return this.#partition.lastStableOffset
  }

  earliestOffset(): number {
    return this.#partition.earliestOffset
  }

  pointer() {
    return this.#partition.tier.pointer
  }

  /** Undefined if the partition has no tier. */
  scrubber(): Scrubber | undefined {
    return this.#partition.tier.reader
  }

  skippable(): readonly CorruptRange[] {
    return this.#partition.remedies.skippable
  }

  deleteLocally(offset: number): void {
    const target = Math.min(offset, this.highWatermark())
    if (target > this.log.logStartOffset) this.#partition.deletions.deleteBefore(target)
  }

  /** DeleteRecords for the tier and the local log. Resolves with an error code. */
  async deleteBefore(offset: number, timeoutMs = COMMIT_TIMEOUT_MS): Promise<number> {
    if (offset > (this.pointer()?.earliestOffset ?? offset)) {
      await this.propose({ earliestOffset: offset })
    }
    checkCurrent(this)
    const { deletions } = this.#partition
    deletions.deleteBefore(offset)
    // Wait for the followers, so that a leader change cannot bring the records back.
    return deletions.deleted(this.log.logStartOffset, timeoutMs)
  }

  propose({ earliestOffset, replacement }: TierChange): Promise<void> {
    const recoveryId = this.#deps.image().recoveryId ?? ''
    const replacements = replacement === undefined ? [] : [replacement]
    const request = { ...this.#sender, recoveryId, earliestOffset, replacements }
    return accepted(this.#deps.controller.ask(changeTier, request))
  }

  append(batches: Buffer, appendTimes: readonly AppendMark[]): number {
    return this.#partition.writes.appendRestored(batches, appendTimes)
  }

  committed(offset: number): Promise<void> {
    return this.#partition.writes.committed(offset, COMMIT_TIMEOUT_MS)
  }

  finishRestore(): Promise<void> {
    return accepted(this.#deps.controller.ask(finishRestore, this.#sender))
  }

  get #sender() {
    const { topicId, index: partitionIndex, leaderEpoch } = this
    const { nodeId: brokerId, brokerEpoch } = this.#deps
    return { brokerId, brokerEpoch: brokerEpoch(), topicId, partitionIndex, leaderEpoch }
  }
}

async function accepted(response: Promise<{ errorCode: number }>): Promise<void> {
  const { errorCode } = await response.catch((cause: unknown) => {
    const isKnown = [NotLeaderError, StorageError, Unavailable, ForwardFailure].some(
      (type) => cause instanceof type,
    )
    throw isKnown ? new Superseded(messageOf(cause), { cause }) : cause
  })
  if (errorCode !== NONE) throw new Superseded(`the controller responded ${errorName(errorCode)}`)
}
