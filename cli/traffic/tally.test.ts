import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { seeds } from '../../base/testing/test-run.ts'
import { Tally } from './tally.ts'

const at = (offset: number, partition = 0) => ({ partition, offset })

async function* entries(log: readonly (number | undefined)[]) {
  for (const [offset, number] of log.entries()) yield [number, offset] as const
}

describe('cli/traffic/tally', () => {
  it('counts a record as lost when the group has passed its offset', () => {
    const tally = new Tally()
    for (let number = 0; number < 3; number++) tally.ack(number, at(number))
    tally.read(0, at(0))
    tally.read(undefined, at(100, 1))
    assert.deepEqual([tally.acked, tally.consumed, tally.lag, tally.lost], [3, 1, 2, 0])
    tally.read(2, at(2))
    assert.deepEqual([tally.consumed, tally.lag, tally.lost], [2, 1, 1])
  })

  it('distinguishes a duplicated record from one that is consumed twice', () => {
    const tally = new Tally()
    tally.read(0, at(0))
    tally.read(0, at(0))
    assert.deepEqual([tally.readAgain, tally.duplicated], [1, 0])
    tally.read(0, at(5))
    tally.read(0, at(0, 1))
    assert.deepEqual([tally.readAgain, tally.duplicated], [1, 2])
  })

  it('counts a record that is consumed before it is acknowledged', () => {
    const tally = new Tally()
    tally.read(0, at(0))
    tally.ack(0, at(0))
    assert.deepEqual([tally.acked, tally.consumed, tally.lag], [1, 1, 0])
  })

  it('does not count records past the end of a log as lost', async () => {
    const tally = new Tally()
    for (let number = 0; number < 3; number++) tally.ack(number, at(number))
    await tally.audit(0, entries([0]))
    assert.deepEqual(tally.audits.get(0), { found: 1, lost: 0, isShort: true })
  })

  it('finds the same faults with the group, with audits and with both', async () => {
    for (const seed of seeds(60)) {
      const random = new SimRandom(`tally-${seed}`)
      const tally = new Tally()
      const log: (number | undefined)[] = []
      const expected = { lost: 0, duplicated: 0 }
      for (let number = 0; number < 30; number++) {
        tally.ack(number, at(log.length))
        const fate = random.pick(['kept', 'kept', 'lost', 'duplicated'] as const)
        log.push(...{ kept: [number], lost: [undefined], duplicated: [number, number] }[fate])
        if (fate !== 'kept') expected[fate]++
      }
      if (seed % 3 !== 0)
        for (const [offset, number] of log.entries()) tally.read(number, at(offset))
      if (seed % 3 !== 1) for (const _ of [1, 2]) await tally.audit(0, entries(log))
      assert.deepEqual({ lost: tally.lost, duplicated: tally.duplicated }, expected, `seed ${seed}`)
    }
  })
})
