import assert from 'node:assert/strict'
import { ReadTurns } from './read-turns.ts'
import { FakeClock } from './testing/fake-clock.ts'

describe('kafka/server/read-turns', () => {
  it('lets a light connection pass the costly ones, and starves none of them', () => {
    const clock = new FakeClock()
    const ends: (() => void)[] = []
    clock.soon = (run) => void ends.push(run)
    const turns = new ReadTurns(clock)
    const served = new Set<number>()
    for (const [id, workBytes] of [...Array(20).fill(2_500_000), 130_000].entries()) {
      const taker = {
        onTurn() {
          served.add(id)
          while (!turns.onWork(taker, workBytes));
        },
      }
      turns.onWork(taker, workBytes)
    }
    ends.pop()!()
    assert.deepEqual([...served], [20, 0])
    for (let turn = 1; turn < 20; turn++) ends.pop()!()
    assert.equal(served.size, 21)
  })
})
