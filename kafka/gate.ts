/**
 * The authorization check between clients and handlers. Unauthorized parts of a request are removed
 * and get Kafka's error code; the rest goes to the handler. A request is checked on arrival, and
 * again on the controller, which has the most recent ACLs.
 */
import { assert } from '../base/assert.ts'
import { CLUSTER_NAME, type Resource } from '../base/security/acls.ts'
import {
  CLUSTER_AUTHORIZATION_FAILED,
  COORDINATOR_NOT_AVAILABLE,
  DELEGATION_TOKEN_AUTHORIZATION_FAILED,
  errorName,
  GROUP_AUTHORIZATION_FAILED,
  KAFKA_STORAGE_ERROR,
  NONE,
  NOT_COORDINATOR,
  NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  NOT_LEADER_OR_FOLLOWER,
  REQUEST_TIMED_OUT,
  TOPIC_AUTHORIZATION_FAILED,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  UNKNOWN_SERVER_ERROR,
} from '../base/wire/errors.ts'
import type { Api } from './api/define.ts'
import type { Naming, Need } from './api/required-acls.ts'
import type { AdminChange } from './audit.ts'
import { ALLOW_ALL, type ClientPermissions } from './client-permissions.ts'

const ERRORS: Readonly<Record<Resource, number>> = {
  topic: TOPIC_AUTHORIZATION_FAILED,
  group: GROUP_AUTHORIZATION_FAILED,
  cluster: CLUSTER_AUTHORIZATION_FAILED,
  transactionalId: TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  delegationToken: DELEGATION_TOKEN_AUTHORIZATION_FAILED,
  user: DELEGATION_TOKEN_AUTHORIZATION_FAILED,
}

export interface Asking {
  readonly apiVersion: number
  readonly permissions: ClientPermissions
}

type Message = Readonly<Record<PropertyKey, unknown>>

/** Authorizes and handles a request of the API's latest shape. Errors of `handle` propagate. */
export function pass(
  api: Api,
  asking: Asking,
  request: unknown,
  handle: (allowed: unknown) => unknown,
): unknown {
  const { requiredAcls: declared } = api
  if (declared === 'anybody' || asking.permissions === ALLOW_ALL) return handle(request)
  assert(declared !== 'nodes', `${api.name} is not an inter-broker API`)
  const { whole = [], parts = [] } = declared
  const { topicOf, hasTopic } = asking.permissions
  const naming = { apiVersion: asking.apiVersion, topicOf, hasTopic }
  const lacking = whole.find((need) => !has(asking.permissions, need, request, naming))
  if (lacking !== undefined) return errorResult(api, asking, request, ERRORS[lacking.on])
  let allowed = request as Message
  const refused: { readonly answers: PropertyKey; readonly answer: Message }[] = []
  for (const { list, answers, needs, othersGet } of parts) {
    const all = (allowed[list] ?? []) as readonly unknown[]
    const errorOf = (part: unknown) => {
      const need = needs.find((one) => !has(asking.permissions, one, part, naming))
      return need === undefined ? 0 : ERRORS[need.on]
    }
    // Lazy lists (base/wire/lazy-array.ts) are left as they are unless something must be removed.
    if (all.every((part) => errorOf(part) === 0)) continue
    const errors = all.map(errorOf)
    const codes =
      othersGet === undefined
        ? errors
        : errors.map((error, i) => error || othersGet(all[i] as never, naming))
    for (const code of new Set(codes.filter((error) => error !== 0))) {
      const some = { ...allowed, [list]: all.filter((_, i) => codes[i] === code) }
      refused.push({ answers, answer: errorResult(api, asking, some, code) })
    }
    const rest = all.filter((_, i) => codes[i] === 0)
    // Skip the handler, because an empty list may mean "all".
    if (rest.length === 0) return joined(undefined, refused)
    allowed = { ...allowed, [list]: rest }
  }
  const answer = handle(allowed)
  if (refused.length === 0) return answer
  return answer instanceof Promise
    ? answer.then((given: Message) => joined(given, refused))
    : joined(answer as Message, refused)
}

function has(
  permissions: ClientPermissions,
  need: Need<never>,
  asked: unknown,
  naming: Naming,
): boolean {
  const { to, on, or = [] } = need
  const named = nameOf(need, asked, naming)
  if (named === undefined || or.some((one) => hasQuietly(permissions, one, asked, naming)))
    return true
  return permissions.check(to, on, named)
}

function hasQuietly(
  permissions: ClientPermissions,
  need: Need<never>,
  asked: unknown,
  naming: Naming,
): boolean {
  const { to, on, name } = need
  if (name === 'any') return permissions.allowsAny(to, on)
  const named = nameOf(need, asked, naming)
  return named !== undefined && permissions.allows(to, on, named)
}

function nameOf({ name }: Need<never>, asked: unknown, naming: Naming): string | undefined {
  assert(name !== 'any', "'any' is used only in an alternative permission")
  return name === undefined ? CLUSTER_NAME : name(asked as never, naming)
}

function errorResult(api: Api, asking: Asking, request: unknown, errorCode: number): Message {
  assert(api.errorResponse !== undefined, `${api.name} can build an error response`)
  const message = 'Authorization failed; check the ACLs.'
  return api.errorResponse(asking, request, { errorCode, message }) as Message
}

function joined(
  answer: Message | undefined,
  refused: readonly { readonly answers: PropertyKey; readonly answer: Message }[],
): Message {
  let whole = answer
  for (const { answers, answer: other } of refused) {
    if (whole === undefined) whole = other
    else {
      const listOf = (message: Message) => (message[answers] ?? []) as readonly unknown[]
      whole = { ...whole, [answers]: [...listOf(whole), ...listOf(other)] }
    }
  }
  assert(whole !== undefined)
  return whole
}

const CHANGING: ReadonlySet<string> = new Set(['create', 'delete', 'alter', 'alterConfigs'])

/** Whether the API makes administrative changes. */
function isAdministrative({ requiredAcls, names }: Api): boolean {
  if (names !== undefined) return true
  if (typeof requiredAcls === 'string') return false
  const needs = [
    ...(requiredAcls.whole ?? []),
    ...(requiredAcls.parts ?? []).flatMap((part) => part.needs),
  ]
  return needs.some(({ to, or = [] }) =>
    [to, ...or.map((one) => one.to)].some((one) => CHANGING.has(one)),
  )
}

/**
 * Returns what a request is about to change, for the audit log, or undefined if nothing. Call it
 * before handling the request, because a topic ID may no longer resolve afterwards.
 */
export function changeIn(
  api: Api,
  { apiVersion, permissions }: Asking,
  request: unknown,
): Pick<AdminChange, 'request' | 'names'> | undefined {
  if (permissions === ALLOW_ALL || !isAdministrative(api)) return undefined
  if ((request as { validateOnly?: unknown }).validateOnly === true) return undefined
  const naming = { apiVersion, topicOf: permissions.topicOf, hasTopic: permissions.hasTopic }
  const names = api.names?.(request) ?? namesIn(api, request as Message, naming)
  return { request: api.name, names }
}

/** Errors after which a change may still take effect, because its record may have been written. */
const UNCERTAIN: ReadonlySet<number> = new Set([
  UNKNOWN_SERVER_ERROR,
  REQUEST_TIMED_OUT,
  KAFKA_STORAGE_ERROR,
  NOT_LEADER_OR_FOLLOWER,
  NOT_ENOUGH_REPLICAS_AFTER_APPEND,
  NOT_COORDINATOR,
  COORDINATOR_NOT_AVAILABLE,
])

/** Whether a change with this result took effect, or still may. */
export const mayTakeEffect = (errorCode: number): boolean =>
  errorCode === NONE || UNCERTAIN.has(errorCode)

/** Returns the distinct error names in a response, and whether all of its results are failures. */
export function outcomeOf(response: unknown): Pick<AdminChange, 'errors' | 'hasFailed'> {
  const errors = new Set<number>()
  let hasFailed = true
  /** Returns whether `value` contains an error code. Only the innermost codes are results. */
  const visit = (value: unknown): boolean => {
    if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) return false
    let hasInnerCode = false
    // Object.values does not see the elements of a lazy array.
    for (const inner of Array.isArray(value) ? value : Object.values(value)) {
      if (visit(inner)) hasInnerCode = true
    }
    const { errorCode } = value as { errorCode?: number }
    if (errorCode === undefined) return hasInnerCode
    if (errorCode !== NONE) errors.add(errorCode)
    if (!hasInnerCode && mayTakeEffect(errorCode)) hasFailed = false
    return true
  }
  visit(response)
  return { errors: [...errors].map(errorName), hasFailed }
}

/**
 * Like `pass`, and records an administrative change in the audit log. The entry covers the parts
 * that reached the handler, so denied parts cannot hide them. `handle` must not reject with
 * Unavailable, but return the response for it.
 */
export function passAndAudit(
  api: Api,
  asking: Asking,
  request: unknown,
  handle: (allowed: unknown) => unknown,
): unknown {
  const { permissions } = asking
  if (permissions === ALLOW_ALL || !isAdministrative(api)) return pass(api, asking, request, handle)
  let isHandled = false
  const response = pass(api, asking, request, (allowed) => {
    isHandled = true
    const change = changeIn(api, asking, allowed)
    const note = (result: unknown) => {
      if (change !== undefined) permissions.noteChange({ ...change, ...outcomeOf(result) })
      return result
    }
    const result = handle(allowed)
    return result instanceof Promise ? result.then(note) : note(result)
  })
  const denied = isHandled ? undefined : changeIn(api, asking, request)
  if (denied !== undefined) {
    permissions.noteChange({ ...denied, errors: outcomeOf(response).errors, hasFailed: true })
  }
  return response
}

function namesIn({ requiredAcls }: Api, request: Message, naming: Naming): string[] {
  if (typeof requiredAcls === 'string') return []
  const { whole = [], parts = [] } = requiredAcls
  const named = (need: Need<never>, asked: unknown) => nameOf(need, asked, naming) ?? []
  return [
    ...whole.flatMap((need) => named(need, request)),
    ...parts.flatMap(({ list, needs }) =>
      ((request[list] ?? []) as readonly unknown[]).flatMap((part) => named(needs[0]!, part)),
    ),
  ]
}
