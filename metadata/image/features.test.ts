import assert from 'node:assert/strict'
import { allowsTransactions } from './features.ts'
import type { MetadataImage } from './image.ts'

const NAME = 'transaction.version'
const CURRENT = { features: [{ name: NAME, minSupportedVersion: 0, maxSupportedVersion: 2 }] }
const WITHOUT_TRANSACTIONS = { features: [] }

function imageOf(level: number, ...brokers: object[]): MetadataImage {
  const image = { features: new Map([[NAME, level]]), brokers: new Map(brokers.entries()) }
  return image as unknown as MetadataImage
}

describe('the feature level of transactions', () => {
  it('must be finalized before the first transaction', () => {
    assert.equal(allowsTransactions(imageOf(0, CURRENT), false), false)
    assert.equal(allowsTransactions(imageOf(1, CURRENT), false), true)
  })

  it('may stay 0 in a cluster that uses them, unless a node does not support them', () => {
    assert.equal(allowsTransactions(imageOf(0, CURRENT, CURRENT), true), true)
    assert.equal(allowsTransactions(imageOf(0, CURRENT, WITHOUT_TRANSACTIONS), true), false)
  })
})
