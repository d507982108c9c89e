/**
 * The leader's view of one follower's log, and flow control for the messages in flight to it.
 *
 * In the 'probe' state the leader sends one message at a time until it finds where the logs match.
 * In 'replicate' it pipelines messages up to a window. In 'snapshot' it sends one chunk at a time.
 */
import { assert } from '../base/assert.ts'
import type { Member, SnapshotId } from './messages.ts'

export interface Window {
  readonly bytes: number
  readonly messages: number
}

interface Sent {
  readonly endOffset: number
  readonly bytes: number
}

export class Progress {
  readonly nodeId: number
  /** The follower's directory ID, or '' until it has responded. */
  directoryId = ''
  /** The follower's log is durable and matches the leader's up to this position. */
  match = 0
  /** The position at which the next append starts. */
  next: number
  state: 'probe' | 'replicate' | 'snapshot' = 'probe'
  /** True while a probe or a snapshot chunk is in flight. */
  isPaused = false
  snapshot: SnapshotId | undefined = undefined
  /** Bytes of the snapshot that the follower has received. */
  snapshotPosition = 0
  lastHeardMs: number
  lastCaughtUpMs = -1
  /** The latest heartbeat round that the follower has acknowledged. */
  round = 0
  /** Whether the follower last reported having disk space for another entry. */
  hasDiskSpace = false
  readonly #sent: Sent[] = []
  #sentBytes = 0
  #matchAtHeartbeat = -1
  #heartbeatsPaused = 0

  constructor(nodeId: number, next: number, nowMs: number) {
    this.nodeId = nodeId
    this.next = next
    this.lastHeardMs = nowMs
  }

  get member(): Member {
    return { nodeId: this.nodeId, directoryId: this.directoryId }
  }

  get sentBytes(): number {
    return this.#sentBytes
  }

  get sentMessages(): number {
    return this.#sent.length
  }

  /** Resets the progress after the follower's log was replaced or lost entries. */
  restart(directoryId: string, next: number): void {
    this.directoryId = directoryId
    this.match = 0
    this.round = 0
    this.lastCaughtUpMs = -1
    this.probeAt(next)
  }

  probeAt(next: number): void {
    assert(next >= this.match, 'a probe starts at or after the match position')
    this.state = 'probe'
    this.snapshot = undefined
    this.isPaused = false
    this.next = next
    this.#forget()
  }

  /** Resumes sending to a follower that responds again after a silence. */
  wake(): void {
    if (this.state === 'replicate') this.probeAt(this.match)
    else this.isPaused = false
  }

  sendSnapshot(id: SnapshotId): void {
    assert(id.endOffset > this.match, 'the snapshot is ahead of the log')
    this.state = 'snapshot'
    this.snapshot = id
    this.snapshotPosition = 0
    this.isPaused = false
    this.#forget()
  }

  canSend(window: Window): boolean {
    if (this.state !== 'replicate') return !this.isPaused
    return this.#sentBytes < window.bytes && this.#sent.length < window.messages
  }

  sent(endOffset: number, bytes: number): void {
    assert(endOffset >= this.next, 'messages are sent in log order')
    if (this.state === 'replicate') {
      this.next = endOffset
      this.#sent.push({ endOffset, bytes })
      this.#sentBytes += bytes
    } else this.pause()
  }

  pause(): void {
    this.isPaused = true
    this.#heartbeatsPaused = 0
  }

  /** Records that the follower is durable up to `match`. Returns true if that is an advance. */
  acknowledge(match: number): boolean {
    assert(Number.isSafeInteger(match) && match >= 0, 'the match position is a valid offset')
    const hasAdvanced = match > this.match
    if (hasAdvanced) this.match = match
    this.next = Math.max(this.next, this.match)
    while (this.#sent.length > 0 && this.#sent[0]!.endOffset <= this.match) {
      this.#sentBytes -= this.#sent.shift()!.bytes
    }
    const snapshotEnd = this.snapshot?.endOffset ?? 0
    if (this.state === 'probe' || (this.state === 'snapshot' && match >= snapshotEnd)) {
      this.state = 'replicate'
      this.snapshot = undefined
      this.isPaused = false
      this.next = this.match
      this.#forget()
    }
    assert(this.next >= this.match, 'the next position is not below the match position')
    assert(this.#sentBytes >= 0, 'the byte count is not negative')
    return hasAdvanced
  }

  /**
   * Called on each heartbeat response. A message that is still unacknowledged after a full
   * heartbeat interval may have been lost, and is sent again.
   */
  retry(): void {
    if (this.state !== 'replicate') {
      this.#heartbeatsPaused = this.isPaused ? this.#heartbeatsPaused + 1 : 0
      if (this.#heartbeatsPaused >= 2) this.isPaused = false
      return
    }
    const isStuck = this.#sent.length > 0 && this.#matchAtHeartbeat === this.match
    this.#matchAtHeartbeat = this.#sent.length > 0 ? this.match : -1
    if (isStuck) this.probeAt(this.match)
  }

  #forget(): void {
    this.#matchAtHeartbeat = -1
    this.#sent.length = 0
    this.#sentBytes = 0
  }
}
