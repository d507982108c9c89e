/** The bodies and error codes of Confluent's REST API, for both its server and its client. */
import type { Format, Reference } from './schema.ts'

export const MEDIA_TYPE = 'application/vnd.schemaregistry.v1+json'

export interface Metadata {
  readonly tags?: Readonly<Record<string, readonly string[]>>
  readonly properties?: Readonly<Record<string, string>>
  readonly sensitive?: readonly string[]
}

/** A schema as it is submitted, and as it is returned for an ID. */
export interface SchemaBody {
  readonly schema: string
  /** The default is AVRO. */
  readonly schemaType?: Format | undefined
  readonly references?: readonly Reference[] | undefined
  readonly metadata?: Metadata | undefined
  /** Only other registries have rules. */
  readonly ruleSet?: Readonly<Record<string, unknown>> | null | undefined
  readonly guid?: string | undefined
}

export interface VersionBody extends SchemaBody {
  readonly subject: string
  readonly version: number
  readonly id: number
  /** When it was registered, in milliseconds since 1970. */
  readonly ts?: number | undefined
  readonly deleted?: boolean | undefined
  /**
   * The latest version at the time when this one was registered, whose forms codecs keep. It is
   * 0 if there was none, or if an earlier release or another registry has registered this one,
   * because programs have then taken it as the latest. Other registries do not report it.
   */
  readonly follows?: number | undefined
}

export const hasRules = (ruleSet: unknown): boolean =>
  Object.values(ruleSet ?? {}).some((rules) => Array.isArray(rules) && rules.length > 0)

export interface RestRequest {
  readonly method: string
  /** The path, including the query string. */
  readonly path: string
  readonly body?: unknown
}

/** Resolves with the body of a response, or rejects with RegistryError. */
export type Transport = (request: RestRequest) => Promise<unknown>

export const BAD_REQUEST = 400
export const NO_SUCH_ROUTE = 404
export const METHOD_NOT_ALLOWED = 405
export const INCOMPATIBLE = 409
export const UNPROCESSABLE = 422
export const FORBIDDEN = 40301
export const SUBJECT_NOT_FOUND = 40401
export const VERSION_NOT_FOUND = 40402
export const SCHEMA_NOT_FOUND = 40403
export const SUBJECT_SOFT_DELETED = 40404
export const SUBJECT_NOT_SOFT_DELETED = 40405
export const VERSION_SOFT_DELETED = 40406
export const VERSION_NOT_SOFT_DELETED = 40407
export const CONFIG_NOT_FOUND = 40408
export const MODE_NOT_FOUND = 40409
export const INVALID_SCHEMA = 42201
export const INVALID_VERSION = 42202
export const INVALID_LEVEL = 42203
export const INVALID_MODE = 42204
export const NOT_PERMITTED = 42205
export const REFERENCE_EXISTS = 42206
export const INVALID_SUBJECT = 42208
export const INVALID_RULE_SET = 42210
export const TIMED_OUT = 50002
export const UNAVAILABLE = 50301

/** An error response of a registry, or the failure to get any response. */
export class RegistryError extends Error {
  override readonly name = 'RegistryError'
  /** Confluent's `error_code`, such as 40401. */
  readonly code: number

  constructor(code: number, message: string, options?: { readonly cause?: unknown }) {
    super(message, options)
    this.code = code
  }

  /** The HTTP status, which is the first three digits of the code. */
  get status(): number {
    return Number(String(this.code).slice(0, 3))
  }
}

/** Whether a retry cannot help. A plain 404 comes from a proxy, as in a deploy. */
export const isPermanent = (error: unknown): error is RegistryError =>
  error instanceof RegistryError && error.status < 500 && ![404, 408, 429].includes(error.code)
