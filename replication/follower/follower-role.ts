/**
 * What a follower knows about its leader, and what it has reported to it.
 *
 * Invariants: a leader's high watermark is valid only in its epoch. Unchanged progress is not
 * reported twice.
 */
import { assert } from '../../base/assert.ts'
import type { FollowLink } from '../role.ts'

export class FollowerRole {
  #link: FollowLink | undefined
  #reportedPosition = -1
  #reportedLogStart = -1
  #leaderWatermark = 0

  /** The subscription that delivers records and receives progress reports. */
  get link(): FollowLink | undefined {
    return this.#link
  }

  begin(link: FollowLink, position: number, logStartOffset: number): void {
    assert(position >= 0 && logStartOffset >= 0, 'offsets are not negative')
    this.#link = link
    this.#reportedPosition = position
    this.#reportedLogStart = logStartOffset
  }

  end(link: FollowLink | undefined): void {
    if (this.#link === link) this.#link = undefined
  }

  /**
   * Forgets the old leader's high watermark, because the new leader may lack some of the records
   * below that offset.
   */
  forgetWatermark(): void {
    this.#leaderWatermark = 0
  }

  onLeaderWatermark(highWatermark: number): void {
    if (highWatermark > this.#leaderWatermark) this.#leaderWatermark = highWatermark
  }

  /** The leader's high watermark is past this log's end, so this replica is not in sync. */
  isBehind(writtenOffset: number): boolean {
    return this.#link !== undefined && writtenOffset < this.#leaderWatermark
  }

  /** The follower's high watermark: the leader's, limited to what is written here. */
  watermark(writtenOffset: number): number {
    return Math.min(this.#leaderWatermark, writtenOffset)
  }

  /** Reports any progress to the leader. Called at the end of a turn. */
  tell(position: number, logStartOffset: number): void {
    if (this.#link === undefined) return
    if (position === this.#reportedPosition && logStartOffset === this.#reportedLogStart) return
    this.#reportedPosition = position
    this.#reportedLogStart = logStartOffset
    this.#link.onProgress()
  }
}
