/**
 * The offsets of one log, and every transition that moves them. docs/internals/architecture.md has
 * a diagram. A truncation lowers `end` first, so `start` and `synced` may exceed it meanwhile.
 */
import { assert } from '../../../base/assert.ts'

export class LogOffsets {
  /** The log start offset. DeleteRecords can move it past `synced`. */
  start = 0
  /** The records below this offset survive a power loss. */
  synced = 0
  /** The records below this offset can be read, and a failed write no longer removes them. */
  accepted = 0
  /** The log end offset, which the next record gets. */
  end = 0
  /** The checkpointed log start offset. Records below it do not reappear after a crash. */
  savedStart: number
  /** The checkpointed recovery point. Recovery after a crash scans from here. */
  savedRecoveryPoint: number

  constructor(savedStart = 0, savedRecoveryPoint = 0) {
    this.savedStart = savedStart
    this.savedRecoveryPoint = savedRecoveryPoint
  }

  recoverStart(offset: number): void {
    assert(this.end === 0, 'recovery finds the start of a log before its end')
    this.start = offset
  }

  /** Describes a log whose records are all durable: one that is being opened, or was emptied. */
  reset(start: number, end: number): void {
    this.start = start
    this.synced = this.accepted = this.end = end
  }

  append(firstOffset: number, lastOffset: number): void {
    assert(firstOffset >= this.end && lastOffset >= firstOffset, 'offsets increase')
    this.end = lastOffset + 1
  }

  /** Called once the appended batches are written, or their write is deferred. */
  accept(): void {
    this.accepted = this.end
    this.#check()
  }

  /** Removes the batches that were not accepted. */
  rollBack(): void {
    this.end = this.accepted
    this.#check()
  }

  advanceSynced(offset: number): void {
    assert(offset >= this.synced, 'the synced offset only advances')
    this.synced = offset
    this.#check()
  }

  advanceStart(offset: number): void {
    assert(offset > this.start, 'the log start offset only advances')
    this.start = offset
  }

  /** Makes readers stop at `end`, before the files are shortened. */
  beginTruncation(end: number): void {
    this.accepted = this.end = end
  }

  finishTruncation(): void {
    this.start = Math.min(this.start, this.end) // It may have been inside a removed batch.
    this.synced = Math.min(this.synced, this.end)
    this.#check()
  }

  /** Called once a checkpoint with this recovery point is durable. */
  recoveryPointSaved(offset: number): void {
    assert(offset <= this.synced, 'a recovery point is durable')
    this.savedRecoveryPoint = offset
  }

  /** Called once a checkpoint with this log start offset is durable. */
  logStartSaved(offset: number): void {
    this.savedStart = Math.max(this.savedStart, Math.min(offset, this.start))
  }

  /** Called once both checkpoints are durably at or below `offset`. */
  checkpointsLowered(offset: number): void {
    this.savedRecoveryPoint = Math.min(this.savedRecoveryPoint, offset)
    this.savedStart = Math.min(this.savedStart, offset)
  }

  /** Called once both checkpoints durably name the offset at which an emptied log continues. */
  checkpointsRestarted(): void {
    this.savedRecoveryPoint = this.savedStart = this.end
  }

  #check(): void {
    assert(this.synced <= this.accepted && this.accepted <= this.end, 'synced <= accepted <= end')
  }
}
