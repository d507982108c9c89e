/**
 * Confirms with a majority of the quorum that this node is still the controller (Raft's ReadIndex).
 * One round runs at a time, and serves all calls made before it started.
 */
import {
  type MetadataQuorum,
  NotLeaderError,
  QuorumTimeoutError,
} from '../../kafka/metadata/quorum/quorum.ts'

export type ConfirmedQuorum = Pick<MetadataQuorum, 'leaderId' | 'leaderEpoch' | 'readIndex'>

export class Confirmation {
  readonly #nodeId: number
  readonly #quorum: () => ConfirmedQuorum | undefined
  #running: Promise<boolean> | undefined
  #next: Promise<boolean> | undefined

  /** `quorum` returns undefined until the quorum has been created. */
  constructor(nodeId: number, quorum: () => ConfirmedQuorum | undefined) {
    this.#nodeId = nodeId
    this.#quorum = quorum
  }

  /** Resolves to true if a majority confirmed this node as the quorum leader after the call. */
  ask(): Promise<boolean> {
    if (this.#running === undefined) return this.#begin()
    this.#next ??= this.#running.then(() => {
      this.#next = undefined
      return this.#begin()
    })
    return this.#next
  }

  /** Like `ask`, but waits for the quorum's regular heartbeats instead of sending extra ones. */
  confirmOnNextHeartbeat(): Promise<boolean> {
    return this.#round(true)
  }

  #begin(): Promise<boolean> {
    const running = this.#round(false).finally(() => {
      if (this.#running === running) this.#running = undefined
    })
    this.#running = running
    return running
  }

  async #round(canWait: boolean): Promise<boolean> {
    const quorum = this.#quorum()
    if (quorum === undefined) return false
    const { leaderEpoch } = quorum
    const leads = () => quorum.leaderId === this.#nodeId && quorum.leaderEpoch === leaderEpoch
    if (!leads()) return false
    try {
      // On a follower, `readIndex` is forwarded and succeeds too. Checking leadership before and
      // after the call proves that this node served it as the leader.
      await quorum.readIndex(canWait)
    } catch (error) {
      if (error instanceof NotLeaderError || error instanceof QuorumTimeoutError) return false
      throw error
    }
    return leads()
  }
}
