/**
 * Before a follower truncates committed records that its leader lacks, it objects by asking the
 * controller for another leader. Only if there is none in this epoch does it quarantine the records
 * next to the log and truncate them.
 *
 * Invariants: no committed record is truncated until a copy of it is durable. Until the decision
 * the follower does not subscribe, so a leader that has it in the ISR acknowledges nothing.
 */
import { assert } from '../../base/assert.ts'
import { StorageError } from '../../base/errors.ts'
import type { ReplicaDeps } from '../role.ts'
import type { EndOwner } from './end-owner.ts'

/** Delay between attempts to copy the records. */
const COPY_AGAIN_MS = 5000

export class Objection {
  readonly #owner: EndOwner
  readonly #deps: Pick<ReplicaDeps, 'logger' | 'probe' | 'clock'>
  /** The epoch for which an objection is in flight. */
  #askedEpoch = -1
  /** The epoch for which the controller has no better leader. */
  #refusedEpoch = -1
  #isCopying = false
  /** The earliest monotonic time for the next attempt to copy. */
  #copyAtMs = Number.NEGATIVE_INFINITY
  /** The epoch in which there was no disk space for a copy. */
  #fullEpoch = -1

  constructor(owner: EndOwner, deps: Pick<ReplicaDeps, 'logger' | 'probe' | 'clock'>) {
    this.#owner = owner
    this.#deps = deps
  }

  /** The records could not be copied, so the replica stays offline. */
  get isWaitingForSpace(): boolean {
    return this.#fullEpoch === this.#owner.leaderEpoch && this.#fullEpoch >= 0
  }

  /**
   * Whether the committed records from `offset` on may be truncated now. The decision can take as
   * long as the cluster is without a controller.
   */
  async allowsCut(offset: number): Promise<boolean> {
    const { leaderEpoch } = this.#owner
    assert(this.#owner.state !== 'leading', 'a leader cuts nothing')
    if (this.#refusedEpoch !== leaderEpoch && !(await this.#isRefused(offset))) return false
    if (this.#isCopying || !this.#isStill(leaderEpoch)) return false
    this.#isCopying = true
    try {
      return await this.#copy(offset)
    } finally {
      this.#isCopying = false
    }
  }

  #isStill(leaderEpoch: number): boolean {
    const owner = this.#owner
    return leaderEpoch === owner.leaderEpoch && owner.state === 'following'
  }

  async #isRefused(offset: number): Promise<boolean> {
    const { leaderEpoch } = this.#owner
    if (this.#askedEpoch === leaderEpoch) return false
    this.#askedEpoch = leaderEpoch
    this.#deps.probe.objections++
    const message = 'A leader lacks committed records: the controller is asked for another one.'
    this.#deps.logger.warn(message, this.#fields(offset))
    const isRefused = await this.#owner.objectToLeader()
    if (this.#askedEpoch === leaderEpoch) this.#askedEpoch = -1
    if (isRefused) this.#refusedEpoch = leaderEpoch
    return isRefused
  }

  async #copy(offset: number): Promise<boolean> {
    const { log, leaderEpoch } = this.#owner
    const from = Math.max(offset, log.logStartOffset)
    // Mutation test: truncate-without-copy
    if (from >= log.logEndOffset) return true
    const nowMs = this.#deps.clock.monotonicMs()
    if (nowMs < this.#copyAtMs) return false
    const fields = { ...this.#fields(offset), endOffset: log.logEndOffset }
    try {
      const copy = await log.copyToQuarantine(from, () => this.#isStill(leaderEpoch))
      if (copy === undefined) return false
      this.#fullEpoch = -1
      this.#copyAtMs = Number.NEGATIVE_INFINITY
      this.#deps.probe.quarantineCopies++
      const message = 'Committed records that the leader lacks are cut here; a copy is set aside.'
      this.#deps.logger.error(message, { ...fields, folder: copy.directory })
      return this.#isStill(leaderEpoch)
    } catch (error) {
      if (!(error instanceof StorageError)) throw error
      this.#copyAtMs = nowMs + COPY_AGAIN_MS
      this.#sayWithoutRoom(fields, error)
      return false
    }
  }

  #sayWithoutRoom(fields: object, error: StorageError): void {
    if (this.isWaitingForSpace) return
    this.#fullEpoch = this.#owner.leaderEpoch
    const message =
      'A replica is out of service: committed records that its leader lacks can not be copied ' +
      'before they are cut. Make room on the disk; it goes on by itself.'
    this.#deps.logger.error(message, { ...fields, error: error.message })
  }

  #fields(offset: number) {
    const { topic, index: partition, leaderId: leader, leaderEpoch, watermark } = this.#owner
    return { topic, partition, leader, leaderEpoch, offset, highWatermark: watermark.sure }
  }
}
