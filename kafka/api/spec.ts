/**
 * Everything about a Kafka API except its handler. The broker interface refers to these types, and
 * handlers refer to the broker interface, so the handler is added separately in `define.ts`.
 */
import type { Codec } from '../../wire/compile.ts'
import type { Field, Infer, Struct, Written } from '../../wire/schema.ts'
import type { ClientPermissions } from '../client-permissions.ts'
import type { RequiredAcls } from './required-acls.ts'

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
  /** The error code that clients get instead of the one in Unavailable. */
  readonly unavailableCode?: number
}

export interface ApiSpec<Q extends Struct = Struct, S extends Struct = Struct>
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
