import assert from 'node:assert/strict'
import { SimWorld } from '../../base/sim/world.ts'
import { seeds } from '../../base/testing/test-run.ts'
import { DelayMeter, type DelayMeterDeps } from './delay-meter.ts'

const THRESHOLD_MS = 100
const SEEDS = seeds(100)
/** Writes must recover within 15 s, and the demotion needs some of that time. */
const LIMIT_MS = 14_000

/** A connected peer would be pinged, whereas any peer makes the meter probe its disks. */
const peers = { states: () => [{ nodeId: 2, isUp: false }] } as unknown as DelayMeterDeps['peers']

/** Returns whether the meter notices in time that a disk stalls for most of each period. */
async function isNoticed(seed: number, periodMs: number): Promise<boolean> {
  const sim = new SimWorld(seed)
  const host = sim.host('node')
  const world = host.boot()
  world.disk.makeDirectory('/data')
  const phaseMs = sim.random.below(periodMs)
  host.disk.latencyUs = () =>
    1000 * Math.max(1, 0.8 * periodMs - ((sim.scheduler.nowMs + phaseMs) % periodMs))
  let isSlow = false
  const meter = new DelayMeter({
    world,
    peers,
    directories: ['/data'],
    isEnabled: () => true,
    onMeasured() {
      isSlow ||= (meter.delays()?.disks[0]?.typicalMs ?? 0) >= THRESHOLD_MS
    },
  })
  meter.start()
  await sim.runFor(LIMIT_MS)
  await sim.complete(meter.close())
  return isSlow
}

describe('node/peers/delay-meter', () => {
  for (const periodMs of [450, 500, 550, 700, 1000, 2000]) {
    it(`does not keep step with a disk that stalls every ${periodMs} ms`, async () => {
      let misses = 0
      for (const seed of SEEDS) if (!(await isNoticed(seed, periodMs))) misses++
      assert.ok(misses <= 2, `${misses} of ${SEEDS.length} runs missed the stalls`)
    })
  }
})
