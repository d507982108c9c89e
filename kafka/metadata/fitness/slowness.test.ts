import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { Comparison, type NodeDelays, SAMPLE_COUNT, summarize } from './slowness.ts'

const delayOf = (sample: () => number) => summarize(Array.from({ length: SAMPLE_COUNT }, sample), 0)
const steady = (delayMs: number) => delayOf(() => delayMs)

interface Shape {
  readonly loopMs?: number
  readonly cpuPercent?: number
  readonly diskMs?: number
  readonly linkMs?: number
  readonly blockingDirectory?: string
}

function slowestOf(reports: ReadonlyMap<number, NodeDelays>): string {
  const deps = { reports, thresholdMs: 100, isDemoted: () => false, isPeer: () => true }
  const slow = new Comparison(deps).slowest()
  return slow === undefined ? 'nobody' : `${slow.nodeId} ${slow.cause}`
}

function judge(...shapes: Shape[]): string {
  const reports = shapes.map(({ loopMs = 1, cpuPercent = 10, diskMs = 2, linkMs = 1 }, id) => {
    const links = shapes.flatMap((other, nodeId) =>
      nodeId === id ? [] : { ...steady(Math.max(linkMs, other.linkMs ?? 1)), nodeId },
    )
    const disks = [{ ...steady(diskMs), directory: '/data' }]
    return [id, { ...shapes[id], loop: steady(loopMs), cpuPercent, disks, links }] as const
  })
  return slowestOf(new Map(reports))
}

describe('kafka/metadata/fitness/slowness', () => {
  it('names the node and the cause', () => {
    assert.equal(judge({}, { diskMs: 150 }, {}), '1 disk')
    assert.equal(judge({}, {}, { linkMs: 150 }, {}, {}), '2 link')
    assert.equal(judge({ loopMs: 150, diskMs: 200, linkMs: 300 }, {}, {}), '0 cpu')
  })

  it('blames the disk if its writes make the event loop and the echoes late', () => {
    const blockingDirectory = '/data'
    assert.equal(judge({ loopMs: 600, blockingDirectory }, {}, {}), '0 disk')
    assert.equal(judge({ linkMs: 2000, blockingDirectory }, {}, {}), '0 disk')
  })

  it('does not tell apart nodes that are all blocked, whichever write each is blocked in', () => {
    const shapeOf = (isProbe: number): Shape => {
      return { [isProbe ? 'diskMs' : 'loopMs']: 1400, blockingDirectory: '/data' }
    }
    for (let bits = 0; bits < 8; bits++) {
      assert.equal(judge(shapeOf(bits & 1), shapeOf(bits & 2), shapeOf(bits & 4)), 'nobody')
    }
  })

  it('tolerates a delay that is short, or not much longer than on the peers', () => {
    assert.equal(judge({ diskMs: 90 }, {}, {}), 'nobody')
    assert.equal(judge({ diskMs: 300 }, { diskMs: 80 }, {}), 'nobody')
    assert.equal(judge({ diskMs: 5000 }), 'nobody')
  })

  it('does not take a busy node for a slow one', () => {
    assert.equal(judge({ loopMs: 300, cpuPercent: 95, diskMs: 600, linkMs: 900 }, {}, {}), 'nobody')
    const idle = { loopMs: 15, cpuPercent: 5 }
    assert.equal(judge({ loopMs: 200, cpuPercent: 20 }, idle, idle), 'nobody')
  })

  it('finds two slow nodes among five, but leaves an overloaded replica set alone', () => {
    const slow = { diskMs: 500 }
    assert.equal(judge({}, slow, {}, {}, { diskMs: 600 }), '4 disk')
    assert.equal(judge(slow, slow, slow, {}, {}, {}, {}), 'nobody')
  })

  it('does not tell apart nodes that stall at random with the same probability', () => {
    const random = new SimRandom(SEED)
    let mistakes = 0
    for (let trial = 0; trial < 3000; trial++) {
      const [chance, stallMs] = [random.unit(), 100 + random.below(1500)]
      const sample = () => (random.chance(chance) ? random.below(stallMs) : 1)
      const reports = Array.from({ length: 3 + random.below(3) }, (_, id) => {
        const disks = [{ ...delayOf(sample), directory: '/data' }]
        return [id, { loop: steady(1), cpuPercent: 10, disks, links: [] }] as const
      })
      if (slowestOf(new Map(reports)) !== 'nobody') mistakes++
    }
    assert.equal(mistakes, 0)
  })
})
