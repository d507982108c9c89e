/** odradek mirror back */
import { forEachConcurrently } from '../../base/concurrency.ts'
import { UserError } from '../../base/errors.ts'
import { counted } from '../../base/units.ts'
import type { MirrorGroup, MirrorStatus } from '../../base/wire/messages/mirror.ts'
import { readConfigs } from '../../libraries/client/admin/configs.ts'
import { changeMirror, lookUpTopics } from '../../libraries/client/admin/mirror.ts'
import { applyWholeReset } from '../../libraries/client/admin/offsets.ts'
import { createTopics, growTopic, untilLed } from '../../libraries/client/admin/topics.ts'
import { ClientError } from '../../libraries/client/errors.ts'
import { planImport } from '../commands/topics/schema-import.ts'
import { ask } from '../confirm.ts'
import { type Format, printResult, printStatus } from '../output.ts'
import { describeAccess, planAccess } from './access-plan.ts'
import {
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
import { type Ends, POLL_MS, progressPrinter, type QuietOptions, QuietWatch } from './quiet.ts'
import {
  acceptsMarkers,
  type Backlog,
  foreignRecord,
  RecordReturn,
  type Returned,
} from './return-records.ts'
import { listed, matcherOf, type Sides, type SourceOptions, withRegistries } from './sides.ts'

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
  const plan = await planReturn(sides, status, options)
  const names = plan.topics.map(({ name }) => name)
  const starts = new Map(
    status.topics.flatMap(({ name, partitions }) =>
      partitions.map((one) => [placeOf(name, one.partition), one.copiedOffset] as const),
    ),
  )
  const lookUp = () => lookUpTopics(source.requests, names, { at: 'latest' })
  const checkSource = async () => {
    const ends = await lookUp()
    if (status.back === undefined) expectUnchanged(ends, starts)
    return ends
  }
  const before = await checkSource()
  if (status.back?.isDone) {
    const ends = await lookUpTopics(here.requests, names, { at: 'latest' })
    if (sumOf(ends) === status.back.offsetSum) {
      return printResult({ recordCount: 0 }, format, 'everything has already been moved back')
    }
  }
  const isRenumbered = await mustRenumber(sides, status, plan, options)
  const schemas = await withRegistries(sides, (to, from) => planImport(from, to))
  if (schemas?.addsSchemas) plan.warnings.push("new schemas are added to the source's registry")
  printPlan(plan, format)
  if (options.dryRun) return printResult(plan, format, 'nothing was changed')
  const where = `${sides.definition.bootstrap}`
  const question = `write the new records and positions of ${counted(names.length, 'topic')} to`
  await ask(`${question} ${where}?`, options.yes === true)

  const watch = new QuietWatch(here, options)
  const report = progressPrinter(here.cluster.clock)
  for (let obstacle = await watch.check(names); obstacle; obstacle = await watch.check(names)) {
    report(`waiting: ${obstacle}`)
    await here.cluster.pause(POLL_MS)
  }
  const { ends } = watch
  const groups = await readPositions(here.requests, new Set(names))
  await expectNoMembers(sides, groups)
  if (sumOf(await checkSource()) !== sumOf(before)) {
    throw new UserError('a producer is writing to the source; nothing was changed')
  }
  const added = plan.topics.filter(({ existingPartitions }) => existingPartitions === 0)
  await changeMirror(here.requests, isRenumbered ? 'return-renumbered' : 'return', {
    mirrorId,
    topics: added.map(({ name }) => {
      return { name, sourceTopicId: '', partitionCount: 0, configs: [], ranges: [] }
    }),
  })
  await prepareTopics(sides, plan.topics, ends)
  await withRegistries(sides, async (to, from) => {
    const schemas = await planImport(from, to)
    if (schemas.addsSchemas) await schemas.apply(false)
  })
  const results = await returnRecords(sides, { starts, ends, groups }, isRenumbered)
  await commitPositions(sides, groups, results, Boolean(status.back?.offsetSum))
  warnOfQueues(groups, ends)
  if (sumOf(await lookUpTopics(here.requests, names, { at: 'latest' })) !== sumOf(ends)) {
    throw new UserError('a producer has written to this cluster meanwhile; run the command again')
  }
  await changeMirror(here.requests, 'returned', { mirrorId, offsetSum: sumOf(ends) })
  printOutcome(results, groups.length, where, format)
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
  await forEachConcurrently(backlogs, CONCURRENT_REQUESTS, async (backlog) => {
    results.set(placeOf(backlog.topic, backlog.partition), await records.run(backlog))
  })
  return results
}

function printOutcome(
  results: ReadonlyMap<string, Returned>,
  groupCount: number,
  where: string,
  format: Format,
): void {
  const renumbered = [...results].flatMap(([place, one]) => (one.isShifted ? place : [])).sort()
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

function expectUnchanged(ends: Ends, starts: ReadonlyMap<string, number>): void {
  for (const [topic, { offsets }] of ends) {
    for (const [partition, end] of offsets.entries()) {
      const start = starts.get(placeOf(topic, partition)) ?? 0
      if (end > start) throw foreignRecord({ topic, partition }, start)
    }
  }
}

async function planReturn(
  sides: Sides,
  status: MirrorStatus,
  { exclude = [] }: BackOptions,
): Promise<TopicsPlan> {
  const { here, source } = sides
  const [ours, theirs] = await Promise.all([topicsOf(here), topicsOf(source)])
  const mirrored = new Map(status.topics.map((topic) => [topic.name, topic]))
  const [own, returned] = [new Set(status.ownTopics), new Set(status.returnedTopics)]
  const [isSelected, isExcluded] = [selectorOf(sides), matcherOf(exclude)]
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
  readonly ends: Ends
  readonly groups: readonly MirrorGroup[]
}

async function backlogsOf({ here, source }: Sides, { starts, ends, groups }: Offsets) {
  const names = [...ends.keys()]
  const sourceEnds = await lookUpTopics(source.requests, names, { at: 'latest' })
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
      const [fromOffset, sourceEndOffset] = [
        starts.get(place) ?? 0,
        theirs?.offsets[partition] ?? -1,
      ]
      if (sourceEndOffset < fromOffset) {
        throw new UserError(`the source lacks records of ${place} before offset ${fromOffset}`)
      }
      if (endOffset === fromOffset && sourceEndOffset === fromOffset) return []
      const range = {
        ...{ fromOffset, endOffset, sourceEndOffset },
        earliestOffset: earliest.get(topic)?.offsets[partition] ?? 0,
        sourceEarliestOffset: sourceEarliest.get(topic)?.offsets[partition] ?? 0,
      }
      return { topic, partition, ...range, positions: positions.get(place) ?? [] }
    })
    if (ranges.length === 0) return
    const configs = await readConfigs(source.requests, { topic })
    const maxMessageBytes = Number(configs.get('max.message.bytes')?.value)
    const isCompacted = configs.get('cleanup.policy')?.value?.includes('compact') === true
    for (const range of ranges) {
      backlogs.push({ ...range, sourceTopicId: theirs!.id, maxMessageBytes, isCompacted })
    }
  })
  return backlogs
}

/** After a complete run, the groups may have read on in the source, and are not rewound. */
async function commitPositions(
  { source }: Sides,
  groups: readonly MirrorGroup[],
  results: ReadonlyMap<string, Returned>,
  isRepeat: boolean,
): Promise<void> {
  const names = new Set(groups.flatMap(({ topics }) => topics.map(({ name }) => name)))
  const reached = new Map<string, number>()
  for (const { groupId, topics } of isRepeat ? await readPositions(source.requests, names) : []) {
    for (const { name, partitions } of topics) {
      for (const one of partitions)
        reached.set(`${placeOf(name, one.partition)} ${groupId}`, one.offset)
    }
  }
  await forEachConcurrently(groups, CONCURRENT_REQUESTS, async ({ groupId, isShare, topics }) => {
    const steps = topics.flatMap(({ name: topic, partitions }) =>
      partitions.flatMap(({ partition, offset, metadata }) => {
        const next = results.get(placeOf(topic, partition))?.moved.get(offset) ?? offset
        if ((reached.get(`${placeOf(topic, partition)} ${groupId}`) ?? -1) >= next) return []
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
}
