/**
 * Measures a job queue with one partition on three nodes: its throughput for several distributions
 * of keys, and the wait of a small tenant behind the backlog of a large one.
 */
import assert from 'node:assert/strict'
import { EventEmitter, once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { realClock } from '../../../base/real/clock.ts'
import { realNetwork } from '../../../base/real/network.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Cluster } from '../../../libraries/client/cluster.ts'
import { type Queue, queue, string, type WorkOptions } from '../../../libraries/queue/queue.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import {
  type Benchmark,
  type BenchmarkContext,
  casesOf,
  type Prepared,
  type Results,
} from '../harness/benchmark.ts'
import { cpuSecondsOf, residentBytes } from '../harness/measure.ts'

const JOB = 'x'.repeat(100)
const ADDED_TOGETHER = 5000
const CONCURRENCY = 100
const SKEWED_KEYS = 1000
const SLOW_MS = 200
const PROBE_MS = 20
const PROBE_TIMEOUT_MS = 30_000

export type KeyOf = (at: number, random: SimRandom) => string | undefined

export const DISTRIBUTIONS: readonly (readonly [string, KeyOf])[] = [
  ['no keys', () => undefined],
  ['one key', () => 'tenant'],
  // The share of the nth key is proportional to 1/n.
  ['skewed keys', (_, random) => `tenant-${Math.floor((SKEWED_KEYS + 1) ** random.unit())}`],
  ['a key for each job', (at) => `job-${at}`],
]

let queueCount = 0

function open(group: ServerGroup): Queue<string> {
  return queue(`bench-${++queueCount}`, string, {
    brokers: group.bootstrap,
    partitions: 1,
    log() {},
  })
}

async function fill(jobs: Queue<string>, count: number, keyOf: KeyOf): Promise<void> {
  const random = new SimRandom('queue')
  for (let from = 0; from < count; from += ADDED_TOGETHER) {
    const length = Math.min(ADDED_TOGETHER, count - from)
    await Promise.all(
      Array.from({ length }, (_, at) => jobs.add(JOB, { key: keyOf(from + at, random) })),
    )
  }
}

async function throughput(group: ServerGroup, count: number, keyOf: KeyOf): Promise<Results> {
  await using jobs = open(group)
  await fill(jobs, count, keyOf)
  const cpuSeconds = () => cpuSecondsOf([process.pid, ...group.nodes.map(({ pid }) => pid)])
  const events = new EventEmitter()
  const done = once(events, 'done')
  let left = count
  let start: { ms: number; cpu: number } | undefined
  await jobs.work(
    { concurrency: CONCURRENCY, onCompleted: () => --left === 0 && events.emit('done') },
    () => {
      start ??= { ms: performance.now(), cpu: cpuSeconds() }
    },
  )
  await done
  return {
    'jobs/s': count / ((performance.now() - start!.ms) / 1000),
    'CPU µs/job': ((cpuSeconds() - start!.cpu) * 1e6) / count,
  }
}

async function prepareThroughput(
  { target, isShort }: BenchmarkContext,
  count: number,
): Promise<Prepared> {
  const group = await ServerGroup.start({ ...target.options, count: 3 })
  const run = (jobs: number) =>
    casesOf(DISTRIBUTIONS, (keyOf) => throughput(group, isShort ? 500 : jobs, keyOf))
  await run(30_000)
  return { resume: () => run(5000), measure: () => run(count), close: () => group.remove() }
}

/** The large tenant's jobs are slow, or fail with `ordering: 'key'` or without it. */
interface Backlog {
  readonly options: WorkOptions<string>
  readonly isFailing: boolean
}

const BACKLOGS: readonly (readonly [string, Backlog])[] = [
  ['slow', { options: {}, isFailing: false }],
  ['failing', { options: {}, isFailing: true }],
  ['failing in order', { options: { ordering: 'key' }, isFailing: true }],
]

async function leaderOf(group: ServerGroup, topic: string) {
  const bootstrap = group.nodes.map((node) => node.bootstrap)
  const cluster = new Cluster(
    { network: realNetwork, clock: realClock },
    { bootstrap, clientId: 'bench', timeoutMs: PROBE_TIMEOUT_MS },
  )
  const [leaderId] = await cluster.leaders(topic)
  await cluster.close()
  return group.nodes[leaderId! - 1]!
}

async function fairness(
  context: BenchmarkContext,
  { options, isFailing }: Backlog,
): Promise<Results> {
  const group = await ServerGroup.start({ ...context.target.options, count: 3 })
  await using _group = { [Symbol.asyncDispose]: () => group.remove() }
  await using jobs = open(group)
  const events = new EventEmitter()
  const work = () =>
    jobs.work({ ...options, concurrency: CONCURRENCY }, async (job) => {
      if (job !== JOB) return void events.emit('started')
      await sleep(SLOW_MS * (0.5 + Math.random()) * (isFailing ? 0.1 : 1))
      if (isFailing) throw new Error('the endpoint is down')
    })
  /** Returns the time from the call of `add` to the start of the job. */
  const probe = async () => {
    const startMs = performance.now()
    const started = once(events, 'started')
    await jobs.add('probe', { key: 'small' })
    await Promise.race([started, sleep(PROBE_TIMEOUT_MS, undefined, { ref: false })])
    return performance.now() - startMs
  }
  const p99 = async () => {
    const waits: number[] = []
    for (const endMs = performance.now() + context.seconds * 1000; performance.now() < endMs;) {
      waits.push(await probe())
      await sleep(PROBE_MS)
    }
    return waits.sort((a, b) => a - b)[Math.floor(waits.length * 0.99)]!
  }
  const worker = await work()
  await probe()
  const aloneMs = await p99()
  await worker.close()
  await fill(jobs, context.isShort ? 2000 : 1_000_000, () => 'large')
  const leader = await leaderOf(group, jobs.name)
  const beforeBytes = residentBytes(leader.pid)
  await work()
  const firstMs = await probe()
  const behindMs = await p99()
  const extraBytes = residentBytes(leader.pid) - beforeBytes
  await leader.kill()
  return {
    'alone p99 ms': aloneMs,
    'first ms': firstMs,
    'behind p99 ms': behindMs,
    'after a kill ms': await probe(),
    'extra MB': extraBytes / 1e6,
  }
}

/**
 * Measures the leader's memory once it has read as far ahead as it can, and again when every key
 * has started a job within the interval of its rate limit.
 */
async function distinctKeys({ target, isShort, seconds }: BenchmarkContext): Promise<Results> {
  const count = isShort ? 2000 : 1_000_000
  const group = await ServerGroup.start({ ...target.options, count: 3 })
  await using _group = { [Symbol.asyncDispose]: () => group.remove() }
  await using jobs = open(group)
  await fill(jobs, count, (at) => `job-${at}`)
  const leader = await leaderOf(group, jobs.name)
  const beforeBytes = residentBytes(leader.pid)
  const extraMb = () => (residentBytes(leader.pid) - beforeBytes) / 1e6
  const worker = await jobs.work({ concurrency: CONCURRENCY }, () => sleep(SLOW_MS / 10))
  await sleep(seconds * 1000)
  const waiting = { 'extra MB': extraMb() }
  // The previous release has no limits per key.
  if (target.options.program !== undefined) return waiting
  await worker.close()
  const rateLimit = { max: 1, per: '1h', perKey: true } as const
  await jobs.work({ concurrency: 10 * CONCURRENCY, rateLimit }, () => {})
  await jobs.drained({ timeout: '10m' })
  return { ...waiting, 'extra MB under a rate limit': extraMb() }
}

/** Cancels the backlog of a large tenant, while a small one adds a job at a time. */
async function cancellation({ target, isShort }: BenchmarkContext): Promise<Results> {
  const count = isShort ? 2000 : 1_000_000
  const group = await ServerGroup.start({ ...target.options, count: 3 })
  await using _group = { [Symbol.asyncDispose]: () => group.remove() }
  await using jobs = open(group)
  await fill(jobs, count, () => 'large')
  const events = new EventEmitter()
  let abortedMs = 0
  await jobs.work({ concurrency: CONCURRENCY, concurrencyPerKey: 50 }, async (job, { signal }) => {
    if (job !== JOB) return void events.emit('started')
    await once(signal, 'abort')
    abortedMs = performance.now()
  })
  const longestWaitMs = async (during: Promise<unknown>) => {
    let [longestMs, isOver] = [0, false]
    const stop = () => {
      isOver = true
    }
    for (during.then(stop, stop); !isOver; await sleep(PROBE_MS)) {
      const startMs = performance.now()
      await Promise.all([once(events, 'started'), jobs.add('probe', { key: 'small' })])
      longestMs = Math.max(longestMs, performance.now() - startMs)
    }
    return longestMs
  }
  await longestWaitMs(sleep(100))
  const beforeMs = await longestWaitMs(sleep(2000))
  const startMs = performance.now()
  const cleared = jobs.cancel({ key: 'large' }).then(async ({ removed, aborted }) => {
    const elapsedMs = performance.now() - startMs
    assert.equal(removed + aborted, count)
    await sleep(2000)
    return elapsedMs
  })
  const duringMs = await longestWaitMs(cleared)
  await jobs.drained()
  return {
    'cancel ms': await cleared,
    'last abort ms': abortedMs - startMs,
    'longest wait before ms': beforeMs,
    'longest wait during ms': duringMs,
  }
}

export const QUEUE_BENCHMARKS: readonly Benchmark[] = [
  { name: 'queue-jobs', prepare: (context) => prepareThroughput(context, 60_000) },
  {
    name: 'queue-backlog',
    needsName: true,
    prepare: (context) => prepareThroughput(context, 500_000),
  },
  {
    name: 'queue-fair',
    needsName: true,
    run: (context) => casesOf(BACKLOGS, (one) => fairness(context, one)),
  },
  { name: 'queue-cancel', needsName: true, run: cancellation },
  { name: 'queue-keys', needsName: true, run: distinctKeys },
]
