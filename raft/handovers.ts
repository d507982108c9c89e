/** Tracks callers that are waiting for a membership change or a leadership transfer. */
import { assert } from '../base/assert.ts'
import type { RaftCore } from './core.ts'
import { NotLeaderError, QuorumTimeoutError } from './errors.ts'
import { NO_MEMBER_ID } from './messages.ts'
import { isJoint } from './quorum.ts'

interface Wait {
  resolve(): void
  reject(error: unknown): void
}

interface ChangeWait extends Wait {
  readonly term: number
}

export class Handovers {
  #changes: ChangeWait[] = []
  #transfers: Wait[] = []

  /** Resolves when the membership change started in `term` is committed. */
  change(term: number): Promise<void> {
    return new Promise((resolve, reject) => this.#changes.push({ term, resolve, reject }))
  }

  /** Resolves when this member is no longer the leader. */
  transfer(): Promise<void> {
    return new Promise((resolve, reject) => this.#transfers.push({ resolve, reject }))
  }

  /** Settles the waits that have completed or failed. Called after every event in the core. */
  settle({ leader, state }: RaftCore): void {
    if (this.#transfers.length > 0) this.#settleTransfers(leader)
    if (this.#changes.length === 0) return
    const { log, term } = state
    const isDone = !isJoint(log.membership) && log.membershipEnd <= log.commit
    this.#changes = this.#changes.filter((change) => {
      assert(change.term <= term, 'terms never decrease')
      if (leader === undefined && !isDone)
        change.reject(new NotLeaderError('this node is no longer the quorum leader'))
      else if (change.term !== term)
        change.reject(new NotLeaderError('the quorum leader changed during the request'))
      else if (isDone) change.resolve()
      else return true
      return false
    })
  }

  #settleTransfers(leader: RaftCore['leader']): void {
    if (leader !== undefined && leader.transferTo !== NO_MEMBER_ID) return
    const fault = new QuorumTimeoutError('the leadership transfer timed out')
    for (const { resolve, reject } of this.#transfers.splice(0)) {
      if (leader === undefined) resolve()
      else reject(fault)
    }
  }

  fail(error: unknown): void {
    for (const { reject } of this.#changes.splice(0)) reject(error)
    // A stopped member is no longer the leader, so pending transfers count as complete.
    for (const { resolve } of this.#transfers.splice(0)) resolve()
  }
}
