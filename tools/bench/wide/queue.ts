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
import { type Job, type JobInput, LARGE_JOBS, SMALL_JOBS } from './jobs.ts'
import type { Row, Rows } from './rows.ts'

const ADDED_TOGETHER = 1000

interface Closable {
  close(): Promise<void>
}

/** What the rows need of either queue. Adding returns the positions that the server assigned. */
interface Jobs extends Closable {
  add(job: Job, key: string | undefined): Promise<unknown>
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
    add: async (job, key = 'job') => (await jobs.add(key, job)).id,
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

async function fill(
  jobs: Jobs,
  count: number,
  { jobAt, keyAt }: JobInput,
  keyOf: KeyOf = keyAt,
): Promise<void> {
  const random = new SimRandom('queue')
  const positions = new Set()
  for (let from = 0; from < count; from += ADDED_TOGETHER) {
    const ids = Array.from({ length: Math.min(ADDED_TOGETHER, count - from) }, (_, at) => from + at)
    const all = ids.map((id) => ({ job: jobAt(id), key: keyOf(id, random) }))
    for (const position of await jobs.addAll(all)) positions.add(position)
  }
  assert.equal(positions.size, count)
}

/** Prepares an open queue, and returns the timed part. */
type Task = (jobs: Jobs, reopen: () => Promise<Jobs>) => Promise<() => Promise<unknown>>

const awaitedAdds =
  (count: number, input: JobInput): Task =>
  async (jobs) => {
    await fill(jobs, 1, input)
    return async () => {
      const positions = new Set()
      for (let id = 0; id < count; id++) {
        positions.add(await jobs.add(input.jobAt(id), input.keyAt(id)))
      }
      assert.equal(positions.size, count)
    }
  }

const bulkAdd =
  (count: number, input: JobInput): Task =>
  async (jobs) => {
    await fill(jobs, 1, input)
    return () => fill(jobs, count, input)
  }

/** The time runs from the start of the first job until the end of each is confirmed. */
const drain =
  (count: number, concurrency: number, input: JobInput, keyOf?: KeyOf): Task =>
  async (jobs) => {
    await fill(jobs, count, input, keyOf)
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

/** Each job is added as soon as the one before it has reached the handler of an idle worker. */
const addToHandler =
  (count: number, input: JobInput): Task =>
  async (jobs) => {
    let onStarted = () => {}
    await jobs.work(
      1,
      () => onStarted(),
      () => {},
    )
    const pass = (id: number) => {
      const started = new Promise<void>((resolve) => {
        onStarted = resolve
      })
      return Promise.all([jobs.add(input.jobAt(id), input.keyAt(id)), started])
    }
    await pass(count)
    return async () => {
      for (let id = 0; id < count; id++) await pass(id)
    }
  }

/** A queue that is `isUsed` has had a worker before, as after a deploy. */
const firstJob =
  (isUsed: boolean, backlog: number, input: JobInput): Task =>
  async (jobs, reopen) => {
    if (isUsed) await (await drain(1, 1, input)(jobs, reopen))()
    await fill(isUsed ? await reopen() : jobs, backlog, input)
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
    for (const input of [SMALL_JOBS, LARGE_JOBS]) {
      const row = (name: string, task: Task, rounds?: number) =>
        rowOf(group, `${name}, ${input.name}`, task, rounds)
      const [some, all] = [few * input.share, many * input.share]
      if (count === 3) {
        const shapes = input === SMALL_JOBS ? DISTRIBUTIONS : [['tenants', input.keyAt] as const]
        for (const [shape, keyOf] of shapes) {
          yield row(`three nodes, concurrency of 100, ${shape}`, drain(all, 100, input, keyOf), 3)
        }
        continue
      }
      const backlog = input === SMALL_JOBS ? 1 : some
      yield row(`${some} awaited adds`, awaitedAdds(some, input))
      yield row(`bulk add of ${all}`, bulkAdd(all, input), 3)
      yield row(`${some} jobs at a concurrency of 1`, drain(some, 1, input))
      yield row(`${some} times from add to the handler`, addToHandler(some, input))
      yield row(`first job of ${backlog} in a new queue`, firstJob(false, backlog, input))
      yield row(`first job of ${backlog} after a restart`, firstJob(true, backlog, input))
    }
  }
}
