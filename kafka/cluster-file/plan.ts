/** Compares a cluster file with a cluster. The result is all that `apply` shows and does. */
import { UserError } from '../../base/errors.ts'
import {
  type Acl,
  ANONYMOUS,
  aclKey,
  CLUSTER_NAME,
  EVERYONE,
  OPERATIONS,
  type Operation,
  RESOURCES,
  type Resource,
} from '../../base/security/acls.ts'
import { Authorizer, ROLE } from '../../base/security/authorizer.ts'
import { deadLetterNamesOf } from '../../libraries/client/admin/queue-settings.ts'
import type { QuotaChanges, QuotaEntity } from '../../libraries/client/admin/types.ts'
import { DEAD_LETTERS_ENABLE, QUEUE_ENABLE } from '../config/topic-log-config.ts'
import type { ClusterFile, TopicEntry, UserEntry, Values } from './cluster-file.ts'
import { aclsOfGrant, membership } from './grants.ts'
import { type ClusterState, quotaKey } from './state.ts'

/** The new value of each setting that changes, or null if it is removed. */
export type Changes = Readonly<Record<string, string | null>>

export interface Plan {
  readonly settings: Changes
  readonly newTopics: readonly (TopicEntry & { readonly name: string })[]
  readonly alteredTopics: readonly { readonly name: string; readonly settings: Changes }[]
  readonly grownTopics: readonly { readonly name: string; readonly partitions: number }[]
  readonly newUsers: readonly string[]
  readonly newAcls: readonly Acl[]
  readonly quotas: readonly { readonly entity: QuotaEntity; readonly limits: QuotaChanges }[]
  readonly removedAcls: readonly Acl[]
  readonly removedUsers: readonly string[]
  /** The users that stay in the file, with `password: false`. */
  readonly removedPasswords: readonly string[]
  /** What the cluster has beyond the file, and keeps. */
  readonly others: { readonly users: readonly string[]; readonly acls: readonly Acl[] }
}

export interface PlanOptions {
  readonly prune?: boolean | undefined
  /** Whether the brokers lack `queue.enable`, so that a queue is an ordinary topic. */
  readonly isKafka?: boolean
  /** The user who runs the command, unless a certificate or a token names it. */
  readonly self: string | undefined
}

/** A cluster stores this setting for itself, and rejects its removal (KIP-966). */
const MIN_ISR = 'min.insync.replicas'
const USER = 'User:'

export function changeCount({ settings, others: _, ...lists }: Plan): number {
  return Object.values(lists).reduce(
    (sum, { length }) => sum + length,
    Object.keys(settings).length,
  )
}

/** Throws UserError if the file cannot be applied. */
export function planOf(file: ClusterFile, state: ClusterState, options: PlanOptions): Plan {
  const { [MIN_ISR]: minIsr } = state.settings
  const kept = minIsr === undefined ? {} : { [MIN_ISR]: minIsr }
  return {
    settings: file.settings ? changesOf(state.settings, { ...kept, ...file.settings }) : {},
    ...topicsPlanOf(file, state, options),
    quotas: quotasPlanOf(file, state),
    ...accessPlanOf(file, state, options),
  }
}

/** Kafka prints a number in its own way, as without trailing zeros. */
function isSame(one: string | undefined, other: string): boolean {
  const canonical = (text: string) =>
    /^(true|false)$/i.test(text) ? text.toLowerCase() : text.trim().replace(/\s*,\s*/g, ',')
  if (one === undefined) return false
  const areNumbers = [one, other].some((text) => /^-?\d*\.\d+(E-?\d+)?$/i.test(text))
  return areNumbers ? Number(one) === Number(other) : canonical(one) === canonical(other)
}

function changesOf(present: Values, wanted: Values): Changes {
  const removed = Object.keys(present).filter((name) => !Object.hasOwn(wanted, name))
  const set = Object.entries(wanted).filter(([name, value]) => !isSame(present[name], value))
  return Object.fromEntries([...set, ...removed.map((name) => [name, null])])
}

function topicsPlanOf(file: ClusterFile, state: ClusterState, { isKafka }: PlanOptions) {
  const { topics = {}, queues = {} } = file
  const marks = isKafka ? { 'cleanup.policy': 'delete' } : { [QUEUE_ENABLE]: 'true' }
  const ofQueues = new Set(
    Object.keys(queues).flatMap((one) => Object.values(deadLetterNamesOf(one))),
  )
  // An existing topic without the setting has another purpose, whatever its name.
  const takesDeadLetters = (name: string) =>
    ofQueues.has(name) &&
    (!state.topics.has(name) || state.topics.get(name)!.settings[DEAD_LETTERS_ENABLE] === 'true')
  const declared = [
    ...Object.entries(topics).map(([name, entry]) => {
      if (!takesDeadLetters(name)) return { name, ...entry }
      return { name, ...entry, settings: { [DEAD_LETTERS_ENABLE]: 'true', ...entry.settings } }
    }),
    ...Object.entries(queues).map(([name, entry]) => {
      return { name, ...entry, settings: { ...entry.settings, ...marks } }
    }),
  ]
  const alteredTopics: Plan['alteredTopics'][number][] = []
  const grownTopics: Plan['grownTopics'][number][] = []
  for (const { name, partitions, replicas, settings = {} } of declared) {
    const present = state.topics.get(name)
    if (present === undefined) continue
    if (partitions !== undefined && partitions < present.partitions) {
      throw new UserError(
        `topic ${name} has ${present.partitions} partitions, and cannot shrink to ${partitions}`,
      )
    }
    if (replicas !== undefined && replicas !== present.replicas) {
      throw new UserError(
        `topic ${name} has ${present.replicas} replicas instead of ${replicas}; correct the ` +
          'file, or change them with `odradek partition move`',
      )
    }
    const changes = changesOf(present.settings, settings)
    if (Object.keys(changes).length > 0) alteredTopics.push({ name, settings: changes })
    if (partitions !== undefined && partitions > present.partitions)
      grownTopics.push({ name, partitions })
  }
  const newTopics = declared.filter(({ name }) => !state.topics.has(name))
  return { newTopics, alteredTopics, grownTopics }
}

/** The file owns the quotas of its users, and every quota if it has a section for them. */
function quotasPlanOf({ quotas, users = {} }: ClusterFile, state: ClusterState): Plan['quotas'] {
  const present = new Map(state.quotas.map((one) => [quotaKey(one.entity), one]))
  const wanted = new Map((quotas ?? []).map((one) => [quotaKey(one), one]))
  for (const [key, { entity }] of present) {
    const isOwned = quotas !== undefined || Object.hasOwn(users, entity.user ?? '')
    if (isOwned && !wanted.has(key)) wanted.set(key, { ...entity, limits: {} })
  }
  return [...wanted].flatMap(([key, { limits, ...entity }]) => {
    const before = present.get(key)?.limits ?? {}
    const changes = Object.keys({ ...before, ...limits })
      .filter((name) => before[name] !== limits[name])
      .map((name) => [name, limits[name] ?? null])
    return changes.length === 0 ? [] : { entity, limits: Object.fromEntries(changes) }
  })
}

function accessPlanOf(file: ClusterFile, state: ClusterState, { prune, self }: PlanOptions) {
  const { users = {}, roles = {} } = file
  const owners: (UserEntry & { readonly principal: string })[] = [
    ...Object.entries(roles).map(([name, entry]) => ({ principal: ROLE + name, ...entry })),
    ...Object.entries(users).map(([name, entry]) => ({ principal: USER + name, ...entry })),
  ]
  const wanted = new Map(
    owners
      .flatMap(({ principal, grants = [], roles: own = [] }) => [
        ...grants.flatMap((grant) => aclsOfGrant(principal, grant)),
        ...own.map((role) => membership(principal, role)),
      ])
      .map((acl) => [aclKey(acl), acl]),
  )
  if (state.acls === undefined && wanted.size > 0) {
    throw new UserError(
      'the file has grants, but the cluster enforces no ACLs; see docs/operate/security.md',
    )
  }
  const { acls = [] } = state
  const present = new Set(acls.map(aclKey))
  const owned = new Set(owners.map(({ principal }) => principal))
  const surplus = acls.filter((acl) => !wanted.has(aclKey(acl)))
  const isRemoved = (acl: Acl) => prune === true || owned.has(acl.principal)
  const superUsers = superUsersIn(state)
  const isAdministrator = (name: string) => name === self || superUsers.has(USER + name)
  const otherUsers = [...state.users].filter((name) => !Object.hasOwn(users, name)).sort()
  const isPruned = (name: string) => prune === true && !isAdministrator(name)
  const needsPassword = (name: string) =>
    users[name]!.password !== false && ![ANONYMOUS, EVERYONE].includes(USER + name)
  const newAcls = [...wanted].flatMap(([key, acl]) => (present.has(key) ? [] : acl))
  const removedAcls = surplus.filter(isRemoved)
  const others = {
    users: otherUsers.filter((it) => !isPruned(it)),
    acls: surplus.filter((it) => !isRemoved(it)),
  }
  expectNoLockout(file, state, [...wanted.values(), ...others.acls], self)
  return {
    newUsers: Object.keys(users).filter((name) => needsPassword(name) && !state.users.has(name)),
    newAcls,
    removedAcls,
    removedUsers: otherUsers.filter(isPruned),
    removedPasswords: Object.keys(users).filter((name) => {
      return users[name]!.password === false && state.users.has(name) && !isAdministrator(name)
    }),
    others,
  }
}

export function superUsersIn({ brokerSettings }: ClusterState): Set<string> {
  return new Set((brokerSettings.get('super.users') ?? '').split(';').map((one) => one.trim()))
}

/**
 * The user must keep what the next run needs. If its name is unknown, any principal may be its own,
 * so each keeps Alter on the cluster, with which it can grant everything else again.
 */
function expectNoLockout(
  { topics, queues }: ClusterFile,
  state: ClusterState,
  after: readonly Acl[],
  self: string | undefined,
): void {
  const { acls: before = [], brokerSettings } = state
  const allowsWithoutAcl = brokerSettings.get('allow.everyone.if.no.acl.found') === 'true'
  const [was, will] = [before, after].map((acls) => {
    const authorizer = new Authorizer({ superUsers: superUsersIn(state), allowsWithoutAcl })
    for (const acl of acls) authorizer.add(acl)
    return authorizer
  })
  const all = [...before, ...after]
  const hosts = [...new Set(['', ...all.map(({ host }) => host)])]
  const loses = (principal: string, operation: Operation, resource: Resource, name: string) =>
    hosts.some((host) => {
      const need = [{ principal, host }, OPERATIONS[operation], RESOURCES[resource], name] as const
      return was!.allows(...need) && !will!.allows(...need)
    })
  if (self === undefined) {
    const named = all.map(({ principal }) => principal).filter((one) => one.startsWith(USER))
    const principals = [...new Set([ANONYMOUS, ...named])]
    const loser = principals.find((one) => loses(one, 'alter', 'cluster', CLUSTER_NAME))
    if (loser === undefined) return
    throw new UserError(
      `${loser} would lose Alter on the cluster, and this command cannot tell whether it runs as ` +
        'that user. If it does not, revoke that with `odradek acl` or `odradek role` first',
    )
  }
  const needs: (readonly [Operation, Resource, string])[] = [
    ['alter', 'cluster', CLUSTER_NAME],
    ['describeConfigs', 'cluster', CLUSTER_NAME],
    ...Object.keys({ ...topics, ...queues }).map(
      (name) => ['describeConfigs', 'topic', name] as const,
    ),
  ]
  const lost = needs.find((need) => loses(USER + self, ...need))
  if (lost === undefined) return
  const [operation, resource, name] = lost
  const [target, field] =
    resource === 'topic' ? [`topic ${name}`, ", name: '*'"] : ['the cluster', '']
  throw new UserError(
    `${USER}${self} would lose ${operation} on ${target}, which would lock this command out. ` +
      `Grant it in the file with { allow: [${operation}], resource: ${resource}${field} }, ` +
      'or run the command with the password of another administrator',
  )
}
