/** odradek mirror back */
import { forEachConcurrently } from '../../base/concurrency.ts'
import { UserError } from '../../base/errors.ts'
import { counted } from '../../base/units.ts'
import type { Anchor, MirrorGroup, MirrorStatus } from '../../base/wire/messages/mirror.ts'
import { readConfigs } from '../../libraries/client/admin/configs.ts'
import { changeMirror, lookUpTopics, settledEnds } from '../../libraries/client/admin/mirror.ts'
import { applyWholeReset } from '../../libraries/client/admin/offsets.ts'
import { createTopics, growTopic, untilLed } from '../../libraries/client/admin/topics.ts'
import { ClientError } from '../../libraries/client/errors.ts'
import { EXIT } from '../client/session.ts'
import { planImport } from '../commands/topics/schema-import.ts'
import { ask } from '../confirm.ts'
import { type Format, printResult, printStatus } from '../output.ts'
import { describeAccess, planAccess } from './access-plan.ts'
import {
  type ListedTopic,
  type PlannedTopic,
  planTopics,
  printPlan,
  selectorOf,
  type TopicsPlan,
  topicsOf,
  updateSettings,
} from './copy-plan.ts'
import { allGroups, CONCURRENT_REQUESTS, hasMembers, readPositions } from './groups.ts'
import { awaitsPromotion, warnOfQueues } from './promote.ts'
import {
  differences,
  type Ends,
  movedGroups,
  POLL_MS,
  progressPrinter,
  type QuietOptions,
  QuietWatch,
} from './quiet.ts'
import {
  acceptsMarkers,
  type Backlog,
  foreignRecord,
  RecordReturn,
  type Returned,
} from './return-records.ts'
import {
  listed,
  matcherOf,
  type Side,
  type Sides,
  type SourceOptions,
  withRegistries,
} from './sides.ts'

export interface BackOptions extends SourceOptions, QuietOptions {
  readonly exclude?: readonly string[]
  readonly renumber?: boolean
  readonly dryRun?: boolean
}

const placeOf = (topic: string, partition: number) => `${topic}-${partition}`

export async function back(
  sides: Sides,
  status: MirrorStatus,
  format: Format,
  options: BackOptions,
) {
  const { here, source } = sides
  const { id: mirrorId } = status
  if (status.topics.every(awaitsPromotion) && status.topics.length > 0) {
    const hint = 'the source is still complete, and `odradek mirror delete` removes the copies'
    throw new UserError(`no topic has been promoted; ${hint}`)
  }
  const ours = await topicsOf(here)
  const plan = await planReturn(sides, status, ours, options)
  const names = plan.topics.map(({ name }) => name)
  const starts = new Map(
    status.topics.flatMap(({ name, partitions }) =>
      partitions.map((one) => [placeOf(name, one.partition), one.copiedOffset] as const),
    ),
  )
  const anchors = new Map(status.anchors.map((one) => [placeOf(one.topic, one.partition), one]))
  // The applications may already run in the source with the topics of a complete run.
  const anchored = new Set(status.anchors.map(({ topic }) => topic))
  const open = names.filter((name) => !anchored.has(name))
  const checkSource = async () => {
    const ends = await settledEnds(source.requests, open)
    expectUnchanged(ends, starts, new Set(status.returnedTopics))
    return ends
  }
  const before = await checkSource()
  const isRenumbered = await mustRenumber(sides, status, plan, options)
  const schemas = await withRegistries(sides, (to, from) => planImport(from, to))
  if (schemas?.addsSchemas) plan.warnings.push("new schemas are added to the source's registry")
  plan.leftOut.push(...(await deletionsOf(sides, names)))
  printPlan(plan, format)
  if (options.dryRun) return printResult(plan, format, 'nothing was changed')
  const where = `${sides.definition.bootstrap}`
  const question = `write the new records and positions of ${counted(names.length, 'topic')} to`
  await ask(`${question} ${where}?`, options.yes === true)

  const { ends, groups } = await untilQuiet(here, names, options)
  await expectNoMembers(
    sides,
    groups.filter(({ topics }) => topics.some((one) => !anchored.has(one.name))),
  )
  if (sumOf(await checkSource()) !== sumOf(before)) {
    throw new UserError('a producer is writing to the source; nothing was changed')
  }
  await changeMirror(here.requests, isRenumbered ? 'return-renumbered' : 'return', {
    mirrorId,
    topics: names.map((name) => {
      return { name, sourceTopicId: '', partitionCount: 0, configs: [], ranges: [] }
    }),
  })
  await prepareTopics(sides, plan.topics, ends)
  await withRegistries(sides, async (to, from) => {
    const schemas = await planImport(from, to)
    if (schemas.addsSchemas) await schemas.apply(false)
  })
  const offsets = { starts, anchors, ends, groups }
  const { results, failures } = await returnRecords(sides, offsets, isRenumbered)
  await finish(sides, mirrorId, offsets, results, new Set(failures.keys()))
  if (failures.size > 0) throw incomplete(failures)
  await expectNothingNew(sides, ours, offsets, options)
  printOutcome(offsets, results, where, format)
}

/** This cluster keeps accepting writes, so an application may have added to what was moved. */
async function expectNothingNew(
  { here, definition }: Sides,
  known: ReadonlyMap<string, ListedTopic>,
  { ends, groups }: Offsets,
  { exclude = [] }: BackOptions,
): Promise<void> {
  const names = [...ends.keys()]
  const [isSelected, isExcluded] = [selectorOf(definition), matcherOf(exclude)]
  const created = [...(await topicsOf(here)).values()].flatMap(({ name, id }) =>
    known.get(name)?.id !== id && isSelected(name) && !isExcluded(name) ? name : [],
  )
  const written = differences(await settledEnds(here.requests, names), ends)
  const moved = movedGroups(groups, await readPositions(here.requests, new Set(names)))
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

/** Commits the positions in the topics that are complete, and records where they end. */
async function finish(
  sides: Sides,
  mirrorId: string,
  offsets: Offsets,
  results: ReadonlyMap<string, Returned>,
  failed: ReadonlySet<string>,
): Promise<void> {
  const groups = offsets.groups.map((group) => {
    return { ...group, topics: group.topics.filter(({ name }) => !failed.has(name)) }
  })
  await commitPositions(sides, { ...offsets, groups }, results)
  warnOfQueues(groups, offsets.ends)
  const anchors = anchorsOf(offsets, results).filter(({ topic }) => !failed.has(topic))
  await changeMirror(sides.here.requests, failed.size > 0 ? 'return' : 'returned', {
    mirrorId,
    anchors,
  })
}

function anchorsOf({ ends, anchors }: Offsets, results: ReadonlyMap<string, Returned>): Anchor[] {
  return [...ends].flatMap(([topic, { offsets }]) =>
    offsets.map((offset, partition) => {
      const place = placeOf(topic, partition)
      const sourceOffset = results.get(place)?.sourceEndOffset ?? anchors.get(place)?.sourceOffset
      return { topic, partition, offset, sourceOffset: sourceOffset ?? offset }
    }),
  )
}

/** Adds a warning to the plan if offsets change. */
async function mustRenumber(
  { source }: Sides,
  status: MirrorStatus,
  plan: TopicsPlan,
  { renumber = false }: BackOptions,
) {
  const [first] = plan.topics
  const hasMarkers = first === undefined || (await acceptsMarkers(source, first.name))
  const isRenumbered = status.back?.isRenumbered ?? (renumber || !hasMarkers)
  if (isRenumbered) {
    const reason = hasMarkers ? '' : ', because this user may not alter the source cluster'
    plan.warnings.push(`offsets change after transactions and compacted records${reason}`)
  } else if (renumber) plan.warnings.push('an earlier run has begun without --renumber')
  return isRenumbered
}

async function returnRecords(sides: Sides, offsets: Offsets, isRenumbered: boolean) {
  const backlogs = await backlogsOf(sides, offsets)
  const total = backlogs.reduce((sum, one) => sum + one.endOffset - one.fromOffset, 0)
  const report = progressPrinter(sides.here.cluster.clock)
  let done = 0
  const records = new RecordReturn(sides, isRenumbered, (count) => {
    done += count
    report(`moved back ${done} of ${counted(total, 'offset')}`)
  })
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

async function untilQuiet(side: Side, names: readonly string[], options: QuietOptions) {
  const watch = new QuietWatch(side, options)
  const report = progressPrinter(side.cluster.clock)
  for (; ; await side.cluster.pause(POLL_MS)) {
    const obstacle = (await watch.check(names)) ?? (await watch.checkPositions(names))
    if (obstacle === undefined) return watch
    report(`waiting: ${obstacle}`)
  }
}

/** The way back deletes nothing, because its purpose may be to undo a deletion. */
async function deletionsOf({ here, source }: Sides, names: readonly string[]): Promise<string[]> {
  const ours = await lookUpTopics(here.requests, names, { at: 'earliest' })
  const theirs = await lookUpTopics(source.requests, names, { at: 'earliest' })
  const trimmed = [...theirs].flatMap(([name, { offsets }]) =>
    offsets.flatMap((offset, partition) => {
      const start = ours.get(name)?.offsets[partition] ?? 0
      return start > offset ? `${placeOf(name, partition)} before offset ${start}` : []
    }),
  )
  const placesOf = async ({ requests }: Side) =>
    (await readPositions(requests, new Set(names), false)).flatMap(({ groupId, topics }) =>
      topics.map(({ name }) => `${groupId} in ${name}`),
    )
  const kept = new Set(await placesOf(here))
  const removed = (await placesOf(source)).filter((place) => !kept.has(place))
  return [
    ...(trimmed.length > 0 ? [`the deletion of records: ${trimmed.join(', ')}`] : []),
    ...(removed.length > 0 ? [`the deletion of positions: ${removed.join(', ')}`] : []),
  ]
}

function printOutcome(
  offsets: Offsets,
  results: ReadonlyMap<string, Returned>,
  where: string,
  format: Format,
): void {
  const groupCount = offsets.groups.length
  const shifted = anchorsOf(offsets, results).filter((one) => one.offset !== one.sourceOffset)
  const renumbered = shifted.map(({ topic, partition }) => placeOf(topic, partition)).sort()
  if (renumbered.length > 0) printStatus(`offsets differ in: ${renumbered.join(', ')}`)
  const recordCount = [...results.values()].reduce((sum, one) => sum + one.writtenCount, 0)
  const moved = `${counted(recordCount, 'record')} and ${counted(groupCount, 'group')}`
  const text = `moved back ${moved}; start the applications with ${where}`
  printResult({ recordCount, groupCount, renumbered }, format, text)
}

/** Offsets only grow, so the sum changes with any of them. */
function sumOf(ends: Ends): string {
  const offsets = [...ends.values()].flatMap((topic) => topic.offsets)
  return String(offsets.reduce((sum, offset) => sum + BigInt(offset), 0n))
}

/** The topics in `begun` may have the records of an earlier run, which are compared later. */
function expectUnchanged(
  ends: Ends,
  starts: ReadonlyMap<string, number>,
  begun: ReadonlySet<string>,
): void {
  for (const [topic, { offsets }] of ends) {
    if (begun.has(topic)) continue
    for (const [partition, end] of offsets.entries()) {
      const start = starts.get(placeOf(topic, partition)) ?? 0
      if (end > start) throw foreignRecord({ topic, partition }, start)
    }
  }
}

async function planReturn(
  sides: Sides,
  status: MirrorStatus,
  ours: ReadonlyMap<string, ListedTopic>,
  { exclude = [] }: BackOptions,
): Promise<TopicsPlan> {
  const { here, source } = sides
  const theirs = await topicsOf(source)
  const mirrored = new Map(status.topics.map((topic) => [topic.name, topic]))
  const [own, returned] = [new Set(status.ownTopics), new Set(status.returnedTopics)]
  const [isSelected, isExcluded] = [selectorOf(sides.definition), matcherOf(exclude)]
  const skipped: string[] = []
  const wanted = [...ours.values()].flatMap((topic) => {
    const { name } = topic
    const [copy, original] = [mirrored.get(name), theirs.get(name)]
    const skip = (reason: string) => void skipped.push(`topic ${name}, ${reason}`)
    if (copy !== undefined && awaitsPromotion(copy)) return []
    if (isExcluded(name) || !(copy || isSelected(name))) skip('which is not selected')
    else if (own.has(name)) skip('which this cluster had before the mirror')
    else if (copy !== undefined && copy.sourceTopicId !== original?.id) {
      const advice = 'Leave it out with --exclude'
      throw new UserError(`the source has deleted topic ${name} since the promotion. ${advice}`)
    } else if (!copy && original && !returned.has(name)) skip('because the source has its own')
    else return { ...topic, existingPartitions: original?.partitionCount ?? 0 }
    return []
  })
  const plan = await planTopics(here, source, wanted)
  plan.leftOut.push(...skipped)
  const gone = [...theirs.keys()].filter((name) => isSelected(name) && !ours.has(name))
  if (gone.length > 0)
    plan.leftOut.push(`the deletion of topics that only the source has: ${gone.join(', ')}`)
  const access = await planAccess(here, source, await allGroups(here.requests), plan.leftOut)
  for (const entries of describeAccess(access))
    plan.leftOut.push(`${entries} that the source lacks`)
  return plan
}

async function expectNoMembers({ source }: Sides, groups: readonly MirrorGroup[]): Promise<void> {
  const moving = new Set(groups.map(({ groupId }) => groupId))
  const active = (await allGroups(source.requests)).filter(
    (it) => moving.has(it.name) && hasMembers(it),
  )
  if (active.length === 0) return
  const names = listed(active.map(({ name }) => name))
  throw new UserError(`in the source, these groups have members: ${names}; nothing was changed`)
}

async function prepareTopics({ source }: Sides, topics: readonly PlannedTopic[], ends: Ends) {
  const { requests } = source
  await forEachConcurrently(topics, CONCURRENT_REQUESTS, async (topic) => {
    const { name, existingPartitions, settings: configs } = topic
    const partitions = ends.get(name)?.offsets.length ?? 0
    if (partitions <= existingPartitions) return
    if (existingPartitions > 0) await growTopic(requests, name, partitions)
    else await createTopics(requests, [{ name, partitions, configs }])
    await untilLed(requests, name, partitions)
  })
  await updateSettings(source, topics)
}

interface Offsets {
  readonly starts: ReadonlyMap<string, number>
  /** Where the last complete run has ended. */
  readonly anchors: ReadonlyMap<string, Anchor>
  readonly ends: Ends
  readonly groups: readonly MirrorGroup[]
}

async function backlogsOf({ here, source }: Sides, { starts, anchors, ends, groups }: Offsets) {
  const names = [...ends.keys()]
  const sourceEnds = await settledEnds(source.requests, names)
  const sourceEarliest = await lookUpTopics(source.requests, names, { at: 'earliest' })
  const earliest = await lookUpTopics(here.requests, names, { at: 'earliest' })
  const positions = new Map<string, number[]>()
  for (const { name, partitions } of groups.flatMap(({ topics }) => topics)) {
    for (const { partition, offset } of partitions) {
      const place = placeOf(name, partition)
      if (!positions.has(place)) positions.set(place, [])
      positions.get(place)!.push(offset)
    }
  }
  const backlogs: Backlog[] = []
  await forEachConcurrently(ends, CONCURRENT_REQUESTS, async ([topic, { offsets }]) => {
    const theirs = sourceEnds.get(topic)
    const ranges = offsets.flatMap((endOffset, partition) => {
      const place = placeOf(topic, partition)
      const [start, anchor] = [starts.get(place) ?? 0, anchors.get(place)]
      const { offset: fromOffset = start, sourceOffset: sourceFromOffset = start } = anchor ?? {}
      const sourceEndOffset = theirs?.offsets[partition] ?? -1
      if (sourceEndOffset < sourceFromOffset) {
        throw new UserError(
          `the source lacks records of ${place} before offset ${sourceFromOffset}`,
        )
      }
      if (endOffset === fromOffset && (anchor || sourceEndOffset === fromOffset)) return []
      const range = {
        fromOffset,
        endOffset,
        sourceFromOffset,
        sourceEndOffset,
        earliestOffset: earliest.get(topic)?.offsets[partition] ?? 0,
        sourceEarliestOffset: sourceEarliest.get(topic)?.offsets[partition] ?? 0,
      }
      return { topic, partition, ...range, positions: positions.get(place) ?? [] }
    })
    if (ranges.length === 0) return
    const configs = await readConfigs(source.requests, { topic })
    const maxMessageBytes = Number(configs.get('max.message.bytes')?.value)
    const isCompacted = configs.get('cleanup.policy')?.value?.includes('compact') === true
    const keepsTimestamps = configs.get('message.timestamp.type')?.value !== 'LogAppendTime'
    for (const range of ranges) {
      backlogs.push({
        ...range,
        sourceTopicId: theirs!.id,
        maxMessageBytes,
        isCompacted,
        keepsTimestamps,
      })
    }
  })
  return backlogs
}

/** After a complete run, the groups may have read on in the source, and are not rewound. */
async function commitPositions(
  { source }: Sides,
  { groups, anchors, starts }: Offsets,
  results: ReadonlyMap<string, Returned>,
): Promise<void> {
  const names = new Set([...anchors.values()].map(({ topic }) => topic))
  /** An earlier run has closed the gaps before its end. This never skips a record. */
  const translated = (place: string, offset: number) => {
    const { offset: ours = 0, sourceOffset = 0 } = anchors.get(place) ?? {}
    const earlier = Math.max(Math.min(offset, starts.get(place) ?? 0), offset - ours + sourceOffset)
    return results.get(place)?.moved.get(offset) ?? earlier
  }
  const reached = new Map<string, number>()
  for (const { groupId, topics } of names.size > 0
    ? await readPositions(source.requests, names)
    : []) {
    for (const { name, partitions } of topics) {
      for (const one of partitions)
        reached.set(`${placeOf(name, one.partition)} ${groupId}`, one.offset)
    }
  }
  const ahead = new Set<string>()
  await forEachConcurrently(groups, CONCURRENT_REQUESTS, async ({ groupId, isShare, topics }) => {
    const steps = topics.flatMap(({ name: topic, partitions }) =>
      partitions.flatMap(({ partition, offset, metadata }) => {
        const next = translated(placeOf(topic, partition), offset)
        const theirs = reached.get(`${placeOf(topic, partition)} ${groupId}`) ?? -1
        if (theirs > next) ahead.add(groupId)
        if (theirs >= next) return []
        return { topic, partition, metadata, next, current: null, start: 0, end: next }
      }),
    )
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
