import assert from 'node:assert/strict'
import type { Clock } from '../../../base/clock.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { string } from '../topics/codec.ts'
import { topic } from '../topics/topic.ts'
import { Rows } from './rows.ts'

const SESSIONS = topic('sessions', { key: string, value: string })
const TTL_MS = 100

describe('libraries/client/table/rows', () => {
  for (const seed of seeds(10)) {
    it(`has the latest record of each key until its TTL ends (seed ${seed})`, () => {
      const random = new SimRandom(seed)
      let nowMs = 1000
      const clock = { nowMs: () => nowMs } as Clock
      const reported = new Set<string>()
      // The limit holds only if deleted and expired rows give their space back.
      const rows: Rows<string, string> = new Rows(
        SESSIONS,
        { bytesMax: 20 * 330, ttlMs: TTL_MS },
        clock,
        (id) => (rows.byId.has(id) ? reported.add(id) : assert.ok(reported.delete(id))),
      )
      rows.onCaughtUp()
      const latest = new Map<string, { value: string | null; timestampMs: number }>()
      for (let offset = 0; offset < 1000; offset++) {
        const [key, value] = [`k${random.below(20)}`, random.chance(0.1) ? null : `${offset}`]
        const timestampMs = nowMs + random.between(-TTL_MS - 20, 20)
        latest.set(key, { value, timestampMs })
        const bytes = { key: Buffer.from(key), value: value === null ? null : Buffer.from(value) }
        rows.write({ topic: 'sessions', partition: 0, offset, timestampMs, headers: [], ...bytes })
        nowMs += random.below(4)
        rows.expire()
        const live = [...latest].filter(([, one]) => one.value && one.timestampMs + TTL_MS > nowMs)
        assert.deepEqual(
          new Map([...rows.byId].map(([id, { text }]) => [id, text])),
          new Map(live.map(([id, one]) => [id, one.value])),
        )
        assert.deepEqual(reported, new Set(rows.byId.keys()))
      }
    })
  }
})
