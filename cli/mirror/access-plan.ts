/** Plans the ACLs, quotas and group settings that are copied with the topics. */
import { forEachConcurrently } from '../../base/concurrency.ts'
import { UserError } from '../../base/errors.ts'
import { type Acl, aclKey, aclWords, RESOURCES } from '../../base/security/acls.ts'
import { quotaKey } from '../../base/security/quotas.ts'
import { counted } from '../../base/units.ts'
import { INVALID_REQUEST } from '../../base/wire/errors.ts'
import type { Revocation } from '../../base/wire/messages/mirror.ts'
import { entityOf } from '../../kafka/metadata/image/quota-entities.ts'
import { addAcls } from '../../libraries/client/admin/acls.ts'
import { alterConfigs, readConfigs } from '../../libraries/client/admin/configs.ts'
import { mirrorStatus } from '../../libraries/client/admin/mirror.ts'
import { alterQuotas, listQuotas, onWire } from '../../libraries/client/admin/quotas.ts'
import type { AdminRequests } from '../../libraries/client/admin/requests.ts'
import { readMetadata } from '../../libraries/client/admin/topics.ts'
import { transactionsOfNode } from '../../libraries/client/admin/transactions.ts'
import type { Quota } from '../../libraries/client/admin/types.ts'
import { listUsers } from '../../libraries/client/admin/users.ts'
import { hasCode } from '../../libraries/client/errors.ts'
import { chooseAcls, undoesAny } from './acl-choice.ts'
import {
  AclSet,
  commandOf,
  describeAcl,
  isAllow,
  isOn,
  type Pattern,
  patternOf,
  topicPattern,
} from './acl-set.ts'
import { allGroups, CONCURRENT_REQUESTS } from './groups.ts'
import { ALLOW_EVERYONE } from './openness.ts'
import { expectPermissions, hiddenTopics } from './permissions.ts'
import { linesOf, type Plan } from './plan.ts'
import { isRejection, listed, type Side, type Sides } from './sides.ts'
import { type MovedTopic, namesOf, selectorOf } from './states.ts'

const ACLS_PER_REQUEST = 1000
const ONLY_IN_SOURCE = ['uncopied', 'discarded']

export interface AccessPlan {
  /** The copies that users could newly use here, although the source keeps them out. */
  readonly opened: readonly string[]
  readonly acls: readonly Acl[]
  readonly quotas: readonly Quota[]
  readonly groupSettings: readonly { group: string; name: string; value: string }[]
}

/** Plans for the topics of `plan`, and adds a line for each entry. Nothing here is replaced. */
export async function planAccess(
  sides: Sides,
  all: readonly MovedTopic[],
  readers: readonly string[],
  plan: Plan,
): Promise<AccessPlan> {
  const { here, source, definition } = sides
  const [ours, theirs] = await Promise.all([AclSet.read(here), AclSet.read(source)])
  // This is read after the ACLs, so that it includes the deletion of any that they lack.
  const revoked = (await mirrorStatus(here.requests))?.revoked ?? []
  const isSelected = selectorOf(definition)
  const names = new Set(namesOf(plan.topics))
  // A list of topics omits those that the user may not describe, but ACLs give their names away.
  const named = [...new Set([...theirs.topicNames(), ...definition.include, '*'])]
  const hidden = await hiddenTopics(here, [...named, ...ours.topicNames()])
  const missed = listed(await hiddenTopics(source, named.filter(isSelected)), 20)
  if (missed !== '')
    plan.leftOut.push(`any topics that this user may not describe in the source, among: ${missed}`)

  const others = all.filter((one) => !names.has(one.name) && !ONLY_IN_SOURCE.includes(one.state))
  const hasOwn = hidden.length > 0 || others.some(({ state }) => state === 'own' || state === 'new')
  const local = new Set(namesOf(await allGroups(here.requests)))
  const groups = namesOf(await allGroups(source.requests)).filter((name) => !local.has(name))
  const groupPattern = (name: string) => patternOf('group', name)
  // An ACL can express only a name or a prefix.
  const selected = named.filter((name) => isSelected(name) && !/\*./.test(name))
  const inUse = hasOwn ? [...local].map(groupPattern).concat(await transactionalIdsOf(here)) : []
  const chosen = chooseAcls(theirs, ours, {
    moving: [...names, ...selected].map(topicPattern).concat(groups.map(groupPattern)),
    others: [...namesOf(others), ...hidden].map(topicPattern).concat(inUse),
    hasOwn,
  })
  const acls = planAcls(ours, theirs, chosen, revoked, plan)
  if (hasOwn && acls.some(isOn('transactionalId')))
    plan.warnings.push('the ACLs may match transactional IDs that this user cannot describe here')
  const after = new AclSet([...ours.valid, ...acls], ours, ours.absence)
  const used = [...names].map(topicPattern).concat(readers.map(groupPattern))
  warnOfLockouts(after, theirs, used, plan)
  plan.warnings = plan.warnings.concat(exposureOf(theirs, after, here, [...names]))
  const isWidened = (name: string) =>
    ours.admitsAnyone === false && after.grantsAnonymous(name) && !ours.grantsAnonymous(name)
  const changed = plan.topics.filter((one) => one.existingPartitions === 0 || isWidened(one.name))
  const opened = openedBy(source, theirs, after, namesOf(changed))

  const quotas = await planQuotas(sides, hasOwn, revoked, plan)
  const known = new Set(namesOf(await readList(here, 'SCRAM users', listUsers, plan)))
  const missing = namesOf(await readList(source, 'SCRAM users', listUsers, plan)).filter(
    (name) => !known.has(name),
  )
  if (missing.length > 0) {
    plan.leftOut.push(`the SCRAM users ${listed(missing, 100)}, whose passwords cannot be read`)
  }
  const groupSettings = await planGroupSettings(source, here, groups, plan)
  return { opened, acls, quotas, groupSettings }
}

/** Returns the topics whose records `to` would open to users that `from` keeps out on `side`. */
export function openedBy(side: Side, from: AclSet, to: AclSet, names: readonly string[]): string[] {
  // If the command has to authenticate, an open listener of that cluster may be a private one.
  const wasAnonymous = from.admitsAnonymous === true && side.cluster.options.login === undefined
  const isPublic = from.admitsAnyone === true && wasAnonymous
  const addsAnonymous = to.admitsAnonymous !== false && !wasAnonymous
  if (to.admitsAnyone !== false && !isPublic) return [...names]
  return names.filter((name) => {
    const pattern = topicPattern(name)
    if (addsAnonymous && to.grantsAnonymous(name)) return true
    if (to.isOpen(pattern)) return addsAnonymous || !from.isOpen(pattern)
    return !to.lacks(from, name).every(isAllow) && to.on(pattern).length > 0
  })
}

/** Throws UserError if a plan would open protected topics, unless the user has declared that. */
export function expectProtected(
  to: Side,
  opened: readonly string[],
  allowsOpen: boolean | undefined,
): void {
  if (opened.length === 0 || allowsOpen) return
  throw new UserError(
    `${to.name} may open ${listed(opened)} to users that the other cluster keeps out. Secure ` +
      'all its listeners, add the ACLs that --dry-run lists as left out, and grant this user ' +
      'DescribeConfigs on it so that the command can check. Otherwise, add --allow-open',
  )
}

function transactionalIdsOf({ requests }: Side): Promise<Pattern[]> {
  return requests.retried(async () => {
    const { brokers } = await readMetadata(requests, [])
    const lists = await Promise.all(
      brokers.map((it) => transactionsOfNode(requests, it.nodeId, {})),
    )
    return lists.flat().map(({ transactionalId }) => patternOf('transactionalId', transactionalId))
  })
}

function planAcls(
  ours: AclSet,
  theirs: AclSet,
  wanted: readonly Acl[],
  revoked: readonly Revocation[],
  { changes, leftOut, warnings }: Plan,
): Acl[] {
  if (theirs.absence && !theirs.mayBeOpen) leftOut.push(`the ACLs, because ${theirs.absence}`)
  if (ours.absence) {
    if (wanted.length > 0) leftOut.push(`${counted(wanted.length, 'ACL')}, because ${ours.absence}`)
    return []
  }
  const deleted = revoked.flatMap(({ acl }) => acl ?? [])
  const isRevoked = undoesAny(deleted, theirs)
  const [present, original] = [new Set(ours.valid.map(aclKey)), new Set(theirs.valid.map(aclKey))]
  // A narrowed ACL beside its original would keep the access when the original is deleted.
  const missing = wanted.filter((acl) =>
    original.has(aclKey(acl)) ? !present.has(aclKey(acl)) : !ours.implies(acl),
  )
  // Mutation test: mirror-restore-revoked
  const added = missing.filter((acl) => !isRevoked(acl))
  for (const acl of missing.filter(isRevoked))
    warnings.push(`an ACL is left out, because it would undo a deletion here: ${commandOf(acl)}`)
  const copied = new Set(wanted.map(aclKey))
  for (const acl of added) changes.push(`add the ACL ${describeAcl(acl)}`)
  for (const acl of theirs.invalid) leftOut.push(`an invalid ACL: ${describeAcl(acl)}`)
  for (const acl of theirs.valid) {
    if (copied.has(aclKey(acl)) || ours.implies(acl)) continue
    if (isRevoked(acl)) leftOut.push(`an ACL that was deleted here: ${describeAcl(acl)}`)
    else if (acl.resourceType === RESOURCES.topic)
      leftOut.push(`an ACL that reaches beyond the copied topics: ${commandOf(acl)}`)
    else warnings.push(`applications may need this ACL, which is left out: ${commandOf(acl)}`)
  }
  for (const acl of ours.valid.filter((one) => !theirs.absence && !theirs.implies(one)))
    leftOut.push(`the removal of an ACL that only this cluster has: ${describeAcl(acl)}`)
  return added
}

function warnOfLockouts(ours: AclSet, theirs: AclSet, moving: readonly Pattern[], plan: Plan) {
  const locked = moving.filter(
    (one) => !theirs.guards(one) && (ours.guards(one) || !ours.mayBeOpen),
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
    const open = { name, text: `${side.name} may let everyone use these topics` }
    if (to.admitsAnyone !== false && from.admitsAnyone !== true) return open
    if (from.isOpen(pattern)) return []
    if (!to.guards(pattern)) return open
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
  hasOwn: boolean,
  revoked: readonly Revocation[],
  plan: Plan,
): Promise<Quota[]> {
  const theirs = await readList(source, 'quotas', listQuotas, plan)
  if (theirs.length === 0) return []
  await expectPermissions(here, { cluster: ['describeConfigs'] })
  const keyOf = ({ user, clientId, ip }: Quota['entity']) => JSON.stringify({ user, clientId, ip })
  const ours = new Map(
    (await listQuotas(here.requests)).map((one) => [keyOf(one.entity), one.limits]),
  )
  const deleted = new Set(revoked.map(({ quota }) => quota))
  const quotas: Quota[] = []
  for (const { entity, limits } of theirs) {
    const added: Record<string, number> = {}
    for (const [name, value] of Object.entries(limits)) {
      const quota = `the quota ${name}=${value} of ${keyOf(entity)}`
      const own = ours.get(keyOf(entity))?.[name]
      if (own === value) continue
      const reason =
        (own !== undefined && `this cluster has ${own}`) ||
        (deleted.has(`${name} ${quotaKey(entityOf(onWire(entity)))}`) && 'it was deleted here') ||
        (hasOwn && typeof entity.user !== 'string' && 'it could limit other applications')
      if (reason) {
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
