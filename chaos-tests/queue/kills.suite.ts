/**
 * Adds jobs to a queue on three nodes while workers and nodes are killed. No job may be lost, and
 * none may run again after the broker has confirmed its acceptance.
 *
 * QUEUE_JOBS and QUEUE_KILLS set the size. The full run is QUEUE_JOBS=100000 QUEUE_KILLS=50.
 * QUEUE_SETTINGS is a JSON object of broker settings, such as longer timeouts for a busy machine.
 */
import assert from 'node:assert/strict'
import { closeSync, openSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { sleep, temporaryDirectory } from '../../tools/rig/processes.ts'
import { ServerGroup, waitUntilInSync } from '../../tools/rig/server-group.ts'
import { Programs } from '../streams/programs.ts'
import { numbered, QUICK_SETTINGS, QueueFixture } from './queue-fixture.ts'

const JOBS = Number(process.env['QUEUE_JOBS'] ?? 6000)
const KILLS = Number(process.env['QUEUE_KILLS'] ?? 6)
const WORKERS = 3
const IN_SYNC_MS = 120_000
const RESTART_MS = 180_000
/** A short session makes the partitions of a killed worker available to the others sooner. */
const SETTINGS = {
  ...QUICK_SETTINGS,
  'group.share.min.heartbeat.interval.ms': '1000',
  'group.share.heartbeat.interval.ms': '1000',
  'group.share.min.session.timeout.ms': '6000',
  'group.share.session.timeout.ms': '6000',
  ...JSON.parse(process.env['QUEUE_SETTINGS'] ?? '{}'),
}

/** The jobs whose handlers finished, and the runs and accepts after a confirmed accept. */
class History {
  readonly done = new Set<string>()
  readonly accepted = new Set<string>()
  readonly repeated: string[] = []
  runs = 0
  readonly #file: number
  #partialLine = ''

  constructor(path: string) {
    this.#file = openSync(path, 'a+')
  }

  /** Reads the events that the workers have appended since the last call. */
  update(): this {
    const lines = (this.#partialLine + readFileSync(this.#file, 'utf8')).split('\n')
    this.#partialLine = lines.pop()!
    for (const line of lines) {
      const [event, job] = line.split(' ') as [string, string]
      if (event === 'run') this.runs++
      if (event === 'done') this.done.add(job)
      if (event !== 'done' && this.accepted.has(job)) this.repeated.push(line)
      if (event === 'accepted') this.accepted.add(job)
    }
    return this
  }

  [Symbol.dispose](): void {
    closeSync(this.#file)
  }
}

describe('odradek/queue under kills', function () {
  this.timeout(300_000 + KILLS * 30_000)

  it(`completes ${JOBS} jobs while workers and nodes are killed ${KILLS} times`, async () => {
    const options = { count: 3, properties: SETTINGS, readyTimeoutMs: RESTART_MS }
    const nodes = await ServerGroup.start({ peer: 'odradek', ...options })
    const directory = temporaryDirectory('queue')
    const path = join(directory, 'events')
    using history = new History(path)
    const q = new QueueFixture(nodes.bootstrap, { partitions: 6 })
    const programs = new Programs('../queue/counting-worker.ts', q.brokers, q.name, path)
    try {
      const jobs = numbered(JOBS)
      await q.add(jobs[0]!)
      const workers = Array.from({ length: WORKERS }, () => programs.start())
      const step = Math.ceil(JOBS / KILLS)
      for (let kill = 0; kill < KILLS; kill++) {
        const { runs } = history.update()
        const added = q.add(...jobs.slice(1 + kill * step, 1 + (kill + 1) * step))
        await q.until('the new jobs are running', () => history.update().runs > runs + step / 10)
        await sleep(Math.random() * 100)
        const victim = (kill >> 1) % 3
        if (kill % 2 === 0) {
          await programs.end(workers[victim]!, 'SIGKILL')
          workers[victim] = programs.start()
        } else {
          await nodes.nodes[victim]!.kill()
          await nodes.nodes[victim]!.start()
          await waitUntilInSync(q.client.cluster, null, IN_SYNC_MS)
        }
        await added
      }
      // A backlog takes as long as it takes, so only a lack of progress is a failure.
      for (let done = 0; done < JOBS; done = history.done.size) {
        await q.until(`more than ${done} jobs are done`, () => history.update().done.size > done)
      }
      await q.until('no job is unfinished', async () => {
        return JSON.parse(await q.cli('describe', '-o', 'json')).unfinished === 0
      })
      const { done, accepted, repeated, runs } = history.update()
      process.stdout.write(`${runs} attempts and ${accepted.size} confirmed accepts\n`)
      assert.deepEqual(
        jobs.filter((job) => !done.has(job)),
        [],
        'jobs were lost',
      )
      assert.deepEqual(repeated, [], 'jobs were delivered or accepted after a confirmed accept')
      assert.deepEqual(programs.lines, [], 'a worker failed')
    } finally {
      await programs.endAll()
      await q[Symbol.asyncDispose]()
      await nodes.remove()
      rmSync(directory, { recursive: true })
    }
  })
})
