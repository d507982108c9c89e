import assert from 'node:assert/strict'
import { allowsTransactions } from './features.ts'
import type { MetadataImage } from './image.ts'

const imageOf = (level: number) =>
  ({ features: new Map([['transaction.version', level]]) }) as unknown as MetadataImage

describe('the feature level of transactions', () => {
  it('must be finalized before the first transaction', () => {
    assert.equal(allowsTransactions(imageOf(0), false), false)
    assert.equal(allowsTransactions(imageOf(1), false), true)
  })

  it('may stay 0 in a cluster that uses them', () => {
    assert.equal(allowsTransactions(imageOf(0), true), true)
  })
})
