/** Tests the rules of docs/build/queue.md that the worker itself enforces, on virtual time. */
import assert from 'node:assert/strict'
import {
  GROUP_AUTHORIZATION_FAILED,
  INVALID_RECORD_STATE,
  TOPIC_AUTHORIZATION_FAILED,
} from '../../base/wire/errors.ts'
import type { Log } from '../client/observe/log.ts'
import { json } from '../client/topics/codec.ts'
import { type Handler, type JobContext, Reject, RetryAfter, type WorkOptions } from './job.ts'
import { planOf } from './options.ts'
import { LOCK_MS, ScriptedQueue } from './testing/scripted-queue.ts'
import { QueueWorker } from './worker.ts'

let broker: ScriptedQueue
let worker: QueueWorker<number>
/** The context of each call of the handler. */
let calls: JobContext[]
let events: string[]

const run = (ms: number) => broker.sim.runFor(ms)
const complete = <T>(promise: Promise<T>) => broker.sim.complete(promise, 60_000)
const never = () => new Promise(() => {})
const untilAborted = (_: number, { signal }: JobContext) =>
  new Promise((resolve) => signal.addEventListener('abort', resolve))
const fail = () => Promise.reject(new Error('failed'))

/** Adds a job for each delivery count. A job is its own offset. */
function add(...deliveryCounts: number[]): void {
  for (const count of deliveryCounts) broker.add(`${broker.log('jobs').length}`, count)
}

/** Starts a worker, and lets it run for 200 ms. */
async function work(options: WorkOptions<number>, handler?: Handler<number>): Promise<void> {
  const { cluster, world, keepsLocks } = broker
  const plan = planOf<number>(
    'jobs',
    { deadLetter: 'dlq.jobs', closeTimeout: '1s', ...options },
    (job, context) => {
      calls.push(context)
      return handler?.(job, context)
    },
  )
  const support = {
    hasBackoff: keepsLocks,
    hasDeadLetters: keepsLocks,
    mayWriteDeadLetters: keepsLocks,
    hasSpareDeliveries: keepsLocks,
    extendableLockMs: undefined,
  }
  const log: Log = (_, { event }) => void events.push(event)
  worker = new QueueWorker(
    { cluster, random: world.random, log, codec: json<number>() },
    plan,
    support,
  )
  worker.finished.catch(() => {})
  await complete(worker.start())
  await run(200)
}

describe('libraries/queue/worker', () => {
  beforeEach(() => {
    broker = new ScriptedQueue()
    calls = []
    events = []
  })
  afterEach(() => complete(worker.close()))

  describe('outcomes', outcomeTests)
  describe('slots', slotTests)
  describe('locks', lockTests)
  describe('stopping', stopTests)
  describe('on Apache Kafka', kafkaTests)
})

function outcomeTests(): void {
  it('completes a job whose handler returns, and passes it only its own headers', async () => {
    broker.add('7', 2, { key: 'k', headers: { a: 'b' }, timeout: '1s' })
    await work({}, (job) => assert.equal(job, 7))
    const { attempt, key, headers } = calls[0]!
    assert.deepEqual([attempt, key, headers], [2, 'k', { a: Buffer.from('b') }])
    assert.deepEqual(broker.outcomes, ['accept'])
  })

  for (const attempts of [1, 2, undefined, 25]) {
    it(`dead-letters a job at the last of ${attempts ?? 'the default 5'} attempts`, async () => {
      const earlier = Array.from({ length: (attempts ?? 5) - 1 }, (_, at) => at + 1)
      add(...earlier, earlier.length + 1)
      await work(attempts === undefined ? {} : { attempts }, fail)
      assert.deepEqual(broker.outcomes, [...earlier.map(() => 'release'), 'accept'])
      assert.deepEqual(broker.values('dlq.jobs'), [`${earlier.length}`])
    })
  }

  it('does not retry a job that is rejected or cannot be decoded', async () => {
    add(1)
    broker.add('{')
    await work({}, () => Promise.reject(new Reject('invalid')))
    assert.deepEqual([calls.length, broker.values('dlq.jobs')], [1, ['0', '{']])
  })

  it('uses no attempt for RetryAfter, not even the last', async () => {
    add(5)
    await work({}, () => Promise.reject(new RetryAfter('30s')))
    assert.deepEqual(broker.outcomes, ['postpone 30000'])
  })

  it('doubles the backoff up to its limit, and shortens it by at most the jitter', async () => {
    add(1, 2, 3, 4)
    await work({ maxBackoff: '5s', jitter: 0.1 }, fail)
    const shares = [1000, 2000, 4000, 5000].map(
      (fullMs, at) => Number(broker.outcomes[at]!.split(' ')[1]) / fullMs,
    )
    assert.ok(Math.min(...shares) >= 0.9 && Math.max(...shares) <= 1, `${broker.outcomes}`)
    assert.ok(new Set(shares).size > 1)
  })

  it('logs and drops a failed job without a dead-letter topic', async () => {
    add(5)
    await work({ deadLetter: false }, fail)
    assert.deepEqual([broker.outcomes, events], [['reject'], ['queue.job_discarded']])
  })

  it('leaves a dead letter that it cannot write to the broker', async () => {
    add(5)
    broker.produceError = TOPIC_AUTHORIZATION_FAILED
    await work({}, fail)
    assert.deepEqual(broker.outcomes, ['reject'])
  })

  it('calls onCompleted only for a success that the broker has confirmed', async () => {
    const completed: number[] = []
    add(1, 5)
    await work({ onCompleted: (job) => completed.push(job) }, (job) => job === 1 && fail())
    broker.acknowledgeError = INVALID_RECORD_STATE
    add(1)
    await run(1000)
    assert.deepEqual([calls.length, completed], [3, [0]])
  })
}

function slotTests(): void {
  it('takes only as many jobs as it has free slots', async () => {
    add(1, 1, 1, 1, 1)
    await work({ concurrency: 3 }, (job) => (job === 0 ? broker.sleep(500) : never()))
    assert.deepEqual([broker.delivered, calls.length], [3, 3])
    await run(500)
    assert.deepEqual([broker.delivered, calls.length], [4, 4])
  })

  it("aborts and fails an attempt at the timeout, which may be the job's own", async () => {
    broker.add('0', 1, { timeout: '100ms' })
    add(1)
    await work({ timeout: '1s' }, untilAborted)
    assert.deepEqual(
      calls.map(({ signal }) => signal.reason?.name),
      ['TimeoutError', undefined],
    )
    await run(1000)
    assert.deepEqual(broker.outcomes, ['release', 'release'])
  })

  it('holds the lock and the slot of a job that has timed out until its handler ends', async () => {
    add(1, 1)
    const options = { timeout: '100ms', closeTimeout: 3 * LOCK_MS } as const
    await work(options, (job) => job === 0 && broker.sleep(3 * LOCK_MS))
    await run(2 * LOCK_MS)
    assert.deepEqual([calls.length, broker.outcomes, events], [1, [], ['queue.job_overdue']])
    await run(LOCK_MS)
    assert.deepEqual(broker.outcomes, ['release', 'accept'])
  })

  it('stops closeTimeout after a timeout that a handler ignores, once the others end', async () => {
    broker.add('0', 1, { timeout: '100ms' })
    add(1)
    await work({ concurrency: 2, closeTimeout: '5s' }, (job) =>
      job ? broker.sleep(6000) : never(),
    )
    await run(4500)
    assert.deepEqual(broker.outcomes, [])
    const stopped = broker.sim.complete(worker.finished, 2000)
    await assert.rejects(stopped, { code: 'handler_failed', topic: 'jobs', offset: 0 })
    assert.deepEqual(broker.outcomes, ['release', 'accept'])
  })

  it('uses the attempt of a job that has timed out and outlasts closeTimeout', async () => {
    add(1)
    await work({ timeout: '100ms' }, never)
    await complete(worker.close())
    assert.deepEqual(broker.outcomes, ['release'])
  })
}

function lockTests(): void {
  it('renews a lock for as long as the handler takes', async () => {
    add(1)
    await work({}, () => broker.sleep(3 * LOCK_MS))
    await run(3 * LOCK_MS)
    assert.ok(broker.renewals >= 3)
    assert.deepEqual([broker.outcomes, calls[0]!.signal.aborted], [['accept'], false])
  })

  it('aborts a job whose lock is lost, and does not count that as its failure', async () => {
    add(5)
    broker.acknowledgeError = INVALID_RECORD_STATE
    await work({ deadLetter: false }, () => broker.sleep(2000).then(fail))
    await run(2000)
    assert.deepEqual([calls[0]!.signal.aborted, events], [true, ['queue.lock_lost']])
  })

  for (const [fault, limitMs] of [
    ['kill', 2200],
    ['freeze', LOCK_MS - 200],
  ] as const) {
    it(`aborts a job within ${limitMs} ms after a ${fault} of its leader`, async () => {
      add(1)
      await work({}, never)
      broker.sim.host('broker')[fault]()
      await run(1000)
      assert.equal(calls[0]!.signal.aborted, false)
      await run(limitMs - 1000)
      assert.equal(calls[0]!.signal.aborted, true)
    })
  }
}

function stopTests(): void {
  it('waits closeTimeout for its jobs, then aborts and postpones them', async () => {
    add(1, 1, 1)
    await work({ concurrency: 2 }, (job) => broker.sleep(job === 0 ? 1100 : 1300))
    await complete(worker.close())
    assert.deepEqual(broker.outcomes, ['accept', 'postpone 0'])
    assert.deepEqual(
      calls.map(({ signal }) => signal.aborted),
      [false, true],
    )
  })

  it('stops if onCompleted rejects', async () => {
    add(1)
    await work({ onCompleted: fail })
    await assert.rejects(complete(worker.finished), { message: 'failed' })
  })

  it('outlasts an outage, but stops when its ACL is revoked', async () => {
    await work({})
    broker.sim.links.cut('client', 'broker')
    await run(30_000)
    broker.sim.links.healAll()
    await run(15_000)
    add(1)
    await run(1000)
    assert.deepEqual(broker.outcomes, ['accept'])
    broker.heartbeatError = GROUP_AUTHORIZATION_FAILED
    await assert.rejects(complete(worker.finished), /group jobs/)
  })
}

function kafkaTests(): void {
  beforeEach(() => {
    broker.keepsLocks = false
  })

  it('waits out the backoff itself, without occupying a slot', async () => {
    add(1, 1)
    await work({}, (job) => job === 0 && fail())
    await run(700)
    assert.deepEqual([...broker.outcomes], [undefined, 'accept'])
    await run(300)
    assert.deepEqual(broker.outcomes, ['release', 'accept'])
  })

  it('dead-letters a job whose last attempt was interrupted, without running it', async () => {
    add(5, 6)
    await work({})
    assert.deepEqual([calls.length, broker.values('dlq.jobs')], [1, ['1']])
  })

  it('finishes a failed job only after its dead letter is written', async () => {
    add(5)
    broker.produceError = TOPIC_AUTHORIZATION_FAILED
    await work({}, fail)
    assert.deepEqual(broker.outcomes, [])
    broker.produceError = 0
    await run(2000)
    assert.deepEqual([broker.outcomes, broker.values('dlq.jobs')], [['reject'], ['0']])
  })
}
