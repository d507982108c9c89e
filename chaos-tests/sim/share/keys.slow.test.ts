/** What a program can ask and set about the keys of its queue, on a simulated node. */

import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { inBackground } from '../../../base/slices.ts'
import { NONE, POLICY_VIOLATION } from '../../../base/wire/errors.ts'
import { offsetCommit } from '../../../base/wire/messages/08-offset-commit.ts'
import { ReplayProgress } from '../../../base/wire/queue/replay-progress.ts'
import { KEYS_MAX } from '../../../kafka/coordinator/share/leader/keyed-backlog.ts'
import { longestBacklogs } from '../../../libraries/client/admin/queues.ts'
import { ReplayMarks } from '../../../libraries/client/admin/replay.ts'
import { ask, remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { growTopic } from '../../../libraries/client/admin/topics.ts'
import { string } from '../../../libraries/client/topics/codec.ts'
import { Reject, RetryAfter } from '../../../libraries/queue/job.ts'
import { queueFindings } from '../../../node/health/rules/queues.ts'
import { QueueSamples } from '../../../node/health/samples/queues.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { playQueues, SimQueue } from './sim-queue.ts'

function scenario(name: string, play: (all: Operated, q: SimQueue) => Promise<void>): void {
  it(name, () => playQueues(name, async (all) => play(all, await SimQueue.open(all)))).timeout('2m')
}

const addAll = (all: Operated, q: SimQueue, keys: Iterable<string>) =>
  all.ask(Promise.all([...keys].map((key, at) => q.add(`${key}${at}`, { key }))))

function marksOf({ client }: SimQueue): ReplayMarks {
  const place = { topic: 'jobs.dlq', partition: 0 }
  return new ReplayMarks(remoteRequests(client), place, { topic: 'jobs', group: 'jobs' })
}

describe('chaos-tests/sim: the keys of a queue', () => {
  scenario('counts by key before, with and after its workers', async (all, q) => {
    await addAll(all, q, 'abababacaa')
    await all.ask(q.add('later', { key: 'a', delay: '1d' }))
    const countsOf = (key: string) => all.ask(q.inspect().counts({ key }))
    const longest = async () => {
      const source = { queue: q.name, group: q.name }
      const { keys } = await all.ask(longestBacklogs(remoteRequests(q.client), source, 2))
      return keys.map(({ key, waiting, retrying }) => `${key} ${waiting} ${retrying}`)
    }
    assert.deepEqual(await countsOf('a'), { waiting: 6, delayed: 1, running: 0, failed: 0 })
    assert.deepEqual(await longest(), ['a 6 0', 'b 3 0'])
    const worker = await q.work({ concurrency: 9, concurrencyPerKey: 2 }, (_, { key }) => {
      if (key === 'a') throw new RetryAfter('1h')
      if (key === 'c') throw new Reject('no')
    })
    for (const isWorking of [true, false]) {
      if (!isWorking) await worker.close()
      await all.cluster.sim.runFor(2000)
      assert.deepEqual(await countsOf('a'), { waiting: 4, delayed: 3, running: 0, failed: 0 })
      assert.deepEqual(await countsOf('c'), { waiting: 0, delayed: 0, running: 0, failed: 1 })
      assert.deepEqual(await q.counts(), { waiting: 4, delayed: 3, running: 0, failed: 1 })
      assert.deepEqual(await longest(), ['a 4 2'])
    }
  })

  scenario('frees the ID of a job that has overtaken a backlog, and no other', async (all, q) => {
    const add = (id: string) => all.ask(q.add(id, { id, key: id[0]! }))
    for (const id of ['a1', 'a2', 'b1']) await add(id)
    await q.work({ ordering: 'key' }, (_, { key }) => {
      if (key === 'a') throw new RetryAfter('1h')
    })
    await all.cluster.sim.runFor(2000)
    const again = [await add('a1'), await add('a2'), await add('b1')]
    assert.deepEqual(
      again.map((one) => one.isDuplicate === true),
      [true, true, false],
    )
  })

  scenario('lists, replays and discards the failed jobs of one key', async (all, q) => {
    await addAll(all, q, 'abcabcabc')
    const runs: string[] = []
    let isFixed = false
    await q.work({}, (job) => {
      if (!isFixed) throw new Reject('no')
      runs.push(job)
    })
    await q.drained()
    isFixed = true
    const jobs = q.inspect()
    const failed = async (key?: string) =>
      (await all.ask(jobs.deadLetters({ key }, string))).map(({ job }) => job)
    assert.deepEqual(await failed('b'), ['b1', 'b4', 'b7'])
    assert.equal((await all.ask(jobs.replay({ key: 'b', limit: 1 }))).replayed, 1)
    const [b, c] = await all.ask(
      Promise.all([jobs.replay({ key: 'b' }), jobs.discard({ key: 'c', limit: 2 })]),
    )
    assert.deepEqual([b.replayed, c], [2, 2])
    assert.deepEqual(await failed(), ['a0', 'a3', 'a6', 'c8'])
    assert.equal((await all.ask(jobs.replay({}))).replayed, 4)
    await q.drained()
    assert.deepEqual(runs.sort(), ['a0', 'a3', 'a6', 'b1', 'b4', 'b7', 'c8'])
  })

  scenario('keeps every discard, whatever overlaps with it', async (all, q) => {
    const keys = Array.from({ length: 60 }, (_, at) => `k${at}-`)
    await addAll(all, q, ['first', 'slow', ...keys])
    await q.work({}, () => Promise.reject(new Reject('no')))
    await q.drained()
    const marks = marksOf(q)
    // A slow client reads the marks before the discards, and writes its own after them.
    const before = await all.ask(marks.read())
    const counts = await all.ask(Promise.all(keys.map((key) => q.inspect().discard({ key }))))
    await all.ask(marks.write(before.withKeyBelow(Buffer.from('slow'), keys.length + 2)))
    const left = await all.ask(q.inspect().deadLetters({}, string))
    assert.deepEqual([new Set(counts), left.map(({ job }) => job)], [new Set([1]), ['first0']])
  })

  // The stored marks lie past the end of the log, as they do after an unclean election.
  for (const [kind, stale] of [
    ['offset', ReplayProgress.of().withAllBelow(500)],
    ['range', ReplayProgress.of().with(0).with(500)],
    ['key', ReplayProgress.of().withKeyBelow(Buffer.from('first'), 500)],
  ] as const) {
    scenario(
      `keeps overlapping discards after a truncation below a marked ${kind}`,
      async (all, q) => {
        const keys = Array.from({ length: 20 }, (_, at) => `k${at}-`)
        await addAll(all, q, ['first', ...keys])
        await q.work({}, () => Promise.reject(new Reject('no')))
        await q.drained()
        await all.ask(marksOf(q).write(stale))
        const counts = await all.ask(Promise.all(keys.map((key) => q.inspect().discard({ key }))))
        // A slow client writes what it has read before the truncation.
        await all.ask(marksOf(q).write(stale))
        const left = await all.ask(q.inspect().deadLetters({}, string))
        assert.deepEqual([new Set(counts), left.map(({ job }) => job)], [new Set([1]), ['first0']])
      },
    )
  }

  scenario('frees the mark of a key once the letters before its last are gone', async (all, q) => {
    await addAll(all, q, 'abc')
    await q.work({}, () => Promise.reject(new Reject('no')))
    await q.drained()
    for (const key of 'ba') await all.ask(q.inspect().discard({ key }))
    const { hasKeys } = await all.ask(marksOf(q).read())
    assert.deepEqual([hasKeys, (await q.counts()).failed], [false, 1])
  })

  scenario('rejects a plain commit that would erase the marks of keys', async (all, q) => {
    await addAll(all, q, 'aba')
    await q.work({}, () => Promise.reject(new Reject('no')))
    await q.drained()
    const commit = async () => {
      const { groupId } = marksOf(q)
      const partitions = [{ partitionIndex: 0, committedOffset: 0, committedMetadata: '' }]
      const member = { groupId, generationIdOrMemberEpoch: -1, memberId: '' }
      const body = { ...member, topics: [{ name: 'jobs.dlq', partitions }] }
      const request = { to: { group: groupId }, api: offsetCommit, body, newestVersion: 4 }
      const asked = ask(remoteRequests(q.client), request, (response) => response)
      return (await all.ask(asked)).topics[0]!.partitions[0]!.errorCode
    }
    await all.ask(q.inspect().discard({ key: 'b' }))
    assert.deepEqual([await commit(), (await q.counts()).failed], [POLICY_VIOLATION, 2])
    await all.ask(q.inspect().discard({}))
    assert.deepEqual([await commit(), (await q.counts()).failed], [NONE, 3])
  })

  scenario('passes the failed jobs of one key to a handler', async (all, q) => {
    await addAll(all, q, 'ababab')
    await q.work({}, () => Promise.reject(new Reject('no')))
    await q.drained()
    const handler = (job: string) => assert.notEqual(job, 'b3')
    await assert.rejects(all.ask(q.inspect().replay({ key: 'b', handler }, string)), /1 of 3/)
    const left = await all.ask(q.inspect().deadLetters({}, string))
    assert.deepEqual(left.map(({ job }) => job).sort(), ['a0', 'a2', 'a4', 'b3'])
  })

  scenario('reports a partition in which not all keys take turns', async (all, q) => {
    const samples = new QueueSamples(all.node(1).running!)
    const findings = async () => {
      const facts = await all.ask(inBackground(q.client.clock, samples.sample(0)))
      return Array.from(queueFindings(1, facts), ({ kind, severity }) => `${kind} ${severity}`)
    }
    const worker = await q.work({}, () => delay(q.client.clock, 1000))
    for (const [from, length, isReported] of [
      [0, KEYS_MAX - 100, false],
      [KEYS_MAX, 1000, true],
    ] as const) {
      await addAll(
        all,
        q,
        Array.from({ length }, (_, at) => `${from + at}`),
      )
      await all.cluster.sim.runFor(2000)
      assert.deepEqual(await findings(), isReported ? ['queue-turns-limited info'] : [])
    }
    // Each key now holds its place with a job that waits for a retry.
    await worker.close()
    const options = { concurrency: 2000, ordering: 'key' } as const
    await q.work(options, () => Promise.reject(new RetryAfter('1h')))
    await all.cluster.sim.runFor(5000)
    assert.deepEqual(await findings(), ['queue-turns-limited warning'])
  })

  scenario("uses none of a key's rate limit when the last worker stops", async (all, q) => {
    const rateLimit = { max: 20, per: '1h', perKey: true } as const
    let runs = 0
    for (let at = 1; at <= 22; at++) {
      await addAll(all, q, 'a')
      const worker = await q.work({ rateLimit }, () => void runs++)
      await all.cluster.sim.runFor(3000)
      await worker.close()
      await all.cluster.sim.runFor(500)
      assert.equal(runs, Math.min(at, rateLimit.max))
    }
  })

  scenario('gets no new partitions while its keys have limits', async (all, q) => {
    const grow = (count: number) => all.ask(growTopic(remoteRequests(q.client), q.name, count))
    const rateLimit = { max: 2, per: '1h', perKey: true } as const
    for (const [at, limit] of [{ concurrencyPerKey: 2 }, { rateLimit }].entries()) {
      await (await q.work(limit, () => {})).close()
      await assert.rejects(grow(at + 2), { code: POLICY_VIOLATION })
      const none = { ordering: 'none', concurrencyPerKey: false, rateLimit: false } as const
      await (await q.work(none, () => {})).close()
      await grow(at + 2)
    }
  })

  scenario('keeps the limits of keys that a later worker leaves out', async (all, q) => {
    const limits = { concurrencyPerKey: 5, rateLimit: { max: 2, per: '1h', perKey: true } } as const
    await (await q.work(limits, () => {})).close()
    await addAll(all, q, 'aaaab')
    const runs: string[] = []
    // The window outlasts the state in memory, which is unloaded without workers.
    for (const options of [{}, {}, { rateLimit: false }] as const) {
      const worker = await q.work(options, (job) => runs.push(job))
      await all.cluster.sim.runFor(5000)
      await worker.close()
      runs.push('|')
    }
    assert.equal(runs.join(' '), 'a0 b4 a1 | | a2 a3 |')
    assert.ok(q.lines.some((line) => /keeps its concurrencyPerKey of 5/.test(line)))
  })
})
