/**
 * Tracks and logs the conditions that leave a replica incomplete or unable to append: corruption, a
 * truncation during recovery, and a full disk.
 */
import { assert } from '../base/assert.ts'
import type { Clock } from '../base/clock.ts'
import { isShortage, type StorageError, shortageOf } from '../base/errors.ts'
import type { Logger } from '../base/logger.ts'
import { RepeatedLine } from '../base/repeated-line.ts'

export class Impairment {
  /** The log has to be truncated here and fetched again, because it cannot be repaired in place. */
  corruptFrom: number | undefined
  /** Recovery truncated the log, so the last remaining batches may be misdirected writes. */
  isEndUncertain = false
  /** The first records are lost, so the whole log has to be refetched. */
  isFrontLost = false
  readonly #replica: { readonly topic: string; readonly index: number }
  readonly #deps: { readonly clock: Clock; readonly logger: Logger }
  readonly #readErrorLine = new RepeatedLine()
  readonly #fullLine = new RepeatedLine()
  readonly #descriptorsLine = new RepeatedLine()
  #fullInEpoch = -1

  constructor(
    replica: { readonly topic: string; readonly index: number },
    deps: { readonly clock: Clock; readonly logger: Logger },
  ) {
    this.#replica = replica
    this.#deps = deps
  }

  /** Lowers `corruptFrom` to `offset`. */
  markCorruptFrom(offset: number): void {
    assert(offset >= 0, 'a corrupt offset is not negative')
    this.corruptFrom = Math.min(this.corruptFrom ?? Number.POSITIVE_INFINITY, offset)
  }

  get isNone(): boolean {
    return this.corruptFrom === undefined && !this.isEndUncertain && !this.isFrontLost
  }

  logReadError(error: Error): void {
    const { logger, clock } = this.#deps
    const { topic, index: partition } = this.#replica
    this.#readErrorLine.write(clock, (leftOut) => {
      const fields = { topic, partition, error: error.message, leftOut }
      if (isShortage(error)) {
        const message = `Failed to read records because the node is out of ${shortageOf(error)}`
        return logger.warn(message, { event: 'replica.read_failed', ...fields })
      }
      logger.error('Failed to serve a read', { event: 'replica.read_failed', ...fields })
    })
  }

  logShortage(cause: StorageError | undefined): void {
    const { logger, clock } = this.#deps
    const { topic, index: partition } = this.#replica
    const line = cause?.code === 'EMFILE' ? this.#descriptorsLine : this.#fullLine
    line.write(clock, (leftOut) => {
      const lacking = cause === undefined ? 'disk space' : shortageOf(cause)
      logger.warn(`Rejected records because the node is out of ${lacking}`, {
        event: 'replica.append_rejected',
        topic,
        partition,
        code: cause?.code,
        error: cause?.message,
        leftOut,
      })
    })
  }

  /**
   * Returns true the first time it is called in each leader epoch. A full disk is reported again in
   * a new epoch, because another replica may have space by then.
   */
  shouldReportFull(leaderEpoch: number): boolean {
    if (this.#fullInEpoch === leaderEpoch) return false
    this.#fullInEpoch = leaderEpoch
    return true
  }
}
