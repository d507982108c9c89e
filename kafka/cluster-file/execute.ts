/** Validates a plan with the cluster, and carries it out. Each step can be repeated. */
import { addAcls, removeAcls } from '../../libraries/client/admin/acls.ts'
import { alterManyConfigs } from '../../libraries/client/admin/configs.ts'
import { alterQuotas } from '../../libraries/client/admin/quotas.ts'
import type { AdminRequests } from '../../libraries/client/admin/requests.ts'
import { createManyTopics, growTopic } from '../../libraries/client/admin/topics.ts'
import { deleteUser } from '../../libraries/client/admin/users.ts'
import { topicSetting } from '../config/topic-log-config.ts'
import type { Plan } from './plan.ts'

const TOPICS_PER_REQUEST = 100
const ACLS_PER_REQUEST = 1000

function* chunksOf<T>(items: readonly T[], size: number): Generator<T[]> {
  for (let at = 0; at < items.length; at += size) yield items.slice(at, at + size)
}

/** Changes the settings, topics and quotas. With `validateOnly`, it throws what that would. */
async function alter(requests: AdminRequests, plan: Plan, validateOnly: boolean): Promise<void> {
  if (Object.keys(plan.settings).length > 0) {
    await alterManyConfigs(requests, [['cluster', plan.settings]], validateOnly)
  }
  for (const chunk of chunksOf(plan.newTopics, TOPICS_PER_REQUEST)) {
    const topics = chunk.map(({ name, partitions, replicas, settings }) => {
      return { name, partitions, replicationFactor: replicas, configs: settings }
    })
    await createManyTopics(requests, topics, validateOnly)
  }
  const altered = new Map(plan.alteredTopics.map(({ name, settings }) => [name, settings]))
  for (const { name, partitions } of plan.grownTopics) {
    await growTopic(requests, name, partitions, validateOnly, altered.get(name))
  }
  for (const chunk of chunksOf([...altered], TOPICS_PER_REQUEST)) {
    const changes = chunk.map(([topic, settings]) => [{ topic }, settings] as const)
    await alterManyConfigs(requests, changes, validateOnly)
  }
  for (const { entity, limits } of plan.quotas) {
    await alterQuotas(requests, entity, limits, validateOnly)
  }
}

/**
 * Gives each topic its new values if one of them replaces a default that the plan changes.
 * Otherwise, the topic would have that default meanwhile, which can delete its records.
 */
async function shield(requests: AdminRequests, { alteredTopics, settings }: Plan): Promise<void> {
  const isChanged = ([name]: [string, unknown]) =>
    topicSetting(name)?.synonyms.some((one) => Object.hasOwn(settings, one.name))
  const changes = alteredTopics.flatMap(({ name: topic, settings: own }) => {
    const values = Object.entries(own).filter(([, value]) => value !== null)
    return values.some(isChanged) ? [[{ topic }, Object.fromEntries(values)] as const] : []
  })
  for (const chunk of chunksOf(changes, TOPICS_PER_REQUEST)) await alterManyConfigs(requests, chunk)
}

export const validate = (requests: AdminRequests, plan: Plan): Promise<void> =>
  alter(requests, plan, true)

/**
 * ACLs are added before any is removed, so that a running client never lacks one that both versions
 * of the file grant.
 */
export async function execute(
  requests: AdminRequests,
  plan: Plan,
  createUser: (user: string) => Promise<void>,
): Promise<void> {
  await shield(requests, plan)
  await alter(requests, plan, false)
  for (const user of plan.newUsers) await createUser(user)
  // A denial comes first, so that no allowance ever applies without it.
  const newAcls = plan.newAcls.toSorted((one, other) => one.permissionType - other.permissionType)
  for (const chunk of chunksOf(newAcls, ACLS_PER_REQUEST)) await addAcls(requests, chunk)
  // A user loses its password before its denials.
  for (const user of [...plan.removedPasswords, ...plan.removedUsers])
    await deleteUser(requests, user)
  const removed = plan.removedAcls.toSorted(
    (one, other) => other.permissionType - one.permissionType,
  )
  for (const chunk of chunksOf(removed, ACLS_PER_REQUEST)) await removeAcls(requests, chunk)
}
