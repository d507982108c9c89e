/** Runs the same tests of `odradek/queue` on real nodes of Odradek and of Apache Kafka. */
// KAFKA_LIBS names a directory with the jars of another Kafka release.

import assert from 'node:assert/strict'
import { once } from 'node:events'
import { SimRandom } from '../../base/sim/random.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { deleteRecords } from '../../base/wire/messages/21-delete-records.ts'
import { updateFeatures } from '../../base/wire/messages/57-update-features.ts'
import { adminOf } from '../../libraries/client/admin/admin.ts'
import { createTopic, topicExists, writeConfigs } from '../../libraries/client/admin/setup.ts'
import { Producer } from '../../libraries/client/producer.ts'
import { TransactionalProducer } from '../../libraries/client/transactional-producer.ts'
import {
  type JobContext,
  queue,
  Reject,
  string,
  type WorkOptions,
} from '../../libraries/queue/queue.ts'
import { type Peer, type ServerProcess, sleep, startServer } from '../../tools/rig/processes.ts'
import { prepareKafkaLibs, Unavailable } from '../../tools/rig/toolchains.ts'
import { Programs } from '../streams/programs.ts'
import { checkExample } from './page-example.ts'
import { numbered, QUICK_SETTINGS, QueueFixture } from './queue-fixture.ts'

const SMALL_JVM = ['-Xms128m', '-Xmx256m', '-XX:TieredStopAtLevel=1']
const OPEN_ACLS = {
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found': 'true',
}

/** In this release, no group can have a delivery limit of its own. */
const ON_KAFKA_4_2 = /attempts can be at most \d+ with the broker's/

const UPGRADE = 1
const SAFE_DOWNGRADE = 2

let server: ServerProcess
const fixture = (partitions = 1) => new QueueFixture(server.bootstrap, { partitions })

for (const peer of ['odradek', 'kafka'] satisfies Peer[]) {
  describe(`odradek/queue on ${peer}`, function () {
    this.timeout('4m')
    let isStarted = false

    before(async function () {
      const kafka = async () => {
        try {
          return {
            kafkaLibs: process.env['KAFKA_LIBS'] ?? (await prepareKafkaLibs()),
            runtimeArguments: SMALL_JVM,
          }
        } catch (error) {
          if (!(error instanceof Unavailable)) throw error
          return skip(this, error.message)
        }
      }
      const properties = {
        ...QUICK_SETTINGS,
        ...OPEN_ACLS,
        'transaction.state.log.num.partitions': '1',
        ...(peer === 'odradek' && { 'http.records': 'true', 'http.changes': 'true' }),
      }
      const options = { peer, properties, readyTimeoutMs: 180_000 }
      server = await startServer({ ...options, ...(peer === 'kafka' && (await kafka())) })
      isStarted = true
    })
    after(async () => {
      if (isStarted) await server.kill().then(() => server.remove())
    })

    it('runs the example of the manual', () => checkExample(server.bootstrap))
    describe('jobs', jobTests)
    describe('failures', failureTests)
    describe('rejections', rejectionTests)
    describe('locks', lockTests)
    describe('options', optionTests)
    describe('processes', processTests)
    describe('topics', topicTests)
    describe('permissions', permissionTests)
    if (peer === 'odradek') {
      describe('HTTP API', httpTests)
      describe('backlog', backlogTests)
      describe('feature levels', featureLevelTests)
    }
    if (peer === 'kafka') describe('jobs that are too large for a dead letter', oversizeTests)
    describe('ordering and delay', peer === 'kafka' ? missingFeatureTests : featureTests)
  })
}

function jobTests(): void {
  it('runs each job once, including earlier ones, within its concurrency', async () => {
    await using q = fixture(3)
    await q.add(...numbered(300))
    let running = 0
    let peak = 0
    await q.jobs.work({ concurrency: 7, onCompleted: q.onCompleted }, async (_, { attempt }) => {
      assert.equal(attempt, 1)
      peak = Math.max(peak, ++running)
      await sleep(5) // The job takes some time.
      await until('seven jobs have run concurrently', () => peak >= 7)
      running--
    })
    await q.untilCompleted(300)
    assert.deepEqual(q.completed.sort(), numbered(300).sort())
    assert.equal(peak, 7)
    assert.deepEqual(q.logged, [])
  })

  it('leaves the jobs that it has no slot for to other workers', async () => {
    await using q = fixture()
    await q.add(...numbered(10))
    const taken: string[] = []
    await q.jobs.work({ concurrency: 2, closeTimeout: 0 }, (job, { signal }) => {
      taken.push(job)
      return once(signal, 'abort')
    })
    await q.until('two jobs run', () => taken.length === 2)
    await q.jobs.work({ onCompleted: q.onCompleted }, () => {})
    await q.untilCompleted(8)
    assert.deepEqual([...taken, ...q.completed].sort(), numbered(10))
  })

  it('delivers committed jobs only, and passes over transaction markers', async () => {
    await using q = fixture()
    await q.add('first')
    const producer = new TransactionalProducer(q.client.cluster, { transactionalId: q.name })
    await producer.open()
    for (const job of ['aborted', 'committed']) {
      producer.begin()
      await producer.send(q.name, [{ value: Buffer.from(job) }])
      await (job === 'aborted' ? producer.abort() : producer.commit())
    }
    await q.add('last')
    await q.jobs.work({ concurrency: 10, onCompleted: q.onCompleted }, () => {})
    await q.untilCompleted(3)
    assert.deepEqual(q.completed.sort(), ['committed', 'first', 'last'])
    await q.until('nothing is unfinished', async () => {
      return JSON.parse(await q.cli('describe', '-o', 'json')).unfinished === 0
    })
  })

  it('fails only the job that is too large', async () => {
    await using q = fixture()
    await createTopic(q.client.cluster, q.name, 1, { 'max.message.bytes': '2000' })
    const results = await Promise.allSettled(
      ['a', 'x'.repeat(3000), 'b'].map((job) => q.jobs.add(job)),
    )
    const offsets = results.map((one) =>
      one.status === 'fulfilled' ? one.value.offset : one.reason.name,
    )
    assert.deepEqual(offsets, [0, 'UserError', 1])
  })
}

function failureTests(): void {
  it('backs off without blocking other jobs, then writes and replays a dead letter', async () => {
    await using q = fixture()
    await q.jobs.add('bad', { key: 'k', headers: { trace: 't' } })
    await q.add('good')
    const times: number[] = []
    let replayed: JobContext | undefined
    const options = {
      attempts: 3,
      backoff: 600,
      lockDuration: '1s',
      deadLetter: q.deadLetter,
    } as const
    await q.jobs.work({ ...options, onCompleted: q.onCompleted }, (job, context) => {
      if (job === 'good') return assert.equal(times.length, 1)
      if (times.length === 3) replayed = context
      else throw new Error(`boom ${times.push(performance.now())}`)
    })
    await q.until('the job is dead', () => q.events('queue.dead_lettered').length === 1)
    assert.ok(times[1]! - times[0]! >= 590 && times[2]! - times[1]! >= 1190, `${times}`)
    const dead = (await q.dead()).map(({ value, key, error, attempts }) => [
      value,
      key,
      error,
      attempts,
    ])
    assert.deepEqual(dead, [['bad', 'k', 'boom 3', 3]])
    await q.cli('replay')
    await q.cli('replay')
    await q.untilCompleted(2)
    const { attempt, key, headers } = replayed!
    assert.deepEqual([attempt, key, headers], [1, 'k', { trace: Buffer.from('t') }])
    const described = JSON.parse(await q.cli('describe', '-o', 'json'))
    assert.deepEqual([described.deadLetters, described.partitions[0].endOffset], [0, 3])
    const listed = JSON.parse(await q.cli('list', '-o', 'json'))
    assert.equal(listed.find(({ queue }: { queue: string }) => queue === q.name).workers, 1)
  })
}

function rejectionTests(): void {
  it('does not retry a job that is rejected or cannot be decoded', async () => {
    await using q = fixture()
    await q.add('rejected')
    await new Producer(q.client.cluster).send(q.name, [{ value: Buffer.of(0xff) }, { value: null }])
    let calls = 0
    await q.jobs.work({ deadLetter: q.deadLetter }, () => {
      throw new Reject(`call ${++calls}`)
    })
    await q.until('three jobs are dead', () => q.events('queue.dead_lettered').length === 3)
    assert.deepEqual(
      (await q.dead()).map(({ attempts }) => attempts),
      [1, 1, 1],
    )
    assert.equal(calls, 1)
  })

  it('logs a job that runs out of attempts without a dead-letter topic', async () => {
    await using q = fixture()
    await q.add('bad')
    await q.jobs.work({ attempts: 2, backoff: 0, deadLetter: false }, () =>
      Promise.reject(Object.create(null)),
    )
    await q.until('the job is discarded', () => q.events('queue.job_discarded').length === 1)
    assert.equal(q.events('queue.job_failed').length, 1)
  })
}

/** Odradek keeps such a job in its queue instead. */
function oversizeTests(): void {
  it('replays a job that was too large for the dead-letter topic', async () => {
    await using q = fixture()
    await createTopic(q.client.cluster, q.deadLetter, 1, { 'max.message.bytes': '2000' })
    await q.add('x'.repeat(3000))
    await q.jobs.work({ deadLetter: q.deadLetter, onCompleted: q.onCompleted }, (_, { offset }) => {
      if (offset === 0) throw new Reject('no')
    })
    await q.until('the job is dead', () => q.events('queue.dead_lettered').length === 1)
    const admin = adminOf(q.client.cluster, new SimRandom(1))
    const replay = () => admin.replayDeadLetters(q.name, { deadLetter: q.deadLetter })
    const none = { replayed: 0, duplicates: 0, idInUse: 0, gone: 0, rejected: 0, unverified: 0 }
    assert.deepEqual(await replay(), { ...none, replayed: 1 })
    assert.deepEqual(await replay(), none)
    await q.untilCompleted(1)
    assert.equal(q.completed[0]!.length, 3000)
  })

  it('does not replay another job that has the offset of one that was too large', async () => {
    await using q = fixture()
    await createTopic(q.client.cluster, q.deadLetter, 1, { 'max.message.bytes': '2000' })
    await q.add('x'.repeat(3000))
    const worker = await q.jobs.work({ deadLetter: q.deadLetter }, () => {
      throw new Reject('no')
    })
    await q.until('the job is dead', () => q.events('queue.dead_lettered').length === 1)
    await worker.close()
    await q.client.remove(q.name)
    await q.add('other')
    await assert.rejects(q.cli('replay'), /not replayed/)
    const { partitions } = JSON.parse(await q.cli('describe', '-o', 'json'))
    assert.equal(partitions[0].endOffset, 1)
    assert.equal(JSON.parse(await q.cli('dead', '-o', 'json')).length, 1)
  })
}

function lockTests(): void {
  it('renews the lock of a long job', async () => {
    await using q = fixture()
    await q.add('long')
    const attempts: number[] = []
    const options = { concurrency: 2, lockDuration: '2s', onCompleted: q.onCompleted } as const
    await q.jobs.work(options, async (_, { attempt }) => {
      attempts.push(attempt)
      await sleep(5000) // The job outlasts its lock.
    })
    await q.untilCompleted(1)
    assert.deepEqual(attempts, [1])
  })

  it('aborts a job whose worker is stuck for ten lock durations', async () => {
    await using q = fixture()
    await q.add('blocking')
    const options = { backoff: 0, lockDuration: '1s', onCompleted: q.onCompleted } as const
    await q.jobs.work(options, async (_, { attempt, signal }) => {
      if (attempt > 1) return
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 13_000)
      await once(signal, 'abort')
    })
    await q.untilCompleted(1)
    assert.deepEqual(
      q.events('queue.lock_lost').map(({ attempt }) => attempt),
      [1],
    )
  })

  it('aborts a job when the broker dies, and runs it again after the restart', async () => {
    await using q = fixture()
    await q.add('interrupted')
    let calls = 0
    await q.jobs.work(
      { backoff: 0, lockDuration: '3s', onCompleted: q.onCompleted },
      async (_, { signal }) => {
        if (++calls === 1) await once(signal, 'abort')
      },
    )
    await q.until('the job runs', () => calls === 1)
    await server.kill()
    await q.until('the job is aborted', () => q.events('queue.lock_lost').length === 1)
    await Promise.all([server.start(), q.add('later')])
    await q.untilCompleted(2)
    assert.deepEqual(q.completed.sort(), ['interrupted', 'later'])
  })

  it('releases a job that outlasts closeTimeout', async () => {
    await using q = fixture()
    await q.add('stuck')
    let signal: AbortSignal | undefined
    const worker = await q.jobs.work({ closeTimeout: 100, backoff: 0 }, (_, context) => {
      signal = context.signal
      return new Promise(() => {})
    })
    await q.until('the job runs', () => signal !== undefined)
    await worker.close()
    assert.ok(signal!.aborted)
    const startMs = Date.now()
    await q.jobs.work({ backoff: 0, onCompleted: q.onCompleted }, () => {})
    await q.untilCompleted(1)
    assert.ok(Date.now() - startMs < 20_000, 'the job did not wait for its lock to expire')
  })
}

function optionTests(): void {
  it('stops if an asynchronous onCompleted fails', async () => {
    await using q = fixture()
    const onCompleted = () => sleep(1).then(() => Promise.reject(new Error('no database')))
    const worker = await q.jobs.work({ onCompleted }, () => {})
    await Promise.all([assert.rejects(worker.finished, /no database/), q.add('job')])
  })

  it('keeps a lock when the lock duration of the group changes', async () => {
    await using q = fixture()
    await q.add('long')
    const options = { concurrency: 2, lockDuration: 6000, onCompleted: q.onCompleted }
    await q.jobs.work(options, async (_, { attempt }) => {
      if (attempt > 1) return
      const settings = { 'share.record.lock.duration.ms': '60000' }
      await writeConfigs(q.client.cluster, { group: q.name }, settings)
      await sleep(7000) // The job outlasts the original lock.
    })
    await q.untilCompleted(1)
    assert.deepEqual(q.logged, [])
  })
}

function processTests(): void {
  const programsOf = (q: QueueFixture) =>
    new Programs('../queue/crashing-worker.ts', q.brokers, q.name)

  it('finishes the running job on SIGTERM', async () => {
    await using q = fixture()
    await q.add('slow')
    const programs = programsOf(q)
    const child = programs.start()
    await q
      .until('the job runs', () => programs.printed.length > 0)
      .finally(() => programs.end(child, 'SIGTERM'))
    assert.deepEqual(programs.printed, ['slow', 'finished'])
    assert.equal(JSON.parse(await q.cli('describe', '-o', 'json')).unfinished, 0)
  })

  it('finishes the running job if one Ctrl-C arrives twice', async () => {
    await using q = fixture()
    await q.add('slow')
    const programs = programsOf(q)
    const child = programs.start()
    await q.until('the job runs', () => programs.printed.length > 0)
    child.kill('SIGINT')
    await sleep(30) // Signals that are pending together merge into one.
    await programs.end(child, 'SIGINT')
    assert.deepEqual(programs.printed, ['slow', 'finished'])
  })

  it('dead-letters a job that always crashes its worker, and no other job', async () => {
    await using q = fixture()
    const jobs = numbered(30)
    await q.add(...jobs.slice(0, 10), 'poison', ...jobs.slice(10))
    const programs = programsOf(q)
    try {
      for (let crash = 0; crash < 3; crash++) await once(programs.start(), 'close')
      programs.start()
      await q.until('nothing is unfinished', async () => {
        return JSON.parse(await q.cli('describe', '-o', 'json')).unfinished === 0
      })
    } finally {
      await programs.endAll()
    }
    assert.deepEqual(
      (await q.dead()).map(({ value }) => value),
      ['poison'],
    )
    assert.equal(programs.printed.filter((job) => job === 'poison').length, 3)
    assert.deepEqual(new Set(programs.printed), new Set([...jobs, 'poison']))
  })
}

function topicTests(): void {
  it('survives the deletion of its topic during a job', async () => {
    await using q = fixture()
    await q.add('old')
    let isDeleted = false
    await q.jobs.work({ onCompleted: q.onCompleted }, async (job) => {
      if (job !== 'old') return
      await q.client.remove(q.name)
      isDeleted = true
    })
    await q.until('it is noticed', () => isDeleted && q.events('queue.topic_missing').length > 0)
    await q.add('new')
    await q.until('the new job is completed', () => q.completed.includes('new'))
  })

  it('continues after the records of running jobs are deleted', async () => {
    await using q = fixture()
    await q.add(...numbered(10))
    await q.jobs.work({ onCompleted: q.onCompleted }, async (job) => {
      if (job !== 'job-0') return
      const topics = [{ name: q.name, partitions: [{ partitionIndex: 0, offset: 10 }] }]
      await q.client.cluster.request(undefined, deleteRecords, { topics, timeoutMs: 10_000 })
      await q.add('next')
    })
    await q.until('the next job is completed', () => q.completed.includes('next'))
  })

  it('creates its dead-letter topic again if it is deleted', async () => {
    await using q = fixture()
    await q.jobs.work({ deadLetter: q.deadLetter }, (job) => Promise.reject(new Reject(job)))
    await q.add('first')
    await q.until('the job is dead', () => q.events('queue.dead_lettered').length === 1)
    await q.client.remove(q.deadLetter)
    await q.add('second')
    await q.until('the job is dead', () => q.events('queue.dead_lettered').length === 2)
    assert.deepEqual(
      (await q.dead()).map(({ value }) => value),
      ['second'],
    )
  })
}

function permissionTests(): void {
  /** Once a resource has an ACL, every other operation on it is denied. */
  const allowOnly = (q: QueueFixture, operations: string, resource: string) => {
    return q.odradek(...`acl allow ${operations} --everybody ${resource}`.split(' '))
  }

  it('does not start without access to its dead-letter topic or its group', async () => {
    await using q = fixture()
    await q.client.make(q.deadLetter)
    await allowOnly(q, 'read', `--topic ${q.deadLetter}`)
    const withDeadLetters = q.jobs.work({ deadLetter: q.deadLetter }, () => {})
    await assert.rejects(withDeadLetters, {
      name: 'UserError',
      message: /ACLs? .* dead-letter topic/,
    })
    await allowOnly(q, 'read describe-configs', `--group ${q.name}`)
    await assert.rejects(
      q.jobs.work({}, () => {}),
      { name: 'UserError', message: /AlterConfigs/ },
    )
  })

  it('loses no job when it may no longer write dead letters', async () => {
    await using q = fixture()
    await q.jobs.work({ deadLetter: q.deadLetter }, (job) => Promise.reject(new Reject(job)))
    await allowOnly(q, 'read', `--topic ${q.deadLetter}`)
    await q.add('bad')
    await q.until('the write fails', () => q.events('queue.dead_letter_failed').length > 0)
    await allowOnly(q, 'write', `--topic ${q.deadLetter}`)
    await q.until('the job is dead', async () => (await q.dead()).length > 0)
    assert.deepEqual(
      (await q.dead()).map(({ value }) => value),
      ['bad'],
    )
  })

  it('replays nothing if it may not record the progress', async () => {
    await using q = fixture()
    await q.add('bad')
    await q.jobs.work({ deadLetter: q.deadLetter }, (job) => Promise.reject(new Reject(job)))
    await q.until('the job is dead', () => q.events('queue.dead_lettered').length > 0)
    await allowOnly(q, 'describe', `--group ${q.name}.replay.${q.name}`)
    await assert.rejects(q.cli('replay'), /GROUP_AUTHORIZATION_FAILED/)
    assert.equal((await q.jobs.add('next')).offset, 1)
  })

  it('stops when it may no longer read the queue', async () => {
    await using q = fixture()
    const worker = await q.jobs.work({}, () => {})
    const stopped = assert.rejects(worker.finished, { name: 'UserError', message: /needs Read/ })
    await allowOnly(q, 'write', `--topic ${q.name}`)
    await stopped
  })
}

function featureTests(): void {
  it('runs the jobs of one key in order, also across a retry', async () => {
    await using q = fixture()
    await Promise.all(['a1', 'a2', 'b1', 'a3'].map((job) => q.jobs.add(job, { key: job[0]! })))
    const options = { concurrency: 4, ordering: 'key', backoff: 500 } as const
    await q.jobs.work({ ...options, onCompleted: q.onCompleted }, (job, { attempt }) => {
      if (job === 'a1' && attempt === 1) throw new Error('not yet')
    })
    await q.untilCompleted(4)
    assert.deepEqual(q.completed, ['b1', 'a1', 'a2', 'a3'])
  })

  it('runs other keys while 5,000 jobs wait for a slow one', async () => {
    await using q = fixture()
    await Promise.all(numbered(5001).map((job) => q.jobs.add(job, { key: 'slow' })))
    await q.jobs.add('other', { key: 'other' })
    const options = { concurrency: 2, ordering: 'key', closeTimeout: 0 } as const
    await q.jobs.work({ ...options, onCompleted: q.onCompleted }, async (_, { key, signal }) => {
      if (key === 'slow') await once(signal, 'abort')
    })
    await q.untilCompleted(1)
    assert.deepEqual(q.completed, ['other'])
  })

  it('does not create a dead-letter topic whose name the broker rejects', async () => {
    await using q = fixture()
    const deadLetter = `__${q.name}`
    await assert.rejects(
      q.jobs.work({ deadLetter }, () => {}),
      /not start with .__./,
    )
    assert.equal(await topicExists(q.client.cluster, deadLetter), false)
  })

  it('starts without AlterConfigs in a prepared group that has no spare deliveries', async () => {
    await using q = fixture()
    await (await q.jobs.work({}, () => {})).close()
    const group = { group: q.name }
    await writeConfigs(q.client.cluster, group, { 'share.spare.delivery.count': '0' })
    await q.odradek('acl', 'allow', 'read', 'describe-configs', '--everybody', '--group', q.name)
    await q.add('job')
    await q.jobs.work({ onCompleted: q.onCompleted }, () => {})
    await q.untilCompleted(1)
  })

  it('delays the first attempt', async () => {
    await using q = fixture()
    await q.jobs.work({ delay: '1s', onCompleted: q.onCompleted }, () => {})
    const startMs = Date.now()
    await q.add('later')
    await q.untilCompleted(1)
    assert.ok(Date.now() - startMs >= 990)
  })
}

function backlogTests(): void {
  const unfinished = async (q: QueueFixture): Promise<number> =>
    JSON.parse(await q.cli('describe', '-o', 'json')).unfinished
  const workAllButSlow = (q: QueueFixture) => {
    const options = { concurrency: 2, closeTimeout: 0, onCompleted: q.onCompleted }
    return q.jobs.work(options, (job, { signal }) => job === 'slow' && once(signal, 'abort'))
  }

  it('counts the unfinished jobs after finished transactions', async () => {
    await using q = fixture()
    await q.add('slow')
    const producer = new TransactionalProducer(q.client.cluster, { transactionalId: q.name })
    await producer.open()
    for (const job of numbered(4)) {
      producer.begin()
      await producer.send(q.name, [{ value: Buffer.from(job) }])
      await producer.commit()
    }
    await q.add('last')
    const worker = await workAllButSlow(q)
    await q.untilCompleted(5)
    await worker.close()
    await q.add(...numbered(3))
    assert.equal(await unfinished(q), 4)
  })

  it('counts the unfinished jobs after a deletion, and reports the deleted ones', async () => {
    await using q = fixture()
    await q.add('slow', ...numbered(9))
    const worker = await workAllButSlow(q)
    await q.untilCompleted(9)
    await worker.close()
    await q.add(...numbered(5))
    const topics = [{ name: q.name, partitions: [{ partitionIndex: 0, offset: 12 }] }]
    await q.client.cluster.askAny(deleteRecords, () => ({ topics, timeoutMs: 10_000 }))
    assert.equal(await unfinished(q), 3)
    await workAllButSlow(q)
    await q.untilCompleted(12)
    const event = new RegExp(`"share.records_deleted".*"${q.name}".*"records":3\\b`)
    await q.until('the node logs the deletion', () => event.test(server.logTail()))
  })

  for (const compression of ['none', 'gzip'] as const) {
    it(`does not receive a whole large batch for each job (${compression})`, async () => {
      await using q = fixture()
      await createTopic(q.client.cluster, q.name, 1, {})
      const jobs = numbered(5000)
      const records = jobs.map((job) => ({ key: Buffer.from(job), value: Buffer.from(job) }))
      await new Producer(q.client.cluster, { compression }).send(q.name, records)
      const sizes: number[] = []
      // A small response is a view of Node's buffer pool.
      const poolBytes = Buffer.from('a').buffer.byteLength
      const codec = {
        ...string,
        decode(bytes: Buffer) {
          sizes.push(bytes.buffer.byteLength)
          return string.decode(bytes)
        },
      }
      await using taker = queue(q.name, codec, { brokers: q.brokers })
      await taker.work({ onCompleted: q.onCompleted }, () => {})
      await q.untilCompleted(50)
      assert.deepEqual(q.completed.slice(0, 50), jobs.slice(0, 50))
      assert.ok(Math.max(...sizes) <= poolBytes, `a job came in ${Math.max(...sizes)} bytes`)
    })
  }
}

function featureLevelTests(): void {
  it('writes the dead letter of an interrupted job at share.version 1', async () => {
    await using q = fixture()
    await using _restored = { [Symbol.asyncDispose]: () => setShareVersion(q, 2) }
    await setShareVersion(q, 1)
    await q.add('poison')
    const programs = new Programs('../queue/crashing-worker.ts', q.brokers, q.name)
    for (let crash = 0; crash < 3; crash++) await once(programs.start(), 'close')
    await q.jobs.work({ attempts: 3, backoff: 0 }, () => assert.fail('the job ran again'))
    await q.until('the job is dead', () => q.events('queue.dead_lettered').length === 1)
    assert.match((await q.dead())[0]!.error, /interrupted/)
  })
}

async function setShareVersion(q: QueueFixture, level: number): Promise<void> {
  const upgradeType = level === 1 ? SAFE_DOWNGRADE : UPGRADE
  const featureUpdates = [{ feature: 'share.version', maxVersionLevel: level, upgradeType }]
  const body = { timeoutMs: 10_000, featureUpdates, validateOnly: false }
  assert.equal((await q.client.cluster.askAny(updateFeatures, () => body)).errorCode, 0)
}

function httpTests(): void {
  it('replays each dead letter once, whether by the command or by the HTTP API', async () => {
    await using q = fixture()
    const url = `http://127.0.0.1:${server.ports.http}/api/v1/cluster/topics/${q.deadLetter}`
    const replay = async (offset: number) => {
      const response = await fetch(`${url}/failed-jobs/replay`, {
        method: 'POST',
        headers: { 'content-type': 'application/json', 'x-odradek-request': '1' },
        body: JSON.stringify({ jobs: [{ partition: 0, offset: `${offset}` }] }),
      })
      return ((await response.json()) as { isApplied: boolean }).isApplied
    }
    await q.add(...numbered(4))
    const options = { deadLetter: q.deadLetter, onCompleted: q.onCompleted }
    await q.jobs.work(options, (_, { offset }) => {
      if (offset < 4) throw new Reject('no')
    })
    await q.until('the jobs are dead', () => q.events('queue.dead_lettered').length === 4)
    assert.deepEqual([await replay(2), await replay(2)], [true, false])
    await q.cli('replay', '--limit', '1')
    assert.deepEqual([await replay(0), await replay(2)], [false, false])
    await q.cli('replay')
    await q.add('last')
    await q.until('the last job is completed', () => q.completed.includes('last'))
    assert.deepEqual(q.completed, ['job-2', 'job-0', 'job-1', 'job-3', 'last'])
  })
}

function missingFeatureTests(): void {
  it('rejects the options that the broker cannot honour', async () => {
    await using q = fixture()
    const work = (options: WorkOptions) => q.jobs.work(options, () => {})
    await assert.rejects(work({ ordering: 'key' }), /ordering needs Odradek/)
    await assert.rejects(work({ rateLimit: { max: 1, per: 1 } }), /rateLimit needs Odradek/)
    await assert.rejects(q.jobs.add('job', { delay: '1s' }), /need an Odradek cluster/)
    await assert.rejects(q.jobs.pause(), /needs Odradek/)
    await assert.rejects(q.jobs.cancel('a'), /need an Odradek cluster/)
    await assert.rejects(q.jobs.cancel({ key: 'a' }), /needs an Odradek cluster/)
    await using answers = queue(q.name, string, { brokers: q.brokers, result: string })
    await assert.rejects(answers.add('job'), /needs an Odradek cluster/)
    await assert.rejects(work({ delay: '1s' }), /delay needs Odradek/)
    const tooMany = (ofGroup: RegExp) => new RegExp(`${ofGroup.source}|${ON_KAFKA_4_2.source}`)
    for (const options of [{}, { deadLetter: q.deadLetter }]) {
      await assert.rejects(work({ attempts: 10, ...options }), tooMany(/need .* limit of 11,/))
    }
    await assert.rejects(work({ attempts: 25, deadLetter: false }), tooMany(/limit of 25;/))
  })
}
