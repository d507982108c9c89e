/** Delays and drops the responses to a worker's fetches, through a proxy in front of one node. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { freePorts } from '../../base/testing/free-ports.ts'
import { until } from '../../base/testing/until.ts'
import { Link } from '../../tools/rig/link.ts'
import { type ServerProcess, sleep, startServer } from '../../tools/rig/processes.ts'
import { numbered, QUICK_SETTINGS, QueueFixture } from './queue-fixture.ts'

const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

describe('odradek/queue with late and lost responses', function () {
  this.timeout('2m')
  let server: ServerProcess
  let link: Link
  before(async () => {
    const [port] = await freePorts(1)
    const advertised = { 'advertised.listeners': `PLAINTEXT://127.0.0.1:${port}` }
    const properties = { ...QUICK_SETTINGS, ...advertised }
    server = await startServer({ peer: 'odradek', properties })
    link = await Link.open(Number(server.bootstrap.split(':')[1]), port)
  })
  afterEach(() => link.heal())
  after(async () => {
    await link.close()
    await server.remove()
  })

  /** Adds a job that becomes due while a fetch is held back, and holds back its response. */
  async function withholdDelivery(q: QueueFixture, job: string): Promise<void> {
    await q.jobs.add(job, { delay: 2000 })
    link.set({ isStalledForth: true })
    await sleep(2500) // The job becomes due.
    link.set({ isStalledForth: false, isStalledBack: true })
    await sleep(1500) // The response stays held back.
  }

  it('uses no attempt for the jobs that arrive after closeTimeout', async () => {
    await using q = new QueueFixture(server.bootstrap)
    const attempts: number[] = []
    await q.add(...numbered(40))
    link.set({ delayMs: 100 })
    // The first fetch asks for one job, and the second is in flight when that job has started.
    const first = await q.jobs.work({ concurrency: 40, closeTimeout: 0 }, (_, context) => {
      attempts.push(context.attempt)
      return once(context.signal, 'abort')
    })
    await q.until('a job runs', () => attempts.length > 0)
    await sleep(20) // The second fetch is on its way.
    await first.close()
    link.heal()
    await q.jobs.work({ concurrency: 40 }, (_, { attempt }) => void attempts.push(attempt))
    await q.jobs.drained()
    assert.deepEqual(new Set(attempts), new Set([1]))
  })

  it('runs the job of a lost response while the lock thread extends the other locks', async () => {
    await using q = new QueueFixture(server.bootstrap)
    const runs: string[] = []
    let isLost = false
    let waitedForBusy = false
    await q.jobs.work(
      { concurrency: 2, lockDuration: '10s', onCompleted: q.onCompleted },
      async (job) => {
        runs.push(job)
        await until('the response is lost', () => isLost)
        for (let i = 0; job === 'busy' && i < 20 && runs.length === 1; i++) {
          block(900)
          await sleep(200) // The event loop runs between the blocks.
        }
        waitedForBusy ||= runs.length === 1
      },
    )
    await q.add('busy')
    await q.until('the first job runs', () => runs.length === 1)
    await withholdDelivery(q, 'lost')
    link.reset()
    link.heal()
    isLost = true
    await q.untilCompleted(2)
    assert.deepEqual([runs, waitedForBusy], [['busy', 'lost'], false])
  })

  it('does not wait for the lock of a lost response that the next leader restores', async () => {
    await using q = new QueueFixture(server.bootstrap)
    await q.jobs.work({ lockDuration: '60s', onCompleted: q.onCompleted }, () => {})
    await q.add('first')
    await q.untilCompleted(1)
    await withholdDelivery(q, 'lost')
    await server.kill()
    link.reset()
    link.heal()
    await server.start()
    await q.jobs.drained()
  })
})
