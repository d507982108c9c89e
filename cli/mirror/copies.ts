/** Plans and applies the creation and the update of copies, for `create` and `promote`. */
import { changeMirror } from '../../libraries/client/admin/mirror.ts'
import { type AccessPlan, applyAccess, planAccess } from './access-plan.ts'
import { readPositions, unverifiedGroups } from './groups.ts'
import { expectPermissions } from './permissions.ts'
import { type Plan, planTopics, reconfigured, updateSettings } from './plan.ts'
import { namedTopic, type Sides } from './sides.ts'
import { hasOriginal, type MovedTopic, namesOf } from './states.ts'

const TOPICS_PER_REQUEST = 100

/** Checks the permissions on both sides. Leaves out a copy whose original is gone. */
export async function planCopies(
  sides: Sides,
  all: readonly MovedTopic[],
  topics: readonly MovedTopic[],
) {
  const { here, source } = sides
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
  const groups = await readPositions(source.requests, new Set(namesOf(plan.topics)), false)
  plan.warnings.push(...(await unverifiedGroups(source.requests)))
  const readers = groups.map(({ groupId }) => groupId)
  const access = await planAccess(sides, all, readers, plan)
  return { plan: { ...plan, ...access, groupCount: groups.length }, groups }
}

export async function applyCopies({ here }: Sides, mirrorId: string, plan: Plan & AccessPlan) {
  // The ACLs come first, so that no topic is ever readable without them.
  await applyAccess(here.requests, plan)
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
