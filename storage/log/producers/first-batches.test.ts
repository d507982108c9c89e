import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { FirstBatches, GIVEN_UP_MS, WAITING_MAX } from './first-batches.ts'

const batch = (baseSequence: number, producerId = 1, producerEpoch = 0) => ({
  producerId,
  producerEpoch,
  baseSequence,
})

describe('storage/log/producers/first-batches', () => {
  it('accepts the earliest batch first, whichever part of a burst a failure swallows', async () => {
    const burst = fc.record({
      first: fc.oneof(fc.constant(0), fc.nat(1_000_000)),
      sizes: fc.array(fc.integer({ min: 1, max: 100 }), { minLength: 1, maxLength: 5 }),
      lost: fc.nat(5),
      backoffMs: fc.constantFrom(0, 100, 10 * GIVEN_UP_MS),
    })
    await fc.assert(
      fc.property(burst, ({ first, sizes, lost, backoffMs }) => {
        const guard = new FirstBatches()
        const sequences = sizes.map((_, at) => sizes.slice(0, at).reduce((a, b) => a + b, first))
        const rounds = [sequences.slice(lost), sequences, sequences]
        const accepted = rounds.map((round, at) =>
          round.find((sequence) => !guard.mustRetry('log', batch(sequence), at * backoffMs)),
        )
        assert.equal(
          accepted.find((sequence) => sequence !== undefined),
          first,
        )
      }),
    )
  })

  it('does not wait for ever for a batch that its producer has given up', () => {
    const guard = new FirstBatches()
    const waits = (sequence: number, nowMs: number) =>
      guard.mustRetry('log', batch(sequence), nowMs)
    assert.deepEqual([waits(5, 0), waits(6, 1), waits(6, 2)], [true, true, true])
    assert.deepEqual([waits(6, GIVEN_UP_MS), waits(6, GIVEN_UP_MS)], [true, false])
  })

  it('keeps logs, producers and epochs apart', () => {
    const guard = new FirstBatches()
    guard.mustRetry('log', batch(5), 0)
    assert.ok(guard.mustRetry('other', batch(5), 0))
    assert.ok(guard.mustRetry('log', batch(5, 2), 0))
    assert.ok(guard.mustRetry('log', batch(5, 1, 1), 0))
  })

  it('admits a crowd that exceeds its memory, and none of it unchecked', () => {
    const guard = new FirstBatches()
    let waiting = Array.from({ length: 2 * WAITING_MAX }, (_, id) => id)
    const left = [0, 1, 2].map(() => {
      waiting = waiting.filter((id) => guard.mustRetry('log', batch(5, id), 0))
      return waiting.length
    })
    assert.deepEqual(left, [2 * WAITING_MAX, WAITING_MAX, 0])
  })
})
