import assert from 'node:assert/strict'
import { missingObject } from '../../base/object-store.ts'
import { SimRandom } from '../../base/sim/random.ts'
import { seeds } from '../../base/testing/test-run.ts'
import { emptyRange, extentOf, historyOf, newName, type ObjectIndex, type Span } from './format.ts'
import { findObjects } from './rebuild.ts'

/** Builds a tier in which most objects follow uploads that the controller did not accept. */
function generate(seed: number) {
  const random = new SimRandom(seed)
  const indexes = new Map<string, ObjectIndex | undefined>()
  const writer = { leaderEpoch: 0, version: 0, history: historyOf('') }
  const upload = (startOffset: number, endOffset: number, by = writer): Span => {
    const extent = { startOffset, endOffset, sizeBytes: endOffset - startOffset, maxTimestampMs: 1 }
    const name = newName(startOffset, by, random)
    const block = { ...extent, position: 0, crc: indexes.size }
    indexes.set(`${name}.meta`, { blocks: [block], aborted: [] })
    return { name, ...extent }
  }
  const accepted: Span[] = []
  for (let offset = 0; offset < 20; offset = accepted.at(-1)!.endOffset, writer.version++) {
    for (let count = random.below(3); count > 0; count--, writer.leaderEpoch++) {
      upload(offset, offset + 1 + random.below(6))
    }
    accepted.push(upload(offset, offset + 1 + random.below(3)))
  }
  const bucket = {
    async *list() {
      yield* indexes.keys()
    },
    async getDocument<T>(key: string): Promise<T> {
      return (indexes.get(key) as T | undefined) ?? Promise.reject(missingObject('store', key))
    },
  }
  const range = { ...emptyRange(0), ...extentOf(accepted), manifest: 'lost' }
  const find = (earliestOffset = 0) =>
    findObjects(bucket, '', { version: writer.version, recoveryId: '', earliestOffset, range })
  return { accepted, indexes, upload, writer, find, lost: accepted[random.below(3)]! }
}

describe('storage/tier/rebuild', () => {
  it('finds exactly the accepted objects, or nothing if the index of one is corrupt', async () => {
    for (const seed of seeds(200, 1)) {
      const { accepted, indexes, find, lost } = generate(seed)
      assert.deepEqual(await find(), accepted)
      indexes.set(`${lost.name}.meta`, undefined)
      assert.equal(await find(), undefined)
      assert.deepEqual(await find(lost.endOffset), accepted.slice(accepted.indexOf(lost) + 1))
    }
  })

  it('does not choose between different records from before and after a recovery', async () => {
    const { upload, writer, find, lost } = generate(1)
    upload(lost.startOffset, lost.endOffset, { ...writer, history: historyOf('other') })
    assert.equal(await find(), undefined)
  })
})
