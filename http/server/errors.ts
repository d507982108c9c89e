/** The errors with which the HTTP API responds. */

import { UserError } from '../../base/errors.ts'
import type { Operation, Resource } from '../../base/security/acls.ts'
import { errorName, isRetriableCode, NONE } from '../../base/wire/errors.ts'
import type { ClientPermissions } from '../../kafka/client-permissions.ts'
import { KafkaError } from '../../libraries/client/errors.ts'
import { type ApiError, PLAN_OUTDATED } from '../api/common.ts'

type Details = Omit<ApiError, 'error' | 'code'>

export class HttpError extends Error {
  override readonly name = 'HttpError'
  readonly status: number
  readonly code: string
  readonly details: Details
  readonly headers: Record<string, string> = {}

  constructor(status: number, code: string, message: string, details: Details = {}) {
    super(message)
    this.status = status
    this.code = code
    this.details = details
  }

  get body(): ApiError {
    return { error: this.message, code: this.code, ...this.details }
  }
}

export const invalidRequest = (message: string): HttpError =>
  new HttpError(400, 'INVALID_REQUEST', message)

/** `what` says what has happened since the dry run. */
export const planOutdated = (what: string): HttpError =>
  new HttpError(409, PLAN_OUTDATED, `${what} since the preview, so nothing was changed`)

export const unreachable = (nodeId: number): HttpError =>
  new HttpError(503, 'BROKER_NOT_AVAILABLE', `Node ${nodeId} did not respond`)

const STATUS_BY_NAME: readonly (readonly [RegExp, number])[] = [
  [/AUTHORIZATION_FAILED$/, 403],
  [/^UNKNOWN_TOPIC|NOT_FOUND$/, 404],
  [/ALREADY_EXISTS$|^NON_EMPTY_GROUP$|^UNKNOWN_MEMBER_ID$|^INVALID_TXN_STATE$/, 409],
  [/QUOTA_EXCEEDED$/, 429],
  [/^UNKNOWN_SERVER_ERROR$/, 500],
]

/** Converts a Kafka error code. `message` says what failed. */
export function kafkaError(errorCode: number, message: string): HttpError {
  const name = errorName(errorCode)
  const status = STATUS_BY_NAME.find(([pattern]) => pattern.test(name))?.[1]
  return new HttpError(status ?? (isRetriableCode(errorCode) ? 503 : 400), name, message)
}

/** Converts the errors of admin operations. Returns undefined for an unexpected error. */
export function httpErrorOf(error: unknown): HttpError | undefined {
  if (error instanceof KafkaError) return kafkaError(error.code, error.message)
  return error instanceof HttpError ? error : undefined
}

/** Returns a function that rethrows the UserError of an admin operation with the status 409. */
export function asConflict(code: string): (error: unknown) => never {
  return (error) => {
    if (!(error instanceof UserError)) throw error
    throw new HttpError(409, code, error.message[0]!.toUpperCase() + error.message.slice(1))
  }
}

/** Throws HttpError if a Kafka response failed. `action` completes "Failed to ...". */
export function expectSuccess(
  result: { readonly errorCode: number; readonly errorMessage?: string | null } | undefined,
  action: string,
): void {
  const { errorCode = -1, errorMessage } = result ?? {}
  if (errorCode === NONE) return
  throw kafkaError(errorCode, `Failed to ${action}: ${errorMessage || errorName(errorCode)}`)
}

/** Throws HttpError, and writes to the audit log, unless the user has the permission. */
export function expectPermission(
  permissions: ClientPermissions,
  operation: Operation,
  resource: Resource,
  name?: string,
): void {
  if (permissions.check(operation, resource, name)) return
  const kind = resource.replace(/[A-Z]/g, '_$&').toUpperCase()
  const target = name === undefined ? 'the cluster' : `${resource} ${name}`
  const permission = operation[0]!.toUpperCase() + operation.slice(1)
  const message = `This request needs the ${permission} permission on ${target}`
  throw new HttpError(403, `${kind}_AUTHORIZATION_FAILED`, message)
}
