/** `odradek/queue` on simulated nodes, where hours pass in seconds and races repeat exactly. */
import assert from 'node:assert/strict'
import { OPERATIONS, PATTERNS, PERMISSIONS, RESOURCES } from '../../../base/security/acls.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED, seeds } from '../../../base/testing/test-run.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { INVALID_CONFIG } from '../../../base/wire/errors.ts'
import { produce } from '../../../base/wire/messages/00-produce.ts'
import { offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { createAcls } from '../../../base/wire/messages/30-create-acls.ts'
import { alterConfigs as replaceConfigs } from '../../../base/wire/messages/33-alter-configs.ts'
import { alterClientQuotas } from '../../../base/wire/messages/49-alter-client-quotas.ts'
import { alterConfigs } from '../../../libraries/client/admin/configs.ts'
import { readQueueSettings } from '../../../libraries/client/admin/queue-settings.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { Inspection } from '../../../libraries/queue/inspection.ts'
import { Reject, RetryAfter } from '../../../libraries/queue/job.ts'
import { planOf } from '../../../libraries/queue/options.ts'
import { prepareGroup } from '../../../libraries/queue/setup.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { configure, Member, RELEASE } from './member.ts'
import { playQueues, SimQueue } from './sim-queue.ts'

type Options = Parameters<typeof playQueues>[2]

const NONE_LEFT = { waiting: 0, delayed: 0, running: 0, failed: 0 }
const ACLS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found': 'true',
}

function scenario(name: string, play: (all: Operated) => Promise<void>, options?: Options): void {
  it(name, () => playQueues(name, play, options)).timeout('2m')
}

const runFor = (all: Operated, ms: number) => all.cluster.sim.runFor(ms)
const times = <T>(count: number, one: (at: number) => T) =>
  Array.from({ length: count }, (_, at) => one(at))

async function restart(all: Operated, id: number): Promise<void> {
  all.cluster.stop(all.node(id))
  await all.until(`node ${id} has stopped`, () => all.node(id).running === undefined)
  await runFor(all, 500)
  await all.start(id)
}

describe('chaos-tests/sim: job queues', () => {
  describe('locks', lockTests)
  describe('failovers', failoverTests)
  describe('topic settings', settingsTests)
  describe('group settings', groupTests)
  describe('IDs and replays', idTests)
  describe('replay progress and receipts', progressTests)
  describe('waiting', waitingTests)
  describe('ACLs and quotas', accessTests)
})

function failoverTests(): void {
  for (const seed of seeds(3, 1)) {
    const play = async (all: Operated) => {
      const q = await SimQueue.open(all)
      const done = new Set<string>()
      await q.work({ concurrency: 10 }, async (job) => {
        await q.client.pause(300)
        done.add(job)
      })
      for (let at = 0; at < 60; at++) {
        await all.ask(q.add(`${at}`))
        await runFor(all, 200)
        if (at === 40) all.kill(all.image!.topics.get('jobs')!.partitions[0]!.leader)
      }
      await runFor(all, 20_000)
      assert.equal(done.size, 60)
    }
    scenario(`keeps running short jobs if their leader dies, seed ${seed}`, play, { nodes: 3 })
  }
}

function lockTests(): void {
  for (const seed of seeds(6, 1)) {
    const play = async (all: Operated) => {
      const random = new SimRandom(seed)
      const q = await SimQueue.open(all, 'jobs', 1 + random.below(3))
      const [runs, completed]: [string[], string[]] = [[], []]
      let isOver = false
      const onCompleted = (job: string) => void completed.push(job)
      const work = () =>
        q.work({ concurrency: 5, onCompleted }, async (job) => {
          runs.push(job)
          while (!isOver) await q.client.pause(100)
        })
      await all.ask(Promise.all(times(4, (at) => q.add(`long-${at}`, { key: `${at}` }))))
      await work()
      await all.until('the jobs run', () => runs.length === 4)
      // Further workers take over partitions of which the first still holds jobs.
      for (let count = random.below(3); count > 0; count--) await work()
      await runFor(all, 7000)
      for (const id of [1, 2, 3]) {
        await restart(all, id)
        await runFor(all, random.below(20_000))
      }
      isOver = true
      await all.ask(q.add('later'))
      await q.drained()
      await runFor(all, 1000)
      const expected = ['later', ...times(4, (at) => `long-${at}`)]
      assert.deepEqual([runs.sort(), completed.sort()], [expected, expected])
    }
    scenario(`finishes long jobs once through a rolling restart, seed ${seed}`, play, { nodes: 3 })
  }

  scenario('stops counting a job as running if its worker and its leader are gone', async (all) => {
    const q = await SimQueue.open(all)
    await all.ask(q.add('job'))
    const { cluster } = await q.work({}, () => new Promise(() => {}))
    await runFor(all, 2000)
    all.kill(1)
    await all.ask(cluster.close())
    await all.start(1)
    await q.counts()
    await runFor(all, 40_000)
    assert.deepEqual(await q.counts(), { ...NONE_LEFT, waiting: 1 })
  })

  scenario('keeps the key of a job that has timed out until its handler ends', async (all) => {
    const q = await SimQueue.open(all)
    const seen: string[] = []
    await all.ask(Promise.all(['a1', 'a2', 'b1'].map((job) => q.add(job, { key: job[0]! }))))
    await q.work({ ordering: 'key', concurrency: 2, timeout: 300, attempts: 1 }, async (job) => {
      if (job === 'a1') await q.client.pause(25_000)
      seen.push(job)
    })
    await q.drained()
    assert.deepEqual(seen, ['b1', 'a1', 'a2'])
    assert.deepEqual(q.events, ['queue.job_overdue', 'queue.dead_lettered'])
  })
}

function settingsTests(): void {
  scenario('rejects settings that would strand delayed jobs', async (all) => {
    const q = await SimQueue.open(all)
    await all.ask(q.add('job', { delay: '1h' }))
    const alter = (changes: Record<string, string | null>) =>
      all.ask(alterConfigs(remoteRequests(q.client), { topic: 'jobs' }, changes))
    for (const [name, value] of [
      ['queue.enable', 'false'],
      ['queue.enable', null],
      ['cleanup.policy', 'compact'],
      ['cleanup.policy', 'delete, compact'],
    ] as const) {
      await assert.rejects(alter({ [name]: value }), { code: INVALID_CONFIG })
    }
    const configs = [{ name: 'retention.ms', value: '1000' }]
    const resources = [{ resourceType: 2, resourceName: 'jobs', configs }]
    const replaced = q.client.request(1, replaceConfigs, { resources, validateOnly: false })
    assert.equal((await all.ask(replaced)).responses[0]!.errorCode, 0)
    await runFor(all, 20_000)
    assert.equal((await q.counts()).delayed, 1)
    await alter({ 'queue.enable': 'false', 'queue.retention.hold.bytes': '0' })
    await all.says(1, /queue.delayed_jobs_deleted/)
    await assert.rejects(all.ask(q.add('job', { delay: '1h' })), /queue.enable/)
  })

  scenario('logs a due job that cannot be appended, and queues it later', async (all) => {
    const q = await SimQueue.open(all)
    await all.ask(q.add('x'.repeat(2000), { delay: '5s' }))
    await configure(all, { 'max.message.bytes': '1000' }, 'jobs')
    await all.says(1, /queue.delayed_jobs_blocked.*MESSAGE_TOO_LARGE/)
    await configure(all, { 'max.message.bytes': '9000' }, 'jobs')
    await runFor(all, 11_000)
    assert.deepEqual(await q.counts(), { ...NONE_LEFT, waiting: 1 })
  })

  scenario("applies the topic's schema validation to jobs with a delay or an ID", async (all) => {
    const q = await SimQueue.open(all)
    await configure(all, { 'confluent.value.schema.validation': 'true' }, 'jobs')
    for (const options of [{}, { id: 'a' }, { delay: 1000 }]) {
      await assert.rejects(all.ask(q.add('plain text', options)), /no schema ID/)
    }
  })
}

function groupTests(): void {
  scenario('gives a second queue of a group none of the settings of the first', async (all) => {
    const [a, b] = [await SimQueue.open(all, 'a'), await SimQueue.open(all, 'b')]
    const group = 'workers'
    await a.work({ group, lockDuration: '60s', deadLetter: 'dlq.first' }, () => {})
    await runFor(all, 2000)
    await all.ask(a.inspect(group).setPaused(true, { group }))
    await b.work({ group }, () => Promise.reject(new Reject('no')))
    await all.ask(Promise.all([a.add('job'), b.add('job')]))
    await runFor(all, 10_000)
    assert.deepEqual(await a.counts(group), { ...NONE_LEFT, waiting: 1 })
    assert.deepEqual(await all.read('b.dlq'), ['job'])
    const own = await all.ask(readQueueSettings(remoteRequests(b.client), { queue: 'b', group }))
    assert.equal(own.get('share.record.lock.duration.ms'), '30000')
  })

  scenario('rejects the default group if the workers are in another', async (all) => {
    const q = await SimQueue.open(all)
    await all.ask(q.add('job'))
    await all.ask(Inspection.of(q.client, 'jobs'))
    await all.ask(
      prepareGroup(
        q.client,
        planOf('jobs', { group: 'workers' }, () => {}),
        () => {},
      ),
    )
    await assert.rejects(all.ask(Inspection.of(q.client, 'jobs')), /specify their group/)
    await q.work({}, () => {})
    await all.ask(Inspection.of(q.client, 'jobs'))
  })

  scenario("gives a plain share consumer its group's attempts", async (all) => {
    const q = await SimQueue.open(all)
    await (await q.work({ group: 'workers', attempts: 1, backoff: 0 }, () => {})).close()
    await configure(all, { 'share.delivery.count.limit': '4' })
    await all.ask(q.add('job'))
    const old = new Member(all.connect(), 'old', all.image!.topics.get('jobs')!.id)
    await all.ask(old.join('jobs'))
    const counts: number[] = []
    for (let fetches = 0; fetches < 8; fetches++) {
      for (const { deliveryCount, ...job } of (await all.ask(old.fetch(1))).records) {
        counts.push(deliveryCount)
        await all.ask(old.acknowledge(1, [{ ...job, type: RELEASE }]))
      }
    }
    assert.deepEqual(counts, [1, 2, 3, 4])
  })
}

/** Returns a queue with a dead letter for each of `count` jobs, of which every other has an ID. */
async function failedQueue(all: Operated, count: number) {
  const q = await SimQueue.open(all, 'jobs', 3)
  const runs: string[] = []
  let isFixed = false
  await all.ask(Promise.all(times(count, (at) => q.add(`${at}`, at % 2 ? {} : { id: `${at}` }))))
  await q.work({ concurrency: 20 }, (job, { id }) => {
    if (!isFixed) throw new Reject('no')
    runs.push(`${job} ${id}`)
  })
  await q.drained()
  isFixed = true
  const expected = times(count, (at) => `${at} ${at % 2 ? null : at}`).sort()
  return { q, runs, expected }
}

function idTests(): void {
  const race = async (all: Operated) => {
    const queues = [
      await SimQueue.open(all, 'jobs', 6),
      ...times(2, () => new SimQueue(all, 'jobs')),
    ]
    const random = new SimRandom(SEED)
    for (let round = 0; round < 20; round++) {
      const adds = queues.flatMap((q) =>
        times(3, (at) => {
          const key = random.below(4)
          return q.add('job', { id: `${round} ${at}`, ...(key > 0 && { key: `${key} ${at}` }) })
        }),
      )
      const added = (await all.ask(Promise.all(adds))).filter((one) => !one.isDuplicate)
      assert.equal(added.length, 3)
    }
    assert.equal((await queues[0]!.counts()).waiting, 60)
  }
  scenario('accepts an ID once if clients race with different keys', race, { nodes: 3 })

  scenario('lets a replayed job hold its ID', async (all) => {
    const { q, runs, expected } = await failedQueue(all, 4)
    await all.ask(q.inspect().setPaused(true, {}))
    assert.equal((await all.ask(q.add('2', { id: '2', key: 'other' }))).isDuplicate, false)
    assert.equal((await all.ask(q.inspect().replay({}))).replayed, 3)
    assert.equal((await all.ask(q.add('0', { id: '0' }))).isDuplicate, true)
    await all.ask(q.inspect().setPaused(false, {}))
    await q.drained()
    assert.deepEqual([runs.sort(), await q.counts()], [expected, { ...NONE_LEFT, failed: 1 }])
  })

  scenario('adds each job once if replays overlap', async (all) => {
    const { q, runs, expected } = await failedQueue(all, 20)
    const replays = times(3, () => new SimQueue(all, 'jobs').inspect().replay({}))
    const results = await all.ask(Promise.all(replays))
    await q.drained()
    assert.deepEqual(runs.sort(), expected)
    assert.equal(results[0]!.replayed + results[1]!.replayed + results[2]!.replayed, 20)
  })

  scenario('adds each job once if a replay is interrupted, and repeated later', async (all) => {
    const { q, runs, expected } = await failedQueue(all, 20)
    const prototype = Object.getPrototypeOf(await all.ask(q.client.any()))
    const { request } = prototype
    // The replay is interrupted just before it records that it has added jobs.
    prototype.request = function (api: unknown, body: object, ...rest: unknown[]) {
      const isMark = api === offsetCommit && /"committedOffset":[1-9]/.test(JSON.stringify(body))
      return isMark ? Promise.reject(new Error('stop')) : request.call(this, api, body, ...rest)
    }
    await assert.rejects(all.ask(q.inspect().replay({}))).finally(() => {
      prototype.request = request
    })
    await runFor(all, 200_000)
    await restart(all, 1)
    await all.ask(q.inspect().replay({}))
    await q.drained()
    assert.deepEqual([runs.sort(), await q.counts()], [expected, NONE_LEFT])
  })
}

function progressTests(): void {
  const expiry = { 'offsets.retention.minutes': '1', 'offsets.retention.check.interval.ms': '5000' }
  const outlive = async (all: Operated) => {
    const { q, runs, expected } = await failedQueue(all, 4)
    await all.ask(q.inspect().replay({}))
    await runFor(all, 200_000)
    assert.equal((await all.ask(q.inspect().replay({}))).replayed, 0)
    assert.deepEqual(runs.sort(), expected)
  }
  scenario('keeps the progress of a replay beyond that of offsets', outlive, { settings: expiry })

  scenario('takes no copy of a job for a step of the leader', async (all) => {
    const q = await SimQueue.open(all)
    await all.ask(q.add('first', { id: 'a' }))
    const consumer = new Fetcher(q.client, { startAt: 'earliest' })
    await all.ask(consumer.assign([{ topic: 'jobs', partition: 0 }]))
    const [job] = await all.ask(consumer.poll())
    await (await q.work({}, () => {}).finally(() => q.drained())).close()
    await all.ask(q.add('second', { id: 'a', delay: '1h' }))
    const partitionData = [{ index: 0, records: encodeBatch([job!]) }]
    const body = { acks: -1, timeoutMs: 5000, topicData: [{ name: 'jobs', partitionData }] }
    const { responses } = await all.ask(
      (await all.ask(q.client.any())).request(produce, body, 5000, 9),
    )
    assert.equal(responses[0]!.partitionResponses[0]!.errorCode, 0)
    await restart(all, 1)
    assert.equal((await q.counts()).delayed, 1)
  })
}

function waitingTests(): void {
  for (const error of [new RetryAfter('1h'), new Error('failed')]) {
    scenario(`runs other jobs while thousands wait after ${error.name}`, async (all) => {
      const q = await SimQueue.open(all)
      const runs: string[] = []
      await all.ask(Promise.all(times(2100, () => q.add('later'))))
      await all.ask(q.add('now'))
      await q.work({ concurrency: 500, backoff: '1h' }, (job) => {
        if (job === 'later') throw error
        runs.push(job)
      })
      await runFor(all, 10_000)
      assert.deepEqual([runs, await q.counts()], [['now'], { ...NONE_LEFT, delayed: 2100 }])
    })
  }

  scenario('stores and reports the most jobs that can wait', async (all) => {
    const q = await SimQueue.open(all)
    await all.ask(Promise.all(times(104_000, (at) => q.add(`${at % 2}`))))
    await q.work({ concurrency: 2000 }, (job) => {
      if (job === '0') throw new RetryAfter('1h')
    })
    await all.says(1, /share.waiting_limit_reached/)
    await runFor(all, 5000)
    const before = await q.counts()
    await runFor(all, 310_000)
    await restart(all, 1)
    assert.ok(before.delayed >= 50_000 && before.waiting > 0, JSON.stringify(before))
    assert.deepEqual(await q.counts(), before)
    assert.deepEqual(
      all.lines(1).filter((line) => /^error|state_write/.test(line)),
      [],
    )
  })
}

function accessTests(): void {
  type Rule = [keyof typeof RESOURCES, string, keyof typeof OPERATIONS, 'allow' | 'deny']
  const grant = (all: Operated, ...rules: Rule[]) => {
    const creations = rules.map(([resource, resourceName, operation, permission]) => ({
      resourceType: RESOURCES[resource],
      resourceName,
      resourcePatternType: PATTERNS.literal,
      principal: 'User:*',
      host: '*',
      operation: OPERATIONS[operation],
      permissionType: PERMISSIONS[permission],
    }))
    return all.withClient((one) => one.request(undefined, createAcls, { creations }))
  }

  const acls = async (all: Operated) => {
    const q = await SimQueue.open(all)
    await all.ask(q.add('job', { id: 'a', delay: '1h' }))
    await grant(all, ['topic', 'jobs', 'describe', 'allow'], ['group', 'secret', 'all', 'deny'])
    const { adder } = q
    const record = { value: Buffer.from('tick') }
    for (const call of [
      () => q.add('job', { id: 'b' }),
      () => adder.cancel('a'),
      () => adder.schedule('s', { everyMs: 1000 }, record),
      () => q.inspect('secret').counts({ group: 'secret' }),
    ]) {
      await assert.rejects(all.ask<unknown>(call()), /ACL|AUTHORIZATION/)
    }
    assert.equal((await q.counts()).delayed, 1)
    await grant(all, ['topic', 'jobs', 'all', 'deny'])
    await assert.rejects(all.ask(q.inspect().schedules()), /ACL|AUTHORIZATION/)
  }
  scenario('needs Write to change jobs, and Describe to see them', acls, { settings: ACLS })

  scenario('applies the produce quota to delayed jobs', async (all) => {
    const q = await SimQueue.open(all)
    await all.ask(q.add('job', { delay: '1h' }))
    const ops = [{ key: 'producer_byte_rate', value: 10_000, remove: false }]
    const entries = [{ entity: [{ entityType: 'client-id', entityName: null }], ops }]
    await all.ask(q.client.request(undefined, alterClientQuotas, { entries, validateOnly: false }))
    const startMs = all.cluster.nowMs
    for (let i = 0; i < 30; i++) await all.ask(q.add('x'.repeat(10_000), { delay: '1h' }))
    assert.ok(all.cluster.nowMs - startMs > 15_000, `${all.cluster.nowMs - startMs} ms`)
    assert.equal((await q.counts()).delayed, 31)
  })
}
