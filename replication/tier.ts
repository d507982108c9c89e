/**
 * What a replica knows of the object store: the pointer to its tier, its reader, and whether it is
 * being restored from a backup or a mirror's source.
 *
 * Invariants: the local log deletes no record past the tier's end, unless retention has expired it.
 * A leader's log continues the tier, so that an offset means the same record in both.
 */
import { delay } from '../base/clock.ts'
import { StorageError } from '../base/errors.ts'
import { KAFKA_STORAGE_ERROR, OFFSET_OUT_OF_RANGE } from '../base/wire/errors.ts'
import type { ReadPlan } from '../storage/log/partition-log.ts'
import { agreedOffset, continues, earliestOffsetOf } from '../storage/tier/agreement.ts'
import type { PartitionCopy, TierPointer } from '../storage/tier/format.ts'
import { TierReader } from '../storage/tier/reader.ts'
import type { Replica, ReplicaDeps } from './role.ts'

/** Delay between attempts to quarantine records. */
const COPY_RETRY_MS = 1000

interface Restore {
  readonly stage: string
  readonly source: PartitionCopy
  readonly mirrorId: string
  readonly hasGaps: boolean
}

export class ReplicaTier {
  readonly #replica: Replica
  readonly #deps: ReplicaDeps
  #pointer: TierPointer | undefined
  #restoring: PartitionCopy | undefined
  #isMirroring = false
  #isOutdated = false
  #reader: TierReader | undefined

  constructor(replica: Replica, deps: ReplicaDeps) {
    this.#replica = replica
    this.#deps = deps
    replica.log.retention.followTier(() => {
      // Without the store, local records are the only ones that can be read.
      if (deps.tier?.isReliable !== true) return 0
      // Mutation test: delete-before-upload
      return this.#pointer?.range.endOffset ?? 0
    })
  }

  get pointer(): TierPointer | undefined {
    return this.#pointer
  }

  /** The backup that is being copied into the partition. */
  get restoring(): PartitionCopy | undefined {
    return this.#restoring
  }

  /** Whether the records come from another cluster. Consumers can read them meanwhile. */
  get isMirroring(): boolean {
    return this.#isMirroring
  }

  get rejectsConsumers(): boolean {
    return this.#isMirroring ? this.#isOutdated : this.rejectsClients
  }

  /** Whether the pointer predates a forced recovery, so that the store may have more records. */
  get isOutdated(): boolean {
    return this.#isOutdated
  }

  /** Whether the store may have records past the log's end. A new leader epoch ends this state. */
  get rejectsClients(): boolean {
    return this.#restoring !== undefined || this.#isOutdated
  }

  /** The first offset that clients can read. */
  get earliestOffset(): number {
    return earliestOffsetOf(this.#pointer, this.#replica.log)
  }

  /** Undefined if the partition has no tier, or this node has no store. */
  get reader(): TierReader | undefined {
    const { tier } = this.#deps
    if (tier === undefined || this.#pointer === undefined) return undefined
    const { topic, topicId, index } = this.#replica
    const ports = { pointer: () => this.#pointer, onLoaded: () => this.#replica.reads.wake() }
    this.#reader ??= new TierReader(tier, { topic, topicId, index, ...ports })
    return this.#reader
  }

  /** Applies the metadata. It must precede any change of role from the same image. */
  update(pointer: TierPointer | undefined, recoveryId: string, restore?: Restore): void {
    const restoring = restore?.stage === 'done' ? undefined : restore?.source
    this.#replica.log.retention.isSuspended = restoring !== undefined
    if (pointer?.recoveryId !== this.#pointer?.recoveryId) this.close()
    this.#pointer = pointer
    this.#restoring = restoring
    this.#isMirroring = restoring !== undefined && restore!.mirrorId !== ''
    if (restore?.hasGaps) this.#replica.log.acceptGaps()
    this.#isOutdated = pointer !== undefined && pointer.recoveryId !== recoveryId
  }

  /** Whether clients read `offset` from the tier. */
  serves(offset: number): boolean {
    return offset < this.#replica.log.logStartOffset && offset >= this.earliestOffset
  }

  /** The offsets that are neither in the tier nor in the local log, if there are any. */
  get gap(): { readonly fromOffset: number; readonly toOffset: number } | undefined {
    const toOffset = this.#replica.log.logStartOffset
    const fromOffset = Math.max(this.#pointer?.range.endOffset ?? 0, this.earliestOffset)
    return fromOffset < toOffset ? { fromOffset, toOffset } : undefined
  }

  /** OFFSET_OUT_OF_RANGE would make consumers skip records, so a leader never returns it here. */
  locate(offset: number, plan: ReadPlan): void {
    plan.reset(offset)
    // A follower's pointer may be older than its log start offset, or than a deletion.
    if (this.#replica.state !== 'leading') plan.error = OFFSET_OUT_OF_RANGE
    else if (this.reader === undefined || offset >= this.#pointer!.range.endOffset) {
      plan.error = KAFKA_STORAGE_ERROR
    } else this.reader.locate(offset, plan)
  }

  /** The offset at which the log has to restart before this replica leads, if any. */
  get restartOffset(): number | undefined {
    const { log } = this.#replica
    const range = this.#pointer?.range
    if (range !== undefined && !continues(log, range)) return range.endOffset
    const startOffset = this.#restoring?.startOffset ?? 0
    return log.logEndOffset < startOffset ? startOffset : undefined
  }

  /**
   * Quarantines the records that the tier does not confirm, and restarts the log. Gives up if the
   * replica is no longer meant to lead. Rejects with StorageError if the log has failed.
   */
  async restart(): Promise<void> {
    const { log, watermark, topic, index: partition } = this.#replica
    const { logger, nodeId, clock } = this.#deps
    const isWanted = () => this.#replica.state === 'truncating' && this.#replica.leaderId === nodeId
    while (isWanted() && !(await this.#quarantine(isWanted))) await delay(clock, COPY_RETRY_MS)
    log.integrity.settle('quarantine-blocked')
    const offset = this.restartOffset
    if (!isWanted() || offset === undefined) return
    if (this.#pointer?.range.manifest) {
      logger.warn("Restarting the log at the tier's end, which it does not continue", {
        event: 'replica.restarted_at_tier',
        topic,
        partition,
        offset,
        endOffset: log.logEndOffset,
      })
    }
    watermark.cut(offset)
    await log.truncateFullyAndStartAt(offset)
  }

  /** Returns false if the copy has to be tried again. */
  async #quarantine(isWanted: () => boolean): Promise<boolean> {
    const { log, topic, index: partition } = this.#replica
    const range = this.#pointer?.range
    // A log that ends before an empty tier has only deleted records.
    const offset = range?.manifest ? agreedOffset(log, range) : log.logEndOffset
    if (offset >= log.logEndOffset) return true
    const fields = { topic, partition, offset, endOffset: log.logEndOffset }
    try {
      const copy = await log.work.copyToQuarantine(offset, isWanted)
      if (copy === undefined) return false
      this.#deps.probe.quarantineCopies++
      this.#deps.logger.error('Truncating records that differ from the tier; a copy is kept', {
        event: 'replica.records_quarantined',
        ...fields,
        folder: copy.directory,
      })
      return true
    } catch (error) {
      if (!(error instanceof StorageError) || log.isFailed) throw error
      if (log.integrity.has('quarantine-blocked')) return false
      log.integrity.report({ kind: 'quarantine-blocked' })
      this.#deps.logger.error('Replica cannot lead until its records are quarantined', {
        event: 'replica.quarantine_failed',
        ...fields,
        error: error.message,
      })
      return false
    }
  }

  close(): void {
    this.#reader?.close()
    this.#reader = undefined
  }
}
