/**
 * Times jobs from `add` to their outcomes, on three nodes, beside BullMQ's `waitUntilFinished` on
 * one Redis server that syncs each write. The callers and the worker share this process.
 */
import assert from 'node:assert/strict'
import { type EventEmitter, setMaxListeners } from 'node:events'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { json, queue } from '../../../libraries/queue/queue.ts'
import { type Redis, startRedis } from '../../rig/redis.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { prepareBullmq } from '../../rig/toolchains.ts'
import { spread } from '../harness/measure.ts'
import { type Job, type JobInput, LARGE_JOBS, SMALL_JOBS } from './jobs.ts'
import type { Row, Rows, Side } from './rows.ts'

const CALLERS = 100
const KEEP_SECONDS = 3600

interface Closable {
  close(): Promise<void>
}

interface Service extends AsyncDisposable {
  /** Adds a job, and resolves with its result. */
  call(job: Job, key: string | undefined): Promise<unknown>
}

/** The parts of BullMQ that are used here. */
interface Bullmq {
  Queue: new (
    name: string,
    options: object,
  ) => Closable & {
    add(name: string, data: Job): Promise<{ waitUntilFinished(events: object): Promise<unknown> }>
  }
  QueueEvents: new (name: string, options: object) => Closable & { waitUntilReady(): unknown }
  Worker: new (name: string, run: (job: { data: Job }) => unknown, options: object) => Closable
}

async function openOurs(brokers: string): Promise<Service> {
  const options = { brokers, partitions: 1, handleSignals: false, result: json<Job>() }
  const jobs = queue('bench-outcomes', json<Job>(), options)
  await jobs.work({ concurrency: CALLERS }, (job) => job)
  return {
    async call(job, key) {
      const outcome = await jobs.outcome((await jobs.add(job, { key })).id)
      return outcome.status === 'completed' && outcome.result
    },
    [Symbol.asyncDispose]: () => jobs.close(),
  }
}

async function openPeer(bullmq: Bullmq, { address: connection }: Redis): Promise<Service> {
  const name = 'bench-outcomes'
  const jobs = new bullmq.Queue(name, { connection })
  const events = new bullmq.QueueEvents(name, { connection })
  const options = { connection, concurrency: CALLERS, removeOnComplete: { age: KEEP_SECONDS } }
  const worker = new bullmq.Worker(name, async ({ data }) => data, options)
  // Each caller adds listeners to both.
  for (const one of [jobs, events]) setMaxListeners(0, one as unknown as EventEmitter)
  await events.waitUntilReady()
  return {
    call: async (job, key = 'job') => (await jobs.add(key, job)).waitUntilFinished(events),
    async [Symbol.asyncDispose]() {
      await Promise.all([worker, events, jobs].map((one) => one.close()))
    },
  }
}

/** Returns the time that each call took. */
async function callAll(
  service: Service,
  input: JobInput,
  count: number,
  callers: number,
): Promise<number[]> {
  const timesMs: number[] = []
  let next = 0
  const caller = async () => {
    while (next < count) {
      const job = input.jobAt(next++)
      const startMs = performance.now()
      const result = await service.call(job, input.keyAt(job.id))
      timesMs.push(performance.now() - startMs)
      assert.equal((result as Job).id, job.id)
    }
  }
  await Promise.all(Array.from({ length: callers }, caller))
  return timesMs
}

export const outcomeRows: Rows = async function* ({ target, isShort }) {
  const bullmq: Bullmq = createRequire(join(await prepareBullmq(), 'package.json'))('bullmq')
  await using redis = await startRedis()
  await using group = await ServerGroup.start({ ...target.options, count: 3 })
  await using ours = await openOurs(group.bootstrap)
  await using peer = await openPeer(bullmq, redis)
  const sides = (run: (service: Service) => Promise<unknown>): Pick<Row, Side> => ({
    ours: () => run(ours),
    peer: () => run(peer),
  })
  for (const input of [SMALL_JOBS, LARGE_JOBS]) {
    const [few, many] = (isShort ? [20, 200] : [1000, 20_000]).map((all) => all * input.share)
    yield {
      name: `outcomes, three nodes, ${many} jobs of ${CALLERS} callers, ${input.name}, BullMQ`,
      clock: 'elapsed',
      rounds: 3,
      ...sides((service) => callAll(service, input, many!, CALLERS)),
    }
    let mediansMs = 0
    yield {
      name: `outcomes, three nodes, p50 of one job at a time, ${input.name}, BullMQ`,
      clock: () => mediansMs,
      rounds: 5,
      ...sides(async (service) => {
        const { median } = spread(await callAll(service, input, few!, 1))
        mediansMs += median
      }),
    }
  }
}
