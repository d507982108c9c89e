/** The model of job IDs in a queue with several groups: only a running one holds back another. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { RetryAfter } from '../../../libraries/queue/job.ts'
import type { Operated } from '../scenarios/operated-cluster.ts'
import { configure } from './member.ts'
import { failOver, playQueues, SimQueue } from './sim-queue.ts'

const STATES = ['working', 'failing', 'paused', 'stopped'] as const

class Group {
  readonly finished: string[] = []
  state: (typeof STATES)[number] = 'stopped'
  readonly #all: Operated
  readonly #queue: SimQueue
  readonly #name: string
  #worker: { close(): Promise<void> } | undefined

  constructor(all: Operated, queue: SimQueue, name: string) {
    this.#all = all
    this.#queue = queue
    this.#name = name
  }

  get isRunning(): boolean {
    return this.state === 'working' || this.state === 'failing'
  }

  async enter(state: Group['state']): Promise<void> {
    const group = this.#name
    this.state = state
    if (state === 'stopped') {
      await this.#worker?.close()
      this.#worker = undefined
    } else {
      this.#worker ??= await this.#queue.work({ group, concurrency: 10 }, (job) => {
        if (this.state !== 'working') throw new RetryAfter('2s')
        this.finished.push(job)
      })
    }
    await this.#all.ask(this.#queue.inspect(group).setPaused(state === 'paused', { group }))
    await this.#all.runFor(8000)
  }
}

async function startGroups(all: Operated, q: SimQueue, ...names: string[]): Promise<Group[]> {
  const groups = names.map((name) => new Group(all, q, name))
  for (const group of groups) await group.enter('working')
  return groups
}

async function playIds(all: Operated, seed: number): Promise<void> {
  const random = new SimRandom(seed)
  const q = await SimQueue.open(all, 'jobs', 1 + (seed % 2))
  const groups = await startGroups(all, q, 'jobs', 'audit')
  const accepted: string[] = []
  const isFree = (job: string) =>
    groups.some(({ finished }) => finished.includes(job)) &&
    groups.every(({ finished, isRunning }) => finished.includes(job) || !isRunning)
  for (let round = 0; round < 14; round++) {
    await random.pick(groups).enter(random.pick(STATES))
    if (random.below(5) === 0) await failOver(all)
    const last = accepted.at(-1)
    const job = `${round}`
    const isHeld = last !== undefined && !isFree(last)
    const { isDuplicate } = await all.ask(q.add(job, { id: 'sync', key: `${random.below(3)}` }))
    assert.equal(isDuplicate, isHeld, `job ${job}: ${groups.map(({ state }) => state)}`)
    if (!isDuplicate) accepted.push(job)
  }
  for (const group of groups) {
    await group.enter('working')
    assert.deepEqual(group.finished.sort(), accepted.toSorted())
  }
}

function scenario(name: string, play: (all: Operated) => Promise<void>, nodes = 1): void {
  it(name, () => playQueues(name, play, { nodes })).timeout('2m')
}

describe('chaos-tests/sim: the IDs of jobs that several groups receive', () => {
  for (const seed of [1, 2, ...seeds(1, 3)]) {
    scenario(`are held only by running groups, seed ${seed}`, (all) => playIds(all, seed), 3)
  }

  const schedule = (all: Operated, q: SimQueue) =>
    all.ask(q.adder.schedule('s', { everyMs: 1000 }, { value: Buffer.from('tick') }, 'report'))

  scenario('let a schedule tick beside a stopped group, which gets its jobs later', async (all) => {
    const q = await SimQueue.open(all)
    const [old, current] = await startGroups(all, q, 'old', 'current')
    await old!.enter('stopped')
    await schedule(all, q)
    await all.runFor(20_000)
    await current!.enter('failing')
    assert.ok(current!.finished.length >= 19, `${current!.finished.length} ticks`)
    await old!.enter('working')
    assert.equal(old!.finished.length, current!.finished.length + 1)
  })

  const pileUp = async (all: Operated) => {
    const q = await SimQueue.open(all)
    const [slow, fast] = await startGroups(all, q, 'slow', 'fast')
    await slow!.enter('failing')
    await schedule(all, q)
    for (let count = 0; count < 3; count++) await failOver(all)
    assert.equal(fast!.finished.length, 1)
  }
  scenario('keep ticks from piling up for a slow group, through failovers', pileUp, 3)

  scenario('do not fill the index for a stopped group', async (all) => {
    const q = await SimQueue.open(all)
    await configure(all, { 'queue.max.indexed.jobs': '2' }, 'jobs')
    const [old, current] = await startGroups(all, q, 'old', 'current')
    await old!.enter('stopped')
    for (const id of 'abcd') {
      await all.ask(q.add(id, { id }))
      await all.runFor(45_000)
    }
    assert.deepEqual(current!.finished, [...'abcd'])
  })
})
