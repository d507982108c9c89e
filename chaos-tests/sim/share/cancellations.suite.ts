/**
 * Cancels jobs by ID and by key while they complete, fail and wait for retries, and while nodes and
 * workers fail. Then it compares what callers and handlers have seen of each job.
 */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { assertCovered, seeds } from '../../../base/testing/test-run.ts'
import type { Cancellation, JobContext } from '../../../libraries/queue/job.ts'
import { Reject, RetryAfter } from '../../../libraries/queue/job.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { playQueues, SimQueue } from './sim-queue.ts'
import { injectFault } from './simulation.ts'

const PARTITIONS = 2
const KEYS = 6
const FAULTS = 4
const CALM_MS = 8000
const ABORT_MS = 1000
/** In a fault, a delivery that precedes a cancellation can reach its worker after it. */
const LATE_DELIVERY_MS = 8000

interface Attempt {
  readonly startedMs: number
  /** When the handler ended, or its signal was aborted. */
  stoppedMs?: number
  /** The outcome that this attempt has proposed. */
  outcome?: string
}

interface Job {
  readonly id: string
  readonly key: string
  readonly attempts: Attempt[]
  readonly outcomes: string[]
  /** When `add` resolved. */
  addedMs?: number
  /** When a cancellation that covers the job resolved. */
  cancelledMs?: number
  result?: Cancellation
  /** True if a cancellation may have reached the job without saying so. */
  mayBeCancelled?: boolean
}

class Run {
  readonly jobs = new Map<string, Job>()
  readonly #all: Operated
  readonly #random: SimRandom
  readonly #keepMs: number
  readonly #calls: Promise<unknown>[] = []
  readonly #clearing: string[] = []
  #calmUntilMs = Number.POSITIVE_INFINITY
  #isOver = false

  constructor(all: Operated, random: SimRandom, keepMs: number) {
    this.#all = all
    this.#random = random
    this.#keepMs = keepMs
  }

  get #nowMs(): number {
    return this.#all.cluster.nowMs
  }

  #process(): SimQueue {
    return Object.assign(new SimQueue(this.#all, 'jobs'), { keepMs: this.#keepMs })
  }

  async play(): Promise<void> {
    const all = this.#all
    await SimQueue.open(all, 'jobs', PARTITIONS)
    const [web, other] = [this.#process(), this.#process()]
    const concurrencyPerKey = [false, 1, 2][this.#random.below(3)] as number | false
    const options = { concurrency: 3, attempts: 3, backoff: 150, concurrencyPerKey }
    const work = () => web.work(options, (id, context) => this.#handle(web, id, context))
    const [doomed] = [await work(), await work()]
    const loops = [this.#add(web, other), this.#add(other, web), this.#clearKeys(this.#process())]
    await all.cluster.sim.runFor(CALM_MS)
    this.#calmUntilMs = this.#nowMs
    for (let i = 0; i < FAULTS; i++) {
      await injectFault(all, this.#random)
      if (i === 1) await all.ask(doomed.cluster.close()).then(work)
    }
    this.#isOver = true
    await all.ask(Promise.all(loops))
    await all.cluster.sim.runFor(60_000)
    await all.ask(Promise.all(this.#calls))
    await web.drained()
    const late = this.#process()
    await all.ask(Promise.all(this.jobs.values().map((job) => this.#await(late, job))))
    for (const job of this.jobs.values()) this.#check(job)
  }

  async #handle(q: SimQueue, id: string, { signal }: JobContext): Promise<string> {
    const attempt: Attempt = { startedMs: this.#nowMs }
    const count = this.jobs.get(id)!.attempts.push(attempt)
    const stop = () => {
      attempt.stoppedMs ??= this.#nowMs
    }
    signal.addEventListener('abort', stop)
    const untilMs = this.#nowMs + this.#random.below(this.#random.below(12) === 0 ? 2500 : 60)
    const ignoresSignal = this.#random.below(3) === 0
    while (this.#nowMs < untilMs && (ignoresSignal || !signal.aborted)) await q.client.pause(10)
    stop()
    const kind = this.#random.below(10)
    if (kind === 0) throw new RetryAfter(200)
    const text = `${id} attempt ${count}`
    attempt.outcome = `${kind < 4 ? 'failed' : 'completed'}: ${text}`
    if (kind < 4) throw kind === 1 ? new Reject(text) : new Error(text)
    return text
  }

  async #add(own: SimQueue, other: SimQueue): Promise<void> {
    for (; !this.#isOver; await own.client.pause(this.#random.below(120))) {
      const [id, key] = [`job-${this.jobs.size}`, `${this.#random.below(KEYS)}`]
      const job: Job = { id, key, attempts: [], outcomes: [] }
      job.mayBeCancelled = this.#clearing.includes(key)
      this.jobs.set(id, job)
      const delay = this.#random.below(6) === 0 ? this.#random.below(400) : 0
      if (!(await own.add(id, { id, key, delay }).catch(() => false))) continue
      job.addedMs = this.#nowMs
      this.#calls.push(this.#await(own, job), this.#await(other, job))
      if (this.#random.below(3) === 0) this.#calls.push(this.#cancel(other, job))
    }
  }

  async #await(q: SimQueue, job: Job): Promise<void> {
    if (this.#keepMs > 0 && job.addedMs !== undefined) job.outcomes.push(await q.outcome(job.id))
  }

  async #cancel(q: SimQueue, job: Job): Promise<void> {
    await q.client.pause(this.#random.below(this.#random.below(2) === 0 ? 60 : 600))
    job.result = await q.adder.cancel(job.id)
    if (job.result) job.cancelledMs ??= this.#nowMs
    // A job without an outcome is cancelled even if it has just finished in the leader's memory.
    else if (this.#keepMs === 0) job.mayBeCancelled ||= job.attempts.length > 0
  }

  async #clearKeys(q: SimQueue): Promise<void> {
    for (; !this.#isOver; await q.client.pause(this.#random.below(3000))) {
      const key = `${this.#random.below(KEYS)}`
      const ofKey = this.jobs
        .values()
        .filter((job) => job.key === key)
        .toArray()
      const added = ofKey.filter(({ addedMs }) => addedMs !== undefined)
      // The jobs that had an outcome before the call must keep it, which their observers check.
      for (const job of ofKey) job.mayBeCancelled = true
      this.#clearing.push(key)
      await q.adder.cancelKey(key)
      this.#clearing.pop()
      for (const job of added) job.cancelledMs ??= this.#nowMs
    }
  }

  #check(job: Job): void {
    const { id, attempts, outcomes, cancelledMs = Number.POSITIVE_INFINITY, result } = job
    const story = JSON.stringify(job)
    const isCalm = cancelledMs + ABORT_MS < this.#calmUntilMs
    const slackMs = !isCalm ? LATE_DELIVERY_MS : result === 'removed' ? 0 : 50
    for (const { startedMs, stoppedMs } of attempts) {
      assert.ok(startedMs <= cancelledMs + slackMs, `started after its cancellation: ${story}`)
      if (isCalm) assert.ok(stoppedMs! <= cancelledMs + ABORT_MS, `aborted late: ${story}`)
    }
    if (job.addedMs === undefined) return
    const mayBeCancelled = Boolean(result) || job.mayBeCancelled === true
    if (!mayBeCancelled) assert.ok(attempts.at(-1)?.outcome, `skipped: ${story}`)
    if (this.#keepMs === 0) return
    assert.equal(new Set(outcomes).size, 1, `${id} has several outcomes: ${story}`)
    const outcome = outcomes[0]!
    if (result) assert.equal(outcome, 'cancelled', story)
    if (outcome === 'cancelled') assert.ok(mayBeCancelled, `nobody cancelled it: ${story}`)
    else
      assert.ok(
        attempts.some((one) => one.outcome === outcome),
        `invented outcome: ${story}`,
      )
  }
}

describe('chaos-tests/sim: outcomes and cancellations under faults', () => {
  for (const seed of seeds(12, 1)) {
    const keepMs = seed % 3 === 0 ? 0 : 3_600_000
    it(`ends each job once with seed ${seed}${keepMs ? '' : ', without outcomes'}`, () => {
      const play = async (all: Operated) => {
        const run = new Run(all, new SimRandom(seed), keepMs)
        await run.play()
        const results = new Set(run.jobs.values().map(({ result }) => result))
        assertCovered(results.size === 4, `the cancellations gave only ${[...results]}`)
      }
      const options = { nodes: 3, settings: { 'min.insync.replicas': '2' } }
      return playQueues(`cancellations ${seed}`, play, options)
    }).timeout(240_000)
  }
})
