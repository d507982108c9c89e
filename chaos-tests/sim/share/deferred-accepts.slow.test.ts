/** A worker that gets its next jobs while the accepts of its last ones are being stored. */
import assert from 'node:assert/strict'
import { delay } from '../../../base/clock.ts'
import { COORDINATOR_NOT_AVAILABLE, FENCED_STATE_EPOCH } from '../../../base/wire/errors.ts'
import { emptyResult, WRITE } from '../../../kafka/coordinator/share/operations.ts'
import type { WorkOptions } from '../../../libraries/queue/job.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { playQueues, SimQueue } from './sim-queue.ts'

const WRITE_MS = 300
const DEFERRED_MAX = 8
const LINGER_MS = 25

const numbered = (count: number) => Array.from({ length: count }, (_, at) => `${at}`)

/** Starts a worker with one slot, whose first job ends once writes have become slow. */
async function startSlowly(all: Operated, options: WorkOptions<string>, laterJobMs = 0) {
  const q = await SimQueue.open(all)
  const jobs = numbered(20)
  await all.ask(Promise.all(jobs.map((job) => q.add(job, { key: 'one', id: job }))))
  const seen = { q, jobs, runs: [] as string[], completed: [] as string[], errors: [] as number[] }
  const gate = Promise.withResolvers<void>()
  const onCompleted = (job: string) => void seen.completed.push(job)
  await q.work({ ...options, onCompleted }, (job) => {
    if (seen.runs.push(job) === 1) return gate.promise
    return laterJobMs > 0 ? q.client.pause(laterJobMs) : undefined
  })
  await all.runFor(1000)
  const { calls } = all.node(1).running!.coordinators.shares
  const perform = calls.perform.bind(calls)
  calls.perform = async (operation) => {
    if (operation.kind !== WRITE || operation.groupId !== q.name) return perform(operation)
    await delay(q.client.clock, WRITE_MS)
    return seen.errors.length > 0 ? emptyResult(seen.errors.shift()!) : perform(operation)
  }
  gate.resolve()
  await all.runFor(WRITE_MS - 10)
  return seen
}

function scenario(title: string, play: (all: Operated) => Promise<void>): void {
  it(title, () => playQueues(title, play)).timeout('2m')
}

describe('chaos-tests/sim: deferred accepts', () => {
  scenario('runs a few jobs ahead, and confirms none before its write', async (all) => {
    const { q, jobs, runs, completed } = await startSlowly(all, {})
    assert.deepEqual([runs, completed], [jobs.slice(0, 1 + DEFERRED_MAX), []])
    await all.runFor(10_000)
    assert.deepEqual([runs, completed, q.events], [jobs, jobs, []])
  })

  scenario('confirms a job while the next one is still running', async (all) => {
    const { runs, completed } = await startSlowly(all, {}, 5000)
    await all.runFor(50)
    assert.deepEqual([runs, completed], [['0', '1'], ['0']])
  })

  scenario('starts the next job of an ordered key only after the write', async (all) => {
    const { runs, completed } = await startSlowly(all, { ordering: 'key' })
    assert.deepEqual([runs, completed], [['0'], []])
    await all.runFor(50)
    assert.deepEqual([runs, completed], [['0', '1'], ['0']])
  })

  scenario('frees the ID of a job once its worker has started the next one', async (all) => {
    const { q, runs } = await startSlowly(all, {})
    // The first accept is being written, the later one awaits the next write, and 19 is waiting.
    const adds = [runs[0]!, runs.at(-2)!, '19'].map((id) => q.add('again', { key: 'one', id }))
    const duplicates = (await all.ask(Promise.all(adds))).map(({ isDuplicate }) => isDuplicate)
    assert.deepEqual(duplicates, [false, false, true])
  })

  scenario('frees that ID also if the write has to be repeated', async (all) => {
    const { q, runs, errors } = await startSlowly(all, {})
    errors.push(COORDINATOR_NOT_AVAILABLE)
    const { isDuplicate } = await all.ask(q.add('again', { key: 'one', id: runs[0]! }))
    assert.equal(isDuplicate, false)
  })

  scenario('does not count a job once its worker has started the next one', async (all) => {
    const { q, jobs, runs } = await startSlowly(all, {}, 5000)
    const { waiting, running } = await q.counts()
    assert.deepEqual([runs, waiting + running!], [['0', '1'], jobs.length - 1])
  })

  scenario('confirms no accept whose write has failed', async (all) => {
    const seen = await startSlowly(all, {})
    seen.errors.push(FENCED_STATE_EPOCH, FENCED_STATE_EPOCH)
    await all.runFor(WRITE_MS)
    assert.deepEqual(seen.completed, [])
    await all.runFor(20_000)
    assert.deepEqual(seen.completed.toSorted(), seen.jobs.toSorted())
  })

  scenario('stores the accepts of jobs that follow each other closely together', async (all) => {
    const q = await SimQueue.open(all)
    const completed: string[] = []
    let onStarted = () => {}
    await q.work({ onCompleted: (job) => void completed.push(job) }, () => onStarted())
    await all.runFor(1000)
    const { calls } = all.node(1).running!.coordinators.shares
    const perform = calls.perform.bind(calls)
    let writes = 0
    calls.perform = (operation) => {
      writes += Number(operation.kind === WRITE)
      return perform(operation)
    }
    const [jobs, startMs] = [numbered(40), all.cluster.nowMs]
    for (const job of jobs) {
      const started = Promise.withResolvers<void>()
      onStarted = started.resolve
      await all.ask(Promise.all([q.add(job), started.promise]))
    }
    const writesMax = 2 + jobs.length / DEFERRED_MAX + (all.cluster.nowMs - startMs) / LINGER_MS
    await all.runFor(4 * LINGER_MS)
    assert.ok(writes <= writesMax && writesMax < jobs.length, `${writes} writes of ${writesMax}`)
    assert.deepEqual(completed, jobs)
  })
})
