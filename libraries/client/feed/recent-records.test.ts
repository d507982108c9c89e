import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { RecentRecords } from './recent-records.ts'

const KEYS = ['a', 'b', 'c', 'd']
const COUNT_MAX = 12

describe('RecentRecords', () => {
  for (const seed of seeds(shortOrLong(5, 200))) {
    it(`drops the oldest first record of any partition (seed ${seed})`, () => {
      const random = new SimRandom(seed)
      const base = { topic: 't', timestampMs: 0, key: null, value: null, headers: [] }
      const sizeBytes = new RecentRecords(1).add('a', { ...base, partition: 0, offset: 0 }, 0)
      const records = new RecentRecords(COUNT_MAX * sizeBytes)
      let model: { id: string; partition: number; offset: number; sinceMs: number }[] = []
      const oldest = () =>
        model
          .filter((one) => one === model.find(({ partition }) => partition === one.partition))
          .sort((a, b) => a.sinceMs - b.sinceMs)[0]
      const drop = (gone = oldest()) => {
        model = model.filter((one) => one !== gone)
      }
      for (let offset = 0; offset < 300; offset++) {
        const [id, sinceMs] = [random.pick(KEYS), random.below(20)]
        const partition = random.chance(0.9) ? KEYS.indexOf(id) % 3 : random.below(3)
        records.add(id, { ...base, partition, offset }, sinceMs)
        if (model.push({ id, partition, offset, sinceMs }) > COUNT_MAX) drop()
        if (random.chance(0.05)) {
          records.dropBefore(sinceMs)
          while ((oldest()?.sinceMs ?? Infinity) < sinceMs) drop()
        }
        for (const key of KEYS) {
          const own = model.filter((one) => one.id === key)
          const { first, last, moves = 0 } = records.of(key) ?? {}
          const [forth, back]: [number[], number[]] = [[], []]
          for (let one = first; one; one = one.next) forth.push(one.offset)
          for (let one = last; one; one = one.previous) back.unshift(one.offset)
          const offsets = own.map((one) => one.offset)
          const isMoved = own.some((one) => one.partition !== own[0]!.partition)
          assert.deepEqual([forth, back, moves > 0], [offsets, offsets, isMoved])
          assert.equal(records.of(key) !== undefined, own.length > 0)
        }
      }
    })
  }
})
