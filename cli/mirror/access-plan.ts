/** Plans the ACLs, quotas and group settings that are copied with the topics. */
import { forEachConcurrently } from '../../base/concurrency.ts'
import {
  type Acl,
  aclKey,
  aclWords,
  OPERATIONS,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
} from '../../base/security/acls.ts'
import { counted } from '../../base/units.ts'
import { INVALID_REQUEST } from '../../base/wire/errors.ts'
import type { MirrorGroup } from '../../base/wire/messages/mirror.ts'
import { addAcls } from '../../libraries/client/admin/acls.ts'
import { alterConfigs, readConfigs } from '../../libraries/client/admin/configs.ts'
import { alterQuotas, listQuotas } from '../../libraries/client/admin/quotas.ts'
import type { AdminRequests } from '../../libraries/client/admin/requests.ts'
import type { Quota } from '../../libraries/client/admin/types.ts'
import { listUsers } from '../../libraries/client/admin/users.ts'
import { hasCode } from '../../libraries/client/errors.ts'
import {
  type AclSet,
  ALLOW_EVERYONE,
  describeAcl,
  groupPattern,
  type Pattern,
  prefixOf,
  type Scope,
  topicPattern,
} from './acl-set.ts'
import { allGroups, CONCURRENT_REQUESTS, groupsIn } from './groups.ts'
import { expectPermissions } from './permissions.ts'
import { linesOf, type Plan } from './plan.ts'
import { isRejection, listed, type Side, type Sides } from './sides.ts'
import { isServiceTopic, type MovedTopic, namesOf, selectorOf } from './states.ts'

const ACLS_PER_REQUEST = 1000
const EVERYONE = 'User:*'
/** The operations on the cluster that applications use, as opposed to administrators. */
const CLIENT_OPERATIONS: readonly number[] = [
  OPERATIONS.create,
  OPERATIONS.describe,
  OPERATIONS.describeConfigs,
]

export interface AccessPlan {
  readonly acls: readonly Acl[]
  readonly quotas: readonly Quota[]
  readonly groupSettings: readonly { group: string; name: string; value: string }[]
  /** The number of groups that read the topics. */
  readonly groupCount: number
}

interface Survey {
  readonly topics: readonly MovedTopic[]
  /** The source's positions in all topics. */
  readonly groups: readonly MirrorGroup[]
  readonly acls: { readonly ours: AclSet; readonly theirs: AclSet }
  readonly isPromotion?: boolean
}

/** Plans for the topics of `plan`, and adds a line for each entry. Nothing here is replaced. */
export async function planAccess(sides: Sides, survey: Survey, plan: Plan): Promise<AccessPlan> {
  const { here, source, definition } = sides
  const { ours, theirs } = survey.acls
  const names = new Set(namesOf(plan.topics))
  const otherTopics = survey.topics.filter(
    (one) => !names.has(one.name) && (one.ours || !isServiceTopic(one.name)),
  )
  const isSelected = selectorOf(definition)
  const isShared = otherTopics.some((one) => one.ours !== undefined)
  // No topic name has a `*`, so only a pattern that covers the whole prefix matches one.
  const isWhole = !isShared && isSelected('*')
  // Another team may have revoked an ACL here that matches none of the promoted topics.
  const isNarrow = isShared && survey.isPromotion === true
  const prefixes = definition.include
    .filter((pattern) => !isNarrow && /^[^*]+\*$/.test(pattern) && isSelected(pattern))
    .map((pattern) => ({ ...topicPattern(pattern.slice(0, -1)), patternType: PATTERNS.prefixed }))
  const topics: Scope = {
    moving: [...[...names].map(topicPattern), ...prefixes],
    others: isWhole ? [] : namesOf(otherTopics).map(topicPattern),
    includes: (acl) =>
      !isNarrow &&
      acl.resourceType === RESOURCES.topic &&
      isSelected(prefixOf(acl)?.concat('*') ?? acl.resourceName),
  }
  const users = new Set(theirs.within(topics).map(({ principal }) => principal))
  const readers = new Set(groupsIn(survey.groups, [...names]).map(({ groupId }) => groupId))
  const local = namesOf(await allGroups(here.requests))
  const unmoved = isWhole
    ? []
    : survey.groups.flatMap(({ groupId }) => (readers.has(groupId) ? [] : groupId))
  // A group that already runs here keeps its permissions, even if it reads the new topics too.
  const otherGroups = new Set([...local, ...unmoved])
  const scope: Scope = {
    moving: [
      ...topics.moving,
      ...[...readers].filter((one) => !otherGroups.has(one)).map(groupPattern),
    ],
    others: [...topics.others, ...[...otherGroups].map(groupPattern)],
    includes: (acl) =>
      isWhole ||
      topics.includes(acl) ||
      (users.has(acl.principal) && isOfApplication(acl) && prefixOf(acl) !== ''),
  }
  const idempotent = theirs.valid.filter(
    (acl) =>
      !isWhole &&
      acl.resourceType === RESOURCES.cluster &&
      acl.operation === OPERATIONS.idempotentWrite &&
      users.has(acl.principal),
  )
  // The source's ACLs were not written with this cluster's own applications in mind.
  const isWithheld = isNarrow || otherTopics.some(({ state }) => state === 'own')
  const wide = wideAclsOf(users, theirs)
  // Mutation test: mirror-copy-all-acls
  const wanted = [...theirs.within(scope), ...idempotent, ...(isWithheld ? [] : wide)]
  const unique = new Map(wanted.map((acl) => [aclKey(acl), acl]))
  const acls = planAcls(survey.acls, [...unique.values()], plan)
  warnOfLockouts(survey.acls, scope.moving, plan)
  for (const acl of ours.absence ? [] : wide.filter(isAllow)) {
    if (!unique.has(aclKey(acl)) && !ours.implies(acl))
      plan.warnings.push(`applications may need this ACL, which is left out: ${describeAcl(acl)}`)
  }
  plan.warnings = plan.warnings.concat(exposureOf(theirs, ours, here, [...names]))

  const quotas = await planQuotas(sides, (user) => !isShared || users.has(`User:${user}`), plan)
  const known = new Set(namesOf(await readList(here, 'SCRAM users', listUsers, plan)))
  const missing = namesOf(await readList(source, 'SCRAM users', listUsers, plan)).filter(
    (name) => !known.has(name),
  )
  if (missing.length > 0) {
    plan.leftOut.push(`the SCRAM users ${listed(missing, 100)}, whose passwords cannot be read`)
  }
  const groups = namesOf(await allGroups(source.requests)).filter((name) => !otherGroups.has(name))
  const groupSettings = await planGroupSettings(source, here, groups, plan)
  return { acls, quotas, groupSettings, groupCount: readers.size }
}

const isOfApplication = ({ resourceType }: Acl) =>
  resourceType === RESOURCES.group || resourceType === RESOURCES.transactionalId

const isAllow = ({ permissionType }: Acl) => permissionType === PERMISSIONS.allow

/**
 * Returns the users' ACLs that cannot be narrowed, because the future groups and transactional IDs
 * of an application are unknown, together with the deny ACLs that limit them.
 */
function wideAclsOf(users: ReadonlySet<string>, { valid }: AclSet): Acl[] {
  const isWide = (acl: Acl) =>
    acl.resourceType === RESOURCES.cluster
      ? CLIENT_OPERATIONS.includes(acl.operation)
      : isOfApplication(acl) && prefixOf(acl) !== undefined
  const isOfUser = ({ principal }: Acl) => users.has(principal) || principal === EVERYONE
  const allowed = valid.filter((acl) => isAllow(acl) && isOfUser(acl) && isWide(acl))
  const types = new Set(allowed.map(({ resourceType }) => resourceType))
  const allowsEveryone = allowed.some(({ principal }) => principal === EVERYONE)
  const denied = valid.filter(
    (acl) => !isAllow(acl) && types.has(acl.resourceType) && (allowsEveryone || isOfUser(acl)),
  )
  return [...allowed, ...denied]
}

function planAcls({ ours, theirs }: Survey['acls'], wanted: readonly Acl[], plan: Plan): Acl[] {
  const { changes, leftOut } = plan
  if (theirs.absence && !theirs.mayBeOpen) leftOut.push(`the ACLs, because ${theirs.absence}`)
  if (ours.absence) {
    if (wanted.length > 0) leftOut.push(`${counted(wanted.length, 'ACL')}, because ${ours.absence}`)
    return []
  }
  const added = wanted.filter((acl) => !ours.implies(acl))
  const copied = new Set(wanted.map(aclKey))
  for (const acl of added) changes.push(`add the ACL ${describeAcl(acl)}`)
  for (const acl of theirs.invalid) leftOut.push(`an invalid ACL: ${describeAcl(acl)}`)
  for (const acl of theirs.valid) {
    if (copied.has(aclKey(acl)) || ours.implies(acl)) continue
    leftOut.push(`an ACL that reaches beyond the copied topics: ${describeAcl(acl)}`)
  }
  return added
}

function warnOfLockouts({ ours, theirs }: Survey['acls'], moving: readonly Pattern[], plan: Plan) {
  const locked = moving.filter(
    (one) =>
      prefixOf(one) === undefined && !theirs.guards(one) && (ours.guards(one) || !ours.mayBeOpen),
  )
  const reason = theirs.absence || `the source may have ${ALLOW_EVERYONE}=true`
  const notes = locked.map(({ resourceType, resourceName: name }) => {
    const kind = resourceType === RESOURCES.topic ? 'topics' : 'groups'
    return { name, text: `${reason}, but here the applications need ACLs for these ${kind}` }
  })
  plan.warnings.push(...linesOf(notes))
}

/** Returns warnings about the access to these topics that `side` grants and `from` does not. */
export function exposureOf(
  from: AclSet,
  to: AclSet,
  side: Side,
  names: readonly string[],
): string[] {
  const notes = names.flatMap((name) => {
    const pattern = topicPattern(name)
    if (from.mayBeOpen && !from.guards(pattern)) return []
    const getsAcls = !side.isSource && !to.absence && from.on(pattern).length > 0
    if (!to.guards(pattern) && !getsAcls)
      return { name, text: `${side.name} may let everyone use these topics` }
    return to
      .on(pattern)
      .filter((acl) => isAllow(acl) && !from.implies(acl))
      .map(aclWords)
      .map(({ principal, operation }) => ({
        name,
        text: `only ${side.name} allows ${principal} ${operation} on these topics`,
      }))
  })
  return linesOf(notes)
}

async function readList<T>(
  side: Side,
  what: string,
  read: (requests: AdminRequests) => Promise<T[]>,
  plan: Plan,
): Promise<T[]> {
  try {
    return await read(side.requests)
  } catch (error) {
    if (!isRejection(error)) throw error
    plan.leftOut.push(`the ${what}, because ${side.name} responded ${error.message}`)
    return []
  }
}

async function planQuotas(
  { here, source }: Sides,
  isMoving: (user: Quota['entity']['user']) => boolean,
  plan: Plan,
): Promise<Quota[]> {
  const theirs = await readList(source, 'quotas', listQuotas, plan)
  if (theirs.length === 0) return []
  await expectPermissions(here, { cluster: ['describeConfigs'] })
  const keyOf = ({ user, clientId, ip }: Quota['entity']) => JSON.stringify({ user, clientId, ip })
  const ours = new Map(
    (await listQuotas(here.requests)).map((one) => [keyOf(one.entity), one.limits]),
  )
  const quotas: Quota[] = []
  for (const { entity, limits } of theirs) {
    const added: Record<string, number> = {}
    for (const [name, value] of Object.entries(limits)) {
      const [quota, own] = [
        `the quota ${name}=${value} of ${keyOf(entity)}`,
        ours.get(keyOf(entity))?.[name],
      ]
      if (own === value) continue
      if (own !== undefined || !isMoving(entity.user)) {
        const reason =
          own === undefined ? 'it could limit other applications' : `this cluster has ${own}`
        plan.leftOut.push(`${quota}, as ${reason}`)
        continue
      }
      try {
        await alterQuotas(here.requests, entity, { [name]: value }, true)
        added[name] = value
        plan.changes.push(`add ${quota}`)
      } catch (error) {
        if (!hasCode(error, [INVALID_REQUEST])) throw error
        plan.leftOut.push(`${quota} (${error.message})`)
      }
    }
    if (Object.keys(added).length > 0) quotas.push({ entity, limits: added })
  }
  return quotas
}

async function planGroupSettings(
  from: Side,
  to: Side,
  groups: readonly string[],
  { changes, leftOut }: Plan,
) {
  const settings: AccessPlan['groupSettings'][number][] = []
  const unreadable: string[] = []
  let isSupported = true
  await forEachConcurrently(groups, CONCURRENT_REQUESTS, async (group) => {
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
          changes.push(`add ${setting}`)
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

/** The ACLs go in as few requests as possible, because a part of them may lock this user out. */
export async function applyAccess(requests: AdminRequests, plan: AccessPlan): Promise<void> {
  await forEachConcurrently(plan.quotas, CONCURRENT_REQUESTS, ({ entity, limits }) =>
    alterQuotas(requests, entity, limits),
  )
  for (const { group, name, value } of plan.groupSettings) {
    await alterConfigs(requests, { group }, { [name]: value })
  }
  // The deny ACLs come first, so that an interruption opens nothing.
  const acls = plan.acls.toSorted((a, b) => a.permissionType - b.permissionType)
  for (let at = 0; at < acls.length; at += ACLS_PER_REQUEST) {
    await addAcls(requests, acls.slice(at, at + ACLS_PER_REQUEST))
  }
}
