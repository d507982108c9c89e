import assert from 'node:assert/strict'
import { positionsBefore } from './consume.ts'

describe('cli/commands/consume', () => {
  it('does not commit records that --count left unprinted', () => {
    const positions = [0, 1, 2].map((partition) => {
      return { topic: 't', partition, offset: 30, epoch: 4 }
    })
    const record = (partition: number, offset: number) => ({ topic: 't', partition, offset })
    const unprinted = [record(1, 28), record(1, 29), record(2, 0), record(2, 1)]
    assert.deepEqual(
      positionsBefore(unprinted, positions).map(({ offset }) => offset),
      [30, 28, 0],
    )
    assert.deepEqual(positionsBefore([], positions), positions)
  })
})
