/**
 * Times a job queue with one partition beside BullMQ, on one Redis server that syncs each write.
 * BullMQ has no keys, so a key is the name of its job there.
 */
import assert from 'node:assert/strict'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { SimRandom } from '../../../base/sim/random.ts'
import { json, queue } from '../../../libraries/queue/queue.ts'
import { type Redis, startRedis } from '../../rig/redis.ts'
import { ServerGroup } from '../../rig/server-group.ts'
import { prepareBullmq } from '../../rig/toolchains.ts'
import { DISTRIBUTIONS, type KeyOf } from '../cluster/queue.ts'
import type { Row, Rows } from './rows.ts'

const TEXT = 'x'.repeat(80)
const ADDED_TOGETHER = 1000
const NO_KEY: KeyOf = () => undefined

interface Job {
  readonly id: number
  readonly text: string
}

interface Closable {
  close(): Promise<void>
}

/** What the rows need of either queue. Adding returns the positions that the server assigned. */
interface Jobs extends Closable {
  add(job: Job): Promise<unknown>
  addAll(jobs: readonly { job: Job; key: string | undefined }[]): Promise<unknown[]>
  work(concurrency: number, handler: () => unknown, onCompleted: (job: Job) => void): unknown
}

/** The parts of BullMQ that are used here. */
interface Bullmq {
  Queue: new (
    name: string,
    options: object,
  ) => Closable & {
    add(name: string, data: Job): Promise<{ id: string }>
    addBulk(jobs: { name: string; data: Job }[]): Promise<{ id: string }[]>
  }
  Worker: new (
    name: string,
    handler: () => Promise<unknown>,
    options: object,
  ) => Closable & { on(event: 'completed', listener: (job: { data: Job }) => void): void }
}

function openOurs(brokers: string, name: string): Jobs {
  const jobs = queue(name, json<Job>(), { brokers, partitions: 1, handleSignals: false })
  const add = async (job: Job, key?: string) => (await jobs.add(job, { key })).offset
  return {
    add,
    addAll: (all) => Promise.all(all.map(({ job, key }) => add(job, key))),
    work: (concurrency, handler, onCompleted) => jobs.work({ concurrency, onCompleted }, handler),
    close: () => jobs.close(),
  }
}

function openPeer({ Queue, Worker }: Bullmq, { address: connection }: Redis, name: string): Jobs {
  const jobs = new Queue(name, { connection })
  const opened: Closable[] = [jobs]
  return {
    add: async (job) => (await jobs.add('job', job)).id,
    async addAll(all) {
      const added = await jobs.addBulk(
        all.map(({ job, key = 'job' }) => ({ name: key, data: job })),
      )
      return added.map(({ id }) => id)
    },
    work(concurrency, handler, onCompleted) {
      const options = { connection, concurrency, removeOnComplete: { count: 0 } }
      const worker = new Worker(name, async () => handler(), options)
      worker.on('completed', ({ data }) => onCompleted(data))
      opened.push(worker)
    },
    close: async () => void (await Promise.all(opened.map((one) => one.close()))),
  }
}

async function fill(jobs: Jobs, count: number, keyOf: KeyOf): Promise<void> {
  const random = new SimRandom('queue')
  const positions = new Set()
  for (let from = 0; from < count; from += ADDED_TOGETHER) {
    const ids = Array.from({ length: Math.min(ADDED_TOGETHER, count - from) }, (_, at) => from + at)
    const all = ids.map((id) => ({ job: { id, text: TEXT }, key: keyOf(id, random) }))
    for (const position of await jobs.addAll(all)) positions.add(position)
  }
  assert.equal(positions.size, count)
}

/** Prepares an open queue, and returns the timed part. */
type Task = (jobs: Jobs, reopen: () => Promise<Jobs>) => Promise<() => Promise<unknown>>

const awaitedAdds =
  (count: number): Task =>
  async (jobs) => {
    await fill(jobs, 1, NO_KEY)
    return async () => {
      const positions = new Set()
      for (let id = 0; id < count; id++) positions.add(await jobs.add({ id, text: TEXT }))
      assert.equal(positions.size, count)
    }
  }

const bulkAdd =
  (count: number): Task =>
  async (jobs) => {
    await fill(jobs, 1, NO_KEY)
    return () => fill(jobs, count, NO_KEY)
  }

/** The time runs from the start of the first job until the end of each is confirmed. */
const drain =
  (count: number, concurrency: number, keyOf: KeyOf): Task =>
  async (jobs) => {
    await fill(jobs, count, keyOf)
    const [started, gate, done] = [0, 1, 2].map(() => Promise.withResolvers<void>())
    const completed = new Set<number>()
    const handler = () => {
      started!.resolve()
      return gate!.promise
    }
    await jobs.work(concurrency, handler, ({ id }) => {
      if (completed.add(id).size === count) done!.resolve()
    })
    await started!.promise
    return () => {
      gate!.resolve()
      return done!.promise
    }
  }

/** A queue that is `isUsed` has had a worker before, as after a deploy. */
const firstJob =
  (isUsed: boolean): Task =>
  async (jobs, reopen) => {
    if (isUsed) await (await drain(1, 1, NO_KEY)(jobs, reopen))()
    await fill(isUsed ? await reopen() : jobs, 1, NO_KEY)
    const fresh = await reopen()
    return () => {
      const { promise, resolve } = Promise.withResolvers<void>()
      return Promise.all([fresh.work(1, resolve, () => {}), promise])
    }
  }

export const queueRows: Rows = async function* ({ target, isShort }) {
  const bullmq: Bullmq = createRequire(join(await prepareBullmq(), 'package.json'))('bullmq')
  await using redis = await startRedis()
  let jobs: Jobs | undefined
  let queueCount = 0
  const rowOf = (group: ServerGroup, name: string, task: Task, rounds = 5): Row => {
    let timed: () => Promise<unknown>
    return {
      name: `queue, ${name}, BullMQ`,
      clock: 'elapsed',
      rounds,
      async prepare(side) {
        const queueName = `bench-${++queueCount}`
        const reopen = async () => {
          await jobs?.close()
          jobs =
            side === 'ours'
              ? openOurs(group.bootstrap, queueName)
              : openPeer(bullmq, redis, queueName)
          return jobs
        }
        timed = await task(await reopen(), reopen)
      },
      ours: () => timed(),
      peer: () => timed(),
    }
  }
  const [few, many] = isShort ? [20, 200] : [2000, 10_000]
  for (const count of [1, 3]) {
    await using group = await ServerGroup.start({ ...target.options, count })
    await using _jobs = { [Symbol.asyncDispose]: async () => jobs?.close() }
    if (count === 1) {
      yield rowOf(group, `${few} awaited adds`, awaitedAdds(few))
      yield rowOf(group, `bulk add of ${many}`, bulkAdd(many), 3)
      yield rowOf(group, `${few} jobs at a concurrency of 1`, drain(few, 1, NO_KEY))
      yield rowOf(group, 'first job of a new queue', firstJob(false))
      yield rowOf(group, 'first job of a restarted worker', firstJob(true))
      continue
    }
    for (const [shape, keyOf] of DISTRIBUTIONS) {
      const name = `three nodes, concurrency of 100, ${shape}`
      yield rowOf(group, name, drain(many, 100, keyOf), 3)
    }
  }
}
