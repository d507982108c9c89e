/** odradek mirror back */
import { forEachConcurrently } from '../../base/concurrency.ts'
import { UserError } from '../../base/errors.ts'
import { counted } from '../../base/units.ts'
import type { MirrorGroup, MirrorStatus } from '../../base/wire/messages/mirror.ts'
import { alterConfigs, readConfigs } from '../../libraries/client/admin/configs.ts'
import { changeMirror, settledEnds } from '../../libraries/client/admin/mirror.ts'
import { applyWholeReset } from '../../libraries/client/admin/offsets.ts'
import {
  createTopics,
  describeTopic,
  growCopy,
  untilLed,
} from '../../libraries/client/admin/topics.ts'
import { ClientError } from '../../libraries/client/errors.ts'
import { EXIT } from '../client/session.ts'
import { type Format, printResult, printStatus } from '../output.ts'
import { expectProtected } from './access-plan.ts'
import { type BackOptions, type BackPlan, chooseReturning, placeOf, planBack } from './back-plan.ts'
import { allGroups, CONCURRENT_REQUESTS, groupsIn, hasMembers, readPositions } from './groups.ts'
import { Approval, printPlan, updateSettings } from './plan.ts'
import { warnOfQueues } from './promote.ts'
import { differences, movedGroups, POLL_MS, progressPrinter, QuietWatch } from './quiet.ts'
import { type Backlog, RecordReturn, type Returned } from './return-records.ts'
import { listed, namedTopic, type Sides } from './sides.ts'
import { awaitsPromotion, namesOf, surveyTopics } from './states.ts'

export async function back(
  sides: Sides,
  status: MirrorStatus,
  format: Format,
  options: BackOptions,
): Promise<void> {
  const { here, definition } = sides
  const { id: mirrorId } = status
  const wasPromoted =
    status.returnedTopics.length > 0 || status.deletedTopics.some((one) => one.state === 'deleted')
  if (status.topics.every(awaitsPromotion) && status.topics.length > 0 && !wasPromoted) {
    const hint = 'the source is still complete, and `odradek mirror delete` removes the copies'
    throw new UserError(`no topic has been promoted; ${hint}`)
  }
  if (options.dryRun) {
    const { plan } = await planBack(sides, status, options)
    printPlan(plan, format)
    return printResult(plan, format, 'nothing was changed')
  }
  const planned = await approvedPlan(sides, status, format, options)
  const { moving } = planned
  await expectNoMembers(sides, planned)
  await planned.schemas?.copy()
  const numbered = moving.map((one) => namedTopic(one.name, { renumbered: `${one.isRenumbered}` }))
  await changeMirror(here.requests, 'return', { mirrorId, topics: numbered })
  const { results, failures } = await returnRecords(sides, mirrorId, planned)
  const complete = moving.filter(({ name }) => !failures.has(name))
  const groups = groupsIn(planned.groups, namesOf(complete))
  await commitPositions(sides, { ...planned, groups }, results)
  warnOfQueues(groups, planned.seen.ends)
  const anchors = complete.flatMap(({ ranges }) =>
    ranges.map(({ topic, partition, endOffset: offset, sourceFromOffset }) => {
      const sourceOffset =
        results.get(placeOf(topic, partition))?.sourceEndOffset ?? sourceFromOffset
      return { topic, partition, offset, sourceOffset }
    }),
  )
  const topics = complete.map(({ name, positions }) => namedTopic(name, { positions }))
  await changeMirror(here.requests, 'return', { mirrorId, topics, anchors })
  if (failures.size > 0) throw incomplete(failures)
  await expectNothingNew(sides, status, planned, options)

  const shifted = anchors.filter((one) => one.offset !== one.sourceOffset)
  const renumbered = shifted.map(({ topic, partition }) => placeOf(topic, partition)).sort()
  if (renumbered.length > 0) printStatus(`offsets differ in: ${renumbered.join(', ')}`)
  const recordCount = [...results.values()].reduce((sum, one) => sum + one.writtenCount, 0)
  const moved = `${counted(recordCount, 'record')} and ${counted(groups.length, 'group')}`
  const start = `start the applications with ${definition.bootstrap}`
  const steps = remainingSteps(planned)
  const ending = steps.length === 0 ? `; ${start}` : ['', ...steps, `then ${start}`].join('\n')
  const text = `moved back ${moved}${ending}`
  const leftBehind = steps.length > 0 && { leftBehind: namesOf(planned.leftBehind) }
  printResult({ recordCount, groupCount: groups.length, renumbered, ...leftBehind }, format, text)
}

/** An application whose topic has stayed here would start on stale or missing records. */
function remainingSteps({ leftBehind }: BackPlan): string[] {
  return [...Map.groupBy(leftBehind, ({ theirs }) => theirs !== undefined)].map(
    ([isStale, topics]) => {
      const remedy = isStale
        ? 'The source has other records in them; if those are stale, delete the topics there'
        : 'If the applications need them, select them with `odradek mirror create --topics`'
      return `not moved back: ${namesOf(topics).join(', ')}. ${remedy}, and run this command again`
    },
  )
}

/** Returns a plan that the user has seen, and that was computed while its topics were quiet. */
async function approvedPlan(
  sides: Sides,
  status: MirrorStatus,
  format: Format,
  options: BackOptions,
): Promise<BackPlan> {
  const { cluster } = sides.here
  const approval = new Approval(format, options)
  const question = `apply this plan to ${sides.definition.bootstrap}?`
  const report = progressPrinter(cluster.clock)
  const planAgain = async () => {
    const next = await planBack(sides, status, options)
    expectProtected(sides.source, next.opened, options.allowOpen)
    return next
  }
  let planned = await planAgain()
  await approval.obtain(planned.plan, question)
  const watch = new QuietWatch(sides.here, options)
  for (; ; await cluster.pause(POLL_MS)) {
    const names = namesOf(planned.moving)
    const obstacle = (await watch.check(names)) ?? (await watch.checkPositions(names))
    if (obstacle !== undefined) {
      report(`waiting: ${obstacle}`)
      continue
    }
    const before = sourceEndsOf(planned)
    planned = await planAgain()
    for (const [place, end] of sourceEndsOf(planned)) {
      if (end === (before.get(place) ?? end)) continue
      throw new UserError(`a producer is writing to ${place} in the source; nothing was changed`)
    }
    if (!(await approval.obtain(planned.plan, question))) return planned
  }
}

/** The applications of returned topics may already run in the source. */
const unreturned = ({ moving }: BackPlan) => moving.filter(({ state }) => state !== 'returned')

function sourceEndsOf(planned: BackPlan): Map<string, number> {
  const ranges = unreturned(planned).flatMap((topic) => topic.ranges)
  return new Map(ranges.map((one) => [placeOf(one.topic, one.partition), one.sourceEndOffset]))
}

async function expectNoMembers({ source }: Sides, planned: BackPlan): Promise<void> {
  const groups = groupsIn(planned.groups, namesOf(unreturned(planned)))
  const moving = new Set(groups.map(({ groupId }) => groupId))
  const active = (await allGroups(source.requests)).filter(
    (it) => moving.has(it.name) && hasMembers(it),
  )
  if (active.length === 0) return
  const names = listed(namesOf(active))
  throw new UserError(`in the source, these groups have members: ${names}; nothing was changed`)
}

/** This cluster keeps accepting writes, so an application may have added to what was moved. */
async function expectNothingNew(
  sides: Sides,
  status: MirrorStatus,
  { seen }: BackPlan,
  options: BackOptions,
): Promise<void> {
  const { requests } = sides.here
  const names = [...seen.ends.keys()]
  const { chosen } = chooseReturning(sides, await surveyTopics(sides, status), options)
  const created = namesOf(
    chosen.filter(({ name, ours }) => ours && seen.ends.get(name)?.id !== ours.id),
  )
  const written = differences(await settledEnds(requests, names), seen.ends)
  const moved = movedGroups(seen.groups, await readPositions(requests, new Set(names)))
  const changes = [
    ...(created.length > 0 ? [`these topics were created: ${listed(created)}`] : []),
    ...(written.length > 0 ? [`a producer has written to ${listed(written)}`] : []),
    ...(moved.length > 0 ? [`these groups have changed their offsets: ${listed(moved)}`] : []),
  ]
  if (changes.length === 0) return
  throw new UserError(
    `this cluster has changed during the move back: ${changes.join(', and ')}. ` +
      'Stop the applications, and run the command again',
  )
}

async function returnRecords(sides: Sides, mirrorId: string, planned: BackPlan) {
  const { here, source } = sides
  const noteLifted = (name: string, lifted: string) =>
    changeMirror(here.requests, 'return', { mirrorId, topics: [namedTopic(name, { lifted })] })
  for (const { name, notes } of planned.moving.filter((topic) => topic.notes.lifted)) {
    await alterConfigs(source.requests, { topic: name }, JSON.parse(notes.lifted!))
    await noteLifted(name, '')
  }
  await prepareTopics(sides, planned)
  const backlogs = await backlogsOf(sides, planned)
  const total = backlogs.reduce((sum, one) => sum + one.endOffset - one.fromOffset, 0)
  const report = progressPrinter(here.cluster.clock)
  let done = 0
  const onProgress = (count: number) => {
    done += count
    report(`moved back ${done} of ${counted(total, 'offset')}`)
  }
  const records = new RecordReturn(sides, { onProgress, noteLifted })
  const results = new Map<string, Returned>()
  const failures = new Map<string, UserError>()
  await forEachConcurrently(backlogs, CONCURRENT_REQUESTS, async (backlog) => {
    try {
      results.set(placeOf(backlog.topic, backlog.partition), await records.run(backlog))
    } catch (error) {
      // The other partitions continue, unless a cluster is down.
      if (!(error instanceof UserError) || isOutage(error)) throw error
      failures.set(backlog.topic, error)
    }
  }).finally(() => records.restoreLimits())
  return { results, failures }
}

const isOutage = ({ exitCode }: UserError) =>
  exitCode === EXIT.timeout || exitCode === EXIT.unreachable

function incomplete(failures: ReadonlyMap<string, UserError>): UserError {
  for (const { message } of failures.values()) printStatus(message)
  const [first] = failures.values()
  return new UserError(
    `these topics and their positions have not been moved back: ${listed([...failures.keys()])}. ` +
      'Remove the cause and run the command again, or leave them out with --exclude',
    first!.exitCode,
  )
}

async function prepareTopics({ source }: Sides, { plan }: BackPlan): Promise<void> {
  const { requests } = source
  await forEachConcurrently(plan.topics, CONCURRENT_REQUESTS, async (topic) => {
    const { name, partitionCount: partitions, existingPartitions, settings: configs } = topic
    if (partitions <= existingPartitions) return
    if (existingPartitions > 0) await growCopy(requests, name, partitions)
    else await createTopics(requests, [{ name, partitions, configs }])
    await untilLed(requests, name, partitions)
  })
  await updateSettings(source, plan)
}

const positionsOf = (groups: readonly MirrorGroup[]) =>
  groups.flatMap(({ groupId, topics }) =>
    topics.flatMap(({ name: topic, partitions }) =>
      partitions.map((one) => ({ ...one, groupId, topic, place: placeOf(topic, one.partition) })),
    ),
  )

async function backlogsOf(
  { here, source }: Sides,
  { moving, groups }: BackPlan,
): Promise<Backlog[]> {
  const positions = Map.groupBy(positionsOf(groups), ({ place }) => place)
  const backlogs: Backlog[] = []
  await forEachConcurrently(moving, CONCURRENT_REQUESTS, async (moved) => {
    const { name: topic, state, isRenumbered } = moved
    const ranges = moved.ranges.filter(
      (one) =>
        one.endOffset > one.fromOffset ||
        (state !== 'returned' && one.sourceEndOffset > one.sourceFromOffset),
    )
    if (ranges.length === 0) return
    const ours = await readConfigs(here.requests, { topic })
    const theirs = await readConfigs(source.requests, { topic })
    const { id: sourceTopicId } = moved.theirs ?? (await describeTopic(source.requests, topic))
    for (const range of ranges) {
      backlogs.push({
        ...range,
        isRenumbered,
        sourceTopicId,
        positions: positions.get(placeOf(topic, range.partition))?.map((one) => one.offset) ?? [],
        maxMessageBytes: Number(theirs.get('max.message.bytes')?.value),
        isCompacted: [ours, theirs].some((one) =>
          one.get('cleanup.policy')?.value?.includes('compact'),
        ),
        keepsTimestamps: theirs.get('message.timestamp.type')?.value !== 'LogAppendTime',
      })
    }
  })
  return backlogs
}

/** After a complete run, the groups may have read on in the source, and are not rewound. */
async function commitPositions(
  { source }: Sides,
  { groups, moving }: BackPlan,
  results: ReadonlyMap<string, Returned>,
): Promise<void> {
  const ranges = new Map(moving.map((topic) => [topic.name, topic.ranges]))
  const returned = new Set(namesOf(moving.filter(({ state }) => state === 'returned')))
  const theirs = returned.size > 0 ? await readPositions(source.requests, returned) : []
  const reached = new Map(
    positionsOf(theirs).map((one) => [`${one.place} ${one.groupId}`, one.offset]),
  )
  const ahead = new Set<string>()
  await forEachConcurrently(groups, CONCURRENT_REQUESTS, async (group) => {
    const { groupId, isShare } = group
    const steps = positionsOf([group]).flatMap(({ topic, partition, place, offset, metadata }) => {
      const { promotedOffset, fromOffset, sourceFromOffset } = ranges.get(topic)![partition]!
      // An earlier run has closed the gaps before its end. This never skips a record.
      const earlier = Math.max(
        Math.min(offset, promotedOffset),
        offset - fromOffset + sourceFromOffset,
      )
      const next = results.get(place)?.moved.get(offset) ?? earlier
      const current = reached.get(`${place} ${groupId}`) ?? -1
      if (current > next) ahead.add(groupId)
      if (current >= next) return []
      return { topic, partition, metadata, next, current: null, start: 0, end: next }
    })
    try {
      if (steps.length > 0)
        await applyWholeReset(source.requests, { name: groupId, isShare }, steps)
    } catch (error) {
      if (!(error instanceof ClientError && error.code === 'unsupported')) throw error
      printStatus(`left out: share group ${groupId}, because the source has no share groups`)
    }
  })
  if (ahead.size === 0) return
  const kept = listed([...ahead].sort())
  printStatus(`warning: these groups keep their later positions in the source: ${kept}`)
}
