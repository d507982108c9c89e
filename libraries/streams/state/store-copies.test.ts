/** Tests the copies of other instances' stores against a changelog that loses its tombstones. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { VirtualClock } from '../testing/virtual-clock.ts'
import type { Changelog } from './changelog.ts'
import type { StoredValue } from './committed-store.ts'
import { MemoryStore } from './memory-store.ts'
import { StoreCopies } from './store-copies.ts'

const TOMBSTONE_MS = 100

describe('libraries/streams/state/store-copies', () => {
  it('has the rows of the owner, however long ago it was last queried', async () => {
    const [random, clock] = [new SimRandom(SEED), new VirtualClock(0)]
    const records: { key: string; kept: StoredValue | null; atMs: number }[] = []
    const changelog: Changelog = {
      name: 'changelog',
      id: 'one',
      start: async () => 0,
      end: async () => records.length,
      stableEnd: async () => records.length,
      copyAgeMsMax: async () => TOMBSTONE_MS,
      async *read(from, to) {
        const latest = new Map(records.slice(from, to).map((one) => [one.key, one]))
        const left = [...latest.values()].filter(
          ({ kept, atMs }) => kept || clock.nowMs() - atMs < TOMBSTONE_MS,
        )
        yield { changes: left.map(({ key, kept }) => [key, kept] as const), offset: to }
      },
    }
    const open = async (_: unknown, __: number, end: number) => {
      const rows = new MemoryStore()
      for await (const { changes } of changelog.read(0, end)) rows.write(changes)
      return rows
    }
    const copies = new StoreCopies({ clock, changelog: async () => changelog, open })
    for (let round = 0; round < 200; round++) {
      const key = `k${random.below(3)}`
      const kept = random.chance(0.5) ? null : { value: String(round), timestampMs: 0 }
      records.push({ key, kept, atMs: clock.nowMs() })
      clock.step(clock.monotonicMs() + random.below(2 * TOMBSTONE_MS))
      const rows = await copies.rowsOf({ name: 'rows', changelog: changelog.name }, 0)
      assert.deepEqual(rows.get(key), kept ?? undefined)
    }
  })
})
