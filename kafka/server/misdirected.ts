/**
 * Logs, with a rate limit, clients that contact a non-leader or use the wrong leader epoch. That is
 * normal while they look for the leader, but a client that keeps doing it has stale metadata, and
 * the log line identifies it.
 */
import type { Clock } from '../../base/clock.ts'
import type { Logger } from '../../base/logger.ts'
import { RepeatedLine } from '../../base/repeated-line.ts'
import {
  errorName,
  FENCED_LEADER_EPOCH,
  NOT_LEADER_OR_FOLLOWER,
  UNKNOWN_LEADER_EPOCH,
} from '../../base/wire/errors.ts'

export class Misdirected {
  readonly #clock: Clock
  readonly #logger: Logger
  readonly #line = new RepeatedLine()

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock
    this.#logger = logger
  }

  /** Called for each response that contains an error. */
  look(error: number, apiKey: number, remote: string): void {
    const isMisdirected =
      error === NOT_LEADER_OR_FOLLOWER ||
      error === FENCED_LEADER_EPOCH ||
      error === UNKNOWN_LEADER_EPOCH
    if (!isMisdirected) return
    this.#line.write(this.#clock, (leftOut) => {
      const message = 'Rejected a request for a partition with another leader or leader epoch'
      this.#logger.info(message, {
        event: 'request.misdirected',
        remote,
        apiKey,
        error: errorName(error),
        leftOut,
      })
    })
  }
}
