/** Adds the broker's side to the schema of a Kafka API: the required ACLs and the handler. */

import { assert } from '../../base/assert.ts'
import type { ApiSchema } from '../../base/wire/api-schema.ts'
import { INVALID_REQUEST } from '../../base/wire/errors.ts'
import type { Infer, Struct, Written } from '../../base/wire/schema.ts'
import type { Broker } from '../broker.ts'
import type { ClientPermissions } from '../client-permissions.ts'
import type { Reauthentication } from './reauthentication.ts'
import type { RequestContext } from './request-context.ts'
import type { RequiredAcls, RequiredAclsOf } from './required-acls.ts'
import type { ApiDefinition, ApiSpec, Failure } from './spec.ts'

export type { RequestConnection, RequestContext } from './request-context.ts'
export type { Failure } from './spec.ts'

/** A client's byte rates, for the handlers of ShareFetch and QueueJobs. */
export interface FetchQuota {
  readonly fetchBytesMax: number
  /** Charges the bytes of a response, and returns its throttle time. */
  shareFetch(bytes: number): number
  /** Charges the bytes of a request, and returns its throttle time. */
  produce(bytes: number): number
}

/** The request context, plus the broker and the APIs that the listener serves. */
export interface HandlerContext extends RequestContext {
  readonly broker: Broker
  readonly apis: readonly Api[]
  /** The client's authorization checks. */
  readonly permissions: ClientPermissions
  /** SASL re-authentication; undefined if the connection did not authenticate with SASL. */
  readonly reauthentication?: Reauthentication | undefined
  /** Undefined while no client has a quota. */
  readonly fetchQuota?: FetchQuota | undefined
}

interface ApiHandler<Q extends Struct, S extends Struct> {
  /**
   * Validates the request, calls the broker once, and builds the response. Absent for Produce and
   * Fetch, which the server handles on its own fast path, and for inter-broker APIs.
   */
  readonly handle?: (context: HandlerContext, request: Infer<Q>) => Written<S> | Promise<Written<S>>
}

export interface Api<Q extends Struct = Struct, S extends Struct = Struct>
  extends ApiSpec<Q, S>,
    ApiHandler<Q, S> {}

/** The type of an API whose handler refers to the API itself, so that it cannot be inferred. */
export type ApiOf<Schema> = Schema extends ApiSchema<infer Q, infer S> ? Api<Q, S> : never

export function defineApi<Q extends Struct, S extends Struct>(
  schema: ApiSchema<Q, S>,
  definition: NoInfer<
    ApiDefinition<Q, S> &
      ApiHandler<Q, S> & { readonly requiredAcls: RequiredAclsOf<Infer<Q>, Written<S>> }
  >,
): Api<Q, S> {
  return {
    ...schema,
    ...definition,
    ...(definition.excess && { handle: limitedHandler(schema.name, definition) }),
    requiredAcls: definition.requiredAcls as RequiredAcls,
  }
}

/** Returns the `errorResponse` of an API whose responses have a top-level code and message. */
export function topLevelError<const Empty>(empty: Empty) {
  return (_context: unknown, _request: unknown, { errorCode, message }: Failure) => ({
    ...empty,
    errorCode,
    errorMessage: message,
  })
}

/** Wraps a handler so that it rejects the requests for which `excess` returns a message. */
function limitedHandler<Q extends Struct, S extends Struct>(
  name: string,
  { excess, errorResponse, handle }: ApiDefinition<Q, S> & ApiHandler<Q, S>,
): NonNullable<ApiHandler<Q, S>['handle']> {
  assert(
    excess !== undefined && errorResponse !== undefined && handle !== undefined,
    `${name} has a limit, so it needs a handler and an error response`,
  )
  return (context, request) => {
    const message = excess(request)
    if (message === undefined) return handle(context, request)
    return errorResponse(context, request, { errorCode: INVALID_REQUEST, message })
  }
}
