import assert from 'node:assert/strict'
import { ELECTION_MS } from '../../../base/timings.ts'
import { brokerRecord, imageOf } from '../testing/records.ts'
import { grantableLeaseMs, leaseFeature } from './lease-lengths.ts'

/** Returns the longest lease of the first broker. A length of 0 is not declared. */
function longestOf(...declaredMs: number[]): number {
  const records = declaredMs.map(leaseFeature).map(({ name, maxVersion }, id) => {
    const features = [{ name, minSupportedVersion: 0, maxSupportedVersion: maxVersion }]
    return brokerRecord(id, 1, { features })
  })
  const image = imageOf(records)
  return grantableLeaseMs(image, image.brokers.get(0)!, 1500)
}

describe('kafka/metadata/fitness/lease-lengths', () => {
  it('outwaits only a lease that some node can have granted', () => {
    assert.equal(longestOf(9000, 1200, 1200), 1200)
    assert.equal(longestOf(9000, 1200, 5000), 5000)
    assert.equal(longestOf(1200, 9000, 9000), 1200)
    assert.equal(longestOf(9000, 500, 500), ELECTION_MS)
  })

  it('assumes a length for a stored registration that declares none', () => {
    assert.equal(longestOf(9000, 1200, 0), 1500)
    assert.equal(longestOf(0, 9000, 9000), 1500)
  })
})
