/** Runs delays, IDs, schedules, limits, deploys and retention on three node processes. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'
import { POLICY_VIOLATION } from '../../base/wire/errors.ts'
import { createPartitions } from '../../base/wire/messages/37-create-partitions.ts'
import { lookUpRanges } from '../../libraries/client/admin/offset-lookup.ts'
import { remoteRequests } from '../../libraries/client/admin/requests.ts'
import { createTopic } from '../../libraries/client/admin/setup.ts'
import { queue, Reject, RetryAfter, string } from '../../libraries/queue/queue.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { numbered, QUICK_SETTINGS, QueueFixture } from './queue-fixture.ts'

const SETTINGS = {
  ...QUICK_SETTINGS,
  'log.retention.check.interval.ms': '500',
}

describe('odradek/queue features', function () {
  this.timeout('2m')
  let nodes: ServerGroup
  before(async () => {
    nodes = await ServerGroup.start({ peer: 'odradek', count: 3, properties: SETTINGS })
  })
  after(() => nodes.remove())
  const fixture = (partitions = 3) => new QueueFixture(nodes.bootstrap, { partitions })

  describe('adding', () => addingTests(fixture))
  describe('working', () => workingTests(fixture))
  describe('settings', () => settingsTests(fixture))

  it('restores the delayed jobs and schedules of a partition directory', async () => {
    await using q = fixture(1)
    await using restored = fixture(1)
    const runAt = Date.now() + 10_000
    await q.add('plain')
    for (const id of ['later', 'cancelled']) await q.jobs.add(id, { id, runAt })
    await q.jobs.add('due', { delay: 100 })
    await q.jobs.cancel('cancelled')
    for (const name of ['kept', 'newer']) await q.jobs.schedule(name, { cron: '0 0 29 2 *' }, name)
    await restored.jobs.schedule('newer', { cron: '0 1 29 2 *' }, 'newer')
    await q.until('the job is due', async () => (await q.jobs.counts()).waiting === 2)
    const source = nodes.nodes[0]!
    const folder = join(source.dataDirectory, `${q.name}-0`)
    await q.odradek('topic', 'append', folder, '--to', `${restored.name}:0`)
    const crons = (await restored.jobs.schedules()).map(({ cron }) => cron)
    assert.deepEqual(crons, ['0 0 29 2 *', '0 1 29 2 *'])
    await restored.jobs.work({ onCompleted: restored.onCompleted }, (job) =>
      assert.ok(job !== 'later' || Date.now() >= runAt),
    )
    await restored.untilCompleted(3)
    await restored.jobs.drained()
    assert.deepEqual([restored.completed, restored.logged], [['plain', 'due', 'later'], []])
  })

  it('reports the delayed jobs that an earlier restore has added', async () => {
    await using q = fixture(1)
    await using restored = fixture(1)
    await Promise.all([q.jobs.add('later', { delay: '1h' }), restored.jobs.counts()])
    const folder = join(nodes.nodes[0]!.dataDirectory, `${q.name}-0`)
    const restore = async () =>
      (await q.run('topic', 'append', folder, '--to', `${restored.name}:0`)).stderr
    assert.doesNotMatch(await restore(), /Skipped/)
    assert.match(await restore(), /Skipped 1 /)
  })

  it('keeps long jobs, delays and ticks through a rolling restart and a kill', async () => {
    await using q = fixture()
    const runs: string[] = []
    let isOver = false
    await q.jobs.work({ concurrency: 20 }, async (job, { id }) => {
      runs.push(job === 'tick' ? id! : job)
      if (job.startsWith('long')) await until('the long jobs may end', () => isOver)
    })
    await q.add('long-1', 'long-2', 'long-3')
    await q.jobs.schedule('tick', { cron: '* * * * * *' }, 'tick')
    await Promise.all(numbered(50).map((job, at) => q.jobs.add(job, { delay: at * 100 + 1 })))
    await q.until('the long jobs run', () => runs.filter((one) => /^long/.test(one)).length === 3)
    for (const [at, node] of [...nodes.nodes, nodes.nodes[0]!].entries()) {
      await (at < 3 ? node.stop() : node.kill())
      await node.start()
      await waitUntilInSync(q.client.cluster, null, 60_000)
    }
    isOver = true
    assert.equal(await q.jobs.unschedule('tick'), true)
    await q.jobs.drained({ timeout: '60s' })
    assert.deepEqual(runs.filter((one) => /^long/.test(one)).sort(), ['long-1', 'long-2', 'long-3'])
    assert.equal(new Set(runs.filter((one) => /^job/.test(one))).size, 50)
    const ticks = [...new Set(runs.filter((one) => /^tick/.test(one)))].sort()
    const times = ticks.map((id) => Number(id.slice(5)))
    assert.equal(times.at(-1)! - times[0]!, (times.length - 1) * 1000)
  })
})

type Fixture = (partitions?: number) => QueueFixture

function addingTests(fixture: Fixture): void {
  it('runs delayed jobs on time, and not a cancelled one', async () => {
    await using q = fixture()
    const late: number[] = []
    await q.jobs.work({ concurrency: 10 }, (job) => void late.push(Date.now() - Number(job)))
    await q.jobs.add('never', { id: 'never', delay: '365d' })
    const times = [1500, 1000, 2000].map((delayMs) => Date.now() + delayMs)
    await Promise.all(times.map((runAt) => q.jobs.add(`${runAt}`, { runAt })))
    assert.deepEqual(await q.jobs.counts(), { waiting: 0, delayed: 4, running: 0, failed: 0 })
    assert.deepEqual(
      [await q.jobs.cancel('never'), await q.jobs.cancel('never')],
      ['removed', false],
    )
    await q.jobs.drained()
    assert.ok(late.length === 3 && late.every((ms) => ms >= 0 && ms < 1000), `${late}`)
  })

  it('ignores an ID until its job is finished, whatever the key', async () => {
    await using q = fixture()
    const add = async (key: string) => (await q.jobs.add(key, { id: 'one', key })).isDuplicate
    assert.deepEqual(await Promise.all(['a', 'b'].map(add)), [false, true])
    for (const key of 'cdef') assert.equal(await add(key), true)
    await q.jobs.work({ onCompleted: q.onCompleted }, () => {})
    await q.untilCompleted(1)
    assert.equal(await add('g'), false)
    await q.untilCompleted(2)
    assert.deepEqual(q.completed, ['a', 'g'])
  })

  it('keeps unfinished and delayed jobs beyond retention, and deletes finished ones', async () => {
    await using q = fixture()
    const settings = { 'retention.ms': '500', 'segment.ms': '500', 'queue.enable': 'true' }
    await createTopic(q.client.cluster, q.name, 1, settings)
    await q.add('waiting')
    await q.jobs.add('delayed', { delay: '13s' })
    await sleep(11_000) // The jobs outlive their retention.
    await q.jobs.work({ onCompleted: q.onCompleted }, () => {})
    await q.untilCompleted(2)
    await q.until('retention deletes the jobs', async () => {
      const [range] = await lookUpRanges(remoteRequests(q.client.cluster), q.name)
      return range!.earliest === range!.latest
    })
  })
}

function workingTests(fixture: Fixture): void {
  it('limits the rate across workers and partitions, and pauses', async () => {
    await using q = fixture()
    const starts: number[] = []
    await q.jobs.pause()
    await q.add(...numbered(60))
    const options = { concurrency: 20, rateLimit: { max: 20, per: '1s' } } as const
    for (let i = 0; i < 2; i++) await q.jobs.work(options, () => void starts.push(Date.now()))
    await sleep(1000) // No job may start.
    assert.deepEqual([starts.length, await q.jobs.isPaused()], [0, true])
    await q.jobs.resume()
    await q.jobs.drained()
    assert.ok(
      starts.slice(20).every((ms, at) => ms - starts[at]! > 900),
      `${starts}`,
    )
    assert.ok(starts.length === 60 && starts[59]! - starts[0]! < 6000, `${starts}`)
  })

  it('uses no attempt for a deploy or RetryAfter, and one for a timeout', async () => {
    await using q = fixture(1)
    await q.add('job')
    const attempts: number[] = []
    for (let deploy = 1; deploy <= 3; deploy++) {
      const worker = await q.jobs.work({ attempts: 1, closeTimeout: 0 }, (_, context) => {
        attempts.push(context.attempt)
        return once(context.signal, 'abort')
      })
      await q.until('the job runs', () => attempts.length === deploy)
      await worker.close()
    }
    await q.jobs.work({ attempts: 1, timeout: 100 }, (_, { attempt, signal }) => {
      if (attempts.push(attempt) === 4) throw new RetryAfter(200)
      return once(signal, 'abort')
    })
    await q.jobs.drained()
    assert.deepEqual(attempts, [1, 1, 1, 1, 1])
    assert.match((await q.jobs.deadLetters())[0]!.error, /timed out/)
    assert.deepEqual([await q.jobs.discard(), (await q.jobs.counts()).failed], [1, 0])
  })

  const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
  for (const shape of ['block', 'await block', 'await block await', 'block await block await']) {
    it(`keeps its locks while jobs ${shape}`, async () => {
      await using q = fixture()
      await q.add(...numbered(21))
      let runs = 0
      await q.jobs.work({ concurrency: 20, lockDuration: '2s' }, async () => {
        runs++
        for (const step of shape.split(' ')) step === 'block' ? block(250) : await sleep(10)
      })
      await q.jobs.drained()
      assert.deepEqual([runs, q.logged], [21, []])
    })
  }
}

function settingsTests(fixture: Fixture): void {
  it('pauses, resumes and discards from the command line', async () => {
    await using q = fixture()
    await q.jobs.work({}, () => Promise.reject(new Reject('no')))
    await q.add('first')
    await q.jobs.drained()
    await q.cli('pause')
    await q.add('second', 'third')
    await sleep(1500) // No job may start.
    assert.deepEqual(await q.jobs.counts(), { waiting: 2, delayed: 0, running: 0, failed: 1 })
    assert.equal(JSON.parse(await q.cli('describe', '-o', 'json')).isPaused, true)
    await q.cli('resume')
    await q.jobs.drained()
    await q.cli('discard', '--limit', '2')
    assert.equal((await q.dead()).length, 1)
  })

  it('makes 25 attempts, and replays from code', async () => {
    await using q = fixture(1)
    await q.add('job')
    const options = { attempts: 25, backoff: 2, maxBackoff: 4, jitter: 1 }
    await q.jobs.work({ ...options, onCompleted: q.onCompleted }, (_, { offset }) => {
      if (offset === 0) throw new Error('no')
    })
    await q.jobs.drained()
    assert.equal((await q.jobs.deadLetters())[0]!.attempts, 25)
    assert.equal((await q.jobs.replay()).replayed, 1)
    await q.untilCompleted(1)
  })

  it('keeps the order when another queue shares the group or partitions are added', async () => {
    await using q = fixture(1)
    await using other = queue(`${q.name}-other`, string, { brokers: q.brokers })
    const options = { group: `${q.name}-shared`, concurrency: 4, backoff: 300 }
    await q.jobs.work(
      { ...options, ordering: 'key', onCompleted: q.onCompleted },
      (job, context) => {
        if (job === 'first' && context.attempt === 1) throw new Error('not yet')
      },
    )
    await other.work(options, () => Promise.reject(new Reject('no')))
    await Promise.all([
      q.jobs.add('first', { key: 'k', id: 'a' }),
      q.jobs.add('second', { key: 'k' }),
    ])
    await q.untilCompleted(2)
    assert.deepEqual(q.completed, ['first', 'second'])
    const topics = [{ name: q.name, count: 2, assignments: null }]
    const body = { topics, timeoutMs: 5000, validateOnly: false }
    const { results } = await q.client.cluster.askAny(createPartitions, () => body)
    assert.equal(results[0]!.errorCode, POLICY_VIOLATION)
  })
}
