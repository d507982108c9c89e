/**
 * Plans the copy of schemas. This cluster's registry is in import mode until the selected topics
 * have moved. If applications then run on both sides, the plan warns of conflicting IDs.
 */
import type { RestClient } from '../../libraries/schemas/rest-client.ts'
import {
  expectModeChanges,
  modeOf,
  planImport,
  type Role,
  setImportMode,
} from '../commands/topics/schema-import.ts'
import { hiddenTopics } from './permissions.ts'
import type { Plan } from './plan.ts'
import { listed, type Sides, withRegistries } from './sides.ts'
import { awaitsPromotion, isServiceTopic, type MovedTopic, namesOf, selectorOf } from './states.ts'

const STOP_ISSUING =
  "put this cluster's registry in import mode, so that only the source's issues IDs"
const SAME_IDS =
  'both registries accept schemas, and could issue the same IDs. Register new schemas only in ' +
  'the source, and repeat `odradek mirror create` to copy them,'
/** The subjects of TopicNameStrategy and TopicRecordNameStrategy. */
const TOPIC_SUBJECT = /^(.+)-(?:key|value|(\w+\.[\w.]+))$/

/**
 * A subject's role depends on its topic, which the plan has `moved`, is still `copying`, is any
 * `other` one, or is `unknown`. A subject that is named after no topic is `shared` by all.
 */
const STAGES = {
  first: { moved: 'follow', shared: 'follow', unknown: 'follow', copying: 'offer', other: 'offer' },
  later: { moved: 'follow', shared: 'add', unknown: 'offer', copying: 'offer', other: 'offer' },
  takenOver: { moved: 'add', shared: 'add', unknown: 'offer', copying: 'offer', other: 'offer' },
  back: { moved: 'restore', shared: 'restore', unknown: 'offer', copying: 'skip', other: 'offer' },
  partBack: { moved: 'restore', shared: 'add', unknown: 'offer', copying: 'skip', other: 'offer' },
} as const

function rolesAt(stage: keyof typeof STAGES, topics: readonly MovedTopic[], plan: Plan) {
  const { moved, shared, unknown, copying, other } = STAGES[stage]
  const roles = new Map<string, Role>()
  for (const { name, state } of topics) roles.set(name, state === 'copying' ? copying : other)
  for (const { name } of plan.topics) roles.set(name, moved)
  return (subject = ''): Role => {
    const [, topic, record] = TOPIC_SUBJECT.exec(subject) ?? []
    // A subject such as `shared-types.proto` also looks like a topic with a record name.
    return topic === undefined ? shared : (roles.get(topic) ?? (record ? shared : unknown))
  }
}

/** Returns the topics that accept writes here, and that the plan does not move. */
function stayingHere(topics: readonly MovedTopic[], plan: Plan): MovedTopic[] {
  const planned = new Set(namesOf(plan.topics))
  return topics.filter(
    ({ name, state }) =>
      ['promoted', 'own', 'new'].includes(state) && !planned.has(name) && !isServiceTopic(name),
  )
}

const isServedBySource = ({ name, state, theirs }: MovedTopic) =>
  state === 'copying' ||
  (theirs !== undefined && !isServiceTopic(name) && state !== 'promoted' && state !== 'deleted')

export interface SchemaSteps {
  /** Copies the schemas. */
  copy(): Promise<unknown>
  /** Lets this cluster's registry issue IDs, if the plan says so. */
  handOver(): Promise<unknown>
}

/** Says why the source's registry must keep issuing the IDs, if it must. */
async function sourceUse(
  { source, definition }: Sides,
  registry: RestClient,
  topics: readonly MovedTopic[],
  plan: Plan,
) {
  const isFrozen = (await modeOf(registry))?.startsWith('READONLY') === true
  const used = topics.filter((one) => (isFrozen ? one.state === 'copying' : isServedBySource(one)))
  // A topic that is not selected may never move.
  const isSelected = selectorOf(definition)
  const due = used.filter(
    ({ name, ours, copy }) => copy !== undefined || (!ours && isSelected(name)),
  )
  if (due.length > 0) return `the source still serves ${listed(namesOf(due))}`
  if (used.length > 0)
    plan.warnings.push(`${SAME_IDS} while the source serves ${listed(namesOf(used))}`)
  else if (!isFrozen && (await hiddenTopics(source, ['*'])).length > 0)
    plan.warnings.push(`${SAME_IDS} if the source has topics that this user cannot see`)
  return undefined
}

/** Adds the schemas to the plan of `create` or `promote`. `topics` have their states after it. */
export function planSchemas(
  sides: Sides,
  topics: readonly MovedTopic[],
  scope: 'all' | 'changes',
  plan: Plan,
): Promise<SchemaSteps | undefined> {
  return withRegistries(sides, async (from, to) => {
    const wasImporting = (await modeOf(to)) === 'IMPORT'
    // Once our registry has taken over, the source's deletions and settings are outdated.
    const hasTakenOver = !wasImporting && topics.some(({ copy }) => copy && !awaitsPromotion(copy))
    const isSettled = hasTakenOver && topics.every(({ state }) => state !== 'copying')
    const use = isSettled ? undefined : await sourceUse(sides, from, topics, plan)
    const isLater = stayingHere(topics, plan).some(({ state }) => state === 'promoted')
    const schemas = await planImport(from, to, {
      roleOf: rolesAt(hasTakenOver ? 'takenOver' : isLater ? 'later' : 'first', topics, plan),
      isIncremental: hasTakenOver || scope === 'changes',
      reservesId: hasTakenOver ? 'never' : use === undefined ? 'unreadable' : 'deleted',
    })
    await expectModeChanges(to, "this cluster's registry")
    plan.changes = plan.changes.concat(schemas.changes)
    plan.leftOut.push(...schemas.leftOut)
    if (use !== undefined) {
      if (!wasImporting) plan.changes.push(STOP_ISSUING)
      plan.warnings.push(
        `this cluster's registry accepts no new schema, because ${use}; register new schemas in ` +
          'the source, and repeat `odradek mirror create`',
      )
    } else if (wasImporting) plan.changes.push("let this cluster's registry issue the schema IDs")
    return {
      copy: () => withRegistries(sides, () => schemas.apply(wasImporting || use !== undefined)),
      handOver: () => withRegistries(sides, () => setImportMode(to, use !== undefined)),
    }
  })
}

/** Adds the schemas to the plan of `back`, which only adds versions to the source's registry. */
export function planSchemaReturn(
  sides: Sides,
  topics: readonly MovedTopic[],
  plan: Plan,
): Promise<Pick<SchemaSteps, 'copy'> | undefined> {
  return withRegistries(sides, async (theirs, ours) => {
    const staying = namesOf(stayingHere(topics, plan))
    // A team that uses the source may have withdrawn a version of a shared subject.
    const isPartial =
      topics.some((one) => one.state !== 'returning' && isServedBySource(one)) ||
      (await hiddenTopics(sides.source, ['*'])).length > 0
    const schemas = await planImport(ours, theirs, {
      roleOf: rolesAt(isPartial ? 'partBack' : 'back', topics, plan),
      isIncremental: true,
      reservesId: 'never',
      where: 'in the source',
    })
    if (schemas.changes.length > 0) {
      const advice =
        `. It lacks ${listed(schemas.additions)}. Register them there with the same IDs, or pass ` +
        '--source-registry none to move back without them'
      await expectModeChanges(theirs, "the source's registry", advice)
    }
    plan.changes = plan.changes.concat(schemas.changes)
    plan.leftOut.push(...schemas.leftOut)
    const mode = await modeOf(theirs)
    if (mode?.startsWith('READONLY')) plan.warnings.push("the source's registry stays read-only")
    if (mode === 'IMPORT') plan.changes.push("end the import mode of the source's registry")
    const isIssuing = (await modeOf(ours)) === 'READWRITE'
    if (isIssuing && staying.length > 0) {
      plan.warnings.push(`${SAME_IDS} while this cluster serves ${listed(staying)}`)
    } else if (isIssuing) {
      await expectModeChanges(ours, "this cluster's registry")
      plan.changes.push(STOP_ISSUING)
    }
    const copy = async () => {
      await schemas.apply(false)
      if (staying.length === 0) await setImportMode(ours, true)
    }
    return { copy: () => withRegistries(sides, copy) }
  })
}
