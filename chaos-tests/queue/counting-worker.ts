/**
 * The worker of kills.suite.ts. Arguments: BROKERS QUEUE FILE. Appends `run JOB` to the file for
 * each attempt, `done JOB` when its handler returns, and `accepted JOB` when the broker confirms.
 */
import { openSync, writeSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { queue, string } from '../../libraries/queue/queue.ts'

const [brokers, name, path] = process.argv.slice(2) as [string, string, string]
// All workers append to the same file, which puts their events into one order.
const file = openSync(path, 'a')
await queue(name, string, { brokers, log: () => {} }).work(
  {
    concurrency: 50,
    attempts: 10,
    backoff: '50ms',
    lockDuration: '5s',
    deadLetter: `dlq.${name}`,
    onCompleted: (job) => writeSync(file, `accepted ${job}\n`),
  },
  async (job, { attempt }) => {
    writeSync(file, `run ${job}\n`)
    await setTimeout(Math.random() * 40)
    if (attempt === 1 && job.endsWith('77')) throw new Error('the first attempt fails')
    writeSync(file, `done ${job}\n`)
  },
)
