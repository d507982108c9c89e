/**
 * Adds jobs to a queue, and runs a worker that counts how often each one runs. It uses the parts of
 * `odradek/queue`, because the module itself would bypass the network of its context.
 */
import { string } from '../../libraries/client/topics/codec.ts'
import { Adder } from '../../libraries/queue/adder.ts'
import { planOf, recordOf, termsOf } from '../../libraries/queue/options.ts'
import { prepareGroup, prepareQueue } from '../../libraries/queue/setup.ts'
import { QueueWorker } from '../../libraries/queue/worker.ts'
import type { Job } from '../checkers/history.ts'
import type { ClientContext } from '../sim/workloads/client-context.ts'

const TIMEOUT_MS = 30_000
const PAUSE_MS = 100
/** A job whose delivery was lost stays locked for 30 s. */
const DRAIN_MS = 60_000
/** A fault can cost a job an attempt, although the handler never fails. */
const WORK = { concurrency: 10, attempts: 25, deadLetter: false } as const

const log = (): void => {}

export async function runQueue(
  context: ClientContext,
  { name, partitions }: { readonly name: string; readonly partitions: number },
): Promise<void> {
  const { recorder, random, name: client } = context
  const jobs = new Map<string, Job>()
  const [adding, working] = [context.connect(TIMEOUT_MS), context.connect(TIMEOUT_MS)]
  const prepare = () => prepareQueue(adding, name, partitions)
  const adder = new Adder({ cluster: adding }, name, random, prepare)
  await prepare()
  const asked = planOf<string>(name, WORK, (value) => void jobs.get(value)!.runs++)
  const { plan, support } = await prepareGroup(working, asked, log)
  const worker = new QueueWorker({ cluster: working, random, log, codec: string }, plan, support)
  await worker.start()
  worker.finished.catch(log) // It is awaited below.
  while (!context.isOver) {
    const value = `${client}:${jobs.size}`
    const startMs = recorder.nowMs
    const job: Job = { op: 'job', client, value, startMs, outcome: 'unknown', runs: 0 }
    jobs.set(value, job)
    recorder.add(job)
    try {
      await adder.add(recordOf(Buffer.from(value), {}), termsOf({}, adding.clock.nowMs()))
      Object.assign(job, { outcome: 'ok', endMs: recorder.nowMs })
    } catch (error) {
      if (error instanceof TypeError) throw error
    }
    await context.rest(PAUSE_MS)
  }
  const untilMs = recorder.nowMs + DRAIN_MS
  const isWaiting = ({ outcome, runs }: Job) => outcome === 'ok' && runs === 0
  while (jobs.values().some(isWaiting) && recorder.nowMs < untilMs) {
    await context.pause(PAUSE_MS)
  }
  await Promise.all([worker.close(), adder.close()])
  await Promise.all([adding.close(), working.close(), worker.finished])
}
