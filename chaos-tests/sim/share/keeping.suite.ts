/** A queue accepts only jobs that it can keep, and keeps failed jobs until they are settled. */
import assert from 'node:assert/strict'
import { messageOf } from '../../../base/errors.ts'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../../base/security/acls.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { createTopics } from '../../../base/wire/messages/19-create-topics.ts'
import { createAcls } from '../../../base/wire/messages/30-create-acls.ts'
import { lookUpRanges } from '../../../libraries/client/admin/offset-lookup.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { createTopic, writeConfigs } from '../../../libraries/client/admin/setup.ts'
import { deleteTopic } from '../../../libraries/client/admin/topics.ts'
import type { ReplayResult } from '../../../libraries/client/admin/types.ts'
import { partitionForKey } from '../../../libraries/client/partitioner.ts'
import { string } from '../../../libraries/client/topics/codec.ts'
import { type Handler, Reject } from '../../../libraries/queue/job.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { configure } from './member.ts'
import { playQueues, SimQueue } from './sim-queue.ts'

const SHORT = { 'retention.ms': '1000', 'segment.ms': '1000' }
const ACLS = {
  settings: {
    'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found': 'true',
  },
}
const NOT_A_QUEUE = { code: 'conflict', message: /queue\.enable=true/ }

const runFor = (all: Operated, ms: number) => all.cluster.sim.runFor(ms)
const idle = () => {}
const fail = () => Promise.reject(new Reject('no'))

/** Once a resource has an ACL, every other operation on it is denied. */
async function allow(
  all: Operated,
  resource: keyof typeof RESOURCES,
  resourceName: string,
  ...operations: (keyof typeof OPERATIONS)[]
): Promise<void> {
  const creations = operations.map((operation) => ({
    resourceType: RESOURCES[resource],
    resourceName,
    resourcePatternType: PATTERNS.literal,
    principal: 'User:*',
    host: '*',
    operation: OPERATIONS[operation],
    permissionType: PERMISSIONS.allow,
  }))
  await all.withClient((one) => one.request(undefined, createAcls, { creations }))
}

async function storedIn(all: Operated, q: SimQueue, topic: string): Promise<number> {
  const ranges = await all.ask(lookUpRanges(remoteRequests(q.client), topic))
  return ranges.reduce((sum, { earliest, latest }) => sum + latest - earliest, 0)
}

function scenario(name: string, play: (all: Operated) => Promise<void>, options = {}): void {
  it(name, () => playQueues(name, play, options)).timeout('2m')
}

describe('chaos-tests/sim: what a queue keeps', () => {
  describe('unfinished jobs', jobTests)
  describe('failed jobs', letterTests)
  describe('a replay into a handler', handlerTests)
})

function jobTests(): void {
  const unmarked = async (all: Operated) => {
    const q = new SimQueue(all, 'jobs')
    await all.ask(createTopic(q.client, 'jobs', 2, SHORT))
    await allow(all, 'cluster', 'kafka-cluster', 'alter')
    await allow(all, 'topic', 'jobs', 'read', 'write')
    await allow(all, 'topic', 'jobs.dlq', 'all')
    const tick = { value: Buffer.from('tick') }
    // No order of workers and writers makes the topic a queue.
    for (const call of [1, 2].flatMap(() => [
      () => q.work({}, idle),
      () => q.work({ group: 'other' }, idle),
      () => all.ask(q.add('job')),
      () => all.ask(q.add('job', { delay: '1h' })),
      () => all.ask(q.adder.schedule('tick', { everyMs: 1000 }, tick)),
    ])) {
      await assert.rejects(call, NOT_A_QUEUE)
    }
    assert.equal(await storedIn(all, q, 'jobs'), 0)
    await allow(all, 'topic', 'jobs', 'alterConfigs')
    await configure(all, { 'queue.enable': 'true' }, 'jobs')
    await all.ask(q.add('job'))
    await runFor(all, 30_000)
    const runs: string[] = []
    await q.work({}, (job) => runs.push(job))
    await q.drained()
    assert.deepEqual(runs, ['job'])
  }
  scenario('rejects jobs and workers until the topic has queue.enable', unmarked, ACLS)

  scenario('sets queue.enable for a client that may, unless it is false', async (all) => {
    const [added, worked, off] = ['a', 'w', 'off'].map((name) => new SimQueue(all, name))
    for (const q of [added!, worked!, off!]) await all.ask(createTopic(q.client, q.name, 1, SHORT))
    await configure(all, { 'queue.enable': 'false' }, 'off')
    await assert.rejects(all.ask(off!.add('job')), NOT_A_QUEUE)
    await assert.rejects(off!.work({}, idle), NOT_A_QUEUE)
    await all.ask(added!.add('job'))
    await (await worked!.work({}, idle)).close()
    await assert.rejects(configure(all, { 'queue.enable': null }, 'w'))
    await runFor(all, 30_000)
    assert.equal((await added!.counts()).waiting, 1)
  })

  scenario('stops adding jobs after the topic has ceased to be a queue', async (all) => {
    const q = await SimQueue.open(all)
    await all.ask(q.add('job'))
    await configure(all, { 'queue.enable': 'false', 'queue.retention.hold.bytes': '0' }, 'jobs')
    await runFor(all, 61_000)
    await all.ask(q.add('notices'))
    await runFor(all, 100)
    await assert.rejects(all.ask(q.add('job')), NOT_A_QUEUE)
  })

  for (const options of [{}, { key: 'k' }, { id: 'a' }, { delay: '1s' }] as const) {
    const recreated = async (all: Operated) => {
      const q = await SimQueue.open(all)
      const recreate = async (configs: Record<string, string>, pauseMs: number) => {
        await all.withClient(async (admin) => {
          await deleteTopic(remoteRequests(admin), 'jobs')
          await createTopic(admin, 'jobs', 1, { ...SHORT, ...configs })
        })
        await runFor(all, pauseMs)
      }
      await all.ask(q.add('first'))
      for (const pauseMs of [0, 11_000]) {
        await recreate({ 'queue.enable': 'false' }, pauseMs)
        await assert.rejects(all.ask(q.add('job', options)), NOT_A_QUEUE)
        await recreate({}, pauseMs)
        await all.ask(q.add('job', options))
        await runFor(all, 5000)
        assert.equal((await q.counts()).waiting, 1)
      }
    }
    scenario(`declares a recreated topic before it adds ${JSON.stringify(options)}`, recreated)
  }

  const finished = async (all: Operated) => {
    const q = new SimQueue(all, 'jobs')
    await all.ask(createTopic(q.client, 'jobs', 1, SHORT))
    await q.work({}, idle)
    await all.ask(q.add('job'))
    await q.drained()
    await runFor(all, 60_000)
    const logs = all.cluster.running.map(({ running }) => running!.partitions.find('jobs', 0)!.log)
    assert.deepEqual(
      logs.map((log) => log.sizeBytes()),
      [0, 0, 0],
    )
  }
  scenario('deletes the last job on every replica', finished, { nodes: 3 })

  const undeclared = async (all: Operated) => {
    const q = await SimQueue.open(all)
    for (const group of ['jobs', 'workers']) {
      await (await q.work({ group }, idle)).close()
      await all.ask(writeConfigs(q.client, { group }, { 'share.topics': '' }))
      await allow(all, 'group', group, 'read', 'describeConfigs')
    }
    await q.work({}, idle)
    await assert.rejects(q.work({ group: 'workers' }, idle), /share\.topics.*AlterConfigs/)
    await allow(all, 'group', 'workers', 'alterConfigs')
    await q.work({ group: 'workers' }, idle)
  }
  scenario('rejects a worker for whose group retention would not wait', undeclared, ACLS)

  const offline = async (all: Operated) => {
    const q = new SimQueue(all, 'jobs')
    const assignments = [3, 2].map((id, partitionIndex) => ({ partitionIndex, brokerIds: [id] }))
    const configs = [{ name: 'queue.enable', value: 'true' }]
    const topics = [
      { name: 'jobs', numPartitions: -1, replicationFactor: -1, assignments, configs },
    ]
    const body = { topics, timeoutMs: 5000, validateOnly: false }
    await all.ask(q.client.request(undefined, createTopics, body))
    all.kill(3)
    await runFor(all, 15_000)
    const key = [...'abcd'].find((one) => partitionForKey(Buffer.from(one), 2) === 1)!
    assert.equal((await all.ask(q.add('job', { key }))).partition, 1)
  }
  scenario('adds a job while another partition is offline', offline, { nodes: 3 })

  scenario('keeps the order and the deadlines of the calls that wait at first', async (all) => {
    const q = await SimQueue.open(all)
    all.kill(1)
    const early = assert.rejects(q.add('early'))
    await runFor(all, 50_000)
    const calls = Promise.all([
      q.add('delayed', { id: 'a', delay: '1h' }),
      q.adder.cancel('a'),
      ...['1', '2'].map((job) => q.add(job, { key: 'k' })),
    ])
    await runFor(all, 15_000)
    await all.start(1)
    await all.ask(early)
    assert.equal((await all.ask(calls))[1], 'removed')
    assert.deepEqual(await all.read('jobs'), ['1', '2'])
  })
}

function letterTests(): void {
  const denied = async (all: Operated) => {
    const q = await SimQueue.open(all)
    for (const name of ['jobs.dlq', 'dlq.jobs']) await allow(all, 'topic', name, 'describe')
    const rejection = { code: 'unauthorized', message: /jobs\.dlq.*deadLetter: false/ }
    await assert.rejects(q.work({}, fail), rejection)
    await (await q.work({ deadLetter: false }, idle)).close()
    for (const name of ['jobs.dlq', 'dlq.jobs'])
      await allow(all, 'topic', name, 'create', 'read', 'write', 'describeConfigs')
    await q.work({}, fail)
    await all.ask(q.add('job'))
    await q.drained()
    assert.equal((await q.counts()).failed, 1)
  }
  scenario('rejects a worker that may not write dead letters', denied, ACLS)

  for (const seed of seeds(shortOrLong(2, 8), 1)) {
    const play = async (all: Operated) => {
      const random = new SimRandom(seed)
      const queues = [await SimQueue.open(all, 'a'), await SimQueue.open(all, 'b')]
      const failed = [0, 0]
      let isFixed = false
      const handler = (job: string) => (isFixed && job === 'old' ? undefined : fail())
      for (const q of queues) await q.work({ deadLetter: 'dlq.all' }, handler)
      await configure(all, SHORT, 'dlq.all')
      for (let step = 0; step < 10; step++) {
        const at = random.below(2)
        const q = queues[at]!
        const action = step < 3 ? 'add' : random.pick(['add', 'discard', 'replay', 'failover'])
        isFixed = action === 'replay'
        if (action === 'add') {
          await all.ask(Promise.all([q.add('old'), q.add('old')]))
          failed[at]! += 2
        } else if (action === 'failover') {
          const id = all.image!.topics.get('dlq.all')!.partitions[0]!.leader
          all.kill(id)
          await runFor(all, 5000)
          await all.start(id)
        } else if (action === 'discard') {
          failed[at]! -= await all.ask(q.inspect().discard({ limit: 1 }))
        } else failed[at]! -= (await all.ask(q.inspect().replay({ limit: 1 }))).replayed
        await runFor(all, 15_000)
        const counts = [await queues[0]!.counts(), await queues[1]!.counts()]
        assert.deepEqual(
          counts.map((one) => one.failed),
          failed,
        )
      }
      for (const q of queues) await all.ask(q.inspect().discard({}))
      await runFor(all, 15_000)
      assert.equal(await storedIn(all, queues[0]!, 'dlq.all'), 0)
    }
    scenario(`keeps them until they are replayed or discarded, seed ${seed}`, play, { nodes: 3 })
  }

  scenario('rejects a compacted dead-letter topic', async (all) => {
    const q = await SimQueue.open(all)
    await all.ask(createTopic(q.client, 'dlq.jobs', 1, { 'cleanup.policy': 'compact' }))
    await assert.rejects(q.work({}, fail), /cleanup\.policy=delete/)
    await configure(all, { 'cleanup.policy': 'delete' }, 'dlq.jobs')
    await q.work({}, fail)
  })

  scenario('rejects later settings that would delete them', async (all) => {
    const q = await SimQueue.open(all)
    await q.work({}, fail)
    const optIn = 'errors.deadletterqueue.group.enable'
    for (const change of [
      { 'cleanup.policy': 'compact' },
      { 'cleanup.policy': 'compact,delete' },
      { [optIn]: 'false' },
      { [optIn]: null },
    ]) {
      await assert.rejects(configure(all, change, 'jobs.dlq'))
    }
    await configure(all, { [optIn]: 'false', 'queue.retention.hold.bytes': '0' }, 'jobs.dlq')
  })

  scenario('frees the dead letters of a deleted queue', async (all) => {
    const q = await SimQueue.open(all)
    const worker = await q.work({}, fail)
    await configure(all, SHORT, 'jobs.dlq')
    await all.ask(q.add('job'))
    await runFor(all, 15_000)
    await worker.close()
    assert.equal(await storedIn(all, q, 'jobs.dlq'), 1)
    await all.ask(deleteTopic(remoteRequests(q.client), 'jobs'))
    await runFor(all, 15_000)
    assert.equal(await storedIn(all, q, 'jobs.dlq'), 0)
  })

  scenario('keeps a failed job in its queue while the dead-letter topic is full', async (all) => {
    const q = await SimQueue.open(all)
    await q.work({}, fail)
    await configure(all, { ...SHORT, 'queue.retention.hold.bytes': '1000' }, 'jobs.dlq')
    for (const job of ['x'.repeat(2000), 'blocked']) {
      await all.ask(q.add(job))
      await runFor(all, 15_000)
    }
    await all.says(1, /share.dead_letter_failed/)
    assert.match(q.lines.join(), /odradek queue discard jobs --group jobs --dead-letter jobs\.dlq/)
    assert.equal(await all.ask(q.inspect().discard({})), 1)
    await q.drained()
    assert.equal((await q.counts()).failed, 1)
  })
}

function handlerTests(): void {
  for (const seed of seeds(shortOrLong(2, 8), 1)) {
    const play = async (all: Operated) => {
      const random = new SimRandom(seed)
      const q = await SimQueue.open(all, 'jobs', 2)
      const groups = ['jobs', 'audit']
      const waiting = groups.map(() => new Set<string>())
      let next = 0
      const add = (count: number) =>
        Promise.all(
          Array.from({ length: count }, () => {
            const job = String(next++)
            waiting[Number(job) % 2]!.add(job)
            return q.add(job, { key: job })
          }),
        )
      for (const [at, group] of groups.entries())
        await q.work({ group, concurrency: 50 }, (job) => Number(job) % 2 === at && fail())
      await all.ask(add(300))
      for (let step = 0; step < 8; step++) {
        await runFor(all, 10_000)
        const at = step % 2
        const group = groups[at]!
        const listed = await all.ask(q.inspect(group).deadLetters({ group, limit: 999 }, string))
        assert.deepEqual(new Set(listed.map(({ job }) => job)), waiting[at])
        const isLast = step >= 6
        let failures = 0
        const handler: Handler<string> = async (job, { key }) => {
          assert.equal(key, job)
          if (!isLast && random.below(20) === 0) await add(2)
          if (!isLast && random.below(10) === 0) throw new Error(`failure ${++failures}`)
          assert.ok(waiting[at]!.delete(job))
        }
        const before = waiting[at]!.size
        const options = { group, handler, limit: isLast ? undefined : 1 + random.below(120) }
        const result = await all.ask(q.inspect(group).replay(options, string).catch(messageOf))
        if (failures > 0) assert.match(String(result), RegExp(`^${failures} of .*failure 1`))
        else if (isLast) assert.equal((result as ReplayResult).replayed, before)
      }
      assert.deepEqual([waiting[0]!.size, waiting[1]!.size], [0, 0])
      assert.deepEqual([(await q.counts()).failed, (await q.counts('audit')).failed], [0, 0])
      assert.equal(await storedIn(all, q, 'jobs'), next)
    }
    scenario(`settles exactly the jobs of its group that it has handled, seed ${seed}`, play)
  }

  scenario('is the advice of a rejected replay, with its group', async (all) => {
    const q = await SimQueue.open(all)
    for (const group of ['jobs', 'audit']) await q.work({ group }, fail)
    await all.ask(q.add('job'))
    await runFor(all, 10_000)
    const replay = q.inspect('audit').replay({ group: 'audit' }, string)
    await assert.rejects(all.ask(replay), /replay\({ group: 'audit', handler/)
    assert.equal(await storedIn(all, q, 'jobs'), 1)
  })
}
