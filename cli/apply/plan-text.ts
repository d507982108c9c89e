/** Describes a plan, and what it would delete. */
import { type Acl, ANONYMOUS, aclWords, WILDCARD } from '../../base/security/acls.ts'
import { type Changes, type Plan, superUsersIn } from '../../kafka/cluster-file/plan.ts'
import type { ClusterState } from '../../kafka/cluster-file/state.ts'
import { JOB_SWITCHES } from '../../kafka/config/topic-log-config.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { clusterDeletionBy, deletionsBy } from '../commands/topics/deletion-preview.ts'

function changesText(changes: Readonly<Record<string, string | number | null>>): string {
  return Object.entries(changes)
    .map(([name, value]) => (value === null ? `remove ${name}` : `${name}=${value}`))
    .join(', ')
}

/** Returns one line for the operations of each principal on each resource. */
function aclLines(acls: readonly Acl[]): string[] {
  const groups = Map.groupBy(acls.map(aclWords), ({ operation: _, ...rest }) =>
    JSON.stringify(rest),
  )
  return [...groups.values()].map((group) => {
    const { principal, permission, resource, name, pattern, host } = group[0]!
    const operations = group.map(({ operation }) => operation).join(', ')
    const target = `${resource} ${name}${pattern === 'prefixed' ? ' (prefix)' : ''}`
    const origin = host === WILDCARD ? '' : ` from ${host}`
    return `${principal}: ${permission} ${operations} on ${target}${origin}`
  })
}

export function planLines(plan: Plan): string[] {
  return [
    ...(Object.keys(plan.settings).length > 0 ? [`~ cluster: ${changesText(plan.settings)}`] : []),
    ...plan.newTopics.map(({ name, settings, ...shape }) => {
      const details = changesText({ ...shape, ...settings })
      return `+ topic ${name}${details && `: ${details}`}`
    }),
    ...plan.grownTopics.map(({ name, partitions }) => `~ topic ${name}: partitions=${partitions}`),
    ...plan.alteredTopics.map(({ name, settings }) => `~ topic ${name}: ${changesText(settings)}`),
    ...plan.quotas.map(({ entity, limits }) => {
      const names = Object.entries(entity).map(([kind, name]) => `${kind} ${name ?? '(default)'}`)
      return `~ quota of ${names.join(' and ')}: ${changesText(limits)}`
    }),
    ...plan.newUsers.map((name) => `+ user ${name}`),
    ...aclLines(plan.newAcls).map((line) => `+ ${line}`),
    ...aclLines(plan.removedAcls).map((line) => `- ${line}`),
    ...plan.removedPasswords.map((name) => `- password of user ${name}`),
    ...plan.removedUsers.map((name) => `- user ${name}`),
  ]
}

export function otherLines({ others }: Plan): string[] {
  return [...others.users.map((name) => `user ${name}`), ...aclLines(others.acls)]
}

/** Returns a sentence for each change that would delete records. */
export async function deletionsOf(
  cluster: Cluster,
  plan: Plan,
  state: ClusterState,
  self: string | undefined,
): Promise<string[]> {
  // ACLs can hide topics from anyone but a super user.
  const superUsers = superUsersIn(state)
  const seesAll =
    superUsers.has(self === undefined ? ANONYMOUS : `User:${self}`) ||
    (cluster.options.login === undefined && [...superUsers].join() === '')
  const isEmpty = seesAll && !state.hasTopics
  const found = isEmpty ? [] : clusterDeletionBy(state.brokerSettings, plan.settings)
  const deletions = await deletionsBy(cluster, plan.alteredTopics)
  for (const { name, settings } of plan.alteredTopics) {
    const deletion = deletions.get(name)
    if (deletion !== undefined) found.push(`topic ${name}: ${deletion}`)
    found.push(...endedSwitches(name, settings, state))
  }
  return found
}

function endedSwitches(topic: string, changes: Changes, state: ClusterState): string[] {
  const isOn = (value: string | null | undefined) => value?.trim().toLowerCase() === 'true'
  return [...JOB_SWITCHES].flatMap(([name, loss]) => {
    const isEnded = isOn(state.topics.get(topic)!.settings[name]) && name in changes
    return isEnded && !isOn(changes[name]) ? `topic ${topic}: ending ${name} ${loss}.` : []
  })
}
