import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import type { StoredValue } from './committed-store.ts'
import { FirstRows } from './first-rows.ts'

describe('libraries/streams/state/first-rows', () => {
  it('returns the first rows of the whole table, however many were deleted', async () => {
    for (const seed of seeds(200)) {
      const random = new SimRandom(`first rows ${seed}`)
      const log = Array.from({ length: 300 }, (_, at): [string, StoredValue | null] => {
        const isDeleted = random.chance(at % 150 < 60 ? 0.1 : 0.9)
        return [`k${random.between(0, 30)}`, isDeleted ? null : { value: `${at}`, timestampMs: 0 }]
      })
      async function* read(from: number, to: number) {
        for (let at = from; at < to;) {
          const offset = Math.min(to, at + random.between(1, 20))
          yield { changes: log.slice(at, offset), offset }
          at = offset
        }
      }
      const rows = new FirstRows({ start: async () => 0, read }, 3)
      for (let end = 0; end <= log.length; end += random.between(0, 100)) {
        const all = [...new Map(log.slice(0, end))].filter(([, kept]) => kept !== null)
        const expected = all.sort(([a], [b]) => (a < b ? -1 : 1)).slice(0, 3)
        assert.deepEqual(await rows.before(end), expected, `seed ${seed}`)
      }
    }
  })
})
