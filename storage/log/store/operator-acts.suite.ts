/** What an operator does to the files of a stopped store must cost no record. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { ACTS, type Act, StoppedStore } from '../testing/stopped-store.ts'

type End = 'stop' | 'kill'

/** Histories that once lost records. */
const ONCE_FAILED: [number, End, ...Act[]][] = [
  [1, 'kill', 'import folders', 'remove topic IDs'],
  [1, 'kill', 'import folders', 'remove leader epochs'],
  [948, 'kill', 'remove recovery points', 'empty manifests'],
  [1388, 'kill', 'revert manifests', 'empty last-run'],
  [1541, 'stop', 'remove topic IDs', 'move folders'],
  [452, 'stop', 'import folders', 'remove leader epochs'],
]

async function play(seed: number, end: End, ...acts: Act[]): Promise<void> {
  const has = (pattern: RegExp) => acts.some((act) => pattern.test(act))
  const store = new StoppedStore(seed)
  try {
    await store.fill(end)
    for (const act of acts) await store.apply(act)
    await store.restart()
    store.checkKept()
    if (acts.length > 2) return
    // After a kill, the last records are only in the journal. If an act separates that from its
    // logs, they are quarantined.
    const cutsJournal = has(/(move|import) folders|manifests|revert (the clean|last-run)/)
    if (end === 'kill' && cutsJournal) return
    // Until its first checkpoint, a log that has lost another file too looks like a new one.
    if (has(/import/) && has(/epochs|topic IDs/) && store.wasInterrupted) return
    // Only its `.sums` file or the recovery point tells a segment's gaps from corruption.
    const lacksPoint = end === 'kill' || has(/import|recovery points|cleaner offsets/)
    store.checkServed(has(/revert sums/) || (has(/sums/) && lacksPoint))
    if (acts.length === 1 && !has(/sums|manifests/)) assert.deepEqual(store.doubts(), [])
  } catch (error) {
    if (error instanceof Error) error.message += `\nseed ${seed}: ${store.steps.join('; ')}`
    throw error
  }
}

describe('storage/log/store/operator-acts', () => {
  it('keeps and serves every batch after each act', async function () {
    this.timeout(shortOrLong(300_000, 1_200_000))
    for (const seed of seeds(shortOrLong(1, 3))) {
      for (const [i, act] of ACTS.entries()) {
        await play(seed + i, 'stop', act)
        await play(seed + i, 'kill', act)
      }
    }
  })

  it('keeps and serves every batch after two acts', async function () {
    this.timeout(shortOrLong(300_000, 1_200_000))
    for (const history of ONCE_FAILED) await play(...history)
    for (const seed of seeds(shortOrLong(40, 800))) {
      const random = new SimRandom(`operator-acts/${seed}`)
      await play(seed, random.pick(['stop', 'stop', 'kill']), random.pick(ACTS), random.pick(ACTS))
    }
  })

  it('keeps every batch on the disk after more acts', async function () {
    this.timeout(shortOrLong(300_000, 1_200_000))
    for (const seed of seeds(shortOrLong(10, 300))) {
      const random = new SimRandom(`operator-acts/more/${seed}`)
      const acts = Array.from({ length: random.between(3, 12) }, () => random.pick(ACTS))
      await play(seed, random.pick(['stop', 'kill']), ...acts)
    }
  })
})
