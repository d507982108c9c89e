import assert from 'node:assert/strict'
import { Liveness } from './liveness.ts'

const ONE = { id: 1, epoch: 10 }
const TWO = { id: 2, epoch: 11 }

const live = () => {
  const liveness = new Liveness({ sessionTimeoutMs: 100 })
  liveness.begin([ONE, TWO], 1000)
  return liveness
}

const expired = (liveness: Liveness, brokers: (typeof ONE)[], nowMs: number) =>
  brokers.filter((one) => !liveness.isAlive(one, nowMs)).map(({ id }) => id)

describe('kafka/metadata/fitness/liveness', () => {
  it('starts each session at the failover, less the time that the broker was silent', () => {
    const liveness = live()
    assert.deepEqual(expired(liveness, [ONE, TWO], 1099), [])
    assert.deepEqual(expired(liveness, [ONE, TWO], 1100), [1, 2])
    liveness.begin([ONE, TWO], 2000, new Map([[2, 60]]))
    assert.deepEqual(expired(liveness, [ONE, TWO], 2040), [2])
  })

  it('accepts only heartbeats of the current broker epoch that show progress', () => {
    const liveness = live()
    assert.equal(liveness.heard({ id: 1, epoch: 9 }, 1, 5, 1050), false)
    assert.equal(liveness.heard(ONE, 1, 5, 1050), true)
    assert.equal(liveness.heard(ONE, 1, 6, 1080), false, 'its loop stands still')
    assert.deepEqual(expired(liveness, [ONE], 1149), [])
    assert.deepEqual(expired(liveness, [ONE], 1150), [1])
    assert.equal(liveness.metadataOffset(1), 5)
    assert.equal(liveness.metadataOffset(2), -1)
    assert.equal(liveness.heard(ONE, -1, 7, 1140), true, 'who does not say is believed')
  })

  it('applies a process exit only to the registration that it belongs to', () => {
    const liveness = live()
    liveness.died(ONE, 1000)
    assert.equal(liveness.isAlive(ONE, 1001), false)
    liveness.begin([ONE, TWO], 1010)
    assert.equal(liveness.isAlive(ONE, 1011), false, 'known before, known after')
    liveness.registered({ id: 1, epoch: 20 }, 1020)
    assert.equal(liveness.isAlive({ id: 1, epoch: 20 }, 1021), true)
    liveness.died(TWO, 1021)
    liveness.heard(TWO, 1, 0, 1030)
    assert.equal(liveness.isAlive(TWO, 1031), true, 'it speaks')
  })

  it('ignores unregistered brokers, and extends sessions after its own pause', () => {
    const liveness = live()
    assert.deepEqual(expired(liveness, [{ id: 7, epoch: 1 }], 1000), [7])
    liveness.extendSessions(500)
    assert.deepEqual(expired(liveness, [ONE, TWO], 1599), [])
    liveness.unregistered(1)
    assert.deepEqual(expired(liveness, [ONE, TWO], 1599), [1])
  })
})
