/**
 * The definition of a Kafka API: its key, versions, schemas and handler. The codecs of a version
 * are compiled on first use.
 */
import { type Codec, compile } from '../../wire/compile.ts'
import type { CompileOptions } from '../../wire/generate.ts'
import type { Field, Infer, Struct, Written } from '../../wire/schema.ts'
import type { Broker } from '../broker.ts'
import type { ClientPermissions } from '../client-permissions.ts'
import type { Reauthentication } from './reauthentication.ts'
import type { RequiredAcls, RequiredAclsOf } from './required-acls.ts'

/** The connection on which a request arrived. */
export interface RequestConnection {
  /** Monotonic time. */
  readonly openedMs: number
  /** Monotonic time of the first request other than ApiVersions, or infinity before that. */
  readonly firstUsedMs: number
  /** Stops reading, and closes the connection once the pending responses are sent. */
  closeAfterLateRequest(): void
}

/** Describes the client and its request. There is one object per request. */
export interface RequestContext {
  readonly clientId: string | null
  /** The client's address without the port, as Kafka reports it. */
  readonly clientHost: string
  /** Name of the listener that the connection came in on. */
  readonly listener: string
  readonly principal: string
  readonly apiKey: number
  readonly apiVersion: number
  readonly connectionId: number
  /** Absent if the request did not come directly from a client. */
  readonly connection?: RequestConnection | undefined
  nowMs(): number
}

/** The request context, plus the broker and the APIs that the listener serves. */
export interface HandlerContext extends RequestContext {
  readonly broker: Broker
  readonly apis: readonly Api[]
  /** The client's authorization checks. */
  readonly permissions: ClientPermissions
  /** SASL re-authentication; undefined if the connection did not authenticate with SASL. */
  readonly reauthentication?: Reauthentication | undefined
}

/** The error for a request, or for a part of one. */
export interface Failure {
  readonly errorCode: number
  readonly message: string
}

export interface ApiDefinition<Q extends Struct, S extends Struct> {
  readonly key: number
  readonly name: string
  /** The first and last supported versions. */
  readonly versions: readonly [first: number, last: number]
  /** The range reported by ApiVersions, if it differs from `versions`. */
  readonly advertised?: readonly [first: number, last: number]
  /** The first flexible version (KIP-482), if there is one. */
  readonly flexibleSince?: number
  /** Use response header v0 even in flexible versions. Only ApiVersions does this. */
  readonly hasPlainResponseHeader?: boolean
  readonly request: Q & Field
  readonly response: S & Field
  /**
   * Validates the request, calls the broker once, and builds the response. Absent for Produce and
   * Fetch, which the server handles on its own fast path, and for inter-broker APIs.
   */
  readonly handle?: (context: HandlerContext, request: Infer<Q>) => Written<S> | Promise<Written<S>>
  /**
   * Builds the error response when authorization fails or `handle` rejects with Unavailable. If it
   * is absent, either case is a bug.
   */
  readonly refuse?: (
    context: Pick<HandlerContext, 'apiVersion' | 'permissions'>,
    request: Infer<Q>,
    failure: Failure,
  ) => Written<S>
  /**
   * Returns the changed resources for the audit log, if `requiredAcls` does not name them. Must return
   * only names, because values may be secrets.
   */
  readonly names?: (request: Infer<Q>) => readonly string[]
  /** The error code that clients get instead of the one in Unavailable. */
  readonly unavailableCode?: number
}

export interface Api<Q extends Struct = Struct, S extends Struct = Struct>
  extends ApiDefinition<Q, S> {
  readonly requiredAcls: RequiredAcls
  readonly advertised: readonly [first: number, last: number]
  serves(version: number): boolean
  isFlexible(version: number): boolean
  requestHeaderVersion(version: number): 1 | 2
  responseHeaderVersion(version: number): 0 | 1
  requestCodec(version: number): Codec<Infer<Q>, Written<Q>>
  responseCodec(version: number): Codec<Infer<S>, Written<S>>
}

/** Creates an Api from its definition. */
export function defineApi<Q extends Struct, S extends Struct>(
  definition: ApiDefinition<Q, S> & { readonly requiredAcls: RequiredAclsOf<Infer<Q>, Written<S>> },
): Api<Q, S> {
  const { versions, flexibleSince = Number.POSITIVE_INFINITY } = definition
  const requests = new Map<number, Codec<Infer<Q>, Written<Q>>>()
  const responses = new Map<number, Codec<Infer<S>, Written<S>>>()
  const isFlexible = (version: number) => version >= flexibleSince
  return {
    ...definition,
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
