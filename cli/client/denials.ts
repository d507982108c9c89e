/**
 * Names the operation and the resource of an authorization error. Most responses have only an error
 * code, so they come from the denied request and from the ACLs that its API declares.
 */
import { errorName } from '../../base/wire/errors.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import type { Need } from '../../kafka/api/required-acls.ts'

type Message = Readonly<Record<PropertyKey, unknown>>

const RESOURCES: Readonly<Record<string, readonly [type: string, noun: string]>> = {
  TOPIC_AUTHORIZATION_FAILED: ['topic', 'topic'],
  GROUP_AUTHORIZATION_FAILED: ['group', 'group'],
  CLUSTER_AUTHORIZATION_FAILED: ['cluster', 'cluster'],
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED: ['transactionalId', 'transactional ID'],
}
const LISTED_MAX = 5

/** The last request that failed with each error. */
const denied = new Map<string, { key: number; apiVersion: number; request: Message }>()

export function noteDenials(
  key: number,
  apiVersion: number,
  request: unknown,
  response: unknown,
): void {
  if (typeof response !== 'object' || response === null || ArrayBuffer.isView(response)) return
  const { errorCode } = response as { errorCode?: number }
  if (errorCode) {
    denied.set(errorName(errorCode), { key, apiVersion, request: request as Message })
  }
  for (const part of Array.isArray(response) ? response : Object.values(response)) {
    noteDenials(key, apiVersion, request, part)
  }
}

/** Returns any other error message as it is. */
export async function withNeededAcls(message: string): Promise<string> {
  const error = Object.keys(RESOURCES).find((name) => message.includes(name) && denied.has(name))
  if (error === undefined) return message
  const [type, noun] = RESOURCES[error]!
  const { key, apiVersion, request } = denied.get(error)!
  const { apisOf } = await import('../../kafka/server/api-dispatch.ts')
  const apis = apisOf({ queues: true, backups: true, mirror: true })
  const declared = apis.find((api) => api.key === key)?.requiredAcls
  if (typeof declared !== 'object') return message
  const naming = { apiVersion, topicOf: (id: string) => `with ID ${id}`, hasTopic: () => true }
  const describe = (needs: readonly Need<never>[], asked: Message) =>
    needs.flatMap(({ to, on, name }) => {
      const part = { topicId: ZERO_UUID, ...asked }
      const given = (typeof asked === 'string' ? asked : part) as never
      const named = typeof name === 'function' ? name(given, naming) : ''
      if (on !== type || named === undefined) return []
      const resource = named === '' || on === 'cluster' ? `the ${noun}` : `${noun} ${named}`
      return `${to[0]!.toUpperCase()}${to.slice(1)} on ${resource}`
    })
  const { whole = [], parts = [], within = [] } = declared
  const named = parts
    .flatMap(({ list, needs }) =>
      ((request[list] ?? []) as Message[]).flatMap((part) => describe(needs, part)),
    )
    .concat(describe(whole, request))
  const acls = named.length > 0 ? [...new Set(named)] : describe(within, request).slice(0, 1)
  if (acls.length === 0) return message
  if (request['allowAutoTopicCreation'] === true) acls.push('and Create if it is missing')
  const more = acls.length > LISTED_MAX ? ' and more' : ''
  return `${message} (the request needs ${acls.slice(0, LISTED_MAX).join(', ')}${more})`
}
