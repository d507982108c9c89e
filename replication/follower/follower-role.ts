/**
 * A replica as a follower: it appends the leader's batches, follows its high watermark and reports
 * its own progress.
 *
 * Invariants: a leader's high watermark is valid only in its epoch. Unchanged progress is not
 * reported twice.
 */

import { assert } from '../../base/assert.ts'
import type { LeaderHistory } from '../../storage/log/partition-log.ts'
import type { Deletions } from '../deletions.ts'
import { checkEpochs } from '../leader/admission.ts'
import type { Handover } from '../leader/handover.ts'
import type { FollowLink } from '../role.ts'
import type { ServingReplica } from '../serving-replica.ts'

export class FollowerRole {
  readonly #replica: ServingReplica
  readonly #handover: Handover
  readonly #deletions: Deletions
  #link: FollowLink | undefined
  #reportedPosition = -1
  #reportedLogStart = -1
  #leaderWatermark = 0

  constructor(replica: ServingReplica, handover: Handover, deletions: Deletions) {
    this.#replica = replica
    this.#handover = handover
    this.#deletions = deletions
  }

  /** The subscription that delivers records and receives progress reports. */
  get link(): FollowLink | undefined {
    return this.#link
  }

  begin(link: FollowLink): void {
    const { leader, position, log } = this.#replica
    assert(leader === undefined, 'a leader does not follow')
    this.#link = link
    this.#reportedPosition = position
    this.#reportedLogStart = log.savedLogStart
  }

  end(link: FollowLink | undefined): void {
    if (this.#link === link) this.#link = undefined
    this.#replica.wake() // An fsync may have been deferred while catching up.
  }

  /** Appends the leader's batches in source[start, end). Throws CorruptionError or StorageError. */
  appendFetched(source: Buffer, start: number, end: number, history?: LeaderHistory): void {
    assert(this.#replica.state === 'following', 'only a follower appends fetched batches')
    const before = this.#replica.log.logEndOffset
    checkEpochs(source, start, end, this.#replica.leaderEpoch, this.#replica.log.directory)
    try {
      this.#replica.log.appendAsFollower(source, start, end, history)
    } finally {
      if (this.#replica.log.isFailed) this.#replica.onStorageFailed(this.#replica.log.work.failure)
      if (this.#replica.log.logEndOffset > before) this.#replica.wake()
    }
  }

  onLeaderState(highWatermark: number, logStartOffset: number): void {
    assert(this.#link !== undefined, 'only a follower has a leader')
    this.#handover.onFollowed()
    this.#deletions.onLeaderStart(logStartOffset)
    if (highWatermark > this.#leaderWatermark) this.#leaderWatermark = highWatermark
    this.#replica.onProgress()
  }

  /** Forgets the old leader's high watermark, because the new one may lack records below it. */
  forgetWatermark(): void {
    this.#leaderWatermark = 0
  }

  /** The leader's high watermark is past this log's end, so this replica is not in sync. */
  get isBehind(): boolean {
    return this.#link !== undefined && this.#replica.log.acceptedOffset < this.#leaderWatermark
  }

  /** Advances the high watermark, and returns true if consumers may read more. */
  advance(): boolean {
    const { state, log, watermark } = this.#replica
    // A truncation is about to remove records.
    if (state === 'truncating') return false
    return watermark.raise(Math.min(this.#leaderWatermark, log.acceptedOffset))
  }

  /** Reports any progress to the leader. Called at the end of a turn. */
  report(): void {
    if (this.#link === undefined) return
    const { position, log } = this.#replica
    if (position === this.#reportedPosition && log.savedLogStart === this.#reportedLogStart) return
    this.#reportedPosition = position
    this.#reportedLogStart = log.savedLogStart
    this.#link.onProgress()
  }
}
