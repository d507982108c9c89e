/**
 * The follower role, for one term.
 *
 * Invariants: a follower acknowledges only entries that are durable and known to match the leader's
 * log. It truncates only where its log diverges from the leader's, and never below the commit
 * position.
 */
import { assert } from '../base/assert.ts'
import type { AppendMessage, HeartbeatMessage, SnapshotMessage } from './messages.ts'
import type { RaftState } from './state.ts'

export class Follower {
  readonly #state: RaftState
  /** The log is known to match the leader's below this position. */
  #verifiedEnd: number
  #leaderCommit = 0
  #acknowledged: number
  #isResponseDue = false
  /** The last snapshot chunk received. The next `Ready` passes it to the storage. */
  incoming: SnapshotMessage | undefined = undefined

  constructor(state: RaftState) {
    this.#state = state
    const { commit, durableEnd } = state.log
    this.#verifiedEnd = commit
    this.#acknowledged = Math.min(commit, durableEnd)
  }

  append(message: AppendMessage): void {
    const { log, leaderId } = this.#state
    const { prevEnd, prevTerm, entries } = message
    assert(message.from === leaderId, 'appends come from the leader')
    assert(prevTerm <= message.term, 'no term exceeds the term of the leader')
    if (prevEnd < log.commit) {
      // The message is stale, or the leader does not know how much is already committed here.
      this.#isResponseDue = true
      return
    }
    if (log.termAt(prevEnd) !== prevTerm) {
      const hintEnd = log.lastAtOrBelow(prevEnd, prevTerm)
      const hintTerm = log.termAt(hintEnd)
      assert(hintTerm !== undefined, 'the term of a hint is known')
      this.#state.send(leaderId, {
        type: 'append-response',
        isRejected: true,
        prevEnd,
        match: 0,
        hintEnd,
        hintTerm,
      })
      return
    }
    const before = log.endOffset
    log.accept(entries)
    assert(
      log.endOffset >= Math.min(before, this.#verifiedEnd),
      'verified entries are not truncated',
    )
    const last = entries.at(-1)
    const verified = last === undefined ? prevEnd : last.baseOffset + last.count
    this.#verifiedEnd = Math.max(this.#verifiedEnd, verified)
    this.#leaderCommit = Math.max(this.#leaderCommit, message.commit)
    this.#isResponseDue = true
  }

  heartbeat(message: HeartbeatMessage): void {
    const { log, leaderId, storage } = this.#state
    assert(message.from === leaderId, 'heartbeats come from the leader')
    // The leader caps a heartbeat's commit position at what this follower has acknowledged, so the
    // two logs match up to that position.
    this.#verifiedEnd = Math.max(this.#verifiedEnd, Math.min(message.commit, log.endOffset))
    this.#leaderCommit = Math.max(this.#leaderCommit, message.commit)
    this.#state.send(leaderId, {
      type: 'heartbeat-response',
      round: message.round,
      endOffset: log.endOffset,
      hasDiskSpace: storage.hasDiskSpace,
    })
  }

  /** Commits only what the local storage has written, because the rest may not fit on disk. */
  #commit(): void {
    const { log } = this.#state
    const position = Math.min(this.#leaderCommit, this.#verifiedEnd, log.writtenEnd)
    assert(this.#verifiedEnd <= log.endOffset, 'the verified offset is within the log')
    if (position > log.commit) log.commitTo(position)
  }

  snapshot(message: SnapshotMessage): void {
    assert(message.snapshot.term <= message.term, 'no term exceeds the term of the leader')
    const { log } = this.#state
    if (!log.covers(message.snapshot)) {
      this.incoming = message
      return
    }
    // A snapshot holds only committed entries, so it proves that the same entries here are too.
    const { endOffset } = message.snapshot
    this.#verifiedEnd = Math.max(this.#verifiedEnd, endOffset)
    this.#leaderCommit = Math.max(this.#leaderCommit, endOffset)
    this.#isResponseDue = true
  }

  /** Called once the received snapshot has been installed. */
  installed(): void {
    assert(this.incoming === undefined, 'no snapshot chunk arrives during an install')
    this.#verifiedEnd = this.#state.log.commit
    this.#isResponseDue = true
  }

  /** Called after entries were dropped from the end of the log because the storage is full. */
  refused(): void {
    this.#verifiedEnd = Math.min(this.#verifiedEnd, this.#state.log.endOffset)
  }

  /** Commits newly written entries and acknowledges those that have become durable. */
  flush(): void {
    this.#commit()
    const { log, leaderId } = this.#state
    if (!this.#isResponseDue || leaderId < 0) return
    // Mutation test: ack-volatile-metadata
    const match = Math.min(this.#verifiedEnd, log.durableEnd)
    const isWhole = match === this.#verifiedEnd
    if (!isWhole && match <= this.#acknowledged) return
    assert(match <= log.durableEnd && match <= log.endOffset, 'acknowledged entries are durable')
    assert(match >= this.#acknowledged, 'the acknowledged offset never decreases')
    this.#acknowledged = match
    this.#isResponseDue = !isWhole
    this.#state.send(leaderId, {
      type: 'append-response',
      isRejected: false,
      prevEnd: match,
      match,
      hintEnd: 0,
      hintTerm: 0,
    })
  }
}
