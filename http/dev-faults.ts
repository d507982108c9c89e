/**
 * The routes that inject faults. A node cannot do that itself: it passes the request to the
 * `odradek dev` process that started it, and without one the routes do not exist.
 */
import type { FaultAction, Faults } from './api/diagnosis.ts'
import { expectPermission, HttpError } from './server/errors.ts'
import type { Handlers } from './server/handlers.ts'

export interface Fault {
  readonly node: number
  readonly action: FaultAction
  readonly dryRun: boolean
}

export type FaultOutcome =
  { readonly summary: string; readonly command: string } | { readonly rejection: string }

/** Both methods return undefined if `odradek dev` does not respond. */
export interface FaultControl {
  list(): Promise<Faults | undefined>
  inject(fault: Fault): Promise<FaultOutcome | undefined>
}

export function faultHandlers(control: FaultControl): Handlers {
  return {
    async faults(_request, { cluster }) {
      expectPermission(cluster.permissions, 'describe', 'cluster')
      return responded(await control.list())
    },
    async injectFault({ node, action, dryRun = false }, { cluster }) {
      expectPermission(cluster.permissions, 'alter', 'cluster')
      const outcome = responded(await control.inject({ node, action, dryRun }))
      if ('rejection' in outcome) throw new HttpError(409, 'INVALID_REQUEST', outcome.rejection)
      return { isApplied: !dryRun, ...outcome }
    },
  }
}

function responded<T>(response: T | undefined): T {
  if (response !== undefined) return response
  throw new HttpError(504, 'REQUEST_TIMED_OUT', 'The `odradek dev` process did not respond')
}
