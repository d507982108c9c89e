import assert from 'node:assert/strict'
import { SimWorld } from '../../../base/sim/world.ts'
import { Slots } from '../concurrency.ts'
import { DelayedRemovals } from './delayed-removals.ts'

function prepare() {
  const sim = new SimWorld('removals')
  const { clock, disk } = sim.host('node').world
  disk.makeDirectory('/log')
  const counts = { timers: 0 }
  const after = (delayMs: number, run: () => void) => {
    counts.timers++
    return clock.after(delayMs, run)
  }
  const state = {
    deps: { clock: { after, monotonicMs: () => clock.monotonicMs() }, disk },
    shared: { delayedUnlinks: new Slots(1) },
    config: { fileDeleteDelayMs: 1000 },
    rewrites: { swappedOut: [] as unknown[] },
  }
  const removals = new DelayedRemovals(state as never)
  const add = (path: string) => {
    disk.open(path, 'new').close()
    removals.add(path)
  }
  return { sim, disk, state, counts, add }
}

describe('storage/log/write/delayed-removals', () => {
  it('waits for a long swap at a cost that does not grow with the number of files', async () => {
    const { sim, disk, state, counts, add } = prepare()
    const paths = Array.from({ length: 200 }, (_, at) => `/log/${at}`)
    state.rewrites.swappedOut = [{}]
    for (const path of paths) add(path)
    await sim.runFor(3000)
    assert.ok(paths.every((path) => disk.exists(path)))
    assert.ok(counts.timers < 30, `${counts.timers} timers`)
    state.rewrites.swappedOut = []
    await sim.runFor(10_000)
    assert.ok(!paths.some((path) => disk.exists(path)))
  })

  it('removes each file after its own delay', async () => {
    const { sim, disk, add } = prepare()
    for (let at = 0; at < 5; at++) {
      add(`/log/${at}`)
      await sim.runFor(600)
      assert.deepEqual([disk.exists(`/log/${at - 1}`), disk.exists(`/log/${at}`)], [false, true])
    }
  })

  it('does not keep a file behind older ones once the delay has been lowered', async () => {
    const { sim, disk, state, add } = prepare()
    add('/log/old')
    await sim.runFor(100)
    state.config.fileDeleteDelayMs = 0
    add('/log/new')
    await sim.runFor(100)
    assert.equal(disk.exists('/log/new'), false)
  })
})
