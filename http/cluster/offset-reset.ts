/** Previews and applies a reset of a group's offsets. */

import { UserError } from '../../base/errors.ts'
import { counted } from '../../base/units.ts'
import {
  COORDINATOR_NOT_AVAILABLE,
  errorName,
  NON_EMPTY_GROUP,
  NONE,
} from '../../base/wire/errors.ts'
import { findCoordinator } from '../../kafka/api/10-find-coordinator.ts'
import {
  applyReset,
  planReset,
  type ResetStep,
  type ResetTarget,
} from '../../libraries/client/admin/offsets.ts'
import { GROUP_KEY } from '../../libraries/client/coordinator.ts'
import type { OffsetReset } from '../api/groups.ts'
import type { RequestOf } from '../api/routes.ts'
import {
  expectPermission,
  HttpError,
  invalidRequest,
  kafkaError,
  planOutdated,
} from '../server/errors.ts'
import type { ApiContext } from '../server/handlers.ts'
import { adminRequests } from './admin-requests.ts'
import type { Position } from './group-queries.ts'
import { activeMembersMessage, findGroup } from './groups.ts'
import { int64Of } from './lists.ts'
import { retried } from './retries.ts'
import { OFFSETS_TOPIC, type UserCluster } from './user-cluster.ts'

type Request = RequestOf<'resetOffsets'>

/** The latest time that a JavaScript date can hold. */
const TIMESTAMP_MS_MAX = 8.64e15

export async function resetOffsets(
  request: Request,
  { cluster }: ApiContext,
): Promise<OffsetReset> {
  const { group, dryRun = false } = request
  checkRequest(request)
  expectPermission(cluster.permissions, 'read', 'group', group)
  // Resetting a topic's offsets creates the group, which sets where its first consumer starts.
  const finding = findGroup(cluster, group)
  const found = await (request.topic === undefined ? finding : finding.catch(unlessMissing))
  const fresh = await plan(request, found?.positions ?? [], cluster)
  const steps = request.plan === undefined ? fresh : asPreviewed(fresh, request.plan)
  const blocker = found === undefined ? null : activeMembersMessage(found)
  if (blocker !== null && !dryRun) throw kafkaError(NON_EMPTY_GROUP, blocker)
  if (!dryRun && !cluster.image.topics.has(OFFSETS_TOPIC)) await createOffsetsTopic(cluster, group)
  const target = { name: group, isShare: found?.type === 'share' }
  const codes = dryRun ? [] : await applyReset(adminRequests(cluster), target, steps)
  return {
    isApplied: !dryRun,
    summary: summaryOf(group, steps),
    command: commandFor(cluster, request),
    plan: dryRun ? steps.map((step) => `${nameOf(step)} ${step.current} ${step.next}`) : undefined,
    blocker,
    partitions: steps.map(({ topic, partition, current, next, start, end }, at) => {
      const code = codes[at] ?? NONE
      return {
        topic,
        partition,
        currentOffset: int64Of(current),
        newOffset: String(next),
        startOffset: String(start),
        endOffset: String(end),
        error: code === NONE ? null : errorName(code),
      }
    }),
  }
}

const nameOf = ({ topic, partition }: ResetStep) => `${topic}-${partition}`

/** Keeps the previewed offsets, unless retention has passed them. */
function asPreviewed(
  fresh: readonly ResetStep[],
  previewed: NonNullable<Request['plan']>,
): ResetStep[] {
  const steps = new Map(fresh.map((step) => [nameOf(step), step]))
  const outdated = (name: string) => planOutdated(`The offsets of ${name} have changed`)
  const kept = previewed.map((line) => {
    const [, name, from, to] = /^(\S{1,260}) (\w+) (\d+)$/.exec(line) ?? []
    if (name === undefined) throw invalidRequest('`plan` must be the one of a dry run')
    const step = steps.get(name)
    if (step === undefined || String(step.current) !== from || Number(to) > step.end)
      throw outdated(name)
    steps.delete(name)
    return { ...step, next: Math.max(Number(to), step.start) }
  })
  const [added] = steps.keys()
  if (added !== undefined) throw outdated(added)
  return kept
}

/** Creates the offsets topic, as the first FindCoordinator request of a client does. */
function createOffsetsTopic(cluster: UserCluster, group: string): Promise<void> {
  const body = { keyType: GROUP_KEY, coordinatorKeys: [group] }
  return retried(cluster, async () => {
    await adminRequests(cluster).send({ to: 'any', api: findCoordinator, body })
    if (!cluster.image.topics.has(OFFSETS_TOPIC))
      throw kafkaError(COORDINATOR_NOT_AVAILABLE, `${OFFSETS_TOPIC} is being created; try again`)
    // This fails until the coordinator has loaded its partition.
    await findGroup(cluster, group).catch(unlessMissing)
  })
}

function unlessMissing(error: unknown): undefined {
  if (error instanceof HttpError && error.code === 'GROUP_ID_NOT_FOUND') return undefined
  throw error
}

function checkRequest({ to, value, topic, partitions }: Request): void {
  const takesValue = to !== 'earliest' && to !== 'latest'
  if (takesValue !== (value !== undefined)) {
    throw invalidRequest(`\`to=${to}\` ${takesValue ? 'requires' : 'takes no'} \`value\``)
  }
  if (to !== 'shift' && Number(value) < 0) throw invalidRequest('`value` must not be negative')
  if (to === 'timestamp' && Number(value) > TIMESTAMP_MS_MAX) {
    throw invalidRequest('`value` must be a time in milliseconds since 1970')
  }
  if (partitions !== undefined && (topic === undefined || partitions.length === 0)) {
    throw invalidRequest('`partitions` requires `topic`, and must not be empty')
  }
}

async function plan(
  request: Request,
  positions: readonly Position[],
  cluster: UserCluster,
): Promise<ResetStep[]> {
  const { group, topic, partitions } = request
  const current = positions.flatMap((one) =>
    one.offset === null ? [] : [{ ...one, offset: one.offset }],
  )
  if (topic === undefined) {
    if (current.length === 0)
      throw invalidRequest(`Group ${group} has no committed offsets; specify \`topic\``)
    for (const name of new Set(current.map((one) => one.topic))) cluster.topic(name, 'read')
  } else {
    const count = cluster.topic(topic, 'read').partitions.length
    const missing = partitions?.find((index) => index >= count)
    if (missing !== undefined) throw invalidRequest(`Topic ${topic} has no partition ${missing}`)
  }
  const selection = topic === undefined ? undefined : [{ topic, partitions }]
  return planReset(adminRequests(cluster), group, current, targetOf(request), selection).catch(
    (error) => {
      throw error instanceof UserError ? invalidRequest(error.message) : error
    },
  )
}

function targetOf({ to, value }: Request): ResetTarget {
  if (to === 'timestamp') return { timeMs: Number(value) }
  if (to === 'offset') return { offset: Number(value) }
  return to === 'shift' ? { shift: Number(value) } : to
}

function summaryOf(group: string, steps: readonly ResetStep[]): string {
  let [skipped, repeated] = [0, 0]
  for (const { current, next, start } of steps) {
    const distance = current === null ? 0 : next - Math.max(current, start)
    if (distance > 0) skipped += distance
    else repeated -= distance
  }
  const effects = [
    ...(skipped > 0 ? [`skips ${counted(skipped, 'offset')}`] : []),
    ...(repeated > 0 ? [`reads ${counted(repeated, 'offset')} again`] : []),
  ]
  const effect = effects.length === 0 ? '' : `, so that it ${effects.join(' and ')}`
  const { length } = steps.filter(({ current }) => current === null)
  const unknown =
    length === 0 || effect === ''
      ? ''
      : ` That does not count ${counted(length, 'partition')} without a committed offset.`
  return `Reset group ${group} in ${counted(steps.length, 'partition')}${effect}.${unknown}`
}

function commandFor(
  cluster: UserCluster,
  { group, topic, partitions, to, value = '' }: Request,
): string {
  const position =
    to === 'timestamp'
      ? new Date(Number(value)).toISOString()
      : { earliest: 'beginning', latest: 'end', offset: value, shift: value }[to]
  const topics = topic === undefined ? [] : (partitions?.map((at) => `${topic}:${at}`) ?? [topic])
  const selection = topics.map((one) => `--topic=${one}`)
  const move = to === 'shift' ? [`--shift=${position}`] : ['--to', position]
  return cluster.command('group reset', [group], [...move, ...selection])
}
