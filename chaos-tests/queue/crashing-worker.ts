/**
 * A worker that prints each attempt. Arguments: BROKERS QUEUE. It dies immediately on the job
 * 'poison', and after 2.5 s on 'fuse'. The job 'slow' takes 1 s, and 'long' takes 3 s.
 */
import { writeSync } from 'node:fs'
import { setTimeout } from 'node:timers/promises'
import { queue, string } from '../../libraries/queue/queue.ts'

const [brokers, name] = process.argv.slice(2) as [string, string]
await queue(name, string, { brokers }).work(
  { concurrency: 20, attempts: 3, backoff: 0, deadLetter: `dlq.${name}` },
  async (job) => {
    writeSync(1, `${job}\n`)
    if (job === 'fuse') await setTimeout(2500)
    if (job === 'poison' || job === 'fuse') process.kill(process.pid, 'SIGKILL')
    if (job !== 'slow' && job !== 'long') return
    await setTimeout(job === 'slow' ? 1000 : 3000)
    writeSync(1, 'finished\n')
  },
)
