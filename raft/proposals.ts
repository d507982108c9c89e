/** The leader's pending proposals, in log order. */
import { assert } from '../base/assert.ts'
import { NotLeaderError, ProposalRefusedError } from './errors.ts'
import type { ProposalFault } from './leader.ts'

interface Proposal {
  readonly endOffset: number
  readonly term: number
  readonly sinceMs: number
  resolve(endOffset: number): void
  reject(error: unknown): void
}

const MESSAGES: Record<Exclude<ProposalFault, 'transfer' | 'not-established'>, string> = {
  'too-large': 'the proposal exceeds the maximum size of a Raft entry',
  'too-many': 'too many proposals are in flight',
}

export class Proposals {
  #waiting: Proposal[] = []

  static refusal(fault: ProposalFault | 'not-leader'): Error {
    return fault === 'too-large' || fault === 'too-many'
      ? new ProposalRefusedError(MESSAGES[fault])
      : new NotLeaderError('the quorum leader was just elected or is transferring leadership')
  }

  add(endOffset: number, term: number, sinceMs: number): Promise<number> {
    const last = this.#waiting.at(-1)
    assert(endOffset > (last?.endOffset ?? -1), 'proposals are in log order')
    assert(term >= (last?.term ?? 0), 'terms never decrease')
    return new Promise((resolve, reject) => {
      this.#waiting.push({ endOffset, term, sinceMs, resolve, reject })
    })
  }

  /** Resolves the proposals of `term` that have been applied, up to `endOffset`. */
  applied(endOffset: number, term: number, observe: (sinceMs: number) => void): void {
    let count = 0
    for (const proposal of this.#waiting) {
      if (proposal.endOffset > endOffset || proposal.term !== term) break
      observe(proposal.sinceMs)
      proposal.resolve(proposal.endOffset)
      count++
    }
    if (count > 0) this.#waiting = this.#waiting.slice(count)
  }

  /** Rejects the proposals after `endOffset`, which were dropped from the log. */
  lost(endOffset: number, error: unknown): void {
    while ((this.#waiting.at(-1)?.endOffset ?? -1) > endOffset) this.#waiting.pop()!.reject(error)
  }

  /**
   * Rejects the proposals of terms before `term`. This runs after every event, so the error object
   * is created only if there is such a proposal.
   */
  failBefore(term: number, message: string): void {
    let count = 0
    while (count < this.#waiting.length && this.#waiting[count]!.term < term) count++
    if (count === 0) return
    const error = new NotLeaderError(message)
    for (const proposal of this.#waiting.splice(0, count)) proposal.reject(error)
  }

  fail(error: unknown): void {
    for (const proposal of this.#waiting.splice(0)) proposal.reject(error)
  }
}
