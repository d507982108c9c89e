import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SimWorld } from '../../../base/sim/world.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import type { GroupStats } from '../../../kafka/coordinator/group/group-reads.ts'
import { Offsets } from '../../../kafka/coordinator/group/offsets.ts'
import { configKey, EMPTY_IMAGE, RESOURCE } from '../../../kafka/metadata/image/image.ts'
import { GroupCensus } from './group-census.ts'

function groupOf(
  groupId: string,
  topic: string,
  offset: number,
  commitTimestamp: number,
): GroupStats {
  const commit = {
    offset,
    commitTimestamp,
    leaderEpoch: -1,
    metadata: '',
    expireTimestamp: -1,
    topicId: '',
    firstPartitionCount: 1,
  }
  const offsets = new Offsets()
  offsets.replay({ type: 'offset-commit', group: groupId, topic, partition: 0, value: commit })
  return {
    groupId,
    offsets: offsets.of(groupId),
    kind: 'classic',
    state: 'Empty',
    memberCount: 0,
    waitingJoins: 0,
    isUnused: false,
    countAssigned: () => 80,
    rebalancingMs: undefined,
  }
}

describe('node/health/samples/group-census', () => {
  const random = new SimRandom(String(SEED))
  const abandoned = Array.from({ length: 5000 }, (_, at) =>
    groupOf(`socket-${at}`, 'chat', random.pick([5, 6, 7]), random.pick([10, 20, 30])),
  )
  const notable = [
    { ...groupOf('active', 'chat', 9, 0), memberCount: 1 },
    groupOf('furthest-behind', 'chat', 4, 0),
    groupOf('only-reader', 'orders', 9, 0),
    groupOf('just-stopped', 'chat', 9, 40),
  ]
  const all = abandoned.toSpliced(2500, 0, ...notable)

  async function take(reported: number) {
    const world = new SimWorld(1)
    const { clock } = world.host('node').world
    const groups = { stats: () => all }
    const census = new GroupCensus(
      { clock, groups, image: () => EMPTY_IMAGE },
      { reported, active: 1000, recent: 110 },
    )
    const result = await world.complete(census.take(), 1000)
    let visits = 0
    await world.complete(
      census.each(() => visits++),
      1000,
    )
    assert.equal(visits, all.length, 'no limit shortens a list of groups')
    return result
  }

  it('watches a bounded number of live groups, with the earlier ones and a stuck one', async () => {
    const world = new SimWorld(1)
    const { clock } = world.host('node').world
    const live = (group: GroupStats) => ({ ...group, memberCount: 1 })
    const present = [groupOf('old', 'chat', 0, 0), live(groupOf('service', 'chat', 9, 0))]
    const census = new GroupCensus(
      { clock, groups: { stats: () => present }, image: () => EMPTY_IMAGE },
      { reported: Infinity, active: 1000, recent: 110 },
    )
    await world.complete(census.take(), 1000)
    present.unshift(...abandoned.map(live), live(groupOf('stuck', 'chat', 1, 0)))
    const { watched } = await world.complete(census.take(), 1000)
    assert.deepEqual([watched.size, watched.has('service'), watched.has('stuck')], [12, true, true])
  })

  it('reports every group within its limit', async () => {
    assert.equal((await take(2 * all.length)).reported.size, all.length)
  })

  it('does not let abandoned groups hide another one, and still counts them', async () => {
    const { watched, reported, counts } = await take(1000)
    for (const { groupId } of notable) assert.ok(watched.has(groupId), groupId)
    assert.deepEqual([reported.size, counts[0]!.count], [13, all.length])
  })

  it('lets no group that a prefix declares displace the others', async () => {
    const configs = EMPTY_IMAGE.configs.draft()
    for (const name of ['socket-*', 'furthest-*']) {
      configs.set(configKey(RESOURCE.group, name), new Map([['lag.max.wait.ms', '-1']]))
    }
    const image = { ...EMPTY_IMAGE, configs: configs.finish() }
    const ahead = { ...groupOf('ahead', 'chat', 10, 0), memberCount: 1 }
    const world = new SimWorld(1)
    const deps = { clock: world.host('node').world.clock, image: () => image }
    const census = new GroupCensus(
      { ...deps, groups: { stats: () => [...all, ahead] } },
      { reported: 100, active: 1000, recent: 110 },
    )
    const { watched } = await world.complete(census.take(), 1000)
    for (const name of ['active', 'ahead', 'just-stopped']) assert.ok(watched.has(name), name)
  })
})
