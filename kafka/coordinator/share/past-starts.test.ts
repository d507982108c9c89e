import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { keyIdOf } from '../../../base/wire/queue/key-id.ts'
import { PastStarts, packStarts } from './past-starts.ts'

const IDS = Array.from({ length: 40 }, (_, at) => keyIdOf(Buffer.from(`key ${at}`)))

describe('coordinator/share/past-starts', () => {
  it('agrees with a list, through additions, expiry, shorter intervals and copies', () => {
    for (const seed of seeds(10)) {
      const random = new SimRandom(`past starts ${seed}`)
      let past = new PastStarts()
      let list: { id: number; untilMs: number; count: number }[] = []
      for (let nowMs = 0; nowMs < 60; nowMs++) {
        const added = IDS.filter(() => random.below(4) === 0).map((id) => {
          return { id, untilMs: nowMs + 1 + random.below(9), count: 1 + random.below(600) }
        })
        past.add(packStarts(added.map((one) => [one.id, [one]] as const)))
        const latestMs = nowMs + random.below(30)
        past.expire(nowMs, latestMs)
        list = [...list, ...added]
          .map((one) => ({ ...one, untilMs: Math.min(one.untilMs, latestMs) }))
          .filter(({ untilMs }) => untilMs > nowMs)
        if (random.below(10) === 0) {
          const { stored } = past
          past = new PastStarts()
          past.add(stored)
        }
        for (const id of IDS) {
          const own = list.filter((one) => one.id === id).sort((a, b) => a.untilMs - b.untilMs)
          const steps = [...Map.groupBy(own, (one) => one.untilMs)].map(([untilMs, all]) => {
            return { untilMs, count: all.reduce((sum, { count }) => sum + count, 0) }
          })
          assert.deepEqual(past.stepsOf(id), steps, `seed ${seed}`)
        }
      }
    }
  })
})
