/** Reads and resets the offsets of groups. */
import { UserError } from '../../../base/errors.ts'
import {
  NON_EMPTY_GROUP,
  POLICY_VIOLATION,
  UNKNOWN_MEMBER_ID,
  UNKNOWN_TOPIC_OR_PARTITION,
} from '../../../base/wire/errors.ts'
import { COMMIT_BY_NAME, offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { offsetFetch } from '../../../base/wire/messages/09-offset-fetch.ts'
import { describeShareGroupOffsets } from '../../../base/wire/messages/90-describe-share-group-offsets.ts'
import { alterShareGroupOffsets } from '../../../base/wire/messages/91-alter-share-group-offsets.ts'
import type { Assigned } from '../assignor.ts'
import { committedRequest, committedTopicsOf } from '../coordinator.ts'
import { check, KafkaError } from '../errors.ts'
import { byTopic, commitTopicsOf, isCoordinatorElsewhere } from '../group/offsets.ts'
import { lookUpOffsets, lookUpRanges } from './offset-lookup.ts'
import { type AdminRequests, ask, succeeded, type Target } from './requests.ts'
import { checkedMoves } from './stream-apps.ts'
import type { GroupOffset } from './types.ts'

/** A group, and whether it is a share group, whose offsets have requests of their own. */
export interface Group {
  readonly name: string
  readonly isShare: boolean
}

export type ResetTarget =
  | 'earliest'
  | 'latest'
  | { readonly offset: number }
  | { readonly timeMs: number }
  | { readonly shift: number }

export interface ResetStep extends Assigned {
  readonly current: number | null
  readonly next: number
  readonly start: number
  readonly end: number
  /** Set if nothing is committed, so that the offset keeps its metadata. */
  readonly isKept?: true
}

export interface ShareOffset extends Assigned {
  readonly startOffset: number
  readonly lag: number
}

/** A topic, with some of its partitions or by default all. */
export interface Selection {
  readonly topic: string
  readonly partitions?: readonly number[] | undefined
}

/** Returns the committed offsets, or a share group's start offsets, sorted. */
export async function groupOffsets(requests: AdminRequests, group: Group): Promise<GroupOffset[]> {
  const rows = group.isShare
    ? (await shareOffsets(requests, group.name)).map(({ topic, partition, startOffset }) => {
        return { topic, partition, offset: startOffset }
      })
    : await committedOffsets(requests, group.name)
  return rows.sort(inPartitionOrder)
}

function committedOffsets(requests: AdminRequests, group: string): Promise<GroupOffset[]> {
  const request = { to: { group }, api: offsetFetch, ...committedRequest(group, null, false) }
  return ask(requests, request, (response) => {
    return committedTopicsOf(response, group).flatMap(({ name: topic, partitions }) => {
      return partitions.map((one) => {
        const { partitionIndex: partition, committedOffset } = one
        succeeded(one, `committed offset of ${topic}-${partition}`)
        return { topic, partition, offset: committedOffset }
      })
    })
  })
}

/** Returns the start offset and lag of each partition. Either is -1 if it is not known. */
export function shareOffsets(requests: AdminRequests, group: string): Promise<ShareOffset[]> {
  return requests.retried(async () => {
    const [rows] = await shareOffsetsAt(requests, { group }, [group])
    if (rows instanceof KafkaError) throw rows
    return rows!
  })
}

/** Asks one coordinator once. Returns the offsets of each group, or its first error. */
export async function shareOffsetsAt(
  requests: AdminRequests,
  to: Target,
  names: readonly string[],
): Promise<(ShareOffset[] | KafkaError)[]> {
  const body = { groups: names.map((groupId) => ({ groupId, topics: null })) }
  const { groups } = await requests.send({ to, api: describeShareGroupOffsets, body })
  const byName = new Map(groups.map((one) => [one.groupId, one]))
  return names.map((name) => {
    try {
      const { topics } = succeeded(byName.get(name), name)
      const rows = topics.flatMap(({ topicName: topic, partitions }) =>
        partitions.map((one) => {
          const { partitionIndex: partition, startOffset, lag } = one
          succeeded(one, `${topic}-${partition}`)
          return { topic, partition, startOffset, lag }
        }),
      )
      return rows.sort(inPartitionOrder)
    } catch (error) {
      if (error instanceof KafkaError) return error
      throw error
    }
  })
}

export function inPartitionOrder(a: Assigned, b: Assigned): number {
  return a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1
}

/**
 * Returns the new offsets, each within its partition's range. Without a `selection`, it covers all
 * partitions of the topics in `current`, or for a shift those that have an offset. The result may
 * be empty. Changes nothing. Throws UserError if the group is a stream application whose state does
 * not allow the reset.
 */
export async function planReset(
  requests: AdminRequests,
  group: string,
  current: readonly GroupOffset[],
  to: ResetTarget,
  selection?: readonly Selection[],
): Promise<ResetStep[]> {
  const known = current.filter(({ offset }) => offset >= 0)
  const offsets = new Map(
    known.map(({ topic, partition, offset }) => [`${topic}/${partition}`, offset]),
  )
  const isShift = typeof to === 'object' && 'shift' in to
  const wanted = selection ?? (isShift ? undefined : byTopic(current).map(([topic]) => ({ topic })))
  const steps: ResetStep[] = []
  for (const [topic, row] of byTopic(wanted ? await selected(requests, wanted) : known)) {
    const partitions = [...new Set(row.map(({ partition }) => partition))]
    const ranges = await lookUpRanges(requests, topic, partitions)
    const timed =
      typeof to === 'object' && 'timeMs' in to
        ? await lookUpOffsets(requests, { topic, partitions, at: to.timeMs })
        : undefined
    for (const { partition, earliest: start, latest: end } of ranges) {
      const step = {
        topic,
        partition,
        current: offsets.get(`${topic}/${partition}`) ?? null,
        start,
        end,
      }
      const offset = wantedOffset(step, to, timed?.get(partition) ?? -1)
      steps.push({ ...step, next: Math.min(Math.max(offset, start), end) })
    }
  }
  return checkedMoves(requests, group, steps, isShift)
}

async function selected(
  requests: AdminRequests,
  selection: readonly Selection[],
): Promise<Assigned[]> {
  const places: Assigned[] = []
  for (const { topic, partitions } of selection) {
    const leaders = await requests.retried(() => requests.leaders(topic))
    for (const partition of partitions ?? leaders.keys()) {
      if (partition < leaders.length) places.push({ topic, partition })
      else
        throw new KafkaError(
          UNKNOWN_TOPIC_OR_PARTITION,
          `topic ${topic} has no partition ${partition}`,
          true,
        )
    }
  }
  return places
}

function wantedOffset(step: Omit<ResetStep, 'next'>, to: ResetTarget, timed: number): number {
  if (typeof to === 'string') return to === 'earliest' ? step.start : step.end
  if ('offset' in to) return to.offset
  if ('timeMs' in to) return timed < 0 ? step.end : timed
  if (step.current !== null) return step.current + to.shift
  throw new UserError(
    `the group has no offset in ${step.topic}-${step.partition} that could be shifted`,
    1,
    { code: 'missing' },
  )
}

/**
 * Sets the offsets, and returns the error code of each step. Throws KafkaError if none succeeded,
 * with NON_EMPTY_GROUP if the group has members.
 */
export async function applyReset(
  requests: AdminRequests,
  { name, isShare }: Group,
  steps: readonly ResetStep[],
): Promise<number[]> {
  const moved = steps.filter(({ isKept }) => !isKept)
  if (moved.length === 0) return steps.map(() => 0)
  const found = await requests.retried(async () => {
    const results = await (isShare ? alterStartOffsets : commit)(requests, name, moved)
    const codes = new Map(
      results.flatMap(({ topic, partitions }) => {
        return partitions.map((one) => [`${topic}/${one.partitionIndex}`, one.errorCode] as const)
      }),
    )
    const outcomes = moved.map(({ topic, partition }) => codes.get(`${topic}/${partition}`) ?? -1)
    if (outcomes.includes(0) && !outcomes.some(isCoordinatorElsewhere)) return outcomes
    const code = outcomes.find((one) => one !== 0) ?? 0
    if (code === UNKNOWN_MEMBER_ID || code === NON_EMPTY_GROUP) {
      throw new KafkaError(
        NON_EMPTY_GROUP,
        `group ${name} has active members; stop them and try again`,
      )
    }
    if (code === POLICY_VIOLATION) {
      const text = `group ${name} has marks of dead letters that were replayed or discarded by key`
      throw new KafkaError(code, `${text}; replay or discard the remaining ones first`)
    }
    check(code, `failed to reset the offsets of group ${name}`)
    return outcomes
  }, true)
  let at = 0
  return steps.map(({ isKept }) => (isKept ? 0 : found[at++]!))
}

/** Like `applyReset`, but throws KafkaError unless every step succeeded. */
export async function applyWholeReset(
  requests: AdminRequests,
  group: Group,
  steps: readonly ResetStep[],
): Promise<void> {
  for (const [at, code] of (await applyReset(requests, group, steps)).entries()) {
    check(code, `the offset of ${steps[at]!.topic}-${steps[at]!.partition} was not reset`)
  }
}

async function commit(requests: AdminRequests, group: string, steps: readonly ResetStep[]) {
  const topics = commitTopicsOf(steps.map((step) => ({ ...step, offset: step.next })))
  const body = {
    groupId: group,
    generationIdOrMemberEpoch: -1,
    memberId: '',
    topics,
    isAdministrative: true,
  }
  const request = {
    to: { group },
    api: offsetCommit,
    body,
    newestVersion: COMMIT_BY_NAME,
    isChange: true,
  }
  return (await requests.send(request)).topics.map(({ name, partitions }) => ({
    topic: name,
    partitions,
  }))
}

async function alterStartOffsets(
  requests: AdminRequests,
  group: string,
  steps: readonly ResetStep[],
) {
  const topics = byTopic(steps).map(([topicName, row]) => ({
    topicName,
    partitions: row.map(({ partition, next }) => ({
      partitionIndex: partition,
      startOffset: next,
    })),
  }))
  const body = { groupId: group, topics }
  const response = await requests.send({
    to: { group },
    api: alterShareGroupOffsets,
    body,
    isChange: true,
  })
  return succeeded(response, `group ${group}`).responses.map(({ topicName, partitions }) => {
    return { topic: topicName, partitions }
  })
}
