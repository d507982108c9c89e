/** Compares groups that use the consumer protocol (KIP-848): epochs, commits and errors. */
import { offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { offsetFetch } from '../../../base/wire/messages/09-offset-fetch.ts'
import { heartbeat } from '../../../base/wire/messages/12-heartbeat.ts'
import { leaveGroup } from '../../../base/wire/messages/13-leave-group.ts'
import { describeGroups } from '../../../base/wire/messages/15-describe-groups.ts'
import { deleteGroups } from '../../../base/wire/messages/42-delete-groups.ts'
import { offsetDelete } from '../../../base/wire/messages/47-offset-delete.ts'
import { consumerGroupHeartbeat } from '../../../base/wire/messages/68-consumer-group-heartbeat.ts'
import { consumerGroupDescribe } from '../../../base/wire/messages/69-consumer-group-describe.ts'
import type { Written } from '../../../base/wire/schema.ts'
import { waitForCoordinator } from './groups.ts'
import { type Side, versionsOf } from './side.ts'

type Beat = Written<typeof consumerGroupHeartbeat.request>
type Changes = Readonly<Record<string, Partial<Beat>>>

const TOPIC = 'consumer-topic'
const BEAT = [consumerGroupHeartbeat, 1] as const

/** The changes to a valid join. Each one is sent to a group of its own. */
const JOINS: Changes = {
  valid: {},
  'no group': { groupId: '' },
  'a blank group': { groupId: ' ' },
  'a blank member': { memberId: ' ' },
  'an empty instance': { instanceId: '' },
  'an empty rack': { rackId: '' },
  'no timeout': { rebalanceTimeoutMs: -1 },
  'a negative timeout': { rebalanceTimeoutMs: -2 },
  'no subscription': { subscribedTopicNames: null },
  'an empty subscription': { subscribedTopicNames: [] },
  'an unknown topic': { subscribedTopicNames: ['nope'] },
  'an invalid topic': { subscribedTopicNames: ['a b', ''] },
  'a topic twice': { subscribedTopicNames: [TOPIC, TOPIC] },
  'no owned partitions': { topicPartitions: null },
  'the range assignor': { serverAssignor: 'range' },
  'an unknown assignor': { serverAssignor: 'sticky' },
  'an empty assignor': { serverAssignor: '' },
  'an invalid pattern': { subscribedTopicRegex: '(' },
  'a backreference': { subscribedTopicRegex: String.raw`(a)\1` },
  'an empty pattern': { subscribedTopicRegex: '' },
  'epoch 1': { memberEpoch: 1 },
  'epoch -1': { memberEpoch: -1 },
  'epoch -2': { memberEpoch: -2 },
  'epoch -2 with an instance': { memberEpoch: -2, instanceId: 'one' },
  'epoch -3': { memberEpoch: -3 },
}

/** The changes to a valid heartbeat of the static member `a`, whose epoch is 2. */
const HEARTBEATS: Changes = {
  valid: {},
  'without the instance': { instanceId: null },
  'a stale epoch': { memberEpoch: 1 },
  'a future epoch': { memberEpoch: 9 },
  'an unknown member': { memberId: 'b', instanceId: null },
  'an unknown instance': { instanceId: 'two' },
  "another's instance": { memberId: 'b' },
  'an unknown assignor': { serverAssignor: 'sticky' },
  'an invalid pattern': { subscribedTopicRegex: '[' },
  'leaving as an unknown member': { memberId: 'b', instanceId: null, memberEpoch: -1 },
  "leaving with another's instance": { memberId: 'b', memberEpoch: -2 },
  'leaving with an unknown instance': { instanceId: 'two', memberEpoch: -2 },
}

function join(groupId: string, rest: Partial<Beat> = {}): Beat {
  const subscription = { subscribedTopicNames: [TOPIC], topicPartitions: [] }
  const member = { memberId: 'a', memberEpoch: 0, rebalanceTimeoutMs: 60_000 }
  return { groupId, ...member, ...subscription, ...rest }
}

function describe(side: Side, label: string, groupId: string): Promise<unknown> {
  const body = { groupIds: [groupId], includeAuthorizedOperations: false }
  return side.ask(label, [consumerGroupDescribe, 1], body)
}

export async function consumerGroups(side: Side): Promise<void> {
  await waitForCoordinator(side)
  await side.makeTopics([{ name: TOPIC, partitions: 2 }, { name: 'unsubscribed' }])
  for (const at of versionsOf(consumerGroupHeartbeat)) {
    for (const [label, change] of Object.entries(JOINS)) {
      await side.ask(`join: ${label}`, at, join(`v${at[1]}-${label}`, change))
    }
  }
  await side.ask('join: no member', BEAT, join('no member', { memberId: '' }))
  await staticMembers(side)
  await rebalancing(side)
  await administering(side)
}

async function staticMembers(side: Side): Promise<void> {
  const groupId = 'static'
  const member = { groupId, memberId: 'a', instanceId: 'one' }
  const ask = (label: string, body: Beat) => side.ask(`static: ${label}`, BEAT, body)
  await ask('join', join(groupId, member))
  const topicPartitions = [{ topicId: side.topicId(TOPIC), partitions: [0, 1] }]
  for (const [label, change] of Object.entries(HEARTBEATS)) {
    await ask(label, { ...member, memberEpoch: 2, topicPartitions, ...change })
  }
  const replacement = join(groupId, { ...member, memberId: 'b' })
  await ask('replace too early', replacement)
  await ask('join again', join(groupId, member))
  await ask('leave', { ...member, memberEpoch: -2 })
  await describe(side, 'static: left', groupId)
  await ask('heartbeat after leaving', { ...member, memberEpoch: 2 })
  await commits(side, 'static: left', groupId, [['a', 2]])
  await ask('replace', replacement)
  await ask('heartbeat of the replaced member', { ...member, memberEpoch: 2 })
  await commits(side, 'static: replaced', groupId, [
    ['a', 2],
    ['b', 1],
    ['b', 2],
  ])
  await ask('leave for good', { ...member, memberId: 'b', memberEpoch: -1 })
  await describe(side, 'static: empty', groupId)
}

/** With the range assignor, static member `a` keeps partition 0 and hands partition 1 to `b`. */
async function rebalancing(side: Side): Promise<void> {
  const groupId = 'rebalancing'
  const step = async (label: string, body: Beat) => {
    await side.ask(label, BEAT, body)
    await describe(side, label, groupId)
    const claims = ['a', 'b'].flatMap((id) => [1, 2, 3, 4].map((epoch) => [id, epoch] as const))
    await commits(side, label, groupId, claims)
  }
  const joining = (memberId: string) =>
    join(groupId, { memberId, instanceId: memberId, serverAssignor: 'range' })
  const owning = (memberId: string, memberEpoch: number, partitions: number[]): Beat => {
    const topicPartitions = [{ topicId: side.topicId(TOPIC), partitions }]
    return { groupId, memberId, memberEpoch, topicPartitions }
  }
  await step('a joins', joining('a'))
  await step('b joins', joining('b'))
  await step('a is told to revoke', owning('a', 2, [0, 1]))
  await step('a revokes', owning('a', 2, [0]))
  await step('a repeats its request', owning('a', 2, [0]))
  await step('a claims too much', owning('a', 2, [0, 1]))
  await step('b receives the partition', owning('b', 3, []))
  await step('b unsubscribes', { ...owning('b', 3, [1]), subscribedTopicNames: [] })
  await step('b leaves', { groupId, memberId: 'b', memberEpoch: -1 })
}

/** Commits and fetches the offsets of both partitions, once for each member ID and epoch. */
async function commits(
  side: Side,
  step: string,
  groupId: string,
  claims: readonly (readonly [memberId: string, memberEpoch: number])[],
  version = 9,
): Promise<void> {
  for (const [memberId, memberEpoch] of claims) {
    const label = `${step}: '${memberId}' with epoch ${memberEpoch}`
    for (const partitionIndex of [0, 1]) {
      await side.ask(`${label} for partition ${partitionIndex}`, [offsetCommit, version], {
        groupId,
        memberId,
        generationIdOrMemberEpoch: memberEpoch,
        topics: [
          {
            name: TOPIC,
            partitions: [{ partitionIndex, committedOffset: 0, committedMetadata: '' }],
          },
        ],
      })
    }
    const groups = [{ groupId, memberId, memberEpoch, topics: [] }]
    await side.ask(label, [offsetFetch, 9], { groups })
  }
}

async function administering(side: Side): Promise<void> {
  const groupId = 'administered'
  const groupIds = [groupId, 'nope', '']
  const administer = async (state: string) => {
    for (const at of versionsOf(consumerGroupDescribe)) {
      await side.ask(state, at, { groupIds, includeAuthorizedOperations: true })
    }
    for (const at of versionsOf(describeGroups)) await side.ask(state, at, { groups: [groupId] })
    const claims = [['', -1] as const, ['a', -1] as const, ['a', 2] as const, ['x', 2] as const]
    await commits(side, state, groupId, claims)
    await commits(side, `${state}, old version`, groupId, claims, 8)
    const partitions = [{ partitionIndex: 0 }]
    const topics = [TOPIC, 'unsubscribed'].map((name) => ({ name, partitions }))
    await side.ask(state, [offsetDelete, 0], { groupId, topics })
    await side.ask(state, [heartbeat, 4], { groupId, memberId: 'a', generationId: 2 })
    await side.ask(state, [deleteGroups, 2], { groupsNames: [groupId] })
    const members = ['one', 'two'].map((groupInstanceId) => ({ memberId: '', groupInstanceId }))
    await side.ask(state, [leaveGroup, 5], { groupId, members })
  }
  await side.probe(consumerGroupHeartbeat, join(groupId, { instanceId: 'one', rackId: 'r' }))
  await administer('with a member')
  await administer('empty')
  await describe(side, 'deleted', groupId)
}
