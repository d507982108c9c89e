import assert from 'node:assert/strict'
import { Watermark } from './watermark.ts'

/** A high watermark that was exposed up to 8, after a truncation to offset 2. */
function cutAtTwo(): Watermark {
  const watermark = new Watermark(5)
  assert.equal(watermark.raise(8), true)
  watermark.cut(2)
  return watermark
}

const of = ({ shown, sure }: Watermark) => ({ shown, sure })

describe('replication/watermark', () => {
  it('does not decrease on truncation, and grows once it is caught up again', () => {
    const watermark = cutAtTwo()
    assert.deepEqual(of(watermark), { shown: 8, sure: 2 })
    assert.equal(watermark.raise(7), false)
    assert.deepEqual([watermark.shown, watermark.isWhole], [8, false])
    assert.equal(watermark.raise(8), true)
    assert.equal(watermark.isWhole, true)
    assert.equal(watermark.raise(8), false)
  })

  it('decreases only for a replica that joins the ISR with a shorter log', () => {
    const shorter = cutAtTwo()
    shorter.raise(4)
    shorter.join(6)
    assert.deepEqual(of(shorter), { shown: 4, sure: 4 })
    const same = cutAtTwo()
    same.join(8)
    assert.deepEqual(of(same), { shown: 8, sure: 2 })
  })

  it('keeps its exposed value on becoming the leader, up to the log end', () => {
    const whole = cutAtTwo()
    whole.join(8)
    whole.lead(9)
    assert.deepEqual(of(whole), { shown: 8, sure: 8 })
    const shorter = cutAtTwo()
    shorter.lead(6)
    assert.deepEqual(of(shorter), { shown: 6, sure: 6 })
  })
})
