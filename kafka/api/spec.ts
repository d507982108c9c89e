/**
 * Everything about a Kafka API except its handler. The broker interface refers to these types, and
 * handlers refer to the broker interface, so the handler is added separately in `define.ts`.
 */
import type { ApiSchema } from '../../base/wire/api-schema.ts'
import type { Infer, Struct, Written } from '../../base/wire/schema.ts'
import type { ClientPermissions } from '../client-permissions.ts'
import type { RequiredAcls } from './required-acls.ts'

/** The error for a request, or for a part of one. */
export interface Failure {
  readonly errorCode: number
  readonly message: string
}

export interface ApiDefinition<Q extends Struct, S extends Struct> {
  /**
   * Builds the error response when authorization fails or the handler rejects with Unavailable. It
   * may be omitted only if neither can happen.
   */
  readonly errorResponse?: (
    context: { readonly apiVersion: number; readonly permissions: ClientPermissions },
    request: Infer<Q>,
    failure: Failure,
  ) => Written<S>
  /**
   * Returns the changed resources for the audit log, if `requiredAcls` does not name them. Must
   * return only names, because values may be secrets.
   */
  readonly names?: (request: Infer<Q>) => readonly string[]
  /**
   * Returns an error message if the request exceeds a limit of this API (see `request-limits.ts`).
   * Its authorized parts are then rejected with INVALID_REQUEST, using `errorResponse`.
   */
  readonly excess?: (request: Infer<Q>) => string | undefined
  /** Lets the server handle a long list in portions (`kafka/server/portions.ts`). */
  readonly portions?: {
    /** The list in the request, and the list in the response that has its results. */
    readonly list: string
    readonly results: string
    readonly duplicates: 'allowed' | 'limited' | 'dropped'
    /** The work for an entry does not depend on what it stores, so portions can be longer. */
    readonly isStateless?: boolean
  }
  /** The error code that clients get instead of the one in Unavailable. */
  readonly unavailableCode?: number
}

export interface ApiSpec<Q extends Struct = Struct, S extends Struct = Struct>
  extends ApiSchema<Q, S>,
    ApiDefinition<Q, S> {
  readonly requiredAcls: RequiredAcls
}
