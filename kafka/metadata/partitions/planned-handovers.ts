/**
 * Postpones every decision that replaces a working leader until the successor has the records that
 * the leader acknowledged with acks=1. The controller announces the successors to the leaders and
 * then decides again, so a postponed decision holds up no other, and is never stale.
 *
 * An announcement is kept only in memory, because a leader whose disk hangs could not apply a
 * metadata record. The leader keeps accepting writes, so an abandoned handover is no outage.
 */
import { type Clock, delay } from '../../../base/clock.ts'
import type { Logger } from '../../../base/logger.ts'
import type { Postponement } from '../controller/decision.ts'
import { type PlannedHandover, plannedHandoverOf } from './partition-change.ts'

/** The longest wait for a successor. A forwarded request must be answered within five seconds. */
export const HANDOVER_WAIT_MS = 3000
/** The clients of a demoted leader are already waiting, and its successor may be unreachable. */
export const DEMOTED_WAIT_MS = 1000
/** After a timeout, further batches between the same two nodes do not wait for this long. */
const OVERDUE_FOR_MS = 3000
const CALL_TIMEOUT_MS = 1000
/** The last call needs time too, or successors that are ready would be reported as late. */
const CALL_TIMEOUT_MS_MIN = 100
const RETRY_BACKOFF_MS = 20

/** Resolves with whether each handover may proceed, or undefined if the leader does not respond. */
export type AnnounceHandovers = (
  leaderId: number,
  handovers: readonly PlannedHandover[],
  timeoutMs: number,
) => Promise<readonly boolean[] | undefined>

export interface PlannedHandoversDeps {
  readonly clock: Clock
  readonly logger: Logger
  readonly announce: AnnounceHandovers
}

const pairOf = ({ leaderId, successorId }: PlannedHandover): string => `${leaderId}/${successorId}`
const keyOf = (one: PlannedHandover): string =>
  `${one.topicId}/${one.partition}/${one.leaderEpoch}/${pairOf(one)}`

export class PlannedHandovers {
  readonly #deps: PlannedHandoversDeps
  /** For each pair of leader and successor, the time until which its handovers do not wait. */
  readonly #overdueUntilMs = new Map<string, number>()

  constructor(deps: PlannedHandoversDeps) {
    this.#deps = deps
  }

  /** Returns the check for all attempts of one decision. */
  postponement(): Postponement {
    const startedMs = new Map<string, number>()
    let ready = new Set<string>()
    return (records) => {
      const handovers = records.flatMap((record) => plannedHandoverOf(record) ?? [])
      const waitMs = handovers
        .filter((one) => !ready.has(keyOf(one)))
        .reduce((longest, one) => Math.max(longest, this.#remainingMs(one, startedMs)), 0)
      if (waitMs === 0) return undefined
      const timeoutMs = Math.min(Math.max(waitMs, CALL_TIMEOUT_MS_MIN), CALL_TIMEOUT_MS)
      return this.#announce(handovers, timeoutMs).then((keys) => {
        ready = keys
      })
    }
  }

  #remainingMs(handover: PlannedHandover, startedMs: Map<string, number>): number {
    const nowMs = this.#deps.clock.monotonicMs()
    const pair = pairOf(handover)
    if (nowMs < (this.#overdueUntilMs.get(pair) ?? nowMs)) return 0
    if (!startedMs.has(pair)) startedMs.set(pair, nowMs)
    const limitMs = handover.isDemoted ? DEMOTED_WAIT_MS : HANDOVER_WAIT_MS
    const remainingMs = Math.ceil(startedMs.get(pair)! + limitMs - nowMs)
    if (remainingMs > 0) return remainingMs
    this.#overdueUntilMs.set(pair, nowMs + OVERDUE_FOR_MS)
    this.#deps.logger.warn(
      'Moving leadership to a replica that may lack records written with acks=1',
      {
        event: 'controller.handover_timed_out',
        leader: handover.leaderId,
        successor: handover.successorId,
        waitedMs: limitMs,
      },
    )
    return 0
  }

  /** Resolves with the keys of the handovers that may proceed. */
  async #announce(handovers: readonly PlannedHandover[], timeoutMs: number): Promise<Set<string>> {
    const ready = new Set<string>()
    const calls = [...new Set(handovers.map(({ leaderId }) => leaderId))].map(async (id) => {
      const ofLeader = handovers.filter(({ leaderId }) => leaderId === id)
      const results = await this.#deps.announce(id, ofLeader, timeoutMs)
      if (results === undefined) await delay(this.#deps.clock, RETRY_BACKOFF_MS)
      for (const [i, one] of ofLeader.entries()) if (results?.[i] === true) ready.add(keyOf(one))
    })
    await Promise.all(calls)
    return ready
  }
}
