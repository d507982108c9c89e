/** Plans and applies the creation and the update of copies, for `create` and `promote`. */
import { RESOURCES } from '../../base/security/acls.ts'
import { changeMirror } from '../../libraries/client/admin/mirror.ts'
import type { AclSet } from './acl-set.ts'
import { expectPermissions, hiddenTopics } from './permissions.ts'
import { type Plan, planTopics, reconfigured, updateSettings } from './plan.ts'
import { listed, namedTopic, type Sides } from './sides.ts'
import { hasOriginal, type MovedTopic, namesOf, selectorOf } from './states.ts'

const TOPICS_PER_REQUEST = 100

/** Checks the permissions on both sides. Leaves out a copy whose original is gone. */
export async function planCopies(
  { here, source }: Sides,
  topics: readonly MovedTopic[],
): Promise<Plan> {
  const names = namesOf(topics)
  // Without Describe on the cluster, ListGroups omits groups and reports no error.
  await expectPermissions(source, {
    cluster: ['describe'],
    topics: { read: names, describeConfigs: names },
  })
  const create = namesOf(topics.filter(({ copy }) => copy === undefined))
  await expectPermissions(here, {
    cluster: ['alter'],
    topics: { describe: names, create, describeConfigs: names },
  })
  const wanted = topics.filter(hasOriginal).map(({ theirs, copy }) => {
    return { ...theirs!, existingPartitions: copy?.partitions.length ?? 0 }
  })
  const plan = await planTopics(source, here, wanted)
  await expectPermissions(here, { topics: { alterConfigs: namesOf(reconfigured(plan)) } })
  return plan
}

/** A list of topics omits those that the user may not describe, but ACLs give their names away. */
export async function warnOfHiddenTopics({ source, definition }: Sides, acls: AclSet, plan: Plan) {
  const named = acls.valid.flatMap((acl) =>
    acl.resourceType === RESOURCES.topic ? acl.resourceName : [],
  )
  const names = [...new Set([...named, ...definition.include, '*'])]
  const hidden = await hiddenTopics(source, names.filter(selectorOf(definition)))
  if (hidden.length === 0) return
  plan.leftOut.push(
    `any topics that this user may not describe in the source, among: ${listed(hidden, 20)}`,
  )
}

export async function applyCopies({ here }: Sides, mirrorId: string, plan: Plan): Promise<void> {
  const added = plan.topics
    .filter((topic) => topic.partitionCount > topic.existingPartitions)
    .map(({ name, id: sourceTopicId, partitionCount, settings }) => {
      return { ...namedTopic(name, settings), sourceTopicId, partitionCount }
    })
  for (let at = 0; at < added.length; at += TOPICS_PER_REQUEST) {
    const topics = added.slice(at, at + TOPICS_PER_REQUEST)
    await changeMirror(here.requests, 'add', { mirrorId, topics })
  }
  await updateSettings(here, plan)
}
