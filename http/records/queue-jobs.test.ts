import assert from 'node:assert/strict'
import { ID_HEADER } from '../../base/wire/messages/1000-queue-jobs.ts'
import { alterConfigs } from '../../libraries/client/admin/configs.ts'
import { DeadLetters } from '../../libraries/client/admin/dead-letters.ts'
import { pauseQueue } from '../../libraries/client/admin/queues.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { type ApiCluster, startApiCluster } from '../testing/api-cluster.ts'
import { startQueues } from '../testing/failed-queues.ts'

describe('http/records/queue-jobs', () => {
  let cluster: ApiCluster
  before(async () => {
    cluster = await startApiCluster(1, {
      'offsets.topic.num.partitions': '1',
      'share.coordinator.state.topic.num.partitions': '1',
    })
  })
  after(() => cluster.stop())

  it('counts, replays and discards the letters of each queue of a group', async () => {
    const { api } = cluster.nodes[0]!
    const client = cluster.client()
    const group = 'workers'
    const queues = await startQueues(cluster, group, ['a', 'b'])
    await queues.fail('a', [group, 'other'])
    await queues.fail('b', [group, 'other', group, group])
    const expectFailed = async (count: number) => {
      const own = ['a', 'b'].map(async (queue) =>
        (await DeadLetters.of(client, queue, { group }))!.count(),
      )
      const [ofA, ofB] = await Promise.all(own)
      assert.deepEqual(
        [(await api.call('queueJobs', { group })).failed, ofA! + ofB!],
        [count, count],
      )
    }
    await expectFailed(4)
    const replay = () =>
      api.call('replayJobs', { topic: 'dlq.b', jobs: [{ partition: 0, offset: '2' }] })
    const replays = await Promise.all([replay(), replay()])
    assert.deepEqual(replays.map(({ isApplied }) => isApplied).sort(), [false, true])
    await expectFailed(3)
    await api.call('discardJobs', { group })
    await expectFailed(0)
  })

  it('cancels only the jobs of a key that its preview has shown', async () => {
    const { api } = cluster.nodes[0]!
    const [group, topic] = ['cancellers', 'm']
    const queues = await startQueues(cluster, group, [topic])
    await alterConfigs(remoteRequests(cluster.client()), { topic }, { 'queue.enable': 'true' })
    for (const key of 'abaa') await queues.fail(topic, [group], key)
    const { plan, summary } = await api.call('cancelJobs', { topic, key: 'a', dryRun: true })
    assert.equal(summary, 'Cancel 3 waiting jobs and 0 running jobs with key a of queue m.')
    await queues.fail(topic, [group], 'a')
    assert.equal((await api.call('cancelJobs', { topic, key: 'a', plan })).removed, 3)
    assert.equal((await api.call('queueJobs', { group })).waiting, 2)
    assert.equal((await api.call('cancelJobs', { topic, id: 'none' })).isApplied, false)
    await assert.rejects(api.call('cancelJobs', { topic }), { status: 400 })
  })

  it('keeps and reports a dead letter whose ID is in use', async () => {
    const { api } = cluster.nodes[0]!
    const group = 'syncers'
    const queues = await startQueues(cluster, group, ['j'])
    await queues.fail('j', [group, group], 'key', 0, [{ key: ID_HEADER, value: Buffer.from('id') }])
    await queues.fail('j', [group])
    assert.equal((await api.call('replayQueue', { group })).failed, 1)
    assert.deepEqual(await queues.valuesFrom('j', 3), [0, 2])
    assert.equal((await api.call('queueJobs', { group })).failed, 1)
  })

  it('lists the longest backlogs, and knows which letters were discarded by key', async () => {
    const { api } = cluster.nodes[0]!
    const group = 'hooks'
    const queues = await startQueues(cluster, group, ['e'])
    await queues.fail('e', [group], 'small')
    await queues.fail('e', [group, group], 'large')
    const { items, isComplete } = await api.call('queueKeys', { group })
    const rows = items.map(({ queue, key, waiting }) => `${queue} ${key} ${waiting}`)
    assert.deepEqual([rows, isComplete], [['e large 2', 'e small 1'], true])
    await (await DeadLetters.of(cluster.client(), 'e', { group, key: 'large' }))!.discard()
    assert.equal((await api.call('queueJobs', { group })).failed, 1)
    const { jobs } = await api.call('failedJobs', { topic: 'dlq.e', group })
    const states = jobs.map(({ record, isReplayed }) => `${record.key!.text} ${isReplayed}`)
    assert.deepEqual(states.sort(), ['large true', 'large true', 'small false'])
  })

  it('lists, replays and discards by key or singly, and leaves the other jobs', async () => {
    const { api } = cluster.nodes[0]!
    const [group, queue] = ['tenants', 'k']
    const queues = await startQueues(cluster, group, [queue])
    const topic = (await api.call('group', { group })).deadLetterTopics![0]!
    const keys = ['a', 'b', '7', 'a', 'ab', 'b', 'a', '7.0']
    for (const key of keys) await queues.fail(queue, [group, 'others'], key)
    const pending = async (key?: string, limit?: number) => {
      const { jobs } = await api.call('failedJobs', { topic, group, key, limit, pending: true })
      return jobs.map(({ record }) => record.key!.text).sort()
    }
    assert.deepEqual([await pending('a'), await pending('7')], [['a', 'a', 'a'], ['7']])
    const { plan } = await api.call('discardJobs', { group, key: 'b', dryRun: true })
    await queues.fail(queue, [group], 'b')
    await api.call('discardJobs', { group, key: 'b', plan })
    assert.equal((await api.call('replayQueue', { group, key: 'a' })).summary, 'Replayed 3 jobs.')
    assert.deepEqual(await queues.valuesFrom(queue, 17), [0, 6, 12])
    await api.call('discardJobs', { group, topic, job: { partition: 0, offset: '14' } })
    assert.deepEqual(
      [await pending(), await pending(undefined, 2)],
      [
        ['7', 'ab', 'b'],
        ['ab', 'b'],
      ],
    )
    const listed = (await api.call('queues', { search: group })).items[0]!
    assert.deepEqual([listed.failedAtMost, listed.isFailedExact], ['3', true])
    assert.equal(await (await DeadLetters.of(cluster.client(), queue, { group }))!.count(), 3)
    await api.call('discardJobs', { group })
    assert.deepEqual(await pending(), [])
  })

  it('keeps a job that a replay by key has left out', async () => {
    const { api } = cluster.nodes[0]!
    const group = 'clashing'
    const queues = await startQueues(cluster, group, ['l'])
    await queues.fail('l', [group, group], 'key', 0, [{ key: ID_HEADER, value: Buffer.from('id') }])
    await queues.fail('l', [group])
    assert.equal((await api.call('replayQueue', { group, key: 'key' })).failed, 1)
    assert.equal((await api.call('queueJobs', { group })).failed, 1)
  })

  it('discards and replays only the previewed jobs, in order', async () => {
    const { api } = cluster.nodes[0]!
    const group = 'mailers'
    const queues = await startQueues(cluster, group, ['c', 'd'])
    const failed = async () => (await api.call('queueJobs', { group })).failed
    await queues.fail('c', [group, group])
    await queues.fail(
      'd',
      Array.from({ length: 60 }, (_, at) => (at % 2 === 0 ? group : 'other')),
    )
    const discard = await api.call('discardJobs', { group, topic: 'dlq.c', dryRun: true })
    const replay = await api.call('replayQueue', { group, topic: 'dlq.d', dryRun: true })
    assert.match(replay.command, /^odradek queue replay d .*--before=0:60 /)
    await queues.fail('c', [group, group])
    await queues.fail('d', [group])
    await api.call('discardJobs', { group, topic: 'dlq.c', plan: discard.plan })
    assert.equal(await failed(), 2 + 31)
    for (let { plan } = replay; plan !== undefined;) {
      plan = (await api.call('replayQueue', { group, plan })).rest
    }
    assert.deepEqual(
      await queues.valuesFrom('d', 61),
      Array.from({ length: 30 }, (_, at) => 2 * at),
    )
    assert.equal(await failed(), 2 + 1)
    const { events } = await api.call('timeline', { categories: ['admin'] })
    assert.ok(!events.some(({ event }) => event === 'group.offsets_reset'))
  })

  it('selects the oldest jobs of all partitions, and prints their end offsets', async () => {
    const { api } = cluster.nodes[0]!
    const group = 'spread'
    const queues = await startQueues(cluster, group, ['f'], 3)
    const partitions = [2, 2, 0, 1, 2, 1, 1, 0, 0, 2, 0]
    for (const partition of partitions) await queues.fail('f', [group], 'key', partition)
    for (let limit = 1; limit <= partitions.length + 1; limit++) {
      const { command } = await api.call('replayQueue', { group, limit, dryRun: true })
      const oldest = Map.groupBy(partitions.slice(0, limit).sort(), (one) => one)
      const ends = [...oldest].map(([partition, { length }]) => `${partition}:${length}`)
      assert.equal(/--before=(\S+)/.exec(command)?.[1], ends.join())
    }
    const { command } = await api.call('discardJobs', { group, dryRun: true })
    assert.match(command, / --before=0:4,1:3,2:4 /)
  })

  it('lists failed jobs without using up the searches of the user', async () => {
    const { api } = cluster.nodes[0]!
    const group = 'polled'
    await (await startQueues(cluster, group, ['g'])).fail('g', [group])
    const lists = Array.from({ length: 6 }, () => api.call('failedJobs', { topic: 'dlq.g', group }))
    const search = api.call('records', { topic: 'g', text: '0' })
    await Promise.all([...lists, search])
  })

  it('names the paused queues, and leaves discarded jobs out of the list of queues', async () => {
    const { api } = cluster.nodes[0]!
    const group = 'partly'
    const queues = await startQueues(cluster, group, ['h', 'i'])
    await queues.fail('h', [group, group])
    await queues.fail('i', [group])
    await pauseQueue(remoteRequests(cluster.client()), { queue: 'i', group }, true)
    await api.call('discardJobs', { group, topic: 'dlq.h' })
    const listed = (await api.call('queues', {})).items.find((one) => one.group === group)!
    assert.deepEqual([listed.pausedQueues, listed.failedAtMost], [['i'], '1'])
    assert.deepEqual((await api.call('queueJobs', { group })).pausedQueues, ['i'])
  })
})
