/** A consumer group member that joins, consumes, commits and sometimes leaves. */
import type { Cluster } from '../../../libraries/client/cluster.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import type { CommittedPosition } from '../../../libraries/client/group/offsets.ts'
import { GroupMember } from '../../../libraries/client/group-member.ts'
import type { Commit } from '../../checkers/history.ts'
import type { ClientContext } from './client-context.ts'
import { COOPERATIVE } from './cooperative-assignor.ts'
import { type PartitionOffset, Reading } from './readers.ts'

export interface MemberSpec {
  readonly kind: 'member'
  readonly group: string
  readonly topic: string
  readonly pauseMs: number
  readonly timeoutMs: number
  readonly sessionTimeoutMs: number
  /** Probability of committing after a poll. */
  readonly commitChance: number
  /** Probability of leaving the group after a poll, and then rejoining. */
  readonly leaveChance: number
  /** Whether the member uses static membership (`group.instance.id`). */
  readonly isStatic?: boolean
  /** Whether the member keeps consuming and committing during a rebalance (KIP-429). */
  readonly isCooperative?: boolean
}

export async function runMember(context: ClientContext, spec: MemberSpec): Promise<void> {
  const instance = spec.isStatic === true ? { instanceId: instanceOf(context) } : {}
  for (let life = 0; !context.isOver; life++) {
    const cluster = context.connect(spec.timeoutMs)
    const member = new GroupMember(cluster, {
      group: spec.group,
      topics: [spec.topic],
      sessionTimeoutMs: spec.sessionTimeoutMs,
      heartbeatMs: Math.floor(spec.sessionTimeoutMs / 4),
      ...instance,
      ...(spec.isCooperative === true ? { assignor: COOPERATIVE } : {}),
    })
    try {
      await live(context, spec, { cluster, member, life })
    } catch {
      await context.pause(100)
    }
    await member.close().catch(() => undefined)
    await cluster.close()
    await context.pause(context.random.below(300))
  }
}

/** Returns an instance ID that stays the same across restarts of the client. */
const instanceOf = ({ name }: ClientContext): string => name.replace(/\..*/, '')

async function live(
  context: ClientContext,
  spec: MemberSpec,
  deps: { cluster: Cluster; member: GroupMember; life: number },
): Promise<void> {
  const { recorder, random } = context
  const { cluster, member } = deps
  const consumer = new Fetcher(cluster, { startAt: 'earliest', maxWaitMs: 100 })
  let reading: Reading | undefined
  let lossCount = 0
  for (let round = 0; !context.isOver; round++) {
    const startMs = recorder.nowMs
    let joinedMs = startMs
    let joinedLossCount = lossCount
    // A cooperative member keeps reading during the join, and may see its result much later.
    const joining = positionsAfterJoin(context, member).finally(() => {
      joinedMs = recorder.nowMs
      joinedLossCount = member.lossCount
    })
    if (spec.isCooperative === true && reading !== undefined) {
      const isLost = () => member.lossCount > lossCount
      await readMeanwhile(context, spec, { member, reading, joining, isLost })
    }
    const assignment = await joining
    if (member.lossCount > lossCount) reading = undefined
    lossCount = member.lossCount
    const { memberId, generation } = member.identity
    const session = `${context.name}/${deps.life}/${round}`
    recorder.add({
      op: 'assign',
      client: context.name,
      group: spec.group,
      generation,
      member: memberId,
      ...(spec.isStatic === true ? { instance: instanceOf(context) } : {}),
      owned: assignment.map(({ topic, partition, offset }) => {
        return { topic, partition, offset: offset ?? -1 }
      }),
      startMs,
      endMs: joinedMs,
    })
    // The member was removed from the group after this join, so it has already lost the assignment.
    // The classic protocol does not check ownership, so a commit would overwrite the new owner's
    // offset.
    if (member.lossCount > joinedLossCount) continue
    const before: readonly PartitionOffset[] = reading?.places ?? []
    if (member.mustRejoin) await commitRevoked(context, spec, { member, before, assignment })
    reading = new Reading(context, session, consumer)
    await reading.assign(
      assignment.map((one) =>
        spec.isCooperative === true ? (findPartition(before, one) ?? one) : one,
      ),
    )
    while (!member.mustRejoin && !context.isOver) {
      if (!(await reading.poll())) await context.pause(100)
      // Simulate processing time before the commit, during which the group may rebalance.
      await context.rest(spec.pauseMs)
      if (random.chance(spec.commitChance)) await commit(context, spec, member, reading.places)
      if (random.chance(spec.leaveChance)) return
    }
  }
}

/** Joins again if the member is removed while it waits for its committed offsets. */
async function positionsAfterJoin(context: ClientContext, member: GroupMember) {
  for (; ; await context.pause(50)) {
    const assigned = await member.join()
    const { lossCount } = member
    const positions = await member.committed(assigned)
    if (lossCount === member.lossCount) return positions
  }
}

/** Keeps consuming until the join succeeds or fails, or the member loses its assignment. */
async function readMeanwhile(
  context: ClientContext,
  spec: MemberSpec,
  deps: {
    member: GroupMember
    reading: Reading
    joining: Promise<unknown>
    isLost: () => boolean
  },
): Promise<void> {
  const { member, reading, joining, isLost } = deps
  let isJoining = true
  const joined = () => {
    isJoining = false
  }
  joining.then(joined, joined)
  while (isJoining && !isLost() && !context.isOver) {
    if (!(await reading.poll())) await context.pause(100)
    const isCommitted = context.random.chance(spec.commitChance)
    if (isCommitted && isJoining && !isLost()) await commit(context, spec, member, reading.places)
    await context.rest(spec.pauseMs)
  }
}

/** Commits the offsets of revoked partitions, so that their next owners resume from there. */
async function commitRevoked(
  context: ClientContext,
  spec: MemberSpec,
  deps: {
    member: GroupMember
    before: readonly PartitionOffset[]
    assignment: readonly CommittedPosition[]
  },
): Promise<void> {
  const lost = deps.before.filter((one) => findPartition(deps.assignment, one) === undefined)
  await commit(context, spec, deps.member, lost)
}

function findPartition<T extends Pick<PartitionOffset, 'topic' | 'partition'>>(
  places: readonly T[],
  { topic, partition }: Pick<PartitionOffset, 'topic' | 'partition'>,
): T | undefined {
  return places.find((one) => one.topic === topic && one.partition === partition)
}

async function commit(
  context: ClientContext,
  spec: MemberSpec,
  member: GroupMember,
  offsets: readonly PartitionOffset[],
): Promise<void> {
  const { recorder } = context
  const { memberId, generation } = member.identity
  if (offsets.length === 0 || (member.mustRejoin && spec.isCooperative !== true)) return
  const entry = recorder.begin<Commit>({
    op: 'commit',
    client: context.name,
    group: spec.group,
    generation,
    member: memberId,
    offsets,
    startMs: recorder.nowMs,
    outcome: 'unknown',
  })
  try {
    const isCommitted = await member.commit(offsets)
    entry.endMs = recorder.nowMs
    if (isCommitted) entry.outcome = 'ok'
    // A commit made during a join may have been sent with the next generation.
    entry.generation = Math.max(generation, member.identity.generation)
  } catch (error) {
    recorder.failed(entry, error)
    throw error
  }
}
