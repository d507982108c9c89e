/**
 * The definition of a Kafka API: its key, versions, schemas and handler. The codecs of a version
 * are compiled on first use.
 */
import { assert } from '../../base/assert.ts'
import { type Codec, compile } from '../../wire/compile.ts'
import { INVALID_REQUEST } from '../../wire/errors.ts'
import type { CompileOptions } from '../../wire/generate.ts'
import type { Field, Infer, Struct, Written } from '../../wire/schema.ts'
import type { Broker } from '../broker.ts'
import type { ClientPermissions } from '../client-permissions.ts'
import type { Reauthentication } from './reauthentication.ts'
import type { RequestContext } from './request-context.ts'
import type { RequiredAcls, RequiredAclsOf } from './required-acls.ts'
import type { ApiDefinition, ApiSpec } from './spec.ts'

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

/** Creates an Api from its definition. */
export function defineApi<Q extends Struct, S extends Struct>(
  definition: ApiDefinition<Q, S> &
    ApiHandler<Q, S> & { readonly requiredAcls: RequiredAclsOf<Infer<Q>, Written<S>> },
): Api<Q, S> {
  const { versions, flexibleSince = Number.POSITIVE_INFINITY } = definition
  const requests = new Map<number, Codec<Infer<Q>, Written<Q>>>()
  const responses = new Map<number, Codec<Infer<S>, Written<S>>>()
  const isFlexible = (version: number) => version >= flexibleSince
  return {
    ...definition,
    ...(definition.excess && { handle: limitedHandler(definition) }),
    requiredAcls: definition.requiredAcls as RequiredAcls,
    advertised: definition.advertised ?? versions,
    serves: (version) => version >= versions[0] && version <= versions[1],
    isFlexible,
    requestHeaderVersion: (version) => (isFlexible(version) ? 2 : 1),
    responseHeaderVersion: (version) =>
      isFlexible(version) && definition.hasPlainResponseHeader !== true ? 1 : 0,
    requestCodec: (version) =>
      codecOf(requests, definition.request, { version, isFlexible: isFlexible(version) }),
    responseCodec: (version) =>
      codecOf(responses, definition.response, {
        version,
        isFlexible: isFlexible(version),
        isTrusted: true,
      }),
  }
}

/** Wraps a handler so that it rejects the requests for which `excess` returns a message. */
function limitedHandler<Q extends Struct, S extends Struct>({
  name,
  excess,
  errorResponse,
  handle,
}: ApiDefinition<Q, S> & ApiHandler<Q, S>): NonNullable<ApiHandler<Q, S>['handle']> {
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

function codecOf<S extends Struct>(
  compiled: Map<number, Codec<Infer<S>, Written<S>>>,
  schema: S & Field,
  options: CompileOptions,
): Codec<Infer<S>, Written<S>> {
  let codec = compiled.get(options.version)
  if (codec === undefined) {
    codec = compile(schema, options)
    compiled.set(options.version, codec)
  }
  return codec
}
