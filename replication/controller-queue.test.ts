import assert from 'node:assert/strict'
import { SimWorld } from '../base/sim/world.ts'
import {
  ControllerQueue,
  type ControllerQueueOptions,
  type FinishedRound,
} from './controller-queue.ts'

const LATENCY_MS = 10

/** By default, the controller decides each report after 10 ms by returning it in upper case. */
function start(options: Partial<ControllerQueueOptions<string, string>> = {}) {
  const world = new SimWorld(1)
  const { clock } = world.host('n1').world
  const requests: string[][] = []
  const state = { isDeciding: true, inFlight: 0, inFlightMax: 0 }
  const queue = new ControllerQueue<string, string>({
    clock,
    dropped: 'dropped',
    async send(reports) {
      requests.push([...reports])
      state.inFlightMax = Math.max(state.inFlightMax, ++state.inFlight)
      await new Promise<void>((resolve) => clock.after(LATENCY_MS, resolve))
      state.inFlight--
      return reports.map((report) => (state.isDeciding ? report.toUpperCase() : undefined))
    },
    ...options,
  })
  return { world, queue, requests, state }
}

describe('replication/controller-queue', () => {
  it('sends single reports in order, with at most 64 in flight', async () => {
    const { world, queue, requests, state } = start()
    const reports = Array.from({ length: 200 }, (_, i) => `r${i}`)
    const outcomes = await world.complete(Promise.all(reports.map((one) => queue.add(one))))
    assert.equal(outcomes.join(), reports.join().toUpperCase())
    assert.equal(requests.join('/'), reports.join('/'))
    assert.equal(state.inFlightMax, 64)
  })

  it('batches the reports of one turn, with one request in flight', async () => {
    const { world, queue, requests, state } = start({ batchSize: 2 })
    const outcomes = Promise.all(['a', 'a', 'b'].map((one) => queue.add(one)))
    assert.deepEqual(await world.complete(outcomes), ['A', 'A', 'B'])
    assert.deepEqual(requests, [['a', 'a'], ['b']])
    assert.equal(state.inFlightMax, 1)
  })

  it('retries an undecided report after the delay, or immediately on a flush', async () => {
    const { world, queue, requests, state } = start({ afterRound: () => 1000 })
    state.isDeciding = false
    const outcome = queue.add('a')
    await world.runFor(900)
    assert.equal(requests.length, 1)
    await world.runFor(200)
    assert.equal(requests.length, 2)
    state.isDeciding = true
    queue.flush()
    assert.equal(requests.length, 3)
    assert.equal(await world.complete(outcome), 'A')
  })

  it('replaces a report in flight without giving its outcome to the newer one', async () => {
    const rounds: FinishedRound[] = []
    const { world, queue } = start({
      keyOf: (report) => report[0]!,
      afterRound(round) {
        rounds.push(round)
        return 0
      },
    })
    const outcomes = Promise.all([queue.add('a1'), queue.add('a2')])
    assert.deepEqual(await world.complete(outcomes), ['dropped', 'A2'])
    await world.runFor(1)
    assert.deepEqual(rounds, [
      { isComplete: true, hasNewReports: true, pendingCount: 1 },
      { isComplete: true, hasNewReports: false, pendingCount: 0 },
    ])
  })

  it('holds reports until it is ready', async () => {
    let isReady = false
    const { world, queue, requests } = start({ isReady: () => isReady })
    const outcome = queue.add('a')
    await world.runFor(1000)
    assert.deepEqual(requests, [])
    isReady = true
    queue.flush()
    assert.equal(await world.complete(outcome), 'A')
  })

  it('drops pending reports and sends no more when it is closed during a round', async () => {
    const { world, queue, requests } = start()
    const outcomes = Array.from({ length: 200 }, (_, i) => queue.add(`r${i}`))
    await world.runFor(1.5 * LATENCY_MS)
    queue.close()
    await world.runFor(1000)
    assert.deepEqual(new Set(await Promise.all(outcomes)), new Set(['R0', 'dropped']))
    assert.equal(requests.length, 1 + 64)
  })
})
