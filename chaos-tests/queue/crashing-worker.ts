/** A worker that prints each attempt, and dies on the job 'poison'. Arguments: BROKERS QUEUE. */
import { writeSync } from 'node:fs'
import { queue, string } from '../../queue/queue.ts'

const [brokers, name] = process.argv.slice(2) as [string, string]
await queue(name, string, { brokers }).work(
  { concurrency: 20, attempts: 3, backoff: 0, deadLetter: `dlq.${name}` },
  async (job) => {
    writeSync(1, `${job}\n`)
    if (job === 'poison') process.kill(process.pid, 'SIGKILL')
    if (job !== 'slow') return
    await new Promise((resolve) => setTimeout(resolve, 1000))
    writeSync(1, 'finished\n')
  },
)
