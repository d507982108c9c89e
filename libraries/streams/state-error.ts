/** The error for state that cannot continue, whose advice depends on what the input still has. */
import { UserError } from '../../base/errors.ts'
import { remoteRequests } from '../client/admin/requests.ts'
import {
  rebuildAdvice,
  UNCHECKED_ADVICE,
  verdictOrUnknown,
} from '../client/admin/stream-rebuild.ts'
import type { Cluster } from '../client/cluster.ts'

export class StateError extends UserError {
  readonly #before: string
  readonly #after: readonly string[]

  /** The advice on a rebuild goes between the sentences `before` and `after`. */
  constructor(before: string, after: readonly string[] = [], advice = UNCHECKED_ADVICE) {
    super([before, advice, ...after].join('. '), 1, { code: 'conflict' })
    this.#before = before
    this.#after = after
  }

  /** Returns a StateError with the advice that the input allows, and any other error unchanged. */
  static async advised(error: unknown, cluster: Cluster, app: string): Promise<unknown> {
    if (!(error instanceof StateError)) return error
    const verdict = await verdictOrUnknown(remoteRequests(cluster), app)
    return new StateError(error.#before, error.#after, rebuildAdvice(app, verdict))
  }
}
