import assert from 'node:assert/strict'
import { hangingTransactions } from './hanging-transaction.ts'

describe('http/health/hanging-transaction', () => {
  it('advises aborting a transaction only if every coordinator has responded', () => {
    const place = { topic: 't', partition: 0 }
    const actionIn = (state: string) => {
      const partitions = [{ ...place, firstOffset: '3', blockedRecords: '6' }]
      const unknown = {
        transactionalId: null,
        coordinator: null,
        startedAtMs: null,
        ageMs: null,
        timeoutMs: null,
      }
      const producer = { producerId: '7', producerEpoch: 0 }
      const transaction = { ...unknown, ...producer, state, partitions, blockedGroups: [] }
      const stall = { ...place, offset: 3, endOffset: 9, durationMs: 60_000 }
      return hangingTransactions([stall], [transaction])[0]!.action
    }
    assert.match(actionIn('Unknown'), /transaction abort/)
    assert.doesNotMatch(actionIn('CoordinatorUnavailable'), /abort/)
  })
})
