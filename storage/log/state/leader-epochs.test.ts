import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { LeaderEpochs } from './leader-epochs.ts'

const END = 40

describe('storage/log: hidden leader epochs', () => {
  it('are all restored from records in any order, also after a reload', () => {
    for (const seed of seeds(500, 1)) {
      const random = new SimRandom(seed)
      let latest = 0
      const truth = Array.from({ length: END }, () => (latest += random.chance(0.2) ? 2 : 0))
      const lost = truth.map((_, offset) => offset).filter(() => random.chance(0.6))
      let epochs = new LeaderEpochs()
      truth.forEach((epoch, offset) => {
        if (!lost.includes(offset)) epochs.assign(epoch, offset)
      })
      const one = (offset: number) => ({ fromOffset: offset, toOffset: offset + 1 })
      const shuffled = () => {
        const keyed = lost.map((offset) => ({ offset, key: random.unit() }))
        return keyed.sort((a, b) => a.key - b.key).map(({ offset }) => offset)
      }
      for (const offset of shuffled()) epochs.hide(one(offset))
      for (const offset of shuffled()) {
        assert.ok(epochs.isHidden(one(offset)), `seed ${seed}`)
        assert.ok(epochs.at(offset) <= truth[offset]!, `seed ${seed}`)
        epochs.learn(truth[offset]!, one(offset), END)
        epochs.reveal(one(offset))
        const text = epochs.encode()
        epochs = new LeaderEpochs()
        assert.ok(epochs.decode(text), `seed ${seed}`)
      }
      assert.deepEqual(epochs.hidden, [], `seed ${seed}`)
      const restored = truth.map((_, offset) => epochs.at(offset))
      assert.deepEqual(restored, truth, `seed ${seed}`)
    }
  })

  it('stay between the epochs around them, and end with the records', () => {
    const epochs = new LeaderEpochs()
    epochs.assign(2, 0)
    epochs.assign(5, 9)
    epochs.hide({ fromOffset: 4, toOffset: 9 })
    for (const epoch of [1, 6]) epochs.learn(epoch, { fromOffset: 6, toOffset: 7 }, END)
    assert.equal(epochs.at(6), 2)
    const held = [1, 2, 3, 4, 5].filter((epoch) => epochs.mayHide(epoch, 5, END))
    assert.deepEqual(held, [2, 3, 4])
    assert.equal(epochs.mayHide(2, 4, END), false)
    epochs.truncateFromStart(5)
    epochs.truncateFromEnd(8)
    assert.deepEqual(epochs.hidden, [{ fromOffset: 5, toOffset: 8 }])
  })
})
