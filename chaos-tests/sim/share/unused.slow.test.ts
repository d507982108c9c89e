/** Groups of all kinds on a node with default retention, while weeks pass. */
import assert from 'node:assert/strict'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { GROUP, Member, positionsOf } from './member.ts'
import { playQueues, SimQueue } from './sim-queue.ts'

const DAY_MS = 86_400_000
const CHECK_MS = 2000
const QUEUE_GROUP = { group: 'video-workers' }

/** The simulation passes this time quickly, because the node is frozen. It then restarts. */
async function stopFor(all: Operated, durationMs: number): Promise<void> {
  const { host } = all.node(1)
  host.freeze()
  await all.runFor(durationMs)
  host.thaw()
  await all.runFor(20_000)
  all.kill(1)
  await all.start(1)
  await all.runFor(3 * CHECK_MS)
}

/** Leaves a consumer group, a share group and the group of a queue, all without members. */
async function useGroups(all: Operated): Promise<void> {
  await all.make('events', [1])
  await all.commit('readers', 'events', 0)
  const client = all.connect()
  const member = new Member(client, 'a', all.image!.topics.get('events')!.id)
  await all.ask(member.join('events'))
  await all.ask(member.fetch(1))
  const q = await SimQueue.open(all)
  const worker = await q.work(QUEUE_GROUP, () => {})
  await all.runFor(2000)
  await worker.close()
  await client.close()
  await all.runFor(60_000)
}

async function census(all: Operated) {
  const { census, groups } = all.node(1).running!
  const { reported, watched } = await all.ask(census.take())
  const monitored = new Set([...reported.keys(), ...watched.keys()])
  const stored = [...groups.stats()].map(({ groupId }) => groupId)
  return { stored: stored.sort(), monitored: [...monitored].sort() }
}

function scenario(name: string, play: (all: Operated) => Promise<void>): void {
  const settings = { 'offsets.retention.check.interval.ms': `${CHECK_MS}` }
  it(name, () => playQueues(name, play, { nodes: 1, settings })).timeout('2m')
}

describe('chaos-tests/sim: unused groups', () => {
  const ALL = ['readers', QUEUE_GROUP.group, GROUP]

  scenario('keep their positions, and leave the metrics after seven days', async (all) => {
    await useGroups(all)
    await stopFor(all, 6 * DAY_MS)
    assert.deepEqual(await census(all), { stored: ALL, monitored: ALL })
    await stopFor(all, 30 * DAY_MS)
    assert.deepEqual(await census(all), { stored: ALL, monitored: [QUEUE_GROUP.group] })
    assert.equal(await all.committed('readers'), 0)
    assert.deepEqual(await positionsOf(all), [{ startOffset: 0, lag: 0 }])
  })

  scenario('are deleted beyond their budget, unless they hold jobs', async (all) => {
    await useGroups(all)
    all.node(1).settings = { 'client.state.max.bytes': '1000' }
    await stopFor(all, 6 * DAY_MS)
    assert.deepEqual((await census(all)).stored, ALL)
    const groupBytes = () => all.node(1).running!.clientState.usage().bytesByKind.groups
    const before = groupBytes()
    await stopFor(all, 2 * DAY_MS)
    assert.deepEqual((await census(all)).stored, [QUEUE_GROUP.group])
    await all.says(1, /group\.unused_deleted.*"workers"/)
    assert.ok(groupBytes() < before)
  })
})
