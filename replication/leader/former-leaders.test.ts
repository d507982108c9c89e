import assert from 'node:assert/strict'
import { SimWorld } from '../../base/sim/world.ts'
import { FormerLeaders, UNKNOWN_LEADER, WatermarkDelay } from './former-leaders.ts'

describe('replication/leader/former-leaders', () => {
  const everybody = () => true

  it('may serve until the last of their leases expires', () => {
    const predecessors = new FormerLeaders()
    predecessors.add(1, 100)
    predecessors.add(2, 200)
    predecessors.add(1, 150)
    assert.equal(predecessors.mayServe(199, everybody), true)
    assert.equal(predecessors.mayServe(200, everybody), false)
  })

  it('stop serving once each knows the new epoch or was fenced', () => {
    const predecessors = new FormerLeaders()
    predecessors.add(1, 100)
    predecessors.add(2, 100)
    predecessors.remove(1)
    assert.equal(predecessors.mayServe(50, everybody), true)
    assert.equal(
      predecessors.mayServe(51, (id) => id !== 2),
      false,
    )
    assert.equal(predecessors.mayServe(52, everybody), false)
  })

  it('waits for the lease of an unknown leader, which may not be fenced', () => {
    const predecessors = new FormerLeaders()
    predecessors.add(UNKNOWN_LEADER, 100)
    assert.equal(
      predecessors.mayServe(99, () => false),
      true,
    )
    assert.equal(predecessors.mayServe(100, everybody), false)
  })

  it('adds no unknown leader if the leaders of skipped epochs are known', () => {
    const { clock } = new SimWorld(1).host('n1').world
    const holdAfter = (...passedOver: number[]) => {
      const watermarkDelay = new WatermarkDelay(1, {
        clock,
        leaseMs: () => 1200,
        isServing: everybody,
      })
      for (const epoch of passedOver) watermarkDelay.passOver(1, epoch, 4)
      watermarkDelay.note(2, 4, 7)
      watermarkDelay.forget(2)
      return watermarkDelay.check()
    }
    assert.equal(holdAfter(), true)
    assert.equal(holdAfter(5), true, 'who led in 6?')
    assert.equal(holdAfter(6), true, 'who led in 5?')
    assert.equal(holdAfter(5, 6), false)
  })

  it('waits for the leader of a skipped epoch until it follows', () => {
    const { clock } = new SimWorld(1).host('n1').world
    const watermarkDelay = new WatermarkDelay(1, {
      clock,
      leaseMs: () => 1200,
      isServing: everybody,
    })
    watermarkDelay.passOver(3, 5, 4)
    watermarkDelay.note(1, 4, 6)
    assert.equal(watermarkDelay.check(), true)
    watermarkDelay.forget(3)
    assert.equal(watermarkDelay.check(), false)
  })
})
