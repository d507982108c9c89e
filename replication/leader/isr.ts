/**
 * A partition's in-sync replicas (ISR) as its leader knows them: the set that the controller has
 * committed, and any pending proposal (KIP-497).
 *
 * Invariant: while a proposal is pending, the high watermark waits for the union of both sets (the
 * maximal ISR), so it is correct whichever of them is in effect.
 */
import { assert } from '../../base/assert.ts'
import type { Logger } from '../../base/logger.ts'
import {
  FENCED_LEADER_EPOCH,
  INVALID_UPDATE_VERSION,
  NEW_LEADER_ELECTED,
  NOT_CONTROLLER,
  REQUEST_TIMED_OUT,
  UNKNOWN_TOPIC_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../base/wire/errors.ts'

export interface IsrMember {
  readonly nodeId: number
  /** The broker epoch in which the member was seen to be in sync, or -1 if it is unknown. */
  readonly brokerEpoch: number
}

/** An ISR change that a leader proposes to the controller (AlterPartition). */
export interface IsrChange {
  readonly topicId: string
  readonly index: number
  readonly leaderEpoch: number
  readonly partitionEpoch: number
  readonly isr: readonly IsrMember[]
  /** The members of the committed ISR that this change removes. */
  readonly leaving?: readonly number[]
}

export interface IsrVerdict {
  /** A Kafka error code. If it is 0, the other fields are the partition's current state. */
  readonly error: number
  readonly leaderEpoch: number
  readonly partitionEpoch: number
  readonly isr: readonly number[]
}

export interface IsrPort {
  /**
   * Never rejects. An unreachable controller yields REQUEST_TIMED_OUT or NOT_CONTROLLER, and the
   * change may have been applied despite either error.
   */
  alterPartition(change: IsrChange): Promise<IsrVerdict>
}

/**
 * Logs all ISR shrinks of one request in a single line, because a slow follower is removed from the
 * ISRs of many partitions at the same time.
 */
export function logIsrShrinks(
  logger: Logger,
  changes: readonly IsrChange[],
  verdicts: readonly IsrVerdict[],
): void {
  const made = changes.filter((_, i) => verdicts[i]!.error === 0)
  const shrunk = made.filter(({ leaving = [] }) => leaving.length > 0)
  if (shrunk.length === 0) return
  const followers = [...new Set(shrunk.flatMap(({ leaving = [] }) => leaving))].sort(
    (a, b) => a - b,
  )
  logger.info('Removed followers from the ISR', {
    event: 'isr.shrunk',
    followers,
    partitions: shrunk.length,
  })
}

export class Isr {
  #committed: readonly number[]
  #partitionEpoch: number
  #proposed: readonly number[] | undefined

  constructor(committed: readonly number[], partitionEpoch: number) {
    assert(committed.length > 0, 'an ISR is never empty')
    this.#committed = committed
    this.#partitionEpoch = partitionEpoch
  }

  get committed(): readonly number[] {
    return this.#committed
  }

  get partitionEpoch(): number {
    return this.#partitionEpoch
  }

  get proposed(): readonly number[] | undefined {
    return this.#proposed
  }

  /** Only one proposal may be pending at a time. */
  get canPropose(): boolean {
    return this.#proposed === undefined
  }

  /** The leader is the only member of the maximal ISR, so no other replica will be elected. */
  get isSole(): boolean {
    return this.#committed.length === 1 && (this.#proposed?.length ?? 1) === 1
  }

  /** Whether the node is in the maximal ISR: the committed or the proposed one. */
  counts(nodeId: number): boolean {
    // Mutation test: shrink-isr-early
    return this.#committed.includes(nodeId) || this.#proposed?.includes(nodeId) === true
  }

  /** Applies an ISR from the metadata image or a response. Returns false if it is stale. */
  decided(isr: readonly number[], partitionEpoch: number): boolean {
    if (partitionEpoch <= this.#partitionEpoch) return false
    assert(isr.length > 0, 'an ISR is never empty')
    this.#committed = isr
    this.#partitionEpoch = partitionEpoch
    this.#proposed = undefined
    return true
  }

  propose(isr: readonly number[]): void {
    assert(this.canPropose, 'one proposal at a time')
    assert(isr.length > 0, 'the leader stays in its ISR')
    this.#proposed = isr
  }

  /** Handles a rejected proposal: retry it, wait for the metadata image, or drop it. */
  refused(error: number): 'again' | 'image' | 'dropped' {
    assert(error !== 0, 'a rejection has an error code')
    if (this.#proposed === undefined) return 'dropped'
    switch (error) {
      case NOT_CONTROLLER:
      case REQUEST_TIMED_OUT:
        // The change may have been applied. If so, the retry fails on its stale partition epoch.
        return 'again'
      case INVALID_UPDATE_VERSION:
      case FENCED_LEADER_EPOCH:
      case NEW_LEADER_ELECTED:
      case UNKNOWN_TOPIC_OR_PARTITION:
      case UNKNOWN_TOPIC_ID:
        return 'image'
      default:
        // The proposal itself was invalid (a fenced or unknown broker), so nothing changed.
        this.#proposed = undefined
        return 'dropped'
    }
  }
}
