/** odradek mirror promote */
import { UserError } from '../../base/errors.ts'
import { counted } from '../../base/units.ts'
import {
  isPromoted,
  type MirrorGroup,
  type MirrorStatus,
  type MirrorTopic,
  summaryOf,
  type TopicStatus,
} from '../../base/wire/messages/mirror.ts'
import { changeMirror, lookUpTopics } from '../../libraries/client/admin/mirror.ts'
import { type AdminRequests, remoteRequests } from '../../libraries/client/admin/requests.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { withRegistry } from '../client/registry.ts'
import { EXIT } from '../client/session.ts'
import { leaveImportMode, planImport } from '../commands/topics/schema-import.ts'
import { ask } from '../confirm.ts'
import { type Format, printResult, printStatus } from '../output.ts'
import { applyCopy, planCopy, printPlan, topicsOf, warnOfUncopied } from './copy-plan.ts'
import {
  type Ends,
  limitsOf,
  POLL_MS,
  progressPrinter,
  type QuietOptions,
  QuietWatch,
} from './quiet.ts'
import {
  expectStatus,
  listed,
  matcherOf,
  movedBack,
  ownRegistryOf,
  patientRequests,
  type Sides,
  type SourceOptions,
  withRegistries,
  withSides,
} from './sides.ts'

const POSITIONS_PER_REQUEST = 5000
const PROBLEMS_SHOWN_MAX = 50
/** A copy gets at least this long to recover from a leader change. */
const STALL_MS_MIN = 60_000

export interface PromoteOptions extends SourceOptions, QuietOptions {
  readonly topics?: readonly string[]
}

export const awaitsPromotion = ({ partitions }: TopicStatus): boolean =>
  !isPromoted(partitions[0]!.state)

export async function promote(cluster: Cluster, format: Format, options: PromoteOptions) {
  const requests = remoteRequests(cluster)
  limitsOf(options)
  const before = await expectStatus(requests)
  if (before.back !== undefined) throw movedBack()
  const isChosen = matcherOf(options.topics ?? ['*'])
  const registry = ownRegistryOf(before.source, options)
  let groupCount = 0
  const chosen = before.topics.filter(({ name }) => isChosen(name))
  // A run that only follows an earlier one to its end does not need the source.
  const isStarted = chosen.length === 0 || chosen.some(awaitsPromotion)
  if (isStarted) {
    await withSides(cluster, before.source, options, async (sides) => {
      groupCount = await promoteTopics(sides, before, format, options)
    })
  }
  const status = await untilWritable(cluster, options)
  const checked = await expectStatus(patientRequests(cluster), true)
  warnOfUncopied(checked)
  const left = status.topics.filter(awaitsPromotion)
  if (registry !== undefined && left.length === 0) await withRegistry(registry, leaveImportMode)
  const topics = status.topics.flatMap((topic) => (awaitsPromotion(topic) ? [] : topic.name))
  if (groupCount > 0) printStatus(`copied the positions of ${counted(groupCount, 'group')}`)
  if (left.length > 0) printStatus(`still copying ${listed(left.map(({ name }) => name))}`)
  const text = `promoted ${counted(topics.length, 'topic')}; start their applications here`
  printResult({ topics, groupCount }, format, text)
  // A producer may have written to the source since the last check, or since an earlier run.
  const promoted = checked.topics.filter((it) => isChosen(it.name) && !awaitsPromotion(it))
  reportProblems({ ...checked, topics: promoted })
}

/** Throws UserError if there are any. */
export function reportProblems(mirror: MirrorStatus): void {
  const problems = mirror.topics.flatMap((topic) =>
    summaryOf(mirror, topic).problems.map(
      (one) => `${topic.name}-${one.partition}: ${one.message}`,
    ),
  )
  for (const line of problems.slice(0, PROBLEMS_SHOWN_MAX)) printStatus(line)
  if (problems.length === 0) return
  throw new UserError(
    `the mirror has problems in ${counted(problems.length, 'partition')}`,
    EXIT.unhealthy,
  )
}

/** Returns the number of groups. */
async function promoteTopics(
  sides: Sides,
  before: MirrorStatus,
  format: Format,
  options: PromoteOptions,
): Promise<number> {
  const { here, source } = sides
  const { id: mirrorId } = before
  const isChosen = matcherOf(options.topics ?? ['*'])
  const shapeOfSource = async () => JSON.stringify([...(await topicsOf(source)).values()])
  let shape = await shapeOfSource()
  const plan = await planCopy(sides, before)
  const all = [...plan.topics, ...before.topics.filter(awaitsPromotion)].map(({ name }) => name)
  const known = [...all, ...before.topics.map(({ name }) => name)]
  const unknown = options.topics?.find((pattern) => !known.some(matcherOf([pattern])))
  if (unknown !== undefined) throw new UserError(`no mirrored topic is ${unknown}`, EXIT.notFound)
  printPlan(plan, format)
  const count = new Set(all.filter(isChosen)).size
  await ask(`stop copying ${counted(count, 'topic')} and accept writes here?`, options.yes === true)
  await applyCopy(sides, mirrorId, plan)

  const watch = new QuietWatch(source, options)
  const copy = new CopyWatch(here.cluster, options)
  const report = progressPrinter(here.cluster.clock)
  const chosenTopics = async () =>
    (await expectStatus(here.requests)).topics.filter(
      (it) => awaitsPromotion(it) && isChosen(it.name),
    )
  for (; ; await here.cluster.pause(POLL_MS)) {
    const topics = await chosenTopics()
    const names = topics.map(({ name }) => name)
    if (names.length === 0) return 0
    const obstacle = await watch.check(names)
    const { ends } = watch
    const isGrown = topics.some(
      (it) => (ends.get(it.name)?.offsets.length ?? 0) > it.partitions.length,
    )
    const waits = [obstacle, copy.check(topics, ends)].filter(Boolean)
    if (waits.length > 0 && !isGrown) {
      report(`waiting: ${waits.join('; ')}`)
      continue
    }
    const newShape = await shapeOfSource()
    if (newShape !== shape || isGrown) {
      shape = newShape
      await applyCopy(sides, mirrorId, await planCopy(sides, await expectStatus(here.requests)))
      continue
    }
    await withRegistries(sides, async (from, to) => (await planImport(from, to)).apply(true))
    const committing = await watch.checkPositions(names)
    if (committing !== undefined) {
      report(`waiting: ${committing}`)
      continue
    }
    const { groups } = watch
    await sendPositions(here.requests, mirrorId, groups)
    const starts = await lookUpTopics(source.requests, names, { at: 'earliest' })
    // An application may have come back in the meantime.
    if ((await watch.check(names)) !== undefined || copy.check(topics, watch.ends)) continue
    await changeMirror(here.requests, 'promote', { mirrorId, topics: rangesOf(starts, ends) })
    warnOfQueues(groups, ends)
    return groups.length
  }
}

function rangesOf(starts: Ends, ends: Ends): MirrorTopic[] {
  return [...ends].map(([name, { offsets }]) => ({
    name,
    sourceTopicId: '',
    partitionCount: 0,
    configs: [],
    ranges: offsets.map((endOffset, at) => {
      return { earliestOffset: starts.get(name)?.offsets[at] ?? -1, endOffset }
    }),
  }))
}

/** Waits for the copy for as long as it makes progress. */
class CopyWatch {
  readonly #cluster: Cluster
  readonly #limitMs: number
  #last = { copied: -1, atMs: 0 }

  constructor(cluster: Cluster, options: QuietOptions) {
    this.#cluster = cluster
    this.#limitMs = Math.max(STALL_MS_MIN, limitsOf(options).waitMs)
  }

  /** Returns undefined if the copies equal the source. Throws UserError if they never will. */
  check(topics: readonly TopicStatus[], ends: Ends): string | undefined {
    const behind: { place: string; error: string | null }[] = []
    let [lag, copied] = [0, 0]
    for (const { name, sourceTopicId, partitions } of topics) {
      const { id, offsets } = ends.get(name) ?? {}
      if (id !== sourceTopicId) throw cannotPromote(name, 'The source has deleted the topic')
      for (const { partition, state, copiedOffset, hasOpenTransaction, error } of partitions) {
        const [place, end] = [`${name}-${partition}`, offsets![partition] ?? -1]
        if (state === 'stopped') throw cannotPromote(place, error!)
        lag += Math.max(0, end - Math.max(0, copiedOffset))
        copied += copiedOffset
        if (state === 'copying' && copiedOffset === end && !hasOpenTransaction) continue
        const open = hasOpenTransaction ? ', with an open transaction' : ''
        const text = `The copy ends at offset ${copiedOffset}${open}, and the source at ${end}`
        behind.push({ place, error: error ?? text })
      }
    }
    const nowMs = this.#cluster.clock.monotonicMs()
    if (copied !== this.#last.copied || behind.length === 0) this.#last = { copied, atMs: nowMs }
    const [first] = behind
    if (first === undefined) return undefined
    if (nowMs - this.#last.atMs > this.#limitMs) throw cannotPromote(first.place, first.error!)
    return `${counted(lag, 'record')} to copy in ${listed(
      behind.map(({ place }) => place),
      3,
    )}`
  }
}

const cannotPromote = (place: string, reason: string) =>
  new UserError(
    `cannot promote ${place}: ${reason}. Nothing was changed; see \`odradek mirror status\`, or ` +
      'promote the other topics with --topics',
  )

async function sendPositions(
  requests: AdminRequests,
  mirrorId: string,
  all: readonly MirrorGroup[],
) {
  let groups: MirrorGroup[] = []
  let count = 0
  for (const group of all) {
    groups.push(group)
    for (const { partitions } of group.topics) count += partitions.length
    if (count < POSITIONS_PER_REQUEST && group !== all.at(-1)) continue
    await changeMirror(requests, 'position', { mirrorId, groups })
    groups = []
    count = 0
  }
}

/** A cluster reveals only a share group's start offset, and not which later records are done. */
export function warnOfQueues(groups: readonly MirrorGroup[], ends: Ends): void {
  const undrained = groups.filter(
    ({ isShare, topics }) =>
      isShare &&
      topics.some(({ name, partitions }) =>
        partitions.some(({ partition, offset }) => offset < ends.get(name)!.offsets[partition]!),
      ),
  )
  if (undrained.length === 0) return
  printStatus(
    'warning: these share groups were not drained, so records after their oldest unfinished one ' +
      `are delivered again: ${listed(undrained.map(({ groupId }) => groupId))}`,
  )
}

/** The cluster finishes a promotion by itself. */
async function untilWritable(cluster: Cluster, options: QuietOptions): Promise<MirrorStatus> {
  const requests = patientRequests(cluster)
  const report = progressPrinter(cluster.clock)
  const deadlineMs = cluster.clock.monotonicMs() + Math.max(STALL_MS_MIN, limitsOf(options).waitMs)
  for (; ; await cluster.pause(POLL_MS / 2)) {
    const status = await expectStatus(requests).catch((error: unknown) => {
      printStatus('the topics are promoted, so do not start their applications in the source')
      throw error
    })
    const left = status.topics.flatMap(({ name, partitions }) =>
      partitions.flatMap((one) => (one.state === 'promoting' ? `${name}-${one.partition}` : [])),
    )
    if (left.length === 0) return status
    report(`opening ${counted(left.length, 'partition')} for writes`)
    if (cluster.clock.monotonicMs() < deadlineMs) continue
    throw new UserError(
      `the topics are promoted, but these partitions do not accept writes yet: ${listed(left)}. ` +
        'Check `odradek cluster health`, and run the command again',
      EXIT.timeout,
    )
  }
}
