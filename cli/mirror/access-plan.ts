/** Finds the ACLs, quotas, group settings and users that one cluster has and the other lacks. */
import { forEachConcurrently } from '../../base/concurrency.ts'
import {
  type Acl,
  ANY,
  aclKey,
  aclWords,
  isAclHost,
  OPERATIONS,
  RESOURCES,
} from '../../base/security/acls.ts'
import { counted } from '../../base/units.ts'
import { INVALID_REQUEST, SECURITY_DISABLED, UNSUPPORTED_VERSION } from '../../base/wire/errors.ts'
import { addAcls, findAcls } from '../../libraries/client/admin/acls.ts'
import { alterConfigs, readConfigs } from '../../libraries/client/admin/configs.ts'
import { alterQuotas, listQuotas } from '../../libraries/client/admin/quotas.ts'
import type { AdminRequests } from '../../libraries/client/admin/requests.ts'
import type { GroupListing, Quota } from '../../libraries/client/admin/types.ts'
import { listUsers } from '../../libraries/client/admin/users.ts'
import { ClientError, hasCode, KafkaError } from '../../libraries/client/errors.ts'
import { isTransient } from '../../libraries/client/retry.ts'
import { CONCURRENT_REQUESTS } from './groups.ts'
import { listed, type Side } from './sides.ts'

const ALL_ACLS = {
  resourceType: ANY,
  resourceName: null,
  patternType: ANY,
  principal: null,
  host: null,
  operation: ANY,
  permissionType: ANY,
}
const ACLS_PER_REQUEST = 1000

export interface AccessPlan {
  readonly acls: readonly Acl[]
  readonly quotas: readonly Quota[]
  readonly groupSettings: readonly { group: string; name: string; value: string }[]
}

const isRejection = (error: unknown): error is Error =>
  error instanceof KafkaError
    ? !isTransient(error)
    : error instanceof ClientError && error.code === 'unsupported'

/** Adds to `leftOut` whatever cannot be copied. Nothing that `to` has is replaced. */
export async function planAccess(
  from: Side,
  to: Side,
  groups: readonly GroupListing[],
  leftOut: string[],
): Promise<AccessPlan> {
  /** Returns what both sides have, or nothing if the first has nothing or either rejects it. */
  async function both<T>(what: string, read: (requests: AdminRequests) => Promise<T[]>) {
    let side = from
    let theirs: T[] = []
    try {
      theirs = await read(from.requests)
      side = to
      if (theirs.length > 0) return { theirs, ours: await read(to.requests) }
    } catch (error) {
      if (!isRejection(error)) throw error
      const isAbsent = hasCode(error, [SECURITY_DISABLED, UNSUPPORTED_VERSION])
      if (side === to || !(isAbsent || error instanceof ClientError)) {
        const amount = side === to ? counted(theirs.length, what) : `the ${what}s`
        leftOut.push(`${amount}, because ${side.name} responded ${error.message}`)
      }
    }
    return { theirs: [], ours: [] }
  }

  const acls = await both('ACL', (requests) => findAcls(requests, [ALL_ACLS]))
  const existing = new Set(acls.ours.map(aclKey))
  const newAcls = acls.theirs.filter((acl) => {
    if (existing.has(aclKey(acl))) return false
    if (!isKnown(acl)) leftOut.push(`an unsupported ACL: ${Object.values(aclWords(acl)).join(' ')}`)
    return isKnown(acl)
  })
  const original = new Set(acls.theirs.map(aclKey))
  const extra = [...existing].filter((key) => !original.has(key))
  if (extra.length > 0)
    leftOut.push(`the removal of ${counted(extra.length, 'ACL')} that only ${to.name} has`)

  const quotas = await both('quota', listQuotas)
  const keyOf = ({ entity: { user, clientId, ip } }: Quota) =>
    JSON.stringify({ user, clientId, ip })
  const limited = new Map(quotas.ours.map((quota) => [keyOf(quota), quota.limits]))
  const newQuotas = quotas.theirs.flatMap((quota) => {
    const limits = Object.entries(quota.limits).filter(([name, value]) => {
      const own = limited.get(keyOf(quota))?.[name]
      if (own !== undefined && own !== value) {
        leftOut.push(`the quota ${name}=${value} of ${keyOf(quota)}, as ${to.name} has ${own}`)
      }
      return own === undefined
    })
    return limits.length > 0 ? { ...quota, limits: Object.fromEntries(limits) } : []
  })

  const users = await both('SCRAM user', listUsers)
  const known = new Set(users.ours.map(({ name }) => name))
  const missing = users.theirs.flatMap(({ name }) => (known.has(name) ? [] : name))
  if (missing.length > 0) {
    leftOut.push(`the SCRAM users ${listed(missing, 100)}, whose passwords cannot be read`)
  }
  const groupSettings = await planGroupSettings(from, to, groups, leftOut)
  return { acls: newAcls, quotas: newQuotas, groupSettings }
}

const isKnown = ({ resourceType, operation, host }: Acl): boolean =>
  Object.values<number>(RESOURCES).includes(resourceType) &&
  Object.values<number>(OPERATIONS).includes(operation) &&
  isAclHost(host)

async function planGroupSettings(
  from: Side,
  to: Side,
  groups: readonly GroupListing[],
  leftOut: string[],
) {
  const settings: AccessPlan['groupSettings'][number][] = []
  const unreadable: string[] = []
  let isSupported = true
  await forEachConcurrently(groups, CONCURRENT_REQUESTS, async ({ name: group }) => {
    if (!isSupported) return
    const theirs = await readConfigs(from.requests, { group }).catch((error: unknown) => {
      if (!isRejection(error) && isSupported) throw error
      // Before release 4, Kafka has no group settings.
      if (hasCode(error, [INVALID_REQUEST])) isSupported = false
      else unreadable.push(group)
    })
    for (const [name, { value, isOverride }] of theirs ?? []) {
      if (!isOverride || value === null) continue
      const setting = `the setting ${name}=${value} of group ${group}`
      try {
        const own = (await readConfigs(to.requests, { group })).get(name)
        if (!own?.isOverride) {
          await alterConfigs(to.requests, { group }, { [name]: value }, true)
          settings.push({ group, name, value })
        } else if (own.value !== value) leftOut.push(`${setting}, as ${to.name} has ${own.value}`)
      } catch (error) {
        if (!isRejection(error)) throw error
        leftOut.push(`${setting} (${error.message})`)
      }
    }
  })
  if (unreadable.length > 0 && isSupported) {
    leftOut.push(`the settings of the groups ${listed(unreadable)}, which cannot be read`)
  }
  return settings
}

export function describeAccess({ acls, quotas, groupSettings }: AccessPlan): string[] {
  const counts = { ACL: acls.length, quota: quotas.length, 'group setting': groupSettings.length }
  return Object.entries(counts).flatMap(([noun, count]) => (count > 0 ? counted(count, noun) : []))
}

/** The ACLs go in as few requests as possible, because a part of them may lock this user out. */
export async function applyAccess(requests: AdminRequests, plan: AccessPlan): Promise<void> {
  await forEachConcurrently(plan.quotas, CONCURRENT_REQUESTS, ({ entity, limits }) =>
    alterQuotas(requests, entity, limits),
  )
  for (const { group, name, value } of plan.groupSettings) {
    await alterConfigs(requests, { group }, { [name]: value })
  }
  for (let at = 0; at < plan.acls.length; at += ACLS_PER_REQUEST) {
    await addAcls(requests, plan.acls.slice(at, at + ACLS_PER_REQUEST))
  }
}
