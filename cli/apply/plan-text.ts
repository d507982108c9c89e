/** Describes a plan, and what it would delete. */
import { type Acl, ANONYMOUS, aclWords, WILDCARD } from '../../base/security/acls.ts'
import type { Values } from '../../kafka/cluster-file/cluster-file.ts'
import { type Changes, type Plan, superUsersIn } from '../../kafka/cluster-file/plan.ts'
import type { ClusterState } from '../../kafka/cluster-file/state.ts'
import { JOB_SWITCHES, topicSetting } from '../../kafka/config/topic-log-config.ts'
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
    const losses = otherLosses(state.topics.get(name)!.settings, settings, state)
    found.push(...losses.map((loss) => `topic ${name}: ${loss}`))
  }
  return found
}

/** The settings whose end deletes records, and what ending each loses. */
const SWITCHES = new Map([
  ...JOB_SWITCHES,
  ['remote.storage.enable', 'deletes the records that are only in the object store'],
])
const COMPACTION_DELAYS = ['min.compaction.lag.ms', 'delete.retention.ms']

/** Describes what a topic loses by other changes than those of its retention and its policy. */
function otherLosses(own: Values, changes: Changes, { brokerSettings }: ClusterState): string[] {
  const valueIn = (values: Changes, name: string): string => {
    const setting = topicSetting(name)
    const inherited = brokerSettings.get(setting?.synonyms[0]?.name ?? '') ?? setting?.default
    return (values[name] ?? inherited ?? '').trim().toLowerCase()
  }
  const before = (name: string) => valueIn(own, name)
  const after = (name: string) => valueIn({ ...own, ...changes }, name)
  const isLowered = (name: string) => Number(after(name)) < Number(before(name))
  const losses = [...SWITCHES]
    .filter(([name]) => before(name) === 'true' && after(name) !== 'true')
    .map(([name, loss]) => `ending ${name} ${loss}.`)
  if ([before, after].every((value) => value('cleanup.policy').includes('compact'))) {
    for (const name of COMPACTION_DELAYS.filter(isLowered)) {
      losses.push(`a shorter ${name} lets compaction delete records that it keeps now.`)
    }
  }
  return losses
}
