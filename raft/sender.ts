/**
 * The leader's side of log replication: sends entries and snapshots, and handles the responses.
 *
 * Invariants: only entries that the local storage has written are sent. They need not be durable
 * yet, because the leader counts itself toward the quorum only after its fsync. The data in flight
 * to each member is bounded.
 */
import { assert } from '../base/assert.ts'
import { CorruptionError } from '../base/errors.ts'
import {
  type AppendResponseMessage,
  endOf,
  type HeartbeatResponseMessage,
  type Message,
  type SnapshotId,
  type SnapshotResponseMessage,
} from './messages.ts'
import { Progress } from './progress.ts'
import type { RaftState } from './state.ts'

export function isSameSnapshot(one: SnapshotId | undefined, other: SnapshotId): boolean {
  return (
    one !== undefined &&
    one.endOffset === other.endOffset &&
    one.term === other.term &&
    one.sizeBytes === other.sizeBytes &&
    one.checksum === other.checksum
  )
}

export class Sender {
  readonly #state: RaftState
  readonly #progress = new Map<number, Progress>()
  /** The highest commit position sent to each member. */
  readonly #commitSent = new Map<number, number>()

  constructor(state: RaftState) {
    this.#state = state
  }

  get(nodeId: number): Progress | undefined {
    return this.#progress.get(nodeId)
  }

  values(): IterableIterator<Progress> {
    return this.#progress.values()
  }

  add(nodeId: number): Progress {
    const { log, nowMs, self } = this.#state
    assert(nodeId !== self.nodeId, 'the leader does not send to itself')
    let progress = this.#progress.get(nodeId)
    if (progress === undefined) {
      progress = new Progress(nodeId, log.endOffset, nowMs)
      this.#progress.set(nodeId, progress)
    }
    return progress
  }

  remove(nodeId: number): void {
    this.#progress.delete(nodeId)
    this.#commitSent.delete(nodeId)
  }

  /** Records a message of the current term. An unknown sender is added as a follower. */
  heard(message: Message): Progress {
    const { nowMs, log, timing } = this.#state
    const progress = this.add(message.from)
    // If the follower has been silent for a while, assume that the messages sent to it were lost.
    if (nowMs - progress.lastHeardMs > 2 * timing.heartbeatMs) progress.wake()
    progress.lastHeardMs = nowMs
    if (progress.directoryId !== message.directoryId) {
      if (progress.directoryId === '') progress.directoryId = message.directoryId
      else progress.restart(message.directoryId, log.endOffset)
    }
    return progress
  }

  /** Handles an append response. Returns true if the follower's match position advanced. */
  appended(progress: Progress, response: AppendResponseMessage): boolean {
    const { log, nowMs } = this.#state
    if (response.isRejected) {
      this.#rejected(progress, response)
      return false
    }
    assert(response.match <= log.endOffset, 'no follower acknowledges beyond the log of the leader')
    const hasAdvanced = progress.acknowledge(response.match)
    if (progress.match >= log.writtenEnd) progress.lastCaughtUpMs = nowMs
    return hasAdvanced
  }

  #rejected(progress: Progress, response: AppendResponseMessage): void {
    const { log } = this.#state
    const { hintEnd, hintTerm, prevEnd } = response
    // Ignore stale rejections.
    if (progress.state === 'snapshot' || prevEnd <= progress.match) return
    if (progress.state === 'probe' && prevEnd !== progress.next) return
    // A follower that diverges or ends before the log start offset needs a snapshot.
    const isBelow = hintEnd < log.startOffset || prevEnd <= log.startOffset
    const next = isBelow
      ? Math.min(hintEnd, log.startOffset - 1)
      : log.lastAtOrBelow(Math.min(hintEnd, prevEnd), hintTerm)
    progress.probeAt(Math.max(next, progress.match))
  }

  /** Handles a heartbeat response. Returns false if the follower has lost acknowledged entries. */
  heartbeatReturned(progress: Progress, response: HeartbeatResponseMessage): boolean {
    const { log, nowMs } = this.#state
    progress.round = Math.max(progress.round, response.round)
    progress.hasDiskSpace = response.hasDiskSpace
    if (response.endOffset < progress.match) {
      progress.restart(progress.directoryId, response.endOffset)
      return false
    }
    if (progress.match >= log.writtenEnd) progress.lastCaughtUpMs = nowMs
    progress.retry()
    return true
  }

  snapshotReceived(progress: Progress, response: SnapshotResponseMessage): void {
    if (progress.state !== 'snapshot') return
    if (!isSameSnapshot(progress.snapshot, response.snapshot)) return
    const { position, snapshot } = response
    // If the position has not advanced, the response is stale, the follower's disk is full, or the
    // snapshot was corrupt. In those cases, pause instead of resending immediately.
    const hasAdvanced = position > progress.snapshotPosition
    progress.snapshotPosition = Math.min(position, snapshot.sizeBytes)
    // After the last chunk, also pause: the follower sends an append response once it has installed
    // the snapshot.
    if (hasAdvanced && position < snapshot.sizeBytes) progress.isPaused = false
    else progress.pause()
  }

  heartbeats(round: number): void {
    const { log } = this.#state
    for (const progress of this.#progress.values()) {
      const commit = Math.min(progress.match, log.commit)
      assert(progress.match <= log.endOffset, 'no follower is ahead of the leader')
      this.#state.send(progress.nodeId, { type: 'heartbeat', commit, round })
      this.#noteCommit(progress, commit)
    }
  }

  #noteCommit(progress: Progress, commit: number): void {
    const before = this.#commitSent.get(progress.nodeId) ?? 0
    this.#commitSent.set(progress.nodeId, Math.max(before, commit))
  }

  /** Sends pending entries and snapshot chunks, as far as each follower's window allows. */
  flush(): void {
    for (const progress of this.#progress.values()) {
      try {
        this.#flush(progress)
      } catch (error) {
        // The storage repairs corrupt entries by replacing them with a snapshot. Pause this
        // follower; a later attempt sends it that snapshot.
        const { log } = this.#state
        if (!(error instanceof CorruptionError) || progress.next >= log.applied) throw error
        progress.probeAt(progress.next)
        progress.pause()
      }
    }
  }

  #flush(progress: Progress): void {
    const { log, timing } = this.#state
    const window = { bytes: timing.windowBytes, messages: timing.windowMessages }
    while (progress.canSend(window)) {
      if (progress.state === 'snapshot') {
        this.#sendPart(progress)
        return
      }
      if (progress.state === 'replicate' && progress.next >= log.writtenEnd) break
      if (progress.state === 'probe') {
        // Wait for the entries that are about to be written, so that the probe can carry them.
        if (progress.next >= log.writtenEnd && log.writtenEnd < log.endOffset) return
        if (progress.next > log.startOffset) {
          const at = log.boundaryAt(Math.min(progress.next, log.writtenEnd))
          progress.probeAt(Math.max(at, progress.match))
        }
      }
      if (progress.next < log.startOffset) {
        if (!this.#beginSnapshot(progress)) return
      } else this.#sendAppend(progress)
    }
    const told = this.#commitSent.get(progress.nodeId) ?? 0
    const isTold = told >= Math.min(log.commit, progress.next)
    if (progress.state === 'replicate' && !isTold) this.#sendAppend(progress)
  }

  #sendAppend(progress: Progress): void {
    const { log, timing } = this.#state
    const prevEnd = progress.next
    const prevTerm = log.termAt(prevEnd)
    assert(prevTerm !== undefined, 'the term before the sent entries is known')
    const hasMore = prevEnd < log.writtenEnd
    const entries = hasMore ? log.slice(prevEnd, log.writtenEnd, timing.messageBytes) : []
    const { commit } = log
    assert(
      entries.length === 0 || entries[0]!.baseOffset === prevEnd,
      'the entries start at the previous end offset',
    )
    assert(commit <= log.endOffset, 'the commit position is within the log')
    this.#state.send(progress.nodeId, { type: 'append', prevEnd, prevTerm, commit, entries })
    const last = entries.at(-1)
    const endOffset = last === undefined ? prevEnd : endOf(last)
    assert(endOffset <= log.writtenEnd, 'only written entries are sent')
    this.#noteCommit(progress, Math.min(commit, endOffset))
    if (last === undefined && progress.state === 'replicate') return
    let bytes = 0
    for (const { data } of entries) bytes += data.length
    progress.sent(endOffset, bytes)
  }

  #beginSnapshot(progress: Progress): boolean {
    const { snapshot } = this.#state.storage
    if (snapshot === undefined || snapshot.endOffset < this.#state.log.startOffset) return false
    progress.sendSnapshot(snapshot)
    return true
  }

  #sendPart(progress: Progress): void {
    const { storage, timing } = this.#state
    const { snapshot } = storage
    assert(snapshot !== undefined, 'the snapshot being sent still exists')
    if (!isSameSnapshot(progress.snapshot, snapshot)) progress.sendSnapshot(snapshot)
    const position = progress.snapshotPosition
    assert(position <= snapshot.sizeBytes, 'the position does not exceed the available data')
    const length = Math.min(timing.snapshotPartBytes, snapshot.sizeBytes - position)
    const { membership, endOffset, term, sizeBytes, checksum } = snapshot
    this.#state.send(progress.nodeId, {
      type: 'snapshot',
      snapshot: { endOffset, term, sizeBytes, checksum },
      membership,
      position,
      data: length > 0 ? storage.readSnapshot(snapshot, position, length) : Buffer.alloc(0),
    })
    progress.pause()
  }
}
