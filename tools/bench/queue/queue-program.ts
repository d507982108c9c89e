/**
 * One side of the queue benchmark. Arguments: LIBRARY ADDRESS JOBS PACKAGES. Prints the jobs per
 * second whose completion the server has confirmed, not counting the first fifth as a warm-up.
 */
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { json, queue } from '../../../libraries/queue/queue.ts'

interface Library {
  add(count: number): Promise<unknown>
  work(onCompleted: () => void): Promise<unknown>
}

/** The part of BullMQ that the benchmark uses. */
interface BullMq {
  Queue: new (name: string, options: object) => { addBulk(jobs: object[]): Promise<unknown> }
  Worker: new (
    name: string,
    handler: () => Promise<void>,
    options: object,
  ) => { on(event: 'completed', listener: () => void): unknown }
}

const CONCURRENCY = 100
const JOBS_PER_ADD = 1000
const [name, address, count, packages] = process.argv.slice(2) as [string, string, string, string]
const handler = async (): Promise<void> => {}

function odradek(): Library {
  const jobs = queue('empty', json<object>(), { brokers: address })
  return {
    add: (length) => Promise.all(Array.from({ length }, () => jobs.add({}))),
    work: (onCompleted) => jobs.work({ concurrency: CONCURRENCY, onCompleted }, handler),
  }
}

function bullMq(): Library {
  const { Queue, Worker } = createRequire(join(packages, 'package.json'))('bullmq') as BullMq
  const connection = { host: '127.0.0.1', port: Number(address) }
  const jobs = new Queue('empty', { connection })
  const job = { name: 'empty', data: {}, opts: { removeOnComplete: true } }
  return {
    add: (length) => jobs.addBulk(Array.from({ length }, () => job)),
    work: async (onCompleted) => {
      const worker = new Worker('empty', handler, { connection, concurrency: CONCURRENCY })
      worker.on('completed', onCompleted)
    },
  }
}

const library = name === 'bullmq' ? bullMq() : odradek()
const total = Number(count)
const warmUp = Math.ceil(total / 5)
for (let left = total; left > 0; left -= JOBS_PER_ADD)
  await library.add(Math.min(left, JOBS_PER_ADD))
let completed = 0
let startMs = 0
await library.work(() => {
  if (++completed === warmUp) startMs = performance.now()
  if (completed < total) return
  const rate = ((total - warmUp) * 1000) / (performance.now() - startMs)
  process.stdout.write(`${rate}\n`, () => process.exit(0))
})
